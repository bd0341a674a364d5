//! Tests of the page store: restarts, other histories, damage, eviction and limits.

use super::writer::disk_usage;
use super::*;
use orion_api::{DatabaseId, Epoch, Version};
use rand::RngExt;
use std::fs;
use std::ops::RangeInclusive;
use std::os::unix::fs::FileExt;
use std::path::Path;

const MIB: u64 = 1 << 20;

fn options(directory: &Path, bytes_max: u64) -> Options {
    Options {
        reserve_bytes: MIB,
        ..Options::new(directory.join("pages"), bytes_max)
    }
}

fn open(directory: &Path, bytes_max: u64) -> Writer {
    Writer::open(options(directory, bytes_max)).expect("the store opens")
}

fn checkpoint(version: u64) -> Checkpoint {
    Checkpoint {
        database: DatabaseId::from_bytes([1; 16]),
        epoch: Epoch(1),
        version: Version(version),
        id: uuid::Uuid::new_v4(),
    }
}

fn number(no: u32) -> PageNo {
    PageNo::new(no).expect("pages count from 1")
}

/// The image that `version` wrote to a page.
fn image(no: u32, version: u8) -> Image {
    [&no.to_be_bytes()[..], &[version; 4092]].concat().into()
}

fn put(writer: &mut Writer, at: &Checkpoint, pages: RangeInclusive<u32>) {
    for no in pages {
        writer.store().put(at, number(no), image(no, at.version.0 as u8));
        writer.write_next();
    }
    writer.flush();
}

/// The pages that the store serves for a checkpoint, each with the version that wrote it.
fn served(writer: &Writer, at: &Checkpoint) -> Vec<(u32, u8)> {
    let read = |no| {
        let found = writer.store().get(at, number(no))?;
        assert!(found == image(no, found[4]), "page {no} is wrong");
        Some((no, found[4]))
    };
    (1..=4000).filter_map(read).collect()
}

fn files(directory: &Path) -> Vec<PathBuf> {
    let paths = fs::read_dir(directory)
        .expect("listed")
        .map(|it| it.expect("an entry").path());
    let mut all =
        Vec::from_iter(paths.flat_map(|path| if path.is_dir() { files(&path) } else { vec![path] }));
    all.sort();
    all
}

#[test]
fn pages_follow_their_checkpoints_across_a_restart() {
    let dir = tempfile::tempdir().expect("a folder");
    let (first, second) = (checkpoint(1), checkpoint(2));
    let mut writer = open(dir.path(), 64 * MIB);
    put(&mut writer, &first, 1..=5);
    for _ in 0..3 {
        // Each start replays the log, and so repeats these calls.
        writer.store().advance(&first, &second, 4, vec![2, 3]);
        put(&mut writer, &second, 2..=2);
        put(&mut writer, &first, 3..=3);
        drop(writer);
        writer = open(dir.path(), 64 * MIB);
        assert_eq!(served(&writer, &second), [(1, 1), (2, 2), (4, 1)]);
        assert_eq!(served(&writer, &first), [(1, 1), (4, 1)]);
        assert_eq!(writer.store().state.lock().queue.next_location().segment, 2);
    }
    writer.store().release(&second);
    assert_eq!(writer.store().state.lock().index.live_bytes(), 0);
    assert_eq!(writer.store().counts().errors, 0);
}

#[test]
fn a_store_of_another_history_serves_no_wrong_page() {
    let dir = tempfile::tempdir().expect("a folder");
    let (common, lost, other) = (checkpoint(1), checkpoint(2), checkpoint(2));
    let mut writer = open(dir.path(), 64 * MIB);
    put(&mut writer, &common, 1..=3);
    writer.store().advance(&common, &lost, 3, vec![1]);
    put(&mut writer, &lost, 1..=1);
    drop(writer);
    let mut writer = open(dir.path(), 64 * MIB);
    writer.store().advance(&common, &other, 3, vec![2]);
    assert_eq!(served(&writer, &other), []);
    put(&mut writer, &other, 2..=2);
    assert_eq!(served(&writer, &other), [(2, 2)]);
    // The store has missed the step to version 3.
    let later = checkpoint(4);
    writer.store().advance(&checkpoint(3), &later, 3, Vec::new());
    assert_eq!(served(&writer, &later), []);
}

#[test]
fn damage_to_any_file_serves_no_wrong_page() {
    let (mut random, rounds) = orion_testkit::seed::seeded(orion_testkit::tier::pick(60, 600));
    let (first, second) = (checkpoint(1), checkpoint(2));
    let mut errors = 0;
    for round in 0..rounds as usize {
        let dir = tempfile::tempdir().expect("a folder");
        let mut writer = open(dir.path(), 64 * MIB);
        put(&mut writer, &first, 1..=4);
        writer.store().advance(&first, &second, 4, vec![1, 2]);
        put(&mut writer, &second, 1..=1);
        let intact = served(&writer, &second);
        drop(writer);
        let all = files(dir.path());
        let path = &all[round / 3 % all.len()];
        let file = fs::File::options()
            .read(true)
            .write(true)
            .open(path)
            .expect("opened");
        let at = random.random_range(0..file.metadata().expect("its size").len().max(1));
        let mut byte = [0];
        file.read_at(&mut byte, at).expect("read");
        let damaged = match round % 3 {
            0 => file.write_all_at(&[byte[0] ^ 1], at),
            1 => file.set_len(at),
            _ => fs::remove_file(path),
        };
        damaged.expect("the file is damaged");
        let mut writer = open(dir.path(), 64 * MIB);
        let found = served(&writer, &second);
        assert!(
            found.iter().all(|page| intact.contains(page)),
            "{path:?}: {found:?}"
        );
        errors += writer.store().counts().errors;
        put(&mut writer, &second, 1..=2);
        assert_eq!(served(&writer, &second)[..2], [(1, 2), (2, 2)], "{path:?}");
    }
    assert!(errors > 0);
}

/// Damages one file of each of Fjall's two keyspaces in turn, and expects the generation to be dropped.
fn assert_dropped(file: impl Fn(&Path) -> PathBuf, damage: impl Fn(&mut [u8])) {
    for keyspace in ["0", "1"] {
        let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
        put(&mut open(dir.path(), 64 * MIB), &at, 1..=3);
        let path = file(&dir.path().join("pages/0/keyspaces").join(keyspace));
        let mut bytes = fs::read(&path).expect("read");
        damage(&mut bytes);
        fs::write(&path, bytes).expect("written");
        let writer = open(dir.path(), 64 * MIB);
        assert_eq!(served(&writer, &at), [], "{path:?}");
        assert_eq!(writer.store().counts().errors, 1, "{path:?}");
    }
}

#[test]
fn damaged_counts_do_not_abort_the_process() {
    let manifest = |keyspace: &Path| {
        let version = fs::read(keyspace.join("current")).expect("read")[0];
        keyspace.join(format!("v{version}"))
    };
    let table = |keyspace: &Path| files(&keyspace.join("tables")).remove(0);
    let six_levels = |bytes: &mut [u8]| {
        // The manifest states its seven levels twice. Fjall reads the second count.
        *bytes
            .iter_mut()
            .filter(|byte| **byte == 7)
            .nth(1)
            .expect("a count") = 6;
    };
    let billions_of_sections = |bytes: &mut [u8]| {
        let list = bytes
            .windows(4)
            .rposition(|it| it == b"TOC!")
            .expect("a section list");
        bytes[list + 4..][..4].fill(0xff);
    };
    assert_dropped(manifest, six_levels);
    assert_dropped(manifest, billions_of_sections);
    assert_dropped(table, billions_of_sections);
}

#[test]
fn a_table_that_a_crash_cut_short_costs_no_other_pages() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    put(&mut open(dir.path(), 64 * MIB), &at, 1..=2);
    for length in [0, 4096] {
        fs::write(dir.path().join("pages/0/keyspaces/1/tables/99"), vec![1; length]).expect("written");
        assert_eq!(served(&open(dir.path(), 64 * MIB), &at), [(1, 1), (2, 1)]);
    }
}

#[test]
fn a_store_that_ended_the_process_while_loading_is_dropped() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    put(&mut open(dir.path(), 64 * MIB), &at, 1..=3);
    fs::write(dir.path().join("pages/loading"), "").expect("written");
    assert_eq!(served(&open(dir.path(), 64 * MIB), &at), []);
    assert_eq!(files(dir.path()).len(), 0);
}

#[test]
fn pages_that_the_disk_does_not_accept_are_dropped() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let mut writer = open(dir.path(), 64 * MIB);
    put(&mut writer, &at, 1..=1);
    fs::remove_dir_all(dir.path().join("pages")).expect("deleted");
    put(&mut writer, &at, 2..=2);
    assert!(!writer.store().has(&at, number(2)));
    assert_eq!(writer.store().counts().errors, 1);
    put(&mut writer, &at, 3..=3);
    assert_eq!(served(&writer, &at).last(), Some(&(3, 1)));
}

#[test]
fn the_oldest_pages_are_evicted() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let mut writer = open(dir.path(), 8 * MIB);
    put(&mut writer, &at, 1..=4000);
    let found = served(&writer, &at);
    assert_eq!(found, Vec::from_iter((found[0].0..=4000).map(|no| (no, 1))));
    assert!((1400..2048).contains(&found.len()), "{} pages", found.len());
    let counts = writer.store().counts();
    assert_eq!((counts.bytes, counts.errors), (disk_usage(dir.path()), 0));
    assert!(counts.bytes <= 8 * MIB);
}

#[test]
fn pages_that_change_often_do_not_evict_the_others() {
    let (dir, mut at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let mut writer = open(dir.path(), 8 * MIB);
    put(&mut writer, &at, 1..=1000);
    for version in 2..=40 {
        let next = checkpoint(version);
        writer.store().advance(&at, &next, 1000, Vec::from_iter(1..=100));
        at = next;
        put(&mut writer, &at, 1..=100);
        assert!(disk_usage(dir.path()) <= 8 * MIB);
    }
    drop(writer);
    let expected = (1..=1000).map(|no| (no, if no <= 100 { 40 } else { 1 }));
    assert_eq!(served(&open(dir.path(), 8 * MIB), &at), Vec::from_iter(expected));
}

#[test]
fn the_store_gives_its_disk_space_to_the_log() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let mut writer = open(dir.path(), 1000 * MIB);
    writer.fit(5 * MIB);
    put(&mut writer, &at, 1..=1500);
    let full = disk_usage(dir.path());
    assert!((3 * MIB..=4 * MIB).contains(&full), "{full}");
    writer.fit(0);
    assert!((MIB..=full - MIB).contains(&disk_usage(dir.path())));
    (0..3).for_each(|_| writer.fit(0));
    put(&mut writer, &at, 1..=10);
    assert_eq!((disk_usage(dir.path()), served(&writer, &at)), (0, vec![]));
    writer.fit(u64::MAX);
    put(&mut writer, &at, 1..=10);
    assert_eq!(
        (served(&writer, &at).len(), writer.store().counts().errors),
        (10, 0)
    );
}

#[test]
fn pages_wait_for_the_disk_up_to_a_limit() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let options = Options {
        queue_bytes: MIB,
        ..options(dir.path(), 8 * MIB)
    };
    let writer = Writer::open(options).expect("the store opens");
    (1..=1000).for_each(|no| writer.store().put(&at, number(no), image(no, 1)));
    assert_eq!(
        (served(&writer, &at).len(), writer.store().free_queue_bytes()),
        (256, 0)
    );
}

#[test]
fn closing_writes_the_queued_pages() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let store = PageStore::start(options(dir.path(), 64 * MIB)).expect("the store starts");
    store.put(&at, number(7), image(7, 1));
    store.close(Duration::from_secs(60));
    assert_eq!(served(&open(dir.path(), 64 * MIB), &at), [(7, 1)]);
}

#[test]
fn an_event_loop_does_not_read_a_slow_disk() {
    let (dir, at) = (tempfile::tempdir().expect("a folder"), checkpoint(1));
    let mut writer = open(dir.path(), 64 * MIB);
    put(&mut writer, &at, 1..=1);
    for (read_time, expected) in [(INLINE_READ_MAX, None), (Duration::ZERO, Some(image(1, 1)))] {
        writer.store().state.lock().read_time = read_time;
        assert_eq!(writer.store().get_if_fast(&at, number(1)), expected);
    }
}
