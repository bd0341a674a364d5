//! Applies the [`Change`]s of a row. A change of null does nothing.

use crate::store::{Entity, EntityId, Table};
use crate::value::{Properties, json};
use crate::{Change, Context, Direction, Expr, Kind, Name, Result, Row, Value};

pub(super) fn apply(change: &Change, context: &mut Context<'_>, row: &mut Row) -> Result<()> {
    match change {
        Change::CreateNode(slot, labels, properties) => {
            let properties = stored(properties, context, row)?;
            row[*slot] = context.create_node(Entity {
                labels: labels.clone(),
                properties,
            })?;
        }
        Change::CreateEdge(slot, ends, label, properties) => {
            let [source, target] = ends.map(|end| match &row[end] {
                Value::Node(id) => Ok(*id),
                Value::Null => {
                    Kind::Semantic.fail("cannot create a relationship, because one of its nodes is null")
                }
                other => other.mismatch("a node"),
            });
            let properties = stored(properties, context, row)?;
            row[*slot] = context.create_edge(source?, label, target?, properties)?;
        }
        Change::SetProperty([entity, key, value]) => {
            let Some(id) = target(entity, context, row)? else {
                return Ok(());
            };
            let (key, value) = (name(&key.eval(context, row)?)?, value.eval(context, row)?);
            context.set_property(id, &key, value)?;
        }
        Change::AddProperties(entity, map) | Change::ReplaceProperties(entity, map) => {
            let Some(id) = target(entity, context, row)? else {
                return Ok(());
            };
            let mut new = properties(map, context, row)?;
            if matches!(change, Change::ReplaceProperties(..)) {
                context
                    .entity(id)?
                    .properties
                    .keys()
                    .for_each(|key| _ = new.entry(key.clone()).or_default());
            }
            new.into_iter()
                .try_for_each(|(key, value)| context.set_property(id, &key, value))?;
        }
        Change::AddLabels(node, labels) | Change::RemoveLabels(node, labels) => {
            let Some(id) = target(node, context, row)? else {
                return Ok(());
            };
            let labels = labels.eval(context, row)?;
            if id.0 != Table::Nodes || labels.is_null() {
                return Kind::Type.fail("only a node has labels, and a label must be a string");
            }
            for label in labels.elements() {
                let label = name(label)?;
                context.change(id, |node, counters| {
                    match (change, node.labels.contains(&label)) {
                        (Change::AddLabels(..), false) => {
                            node.labels.push(label);
                            counters.labels_added += 1;
                        }
                        (Change::RemoveLabels(..), true) => {
                            node.labels.retain(|other| *other != label);
                            counters.labels_removed += 1;
                        }
                        _ => {}
                    }
                })?;
            }
        }
        Change::Delete(expr) | Change::DetachDelete(expr) => {
            let entities = match expr.eval(context, row)? {
                Value::Null => Vec::new(),
                Value::Path(path) => {
                    let edges = path.edges.iter().map(|edge| (Table::Relationships, edge.id));
                    edges
                        .chain(path.nodes().map(|node| (Table::Nodes, node)))
                        .collect()
                }
                other => vec![
                    other
                        .entity()
                        .map_or_else(|| other.mismatch("a node, a relationship or a path"), Ok)?,
                ],
            };
            for id in entities {
                if id.0 == Table::Nodes && matches!(change, Change::DetachDelete(_)) {
                    let edges = context.edges(id.1, Direction::Both, &[], None)?;
                    edges
                        .iter()
                        .try_for_each(|edge| context.delete((Table::Relationships, edge.id)))?;
                }
                context.delete(id)?;
            }
        }
    }
    Ok(())
}

fn target(expr: &Expr, context: &mut Context<'_>, row: &mut Row) -> Result<Option<EntityId>> {
    match expr.eval(context, row)? {
        Value::Null => Ok(None),
        value => value
            .entity()
            .map_or_else(|| value.mismatch("a node or a relationship"), |id| Ok(Some(id))),
    }
}

fn name(value: &Value) -> Result<Name> {
    match value {
        Value::String(name) if name.is_empty() || name.contains('\0') => {
            Kind::Argument.fail("a label or a key must not be empty, or have a null character")
        }
        Value::String(name) => Ok(name.clone()),
        other => other.mismatch("a string"),
    }
}

/// The entries of a map, or the properties of an entity.
fn properties(expr: &Expr, context: &mut Context<'_>, row: &mut Row) -> Result<Properties> {
    let value = expr.eval(context, row)?;
    match (&value, value.entity()) {
        (Value::Map(map), _) => Ok(Properties::clone(map)),
        (_, Some(id)) => Ok(context.entity(id)?.properties.clone()),
        _ => value.mismatch("a map"),
    }
}

fn stored(expr: &Expr, context: &mut Context<'_>, row: &mut Row) -> Result<Properties> {
    let entries = properties(expr, context, row)?
        .into_iter()
        .filter(|(_, value)| !value.is_null());
    entries
        .map(|(key, value)| Ok((key, json::storable(value)?)))
        .collect()
}
