//! The procedures that `CALL` and `SHOW` run.

mod algorithms;
mod catalog;
mod lucene;
mod retrieval;

pub use catalog::NEO4J_VERSION;
pub(crate) use catalog::shown;

use crate::Type as T;
use orion_graph::store::Table::{Nodes, Relationships};
use orion_graph::{Context, Kind, Name, Procedure, Result, Value};
use std::sync::Arc;

type Rows = Vec<Vec<Value>>;

/// A procedure, with its arguments and columns.
#[derive(Clone)]
pub struct Signature {
    /// Its name.
    pub name: Name,
    /// The names and types of its arguments.
    pub parameters: Vec<(Name, T)>,
    /// How many of them it needs. It gets null for the others.
    pub least: usize,
    /// Its columns.
    pub columns: Vec<Name>,
    /// Its code.
    pub run: Procedure,
}

/// The name, the arguments, the columns and the code. The name of an optional argument ends with `?`.
type Entry = (
    &'static str,
    &'static [(&'static str, T)],
    &'static [&'static str],
    fn(&mut Context<'_>, &[Value]) -> Result<Rows>,
);

const BY_VECTOR: &[(&str, T)] = &[
    ("indexName", T::STRING),
    ("numberOfNearestNeighbours", T::INTEGER),
    ("query", T::LIST),
];
const BY_TEXT: &[(&str, T)] = &[
    ("indexName", T::STRING),
    ("queryString", T::STRING),
    ("options?", T::MAP),
];
const SET_VECTOR: &[(&str, T)] = &[("entity", T::ENTITY), ("key", T::STRING), ("vector", T::LIST)];

const ALL: &[Entry] = &[
    ("db.labels", &[], &["label"], catalog::labels),
    ("db.relationshipTypes", &[], &["relationshipType"], catalog::types),
    ("db.propertyKeys", &[], &["propertyKey"], catalog::keys),
    (
        "dbms.components",
        &[],
        &["name", "versions", "edition"],
        catalog::components,
    ),
    ("db.ping", &[], &["success"], |_, _| Ok(vec![vec![true.into()]])),
    // An index is whole when the transaction that creates it commits.
    (
        "db.awaitIndexes",
        &[("timeOutSeconds?", T::INTEGER)],
        &[],
        |_, _| Ok(Rows::new()),
    ),
    (
        "db.awaitIndex",
        &[("indexName", T::STRING), ("timeOutSeconds?", T::INTEGER)],
        &[],
        |context, args| retrieval::index(context, &args[0], |_| true).map(|_| Rows::new()),
    ),
    ("#indexes", &[], catalog::INDEX_COLUMNS, catalog::indexes),
    (
        "#constraints",
        &[],
        catalog::CONSTRAINT_COLUMNS,
        catalog::constraints,
    ),
    (
        "db.index.vector.queryNodes",
        BY_VECTOR,
        &["node", "score"],
        |context, args| retrieval::nearest(Nodes, context, args),
    ),
    (
        "db.index.vector.queryRelationships",
        BY_VECTOR,
        &["relationship", "score"],
        |context, args| retrieval::nearest(Relationships, context, args),
    ),
    (
        "db.index.fulltext.queryNodes",
        BY_TEXT,
        &["node", "score"],
        |context, args| retrieval::matching(Nodes, context, args),
    ),
    (
        "db.index.fulltext.queryRelationships",
        BY_TEXT,
        &["relationship", "score"],
        |context, args| retrieval::matching(Relationships, context, args),
    ),
    (
        "db.create.setNodeVectorProperty",
        SET_VECTOR,
        &[],
        retrieval::set_vector,
    ),
    (
        "db.create.setRelationshipVectorProperty",
        SET_VECTOR,
        &[],
        retrieval::set_vector,
    ),
    (
        "orion.pageRank",
        &[("damping?", T::FLOAT)],
        &["node", "score"],
        algorithms::page_rank,
    ),
    (
        "orion.communities",
        &[("resolution?", T::FLOAT)],
        &["node", "community"],
        algorithms::communities,
    ),
    (
        "orion.components",
        &[("kind?", T::STRING)],
        &["node", "component"],
        algorithms::components,
    ),
    (
        "orion.shortestPath",
        &[("start", T::NODE), ("end", T::NODE), ("options?", T::MAP)],
        &["path", "cost"],
        algorithms::cheapest_path,
    ),
];

/// Whether the procedure with this name in lower case changes the graph.
pub(crate) fn writes(name: &str) -> bool {
    name.starts_with("db.create.")
}

pub(crate) fn named(name: &str) -> Result<Signature> {
    let entry = ALL.iter().find(|entry| entry.0.eq_ignore_ascii_case(name));
    let &(name, parameters, columns, run) =
        entry.ok_or_else(|| Kind::ProcedureNotFound.error(format!("there is no procedure {name}")))?;
    Ok(Signature {
        name: name.into(),
        parameters: parameters
            .iter()
            .map(|(name, type_)| (name.trim_end_matches('?').into(), *type_))
            .collect(),
        least: parameters.iter().filter(|(name, _)| !name.ends_with('?')).count(),
        columns: columns.iter().map(|column| Name::from(*column)).collect(),
        run: Arc::new(run),
    })
}

/// The entries of a map of options, in the order of `keys`. It must have no others.
fn options<const N: usize>(map: &Value, keys: [&str; N]) -> Result<[Value; N]> {
    let Value::Map(map) = map else {
        return Ok(keys.map(|_| Value::Null));
    };
    match map.keys().find(|key| !keys.contains(&&***key)) {
        Some(key) => Kind::ProcedureFailed.fail(format!(
            "there is no option {key}, but these: {}",
            keys.join(", ")
        )),
        None => Ok(keys.map(|key| map.get(key).cloned().into())),
    }
}
