//! `/_api/gharial`: named graphs, and their vertices and edges.

use super::documents::{Operation, tagged};
use super::{refuse, typed, unknown};
use crate::call::{Call, Reply};
use crate::error::{
    ALREADY_ORPHAN, BAD_EDGE, DUPLICATE_GRAPH, FOREIGN_VERTEX, ILLEGAL_NAME, MALFORMED_DEFINITION,
    NO_COLLECTION, NO_DOCUMENT, NO_EDGE_COLLECTION, NO_GRAPH, NO_ORPHAN, NO_VERTEX_COLLECTION,
    USED_IN_DEFINITION, WRONG_VERTEX_COLLECTION, fail, unsupported,
};
use crate::json;
use crate::store::{Collection, EdgeDefinition, Graph, Object, split_id};
use crate::value::{entries, get, text, with};
use orion_graph::value::map;
use orion_graph::{Context, Result, Value};

fn describe(graph: &Graph, context: &mut Context<'_>) -> Result<Value> {
    let own = json::read(&serde_json::to_vec(graph).unwrap_or_default(), context)?;
    Ok(with(
        &own,
        [
            ("_key", graph.name.as_str().into()),
            ("_id", format!("_graphs/{}", graph.name).into()),
        ],
    ))
}

fn commit(mut graph: Graph, context: &mut Context<'_>) -> Result<Reply> {
    graph.check(context).and_then(|()| graph.commit(context))?;
    let described = describe(&graph, context)?;
    Ok(tagged(
        Reply::envelope(202, map([("graph", described.clone())])),
        &described,
    ))
}

fn create(body: &Value, context: &mut Context<'_>) -> Result<Reply> {
    let options = get(body, "options");
    refuse(body, &["isSmart", "isDisjoint"]).and(refuse(
        &options,
        &["isSmart", "isDisjoint", "smartGraphAttribute"],
    ))?;
    if get(&options, "replicationFactor").as_str().is_some() {
        return unsupported("satellite graphs");
    }
    let known = entries(body).into_iter().filter(|(_, value)| !value.is_null());
    let graph: Graph = typed(&orion_graph::value::Properties::from_iter(known).into())?;
    match Graph::find(context, &graph.name)? {
        _ if split_id(&format!("_graphs/{}", graph.name)).is_none() => {
            fail(ILLEGAL_NAME, "illegal name for a graph")
        }
        Some(_) => fail(DUPLICATE_GRAPH, "graph already exists"),
        None => commit(graph, context),
    }
}

/// Drops those of the collections that no graph has.
fn drop_unused(names: impl IntoIterator<Item = String>, context: &mut Context<'_>) -> Result<()> {
    let graphs = Graph::all(context)?;
    names
        .into_iter()
        .filter(|name| !graphs.iter().any(|graph| graph.has(name)))
        .try_for_each(|name| Collection::find(context, &name)?.map_or(Ok(()), |found| found.drop(context)))
}

pub(super) fn answer(call: &Call, path: &[&str], context: &mut Context<'_>) -> Result<Reply> {
    let ok = |name, value| Ok(Reply::envelope(200, map([(name, value)])));
    let (mut graph, rest) = match (&*call.method, path) {
        ("GET", []) => {
            return ok(
                "graphs",
                Graph::all(context)?
                    .iter()
                    .map(|graph| describe(graph, context))
                    .collect::<Result<_>>()?,
            );
        }
        ("POST", []) => return create(&call.json(context)?, context),
        (_, [name, rest @ ..]) => (Graph::named(context, name)?, rest),
        _ => return fail(NO_GRAPH, "graph not found"),
    };
    let edge_collections = Vec::from_iter(
        graph
            .edge_definitions
            .iter()
            .map(|definition| definition.collection.clone()),
    );
    let definition = |context: &mut Context<'_>| {
        typed::<EdgeDefinition>(&call.json(context)?)
            .or_else(|_| fail(MALFORMED_DEFINITION, "malformed edge definition"))
    };
    let mut dropped = None;
    match (&*call.method, rest) {
        ("GET", []) => return ok("graph", describe(&graph, context)?),
        ("GET", ["vertex"]) => return ok("collections", graph.vertex_collections().into_iter().collect()),
        ("GET", ["edge"]) => return ok("collections", edge_collections.into_iter().collect()),
        ("POST", [kind @ ("vertex" | "edge"), name]) => {
            return element(call, &graph, kind, name, None, context);
        }
        (_, [kind @ ("vertex" | "edge"), name, key]) => {
            return element(call, &graph, kind, name, Some(key), context);
        }
        ("DELETE", []) => {
            graph.forget(context)?;
            drop_unused(
                graph
                    .vertex_collections()
                    .into_iter()
                    .chain(edge_collections)
                    .filter(|_| call.flag("dropCollections")),
                context,
            )?;
            return Ok(Reply::envelope(202, map([("removed", true.into())])));
        }
        ("POST", ["vertex"]) => match text(&get(&call.json(context)?, "collection")).to_string() {
            name if graph.linked().contains(&name) => {
                return fail(USED_IN_DEFINITION, "collection already used in edge def");
            }
            name if graph.orphan_collections.contains(&name) => {
                return fail(ALREADY_ORPHAN, "collection used in orphans");
            }
            name => _ = graph.orphan_collections.insert(name),
        },
        ("DELETE", ["vertex", name]) if graph.orphan_collections.remove(*name) => {
            dropped = call.flag("dropCollection").then_some(name)
        }
        ("DELETE", ["vertex", name]) if graph.has(name) => {
            return fail(NO_ORPHAN, "collection is not in list of orphan collections");
        }
        ("DELETE", ["vertex", _]) => {
            return fail(
                NO_VERTEX_COLLECTION,
                "vertex collection does not exist or is not part of the graph",
            );
        }
        ("POST", ["edge"]) => graph.edge_definitions.push(definition(context)?),
        ("PUT" | "DELETE", ["edge", name]) if graph.definition(name).is_none() => {
            return fail(NO_EDGE_COLLECTION, "edge collection not used in graph");
        }
        ("PUT", ["edge", name]) => {
            let new = EdgeDefinition {
                collection: (*name).to_owned(),
                ..definition(context)?
            };
            for mut other in Graph::all(context)?
                .into_iter()
                .filter(|other| other.definition(name).is_some())
            {
                other.redefine(name, Some(&new));
                other.commit(context)?;
            }
            graph.redefine(name, Some(&new));
        }
        ("DELETE", ["edge", name]) => {
            graph.redefine(name, None);
            dropped = call.flag("dropCollections").then_some(name);
        }
        _ => return unknown(call),
    }
    let reply = commit(graph, context)?;
    drop_unused(dropped.map(|name| (*name).to_owned()), context).map(|()| reply)
}

/// Fails unless each end that the edge has is a vertex that its definition allows.
fn check_ends(
    graph: &Graph,
    definition: &EdgeDefinition,
    edge: &Value,
    context: &mut Context<'_>,
) -> Result<()> {
    for (end, allowed) in [
        (get(edge, "_from"), &definition.from),
        (get(edge, "_to"), &definition.to),
    ]
    .into_iter()
    .filter(|(end, _)| !end.is_null())
    {
        let Some((name, key)) = end.as_str().and_then(split_id) else {
            return fail(BAD_EDGE, "edge attribute missing or invalid");
        };
        if !allowed.contains(name) {
            return fail(
                if graph.has(name) {
                    WRONG_VERTEX_COLLECTION
                } else {
                    FOREIGN_VERTEX
                },
                format!("the edge definition does not allow the collection {name} at this end"),
            );
        }
        if Collection::named(context, name)?.get(context, key)?.is_null() {
            return fail(NO_DOCUMENT, "document not found");
        }
    }
    Ok(())
}

/// Removes the edges of all graphs that lead to or from a document, and in turn those of these edges.
fn remove_edges(id: Value, context: &mut Context<'_>) -> Result<()> {
    let names = std::collections::BTreeSet::from_iter(
        Graph::all(context)?
            .into_iter()
            .flat_map(|graph| graph.edge_definitions)
            .map(|definition| definition.collection),
    );
    let (collections, mut removed) = (
        names
            .iter()
            .map(|name| Collection::named(context, name))
            .collect::<Result<Vec<_>>>()?,
        vec![id],
    );
    while let Some(id) = removed.pop() {
        for (collection, end) in collections
            .iter()
            .flat_map(|collection| [(collection, "_from"), (collection, "_to")])
        {
            for edge in collection.edges(context, end, &text(&id))? {
                removed.push(get(&collection.remove(context, edge)?.old, "_id"));
            }
        }
    }
    Ok(())
}

/// Reads or writes a vertex or an edge. An insert has no key.
fn element(
    call: &Call,
    graph: &Graph,
    kind: &str,
    name: &str,
    key: Option<&str>,
    context: &mut Context<'_>,
) -> Result<Reply> {
    let definition = graph.definition(name).filter(|_| kind == "edge");
    if definition.is_none() && (kind == "edge" || !graph.vertex_collections().contains(name)) {
        return fail(
            NO_COLLECTION,
            format!("collection or view not found: {name} is no {kind} collection of the graph"),
        );
    }
    let collection = Collection::named(context, name)?;
    let (operation, body) = (
        Operation::new(call, &collection)?,
        if matches!(&*call.method, "POST" | "PUT" | "PATCH") {
            call.json(context)?
        } else {
            Value::Null
        },
    );
    let old = match key.map(|key| operation.target(context, key, &body)).transpose()? {
        Some(Err(reply)) => return Ok(reply),
        found => found.and_then(std::result::Result::ok).into(),
    };
    definition.map_or(Ok(()), |definition| check_ends(graph, definition, &body, context))?;
    let (own, versions) = operation.outcome(&operation.apply(context, old, &body)?);
    let status = if operation.status() == 201 && key.is_some() {
        200
    } else {
        operation.status()
    };
    if call.method == "DELETE" {
        return remove_edges(get(&own, "_id"), context)
            .map(|()| Reply::envelope(status, with(&map(versions), [("removed", true.into())])));
    }
    Ok(tagged(
        Reply::envelope(status, with(&map(versions), [(kind, own.clone())])),
        &own,
    ))
}
