//! `/_api/collection` and `/_api/index`.

use super::{refuse, typed, unknown};
use crate::call::{Call, Reply};
use crate::error::{
    BAD_PARAMETER, DUPLICATE_NAME, FORBIDDEN, NO_INDEX, PART_OF_GRAPH, WRONG_COLLECTION_TYPE, fail,
    unsupported,
};
use crate::store::{Collection, Graph, Index, Object};
use crate::value::{get, text, truth, with};
use orion_graph::value::map;
use orion_graph::{Context, Result, Value};

const UNSUPPORTED: [&str; 3] = ["schema", "computedValues", "isSystem"];

fn summary(collection: &Collection) -> Value {
    let id = Value::from(collection.id.to_string());
    let kind = if collection.has_edges { 3 } else { 2 };
    map([
        ("id", id.clone()),
        ("globallyUniqueId", id),
        ("name", collection.name.as_str().into()),
        ("type", kind.into()),
        ("status", 3.into()),
        ("isSystem", false.into()),
    ])
}

fn properties(collection: &Collection) -> Value {
    let keys = map([
        (
            "type",
            if collection.has_uuid_keys {
                "uuid"
            } else {
                "traditional"
            }
            .into(),
        ),
        ("allowUserKeys", (!collection.refuses_user_keys).into()),
    ]);
    let own = [
        ("waitForSync", collection.waits_for_sync.into()),
        ("keyOptions", keys),
        ("statusString", "loaded".into()),
        ("cacheEnabled", false.into()),
    ];
    with(
        &summary(collection),
        own.into_iter()
            .chain([("schema", Value::Null), ("computedValues", Value::Null)]),
    )
}

fn create(body: &Value, context: &mut Context<'_>) -> Result<Collection> {
    refuse(body, &UNSUPPORTED)?;
    let keys = get(body, "keyOptions");
    let has_uuid_keys = match &*text(&get(&keys, "type")) {
        "" | "traditional" => false,
        "uuid" => true,
        other => return unsupported(&format!("keys of the type {other}")),
    };
    let has_edges = match &*text(&get(body, "type")) {
        "" | "2" | "document" => false,
        "3" | "edge" => true,
        _ => return fail(WRONG_COLLECTION_TYPE, "invalid collection type"),
    };
    let (name, refuses_user_keys) = (
        get(body, "name").as_str().unwrap_or_default().to_owned(),
        matches!(get(&keys, "allowUserKeys"), Value::Boolean(false)),
    );
    Collection {
        name,
        has_edges,
        has_uuid_keys,
        refuses_user_keys,
        waits_for_sync: truth(&get(body, "waitForSync")),
        ..Collection::default()
    }
    .create(context)
}

fn check_unused(collection: &Collection, context: &mut Context<'_>) -> Result<()> {
    let user = Graph::all(context)?
        .into_iter()
        .find(|graph| graph.has(&collection.name));
    user.map_or(Ok(()), |graph| {
        fail(
            PART_OF_GRAPH,
            format!(
                "must not drop or rename collection while part of graph {}",
                graph.name
            ),
        )
    })
}

pub(super) fn answer(call: &Call, path: &[&str], context: &mut Context<'_>) -> Result<Reply> {
    let ok = |body| Ok(Reply::envelope(200, body));
    let (mut collection, action) = match (&*call.method, path) {
        ("GET", []) => {
            return ok(map([(
                "result",
                Collection::all(context)?.iter().map(summary).collect(),
            )]));
        }
        ("POST", []) => return ok(properties(&create(&call.json(context)?, context)?)),
        (_, [name, action @ ..]) => (Collection::named(context, name)?, action),
        _ => return unknown(call),
    };
    ok(match (&*call.method, action) {
        ("GET", []) | ("PUT", ["load" | "unload" | "compact"]) => summary(&collection),
        ("GET", ["properties"]) => properties(&collection),
        ("GET", ["count"]) => with(
            &properties(&collection),
            [("count", collection.count(context)?.into())],
        ),
        ("PUT", ["truncate"]) => collection.truncate(context).map(|()| summary(&collection))?,
        ("PUT", ["properties"]) => {
            let body = call.json(context)?;
            refuse(&body, &UNSUPPORTED)?;
            collection.waits_for_sync = if let Value::Boolean(waits) = get(&body, "waitForSync") {
                waits
            } else {
                collection.waits_for_sync
            };
            collection.save(context).map(|()| properties(&collection))?
        }
        ("PUT", ["rename"]) => {
            check_unused(&collection, context)?;
            collection
                .rename(&text(&get(&call.json(context)?, "name")), context)
                .map(|()| summary(&collection))?
        }
        ("DELETE", []) => {
            check_unused(&collection, context)?;
            collection
                .drop(context)
                .map(|()| map([("id", collection.id.to_string().into())]))?
        }
        _ => return unknown(call),
    })
}

fn describe(collection: &Collection, index: &Index) -> Value {
    let kind = [(0, "primary"), (1, "edge")]
        .into_iter()
        .find(|(id, _)| *id == index.id)
        .map_or("persistent", |(_, kind)| kind);
    map([
        ("id", format!("{}/{}", collection.name, index.id).into()),
        ("name", index.name.as_str().into()),
        ("type", kind.into()),
        ("fields", index.fields.iter().map(String::as_str).collect()),
        ("unique", index.is_unique.into()),
        ("sparse", index.is_sparse.into()),
    ])
}

/// With those that every collection has.
fn all_indexes(collection: &Collection) -> Vec<Index> {
    let own = |id, name: &str, fields: &[&str]| Index {
        id,
        name: name.to_owned(),
        fields: fields.iter().map(|field| (*field).to_owned()).collect(),
        is_unique: id == 0,
        is_sparse: false,
    };
    [own(0, "primary", &["_key"])]
        .into_iter()
        .chain(collection.has_edges.then(|| own(1, "edge", &["_from", "_to"])))
        .chain(collection.indexes.clone())
        .collect()
}

fn ensure(mut collection: Collection, body: &Value, context: &mut Context<'_>) -> Result<Reply> {
    match get(body, "type").as_str() {
        Some("persistent" | "hash" | "skiplist") => {}
        Some(other) => return unsupported(&format!("indexes of the type {other}")),
        None => return fail(BAD_PARAMETER, "invalid index type"),
    }
    let name = text(&get(body, "name")).to_string();
    let new = Index {
        id: 0,
        name,
        fields: typed(&get(body, "fields"))?,
        is_unique: truth(&get(body, "unique")),
        is_sparse: truth(&get(body, "sparse")),
    };
    let is_alike = |old: &&Index| {
        (&old.fields, old.is_unique, old.is_sparse) == (&new.fields, new.is_unique, new.is_sparse)
    };
    let (status, index) = match collection.indexes.iter().find(is_alike) {
        Some(old) => (200, old.clone()),
        None if all_indexes(&collection).iter().any(|old| old.name == new.name) => {
            return fail(DUPLICATE_NAME, "duplicate value for `name`");
        }
        None => (201, collection.create_index(new, context)?),
    };
    Ok(Reply::envelope(
        status,
        with(
            &describe(&collection, &index),
            [("isNewlyCreated", (status == 201).into())],
        ),
    ))
}

pub(super) fn indexes(call: &Call, path: &[&str], context: &mut Context<'_>) -> Result<Reply> {
    let mut collection = Collection::named(
        context,
        path.first()
            .copied()
            .or(call.option("collection"))
            .unwrap_or_default(),
    )?;
    let all = all_indexes(&collection);
    let found = |id: &str| {
        all.iter()
            .find(|index| index.id.to_string() == id || index.name == id)
            .map_or_else(|| fail(NO_INDEX, "index not found"), Ok)
    };
    let body = match (&*call.method, path) {
        ("POST", []) => return ensure(collection, &call.json(context)?, context),
        ("GET", []) => {
            let described = Value::from_iter(all.iter().map(|index| describe(&collection, index)));
            let by_id = orion_graph::value::Properties::from_iter(
                described
                    .elements()
                    .iter()
                    .map(|index| (text(&get(index, "id")), index.clone())),
            );
            map([("indexes", described), ("identifiers", by_id.into())])
        }
        ("GET", [_, id]) => describe(&collection, found(id)?),
        ("DELETE", [_, id]) if found(id)?.id < 2 => {
            return fail(
                FORBIDDEN,
                "the primary index and the edge index cannot be dropped",
            );
        }
        ("DELETE", [_, id]) => {
            collection.drop_index(found(id)?.id, context)?;
            map([("id", get(&describe(&collection, found(id)?), "id"))])
        }
        _ => return unknown(call),
    };
    Ok(Reply::envelope(200, body))
}
