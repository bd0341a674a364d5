//! What is read again while the server runs: keys of tokens, which are rotated without a restart, and the limit of databases.

use crate::config::{self, Live};
use orion_core::error_chain;
use orion_http::auth::NeedsRestart;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How soon a change is seen.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Reads the configuration, and the files with keys that it names, again and again until `stop`. Of a configuration with a mistake
/// nothing is taken. `take` answers whether the keys are others than before.
pub(super) async fn keep<L>(
    take: impl Fn(Live) -> Result<bool, NeedsRestart>,
    load: L,
    stop: CancellationToken,
) where
    L: Fn() -> Result<Live, config::Error> + Clone + Send + 'static,
{
    // Said once, as long as it stays the same.
    let (mut said, mut missing) = (String::new(), Vec::new());
    let mut checks = tokio::time::interval(POLL_INTERVAL);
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
                    "a key is gone, and its tokens are refused: take it from auth.public_key_files before the next start"
                );
            }
            missing.clone_from(&read.missing_key_files);
        }
        let trouble = match read {
            Ok(Ok(read)) => match take(read) {
                Ok(true) => {
                    tracing::info!("the keys of tokens have changed");
                    String::new()
                }
                Ok(false) => String::new(),
                Err(error) => error.to_string(),
            },
            Ok(Err(error)) => error_chain::text(&error),
            // The runtime ends.
            Err(_) => return,
        };
        if trouble != said && !trouble.is_empty() {
            tracing::warn!(
                error = trouble,
                "the configuration was not read again; the keys stay as they were"
            );
        }
        said = trouble;
    }
}
