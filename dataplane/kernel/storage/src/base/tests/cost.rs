//! Tests how many requests a base costs. Lazy materialization depends on these figures.

use super::*;
use crate::store::{Area, Metrics, Operation};
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use std::sync::Arc;

/// Returns the number of requests since `before`, in total and by operation and area.
fn spent(metrics: &Metrics, before: &mut Vec<u64>) -> (u64, Vec<(&'static str, &'static str, u64)>) {
    let pairs = Operation::ALL
        .into_iter()
        .flat_map(|operation| Area::ALL.map(|area| (operation, area)));
    let now: Vec<_> = pairs
        .map(|(operation, area)| (operation, area, metrics.count(operation, area).requests))
        .collect();
    before.resize(now.len(), 0);
    let mut all = Vec::new();
    for ((operation, area, requests), before) in now.into_iter().zip(before.iter_mut()) {
        if requests > *before {
            all.push((operation.name(), area.name(), requests - *before));
        }
        *before = requests;
    }
    (all.iter().map(|(_, _, requests)| requests).sum(), all)
}

fn puts(all: &[(&'static str, &'static str, u64)]) -> u64 {
    all.iter()
        .filter(|(operation, ..)| *operation == "put")
        .map(|(_, _, requests)| requests)
        .sum()
}

#[tokio::test]
async fn a_flush_with_its_checkpoint_costs_at_most_six_requests_two_of_them_puts() {
    // A put that takes time, as all real ones do: SlateDB then writes flush and checkpoint into one manifest.
    let slow = ThrottleConfig {
        wait_put_per_call: Duration::from_millis(20),
        ..ThrottleConfig::default()
    };
    let store = Store::wrap(Arc::new(ThrottledStore::new(InMemory::new(), slow)));
    let bases = Bases::new(store.clone(), options());
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let mut before = Vec::new();
    let open = spent(store.metrics(), &mut before);
    println!("open new: {open:?}");
    for version in 1..=5 {
        materialize(&mut writer, version, 1..=3).await;
        let (requests, all) = spent(store.metrics(), &mut before);
        println!("flush {version}: {all:?}");
        assert!(requests <= 6, "{all:?}");
        assert!(puts(&all) <= 2, "{all:?}");
    }
    writer.close().await.expect("close");
    println!("close: {:?}", spent(store.metrics(), &mut before));
}

#[tokio::test]
async fn opening_does_not_grow_with_the_number_of_opens_and_leaves_no_log() {
    let store = Store::memory();
    let bases = Bases::new(store.clone(), options());
    let database = DatabaseId::random();
    let mut before = Vec::new();
    let mut costs = Vec::new();
    for version in 1..=30 {
        let mut writer = bases.writer(database, EPOCH).await.expect("open");
        let (requests, all) = spent(store.metrics(), &mut before);
        costs.push(requests);
        materialize(&mut writer, version, 1..=1).await;
        writer.close().await.expect("close");
        spent(store.metrics(), &mut before);
        if version == 30 {
            println!("open existing: {all:?}");
        }
    }
    assert_eq!(costs[1], costs[29], "{costs:?}");
    for operation in Operation::ALL {
        assert_eq!(
            store.metrics().count(operation, Area::Wal).requests,
            0,
            "{operation:?}"
        );
    }
}

#[tokio::test]
async fn an_idle_base_costs_nothing_and_a_cold_read_few_requests() {
    let store = Store::memory();
    let database = DatabaseId::random();
    let bases = Bases::new(store.clone(), options());
    assert_eq!(store.metrics().requests(), 0);
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    let at = materialize(&mut writer, 1, 1..=100).await;
    writer.close().await.expect("close");

    let bases = Bases::new(store.clone(), options());
    let mut before = Vec::new();
    spent(store.metrics(), &mut before);
    assert_page(&bases, &at, 7, 1).await;
    let (cold, all) = spent(store.metrics(), &mut before);
    println!("first read of a cold checkpoint: {all:?}");
    // A list, the newest manifest, the garbage boundary and the checkpoint's manifest. Then a table's filter,
    // index and block.
    assert!(cold <= 7, "{all:?}");
    assert_page(&bases, &at, 90, 1).await;
    let (warm, all) = spent(store.metrics(), &mut before);
    println!("a read from an open checkpoint: {all:?}");
    assert!(warm <= 1, "{all:?}");

    let tasks = tokio::runtime::Handle::current().metrics().num_alive_tasks();
    assert_eq!(tasks, 0, "a reader has no task");
    bases.close_idle(Duration::ZERO);
    assert_eq!(bases.open_readers(), 0);
    assert_eq!(spent(store.metrics(), &mut before).0, 0);
}

/// Bases that prefetch up to 1 MiB each and cache no block, so any other read costs a request.
fn prefetcher(store: &Store) -> Bases {
    let options = Options {
        waking_bytes: 2 << 20,
        block_cache_bytes: 0,
        ..options()
    };
    Bases::new(store.clone(), options)
}

#[tokio::test(start_paused = true)]
async fn a_prefetched_base_is_read_without_requests_for_a_while() {
    let store = Store::memory();
    let bases = prefetcher(&store);
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    materialize(&mut writer, 1, 1..=100).await;
    let small = materialize(&mut writer, 2, 51..=150).await;
    let large = materialize(&mut writer, 3, 151..=300).await;
    writer.close().await.expect("close");
    let cost = async |at: &Checkpoint, no: u32, version: u64| {
        let before = store.metrics().requests();
        assert_page(&bases, at, no, version).await;
        store.metrics().requests() - before
    };
    // The clock is paused, and advances once the tables have arrived.
    let awake = async |at: &Checkpoint, no: u32, version: u64| {
        let mut wakes = std::pin::pin!(bases.wake(at));
        let _ = tokio::time::timeout(Duration::from_secs(1), &mut wakes).await;
        cost(at, 1, 1).await + cost(at, no, version).await
    };
    assert_eq!(awake(&small, 140, 2).await, 0);
    assert!(cost(&small, 30, 1).await > 0, "they are let go");
    assert!(awake(&small, 120, 2).await > 0, "not again so soon");
    tokio::time::advance(Duration::from_secs(600)).await;
    assert!(awake(&large, 290, 3).await > 0, "more than half of the room");
    assert_eq!(awake(&small, 110, 2).await, 0, "the room was given back");
}

#[tokio::test(start_paused = true)]
async fn a_table_that_was_garbled_during_prefetch_is_read_again() {
    let garbled = Arc::new(orion_testkit::garbled::Garbled::new(Arc::new(InMemory::new())));
    let store = Store::wrap(garbled.clone());
    let bases = prefetcher(&store);
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let at = materialize(&mut writer, 1, 1..=100).await;
    let mut tables = store.list(&"db".into()).await.expect("listed");
    tables.retain(|path| path.extension() == Some("sst"));
    *garbled.next.lock() = tables;
    let mut wakes = std::pin::pin!(bases.wake(&at));
    let _ = tokio::time::timeout(Duration::from_secs(1), &mut wakes).await;
    assert!(garbled.next.lock().is_empty());
    for no in 1..=100 {
        assert_page(&bases, &at, no, 1).await;
    }
}

#[tokio::test(start_paused = true)]
async fn prefetch_ends_in_time_when_the_store_hangs() {
    let objects = Arc::new(ThrottledStore::new(InMemory::new(), ThrottleConfig::default()));
    let bases = Bases::new(Store::wrap(objects.clone()), options());
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let at = materialize(&mut writer, 1, 1..=3).await;
    writer.close().await.expect("close");
    objects.config_mut(|hangs| hangs.wait_list_per_call = Duration::from_secs(3600));
    let began = tokio::time::Instant::now();
    futures::future::join_all((0..10).map(|_| bases.wake(&at))).await;
    assert!(
        began.elapsed() < 2 * options().read_timeout,
        "{:?}",
        began.elapsed()
    );
}

#[tokio::test]
async fn a_writer_that_is_closed_writes_nothing() {
    let (store, database) = (Store::memory(), DatabaseId::random());
    let bases = Bases::new(store.clone(), options());
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    materialize(&mut writer, 1, 1..=3).await;
    bases.purge(database).await.expect("purged");
    writer.close().await.expect("close");
    assert_eq!(store.list(&"db".into()).await.expect("listed"), []);
}

#[tokio::test(start_paused = true)]
async fn a_writer_that_was_given_up_stops_uploading() {
    let store = Store::wrap(Arc::new(orion_testkit::garbled::Garbled {
        refuses: Some("sst".to_owned()),
        ..orion_testkit::garbled::Garbled::new(Arc::new(InMemory::new()))
    }));
    let bases = Bases::new(store.clone(), options());
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    writer.put_record(b"key", 0, b"reply").await.expect("in memory");
    writer
        .checkpoint(Version(1))
        .await
        .expect_err("no table is stored");
    drop(writer);
    let uploads = || store.metrics().count(Operation::Put, Area::Compacted).requests;
    let before = uploads();
    tokio::time::sleep(Duration::from_secs(3 * 3600)).await;
    assert_eq!(uploads(), before);
    assert_eq!(tokio::runtime::Handle::current().metrics().num_alive_tasks(), 0);
}

#[tokio::test]
async fn a_dropped_writer_leaves_no_task() {
    let bases = Bases::new(Store::memory(), options());
    let database = DatabaseId::random();
    let mut fenced = bases.writer(database, EPOCH).await.expect("open");
    let writer = bases.writer(database, EPOCH).await.expect("open");
    fenced.checkpoint(Version(1)).await.expect_err("fenced");
    drop(fenced);
    drop(writer);
    let runtime = tokio::runtime::Handle::current();
    let gone = async {
        while runtime.metrics().num_alive_tasks() > 0 {
            tokio::task::yield_now().await;
        }
    };
    let waited = tokio::time::timeout(Duration::from_secs(10), gone).await;
    assert!(
        waited.is_ok(),
        "{} tasks are left",
        runtime.metrics().num_alive_tasks()
    );
}

#[tokio::test]
async fn at_most_open_max_checkpoints_are_open() {
    let options = Options {
        open_max: 4,
        ..options()
    };
    let bases = Bases::new(Store::memory(), options);
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let mut all = Vec::new();
    for version in 1..=10 {
        all.push(materialize(&mut writer, version, 1..=1).await);
    }
    for _ in 0..2 {
        for at in &all {
            assert_page(&bases, at, 1, at.version.0).await;
            assert!(bases.open_readers() <= 4);
        }
    }
}

#[tokio::test]
#[ignore = "long"]
async fn a_materialization_of_many_tables_ends() {
    let options = Options {
        table_bytes: 1 << 20,
        unflushed_bytes_max: 4 << 20,
        ..options()
    };
    let bases = Bases::new(Store::memory(), options);
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    // 100 MiB: more tables than SlateDB lets stand before it waits for ever.
    let at = materialize(&mut writer, 1, 1..=25_600).await;
    println!("{} tables", writer.tables());
    for number in [1, 12_345, 25_600] {
        assert_page(&bases, &at, number, 1).await;
    }
    writer.compact().await.expect("compact");
    let after = materialize(&mut writer, 2, 7..=7).await;
    assert_page(&bases, &after, 25_600, 1).await;
    assert_page(&bases, &after, 7, 2).await;
}

#[tokio::test(start_paused = true)]
async fn a_flush_outlasts_its_time_while_tables_get_through() {
    use object_store::ObjectStoreExt;
    let options = crate::base::Options::default();
    let slow = ThrottleConfig {
        wait_put_per_call: options.write_timeout * 2 / 3,
        ..ThrottleConfig::default()
    };
    let store = Store::wrap(Arc::new(ThrottledStore::new(InMemory::new(), slow)));
    let (bases, base) = (Bases::new(store.clone(), options), (DatabaseId::random(), EPOCH));
    let folder = Bases::path(base.0, EPOCH);
    for (object, uploads, ends) in [
        ("compacted/a.sst", 6, true),
        ("compacted/a.sst", 60, false),
        ("other", 6, false),
    ] {
        let flush = async {
            for _ in 0..uploads {
                let path = format!("{folder}/{object}").into();
                store.objects().put(&path, "x".into()).await.expect("put");
            }
            Ok(())
        };
        let flushed = crate::base::bases::bounded_upload(&bases, base, "a flush", flush).await;
        assert_eq!(flushed.is_ok(), ends, "{uploads} of {object}");
    }
}

#[tokio::test(start_paused = true)]
async fn runs_of_unlike_sizes_do_not_pile_up() {
    use crate::base::compaction::RUNS_MAX;
    let bases = Bases::new(Store::memory(), options());
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let (mut versions, mut most) = (1.., 0);
    for pages in [20, 1, 1].repeat(RUNS_MAX / 3 + 2) {
        for version in versions.by_ref().take(4) {
            materialize(&mut writer, version, 1..=pages).await;
        }
        writer.compact().await.expect("merged");
        most = most.max(writer.runs());
    }
    assert_eq!(most, RUNS_MAX);
}

#[tokio::test]
async fn expired_records_cost_no_more_after_many_days() {
    let store = Store::memory();
    let mut options = options();
    (options.block_cache_bytes, options.table_bytes) = (0, 16 << 20);
    let bases = Bases::new(store.clone(), options);
    let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
    let read = || store.metrics().received();
    for day in 1..=4 {
        for key in std::iter::repeat_with(|| [rand::random::<[u8; 32]>(); 8].concat()).take(1200) {
            writer.put_record(&key, day, b"reply").await.expect("put");
        }
        writer.checkpoint(Version(day)).await.expect("stored");
        writer.delete_expired_records(day, day).await.expect("deleted");
        writer.checkpoint(Version(day)).await.expect("stored");
        assert_eq!(writer.expired(day).await, 0);
        let before = read();
        writer
            .delete_expired_records(day + 1, day + 1)
            .await
            .expect("there is none");
        // A day's keys are 300 KB. Of each table its index and a block may be read.
        let bytes = read() - before;
        assert!(bytes <= writer.tables() as u64 * 40_000, "{bytes} on day {day}");
    }
}

#[tokio::test]
async fn pages_of_zeros_are_stored_at_an_eighth_of_their_size() {
    let (store, database) = (Store::memory(), DatabaseId::random());
    let bases = Bases::new(store.clone(), options());
    let zeros = Image::from(vec![0; 4096]);
    let is_an_eighth = |before: u64, pages: u64| {
        let stored = store.metrics().count(Operation::Put, Area::Compacted).bytes - before;
        assert!((pages * 4096 / 8..pages * 4096 / 6).contains(&stored), "{stored}");
        stored
    };
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    for version in 1..=2 {
        let pages = (1..=500).map(|number| (no(number), Version(version), zeros.clone()));
        writer.put_pages(pages).await.expect("put pages");
        writer
            .put_header(&header(database, version, 500))
            .await
            .expect("put header");
        writer.checkpoint(Version(version)).await.expect("checkpoint");
    }
    let written = is_an_eighth(0, 1000);
    crate::base::compaction::compact(&bases, (database, EPOCH), Tables::All)
        .await
        .expect("merged");
    is_an_eighth(written, 500);
    let merged = materialize(&mut writer, 3, 501..=501).await;
    let page = bases.page(&merged, no(250)).await.expect("read");
    assert!(page.expect("stored").image == zeros);
    writer.close().await.expect("close");
}
