//! The functions of objects and documents.

use super::operators::element;
use super::{MANY, flag, functions};
use crate::store::{Collection, Object, split_id};
use crate::value::{entries, equals, get, merge, text};
use orion_graph::Value::{self, List, Map, Null, String};
use orion_graph::value::{Properties, map};
use orion_graph::{Context, Name, Result};

functions! { context;
    "#object" (0..=MANY) { all => {
        // Of equal keys, the first has the value.
        let entries = all.as_chunks().0.iter().rev().map(|[key, value]| (if key.is_null() { "null".into() } else { text(key) }, value.clone()));
        Properties::from_iter(entries)
    } }
    "HAS" (2..=2) { [Map(map), key] => map.contains_key(&text(key)), _ => false }
    "ATTRIBUTES" | "KEYS" (1..=3) { [Map(map), options @ ..] => Value::from_iter(public(map, options).map(|(key, _)| key.clone())) }
    "VALUES" (1..=2) { [Map(map), options @ ..] => Value::from_iter(public(map, options).map(|(_, value)| value.clone())) }
    "ENTRIES" (1..=1) { [Map(map)] => Value::from_iter(map.iter().map(|(key, value)| vec![key.clone().into(), value.clone()])) }
    "ZIP" (2..=2) { [List(keys), List(values)] if keys.len() == values.len() => Properties::from_iter(keys.iter().map(text).zip(values.iter().cloned()).rev()) }
    "VALUE" (2..=2) { [object @ Map(_), List(path)] if !path.is_empty() => path.iter().fold(object.clone(), |value, key| element(&value, key)) }
    "TRANSLATE" (2..=3) { [value, Map(map), default @ ..] => map.get(&text(value)).or(default.first()).unwrap_or(value).clone() }
    "KEEP" (2..=MANY) { [Map(map), names @ ..] => filtered(map, &listed(names), true, false) }
    "KEEP_RECURSIVE" (2..=MANY) { [Map(map), names @ ..] => filtered(map, &listed(names), true, true) }
    "UNSET" (2..=MANY) { [Map(map), names @ ..] => filtered(map, &listed(names), false, false) }
    "UNSET_RECURSIVE" (2..=MANY) { [Map(map), names @ ..] => filtered(map, &listed(names), false, true) }
    "MERGE" (1..=MANY) { all if merged(all, false).is_some() => merged(all, false) }
    "MERGE_RECURSIVE" (1..=MANY) { all if merged(all, true).is_some() => merged(all, true) }
    "MATCHES" (2..=3) { [document, examples, wants_index @ ..] => {
        let fits = |example: &Value| matches!((document, example), (Map(_), Map(wanted)) if wanted.iter().all(|(key, value)| equals(&get(document, key), value)));
        let position = examples.elements().iter().position(fits);
        if flag(wants_index) { Value::from(position.map_or(-1, |position| position as i64)) } else { position.is_some().into() }
    } }
    "PARSE_IDENTIFIER" (1..=1) { [id] if parts(id).is_some() => parts(id).map(|[collection, key]| map([("collection", collection), ("key", key)])) }
    "PARSE_COLLECTION" (1..=1) { [id] if parts(id).is_some() => parts(id).map(|[collection, _]| collection) }
    "PARSE_KEY" (1..=1) { [id] if parts(id).is_some() => parts(id).map(|[_, key]| key) }
    "IS_SAME_COLLECTION" (2..=2) { [name @ String(_), id] if parts(id).is_some() => parts(id).map(|[collection, _]| equals(&collection, name)) }
    "COLLECTION_COUNT" (1..=1) { [String(name)] => Collection::named(context, name)?.count(context)? }
    "DOCUMENT" (1..=2) { [collection @ .., List(ids)] => {
        let found = ids.iter().map(|id| lookup(context, collection.first(), id)).collect::<Result<Vec<_>>>()?;
        Value::from_iter(found.into_iter().filter(|document| !document.is_null()))
    }, [collection @ .., id] => lookup(context, collection.first(), id)? }
}

/// The document with an `_id`, or null.
pub(in crate::query) fn document(context: &mut Context<'_>, id: &str) -> Result<Value> {
    let Some((name, key)) = split_id(id) else {
        return Ok(Null);
    };
    Collection::find(context, name)?.map_or(Ok(Null), |collection| collection.get(context, key))
}

fn lookup(context: &mut Context<'_>, collection: Option<&Value>, id: &Value) -> Result<Value> {
    match (collection.map(text), id.as_str()) {
        (Some(name), Some(key)) if !key.contains('/') => document(context, &format!("{name}/{key}")),
        (name, Some(id))
            if name
                .as_ref()
                .is_none_or(|name| split_id(id).is_some_and(|(own, _)| own == &**name)) =>
        {
            document(context, id)
        }
        _ => Ok(Null),
    }
}

/// The collection and the key of an `_id`, or of a document.
fn parts(value: &Value) -> Option<[Value; 2]> {
    let id = if let Map(_) = value {
        get(value, "_id")
    } else {
        value.clone()
    };
    id.as_str()?
        .split_once('/')
        .filter(|(_, key)| !key.contains('/'))
        .map(|(collection, key)| [collection.into(), key.into()])
}

/// The attributes, without those of the system if the first option is true.
fn public<'a>(map: &'a Properties, options: &'a [Value]) -> impl Iterator<Item = (&'a Name, &'a Value)> {
    map.iter()
        .filter(|(key, _)| !flag(options) || !key.starts_with('_'))
}

fn listed(names: &[Value]) -> std::collections::BTreeSet<Name> {
    names.iter().flat_map(Value::elements).map(text).collect()
}

fn filtered(
    map: &Properties,
    names: &std::collections::BTreeSet<Name>,
    keeps: bool,
    is_deep: bool,
) -> Properties {
    let kept = map
        .iter()
        .filter(|(key, _)| names.contains(*key) == keeps)
        .map(|(key, value)| match value {
            Map(inner) if is_deep => (key.clone(), filtered(inner, names, keeps, is_deep).into()),
            _ => (key.clone(), value.clone()),
        });
    kept.collect()
}

fn merged(args: &[Value], is_deep: bool) -> Option<Properties> {
    let all = if let [List(all)] = args { all } else { args };
    all.iter().try_fold(Properties::new(), |merged, next| {
        matches!(next, Map(_)).then(|| merge(merged, &entries(next), is_deep, true))
    })
}
