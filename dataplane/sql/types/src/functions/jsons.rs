//! The functions and operators of `json` and `jsonb`.
//!
//! A part of a `jsonb`'s text is in the working form too, so both types share the functions that extract.

use super::{Call, Function, lax, strict};
use crate::json::{self, Json, Kind, Member, normalized};
use crate::raw::IntoValue;
use crate::{Base, Error, Result, Value, state};

pub(super) static RECENT: &[Function] = &[
    strict("jsonb_path_match jsonb jsonpath -> bool", path_match),
    strict("jsonb_path_match jsonb jsonpath jsonb -> bool", path_match),
];

pub(super) static FUNCTIONS: &[Function] = &[
    strict("-> J text -> J", |call| {
        as_json(call.json(0)?.member(call.text(1)?))
    }),
    strict("-> J int4 -> J", |call| as_json(item(call)?)),
    strict("->> J text -> text", |call| {
        as_text(call.json(0)?.member(call.text(1)?))
    }),
    strict("->> J int4 -> text", |call| as_text(item(call)?)),
    strict("#> J text[] -> J", |call| as_json(at_path(call)?)),
    strict("#>> J text[] -> text", |call| as_text(at_path(call)?)),
    strict("J_typeof J -> text", |call| {
        let names = [
            ("{", "object"),
            ("[", "array"),
            ("\"", "string"),
            ("t", "boolean"),
            ("f", "boolean"),
            ("n", "null"),
        ];
        let text = call.text(0)?.trim_ascii_start();
        names
            .iter()
            .find(|(start, _)| text.starts_with(start))
            .map_or("number", |it| it.1)
            .into_value()
    }),
    strict("J_array_length J -> int4", |call| {
        items(call)?.count().into_value()
    }),
    strict("_items J -> J[]", |call| {
        call.array_of(items(call)?.map(Json::text))
    }),
    strict("_item_texts J -> text[]", |call| {
        call.array_of(items(call)?.map(Json::unquoted))
    }),
    strict("_keys J -> text[]", |call| {
        call.array_of(members(call)?.map(|(key, _)| key.content()))
    }),
    strict("_values J -> J[]", |call| {
        call.array_of(members(call)?.map(|(_, value)| value.text()))
    }),
    strict("_value_texts J -> text[]", |call| {
        call.array_of(members(call)?.map(|(_, value)| value.unquoted()))
    }),
    strict("to_J any -> J", |call| call.result_of(call.to_json(0)?)),
    lax("J_build_array -> J", |_| "[]".into_value()),
    lax("J_build_array any ... -> J", |call| {
        let items = (0..call.arguments.len()).map(|index| call.to_json(index));
        call.result_of(format!("[{}]", items.collect::<Result<Vec<_>>>()?.join(", ")))
    }),
    lax("J_build_object -> J", |_| "{}".into_value()),
    lax("J_build_object any ... -> J", |call| {
        call.result_of(format!("{{{}}}", pairs(call, " : ")?.join(", ")))
    }),
    lax("_row_to_json any ... -> json", |call| {
        format!("{{{}}}", pairs(call, ":")?.join(",")).into_value()
    }),
    lax("_member any any -> text", |call| {
        pairs(call, " : ")?.concat().into_value()
    }),
    strict("@> jsonb jsonb -> bool", |call| {
        let (own, other) = (call.jsonb(0)?, call.jsonb(1)?);
        match own.kind() == Kind::Array && other.is_scalar() {
            true => own.items().any(|item| item.contains(other)).into_value(),
            false => own.contains(other).into_value(),
        }
    }),
    strict("? jsonb text -> bool", |call| {
        has_key(call.jsonb(0)?, call.text(1)?).into_value()
    }),
    strict("?| jsonb text[] -> bool", |call| {
        has_keys(call)?.contains(&true).into_value()
    }),
    strict("?& jsonb text[] -> bool", |call| {
        (!has_keys(call)?.contains(&false)).into_value()
    }),
    strict("|| jsonb jsonb -> jsonb", |call| {
        let (left, right) = (call.json(0)?, call.json(1)?);
        let joined = match (left.kind(), right.kind()) {
            (Kind::Object, Kind::Object) => {
                json::object_of(left.written_members().chain(right.written_members()))
            }
            _ => json::array_of(as_items(left).chain(as_items(right))),
        };
        normalized(&joined).into_value()
    }),
    strict("- jsonb text -> jsonb", |call| {
        without_keys(call.json(0)?, &[Some(call.text(1)?.to_owned())])
    }),
    strict("- jsonb text[] -> jsonb", |call| {
        without_keys(call.json(0)?, &call.steps()?)
    }),
    strict("- jsonb int4 -> jsonb", |call| match call.json(0)? {
        array if array.kind() == Kind::Array => match position(call.integer(1)?, array) {
            Some(index) => normalized(&json::without_item(array, index)).into_value(),
            None => array.into_value(),
        },
        _ => Err(Error::invalid_argument(
            "only an array has elements that an integer can delete",
        )),
    }),
    strict("#- jsonb text[] -> jsonb", |call| changed(call, Change::Remove)),
    strict("jsonb_set jsonb text[] jsonb -> jsonb", |call| {
        changed(call, Change::Set(call.json(2)?))
    }),
    strict("jsonb_set jsonb text[] jsonb bool -> jsonb", |call| {
        match call.boolean(3)? {
            true => changed(call, Change::Set(call.json(2)?)),
            false => changed(call, Change::Replace(call.json(2)?)),
        }
    }),
    strict("jsonb_strip_nulls jsonb -> jsonb", |call| {
        normalized(&without_nulls(call.jsonb(0)?)).into_value()
    }),
];

impl Call<'_> {
    fn to_json(&self, index: usize) -> Result<String> {
        json::of_value(self.arguments[index], self.types[index], &self.zone)
    }

    /// Converts a JSON text to the result's type.
    fn result_of(&self, text: String) -> Result<Value> {
        if self.result.base == Base::Jsonb {
            normalized(&text).into_value()
        } else {
            text.into_value()
        }
    }

    /// The second argument, as an array of texts.
    fn steps(&self) -> Result<Vec<Option<String>>> {
        let text = |step| match step {
            Value::Text(text) => Some(text),
            _ => None,
        };
        self.elements(1)?.map(|step| step.map(text)).collect()
    }
}

/// The index of an array's element. A negative subscript counts from the end.
fn position(subscript: i64, array: Json<'_>) -> Option<usize> {
    let length = array.items().count();
    let index = if subscript < 0 {
        subscript + length as i64
    } else {
        subscript
    };
    usize::try_from(index).ok().filter(|index| *index < length)
}

fn item_at(subscript: i64, array: Json<'_>) -> Option<Json<'_>> {
    let index = usize::try_from(subscript)
        .ok()
        .or_else(|| position(subscript, array));
    array.items().nth(index?)
}

/// The elements of an array, or else the value itself.
fn as_items(json: Json<'_>) -> impl Iterator<Item = Json<'_>> {
    json.items().chain((json.kind() != Kind::Array).then_some(json))
}

fn item<'a>(call: &Call<'a>) -> Result<Option<Json<'a>>> {
    let (json, subscript) = (call.json(0)?, call.integer(1)?);
    // PostgreSQL keeps a scalar `jsonb` as an array of one.
    match json.is_scalar() && call.types[0].base == Base::Jsonb {
        true => Ok(matches!(subscript, 0 | -1).then_some(json)),
        false => Ok(item_at(subscript, json)),
    }
}

fn at_path<'a>(call: &Call<'a>) -> Result<Option<Json<'a>>> {
    let next = |json: Json<'a>, step: Option<String>| match json.kind() {
        Kind::Array => item_at(step?.trim_ascii_start().parse::<i32>().ok()?.into(), json),
        _ => json.member(&step?),
    };
    Ok(call.steps()?.into_iter().try_fold(call.json(0)?, next))
}

fn as_json(json: Option<Json<'_>>) -> Result<Value> {
    json.map(Json::text).into_value()
}

fn as_text(json: Option<Json<'_>>) -> Result<Value> {
    json.map(Json::unquoted).into_value()
}

fn items<'a>(call: &Call<'a>) -> Result<impl Iterator<Item = Json<'a>> + use<'a>> {
    match call.json(0)? {
        array if array.kind() == Kind::Array => Ok(array.items()),
        _ => Err(Error::invalid_argument("the JSON value is not an array")),
    }
}

fn members<'a>(call: &Call<'a>) -> Result<impl Iterator<Item = Member<'a>> + use<'a>> {
    match call.json(0)? {
        object if object.kind() == Kind::Object => Ok(object.written_members()),
        _ => Err(Error::invalid_argument("the JSON value is not an object")),
    }
}

/// Takes the arguments for keys and values in turn.
fn pairs(call: &Call<'_>, colon: &str) -> Result<Vec<String>> {
    if call.arguments.len() % 2 == 1 {
        return Err(Error::invalid_argument(
            "argument list must have even number of elements",
        ));
    }
    let pair = |index: usize| {
        if !call.has(index) {
            return Err(Error::new(
                state::NULL_VALUE_NOT_ALLOWED,
                "a key must not be null",
            ));
        }
        if matches!(call.types[index].scalar(), None | Some(Base::Json | Base::Jsonb)) {
            return Err(Error::invalid_argument(
                "a key must be scalar, not array, composite or json",
            ));
        }
        let key = call.to_json(index)?;
        let key = Json::parse(&key)?.unquoted()?.unwrap_or_default();
        Ok(format!(
            "{}{colon}{}",
            json::quoted(&key),
            call.to_json(index + 1)?
        ))
    };
    (0..call.arguments.len()).step_by(2).map(pair).collect()
}

fn has_key(json: Json<'_>, key: &str) -> bool {
    json.member(key).is_some() || as_items(json).any(|item| item.is_string(key))
}

fn has_keys(call: &Call<'_>) -> Result<Vec<bool>> {
    let json = call.jsonb(0)?;
    Ok(call
        .steps()?
        .iter()
        .flatten()
        .map(|key| has_key(json, key))
        .collect())
}

fn without_keys(json: Json<'_>, keys: &[Option<String>]) -> Result<Value> {
    let is_kept = |name: Json<'_>| {
        orion_heap::checkpoint(keys.len() * name.text().len());
        !keys.iter().flatten().any(|key| name.is_string(key))
    };
    let kept = match json.kind() {
        Kind::Object => json::object_of(json.written_members().filter(|(key, _)| is_kept(*key))),
        Kind::Array => json::array_of(json.items().filter(|item| is_kept(*item))),
        _ => return Err(Error::invalid_argument("cannot delete from scalar")),
    };
    normalized(&kept).into_value()
}

/// What happens at the end of a path.
#[derive(Clone, Copy)]
enum Change<'a> {
    Remove,
    Replace(Json<'a>),
    /// Also adds the value if only the last step is missing.
    Set(Json<'a>),
}

fn changed(call: &Call<'_>, change: Change<'_>) -> Result<Value> {
    let root = call.json(0)?;
    if root.is_scalar() {
        return Err(Error::invalid_argument("cannot change a path in a scalar"));
    }
    if root.kind() == Kind::Array && root.items().next().is_none() && !matches!(change, Change::Set(_)) {
        return root.into_value();
    }
    let steps = call.steps()?.into_iter().collect::<Option<Vec<String>>>();
    let steps = steps.ok_or_else(|| Error::new(state::NULL_VALUE_NOT_ALLOWED, "a path element is null"))?;
    let Some((last, way)) = steps.split_last() else {
        return root.into_value();
    };
    let subscript =
        |step: &str| (step.parse::<i32>().map(i64::from)).map_err(|_| Error::invalid_input("integer", step));
    let child = |parent, step: &str| match Json::kind(parent) {
        Kind::Array => subscript(step).map(|subscript| item_at(subscript, parent)),
        _ => Ok(parent.member(step)),
    };
    let mut parent = root;
    for step in way {
        let Some(found) = child(parent, step)? else {
            return root.into_value();
        };
        parent = found;
    }
    let changed = match (change, child(parent, last)?, parent.kind()) {
        (Change::Replace(new) | Change::Set(new), Some(old), _) => {
            return root.replacing(old, new.text()).into_value();
        }
        (Change::Remove, Some(old), Kind::Array) => json::array_of(
            parent
                .items()
                .filter(|item| !std::ptr::eq(item.text(), old.text())),
        ),
        (Change::Remove, Some(_), _) => {
            json::object_of(parent.written_members().filter(|(key, _)| !key.is_string(last)))
        }
        (Change::Set(new), None, Kind::Object) => json::with_member(parent, last, new.text()),
        (Change::Set(new), None, Kind::Array) => match subscript(last)? {
            ..0 => json::array_of([new].into_iter().chain(parent.items())),
            _ => json::array_of(parent.items().chain([new])),
        },
        _ => return root.into_value(),
    };
    root.replacing(parent, &changed).into_value()
}

fn without_nulls(json: Json<'_>) -> String {
    match json.kind() {
        Kind::Array => json::array_of(json.items().map(without_nulls)),
        Kind::Object => {
            let kept = json.members().filter(|(_, value)| value.kind() != Kind::Null);
            json::object_of(kept.map(|(key, value)| (key.text().to_owned(), without_nulls(value))))
        }
        _ => json.text().to_owned(),
    }
}

fn path_match(call: &Call<'_>) -> Result<Value> {
    let variables = match call.has(2) {
        true => call.jsonb(2)?,
        false => Json::parse("{}")?,
    };
    let comparison = crate::json_path::Comparison::parse(call.text(1)?)?;
    comparison.matches(call.jsonb(0)?, variables)?.into_value()
}
