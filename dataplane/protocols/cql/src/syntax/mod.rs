//! The syntax tree of a statement, and its parser.

mod definitions;
mod lexer;
mod parser;
mod queries;

pub(crate) use lexer::{Literal, quoted};
pub(crate) use parser::parse;

use crate::types::Type;

/// A statement with its text.
#[derive(Debug)]
pub(crate) struct Parsed {
    pub text: String,
    /// The keyspace that it names.
    pub keyspace: Option<String>,
    /// The number of its markers.
    pub variables: usize,
    pub statement: Statement,
}

#[derive(Debug)]
pub(crate) enum Statement {
    Select(Box<Select>),
    Write(Box<Write>),
    Batch(BatchKind, Vec<Write>),
    /// The name is a table's, or that of the index to drop. The flag stands for `IF EXISTS` or `IF NOT
    /// EXISTS`.
    Define(String, Definition, bool),
    /// `CREATE`, `ALTER` or `DROP` for the statement's keyspace, and the same flag.
    Keyspace(&'static str, bool),
    Use,
    /// What is described, and its name.
    Describe(&'static str, Option<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum BatchKind {
    Logged,
    Unlogged,
    Counter,
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Term {
    Null,
    Constant(Literal, String),
    /// Its position, and its name.
    Marker(usize, Option<String>),
    List(Vec<Term>),
    /// Also an empty map.
    Set(Vec<Term>),
    /// The keys and values in turn.
    Map(Vec<Term>),
    Tuple(Vec<Term>),
    Call(String, Vec<Term>),
    Hint(Type, Box<Term>),
    Column(String),
}

#[derive(Clone, Debug, PartialEq)]
pub(crate) enum Subject {
    Column(String),
    Element(String, Term),
    Tuple(Vec<String>),
    Token(Vec<String>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Operator {
    Equal,
    Unequal,
    Less,
    AtMost,
    Greater,
    AtLeast,
    /// Its operand is a tuple or a marker.
    In,
    Contains,
    ContainsKey,
}

#[derive(Clone, Debug)]
pub(crate) struct Relation {
    pub subject: Subject,
    pub operator: Operator,
    pub operand: Term,
}

#[derive(Debug, Default)]
pub(crate) struct Select {
    pub table: String,
    pub is_json: bool,
    pub is_distinct: bool,
    /// Each with its alias. There are none for `*`.
    pub items: Vec<(Term, Option<String>)>,
    pub relations: Vec<Relation>,
    pub groups: Vec<String>,
    /// Each column, and whether it descends.
    pub order: Vec<(String, bool)>,
    pub partition_limit: Option<Term>,
    pub limit: Option<Term>,
    pub allows_filtering: bool,
}

#[derive(Debug)]
pub(crate) struct Write {
    pub table: String,
    pub action: Action,
    pub ttl: Option<Term>,
    pub relations: Vec<Relation>,
    pub condition: Option<Condition>,
}

#[derive(Debug)]
pub(crate) enum Action {
    Insert(Vec<String>, Vec<Term>),
    /// The flag says that a missing column keeps its value.
    InsertJson(Term, bool),
    Update(Vec<(Subject, Assignment, Term)>),
    Delete(Vec<Subject>),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Assignment {
    Set,
    Add,
    Subtract,
    Prepend,
}

#[derive(Debug)]
pub(crate) enum Condition {
    Exists,
    NotExists,
    Holds(Vec<Relation>),
}

#[derive(Debug)]
pub(crate) enum Definition {
    CreateTable(Box<crate::table::Table>),
    /// The flag stands for `IF NOT EXISTS`.
    AddColumns(Vec<crate::table::Column>, bool),
    /// The flag stands for `IF EXISTS`.
    DropColumns(Vec<String>, bool),
    SetOptions(Options),
    Truncate,
    DropTable,
    /// The index has no name if the statement gives none.
    CreateIndex(crate::table::Index),
    DropIndex,
}

/// The options of a table that have an effect.
#[derive(Debug, Default)]
pub(crate) struct Options {
    pub default_ttl: Option<u32>,
    pub comment: Option<String>,
}
