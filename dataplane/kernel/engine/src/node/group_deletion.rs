//! Ends a group that has no databases, and deletes its data from the object store.
//!
//! Another group on the same node, the *heir*, inherits the dropped databases. Without an heir the end is
//! refused, unless the request lets it purge them. While a database that has moved or was inherited exists, a
//! copy of the log archive is [retained], so that the database can still be restored to a time in this group.
//!
//! Apart from that, only the small objects about names remain (`names/`, `revocations/` and `undropped/`).
//! Other groups in the same object store rely on them.
//!
//! INVARIANT: only a request that says so purges a database that can be undropped. Tested by
//! `a_group_is_deleted_only_when_empty_and_then_takes_no_database`.
//! INVARIANT: only a group without databases can end, and an ended group accepts none. The log decides, so
//! all members agree. Tested by `a_group_is_deleted_only_when_empty_and_then_takes_no_database`.
//! CRASH: after the entry, any leader continues the deletion when the request is repeated. The founding
//! record is deleted last.

use super::lifecycle::{LifecycleError, PURGES_AT_ONCE};
use super::{Hosted, Node, history};
use futures::future::{BoxFuture, Shared};
use futures::{FutureExt, StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::GroupName;
use orion_api::admin::{END_FORMAT, EndGroup};
use orion_core::entry::{End, Kind, UNDROP_FORMAT};
use orion_core::error_chain;
use orion_group::archive::retained::{self, Copied};
use orion_group::group;
use orion_storage::owner::{Location, Retained};
use std::error::Error;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio_util::sync::CancellationToken;
use tokio_util::task::{AbortOnDropHandle, TaskTracker};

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
    pub(super) fn end(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.stop.cancel();
            self.tasks.close();
            self.tasks.wait().await;
        })
    }
}

/// The outcome of copying an ended group's archive. That can take longer than a request, so it has a task.
pub(super) type Keeping = Shared<BoxFuture<'static, Result<Option<Arc<Copied>>, String>>>;

type IsInherited<'a> = &'a (dyn Fn(&group::Database) -> bool + Sync);

impl Node {
    /// Ends a group, gives its dropped databases to its heir, and deletes what it has in the object store for
    /// a while. It is to be asked again until [`Hosted::is_empty`] says that nothing is left. The two groups
    /// may have different leaders, so an error names the group that it is about.
    pub fn end_group<'a>(
        &'a self,
        hosted: &'a Hosted,
        request: EndGroup,
    ) -> BoxFuture<'a, Result<(), (GroupName, LifecycleError)>> {
        Box::pin(async move {
            let own = |error| (hosted.group.name.clone(), error);
            let mut others = self.hosted();
            others.retain(|other| other.group.name != hosted.group.name && other.can_inherit());
            let is_inherited = |database: &group::Database| {
                others
                    .iter()
                    .any(|it| it.group.catalog.has_tombstone(database.id))
            };
            let heir = hosted.heir_among(&others, request);
            if !hosted.group.catalog.has_ended() {
                hosted
                    .log_end(heir.map(Arc::as_ref), request)
                    .await
                    .map_err(own)?;
            }
            if let Some(heir) = heir.filter(|_| !hosted.dropped().is_empty()) {
                let of_heir = |error: group::Error| (heir.group.name.clone(), error.into());
                heir.group.catch_up(false).await.map_err(of_heir)?;
                let dropped = hosted.dropped().into_iter().map(|(database, _)| database);
                let left = Vec::from_iter(dropped.filter(|it| !is_inherited(it)));
                if !left.is_empty() {
                    heir.group.check_leads().map_err(of_heir)?;
                    let inherited = heir.inherit(&hosted.group.catalog, &left, |keys| keys.cloned());
                    inherited.await.map_err(of_heir)?;
                    if !hosted.group.serves() {
                        // The next request goes to the ended group's leader.
                        return Ok(());
                    }
                }
            }
            hosted
                .delete_for_a_while(&is_inherited, request)
                .await
                .map_err(own)
        })
    }
}

impl Hosted {
    /// The first standby target among `others`, or else the first of them that a database has moved to.
    /// Unless the dropped databases may be purged, any group that is no standby of another root will do too.
    fn heir_among<'a>(&self, others: &'a [Arc<Hosted>], request: EndGroup) -> Option<&'a Arc<Hosted>> {
        // At a lower level, the heir would not keep all that an undrop gives back.
        let level = self.group.catalog.format_level().min(UNDROP_FORMAT);
        let mut able = others
            .iter()
            .filter(|other| other.group.catalog.format_level() >= level);
        let databases = self.group.catalog.all().into_iter();
        let destinations = databases.filter_map(|it| Some(it.destination.load().as_ref()?.group.clone()));
        let mut names = self.placement().standby_targets.into_iter().chain(destinations);
        let named = names.find_map(|name| able.clone().find(|other| other.group.name == name));
        if named.is_some() || request.purge_dropped {
            return named;
        }
        able.find(|other| other.group.catalog.following().is_none())
    }

    /// Fails if the end would purge a database that can still be undropped, unless the request allows that.
    fn check_may_purge(
        &self,
        is_inherited: IsInherited<'_>,
        request: EndGroup,
    ) -> Result<(), LifecycleError> {
        let mut kept = self.dropped();
        kept.retain(|(database, at_ms)| {
            let retention_ms = u64::try_from(self.retention_of(database).as_millis()).unwrap_or(u64::MAX);
            let has_expired = self.store.clock().has_passed(at_ms.saturating_add(retention_ms));
            !has_expired && !is_inherited(database) && self.group.catalog.erasure(database.id).is_none()
        });
        match kept.first() {
            Some((database, _)) if !request.purge_dropped => Err(LifecycleError::HoldsDropped {
                count: kept.len(),
                example: database.name.clone(),
            }),
            _ => Ok(()),
        }
    }

    /// A member that was cut off during a recovery would delete the data of the new incarnation.
    async fn check_leads_newest(&self) -> Result<(), LifecycleError> {
        self.group.check_leads()?;
        match self
            .chains
            .taken(&self.group.name, self.group.incarnation)
            .await?
        {
            Some(_) => Err(LifecycleError::Over(self.group.name.clone())),
            None => Ok(()),
        }
    }

    async fn log_end(&self, heir: Option<&Hosted>, request: EndGroup) -> Result<(), LifecycleError> {
        self.check_leads_newest().await?;
        let catalog = &self.group.catalog;
        let refuse = || match catalog.served() + catalog.moves.arrivals() {
            0 => Ok(()),
            served => Err(LifecycleError::Holds(served)),
        };
        refuse()?;
        self.check_format("ending a group", END_FORMAT)?;
        self.check_may_purge(&|_| heir.is_some(), request)?;
        let bequeaths = heir.is_some() && !self.dropped().is_empty();
        if bequeaths || catalog.all().iter().any(|it| it.has_left()) {
            self.complete_archive().await?;
        }
        match self.group.write(Kind::End(End {})).await {
            // One was made meanwhile.
            Err(group::Error::Refused(_)) => Err(LifecycleError::Holds(catalog.served().max(1))),
            written => Ok(written.map(drop)?),
        }
    }

    async fn delete_for_a_while(
        &self,
        is_inherited: IsInherited<'_>,
        request: EndGroup,
    ) -> Result<(), LifecycleError> {
        self.check_leads_newest().await?;
        // INVARIANT: after the deletion, a new group may take the name, and its data is never deleted. Tested
        // by `a_repeated_deletion_does_not_affect_a_successor`.
        if self.is_empty() || !self.store_knows_group().await? {
            self.is_empty.store(true, Ordering::Relaxed);
            return Ok(());
        }
        // The heir may have ended since the entry was logged.
        self.check_may_purge(is_inherited, request)?;
        match tokio::time::timeout(TIME_SLICE, self.delete_all(is_inherited)).await {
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

    async fn delete_all(&self, is_inherited: IsInherited<'_>) -> Result<(), Box<dyn Error + Send + Sync>> {
        self.archivers.end().await;
        let purge = |(database, _): (Arc<group::Database>, _)| async move { self.purge(&database).await };
        let mut dropped = self.dropped();
        dropped.retain(|(database, _)| !is_inherited(database));
        let dropped = stream::iter(dropped).map(Ok);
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
        let copy = self.keep_history().await?;
        let name = self.group.name.as_str();
        let rollouts = Path::from_iter(["rollouts", "groups", name]);
        self.store.delete_below(&rollouts, |_| true).await?;
        let begun = self
            .chains
            .founding_path(&self.group.name, self.group.incarnation);
        for (area, copy) in [("archive", copy.as_deref()), ("groups", None)] {
            let path = Path::from_iter([area, name]);
            // A request that was given up may have written something after the first list.
            while retained::delete_originals(&self.store, &path, &begun, copy).await? > 0 {}
        }
        Ok(self.store.delete_all(vec![begun]).await?)
    }

    /// Retains the archive if a database needs it. Also sweeps those of other groups, because this group may
    /// be the last one in the root.
    async fn keep_history(&self) -> Result<Option<Arc<Copied>>, Box<dyn Error + Send + Sync>> {
        let group = self.group.name.clone();
        let Some(founder) = self.chains.founder(&group, self.group.incarnation).await? else {
            return Err("another member has deleted it meanwhile".into());
        };
        let start = || {
            let archive = Retained {
                group,
                location: Location::Copied(founder),
                databases: retained::users(&self.group.catalog.all()),
                delete_at_ms: self.history_ends_at_ms(),
                packs: Vec::from_iter(
                    self.group
                        .catalog
                        .settings()
                        .iter()
                        .map(|pack: &group::Pack| pack.number),
                ),
            };
            let store = self.store.clone();
            let pages = Arc::clone(&self.group.pages);
            let task = AbortOnDropHandle::new(tokio::spawn(async move {
                let kept = retained::keep(&store, &archive).await;
                kept.map_err(|error| error_chain::text(&error))?;
                history::sweep_tables(&pages.bases).await;
                history::sweep_archives(&pages).await;
                let copy = Copied::list(&store, &archive).await;
                let copy = copy.map_err(|error| error_chain::text(&error))?;
                if copy.is_none() {
                    let deleted = retained::delete_packs(&store, &archive).await;
                    deleted.map_err(|error| error_chain::text(&error))?;
                }
                Ok(copy.map(Arc::new))
            }));
            let outcome = task.map(|joined| joined.unwrap_or_else(|error| Err(error.to_string())));
            outcome.boxed().shared()
        };
        let keeping = self.keeping.lock().get_or_insert_with(start).clone();
        Ok(keeping.await.inspect_err(|_| *self.keeping.lock() = None)?)
    }
}

#[cfg(test)]
mod tests {
    use super::super::lifecycle::LifecycleError;
    use super::super::tests::{options, run, started};
    use crate::node::Node;
    use object_store::path::Path;
    use orion_api::Code;
    use orion_api::admin::EndGroup;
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
            let request = EndGroup { purge_dropped: true };
            node.end_group(&node.home, request).await.expect("it ends");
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
        let plain_end = async || node.end_group(&node.home, EndGroup::default()).await;
        let (_, refused) = plain_end().await.expect_err("it holds a database");
        assert!(matches!(refused, LifecycleError::Holds(1)), "{refused}");
        assert!(!left(&node).await.is_empty());
        node.drop_database("app").await.expect("dropped");
        let (_, refused) = plain_end().await.expect_err("both can be undropped");
        assert!(
            matches!(refused, LifecycleError::HoldsDropped { count: 2, .. }),
            "{refused}"
        );
        assert!(!node.home.group.catalog.has_ended());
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
        let repeated = ended.end_group(&ended.home, EndGroup::default()).await;
        repeated.expect("it has ended");
        ended.stop().await;
        drop(ended);
        let ended = started(options(dir.path())).await;
        end(&ended).await;
        assert_eq!(left(&ended).await, before);
        ended.stop().await;
    }
}
