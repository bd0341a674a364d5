//! Runs the commands that create and drop indexes and constraints.

use crate::ast::{Definition, Expr, Statement};
use crate::compile::Compiler;
use crate::parser::unsupported;
use orion_graph::store::{Index, IndexKind, Similarity};
use orion_graph::value::Properties;
use orion_graph::{Context, Kind, Result, Value};

/// The options that Orion takes. The others tune Neo4j's own search, and change no exact result.
const OPTIONS: [&str; 7] = [
    "vector.dimensions",
    "vector.similarity_function",
    "fulltext.analyzer",
    "fulltext.eventually_consistent",
    "vector.quantization.enabled",
    "vector.hnsw.m",
    "vector.hnsw.ef_construction",
];

pub(crate) fn run(command: &Statement, context: &mut Context<'_>) -> Result<()> {
    let existing = context.indexes()?;
    match command {
        Statement::Create(definition) => create(definition, &existing, context),
        Statement::Drop {
            is_constraint,
            name,
            is_optional,
        } => {
            let name = name_of(name, context)?;
            match (existing.iter().find(|index| index.name == name), is_constraint) {
                (Some(index), _) if (index.kind == IndexKind::Unique) == *is_constraint => {
                    context.drop_index(index)
                }
                (Some(_), false) => Kind::IndexNotFound.fail(format!(
                    "the index `{name}` belongs to a constraint; use DROP CONSTRAINT"
                )),
                _ if *is_optional => Ok(()),
                (_, true) => Kind::ConstraintNotFound.fail(format!("there is no constraint `{name}`")),
                (_, false) => Kind::IndexNotFound.fail(format!("there is no index `{name}`")),
            }
        }
        Statement::Query(_) => Ok(()),
    }
}

fn name_of(name: &Expr, context: &mut Context<'_>) -> Result<String> {
    let name = Compiler::new(context, &[]).constant(name)?;
    name.as_str()
        .filter(|name| !name.is_empty())
        .map_or_else(|| name.mismatch("a name"), |name| Ok(name.to_owned()))
}

fn create(definition: &Definition, existing: &[Index], context: &mut Context<'_>) -> Result<()> {
    let options = definition
        .options
        .as_ref()
        .map(|options| Compiler::new(context, &[]).constant(options))
        .transpose()?;
    let kind = kind_of(definition.kind, &configuration(options.unwrap_or_default())?)?;
    let (labels, keys) = (definition.labels.clone(), definition.keys.clone());
    let name = match &definition.name {
        Some(name) => name_of(name, context)?,
        None => format!(
            "{}_{}_{}",
            definition.kind.to_lowercase(),
            labels.join("_"),
            keys.join("_")
        ),
    };
    let mut new = Index {
        id: 0,
        name,
        kind,
        table: definition.table,
        labels,
        keys,
    };
    while definition.name.is_none() && existing.iter().any(|old| old.name == new.name) {
        new.name.push('_');
    }
    let family = |kind: IndexKind| {
        std::mem::discriminant(if kind == IndexKind::Unique {
            &IndexKind::Range
        } else {
            &kind
        })
    };
    let is_alike = |old: &Index| {
        (family(old.kind), old.table, &old.labels, &old.keys)
            == (family(kind), new.table, &new.labels, &new.keys)
    };
    match existing.iter().find(|old| old.name == new.name || is_alike(old)) {
        None => context.create_index(new),
        // An index that is not unique must not pass for the constraint that was asked for.
        Some(old) if definition.is_optional && (kind != IndexKind::Unique || old.kind == kind) => Ok(()),
        Some(old) => Kind::SchemaConflict.fail(format!(
            "the index or constraint `{}` has this name or covers the same properties",
            old.name
        )),
    }
}

/// The entries of `indexConfig`.
fn configuration(options: Value) -> Result<Properties> {
    let entries = |value: &Value| match value {
        Value::Map(map) => Ok(Properties::clone(map)),
        Value::Null => Ok(Properties::new()),
        other => other.mismatch("a map"),
    };
    let mut configuration = Properties::new();
    for (key, value) in entries(&options)?
        .iter()
        .filter(|(key, _)| !key.eq_ignore_ascii_case("indexProvider"))
    {
        if !key.eq_ignore_ascii_case("indexConfig") {
            return Kind::Argument.fail(format!("there is no option {key}"));
        }
        configuration = entries(value)?;
    }
    match configuration.keys().find(|key| !OPTIONS.contains(&&***key)) {
        Some(key) => unsupported(&format!("the index option {key}")),
        None => Ok(configuration),
    }
}

fn kind_of(kind: &str, configuration: &Properties) -> Result<IndexKind> {
    let text = |key: &str| {
        configuration
            .get(key)
            .map(|value| value.as_str().unwrap_or_default().to_lowercase())
    };
    Ok(match kind {
        "UNIQUE" => IndexKind::Unique,
        "TEXT" => IndexKind::Text,
        "FULLTEXT" if text("fulltext.analyzer").is_some_and(|name| name != "standard-no-stop-words") => {
            return unsupported("other analyzers than standard-no-stop-words");
        }
        "FULLTEXT" => IndexKind::FullText,
        "VECTOR" => IndexKind::Vector {
            dimensions: match configuration.get("vector.dimensions") {
                Some(&Value::Integer(count @ 1..=4096)) => count as u32,
                _ => {
                    return Kind::Argument
                        .fail("a vector index needs the option `vector.dimensions`, from 1 to 4096");
                }
            },
            similarity: match text("vector.similarity_function").as_deref() {
                None | Some("cosine") => Similarity::Cosine,
                Some("euclidean") => Similarity::Euclidean,
                Some(_) => {
                    return Kind::Argument
                        .fail("`vector.similarity_function` must be 'cosine' or 'euclidean'");
                }
            },
        },
        _ => IndexKind::Range,
    })
}
