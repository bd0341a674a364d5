//! The functions and operators of arrays.

use super::{Call, Function, lax, strict};
use crate::json::{self, Json, Kind};
use crate::raw::{self, IntoValue};
use crate::{Base, Error, Result, Shape, Value};
use std::collections::HashSet;

pub(super) static RECENT: &[Function] = &[lax("_pg_with_element array int4 element -> array", |call| {
    let mut elements = call.elements(0)?.collect::<Result<Vec<_>>>()?;
    // Every array starts at 1.
    let position = call.has(1).then(|| call.integer(1)).transpose()?;
    let position = position.filter(|position| *position == 1 || (*position > 1 && !elements.is_empty()));
    let position = position.ok_or_else(|| Error::unsupported("an array with its own bounds"))? as usize;
    super::check_size(position * size_of::<Value>())?;
    elements.resize(elements.len().max(position), Value::Null);
    elements[position - 1] = crate::raw::owned(call.arguments[2])?;
    call.array_of(elements)
})];

pub(super) static FUNCTIONS: &[Function] = &[
    lax("_array element ... -> array", |call| {
        call.array_of(call.values()?)
    }),
    strict("_subscript array int4 -> element", |call| {
        let index = usize::try_from(call.integer(1)? - call.first_subscript()).ok();
        index
            .map(|index| call.elements(0).map(|mut all| all.nth(index)))
            .transpose()?
            .into_value()
    }),
    strict("_slice array int4 int4 -> array", |call| {
        let range = call.integer(1)?..=call.integer(2)?;
        let numbered = (call.first_subscript()..).zip(call.elements(0)?);
        call.array_of(
            numbered
                .filter(|(subscript, _)| range.contains(subscript))
                .map(|(_, element)| element),
        )
    }),
    strict("_subscripts array int4 -> int4[]", |call| {
        call.array_of(call.subscripts()?)
    }),
    strict("_series I I I -> I[]", |call| {
        let (first, last, step) = (
            i128::from(call.integer(0)?),
            i128::from(call.integer(1)?),
            i128::from(call.integer(2)?),
        );
        let steps = (last - first)
            .checked_div(step)
            .ok_or_else(|| Error::invalid_argument("step size cannot equal zero"))?;
        let count = if (last - first).signum() * step.signum() < 0 {
            0
        } else {
            steps + 1
        };
        super::check_size(usize::try_from(count * 64).unwrap_or(usize::MAX))?;
        call.array_of((0..count).map(|index| (first + index * step) as i64))
    }),
    strict("array_length array int4 -> int4", |call| {
        Some(call.subscripts()?.count()).filter(|it| *it > 0).into_value()
    }),
    strict("array_lower array int4 -> int4", |call| {
        call.subscripts()?.next().into_value()
    }),
    strict("array_upper array int4 -> int4", |call| {
        call.subscripts()?.next_back().into_value()
    }),
    strict("cardinality array -> int4", |call| {
        call.elements(0)?.count().into_value()
    }),
    lax("array_append array element -> array", |call| {
        call.array_of(call.elements(0)?.chain([call.value(1)]))
    }),
    lax("array_prepend element array -> array", |call| {
        call.array_of([call.value(0)].into_iter().chain(call.elements(1)?))
    }),
    lax("array_cat array array -> array", |call| {
        match call.has(0) || call.has(1) {
            true => call.array_of(call.elements(0)?.chain(call.elements(1)?)),
            false => Ok(Value::Null),
        }
    }),
    lax("array_remove array element -> array", |call| {
        let unwanted = call.value(1)?;
        let kept = call
            .comparable(0)?
            .filter(|element| element.as_ref() != Ok(&unwanted));
        if call.has(0) {
            call.array_of(kept)
        } else {
            Ok(Value::Null)
        }
    }),
    lax("array_position array element -> int4", |call| {
        let wanted = call.value(1)?;
        for (subscript, element) in (call.first_subscript()..).zip(call.comparable(0)?) {
            if element? == wanted {
                return subscript.into_value();
            }
        }
        Ok(Value::Null)
    }),
    strict("@> array array -> bool", |call| {
        let wanted = distinct(call, 1)?;
        (!wanted.contains(&None) && missing(call, wanted)?.is_empty()).into_value()
    }),
    strict("&& array array -> bool", |call| {
        let wanted = distinct(call, 1)?;
        (wanted.len() > missing(call, wanted)?.len()).into_value()
    }),
    // Returns an array with one row for each position of the longest argument. Each row is an array too.
    lax("_zip any ... -> text", |call| {
        let column = |index| match Json::parse(call.text_or(index, "[]")?)? {
            array if array.kind() == Kind::Array => Ok(array.items()),
            _ => Err(raw::mismatch(call.arguments[index], "array")),
        };
        let mut columns = (0..call.arguments.len())
            .map(column)
            .collect::<Result<Vec<_>>>()?;
        let row = || {
            let items = Vec::from_iter(columns.iter_mut().map(Iterator::next));
            let texts = items.iter().map(|item| item.map_or("null", Json::text));
            items.iter().any(Option::is_some).then(|| json::array_of(texts))
        };
        json::array_of(std::iter::from_fn(row)).into_value()
    }),
];

impl<'a> Call<'a> {
    fn value(&self, index: usize) -> Result<Value> {
        raw::owned(self.arguments[index])
    }

    fn values(&self) -> Result<Vec<Value>> {
        (0..self.arguments.len()).map(|index| self.value(index)).collect()
    }

    fn first_subscript(&self) -> i64 {
        (self.types[0].shape != Shape::Vector).into()
    }

    /// The subscripts of the first argument in the dimension that the second one names.
    fn subscripts(&self) -> Result<std::ops::Range<i64>> {
        let length = if self.integer(1)? == 1 {
            self.elements(0)?.count()
        } else {
            0
        };
        Ok(self.first_subscript()..self.first_subscript() + length as i64)
    }

    /// The elements of an array, if equal ones have the same working form.
    fn comparable(&self, index: usize) -> Result<impl Iterator<Item = Result<Value>> + use<'a>> {
        let ty = self.types[index];
        match ty.element().collation().is_some() || ty.base == Base::Json {
            true => Err(Error::unsupported(format_args!(
                "a search in an array of type {}",
                ty.sql_name()
            ))),
            false => self.elements(index),
        }
    }
}

/// Bytes that are equal for equal elements of one type. NULL has none.
type Key = Option<Vec<u8>>;

fn key_of(element: Value) -> Key {
    match element {
        Value::Null => None,
        Value::Integer(integer) => Some(integer.to_le_bytes().into()),
        // The sum makes a negative zero positive.
        Value::Real(real) => Some((real + 0.0).to_le_bytes().into()),
        Value::Text(text) => Some(text.into_bytes()),
        Value::Blob(bytes) => Some(bytes.to_vec()),
    }
}

fn distinct(call: &Call<'_>, index: usize) -> Result<HashSet<Key>> {
    call.comparable(index)?
        .map(|element| element.map(key_of))
        .collect()
}

/// The keys that the first argument lacks. NULL equals nothing.
fn missing(call: &Call<'_>, mut wanted: HashSet<Key>) -> Result<HashSet<Key>> {
    for element in call.comparable(0)? {
        if let key @ Some(_) = key_of(element?) {
            wanted.remove(&key);
        }
    }
    Ok(wanted)
}
