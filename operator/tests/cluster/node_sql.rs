//! Runs the statements and batches that fake nodes receive in stock SQLite.

use axum::http::HeaderMap;
use orion_api::hrana::{
    self, Batch, BatchResult, Condition, Outcome, PipelineReply, PipelineRequest, Request, Response,
    Statement, StatementResult,
};
use orion_api::{Code, Value};
use rusqlite::types::Value as Stock;
use rusqlite::{Connection, params_from_iter};
use std::collections::BTreeMap;

#[derive(Default)]
pub struct Sql {
    pub databases: BTreeMap<String, Connection>,
    /// The `Authorization` header and the body of each request.
    pub requests: Vec<(String, String)>,
}

impl Sql {
    pub fn run(&mut self, name: String, headers: &HeaderMap, body: &serde_json::Value) -> PipelineReply {
        let authorization = headers["authorization"].to_str().expect("text");
        self.requests.push((authorization.to_owned(), body.to_string()));
        let open = || Connection::open_in_memory().expect("SQLite");
        let sqlite = self.databases.entry(name).or_insert_with(open);
        let pipeline: PipelineRequest = serde_json::from_str(&body.to_string()).expect("a pipeline");
        let response = match &pipeline.requests[..] {
            [Request::Execute(one), Request::Close] => {
                Response::Execute(execute(sqlite, one).expect("it runs"))
            }
            [Request::Batch(steps), Request::Close] => Response::Batch(batch(sqlite, steps)),
            other => panic!("unexpected requests: {other:?}"),
        };
        if !sqlite.is_autocommit() {
            sqlite.execute_batch("ROLLBACK").expect("a transaction is open");
        }
        PipelineReply {
            results: vec![Outcome::Ok(response), Outcome::Ok(Response::Close)],
            ..PipelineReply::default()
        }
    }
}

fn batch(sqlite: &Connection, batch: &Batch) -> BatchResult {
    let mut all = BatchResult::default();
    for step in &batch.steps {
        let runs = match &step.condition {
            None => true,
            Some(Condition::Ok(step)) => all.step_results[*step as usize].is_some(),
            other => panic!("unexpected condition: {other:?}"),
        };
        let result = runs.then(|| execute(sqlite, &step.stmt)).transpose();
        let error = result.as_ref().err();
        all.step_errors
            .push(error.map(|error| hrana::Error::new(Code::SqlParseError, error.to_string())));
        all.step_results.push(result.unwrap_or_default());
    }
    all
}

fn execute(sqlite: &Connection, statement: &Statement) -> rusqlite::Result<StatementResult> {
    let args = statement.args.iter().map(|arg| match arg {
        Value::Integer(number) => Stock::Integer(*number),
        Value::Text(text) => Stock::Text(text.clone()),
        other => panic!("unexpected argument: {other:?}"),
    });
    let mut prepared = sqlite.prepare(statement.sql.as_deref().expect("SQL"))?;
    let columns = prepared.column_count();
    let rows = prepared.query_map(params_from_iter(args), |row| {
        let value = |at| {
            row.get(at)
                .map(Value::Integer)
                .or_else(|_| row.get(at).map(Value::Text))
        };
        (0..columns).map(value).collect()
    })?;
    Ok(StatementResult {
        rows: rows.collect::<Result<_, _>>()?,
        ..StatementResult::default()
    })
}
