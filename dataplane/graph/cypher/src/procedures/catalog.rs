//! The procedures that describe the graph and its indexes.

use super::Rows;
use orion_graph::store::{Index, IndexKind, Similarity, Table, text};
use orion_graph::value::map;
use orion_graph::{Context, Result, Value};

/// The release of Neo4j that Orion says it is, because clients choose their queries by it.
pub const NEO4J_VERSION: &str = "5.26.0";

pub(super) const INDEX_COLUMNS: &[&str] = &[
    "id",
    "name",
    "state",
    "populationPercent",
    "type",
    "entityType",
    "labelsOrTypes",
    "properties",
    "owningConstraint",
    "options",
];
pub(super) const CONSTRAINT_COLUMNS: &[&str] = &[
    "id",
    "name",
    "type",
    "entityType",
    "labelsOrTypes",
    "properties",
    "ownedIndex",
    "options",
];

/// The procedure behind `SHOW INDEXES` or `SHOW CONSTRAINTS`, its columns, and how many are shown without
/// `YIELD`.
pub(crate) fn shown(is_of_indexes: bool) -> (&'static str, &'static [&'static str], usize) {
    let (name, columns) = if is_of_indexes {
        ("#indexes", INDEX_COLUMNS)
    } else {
        ("#constraints", CONSTRAINT_COLUMNS)
    };
    (name, columns, columns.len() - 1)
}

fn names(context: &mut Context<'_>, sql: &str) -> Result<Rows> {
    context.select(sql, &[], |row| vec![text(&row[0]).into()])
}

pub(super) fn labels(context: &mut Context<'_>, _: &[Value]) -> Result<Rows> {
    names(context, "SELECT DISTINCT label FROM cypher_labels")
}

pub(super) fn types(context: &mut Context<'_>, _: &[Value]) -> Result<Rows> {
    names(
        context,
        "SELECT DISTINCT type FROM cypher_relationships ORDER BY 1",
    )
}

pub(super) fn keys(context: &mut Context<'_>, _: &[Value]) -> Result<Rows> {
    names(
        context,
        "SELECT key FROM cypher_nodes, json_each(properties) UNION SELECT key FROM cypher_relationships, json_each(properties)",
    )
}

pub(super) fn components(_: &mut Context<'_>, _: &[Value]) -> Result<Rows> {
    Ok(vec![vec![
        "Neo4j Kernel".into(),
        Value::from_iter([NEO4J_VERSION]),
        "community".into(),
    ]])
}

/// The columns from `entityType` to `options`.
fn definition(index: &Index) -> [Value; 5] {
    let configuration = match index.kind {
        IndexKind::Vector {
            dimensions,
            similarity,
        } => map([
            ("vector.dimensions", i64::from(dimensions).into()),
            (
                "vector.similarity_function",
                if similarity == Similarity::Cosine {
                    "COSINE"
                } else {
                    "EUCLIDEAN"
                }
                .into(),
            ),
        ]),
        _ => map([]),
    };
    [
        if index.table == Table::Nodes {
            "NODE"
        } else {
            "RELATIONSHIP"
        }
        .into(),
        index.labels.iter().cloned().collect(),
        index.keys.iter().cloned().collect(),
        (index.kind == IndexKind::Unique)
            .then_some(index.name.as_str())
            .into(),
        map([("indexConfig", configuration)]),
    ]
}

fn by_name(context: &mut Context<'_>) -> Result<impl Iterator<Item = Index> + use<>> {
    let mut all = context.indexes()?;
    all.sort_by(|a, b| a.name.cmp(&b.name));
    Ok(all.into_iter())
}

pub(super) fn indexes(context: &mut Context<'_>, _: &[Value]) -> Result<Rows> {
    let row = |index: Index| {
        let kind = match index.kind {
            IndexKind::Range | IndexKind::Unique => "RANGE",
            IndexKind::Text => "TEXT",
            IndexKind::FullText => "FULLTEXT",
            IndexKind::Vector { .. } => "VECTOR",
        };
        [
            [
                index.id.into(),
                index.name.as_str().into(),
                "ONLINE".into(),
                100.0.into(),
                kind.into(),
            ],
            definition(&index),
        ]
        .concat()
    };
    Ok(by_name(context)?.map(row).collect())
}

pub(super) fn constraints(context: &mut Context<'_>, _: &[Value]) -> Result<Rows> {
    let row = |index: Index| {
        let kind = if index.table == Table::Nodes {
            "UNIQUENESS"
        } else {
            "RELATIONSHIP_UNIQUENESS"
        };
        [
            &[index.id.into(), index.name.as_str().into(), kind.into()][..],
            &definition(&index),
        ]
        .concat()
    };
    Ok(by_name(context)?
        .filter(|index| index.kind == IndexKind::Unique)
        .map(row)
        .collect())
}
