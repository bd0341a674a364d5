//! The [`Follower`] task polls the log archive of one source group and publishes its [`Progress`].

use super::{Archive, Progress};
use orion_api::admin::OperationStatus;
use orion_api::{GroupName, NodeId};
use orion_group::archive::{End, Error, Recovery, Tail};
use orion_group::group::standby::{Declaration, TakeoverRecord};
use orion_group::group::{Group, Groups};
use orion_storage::overlay::Pages;
use orion_storage::owner::GroupHistory;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::sync::{Notify, watch};
use tokio_util::sync::CancellationToken;

/// The pause between two polls. Each costs one read of the object store.
const POLL: Duration = Duration::from_millis(500);

/// The pause of a follower whose node neither leads a group nor needs it for a request.
pub(super) const REST: Duration = Duration::from_secs(30);

/// For so long after a request, a follower does not rest, and runs although no group has declared it.
const REQUESTED_FOR: Duration = Duration::from_secs(60);

/// The pause after a poll has failed.
const RETRY_AFTER: Duration = Duration::from_secs(2);

/// A silent archive is audited after the first of these times. The interval then grows with the silence, up
/// to the second, because an audit costs three listings.
const AUDIT: [Duration; 2] = [Duration::from_secs(5), Duration::from_secs(300)];

/// A longer break between two successful polls restarts the count of the source's silence.
const BREAK: Duration = Duration::from_secs(5);

/// Follows the archive of one group.
pub struct Follower {
    /// The source group and the stores that it uses.
    pub recovery: Recovery,
    /// The replayed archive. A takeover holds this lock, which pauses the follower.
    pub tail: tokio::sync::Mutex<Option<Tail>>,
    /// Where the replay caches pages.
    cache: Arc<Pages>,
    progress: watch::Sender<Arc<Progress>>,
    audit_wanted: Notify,
    /// When a request last used the follower.
    pub(crate) requested_at: Mutex<Option<Instant>>,
    pub(crate) stop: CancellationToken,
}

impl std::fmt::Debug for Follower {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Follower")
            .field("source", self.source())
            .finish_non_exhaustive()
    }
}

/// What the latest audit found in the source's group records.
#[derive(Default)]
struct Records {
    founder: Option<NodeId>,
    is_taken: bool,
}

impl Follower {
    pub(crate) fn new(recovery: Recovery, cache: Arc<Pages>, stop: CancellationToken) -> Follower {
        Follower {
            recovery,
            tail: tokio::sync::Mutex::default(),
            cache,
            progress: watch::Sender::default(),
            audit_wanted: Notify::new(),
            requested_at: Mutex::default(),
            stop,
        }
    }

    /// The group that is followed.
    pub fn source(&self) -> &GroupName {
        &self.recovery.group
    }

    /// The result of the latest poll.
    pub fn progress(&self) -> Arc<Progress> {
        Arc::clone(&self.progress.borrow())
    }

    /// Waits for the next poll.
    pub async fn polled(&self) -> Arc<Progress> {
        // The follower owns the sender, so the channel is open.
        let _ = self.progress.subscribe().changed().await;
        self.progress()
    }

    /// Audits the archive now, and returns the result.
    pub async fn refresh(&self) -> Arc<Progress> {
        let (asked, mut changes) = (Some(Instant::now()), self.progress.subscribe());
        self.audit_wanted.notify_one();
        // The follower owns the sender, so the channel is open.
        let _ = changes.wait_for(|progress| progress.audited_at >= asked).await;
        self.progress()
    }

    /// Whether a request has used the follower lately.
    pub(crate) fn is_requested(&self) -> bool {
        self.requested_at
            .lock()
            .is_some_and(|at| at.elapsed() < REQUESTED_FOR)
    }

    /// Whether this node needs the source's newest state: to watch for its silence as a leader, to answer
    /// reads, or to hold the requests of a takeover.
    ///
    /// INVARIANT: otherwise the follower rests, so that one member of a standby group polls. Tested by
    /// `only_the_leader_of_a_standby_polls_its_source`.
    fn is_needed(&self, groups: &Groups) -> bool {
        let answers_reads =
            |declared: &Declaration| declared.read_service && declared.source == *self.source();
        let needs_it = |group: &Arc<Group>| {
            let takeover = group.catalog.setting::<TakeoverRecord>(self.source().as_str());
            group.serves()
                || takeover.is_some_and(|record| record.takeover.status == OperationStatus::Running)
                || group.catalog.settings().iter().any(answers_reads)
        };
        self.is_requested() || groups.live().iter().any(needs_it)
    }

    /// Waits until the next poll of a resting follower. Returns whether an audit is wanted.
    async fn rest(&self, groups: &Groups) -> bool {
        let began = Instant::now();
        // A receiver is a caller of `polled`.
        while began.elapsed() < REST && self.progress.receiver_count() == 0 {
            let changed = groups.placement_changed();
            if self.is_needed(groups) {
                break;
            }
            tokio::select! {
                () = self.audit_wanted.notified() => return true,
                _ = tokio::time::timeout(POLL, changed) => {}
            }
        }
        false
    }

    /// Polls until the follower is stopped. `groups` are those of its node.
    pub(crate) async fn run(self: Arc<Follower>, groups: Arc<Groups>) {
        self.stop.run_until_cancelled(self.keep_polling(&groups)).await;
        // A leftover snapshot file is replaced by the next follower of this group.
        let _ = std::fs::remove_dir_all(&self.recovery.dir);
    }

    async fn keep_polling(&self, groups: &Groups) {
        let (mut records, mut is_wanted) = (Records::default(), true);
        loop {
            let mut tail = self.tail.lock().await;
            let (before, began) = (self.progress(), Instant::now());
            let audits = is_wanted || is_audit_due(&before, &records);
            let result = match (&mut *tail, audits) {
                (Some(tail), false) => tail.advance().await,
                (tail, _) => self.audit(tail, &mut records).await,
            };
            let error = result
                .err()
                .map(|error| orion_storage::store::Error::lasting_text(&error));
            if let Some(error) = error.as_ref().filter(|_| error != before.error) {
                tracing::warn!(source = %self.source(), error, "a standby cannot read its source's log archive; retrying");
            }
            let archive = match (&*tail, &error) {
                (Some(tail), None) => Some(describe(tail, &records, &before, began)),
                (Some(_), Some(_)) => before.archive.clone(),
                (None, _) => None,
            };
            drop(tail);
            let pause = if error.is_some() { RETRY_AFTER } else { POLL };
            let rests = error.is_none() && !self.is_needed(groups);
            self.progress.send_replace(Arc::new(Progress {
                archive,
                error,
                rests,
                audited_at: audits.then_some(began).or(before.audited_at),
            }));
            is_wanted = tokio::time::timeout(pause, self.audit_wanted.notified())
                .await
                .is_ok();
            is_wanted = is_wanted || (rests && self.rest(groups).await);
        }
    }

    /// Reads the source's group records and its whole archive, and switches to a new incarnation.
    async fn audit(&self, tail: &mut Option<Tail>, records: &mut Records) -> Result<(), Error> {
        let recovery = &self.recovery;
        let history = recovery.history().await?;
        let (incarnation, is_taken) = match &history {
            GroupHistory::BeingRecovered(taking) => (taking.incarnation, true),
            other => (other.incarnation(), false),
        };
        let founder = recovery.chains.founder(self.source(), incarnation).await?;
        // Another founder means that the group was deleted, and a new one has its name.
        let is_same = records.founder.is_none_or(|known| Some(known) == founder);
        tail.take_if(|tail| tail.incarnation() != incarnation || !is_same);
        *records = Records { founder, is_taken };
        match tail {
            Some(tail) => tail.audit().await,
            None if history == GroupHistory::First && founder.is_none() => {
                Err(Error::NeverBegun(self.source().clone()))
            }
            None => {
                std::fs::create_dir_all(&recovery.dir).map_err(|source| Error::Io {
                    what: "create the standby's folder",
                    source,
                })?;
                *tail = Some(Tail::load(recovery, incarnation, Arc::clone(&self.cache)).await?);
                Ok(())
            }
        }
    }
}

fn is_audit_due(progress: &Progress, records: &Records) -> bool {
    let (Some(archive), Some(audited_at)) = (&progress.archive, progress.audited_at) else {
        return true;
    };
    let silence = archive.grew_at.elapsed().saturating_sub(progress.rested());
    // A sealed archive is about to have a successor, and one that grows must have a founder.
    let is_changing =
        matches!(archive.end, End::Seal(_)) || (records.founder.is_none() && silence < AUDIT[0]);
    match is_changing {
        true => audited_at.elapsed() >= AUDIT[0],
        false => silence >= AUDIT[0] && audited_at.elapsed() >= (silence / 2).clamp(AUDIT[0], AUDIT[1]),
    }
}

fn describe(tail: &Tail, records: &Records, before: &Progress, read_at: Instant) -> Archive {
    let unbroken = (before.archive.as_ref())
        .filter(|archive| before.error.is_none() && archive.read_at.elapsed() < BREAK);
    Archive {
        catalog: Arc::clone(tail.replayed.state.catalog()),
        incarnation: tail.incarnation(),
        members: tail.replayed.state.members(),
        has_begun: records.founder.is_some(),
        is_taken: records.is_taken,
        end: tail.replayed.end.clone(),
        complete_until_ms: Some(tail.replayed.complete_until_ms).filter(|at_ms| *at_ms > 0),
        grew_at: tail.grew_at,
        watched_since: unbroken.map_or_else(Instant::now, |archive| archive.watched_since),
        read_at,
    }
}
