//! Threads of a node beside those that serve clients and run SQLite.

use orion_core::cores;
use std::io;
use tokio::runtime::{Handle, Runtime};

/// Share of a core that upkeep gets on a full machine, as a nice value (setpriority(2)): a tenth of what others get. It must go on,
/// because writes wait where it does not keep up, and it must not take the cores from whoever writes little.
const MAINTENANCE_NICE: i32 = 10;

/// A busy thread looks at timers and sockets after so many tasks. With tokio's 61, the parts of a large transaction kept heartbeats waiting
/// for over 400 ms on a full machine.
const RAFT_TASKS_BETWEEN_EVENTS: u32 = 7;

/// A runtime of its own. Dropped, it ends, and nobody waits for it.
pub(super) struct Threads(Option<Runtime>);

impl Threads {
    /// Raft's, so that a heartbeat never waits behind queries. Few: an entry goes through a dozen tasks, and each that
    /// runs on another thread than the one before costs more than what it does.
    pub(super) fn of_raft() -> io::Result<Threads> {
        let mut builder = cores::runtime("orion-raft", (cores::count() / 4).clamp(1, 4));
        builder.event_interval(RAFT_TASKS_BETWEEN_EVENTS);
        Ok(Threads(Some(builder.build()?)))
    }

    /// For the TLS handshakes of whoever calls the port of peers: each costs a signature, and needs no certificate until then.
    pub(super) fn of_handshakes() -> io::Result<Threads> {
        Ok(Threads(Some(cores::runtime("orion-handshake", 1).build()?)))
    }

    /// Those that bring pages and the log into the object store, with what SlateDB does there.
    pub(super) fn for_maintenance() -> io::Result<Threads> {
        let mut builder = cores::runtime("orion-upkeep", cores::count().clamp(1, 4));
        builder.on_thread_start(|| {
            if let Err(error) = rustix::process::setpriority_process(None, MAINTENANCE_NICE) {
                tracing::warn!(%error, "the priority of a thread that materializes cannot be lowered");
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
