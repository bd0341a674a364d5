//! The tree that the analysis builds, and that is printed as SQLite's SQL once at the end.
//!
//! Each node has the [`Facts`] of all nodes below it, so no rule needs to search generated text. An operand
//! that is used twice is shared, and its size still counts twice.

use std::borrow::Cow;
use std::fmt::{self, Display};
use std::hash::{DefaultHasher, Hash, Hasher};
use std::ops::AddAssign;
use std::rc::Rc;

/// Builds a node from a template, in which each `{}` stands for the next [`Part`].
macro_rules! sql {
    ($template:literal $(, $part:expr)* $(,)?) => {
        $crate::tree::Sql::of($crate::tree::Node::Template($template, vec![$($crate::tree::Part::sql(&$part)),*]))
    };
}
pub(crate) use sql;

/// An expression, a query or a clause.
#[derive(Clone, Debug)]
pub(crate) struct Sql(Rc<Branch>);

#[derive(Debug)]
struct Branch {
    node: Node,
    facts: Facts,
    bytes: usize,
    hash: u64,
}

#[derive(Debug, Hash)]
pub(crate) enum Node {
    /// A keyword, a literal or a name.
    Text(Cow<'static, str>),
    /// The parameter with this index.
    Parameter(usize),
    /// A column with its qualifier.
    Column(String),
    /// A stored table or view, by its quoted name.
    Table(String),
    /// A function of `orion-sql-types`. The first part is its signature.
    Call(Vec<Sql>),
    Template(&'static str, Vec<Sql>),
    /// Parts with a separator between them.
    List(&'static str, Vec<Sql>),
}

/// What a value depends on besides its operands.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Volatility {
    #[default]
    Immutable,
    /// It is the same throughout a statement.
    Stable,
    /// Each use may give another value.
    Volatile,
    /// A use may also change rows.
    Writing,
}

#[derive(Clone, Copy, Debug, Default)]
pub(crate) struct Facts {
    pub volatility: Volatility,
    /// One bit for the depth of each query whose columns it uses.
    pub scopes: u128,
    pub has_collation: bool,
    pub has_query: bool,
    /// Whether it counts rows. Only an aggregate of its own query may be asked this.
    pub has_count: bool,
    /// Whether a decimal may have more places than its type, as MySQL's averages do.
    pub has_average: bool,
}

impl Facts {
    fn with(self, other: Facts) -> Facts {
        Facts {
            volatility: self.volatility.max(other.volatility),
            scopes: self.scopes | other.scopes,
            has_collation: self.has_collation || other.has_collation,
            has_query: self.has_query || other.has_query,
            has_count: self.has_count || other.has_count,
            has_average: self.has_average || other.has_average,
        }
    }
}

/// The bit of a query's depth in [`Facts::scopes`].
pub(crate) fn scope_bit(depth: usize) -> u128 {
    1 << depth.min(127)
}

impl Node {
    fn parts(&self) -> &[Sql] {
        match self {
            Node::Call(parts) | Node::Template(_, parts) | Node::List(_, parts) => parts,
            _ => &[],
        }
    }
}

fn deeper<T>(work: impl FnOnce() -> T) -> T {
    stacker::maybe_grow(32 << 10, 1 << 20, work)
}

impl Drop for Branch {
    fn drop(&mut self) {
        if let Node::Call(parts) | Node::Template(_, parts) | Node::List(_, parts) = &mut self.node {
            deeper(|| parts.clear());
        }
    }
}

impl Sql {
    pub fn of(node: Node) -> Sql {
        let parts = node.parts();
        orion_heap::checkpoint(32 + parts.len());
        let own = match &node {
            Node::Text(text) => text.len(),
            Node::Column(text) | Node::Table(text) => text.len(),
            Node::Template(template, _) => template.len() - 2 * parts.len(),
            Node::List(separator, _) => separator.len() * parts.len().saturating_sub(1),
            Node::Parameter(_) | Node::Call(_) => 4 + 2 * parts.len(),
        };
        let mut hasher = DefaultHasher::new();
        node.hash(&mut hasher);
        Sql(Rc::new(Branch {
            facts: parts
                .iter()
                .fold(Facts::default(), |all, part| all.with(part.0.facts)),
            bytes: parts
                .iter()
                .fold(own, |sum, part| sum.saturating_add(part.0.bytes)),
            hash: hasher.finish(),
            node,
        }))
    }

    /// A column of a relation in the query at this depth.
    pub fn column(text: String, depth: usize) -> Sql {
        Sql::of(Node::Column(text)).noting(|facts| facts.scopes = scope_bit(depth))
    }

    pub fn table(name: &str) -> Sql {
        Sql::of(Node::Table(crate::sql::quoted(name)))
    }

    pub fn joined<T: Part>(separator: &'static str, parts: impl IntoIterator<Item = T>) -> Sql {
        Sql::of(Node::List(
            separator,
            parts.into_iter().map(|part| part.sql()).collect(),
        ))
    }

    /// Adds what a new node means to its facts.
    pub fn noting(mut self, note: impl FnOnce(&mut Facts)) -> Sql {
        match Rc::get_mut(&mut self.0) {
            Some(branch) => note(&mut branch.facts),
            None => return sql!("{}", self).noting(note),
        }
        self
    }

    pub fn at_least(self, volatility: Volatility) -> Sql {
        self.noting(|facts| facts.volatility = facts.volatility.max(volatility))
    }

    pub fn collate(&self, collation: &str) -> Sql {
        sql!("{} COLLATE {}", self, collation).noting(|facts| facts.has_collation = true)
    }

    pub fn node(&self) -> &Node {
        &self.0.node
    }

    pub fn facts(&self) -> Facts {
        self.0.facts
    }

    pub fn is_volatile(&self) -> bool {
        self.0.facts.volatility >= Volatility::Volatile
    }

    /// The index of the parameter that it is.
    pub fn parameter(&self) -> Option<usize> {
        match self.0.node {
            Node::Parameter(index) => Some(index),
            _ => None,
        }
    }

    /// About the length of its text.
    pub fn bytes(&self) -> usize {
        self.0.bytes
    }

    pub fn is_empty(&self) -> bool {
        self.0.bytes == 0
    }

    /// Whether it uses columns only within these expressions.
    pub fn is_made_of(&self, given: &[&Sql]) -> bool {
        orion_heap::checkpoint(8 + given.len());
        given.contains(&self)
            || (!matches!(self.node(), Node::Column(_))
                && deeper(|| self.node().parts().iter().all(|part| part.is_made_of(given))))
    }

    /// Whether a FROM clause in it names this table.
    pub fn reads(&self, table: &str) -> bool {
        let (name, mut rest) = (crate::sql::quoted(table), vec![self]);
        while let Some(sql) = rest.pop() {
            orion_heap::checkpoint(8);
            if matches!(sql.node(), Node::Table(own) if own.eq_ignore_ascii_case(&name)) {
                return true;
            }
            rest.extend(sql.node().parts());
        }
        false
    }
}

/// A list with commas.
pub(crate) fn list<T: Part>(parts: impl IntoIterator<Item = T>) -> Sql {
    Sql::joined(", ", parts)
}

impl Default for Sql {
    fn default() -> Sql {
        Sql::of(Node::Text("".into()))
    }
}

impl<T: Part> AddAssign<T> for Sql {
    fn add_assign(&mut self, rest: T) {
        *self = sql!("{}{}", *self, rest);
    }
}

impl Hash for Sql {
    fn hash<H: Hasher>(&self, hasher: &mut H) {
        hasher.write_u64(self.0.hash);
    }
}

impl PartialEq for Sql {
    fn eq(&self, other: &Sql) -> bool {
        Rc::ptr_eq(&self.0, &other.0)
            || (self.0.hash == other.0.hash && self.to_string() == other.to_string())
    }
}

impl Display for Sql {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let separated = |separator: &str, parts: &[Sql], f: &mut fmt::Formatter<'_>| {
            parts.iter().enumerate().try_for_each(|(index, part)| {
                f.write_str(if index == 0 { "" } else { separator })?;
                part.fmt(f)
            })
        };
        orion_heap::checkpoint(16);
        match self.node() {
            Node::Text(text) => f.write_str(text),
            Node::Column(text) | Node::Table(text) => f.write_str(text),
            Node::Parameter(index) => write!(f, "?{}", index + 1),
            Node::Call(parts) => {
                f.write_str("pg(")?;
                deeper(|| separated(", ", parts, f))?;
                f.write_str(")")
            }
            Node::List(separator, parts) => deeper(|| separated(separator, parts, f)),
            Node::Template(template, parts) => deeper(|| {
                template.split("{}").enumerate().try_for_each(|(index, text)| {
                    f.write_str(text)?;
                    parts.get(index).map_or(Ok(()), |part| part.fmt(f))
                })
            }),
        }
    }
}

/// What can stand in a template.
pub(crate) trait Part {
    fn sql(&self) -> Sql;
}

impl Part for Sql {
    fn sql(&self) -> Sql {
        self.clone()
    }
}

impl<T: Part + ?Sized> Part for &T {
    fn sql(&self) -> Sql {
        (**self).sql()
    }
}

impl<T: Part> Part for Option<T> {
    fn sql(&self) -> Sql {
        self.as_ref().map(Part::sql).unwrap_or_default()
    }
}

macro_rules! texts {
    ($($ty:ty),*) => {
        $(impl Part for $ty {
            fn sql(&self) -> Sql {
                Sql::of(Node::Text(self.to_string().into()))
            }
        })*
    };
}
texts!(str, String, usize, i32, i64);

/// A call of the function of `orion-sql-types` that has this signature.
pub(crate) fn call<T: Part>(signature: &str, arguments: impl IntoIterator<Item = T>) -> Sql {
    let first = crate::sql::string(signature).sql();
    Sql::of(Node::Call(
        [first]
            .into_iter()
            .chain(arguments.into_iter().map(|part| part.sql()))
            .collect(),
    ))
}

/// An expression that fails with an error if `condition` is true, and otherwise is `value`.
pub(crate) fn unless(condition: impl Part, state: &str, message: &str, value: impl Part) -> Sql {
    let message = crate::sql::string(&format!("{message} (SQLSTATE {state})"));
    call(
        "_unless bool text untyped untyped",
        [condition.sql(), message.sql(), value.sql()],
    )
}

/// An integer for a column, which fails as SQLite's own constraint does if it is NULL.
pub(crate) fn required(table: &str, column: &str, value: impl Part) -> Sql {
    let message = crate::sql::string(&format!("NOT NULL constraint failed: {table}.{column}"));
    call("_required text int8 int8", [message.sql(), value.sql()])
}
