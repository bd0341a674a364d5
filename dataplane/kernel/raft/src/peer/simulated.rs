//! Hooks that replace connections and the listener in the scenes (`node/scenes` in
//! `orion-engine`).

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

    /// The service that handles calls from other nodes.
    pub fn service(self: &Arc<Peers>) -> Answers {
        service::answers(Arc::clone(self))
    }
}
