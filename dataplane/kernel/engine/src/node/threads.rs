//! The node's dedicated runtimes ([`Threads`]) for Raft, TLS handshakes and maintenance. They keep this work
//! apart from client connections and SQLite.
//!
//! openraft handles heartbeats and entries on one task, so a separate runtime for heartbeats would not help.
//! Slow work, such as purging and reading the log, is kept off that task instead.

use orion_core::cores;
use std::io;
use tokio::runtime::{Handle, Runtime};

/// The nice value of maintenance threads (setpriority(2)), which gives them a tenth of a normal share on a
/// busy machine. Maintenance must progress because writes wait for it, but must not slow down light writers.
const MAINTENANCE_NICE: i32 = 10;

/// A busy thread polls timers and sockets after this many tasks. With tokio's default of 61, the chunks of a
/// large transaction can delay heartbeats by hundreds of milliseconds.
const RAFT_TASKS_BETWEEN_EVENTS: u32 = 7;

/// A dedicated runtime. Dropping it shuts it down without waiting.
pub(super) struct Threads(Option<Runtime>);

impl Threads {
    /// Raft's runtime, so that a heartbeat never waits behind queries. It has few threads, because an entry
    /// passes through a dozen tasks and each thread switch costs more than the task itself.
    pub(super) fn of_raft() -> io::Result<Threads> {
        let mut builder = cores::runtime("orion-raft", (cores::count() / 4).max(1));
        builder.event_interval(RAFT_TASKS_BETWEEN_EVENTS);
        Ok(Threads(Some(builder.build()?)))
    }

    /// The runtime for TLS handshakes on the peer port. Each costs a signature before the caller is
    /// authenticated.
    pub(super) fn of_handshakes() -> io::Result<Threads> {
        Ok(Threads(Some(cores::runtime("orion-handshake", 1).build()?)))
    }

    /// Those that bring pages and the log into the object store, with what SlateDB does there.
    pub(super) fn for_maintenance() -> io::Result<Threads> {
        let mut builder = cores::runtime("orion-upkeep", cores::count().clamp(1, 4));
        builder.on_thread_start(|| {
            // On other systems the nice value belongs to the whole process.
            if cfg!(target_os = "linux")
                && let Err(error) = rustix::process::setpriority_process(None, MAINTENANCE_NICE)
            {
                tracing::warn!(%error, "cannot lower the priority of a maintenance thread");
            }
        });
        Ok(Threads(Some(builder.build()?)))
    }

    pub(super) fn handle(&self) -> Handle {
        // It is there until this is dropped.
        self.0
            .as_ref()
            .map_or_else(Handle::current, |runtime| runtime.handle().clone())
    }
}

impl Drop for Threads {
    fn drop(&mut self) {
        if let Some(runtime) = self.0.take() {
            runtime.shutdown_background();
        }
    }
}
