//! Checkers of consistency, one property per file. Each has clients that record a history, and a check of
//! that history.

pub mod accounts;
pub mod bounds;
pub mod feed;
pub mod large_table;
pub mod lists;
pub mod retries;
pub mod same_everywhere;
pub mod sessions;
pub mod transactions;

use orion_api::client::{Client, Error, SqlOptions};
use orion_api::hrana::{
    Outcome, PipelineReply, PipelineRequest, Request, Response, Statement, StatementResult,
};
use orion_api::{Kind, Value};
use orion_simulator::control::Simulation;
use rand::RngExt;
use rand::rngs::SmallRng;
use std::time::{Duration, Instant};
use tokio_util::sync::CancellationToken;

/// How long a client waits for an answer.
const ANSWER: Duration = Duration::from_secs(8);

/// The same in a simulation. A client that waits at a node which is cut off would see nothing of the fault.
const SIMULATED_ANSWER: Duration = Duration::from_millis(400);

/// What became of a request, as its client knows it.
#[derive(Debug)]
pub enum Observed<T> {
    /// Done, with this answer.
    Done(T),
    /// Certainly not done.
    NotDone(String),
    /// Perhaps done.
    Unknown(String),
}

impl<T> Observed<T> {
    /// The answer, if there is one.
    pub fn done(self) -> Option<T> {
        match self {
            Observed::Done(answer) => Some(answer),
            Observed::NotDone(_) | Observed::Unknown(_) => None,
        }
    }
}

/// Whether a client sends another request. Simulated servers answer in next to no time, so their clients pause.
pub async fn goes_on(stop: &CancellationToken) -> bool {
    if Simulation::current().is_some() {
        tokio::time::sleep(Duration::from_millis(rand::random_range(1..100))).await;
    }
    !stop.is_cancelled()
}

/// One of the nodes.
pub fn any(urls: &[String], rng: &mut SmallRng) -> Client {
    at(&urls[rng.random_range(0..urls.len())])
}

/// This node.
pub fn at(url: &str) -> Client {
    Client::new(url, None).expect("a client")
}

/// A statement in a pipeline of its own, with the whole reply.
pub async fn ask(
    client: &Client,
    statement: Statement,
    options: &SqlOptions,
) -> Observed<(StatementResult, PipelineReply)> {
    let pipeline = PipelineRequest {
        baton: None,
        requests: vec![Request::Execute(statement), Request::Close],
    };
    let patience = Simulation::current().map_or(ANSWER, |_| SIMULATED_ANSWER);
    match tokio::time::timeout(patience, client.pipeline(&pipeline, options)).await {
        Err(_) => Observed::Unknown("no answer in time".into()),
        Ok(Err(error)) => refused(&error),
        Ok(Ok(reply)) => match reply.results.first() {
            Some(Outcome::Ok(Response::Execute(result))) => Observed::Done((result.clone(), reply)),
            // A page could not be read, because the object store failed: the statement was undone.
            Some(Outcome::Error(error)) if error.code == "SQLITE_IOERR" => {
                Observed::NotDone(error.message.clone())
            }
            other => panic!("a statement that cannot fail: {other:?}"),
        },
    }
}

/// What a transport error says of the request.
pub fn refused<T>(error: &Error) -> Observed<T> {
    let not_done = || Observed::NotDone(error.to_string());
    let unknown = || Observed::Unknown(error.to_string());
    match error {
        Error::Connect { .. } => not_done(),
        Error::Lost { .. } => unknown(),
        Error::Refused { .. } => match error.code().map(|code| code.kind()) {
            Some(Kind::NotLeader | Kind::Overloaded | Kind::Retry | Kind::Unavailable | Kind::Fenced) => {
                not_done()
            }
            Some(Kind::CommitUnknown) => unknown(),
            _ => panic!("no fault explains this refusal: {error:?}"),
        },
        other => panic!("no fault explains this: {other:?}"),
    }
}

/// Runs a statement until it is done: while nothing strikes yet, or nothing any more.
pub async fn surely(urls: &[String], sql: &str) -> StatementResult {
    let until = Instant::now() + crate::nodes::TIMEOUT;
    let client = at(&urls[0]);
    loop {
        let told = ask(&client, Statement::new(sql), &SqlOptions::default()).await;
        if let Some((result, _)) = told.done() {
            return result;
        }
        assert!(Instant::now() < until, "never done: {sql}");
        tokio::time::sleep(Duration::from_millis(20)).await;
    }
}

/// The integer in a column of a row.
pub fn integer(row: &[Value], column: usize) -> i64 {
    match &row[column] {
        Value::Integer(value) => *value,
        other => panic!("{other:?} is no integer"),
    }
}
