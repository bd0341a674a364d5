//! Algorithms over the graph. Those for all nodes are the graph functions of SQL.

use super::{Rows, options};
use orion_api::Value as Cell;
use orion_graph::store::{Table, integer};
use orion_graph::value::{Edge, Path};
use orion_graph::{Context, Direction, Kind, Name, Result, Value};
use std::cmp::Reverse;
use std::collections::{BinaryHeap, HashMap};
use std::sync::Arc;

/// Runs a function over all relationships. `rest` has its further arguments.
fn over_all(context: &mut Context<'_>, function: &str, rest: &str, argument: Cell) -> Result<Rows> {
    // A database that has never had a node lacks the table.
    if context.nodes_from(None, i64::MIN, 1)?.is_empty() {
        return Ok(Rows::new());
    }
    context.select(
        &format!("SELECT * FROM {function}('cypher_relationships', 'source', 'target', {rest})"),
        &[argument],
        |row| {
            vec![
                Value::Node(integer(&row[0])),
                if let Cell::Real(score) = row[1] {
                    score.into()
                } else {
                    integer(&row[1]).into()
                },
            ]
        },
    )
}

pub(super) fn page_rank(context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    over_all(
        context,
        "graph_pagerank",
        "NULL, ?",
        Cell::Real(args[0].as_float().unwrap_or(0.85)),
    )
}

pub(super) fn communities(context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    over_all(
        context,
        "graph_communities",
        "NULL, ?",
        Cell::Real(args[0].as_float().unwrap_or(1.0)),
    )
}

pub(super) fn components(context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    over_all(
        context,
        "graph_components",
        "?",
        Cell::Text(args[0].as_str().unwrap_or("weak").to_owned()),
    )
}

/// Dijkstra's algorithm.
pub(super) fn cheapest_path(context: &mut Context<'_>, args: &[Value]) -> Result<Rows> {
    let (&Value::Node(start), &Value::Node(end)) = (&args[0], &args[1]) else {
        return Ok(Rows::new());
    };
    let [types, weight, direction] = options(&args[2], ["types", "weight", "direction"])?;
    let name = |value: &Value| {
        value
            .as_str()
            .map_or_else(|| value.mismatch("a string"), |name| Ok(Name::from(name)))
    };
    let types = types.elements().iter().map(name).collect::<Result<Vec<_>>>()?;
    let weight = (!weight.is_null()).then(|| name(&weight)).transpose()?;
    let direction = match direction.as_str() {
        _ if direction.is_null() => Direction::Out,
        Some("out") => Direction::Out,
        Some("in") => Direction::In,
        Some("both") => Direction::Both,
        _ => return Kind::ProcedureFailed.fail("the direction must be 'out', 'in' or 'both'"),
    };
    // The bits of floats that are not negative have the order of their values.
    let mut open = BinaryHeap::from([Reverse((0, start))]);
    let mut best = HashMap::<i64, (f64, Option<Arc<Edge>>)>::from([(start, (0.0, None))]);
    while let Some(Reverse((bits, node))) = open.pop().filter(|Reverse((_, node))| *node != end) {
        let cost = f64::from_bits(bits);
        if cost > best[&node].0 {
            continue;
        }
        for edge in context.edges(node, direction, &types, None)? {
            let (total, other) = (
                cost + weight_of(context, &edge, weight.as_ref())?,
                edge.other(node),
            );
            if best.get(&other).is_none_or(|(known, _)| total < *known) {
                best.insert(other, (total, Some(edge)));
                open.push(Reverse((total.to_bits(), other)));
            }
        }
    }
    let (Some(&(cost, _)), mut edges, mut node) = (best.get(&end), Vec::new(), end) else {
        return Ok(Rows::new());
    };
    while let Some(edge) = &best[&node].1 {
        node = edge.other(node);
        edges.push(Arc::clone(edge));
    }
    edges.reverse();
    Ok(vec![vec![Path { start, edges }.into(), cost.into()]])
}

fn weight_of(context: &mut Context<'_>, edge: &Edge, key: Option<&Name>) -> Result<f64> {
    let Some(key) = key else { return Ok(1.0) };
    let weight = context
        .entity((Table::Relationships, edge.id))?
        .properties
        .get(key)
        .and_then(Value::as_float);
    weight.filter(|weight| *weight >= 0.0).ok_or_else(|| {
        Kind::ProcedureFailed.error(format!(
            "the `{key}` of the relationship {} is not a number that is zero or more",
            edge.id
        ))
    })
}
