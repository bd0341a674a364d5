//! Metrics of the log archive. Counters are summed over all groups, and the loss window is the longest of any
//! group. Only a group's leader archives, so a node that never leads reports 0.

use super::{counter, gauge};
use orion_engine::node::Node;
use orion_group::archive::Counters;
use prometheus_client::encoding::DescriptorEncoder;
use std::fmt;
use std::sync::atomic::AtomicU64;
use std::sync::atomic::Ordering::Relaxed;

/// A counter of the archive.
type Read = fn(&Counters) -> &AtomicU64;

pub(super) fn encode(node: &Node, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
    // Without an archive, a loss window of 0 would falsely claim that all data is safe. Tested by
    // `a_node_without_an_archive_claims_no_loss_window`.
    if node.options().archive.is_none() {
        return Ok(());
    }
    let hosted = node.hosted();
    let windows = hosted.iter().map(|hosted| hosted.archived.loss_window());
    gauge(
        encoder,
        "orion_archive_loss_window_milliseconds",
        "Age of the writes that would be lost with all disks: time since the log was last fully \
         archived, or 0 if nothing was waiting at the archiver's last poll",
        windows.max().unwrap_or_default().as_millis() as u64,
    )?;
    let counters: [(&str, &str, Read); 7] = [
        (
            "orion_archive_objects",
            "Objects with log entries written to the archive",
            |archived| &archived.objects,
        ),
        (
            "orion_archive_bytes",
            "Bytes of log entries written to the archive",
            |archived| &archived.bytes,
        ),
        (
            "orion_archive_failures",
            "Failed attempts to write to the archive",
            |archived| &archived.failures,
        ),
        (
            "orion_archive_gaps",
            "Gaps in the archive, where the log was purged before it was archived",
            |archived| &archived.gaps,
        ),
        (
            "orion_archive_snapshots",
            "Complete snapshots written to the archive",
            |archived| &archived.snapshots,
        ),
        (
            "orion_archive_deleted_objects",
            "Archive objects deleted because they were older than archive.retention_hours",
            |archived| &archived.deleted,
        ),
        (
            "orion_archive_merged_objects",
            "Archive objects merged into larger ones",
            |archived| &archived.merged,
        ),
    ];
    for (name, help, value) in counters {
        let of_all = hosted.iter().map(|hosted| value(&hosted.archived).load(Relaxed));
        counter(encoder, name, help, of_all.sum())?;
    }
    Ok(())
}
