//! The search in an approximate index.
//!
//! It reads the lists whose centres are nearest to the vector. Their codes bound each distance, and the rows that
//! can be among the nearest are then measured exactly. The result is thus exact for those lists, and can miss only
//! vectors of other lists.

use super::VectorIndex;
use super::codes::{Code, ROUNDING, difference, floats, squared_distance, vector_of};
use super::distance::Metric;
use super::format::Vector;
use super::lists::{ENTRIES, LISTS, slots};
use crate::sql::shadow_index::{ShadowIndex, damaged};
use crate::sql::statement::failure;
use crate::vfs::Held;
use rusqlite::{Connection, Result, ffi};
use std::collections::BinaryHeap;

/// A search reads at least so many entries for each row that it returns.
const ENTRIES_FOR_ROW: usize = 20;

/// How many of the lists a search reads by default.
fn default_probes(lists: usize) -> usize {
    (2 * lists).isqrt().max(12)
}

/// The `count` smallest of the items that it is given.
struct Smallest<T> {
    count: usize,
    items: BinaryHeap<T>,
}

impl<T: Ord> Smallest<T> {
    fn new(count: usize) -> Smallest<T> {
        let items = BinaryHeap::new();
        Smallest { count, items }
    }

    fn add(&mut self, item: T) {
        self.items.push(item);
        if self.items.len() > self.count {
            self.items.pop();
        }
    }

    /// The largest, once it has enough.
    fn limit(&self) -> Option<&T> {
        self.items.peek().filter(|_| self.items.len() == self.count)
    }
}

/// An integer that sorts as the float does.
fn rank(distance: f32) -> i32 {
    let bits = distance.to_bits().cast_signed();
    bits ^ ((bits >> 31) & i32::MAX)
}

/// The rowids of the nearest rows. `None` if the index is exact, or has too few vectors: the rows without a
/// distance then belong to the result.
pub(super) fn search(
    sqlite: &Connection,
    index: &VectorIndex,
    vector: &Vector<'_>,
    count: usize,
    probes: Option<usize>,
) -> Result<Option<Vec<i64>>> {
    let Some(point) = index
        .space()
        .and_then(|space| space.point(vector))
        .filter(|_| count > 0)
    else {
        return Ok(None);
    };
    let Some(shadow) = ShadowIndex::of_vectors(sqlite, index)? else {
        return Ok(None);
    };
    let mut held = Held::default();
    let mut candidates = candidates(sqlite, &shadow, &point, (count, probes), &mut held)?;
    candidates.sort_unstable();
    let mut values = sqlite.prepare(&shadow.value_query())?;
    let mut nearest = Smallest::new(count);
    // No row that is farther than this from the point is among the nearest.
    let mut reach = i32::MAX;
    for (least, id) in candidates {
        if least > reach {
            break;
        }
        let mut rows = values.query([id])?;
        // The running statement may have changed the row, and updates the index when it ends.
        let stored = rows
            .next()?
            .map(|row| row.get_ref(0))
            .transpose()?
            .and_then(vector_of);
        let distance = stored.and_then(|stored| index.metric.distance(&stored, vector).ok());
        if let Some(distance) = distance.filter(|it| !it.is_nan()) {
            nearest.add((rank(distance), id, distance.to_bits()));
        }
        if let Some((.., bits)) = nearest.limit() {
            let distance = f32::from_bits(*bits);
            reach = rank(match index.metric {
                Metric::Cosine => (2.0 * (distance + ROUNDING)).sqrt(),
                Metric::L2 => distance * (1.0 + ROUNDING),
            });
        }
    }
    let is_complete = nearest.limit().is_some();
    Ok(is_complete.then(|| {
        nearest
            .items
            .into_sorted_vec()
            .into_iter()
            .map(|(_, id, _)| id)
            .collect()
    }))
}

/// The entries that can be among the nearest, each with the rank of its least distance.
fn candidates(
    sqlite: &Connection,
    shadow: &ShadowIndex,
    point: &[f32],
    (count, probes): (usize, Option<usize>),
    held: &mut Held,
) -> Result<Vec<(i32, i64)>> {
    let table = shadow.table(LISTS);
    let (mut lists, mut centre) = (Vec::new(), Vec::new());
    let mut centres = sqlite.prepare(&format!("SELECT list, centre FROM {table}"))?;
    let mut rows = centres.raw_query();
    while let Some(row) = rows.next()? {
        centre.clear();
        centre.extend(floats(row.get_ref(1)?.as_blob()?));
        lists.push((rank(squared_distance(point, &centre)), row.get::<_, i64>(0)?));
    }
    lists.sort_unstable();
    let probes = probes.unwrap_or(default_probes(lists.len()));
    let mut centre_of = sqlite.prepare(&format!("SELECT centre FROM {table} WHERE list = ?"))?;
    let mut entries = sqlite.prepare(&format!(
        "SELECT id, code FROM {} WHERE slot BETWEEN ? AND ?",
        shadow.table(ENTRIES)
    ))?;
    let (mut candidates, mut most, mut seen) = (Vec::new(), Smallest::new(count), 0);
    for (probed, (_, list)) in lists.into_iter().enumerate() {
        if probed >= probes && seen >= count.saturating_mul(ENTRIES_FOR_ROW) {
            break;
        }
        let centre = centre_of.query_row([list], |row| {
            Ok(Vec::from_iter(floats(row.get_ref(0)?.as_blob()?)))
        })?;
        let offset = difference(point, &centre);
        let mut rows = entries.query(slots(list).into_inner())?;
        while let Some(row) = rows.next()? {
            seen += 1;
            let code = Code::read(row.get_ref(1)?.as_blob()?, offset.len()).ok_or_else(damaged)?;
            let distance = code.distance(&offset);
            let margin = code.error + distance * ROUNDING;
            if most.limit().is_none_or(|most| rank(distance - margin) <= *most) {
                if !held.add(64) {
                    return Err(failure(ffi::SQLITE_NOMEM));
                }
                candidates.push((rank(distance - margin), row.get(0)?));
                most.add(rank(distance + margin));
            }
        }
    }
    Ok(candidates)
}
