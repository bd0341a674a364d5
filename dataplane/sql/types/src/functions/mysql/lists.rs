//! MySQL's functions of lists with commas: the values of a `set`, and those that an aggregate has gathered.

use crate::functions::{Call, Function, lax, strict};
use crate::mysql::collation;
use crate::mysql::convert::finite;
use crate::numeric::Numeric;
use crate::raw::{self, IntoValue};
use crate::{Error, Raw, Result, Value, state};

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    strict("_my_find_in_set text text -> int8", |call| {
        let (wanted, list) = (call.text(0)?, call.text(1)?);
        let is_it = |item: &str| !list.is_empty() && is_same(item, wanted, call.types[0].traits.is_caseless);
        list.split(',')
            .position(is_it)
            .map_or(0, |index| index + 1)
            .into_value()
    }),
    lax("_my_make_set int8 text ... -> text", |call| {
        let Raw::Integer(bits) = call.arguments[0] else {
            return Ok(Value::Null);
        };
        let chosen = (1..call.arguments.len().min(65))
            .filter(|index| bits >> (index - 1) & 1 == 1 && call.has(*index));
        crate::text::enclosed("", chosen.map(|index| call.text(index)), ",", "").into_value()
    }),
    // The value, the members of its `set` as JSON, and the name of the column.
    strict("_my__set any text text -> text", |call| {
        let members = members(call)?;
        let message = format_args!(
            "Data truncated for column '{}': the value is not in its set",
            call.text(2)?
        );
        let bits = bits(call, &members)?.ok_or_else(|| Error::new(state::DATA_TRUNCATED, message))?;
        let chosen = members
            .iter()
            .zip(0..64)
            .filter(|(_, index)| bits >> index & 1 == 1);
        Vec::from_iter(chosen.map(|(member, _)| member.as_str()))
            .join(",")
            .into_value()
    }),
    strict("_my__bits text text -> int8", |call| {
        bits(call, &members(call)?)?.into_value()
    }),
    strict("_my__bit_and int8 int8 -> int8", |call| {
        (call.integer(0)? & call.integer(1)?).into_value()
    }),
    strict("_my__bit_or int8 int8 -> int8", |call| {
        (call.integer(0)? | call.integer(1)?).into_value()
    }),
    strict("_my__bit_xor int8 int8 -> int8", |call| {
        (call.integer(0)? ^ call.integer(1)?).into_value()
    }),
    strict("_my__total text -> any", |call| match call.result.class() {
        crate::mysql::Class::Double => finite(reals(call)?.sum::<Result<f64>>()?)?.into_value(),
        _ => call
            .text(0)?
            .split(',')
            .try_fold(Numeric::from(0), |sum, item| Ok(sum.plus(&Numeric::parse(item)?)))
            .into_value(),
    }),
    // The last argument is 1 for a sample, and 0 for a population.
    strict("_my__variance text int8 -> float8", |call| {
        let (mut count, mut mean, mut squares) = (0.0, 0.0, 0.0);
        for real in reals(call)? {
            let (real, earlier) = (real?, mean);
            count += 1.0;
            mean += (real - earlier) / count;
            squares += (real - earlier) * (real - mean);
        }
        let freedom = count - call.integer(1)? as f64;
        (freedom > 0.0).then(|| finite(squares / freedom)).into_value()
    }),
];

fn is_same(left: &str, right: &str, is_caseless: bool) -> bool {
    orion_heap::checkpoint(32 + left.len());
    left == right || (is_caseless && collation::compare(left, right).is_eq())
}

fn reals<'a>(call: &Call<'a>) -> Result<impl Iterator<Item = Result<f64>> + use<'a>> {
    Ok(call
        .text(0)?
        .split(',')
        .map(|item| item.parse().map_err(|_| Error::invalid_input("double", item))))
}

fn members(call: &Call<'_>) -> Result<Vec<String>> {
    Ok(serde_json::from_str(call.text(1)?).unwrap_or_default())
}

/// One bit for each member that the first argument names, unless it names something else.
fn bits(call: &Call<'_>, members: &[String]) -> Result<Option<i64>> {
    if let Raw::Integer(bits) = call.arguments[0] {
        return Ok(Some(bits).filter(|bits| bits >> members.len().min(63) == 0));
    }
    let list = raw::string(call.arguments[0])?.trim_end_matches(' ');
    Ok(list
        .split(',')
        .filter(|_| !list.is_empty())
        .try_fold(0, |bits, item| {
            let index = members
                .iter()
                .take(63)
                .position(|member| is_same(member, item, call.result.traits.is_caseless))?;
            Some(bits | 1 << index)
        }))
}
