//! The scalar SQL functions for vectors.

use super::VectorError;
use super::distance::Metric;
use super::format::{ColumnType, Element, Vector};
use super::index::COLUMN_OPTION;
use crate::vfs::{Answer, Answers, Argument, Buffer, Call, Failure, Function, Held, Reads};
use std::ffi::{CStr, c_int};

pub(in crate::sql) static FUNCTIONS: [Function; 12] = [
    function(c"vector", 1, |call| convert(call, Element::F32)),
    function(c"vector32", 1, |call| convert(call, Element::F32)),
    function(c"vector64", 1, |call| convert(call, Element::F64)),
    function(c"vector1bit", 1, |call| convert(call, Element::Bit)),
    function(c"vector8", 1, |call| convert(call, Element::F8)),
    function(c"vector16", 1, |call| convert(call, Element::F16)),
    function(c"vectorb16", 1, |call| convert(call, Element::BF16)),
    function(c"vector_extract", 1, extract),
    function(c"vector_distance_cos", 2, |call| distance(call, Metric::Cosine)),
    function(c"vector_distance_l2", 2, |call| distance(call, Metric::L2)),
    function(c"vector_distance_dot", 2, |call| distance(call, Metric::Dot)),
    function(c"libsql_vector_idx", -1, index_key),
];

const fn function(
    name: &'static CStr,
    arguments: c_int,
    run: for<'a> fn(&Call<'a>) -> Result<Answer<'a>, Failure>,
) -> Function {
    Function {
        name,
        arguments,
        reads: Reads::Kinds,
        answers: Answers::Values,
        run,
    }
}

/// The vector in an argument. A text is read with elements of type `in_text`.
fn vector_at<'a>(call: &Call<'a>, place: usize, in_text: Element) -> Result<Vector<'a>, VectorError> {
    match call.arguments.get(place) {
        Some(Argument::Blob(blob)) => Vector::from_blob(blob),
        Some(Argument::Text(text)) => Vector::from_text(text, in_text),
        _ => Err(VectorError::NotVector),
    }
}

fn convert<'a>(call: &Call<'a>, element: Element) -> Result<Answer<'a>, Failure> {
    let in_text = match element {
        Element::F64 => Element::F64,
        _ => Element::F32,
    };
    let blob = vector_at(call, 0, in_text)?.converted(element).to_blob();
    Buffer::copy_of(&blob).map(Answer::Blob)
}

fn extract<'a>(call: &Call<'a>) -> Result<Answer<'a>, Failure> {
    call.check()?;
    let text = vector_at(call, 0, Element::F32)?.to_text();
    Buffer::copy_of(text.as_bytes()).map(Answer::Text)
}

fn distance<'a>(call: &Call<'a>, metric: Metric) -> Result<Answer<'a>, Failure> {
    let distance = with_vector(call, 0, |a| with_vector(call, 1, |b| Ok(metric.distance(a, b)?)))?;
    Ok(Answer::Real(distance.into()))
}

/// Passes the vector in an argument to `work`. A constant text is parsed once, and not for each row.
fn with_vector<T>(
    call: &Call<'_>,
    place: usize,
    work: impl FnOnce(&Vector<'_>) -> Result<T, Failure>,
) -> Result<T, Failure> {
    let Some(Argument::Text(text)) = call.arguments.get(place) else {
        return work(&vector_at(call, place, Element::F32)?);
    };
    let parsed = call.memoized(place, || {
        let (vector, mut held) = (Vector::from_text(text, Element::F32)?, Held::default());
        let fits = held.add(vector.data.len());
        fits.then_some((vector, held)).ok_or(Failure::NoMemory)
    })?;
    work(&parsed.0)
}

/// The key of a vector index, which is always NULL. SQLite computes it for each row that enters the index, so
/// this is where a vector of the wrong type is rejected.
fn index_key<'a>(call: &Call<'a>) -> Result<Answer<'a>, Failure> {
    if let [Argument::Blob(_) | Argument::Text(_), Argument::Text(option), ..] = *call.arguments
        && let Ok(option) = str::from_utf8(option)
        && let Some(column_type) = option.strip_prefix(COLUMN_OPTION).and_then(ColumnType::parse)
    {
        column_type.check(&vector_at(call, 0, Element::F32)?)?;
    }
    Ok(Answer::Null)
}
