//! The functions and operators of `json` and `jsonb`.
//!
//! A part of a `jsonb`'s text is in the working form too, so both types share the functions that extract.

use super::{Call, Function, check_product, lax, strict};
use crate::json::{self, Jsonb, Level};
use crate::raw::IntoValue;
use crate::{Base, Error, Result, Value, state};

pub(super) static FUNCTIONS: &[Function] = &[
    strict("-> J text -> J", |call| {
        member(call.text(0)?, call.text(1)?)?.into_value()
    }),
    strict("-> J int4 -> J", |call| item(call)?.into_value()),
    strict("->> J text -> text", |call| {
        as_text(member(call.text(0)?, call.text(1)?)?)
    }),
    strict("->> J int4 -> text", |call| as_text(item(call)?)),
    strict("#> J text[] -> J", |call| at_path(call)?.into_value()),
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
    strict("J_array_length J -> int4", |call| items(call)?.len().into_value()),
    strict("_items J -> J[]", |call| call.array_of(items(call)?)),
    strict("_item_texts J -> text[]", |call| texts(call, items(call)?)),
    strict("_keys J -> text[]", |call| call.array_of(members(call)?.0)),
    strict("_values J -> J[]", |call| call.array_of(members(call)?.1)),
    strict("_value_texts J -> text[]", |call| texts(call, members(call)?.1)),
    strict("to_J any -> J", |call| call.json(call.to_json(0)?)),
    lax("J_build_array -> J", |_| "[]".into_value()),
    lax("J_build_array any ... -> J", |call| {
        let items = (0..call.arguments.len()).map(|index| call.to_json(index));
        call.json(format!("[{}]", items.collect::<Result<Vec<_>>>()?.join(", ")))
    }),
    lax("J_build_object -> J", |_| "{}".into_value()),
    lax("J_build_object any ... -> J", |call| {
        call.json(format!("{{{}}}", pairs(call, " : ")?.join(", ")))
    }),
    lax("_row_to_json any ... -> json", |call| {
        format!("{{{}}}", pairs(call, ":")?.join(",")).into_value()
    }),
    lax("_member any any -> text", |call| {
        pairs(call, " : ")?.concat().into_value()
    }),
    strict("@> jsonb jsonb -> bool", |call| {
        check_product(call.text(0)?.len(), call.text(1)?.len())?;
        match (call.jsonb(0)?, call.jsonb(1)?) {
            (own, other @ (Jsonb::Array(_) | Jsonb::Object(_))) => own.contains(&other),
            (own @ Jsonb::Array(_), scalar) => own.contains(&Jsonb::Array(vec![scalar])),
            (own, scalar) => own.contains(&scalar),
        }
        .into_value()
    }),
    strict("? jsonb text -> bool", |call| {
        has_key(&call.jsonb(0)?, call.text(1)?).into_value()
    }),
    strict("?| jsonb text[] -> bool", |call| {
        has_keys(call)?.contains(&true).into_value()
    }),
    strict("?& jsonb text[] -> bool", |call| {
        (!has_keys(call)?.contains(&false)).into_value()
    }),
    strict("|| jsonb jsonb -> jsonb", |call| {
        let items = |value| match value {
            Jsonb::Array(items) => items,
            other => vec![other],
        };
        match (call.jsonb(0)?, call.jsonb(1)?) {
            (Jsonb::Object(left), Jsonb::Object(right)) => Jsonb::object([left, right].concat()),
            (left, right) => Jsonb::Array([items(left), items(right)].concat()),
        }
        .into_value()
    }),
    strict("- jsonb text -> jsonb", |call| {
        without_keys(call.jsonb(0)?, &[Some(call.text(1)?.to_owned())])
    }),
    strict("- jsonb text[] -> jsonb", |call| {
        without_keys(call.jsonb(0)?, &call.steps()?)
    }),
    strict("- jsonb int4 -> jsonb", |call| match call.jsonb(0)? {
        Jsonb::Array(mut items) => {
            position(call.integer(1)?, items.len()).map(|index| items.remove(index));
            Jsonb::Array(items).into_value()
        }
        _ => Err(Error::invalid_argument(
            "only an array has elements that an integer can delete",
        )),
    }),
    strict("#- jsonb text[] -> jsonb", |call| changed(call, None, false)),
    strict("jsonb_set jsonb text[] jsonb -> jsonb", |call| {
        changed(call, Some(call.jsonb(2)?), true)
    }),
    strict("jsonb_set jsonb text[] jsonb bool -> jsonb", |call| {
        changed(call, Some(call.jsonb(2)?), call.boolean(3)?)
    }),
    strict("jsonb_strip_nulls jsonb -> jsonb", |call| {
        let mut value = call.jsonb(0)?;
        strip_nulls(&mut value);
        value.into_value()
    }),
];

impl Call<'_> {
    fn to_json(&self, index: usize) -> Result<String> {
        json::of_value(self.arguments[index], self.types[index], &self.zone)
    }

    /// Converts a JSON text to the result's type.
    fn json(&self, text: String) -> Result<Value> {
        if self.result.base == Base::Jsonb {
            Jsonb::parse(&text)?.into_value()
        } else {
            text.into_value()
        }
    }

    /// The second argument, as an array of texts.
    fn steps(&self) -> Result<Vec<Option<String>>> {
        let steps = self.elements(1)?;
        check_product(steps.len(), self.text(0)?.len())?;
        let text = |step| match step {
            Value::Text(text) => Some(text),
            _ => None,
        };
        Ok(steps.into_iter().map(text).collect())
    }
}

/// A negative subscript counts from the end.
fn position(subscript: i64, length: usize) -> Option<usize> {
    let index = if subscript < 0 {
        subscript + length as i64
    } else {
        subscript
    };
    usize::try_from(index).ok().filter(|index| *index < length)
}

fn member<'a>(json: &'a str, key: &str) -> Result<Option<&'a str>> {
    Ok(match Level::parse(json)? {
        Level::Object(members) => members
            .iter()
            .rfind(|(name, _)| name == key)
            .map(|(_, value)| *value),
        _ => None,
    })
}

fn item<'a>(call: &Call<'a>) -> Result<Option<&'a str>> {
    let items = match Level::parse(call.text(0)?)? {
        Level::Array(items) => items,
        // PostgreSQL keeps a scalar `jsonb` as an array of one.
        Level::Scalar(scalar) if call.types[0].base == Base::Jsonb => vec![scalar],
        _ => Vec::new(),
    };
    Ok(position(call.integer(1)?, items.len()).map(|index| items[index]))
}

fn at_path<'a>(call: &Call<'a>) -> Result<Option<&'a str>> {
    let mut json = call.text(0)?.trim_ascii();
    for step in call.steps()? {
        let found = match (Level::parse(json)?, step) {
            (Level::Array(items), Some(step)) => {
                let subscript = step.trim_ascii_start().parse::<i32>().ok();
                subscript
                    .and_then(|it| position(it.into(), items.len()))
                    .map(|index| items[index])
            }
            (Level::Object(members), Some(step)) => members.iter().rfind(|it| it.0 == step).map(|it| it.1),
            _ => None,
        };
        match found {
            Some(found) => json = found,
            None => return Ok(None),
        }
    }
    Ok(Some(json))
}

fn as_text(json: Option<&str>) -> Result<Value> {
    json.map(json::unquoted).transpose()?.into_value()
}

fn texts(call: &Call<'_>, values: Vec<&str>) -> Result<Value> {
    call.array_of(
        values
            .into_iter()
            .map(json::unquoted)
            .collect::<Result<Vec<_>>>()?,
    )
}

fn items<'a>(call: &Call<'a>) -> Result<Vec<&'a str>> {
    match Level::parse(call.text(0)?)? {
        Level::Array(items) => Ok(items),
        _ => Err(Error::invalid_argument("the JSON value is not an array")),
    }
}

fn members<'a>(call: &Call<'a>) -> Result<(Vec<String>, Vec<&'a str>)> {
    match Level::parse(call.text(0)?)? {
        Level::Object(members) => Ok(members.into_iter().unzip()),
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
        let key = json::unquoted(&call.to_json(index)?)?.unwrap_or_default();
        Ok(format!(
            "{}{colon}{}",
            json::quoted(&key),
            call.to_json(index + 1)?
        ))
    };
    (0..call.arguments.len()).step_by(2).map(pair).collect()
}

fn has_key(value: &Jsonb, key: &str) -> bool {
    let is_key = |value: &Jsonb| matches!(value, Jsonb::String(string) if string == key);
    match value {
        Jsonb::Object(members) => members.iter().any(|(name, _)| name == key),
        Jsonb::Array(items) => items.iter().any(is_key),
        scalar => is_key(scalar),
    }
}

fn has_keys(call: &Call<'_>) -> Result<Vec<bool>> {
    let value = call.jsonb(0)?;
    Ok(call
        .steps()?
        .iter()
        .flatten()
        .map(|key| has_key(&value, key))
        .collect())
}

fn without_keys(mut value: Jsonb, keys: &[Option<String>]) -> Result<Value> {
    let is_named = |name: &String| keys.iter().flatten().any(|key| key == name);
    match &mut value {
        Jsonb::Object(members) => members.retain(|(name, _)| !is_named(name)),
        Jsonb::Array(items) => items.retain(|item| !matches!(item, Jsonb::String(name) if is_named(name))),
        _ => return Err(Error::invalid_argument("cannot delete from scalar")),
    }
    value.into_value()
}

/// Replaces or removes what is at the path. `creates` adds it if only the last step is missing.
fn changed(call: &Call<'_>, new: Option<Jsonb>, creates: bool) -> Result<Value> {
    let mut root = call.jsonb(0)?;
    match &root {
        Jsonb::Array(items) if items.is_empty() && !creates => return root.into_value(),
        Jsonb::Array(_) | Jsonb::Object(_) => {}
        _ => return Err(Error::invalid_argument("cannot change a path in a scalar")),
    }
    let steps = call.steps()?.into_iter().collect::<Option<Vec<String>>>();
    let steps = steps.ok_or_else(|| Error::new(state::NULL_VALUE_NOT_ALLOWED, "a path element is null"))?;
    change(&mut root, &steps, new, creates)?;
    root.into_value()
}

fn change(value: &mut Jsonb, steps: &[String], new: Option<Jsonb>, creates: bool) -> Result<()> {
    let Some((step, rest)) = steps.split_first() else {
        return Ok(());
    };
    match value {
        Jsonb::Object(members) => match (members.iter().position(|(name, _)| name == step), new) {
            (Some(index), new) if !rest.is_empty() => change(&mut members[index].1, rest, new, creates)?,
            (Some(index), None) => drop(members.remove(index)),
            (found, Some(new)) if rest.is_empty() && (creates || found.is_some()) => {
                members.push((step.clone(), new));
                *value = Jsonb::object(std::mem::take(members));
            }
            _ => {}
        },
        Jsonb::Array(items) => {
            let subscript = step
                .parse::<i32>()
                .map_err(|_| Error::invalid_input("integer", step))?;
            match (position(subscript.into(), items.len()), new) {
                (Some(index), new) if !rest.is_empty() => change(&mut items[index], rest, new, creates)?,
                (Some(index), None) => drop(items.remove(index)),
                (Some(index), Some(new)) => items[index] = new,
                (None, Some(new)) if rest.is_empty() && creates => {
                    items.insert(if subscript < 0 { 0 } else { items.len() }, new)
                }
                _ => {}
            }
        }
        _ => {}
    }
    Ok(())
}

fn strip_nulls(value: &mut Jsonb) {
    match value {
        Jsonb::Array(items) => items.iter_mut().for_each(strip_nulls),
        Jsonb::Object(members) => {
            members.retain(|(_, value)| !matches!(value, Jsonb::Null));
            members.iter_mut().for_each(|(_, value)| strip_nulls(value));
        }
        _ => {}
    }
}
