//! The Hrana stream of a connection.
//!
//! A stream is open only during a transaction. Other statements run on the database's shared connections, so
//! they share commits, followers can answer reads, and the connection survives a change of leader.
//!
//! A temporary table or a pragma lives in one SQLite connection, and *pins* the stream until `DISCARD ALL`.
//!
//! INVARIANT: if a pinned stream is lost, the connection ends. Otherwise a statement that was meant for a
//! temporary table could change a permanent one with the same name.

use crate::error::{Error, state};
use orion_api::hrana::{
    self, Batch, Column, Condition, Outcome, PipelineRequest, Request, Response, Statement, StatementResult,
    Step,
};
use orion_core::memory_pool::Reservation;
use orion_session::cancel::Registration;
use orion_session::{MoreRows, Reply, Session};
use std::collections::BTreeMap;
use std::pin::pin;
use std::time::Duration;
use tokio::time::{sleep, timeout};

/// How long a cancelled write may still finish. A write that is committing cannot be taken back.
const COMMIT_GRACE: Duration = Duration::from_secs(1);

/// How a request runs.
#[derive(Clone, Copy, Default)]
pub struct Options {
    /// Whether a transaction is open afterwards.
    pub stays_open: bool,
    /// Whether it may leave state in the SQLite connection.
    pub pins: bool,
    /// Whether it may commit a change.
    pub may_commit: bool,
    /// How long it may take.
    pub timeout: Option<Duration>,
    /// Whether the timeout is that for the write lock.
    pub awaits_lock: bool,
    /// Whether the result may have more rows, for [`Stream::more_rows`].
    pub fetches_rows: bool,
    /// The size of the request, for the CPU quota.
    pub bytes: usize,
}

/// A connection's session, and the baton of its transaction.
pub struct Stream {
    session: Session,
    registration: Registration,
    baton: Option<String>,
    is_pinned: bool,
}

impl Stream {
    /// Creates a stream that is not open.
    pub fn new(session: Session, registration: Registration) -> Stream {
        Stream {
            session,
            registration,
            baton: None,
            is_pinned: false,
        }
    }

    /// Its session.
    pub fn session(&self) -> &Session {
        &self.session
    }

    /// Replaces the session, the baton and whether the stream is pinned, and returns the old ones.
    pub(crate) fn exchange(
        &mut self,
        (session, baton, is_pinned): (Session, Option<String>, bool),
    ) -> (Session, Option<String>, bool) {
        use std::mem::replace;
        (
            replace(&mut self.session, session),
            replace(&mut self.baton, baton),
            replace(&mut self.is_pinned, is_pinned),
        )
    }

    /// Completes when the client cancels the running statement.
    pub async fn cancelled(&self) {
        self.registration.cancelled.notified().await;
    }

    /// Whether a SQLite connection is kept for it.
    pub fn is_open(&self) -> bool {
        self.baton.is_some()
    }

    /// Whether it stays open outside transactions.
    pub fn is_pinned(&self) -> bool {
        self.is_pinned
    }

    /// Lets the stream end with its transaction.
    pub fn unpin(&mut self) {
        self.is_pinned = false;
    }

    /// How often an idle connection must call [`Stream::keep_alive`], if at all.
    pub fn keep_alive_interval(&self) -> Option<Duration> {
        self.is_pinned.then(|| self.session.stream_idle_timeout() / 8)
    }

    /// Keeps a pinned stream from expiring.
    pub async fn keep_alive(&mut self) -> Result<(), Error> {
        self.run(vec![Request::GetAutocommit], Options::default())
            .await
            .map(drop)
    }

    /// Runs a statement. The statements of `begin` run first, and must succeed.
    pub async fn execute(
        &mut self,
        begin: Vec<String>,
        statement: Statement,
        options: Options,
    ) -> Result<(StatementResult, Reservation), Error> {
        self.execute_all(begin, vec![statement], options).await
    }

    /// Runs statements until one fails, and returns the result of the last.
    pub async fn execute_all(
        &mut self,
        begin: Vec<String>,
        statements: Vec<Statement>,
        options: Options,
    ) -> Result<(StatementResult, Reservation), Error> {
        let (mut results, reservation) = self.execute_each(begin, statements, options).await?;
        Ok((results.pop().ok_or_else(no_result)?, reservation))
    }

    /// Runs statements until one fails, and returns the result of each.
    pub async fn execute_each(
        &mut self,
        begin: Vec<String>,
        mut statements: Vec<Statement>,
        options: Options,
    ) -> Result<(Vec<StatementResult>, Reservation), Error> {
        let (mut requests, first) = (Vec::with_capacity(2), begin.len());
        if begin.is_empty() && statements.len() == 1 {
            requests.extend(statements.pop().map(Request::Execute));
        } else {
            let step = |(index, stmt): (u32, _)| Step {
                condition: index.checked_sub(1).map(Condition::Ok),
                stmt,
            };
            let statements = begin.into_iter().map(Statement::new).chain(statements);
            let steps = (0..).zip(statements).map(step).collect();
            requests.push(Request::Batch(Batch { steps }));
        }
        let reply = self.run(requests, options).await?;
        let result = match reply.outcomes.into_iter().next() {
            Some(Outcome::Error(error)) => return Err(error.into()),
            Some(Outcome::Ok(Response::Execute(result))) => Some(vec![result]),
            Some(Outcome::Ok(Response::Batch(batch))) => {
                match batch
                    .step_errors
                    .into_iter()
                    .enumerate()
                    .find_map(|(index, error)| Some((index, Error::from(error?))))
                {
                    Some((index, error)) => {
                        let depends_on_schema = error.depends_on_schema && index == first;
                        return Err(Error {
                            depends_on_schema,
                            step: index.saturating_sub(first),
                            ..error
                        });
                    }
                    None => batch.step_results.into_iter().skip(first).collect(),
                }
            }
            _ => None,
        };
        Ok((result.ok_or_else(no_result)?, reply.reservation))
    }

    /// Takes over the rows that follow those in `result`.
    pub fn more_rows(&self, result: &mut StatementResult) -> Option<MoreRows> {
        self.session.more_rows(result)
    }

    /// Returns the columns of a statement's result, and those of `tables`. Nothing runs.
    pub async fn describe(
        &mut self,
        sql: &str,
        tables: Vec<String>,
    ) -> Result<(Vec<Column>, BTreeMap<String, Vec<Column>>), Error> {
        let selects = tables
            .iter()
            .map(|table| format!("SELECT * FROM {}", orion_lexer::names::quoted(table)));
        let texts: Vec<String> = std::iter::once(sql.to_owned()).chain(selects).collect();
        let options = Options {
            stays_open: self.is_open(),
            bytes: texts.iter().map(String::len).sum(),
            ..Options::default()
        };
        let requests = texts.into_iter().map(|sql| Request::Describe {
            sql: Some(sql),
            sql_id: None,
        });
        let outcomes = self.run(requests.collect(), options).await?.outcomes;
        let mut described = outcomes.into_iter().map(|outcome| match outcome {
            Outcome::Ok(Response::Describe(description)) => Ok(description.cols),
            Outcome::Ok(_) => Err(no_result()),
            Outcome::Error(error) => Err(error.into()),
        });
        let columns = described.next().ok_or_else(no_result)??;
        // A name that is no table is a common table expression or a part of the catalog.
        let found = tables
            .into_iter()
            .zip(described)
            .filter_map(|(name, columns)| Some((name, columns.ok()?)));
        Ok((columns, found.collect()))
    }

    /// Whether SQLite's transaction has outlasted an error. If not, this closes the stream.
    pub async fn has_transaction(&mut self) -> bool {
        let options = Options {
            stays_open: true,
            ..Options::default()
        };
        if self.is_open()
            && let Ok(reply) = self.run(vec![Request::GetAutocommit], options).await
            && !matches!(
                reply.outcomes[..],
                [Outcome::Ok(Response::GetAutocommit { is_autocommit: false })]
            )
        {
            self.close().await;
        }
        self.is_open()
    }

    /// Rolls back the transaction, if one is open.
    pub async fn roll_back(&mut self) -> Result<(), Error> {
        if !self.is_pinned {
            self.close().await;
            return Ok(());
        }
        let requests = vec![
            Request::Execute(Statement::new("ROLLBACK")),
            Request::GetAutocommit,
        ];
        match self.run(requests, Options::default()).await?.outcomes.last() {
            Some(Outcome::Ok(Response::GetAutocommit { is_autocommit: true })) => Ok(()),
            _ => Err(Error::new(state::INTERNAL_ERROR, "cannot roll back; connect again").fatal()),
        }
    }

    /// Ends the stream with its transaction, its temporary tables and its pragmas.
    pub async fn close(&mut self) {
        self.is_pinned = false;
        if let Some(baton) = self.baton.take() {
            Box::pin(self.session.close(baton)).await;
        }
    }

    /// Runs a pipeline. After an error the stream is closed.
    async fn run(&mut self, mut requests: Vec<Request>, options: Options) -> Result<Reply, Error> {
        let is_pinned = self.is_pinned || options.pins;
        if !options.stays_open && !is_pinned {
            requests.push(Request::Close);
        }
        let baton = self.baton.clone();
        let mut error = match self
            .run_until_cancelled(PipelineRequest { baton, requests }, options)
            .await
        {
            Ok(mut reply) => {
                self.baton = reply.baton.take();
                self.is_pinned = is_pinned && self.is_open();
                return Ok(reply);
            }
            Err(error) => error,
        };
        if error.state == state::TRANSACTION_RESOLUTION_UNKNOWN && !options.may_commit {
            let message = "the leader did not respond, and nothing was committed; retry the transaction";
            error = Error::new(state::SERIALIZATION_FAILURE, message);
        }
        if self.is_pinned && !error.is_fatal {
            error.message += "; the connection has lost its temporary tables and pragmas, so connect again";
            error.is_fatal = true;
        }
        self.close().await;
        Err(error)
    }

    /// Dropping a pipeline interrupts its statement and ends its stream, on another node too.
    async fn run_until_cancelled(&self, pipeline: PipelineRequest, options: Options) -> Result<Reply, Error> {
        // The timeout below must come first, because its error is the one that clients know.
        let time = options.timeout.filter(|_| !options.awaits_lock);
        let extended = time.map(|time| self.session.asking_for(time.saturating_add(COMMIT_GRACE * 2)));
        let session = extended.as_ref().unwrap_or(&self.session);
        let fetching = options.fetches_rows.then(|| session.fetching_rows());
        let mut running =
            pin!((fetching.as_ref().unwrap_or(session)).pipeline(pipeline, options.bytes as u64));
        let expired = async { sleep(options.timeout.unwrap_or_default()).await };
        let cause = tokio::select! {
            biased;
            reply = &mut running => return reply.map_err(of_pipeline),
            () = self.registration.cancelled.notified() => "user request",
            () = expired, if options.timeout.is_some() => match options.awaits_lock {
                true => return Err(Error::new(state::LOCK_NOT_AVAILABLE, "could not obtain the database's write lock")),
                false => "statement timeout",
            },
        };
        let message = format!("canceling statement due to {cause}");
        if !options.may_commit {
            return Err(Error::new(state::QUERY_CANCELED, message));
        }
        let message = message + "; the write was undone unless it was already committing";
        let reply = timeout(COMMIT_GRACE, running).await;
        reply
            .map_err(|_| Error::new(state::TRANSACTION_RESOLUTION_UNKNOWN, message))?
            .map_err(of_pipeline)
    }
}

/// A transaction must not keep the write lock after its connection has ended.
impl Drop for Stream {
    fn drop(&mut self) {
        if let Some(baton) = self.baton.take() {
            self.session.close_later(baton);
        }
    }
}

/// Replaces the errors about batons, which mean nothing to this client.
fn of_pipeline(error: hrana::Error) -> Error {
    use orion_api::Code::{HranaProtoError, StreamExpired};
    match error.known_code() {
        Some(StreamExpired | HranaProtoError) => Error::new(
            state::SERIALIZATION_FAILURE,
            "the transaction was rolled back after a long pause, a change of leader or a move",
        ),
        _ => error.into(),
    }
}

fn no_result() -> Error {
    Error::new(state::INTERNAL_ERROR, "the reply has no result")
}
