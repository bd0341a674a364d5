//! The table in which an approximate index packs its [short codes](super::bits), from format level 7 on.
//!
//! A block has the codes of consecutive slots of one list, and fills about a page. A search thus steps through
//! one SQL row for some dozens of vectors. The keys of a list's blocks are in the range of its slots.

use super::bits::Coder;
use super::codes::Space;
use super::lists::{list_of, slots};
use crate::sql::shadow_index::{ShadowIndex, damaged, run};
use rusqlite::{Connection, OptionalExtension, Result, Statement};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;

pub(super) const BLOCKS: &str = "blocks";

/// Stored keys depend on this size.
const BLOCK_BYTES: usize = 4000;

/// LIMIT: the changed blocks that a statement keeps in memory.
pub(super) const CHANGED_MAX: usize = 64;

/// The blocks of one index while a statement changes them.
pub(super) struct Blocks<'c> {
    coder: Coder,
    changed: BTreeMap<i64, Vec<u8>>,
    read: Statement<'c>,
    write: Statement<'c>,
    delete: Statement<'c>,
}

impl<'c> Blocks<'c> {
    pub(super) fn create_table(sqlite: &Connection, index: &ShadowIndex) -> Result<()> {
        let table = index.table(BLOCKS);
        sqlite.execute_batch(&format!(
            "CREATE TABLE {table} (block INTEGER PRIMARY KEY, codes BLOB NOT NULL)"
        ))
    }

    /// `None` for an index that was built at format level 6.
    pub(super) fn open(
        sqlite: &'c Connection,
        index: &ShadowIndex,
        space: Space,
    ) -> Result<Option<Blocks<'c>>> {
        if !index.has_table(sqlite, BLOCKS)? {
            return Ok(None);
        }
        let table = index.table(BLOCKS);
        Ok(Some(Blocks {
            coder: Coder::new(space),
            changed: BTreeMap::new(),
            read: sqlite.prepare(&format!("SELECT codes FROM {table} WHERE block = ?"))?,
            write: sqlite.prepare(&format!("REPLACE INTO {table} VALUES (?, ?)"))?,
            delete: sqlite.prepare(&format!("DELETE FROM {table} WHERE block = ?"))?,
        }))
    }

    /// The block of a slot, for a change.
    fn block(&mut self, slot: i64) -> Result<(&Coder, &mut Vec<u8>)> {
        if self.changed.len() == CHANGED_MAX {
            self.flush()?;
        }
        let first = *slots(list_of(slot)).start();
        let key = first + (slot - first) / (BLOCK_BYTES / self.coder.code_bytes()) as i64;
        let block = match self.changed.entry(key) {
            Entry::Occupied(known) => known.into_mut(),
            Entry::Vacant(unknown) => {
                let stored = self.read.query_row([key], |row| row.get(0)).optional()?;
                unknown.insert(stored.unwrap_or_default())
            }
        };
        Ok((&self.coder, block))
    }

    pub(super) fn add(&mut self, slot: i64, rowid: i64, point: &[f32], centre: &[f32]) -> Result<()> {
        let (coder, block) = self.block(slot)?;
        coder.encode(rowid, point, centre, block);
        Ok(())
    }

    pub(super) fn remove(&mut self, slot: i64, rowid: i64) -> Result<()> {
        let (coder, block) = self.block(slot)?;
        let length = coder.code_bytes();
        let place = block
            .chunks_exact(length)
            .position(|code| Coder::rowid(code) == rowid);
        let start = place.ok_or_else(damaged)? * length;
        block.drain(start..start + length);
        Ok(())
    }

    /// Writes the changed blocks.
    pub(super) fn flush(&mut self) -> Result<()> {
        for (key, codes) in std::mem::take(&mut self.changed) {
            match codes.is_empty() {
                true => run(&mut self.delete, [key])?,
                false => run(&mut self.write, (key, codes))?,
            }
        }
        Ok(())
    }
}
