//! The functions and operators of pgvector. Like it, they add up in 32-bit floats.

use super::{Call, Function, strict};
use crate::raw::IntoValue;
use crate::vectors::{Vector, bad_data};
use crate::{Error, Result, Value};

pub(super) static FUNCTIONS: &[Function] = &[
    strict("<-> W W -> float8", |call| {
        sum(&pair(call)?, |a, b| (a - b) * (a - b)).sqrt().into_value()
    }),
    strict("<#> W W -> float8", |call| {
        (-sum(&pair(call)?, |a, b| a * b)).into_value()
    }),
    strict("<+> W W -> float8", |call| {
        sum(&pair(call)?, |a, b| (a - b).abs()).into_value()
    }),
    // SQLite has no NaN for the distance to a vector of zeros. NULL too sorts last.
    strict("<=> W W -> float8", |call| {
        let both = pair(call)?;
        let cosine = sum(&both, |a, b| a * b) / (sum(&both, |a, _| a * a) * sum(&both, |_, b| b * b)).sqrt();
        (!cosine.is_nan())
            .then(|| 1.0 - cosine.clamp(-1.0, 1.0))
            .into_value()
    }),
    strict("+ V V -> V", |call| combined(call, |a, b| a + b)),
    strict("- V V -> V", |call| combined(call, |a, b| a - b)),
    strict("* V V -> V", |call| combined(call, |a, b| a * b)),
    strict("|| V V -> V", |call| {
        dense(call, [vector(call, 0)?.values, vector(call, 1)?.values].concat())
    }),
    strict("_mean V int8 -> V", |call| {
        let count = call.integer(1)? as f64;
        dense(
            call,
            vector(call, 0)?
                .values
                .iter()
                .map(|value| (f64::from(*value) / count) as f32)
                .collect(),
        )
    }),
    strict("vector_dims V -> int4", |call| {
        vector(call, 0)?.dimensions.into_value()
    }),
    strict("_norm W -> float8", |call| norm(&vector(call, 0)?).into_value()),
    strict("l2_normalize W -> W", |call| {
        let mut vector = vector(call, 0)?;
        let norm = norm(&vector).max(f64::MIN_POSITIVE);
        vector
            .values
            .iter_mut()
            .for_each(|value| *value = (f64::from(*value) / norm) as f32);
        vector.into_value(call.result.base)
    }),
    strict("subvector V int4 int4 -> V", |call| {
        let start = call.integer(1)?;
        let places = start..start + call.integer(2)?;
        let values = vector(call, 0)?.values.into_iter().zip(1..);
        dense(
            call,
            values
                .filter(|(_, place)| places.contains(place))
                .map(|(value, _)| value)
                .collect(),
        )
    }),
    strict("binary_quantize V -> \"bit\"", |call| {
        let digit = |value: &f32| if *value > 0.0 { '1' } else { '0' };
        String::from_iter(vector(call, 0)?.values.iter().map(digit)).into_value()
    }),
    strict("<~> \"bit\" \"bit\" -> float8", |call| {
        count_bits(call, |a, b| a != b)?.into_value()
    }),
    strict("<%> \"bit\" \"bit\" -> float8", |call| {
        (1.0 - count_bits(call, |a, b| a && b)? / count_bits(call, |a, b| a || b)?.max(1.0)).into_value()
    }),
];

fn vector(call: &Call<'_>, index: usize) -> Result<Vector> {
    Vector::read(call.arguments[index], call.types[index].base)
}

fn pair(call: &Call<'_>) -> Result<[Vec<f32>; 2]> {
    vector(call, 0)?.aligned(vector(call, 1)?, call.types[0].base)
}

fn dense(call: &Call<'_>, values: Vec<f32>) -> Result<Value> {
    Vector::dense(values).into_value(call.result.base)
}

/// Adds up a term for each dimension, in several sums that the compiler puts into SIMD registers.
fn sum([a, b]: &[Vec<f32>; 2], term: impl Fn(f32, f32) -> f32) -> f64 {
    let (a_blocks, a_rest) = a.as_chunks::<8>();
    let (b_blocks, b_rest) = b.as_chunks::<8>();
    let mut sums = [0.0; 8];
    for (a, b) in a_blocks.iter().zip(b_blocks) {
        sums = std::array::from_fn(|lane| sums[lane] + term(a[lane], b[lane]));
    }
    let rest = a_rest.iter().zip(b_rest).map(|(a, b)| term(*a, *b));
    sums.into_iter().chain(rest).sum::<f32>().into()
}

fn norm(vector: &Vector) -> f64 {
    vector
        .values
        .iter()
        .fold(0.0, |sum, value| sum + f64::from(*value).powi(2))
        .sqrt()
}

fn combined(call: &Call<'_>, operation: fn(f32, f32) -> f32) -> Result<Value> {
    let [a, b] = pair(call)?;
    let values = Vec::from_iter(a.into_iter().zip(b).map(|(a, b)| operation(a, b)));
    match values.iter().any(|value| value.is_infinite()) {
        true => Err(Error::out_of_range(call.result.sql_name())),
        false => dense(call, values),
    }
}

fn count_bits(call: &Call<'_>, counts: fn(bool, bool) -> bool) -> Result<f64> {
    let [a, b] = [call.text(0)?, call.text(1)?];
    if a.len() != b.len() {
        return Err(bad_data(format_args!(
            "different bit lengths {} and {}",
            a.len(),
            b.len()
        )));
    }
    Ok(a.bytes()
        .zip(b.bytes())
        .filter(|(a, b)| counts(*a == b'1', *b == b'1'))
        .count() as f64)
}
