//! Ends a group that has no databases, and deletes its data from the object store regardless of retention.
//!
//! Only the name chains (`names/<name>`) remain, one or two small objects for each name that was ever used.
//! They record that the name is free, and other groups in the same object store rely on them.
//!
//! INVARIANT: only a group without databases can end, and an ended group accepts none. The log decides, so
//! all members agree. Tested by `a_group_is_deleted_only_when_empty_and_then_takes_no_database`.
//! CRASH: after the entry, any leader continues the deletion when the request is repeated. The founding
//! record is deleted last.

use super::Hosted;
use super::lifecycle::{LifecycleError, PURGES_AT_ONCE};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::admin::END_FORMAT;
use orion_core::entry::{End, Kind};
use orion_core::error_chain;
use orion_group::group;
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long one request spends deleting. There may be thousands of databases, so the client repeats the
/// request.
const TIME_SLICE: Duration = Duration::from_secs(5);

/// The tasks that write to the group's archive.
#[derive(Debug, Default)]
pub(super) struct Archivers {
    pub(super) stop: CancellationToken,
    pub(super) tasks: TaskTracker,
}

impl Archivers {
    /// Nobody writes any more when this returns.
    pub(super) async fn end(&self) {
        self.stop.cancel();
        self.tasks.close();
        self.tasks.wait().await;
    }
}

impl Hosted {
    /// Ends the group, and deletes what it has in the object store for a while. It is to be asked again until
    /// [`Hosted::is_empty`] says that nothing is left.
    pub async fn end(&self) -> Result<(), LifecycleError> {
        self.group.check_leads()?;
        // A member that was cut off during a recovery would delete the data of the new incarnation.
        let own = self.group.incarnation;
        if self.chains.taken(&self.group.name, own).await?.is_some() {
            return Err(LifecycleError::Over(self.group.name.clone()));
        }
        if !self.group.catalog.has_ended() {
            let refuse = || match self.group.catalog.served() + self.group.catalog.moves.arrivals() {
                0 => Ok(()),
                served => Err(LifecycleError::Holds(served)),
            };
            refuse()?;
            self.check_format("ending a group", END_FORMAT)?;
            match self.group.write(Kind::End(End {})).await {
                // One was made meanwhile.
                Err(group::Error::Refused(_)) => return refuse(),
                written => written?,
            };
        }
        // INVARIANT: after the deletion, a new group may take the name, and its data is never deleted. Tested
        // by `a_repeated_deletion_does_not_affect_a_successor`.
        if self.is_empty() || !self.store_knows_group().await? {
            self.is_empty.store(true, Ordering::Relaxed);
            return Ok(());
        }
        match tokio::time::timeout(TIME_SLICE, self.delete_all()).await {
            Ok(Ok(())) => self.is_empty.store(true, Ordering::Relaxed),
            Ok(Err(error)) => {
                let error = error_chain::text(&*error);
                tracing::warn!(group = %self.group.name, error, "the ended group's data is not fully deleted from the object store yet");
                return Err(LifecycleError::NotDeleted(error));
            }
            // It goes on with the next request.
            Err(_) => {}
        }
        Ok(())
    }

    /// True if the group has ended, and this node has deleted the last of it.
    pub fn is_empty(&self) -> bool {
        self.is_empty.load(Ordering::Relaxed)
    }

    async fn delete_all(&self) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.archivers.end().await;
        let purge = |(database, _): (Arc<group::Database>, _)| async move { self.purge(&database).await };
        let dropped = stream::iter(self.dropped()).map(Ok);
        dropped.try_for_each_concurrent(PURGES_AT_ONCE, purge).await?;
        self.tidy_copies(u64::MAX).await?;
        for id in self.group.catalog.copied() {
            if let Some(copy) = self
                .group
                .catalog
                .copy_state(id)
                .filter(|it| !self.has_arrived(id, it))
            {
                self.group.pages.bases.delete_base(id, copy.base).await?;
            }
        }
        let name = self.group.name.as_str();
        let begun = self
            .chains
            .founding_path(&self.group.name, self.group.incarnation);
        for area in ["archive", "groups"] {
            let path = Path::from_iter([area, name]);
            // A request that was given up may have written something after the first list.
            while self.store.delete_below(&path, |path| *path != begun).await? > 0 {}
        }
        Ok(self.store.delete_all(vec![begun]).await?)
    }
}

#[cfg(test)]
mod tests {
    use super::super::lifecycle::LifecycleError;
    use super::super::tests::{options, run, started};
    use crate::node::Node;
    use object_store::path::Path;
    use orion_api::Code;
    use orion_core::entry::Limits;

    async fn create(node: &Node, name: &str) -> Result<(), LifecycleError> {
        node.create(None, name, Limits::default(), None).await.map(drop)
    }

    /// What is in the object store but for names.
    async fn left(node: &Node) -> Vec<Path> {
        let mut all = node.store().list(&Path::default()).await.expect("listed");
        all.retain(|path| !path.as_ref().starts_with("names/"));
        all
    }

    async fn end(node: &Node) {
        while !node.home.is_empty() {
            node.home.end().await.expect("it ends");
        }
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_group_is_deleted_only_when_empty_and_then_takes_no_database() {
        let dir = tempfile::tempdir().expect("a folder");
        let node = started(options(dir.path())).await;
        for name in ["app", "other"] {
            create(&node, name).await.expect("created");
            run(&node, name, &["CREATE TABLE t (v)", "INSERT INTO t VALUES (1)"]).await;
        }
        node.drop_database("other").await.expect("dropped");
        let refused = node.home.end().await.expect_err("it holds a database");
        assert!(matches!(refused, LifecycleError::Holds(1)), "{refused}");
        assert!(!left(&node).await.is_empty());
        node.drop_database("app").await.expect("dropped");
        end(&node).await;
        assert_eq!(left(&node).await, [], "all is gone");
        let refused = create(&node, "app").await.expect_err("it is over");
        assert_eq!(refused.code(), Code::MembershipConflict, "{refused}");
        // Nothing comes back at its stop, nor with the next start.
        node.stop().await;
        assert_eq!(left(&node).await, []);
        drop(node);
        let node = started(options(dir.path())).await;
        create(&node, "app").await.expect_err("it is over");
        end(&node).await;
        node.stop().await;
        assert_eq!(left(&node).await, []);
        // Another one begins in its place, and has the names; but not over what somebody wrote late.
        let late = Path::from(format!("archive/{}/1/late", node.home.group.name));
        let put = node.store().put_if_absent(&late, "x".into()).await;
        put.expect("written");
        drop(node);
        let fresh = tempfile::tempdir().expect("a folder");
        let mut anew = options(dir.path());
        anew.data_dir = fresh.path().to_owned();
        let refused = Node::start(anew.clone()).await.map(drop);
        let refused = orion_core::error_chain::text(&refused.expect_err("it is not new"));
        assert!(refused.contains("earlier group"), "{refused}");
        std::fs::remove_dir_all(dir.path().join("objects/archive")).expect("removed");
        let node = started(anew).await;
        create(&node, "app").await.expect("created");
        node.stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_repeated_deletion_does_not_affect_a_successor() {
        let dir = tempfile::tempdir().expect("a folder");
        let ended = started(options(dir.path())).await;
        end(&ended).await;
        let mut anew = options(dir.path());
        anew.data_dir = dir.path().join("anew");
        started(anew).await.stop().await;
        let before = left(&ended).await;
        assert!(!before.is_empty());
        ended.home.end().await.expect("it has ended");
        ended.stop().await;
        drop(ended);
        let ended = started(options(dir.path())).await;
        end(&ended).await;
        assert_eq!(left(&ended).await, before);
        ended.stop().await;
    }
}
