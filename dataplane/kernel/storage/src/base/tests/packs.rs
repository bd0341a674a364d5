//! Images in packs.

use super::{assert_page, header, image, no, options};
use crate::base::{Bases, Checkpoint, DatabaseImage, Kind, NewPack};
use crate::store::Store;
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::Record;

fn record(key: &'static str, expires_at_ms: u64) -> Record {
    Record {
        key: Bytes::from_static(key.as_bytes()),
        value: Bytes::from_static(b"reply"),
        expires_at_ms,
    }
}

/// Stores two databases of three pages in one pack, and returns the second.
async fn packed(bases: &Bases) -> Checkpoint {
    let mut pack = NewPack::default();
    let mut last = None;
    for database in [DatabaseId::random(), DatabaseId::random()] {
        let whole = DatabaseImage {
            header: header(database, 4, 3),
            pages: Vec::from_iter((1..=3).map(|number| (Version(4), image(number, 4)))),
            records: vec![record("a", 20), record("b", 10), record("c", 0)],
        };
        let encoded = bases.encode_image(whole).await.expect("encoded");
        last = Some(pack.add(database, Version(4), &encoded));
    }
    bases.put_pack(pack).await.expect("stored");
    last.expect("an image")
}

#[tokio::test]
async fn an_image_reads_like_a_checkpoint() {
    let bases = Bases::new(Store::memory(), options());
    let at = packed(&bases).await;
    assert_page(&bases, &at, 3, 4).await;
    assert_eq!(bases.page(&at, no(4)).await.expect("read"), None);
    assert_eq!(bases.pages(&at, no(2)..=no(9)).await.expect("read").len(), 2);
    assert_eq!(
        bases.record(&at, b"c").await.expect("read").as_deref(),
        Some(&b"reply"[..])
    );
    assert_eq!(
        bases.records(&at, (0, b""), 9).await.expect("read"),
        [record("b", 10), record("a", 20)]
    );
    assert_eq!(
        bases.record_keys(&at, 10, 9).await.expect("read"),
        [(Bytes::from("a"), 20)]
    );
}

#[tokio::test]
async fn any_flipped_byte_of_an_image_is_damage() {
    let bases = Bases::new(Store::memory(), options());
    let at = packed(&bases).await;
    let path = Bases::pack_path(at.epoch);
    let sound = bases.store().get(&path).await.expect("read").expect("it exists");
    for position in (sound.len() - at.packed_bytes() as usize..sound.len()).step_by(13) {
        let mut flipped = sound.to_vec();
        flipped[position] ^= 1;
        assert!(NewPack::default().copy(&at, &flipped).is_err());
        bases.store().put(&path, flipped.into()).await.expect("stored");
        assert_eq!(
            bases.header(&at).await.expect_err("damaged").kind(),
            Kind::Corrupt
        );
    }
}

#[tokio::test]
async fn a_repeated_clone_of_an_image_changes_no_page() {
    let bases = Bases::new(Store::memory(), options());
    let at = packed(&bases).await;
    let base = Epoch(2);
    for version in [5, 6] {
        bases.clone_at(&at, base).await.expect("cloned");
        let mut writer = bases.writer(at.database, base).await.expect("opened");
        let page = (
            no(version as u32 - 4),
            Version(version),
            image(version as u32 - 4, version),
        );
        writer.put_pages([page]).await.expect("written");
        let stored = writer.checkpoint(Version(version)).await.expect("stored");
        assert_page(&bases, &stored, 1, 5).await;
        assert_page(&bases, &stored, 3, 4).await;
        assert!(bases.record(&stored, b"c").await.expect("read").is_some());
    }
}
