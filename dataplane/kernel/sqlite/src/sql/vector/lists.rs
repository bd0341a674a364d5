//! The inverted lists of an approximate index, and how they change with the table.
//!
//! Each vector has an entry in the list with the nearest centre. The entries of a list have consecutive keys, so a
//! search reads whole pages of them. There is no training. A list that outgrows its size splits in two, and takes
//! over those entries of its neighbours that are now nearer to it. A list that shrinks too far is dissolved. The
//! size follows the square root of the number of vectors, and so does the number of lists.

use super::blocks::{BLOCKS, Blocks, CHANGED_MAX};
use super::codes::{Code, Space, floats, squared_distance, vector_of};
use super::distance::Metric;
use crate::sql::error::refusal;
use crate::sql::shadow_index::{ShadowIndex, Store, damaged, run};
use crate::vfs::Caller;
use orion_core::entry::VECTOR_BLOCK_FORMAT;
use orion_extension::Host;
use rusqlite::types::ValueRef;
use rusqlite::{Connection, OptionalExtension, Result, Statement, ffi};
use std::ops::RangeInclusive;

/// The key of an entry is the number of its list, followed by so many bits of a counter.
const SLOT_BITS: u32 = 40;

/// The lists whose entries a split looks at, besides its own.
const NEIGHBOURS: usize = 8;

/// The entries from which a split computes its centres, and those that are moved at a time.
const SAMPLE: i64 = 512;

const ROUNDS: usize = 8;

pub(super) const LISTS: &str = "lists";
pub(super) const ENTRIES: &str = "entries";

#[derive(Clone)]
struct List {
    number: i64,
    size: i64,
    /// The counter for its next entry.
    next: i64,
    /// It does not split below this size. Otherwise a list of equal vectors would try it at each insert.
    patience: i64,
    centre: Vec<f32>,
    is_changed: bool,
    has_shrunk: bool,
}

pub(super) fn slots(list: i64) -> RangeInclusive<i64> {
    list << SLOT_BITS..=(list << SLOT_BITS) + ((1 << SLOT_BITS) - 1)
}

pub(super) fn list_of(slot: i64) -> i64 {
    slot >> SLOT_BITS
}

/// The lists of one index while a statement changes them.
pub(in crate::sql) struct Lists<'c> {
    sqlite: &'c Connection,
    host: Caller<'c>,
    space: Space,
    table: String,
    lists: Vec<List>,
    blocks: Option<Blocks<'c>>,
    /// The vectors that the index has, or will have once it is built.
    count: i64,
    expected: i64,
    find: Statement<'c>,
    scan: Statement<'c>,
    insert: Statement<'c>,
    delete: Statement<'c>,
}

impl<'c> Lists<'c> {
    /// The suffixes of its tables.
    pub(in crate::sql) const TABLES: [&'static str; 3] = [LISTS, ENTRIES, BLOCKS];

    pub(in crate::sql) fn create_tables(
        sqlite: &Connection,
        index: &ShadowIndex,
        space: Space,
        format_level: u32,
    ) -> Result<()> {
        if format_level >= VECTOR_BLOCK_FORMAT {
            Blocks::create_table(sqlite, index)?;
        } else if space.metric == Metric::Dot {
            return Err(refusal(format!(
                "'metric=dot' needs format level {VECTOR_BLOCK_FORMAT}; upgrade all members of the group and finalize the upgrade"
            )));
        }
        sqlite.execute_batch(&format!(
            "CREATE TABLE {} (list INTEGER PRIMARY KEY, size INTEGER NOT NULL, next INTEGER NOT NULL, \
                patience INTEGER NOT NULL, centre BLOB NOT NULL);
             CREATE TABLE {} (slot INTEGER PRIMARY KEY, id INTEGER NOT NULL UNIQUE, code BLOB NOT NULL)",
            index.table(LISTS),
            index.table(ENTRIES)
        ))
    }

    /// `expected` is the number of rows of an index that is being built.
    pub(in crate::sql) fn open(
        sqlite: &'c Connection,
        index: &ShadowIndex,
        space: Space,
        expected: i64,
    ) -> Result<Lists<'c>> {
        let (table, entries) = (index.table(LISTS), index.table(ENTRIES));
        let mut stored =
            sqlite.prepare(&format!("SELECT list, size, next, patience, centre FROM {table}"))?;
        let mut lists = Lists {
            sqlite,
            host: Caller::on(sqlite),
            space,
            table,
            lists: Vec::new(),
            blocks: Blocks::open(sqlite, index, space)?,
            count: 0,
            expected,
            find: sqlite.prepare(&format!("SELECT slot FROM {entries} WHERE id = ?"))?,
            scan: sqlite.prepare(&format!(
                "SELECT slot, id, code FROM {entries} WHERE slot BETWEEN ? AND ? LIMIT {SAMPLE}"
            ))?,
            insert: sqlite.prepare(&format!("INSERT INTO {entries} VALUES (?, ?, ?)"))?,
            delete: sqlite.prepare(&format!("DELETE FROM {entries} WHERE slot = ?"))?,
        };
        // The entries that a split has in memory, and the changed blocks.
        lists.hold(2 * SAMPLE as usize + CHANGED_MAX * 1024 / lists.dimensions().max(16))?;
        let mut rows = stored.raw_query();
        while let Some(row) = rows.next()? {
            let centre = Vec::from_iter(floats(row.get_ref(4)?.as_blob()?));
            if centre.len() != lists.dimensions() {
                return Err(damaged());
            }
            lists.hold(1)?;
            lists.lists.push(List {
                number: row.get(0)?,
                size: row.get(1)?,
                next: row.get(2)?,
                patience: row.get(3)?,
                centre,
                is_changed: false,
                has_shrunk: false,
            });
        }
        lists.count = lists.lists.iter().map(|list| list.size).sum();
        Ok(lists)
    }

    fn dimensions(&self) -> usize {
        self.space.column_type.dimensions
    }

    fn hold(&self, points: usize) -> Result<()> {
        let is_held = self
            .host
            .allows_memory(points * (size_of::<List>() + 4 * self.dimensions()));
        is_held
            .then_some(())
            .ok_or_else(|| crate::sql::statement::failure(ffi::SQLITE_NOMEM))
    }

    /// Counts the work of so many distances.
    fn work(&self, distances: usize) -> Result<()> {
        let goes_on = self.host.allows_work(distances * (1 + self.dimensions() / 16));
        goes_on
            .then_some(())
            .ok_or_else(|| crate::sql::statement::failure(ffi::SQLITE_INTERRUPT))
    }

    /// The size above which a list splits.
    fn capacity(&self) -> i64 {
        (2 * self.count.max(self.expected).max(0).isqrt()).max(256)
    }

    /// Adds an empty list, and returns its position.
    fn add_list(&mut self, centre: Vec<f32>) -> Result<usize> {
        self.hold(1)?;
        // The lists are in the order of their numbers.
        let position = (self.lists.iter().zip(1..))
            .take_while(|(list, number)| list.number == *number)
            .count();
        let list = List {
            number: position as i64 + 1,
            size: 0,
            next: 0,
            patience: 0,
            centre,
            is_changed: true,
            has_shrunk: false,
        };
        self.lists.insert(position, list);
        Ok(position)
    }

    fn position(&self, number: i64) -> Result<usize> {
        self.lists
            .binary_search_by_key(&number, |list| list.number)
            .map_err(|_| damaged())
    }

    /// The position, among `choices`, of the list with the nearest centre.
    fn nearest(&self, point: &[f32], choices: &[usize]) -> Result<usize> {
        self.work(choices.len())?;
        let distances = choices
            .iter()
            .map(|it| (squared_distance(point, &self.lists[*it].centre), *it));
        Ok(distances
            .min_by(|a, b| a.0.total_cmp(&b.0))
            .ok_or_else(damaged)?
            .1)
    }

    fn add_entry(&mut self, position: usize, id: i64, point: &[f32], error: f32) -> Result<()> {
        let list = &mut self.lists[position];
        let slot = slots(list.number).start() + list.next;
        (list.size, list.next, list.is_changed) = (list.size + 1, list.next + 1, true);
        if let Some(blocks) = &mut self.blocks {
            blocks.add(slot, id, point, &list.centre)?;
        }
        run(
            &mut self.insert,
            (slot, id, Code::encode(point, error, &list.centre)),
        )
    }

    fn remove_entry(&mut self, slot: i64, id: i64) -> Result<&mut List> {
        run(&mut self.delete, [slot])?;
        if let Some(blocks) = &mut self.blocks {
            blocks.remove(slot, id)?;
        }
        let position = self.position(list_of(slot))?;
        let list = &mut self.lists[position];
        (list.size, list.is_changed) = (list.size - 1, true);
        Ok(list)
    }

    /// Some entries of a list, from a slot on.
    fn entries(&mut self, position: usize, from: i64) -> Result<Vec<Entry>> {
        let list = &self.lists[position];
        let entries = self.scan.query_map([from, *slots(list.number).end()], |row| {
            let code = Code::read(row.get_ref(2)?.as_blob()?, list.centre.len()).ok_or_else(damaged)?;
            Ok(Entry {
                slot: row.get(0)?,
                id: row.get(1)?,
                point: code.decode(&list.centre),
                error: code.error,
            })
        });
        entries?.collect()
    }

    /// Moves each entry of a list to the nearest of `choices`, which may include the list itself.
    fn move_entries(&mut self, position: usize, choices: &[usize]) -> Result<()> {
        let mut next = Some(*slots(self.lists[position].number).start());
        while let Some(from) = next {
            let entries = self.entries(position, from)?;
            next = entries.last().map(|last| last.slot + 1);
            for entry in entries {
                let nearest = self.nearest(&entry.point, choices)?;
                if nearest != position {
                    self.remove_entry(entry.slot, entry.id)?;
                    self.add_entry(nearest, entry.id, &entry.point, entry.error)?;
                }
            }
        }
        Ok(())
    }

    /// Gives the entries of a list to the others, and removes it.
    fn dissolve(&mut self, position: usize) -> Result<()> {
        let others = Vec::from_iter((0..self.lists.len()).filter(|it| *it != position));
        self.move_entries(position, &others)?;
        let number = self.lists.remove(position).number;
        run(
            &mut self
                .sqlite
                .prepare(&format!("DELETE FROM {} WHERE list = ?", self.table))?,
            [number],
        )
    }

    fn split(&mut self, position: usize) -> Result<()> {
        let old = self.lists[position].clone();
        // The newest entries show where the data is heading.
        let newest = slots(old.number).start() + (old.next - SAMPLE).max(0);
        let mut sample = self.entries(position, newest)?;
        if sample.len() < SAMPLE as usize / 2 {
            sample = self.entries(position, *slots(old.number).start())?;
        }
        self.work(2 * ROUNDS * sample.len())?;
        let mut halves = Vec::new();
        for centre in two_means(&sample).ok_or_else(damaged)? {
            let position = self.add_list(centre)?;
            halves.push(self.lists[position].number);
        }
        self.dissolve(self.position(old.number)?)?;
        let halves = [self.position(halves[0])?, self.position(halves[1])?];
        let mut neighbours = Vec::from_iter((0..self.lists.len()).filter(|it| !halves.contains(it)));
        neighbours.sort_by_cached_key(|it| squared_distance(&old.centre, &self.lists[*it].centre).to_bits());
        for neighbour in neighbours.into_iter().take(NEIGHBOURS) {
            self.move_entries(neighbour, &[neighbour, halves[0], halves[1]])?;
        }
        for half in halves {
            self.lists[half].patience = self.lists[half].size * 3 / 2;
        }
        Ok(())
    }
}

impl Store for Lists<'_> {
    fn insert(&mut self, id: i64, value: ValueRef<'_>) -> Result<()> {
        let Some(point) = vector_of(value).and_then(|vector| self.space.point(&vector)) else {
            return Ok(());
        };
        if self.lists.is_empty() {
            self.add_list(point.clone())?;
        }
        let position = self.nearest(&point, &Vec::from_iter(0..self.lists.len()))?;
        self.add_entry(position, id, &point, 0.0)?;
        self.count += 1;
        let list = &self.lists[position];
        match list.size > self.capacity().max(list.patience) {
            true => self.split(position),
            false => Ok(()),
        }
    }

    fn remove(&mut self, id: i64) -> Result<()> {
        if let Some(slot) = self.find.query_row([id], |row| row.get(0)).optional()? {
            self.remove_entry(slot, id)?.has_shrunk = true;
            self.count -= 1;
        }
        Ok(())
    }

    fn finish(&mut self) -> Result<()> {
        let least = self.capacity() / 16;
        for position in (0..self.lists.len()).rev() {
            let List { size, has_shrunk, .. } = self.lists[position];
            if size == 0 || (has_shrunk && size < least && self.lists.len() > 1) {
                self.dissolve(position)?;
            }
        }
        // Slots are not used again, so a list whose rows come and go gets blocks that are nearly empty.
        let is_thin = |list: &&List| list.has_shrunk && list.next > 4 * list.size + 256;
        if let Some(thin) = self.lists.iter().find(is_thin).cloned() {
            let copy = self.add_list(thin.centre)?;
            self.move_entries(self.position(thin.number)?, &[copy])?;
            self.dissolve(self.position(thin.number)?)?;
        }
        self.blocks.as_mut().map_or(Ok(()), Blocks::flush)?;
        let mut store = self
            .sqlite
            .prepare(&format!("REPLACE INTO {} VALUES (?, ?, ?, ?, ?)", self.table))?;
        self.lists
            .iter()
            .filter(|list| list.is_changed)
            .try_for_each(|list| {
                let centre = Vec::from_iter(list.centre.iter().flat_map(|it| it.to_le_bytes()));
                run(
                    &mut store,
                    (list.number, list.size, list.next, list.patience, centre),
                )
            })
    }
}

/// An entry with its decoded vector.
struct Entry {
    slot: i64,
    id: i64,
    point: Vec<f32>,
    error: f32,
}

/// Two centres for the entries, by Lloyd's algorithm. It starts from two halves of equal size, so that an outlier
/// does not get a list of its own.
fn two_means(entries: &[Entry]) -> Option<[Vec<f32>; 2]> {
    let mut centres = [
        entries.first()?.point.clone(),
        entries[entries.len() / 2].point.clone(),
    ];
    for round in 0..ROUNDS {
        let side =
            |it: &Entry| squared_distance(&it.point, &centres[0]) - squared_distance(&it.point, &centres[1]);
        let mut sorted = Vec::from_iter(entries.iter().map(|entry| (side(entry), &entry.point)));
        sorted.sort_by(|a, b| a.0.total_cmp(&b.0));
        let cut = if round < 2 {
            sorted.len() / 2
        } else {
            sorted.partition_point(|(side, _)| *side < 0.0)
        };
        for (centre, members) in centres.iter_mut().zip([&sorted[..cut], &sorted[cut..]]) {
            if !members.is_empty() {
                let mut sums = vec![0.0; centre.len()];
                for (_, point) in members {
                    sums.iter_mut()
                        .zip(*point)
                        .for_each(|(sum, it)| *sum += f64::from(*it));
                }
                *centre = sums
                    .iter()
                    .map(|sum| (sum / members.len() as f64) as f32)
                    .collect();
            }
        }
    }
    Some(centres)
}
