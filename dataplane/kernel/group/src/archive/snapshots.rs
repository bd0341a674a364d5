//! The format of snapshots in the archive. A leader's local snapshot (catalog and overlays) is split into
//! parts, which a head object describes.
//!
//! ```text
//! archive/<group>/<incarnation>/snapshots/<index>-<time>-<operation>/<part>   8 MiB each, numbered from 0
//! archive/<group>/<incarnation>/snapshots/<index>-<time>-<operation>/head     written last
//! head  "ORIONSNH" · format u32 · XXH3-64 of the rest, seeded with format - 1 · protobuf `Head`
//! ```
//! Integers are little-endian. The name includes the time in Unix milliseconds, so that retention needs only
//! a listing. Each upload has a new operation id, so two leaders that upload the same index never mix their
//! parts.
//!
//! Archiving the whole state machine, and not a list of checkpoints, means that the catalog needs no second
//! format and that recovery runs the members' own code. The next snapshot also closes any gap in the chain.
//! The price is that the overlays are uploaded.
//!
//! CRASH: a snapshot without a head does not exist. Its parts are deleted when later snapshots expire.

use super::Error;
use super::object::ArchiveId;
use bytes::{BufMut, Bytes, BytesMut};
use object_store::path::Path;
use orion_core::durable;
use orion_storage::owner::Recovered;
use orion_storage::store::Store;
use prost::Message;
use std::fs::File;
use std::io::Write;
use std::num::NonZeroU64;
use std::ops::Range;
use std::os::unix::fs::FileExt;
use std::sync::Arc;
use uuid::Uuid;
use xxhash_rust::xxh3::{Xxh3, xxh3_64_with_seed};

const MAGIC: &[u8; 8] = b"ORIONSNH";
const FORMAT: u32 = 1;
const PREFIX: usize = 8 + 4 + 8;
const PART_BYTES: usize = 8 << 20;
const HEAD: &str = "head";

/// A completely uploaded snapshot.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Stored {
    /// The index of the last entry in the snapshot.
    pub index: u64,
    /// The snapshot has every write acknowledged before this time. Unix milliseconds on the writer's clock.
    pub(crate) taken_at_ms: u64,
    /// The prefix of the snapshot's objects.
    pub folder: Path,
}

/// The content of a head object.
#[derive(Clone, PartialEq, prost::Message)]
pub(crate) struct Head {
    /// The index of the last entry in the snapshot.
    #[prost(uint64, tag = "1")]
    pub(crate) index: u64,
    /// The snapshot has every write acknowledged before this time. Unix milliseconds on the writer's clock.
    #[prost(uint64, tag = "2")]
    pub(crate) taken_at_ms: u64,
    /// The number of parts.
    #[prost(uint64, tag = "3")]
    pub(crate) parts: u64,
    /// The total size of the parts.
    #[prost(uint64, tag = "4")]
    pub(crate) bytes: u64,
    /// The XXH3-64 of the concatenated parts.
    #[prost(fixed64, tag = "5")]
    pub(crate) sum: u64,
    /// The snapshot's own prefix, so that a copy under another name is rejected.
    #[prost(string, tag = "6")]
    pub(crate) folder: String,
}

/// The prefix of all snapshots of an incarnation.
pub(crate) fn root(archive_id: &ArchiveId) -> Path {
    archive_id.path().join("snapshots")
}

/// Uploads the local snapshot `file`, whose last entry is `index`, to the archive.
pub(crate) async fn upload(
    store: &Store,
    archive_id: &ArchiveId,
    file: File,
    index: u64,
    taken_at_ms: u64,
) -> Result<Stored, Error> {
    let operation = Uuid::new_v4().simple();
    let folder = root(archive_id).join(format!("{index:020}-{taken_at_ms:020}-{operation}"));
    let len = file
        .metadata()
        .map_err(Error::io("read the local snapshot"))?
        .len();
    let file = Arc::new(file);
    let (mut parts, mut bytes, mut sum) = (0, 0, Xxh3::new());
    while bytes < len {
        let range = bytes..len.min(bytes + PART_BYTES as u64);
        let read = next_part(Arc::clone(&file), range, sum).await;
        let (part, further) = read.map_err(Error::io("read the local snapshot"))?;
        sum = further;
        bytes += part.len() as u64;
        let path = path_of(&folder, parts);
        if let Err(error) = store.put_if_absent(&path, part).await {
            // The next attempt uses another prefix. If this delete fails, retention removes the parts later.
            let _ = store
                .delete_all((0..=parts).map(|part| path_of(&folder, part)).collect())
                .await;
            return Err(error.into());
        }
        parts += 1;
    }
    fail::fail_point!("archive::before_snapshot_head");
    let head = Head {
        index,
        taken_at_ms,
        parts,
        bytes,
        sum: sum.digest(),
        folder: folder.to_string(),
    };
    let path = folder.clone().join(HEAD);
    store.put_if_absent(&path, encode(&head)).await?;
    Ok(Stored {
        index,
        taken_at_ms,
        folder,
    })
}

fn path_of(folder: &Path, part: u64) -> Path {
    folder.clone().join(format!("{part:020}"))
}

/// Reads `range` of the file. Returns the bytes, and `sum` updated with them.
async fn next_part(file: Arc<File>, range: Range<u64>, mut sum: Xxh3) -> std::io::Result<(Bytes, Xxh3)> {
    let read = durable::run_blocking(move || {
        let len = range.end - range.start;
        let mut part = vec![0; len as usize];
        file.read_exact_at(&mut part, range.start)?;
        durable::uncache(&file, range.start, NonZeroU64::new(len));
        sum.update(&part);
        Ok((part.into(), sum))
    });
    read.await?
}

/// Returns the snapshots that have a head, oldest first. Costs one listing.
pub(crate) async fn list(store: &Store, archive_id: &ArchiveId) -> Result<Vec<Stored>, Error> {
    let mut found: Vec<Stored> = store
        .list(&root(archive_id))
        .await?
        .into_iter()
        .filter_map(|path| head_of(&path))
        .collect();
    found.sort_by_key(|stored| stored.index);
    Ok(found)
}

/// Returns the snapshot whose head is at `path`, or `None` for any other path.
fn head_of(path: &Path) -> Option<Stored> {
    let (folder, file) = path.as_ref().rsplit_once('/')?;
    (file == HEAD).then(|| Stored::at(Path::from(folder)))?
}

impl Stored {
    /// The seed that a recovered incarnation started from.
    pub(super) fn seed_of(recovered: &Recovered) -> Result<Stored, Error> {
        let folder = Path::from(recovered.seed.as_str());
        let stored = Stored::at(folder.clone()).filter(|stored| stored.index == recovered.index);
        stored.ok_or_else(|| Error::damaged(&folder, "not a valid snapshot folder"))
    }

    /// Whether `other` is the same snapshot or a copy of it.
    pub(super) fn is_same(&self, other: &Stored) -> bool {
        (self.index, self.taken_at_ms) == (other.index, other.taken_at_ms)
    }

    /// Parses the name of a snapshot's folder.
    fn at(folder: Path) -> Option<Stored> {
        let mut numbers = folder.filename()?.split('-');
        let index = numbers.next()?.parse().ok()?;
        let taken_at_ms = numbers.next()?.parse().ok()?;
        Some(Stored {
            index,
            taken_at_ms,
            folder,
        })
    }
}

/// Reads and verifies the head of a snapshot.
pub(crate) async fn head(store: &Store, stored: &Stored) -> Result<Head, Error> {
    let path = stored.folder.clone().join(HEAD);
    let found = store.get(&path).await?;
    let found = found.ok_or_else(|| Error::damaged(&path, "the object is missing"))?;
    let head = decode(&path, &found)?;
    match head.index == stored.index && head.folder == stored.folder.as_ref() {
        true => Ok(head),
        false => Err(Error::damaged(&path, "the head belongs to a different snapshot")),
    }
}

/// Downloads a snapshot to `file` and returns its head.
///
/// INVARIANT: the call fails unless the downloaded bytes match the checksum in the head.
pub(crate) async fn download(store: &Store, stored: &Stored, file: &std::path::Path) -> Result<Head, Error> {
    let head = head(store, stored).await?;
    let mut out = File::create(file).map_err(Error::io("create a file for a snapshot"))?;
    let (mut bytes, mut sum) = (0, Xxh3::new());
    for part in 0..head.parts {
        let path = path_of(&stored.folder, part);
        let found = store.get(&path).await?;
        let found = found.ok_or_else(|| Error::damaged(&path, "the object is missing"))?;
        bytes += found.len() as u64;
        sum.update(&found);
        out.write_all(&found).map_err(Error::io("write a snapshot"))?;
    }
    if bytes != head.bytes || sum.digest() != head.sum {
        return Err(Error::damaged(
            &stored.folder,
            "the snapshot's parts do not match the checksum in its head",
        ));
    }
    Ok(head)
}

/// Returns the paths of all objects of the snapshots before `index`, including incomplete uploads.
pub async fn older(store: &Store, archive_id: &ArchiveId, index: u64) -> Result<Vec<Path>, Error> {
    let all = store.list(&root(archive_id)).await?.into_iter();
    let is_older = |path: &Path| {
        let folder = path.as_ref().rsplit('/').nth(1);
        let of = folder.and_then(|name| name.split_once('-')?.0.parse::<u64>().ok());
        of.is_some_and(|of| of < index)
    };
    Ok(all.filter(is_older).collect())
}

/// The checksum covers the format number, so that a flipped bit there is not mistaken for a newer format.
fn sum(format: u32, content: &[u8]) -> [u8; 8] {
    xxh3_64_with_seed(content, format.wrapping_sub(1).into()).to_le_bytes()
}

fn encode(head: &Head) -> Bytes {
    let content = head.encode_to_vec();
    let mut out = BytesMut::with_capacity(PREFIX + content.len());
    out.put_slice(MAGIC);
    out.put_u32_le(FORMAT);
    out.put_slice(&sum(FORMAT, &content));
    out.put_slice(&content);
    out.freeze()
}

fn decode(path: &Path, found: &Bytes) -> Result<Head, Error> {
    if found.len() < PREFIX || &found[..8] != MAGIC {
        return Err(Error::damaged(path, "not a snapshot head"));
    }
    let format = u32::from_le_bytes([found[8], found[9], found[10], found[11]]);
    let content = found.slice(PREFIX..);
    if found[12..PREFIX] != sum(format, &content) {
        return Err(Error::damaged(path, "checksum mismatch"));
    }
    if format != FORMAT {
        return Err(Error::Format {
            path: path.clone(),
            format,
        });
    }
    Head::decode(content).map_err(|_| Error::damaged(path, "the snapshot head cannot be decoded"))
}

#[cfg(test)]
mod tests {
    use super::super::object::tests::archive_id;
    use super::*;
    use orion_testkit::garbled::Garbled;

    #[tokio::test]
    async fn a_snapshot_round_trips_and_damage_is_found() {
        let (store, dir) = (Store::memory(), tempfile::tempdir().expect("a folder"));
        let (from, to) = (dir.path().join("from"), dir.path().join("to"));
        let content: Vec<u8> = (0..PART_BYTES + 12345).map(|at| (at / 7) as u8).collect();
        std::fs::write(&from, &content).expect("written");
        let stored = upload(&store, &archive_id(), File::open(&from).expect("there"), 77, 5)
            .await
            .expect("uploaded");
        assert_eq!(
            list(&store, &archive_id()).await.expect("listed"),
            vec![stored.clone()]
        );
        let head = download(&store, &stored, &to).await.expect("downloaded");
        assert_eq!((head.index, head.taken_at_ms, head.parts), (77, 5, 2));
        assert!(std::fs::read(&to).expect("there") == content);
        let part = path_of(&stored.folder, 1);
        store.delete_all(vec![part.clone()]).await.expect("deleted");
        assert!(download(&store, &stored, &to).await.is_err(), "a part is gone");
        store.put_if_absent(&part, "x".into()).await.expect("put");
        assert!(download(&store, &stored, &to).await.is_err(), "a part is another");
    }

    #[tokio::test]
    async fn an_upload_that_fails_leaves_no_part() {
        let store = Store::wrap(Arc::new(Garbled {
            refuses: Some(format!("{:020}", 1)),
            ..Garbled::new(Store::memory().objects())
        }));
        let file = tempfile::tempfile().expect("a file");
        file.set_len(PART_BYTES as u64 + 1).expect("two parts");
        upload(&store, &archive_id(), file, 77, 5)
            .await
            .expect_err("refused");
        assert_eq!(store.list(&root(&archive_id())).await.expect("listed"), []);
    }

    #[test]
    fn any_flipped_bit_in_a_head_is_found() {
        let head = Head {
            index: 9,
            folder: "a/b".into(),
            ..Head::default()
        };
        let path = Path::from("a/b/head");
        let whole = encode(&head);
        assert_eq!(decode(&path, &whole).expect("intact"), head);
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.to_vec();
            damaged[bit / 8] ^= 1 << (bit % 8);
            let found = decode(&path, &damaged.into());
            assert!(
                matches!(found, Err(Error::Damaged { .. })),
                "bit {bit}: {found:?}"
            );
        }
        let content = &whole[PREFIX..];
        assert_eq!(sum(1, content), xxhash_rust::xxh3::xxh3_64(content).to_le_bytes());
        let later = [MAGIC, &2u32.to_le_bytes()[..], &sum(2, content), content].concat();
        let found = decode(&path, &later.into());
        assert!(matches!(found, Err(Error::Format { format: 2, .. })), "{found:?}");
    }
}
