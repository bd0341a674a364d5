//! The [`Driver`] task, which runs one group's side of one move to its end, with deadlines and retries.

use super::copy::Puller;
use super::{Placement, shortened};
use orion_api::admin::OperationId;
use orion_core::clock::now_ms;
use orion_core::entry::{self, MoveStep, Offer};
use orion_core::error_chain;
use orion_engine::node::Hosted;
use orion_group::group::moves::{MoveRecord, Side, Stage};
use orion_group::group::{self, Database, Group};
use orion_storage::base;
use orion_storage::owner::{self, Cause, Claim, Mailbox, Owner};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio::sync::{OnceCell, watch};
use tokio::time::{Instant, sleep, sleep_until, timeout};

/// How long a leader keeps a database fenced before it gives the move up. It is longer than an election of
/// the target, and shorter than the time for which the HTTP layer holds a request.
pub(super) const PAUSE_MAX: Duration = Duration::from_secs(if cfg!(test) { 3 } else { 10 });

/// The first and the longest pause after a step has failed.
const RETRY: [Duration; 2] = [Duration::from_millis(50), Duration::from_secs(2)];

/// The shortest and the longest pause between two reads of an object that the other group is to write.
const POLL: [Duration; 2] = [Duration::from_millis(10), Duration::from_secs(1)];

/// Up to this many moves poll at the full rate. More moves share that rate.
const POLLERS: usize = 4;

/// Why a step failed. It is tried again.
#[derive(Debug, thiserror::Error)]
pub(super) enum StepError {
    #[error(transparent)]
    Group(#[from] group::Error),
    #[error(transparent)]
    Store(#[from] owner::Error),
    #[error("the base cannot be read")]
    Base(#[from] base::Error),
    #[error("the database cannot be taken out of its pack")]
    Unpack(#[from] orion_group::materialize::Error),
    #[error("the database's write lock was not granted")]
    WriteLock(#[from] orion_engine::database::Error),
    #[error("the source cannot be read")]
    Source(#[from] orion_api::client::Error),
    #[error("{0}")]
    State(&'static str),
}

/// Wakes the other side of a move when both run in this process, so that it need not wait for its next poll.
#[derive(Default)]
pub(super) struct Signals(Mutex<HashMap<OperationId, Weak<watch::Sender<()>>>>);

impl Signals {
    pub(super) fn of(&self, id: OperationId) -> Arc<watch::Sender<()>> {
        let mut all = self.0.lock();
        all.retain(|_, signal| signal.strong_count() > 0);
        all.get(&id).and_then(Weak::upgrade).unwrap_or_else(|| {
            let signal = Arc::new(watch::Sender::new(()));
            all.insert(id, Arc::downgrade(&signal));
            signal
        })
    }
}

/// One side of one move, for one term of this node's leadership.
pub(super) struct Driver {
    pub(super) placement: Arc<Placement>,
    pub(super) hosted: Arc<Hosted>,
    pub(super) mailbox: Mailbox,
    /// The offer in the object store, once this task has written or read it.
    pub(super) offer: OnceCell<Offer>,
    /// The public keys in the target's answer, once the source has read it.
    pub(super) target_keys: OnceCell<Vec<String>>,
    /// The copy from another root, between two attempts.
    pub(super) puller: tokio::sync::Mutex<Option<Puller>>,
    id: OperationId,
    signal: Arc<watch::Sender<()>>,
}

impl Driver {
    pub(super) fn new(placement: Arc<Placement>, hosted: Arc<Hosted>, record: &MoveRecord) -> Driver {
        Driver {
            mailbox: hosted.chains.mailbox(record.database, record.epoch, record.id),
            signal: placement.signals.of(record.id),
            placement,
            hosted,
            offer: OnceCell::new(),
            target_keys: OnceCell::new(),
            puller: tokio::sync::Mutex::default(),
            id: record.id,
        }
    }

    /// Runs until the move has ended.
    pub(super) async fn run(self) {
        let mut restart = self.placement.restart.subscribe();
        let (mut fenced_since, mut pause) = (None, Duration::ZERO);
        let mut pauses = orion_core::backoff::Pauses::between(RETRY[0], RETRY[1]);
        while let Some(record) = self.group().catalog.moves.get(self.id) {
            if !record.stage.is_running() {
                return self.finish(&record).await;
            }
            if record.stage != Stage::Planned {
                fenced_since.get_or_insert_with(Instant::now);
            }
            let attempt = async {
                if !pause.is_zero() {
                    sleep(pause).await;
                }
                self.step(&record).await
            };
            let result = tokio::select! {
                biased;
                () = self.advanced(&record) => Ok(()),
                _ = restart.changed() => Ok(()),
                reason = deadline(&record, fenced_since) => self.time_out(&record, reason).await,
                result = attempt => result,
            };
            pause = match result {
                Ok(()) => {
                    pauses.reset();
                    Duration::ZERO
                }
                Err(error) => {
                    self.note_error(&record, &error).await;
                    pauses.take()
                }
            };
        }
    }

    pub(super) fn group(&self) -> &Arc<Group> {
        &self.hosted.group
    }

    /// Does the work of the record's stage, up to the entry that ends the stage.
    pub(super) async fn step(&self, record: &MoveRecord) -> Result<(), StepError> {
        match (record.side, record.stage) {
            (Side::Source, Stage::Planned) => self.prepare_and_fence(record).await,
            (Side::Source, Stage::Fenced) => self.flush_and_release(record).await,
            (Side::Source, _) => self.offer_and_settle(record).await,
            (Side::Target, Stage::Planned) if record.copies => self.copy_and_await_offer(record).await,
            (Side::Target, Stage::Planned) => self.answer_and_await_offer(record).await,
            (Side::Target, _) => self.claim_and_attach(record).await,
        }
    }

    /// Waits until the move is in another stage, or has been asked to abort.
    async fn advanced(&self, from: &MoveRecord) {
        let is_other = |now: &MoveRecord| (now.stage, &now.abort) != (from.stage, &from.abort);
        wait_for_record(self.group(), self.id, is_other).await;
    }

    async fn time_out(&self, record: &MoveRecord, reason: String) -> Result<(), StepError> {
        let reason = match &record.error {
            Some(error) => format!("{reason}; the last error was: {error}"),
            None => reason,
        };
        let aborted = self.abort(record, reason).await;
        if aborted.is_err() {
            // The deadline stays over, so the caller's own pause would be skipped.
            sleep(RETRY[0]).await;
        }
        aborted
    }

    /// Puts an error into the record, where every member can show it. A repeated error is recorded once.
    async fn note_error(&self, record: &MoveRecord, error: &StepError) {
        // These only mean that the record has changed, or that another node goes on.
        if let StepError::Group(group::Error::Refused(_) | group::Error::NotLeader) = error {
            return;
        }
        let text = shortened(orion_storage::store::Error::lasting_text(error));
        if record.error.as_ref() != Some(&text) {
            let error = error_chain::text(error);
            tracing::warn!(database = %record.name, operation = %self.id, error, "a step of a move failed; retrying");
            // If the entry is not logged, the next failure tries again.
            let _ = self.log(record, MoveStep::Retry(text)).await;
        }
    }

    async fn finish(&self, record: &MoveRecord) {
        self.wake_peer();
        withdraw(&self.hosted, record).await;
        if record.side == Side::Target {
            fail::fail_point!("move::after_attach");
            return;
        }
        let operation = record.describe(&self.group().name);
        tracing::info!(
            database = %record.name,
            operation = %self.id,
            from = %operation.source_group,
            to = %operation.target_group,
            status = operation.status.as_str(),
            pause_ms = operation.pause_ms,
            reason = operation.reason,
            "a move has ended"
        );
    }

    pub(super) async fn log(&self, record: &MoveRecord, step: MoveStep) -> Result<(), StepError> {
        self.group().write(record.entry(step)).await?;
        Ok(())
    }

    pub(super) async fn abort(&self, record: &MoveRecord, reason: String) -> Result<(), StepError> {
        let abort = entry::Abort {
            reason: shortened(reason),
            ..entry::Abort::default()
        };
        self.log(record, MoveStep::Abort(abort)).await
    }

    /// Tells the other side that there is something new in the object store.
    pub(super) fn wake_peer(&self) {
        self.signal.send_replace(());
    }

    /// Repeats `read` until it finds something.
    pub(super) async fn poll<T, F>(&self, read: impl Fn() -> F) -> Result<T, StepError>
    where
        F: Future<Output = Result<Option<T>, owner::Error>>,
    {
        let (began, mut signal) = (Instant::now(), self.signal.subscribe());
        loop {
            if let Some(found) = read().await? {
                return Ok(found);
            }
            let crowd = self.group().catalog.moves.running().len().div_ceil(POLLERS);
            let pause = (began.elapsed() / 100)
                .max(POLL[0] * crowd.max(1) as u32)
                .min(POLL[1]);
            let _ = timeout(pause, signal.changed()).await;
        }
    }

    /// Waits until the log archive has the record of this move.
    ///
    /// INVARIANT: a recovery knows of every move that can have changed the owner chain (`archive/moves.rs`).
    /// Tested by `a_target_that_loses_its_disks_after_the_claim_recovers_the_database`.
    pub(super) async fn wait_until_archived(&self, record: &MoveRecord) {
        self.hosted.wait_until_archived(record.index).await;
    }

    /// Claims the epoch after the offer's for this group. Returns the group that owns that epoch.
    pub(super) async fn claim(
        &self,
        record: &MoveRecord,
        offer: &Offer,
        cause: Cause,
    ) -> Result<Owner, StepError> {
        let database =
            Database::from_offer(offer, record.side).ok_or_else(|| self.mailbox.damaged_offer())?;
        let snapshot = database.published.load_full();
        let next = Owner {
            database: record.database,
            epoch: record.epoch.next(),
            group: self.group().name.clone(),
            incarnation: self.group().incarnation,
            start_version: snapshot.version,
            checkpoint: snapshot.checkpoint.as_deref().copied(),
            chain: snapshot.chain,
            cause,
            operation: record.id,
        };
        // Both sides claim under the same operation, so only the group in the entry tells who won.
        Ok(match self.hosted.chains.claim(&next).await? {
            Claim::Won => next,
            Claim::AlreadyOurs(owner) | Claim::Lost(owner) => owner,
        })
    }

    /// Whether this move made this group the owner.
    pub(super) fn has_won(&self, owner: &Owner) -> bool {
        let group = self.group();
        (owner.operation, &owner.group) == (self.id, &group.name) && owner.incarnation <= group.incarnation
    }
}

/// Tells the other group of a move that this one has given up. Without that, its own deadline ends the move.
pub(super) async fn withdraw(hosted: &Hosted, record: &MoveRecord) {
    // Groups in different roots share no mailbox, and tell each other through the source's client port.
    let is_due = record.stage == Stage::Aborted && !record.copies;
    let Some(abort) = record.abort.as_ref().filter(|_| is_due) else {
        return;
    };
    let tell = async {
        // Once the database has another epoch the other group sees that, and after a purge nothing may be
        // left.
        let owner = hosted.chains.current(record.database).await?;
        if owner.is_some_and(|owner| owner.epoch == record.epoch) {
            let mailbox = hosted.chains.mailbox(record.database, record.epoch, record.id);
            mailbox.withdraw(&abort.reason).await?;
        }
        Ok::<_, owner::Error>(())
    };
    if let Err(error) = tell.await {
        let error = error_chain::text(&error);
        tracing::warn!(operation = %record.id, error, "the other group was not told that the move has ended");
    }
}

/// Waits until a group's record of a move is as `wanted`, or is gone. Returns it.
pub(super) async fn wait_for_record(
    group: &Group,
    id: OperationId,
    wanted: impl Fn(&MoveRecord) -> bool,
) -> Option<Arc<MoveRecord>> {
    let mut changes = group.catalog.placement_changes();
    loop {
        let record = group.catalog.moves.get(id)?;
        if wanted(&record) {
            return Some(record);
        }
        changes.changed().await.ok()?;
    }
}

/// Ends when the move is to be given up, with the reason.
async fn deadline(record: &MoveRecord, fenced_since: Option<Instant>) -> String {
    match (record.side, fenced_since) {
        (_, None) => {
            let age = Duration::from_millis(now_ms().saturating_sub(record.created_at_ms()));
            sleep(record.timeout.saturating_sub(age)).await;
            format!(
                "the move did not finish within its timeout of {:?}",
                record.timeout
            )
        }
        (Side::Source, Some(since)) if record.abort.is_none() => {
            sleep_until(since + PAUSE_MAX).await;
            match record.stage {
                Stage::Fenced => {
                    format!(
                        "the last changes did not reach the object store or the standby within {PAUSE_MAX:?}"
                    )
                }
                _ => format!(
                    "group \"{}\" did not take the database within {PAUSE_MAX:?}",
                    record.peer
                ),
            }
        }
        // Only the owner chain can end it now.
        (_, Some(_)) => std::future::pending().await,
    }
}
