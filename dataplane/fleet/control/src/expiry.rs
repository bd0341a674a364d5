//! Drops the databases whose time to live has ended.

use orion_engine::node::Node;
use orion_web::admin::Admin;
use std::sync::Arc;
use std::time::Duration;

/// Each pass looks at every database of the groups that this node leads.
const INTERVAL: Duration = Duration::from_secs(5);

/// Never returns. A database that is moving is dropped by its next owner, and a protected one once that ends.
pub(super) async fn keep_dropping(node: Arc<Node>, admin: Arc<dyn Admin>) {
    loop {
        tokio::time::sleep(INTERVAL).await;
        let led = node.hosted().into_iter().filter(|it| it.group.serves());
        for database in Vec::from_iter(led.flat_map(|it| it.group.catalog.all())) {
            if !database.is_active()
                || database
                    .controls
                    .load()
                    .as_ref()
                    .is_some_and(|it| it.delete_protection)
                || database
                    .policy()
                    .expires_at_ms()
                    .is_none_or(|at_ms| !node.store().clock().has_passed(at_ms))
            {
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
}
