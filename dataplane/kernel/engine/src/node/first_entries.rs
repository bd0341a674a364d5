//! Entries that a leader writes on its own initiative: the signing secret, the format level, the start of
//! encryption, and the completion of a membership change that an earlier leader started.

use bytes::Bytes;
use orion_core::entry::{Kind, SetSigningKey};
use orion_core::error_chain;
use orion_group::group::{EncryptionError, Group};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// Pause before a leader tries again.
const AGAIN: Duration = Duration::from_secs(1);

/// As long as this node leads a group without a secret, gives it one.
pub(super) async fn keep_secret(group: Arc<Group>, raises: bool, stop: CancellationToken) {
    let mut changes = group.leadership_changes();
    while !group.catalog.secret().is_stored() {
        if group.serves() {
            match write_secret(&group, raises).await {
                Ok(()) => return,
                Err(error) => tracing::debug!(%error, "the group has no secret yet"),
            }
        }
        // A leader whose write failed tries again.
        let next = tokio::time::timeout(AGAIN, changes.changed());
        match stop.run_until_cancelled(next).await {
            Some(Ok(Ok(())) | Err(_)) => {}
            Some(Ok(Err(_))) | None => return,
        }
    }
}

/// A node with a root key turns encryption on first, so that the log never has the secret in plain.
async fn write_secret(group: &Group, raises: bool) -> Result<(), EncryptionError> {
    if group.keys().has_root_key() {
        keep(group, raises).await?;
    }
    let key = group
        .sealed_secret(&Bytes::copy_from_slice(&rand::random::<[u8; 32]>()))
        .await?;
    group.write(Kind::SetSigningKey(SetSigningKey { key })).await?;
    Ok(())
}

/// Fetches the key that opens sealed secrets, once the group is encrypted.
pub(super) async fn load_master_key(group: Arc<Group>) {
    if group.keys().has_root_key() {
        group.wait_applied(|| group.catalog.is_encrypted()).await;
        while group.keys().master().await.is_err() {
            tokio::time::sleep(AGAIN).await;
        }
    }
}

/// As the leader, completes interrupted membership changes. An earlier leader may have died, or openraft may
/// have rejected the second step after briefly losing the quorum. A leader that is no longer a voter hands
/// over.
pub(super) async fn end_changes(group: Arc<Group>, stop: CancellationToken) {
    let unmet = "cannot complete the membership change yet";
    after_each_change(&group, || group.end_change(), unmet, stop).await;
}

/// As the leader, records which formats this node reads. With `raises`, also raises the group's format level
/// to the highest one that all members read. Turns encryption on when that is possible.
pub(super) async fn keep_format_level(group: Arc<Group>, raises: bool, stop: CancellationToken) {
    let unmet = "cannot update the format level or turn encryption on yet";
    after_each_change(&group, || keep(&group, raises), unmet, stop).await;
}

/// Runs `work` now, and again whenever the membership or this node's leadership changes.
///
/// INVARIANT: failed work is retried even if nothing changes. Tested by
/// `entries_that_a_leader_could_not_write_are_retried`.
async fn after_each_change<E: std::error::Error + 'static, W: Future<Output = Result<(), E>>>(
    group: &Group,
    mut work: impl FnMut() -> W,
    unmet: &str,
    stop: CancellationToken,
) {
    let mut serving = group.leadership_changes();
    let keeps_on = async {
        loop {
            let change = group.members_changed();
            let done = work().await;
            if let Err(error) = &done {
                tracing::info!(group = %group.name, error = error_chain::text(error), "{unmet}");
            }
            tokio::select! {
                biased;
                changed = serving.changed() => if changed.is_err() { return },
                () = change => {}
                () = tokio::time::sleep(AGAIN), if done.is_err() => {}
            }
        }
    };
    stop.run_until_cancelled(keeps_on).await;
}

pub(super) async fn keep(group: &Group, raises: bool) -> Result<(), EncryptionError> {
    if !group.serves() {
        return Ok(());
    }
    group.note_own_format().await?;
    let level = group.readable_format();
    if raises && level > group.catalog.format_level() {
        group.raise_format(level).await?;
        tracing::info!(group = %group.name, level, "raised the group's format level, because all members support it");
    }
    if group.keys().has_root_key()
        && !group.catalog.is_encrypted()
        && let Some(why) = group.encryption_waits_for()
    {
        tracing::warn!(group = %group.name, "the group is not encrypted yet, because {why}");
    }
    group.begin_encryption().await
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Node;
    use crate::node::tests::{options, until_first_entries_are_written};

    #[tokio::test(flavor = "multi_thread")]
    async fn entries_that_a_leader_could_not_write_are_retried() {
        let dir = tempfile::tempdir().expect("a folder");
        let node = Node::start(options(dir.path())).await.expect("starts");
        until_first_entries_are_written(&node).await;
        let (stop, mut attempts) = (CancellationToken::new(), 0);
        let work = || {
            attempts += 1;
            if attempts == 3 {
                stop.cancel();
            }
            std::future::ready(Err(orion_group::group::Error::NotLeader))
        };
        let tries = after_each_change(&node.home.group, work, "it fails", stop.clone());
        tokio::time::timeout(30 * AGAIN, tries)
            .await
            .expect("three attempts");
        node.stop().await;
    }
}
