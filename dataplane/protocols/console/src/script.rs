//! Runs the statements of the SQL editor in one request, on one connection, up to the first error.

use crate::error::Error;
use orion_api::client::{self, Client, SqlOptions};
use orion_api::hrana::{
    self, Batch, Condition, Outcome, PipelineRequest, Request, Response, Statement, StatementResult, Step,
};

/// LIMIT: each statement gets a section of the page.
const STATEMENTS_MAX: usize = 1000;

/// LIMIT: the large results of a script whose first rows are shown.
const LARGE_SHOWN_MAX: usize = 8;

/// What a script did.
pub(crate) struct Report {
    /// The statements that ran, with their results. Only the last can have failed.
    pub steps: Vec<(String, Result<StatementResult, hrana::Error>)>,
    /// The number of statements after the one that failed.
    pub skipped: usize,
    /// Whether the script left a transaction open.
    pub rolled_back: bool,
}

pub(crate) async fn run(client: &Client, statements: Vec<String>) -> Result<Report, Error> {
    let total = statements.len();
    if total == 0 {
        return Err(Error::invalid("Enter a statement to run."));
    }
    if total > STATEMENTS_MAX {
        return Err(Error::Invalid(format!(
            "The script has {total} statements, and the editor runs at most {STATEMENTS_MAX}. Nothing was run. \
             Use `orion cli` for longer scripts."
        )));
    }
    let options = SqlOptions {
        fetches_rows: true,
        ..SqlOptions::default()
    };
    let mut reply = client.pipeline(&pipeline(&statements), &options).await?;
    // The grid shows the first part of a large result, and a download fetches the others.
    let mut large = Vec::from_iter(reply.results.iter_mut().flat_map(Outcome::results_mut));
    large.retain(|result| result.more_rows.is_some());
    for result in large.into_iter().take(LARGE_SHOWN_MAX) {
        let first = client
            .fetch_rows(result.more_rows.take().unwrap_or_default())
            .await?;
        (result.rows, result.more_rows) = (first.rows, first.more_rows);
    }
    let mut outcomes = reply.results.into_iter();
    let batch = match outcomes.next() {
        Some(Outcome::Ok(Response::Batch(batch))) => batch,
        Some(Outcome::Error(error)) => return Err(client::Error::from(error).into()),
        _ => return Err(Error::internal("the reply has no result for the batch")),
    };
    let results = (batch.step_results.into_iter().zip(batch.step_errors))
        .map_while(|(result, error)| error.map(Err).or(result.map(Ok)));
    let steps = Vec::from_iter(statements.into_iter().zip(results));
    Ok(Report {
        skipped: total - steps.len(),
        steps,
        rolled_back: outcomes.next() == Some(Outcome::Ok(Response::GetAutocommit { is_autocommit: false })),
    })
}

fn pipeline(statements: &[String]) -> PipelineRequest {
    let steps = (0_u32..).zip(statements).map(|(index, sql)| Step {
        condition: index.checked_sub(1).map(Condition::Ok),
        stmt: Statement::new(sql),
    });
    let batch = Batch {
        steps: steps.collect(),
    };
    PipelineRequest {
        baton: None,
        requests: vec![Request::Batch(batch), Request::GetAutocommit, Request::Close],
    }
}
