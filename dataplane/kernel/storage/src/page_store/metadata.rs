//! Verifies a generation's metadata before Fjall reads it.
//!
//! Fjall stores checksums of its manifests and of each table's section list, but uses their counts without
//! verifying them first. A wrong count makes it allocate gigabytes, or panic and then panic again in a
//! destructor. Both abort the process, so `catch_unwind` does not help.
//!
//! These are the relevant parts of Fjall's format 3. Integers are little-endian, and checksums are XXH3.
//!
//! ```text
//! keyspaces/<id>/current       version u64 · checksum of the manifest u128 · …
//! keyspaces/<id>/v<version>    the manifest
//! keyspaces/<id>/tables/<id>   … · section list · magic · its checksum u128 · offset u64 · length u64
//! ```
//!
//! INVARIANT: Fjall never reads a damaged count. Tested by `damaged_counts_do_not_abort_the_process`.

use super::generation::Error;
use bytes::Buf;
use std::fs::{self, File};
use std::os::unix::fs::FileExt;
use std::path::Path;
use xxhash_rust::xxh3::xxh3_128;

/// How a table's trailer begins, including its version and its type of checksum.
const TRAILER_MAGIC: &[u8] = b"SFA!\x01\x00";

const TRAILER_BYTES: usize = TRAILER_MAGIC.len() + 32;

/// A table has only a few sections.
const SECTION_LIST_BYTES_MAX: u64 = 64 << 10;

/// Fails if the metadata of the generation in `directory` is damaged.
///
/// CRASH: a crash can leave missing files or a table without its trailer. Fjall handles both, so they pass.
pub(super) fn verify(directory: &Path) -> Result<(), Error> {
    let entries = |folder| fs::read_dir(folder).into_iter().flatten();
    for keyspace in entries(directory.join("keyspaces")) {
        let keyspace = keyspace?.path();
        verify_manifest(&keyspace)?;
        for table in entries(keyspace.join("tables")) {
            verify_section_list(&File::open(table?.path())?)?;
        }
    }
    Ok(())
}

fn verify_manifest(keyspace: &Path) -> Result<(), Error> {
    let Ok(current) = fs::read(keyspace.join("current")) else {
        return Ok(());
    };
    let mut fields = &current[..];
    let (Ok(version), Ok(checksum)) = (fields.try_get_u64_le(), fields.try_get_u128_le()) else {
        return Err(Error::Damaged);
    };
    verify_checksum(&fs::read(keyspace.join(format!("v{version}")))?, checksum)
}

fn verify_section_list(table: &File) -> Result<(), Error> {
    let Some(start) = table.metadata()?.len().checked_sub(TRAILER_BYTES as u64) else {
        return Ok(());
    };
    let mut trailer = [0; TRAILER_BYTES];
    table.read_exact_at(&mut trailer, start)?;
    let Some(mut fields) = trailer.strip_prefix(TRAILER_MAGIC) else {
        return Ok(());
    };
    let (checksum, offset, length) = (fields.get_u128_le(), fields.get_u64_le(), fields.get_u64_le());
    let mut list = vec![0; length.min(SECTION_LIST_BYTES_MAX) as usize];
    table.read_exact_at(&mut list, offset)?;
    verify_checksum(&list, checksum)
}

fn verify_checksum(bytes: &[u8], checksum: u128) -> Result<(), Error> {
    (xxh3_128(bytes) == checksum).then_some(()).ok_or(Error::Damaged)
}
