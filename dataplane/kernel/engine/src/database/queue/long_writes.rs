//! Writes that take long: the queue runs a [`LargeCommit`], shows what it is waiting for, and cancels that.

use super::completion::outcome_to_result;
use super::propose::ProposalDraft;
use super::{Queue, State};
use crate::database::Error;
use orion_api::Code;
use orion_api::admin::RunningWrite;
use orion_core::{durable, error_chain};
use orion_group::group::{self, Outcome};
use orion_group::materialize;
use orion_group::materialize::large_commit::{self, LargeCommit, Progress};
use orion_raft::raft::Applied;
use orion_sqlite::sql::Connection;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::{Duration, Instant};

/// How often a large commit tells its clients that it is alive. The store's own timeouts bound it.
const HEARTBEAT: Duration = Duration::from_millis(50);

/// A large commit in flight.
pub(super) struct Storing {
    progress: Progress,
    /// What [`State::write`] was when it began.
    write: (&'static str, Instant),
    is_proposed: AtomicBool,
}

/// Held by a client whose commits wait for their entry. If it leaves, a large commit that has them is
/// cancelled.
pub(in crate::database) struct AwaitsCommit<'a>(Option<&'a Queue>);

impl AwaitsCommit<'_> {
    /// The client has its answer.
    pub(in crate::database) fn end(mut self) {
        self.0 = None;
    }
}

impl Drop for AwaitsCommit<'_> {
    fn drop(&mut self) {
        if let Some(storing) = self.0.and_then(|queue| queue.state.lock().storing.clone()) {
            storing.progress.cancel.cancel();
        }
    }
}

impl State {
    fn running_write(&self) -> Option<(&'static str, Instant)> {
        let holds = self.write.filter(|_| self.is_write_locked);
        self.storing.as_ref().map(|storing| storing.write).or(holds)
    }
}

impl Queue {
    /// Starts the proposal of a large layer.
    pub(super) fn start_large_commit(self: &Arc<Self>, ProposalDraft { proposed, below }: ProposalDraft) {
        let storing = {
            let state = &mut *self.state.lock();
            let storing = Storing {
                progress: Progress::default(),
                write: state.write.unwrap_or(("", Instant::now())),
                is_proposed: AtomicBool::new(false),
            };
            Arc::clone(state.storing.insert(Arc::new(storing)))
        };
        let (queue, base_version) = (Arc::clone(self), below.version());
        self.runtime.spawn(async move {
            let commit = LargeCommit {
                group: &queue.group,
                database: &queue.database,
                base_version,
                start: large_commit::Start::Present,
                changes: Arc::new(proposed.layer.clone()),
                records: &proposed.records,
                progress: &storing.progress,
            };
            let proposing = || storing.is_proposed.store(true, Relaxed);
            let ended = |outcome: Result<(), _>| {
                queue.completed(
                    proposed.version,
                    outcome.or_else(|error| queue.large_commit_failed(error)),
                );
                queue.catch_up();
            };
            let heartbeat = async {
                while !storing.is_proposed.load(Relaxed) {
                    queue.parts_arrived.fetch_add(1, Relaxed);
                    tokio::time::sleep(HEARTBEAT).await;
                }
                std::future::pending().await
            };
            tokio::select! {
                () = commit.run(proposing, ended) => {}
                () = heartbeat => {}
            }
            drop(commit);
            // Closing a file of some gigabytes takes a second.
            drop(durable::run_blocking(move || drop(proposed)).await);
        });
    }

    pub(in crate::database) fn large_commit_failed(&self, error: large_commit::Error) -> Result<(), Error> {
        use large_commit::Error::{Cancelled, Proposing, Storing};
        let outcome = match error {
            Cancelled => return Err(Error::cancelled()),
            Proposing(group::Error::Unknown) => Outcome::Unknown,
            Proposing(group::Error::Refused(refused))
            | Storing(materialize::Error::Group(group::Error::Refused(refused))) => {
                Outcome::Applied(Applied::Refused(refused))
            }
            Proposing(group::Error::NotLeader)
            | Storing(materialize::Error::Group(group::Error::NotLeader | group::Error::Unknown)) => {
                Outcome::NotLeader
            }
            error => {
                let why = error_chain::text(&error);
                tracing::warn!(database = %self.database.name, error = why, "a large commit failed");
                let message = format!(
                    "a large commit or a restore is written to the object store before it commits, which failed: {why}; nothing was applied"
                );
                return Err(Error::new(Code::Unavailable, message));
            }
        };
        outcome_to_result(&self.group, outcome)
    }

    /// Returns a guard for a client whose unit has just ended, and has committed something.
    pub(in crate::database) fn awaits_commit(&self) -> AwaitsCommit<'_> {
        AwaitsCommit(self.state.lock().head.has_large().then_some(self))
    }

    /// Records that the holder of the write lock starts a write on an SQL thread.
    pub(in crate::database) fn begins_write(&self, kind: &'static str) {
        let write = &mut self.state.lock().write;
        *write = Some((kind, write.map_or_else(Instant::now, |(_, since)| since)));
    }

    /// Runs work of the write lock's holder on an SQL thread, so that it can be cancelled.
    pub(in crate::database) fn run_as_holder<T>(
        &self,
        connection: &mut Connection,
        work: impl FnOnce(&mut Connection) -> T,
    ) -> T {
        self.holder.run_always(connection, work)
    }

    /// The write that other writes wait for, unless it is too short to show.
    pub(in crate::database) fn running_write(&self) -> Option<RunningWrite> {
        let state = self.state.lock();
        let (statement, since) = state.running_write()?;
        let progress = state.storing.as_ref().map(|storing| &storing.progress);
        Some(RunningWrite {
            statement: (!statement.is_empty()).then(|| statement.to_owned()),
            running_ms: since.elapsed().as_millis() as u64,
            temp_bytes: self.quotas.temp_bytes(),
            stored_bytes: progress.map(|it| it.stored_bytes.load(Relaxed)),
            total_bytes: progress.map(|it| it.total_bytes.load(Relaxed)),
        })
    }

    /// Interrupts the running statement of the write lock's holder, and cancels a large commit.
    pub(in crate::database) fn cancel_write(&self) {
        self.holder.interrupt();
        drop(AwaitsCommit(Some(self)));
    }

    /// The error for a write that has waited too long for the write lock.
    pub(in crate::database) fn busy(&self) -> Error {
        let least = self.options.commit_deadline / 2;
        let long = self
            .running_write()
            .filter(|it| u128::from(it.running_ms) >= least.as_millis());
        Error::busy(long)
    }
}
