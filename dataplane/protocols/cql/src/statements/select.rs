//! A [`Query`] is a `SELECT` with its values. It scans ranges of keys, tests each row, and returns one page.

use super::restrictions::Restrictions;
use super::selection::{Selection, Total};
use super::terms::Binder;
use crate::error::{PROTOCOL, error, invalid, unsupported};
use crate::row::{Row, after, partition_of};
use crate::store::{Scan, Source};
use crate::syntax::Select;
use crate::table::{Role, Table};
use crate::wire::{Metadata, Put, Reader};
use bytes::Bytes;
use orion_graph::Result;
use std::ops::Range;

/// A page ends early when it has so many bytes. Drivers then ask for the next.
const PAGE_BYTES: usize = 4 << 20;

/// LIMIT: the rows and about the bytes that one statement of SQL reads.
const SCAN_ROWS_MAX: usize = 1024;
const SCAN_BYTES: usize = 1 << 20;

/// The page that a client asks for.
#[derive(Clone, Debug, Default)]
pub(crate) struct Page {
    /// 0 for all rows.
    pub size: usize,
    /// A [`Position`], or nothing for the first page.
    pub state: Bytes,
}

/// Where a page has ended. Any node can go on from there.
#[derive(Default)]
struct Position {
    range: usize,
    /// The rows of the result so far, and those among them of the last partition.
    rows: usize,
    partition_rows: usize,
    /// The key of the last row in the result.
    key: Vec<u8>,
}

impl Position {
    fn decode(state: &[u8]) -> Result<Position> {
        let mut reader = Reader(state);
        let mut number = || {
            usize::try_from(reader.int().unwrap_or(-1))
                .map_err(|_| error(PROTOCOL, "Invalid value for the paging state"))
        };
        Ok(Position {
            range: number()?,
            rows: number()?,
            partition_rows: number()?,
            key: reader.0.to_vec(),
        })
    }

    fn encode(&self) -> Vec<u8> {
        let mut state = Vec::new();
        [self.range, self.rows, self.partition_rows]
            .into_iter()
            .for_each(|number| state.int(number.min(i32::MAX as usize) as i32));
        [state, self.key.clone()].concat()
    }
}

pub(crate) struct Query<'a> {
    table: &'a Table,
    selection: Selection<'a>,
    restrictions: Restrictions<'a>,
    is_reversed: bool,
    /// The number of key columns that the rows of a group share. With 0, all rows are one group.
    group: Option<usize>,
    limit: usize,
    partition_limit: usize,
}

/// Returns whether the order is the reverse of the table's.
fn is_reversed(order: &[(String, bool)], table: &Table, restrictions: &Restrictions<'_>) -> Result<bool> {
    let (mut next, mut directions) = (table.partition_keys(), Vec::new());
    for (name, is_descending) in order {
        let position = table.position(name)?;
        if table.columns[position].role != Role::Clustering
            || position < next
            || !(next..position).all(|skipped| restrictions.is_fixed(skipped))
        {
            return invalid(
                "Order by currently only supports the ordering of columns following their declared order in the PRIMARY KEY",
            );
        }
        directions.push(*is_descending != table.columns[position].is_descending);
        next = position + 1;
    }
    directions.dedup();
    if directions.len() > 1 {
        invalid("Unsupported order by relation")
    } else {
        Ok(directions == [true])
    }
}

fn group_size(names: &[String], table: &Table, restrictions: &Restrictions<'_>) -> Result<usize> {
    let mut next = 0;
    for name in names {
        let position = table.position(name)?;
        if position >= table.keys()
            || position < next
            || !(next..position).all(|skipped| restrictions.is_fixed(skipped))
        {
            return invalid(
                "Group by currently only support groups of columns following their declared order in the PRIMARY KEY",
            );
        }
        next = position + 1;
    }
    if next < table.partition_keys() {
        invalid("Group by is not supported on only a part of the partition key")
    } else {
        Ok(next)
    }
}

impl<'a> Query<'a> {
    pub fn new(select: &Select, table: &'a Table, binder: &mut Binder<'_>) -> Result<Query<'a>> {
        let (selection, restrictions) = (
            Selection::new(select, table, binder)?,
            Restrictions::new(&select.relations, table, binder)?,
        );
        let uses_index = restrictions.check_filtering(select.allows_filtering)?;
        let reads = |role| {
            selection
                .reads
                .iter()
                .any(|position| table.columns[*position].role == role)
        };
        let restricts = |role| restrictions.of(role).next().is_some();
        let reads_rows = reads(Role::Clustering) || reads(Role::Regular);
        if !reads_rows && reads(Role::Static) && restricts(Role::Clustering) {
            return invalid("Cannot restrict clustering columns when selecting only static columns");
        }
        if uses_index && restrictions.has_many_partitions() {
            return invalid(
                "Select on indexed columns and with IN clause for the PRIMARY KEY are not supported",
            );
        }
        if !select.order.is_empty()
            && (uses_index || !restrictions.has_partitions() || restrictions.has_many_partitions())
        {
            return unsupported("ORDER BY with an index, or without exactly one partition key");
        }
        let group = match (select.groups.is_empty(), selection.totals().is_empty()) {
            (false, _) => Some(group_size(&select.groups, table, &restrictions)?),
            (true, has_no_aggregate) => (!has_no_aggregate).then_some(0),
        };
        if select.is_distinct {
            let lacks_key = !restrictions.has_partitions()
                && (0..table.partition_keys()).any(|position| !selection.reads.contains(&position));
            if reads_rows
                || lacks_key
                || restricts(Role::Clustering)
                || restricts(Role::Regular)
                || group > Some(table.partition_keys())
            {
                return invalid(
                    "SELECT DISTINCT must request all partition key columns, and can use only those and static columns",
                );
            }
        }
        if select.partition_limit.is_some() && (select.is_distinct || group == Some(0)) {
            return invalid(
                "PER PARTITION LIMIT is not allowed with SELECT DISTINCT or with aggregate queries",
            );
        }
        let mut limit = |term, name| match binder.count(term, name, table)? {
            Some(..=0) => invalid("LIMIT must be strictly positive"),
            count => Ok(count.map_or(usize::MAX, |count| count as usize)),
        };
        let partition_limit = if select.is_distinct {
            1
        } else {
            limit(select.partition_limit.as_ref(), "[per_partition_limit]")?
        };
        let (limit, is_reversed) = (
            limit(select.limit.as_ref(), "[limit]")?,
            is_reversed(&select.order, table, &restrictions)?,
        );
        if select.is_distinct && !selection.totals().is_empty() {
            return unsupported("an aggregate in SELECT DISTINCT");
        }
        Ok(Query {
            table,
            selection,
            restrictions,
            is_reversed,
            group,
            limit,
            partition_limit,
        })
    }

    /// The value of the first key column, if the query asks for only one.
    pub fn only_partition(&self) -> Option<Vec<u8>> {
        self.restrictions
            .combinations(1)
            .ok()
            .filter(|all| all.len() == 1)?
            .pop()?
            .pop()
    }

    fn metadata(&self, keyspace: &str) -> Metadata {
        Metadata {
            keyspace: keyspace.to_owned(),
            table: self.table.name.clone(),
            columns: self.selection.columns(),
        }
    }

    /// Returns the metadata of a statement's variables and of its result.
    pub fn prepare(select: &Select, keyspace: &str, table: &Table) -> Result<Vec<u8>> {
        let mut binder = Binder::without_values(jiff::Timestamp::UNIX_EPOCH);
        let result = Query::new(select, table, &mut binder)?.metadata(keyspace);
        Ok(Metadata {
            columns: binder.variables(),
            ..result.clone()
        }
        .prepared(Some(&result)))
    }

    /// Returns the body of the result.
    pub fn run(&self, keyspace: &str, source: &mut dyn Source, page: &Page) -> Result<Vec<u8>> {
        let position = if page.state.is_empty() {
            Position::default()
        } else {
            Position::decode(&page.state)?
        };
        let size = if page.size == 0 || self.group == Some(0) {
            usize::MAX
        } else {
            page.size
        };
        let mut run = Run {
            query: self,
            source,
            statics: None,
            first_row: position.rows,
            position,
            size,
            group: None,
            values: Vec::new(),
        };
        let mut ranges = self.restrictions.ranges()?;
        if self.is_reversed {
            ranges.reverse();
        }
        let mut is_cut = false;
        for (index, mut range) in ranges.into_iter().enumerate().skip(run.position.range) {
            if index == run.position.range && !run.position.key.is_empty() {
                self.pass(&mut range, &run.position.key);
            }
            is_cut = !run.scan(index, range)?;
            if is_cut {
                break;
            }
        }
        match run.group.take() {
            Some((first, totals)) => run.put(Some(&first), &totals)?,
            None if self.group == Some(0) => run.put(None, &self.selection.totals())?,
            None => {}
        }
        let state =
            ((is_cut || run.is_full()) && run.position.rows < self.limit).then(|| run.position.encode());
        Ok(self
            .metadata(keyspace)
            .rows(run.position.rows - run.first_row, &run.values, state.as_deref()))
    }

    /// Narrows a range to what a scan meets after all keys that start with `prefix`.
    fn pass(&self, range: &mut Range<Vec<u8>>, prefix: &[u8]) {
        match self.is_reversed {
            true => range.end = prefix.to_vec().min(std::mem::take(&mut range.end)),
            false => range.start = after(prefix).max(std::mem::take(&mut range.start)),
        }
    }
}

/// The work on one page.
struct Run<'a> {
    query: &'a Query<'a>,
    source: &'a mut dyn Source,
    /// The partition whose static columns were read last.
    statics: Option<(Vec<u8>, Option<Row>)>,
    position: Position,
    first_row: usize,
    size: usize,
    /// The first row of the open group, and its aggregates.
    group: Option<(Row, Vec<Total>)>,
    values: Vec<u8>,
}

/// The first row of a partition that `keep` gives back, apart from that of the static columns.
pub(super) fn first_row(
    source: &mut dyn Source,
    partition: &[u8],
    keep: impl Fn(Row) -> Option<Row>,
) -> Result<Option<Row>> {
    let mut scan = Scan {
        keys: [partition, &[1]].concat()..after(partition),
        is_reversed: false,
        equal: None,
        count: 1,
    };
    while let Some(row) = source.scan(&scan)?.pop() {
        scan.keys.start = after(&row.key);
        if let kept @ Some(_) = keep(row) {
            return Ok(kept);
        }
    }
    Ok(None)
}

impl Run<'_> {
    /// Returns false if the page has ended before the range.
    fn scan(&mut self, index: usize, keys: Range<Vec<u8>>) -> Result<bool> {
        let query = self.query;
        let mut scan = Scan {
            keys,
            is_reversed: query.is_reversed,
            equal: query.restrictions.lookup(),
            count: 4,
        };
        while scan.keys.start < scan.keys.end {
            let rows = self.source.scan(&scan)?;
            let (is_last, mut largest) = (rows.len() < scan.count, 1);
            if let Some(last) = rows.last().filter(|_| !is_last) {
                query.pass(&mut scan.keys, &last.key);
            }
            for row in rows {
                largest = largest.max(
                    row.columns
                        .iter()
                        .flatten()
                        .map(|cell| 64 + cell.value.len())
                        .sum(),
                );
                if let Some(row) = self.complete(row)?.filter(|row| query.restrictions.hold(row))
                    && !self.take(index, row)?
                {
                    return Ok(false);
                }
            }
            if is_last {
                break;
            }
            let partition = partition_of(&self.position.key);
            if self.group.is_none()
                && self.position.partition_rows >= query.partition_limit
                && index == self.position.range
            {
                query.pass(&mut scan.keys, partition);
            }
            scan.count = (scan.count * 4).min(SCAN_ROWS_MAX).min(1 + SCAN_BYTES / largest);
        }
        Ok(true)
    }

    /// Gives a row its static columns. Their own row counts only in a partition that has no other.
    fn complete(&mut self, mut row: Row) -> Result<Option<Row>> {
        let (table, partition) = (self.query.table, partition_of(&row.key).to_vec());
        let existing = |row: Row| row.exists(table).then_some(row);
        if !row.exists(table) || (row.is_static() && first_row(self.source, &partition, existing)?.is_some())
        {
            return Ok(None);
        }
        if table.has_statics() && !row.is_static() {
            let statics = match self.statics.take().filter(|(own, _)| *own == partition) {
                Some((_, statics)) => statics,
                None => self.source.get(&[&partition[..], &[0]].concat())?,
            };
            self.statics
                .insert((partition, statics))
                .1
                .iter()
                .for_each(|statics| row.adopt(table, statics));
        }
        Ok(Some(row))
    }

    fn put(&mut self, row: Option<&Row>, totals: &[Total]) -> Result<()> {
        self.position.rows += 1;
        self.query
            .selection
            .put(row, totals, &mut self.values, |bytes| self.source.charge(bytes))
    }

    fn is_full(&self) -> bool {
        let is_large = self.size != usize::MAX && self.values.len() > PAGE_BYTES;
        self.position.rows >= self.query.limit || self.position.rows - self.first_row >= self.size || is_large
    }

    /// Adds a matching row to the result. Returns false if the page has ended.
    fn take(&mut self, range: usize, row: Row) -> Result<bool> {
        let query = self.query;
        let key = |row: &Row, position: usize| {
            row.value(query.table, position)
                .map(|value| query.table.columns[position].type_.key(&value))
        };
        if let (Some((first, mut totals)), Some(size)) = (self.group.take(), query.group) {
            if (0..size).all(|position| key(&first, position) == key(&row, position)) {
                query.selection.add(&row, &mut totals)?;
                (self.position.range, self.position.key, self.group) =
                    (range, row.key, Some((first, totals)));
                return Ok(true);
            }
            self.put(Some(&first), &totals)?;
        }
        let is_same_partition = partition_of(&row.key) == partition_of(&self.position.key);
        let earlier = if is_same_partition {
            self.position.partition_rows
        } else {
            0
        };
        if self.is_full() || earlier >= query.partition_limit {
            return Ok(!self.is_full());
        }
        (
            self.position.range,
            self.position.partition_rows,
            self.position.key,
        ) = (range, earlier + 1, row.key.clone());
        if query.group.is_none() {
            return self.put(Some(&row), &[]).map(|()| !self.is_full());
        }
        let mut totals = query.selection.totals();
        query.selection.add(&row, &mut totals)?;
        self.group = Some((row, totals));
        Ok(true)
    }
}
