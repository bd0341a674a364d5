//! The search in an approximate index.
//!
//! It reads the lists in the order of their centres' distances. Their codes give each vector a least score, and
//! the rows that can be among the nearest are then measured exactly. By default it stops once the last lists have
//! added nothing to the result, so a point that is far from all clusters gets more lists than one within a cluster.

use super::VectorIndex;
use super::bits::Coder;
use super::blocks::BLOCKS;
use super::codes::{Code, ROUNDING, Space, difference, floats, squared_distance, vector_of};
use super::distance::Metric;
use super::format::Vector;
use super::lists::{ENTRIES, LISTS, slots};
use crate::sql::shadow_index::{ShadowIndex, damaged};
use crate::sql::statement::failure;
use crate::vfs::{Caller, Held};
use orion_extension::Host;
use rusqlite::{Connection, Result, Statement, ffi};
use std::collections::BinaryHeap;

/// A search among so many vectors is exact.
pub(super) const EXACT_MAX: usize = 2000;

/// A search reads at least so many entries for each row that it returns.
const ENTRIES_FOR_ROW: usize = 20;

/// By default it reads at least so many entries, and so many times the lists up to the last useful one.
const ENTRIES_MIN: usize = 8000;
const PATIENCE: usize = 3;

/// What is searched for.
pub(super) struct Search<'a> {
    pub(super) vector: &'a Vector<'a>,
    pub(super) count: usize,
    /// How many lists to read, unless the search decides that.
    pub(super) probes: Option<usize>,
    /// The only rowids that count, in ascending order.
    pub(super) among: Option<&'a [i64]>,
}

/// An integer that sorts as the float does.
fn rank(distance: f32) -> i32 {
    let bits = distance.to_bits().cast_signed();
    bits ^ ((bits >> 31) & i32::MAX)
}

impl Search<'_> {
    /// The rowids and distances of the nearest rows. `None` if the table must be read instead: the index is
    /// exact, or has too few vectors, and the rows without a distance then belong to the result.
    pub(super) fn run(&self, sqlite: &Connection, index: &VectorIndex) -> Result<Option<Vec<(i64, f32)>>> {
        let Some((space, shadow)) = index.space().zip(ShadowIndex::of_vectors(sqlite, index)?) else {
            return Ok(None);
        };
        let Some(point) = space.point(self.vector).filter(|_| self.count > 0) else {
            return Ok(None);
        };
        let (lists, total) = lists_by_distance(sqlite, &shadow, space, &point)?;
        let is_exact = total <= EXACT_MAX || self.probes.is_some_and(|probes| probes >= lists.len());
        // The long codes bound Euclidean distances only.
        if is_exact && space.metric == Metric::Dot {
            return Ok(None);
        }
        let coder = (!is_exact && shadow.has_table(sqlite, BLOCKS)?).then(|| Coder::new(space));
        let mut reader = Reader::new(sqlite, &shadow, coder)?;
        let mut values = sqlite.prepare(&shadow.value_query())?;
        let host = Caller::on(sqlite);
        let mut held = Held::default();
        if !held.add(16 * self.count.min(total)) {
            return Err(failure(ffi::SQLITE_NOMEM));
        }
        let mut nearest = BinaryHeap::new();
        // No row with a higher score is among the nearest.
        let mut reach = f32::INFINITY;
        let mut seen = 0;
        let mut useful = 0;
        for (probed, list) in lists.into_iter().enumerate() {
            let is_enough = match self.probes {
                Some(probes) => probed >= probes,
                None => seen >= ENTRIES_MIN && probed >= PATIENCE * useful,
            };
            if is_enough && !is_exact && seen >= self.count.saturating_mul(ENTRIES_FOR_ROW) {
                break;
            }
            let mut candidates = reader.scores(list, &point)?;
            if !host.allows_work(candidates.len()) {
                return Err(failure(ffi::SQLITE_INTERRUPT));
            }
            if let Some(among) = self.among {
                candidates.retain(|(_, id)| among.binary_search(id).is_ok());
            }
            seen += candidates.len();
            // A score that has overflowed says nothing.
            candidates.retain(|(least, _)| *least <= reach || least.is_nan());
            candidates.sort_unstable_by_key(|(least, _)| rank(*least));
            for (least, id) in candidates {
                if least > reach {
                    continue;
                }
                let Some(distance) = self.distance(&mut values, id, space.metric)? else {
                    continue;
                };
                let row = (rank(distance), id, distance.to_bits());
                nearest.push(row);
                if nearest.len() <= self.count || nearest.pop() != Some(row) {
                    useful = probed + 1;
                }
                if let Some((.., bits)) = nearest.peek().filter(|_| nearest.len() == self.count) {
                    reach = space.score(f32::from_bits(*bits), &point);
                }
            }
        }
        let rows = nearest.into_sorted_vec().into_iter();
        let rows = Vec::from_iter(rows.map(|(_, id, bits)| (id, f32::from_bits(bits))));
        Ok((rows.len() == self.count).then_some(rows))
    }

    /// The running statement may have changed the row, and updates the index when it ends.
    fn distance(&self, values: &mut Statement<'_>, id: i64, metric: Metric) -> Result<Option<f32>> {
        let mut rows = values.query([id])?;
        let value = rows.next()?.map(|row| row.get_ref(0)).transpose()?;
        let distance = value
            .and_then(vector_of)
            .and_then(|stored| metric.distance(&stored, self.vector).ok());
        Ok(distance.filter(|distance| !distance.is_nan()))
    }
}

/// The numbers of the lists from the nearest on, and how many entries they have.
fn lists_by_distance(
    sqlite: &Connection,
    shadow: &ShadowIndex,
    space: Space,
    point: &[f32],
) -> Result<(Vec<i64>, usize)> {
    let mut statement = sqlite.prepare(&format!("SELECT list, size, centre FROM {}", shadow.table(LISTS)))?;
    let mut rows = statement.raw_query();
    let mut lists = Vec::new();
    let mut centre = Vec::new();
    let mut total = 0;
    while let Some(row) = rows.next()? {
        centre.clear();
        centre.extend(floats(row.get_ref(2)?.as_blob()?));
        lists.push((
            rank(squared_distance(point, &centre) - space.bonus(&centre)),
            row.get(0)?,
        ));
        total += row.get::<_, u32>(1)? as usize;
    }
    lists.sort_unstable();
    Ok((lists.into_iter().map(|(_, list)| list).collect(), total))
}

/// Reads the codes of lists: the short ones if it has a coder, and otherwise the long ones.
struct Reader<'c> {
    coder: Option<Coder>,
    centre: Statement<'c>,
    codes: Statement<'c>,
}

impl<'c> Reader<'c> {
    fn new(sqlite: &'c Connection, shadow: &ShadowIndex, coder: Option<Coder>) -> Result<Reader<'c>> {
        let codes = match coder {
            Some(_) => format!(
                "SELECT codes FROM {} WHERE block BETWEEN ? AND ?",
                shadow.table(BLOCKS)
            ),
            None => format!(
                "SELECT code, id FROM {} WHERE slot BETWEEN ? AND ?",
                shadow.table(ENTRIES)
            ),
        };
        Ok(Reader {
            coder,
            centre: sqlite.prepare(&format!(
                "SELECT centre FROM {} WHERE list = ?",
                shadow.table(LISTS)
            ))?,
            codes: sqlite.prepare(&codes)?,
        })
    }

    /// The least score and the rowid of each entry.
    fn scores(&mut self, list: i64, point: &[f32]) -> Result<Vec<(f32, i64)>> {
        let centre = (self.centre).query_row([list], |row| {
            Ok(Vec::from_iter(floats(row.get_ref(0)?.as_blob()?)))
        })?;
        let offset = difference(point, &centre);
        let probe = self.coder.as_ref().map(|coder| coder.probe(offset.clone()));
        let mut rows = self.codes.query(slots(list).into_inner())?;
        let mut scores = Vec::new();
        while let Some(row) = rows.next()? {
            let blob = row.get_ref(0)?.as_blob()?;
            if let Some(probe) = &probe {
                probe.scan(blob, &mut scores);
                continue;
            }
            let code = Code::read(blob, offset.len()).ok_or_else(damaged)?;
            let least = code.distance(&offset) * (1.0 - ROUNDING) - code.error;
            scores.push((least.max(0.0).powi(2), row.get(1)?));
        }
        Ok(scores)
    }
}
