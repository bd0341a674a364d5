//! Tests of the log archive on a whole node: replay, competing writers, retention and recovery of a group.

pub(super) use super::recovery;
use super::{Script, options, run, until, until_first_entries_are_written, writes};
use crate::database::RequestOptions;
use crate::node::{Error, LifecycleError, Node};
use object_store::ObjectStoreExt;
use orion_api::Code;
use orion_core::entry::{Archived, FORMAT_LEVEL, Kind, Limits, Policy, TokenKeys};
use orion_group::archive::{
    ArchiveId, Archiver, Chain, Counters, End, Object, Options, Recovery, Replayed, encode, encode_seal,
    snapshots_before,
};
use orion_group::group::Database;
use orion_storage::base::Bases;
use orion_storage::overlay::{self};
use orion_storage::owner::{self, Chains, Incarnation, Owner, Plan, Taking};
use orion_storage::store::Store;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use tokio::sync::SetOnce;
use tokio_util::sync::CancellationToken;
use uuid::Uuid;

/// A node whose archive only the test writes.
pub(super) async fn node(dir: &Path) -> Arc<Node> {
    let mut options = options(dir);
    options.runs_archiver = false;
    options.flush_bytes = 30_000;
    let node = Node::start(options).await.expect("starts");
    until_first_entries_are_written(&node).await;
    node
}

/// A node on the same objects with an empty data directory.
async fn node_without_data(dir: &Path) -> Result<Arc<Node>, Error> {
    let _ = std::fs::remove_dir_all(dir.join("data"));
    Node::start(options(dir)).await
}

async fn create_with(node: &Node, name: &str, statements: &[&str]) {
    node.create(None, name, Limits::default(), None)
        .await
        .expect("created");
    run(node, name, statements).await;
}

/// Nobody has begun the recovered group after this.
pub(super) async fn stop_and_recover(node: Arc<Node>, dir: &Path) {
    let store = node.store().clone();
    node.stop().await;
    drop(node);
    recovery(&store, dir).run().await.expect("recovered");
}

/// A snapshot is due whenever something was archived.
fn snapshots_always() -> Options {
    Options {
        snapshot_bytes: 1,
        ..Options::default()
    }
}

pub(super) struct Writer {
    pub(super) archiver: Archiver,
    pub(super) counters: Arc<Counters>,
}

impl Writer {
    pub(super) fn new(node: &Node, options: Options) -> Writer {
        let counters = Arc::<Counters>::default();
        let group = Arc::clone(&node.home.group);
        Writer {
            archiver: Archiver::new(group, node.store().clone(), options, Arc::clone(&counters)),
            counters,
        }
    }

    /// Archives what is applied, and makes the snapshot that is due then.
    pub(super) async fn archive(&mut self) {
        assert!(self.archiver.tick().await, "the store is there");
        if self.archiver.snapshotter.is_ordered() {
            let made = self.archiver.snapshotter.once().await;
            made.expect("the store is there");
        }
    }

    pub(super) async fn tick(&mut self) {
        self.archive().await;
        if self.archiver.maintenance.is_due() {
            self.archiver
                .maintenance
                .once()
                .await
                .expect("the store is there");
        }
    }
}

pub(super) fn chain(store: &Store, incarnation: u64) -> Chain {
    Chain {
        store: store.clone(),
        archive_id: ArchiveId {
            group: "default".parse().expect("a name"),
            incarnation: Incarnation(incarnation),
        },
    }
}

/// Purges the dropped databases, which would hold the archive.
pub(super) async fn purge_dropped(node: &Node) {
    for (database, _) in node.home.dropped() {
        node.home.purge(&database).await.expect("purged");
    }
}

/// All that a database is, but for its pages.
fn face(database: &Database) -> String {
    let snapshot = database.published.load();
    format!(
        "{} {} {:?} {:?} {:?} {:?} {:?} {:?} {:?} {:?} {:?}",
        database.id,
        database.name,
        snapshot.epoch,
        snapshot.version,
        snapshot.chain,
        snapshot.extent,
        *database.state.read(),
        **database.limits.load(),
        database.token_keys.load(),
        database.policy(),
        snapshot.expiries,
    )
}

/// Everything that the node applied is in the archive, to the last page.
pub(super) async fn assert_replays(node: &Node, dir: &Path) -> Replayed {
    let recovery = recovery(node.store(), dir);
    let replayed = recovery.inspect(Incarnation(1)).await.expect("replayed");
    assert_eq!(replayed.end, End::Newest);
    let replayed_databases = replayed.state.databases();
    let mut own = node.home.group.catalog.all();
    own.sort_by_key(|database| database.id);
    assert_eq!(
        replayed_databases.iter().map(|one| face(one)).collect::<Vec<_>>(),
        own.iter().map(|one| face(one)).collect::<Vec<_>>()
    );
    for (theirs, own) in replayed_databases
        .iter()
        .zip(&own)
        .filter(|(_, own)| own.is_active())
    {
        let sum = overlay::sum(&recovery.pages, &theirs.published.load_full()).await;
        let own = overlay::sum(&node.home.group.pages, &own.published.load_full()).await;
        assert_eq!(sum.expect("it reads"), own.expect("it reads"));
    }
    replayed
}

/// One random thing that a client or the node itself does.
pub(super) async fn do_something(node: &Arc<Node>, random: &mut StdRng) {
    let names = node.list(false);
    let some = (!names.is_empty()).then(|| names[random.random_range(0..names.len())].name.to_string());
    match (random.random_range(0..20), some) {
        (0, _) | (_, None) => {
            let name = format!("db{}", random.random_range(0..6));
            if node.create(None, &name, Limits::default(), None).await.is_ok() {
                run(node, &name, &["CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)"]).await;
            }
        }
        (1, Some(name)) if name != "kept" => {
            node.drop_database(&name).await.expect("dropped");
        }
        (2, Some(name)) => {
            let streams = random.random_range(1..50);
            let change = |before: &Limits| Limits { streams, ..*before };
            node.change_limits(&name, change).await.expect("changed");
        }
        (6, Some(name)) => {
            let own = vec![vec![random.random::<u8>(); 32].into()];
            let keys = TokenKeys {
                own,
                with_group: random.random(),
                revoked: None,
            };
            writes(node, FORMAT_LEVEL).await;
            node.set_token_keys(&name, keys).await.expect("set");
            let retention = Duration::from_millis(random.random());
            let policy = |policy: Policy| policy.with_retention(Some(retention));
            node.change_policy(&name, policy).await.expect("changed");
        }
        (3, Some(name)) => {
            let id = node.get(&name).expect("there").id;
            node.home.group.catalog.ask_for_materialization(id);
        }
        // Larger than an entry: it goes in parts.
        (4, Some(name)) => {
            run(node, &name, &["INSERT INTO t (v) VALUES (randomblob(1500000))"]).await;
        }
        (5, Some(name)) => {
            run(node, &name, &["DELETE FROM t WHERE id % 3 = 0", "VACUUM"]).await;
        }
        (_, Some(name)) => {
            let sql = format!(
                "INSERT INTO t (v) VALUES (randomblob({}))",
                random.random_range(1..6000)
            );
            let results = run(node, &name, &[&sql]).await;
            assert!(results[0].is_ok(), "{results:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_is_the_state_machine() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    // A snapshot every now and then, and always all of them kept.
    let options = Options {
        snapshot_bytes: 500_000,
        ..Options::default()
    };
    let mut writer = Writer::new(&node, options);
    for _ in 0..6 {
        for _ in 0..random.random_range(1..40) {
            do_something(&node, &mut random).await;
            if random.random_bool(0.2) {
                writer.tick().await;
            }
        }
        writer.tick().await;
        assert_replays(&node, dir.path()).await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writers_that_both_think_they_lead_make_one_chain() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut one = Writer::new(&node, Options::default());
    let mut two = Writer::new(&node, Options::default());
    for _ in 0..30 {
        do_something(&node, &mut random).await;
        match random.random_range(0..4) {
            0 => one.tick().await,
            1 => two.tick().await,
            _ => drop(tokio::join!(one.tick(), two.tick())),
        }
    }
    one.tick().await;
    two.tick().await;
    let chain = chain(node.store(), 1);
    let mut next = 0;
    for part in chain.parts(0).await.expect("listed") {
        let first = part.first;
        assert_eq!(first, next, "no overlap and no gap");
        let Ok(Some(Object::Entries(entries))) = chain.get(first).await else {
            panic!("an object of entries at {first}")
        };
        next = entries.last().expect("not empty").index + 1;
    }
    assert!(one.counters.objects.load(Relaxed) > 0 && two.counters.objects.load(Relaxed) > 0);
    assert_replays(&node, dir.path()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn archiving_continues_after_another_leaders_shorter_object() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    writer.tick().await;
    let next = node.home.group.archived_below();
    create_with(&node, "app", &["CREATE TABLE t (v)", "INSERT INTO t VALUES (1)"]).await;
    // Another leader saw only the first of these when it wrote.
    let entries = node.home.group.entries(next, next, 1 << 20).expect("in the log");
    let chain = chain(node.store(), 1);
    let object = encode(&chain.archive_id, &entries, 7);
    assert!(chain.put(next, object).await.expect("put").is_none());
    run(&node, "app", &["INSERT INTO t VALUES (2)"]).await;
    writer.tick().await;
    assert_replays(&node, dir.path()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn after_a_gap_or_damage_nothing_is_missing() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let mut writer = Writer::new(&node, Options::default());
    for _ in 0..10 {
        do_something(&node, &mut random).await;
    }
    writer.tick().await;
    for _ in 0..30 {
        do_something(&node, &mut random).await;
    }
    // The store was away, and the log was let go meanwhile.
    node.home.group.snapshot().await.expect("a snapshot");
    node.home.group.let_all_go().await;
    do_something(&node, &mut random).await;
    writer.tick().await;
    assert_eq!(writer.counters.gaps.load(Relaxed), 1);
    let replayed = assert_replays(&node, dir.path()).await;
    assert!(replayed.snapshot.is_some());
    // Whoever leads next finds the newest object damaged.
    do_something(&node, &mut random).await;
    writer.tick().await;
    let chain = chain(node.store(), 1);
    let newest = chain.parts(0).await.expect("listed").pop().expect("one");
    let path = chain.archive_id.object(newest.first);
    let mut damaged = node
        .store()
        .get(&path)
        .await
        .expect("read")
        .expect("there")
        .to_vec();
    let middle = damaged.len() / 2;
    damaged[middle] ^= 1;
    node.store()
        .delete_all(vec![path.clone()])
        .await
        .expect("deleted");
    node.store()
        .put_if_absent(&path, damaged.into())
        .await
        .expect("put");
    let found = recovery(node.store(), dir.path())
        .inspect(Incarnation(1))
        .await
        .expect("replayed");
    assert!(matches!(found.end, End::Damaged(_)), "{:?}", found.end);
    node.home.group.forget_archived();
    let mut writer = Writer::new(&node, Options::default());
    writer.tick().await;
    node.create(None, "after", Limits::default(), None)
        .await
        .expect("created");
    writer.tick().await;
    assert_replays(&node, dir.path()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_object_that_comes_late_after_a_gap_hides_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let (group, chain) = (&node.home.group, chain(node.store(), 1));
    let mut writer = Writer::new(&node, Options::default());
    let write = || run(&node, "app", &["INSERT INTO t VALUES (1)"]);
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    writer.tick().await;
    let end = group.archived_below();
    write().await;
    // Who has lost its log goes on behind a snapshot, and is slow.
    writer
        .archiver
        .snapshotter
        .once()
        .await
        .expect("the store is there");
    let first = group.applied_index().0 + 1;
    write().await;
    let late = encode(
        &chain.archive_id,
        &group.entries(first, first, usize::MAX).expect("read"),
        0,
    );
    for _ in 0..2 {
        write().await;
        writer.tick().await;
    }
    assert!(chain.put(first, late).await.expect("put").is_none());
    assert!(assert_replays(&node, dir.path()).await.snapshot.is_some());
    let keeps_nothing = Options {
        retention: Duration::ZERO,
        ..Options::default()
    };
    let maintenance = Writer::new(&node, keeps_nothing);
    maintenance
        .archiver
        .snapshotter
        .once()
        .await
        .expect("the store is there");
    maintenance
        .archiver
        .maintenance
        .once()
        .await
        .expect("the store is there");
    assert!(maintenance.counters.deleted.load(Relaxed) > 0);
    assert!(
        chain.get(end).await.expect("read").is_some(),
        "the older snapshot needs it"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_first_snapshot_is_due_however_often_leaders_change() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let options = Options {
        snapshot_age: Duration::from_millis(100),
        ..Options::default()
    };
    let until = Instant::now() + super::TIMEOUT;
    loop {
        run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
        let mut writer = Writer::new(&node, options.clone());
        writer.archive().await;
        if writer.counters.snapshots.load(Relaxed) > 0 {
            break;
        }
        assert!(Instant::now() < until, "none was made");
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_name_that_a_lost_database_holds_is_freed_also_at_the_second_attempt() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    Writer::new(&node, Options::default()).tick().await;
    let lost = node
        .create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    let lost = node.home.group.catalog.get(lost.id).expect("there");
    stop_and_recover(node, dir.path()).await;
    let node = node_without_data(dir.path()).await.expect("starts");
    // The first attempt got so far.
    let tombstone = lost.tombstone(&node.home.group.name, Incarnation(2), Uuid::new_v4());
    Chains::new(node.store().clone())
        .claim(&tombstone)
        .await
        .expect("claimed");
    let made = node.create(None, "app", Limits::default(), None).await;
    assert_ne!(made.expect("created").id, lost.id);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn entries_that_a_copy_of_the_store_lacks_are_archived_again() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    writer.tick().await;
    run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
    writer.tick().await;
    let chain = chain(node.store(), 1);
    let newest = chain.parts(0).await.expect("listed").pop().expect("one");
    node.store()
        .delete_all(vec![chain.archive_id.object(newest.first)])
        .await
        .expect("deleted");
    run(&node, "app", &["INSERT INTO t VALUES (2)"]).await;
    Writer::new(&node, Options::default()).tick().await;
    assert_replays(&node, dir.path()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_objects_are_deleted_and_the_rest_replays() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let options = Options {
        retention: Duration::ZERO,
        snapshot_bytes: 1,
        ..Options::default()
    };
    let mut writer = Writer::new(&node, options);
    for _ in 0..10 {
        for _ in 0..5 {
            do_something(&node, &mut random).await;
        }
        purge_dropped(&node).await;
        writer.tick().await;
        assert_replays(&node, dir.path()).await;
    }
    assert!(writer.counters.deleted.load(Relaxed) >= 8);
    let parts = chain(node.store(), 1).parts(0).await.expect("listed");
    assert!(parts.len() <= 2, "{parts:?}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_group_sends_no_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    node.create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    let mut writer = Writer::new(&node, Options::default());
    writer.tick().await;
    let before = node.store().metrics().requests();
    for _ in 0..5 {
        writer.tick().await;
    }
    assert_eq!(node.store().metrics().requests(), before);
    assert_eq!(writer.counters.loss_window(), Duration::ZERO);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_never_reached_the_store_reports_its_loss_window() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    // A link to itself: whatever is asked below it fails.
    let archive = dir.path().join("objects/archive");
    std::os::unix::fs::symlink(&archive, &archive).expect("a link");
    let mut writer = Writer::new(&node, Options::default());
    assert!(!writer.archiver.tick().await, "the store fails");
    assert!(writer.counters.loss_window() > Duration::ZERO);
    std::fs::remove_file(&archive).expect("removed");
    writer.tick().await;
    assert_eq!(writer.counters.loss_window(), Duration::ZERO);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn writes_count_as_unarchived_while_the_store_is_not_trusted_yet() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let Writer { archiver, counters } = Writer::new(&node, Options::default());
    let (trusted, stop) = (Arc::new(SetOnce::new()), CancellationToken::new());
    let mut runs = std::pin::pin!(archiver.run_when(Arc::clone(&trusted), stop.clone()));
    assert!(futures::poll!(&mut runs).is_pending());
    assert!(counters.loss_window() > Duration::ZERO);
    assert_eq!(counters.objects.load(Relaxed), 0);
    trusted.set(()).expect("not before");
    stop.cancel();
    runs.await;
    assert_eq!(counters.loss_window(), Duration::ZERO);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_new_leader_reports_archive_lag_from_before_its_term() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    writer.tick().await;
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    assert!(writer.archiver.poll_once(false).await);
    assert_eq!(writer.counters.loss_window(), Duration::ZERO, "it follows");
    let followed = Instant::now();
    run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
    let archive = dir.path().join("objects/archive");
    std::fs::remove_dir_all(&archive).expect("removed");
    std::os::unix::fs::symlink(&archive, &archive).expect("a link");
    assert!(!writer.archiver.poll_once(true).await, "the store fails");
    assert!(followed.elapsed() <= writer.counters.loss_window());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn committed_entries_are_archived_while_a_snapshot_is_pending() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, snapshots_always());
    for name in ["one", "two"] {
        create_with(&node, name, &["CREATE TABLE t (v)"]).await;
        assert!(writer.archiver.tick().await, "the store is there");
        assert!(writer.archiver.snapshotter.is_ordered());
        assert!(assert_replays(&node, dir.path()).await.snapshot.is_none());
    }
    let made = writer.archiver.snapshotter.once().await;
    made.expect("the store is there");
    assert!(!writer.archiver.snapshotter.is_ordered() && writer.archiver.maintenance.is_due());
    assert!(assert_replays(&node, dir.path()).await.snapshot.is_some());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_whose_snapshot_holds_more_than_its_chain_finds_the_seal() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let mut writer = Writer::new(&node, snapshots_always());
    assert!(writer.archiver.tick().await, "the store is there");
    // Members are told how far the archive is, and that alone is not archived.
    let below = node.home.group.archived_below();
    let told = node.home.group.write(Kind::Archived(Archived { below })).await;
    told.expect("committed");
    let made = writer.archiver.snapshotter.once().await;
    made.expect("the store is there");
    recovery(node.store(), dir.path()).run().await.expect("recovered");
    run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
    assert!(!writer.archiver.tick().await && !node.home.group.serves());
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_does_not_start_on_a_copy_of_its_store_that_lacks_pages() {
    for stops in [true, false] {
        starts_on_whole_copy_only(stops).await;
    }
}

/// The log of a node that was killed does not say what is archived.
async fn starts_on_whole_copy_only(stops: bool) {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    let mut on_copy = Vec::new();
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    for copy in ["old", "new"] {
        run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
        super::materialize(&node, "app").await;
        copy_folder(&dir.path().join("objects"), &dir.path().join(copy));
        let url = format!("file://{}", dir.path().join(copy).display());
        let mut options = node.options().clone();
        options.store = orion_storage::store::Config::new(url.parse().expect("a url"));
        if !stops {
            options.data_dir = dir.path().join("killed");
        }
        on_copy.push(options);
    }
    if stops {
        writer.tick().await;
        let below = node.home.group.archived_below();
        let noted = node.home.group.write(Kind::Archived(Archived { below })).await;
        noted.expect("the log says what is archived");
    } else {
        copy_folder(&node.options().data_dir, &dir.path().join("killed"));
    }
    node.stop().await;
    drop((node, writer));
    let refused = Node::start(on_copy[0].clone()).await.map(drop);
    assert!(matches!(refused, Err(Error::OlderStore(_))), "{refused:?}");
    let node = Node::start(on_copy[1].clone()).await;
    node.expect("only the archive is behind").stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_whose_chains_are_missing_is_not_taken_for_purged() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    for name in ["app", "purged"] {
        create_with(&node, name, &["CREATE TABLE t (v)"]).await;
    }
    Writer::new(&node, Options::default()).tick().await;
    let (_, purged) = node.groups.find("purged").expect("there");
    node.drop_database("purged").await.expect("dropped");
    node.home.purge(&purged).await.expect("purged");
    let (store, id) = (node.store().clone(), node.get("app").expect("there").id);
    node.stop().await;
    for chain in [format!("db/{id}/owner"), "names/app".to_owned()] {
        let all = store.list(&chain.into()).await.expect("listed");
        store.delete_all(all).await.expect("deleted");
    }
    let refused = recovery(&store, dir.path()).run().await.map(drop);
    let is_lost = matches!(&refused, Err(orion_group::archive::Error::BasesLost(lost)) if lost.iter().map(|it| it.database).eq([id]));
    assert!(is_lost, "{refused:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_forgotten_member_takes_no_database_of_the_recovered_group() {
    let dir = tempfile::tempdir().expect("a folder");
    let forgotten = node(dir.path()).await;
    Writer::new(&forgotten, Options::default()).tick().await;
    let recovered = recovery(forgotten.store(), dir.path()).run().await;
    recovered.expect("recovered");
    let mut options = options(dir.path());
    options.data_dir = dir.path().join("new");
    let new = Node::start(options).await.expect("starts");
    create_with(&new, "shop", &["CREATE TABLE t (v)"]).await;
    let refused = forgotten.create(None, "shop", Limits::default(), None).await;
    assert_eq!(
        refused.expect_err("it is the other's").code(),
        Code::DatabaseExists
    );
    forgotten.stop().await;
    new.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_leader_that_meets_the_recovered_group_serves_no_more() {
    let dir = tempfile::tempdir().expect("a folder");
    let forgotten = node(dir.path()).await;
    create_with(&forgotten, "app", &["CREATE TABLE t (v)"]).await;
    Writer::new(&forgotten, Options::default()).tick().await;
    let recovered = recovery(forgotten.store(), dir.path()).run().await;
    recovered.expect("recovered");
    let refused = forgotten.drop_database("app").await;
    assert_eq!(refused.expect_err("it is the other's").code(), Code::Fenced);
    assert!(!forgotten.home.group.serves() && !forgotten.is_ready());
    forgotten.stop().await;
}

fn copy_folder(from: &Path, to: &Path) {
    let copied = std::process::Command::new("cp")
        .arg("-a")
        .arg(from)
        .arg(to)
        .status();
    assert!(copied.expect("cp").success());
}

/// Options of a node on a copy of the data directory, in which all is archived.
async fn copied(dir: &Path) -> crate::node::Options {
    let first = node(dir).await;
    create_with(&first, "app", &["CREATE TABLE t (v)"]).await;
    let catalog = &first.home.group.catalog;
    until("the level", || catalog.format_level() == FORMAT_LEVEL).await;
    Writer::new(&first, Options::default()).tick().await;
    first.stop().await;
    let mut of_copy = options(dir);
    copy_folder(&of_copy.data_dir, &dir.join("copy"));
    (of_copy.data_dir, of_copy.archive) = (dir.join("copy"), None);
    of_copy
}

#[tokio::test(flavor = "multi_thread")]
async fn the_copy_that_archives_later_writes_into_no_base() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut of_copy = copied(dir.path()).await;
    // The archiver runs at startup, and then only on request.
    of_copy.archive = Some(Options {
        interval: Duration::from_secs(3600),
        ..Options::default()
    });
    let earlier = node(dir.path()).await;
    let later = Node::start(of_copy).await.expect("starts");
    let (group, database) = later.groups.find("app").expect("there");
    until("it has looked", || {
        group.archived_below() > group.applied_index().0
    })
    .await;
    run(&earlier, "app", &["INSERT INTO t VALUES ('earlier')"]).await;
    Writer::new(&earlier, Options::default()).tick().await;
    run(&later, "app", &["CREATE TABLE later (v)"]).await;
    let mut open = None;
    let refused = orion_group::materialize::materialize(&group, &database, &mut open).await;
    assert!(refused.is_err() && group.retired().is_some());
    let base = group.pages.bases.writer(database.id, database.epoch).await;
    assert_eq!(base.expect("opened").checkpoints(), []);
    earlier.stop().await;
    later.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_two_copies_of_a_data_directory_the_one_that_archives_later_serves_no_more() {
    // Both have the same term. The later one has written something else, or nothing yet.
    for later_writes in [true, false] {
        let dir = tempfile::tempdir().expect("a folder");
        let of_copy = copied(dir.path()).await;
        let later = Node::start(of_copy.clone()).await.expect("starts");
        let earlier = node(dir.path()).await;
        let fork = earlier.home.group.applied_index().0;
        run(&earlier, "app", &["INSERT INTO t VALUES ('earlier')"]).await;
        if later_writes {
            run(&later, "app", &["INSERT INTO t VALUES ('later')"]).await;
        }
        Writer::new(&earlier, snapshots_always()).archive().await;
        assert!(!Writer::new(&later, Options::default()).archiver.tick().await);
        assert!(!later.home.group.serves() && !later.is_ready());
        assert!(later.problems(&later.home)[0].message.contains("forked"));
        assert_replays(&earlier, dir.path()).await;
        earlier.stop().await;
        later.stop().await;
        drop(later);

        // The way out that docs/operate/backup.md gives to who wants the other history.
        let chain = chain(earlier.store(), 1);
        let newest = chain.parts(0).await.expect("listed").pop().expect("one").first;
        assert!(newest <= fork + 1);
        let objects = earlier.store().objects();
        objects
            .delete(&chain.archive_id.object(newest))
            .await
            .expect("deleted");
        let files = |index| snapshots_before(earlier.store(), &chain.archive_id, index);
        let kept = files(newest).await.expect("listed");
        let mut forked = files(u64::MAX).await.expect("listed");
        forked.retain(|file| !kept.contains(file));
        assert!(!forked.is_empty(), "a recovery would begin with these");
        for file in forked {
            objects.delete(&file).await.expect("deleted");
        }
        let later = Node::start(of_copy).await.expect("starts");
        Writer::new(&later, Options::default()).tick().await;
        assert_replays(&later, dir.path()).await;
        later.stop().await;
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_finds_the_seal_stops_serving() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    writer.tick().await;
    let chain = chain(node.store(), 1);
    let next = node.home.group.archived_below();
    let seal = encode_seal(&chain.archive_id, next, Uuid::new_v4());
    assert!(chain.put(next, seal).await.expect("put").is_none());
    assert!(node.home.group.serves());
    node.create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    assert!(!writer.archiver.tick().await);
    assert!(!node.home.group.serves());
    node.create(None, "other", Limits::default(), None)
        .await
        .expect_err("it is over");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovered_group_equals_the_original() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let mut node = Node::start(options(dir.path())).await.expect("starts");
    create_with(
        &node,
        "kept",
        &["CREATE TABLE t (id INTEGER PRIMARY KEY, v BLOB)"],
    )
    .await;
    for incarnation in 2..4 {
        for _ in 0..40 {
            do_something(&node, &mut random).await;
        }
        let key = node.home.group.catalog.secret().bytes();
        let store = node.store().clone();
        let (group, applied) = (&node.home.group, node.home.group.applied_index().0);
        until("all is archived", || group.archived_below() > applied).await;
        node.stop().await;
        let mut expected = Vec::new();
        for database in node.home.group.catalog.all() {
            let sum = match database.is_active() {
                true => Some(
                    overlay::sum(&node.home.group.pages, &database.published.load_full())
                        .await
                        .expect("it reads"),
                ),
                false => None,
            };
            let version = database.published.load().version;
            // At `quorum`, a recovery marks each database as one that may have lost writes.
            let policy = match database.holds_name() {
                true => database.policy().with_lossy_epoch(database.epoch.next()),
                false => database.policy(),
            };
            let keys = (database.token_keys.load_full(), policy);
            expected.push((database.id, database.name.clone(), version, keys, sum));
        }
        expected.sort_by_key(|(id, ..)| *id);
        drop(node);
        let outcome = recovery(&store, dir.path()).run().await.expect("recovered");
        assert_eq!(outcome.recovered.incarnation, Incarnation(incarnation));
        // Nobody began it yet: the same again changes nothing.
        let again = recovery(&store, dir.path()).run().await.expect("the same");
        assert_eq!(again.recovered, outcome.recovered);
        node = node_without_data(dir.path()).await.expect("begins");
        assert_eq!(node.home.group.incarnation, Incarnation(incarnation));
        assert_eq!(node.home.group.catalog.secret().bytes(), key);
        let mut found = Vec::new();
        for database in node.home.group.catalog.all() {
            let snapshot = database.published.load_full();
            let is_active = database.is_active();
            assert!(
                !is_active
                    || snapshot.epoch.0 == database.epoch.0 && database.has(database.epoch, snapshot.version)
            );
            let sum = match is_active {
                true => Some(
                    overlay::sum(&node.home.group.pages, &snapshot)
                        .await
                        .expect("it reads"),
                ),
                false => None,
            };
            let keys = (database.token_keys.load_full(), database.policy());
            found.push((database.id, database.name.clone(), snapshot.version, keys, sum));
        }
        found.sort_by_key(|(id, ..)| *id);
        assert_eq!(found, expected);
        for info in node.list(false) {
            let check = run(&node, info.name.as_str(), &["PRAGMA integrity_check"]).await;
            let rows = check.into_iter().next().expect("one").expect("it works").rows;
            assert_eq!(format!("{rows:?}"), "[[Text(\"ok\")]]");
        }
        // And it goes on, also after a restart.
        run(&node, "kept", &["INSERT INTO t (v) VALUES (1)"]).await;
        node.stop().await;
        drop(node);
        node = Node::start(options(dir.path())).await.expect("starts again");
        run(&node, "kept", &["INSERT INTO t (v) VALUES (2)"]).await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_lost_its_base_is_given_up_only_on_request() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    for name in ["kept", "gone", "damaged", "forgotten"] {
        create_with(&node, name, &["CREATE TABLE t (v)", "INSERT INTO t VALUES (1)"]).await;
        super::materialize(&node, name).await;
        run(&node, name, &["INSERT INTO t VALUES (2)"]).await;
    }
    let [gone, damaged, forgotten] =
        ["gone", "damaged", "forgotten"].map(|name| node.get(name).expect("there").id);
    let store = node.store().clone();
    node.stop().await;
    drop(node);
    let of = |id| object_store::path::Path::from(format!("db/{id}/{:020}", 1));
    let all = store.list(&of(gone)).await.expect("listed");
    assert!(!all.is_empty());
    store.delete_all(all).await.expect("deleted");
    // With the chain that says whose it is.
    let whole = object_store::path::Path::from(format!("db/{forgotten}"));
    let all = store.list(&whole).await.expect("listed");
    store.delete_all(all).await.expect("deleted");
    // Of the other one only tables: its manifest still has the checkpoint.
    let all = store.list(&of(damaged)).await.expect("listed");
    let tables: Vec<_> = all
        .into_iter()
        .filter(|path| path.filename().is_some_and(|name| name.ends_with(".sst")))
        .collect();
    assert!(!tables.is_empty());
    store.delete_all(tables).await.expect("deleted");
    let cautious = recovery(&store, dir.path());
    let half = Recovery {
        may_drop: ["gone"].map(|name| name.parse().expect("a name")).into(),
        ..recovery(&store, dir.path())
    };
    assert!(half.run().await.is_err(), "only what is named is given up");
    let refused = cautious.run().await;
    let Err(orion_group::archive::Error::BasesLost(lost)) = refused.map(drop) else {
        panic!("it recovers without them");
    };
    let mut names: Vec<&str> = lost.iter().map(|lost| lost.name.as_str()).collect();
    names.sort_unstable();
    assert_eq!(names, ["damaged", "forgotten", "gone"]);
    // Nothing was ended: whoever has a disk goes on.
    let node = Node::start(options(dir.path())).await.expect("starts");
    node.stop().await;
    drop(node);
    let told = Recovery {
        may_drop: ["gone", "damaged", "forgotten"]
            .map(|name| name.parse().expect("a name"))
            .into(),
        ..recovery(&store, dir.path())
    };
    #[cfg(feature = "testing")]
    {
        // It dies when the tombstone is there and the name is not free yet.
        fail::cfg("recover::before_release", "panic").expect("an order");
        let died = tokio::spawn(async move { told.run().await.map(drop) }).await;
        assert!(died.is_err(), "{died:?}");
        fail::remove("recover::before_release");
    }
    #[cfg(not(feature = "testing"))]
    told.run().await.map(drop).expect("recovered");
    // What was planned holds for whoever goes on with it.
    let outcome = cautious.run().await.expect("the same");
    let mut given_up = Vec::from_iter(outcome.given_up.iter().map(|name| name.as_str()));
    given_up.sort_unstable();
    // Without the death the first attempt has said it.
    assert!(given_up == names || !cfg!(feature = "testing"), "{given_up:?}");
    let node = node_without_data(dir.path()).await.expect("begins");
    let names: Vec<_> = node
        .list(false)
        .into_iter()
        .map(|info| info.name.to_string())
        .collect();
    assert_eq!(names, ["kept"]);
    let rows = run(&node, "kept", &["SELECT count(*) FROM t"]).await;
    assert_eq!(
        format!("{:?}", rows[0].as_ref().expect("it reads").rows),
        "[[Integer(2)]]"
    );
    let tombstone = node
        .list(true)
        .into_iter()
        .find(|info| info.id == gone)
        .expect("known");
    assert!(tombstone.dropped_at_ms.is_some() && tombstone.purged_at_ms.is_none());
    // The name is free, for another database.
    for (name, before) in [("gone", gone), ("forgotten", forgotten)] {
        let anew = node.create(None, name, Limits::default(), None).await;
        assert_ne!(anew.expect("created").id, before);
    }
    run(&node, "gone", &["CREATE TABLE t (v)"]).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_lost_a_page_under_a_change_is_given_up_only_on_request() {
    gives_up_what_lost_a_table(false).await;
    gives_up_what_lost_a_table(true).await;
}

async fn gives_up_what_lost_a_table(was_planned: bool) {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let store = node.store().clone();
    create_with(&node, "kept", &["CREATE TABLE t (v)"]).await;
    let begin = [
        "CREATE TABLE t (v, w)",
        "INSERT INTO t VALUES (1, randomblob(2000))",
        "CREATE TABLE u (v)",
    ];
    create_with(&node, "app", &begin).await;
    super::materialize(&node, "app").await;
    let app = node.home.group.catalog.find("app").expect("there");
    let base = Bases::path(app.id, app.epoch);
    let mut first_tables = store.list(&base).await.expect("listed");
    first_tables.retain(|path| path.extension() == Some("sst"));
    // The header is in a newer table then, and the page of `t` is not.
    run(&node, "app", &["INSERT INTO u VALUES (1)"]).await;
    super::materialize(&node, "app").await;
    run(&node, "app", &["UPDATE t SET v = 2"]).await;
    Writer::new(&node, Options::default()).tick().await;
    let (chains, group) = (Chains::new(store.clone()), node.home.group.name.clone());
    if was_planned {
        let taking = Taking {
            group: group.clone(),
            incarnation: Incarnation(1),
            operation: Uuid::new_v4(),
        };
        let plan = Plan {
            adopter: None,
            salvage: None,
            on_demand: false,
            operation: taking.operation,
            next: Some(node.home.group.archived_below()),
            checkpoints: Vec::from_iter(app.published.load().checkpoint.as_deref().copied()),
            dropped: Vec::new(),
        };
        chains.take(&taking).await.expect("taken");
        chains.plan(&group, Incarnation(2), &plan).await.expect("planned");
    }
    node.stop().await;
    drop((node, app));
    store.delete_all(first_tables).await.expect("deleted");
    let refused = recovery(&store, dir.path()).run().await.map(drop);
    assert!(
        matches!(&refused, Err(orion_group::archive::Error::BasesLost(lost)) if lost.len() == 1),
        "{refused:?}"
    );
    let taken = chains.taken(&group, Incarnation(1)).await.expect("read");
    assert_eq!(taken.is_some(), was_planned, "it has ended nothing");
    let told = Recovery {
        may_drop: ["app".parse().expect("a name")].into(),
        ..recovery(&store, dir.path())
    };
    told.run().await.map(drop).expect("recovered");
    let node = node_without_data(dir.path()).await.expect("begins");
    let names = Vec::from_iter(node.list(false).iter().map(|info| info.name.to_string()));
    assert_eq!(names, ["kept"]);
    node.stop().await;
}

/// A group whose recovery has carried its database "app" and got no further; that database, and its owner.
async fn half_recovered(dir: &Path) -> (Store, Arc<Database>, Owner) {
    let node = Node::start(options(dir)).await.expect("starts");
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let app = node.home.group.catalog.find("app").expect("there");
    let store = node.store().clone();
    stop_and_recover(node, dir).await;
    for later in ["groups/default/recovered", &format!("archive/default/{:020}", 2)] {
        let all = store.list(&later.into()).await.expect("listed");
        assert!(!all.is_empty(), "{later}");
        store.delete_all(all).await.expect("deleted");
    }
    let owner = Chains::new(store.clone()).current(app.id).await.expect("read");
    (store, app, owner.expect("it has one"))
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_was_carried_and_lost_then_can_be_given_up() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, app, owner) = half_recovered(dir.path()).await;
    let base = Bases::path(app.id, owner.epoch);
    let all = store.list(&base).await.expect("listed");
    store.delete_all(all).await.expect("deleted");
    let told = Recovery {
        may_drop: [app.name.clone()].into(),
        ..recovery(&store, dir.path())
    };
    told.run().await.map(drop).expect("recovered");
    let node = node_without_data(dir.path()).await.expect("begins");
    assert!(node.list(false).is_empty());
    let anew = node.create(None, "app", Limits::default(), None).await;
    assert_ne!(anew.expect("created").id, app.id);
    let last = Chains::new(store).current(app.id).await.expect("read");
    assert!(last.is_some_and(|owner| owner.is_dropped()));
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn damage_in_an_earlier_attempts_objects_gives_up_no_database() {
    let dir = tempfile::tempdir().expect("a folder");
    let (store, app, owner) = half_recovered(dir.path()).await;
    let mut owners = store
        .list(&format!("db/{}/owner", app.id).into())
        .await
        .expect("listed");
    owners.sort();
    store.delete_all(owners.split_off(1)).await.expect("deleted");
    let base = Bases::path(app.id, owner.epoch);
    for path in store.list(&base).await.expect("listed") {
        store.objects().put(&path, "other".into()).await.expect("put");
    }
    let told = Recovery {
        may_drop: [app.name.clone()].into(),
        ..recovery(&store, dir.path())
    };
    let refused = told.run().await.map(drop);
    assert!(
        matches!(&refused, Err(orion_group::archive::Error::Unfinished(folder, _)) if *folder == base),
        "{refused:?}"
    );
    let left = store.list(&base).await.expect("listed");
    store.delete_all(left).await.expect("deleted");
    let databases = told.run().await.expect("recovered").databases;
    assert!(matches!(&databases[..], [app] if app.is_active()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_database_that_is_given_up_while_it_is_carried_is_dropped() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    create_with(&node, "raced", &["CREATE TABLE t (v)"]).await;
    let raced = node.home.group.catalog.find("raced").expect("there");
    let (store, group) = (node.store().clone(), node.home.group.name.clone());
    node.stop().await;
    drop(node);
    let chains = Chains::new(store.clone());
    let taking = Taking {
        group: group.clone(),
        incarnation: Incarnation(1),
        operation: Uuid::new_v4(),
    };
    chains.take(&taking).await.expect("taken");
    let tombstone = raced.tombstone(&group, Incarnation(2), taking.operation);
    let gives_up = move || {
        let runtime = tokio::runtime::Handle::current();
        let buried = tokio::task::block_in_place(|| runtime.block_on(chains.bury(&tombstone)));
        buried.expect("buried");
    };
    fail::cfg_callback("recover::raced", gives_up).expect("a failpoint");
    let outcome = recovery(&store, dir.path()).run().await;
    fail::remove("recover::raced");
    let databases = outcome.expect("recovered").databases;
    assert!(matches!(&databases[..], [raced] if !raced.is_active()));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_damaged_seed_loses_nothing() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    create_with(&node, "app", &["CREATE TABLE t (v)", "INSERT INTO t VALUES (1)"]).await;
    let store = node.store().clone();
    stop_and_recover(node, dir.path()).await;
    let recovered = recovery(&store, dir.path()).run().await.expect("done").recovered;
    let part = format!("{}/{:020}", recovered.seed, 0).into();
    store.objects().put(&part, "other".into()).await.expect("put");
    let node = node_without_data(dir.path()).await.expect("begins");
    run(&node, "app", &["INSERT INTO t VALUES (2)"]).await;
    stop_and_recover(node, dir.path()).await;
    let node = node_without_data(dir.path()).await.expect("begins again");
    let rows = run(&node, "app", &["SELECT sum(v) FROM t"]).await;
    assert_eq!(
        format!("{:?}", rows[0].as_ref().expect("it reads").rows),
        "[[Integer(3)]]"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_second_attempt_does_not_end_the_archive_where_it_was_garbled() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    for name in ["first", "second", "third"] {
        create_with(&node, name, &["CREATE TABLE t (v)"]).await;
        writer.archive().await;
    }
    let (store, group) = (node.store().clone(), node.home.group.name.clone());
    node.stop().await;
    let taking = Taking {
        group,
        incarnation: Incarnation(1),
        operation: Uuid::new_v4(),
    };
    Chains::new(store.clone()).take(&taking).await.expect("taken");
    let parts = chain(&store, 1).parts(0).await.expect("listed");
    let garbled = Arc::new(orion_testkit::garbled::Garbled::new(store.objects()));
    *garbled.next.lock() = vec![chain(&store, 1).archive_id.object(parts[1].first); 2];
    let outcome = recovery(&Store::wrap(garbled.clone()), dir.path()).run().await;
    assert_eq!(outcome.expect("recovered").databases.len(), 3);
    assert!(garbled.next.lock().is_empty());
}

#[tokio::test(flavor = "multi_thread")]
async fn nothing_is_recovered_on_a_store_without_conditions() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let careless = Store::wrap(Arc::new(orion_testkit::garbled::Garbled {
        overwrites: true,
        ..orion_testkit::garbled::Garbled::new(node.store().objects())
    }));
    node.stop().await;
    let recovery = recovery(&careless, dir.path());
    let refused = recovery.run().await.map(drop);
    assert!(
        matches!(
            refused,
            Err(orion_group::archive::Error::Owner(owner::Error::Unconditional))
        ),
        "{refused:?}"
    );
    assert_eq!(
        recovery.history().await.expect("read"),
        owner::GroupHistory::First
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn a_create_with_the_key_of_a_lost_database_fails_with_advice() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    Writer::new(&node, Options::default()).tick().await;
    let create = async |node: &Node, key| node.create(None, "app", Limits::default(), Some(key)).await;
    let key = Uuid::new_v4();
    create(&node, key).await.expect("created");
    stop_and_recover(node, dir.path()).await;
    let node = node_without_data(dir.path()).await.expect("starts");
    let refused = create(&node, key).await;
    assert!(matches!(refused, Err(LifecycleError::Lost(_))), "{refused:?}");
    create(&node, Uuid::new_v4()).await.expect("created");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn old_members_of_a_recovered_group_do_not_start() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    stop_and_recover(node, dir.path()).await;
    let refused = Node::start(options(dir.path())).await;
    assert!(
        matches!(refused, Err(Error::Over { incarnation: 1, .. })),
        "{refused:?}"
    );
    let begun = node_without_data(dir.path()).await.expect("begins");
    begun.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn of_recoveries_at_once_one_counts() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    for name in ["one", "two", "three"] {
        create_with(&node, name, &["CREATE TABLE t (v)", "INSERT INTO t VALUES (1)"]).await;
    }
    let store = node.store().clone();
    node.stop().await;
    drop(node);
    let folders: Vec<_> = (0..3).map(|_| tempfile::tempdir().expect("a folder")).collect();
    let recoveries = folders.iter().map(|folder| recovery(&store, folder.path()));
    let attempts =
        recoveries.map(|recovery| async move { recovery.run().await.map(|outcome| outcome.recovered) });
    let outcomes = futures::future::join_all(attempts).await;
    // One may have been fenced by another; run again it finds what counts.
    let last = recovery(&store, dir.path())
        .run()
        .await
        .expect("recovered")
        .recovered;
    for outcome in outcomes.into_iter().flatten() {
        assert_eq!(outcome, last);
    }
    let begun = node_without_data(dir.path()).await.expect("begins");
    for name in ["one", "two", "three"] {
        let rows = run(&begun, name, &["SELECT count(*) FROM t"])
            .await
            .remove(0)
            .expect("it works")
            .rows;
        assert_eq!(format!("{rows:?}"), "[[Integer(1)]]");
    }
    begun.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_planned_state_is_recovered_despite_later_writes() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    create_with(
        &node,
        "app",
        &["CREATE TABLE t (v)", "INSERT INTO t VALUES ('planned')"],
    )
    .await;
    super::materialize(&node, "app").await;
    let mut writer = Writer::new(&node, Options::default());
    writer.tick().await;
    // A recovery dies behind its plan, and the chain was not sealed.
    let group = &node.home.group;
    let taking = Taking {
        group: group.name.clone(),
        incarnation: Incarnation(1),
        operation: Uuid::new_v4(),
    };
    let snapshot = group.catalog.find("app").expect("there").published.load_full();
    let plan = Plan {
        adopter: None,
        salvage: None,
        on_demand: false,
        operation: taking.operation,
        next: Some(group.archived_below()),
        checkpoints: snapshot.checkpoint.as_deref().copied().into_iter().collect(),
        dropped: Vec::new(),
    };
    let chains = Chains::new(node.store().clone());
    chains.take(&taking).await.expect("taken");
    let planned = chains.plan(&taking.group, Incarnation(2), &plan).await;
    assert_eq!(planned.expect("planned"), plan);
    run(&node, "app", &["UPDATE t SET v = 'later'"]).await;
    super::materialize(&node, "app").await;
    writer.tick().await;
    stop_and_recover(node, dir.path()).await;
    let node = node_without_data(dir.path()).await.expect("begins");
    let rows = run(&node, "app", &["SELECT v FROM t"]).await;
    assert_eq!(
        format!("{:?}", rows[0].as_ref().expect("it reads").rows),
        "[[Text(\"planned\")]]"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn a_recovery_that_comes_late_changes_no_page() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    let tables = [
        "CREATE TABLE t (v)",
        "INSERT INTO t VALUES ('old')",
        "CREATE TABLE u (v)",
    ];
    create_with(&node, "late", &tables).await;
    let store = node.store().clone();
    node.stop().await;
    drop(node);
    let (begins, mut begun) = tokio::sync::mpsc::unbounded_channel();
    let (go_on, goes_on) = std::sync::mpsc::channel::<()>();
    let goes_on = parking_lot::Mutex::new(Some(goes_on));
    // The first that passes is held, and no other.
    let hold = move || {
        let first = goes_on.lock().take();
        if let Some(goes_on) = first {
            let _ = begins.send(());
            let _ = goes_on.recv();
        }
    };
    fail::cfg_callback("recover::late", hold).expect("a failpoint");
    let folder = tempfile::tempdir().expect("a folder");
    let late = recovery(&store, folder.path());
    let late = tokio::spawn(async move { late.run().await.map(|outcome| outcome.recovered) });
    begun.recv().await.expect("it begins");
    let outcome = recovery(&store, dir.path()).run().await.expect("recovered");
    let node = node_without_data(dir.path()).await.expect("begins");
    run(&node, "late", &["UPDATE t SET v = 'new'"]).await;
    super::materialize(&node, "late").await;
    drop(go_on);
    let recovered = late.await.expect("no panic").expect("it finds what counts");
    assert_eq!(recovered, outcome.recovered);
    fail::remove("recover::late");
    // The page with the row does not change with this, and is read from the object store then.
    run(&node, "late", &["INSERT INTO u VALUES (1)"]).await;
    super::materialize(&node, "late").await;
    node.stop().await;
    drop(node);
    let node = Node::start(options(dir.path())).await.expect("starts again");
    let rows = run(&node, "late", &["SELECT v FROM t"]).await;
    assert_eq!(
        format!("{:?}", rows[0].as_ref().expect("it reads").rows),
        "[[Text(\"new\")]]"
    );
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_token_of_lost_writes_is_refused() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let kept = node.databases.find("app").expect("there").position();
    Writer::new(&node, Options::default()).tick().await;
    run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
    let lost = node.databases.find("app").expect("there").position();
    stop_and_recover(node, dir.path()).await;
    let node = node_without_data(dir.path()).await.expect("begins");
    let read = |session| {
        let options = RequestOptions {
            session: Some(session),
            ..RequestOptions::default()
        };
        let database = node.databases.find("app").expect("there");
        async move {
            database
                .run(Script::new(&["SELECT count(*) FROM t"]), &options)
                .await
                .map(drop)
        }
    };
    read(kept).await.expect("what it saw is there");
    let refused = read(lost).await.expect_err("what it saw is lost");
    assert_eq!(refused.code, Code::StaleRead);
    // Also when the new epoch has as many versions.
    run(&node, "app", &["INSERT INTO t VALUES (1)"]).await;
    assert_eq!(read(lost).await.expect_err("still").code, Code::StaleRead);
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_recovery_request_is_carried_out_once() {
    let dir = tempfile::tempdir().expect("a folder");
    let node = Node::start(options(dir.path())).await.expect("starts");
    create_with(&node, "kept", &["CREATE TABLE t (v)"]).await;
    let store = node.store().clone();
    node.stop().await;
    drop(node);
    let told = async |id: Uuid| {
        let mut recovery = recovery(&store, dir.path());
        recovery.lost = Some(recovery.record_request(id).await.expect("written down"));
        recovery.run().await.expect("recovered").recovered.incarnation.0
    };
    let [first, late, second] = [1, 2, 3].map(Uuid::from_u128);
    assert_eq!(told(first).await, 2);
    assert_eq!(told(first).await, 2, "nobody began it yet");
    // This one finds a group that is ready to start, as it requested.
    assert_eq!(told(late).await, 2);
    let node = node_without_data(dir.path()).await.expect("begins");
    run(&node, "kept", &["INSERT INTO t VALUES (1)"]).await;
    assert_eq!(told(first).await, 2);
    assert_eq!(told(late).await, 2);
    node.stop().await;
    drop(node);
    let node = Node::start(options(dir.path())).await.expect("it is not over");
    node.stop().await;
    drop(node);
    assert_eq!(told(second).await, 3);
    assert_eq!(told(first).await, 3, "whatever came later is as good");
    let node = node_without_data(dir.path()).await.expect("begins");
    let found = run(&node, "kept", &["SELECT v FROM t"]).await;
    assert!(format!("{found:?}").contains("Integer(1)"), "{found:?}");
    node.stop().await;
    let nobody = Recovery {
        group: "other".parse().expect("a name"),
        ..recovery(&store, dir.path())
    };
    let refused = nobody.record_request(first).await;
    assert!(
        matches!(refused, Err(orion_group::archive::Error::NeverBegun(_))),
        "{refused:?}"
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_archiver_pass_under_load_writes_one_object() {
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    options.runs_archiver = false;
    // Some entries of one archiver pass are only on disk, and some are in memory.
    options.log.tail_bytes_max = 16 << 10;
    let node = Node::start(options).await.expect("starts");
    create_with(&node, "app", &["CREATE TABLE t (v)"]).await;
    let mut writer = Writer::new(&node, Options::default());
    let write = async || {
        for _ in 0..50 {
            run(&node, "app", &["INSERT INTO t VALUES (randomblob(500))"]).await;
        }
    };
    for checks in 1..=3 {
        write().await;
        tokio::join!(writer.archive(), write());
        assert_eq!(writer.counters.objects.load(Relaxed), checks);
    }
    writer.archive().await;
    assert_replays(&node, dir.path()).await;
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn inspecting_another_store_fails() {
    let dir = tempfile::tempdir().expect("a folder");
    let store = Store::open(&options(dir.path()).store).expect("a store");
    let looked = recovery(&store, dir.path())
        .inspect(Incarnation(1))
        .await
        .map(drop);
    assert!(
        matches!(looked, Err(orion_group::archive::Error::NeverBegun(_))),
        "{looked:?}"
    );
}
