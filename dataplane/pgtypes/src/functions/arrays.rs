//! The functions and operators of arrays.

use super::{Call, Function, check_product, lax, strict};
use crate::raw::{self, IntoValue, raw};
use crate::{Base, Error, Result, Shape, Value, json};

pub(super) static FUNCTIONS: &[Function] = &[
    lax("_array element ... -> array", |call| {
        call.array_of(call.values()?)
    }),
    strict("_subscript array int4 -> element", |call| {
        let index = usize::try_from(call.integer(1)? - call.first_subscript()).ok();
        index
            .map(|index| call.elements(0).map(|all| all.into_iter().nth(index)))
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
        call.elements(0)?.len().into_value()
    }),
    lax("array_append array element -> array", |call| {
        call.array_of(call.elements(0)?.into_iter().chain([call.value(1)?]))
    }),
    lax("array_prepend element array -> array", |call| {
        call.array_of([call.value(0)?].into_iter().chain(call.elements(1)?))
    }),
    lax("array_cat array array -> array", |call| {
        match call.has(0) || call.has(1) {
            true => call.array_of([call.elements(0)?, call.elements(1)?].concat()),
            false => Ok(Value::Null),
        }
    }),
    lax("array_remove array element -> array", |call| {
        let unwanted = call.value(1)?;
        let kept = call
            .comparable(0)?
            .into_iter()
            .filter(|element| *element != unwanted);
        if call.has(0) {
            call.array_of(kept)
        } else {
            Ok(Value::Null)
        }
    }),
    lax("array_position array element -> int4", |call| {
        let wanted = call.value(1)?;
        let index = call.comparable(0)?.iter().position(|element| *element == wanted);
        index
            .map(|index| index as i64 + call.first_subscript())
            .into_value()
    }),
    strict("@> array array -> bool", |call| {
        (!found(call)?.contains(&false)).into_value()
    }),
    strict("&& array array -> bool", |call| {
        found(call)?.contains(&true).into_value()
    }),
    // Returns an array with one row for each position of the longest argument. Each row is an array too.
    lax("_zip any ... -> text", |call| {
        let column = |index| match json::Level::parse(call.text_or(index, "[]")?)? {
            json::Level::Array(items) => Ok(items),
            _ => Err(raw::mismatch(call.arguments[index], "array")),
        };
        let columns = (0..call.arguments.len())
            .map(column)
            .collect::<Result<Vec<_>>>()?;
        let length = columns.iter().map(Vec::len).max().unwrap_or(0);
        super::check_size(length * columns.len())?;
        let row = |index: usize| {
            let items: Vec<&str> = columns
                .iter()
                .map(|column| column.get(index).copied().unwrap_or("null"))
                .collect();
            format!("[{}]", items.join(","))
        };
        format!("[{}]", (0..length).map(row).collect::<Vec<_>>().join(",")).into_value()
    }),
];

impl Call<'_> {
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
            self.elements(0)?.len()
        } else {
            0
        };
        Ok(self.first_subscript()..self.first_subscript() + length as i64)
    }

    /// The elements of an array, if equal ones have the same working form.
    fn comparable(&self, index: usize) -> Result<Vec<Value>> {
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

/// For each element of the second array, whether the first one has it.
fn found(call: &Call<'_>) -> Result<Vec<bool>> {
    let (own, wanted) = (call.comparable(0)?, call.comparable(1)?);
    check_product(own.len(), wanted.len())?;
    Ok(wanted
        .iter()
        .map(|element| raw(element) != crate::Raw::Null && own.contains(element))
        .collect())
}
