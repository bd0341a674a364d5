//! Runs DO blocks, and the routines that need the connection, with one request for each of their statements.

use super::Call;
use crate::Dialect;
use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::Notice;
use crate::sql::{Command, Script};
use futures::FutureExt;
use futures::future::BoxFuture;
use orion_api::Value;
use orion_sql_compiler::Schema;
use orion_sql_executor::routines::{
    Answer, DEPTH_MAX, Outcome, Progress, Request, Rows, Run, Statement, only_value, too_deep,
};
use tokio::time::Instant;

/// LIMIT: the variables and the rows that a routine holds.
const HELD_BYTES_MAX: usize = 32 << 20;

/// LIMIT: the notices of a statement. Later ones are dropped.
const NOTICES_MAX: usize = 1000;

/// Nested blocks share the name, which means the innermost one.
const SAVEPOINT: &str = "\"orion block\"";

impl Executor {
    pub(super) async fn run_block(&mut self, body: &str, notices: &mut Vec<Notice>) -> Result<(), Error> {
        let run = Run::of_block(body, self.settings.zone()?)?;
        self.drive(run, None, notices).await.map(drop)
    }

    pub(super) async fn call_routine(
        &mut self,
        oid: u32,
        arguments: Vec<Value>,
        notices: &mut Vec<Notice>,
    ) -> Result<Value, Error> {
        let routine = self
            .belief
            .schema()
            .ok_or_else(Error::outdated)?
            .routine(oid)?
            .clone();
        let run = Run::of_routine(&routine, arguments, self.settings.zone()?)?;
        self.drive(run, routine.path.as_deref(), notices)
            .await
            .map(only_value)
    }

    fn drive<'a>(
        &'a mut self,
        run: Run,
        path: Option<&'a str>,
        notices: &'a mut Vec<Notice>,
    ) -> BoxFuture<'a, Result<Outcome, Error>> {
        Box::pin(async move {
            if self.depth == DEPTH_MAX {
                return Err(too_deep().into());
            }
            self.depth += 1;
            let outcome = self.answer(run, path, notices).await;
            self.depth -= 1;
            outcome
        })
    }

    async fn answer(
        &mut self,
        mut run: Run,
        path: Option<&str>,
        notices: &mut Vec<Notice>,
    ) -> Result<Outcome, Error> {
        let deadline = Instant::now()
            + self
                .settings
                .statement_timeout()
                .unwrap_or(self.belief.limits().time());
        loop {
            tokio::task::consume_budget().await;
            let is_cancelled = self.stream.cancelled().now_or_never().is_some();
            if is_cancelled || Instant::now() > deadline {
                let cause = if is_cancelled {
                    "user request"
                } else {
                    "statement timeout"
                };
                return Err(Error::new(
                    state::QUERY_CANCELED,
                    format!("canceling statement due to {cause}"),
                ));
            }
            let answer = match run.resume()? {
                Progress::Done(outcome) => return Ok(outcome),
                Progress::Asks(Request::Statement(statement)) => {
                    self.run_within(&statement, path, notices).await.map(Answer::Rows)
                }
                Progress::Asks(Request::Schema) => self.schema_under(path).await.map(Answer::Schema),
                Progress::Asks(Request::Savepoint(command)) => {
                    self.savepoint(command, SAVEPOINT).await?;
                    Ok(Answer::Done)
                }
                Progress::Asks(Request::Notice(level, notice)) => {
                    notices.extend((notices.len() < NOTICES_MAX).then(|| (level, notice.into())));
                    Ok(Answer::Done)
                }
                Progress::Asks(Request::Turn) => Ok(Answer::Done),
            };
            // No handler can go on with a transaction that is lost.
            match answer {
                Err(error) if error.is_fatal || (self.has_begun() && !self.stream.is_open()) => {
                    return Err(error);
                }
                answer => run
                    .answer(answer.map_err(|error| orion_sql_types::Error::new(error.state, error.message))),
            }
        }
    }

    async fn schema_under(&mut self, path: Option<&str>) -> Result<Schema, Error> {
        self.belief.update(&mut self.stream).await?;
        let schema = self.belief.schema().ok_or_else(Error::outdated)?;
        Ok(path
            .or(self.settings.search_path())
            .map_or(schema.clone(), |path| schema.with_path(path)))
    }

    /// Runs a statement of a routine. The text of an EXECUTE may have several.
    async fn run_within(
        &mut self,
        statement: &Statement,
        path: Option<&str>,
        notices: &mut Vec<Notice>,
    ) -> Result<Rows, Error> {
        if statement.held_bytes > HELD_BYTES_MAX {
            let message = format!(
                "a routine can hold {} MiB of variables and rows",
                HELD_BYTES_MAX >> 20
            );
            return Err(Error::new(state::OUT_OF_MEMORY, message));
        }
        let (mut script, mut rows) = (Script::new(&statement.text), Rows::default());
        while !script.is_done(Dialect::Postgres) {
            let mut output = match script.next(Dialect::Postgres, &[])? {
                Command::Typed(source) if source.cursor.is_none() => {
                    self.run_typed(
                        Call {
                            within: Some((statement, path)),
                            ..Call::of(&source.text)
                        },
                        false,
                    )
                    .await?
                }
                command @ (Command::Set { .. }
                | Command::Reset(_)
                | Command::Notify(..)
                | Command::Listen(_)
                | Command::Unlisten(_)) => self.control(&command).await?,
                command => {
                    return Err(Error::unsupported(format!(
                        "{} in a routine is not supported",
                        command.tag()
                    )));
                }
            };
            notices.extend(
                output
                    .notices
                    .drain(..)
                    .take(NOTICES_MAX.saturating_sub(notices.len())),
            );
            rows = match &output.typed {
                Some((translation, _)) if translation.plan.copy.is_some() => {
                    return Err(Error::unsupported("COPY in a routine is not supported"));
                }
                Some((translation, _)) => Rows::of(
                    &translation.plan,
                    output.result.rows,
                    output.result.affected_row_count,
                ),
                None => Rows::default(),
            };
        }
        Ok(rows)
    }
}
