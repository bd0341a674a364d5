//! Random histories of one database against a model that keeps every page of every version.

use bytes::Bytes;
use object_store::memory::InMemory;
use object_store::throttle::{ThrottleConfig, ThrottledStore};
use orion_api::{DatabaseId, Epoch};
use orion_core::backend::ReadError;
use orion_core::entry::{Commit, CommitBody, PageChange, PageContent, Record};
use orion_core::page::{Delta, PageNo, checksum};
use orion_storage::base::{Bases, Checkpoint, Options, Writer};
use orion_storage::overlay::{CHAIN_MAX, Cursor, PageCache, Pages, Pull, Snapshot, sum};
use orion_storage::page_store;
use orion_storage::store::Store;
use rand::rngs::StdRng;
use rand::{RngExt, SeedableRng};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::runtime::Runtime;
use xxhash_rust::xxh3::Xxh3;

const PAGE: usize = 512;
const EPOCH: Epoch = Epoch(3);

/// Everything that one version holds.
#[derive(Clone, Debug, Default)]
struct Version {
    pages: Vec<Vec<u8>>,
    /// Each value with its expiry time, or 0 if it never expires.
    records: BTreeMap<Vec<u8>, (Vec<u8>, u64)>,
}

struct Run<'a> {
    random: StdRng,
    runtime: &'a Runtime,
    bases: Arc<Bases>,
    pages: Arc<Pages>,
    /// The writer of their page store, if they have one.
    disk: Option<page_store::Writer>,
    directory: tempfile::TempDir,
    database: DatabaseId,
    model: Version,
    current: Arc<Snapshot>,
    pinned: Vec<(Version, Arc<Snapshot>)>,
    /// Written, but not yet said by an entry: the checkpoint, its pages, and when it was made.
    stored: Option<(Checkpoint, u32, u64)>,
    now: u64,
    writer: Option<Writer>,
}

impl<'a> Run<'a> {
    fn new(runtime: &'a Runtime, seed: u64) -> Run<'a> {
        let mut random = StdRng::seed_from_u64(seed);
        let bases = Arc::new(Bases::new(Store::memory(), Options::default()));
        let database = DatabaseId::random();
        let pages = pages(&mut random, &bases, runtime);
        Run {
            random,
            runtime,
            bases,
            pages,
            disk: None,
            directory: tempfile::tempdir().expect("a folder"),
            database,
            model: Version::default(),
            current: Arc::new(Snapshot::empty(database, EPOCH)),
            pinned: Vec::new(),
            stored: None,
            now: 1000,
            writer: None,
        }
    }

    fn step(&mut self) {
        self.now += self.random.random_range(0..10);
        while self.disk.as_mut().is_some_and(page_store::Writer::write_next) {}
        match self.random.random_range(0..100) {
            0..60 => self.commit(),
            60..70 => self.store(),
            70..85 => self.materialized(),
            85..91 => self.pin(),
            91..93 => self.current = Arc::new(self.current.without_version_index()),
            93..97 => {
                let restored = crate::group::tests::round_trip(&self.current);
                self.current = Arc::new(restored);
                self.pages = pages(&mut self.random, &self.bases, self.runtime);
                // The page store is closed or loses its queue, and then may miss some materializations.
                if let Some(mut disk) = self.disk.take().filter(|_| self.random.random_bool(0.7)) {
                    disk.flush();
                }
                if self.random.random_bool(0.8) {
                    let in_memory = self.random.random_range(2_000..10_000);
                    let on_disk = self.random.random_range(1..4) << 20;
                    self.cache_on_disk(in_memory, on_disk);
                }
            }
            _ => self.give_up(),
        }
    }

    /// Continues with an empty page cache, and opens the page store again.
    fn cache_on_disk(&mut self, in_memory: u64, on_disk: u64) {
        self.disk = None;
        let mut options = page_store::Options::new(self.directory.path().to_owned(), on_disk);
        options.reserve_bytes = 0;
        let disk = page_store::Writer::open(options).expect("the page store opens");
        let cache = PageCache::over(in_memory, Some(Arc::clone(disk.store())));
        let (bases, handle) = (Arc::clone(&self.bases), self.runtime.handle().clone());
        let pages = Pages::new(cache, bases, handle, Duration::from_secs(30));
        self.pages = Arc::new(pages.with_warming(true));
        self.disk = Some(disk);
    }

    fn commit(&mut self) {
        let before = self.model.clone();
        let count = before.pages.len();
        let next = match self.random.random_range(0..10) {
            0..5 => count.max(1),
            5..8 => count + self.random.random_range(1..8),
            _ => self.random.random_range(1..=count.max(1)),
        };
        self.model.pages.resize(next, vec![0; PAGE]);
        let mut changed: BTreeMap<usize, Vec<u8>> = BTreeMap::new();
        changed.insert(0, self.image(&before, 0));
        for _ in 0..self.random.random_range(0..6) {
            let at = self.random.random_range(0..next);
            changed.insert(at, self.image(&before, at));
        }
        let changes = changed
            .into_iter()
            .map(|(at, image)| {
                let change = self.change(&before, at, &image);
                self.model.pages[at] = image;
                change
            })
            .collect();
        let body = CommitBody {
            database: Bytes::copy_from_slice(self.database.as_bytes()),
            epoch: EPOCH.0,
            base_version: self.current.version.0,
            page_count: next as u32,
            page_size: PAGE as u32,
            pages: changes,
            records: self.records(),
            ..CommitBody::default()
        };
        let (_, chain) = Commit::link(self.current.chain, &body);
        // As on the node that proposed it, or on another.
        let images = match self.random.random_bool(0.5) {
            true => self.images(&body),
            false => Vec::new(),
        };
        let applied = self
            .current
            .apply(&body, &[], chain, &images)
            .expect("it applies");
        let deeper = |cuts: &[(orion_api::Version, u32)]| cuts[0].1 < cuts[1].1;
        assert!(applied.shrinks().windows(2).all(deeper), "no more than pages");
        self.pages.keep_new(&applied, &images);
        let before = std::mem::replace(&mut self.current, Arc::new(applied));
        for no in body.pages.iter().filter_map(PageChange::number) {
            self.pages.forget(&before, no);
        }
    }

    /// What the proposer of a commit has at hand.
    fn images(&self, body: &CommitBody) -> Vec<(PageNo, Bytes)> {
        let numbers = body.pages.iter().filter_map(PageChange::number);
        let image = |no: PageNo| (no, Bytes::from(self.model.pages[no.get() as usize - 1].clone()));
        numbers.map(image).collect()
    }

    /// A new image for a page, sometimes much like the one before.
    fn image(&mut self, before: &Version, at: usize) -> Vec<u8> {
        let mut image = before.pages.get(at).cloned().unwrap_or_else(|| vec![0; PAGE]);
        if self.random.random_bool(0.3) {
            self.random.fill(&mut image[..]);
        }
        let start = self.random.random_range(0..PAGE - 16);
        self.random.fill(&mut image[start..start + 16]);
        image
    }

    fn change(&mut self, before: &Version, at: usize, image: &[u8]) -> PageChange {
        let no = PageNo::new(at as u32 + 1).expect("from 1");
        let zeros = vec![0; PAGE];
        let prior = before.pages.get(at).unwrap_or(&zeros);
        let depth = self.current.prior(no).depth();
        let delta = (depth < CHAIN_MAX && self.random.random_bool(0.8))
            .then(|| Delta::between(prior, image, PAGE / 2))
            .flatten();
        let content = match delta {
            Some(delta) => PageContent::Delta(delta.into()),
            None => PageContent::Image(Bytes::copy_from_slice(image)),
        };
        PageChange {
            number: no.get(),
            checksum: checksum(self.database, no, image).0,
            content: Some(content),
        }
    }

    fn records(&mut self) -> Vec<Record> {
        let many = self.random.random_range(0..3);
        let mut records = Vec::new();
        for _ in 0..many {
            let key = vec![b'k', self.random.random_range(0..6)];
            let value = vec![7; self.random.random_range(0..40)];
            if value.is_empty() {
                self.model.records.remove(&key);
            } else {
                self.model.records.insert(key.clone(), (value.clone(), 0));
            }
            records.push(Record {
                key: key.into(),
                value: value.into(),
                expires_at_ms: 0,
            });
        }
        let key = vec![b'i', self.random.random_range(0..12)];
        let is_live = |(_, over): &(Vec<u8>, u64)| *over > self.now;
        if !self.model.records.get(&key).is_some_and(is_live) {
            let value = self.now.to_be_bytes().to_vec();
            let over = self.now + self.random.random_range(1..300);
            self.model.records.insert(key.clone(), (value.clone(), over));
            records.push(Record {
                key: key.into(),
                value: value.into(),
                expires_at_ms: over,
            });
        }
        records
    }

    /// The materializer writes what is current; the entry that says so comes later.
    fn store(&mut self) {
        let newest = self.current.checkpoint.as_ref().map_or(0, |at| at.version.0);
        if self.stored.is_some() || self.current.version.0 <= newest {
            return;
        }
        let checkpoint = self.write();
        self.stored = Some((checkpoint, self.current.extent.page_count, self.now));
    }

    fn write(&mut self) -> Checkpoint {
        let (bases, database) = (Arc::clone(&self.bases), self.database);
        let (writer, now) = (&mut self.writer, self.now);
        self.runtime.block_on(async {
            if writer.is_none() {
                *writer = Some(bases.writer(database, EPOCH).await.expect("it opens"));
            }
            let writer = writer.as_mut().expect("just opened");
            crate::materialize::store(&self.pages, &self.current, writer, now)
                .await
                .expect("stored")
        })
    }

    fn materialized(&mut self) {
        if let Some((checkpoint, page_count, now)) = self.stored.take() {
            let next = self.current.materialized(Arc::new(checkpoint), page_count, now);
            self.pages.keep_materialized(&self.current, &next, now);
            self.pages.forget_replaced(&self.current);
            self.current = Arc::new(next);
        }
    }

    /// An attempt that ends before its entry.
    fn give_up(&mut self) {
        self.stored = None;
        self.store();
        self.stored = None;
        if let Some(writer) = self.writer.take() {
            self.runtime.block_on(writer.close()).expect("it closes");
        }
    }

    fn pin(&mut self) {
        self.pinned.push((self.model.clone(), Arc::clone(&self.current)));
        if self.pinned.len() > 8 {
            let at = self.random.random_range(0..self.pinned.len());
            self.pinned.swap_remove(at);
        }
    }

    fn check(&self) {
        for (model, snapshot) in &self.pinned {
            self.check_one(model, snapshot);
        }
        self.check_one(&self.model, &self.current);
    }

    fn check_one(&self, model: &Version, snapshot: &Arc<Snapshot>) {
        assert_eq!(snapshot.extent.page_count as usize, model.pages.len());
        for (no, expected) in (1u32..).zip(&model.pages) {
            let no = PageNo::new(no).expect("from 1");
            let at = format!("page {no} of version {}", snapshot.version);
            if let Some(image) = self.pages.in_memory(snapshot, no) {
                assert!(image == expected, "{at} in memory");
            }
            let image = self.pages.page(snapshot, no).expect("it reads");
            assert!(image == expected, "{at}");
        }
        self.check_sum(model, snapshot);
        for key in 0..6 {
            let key = [b'k', key];
            let value = self.pages.record(snapshot, &key).expect("it reads");
            let expected = model.records.get(&key[..]);
            assert_eq!(value.as_deref(), expected.map(|(value, _)| &value[..]));
        }
        self.check_expiring(model, snapshot);
        self.check_stored_keys(model, snapshot);
        let slots: u64 = snapshot.slots().map(|(_, slot)| slot.chain_bytes()).sum();
        let records = snapshot
            .records()
            .map(|(key, record)| key.len() + record.value.len());
        assert_eq!(snapshot.overlay_bytes, slots + records.sum::<usize>() as u64);
        for (no, slot) in snapshot.slots() {
            assert!(
                slot.depth <= CHAIN_MAX,
                "page {no} has {} differences",
                slot.depth
            );
            assert!(no.get() <= snapshot.extent.page_count, "a slot of page {no}");
        }
    }

    /// The sum of a version is that of its pages, wherever they are.
    fn check_sum(&self, model: &Version, snapshot: &Arc<Snapshot>) {
        let mut expected = Xxh3::new();
        let size = snapshot.extent.page_size.map_or(0, |size| size.bytes());
        expected.update(&size.to_be_bytes());
        expected.update(&(model.pages.len() as u32).to_be_bytes());
        for (no, page) in (1u32..).zip(&model.pages) {
            let no = PageNo::new(no).expect("from 1");
            expected.update(&checksum(self.database, no, page).0.to_be_bytes());
        }
        let found = self.runtime.block_on(sum(&self.pages, snapshot));
        assert_eq!(found.expect("it reads").0, expected.digest());
    }

    /// Records that are not over are there, as they were written, and are counted; of those that are over the
    /// base has none that was materialized since.
    fn check_expiring(&self, model: &Version, snapshot: &Snapshot) {
        let mut live = 0;
        for key in 0..12 {
            let key = [b'i', key];
            let value = self.pages.record(snapshot, &key).expect("it reads");
            let expected = model.records.get(&key[..]);
            if let Some((expected, _)) = expected.filter(|(_, over)| *over > self.now) {
                assert_eq!(value.as_deref(), Some(&expected[..]));
                live += 1;
            } else if let Some(value) = value {
                let known = expected.map(|(value, _)| &value[..]);
                assert_eq!(Some(&value[..]), known, "only the last one may be left");
            }
        }
        assert_eq!(snapshot.expiries.live(self.now), live);
    }

    fn check_stored_keys(&self, model: &Version, snapshot: &Snapshot) {
        let Some(at) = snapshot.checkpoint.as_deref() else {
            return;
        };
        let live = model.records.iter().filter(|(_, (_, over))| *over > self.now);
        for (key, (value, _)) in live.filter(|(key, _)| snapshot.record(key).is_none()) {
            let stored =
                self.runtime
                    .block_on(self.pages.stored_record(at, key, &snapshot.expiries, self.now));
            assert_eq!(stored.expect("it reads").as_deref(), Some(&value[..]));
        }
    }

    fn materialize_everything(&mut self) {
        self.materialized();
        self.commit();
        self.store();
        self.materialized();
        let at = self.current.checkpoint.clone().expect("materialized");
        for key in 0..12 {
            let key = [b'i', key];
            let stored = self.runtime.block_on(self.bases.record(&at, &key));
            let expected = self.model.records.get(&key[..]);
            let expected = expected.filter(|(_, over)| *over > self.now);
            let expected = expected.map(|(value, _)| Bytes::copy_from_slice(value));
            assert_eq!(
                stored.expect("it reads"),
                expected,
                "nothing that is over is left"
            );
        }
        assert_eq!(self.current.expiries.over(self.now), 0);
        self.check();
        assert_eq!(self.current.overlay_bytes, 0);
        assert_eq!(self.current.changed_since, None);
    }
}

/// A small cache, so that images come from everywhere.
fn pages(random: &mut StdRng, bases: &Arc<Bases>, runtime: &Runtime) -> Arc<Pages> {
    let cache = PageCache::new(random.random_range(2_000..40_000));
    let handle = runtime.handle().clone();
    let mut pages = Pages::new(cache, Arc::clone(bases), handle, Duration::from_secs(30));
    // As for a larger one: spans of up to eight pages.
    pages.read_ahead = orion_storage::overlay::ReadAhead::new(random.random_range(0..1024 * PAGE as u64));
    Arc::new(pages)
}

#[test]
fn every_page_of_every_pinned_version_is_as_committed() {
    let mut seeds = StdRng::seed_from_u64(orion_testkit::seed::seed());
    let runtime = Runtime::new().expect("a runtime");
    let deadline = Instant::now() + Duration::from_secs(8);
    while Instant::now() < deadline {
        let mut run = Run::new(&runtime, seeds.random());
        for step in 0..150 {
            run.step();
            if step % 10 == 0 {
                run.check();
            }
        }
        run.materialize_everything();
    }
}

#[test]
fn an_attempt_that_cannot_read_records_writes_no_page() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = with_cache(&runtime, 1);
    run.commit();
    run.store();
    run.materialized();
    run.writer = None;
    (0..20).for_each(|_| run.commit());
    let store = run.bases.store();
    runtime.block_on(async {
        let objects = store.list(&"db".into()).await.expect("listed");
        let tables = objects.into_iter().filter(|path| path.extension() == Some("sst"));
        store.delete_all(tables.collect()).await.expect("deleted");
        let bases = Bases::new(store.clone(), Options::default());
        let mut writer = bases.writer(run.database, EPOCH).await.expect("it opens");
        let looked_up = run.pages.cache.counts();
        let stored = crate::materialize::store(&run.pages, &run.current, &mut writer, run.now + 1000).await;
        stored.expect_err("its records are gone");
        assert_eq!(run.pages.cache.counts(), looked_up);
    });
}

/// With many databases, page images from older checkpoints would fill the cache within minutes.
#[test]
fn the_cache_has_two_images_of_a_page_that_is_materialized_again_and_again() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = with_cache(&runtime, 1);
    let no = PageNo::FIRST;
    for round in 1..=10 {
        for change in 1..=3 {
            rewrite(&mut run, [round, change]);
        }
        run.store();
        run.materialized();
        let images = run.pages.cache.bytes() / (PAGE as u64 + 128);
        assert!((1..=2).contains(&images), "round {round}: {images}");
        assert!(run.pages.in_memory(&run.current, no).is_some());
    }
}

#[test]
fn a_member_that_reads_nothing_stays_warm_over_materializations() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = with_cache(&runtime, 1);
    for round in 1..=5 {
        let mut image = vec![7; PAGE];
        image[0] = round;
        commit(
            &mut run,
            20,
            &Vec::from_iter((1..=20).map(|no| (no, image.clone()))),
        );
        // The leader writes them, with a cache of its own.
        let leaders = pages(&mut run.random, &run.bases, &runtime);
        let own = std::mem::replace(&mut run.pages, leaders);
        run.store();
        run.pages = own;
        run.materialized();
    }
    for no in (1..=20).filter_map(PageNo::new) {
        assert!(run.pages.in_memory(&run.current, no).is_some(), "page {no}");
    }
}

#[test]
fn a_follower_that_reads_each_change_keeps_one_image_of_it() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = with_cache(&runtime, 1);
    let mut image = vec![7; PAGE];
    commit(&mut run, 1, &[(1, image.clone())]);
    run.store();
    run.materialized();
    let mut read_next = |run: &mut Run<'_>, change| {
        let before = image.clone();
        image[0] = change;
        let next = run.current.apply(
            &differs(run.database, &before, &image),
            &[],
            run.current.chain,
            &[],
        );
        run.current = Arc::new(next.expect("it applies"));
        let read = run.pages.in_memory(&run.current, PageNo::FIRST);
        assert_eq!(read.as_deref(), Some(&image[..]));
    };
    (1..=20).for_each(|change| read_next(&mut run, change));
    assert_eq!(run.pages.cache.bytes() / (PAGE as u64 + 128), 2, "and the base's");
    // Without that one an older version could not be made again.
    let older = Arc::clone(&run.current);
    let stored = older.slot(PageNo::FIRST).and_then(|slot| slot.stored_version());
    run.pages.cache.remove(
        (run.database, EPOCH),
        PageNo::FIRST,
        stored.expect("a difference"),
    );
    read_next(&mut run, 21);
    assert!(run.pages.in_memory(&older, PageNo::FIRST).is_some());
}

/// A page changes while its previous image is materialized. The delta must not be left without its other
/// side.
#[test]
fn a_page_that_changed_while_it_was_materialized_is_in_memory_still() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = with_cache(&runtime, 2);
    let no = PageNo::FIRST;
    let mut lost = 0;
    for round in 1..=20 {
        // What follows are differences against the base.
        rewrite(&mut run, [round, 0]);
        run.store();
        run.materialized();
        for change in 1..=2 {
            rewrite(&mut run, [round, change]);
            // Only the first is in it.
            run.store();
        }
        let (checkpoint, page_count, now) = run.stored.take().expect("stored");
        let next = run.current.materialized(Arc::new(checkpoint), page_count, now);
        // As the next change does.
        run.pages.forget(&run.current, no);
        lost += usize::from(run.pages.in_memory(&next, no).is_none());
        run.pages.keep_materialized(&run.current, &next, now);
        run.pages.forget_replaced(&run.current);
        assert!(run.pages.in_memory(&next, no).is_some(), "round {round}");
        run.current = Arc::new(next);
    }
    assert!(lost > 0, "no round was the case in question");
}

#[test]
fn a_page_that_is_changed_again_and_again_takes_one_image_on_every_member() {
    let runtime = Runtime::new().expect("a runtime");
    let run = with_cache(&runtime, 4);
    let (mut leader, mut follower) = (Snapshot::clone(&run.current), Snapshot::clone(&run.current));
    let (no, mut image) = (PageNo::FIRST, vec![0; PAGE]);
    for at in 0..usize::from(CHAIN_MAX) {
        let before = image.clone();
        image[at] = 1;
        let body = differs(run.database, &before, &image);
        let at_hand = [(no, Bytes::from(image.clone()))];
        leader = leader
            .apply(&body, &[], leader.chain, &at_hand)
            .expect("it applies");
        follower = follower
            .apply(&body, &[], follower.chain, &[])
            .expect("it applies");
        assert_eq!(leader.overlay_bytes, follower.overlay_bytes, "change {at}");
        let most = if at == 0 { PAGE / 4 } else { PAGE + PAGE / 4 };
        assert!(
            leader.overlay_bytes <= most as u64,
            "change {at}: {}",
            leader.overlay_bytes
        );
        assert_eq!(usize::from(follower.prior(no).depth()), at + 1);
        assert_eq!(run.pages.page(&follower, no).expect("it reads"), image);
    }

    let wrong = differs(run.database, &[7; PAGE], &[&[8][..], &[7; PAGE - 1]].concat());
    let damaged = follower
        .apply(&wrong, &[], follower.chain, &[])
        .expect("it applies");
    let read = run.pages.page(&damaged, no);
    assert!(matches!(read, Err(ReadError::Corrupt { .. })), "{read:?}");
}

/// A commit of the first page as a difference.
fn differs(database: DatabaseId, before: &[u8], image: &[u8]) -> CommitBody {
    let delta = Delta::between(before, image, PAGE).expect("short");
    CommitBody {
        page_count: 1,
        page_size: PAGE as u32,
        pages: vec![PageChange {
            number: 1,
            checksum: checksum(database, PageNo::FIRST, image).0,
            content: Some(PageContent::Delta(delta.into())),
        }],
        ..CommitBody::default()
    }
}

#[test]
fn a_materialization_keeps_the_version_index_of_other_pages() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = with_cache(&runtime, 3);
    let all: Vec<_> = (1..=20).map(|no| (no, vec![7; PAGE])).collect();
    commit(&mut run, 20, &all);
    run.store();
    run.materialized();
    let before = Arc::clone(&run.current);
    assert_eq!((before.slots().len(), before.version_index_len()), (0, 20));

    // A version that changes no page.
    commit(&mut run, 20, &[]);
    run.store();
    run.materialized();
    assert_ne!(run.current.checkpoint, before.checkpoint);
    assert!(
        run.current.version_index.ptr_eq(&before.version_index),
        "they were copied"
    );
}

/// A run whose page cache is large enough for all that it reads.
fn with_cache(runtime: &Runtime, seed: u64) -> Run<'_> {
    let mut run = Run::new(runtime, seed);
    let (cache, timeout) = (PageCache::new(1 << 20), Duration::from_secs(30));
    let bases = Arc::clone(&run.bases);
    run.pages = Arc::new(Pages::new(cache, bases, runtime.handle().clone(), timeout));
    run
}

/// Commits the first page anew, as the node that proposed it does.
fn rewrite(run: &mut Run<'_>, begins: [u8; 2]) {
    let before = Arc::clone(&run.current);
    let mut image = vec![7; PAGE];
    image[..2].copy_from_slice(&begins);
    commit(run, 1, &[(1, image.clone())]);
    run.pages.keep_new(&run.current, &[(PageNo::FIRST, image.into())]);
    run.pages.forget(&before, PageNo::FIRST);
}

/// A version with `written`, page numbers and images.
fn commit(run: &mut Run<'_>, page_count: u32, written: &[(u32, Vec<u8>)]) {
    let before = run.model.clone();
    run.model.pages.resize(page_count as usize, vec![0; PAGE]);
    let mut changes = Vec::new();
    for (no, image) in written {
        changes.push(run.change(&before, *no as usize - 1, image));
        run.model.pages[*no as usize - 1].clone_from(image);
    }
    let body = CommitBody {
        page_count,
        page_size: PAGE as u32,
        pages: changes,
        ..CommitBody::default()
    };
    let (_, chain) = Commit::link(run.current.chain, &body);
    run.current = Arc::new(run.current.apply(&body, &[], chain, &[]).expect("it applies"));
}

/// A history that is written out: a page whose image is cached, cut off, there again without having been
/// written, materialized.
#[test]
fn a_page_that_exists_again_is_zeros_also_after_it_was_materialized() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = Run::new(&runtime, 1);
    let handle = runtime.handle().clone();
    run.pages = Arc::new(Pages::new(
        PageCache::new(1 << 20),
        Arc::clone(&run.bases),
        handle,
        Duration::from_secs(30),
    ));
    let commit = |run: &mut Run<'_>, page_count: u32, written: &[u32]| {
        let written: Vec<_> = written
            .iter()
            .map(|no| (*no, vec![*no as u8 + 1; PAGE]))
            .collect();
        commit(run, page_count, &written);
    };
    commit(&mut run, 5, &[1, 2, 3, 4, 5]);
    run.materialize_everything();
    // After a restart there are no slots: page 4 is cached as of the checkpoint.
    run.current = Arc::new(crate::group::tests::round_trip(&run.current));
    run.check();
    commit(&mut run, 2, &[1]);
    run.check();
    commit(&mut run, 5, &[1, 5]);
    run.check();
    run.materialize_everything();
    commit(&mut run, 5, &[4]);
    run.check();
    run.materialize_everything();
}

#[test]
fn base_pages_of_cold_deltas_are_read_together() {
    const PAGES: u32 = 8000;
    let (runtime, objects) = (Runtime::new().expect("a runtime"), Arc::new(InMemory::new()));
    let mut run = Run::new(&runtime, 1);
    run.bases = Arc::new(Bases::new(Store::wrap(objects.clone()), Options::default()));
    commit(
        &mut run,
        PAGES,
        &Vec::from_iter((1..=PAGES).map(|no| (no, vec![7; PAGE]))),
    );
    run.store();
    run.materialized();
    // Each in a block of its own.
    let mut changed = vec![7; PAGE];
    changed[0] = 8;
    commit(
        &mut run,
        PAGES,
        &Vec::from_iter((1..=PAGES).step_by(40).map(|no| (no, changed.clone()))),
    );
    let cold = run
        .current
        .slots()
        .filter(|(_, slot)| slot.stored_version().is_some());
    let cold = cold.count();
    assert!(cold > 100, "{cold} differences");

    let request = Duration::from_millis(50);
    let slow = ThrottleConfig {
        wait_get_per_call: request,
        ..ThrottleConfig::default()
    };
    let slow = Store::wrap(Arc::new(ThrottledStore::new(objects.as_ref().clone(), slow)));
    let bases = Arc::new(Bases::new(slow, Options::default()));
    let pages = Pages::new(
        PageCache::new(100_000),
        bases,
        runtime.handle().clone(),
        Duration::from_secs(30),
    );
    let mut paused = tokio::runtime::Builder::new_current_thread();
    let paused = paused.enable_time().start_paused(true).build();
    let took = paused.expect("a runtime").block_on(async {
        let (pages, began) = (Arc::new(pages), tokio::time::Instant::now());
        crate::materialize::check(&pages, &run.current)
            .await
            .expect("read");
        began.elapsed()
    });
    // What is read one by one takes the other runtime's time, and none of this one's.
    let in_a_row = took.div_duration_f64(request).round() as usize;
    assert!(
        (cold / 64..20).contains(&in_a_row),
        "{in_a_row} requests in a row"
    );
}

/// A stored database of so many pages, no two alike.
fn stored(runtime: &Runtime, count: u32) -> Run<'_> {
    let mut run = Run::new(runtime, 1);
    let page = |no: u32| (no, no.to_be_bytes().repeat(PAGE / 4));
    commit(&mut run, count, &Vec::from_iter((1..=count).map(page)));
    run.store();
    run.materialized();
    run
}

fn read(run: &Run<'_>, no: u32) {
    let image = run.pages.page(&run.current, PageNo::new(no).expect("from 1"));
    assert!(
        image.expect("it reads") == run.model.pages[no as usize - 1],
        "page {no}"
    );
}

fn disk_misses(run: &Run<'_>) -> u64 {
    run.pages.cache.disk().expect("a disk cache").counts().misses
}

#[test]
fn pages_on_disk_are_read_and_materialized_without_the_object_store() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = stored(&runtime, 300);
    // Too small for stretches.
    run.cache_on_disk(10_000, 2 << 20);
    for no in 1..=300 {
        read(&run, no);
        run.disk.as_mut().map(page_store::Writer::write_next);
    }
    let changed = (1..=20).map(|no| (no, [&[0xff], &run.model.pages[no as usize - 1][1..]].concat()));
    let changed = Vec::from_iter(changed);
    commit(&mut run, 300, &changed);
    run.bases.close_idle(Duration::ZERO);
    let requests = run.bases.store().metrics().requests();
    runtime
        .block_on(crate::materialize::check(&run.pages, &run.current))
        .expect("resolved");
    for no in 1..=300 {
        read(&run, no);
        run.disk.as_mut().map(page_store::Writer::write_next);
    }
    assert_eq!(run.bases.store().metrics().requests(), requests);
}

#[test]
fn a_miss_in_a_busy_database_brings_its_stretch_to_the_disk() {
    let runtime = Runtime::new().expect("a runtime");
    let mut run = stored(&runtime, 5000);
    let changed = [&[0xff], &run.model.pages[2999][1..]].concat();
    commit(&mut run, 5000, &[(3000, changed), (3001, vec![9; PAGE])]);
    let warming = |run: &Run<'_>| {
        run.pages
            .warming(&run.current, PageNo::new(4000).expect("a page"))
    };
    for (on_disk, pays) in [(32 << 20, false), (64 << 20, true)] {
        run.cache_on_disk(10_000, on_disk);
        for no in 1..=32 {
            assert!(warming(&run).is_none(), "after {no} misses");
            read(&run, no);
        }
        assert_eq!(warming(&run).is_some(), pays);
    }
    read(&run, 4000);
    let all = run.pages.warming.as_ref().expect("it may");
    runtime.block_on(orion_testkit::wait::until("the stretch is read", || {
        Arc::strong_count(all) == 1
    }));
    assert!(run.disk.as_mut().is_some_and(page_store::Writer::write_next));
    let misses = disk_misses(&run);
    (2049..=4096).for_each(|no| read(&run, no));
    assert_eq!(disk_misses(&run), misses);
    let requests = run.bases.store().metrics().requests();
    runtime.block_on(warming(&run).expect("it pays"));
    assert_eq!(
        run.bases.store().metrics().requests(),
        requests,
        "none is read twice"
    );
    read(&run, 2048);
    assert_eq!(disk_misses(&run), misses + 1);
}

/// A copy in another root: its pages and records, and the cursor that it has saved.
#[derive(Default)]
struct Copy {
    pages: BTreeMap<u32, Bytes>,
    records: BTreeMap<Bytes, Bytes>,
    cursor: Cursor,
    saved: Cursor,
}

impl Copy {
    /// Stores one small batch. Returns whether that ended an exact pass.
    fn pull(&mut self, run: &Run<'_>) -> bool {
        let pull = Pull {
            at_ms: run.now,
            bytes_max: 3 * PAGE as u64,
            records_kept_ms: 0,
        };
        let advance = self.cursor.advance(&run.pages, &run.current, pull);
        let batch = run.runtime.block_on(advance).expect("a batch");
        self.pages
            .extend(batch.pages.into_iter().map(|page| (page.number, page.image)));
        self.records
            .extend(batch.records.into_iter().map(|it| (it.key, it.value)));
        batch.is_exact
    }
}

#[test]
fn a_copy_that_follows_the_changes_equals_its_source() {
    let runtime = Runtime::new().expect("a runtime");
    for seed in 0..orion_testkit::tier::pick(12, 100) {
        let (mut run, mut copy, mut exact) = (Run::new(&runtime, seed), Copy::default(), 0);
        for _ in 0..150 {
            (0..run.random.random_range(0..4)).for_each(|_| run.step());
            match run.random.random_range(0..10) {
                // The target crashes. Its base keeps what it wrote after it saved the cursor.
                0 => copy.cursor = copy.saved.clone(),
                1..4 => copy.saved = copy.cursor.clone(),
                4..8 => drop(copy.pull(&run)),
                _ => {
                    while !copy.pull(&run) {}
                    for (at, page) in run.model.pages.iter().enumerate() {
                        assert_eq!(
                            copy.pages[&(at as u32 + 1)],
                            *page,
                            "seed {seed}, page {}",
                            at + 1
                        );
                    }
                    for (key, (value, _)) in run.model.records.iter().filter(|(_, (_, at))| *at > run.now) {
                        assert_eq!(copy.records[&key[..]], *value, "seed {seed}");
                    }
                    exact += 1;
                }
            }
        }
        assert!(exact > 10);
    }
}

#[test]
fn a_pass_sends_only_the_pages_that_changed() {
    let runtime = Runtime::new().expect("a runtime");
    let (mut run, mut copy) = (stored(&runtime, 300), Copy::default());
    while !copy.pull(&run) {}
    assert_eq!(std::mem::take(&mut copy.pages).len(), 300);
    commit(&mut run, 300, &[(7, vec![1; PAGE]), (250, vec![2; PAGE])]);
    run.store();
    run.materialized();
    // Without the page version index, the source has to scan its base.
    for snapshot in [
        Arc::clone(&run.current),
        Arc::new(run.current.without_version_index()),
    ] {
        let (cursor, mut next) = (copy.cursor.clone(), Copy::default());
        (run.current, next.cursor) = (snapshot, cursor);
        while !next.pull(&run) {}
        assert_eq!(Vec::from_iter(next.pages.into_keys()), [7, 250]);
    }
}
