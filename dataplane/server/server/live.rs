//! Reloads part of the configuration while the server runs: the token keys and the root keys, so that they
//! can be rotated without a restart, the limit on the number of databases, the list of peers, and a part of
//! `fleet`.

use crate::config::{self, Live};
use orion_core::encryption::RootKey;
use orion_core::error_chain;
use orion_engine::node::Node;
use orion_session::auth::NeedsRestart;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio_util::sync::CancellationToken;

/// How soon a change is seen.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Rereads the configuration and its key files periodically until `stop`. An invalid configuration is ignored
/// entirely. `take` applies the settings, and returns whether the keys have changed.
pub(super) async fn keep<L>(
    take: impl Fn(Live) -> Result<bool, NeedsRestart>,
    load: L,
    stop: CancellationToken,
) where
    L: Fn() -> Result<Live, config::Error> + Clone + Send + 'static,
{
    // Each problem is logged once, until it changes.
    let (mut said, mut missing) = (String::new(), Vec::new());
    let mut checks = orion_core::tasks::every(POLL_INTERVAL);
    while stop.run_until_cancelled(checks.tick()).await.is_some() {
        let read = tokio::task::spawn_blocking(load.clone()).await;
        if let Ok(Ok(read)) = &read {
            for file in read
                .missing_key_files
                .iter()
                .filter(|file| !missing.contains(*file))
            {
                tracing::warn!(
                    ?file,
                    "a key file is missing or empty, so its tokens are rejected; remove it from \
                     auth.public_key_files before the next start"
                );
            }
            missing.clone_from(&read.missing_key_files);
        }
        let problem = match read {
            Ok(Ok(read)) => match take(read) {
                Ok(true) => {
                    tracing::info!("reloaded the token keys");
                    String::new()
                }
                Ok(false) => String::new(),
                Err(error) => error.to_string(),
            },
            Ok(Err(error)) => error_chain::text(&error),
            // The runtime is shutting down.
            Err(_) => return,
        };
        if problem != said && !problem.is_empty() {
            tracing::warn!(
                error = problem,
                "cannot reload the configuration; the previous keys stay in use"
            );
        }
        said = problem;
    }
}

/// Passes the root keys that were read to [`rotate`], if they have changed.
pub(super) fn offer(current: &watch::Sender<Vec<RootKey>>, read: Vec<RootKey>) {
    let is_same =
        (current.borrow().iter().map(|it| &it.fingerprint)).eq(read.iter().map(|it| &it.fingerprint));
    if !is_same {
        current.send_replace(read);
    }
}

/// Gives the node each new list of root keys.
pub(super) async fn rotate(node: Arc<Node>, mut keys: watch::Receiver<Vec<RootKey>>) {
    while keys.changed().await.is_ok() {
        let root = keys.borrow_and_update().clone();
        node.replace_root_keys(root).await;
    }
}
