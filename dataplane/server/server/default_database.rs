//! Creates the default database when a group first starts.

use orion_core::error_chain;
use orion_core::tasks::Tasks;
use orion_engine::node::{LifecycleError, Node};
use std::sync::Arc;
use std::time::Duration;

/// The pause between attempts to create the default database.
const DEFAULT_AGAIN: Duration = Duration::from_secs(5);

/// How long a single node that has other databases waits at startup for the default database.
const DEFAULT_WAIT: Duration = Duration::from_secs(1);

/// INVARIANT: a failure to create the default database does not keep other databases from being served.
/// Tested by `a_node_starts_though_its_default_database_cannot_be_made_again`.
pub(super) async fn ensure(
    node: &Arc<Node>,
    name: String,
    is_in_fleet: bool,
    tasks: &Tasks,
) -> Result<(), LifecycleError> {
    if is_default_settled(node, &name) {
        return Ok(());
    }
    let is_uncontended = node.peers().is_none() && !node.home.group.awaits_store();
    let catalog = &node.home.group.catalog;
    if is_uncontended && catalog.served() == 0 && !catalog.has_ended() && !node.databases.exists(&name) {
        let made = node.create(None, &name, orion_core::entry::Limits::default(), None);
        return match made.await {
            Err(LifecycleError::Exists(_)) if is_in_fleet => Ok(()),
            made => made.map(drop),
        };
    }
    let making = tasks.spawn(make_default(Arc::clone(node), name, is_in_fleet));
    // In a cluster the future leader creates it, so startup does not wait.
    if is_uncontended {
        let _ = tokio::time::timeout(DEFAULT_WAIT, making).await;
    }
    Ok(())
}

/// Whether the default database must not be created: it has moved to another group, or the home is drained
/// or a standby.
fn is_default_settled(node: &Node, name: &str) -> bool {
    node.home.placement().drain
        || node.home.group.catalog.following().is_some()
        || node.named(name).iter().any(|info| info.moved_at_ms.is_some())
}

/// Creates the default database, if it does not exist, when this node first leads. A fleet has only one.
async fn make_default(node: Arc<Node>, name: String, is_in_fleet: bool) {
    let home = Arc::clone(&node.home);
    let mut changes = home.group.leadership_changes();
    loop {
        let members_changed = home.group.members_changed();
        if home.group.serves() && home.group.check_founded().is_ok() {
            if node.databases.exists(&name) || is_default_settled(&node, &name) {
                return;
            }
            match node
                .create(None, &name, orion_core::entry::Limits::default(), None)
                .await
            {
                Ok(_) => return,
                Err(LifecycleError::Exists(_)) if is_in_fleet => return,
                Err(error) => tracing::warn!(
                    database = name,
                    error = error_chain::text(&error),
                    "cannot create the default database; retrying"
                ),
            }
        }
        // Also retry without a change of leader, because the object store may have been briefly unavailable.
        tokio::select! {
            changed = changes.changed() => if changed.is_err() { return },
            () = members_changed => {}
            () = tokio::time::sleep(DEFAULT_AGAIN) => {}
        }
    }
}
