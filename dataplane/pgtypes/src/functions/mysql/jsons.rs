//! MySQL's functions of JSON. A path names one value: it has no wildcards and no ranges.

use crate::functions::{Call, Function, lax, strict};
use crate::json::{Jsonb, unquoted};
use crate::mysql::json::{of_value, parse};
use crate::mysql::{Class, format};
use crate::raw::IntoValue;
use crate::{Error, Result, Value, state};
use std::mem::discriminant;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my__to_json any -> json", |call| value(call, 0)?.into_value()),
    // Less than zero, zero or more. The last argument says whether only equality counts.
    strict("_my__json_order json json bool -> int8", |call| {
        let (left, right) = (call.jsonb(0)?, call.jsonb(1)?);
        let rank = |json: &Jsonb| match json {
            Jsonb::Null => 0,
            Jsonb::Number(_) => 1,
            Jsonb::String(_) => 2,
            Jsonb::Object(_) => 3,
            Jsonb::Array(_) => 4,
            Jsonb::Bool(_) => 5,
        };
        if rank(&left) == rank(&right) && (3..5).contains(&rank(&left)) && !call.boolean(2)? {
            return Err(Error::unsupported("the order of JSON arrays and objects"));
        }
        (rank(&left).cmp(&rank(&right)).then(left.compare(&right)) as i64).into_value()
    }),
    strict("_my_json_extract json text -> json", |call| {
        let mut json = call.jsonb(0)?;
        find(&mut json, &path(call.text(1)?)?).cloned().into_value()
    }),
    strict("_my_json_unquote json -> text", |call| match call.jsonb(0)? {
        Jsonb::String(text) => text.into_value(),
        other => other.into_value(),
    }),
    strict("_my_json_unquote text -> text", |call| match call.text(0)? {
        text if text.len() > 1 && text.starts_with('"') && text.ends_with('"') => {
            unquoted(text)?.into_value()
        }
        text => text.into_value(),
    }),
    strict("_my_json_valid any -> bool", |call| {
        let is_text = matches!(call.types[0].class(), Class::Text | Class::Json);
        (is_text && parse(call.text(0)?).is_ok()).into_value()
    }),
    strict("_my_json_type json -> text", |call| {
        match call.jsonb(0)? {
            Jsonb::Null => "NULL",
            Jsonb::String(_) => "STRING",
            Jsonb::Number(number) if number.scale() > 0 => "DOUBLE",
            Jsonb::Number(_) => "INTEGER",
            Jsonb::Bool(_) => "BOOLEAN",
            Jsonb::Array(_) => "ARRAY",
            Jsonb::Object(_) => "OBJECT",
        }
        .into_value()
    }),
    strict("_my_json_length json -> int8", |call| match call.jsonb(0)? {
        Jsonb::Array(items) => items.len().into_value(),
        Jsonb::Object(members) => members.len().into_value(),
        _ => 1_i64.into_value(),
    }),
    strict("_my_json_keys json -> json", |call| match call.jsonb(0)? {
        Jsonb::Object(members) => {
            Jsonb::Array(members.into_iter().map(|it| Jsonb::String(it.0)).collect()).into_value()
        }
        _ => Ok(Value::Null),
    }),
    strict("_my_json_contains json json -> bool", |call| {
        contains(&call.jsonb(0)?, &call.jsonb(1)?).into_value()
    }),
    lax("_my_json_array -> json", |_| "[]".into_value()),
    lax("_my_json_array any ... -> json", |call| {
        let items = (0..call.arguments.len()).map(|index| value(call, index));
        Jsonb::Array(items.collect::<Result<_>>()?).into_value()
    }),
    lax("_my_json_object -> json", |_| "{}".into_value()),
    lax("_my_json_object any any ... -> json", |call| {
        let member = |at: usize| match call.has(at) && at + 1 < call.arguments.len() {
            true => Ok((
                format::string(call.arguments[at], call.types[at])?.into_owned(),
                value(call, at + 1)?,
            )),
            false => Err(Error::invalid_argument(
                "json_object() needs pairs of a name and a value",
            )),
        };
        Jsonb::object(
            (0..call.arguments.len())
                .step_by(2)
                .map(member)
                .collect::<Result<_>>()?,
        )
        .into_value()
    }),
    lax("_my_json_set json text any ... -> json", set),
    strict("_my_json_remove json text -> json", |call| {
        let (mut json, mut steps) = (call.jsonb(0)?, path(call.text(1)?)?);
        let last = steps.pop().ok_or_else(|| bad_path("$"))?;
        match (find(&mut json, &steps), last) {
            (Some(Jsonb::Object(members)), Step::Key(key)) => members.retain(|it| it.0 != key),
            (Some(Jsonb::Array(items)), Step::Index(at)) if at < items.len() => drop(items.remove(at)),
            _ => {}
        }
        json.into_value()
    }),
];

enum Step {
    Key(String),
    Index(usize),
}

fn value(call: &Call<'_>, index: usize) -> Result<Jsonb> {
    of_value(call.arguments[index], call.types[index])
}

fn bad_path(text: &str) -> Error {
    let text = crate::error::excerpt(text);
    let message =
        format_args!("Invalid JSON path expression '{text}'; wildcards and ranges are not supported");
    Error::new(state::INVALID_JSON_PATH, message)
}

fn path(text: &str) -> Result<Vec<Step>> {
    let read = || {
        let (mut rest, mut steps) = (text.trim_ascii().strip_prefix('$')?, Vec::new());
        while !rest.is_empty() {
            let (step, length) = match rest.split_at_checked(1)? {
                ("[", inner) => (
                    Step::Index(inner.split_once(']')?.0.parse().ok()?),
                    inner.find(']')? + 1,
                ),
                (".", quoted) if quoted.starts_with('"') => {
                    let mut strings = serde_json::Deserializer::from_str(quoted).into_iter();
                    (Step::Key(strings.next()?.ok()?), strings.byte_offset())
                }
                (".", name) if !name.starts_with(|it: char| it.is_ascii_digit()) => {
                    let name = name
                        .split(|it: char| !it.is_alphanumeric() && !matches!(it, '_' | '$'))
                        .next();
                    name.filter(|it| !it.is_empty())
                        .map(|it| (Step::Key(it.to_owned()), it.len()))?
                }
                _ => return None,
            };
            steps.push(step);
            rest = &rest[1 + length..];
        }
        Some(steps)
    };
    read().ok_or_else(|| bad_path(text))
}

/// A value that is no array counts as an array of itself.
fn find<'j>(json: &'j mut Jsonb, steps: &[Step]) -> Option<&'j mut Jsonb> {
    steps.iter().try_fold(json, |json, step| match (json, step) {
        (Jsonb::Object(members), Step::Key(key)) => {
            members.iter_mut().find(|it| it.0 == *key).map(|it| &mut it.1)
        }
        (Jsonb::Array(items), Step::Index(at)) => items.get_mut(*at),
        (other, Step::Index(0)) => Some(other),
        _ => None,
    })
}

fn set(call: &Call<'_>) -> Result<Value> {
    let count = call.arguments.len();
    if count.is_multiple_of(2) {
        return Err(Error::invalid_argument(
            "json_set() needs pairs of a path and a value",
        ));
    }
    if !call.has(0) || !(1..count).step_by(2).all(|at| call.has(at)) {
        return Ok(Value::Null);
    }
    let mut json = call.jsonb(0)?;
    for at in (1..count).step_by(2) {
        let (mut steps, new) = (path(call.text(at)?)?, value(call, at + 1)?);
        if let Some(old) = find(&mut json, &steps) {
            *old = new;
        } else {
            match (steps.pop(), find(&mut json, &steps)) {
                (Some(Step::Key(key)), Some(object)) => {
                    if let Jsonb::Object(members) = object {
                        members.push((key, new));
                        *object = Jsonb::object(std::mem::take(members));
                    }
                }
                (Some(Step::Index(_)), Some(Jsonb::Array(items))) => items.push(new),
                (Some(Step::Index(_)), Some(other)) => *other = Jsonb::Array(vec![other.clone(), new]),
                _ => {}
            }
        }
        // This keeps the depth within its limit.
        json = Jsonb::parse(&json.to_string())?;
    }
    json.into_value()
}

fn contains(target: &Jsonb, wanted: &Jsonb) -> bool {
    let has = |own: &[Jsonb], item: &Jsonb| {
        let is_alike = |it: &&Jsonb| discriminant(*it) == discriminant(item);
        own.iter().filter(is_alike).any(|it| contains(it, item))
    };
    match (target, wanted) {
        (Jsonb::Array(own), Jsonb::Array(items)) => items.iter().all(|item| has(own, item)),
        (Jsonb::Array(own), item) => has(own, item),
        (Jsonb::Object(own), Jsonb::Object(members)) => {
            (members.iter()).all(|(key, value)| own.iter().any(|it| it.0 == *key && contains(&it.1, value)))
        }
        _ => target.compare(wanted).is_eq(),
    }
}
