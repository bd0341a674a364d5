//! A [`Plan`] is a list of operators. Each takes a row, and passes any number of rows to the next one.
//!
//! All operators of a query share one [`Row`], in which each variable has its own [`Slot`]. One operator sets
//! a slot, and later ones only read it.

use crate::store::{Index, Table};
use crate::{Context, Expr, Name, Result, Value};
use std::sync::Arc;

/// The place of a variable in a [`Row`].
pub type Slot = usize;

/// The values of all variables of a query.
pub type Row = Vec<Value>;

/// Operators in the order in which rows pass them.
pub type Plan = Vec<Op>;

/// Computes rows from arguments.
pub type Procedure = Arc<dyn Fn(&mut Context<'_>, &[Value]) -> Result<Vec<Vec<Value>>> + Send + Sync>;

/// Passes any number of rows for one row.
pub type Producer = Box<dyn Fn(&mut Context<'_>, &mut Row, &mut crate::Sink<'_>) -> Result<crate::Flow>>;

/// An operator.
///
/// INVARIANT: an operator that changes the graph stands between two [`Op::Buffer`]s, unless nothing is on
/// that side. So no other operator reads while it writes, and no limit cuts its work short.
pub enum Op {
    /// Passes a row for each node or edge of a source.
    Find(Slot, Source),
    /// Runs a language's own operator.
    Produce(Producer),
    /// Passes a row for each edge of a node, which is put into the slot.
    Expand(Hop, Slot),
    /// Passes a row for each path without a repeated edge.
    Walk(Box<Walk>),
    /// Passes the rows for which the condition is true.
    Filter(Expr),
    /// Sets a slot.
    Let(Slot, Expr),
    /// Passes a row for each element of a list.
    Unwind(Slot, Expr),
    /// Passes the rows of each plan in turn.
    Union(Vec<Plan>),
    /// Passes the rows of a plan. If it has none, it passes one in which these slots are null.
    Optional(Plan, std::ops::Range<Slot>),
    /// Runs a plan for its changes, and passes the row once.
    Each(Plan),
    /// Passes a row for each row of a procedure, whose columns go into these slots.
    Call(Name, Procedure, Vec<Expr>, Vec<Slot>),
    /// Passes the first row with each combination of values in these slots.
    Distinct(Vec<Slot>),
    /// Leaves out so many rows.
    Skip(Expr),
    /// Passes at most so many rows.
    Limit(Expr),
    /// Sorts all rows.
    Sort(Vec<SortKey>),
    /// Passes a row for each combination of values in these slots. Without slots, it always passes one row.
    Group(Vec<Slot>, Vec<Aggregate>),
    /// Takes all rows before it passes the first.
    Buffer,
    /// Changes the graph for each row.
    Write(Vec<Change>),
}

/// Where [`Op::Find`] looks. Later filters must still check each condition.
pub enum Source {
    /// All nodes, or those with a label.
    Nodes(Option<Name>),
    /// The entities whose ids are in a list.
    Ids(Table, Expr),
    /// The entities of an index.
    Index(Index, Lookup),
}

/// What is looked up in an index.
pub enum Lookup {
    /// The first keys have these values.
    Equal(Vec<Expr>),
    /// The first key is in this list.
    In(Expr),
    /// The first key is at least and at most these values.
    Between(Option<Expr>, Option<Expr>),
    /// The first key starts with this text.
    Prefix(Expr),
}

/// Which edges of a node are followed.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Direction {
    /// Those that start at it.
    Out,
    /// Those that end at it.
    In,
    /// All.
    Both,
}

impl Direction {
    /// The same edges, as seen from their other end.
    pub fn reversed(self) -> Direction {
        match self {
            Direction::Out => Direction::In,
            Direction::In => Direction::Out,
            Direction::Both => Direction::Both,
        }
    }
}

/// A step from one node to another.
pub struct Hop {
    /// The node at which it starts.
    pub from: Slot,
    /// The node at which it ends.
    pub to: Slot,
    /// Whether that node is known already.
    pub is_to_bound: bool,
    /// The direction of its edges.
    pub direction: Direction,
    /// Their types, or none for any.
    pub types: Vec<Name>,
    /// The edges, or lists of edges, that it must not use.
    pub avoids: Vec<Slot>,
}

/// A step over several edges.
pub struct Walk {
    /// Its ends and its edges.
    pub hop: Hop,
    /// How many edges it has.
    pub length: std::ops::RangeInclusive<usize>,
    /// A condition on each edge, which is put into the slot for it.
    pub each: Option<(Slot, Expr)>,
    /// Gets the list of the edges.
    pub edges: Slot,
    /// Whether that list starts at the hop's end.
    pub is_reversed: bool,
    /// Passes only the shortest walks that also pass this plan. Both ends must be known.
    pub shortest: Option<(Shortest, Plan)>,
}

/// How many of the shortest walks are wanted.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Shortest {
    /// Any one.
    One,
    /// All of that length.
    All,
}

/// One key of a sort.
pub struct SortKey {
    /// Its value.
    pub slot: Slot,
    /// Whether the largest comes first.
    pub is_descending: bool,
    /// The language's total order.
    pub order: fn(&Value, &Value) -> std::cmp::Ordering,
}

/// One value that [`Op::Group`] computes from the rows of a group. Nulls are left out.
pub struct Aggregate {
    /// Gets the result.
    pub slot: Slot,
    /// The value of each row.
    pub input: Expr,
    /// Whether equal values count once.
    pub is_distinct: bool,
    /// How the values are combined.
    pub fold: Fold,
}

/// The ways to combine values.
pub enum Fold {
    /// Their number.
    Count,
    /// A list of them.
    Collect,
    /// The function combines the result so far with the next value. Without values, the result is the last
    /// field.
    Reduce(crate::Function, Value),
}

/// A change of the graph.
pub enum Change {
    /// Creates a node with these labels and this map of properties.
    CreateNode(Slot, Vec<Name>, Expr),
    /// Creates an edge from the first node to the second, with this type and this map of properties.
    CreateEdge(Slot, [Slot; 2], Name, Expr),
    /// Sets one property of an entity: the expressions are the entity, the key and the value.
    SetProperty([Expr; 3]),
    /// Sets the properties of an entity from a map, and keeps the others.
    AddProperties(Expr, Expr),
    /// The same, but removes the others.
    ReplaceProperties(Expr, Expr),
    /// Gives a node the labels of a list.
    AddLabels(Expr, Expr),
    /// Takes the labels of a list from a node.
    RemoveLabels(Expr, Expr),
    /// Deletes a node, an edge or a path.
    Delete(Expr),
    /// The same, with all edges of the nodes.
    DetachDelete(Expr),
}
