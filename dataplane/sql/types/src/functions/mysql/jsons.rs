//! MySQL's functions of JSON.

use super::paths::{Place, Step, bad_path, find, find_all, names_one, path, pattern};
use crate::functions::{Call, Function, lax, strict};
use crate::json::{self, Json, Kind, normalized};
use crate::mysql::json::{of_value, parse};
use crate::mysql::{Class, format};
use crate::raw::IntoValue;
use crate::{Error, Result, Value};
use std::borrow::Cow;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my__to_json any -> json", |call| value(call, 0)?.into_value()),
    // Less than zero, zero or more. The last argument says whether only equality counts.
    strict("_my__json_order json json bool -> int8", |call| {
        let (left, right) = (call.jsonb(0)?, call.jsonb(1)?);
        let rank = |json: Json<'_>| match json.kind() {
            Kind::Null => 0,
            Kind::Number => 1,
            Kind::String => 2,
            Kind::Object => 3,
            Kind::Array => 4,
            Kind::Bool => 5,
        };
        if left.kind() == right.kind() && !left.is_scalar() && !call.boolean(2)? {
            return Err(Error::unsupported("the order of JSON arrays and objects"));
        }
        (rank(left).cmp(&rank(right)).then_with(|| left.compare(right)) as i64).into_value()
    }),
    strict("_my_json_extract json text -> json", |call| {
        let steps = pattern(call.text(1)?)?;
        match &find_all(call.json(0)?, &steps)[..] {
            [] => Ok(Value::Null),
            [only] if names_one(&steps) => only.into_value(),
            all => crate::text::enclosed("[", all.iter().map(|json| Ok(json.text())), ", ", "]").into_value(),
        }
    }),
    strict("_my_json_unquote json -> text", |call| match call.json(0)? {
        string if string.kind() == Kind::String => string.unquoted().into_value(),
        other => other.into_value(),
    }),
    strict("_my_json_unquote text -> text", |call| match call.text(0)? {
        text if text.len() > 1 && text.starts_with('"') && text.ends_with('"') => {
            Json::parse(text)?.unquoted().into_value()
        }
        text => text.into_value(),
    }),
    strict("_my_json_valid any -> bool", |call| {
        let is_text = matches!(call.types[0].class(), Class::Text | Class::Json);
        (is_text && parse(call.text(0)?).is_ok()).into_value()
    }),
    strict("_my_json_type json -> text", |call| {
        let json = call.json(0)?;
        match json.kind() {
            Kind::Null => "NULL",
            Kind::String => "STRING",
            Kind::Number if json.number()?.scale() > 0 => "DOUBLE",
            Kind::Number => "INTEGER",
            Kind::Bool => "BOOLEAN",
            Kind::Array => "ARRAY",
            Kind::Object => "OBJECT",
        }
        .into_value()
    }),
    strict("_my_json_length json -> int8", |call| {
        let json = call.json(0)?;
        match json.kind() {
            Kind::Array => json.items().count().into_value(),
            Kind::Object => json.members().len().into_value(),
            _ => 1_i64.into_value(),
        }
    }),
    strict("_my_json_keys json -> json", |call| match call.json(0)? {
        object if object.kind() == Kind::Object => {
            normalized(&json::array_of(object.members().map(|(key, _)| key))).into_value()
        }
        _ => Ok(Value::Null),
    }),
    strict("_my_json_contains json json -> bool", |call| {
        contains(call.jsonb(0)?, call.jsonb(1)?).into_value()
    }),
    lax("_my_json_array -> json", |_| "[]".into_value()),
    lax("_my_json_array any ... -> json", |call| {
        let items = (0..call.arguments.len()).map(|index| value(call, index));
        crate::text::enclosed("[", items, ", ", "]").into_value()
    }),
    lax("_my_json_object -> json", |_| "{}".into_value()),
    lax("_my_json_object any any ... -> json", |call| {
        let member = |at: usize| match call.has(at) && at + 1 < call.arguments.len() {
            true => Ok((
                json::quoted(&format::string(call.arguments[at], call.types[at])?),
                value(call, at + 1)?,
            )),
            false => Err(Error::invalid_argument(
                "json_object() needs pairs of a name and a value",
            )),
        };
        let members = (0..call.arguments.len()).step_by(2).map(member);
        normalized(&json::object_of(members.collect::<Result<Vec<_>>>()?)).into_value()
    }),
    lax("_my_json_set json text any ... -> json", |call| {
        put(call, Put::Set)
    }),
    strict("_my_json_remove json text -> json", |call| {
        removed(call.json(0)?, call.text(1)?).into_value()
    }),
];

/// Which of JSON_SET's two effects a function has.
#[derive(Clone, Copy, PartialEq)]
pub(super) enum Put {
    Set,
    Insert,
    Replace,
}

pub(super) fn removed(json: Json<'_>, text: &str) -> Result<String> {
    let mut steps = path(text)?;
    let last = steps.pop().ok_or_else(|| bad_path("$"))?;
    match (find(json, &steps), last) {
        (Some(object), Step::Key(name)) if object.kind() == Kind::Object => {
            let kept = object.written_members().filter(|(key, _)| !key.is_string(&name));
            json.replacing(object, &json::object_of(kept))
        }
        (Some(array), Step::Index(place))
            if let Some(at) = place
                .index_in(array)
                .filter(|at| array.items().nth(*at).is_some()) =>
        {
            json.replacing(array, &json::without_item(array, at))
        }
        _ => Ok(json.text().to_owned()),
    }
}

pub(super) fn value(call: &Call<'_>, index: usize) -> Result<String> {
    of_value(call.arguments[index], call.types[index])
}

pub(super) fn put(call: &Call<'_>, put: Put) -> Result<Value> {
    let count = call.arguments.len();
    if count.is_multiple_of(2) {
        return Err(Error::invalid_argument(
            "this function of JSON needs pairs of a path and a value",
        ));
    }
    if !call.has(0) || !(1..count).step_by(2).all(|at| call.has(at)) {
        return Ok(Value::Null);
    }
    let mut text = Cow::from(call.text(0)?);
    for at in (1..count).step_by(2) {
        let (mut steps, new) = (path(call.text(at)?)?, value(call, at + 1)?);
        let json = Json::parse(&text)?;
        let (old, new) = match (find(json, &steps), steps.pop(), find(json, &steps)) {
            (Some(_), ..) if put == Put::Insert => continue,
            (Some(old), ..) => (old, new),
            _ if put == Put::Replace => continue,
            (_, Some(Step::Index(Place::FromLast(_))), _) => {
                return Err(Error::unsupported("a place before the start of an array"));
            }
            (_, Some(Step::Key(key)), Some(object)) if object.kind() == Kind::Object => {
                (object, json::with_member(object, &key, &new))
            }
            (_, Some(Step::Index(_)), Some(array)) if array.kind() == Kind::Array => (
                array,
                json::array_of(array.items().map(Json::text).chain([&*new])),
            ),
            (_, Some(Step::Index(_)), Some(other)) => (other, json::array_of([other.text(), &new])),
            _ => (json, json.text().to_owned()),
        };
        text = json.replacing(old, &new)?.into();
    }
    text.into_value()
}

fn contains(target: Json<'_>, wanted: Json<'_>) -> bool {
    let has = |item: Json<'_>| target.items().any(|own| contains(own, item));
    match (target.kind(), wanted.kind()) {
        (Kind::Array, Kind::Array) => wanted.items().all(has),
        (Kind::Array, _) => has(wanted),
        (Kind::Object, Kind::Object) => target.has_members_of(wanted, contains),
        _ => target.compare(wanted).is_eq(),
    }
}
