//! `POST /v3/cursor`: the results of a batch as newline-delimited JSON.
//!
//! All results are complete before the first line is sent, because a client must not see data that is not yet
//! durable. The limit on a unit's result size bounds the memory.
//!
//! Streaming the rows would also let a slow client hold a snapshot or the write lock.

use super::body::Arrival;
use super::cohort;
use super::headers::Asked;
use super::path::InPath;
use super::pipeline::write_reply;
use super::state::{Http, json, parse};
use super::status::HttpError;
use crate::hrana::{Databases, Outcomes};
use axum::extract::{Request, State};
use axum::response::Response;
use orion_api::hrana::{
    self, BatchResult, CursorEntry, CursorReply, CursorRequest, Outcome, StatementResult,
};
use std::pin::pin;
use std::sync::Arc;

pub(super) async fn run<D: Databases>(
    State(http): State<Arc<Http<D>>>,
    InPath(path): InPath,
    request: Request,
) -> Result<Response, HttpError> {
    let (parts, body) = request.into_parts();
    let mut body = Arrival::of(&parts, body);
    let understand = |asked: &mut Asked, body: &[u8]| {
        asked.refuse_key()?;
        parse::<CursorRequest>(body, "a cursor request")
    };
    let (admitted, request) = http
        .receive(path.as_deref(), &parts, &mut body, understand, |request| {
            request.batch.steps.len()
        })
        .await?;
    let options = &admitted.asked.options;
    let (database, baton) = (&admitted.database, request.baton.as_deref());
    let _permit = http.permit(database, baton)?;
    let answer = cohort::stage(pin!(http.service.cursor(database, baton, request.batch, options))).await?;
    http.warn_of_default(&admitted, &answer);
    let head = CursorReply {
        base_url: http.base_url(&answer, &admitted.name),
        orion: Some(http.envelope(&answer, &admitted)),
        baton: answer.baton,
    };
    write_reply(answer.share, "application/x-ndjson", |buffer| {
        let mut lines = Lines(buffer);
        lines.push(&head)?;
        match answer.outcomes {
            Outcomes::Fresh(outcomes) => outcomes
                .into_iter()
                .try_for_each(|outcome| lines.outcome(outcome)),
            Outcomes::Stored(_) => Ok(()),
        }
    })
}

struct Lines<'a>(&'a mut Vec<u8>);

impl Lines<'_> {
    fn push<T: serde::Serialize>(&mut self, line: &T) -> Result<(), HttpError> {
        json(self.0, line)?;
        self.0.push(b'\n');
        Ok(())
    }

    fn outcome(&mut self, outcome: Outcome) -> Result<(), HttpError> {
        match outcome {
            Outcome::Ok(hrana::Response::Batch(result)) => {
                self.batch(result)?;
                self.push(&CursorEntry::ReplicationIndex(None))
            }
            Outcome::Ok(_) => Ok(()),
            Outcome::Error(error) => self.push(&CursorEntry::Error(error)),
        }
    }

    fn batch(&mut self, batch: BatchResult) -> Result<(), HttpError> {
        let steps = batch.step_results.into_iter().zip(batch.step_errors);
        for (step, (result, error)) in (0..).zip(steps) {
            if let Some(result) = result {
                self.step(step, result)?;
            }
            if let Some(error) = error {
                self.push(&CursorEntry::StepError { step, error })?;
            }
        }
        Ok(())
    }

    fn step(&mut self, step: u32, result: StatementResult) -> Result<(), HttpError> {
        self.push(&CursorEntry::StepBegin {
            step,
            cols: result.cols,
        })?;
        for row in result.rows {
            hrana::write_cursor_row(self.0, &row);
            self.0.push(b'\n');
        }
        self.push(&CursorEntry::StepEnd {
            affected_row_count: result.affected_row_count,
            last_insert_rowid: result.last_insert_rowid,
        })
    }
}
