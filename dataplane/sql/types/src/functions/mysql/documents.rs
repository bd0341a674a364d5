//! MySQL's functions that combine JSON documents, or that take several paths.

use super::jsons::{Put, put, removed, value};
use super::paths::{as_items, children, find, find_all, path, pattern};
use crate::functions::{Call, Function, lax, strict};
use crate::json::{self, Json, Kind, normalized};
use crate::raw::IntoValue;
use crate::{Error, Result, Value};

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my_json_extract json text text ... -> json", |call| {
        let (json, mut found) = (call.json(0)?, Vec::new());
        for index in 1..call.arguments.len() {
            found.extend(find_all(json, &pattern(call.text(index)?)?));
        }
        let texts = found.iter().map(|json| Ok(json.text()));
        (!found.is_empty())
            .then(|| crate::text::enclosed("[", texts, ", ", "]"))
            .into_value()
    }),
    strict("_my_json_contains_path json text text text ... -> bool", |call| {
        let (json, mut found) = (call.json(0)?, Vec::new());
        for index in 2..call.arguments.len() {
            found.push(!find_all(json, &pattern(call.text(index)?)?).is_empty());
        }
        match call.text(1)?.to_ascii_lowercase().as_str() {
            "one" => found.contains(&true).into_value(),
            "all" => (!found.contains(&false)).into_value(),
            _ => Err(Error::invalid_argument(
                "json_contains_path() needs 'one' or 'all'",
            )),
        }
    }),
    strict("_my_json_remove json text text ... -> json", |call| {
        (1..call.arguments.len())
            .try_fold(call.text(0)?.to_owned(), |text, index| {
                removed(Json::parse(&text)?, call.text(index)?)
            })
            .into_value()
    }),
    lax("_my_json_insert json text any ... -> json", |call| {
        put(call, Put::Insert)
    }),
    lax("_my_json_replace json text any ... -> json", |call| {
        put(call, Put::Replace)
    }),
    lax("_my_json_array_append json text any -> json", |call| {
        if !call.has(0) || !call.has(1) {
            return Ok(Value::Null);
        }
        let (json, new) = (call.json(0)?, value(call, 2)?);
        match find(json, &path(call.text(1)?)?) {
            Some(old) => json
                .replacing(old, &json::array_of(as_items(old).map(Json::text).chain([&*new])))
                .into_value(),
            None => json.into_value(),
        }
    }),
    strict("_my_json_merge_preserve json json ... -> json", |call| {
        merged(call, preserving)
    }),
    lax("_my_json_merge_patch json json -> json", |call| {
        match call.has(1) {
            true if call.has(0) => merged(call, patched),
            true => Some(call.json(1)?)
                .filter(|patch| patch.kind() != Kind::Object)
                .into_value(),
            false => Ok(Value::Null),
        }
    }),
    strict("_my_json_overlaps json json -> bool", |call| {
        let (left, right) = (call.jsonb(0)?, call.jsonb(1)?);
        match (left.kind(), right.kind()) {
            (Kind::Object, Kind::Object) => {
                let mut overlaps = false;
                for (key, own) in left.members() {
                    overlaps |= right
                        .member(&key.content()?)
                        .is_some_and(|other| is_equal(own, other));
                }
                overlaps.into_value()
            }
            _ => as_items(left)
                .any(|own| as_items(right).any(|other| is_equal(own, other)))
                .into_value(),
        }
    }),
    strict("_my__member_of any json -> bool", |call| {
        let wanted = value(call, 0)?;
        let wanted = Json::parse(&wanted)?;
        as_items(call.jsonb(1)?)
            .any(|item| is_equal(item, wanted))
            .into_value()
    }),
    strict("_my_json_quote text -> text", |call| {
        json::quoted(call.text(0)?).into_value()
    }),
    strict("_my_json_depth json -> int8", |call| {
        let (mut level, mut depth) = (vec![call.json(0)?], 0_i64);
        while !level.is_empty() {
            (level, depth) = (level.into_iter().flat_map(children).collect(), depth + 1);
        }
        depth.into_value()
    }),
    // The members of JSON_OBJECTAGG, each as an object of its own, in an array.
    strict("_my__object_of json -> json", |call| {
        normalized(&json::object_of(call.json(0)?.items().flat_map(Json::members))).into_value()
    }),
];

fn is_equal(left: Json<'_>, right: Json<'_>) -> bool {
    orion_heap::checkpoint(left.text().len() + right.text().len());
    left.kind() == right.kind() && left.compare(right).is_eq()
}

type Merge = fn(Json<'_>, Json<'_>) -> Result<String>;

fn merged(call: &Call<'_>, merge: Merge) -> Result<Value> {
    let next = |text: String, index| merge(Json::parse_jsonb(&text)?, call.jsonb(index)?);
    normalized(&(1..call.arguments.len()).try_fold(call.text(0)?.to_owned(), next)?).into_value()
}

fn preserving(left: Json<'_>, right: Json<'_>) -> Result<String> {
    if (left.kind(), right.kind()) != (Kind::Object, Kind::Object) {
        return Ok(json::array_of(as_items(left).chain(as_items(right))));
    }
    let mut members = Vec::from_iter(
        left.members()
            .map(|(key, own)| (key.text().to_owned(), own.text().to_owned())),
    );
    for (key, new) in right.members() {
        orion_heap::checkpoint(left.text().len());
        let both = left
            .member(&key.content()?)
            .map(|old| preserving(old, new))
            .transpose()?;
        members.push((
            key.text().to_owned(),
            both.unwrap_or_else(|| new.text().to_owned()),
        ));
    }
    Ok(json::object_of(members))
}

/// RFC 7396.
fn patched(target: Json<'_>, patch: Json<'_>) -> Result<String> {
    if patch.kind() != Kind::Object {
        return Ok(patch.text().to_owned());
    }
    let (empty, mut members) = (Json::parse("{}")?, Vec::new());
    let target = if target.kind() == Kind::Object {
        target
    } else {
        empty
    };
    for (key, old) in target.members() {
        orion_heap::checkpoint(patch.text().len());
        members.extend(
            patch
                .member(&key.content()?)
                .is_none()
                .then(|| (key.text().to_owned(), old.text().to_owned())),
        );
    }
    for (key, new) in patch.members().filter(|(_, new)| new.kind() != Kind::Null) {
        orion_heap::checkpoint(target.text().len());
        members.push((
            key.text().to_owned(),
            patched(target.member(&key.content()?).unwrap_or(empty), new)?,
        ));
    }
    Ok(json::object_of(members))
}
