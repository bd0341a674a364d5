//! Removes tombstones from the catalog a week after their objects were purged. Every member keeps the catalog
//! in memory and writes it with each snapshot, so it must not grow forever.
//!
//! INVARIANT: an id is never reused, because cached pages and tokens refer to it. A retried create has the id
//! of its first attempt, so the id is recorded in the object store before the catalog forgets it. Tested by
//! `a_create_that_is_repeated_never_brings_its_id_back`. Other groups use the name's chain. Tested by
//! `an_id_that_one_group_has_dropped_is_unusable_in_all`.
//! CRASH: between the two steps both have the id, and the next pass continues.

use super::Hosted;
use super::lifecycle::LifecycleError;
use bytes::Bytes;
use futures::future::try_join_all;
use orion_api::DatabaseId;
use orion_core::entry::{FORGET_FORMAT, Forget, Kind};
use orion_group::group::Database;
use std::sync::Arc;
use std::time::Duration;

/// How long a purged database still appears in listings.
const KEPT_FOR: Duration = Duration::from_secs(7 * 24 * 3600);

/// LIMIT: only this many of the newest tombstones are kept, because each is in every member's memory and in
/// every snapshot. Tested by `only_the_newest_tombstones_stay_for_a_week`, which needs a small limit.
const KEPT_MAX: usize = if cfg!(test) { 20 } else { 10_000 };

/// LIMIT: of one entry, and of requests to the object store at a time.
const AT_ONCE: usize = 16;

impl Hosted {
    /// Removes the tombstones that have expired at `now_ms`.
    ///
    /// INVARIANT: the default database's last tombstone stays, because no member is ready until that database
    /// has been created. Tested by `a_default_database_that_was_dropped_is_remembered`.
    pub(super) async fn forget_purged(&self, now_ms: u64) -> Result<(), LifecycleError> {
        let catalog = &self.group.catalog;
        // A takeover would adopt a forgotten database again.
        if catalog.has_running_takeover() {
            return Ok(());
        }
        let is_over = |at_ms| Duration::from_millis(now_ms.saturating_sub(at_ms)) >= KEPT_FOR;
        let mut due = catalog.tombstones();
        due.retain(|database| database.purged_at_ms().is_some());
        due.sort_by_cached_key(|database| database.purged_at_ms());
        let over = due.partition_point(|database| database.purged_at_ms().is_some_and(is_over));
        due.truncate(over.max(due.len().saturating_sub(KEPT_MAX)));
        if let Some(default) = &self.default_database
            && catalog.find(default.as_str()).is_none()
        {
            due.retain(|database| database.name != *default);
        }
        for some in due.chunks(AT_ONCE) {
            // What a group that has ended writes, nobody deletes.
            if catalog.format_level() < FORGET_FORMAT || catalog.has_ended() {
                break;
            }
            self.forget(some).await?;
        }
        Ok(())
    }

    async fn forget(&self, purged: &[Arc<Database>]) -> Result<(), LifecycleError> {
        let group = &self.group.name;
        let noted = purged
            .iter()
            .map(|database| self.chains.note_forgotten(group, database.id, &database.name));
        try_join_all(noted).await?;
        let databases = purged
            .iter()
            .map(|database| Bytes::copy_from_slice(database.id.as_bytes()))
            .collect();
        self.group.write(Kind::Forget(Forget { databases })).await?;
        Ok(())
    }

    /// Whether the group had a database with this id and dropped it. The catalog is checked first, because an
    /// id reaches the object store before it leaves the catalog.
    pub(super) async fn has_dropped(&self, id: DatabaseId) -> Result<bool, LifecycleError> {
        match self.group.catalog.get(id) {
            Some(database) => Ok(database.is_dropped()),
            None => Ok(self.chains.is_forgotten(&self.group.name, id).await?),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::super::tests::{drop_and_purge, options, started};
    use super::*;
    use crate::node::Node;
    use orion_api::Code;
    use orion_core::clock::now_ms;
    use orion_core::entry::Limits;
    use uuid::Uuid;

    const WEEK_MS: u64 = KEPT_FOR.as_millis() as u64;

    async fn create(node: &Node, name: &str, operation: Option<Uuid>) -> Result<DatabaseId, Code> {
        let created = node.create(None, name, Limits::default(), operation).await;
        created.map(|info| info.id).map_err(|error| error.code())
    }

    /// Of the databases and tombstones that are left at this time.
    async fn names_at(node: &Node, now_ms: u64) -> Vec<String> {
        node.home.forget_purged(now_ms).await.expect("forgotten");
        node.list(true).iter().map(|info| info.name.to_string()).collect()
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn tombstones_go_a_week_after_their_objects_and_do_not_come_back() {
        let dir = tempfile::tempdir().expect("a folder");
        let node = started(options(dir.path())).await;
        let before = now_ms();
        for number in 0..=AT_ONCE {
            let name = format!("purged-{number}");
            create(&node, &name, None).await.expect("created");
            drop_and_purge(&node, &name).await;
        }
        create(&node, "served", None).await.expect("created");
        create(&node, "dropped", None).await.expect("created");
        node.drop_database("dropped").await.expect("dropped");
        assert_eq!(names_at(&node, before + WEEK_MS - 1).await.len(), AT_ONCE + 3);
        assert_eq!(names_at(&node, now_ms() + WEEK_MS).await, ["dropped", "served"]);
        let others = node.home.group.catalog.all();
        node.home.forget(&others).await.expect("applied");
        drop(others);
        node.stop().await;
        drop(node);
        let node = started(options(dir.path())).await;
        assert_eq!(names_at(&node, before).await, ["dropped", "served"]);
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn only_the_newest_tombstones_stay_for_a_week() {
        let dir = tempfile::tempdir().expect("a folder");
        let node = started(options(dir.path())).await;
        for name in ["old"; 2].into_iter().chain(["new"; KEPT_MAX]) {
            create(&node, name, None).await.expect("created");
            drop_and_purge(&node, name).await;
            let purged_ms = now_ms();
            super::super::tests::until("the clock goes on", || now_ms() > purged_ms).await;
        }
        assert_eq!(names_at(&node, now_ms()).await, ["new"; KEPT_MAX]);
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_create_that_is_repeated_never_brings_its_id_back() {
        let dir = tempfile::tempdir().expect("a folder");
        let node = started(options(dir.path())).await;
        let spent = DatabaseId::random();
        let first = Some(Uuid::from_bytes(*spent.as_bytes()));
        // After the second one the name's chain does not end with the first one's release.
        for operation in [None, first, None] {
            create(&node, "app", operation).await.expect("created");
            drop_and_purge(&node, "app").await;
        }
        for (now_ms, tombstones) in [(now_ms(), 3), (now_ms() + WEEK_MS, 0)] {
            assert_eq!(names_at(&node, now_ms).await.len(), tombstones);
            for name in ["app", "other"] {
                assert_eq!(create(&node, name, first).await, Err(Code::DatabaseNotFound));
                let holder = node.holder(&name.parse().expect("a name")).await;
                assert_eq!(holder.expect("asked"), None, "{name} is free");
            }
        }
        // As an earlier release has left it.
        let name = "app".parse().expect("a name");
        let claimed = node.home.chains.claim_name(&name, spent, Uuid::new_v4()).await;
        claimed.expect("claimed");
        assert_ne!(create(&node, "app", None).await.expect("created"), spent);
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_default_database_that_was_dropped_is_remembered() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = options(dir.path());
        options.default_database = Some("app".parse().expect("a name"));
        let node = started(options).await;
        create(&node, "app", None).await.expect("created");
        drop_and_purge(&node, "app").await;
        assert_eq!(names_at(&node, now_ms() + WEEK_MS).await, ["app"]);
        create(&node, "app", None).await.expect("created");
        assert_eq!(
            names_at(&node, now_ms() + WEEK_MS).await,
            ["app"],
            "the new one alone"
        );
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn no_tombstone_is_forgotten_while_a_member_would_keep_it() {
        let dir = tempfile::tempdir().expect("a folder");
        let mut options = options(dir.path());
        options.format_level = FORGET_FORMAT - 1;
        let node = started(options).await;
        create(&node, "app", None).await.expect("created");
        drop_and_purge(&node, "app").await;
        assert_eq!(names_at(&node, now_ms() + WEEK_MS).await, ["app"]);
        node.stop().await;
    }
}
