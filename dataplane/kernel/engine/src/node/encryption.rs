//! A node's part in encryption at rest: it checks its root key at the start, and keeps the keyring in line
//! with its key file.
//!
//! INVARIANT: a node without the right root key stops before it writes to the log or the object store. If
//! the store does not answer at the start, it stops as soon as it finds out. Tested by
//! `a_node_without_the_right_root_key_does_not_start`.

use super::{Error, Node, Options};
use orion_api::GroupName;
use orion_core::encryption::RootKey;
use orion_core::error_chain;
use orion_group::group::Group;
use orion_storage::keys::{self, Keys};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;

/// An empty file of this name says that the data directory has an encrypted group.
const MARKER: &str = "encrypted";

/// How long a start waits for the keyring.
const CHECK_TIMEOUT: Duration = Duration::from_secs(3);

/// The pause after the object store has failed.
const RETRY_AFTER: Duration = Duration::from_secs(2);

pub(super) fn check_data_dir(options: &Options) -> Result<(), Error> {
    match options.root_keys.is_empty() && options.data_dir.join(MARKER).exists() {
        true => Err(keys::Error::NoRootKey.into()),
        false => Ok(()),
    }
}

/// An outage does not fail this check. Later steps of the start deal with it.
pub(super) async fn check_store(keys: &Keys, group: &GroupName) -> Result<(), Error> {
    match tokio::time::timeout(CHECK_TIMEOUT, keys.check(group)).await {
        Ok(Ok(()) | Err(keys::Error::Store(_))) | Err(_) => Ok(()),
        Ok(Err(error)) => Err(error.into()),
    }
}

async fn update_keyring(keys: &Keys, root: Option<Vec<RootKey>>) -> Result<(), keys::Error> {
    loop {
        match keys.update_keyring(root.clone()).await {
            Err(keys::Error::Store(_)) => tokio::time::sleep(RETRY_AFTER).await,
            outcome => return outcome,
        }
    }
}

/// Opens the keyring, and marks the data directory once the group is encrypted. Stops the node if it cannot
/// read the group's data.
pub(super) async fn watch(group: Arc<Group>, data_dir: PathBuf) {
    let (keys, mut changes) = (group.keys(), group.catalog.placement_changes());
    if keys.has_root_key()
        && let Err(error) = update_keyring(keys, None).await
    {
        return group.fail(&error.to_string());
    }
    while !group.catalog.is_encrypted() {
        if changes.changed().await.is_err() {
            return;
        }
    }
    if let Err(error) = tokio::fs::write(data_dir.join(MARKER), "").await {
        tracing::warn!(%error, "cannot mark the data directory as encrypted");
    }
    if !keys.has_root_key() {
        group.fail(&keys::Error::NoRootKey.to_string());
    }
}

impl Node {
    /// Replaces the root keys, and updates the keyring. This waits through an outage of the object store.
    /// Keys that do not open the keyring are ignored, with a warning.
    pub async fn replace_root_keys(&self, root: Vec<RootKey>) {
        let keys = self.pages().bases.keys();
        if root.is_empty() || !keys.has_root_key() {
            return tracing::warn!("adding or removing encryption.key_file needs a restart");
        }
        match update_keyring(keys, Some(root)).await {
            Ok(()) => tracing::info!(root_keys = keys.fingerprints().join(" "), "updated the keyring"),
            Err(error) => {
                let error = error_chain::text(&error);
                tracing::warn!(
                    error,
                    "cannot use the changed root keys; the node runs on with the previous ones, but will not start again with this file"
                );
            }
        }
    }
}
