//! The parts of `pg_catalog` and `information_schema` that drivers and psql read.
//!
//! The SQL files here define them over `sqlite_schema` and SQLite's pragmas. Nothing is created in the
//! database: a view becomes a common table expression of the statement that names it, and a function is
//! expanded in place. So a catalog query is an ordinary read, and sees its own transaction's changes.

use crate::sql::tokens::{Node, Statements, items, take, walk};
use crate::sql::{Names, aliases};
use crate::values::{Kind, TYPES};
use std::collections::BTreeMap;
use std::sync::{LazyLock, OnceLock};

/// The functions that are called without parentheses.
pub(crate) const KEYWORD_FUNCTIONS: [&str; 4] = [
    "current_user",
    "session_user",
    "current_schema",
    "current_catalog",
];

/// A view or a function.
pub(crate) struct Definition {
    pub name: String,
    pub body: Vec<Node<'static>>,
    /// For a function, the least and the most arguments.
    pub arity: Option<(usize, usize)>,
    pub returns: Option<Kind>,
    /// Whether the function returns an array that can be used as a table.
    pub returns_rows: bool,
    columns: OnceLock<Names>,
}

static SOURCE: LazyLock<String> = LazyLock::new(|| {
    let files = [
        include_str!("base.sql"),
        include_str!("pg_catalog.sql"),
        include_str!("information_schema.sql"),
        include_str!("functions.sql"),
    ];
    files.concat() + &type_definitions()
});

pub(crate) static DEFINITIONS: LazyLock<BTreeMap<String, Definition>> = LazyLock::new(|| {
    let parse = |nodes: Result<_, _>| {
        nodes
            .ok()
            .and_then(definition)
            .expect("the catalog's definitions are valid")
    };
    Statements::new(&SOURCE)
        .map(parse)
        .map(|it| (it.name.clone(), it))
        .collect()
});

/// Defines `_pg_types` from the table that also types the columns of results.
fn type_definitions() -> String {
    let rows = TYPES.iter().map(|(kind, _, words)| {
        let ty = kind.ty();
        format!(
            "({}, '{}', '{}', {}, '{}')",
            ty.oid(),
            ty.catalog_name(),
            ty.sql_name(),
            ty.size(),
            words.join("|")
        )
    });
    format!(
        "CREATE VIEW _pg_types AS SELECT column1 AS _type, column2 AS _type_name, column3 AS _sql_name, \
         column4 AS _length, column5 AS _pattern FROM (VALUES {});",
        rows.collect::<Vec<_>>().join(", ")
    )
}

/// Parses `CREATE VIEW name AS …` or `CREATE FUNCTION name(a, b DEFAULT) RETURNS [SETOF] type AS …`.
fn definition(mut nodes: Vec<Node<'static>>) -> Option<Definition> {
    let body = nodes.split_off(nodes.iter().position(|node| node.is("AS"))? + 1);
    let (name, mut rest) = (nodes.get(2)?.name().into_owned(), nodes.get(4..)?);
    let arity = take(&mut rest, &["RETURNS"]).then(|| {
        let parameters = items(&nodes[3].inner);
        (
            parameters
                .clone()
                .filter(|parameter| parameter.len() == 1)
                .count(),
            parameters.count(),
        )
    });
    let returns_rows = take(&mut rest, &["SETOF"]);
    let returns = rest.first().and_then(|node| Kind::of_declared(node.text));
    Some(Definition {
        name,
        body,
        arity,
        returns,
        returns_rows,
        columns: OnceLock::new(),
    })
}

pub(crate) fn relation(name: &str) -> Option<&'static Definition> {
    DEFINITIONS.get(name).filter(|it| it.arity.is_none())
}

/// The relation of `pg_catalog` that a name refers to. This is cheap for other names.
pub(crate) fn relation_of(name: &Node<'_>) -> Option<&'static Definition> {
    let prefix = name.text.trim_start_matches(['"', '_']).get(..3)?;
    prefix
        .eq_ignore_ascii_case("pg_")
        .then(|| relation(&name.name()))?
}

/// Whether a query names, with its schema, a relation that only the catalog of PostgreSQL's dialect has. That
/// dialect then runs the query.
pub(crate) fn is_for_translator(nodes: &[Node<'_>]) -> bool {
    let is_missing = |path: &[Node<'_>]| {
        let [schema, dot, name] = path else { return false };
        let own = match () {
            () if !dot.is(".") => return false,
            () if schema.is("pg_catalog") => name.name().into_owned(),
            () if schema.is("information_schema") => format!("information_schema.{}", name.name()),
            () => return false,
        };
        relation(&own).is_none() && orion_sql_compiler::is_catalog_relation(&schema.name(), &name.name())
    };
    let mut is_found = false;
    if nodes.first().is_some_and(|first| first.is("SELECT")) {
        walk(nodes, &mut |nodes| is_found |= nodes.windows(3).any(is_missing));
    }
    is_found
}

pub(crate) fn function(name: &str, arguments: usize) -> Option<&'static Definition> {
    let fits = |(least, most)| (least..=most).contains(&arguments);
    DEFINITIONS.get(name).filter(|it| it.arity.is_some_and(fits))
}

/// The types of the columns of a relation in either schema.
pub(crate) fn columns(table: &str) -> Option<&'static Names> {
    static RELATIONS: LazyLock<BTreeMap<&str, &Definition>> = LazyLock::new(|| {
        let relations = DEFINITIONS.values().filter(|it| it.arity.is_none());
        relations
            .map(|it| (it.name.trim_start_matches("information_schema."), it))
            .collect()
    });
    RELATIONS
        .get(table)
        .map(|relation| relation.columns.get_or_init(|| aliases(&relation.body)))
}
