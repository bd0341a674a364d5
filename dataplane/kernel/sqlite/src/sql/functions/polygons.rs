//! `geopoly_overlap(P, Q)` and `geopoly_within(P, Q)` with a size limit.
//!
//! SQLite's versions are quadratic in the number of vertices, and would run for days on the largest values.
//! These replacements refuse a polygon larger than [`BYTES_MAX`] as too big.
//!
//! If the first argument is a column of a geopoly table, SQLite uses its own version regardless. A statement
//! that names either function therefore runs with [`BYTES_MAX`] as the limit for all its values. Calls that a
//! statement does not name (in a CHECK, an index or a generated column) are on ordinary tables, and always
//! reach the replacements.

use super::own::{self, Question};
use crate::vfs::{Answer, Answers, Argument, Call, Failure, Function, Reads};

/// Bytes of a polygon, and of any value in a statement that compares polygons.
pub(in crate::sql) const BYTES_MAX: u32 = 128 << 10;

pub(super) static OVERLAP: Function = Function {
    name: c"geopoly_overlap",
    arguments: 2,
    reads: Reads::Kinds,
    answers: Answers::Values,
    run: |call| compare(call, own::GEOPOLY_OVERLAP),
};

pub(super) static WITHIN: Function = Function {
    name: c"geopoly_within",
    arguments: 2,
    reads: Reads::Kinds,
    answers: Answers::Values,
    run: |call| compare(call, own::GEOPOLY_WITHIN),
};

fn compare<'a>(call: &Call<'a>, question: Question) -> Result<Answer<'a>, Failure> {
    let is_too_large = |argument: &Argument<'_>| argument.length() > BYTES_MAX as usize;
    if call.arguments.iter().any(is_too_large) {
        return Err(Failure::TooBig);
    }
    let answer: Option<i64> = own::ask(call, question, call.arguments, |row| Ok(row.get(0)?))?;
    Ok(answer.map_or(Answer::Null, Answer::Integer))
}

/// Whether a function compares polygons.
pub(in crate::sql) fn are_compared_by(function: &str) -> bool {
    [OVERLAP.name, WITHIN.name]
        .iter()
        .any(|name| function.as_bytes().eq_ignore_ascii_case(name.to_bytes()))
}
