//! Runs functions, triggers and DO blocks.
//!
//! The interpreter does no I/O: a [`Run`] yields a [`Request`] for each statement. Two drivers answer them. That of
//! `procedures` works within the SQLite statement that calls a function or fires a trigger, whichever protocol has
//! sent it. A front end drives what may change the schema, such as a DO block.

mod context;
mod interpreter;
mod procedures;
mod sequences;
mod variables;

pub use context::{Context, Note};
pub use procedures::only_value;
pub use sequences::advance;

use crate::Savepoint;
use interpreter::Interpreter;
use orion_api::Value;
use orion_sql_compiler::routine::{Environment, Program, Shape};
use orion_sql_compiler::{Plan, Routine, Schema, Trigger};
use orion_sql_types::{Error, Result, Zone, raw, state};
use parking_lot::Mutex;
use std::pin::Pin;
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::task::{Poll, Waker};

/// LIMIT: how deeply routines and triggers may call each other.
pub const DEPTH_MAX: usize = 32;

/// How many functions, triggers and blocks the process has begun.
pub static RUNS: AtomicU64 = AtomicU64::new(0);

/// The rows of a routine. A trigger has the row to write, unless that is to be skipped.
pub type Outcome = Vec<Vec<Value>>;

/// What a routine needs from its driver.
pub enum Request {
    /// Translates and runs a statement, and answers with [`Answer::Rows`].
    Statement(Statement),
    /// Answers with [`Answer::Schema`].
    Schema,
    /// For a block with handlers. The savepoints nest, so they need no names.
    Savepoint(Savepoint),
    /// A message for the client, and its severity.
    Notice(String, Error),
    /// A loop goes round, and fails if its time is over.
    Turn,
}

/// A statement of a routine.
pub struct Statement {
    /// Its text.
    pub text: String,
    /// What it sees.
    pub environment: Arc<Environment>,
    /// The value of each variable.
    pub values: Vec<Value>,
    /// The memory that the routine holds.
    pub held_bytes: usize,
}

/// What a driver answers.
pub enum Answer {
    /// For the requests that have no result.
    Done,
    /// The result of a statement.
    Rows(Rows),
    /// The present schema, under the routine's search path.
    Schema(Schema),
}

/// The result of a statement.
#[derive(Default)]
pub struct Rows {
    /// Its columns.
    pub shape: Shape,
    /// Its rows.
    pub rows: Outcome,
    /// How many rows it has changed, if it is an INSERT, an UPDATE or a DELETE.
    pub changed: Option<u64>,
}

/// What is to run.
enum Subject {
    Block,
    Routine(Box<Routine>, Vec<Value>),
    Trigger(Box<Firing>),
}

struct Firing {
    trigger: Trigger,
    event: String,
    old: Option<Vec<Value>>,
    new: Option<Vec<Value>>,
}

#[derive(Clone, Default)]
struct Mailbox(Arc<Mutex<Letters>>);

type Letters = (Option<Request>, Option<Result<Answer>>);

impl Mailbox {
    async fn ask(&self, request: Request) -> Result<Answer> {
        self.0.lock().0 = Some(request);
        std::future::poll_fn(|_| self.0.lock().1.take().map_or(Poll::Pending, Poll::Ready)).await
    }
}

/// A routine that has begun.
pub struct Run {
    future: Pin<Box<dyn Future<Output = Result<Outcome>> + Send>>,
    mailbox: Mailbox,
}

/// Where a [`Run`] has stopped.
pub enum Progress {
    /// It waits for [`Run::answer`].
    Asks(Request),
    /// It has ended.
    Done(Outcome),
}

impl Run {
    /// Begins a DO block.
    pub fn of_block(body: &str, zone: Arc<Zone>) -> Result<Run> {
        Ok(Run::new(Arc::new(Program::of_block(body)?), Subject::Block, zone))
    }

    /// Begins a function or a procedure.
    pub fn of_routine(routine: &Routine, arguments: Vec<Value>, zone: Arc<Zone>) -> Result<Run> {
        let subject = Subject::Routine(Box::new(routine.clone()), arguments);
        Ok(Run::new(Arc::new(Program::of_routine(routine)?), subject, zone))
    }

    fn new(program: Arc<Program>, subject: Subject, zone: Arc<Zone>) -> Run {
        RUNS.fetch_add(1, Ordering::Relaxed);
        let mailbox = Mailbox::default();
        let interpreter = Interpreter::new(mailbox.clone(), &program, zone);
        let future = Box::pin(async move { interpreter.run(&program, subject).await });
        Run { future, mailbox }
    }

    /// Runs until the next request.
    pub fn resume(&mut self) -> Result<Progress> {
        match self
            .future
            .as_mut()
            .poll(&mut std::task::Context::from_waker(Waker::noop()))
        {
            Poll::Ready(outcome) => outcome.map(Progress::Done),
            Poll::Pending => self
                .mailbox
                .0
                .lock()
                .0
                .take()
                .map(Progress::Asks)
                .ok_or_else(misuse),
        }
    }

    /// Answers the last request. A handler of the routine may catch an error.
    pub fn answer(&mut self, answer: Result<Answer>) {
        self.mailbox.0.lock().1 = Some(answer);
    }
}

/// The error for more than [`DEPTH_MAX`] levels.
pub fn too_deep() -> Error {
    let message = format_args!("stack depth limit exceeded: routines and triggers can nest {DEPTH_MAX} deep");
    Error::new(state::STATEMENT_TOO_COMPLEX, message)
}

fn misuse() -> Error {
    Error::new(state::INTERNAL_ERROR, "a routine was called wrongly")
}

/// The approximate memory of a row.
pub fn size(row: &[Value]) -> usize {
    let content = |value: &Value| match value {
        Value::Text(text) => text.len(),
        Value::Blob(bytes) => bytes.len(),
        _ => 0,
    };
    size_of::<Vec<Value>>() + size_of_val(row) + row.iter().map(content).sum::<usize>()
}

/// The value of [`Argument::Rows`](orion_sql_compiler::Argument::Rows) for the rows of a kept step.
pub fn kept_rows(rows: &[Vec<Value>]) -> Value {
    let texts = Vec::from_iter(rows.iter().filter_map(|row| raw(row.first()?).as_str().ok()));
    Value::Text(format!("[{}]", texts.join(",")))
}

impl Rows {
    /// The result of a plan.
    pub fn of(plan: &Plan, rows: Outcome, changed: u64) -> Rows {
        Rows {
            shape: plan
                .columns
                .iter()
                .map(|column| (column.name.clone(), column.ty))
                .collect(),
            rows: if plan.columns.is_empty() && plan.calls.is_empty() {
                Vec::new()
            } else {
                rows
            },
            changed: matches!(plan.tag, "INSERT" | "UPDATE" | "DELETE").then_some(changed),
        }
    }
}
