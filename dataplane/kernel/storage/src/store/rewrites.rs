//! Spaces the writes to one name, because Google Cloud Storage and R2 allow one a second.

use object_store::path::Path;
use parking_lot::Mutex;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep_until};

/// The least time from the end of one write of a name to the start of the next.
pub(super) const REWRITE_INTERVAL: Duration = Duration::from_secs(1);

/// When each name that this node has written lately may be written again.
#[derive(Debug, Default)]
pub(super) struct Rewrites(Mutex<HashMap<Path, Arc<tokio::sync::Mutex<Instant>>>>);

impl Rewrites {
    /// Runs a write in its turn. A write that only `creates` does not wait, since it fails if the object exists.
    pub(super) async fn pace<T, E>(
        &self,
        path: &Path,
        creates: bool,
        write: impl Future<Output = Result<T, E>>,
    ) -> Result<T, E> {
        if creates {
            let written = write.await?;
            if let Ok(mut free_at) = self.of(path).try_lock() {
                *free_at = Instant::now() + REWRITE_INTERVAL;
            }
            return Ok(written);
        }
        let mut free_at = self.of(path).lock_owned().await;
        if *free_at > Instant::now() {
            sleep_until(*free_at).await;
        }
        // The write may arrive although its caller gives up.
        let before = std::mem::replace(&mut *free_at, Instant::now() + REWRITE_INTERVAL);
        let written = write.await;
        *free_at = if written.is_ok() {
            Instant::now() + REWRITE_INTERVAL
        } else {
            before
        };
        written
    }

    fn of(&self, path: &Path) -> Arc<tokio::sync::Mutex<Instant>> {
        let (all, now) = (&mut *self.0.lock(), Instant::now());
        if all.len() == all.capacity() {
            all.retain(|_, it| {
                Arc::strong_count(it) > 1 || it.try_lock().is_ok_and(|free_at| *free_at > now)
            });
        }
        Arc::clone(all.entry(path.clone()).or_insert_with(|| Arc::new(now.into())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn only_a_rewrite_of_the_same_name_waits() {
        let (rewrites, began) = (Rewrites::default(), Instant::now());
        let mut seconds = Vec::new();
        for (name, creates) in [
            ("a", true),
            ("b", false),
            ("a", true),
            ("a", false),
            ("b", false),
            ("a", false),
        ] {
            let write = async { Ok::<_, ()>(began.elapsed().as_secs()) };
            seconds.extend(rewrites.pace(&name.into(), creates, write).await);
        }
        assert_eq!(seconds, [0, 0, 0, 1, 1, 2]);
    }
}
