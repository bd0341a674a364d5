//! Tests that checkpoints are immutable, that writers fence each other, and that garbage is collected.

use super::*;
use crate::base::writer::TABLES_HIGH;
use crate::base::{Error, Kind};
use crate::store::{Area, Operation};
use orion_testkit::garbled::Garbled;
use orion_testkit::wait::until;
use std::sync::Arc;

#[tokio::test]
async fn a_checkpoint_is_exact_while_newer_ones_are_written_merged_and_collected() {
    let (in_directory, _directory) = directory();
    for store in [Store::memory(), in_directory] {
        let bases = Bases::new(store, options());
        let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
        let mut all = Vec::new();
        for version in 1..=12 {
            let at = materialize(&mut writer, version, 1..=version as u32 * 3).await;
            all.push(at);
        }
        assert!(writer.needs_compaction());
        writer.compact().await.expect("compact");
        assert!(!writer.needs_compaction(), "{} tables", writer.tables());
        let newest = materialize(&mut writer, 13, 1..=5).await;
        let (kept, given_up): (Vec<_>, Vec<_>) = all.into_iter().partition(|at| at.version.0 % 4 == 0);
        for at in &given_up {
            writer.delete_checkpoint(at).await.expect("delete");
            writer.delete_checkpoint(at).await.expect("delete again");
        }
        writer.collect_garbage().await.expect("collect");
        let at_14 = materialize(&mut writer, 14, 2..=3).await;
        for at in kept {
            let version = at.version.0;
            for number in 1..=version as u32 * 3 {
                assert_page(&bases, &at, number, version).await;
            }
            assert_eq!(
                bases.page(&at, no(version as u32 * 3 + 1)).await.expect("read"),
                None
            );
            assert_eq!(bases.header(&at).await.expect("header").version, at.version);
        }
        for (number, version) in [(1, 13), (5, 13), (6, 12), (36, 12)] {
            assert_page(&bases, &newest, number, version).await;
        }
        assert_page(&bases, &at_14, 2, 14).await;
        assert_page(&bases, &at_14, 4, 13).await;
        let gone = bases.page(&given_up[0], no(1)).await.expect_err("given up");
        assert!(matches!(gone, Error::CheckpointGone(_)), "{gone:?}");
        writer.close().await.expect("close");
    }
}

#[tokio::test]
async fn unreferenced_tables_are_deleted() {
    let (in_directory, _directory) = directory();
    for store in [Store::memory(), in_directory] {
        let (bases, database) = (Bases::new(store.clone(), options()), DatabaseId::random());
        let tables = async || {
            let below = Bases::path(database, EPOCH).join("compacted");
            store.list(&below).await.expect("listed").len()
        };
        let mut writer = bases.writer(database, EPOCH).await.expect("open");
        let mut old = Vec::new();
        for version in 1..=12 {
            old.push(materialize(&mut writer, version, 1..=5).await);
        }
        writer.compact().await.expect("compact");
        let newest = materialize(&mut writer, 13, 1..=2).await;
        writer.collect_garbage().await.expect("collect");
        assert!(tables().await > 13, "checkpoints hold all of them");
        for at in &old {
            writer.delete_checkpoint(at).await.expect("delete");
        }
        // The merge's own checkpoint holds them for a second.
        let collected = async {
            while tables().await > 3 {
                writer.collect_garbage().await.expect("collect");
                tokio::task::yield_now().await;
            }
        };
        let in_time = tokio::time::timeout(Duration::from_secs(30), collected).await;
        in_time.expect("the merged tables go");
        assert_page(&bases, &newest, 1, 13).await;
        assert_page(&bases, &newest, 5, 12).await;
        writer.close().await.expect("close");
    }
}

#[tokio::test]
async fn a_second_writer_fences_the_first_and_old_checkpoints_stay_exact() {
    let (in_directory, _directory) = directory();
    for store in [Store::memory(), in_directory] {
        let database = DatabaseId::random();
        let bases = Bases::new(store, options());
        let mut first = bases.writer(database, EPOCH).await.expect("open");
        let old = materialize(&mut first, 1, 1..=10).await;

        let mut second = bases.writer(database, EPOCH).await.expect("open");
        let late = (no(1), Version(2), image(1, 999));
        // A fenced writer may find out here or at the checkpoint, and no later.
        let outcome = match first.put_pages([late]).await {
            Ok(()) => first.checkpoint(Version(2)).await.map(|_| ()),
            refused => refused,
        };
        let error = outcome.expect_err("fenced");
        assert_eq!(error.kind(), Kind::Fenced, "{error:?}");
        let error = first.checkpoint(Version(3)).await.expect_err("spent");
        assert!(matches!(error, Error::Spent | Error::Fenced { .. }), "{error:?}");

        let new = materialize(&mut second, 2, 5..=12).await;
        for number in 1..=10 {
            assert_page(&bases, &old, number, 1).await;
        }
        assert_page(&bases, &new, 1, 1).await;
        assert_page(&bases, &new, 5, 2).await;
        assert_eq!(
            bases.checkpoints(database, EPOCH).await.expect("list"),
            [old, new]
        );
        assert_eq!(second.checkpoints(), [old, new]);
        first.close().await.expect("close fenced");
        second.close().await.expect("close");
    }
}

#[tokio::test]
async fn pages_above_a_shrunk_end_are_gone_and_stay_in_older_checkpoints() {
    let bases = Bases::new(Store::memory(), options());
    let database = DatabaseId::random();
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    let before = materialize(&mut writer, 1, 1..=300).await;
    writer.delete_pages_above(100, 300).await.expect("delete");
    writer.delete_pages([no(50)]).await.expect("delete");
    let after = materialize(&mut writer, 2, 1..=1).await;
    for number in [50, 101, 300] {
        assert_eq!(
            bases.page(&after, no(number)).await.expect("read"),
            None,
            "page {number}"
        );
        assert_page(&bases, &before, number, 1).await;
    }
    let left = bases.pages(&after, no(40)..=no(200)).await.expect("scan");
    assert_eq!(left.len(), 60);
    writer.compact().await.expect("compact");
    assert_page(&bases, &after, 100, 1).await;
}

#[tokio::test]
async fn a_writer_goes_on_beside_a_merge() {
    let bases = Bases::new(Store::memory(), Options::default());
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let mut version = 0;
    for _ in 0..3 {
        while !writer.needs_compaction() {
            version += 1;
            materialize(&mut writer, version, 1..=40).await;
        }
        let before = version;
        let merge = bases.merge(writer.database(), EPOCH, Tables::Due);
        let write = async {
            for _ in 0..5 {
                version += 1;
                materialize(&mut writer, version, 1..=20).await;
            }
        };
        let (merged, ()) = tokio::join!(merge, write);
        merged.expect("it merges");
        let beside = version;
        version += 1;
        let at = materialize(&mut writer, version, 1..=10).await;
        assert!(!writer.needs_compaction(), "{} tables", writer.tables());
        for (number, written) in [(10, version), (20, beside), (40, before)] {
            assert_page(&bases, &at, number, written).await;
        }
    }
}

#[tokio::test]
async fn a_dead_writers_leftovers_are_invisible_and_its_checkpoints_are_listed() {
    let store = Store::memory();
    let database = DatabaseId::random();
    let bases = Bases::new(store.clone(), options());
    let mut dead = bases.writer(database, EPOCH).await.expect("open");
    let known = materialize(&mut dead, 1, 1..=3).await;
    let orphan = materialize(&mut dead, 2, 1..=3).await;
    dead.put_pages([(no(1), Version(3), image(1, 3))])
        .await
        .expect("put");
    drop(dead);

    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    let all = || async { bases.checkpoints(database, EPOCH).await.expect("list") };
    assert_eq!(all().await, [known, orphan]);
    writer.delete_checkpoint(&orphan).await.expect("delete");
    let next = materialize(&mut writer, 4, 2..=2).await;
    assert_eq!(all().await, [known, next]);
    assert_page(&bases, &next, 1, 2).await;
    assert_page(&bases, &known, 1, 1).await;
}

#[tokio::test]
async fn epochs_do_not_see_each_other_and_a_purge_takes_all_of_one_database() {
    let (in_directory, _directory) = directory();
    for store in [Store::memory(), in_directory] {
        let (dropped, kept) = (DatabaseId::random(), DatabaseId::random());
        let bases = Bases::new(store.clone(), options());
        let mut checkpoints = Vec::new();
        for (database, epoch) in [(dropped, 1), (dropped, 2), (kept, 1)] {
            let mut writer = bases.writer(database, Epoch(epoch)).await.expect("open");
            checkpoints.push(materialize(&mut writer, epoch, 1..=2).await);
            writer.close().await.expect("close");
        }
        assert_page(&bases, &checkpoints[0], 1, 1).await;
        assert_page(&bases, &checkpoints[1], 1, 2).await;
        for _ in 0..2 {
            bases.purge(dropped).await.expect("purge");
        }
        let gone = bases.page(&checkpoints[0], no(1)).await.expect_err("purged");
        assert_eq!(gone.kind(), Kind::NotFound, "{gone:?}");
        bases
            .delete_checkpoint(&checkpoints[1])
            .await
            .expect("nothing to delete");
        assert_page(&bases, &checkpoints[2], 2, 1).await;
        let left = store.list(&"db".into()).await.expect("list");
        assert!(
            left.iter().all(|path| path.as_ref().contains(&kept.to_string())),
            "{left:?}"
        );
    }
}

#[tokio::test]
async fn a_purge_deletes_the_unfinished_uploads_of_its_database() {
    let (store, directory) = directory();
    let (dropped, kept) = (DatabaseId::random(), DatabaseId::random());
    let unfinished = |database, name| {
        let path = directory
            .path()
            .join(Bases::path(database, EPOCH).as_ref())
            .join(name);
        std::fs::create_dir_all(path.parent().expect("a folder")).expect("made");
        std::fs::write(&path, "rows").expect("written");
        path
    };
    let files = [
        unfinished(dropped, "manifest/00000000000000000001.manifest#1"),
        unfinished(dropped, "compacted/table.sst#2"),
        unfinished(kept, "compacted/table.sst#1"),
    ];
    Bases::new(store, options()).purge(dropped).await.expect("purge");
    assert_eq!(files.map(|file| file.exists()), [false, false, true]);
}

#[tokio::test]
async fn a_writer_goes_on_beside_the_merge_of_all_tables() {
    let objects = Arc::new(Garbled::new(Store::memory().objects()));
    let (store, database) = (Store::wrap(objects.clone()), DatabaseId::random());
    let bases = Bases::new(store.clone(), options());
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    materialize(&mut writer, 1, 1..=40).await;
    materialize(&mut writer, 2, 1..=30).await;
    bases.merge(database, EPOCH, Tables::All).await.expect("merged");
    // The run is as slow to read as one of many GB.
    let all = store.list(&"db".into()).await.expect("listed").into_iter();
    let tables = all.filter(|path| path.extension() == Some("sst"));
    objects.held.send_replace(tables.collect());
    materialize(&mut writer, 3, 1..=20).await;
    let write = async {
        until("the run is read", || objects.held.receiver_count() > 0).await;
        for version in 4..4 + TABLES_HIGH as u64 {
            materialize(&mut writer, version, 1..=1).await;
        }
        let at = materialize(&mut writer, 100, 1..=1).await;
        objects.held.send_replace(Vec::new());
        at
    };
    let both = futures::future::join(bases.merge(database, EPOCH, Tables::All), write);
    let (merged, at) = tokio::time::timeout(Duration::from_secs(60), both)
        .await
        .expect("it writes");
    merged.expect("it merges");
    let after = materialize(&mut writer, 101, 2..=2).await;
    for (number, version) in [(1, 100), (20, 3), (30, 2), (40, 1)] {
        assert_page(&bases, &at, number, version).await;
        assert_page(&bases, &after, number, version).await;
    }
}

#[tokio::test]
async fn pages_in_order_wait_for_no_merge() {
    let (bases, database) = (Bases::new(Store::memory(), options()), DatabaseId::random());
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    let count = 2 * TABLES_HIGH;
    for number in 1..=count as u32 {
        writer
            .put_record(&number.to_be_bytes(), 0, b"")
            .await
            .expect("put");
        writer.checkpoint(Version(number.into())).await.expect("stored");
    }
    assert_eq!((writer.tables(), writer.runs()), (count, 0));
    for version in 0..=TABLES_HIGH as u64 {
        materialize(&mut writer, 1000 + version, 1..=1).await;
    }
    assert!(writer.runs() > 0, "tables that overlap are merged");
}

#[tokio::test]
async fn many_tables_are_merged_a_few_at_a_time() {
    for tables in [Tables::Due, Tables::All] {
        let (store, database) = (Store::memory(), DatabaseId::random());
        let bases = Bases::new(store.clone(), options());
        let mut writer = bases.writer(database, EPOCH).await.expect("open");
        for number in 1..=22 {
            materialize(&mut writer, number.into(), [1, number + 1].into_iter()).await;
        }
        let written = || store.metrics().count(Operation::Put, Area::Compacted).requests;
        let before = written();
        bases.merge(database, EPOCH, tables).await.expect("merged");
        // Three merges of eight, eight and six tables. `Tables::All` also merges the three runs.
        assert_eq!(written() - before, 3 + u64::from(tables == Tables::All));
        let at = materialize(&mut writer, 23, 24..=24).await;
        assert_page(&bases, &at, 1, 22).await;
        for number in 1..=22 {
            assert_page(&bases, &at, number + 1, number.into()).await;
        }
    }
}
