//! A [`Generation`] is a Fjall keyspace that holds consecutive segments.
//!
//! ```text
//! segment u32 · position u32   → the image of the page record at that position
//! segment u32 · 0xffffffff     → the segment's records
//! ```
//! Integers are big-endian, so keys only rise. Each segment is ingested as one table, which bypasses Fjall's
//! journal and memtable. Tables never overlap and are never compacted, so a page is written once.
//!
//! Each keyspace has a Fjall database of its own. Deleting a keyspace of a shared database writes metadata,
//! which fails on a full disk, and damage to that metadata would lose all generations.
//!
//! CRASH: an ingestion is atomic, so a segment exists whole or not at all.

use super::metadata;
use super::queue::Segment;
use super::record::{self, Location, Record};
use fjall::compaction::Fifo;
use fjall::config::{BlockSizePolicy, FilterPolicy, PartitioningPolicy};
use fjall::{Database, Keyspace, KeyspaceCreateOptions};
use orion_core::page::Image;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// The position under which a segment's records are stored.
const RECORDS: u32 = u32::MAX;

/// Fjall ends a block when it has reached this size, so a page of the default size has a block of its own.
const DATA_BLOCK_BYTES: u32 = 2048;

/// An open generation.
pub(super) struct Generation {
    keyspace: Keyspace,
    _database: Database,
    is_syncing: AtomicBool,
}

/// The memory and the file descriptors that one generation may use.
#[derive(Clone, Copy, Debug)]
pub(super) struct Budget {
    pub(super) cache_bytes: u64,
    pub(super) open_files: usize,
}

/// Why a generation could not be read or written.
#[derive(Debug, thiserror::Error)]
pub(super) enum Error {
    #[error(transparent)]
    Fjall(#[from] fjall::Error),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the files are damaged or have an unknown format")]
    Damaged,
}

fn key(segment: u32, position: u32) -> [u8; 8] {
    (u64::from(segment) << 32 | u64::from(position)).to_be_bytes()
}

/// Fjall panics on some kinds of damage, which must not fail a read or end the writer.
fn guarded<T>(work: impl FnOnce() -> Result<T, Error>) -> Result<T, Error> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or(Err(Error::Damaged))
}

impl Generation {
    /// Opens or creates the generation in `directory`.
    pub(super) fn open(directory: &Path, budget: Budget) -> Result<Generation, Error> {
        metadata::verify(directory)?;
        let options = || {
            KeyspaceCreateOptions::default()
                .compaction_strategy(Arc::new(Fifo::new(u64::MAX, None)))
                .data_block_size_policy(BlockSizePolicy::all(DATA_BLOCK_BYTES))
                .index_block_partitioning_policy(PartitioningPolicy::all(true))
                // The store asks only for keys that exist.
                .filter_policy(FilterPolicy::disabled())
        };
        guarded(|| {
            let database = Database::builder(directory)
                .worker_threads(1)
                .cache_size(budget.cache_bytes)
                .max_cached_files(Some(budget.open_files))
                .open()?;
            Ok(Generation {
                keyspace: database.keyspace("pages", options)?,
                _database: database,
                is_syncing: AtomicBool::new(false),
            })
        })
    }

    /// Writes and syncs a segment.
    pub(super) fn append(&self, segment: &Segment) -> Result<(), Error> {
        let written = guarded(|| {
            let mut table = self.keyspace.start_ingestion()?;
            for (position, (_, image)) in (0..).zip(&segment.records) {
                if let Some(image) = image {
                    table.write(key(segment.number, position), &image[..])?;
                }
            }
            let records = segment.records.iter().map(|(record, _)| record.clone());
            table.write(key(segment.number, RECORDS), record::encode(records))?;
            self.is_syncing.store(true, Ordering::Relaxed);
            Ok(table.finish()?)
        });
        self.is_syncing.store(false, Ordering::Relaxed);
        written
    }

    /// Whether a read may wait for a sync. Fjall blocks readers while it syncs its list of tables.
    pub(super) fn is_syncing(&self) -> bool {
        self.is_syncing.load(Ordering::Relaxed)
    }

    pub(super) fn image(&self, at: Location) -> Result<Image, Error> {
        guarded(|| {
            let value = self.keyspace.get(key(at.segment, at.position))?;
            Ok(Image::copy_from_slice(&value.ok_or(Error::Damaged)?))
        })
    }

    /// The records of a segment, or `None` if this generation does not have it.
    pub(super) fn records(&self, segment: u32) -> Result<Option<Vec<Record>>, Error> {
        guarded(|| {
            let value = self.keyspace.get(key(segment, RECORDS))?;
            value
                .map(|value| record::decode(&value).ok_or(Error::Damaged))
                .transpose()
        })
    }
}
