//! The spatial index, as in `CREATE INDEX i ON t (spatial_idx(column))`, and its searches.
//!
//! It is a shadow index whose table is one of SQLite's R-trees. A search reads the nodes of that tree in the order
//! of their distance, which the module's own queries cannot do, and measures each row exactly. An extension reads the
//! values.

use super::error::refusal;
use super::keyed_index::{KeyFunction, KeyedIndex};
use super::rights::MAY_READ;
use super::shadow_index::{self, ShadowIndex, Store, damaged, run};
use super::table_info::TableInfo;
use crate::vfs::{Caller, TableBody, TableFunction, Values};
use orion_extension::{Bounds, Call, Shapes};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Connection, OptionalExtension, Result, Statement};
use std::cmp::Reverse;
use std::collections::BinaryHeap;

const SPATIAL_INDEX: &str = "spatial_idx";

pub(super) const KEY: KeyFunction = KeyFunction {
    name: SPATIAL_INDEX,
    kind: "spatial index",
    usage: "column",
};

/// The rows within a distance, nearest first. With `boxes_only` it measures to their boxes, and reads no row.
pub(super) static WITHIN: TableFunction = TableFunction {
    name: "spatial_within",
    columns: &["row_id", "distance"],
    parameters: &["index_name", "search_origin", "distance_max", "boxes_only"],
    hidden_columns: &[],
    required: 3,
    estimated_rows: 100,
    estimated_cost: 1000.0,
    body: TableBody::Plain(|sqlite, arguments| {
        search(sqlite, WITHIN.name, arguments, |call| match call.real(2)? {
            ..0.0 => Err(orion_extension::Error::refused(
                "the distance must be zero or more",
            )),
            distance => Ok((distance, usize::MAX)),
        })
    }),
};

/// The nearest rows, nearest first.
pub(super) static NEAREST: TableFunction = TableFunction {
    name: "spatial_nearest",
    parameters: &["index_name", "search_origin", "rows_max"],
    estimated_rows: 10,
    body: TableBody::Plain(|sqlite, arguments| {
        search(sqlite, NEAREST.name, arguments, |call| {
            match usize::try_from(call.integer(2)?) {
                Ok(count) => Ok((f64::INFINITY, count)),
                Err(_) => Err(orion_extension::Error::refused(
                    "the number of rows must be zero or more",
                )),
            }
        })
    }),
    ..WITHIN
};

const RTREE: &str = "rtree";

fn shapes() -> Result<&'static dyn Shapes> {
    let found = orion_extension::all().find_map(|it| it.shapes());
    found.ok_or_else(|| refusal("a spatial index needs the wing \"functions\", which this build lacks"))
}

/// Creates the definition of an index by its statement. The caller builds the tree.
pub(super) fn create(sqlite: &Connection, index: &KeyedIndex, statement: &str) -> Result<()> {
    shapes()?;
    shadow_index::check_table(&TableInfo::find(sqlite, index.schema.as_deref(), &index.table)?)?;
    sqlite.execute_batch(statement)
}

/// The R-tree of an index while a statement changes it.
pub(super) struct Boxes<'c> {
    host: Caller<'c>,
    shapes: &'static dyn Shapes,
    declared_type: String,
    insert: Statement<'c>,
    delete: Statement<'c>,
}

impl<'c> Boxes<'c> {
    /// The suffixes of its tables. The R-tree drops its own three.
    pub(super) const TABLES: [&'static str; 1] = [RTREE];

    pub(super) fn create_tables(sqlite: &Connection, index: &ShadowIndex) -> Result<()> {
        let table = index.table(RTREE);
        sqlite.execute_batch(&format!(
            "CREATE VIRTUAL TABLE {table} USING rtree(id, x_min, x_max, y_min, y_max)"
        ))
    }

    pub(super) fn open(sqlite: &'c Connection, index: &ShadowIndex) -> Result<Boxes<'c>> {
        let table = index.table(RTREE);
        Ok(Boxes {
            host: Caller::on(sqlite),
            shapes: shapes()?,
            declared_type: index.declared_type.clone(),
            insert: sqlite.prepare(&format!("INSERT INTO {table} VALUES (?, ?, ?, ?, ?)"))?,
            delete: sqlite.prepare(&format!("DELETE FROM {table} WHERE id = ?"))?,
        })
    }
}

impl Store for Boxes<'_> {
    fn insert(&mut self, rowid: i64, value: ValueRef<'_>) -> Result<()> {
        match (self.host).with(SPATIAL_INDEX, &[], |_| {
            self.shapes.bounds(value, &self.declared_type)
        })? {
            Some([x_min, y_min, x_max, y_max]) => run(&mut self.insert, (rowid, x_min, x_max, y_min, y_max)),
            None => Ok(()),
        }
    }

    fn remove(&mut self, rowid: i64) -> Result<()> {
        run(&mut self.delete, [rowid])
    }
}

/// `extent` reads the largest distance and the most rows from the arguments.
fn search(
    sqlite: &Connection,
    name: &str,
    arguments: &[Option<Value>],
    extent: fn(&Call<'_>) -> orion_extension::Result<(f64, usize)>,
) -> Result<Values> {
    let boxes_only = arguments.get(3) == Some(&Some(Value::Integer(1)));
    let arguments = Vec::from_iter(arguments.iter().flatten().map(ValueRef::from));
    let caller = Caller::on(sqlite);
    let rows = caller.with(name, &arguments, |call| {
        let index = find_index(sqlite, &call.text(0)?)?;
        match arguments.contains(&ValueRef::Null) {
            true => Ok(Vec::new()),
            false => nearest(sqlite, &index, call, extent(call)?, boxes_only),
        }
    })?;
    Ok(crate::vfs::holding(
        caller.into_held(),
        rows.into_iter()
            .flat_map(|(id, distance)| [id.into(), distance.into()]),
    ))
}

fn find_index(sqlite: &Connection, name: &str) -> Result<ShadowIndex> {
    let mut indexes = KEY.indexes(sqlite, "main")?.into_iter();
    let index = indexes.find(|index| index.name.eq_ignore_ascii_case(name));
    let index = index.ok_or_else(|| refusal(format!("no such spatial index: {name:.200}")))?;
    sqlite.pragma_update(None, MAY_READ, &index.table)?;
    ShadowIndex::of_shapes(sqlite, index)
}

/// What a search has yet to look at. At equal distances a measured row comes last, so ties go by rowid.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Item {
    /// A node of the tree, with the number of levels below it.
    Node(i64, u16),
    Row(i64),
    Measured(i64),
}

fn nearest(
    sqlite: &Connection,
    index: &ShadowIndex,
    call: &Call<'_>,
    (reach, count): (f64, usize),
    boxes_only: bool,
) -> orion_extension::Result<Vec<(i64, f64)>> {
    let mut nodes = sqlite.prepare(&format!(
        "SELECT data FROM {} WHERE nodeno = ?",
        index.table("rtree_node")
    ))?;
    let mut node = |number: i64| nodes.query_row([number], |row| row.get::<_, Vec<u8>>(0));
    let mut values = sqlite.prepare(&index.value_query())?;
    // One row shows whether the column has the coordinates of the origin, even if no row is near it.
    let any = format!("SELECT rowid FROM {} LIMIT 1", index.table("rtree_rowid"));
    let sample: Option<i64> = sqlite.query_row(&any, [], |row| row.get(0)).optional()?;
    let origin = match values.query([sample.filter(|_| !boxes_only)])?.next()? {
        Some(row) => shapes()?.origin(call, row.get_ref(0)?)?,
        None => shapes()?.origin(call, ValueRef::Null)?,
    };
    let Some(target) = origin else {
        return Ok(Vec::new());
    };
    // The root starts with the depth of the tree.
    let depth = u16::from_be_bytes(*node(1)?.first_chunk().ok_or_else(damaged)?);
    // The bits of floats that are not negative sort as the floats do.
    let (mut queue, mut found) = (BinaryHeap::from([Reverse((0, Item::Node(1, depth)))]), Vec::new());
    while found.len() < count
        && let Some(Reverse((bits, item))) = queue.pop()
    {
        let mut add = |distance: f64, item: Item| {
            queue.extend((distance <= reach).then_some(Reverse((distance.to_bits(), item))))
        };
        match item {
            Item::Node(number, below) => {
                call.work(5000)?;
                call.hold(4096)?;
                for (id, bounds) in cells(&node(number)?).ok_or_else(damaged)? {
                    add(
                        target.least_distance(bounds),
                        below
                            .checked_sub(1)
                            .map_or(Item::Row(id), |it| Item::Node(id, it)),
                    );
                }
            }
            Item::Row(id) if boxes_only => found.push((id, f64::from_bits(bits))),
            Item::Row(id) => {
                // The running statement may have changed a row, and updates the index when it ends.
                let mut rows = values.query([id])?;
                let Some(row) = rows.next()? else { continue };
                // The memory for one distance must not add up.
                let measure = |call: &Call<'_>| target.distance(row.get_ref(0)?, call);
                let distance = Caller::on(sqlite).with(SPATIAL_INDEX, &[], measure)?;
                add(distance.unwrap_or(f64::NAN), Item::Measured(id));
            }
            Item::Measured(id) => found.push((id, f64::from_bits(bits))),
        }
    }
    Ok(found)
}

/// The children or rows of a node, in the format of SQLite's R-tree: a count after two bytes, and then each cell as
/// an id and four floats, all big-endian.
fn cells(node: &[u8]) -> Option<impl Iterator<Item = (i64, Bounds)>> {
    let ([.., high, low], rest) = node.split_first_chunk::<4>()?;
    let cells = rest
        .as_chunks::<24>()
        .0
        .get(..usize::from(u16::from_be_bytes([*high, *low])))?;
    Some(cells.iter().map(|cell| {
        let float = |at: usize| {
            f64::from(f32::from_be_bytes(std::array::from_fn(|it| {
                cell[8 + 4 * at + it]
            })))
        };
        (
            i64::from_be_bytes(std::array::from_fn(|it| cell[it])),
            [0, 2, 1, 3].map(float),
        )
    }))
}
