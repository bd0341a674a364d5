//! Tests of archive maintenance on a whole node. Old objects are merged and deleted during reads, by a task
//! that may crash at any point.

use super::archived::{Writer, assert_replays, chain, do_something, node, purge_dropped, recovery};
use super::{options, run};
use crate::node::Node;
use object_store::path::Path;
use orion_core::entry::Limits;
use orion_group::archive::{End, Options};
use orion_storage::owner::Incarnation;
use orion_storage::store::Store;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::future::Future;
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;

/// Everything is kept, and there are many snapshots.
fn snapshots_often() -> Options {
    Options {
        snapshot_bytes: 20_000,
        ..Options::default()
    }
}

/// Runs until it has waited so many times, and is dropped there.
async fn cut_off<T>(waits: usize, work: impl Future<Output = T>) -> Option<T> {
    let (mut work, mut left) = (std::pin::pin!(work), waits);
    std::future::poll_fn(move |context| match work.as_mut().poll(context) {
        std::task::Poll::Ready(done) => std::task::Poll::Ready(Some(done)),
        std::task::Poll::Pending if left == 0 => std::task::Poll::Ready(None),
        std::task::Poll::Pending => {
            left -= 1;
            std::task::Poll::Pending
        }
    })
    .await
}

/// Without them a replay goes through the whole chain.
async fn delete_snapshots(store: &Store) {
    let snapshots = chain(store, 1).archive_id.path().join("snapshots");
    let all = store.list(&snapshots).await.expect("listed");
    store.delete_all(all).await.expect("deleted");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_idle_group_cuts_its_last_change_from_the_archive_and_then_rests() {
    const MARKER: &[u8] = b"Qz7Xv93kWp4Lm";
    let dir = tempfile::tempdir().expect("a folder");
    let mut options = options(dir.path());
    let age = Duration::from_millis(200);
    options.archive = Some(Options {
        interval: Duration::from_millis(20),
        retention: Duration::from_millis(500),
        snapshot_age: age,
        ..Options::default()
    });
    let node = super::started(options).await;
    super::with_table(&node, "app").await;
    run(&node, "app", &["INSERT INTO t (v) VALUES ('Qz7Xv93kWp4Lm')"]).await;
    assert!(node.home.try_to_archive().await);
    let is_archived = async || {
        for path in node.store().list(&"archive".into()).await.expect("listed") {
            let content = node.store().get(&path).await.expect("read").unwrap_or_default();
            if content.windows(MARKER.len()).any(|it| it == MARKER) {
                return true;
            }
        }
        false
    };
    assert!(is_archived().await);
    super::drop_and_purge(&node, "app").await;
    let (began, mut before) = (std::time::Instant::now(), None);
    loop {
        let snapshots = Some(node.home.archived.snapshots.load(Relaxed));
        if std::mem::replace(&mut before, snapshots) == snapshots && !is_archived().await {
            break;
        }
        assert!(
            began.elapsed() < super::TIMEOUT,
            "the row stays, or the snapshots do not end"
        );
        tokio::time::sleep(5 * age).await;
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn the_chain_stays_whole_when_a_merger_dies_at_any_moment() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, snapshots_often());
    for _ in 0..60 {
        do_something(&node, &mut random).await;
        writer.archive().await;
        let waits = random.random_range(0..60);
        if let Some(done) = cut_off(waits, writer.archiver.maintenance.once()).await {
            done.expect("the store is there");
        }
        if random.random_bool(0.2) {
            assert_replays(&node, dir.path()).await;
        }
    }
    writer
        .archiver
        .maintenance
        .once()
        .await
        .expect("the store is there");
    assert!(writer.counters.merged.load(Relaxed) > 0);
    assert_eq!(writer.counters.gaps.load(Relaxed), 0, "the log was kept");
    delete_snapshots(node.store()).await;
    let replayed = assert_replays(&node, dir.path()).await;
    assert!(replayed.snapshot.is_none(), "it was all in the chain");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_replay_of_objects_that_are_merged_meanwhile_misses_nothing() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let mut writer = Writer::new(&node, Options::default());
    for _ in 0..8 {
        // Some steps write nothing.
        let objects = writer.counters.objects.load(Relaxed);
        while writer.counters.objects.load(Relaxed) < objects + 15 {
            do_something(&node, &mut random).await;
            writer.tick().await;
        }
        // Without a snapshot it begins at the beginning.
        let merging = writer
            .archiver
            .maintenance
            .merge(node.home.group.archived_below());
        let (replayed, done) = tokio::join!(assert_replays(&node, dir.path()), merging);
        done.expect("the store is there");
        assert!(replayed.snapshot.is_none());
    }
    let merged = writer.counters.merged.load(Relaxed);
    assert!(merged > 100, "{merged}");
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "long"]
async fn a_replay_of_objects_that_expire_meanwhile_restarts_from_newer_ones() {
    let mut random = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let dir = tempfile::tempdir().expect("a folder");
    let node = node(dir.path()).await;
    let options = Options {
        retention: Duration::ZERO,
        ..snapshots_often()
    };
    let mut writer = Writer::new(&node, options);
    node.create(None, "kept", Limits::default(), None)
        .await
        .expect("created");
    run(&node, "kept", &["CREATE TABLE t (id INTEGER PRIMARY KEY, v)"]).await;
    writer.tick().await;
    for _ in 0..10 {
        for _ in 0..5 {
            do_something(&node, &mut random).await;
        }
        purge_dropped(&node).await;
        let recovery = recovery(node.store(), dir.path());
        let letting_go = async {
            for _ in 0..10 {
                run(&node, "kept", &["INSERT INTO t (v) VALUES (randomblob(30000))"]).await;
                writer.tick().await;
            }
        };
        let known = node.home.group.archived_below();
        let (found, ()) = tokio::join!(recovery.inspect(Incarnation(1)), letting_go);
        let found = found.expect("replayed");
        assert!(found.next >= known && found.end == End::Newest, "{:?}", found.end);
    }
    node.stop().await;
}

#[tokio::test(flavor = "multi_thread")]
async fn an_old_incarnations_objects_expire_and_its_seal_stays() {
    let dir = tempfile::tempdir().expect("a folder");
    // It is cut off, and goes on to lead.
    let old = node(dir.path()).await;
    old.create(None, "app", Limits::default(), None)
        .await
        .expect("created");
    run(&old, "app", &["CREATE TABLE t (v)"]).await;
    let mut of_old = Writer::new(&old, snapshots_often());
    of_old.tick().await;
    let store = old.store().clone();
    recovery(&store, dir.path()).run().await.expect("recovered");

    let mut elsewhere = options(dir.path());
    elsewhere.data_dir = dir.path().join("other");
    elsewhere.runs_archiver = false;
    let new = Node::start(elsewhere).await.expect("begins");
    assert_eq!(new.home.group.incarnation, Incarnation(2));
    let write = async |options: Options| {
        let mut writer = Writer::new(&new, options);
        run(&new, "app", &["INSERT INTO t VALUES (randomblob(30000))"]).await;
        writer.tick().await;
        run(&new, "app", &["INSERT INTO t VALUES (randomblob(30000))"]).await;
        writer.tick().await;
    };
    let left = async || {
        let all = store.list(&chain(&store, 1).archive_id.path()).await;
        all.expect("listed").into_iter().collect::<Vec<Path>>()
    };
    let before = left().await;
    write(snapshots_often()).await;
    assert_eq!(left().await, before, "moments of it can still be restored");
    write(Options {
        retention: Duration::ZERO,
        ..snapshots_often()
    })
    .await;
    let seal = before.iter().rfind(|path| !path.as_ref().contains("snapshots"));
    assert_eq!(left().await, [seal.expect("a seal").clone()]);

    // A recovery of the old incarnation that was slow finds nothing, and takes that for nothing.
    let found = recovery(&store, dir.path()).inspect(Incarnation(1)).await;
    let found = found.expect("looked at");
    assert!(
        found.next == 0 && matches!(found.end, End::Gap { .. }),
        "{:?}",
        found.end
    );
    // And who led it all the time learns that it is over.
    run(&old, "app", &["INSERT INTO t VALUES (1)"]).await;
    assert!(!of_old.archiver.tick().await && !old.home.group.serves());
    old.stop().await;
    new.stop().await;
}
