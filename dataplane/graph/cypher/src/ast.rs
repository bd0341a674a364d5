//! The syntax tree of a statement.

use orion_graph::store::Table;
use orion_graph::{Direction, Name, Quantifier, Shortest};

#[derive(Debug, PartialEq)]
pub(crate) enum Statement {
    Query(Query),
    Create(Box<Definition>),
    Drop {
        is_constraint: bool,
        name: Expr,
        is_optional: bool,
    },
}

/// `CREATE INDEX` or `CREATE CONSTRAINT`.
#[derive(Debug, PartialEq)]
pub(crate) struct Definition {
    /// `RANGE`, `TEXT`, `VECTOR`, `FULLTEXT` or `UNIQUE`.
    pub kind: &'static str,
    pub name: Option<Expr>,
    pub is_optional: bool,
    pub table: Table,
    pub labels: Vec<Name>,
    pub keys: Vec<Name>,
    pub options: Option<Expr>,
}

/// The parts of a union, of which there is at least one.
#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Query {
    pub parts: Vec<Vec<Clause>>,
    pub is_distinct: bool,
}

impl Query {
    pub fn of(clauses: Vec<Clause>) -> Query {
        Query {
            parts: vec![clauses],
            is_distinct: false,
        }
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Clause {
    Match(Vec<Pattern>, Option<Expr>),
    /// `OPTIONAL MATCH` or `OPTIONAL CALL`.
    Optional(Box<Clause>),
    Unwind(Expr, Name),
    With(Projection),
    Return(Projection),
    Finish,
    Create(Vec<Pattern>),
    Merge {
        pattern: Pattern,
        on_create: Vec<Update>,
        on_match: Vec<Update>,
    },
    Update(Vec<Update>),
    Delete {
        targets: Vec<Expr>,
        detaches: bool,
    },
    Foreach(Name, Expr, Vec<Clause>),
    Subquery(Imports, Query),
    Call(Call),
}

/// The variables that a subquery sees.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Imports {
    /// Those that its first `WITH` names.
    ByWith,
    All,
    Named(Vec<Name>),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Call {
    pub name: String,
    /// `None` without parentheses, when the arguments are the parameters of the same names.
    pub args: Option<Vec<Expr>>,
    /// The columns and their variables. `None` without `YIELD`, and empty for `YIELD *`.
    pub yields: Option<Vec<(Name, Name)>>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Projection {
    pub is_distinct: bool,
    pub has_star: bool,
    pub items: Vec<Item>,
    /// Each key, and whether it descends.
    pub order: Vec<(Expr, bool)>,
    pub skip: Option<Expr>,
    pub limit: Option<Expr>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Item {
    pub expr: Expr,
    /// Its alias, or else its text.
    pub name: Name,
    pub has_alias: bool,
}

/// An item of `SET` or `REMOVE`. The first expression is the entity.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Update {
    Property(Expr, Expr, Expr),
    Add(Expr, Expr),
    Replace(Expr, Expr),
    AddLabels(Expr, Expr),
    RemoveLabels(Expr, Expr),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct Pattern {
    pub name: Option<Name>,
    pub shortest: Option<Shortest>,
    /// One more than the edges.
    pub nodes: Vec<Element>,
    pub edges: Vec<EdgePattern>,
}

/// What stands within the parentheses of a node, or the brackets of an edge.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Element {
    pub name: Option<Name>,
    pub labels: Option<Labels>,
    pub properties: Option<Expr>,
    pub filter: Option<Expr>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) struct EdgePattern {
    pub element: Element,
    pub direction: Direction,
    /// With a length, the variable is a list.
    pub length: Option<std::ops::RangeInclusive<usize>>,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Labels {
    One(Name),
    /// `%`.
    Any,
    Not(Box<Labels>),
    And(Vec<Labels>),
    Or(Vec<Labels>),
}

impl Labels {
    /// The names, if all parts of a conjunction or a disjunction are names.
    pub fn names(parts: &[Labels]) -> Option<Vec<Name>> {
        let mut names = Vec::new();
        for part in parts {
            let Labels::One(name) = part else { return None };
            names.extend((!names.contains(name)).then(|| name.clone()));
        }
        Some(names)
    }
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Expr {
    Null,
    Boolean(bool),
    Integer(i64),
    Float(f64),
    String(Name),
    Parameter(Name),
    Variable(Name),
    Property(Box<Expr>, Name),
    List(Vec<Expr>),
    Map(Vec<(Name, Expr)>),
    /// `n {.*, .a, b: 1}`: the variable, whether it has `.*`, and the other entries.
    MapProjection(Box<Expr>, bool, Vec<(Name, Expr)>),
    /// An operator by its text in upper case, or `[]`, `[..]`, `NEGATE`, `PLUS` or `LABELS`.
    Operator(&'static str, Vec<Expr>),
    And(Vec<Expr>),
    Or(Vec<Expr>),
    HasLabels(Box<Expr>, Labels),
    /// The name is in lower case. `count(*)` is `count(true)`.
    Function {
        name: String,
        is_distinct: bool,
        args: Vec<Expr>,
    },
    /// With a subject, each condition compares [`SUBJECT`]. The last arm is that of `ELSE`.
    Case(Option<Box<Expr>>, Vec<(Expr, Expr)>),
    /// The list, the condition and the result.
    Comprehension(Name, Box<[Expr; 3]>),
    /// The list and the condition.
    Quantified(Quantifier, Name, Box<[Expr; 2]>),
    /// The names of the total and the element; the first total, the list and the step.
    Reduce([Name; 2], Box<[Expr; 3]>),
    /// A pattern as a condition, or `shortestPath` as a value.
    Pattern(Box<Pattern>),
    /// `EXISTS`, `COUNT` or `COLLECT` with braces. A pattern comprehension is one too.
    Subquery(&'static str, Box<Query>),
}

/// The variable for the subject of a `CASE`. No user's variable is empty.
pub(crate) const SUBJECT: &str = "";

impl Expr {
    /// The expressions within it, without those of patterns and subqueries.
    pub fn parts(&self) -> Vec<&Expr> {
        match self {
            Expr::Property(inner, _) | Expr::HasLabels(inner, _) => vec![inner],
            Expr::List(all)
            | Expr::Operator(_, all)
            | Expr::And(all)
            | Expr::Or(all)
            | Expr::Function { args: all, .. } => all.iter().collect(),
            Expr::Map(entries) => entries.iter().map(|(_, value)| value).collect(),
            Expr::MapProjection(inner, _, entries) => {
                entries.iter().map(|(_, value)| value).chain([&**inner]).collect()
            }
            Expr::Case(subject, arms) => arms
                .iter()
                .flat_map(|(condition, result)| [condition, result])
                .chain(subject.as_deref())
                .collect(),
            Expr::Comprehension(_, parts) | Expr::Reduce(_, parts) => parts.iter().collect(),
            Expr::Quantified(_, _, parts) => parts.iter().collect(),
            _ => Vec::new(),
        }
    }

    /// Whether it or one of its parts at any depth passes the test.
    pub fn contains(&self, test: &dyn Fn(&Expr) -> bool) -> bool {
        test(self) || self.parts().into_iter().any(|part| part.contains(test))
    }

    /// The conditions that must all be true for it to be true.
    pub fn conjuncts(&self) -> Vec<&Expr> {
        match self {
            Expr::And(all) => all.iter().flat_map(Expr::conjuncts).collect(),
            _ => vec![self],
        }
    }
}
