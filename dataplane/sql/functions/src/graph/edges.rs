//! Reads a table of edges into a [`Graph`], at once or node by node.

use crate::{Call, Error, Result, Rows};
use orion_extension::{length, real, shown, whole};
use rusqlite::types::{Value, ValueRef};
use rusqlite::{Statement, StatementStatus};
use std::collections::HashMap;
use std::rc::Rc;

/// The memory for a node besides its name, and for an edge. They include what the algorithms need.
const NODE_BYTES: usize = 256;
const EDGE_BYTES: usize = 64;

/// The name of a node. Names are equal if SQLite's `=` says so without a collation or an affinity.
#[derive(Clone, PartialEq, Eq, Hash)]
enum Name {
    Integer(i64),
    Real(u64),
    Text(Rc<str>),
    Blob(Rc<[u8]>),
}

impl Name {
    fn of(value: ValueRef<'_>) -> Result<Option<Name>> {
        Ok(Some(match value {
            ValueRef::Null => return Ok(None),
            ValueRef::Integer(integer) => Name::Integer(integer),
            ValueRef::Real(real) => whole(real).map_or(Name::Real(real.to_bits()), Name::Integer),
            ValueRef::Text(_) => Name::Text(
                value
                    .as_str()
                    .map_err(|_| Error::refused("a node is not valid UTF-8"))?
                    .into(),
            ),
            ValueRef::Blob(blob) => Name::Blob(blob.into()),
        }))
    }

    fn value(&self) -> Value {
        match self {
            Name::Integer(integer) => Value::Integer(*integer),
            Name::Real(bits) => Value::Real(f64::from_bits(*bits)),
            Name::Text(text) => Value::Text(text.to_string()),
            Name::Blob(blob) => Value::Blob(blob.to_vec()),
        }
    }
}

/// The edges that leave each node, with their weights. Nodes are numbered in the order in which they were read.
pub(super) type Links = Vec<Vec<(usize, f64)>>;

/// Which way edges are followed.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Direction {
    Out,
    In,
    Both,
}

impl Direction {
    pub(super) fn of(call: &Call<'_>, place: usize) -> Result<Direction> {
        match call.optional(place, Call::text)?.as_deref() {
            None | Some("out") => Ok(Direction::Out),
            Some("in") => Ok(Direction::In),
            Some("both") => Ok(Direction::Both),
            Some(_) => Err(call.mismatch(place, "'out', 'in' or 'both'")),
        }
    }
}

/// The nodes and edges that have been read.
pub(super) struct Graph<'a> {
    call: &'a Call<'a>,
    direction: Direction,
    /// A query for the source, the target and the weight of all edges.
    query: String,
    /// The same for the edges that leave a node, and for those that enter it.
    lookups: [Statement<'a>; 2],
    is_complete: bool,
    names: Vec<Name>,
    numbers: HashMap<Name, usize>,
    pub(super) links: Links,
}

impl<'a> Graph<'a> {
    /// Prepares to read the table that the first three arguments name. `weight` is the place of another column.
    pub(super) fn open(call: &'a Call<'a>, weight: Option<usize>, direction: Direction) -> Result<Graph<'a>> {
        let quoted = |place: usize| call.text(place).map(|name| orion_lexer::names::quoted(&name));
        // Without the alias, SQLite would take an unknown name for a string.
        let column = |place: usize| quoted(place).map(|name| format!("edges.{name}"));
        let weight = weight.filter(|place| call.raw(*place) != ValueRef::Null);
        let (source, target) = (column(1)?, column(2)?);
        let weight = weight.map_or(Ok("1".to_owned()), column)?;
        let query = format!("SELECT {source}, {target}, {weight} FROM {} AS edges", quoted(0)?);
        let lookup = |end: &str| call.host.prepare(&format!("{query} WHERE {end} = ?1"));
        Ok(Graph {
            call,
            direction,
            lookups: [lookup(&source)?, lookup(&target)?],
            query,
            is_complete: false,
            names: Vec::new(),
            numbers: HashMap::new(),
            links: Vec::new(),
        })
    }

    /// Reads all edges.
    pub(super) fn complete(mut self) -> Result<Graph<'a>> {
        self.read_all().map(|()| self)
    }

    fn read_all(&mut self) -> Result<()> {
        self.links.iter_mut().for_each(Vec::clear);
        let mut statement = self.call.host.prepare(&self.query)?;
        let mut rows = statement.raw_query();
        while let Some(row) = rows.next()? {
            self.call.work(50)?;
            let ends = [self.node(row.get_ref(0)?)?, self.node(row.get_ref(1)?)?];
            let [Some(source), Some(target)] = ends else {
                continue;
            };
            let weight = weight(row.get_ref(2)?)?;
            if self.direction != Direction::In {
                self.link(source, target, weight)?;
            }
            if self.direction != Direction::Out {
                self.link(target, source, weight)?;
            }
        }
        self.is_complete = true;
        Ok(())
    }

    fn link(&mut self, from: usize, to: usize, weight: f64) -> Result<()> {
        self.links[from].push((to, weight));
        self.call.hold(EDGE_BYTES)
    }

    fn node(&mut self, value: ValueRef<'_>) -> Result<Option<usize>> {
        Name::of(value)?
            .map(|name| self.number(name, length(value)))
            .transpose()
    }

    fn number(&mut self, name: Name, bytes: usize) -> Result<usize> {
        if let Some(number) = self.numbers.get(&name) {
            return Ok(*number);
        }
        self.call.hold(NODE_BYTES + bytes)?;
        self.numbers.insert(name.clone(), self.names.len());
        self.names.push(name);
        self.links.push(Vec::new());
        Ok(self.names.len() - 1)
    }

    /// The node that an argument names. The columns' affinity and collation apply, as in a WHERE clause.
    pub(super) fn find(&mut self, place: usize) -> Result<Option<usize>> {
        let given = Name::of(self.call.raw(place))?;
        let mut found = None;
        for (end, lookup) in self.lookups.iter_mut().enumerate() {
            let mut rows = lookup.query([self.call.raw(place)])?;
            while (found.is_none() || found != given)
                && let Some(row) = rows.next()?
            {
                found = Name::of(row.get_ref(end)?)?;
            }
            drop(rows);
            if found.is_some() {
                break;
            }
        }
        found.map(|name| self.number(name, 0)).transpose()
    }

    /// Makes `links` hold the edges of a node, once. It uses an index if there is one, and else reads all edges.
    pub(super) fn expand(&mut self, node: usize) -> Result<()> {
        for (end, skipped) in [Direction::In, Direction::Out].into_iter().enumerate() {
            if self.is_complete || self.direction == skipped {
                continue;
            }
            let (name, lookup, mut found) = (&self.names[node], &mut self.lookups[end], Vec::new());
            let mut rows = lookup.query([name.value()])?;
            while let Some(row) = rows.next()? {
                let other = row.get_ref(1 - end)?;
                if Name::of(row.get_ref(end)?)?.as_ref() == Some(name)
                    && let Some(name) = Name::of(other)?
                {
                    self.call.hold(EDGE_BYTES + length(other))?;
                    found.push((name, weight(row.get_ref(2)?)?));
                }
            }
            drop(rows);
            self.call.work(500 + 50 * found.len())?;
            if lookup.get_status(StatementStatus::FullscanStep) > 0 {
                return self.read_all();
            }
            for (name, weight) in found {
                let other = self.number(name, 0)?;
                self.links[node].push((other, weight));
            }
        }
        Ok(())
    }

    /// The rows of a result. `row` gets the name of each node and what belongs to it.
    pub(super) fn rows<T: 'static>(self, nodes: Vec<(usize, T)>, row: fn(Value, T) -> Vec<Value>) -> Rows {
        let names = self.names;
        Box::new(
            nodes
                .into_iter()
                .map(move |(node, rest)| row(names[node].value(), rest)),
        )
    }

    /// One row for each node with the number of its group. The largest group has the number 1.
    pub(super) fn groups(self, labels: &[usize]) -> Rows {
        let mut sizes = vec![0_usize; labels.len()];
        labels.iter().for_each(|label| sizes[*label] += 1);
        let mut nodes = Vec::from_iter(0..labels.len());
        nodes.sort_by_key(|node| (std::cmp::Reverse(sizes[labels[*node]]), labels[*node]));
        let groups = nodes.chunk_by(|a, b| labels[*a] == labels[*b]).zip(1_i64..);
        let rows = groups.flat_map(|(group, number)| group.iter().map(move |node| (*node, number)));
        self.rows(rows.collect(), |node, number| vec![node, number.into()])
    }
}

fn weight(value: ValueRef<'_>) -> Result<f64> {
    real(value)
        .filter(|weight| (0.0..1e100).contains(weight))
        .ok_or_else(|| {
            Error::refused(format_args!(
                "the weight of an edge must be a number from 0 to 1e100, not {}",
                shown(value)
            ))
        })
}
