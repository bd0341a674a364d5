//! Finds nodes and edges: all of them, by a label, by an index, or around a node.

use super::{Index, Table, integer, text};
use crate::value::Edge;
use crate::{Context, Direction, Name, Result, Value};
use orion_api::Value as Cell;
use std::sync::Arc;

/// LIMIT: the rows of one statement, which must fit into the limit on a result.
const PAGE: usize = 20_000;

const EDGE: &str = "id, source, target, type";

/// Conditions on the first keys of an index. A search may also return entities that do not meet them.
#[derive(Default)]
pub(crate) struct Bounds {
    pub equal: Vec<Value>,
    pub least: Option<Value>,
    pub most: Option<Value>,
    pub prefix: Option<Value>,
}

fn edge(row: &[Cell]) -> Arc<Edge> {
    Arc::new(Edge {
        id: integer(&row[0]),
        source: integer(&row[1]),
        target: integer(&row[2]),
        label: text(&row[3]).into(),
    })
}

fn reader(table: Table) -> (&'static str, fn(&[Cell]) -> Value) {
    match table {
        Table::Nodes => ("id", |row| Value::Node(integer(&row[0]))),
        Table::Relationships => (EDGE, |row| edge(row).into()),
    }
}

/// The value that `->>` gives for a property, if it is the same for all equal properties.
fn index_key(value: &Value) -> Option<Cell> {
    match value {
        &Value::Boolean(truth) => Some(Cell::Integer(truth.into())),
        &Value::Integer(integer) => Some(Cell::Integer(integer)),
        &Value::Float(float) if float.is_finite() => Some(Cell::Real(float)),
        Value::String(text) => Some(Cell::Text(text.to_string())),
        _ => None,
    }
}

impl Context<'_> {
    /// Like [`Context::select`], for any number of rows.
    pub fn select_all<T>(
        &mut self,
        sql: &str,
        args: &[Cell],
        mut read: impl FnMut(&[Cell]) -> T,
    ) -> Result<Vec<T>> {
        let (sql, mut all) = (format!("{sql} LIMIT {PAGE} OFFSET ?"), Vec::new());
        loop {
            let args = [args, &[Cell::Integer(all.len() as i64)]].concat();
            let page = self.select(&sql, &args, &mut read)?;
            let is_last = page.len() < PAGE;
            all.extend(page);
            if is_last {
                return Ok(all);
            }
        }
    }

    /// The next nodes from the id `first` on, with a label or any.
    pub fn nodes_from(&mut self, label: Option<&Name>, first: i64, count: usize) -> Result<Vec<i64>> {
        let mut args = vec![Cell::Integer(first), Cell::Integer(count.min(PAGE) as i64)];
        args.extend(label.map(|label| Cell::Text(label.to_string())));
        let sql = match label {
            Some(_) => {
                "SELECT node FROM cypher_labels WHERE label = ?3 AND node >= ?1 ORDER BY node LIMIT ?2"
            }
            None => "SELECT id FROM cypher_nodes WHERE id >= ?1 ORDER BY id LIMIT ?2",
        };
        self.select(sql, &args, |row| integer(&row[0]))
    }

    /// The node or the edge with this id.
    pub fn find(&mut self, table: Table, id: i64) -> Result<Option<Value>> {
        let (columns, read) = reader(table);
        let sql = format!("SELECT {columns} FROM {} WHERE id = ?", table.name());
        Ok(self.select(&sql, &[Cell::Integer(id)], read)?.pop())
    }

    pub(crate) fn seek(&mut self, index: &Index, bounds: &Bounds) -> Result<Vec<Value>> {
        let Bounds {
            equal,
            least,
            most,
            prefix,
        } = bounds;
        if equal
            .iter()
            .chain(least)
            .chain(most)
            .chain(prefix)
            .any(Value::is_null)
        {
            return Ok(Vec::new());
        }
        let (columns, read) = reader(index.table);
        let mut sql = format!(
            "SELECT {columns} FROM {} WHERE {}",
            index.table.name(),
            index.condition("")
        );
        let mut args = Vec::new();
        let equal = equal
            .iter()
            .enumerate()
            .map(|(position, value)| (position, "= ?", Some(value)));
        // Infinity is stored as an object, which sorts after all numbers, so a number is no upper bound.
        let most = most
            .as_ref()
            .filter(|most| most.as_float().is_none() || least.as_ref().and_then(index_key).is_some());
        let ranges = [
            (">= ?", least.as_ref()),
            ("<= ?", most),
            (">= ?", prefix.as_ref()),
            ("< ? || x'ff'", prefix.as_ref()),
        ];
        for (position, test, value) in equal.chain(ranges.map(|(test, value)| (0, test, value))) {
            if let Some(key) = value.and_then(index_key) {
                sql += &format!(" AND {} {test}", index.key("", position));
                args.push(key);
            }
        }
        self.select_all(&sql, &args, read)
    }

    /// The edges of a node that have one of these types, or any if there are none. A loop is there once.
    pub fn edges(
        &mut self,
        node: i64,
        direction: Direction,
        types: &[Name],
        other: Option<i64>,
    ) -> Result<Vec<Arc<Edge>>> {
        let mut all = Vec::new();
        for (wanted, near, far) in [
            (Direction::Out, "source", "target"),
            (Direction::In, "target", "source"),
        ] {
            if direction != wanted && direction != Direction::Both {
                continue;
            }
            let mut sql = format!("SELECT {EDGE} FROM cypher_relationships WHERE {near} = ?");
            let mut args = vec![Cell::Integer(node)];
            if let Some(other) = other {
                sql += &format!(" AND {far} = ?");
                args.push(Cell::Integer(other));
            }
            if !types.is_empty() {
                sql += &format!(" AND type IN (?{})", ", ?".repeat(types.len() - 1));
                args.extend(types.iter().map(|name| Cell::Text(name.to_string())));
            }
            let found = self.select_all(&sql, &args, edge)?;
            all.extend(found.into_iter().filter(|edge| {
                direction == wanted || wanted == Direction::Out || edge.source != edge.target
            }));
        }
        Ok(all)
    }
}
