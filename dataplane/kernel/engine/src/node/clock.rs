//! Keeps the second clock of the node's [`CheckedClock`] going, saves it in the file `clock` of the data
//! directory, and describes a disagreement to the operator.
//!
//! The file is JSON, and is not synced. If it is missing or damaged, the second clock starts at the last
//! logged time. An earlier release ignores the file.

use super::Options;
use orion_core::checked_clock::{CheckedClock, Disagreement, Saved};
use orion_storage::store::Store;
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant, UNIX_EPOCH};
use tokio_util::sync::CancellationToken;

const TICK: Duration = Duration::from_secs(10);

/// The time between two saves. It is below the clock's tolerance, so that a crash is no gap.
const SAVES_APART: Duration = Duration::from_secs(45);

fn path(options: &Options) -> PathBuf {
    options.data_dir.join("clock")
}

/// What the last process knew of the time. This must be read before the log is opened.
pub(super) fn load(options: &Options) -> Option<Saved> {
    let file = std::fs::read(path(options)).ok();
    file.and_then(|json| serde_json::from_slice(&json).ok())
        .or_else(|| {
            Some(Saved {
                time_ms: last_logged_ms(options)?,
                waited_ms: 0,
            })
        })
}

/// When the node last wrote its log, or a member last wrote the group's archive in a `file://` store.
fn last_logged_ms(options: &Options) -> Option<u64> {
    let archive = |root: PathBuf| root.join("archive").join(options.group.as_str());
    let folders = [
        Some(options.data_dir.join("log")),
        options.store.folder().map(archive),
    ];
    let entries = folders.iter().flatten().flat_map(std::fs::read_dir).flatten();
    let times = entries.filter_map(|entry| entry.ok()?.metadata().ok()?.modified().ok());
    let newest = times.max()?.duration_since(UNIX_EPOCH).ok()?;
    newest.as_millis().try_into().ok()
}

/// Continues the clock from `saved`. It saves at once, because the log is about to get the wall clock's
/// times.
pub(super) fn resume(options: &Options, clock: &CheckedClock, saved: Option<Saved>) {
    if let Some(saved) = saved {
        clock.resume(saved);
    }
    save(&path(options), clock.tick());
}

fn save(path: &Path, saved: Saved) {
    let written = path.with_extension("new");
    let write = || {
        std::fs::write(&written, serde_json::to_vec(&saved)?)?;
        std::fs::rename(&written, path)
    };
    // An older file only makes the next start wait longer.
    if let Err(error) = write() {
        tracing::debug!(%error, "cannot save the time in the data directory");
    }
}

/// Returns the task that ticks and saves the clock until `stop`. It sends no request while the clocks agree.
pub(super) fn watch(
    options: &Options,
    store: Store,
    stop: CancellationToken,
) -> impl Future<Output = ()> + use<> {
    let path = path(options);
    async move {
        let (mut saved_at, mut has_warned) = (Instant::now(), false);
        while stop.run_until_cancelled(tokio::time::sleep(TICK)).await.is_some() {
            let (saved, disagreement) = (store.clock().tick(), store.clock().disagreement());
            match disagreement {
                Some(disagreement) if !has_warned => tracing::warn!("{}", describe(disagreement)),
                None if has_warned => tracing::info!("the clocks agree again, and deletions resume"),
                _ => {}
            }
            has_warned = disagreement.is_some();
            if saved_at.elapsed() < SAVES_APART {
                continue;
            }
            saved_at = Instant::now();
            let path = path.clone();
            let saving = tokio::task::spawn_blocking(move || save(&path, saved));
            stop.run_until_cancelled(saving).await;
            // The store's last time may be the wrong one, as after a sleep of the machine. Any
            // response has the present one, even that for a missing object.
            if disagreement.is_some_and(|it| it.wait.is_none()) {
                stop.run_until_cancelled(store.get(&"clock".into())).await;
            }
        }
    }
}

/// The message of the node's problem.
pub(super) fn describe(disagreement: Disagreement) -> String {
    let seconds = disagreement.ahead_ms.unsigned_abs() / 1000;
    let side = if disagreement.ahead_ms > 0 {
        "ahead of"
    } else {
        "behind"
    };
    match disagreement.wait {
        None => format!(
            "this node's clock is {seconds} s {side} the object store's: nothing that has expired is deleted \
             until they agree"
        ),
        Some(wait) => format!(
            "this node's clock is {seconds} s {side} the last time that the node knows: nothing that has expired \
             is deleted for another {} s; correct the clock if it is wrong",
            wait.as_secs()
        ),
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{options, started};
    use super::*;
    use orion_api::admin::ProblemKind;
    use orion_core::clock::now_ms;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_node_on_a_directory_waits_after_a_gap_however_often_it_restarts() {
        const HOUR_MS: u64 = 3_600_000;
        let dir = tempfile::tempdir().expect("a folder");
        let waits = async || {
            let node = started(options(dir.path())).await;
            let is_reported =
                (node.problems(&node.home).iter()).any(|it| it.kind == ProblemKind::ClockDisagrees);
            assert_eq!(is_reported, node.store().clock().agreed_ms().is_none());
            node.stop().await;
            is_reported
        };
        let (file, time_ms) = (path(&options(dir.path())), now_ms() - 12 * HOUR_MS);
        assert!(!waits().await && !waits().await);
        save(
            &file,
            Saved {
                time_ms,
                waited_ms: 0,
            },
        );
        assert!(waits().await && waits().await);
        save(
            &file,
            Saved {
                time_ms,
                waited_ms: HOUR_MS,
            },
        );
        assert!(!waits().await);

        // Without the file, the time of the log counts.
        std::fs::remove_file(&file).expect("removed");
        let logged = load(&options(dir.path())).expect("the log has a time");
        assert!(logged.time_ms.abs_diff(now_ms()) < 60_000, "{logged:?}");
    }
}
