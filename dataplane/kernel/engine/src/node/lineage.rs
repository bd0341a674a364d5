//! Checks that an existing data directory and the object store belong to the same history of a group.
//!
//! They do not if the store's URL was changed, or if a disk was restored from a backup. The node would then
//! write pages into a base that differs from what its log assumes, and afterwards purge that log.
//!
//! An outage does not prevent a node from starting. If the store is unreachable, the [`LineageCheck`] is
//! retried in the background, and no page or log entry is written to the store until it passes. A group of
//! several voters serves meanwhile, because its elections find the newest log.
//!
//! INVARIANT: a lone voter serves nothing until the store has shown that its log is current. Tested by
//! `a_lone_voter_serves_only_after_the_store_has_answered`.
//!
//! LIMIT: a restored disk or an older copy of the store is detected only through the log archive. If a
//! majority of several voters was restored, the store must respond at their start. A database is skipped if
//! requests for it keep failing while requests for the group succeed.

use super::incarnation::{POLL_INTERVAL, Start};
use super::superseded::Ending;
use super::{Error, Options};
use futures::{StreamExt, stream};
use orion_api::{DatabaseId, GroupName, NodeId};
use orion_group::archive;
use orion_group::group::{Database, Group, StoreCheck};
use orion_storage::base;
use orion_storage::owner::{self, Chains, Founding, Incarnation};
use orion_storage::store::{Kind, Store};
use std::collections::HashSet;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::sync::SetOnce;
use tokio::time::timeout;
use tokio_util::sync::CancellationToken;

/// The number of databases that are checked concurrently.
const AT_ONCE: usize = 16;

/// How long a responsive store may take to list the archive. A busy week produces a few hundred pages of
/// results.
const LISTING: Duration = Duration::from_secs(60);

/// The pause of a lone voter between two attempts to reach the store.
const RETRY_AFTER: Duration = Duration::from_millis(500);

/// After this many rounds in which the store responds for the group but not for some databases, those
/// databases are skipped so that they do not block the others.
const ROUNDS_IN_DOUBT: u32 = 10;

#[derive(Debug, Default)]
enum Founder {
    /// The founder was not queried because the log is new, or its record is unreadable.
    #[default]
    Unknown,
    Unanswered,
    Nobody,
    Node(NodeId),
}

impl Founder {
    async fn of(chains: &Chains, group: &GroupName, incarnation: Incarnation) -> Founder {
        match chains.founder(group, incarnation).await {
            Ok(founder) => founder.map_or(Founder::Nobody, Founder::Node),
            Err(error) if is_no_answer(error.kind()) => Founder::Unanswered,
            Err(_) => Founder::Unknown,
        }
    }
}

/// The progress of the check, and what the object store has reported so far.
#[derive(Debug, Default)]
pub(super) struct LineageCheck {
    founder: Founder,
    /// The first log index after the end of the archive.
    reach: Option<u64>,
    /// Whether the store has yet to tell the end of the archive, or whether the incarnation has ended.
    is_pending: bool,
    /// Databases whose data may be missing from the store, and that have not been checked yet.
    in_doubt: HashSet<DatabaseId>,
    /// Whether the founder was a member of this group depends on log entries that are not applied yet.
    is_undecided: bool,
}

impl LineageCheck {
    /// Reads the group's founder and the end of its archive from the store.
    ///
    /// INVARIANT: a responsive store gets enough time to list a long archive. Tested by
    /// `a_long_archive_is_checked_to_its_end`.
    pub(super) async fn query(start: &Start<'_>, incarnation: Incarnation) -> LineageCheck {
        let (group, is_silent) = (start.group, CancellationToken::new());
        let founder = async {
            let founder = timeout(POLL_INTERVAL, Founder::of(start.chains, group, incarnation)).await;
            let founder = founder.unwrap_or(Founder::Unanswered);
            if matches!(founder, Founder::Unanswered) {
                is_silent.cancel();
            }
            founder
        };
        let listed = timeout(LISTING, reach_of(start.store, group, incarnation));
        let (founder, reach) = tokio::join!(founder, is_silent.run_until_cancelled(listed));
        let reach = reach.and_then(|reach| reach.ok()?.ok());
        if reach.is_none() {
            tracing::warn!(%group, "cannot read the end of the log archive from the object store yet");
        }
        LineageCheck {
            founder,
            reach: reach.flatten(),
            is_pending: reach.is_none(),
            ..LineageCheck::default()
        }
    }

    /// The same check, if the store has not told whether the incarnation has ended.
    pub(super) fn without_ending(self) -> LineageCheck {
        LineageCheck {
            is_pending: true,
            ..self
        }
    }

    /// Whether a lone voter may lead at once. Without an archive, the store could not contradict it.
    pub(super) fn store_check(&self, options: &Options) -> StoreCheck {
        if self.is_pending && options.archive.is_some() {
            StoreCheck::Pending
        } else {
            StoreCheck::Done
        }
    }

    /// For a [lone voter](Group::awaits_store): asks until the store answers, however slowly. Then lets the
    /// voter lead and goes on with the check, or stops the group.
    pub(super) async fn await_store(
        mut self,
        group: Arc<Group>,
        store: Store,
        chains: Chains,
        trusted: Arc<SetOnce<()>>,
    ) {
        tracing::warn!(group = %group.name, "{}", orion_group::group::Error::AwaitsStore);
        self.reach = loop {
            let ending = Ending::read(&chains, &group.name, group.incarnation);
            match tokio::join!(ending, reach_of(&store, &group.name, group.incarnation)) {
                (Ok(Some(ending)), _) => return ending.apply(&group),
                (Ok(None), Ok(reach)) => break reach,
                (Err(_), _) | (_, Err(_)) => tokio::time::sleep(RETRY_AFTER).await,
            }
        };
        self.founder = Founder::of(&chains, &group.name, group.incarnation).await;
        let checked = async {
            group.lead_alone(self.committed_below()).await?;
            self.verify(&group, &chains).await
        };
        match checked.await {
            Ok(()) => self.verify_until_answered(group, chains, trusted).await,
            Err(error) => group.fail(&error.to_string()),
        }
    }

    /// Entries before this index are in the archive, so they were committed.
    pub(super) fn committed_below(&self) -> u64 {
        self.reach.unwrap_or(0)
    }

    /// Whether [`LineageCheck::verify`] has all the information that it needs.
    pub(super) fn has_answered(&self) -> bool {
        !matches!(self.founder, Founder::Unanswered) && !self.is_undecided && self.in_doubt.is_empty()
    }

    /// Checks the store against a started member. Checks that time out are left open.
    pub(super) async fn verify(&mut self, group: &Group, chains: &Chains) -> Result<(), Error> {
        self.must_know(group)?;
        self.in_doubt = self.beyond_archive(group);
        let heard = timeout(POLL_INTERVAL, self.must_do(group, chains)).await;
        heard.unwrap_or(Ok(()))
    }

    /// Retries until the store responds and the log shows whether the store belongs to this group. Then sets
    /// `trusted`, or stops the group.
    pub(super) async fn verify_until_answered(
        mut self,
        group: Arc<Group>,
        chains: Chains,
        trusted: Arc<SetOnce<()>>,
    ) {
        let is_right = async {
            let mut rounds = 0;
            while !self.has_answered() {
                let is_decided =
                    group.wait_applied(|| self.is_undecided && self.is_foreign(&group).is_some());
                let _ = timeout(POLL_INTERVAL, is_decided).await;
                self.founder = Founder::of(&chains, &group.name, group.incarnation).await;
                self.must_know(&group)?;
                if self.is_undecided || matches!(self.founder, Founder::Unanswered) {
                    continue;
                }
                self.must_do(&group, &chains).await?;
                rounds += 1;
                if rounds >= ROUNDS_IN_DOUBT
                    && let Some(one) = self.in_doubt.iter().next()
                {
                    let all = self.in_doubt.len();
                    tracing::warn!(%one, all, "cannot check some databases in the object store; assuming that it is the correct store");
                    break;
                }
            }
            Ok::<(), Error>(())
        };
        match is_right.await {
            Ok(()) => drop(trusted.set(())),
            Err(error) => group.fail(&error.to_string()),
        }
    }

    /// INVARIANT: a member with databases starts only on the store in which its group was founded, or on a
    /// copy of it. No member starts on the store of another group with the same name, whose archive it would
    /// continue. Tested by `an_empty_group_does_not_start_on_the_store_of_another_one`,
    /// `a_node_does_not_start_on_another_object_store` and
    /// `a_store_that_answers_late_is_written_to_only_if_it_is_the_right_one`.
    fn must_know(&mut self, group: &Group) -> Result<(), Error> {
        let is_foreign = self.is_foreign(group);
        self.is_undecided = is_foreign.is_none();
        match is_foreign {
            Some(true) => Err(Error::OtherStore(group.name.clone())),
            Some(false) | None => Ok(()),
        }
    }

    /// Whether the store belongs to another group. Returns `None` if that cannot be decided yet.
    ///
    /// INVARIANT: a store is not trusted merely because the member's state is incomplete. After a start, the
    /// member has not yet applied the end of its log. Tested by
    /// `a_store_is_not_trusted_before_the_members_are_known`.
    fn is_foreign(&self, group: &Group) -> Option<bool> {
        // An ended group has no databases and no data in its store. Another group may have been founded
        // there.
        if group.catalog.has_ended() {
            return Some(false);
        }
        match self.founder {
            Founder::Unknown | Founder::Unanswered => Some(false),
            Founder::Nobody => {
                let has_applied_all = group.metrics().last_log_index <= Some(group.applied_index().0);
                let has_databases = group.catalog.served() > 0;
                (has_databases || has_applied_all).then_some(has_databases)
            }
            Founder::Node(node) => group.ever_had(node).map(|had| !had),
        }
    }

    /// Returns the databases to check. If the archive is shorter than it was, these are all databases.
    /// Otherwise they are those materialized after the archive's end, because a killed member does not know
    /// how far it archived.
    fn beyond_archive(&self, group: &Group) -> HashSet<DatabaseId> {
        let Some(reach) = self.reach else {
            return HashSet::new();
        };
        let is_older = reach < group.archived_below();
        let all = group.catalog.all().into_iter();
        all.filter(|database| is_older || reach < database.stored_below.load(Ordering::Relaxed))
            .map(|database| database.id)
            .collect()
    }

    async fn must_do(&mut self, group: &Group, chains: &Chains) -> Result<(), Error> {
        self.must_have_all(group, chains).await?;
        self.must_have_conditions(group, chains).await
    }

    /// INVARIANT: a voter does not run on a copy of its data in a store without put-if-absent, because
    /// nothing would fence a second leader there. Tested by
    /// `a_copy_in_a_store_without_conditions_is_refused`.
    ///
    /// LIMIT: if the store rejects the test write, the check is not repeated until the next start.
    /// LIMIT: if the group ends and deletes its founding record during this start, the test write recreates
    /// the record, and the store is wrongly rejected.
    async fn must_have_conditions(&self, group: &Group, chains: &Chains) -> Result<(), Error> {
        let may_write = self.has_answered() && !group.catalog.has_ended() && group.is_voter(group.node);
        let (Founder::Node(founder), true) = (&self.founder, may_write) else {
            return Ok(());
        };
        let founding = Founding {
            group: group.name.clone(),
            incarnation: group.incarnation,
            founder: *founder,
        };
        match chains.try_conditions(&founding).await {
            Err(error @ owner::Error::Unconditional) => Err(error.into()),
            Ok(()) | Err(_) => Ok(()),
        }
    }

    /// Accepts a copy of the store that lacks only the last log entries, because those are archived again.
    ///
    /// INVARIANT: a copy that lacks pages or a database is rejected. The data would otherwise be split
    /// between two stores. Tested by `a_node_does_not_start_on_a_copy_of_its_store_that_lacks_pages` and
    /// `an_older_store_that_answers_late_is_not_written_to`.
    async fn must_have_all(&mut self, group: &Group, chains: &Chains) -> Result<(), Error> {
        let check = |id| async move {
            let served = group.catalog.get(id).filter(|database| database.is_owned());
            let Some(database) = served else {
                return (id, Ok(None));
            };
            let store_lags_catalog = store_lags_catalog(group, chains, &database).await;
            (
                id,
                store_lags_catalog
                    .map(|store_lags_catalog| store_lags_catalog.then(|| database.name.clone())),
            )
        };
        let mut checks = stream::iter(self.in_doubt.clone())
            .map(check)
            .buffer_unordered(AT_ONCE);
        while let Some((id, lacking)) = checks.next().await {
            match lacking {
                Ok(Some(name)) => return Err(Error::OlderStore(name)),
                Err(kind) if is_no_answer(kind) => {}
                Ok(None) | Err(_) => _ = self.in_doubt.remove(&id),
            }
        }
        Ok(())
    }
}

/// The index after the end of the archive. `None` if its newest object is damaged, which no wait would cure.
async fn reach_of(
    store: &Store,
    group: &GroupName,
    incarnation: Incarnation,
) -> Result<Option<u64>, archive::Error> {
    match archive::reach(store, group, incarnation).await {
        Err(archive::Error::Damaged { .. }) => Ok(None),
        reach => reach.map(Some),
    }
}

fn is_no_answer(kind: Kind) -> bool {
    matches!(kind, Kind::Unavailable | Kind::Denied)
}

/// Whether the store certainly has an older state of the database than the catalog. A newer or purged state
/// is fine, because this member may lag.
async fn store_lags_catalog(group: &Group, chains: &Chains, database: &Database) -> Result<bool, Kind> {
    let Some(owner) = chains.current(database.id).await.map_err(|error| error.kind())? else {
        let was_released = chains.was_released(&database.name, database.id).await;
        return Ok(!was_released.map_err(|error| error.kind())?);
    };
    let named = database.published.load().checkpoint.as_deref().copied();
    // The archive shows whether the store has the entries that name an image.
    let Some(named) = named.filter(|named| !owner.is_dropped() && !named.is_packed()) else {
        return Ok(false);
    };
    let there = group
        .pages
        .bases
        .checkpoints(database.id, database.base_epoch())
        .await;
    match there.map_err(|error| error.kind()) {
        // Without an archive, a checkpoint of the same version may be a replacement that this member missed.
        Ok(there) if !group.has_archive() => Ok(there.iter().all(|at| at.version < named.version)),
        // Another checkpoint of the same version is the one that `named` has replaced. A store that had seen
        // a later replacement would not lack this member's entries in its archive.
        Ok(there) => Ok(!there.contains(&named) && there.iter().all(|at| at.version <= named.version)),
        Err(base::Kind::Unavailable | base::Kind::Denied) => Err(Kind::Unavailable),
        Err(_) => Ok(false),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::node::Node;
    use crate::node::tests::several;
    use object_store::ObjectStoreExt;
    use object_store::memory::InMemory;
    use object_store::throttle::{ThrottleConfig, ThrottledStore};
    use orion_core::port::free_address;
    use orion_testkit::garbled::Garbled;
    use tokio::time::Instant;

    #[tokio::test(flavor = "multi_thread")]
    async fn a_store_is_not_trusted_before_the_members_are_known() {
        let dir = tempfile::tempdir().expect("a folder");
        let addresses = [free_address(), free_address()];
        let replica = several::options_of_replica(dir.path(), &addresses, 1);
        let replica = Node::start(replica).await.expect("starts");
        let (group, chains) = (&replica.home.group, Chains::new(Store::memory()));
        let stranger = Founding::first(group.name.clone(), NodeId(7));
        chains.begin(&stranger).await.expect("another group");
        let mut lineage = LineageCheck {
            founder: Founder::Node(stranger.founder),
            ..LineageCheck::default()
        };
        lineage
            .verify(group, &chains)
            .await
            .expect("nothing speaks against it");
        assert!(!lineage.has_answered());
        let first = Node::start(several::options_of(dir.path(), &addresses, 0)).await;
        let trusted = Arc::new(SetOnce::new());
        let insists = lineage.verify_until_answered(Arc::clone(group), chains, Arc::clone(&trusted));
        timeout(LISTING, insists).await.expect("it finds out");
        assert!(!trusted.initialized());
        replica.stop().await;
        first.expect("starts").stop().await;
    }

    #[tokio::test(flavor = "multi_thread")]
    async fn a_copy_in_a_store_without_conditions_is_refused() {
        let dir = tempfile::tempdir().expect("a folder");
        let node = Node::start(crate::node::tests::options(dir.path()))
            .await
            .expect("starts");
        node.wait_for_secrets().await;
        for overwrites in [false, true] {
            let chains = Chains::new(Store::wrap(Arc::new(Garbled {
                overwrites,
                ..Garbled::new(node.store().objects())
            })));
            let mut lineage = LineageCheck {
                founder: Founder::Node(node.id()),
                ..LineageCheck::default()
            };
            let heard = lineage.verify(&node.home.group, &chains).await;
            let is_refused = matches!(heard, Err(Error::Owner(owner::Error::Unconditional)));
            assert_eq!(is_refused, overwrites, "{heard:?}");
        }
        node.stop().await;
    }

    #[tokio::test(start_paused = true)]
    async fn a_long_archive_is_checked_to_its_end() {
        let objects = Arc::new(ThrottledStore::new(InMemory::new(), ThrottleConfig::default()));
        let store = Store::wrap(objects.clone());
        let (group, incarnation): (GroupName, _) = ("default".parse().expect("a name"), Incarnation(1));
        let archive_id = archive::ArchiveId { group, incarnation };
        let head = format!("{}/snapshots/{:020}-{:020}-a/head", archive_id.path(), 99, 1);
        objects.put(&head.into(), "".into()).await.expect("put");
        let start = Start {
            options: &crate::node::tests::options("/nowhere".as_ref()),
            group: &archive_id.group,
            node: NodeId(1),
            chains: &Chains::new(store.clone()),
            store: &store,
            is_new: false,
            is_begun: true,
        };
        objects.config_mut(|slow| slow.wait_list_per_call = 2 * POLL_INTERVAL);
        assert_eq!(
            LineageCheck::query(&start, incarnation).await.committed_below(),
            100
        );
        objects.config_mut(|slow| slow.wait_get_per_call = 2 * POLL_INTERVAL);
        let began = Instant::now();
        assert!(!LineageCheck::query(&start, incarnation).await.has_answered());
        assert_eq!(
            began.elapsed(),
            POLL_INTERVAL,
            "one that is silent holds up no start"
        );
    }
}
