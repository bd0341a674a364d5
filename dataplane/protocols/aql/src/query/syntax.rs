//! The syntax tree of a query.

use orion_graph::{Direction, Name, Value};

#[derive(Debug)]
pub(crate) struct Parsed {
    pub(super) clauses: Vec<Clause>,
    pub writes: bool,
    /// Whether a subquery writes.
    pub(super) has_inner_changes: bool,
}

#[derive(Clone, Debug)]
pub(super) enum Clause {
    For(Name, Expr),
    Traverse(Box<Traversal>),
    Filter(Expr),
    Let(Name, Expr),
    /// Each key, and whether it descends.
    Sort(Vec<(Expr, Expr)>),
    /// The offset and the count.
    Limit(Expr, Expr),
    Collect(Box<Collect>),
    Change(Box<Change>),
    /// The flag stands for `DISTINCT`.
    Return(Expr, bool),
}

#[derive(Clone, Debug)]
pub(super) struct Traversal {
    /// The variables of the vertex, the edge and the path, or of only the path.
    pub names: Vec<Name>,
    pub depth: Option<Expr>,
    pub direction: Direction,
    /// The keyword of a search between two vertices, and its target.
    pub search: Option<(&'static str, Expr)>,
    pub start: Expr,
    pub graph: Option<Expr>,
    /// The edge collections without a graph, each with its own direction if it has one.
    pub collections: Vec<(Option<Direction>, Expr)>,
    /// The variable that gets the condition, and the condition.
    pub prune: Option<(Option<Name>, Expr)>,
    pub options: Expr,
}

#[derive(Clone, Debug, Default)]
pub(super) struct Collect {
    pub keys: Vec<(Name, Expr)>,
    /// `WITH COUNT INTO` is one too.
    pub aggregates: Vec<(Name, Expr)>,
    /// The variable of each group's members, and what each member is.
    pub into: Option<(Name, Option<Expr>)>,
}

#[derive(Clone, Debug)]
pub(super) struct Change {
    /// `INSERT`, `UPDATE`, `REPLACE` or `REMOVE`. For an `UPSERT`, it is the second or the third.
    pub verb: &'static str,
    /// The example of an `UPSERT`, and the document to insert.
    pub upsert: Option<[Expr; 2]>,
    /// What selects the document, if `document` does not.
    pub key: Option<Expr>,
    pub document: Expr,
    pub collection: Expr,
    pub options: Expr,
}

#[derive(Clone, Debug)]
pub(super) enum Expr {
    Constant(Value),
    /// The name of a collection's parameter starts with `@`.
    Parameter(Name),
    /// A variable or a collection.
    Name(Name),
    Array(Vec<Expr>),
    /// The keys and values in turn.
    Object(Vec<Expr>),
    /// An operator by its text, or a function by its name in capitals.
    Call(Name, Vec<Expr>),
    /// Without the second part, the result is the condition if that is true.
    Conditional(Box<Expr>, Option<Box<Expr>>, Box<Expr>),
    Expansion(Box<Expansion>),
    Subquery(Vec<Clause>),
}

/// `array[* FILTER … LIMIT … RETURN …]`, with the accesses that follow it.
#[derive(Clone, Debug)]
pub(super) struct Expansion {
    pub array: Expr,
    /// The number of stars.
    pub levels: i64,
    pub filter: Option<Expr>,
    pub limit: Option<(Expr, Expr)>,
    pub result: Expr,
}

impl Expr {
    pub fn call(name: &str, args: Vec<Expr>) -> Expr {
        Expr::Call(name.into(), args)
    }

    pub fn constant(value: impl Into<Value>) -> Expr {
        Expr::Constant(value.into())
    }
}
