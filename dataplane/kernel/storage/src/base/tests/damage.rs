//! Tests that a damaged object yields a typed error or the right page, never a wrong page.

use super::*;
use crate::base::Kind;
use object_store::path::Path;
use std::path::PathBuf;

/// Every this many bytes one is flipped, one at a time. Prime to all block and page sizes.
const STEP: usize = 997;

fn files(directory: &std::path::Path, found: &mut Vec<PathBuf>) {
    for entry in std::fs::read_dir(directory).expect("list") {
        let path = entry.expect("entry").path();
        if path.is_dir() {
            files(&path, found);
        } else {
            found.push(path);
        }
    }
}

/// Asserts that each page is either correct or an error. Returns the number of errors.
async fn assert_right_or_refused(store: &Store, at: &Checkpoint, pages: u32, what: &str) -> u32 {
    let bases = Bases::new(store.clone(), options());
    let mut refused = 0;
    for number in 1..=pages {
        match bases.page(at, no(number)).await {
            Ok(Some(page)) => assert!(
                page.image == image(number, 2 - u64::from(number > 6)),
                "{what}: wrong page {number}"
            ),
            Ok(None) => panic!("{what}: page {number} is missing without an error"),
            Err(error) => {
                let kind = error.kind();
                assert!(
                    matches!(kind, Kind::Corrupt | Kind::NotFound | Kind::Unavailable),
                    "{what}: {error:?}"
                );
                refused += 1;
            }
        }
    }
    refused
}

#[tokio::test]
async fn a_verified_checkpoint_fails_if_the_store_damages_a_table() {
    // The larger table is uploaded in parts.
    for (damages_tables, pages) in [(false, 3), (false, 3000), (true, 3)] {
        let objects = orion_testkit::garbled::Garbled {
            damages_tables,
            ..orion_testkit::garbled::Garbled::new(std::sync::Arc::new(object_store::memory::InMemory::new()))
        };
        let store = Store::wrap(std::sync::Arc::new(objects));
        let bases = Bases::new(store.clone(), options());
        let mut writer = bases.writer(DatabaseId::random(), EPOCH).await.expect("open");
        let images = (1..=pages).map(|number| (no(number), Version(1), image(number, 1)));
        writer.put_pages(images).await.expect("put");
        match writer.verified_checkpoint(Version(1)).await {
            Ok(_) => assert!(!damages_tables),
            Err(error) => assert!(
                damages_tables && matches!(error, crate::base::Error::NotStored(_)),
                "{error}"
            ),
        }
        let reads = store
            .metrics()
            .count(crate::store::Operation::Get, crate::store::Area::Compacted);
        assert!(reads.bytes > u64::from(pages) * 4096, "{reads:?}");
    }
}

#[tokio::test]
async fn a_flipped_byte_in_any_object_is_never_served() {
    let (store, directory) = directory();
    let bases = Bases::new(store.clone(), options());
    let database = DatabaseId::random();
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    materialize(&mut writer, 1, 1..=12).await;
    let at = materialize(&mut writer, 2, 1..=6).await;
    writer.close().await.expect("close");
    let mut objects = Vec::new();
    files(directory.path(), &mut objects);
    assert!(objects.len() >= 4, "{objects:?}");
    let mut found = 0;
    for object in &objects {
        let intact = std::fs::read(object).expect("read");
        let step = if intact.len() > 4096 { STEP } else { 7 };
        for place in (0..intact.len()).step_by(step) {
            let mut damaged = intact.clone();
            damaged[place] ^= 1 << (place % 8);
            std::fs::write(object, &damaged).expect("write");
            let what = format!("byte {place} of {}", object.display());
            found += assert_right_or_refused(&store, &at, 12, &what).await;
        }
        std::fs::write(object, &intact).expect("write");
    }
    println!("{found} reads refused");
    assert!(found > 50, "only {found} reads noticed anything");
    assert_eq!(assert_right_or_refused(&store, &at, 12, "intact").await, 0);
}

#[tokio::test]
async fn a_missing_table_is_damage_and_not_an_empty_page() {
    let store = Store::memory();
    let bases = Bases::new(store.clone(), options());
    let database = DatabaseId::random();
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    let at = materialize(&mut writer, 1, 1..=3).await;
    writer.close().await.expect("close");
    let compacted = Path::from(format!("db/{database}/{:020}/compacted", EPOCH.0));
    let tables = store.list(&compacted).await.expect("list");
    store.delete_all(tables).await.expect("delete");
    let error = Bases::new(store, options())
        .page(&at, no(1))
        .await
        .expect_err("missing");
    assert_eq!(error.kind(), Kind::Corrupt, "{error:?}");
}

/// This happens when a bucket is emptied or a file system is mounted over the store. The writer's memory does
/// not hold the whole base.
#[tokio::test]
async fn a_base_that_is_wiped_under_its_writer_is_not_built_upon() {
    for area in ["", "/manifest"] {
        let store = Store::memory();
        let bases = Bases::new(store.clone(), options());
        let database = DatabaseId::random();
        let mut writer = bases.writer(database, EPOCH).await.expect("open");
        materialize(&mut writer, 1, 1..=12).await;
        let lost = Path::from(format!("db/{database}/{:020}{area}", EPOCH.0));
        let objects = store.list(&lost).await.expect("list");
        assert!(!objects.is_empty(), "{area:?}");
        store.delete_all(objects).await.expect("delete");
        let pages = [(no(3), Version(2), image(3, 2))];
        writer.put_pages(pages).await.expect("it goes to memory");
        let header = header(database, 2, 12);
        writer.put_header(&header).await.expect("it goes to memory");
        let made = writer.checkpoint(Version(2)).await;
        let error = made.expect_err("what was stored before is gone");
        assert_eq!(error.kind(), Kind::Corrupt, "{area:?}: {error:?}");
    }
}

#[tokio::test]
async fn a_merge_of_a_damaged_table_gives_up() {
    let (store, directory) = directory();
    let bases = Bases::new(store, options());
    let database = DatabaseId::random();
    let mut writer = bases.writer(database, EPOCH).await.expect("open");
    materialize(&mut writer, 1, 1..=12).await;
    let mut objects = Vec::new();
    files(directory.path(), &mut objects);
    let is_table = |path: &&PathBuf| path.extension().is_some_and(|extension| extension == "sst");
    let table = objects.iter().find(is_table).expect("a table");
    let mut bytes = std::fs::read(table).expect("read");
    bytes[5000] ^= 1;
    std::fs::write(table, bytes).expect("write");
    for version in 2..6 {
        materialize(&mut writer, version, 1..=12).await;
    }
    let merged = bases.merge(database, EPOCH, Tables::Due).await;
    assert_eq!(merged.expect_err("it cannot be read").kind(), Kind::Corrupt);
}

#[tokio::test(flavor = "multi_thread")]
async fn two_concurrent_creators_of_a_base_find_no_damage() {
    let (store, _directory) = super::directory();
    let bases = Bases::new(store, options());
    for _ in 0..10 {
        let database = DatabaseId::random();
        let (one, two) = tokio::join!(bases.writer(database, EPOCH), bases.writer(database, EPOCH));
        for error in [one.err(), two.err()].into_iter().flatten() {
            assert_eq!(error.kind(), Kind::Fenced, "{error}");
        }
    }
}
