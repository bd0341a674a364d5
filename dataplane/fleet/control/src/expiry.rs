//! Drops the databases whose time to live has ended.

use orion_engine::node::Node;
use orion_group::group::Group;
use orion_web::admin::Admin;
use std::sync::Arc;
use std::time::Duration;

/// Each pass looks at every database of a group.
const INTERVAL: Duration = Duration::from_secs(5);

/// Makes one pass. A database that is moving is dropped by its next owner, and a protected one once that ends.
pub(super) async fn drop_expired(node: Arc<Node>, admin: Arc<dyn Admin>, group: Arc<Group>) {
    tokio::time::sleep(INTERVAL).await;
    for database in group.catalog.all() {
        let expires_at_ms = database.policy().expires_at_ms();
        let has_expired = expires_at_ms.is_some_and(|at_ms| node.store().clock().has_passed(at_ms));
        if !database.is_active() || !has_expired || database.check_unprotected().is_err() {
            continue;
        }
        match admin
            .drop_database(database.name.clone(), Some(database.id))
            .await
        {
            Ok(_) => {
                tracing::info!(database = %database.name, "dropped a database whose time to live has ended")
            }
            Err(error) => {
                tracing::warn!(database = %database.name, error = error.message, "cannot drop an expired database; retrying later");
            }
        }
    }
}
