//! What a simulation of several nodes (`node/simulation`) has instead of connections and a listener.

use super::wire::Hello;
use super::{Peers, Threads, service};
use std::path::PathBuf;
use std::sync::Arc;

pub use super::service::Answers;
pub use super::transport::{CallError, Dial, Simulated, Traffic, Transport};

impl Peers {
    /// Calls others by `dial`; their calls come to [`Peers::service`].
    pub fn simulated(own: Hello, dial: Box<dyn Dial>, incoming: PathBuf) -> Arc<Peers> {
        let threads = Threads::current();
        Peers::over(own, dial, incoming, threads, None)
    }

    /// What answers the calls of others.
    pub fn service(self: &Arc<Peers>) -> Answers {
        service::answers(Arc::clone(self))
    }
}
