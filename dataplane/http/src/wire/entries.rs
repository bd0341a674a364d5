//! Turns the outcome of a batch into the entries of a cursor.

use orion_api::hrana::{CursorEntry, Outcome, Response, StatementResult};
use std::iter::once;

/// Returns the entries in the order of the batch's steps. A step that was skipped has none.
pub(crate) fn entries(outcome: Outcome) -> impl Iterator<Item = CursorEntry> {
    let (batch, failure) = match outcome {
        Outcome::Ok(Response::Batch(batch)) => (batch, None),
        Outcome::Ok(_) => (Default::default(), None),
        Outcome::Error(error) => (Default::default(), Some(CursorEntry::Error(error))),
    };
    let steps = (0..).zip(batch.step_results.into_iter().zip(batch.step_errors));
    let steps = steps.flat_map(|(step, (result, error))| {
        let rows = result.into_iter().flat_map(move |result| of_step(step, result));
        rows.chain(error.map(|error| CursorEntry::StepError { step, error }))
    });
    steps.chain(failure)
}

fn of_step(step: u32, result: StatementResult) -> impl Iterator<Item = CursorEntry> {
    let (cols, rows) = (result.cols, result.rows.into_iter().map(CursorEntry::Row));
    let end = CursorEntry::StepEnd {
        affected_row_count: result.affected_row_count,
        last_insert_rowid: result.last_insert_rowid,
    };
    once(CursorEntry::StepBegin { step, cols })
        .chain(rows)
        .chain([end])
}
