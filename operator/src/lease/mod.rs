//! Leader election through a `coordination.k8s.io` Lease, so that only one replica of the operator acts.
//!
//! The holder renews the Lease every [`Times::retry`]. It may act until [`Times::renewal`] after it *started
//! to send* its last successful renewal. Then the [`Gate`], which every write checks, closes and the process
//! exits. Another replica takes the Lease only after it has itself seen the Lease unchanged for
//! [`Times::duration`], which is longer. The old leader therefore stops before the new one starts. The clocks
//! need not agree, but must run at about the same speed.
//!
//! LIMIT: a write that was sent before the Gate closed may arrive later. Objects are written with
//! preconditions or as a whole, so the result is the old plan's version and not a mixture.

mod gate;
mod record;

pub use gate::Gate;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use kube::api::PostParams;
use record::{Step, Watched};
use std::time::{Duration, Instant};
use tokio::time::{sleep_until, timeout};
use tokio_util::sync::CancellationToken;

/// How long things take.
#[derive(Clone, Copy, Debug)]
pub struct Times {
    /// After so long without a renewal another one takes it.
    pub duration: Duration,
    /// So long after the last renewal its holder acts. Shorter than `duration`.
    pub renewal: Duration,
    /// Between two attempts.
    pub retry: Duration,
}

impl Default for Times {
    fn default() -> Times {
        Times {
            duration: Duration::from_secs(15),
            renewal: Duration::from_secs(10),
            retry: Duration::from_secs(2),
        }
    }
}

/// A candidate for a Lease.
pub struct Election {
    /// Leases of the namespace.
    pub api: Api<Lease>,
    /// Name of the Lease.
    pub name: String,
    /// The identity of this replica, which is its pod's name.
    pub identity: String,
    /// How long things take.
    pub times: Times,
    /// Opens with the Lease.
    pub gate: Gate,
}

/// The Lease could not be renewed in time, or another one has it.
#[derive(Debug, thiserror::Error)]
#[error("lost the Lease; this replica must stop")]
pub struct Lost;

/// A Lease that is held.
pub struct Held {
    election: Election,
    /// As it was written last.
    lease: Lease,
}

impl Election {
    /// Waits until it is held. None: stopped before.
    pub async fn acquire(self, stop: &CancellationToken) -> Option<Held> {
        let mut watched = Watched::default();
        loop {
            let begun = Instant::now();
            let attempt = timeout(self.times.renewal, self.attempt(&mut watched)).await;
            match attempt {
                Ok(Ok(Some(lease))) => {
                    self.gate.open_until(begun + self.times.renewal);
                    tracing::info!(identity = self.identity, "acquired the Lease");
                    let election = self;
                    return Some(Held { election, lease });
                }
                Ok(Ok(None)) => {}
                Ok(Err(error)) => tracing::warn!(%error, "failed to read or acquire the Lease"),
                Err(_) => tracing::warn!("failed to read or acquire the Lease: timed out"),
            }
            tokio::select! {
                () = stop.cancelled() => return None,
                () = sleep_until((begun + self.times.retry).into()) => {}
            }
        }
    }

    /// Reads the Lease, and takes it if that is allowed.
    async fn attempt(&self, watched: &mut Watched) -> kube::Result<Option<Lease>> {
        let Some(lease) = self.api.get_opt(&self.name).await? else {
            if !watched.may_make(self.times.duration, Instant::now()) {
                return Ok(None);
            }
            let mut lease = record::held(&Lease::default(), &self.identity, self.times.duration);
            lease.metadata.name = Some(self.name.clone());
            return if_first(self.api.create(&PostParams::default(), &lease).await);
        };
        match watched.step(&lease, &self.identity, Instant::now()) {
            Step::Wait => Ok(None),
            Step::Take | Step::Renew => self.write(&lease).await,
        }
    }

    /// The Lease as it is now, if it is this candidate's.
    async fn own(&self) -> kube::Result<Option<Lease>> {
        let is_own = |lease: &Lease| {
            let holder = lease.spec.as_ref().and_then(|spec| spec.holder_identity.as_ref());
            holder == Some(&self.identity)
        };
        Ok(self.api.get_opt(&self.name).await?.filter(is_own))
    }

    /// Only over the version that was seen.
    async fn write(&self, seen: &Lease) -> kube::Result<Option<Lease>> {
        let lease = record::held(seen, &self.identity, self.times.duration);
        if_first(self.api.replace(&self.name, &PostParams::default(), &lease).await)
    }
}

impl Held {
    /// Renews it, and returns at the moment from which nothing may be done.
    pub async fn keep(&mut self) -> Lost {
        let Times { renewal, retry, .. } = self.election.times;
        let mut renewed = Instant::now();
        loop {
            let next = (Instant::now() + retry).min(self.election.gate.until());
            sleep_until(next.into()).await;
            let begun = Instant::now();
            // One that hangs leaves time for another, over another connection.
            let left = self.election.gate.until().saturating_duration_since(begun);
            match timeout(left.min(renewal / 2), self.renew()).await {
                Ok(Ok(Renewal::Done)) => {
                    renewed = begun;
                    self.election.gate.open_until(begun + renewal);
                }
                Ok(Ok(Renewal::Raced)) => {}
                Ok(Ok(Renewal::Taken)) => return self.lose("another replica holds it"),
                Ok(Err(error)) => tracing::warn!(%error, "the Lease could not be renewed"),
                Err(_) => tracing::warn!("the Lease could not be renewed: timed out"),
            }
            if !self.election.gate.is_open() {
                let since = renewed.elapsed();
                tracing::error!(?since, "the Lease was not renewed in time");
                return self.lose("it was not renewed in time");
            }
        }
    }

    fn lose(&self, why: &'static str) -> Lost {
        self.election.gate.close();
        tracing::error!(why, "lost the Lease");
        Lost
    }

    async fn renew(&mut self) -> kube::Result<Renewal> {
        if let Some(lease) = self.election.write(&self.lease).await? {
            self.lease = lease;
            return Ok(Renewal::Done);
        }
        // Another version is there: of an own renewal whose answer was lost, or of another one.
        let Some(found) = self.election.own().await? else {
            return Ok(Renewal::Taken);
        };
        self.lease = found;
        match self.election.write(&self.lease).await? {
            Some(lease) => {
                self.lease = lease;
                Ok(Renewal::Done)
            }
            None => Ok(Renewal::Raced),
        }
    }

    /// Gives it up at once, after everything has ended. That it fails is no error: it ends by itself.
    pub async fn release(self) {
        self.election.gate.close();
        match timeout(self.election.times.retry, self.give_up()).await {
            Ok(Ok(())) => tracing::info!("released the Lease"),
            Ok(Err(error)) => tracing::warn!(%error, "failed to release the Lease; it will expire"),
            Err(_) => tracing::warn!("timed out releasing the Lease; it will expire"),
        }
    }

    /// The stop may have cut off a renewal that arrived all the same. Tested by
    /// `a_lease_is_released_after_a_renewal_without_an_answer`.
    async fn give_up(&self) -> kube::Result<()> {
        let Election { api, name, .. } = &self.election;
        let write = async |seen| {
            api.replace(name, &PostParams::default(), &record::released(seen))
                .await
        };
        if if_first(write(&self.lease).await)?.is_none()
            && let Some(found) = self.election.own().await?
        {
            write(&found).await?;
        }
        Ok(())
    }
}

/// What came of a renewal.
enum Renewal {
    Done,
    /// The Lease changed concurrently. The next attempt finds out who holds it.
    Raced,
    /// It is another one's, or was deleted.
    Taken,
}

/// None where another one was first.
fn if_first(written: kube::Result<Lease>) -> kube::Result<Option<Lease>> {
    match written {
        Ok(lease) => Ok(Some(lease)),
        Err(kube::Error::Api(status)) if status.is_conflict() || status.is_already_exists() => Ok(None),
        Err(error) => Err(error),
    }
}
