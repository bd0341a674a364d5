//! Runs commands, and keeps the state of the connection's transaction.
//!
//! SQLite's transaction begins only with the first statement that needs it. Under READ COMMITTED that is the
//! first write: each earlier read sees the newest state, and holds no snapshot that could conflict or expire.
//!
//! Several statements in one Query, or before one Sync, form an *implicit* transaction at READ COMMITTED.
//!
//! INVARIANT: after an error in a transaction nothing runs until a rollback, as in PostgreSQL. So the rest of
//! a lost transaction never runs outside it. Tested by `a_transaction_does_not_outlive_its_leader`.

use crate::error::{Error, state};
use crate::rows::{self, Column, Output};
use crate::settings::Settings;
use crate::sql::{self, Command, Effect, Lock, Modes, Query};
use crate::stream::{Options, Stream};
use crate::values::Kind;
use orion_api::Value;
use orion_api::hrana::Statement;
use pgwire::messages::response::TransactionStatus;

/// LIMIT: the size of the names of early savepoints. One more savepoint begins SQLite's transaction.
const EARLY_SAVEPOINT_BYTES_MAX: usize = 1 << 10;

pub(crate) struct Executor {
    pub stream: Stream,
    pub settings: Settings,
    transaction: Option<Transaction>,
    last_insert_rowid: i64,
}

#[derive(Default)]
struct Transaction {
    is_explicit: bool,
    /// Whether SQLite was told to begin.
    has_begun: bool,
    /// The savepoints from before that, which are created when it begins.
    early_savepoints: Vec<String>,
    has_savepoints: bool,
    has_failed: bool,
}

impl Executor {
    pub fn new(stream: Stream, settings: Settings) -> Executor {
        Executor {
            stream,
            settings,
            transaction: None,
            last_insert_rowid: 0,
        }
    }

    pub fn status(&self) -> TransactionStatus {
        match &self.transaction {
            Some(transaction) if transaction.has_failed => TransactionStatus::Error,
            Some(transaction) if transaction.is_explicit => TransactionStatus::Transaction,
            _ => TransactionStatus::Idle,
        }
    }

    /// Fails if the transaction has failed, unless `command` can end that state.
    pub fn check_allowed(&self, command: &Command) -> Result<(), Error> {
        let recovers = matches!(
            command,
            Command::Commit | Command::Rollback | Command::RollbackTo(_) | Command::Empty
        );
        match self.status() {
            TransactionStatus::Error if !recovers => Err(Error::new(
                state::IN_FAILED_SQL_TRANSACTION,
                "current transaction is aborted, commands ignored until end of transaction block",
            )),
            _ => Ok(()),
        }
    }

    /// Runs a command. `is_last` says that no other follows before [`Executor::end_implicit`]. After an
    /// error, the caller must call [`Executor::fail`].
    pub async fn run(&mut self, command: &Command, args: Vec<Value>, is_last: bool) -> Result<Output, Error> {
        self.check_allowed(command)?;
        match command {
            Command::Query(query) => self.query(query, args, is_last).await,
            _ => Box::pin(self.control(command)).await,
        }
    }

    async fn control(&mut self, command: &Command) -> Result<Output, Error> {
        let (mut output, status) = (Output::done(command.tag()), self.status());
        let is_idle = status == TransactionStatus::Idle;
        let no_transaction = || {
            Error::new(
                state::NO_ACTIVE_SQL_TRANSACTION,
                "there is no transaction in progress",
            )
        };
        let in_transaction = || {
            Error::new(
                state::ACTIVE_SQL_TRANSACTION,
                "there is already a transaction in progress",
            )
        };
        match command {
            Command::Begin(..) if !is_idle => output.warning = Some(in_transaction()),
            Command::Begin(modes, lock) => self.begin(*modes, *lock).await?,
            Command::Commit if status != TransactionStatus::Error => {
                output.warning = is_idle.then(no_transaction);
                self.commit().await?;
            }
            Command::Commit | Command::Rollback => {
                (output.tag, output.warning) = (Command::Rollback.tag(), is_idle.then(no_transaction));
                self.roll_back().await?;
            }
            Command::Savepoint(_) | Command::Release(_) | Command::RollbackTo(_) if is_idle => {
                return Err(no_transaction());
            }
            Command::Savepoint(name) | Command::Release(name) | Command::RollbackTo(name) => {
                self.savepoint(command, name).await?
            }
            Command::SetTransaction(modes) => {
                output.warning = is_idle.then(no_transaction);
                self.set_modes(*modes)?;
            }
            Command::SetCharacteristics(modes) => self.settings.set_default_modes(*modes)?,
            Command::Set {
                name,
                value,
                duration,
            } => self.settings.set(name, value.as_deref(), *duration)?,
            Command::Reset(name) => self.settings.reset(name.as_deref())?,
            Command::Show(name) => output.result = self.settings.show(name.as_deref())?,
            Command::DiscardAll if self.transaction.is_some() => return Err(in_transaction()),
            Command::DiscardAll => {
                self.settings.reset(None)?;
                self.stream.close().await;
            }
            Command::Empty
            | Command::Deallocate(_)
            | Command::CloseAll
            | Command::Unlisten
            | Command::Query(_) => {}
        }
        Ok(output)
    }

    async fn query(&mut self, query: &Query, mut args: Vec<Value>, is_last: bool) -> Result<Output, Error> {
        let sql = match &query.untyped_text {
            None => query.sql.clone(),
            Some(text) => {
                let (_, schema) = Box::pin(self.stream.describe(&query.sql, sql::tables(text)?)).await?;
                sql::with_typed_literals(text, query.parameters, &schema)?
            }
        };
        let is_explicit = self.status() != TransactionStatus::Idle;
        let is_read_only = self.settings.is_read_only();
        let needs_transaction = match query.effect {
            Effect::Reads => is_explicit && self.settings.is_serializable(),
            // Some of these fail or do nothing in a transaction.
            Effect::Maintains => is_explicit || is_read_only,
            Effect::Locks | Effect::Writes => is_explicit || is_read_only || !is_last,
        };
        let begin = match query.effect {
            _ if !needs_transaction => Vec::new(),
            Effect::Reads | Effect::Maintains => self.begin_statements(Lock::Deferred),
            Effect::Locks | Effect::Writes => self.begin_statements(Lock::Immediate),
        };
        if query.needs_settings {
            args.push(Value::Text(self.settings.to_json(self.last_insert_rowid)));
        }
        let options = Options {
            stays_open: self.has_begun(),
            pins: query.pins,
            may_commit: !self.has_begun() && query.effect != Effect::Reads,
            timeout: self.settings.statement_timeout(),
            bytes: query.sql.len() + args.iter().map(crate::values::size).sum::<usize>(),
        };
        let statement = Statement::new(sql).with_args(args);
        let (result, reservation) = self.stream.execute(begin, statement, options).await?;
        self.last_insert_rowid = result
            .last_insert_rowid
            .filter(|id| *id != 0)
            .unwrap_or(self.last_insert_rowid);
        Ok(Output::of_query(
            query.tag,
            result,
            reservation,
            options.may_commit,
        ))
    }

    /// Returns the columns of a query with the types that the schema gives them, and fills in the types of
    /// `parameters`. `text` is the client's. Nothing runs.
    pub async fn describe(
        &mut self,
        query: &Query,
        text: &str,
        parameters: &mut Vec<Option<Kind>>,
    ) -> Result<Vec<Column>, Error> {
        let (mut sources, schema) = self.stream.describe(&query.sql, sql::tables(text)?).await?;
        // SQLite names an expression by its text, which changes with the types of its literals.
        if let Some(untyped) = query.untyped_text.as_ref().filter(|_| !sources.is_empty()) {
            let typed = sql::with_typed_literals(untyped, query.parameters, &schema)?;
            sources = self.stream.describe(&typed, Vec::new()).await?.0;
        }
        Ok(rows::columns(sources, &sql::infer(text, &schema, parameters)?))
    }

    /// Returns the columns of a simple query's result.
    pub async fn columns_of(&mut self, command: &Command, output: &Output) -> Result<Vec<Column>, Error> {
        let mut columns = output.columns(command.hints());
        if rows::need_schema(command, &columns)
            && let Some(query) = command.query()
            && let Some(text) = &query.text
        {
            let described = Box::pin(self.describe(query, text, &mut Vec::new())).await;
            let described = described.map_err(|error| output.cannot_send(error))?;
            if output.has_columns(&described) {
                columns = described;
            }
        }
        output.fit(&mut columns);
        Ok(columns)
    }

    fn has_begun(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|transaction| transaction.has_begun)
    }

    /// Returns the statements that begin SQLite's transaction, unless it has begun. The caller must run them.
    fn begin_statements(&mut self, lock: Lock) -> Vec<String> {
        let transaction = self.transaction.get_or_insert_default();
        if std::mem::replace(&mut transaction.has_begun, true) {
            return Vec::new();
        }
        let begin = match lock {
            _ if self.settings.is_read_only() => "BEGIN TRANSACTION READONLY",
            Lock::Deferred => "BEGIN",
            Lock::Immediate => "BEGIN IMMEDIATE",
        };
        let savepoints = transaction
            .early_savepoints
            .drain(..)
            .map(|name| format!("SAVEPOINT {name}"));
        std::iter::once(begin.to_owned()).chain(savepoints).collect()
    }

    async fn begin(&mut self, modes: Modes, lock: Lock) -> Result<(), Error> {
        self.set_modes(modes)?;
        self.transaction.get_or_insert_default().is_explicit = true;
        if lock == Lock::Immediate
            && let Some(sql) = self.begin_statements(lock).pop()
        {
            self.execute_within(Vec::new(), sql).await?;
        }
        Ok(())
    }

    fn set_modes(&mut self, modes: Modes) -> Result<(), Error> {
        if self.has_begun() && modes != Modes::default() {
            let message = "the transaction's modes must be set before its first statement";
            return Err(Error::new(state::ACTIVE_SQL_TRANSACTION, message));
        }
        self.settings.set_modes(modes);
        Ok(())
    }

    async fn savepoint(&mut self, command: &Command, name: &str) -> Result<(), Error> {
        let missing = |why| {
            Error::new(
                state::INVALID_SAVEPOINT_SPECIFICATION,
                format!("savepoint {name} {why}"),
            )
        };
        let has_begun = self.has_begun();
        let early = &mut self.transaction.get_or_insert_default().early_savepoints;
        let has_room = early.iter().map(String::len).sum::<usize>() + name.len() <= EARLY_SAVEPOINT_BYTES_MAX;
        let found = early.iter().rposition(|other| other.eq_ignore_ascii_case(name));
        let found = found.ok_or_else(|| missing("does not exist"));
        match command {
            Command::Savepoint(_) if !has_begun && has_room => early.push(name.to_owned()),
            Command::Release(_) if !has_begun => early.truncate(found?),
            Command::RollbackTo(_) if !has_begun => early.truncate(found? + 1),
            _ if has_begun && !self.stream.is_open() => {
                return Err(missing("is gone, because the whole transaction was rolled back"));
            }
            Command::RollbackTo(_) => {
                self.execute_within(Vec::new(), format!("ROLLBACK TO {name}"))
                    .await?
            }
            _ => {
                let begin = self.begin_statements(Lock::Deferred);
                self.execute_within(begin, format!("{} {name}", command.tag()))
                    .await?;
            }
        }
        if let Some(transaction) = &mut self.transaction {
            (transaction.has_savepoints, transaction.has_failed) = (true, false);
        }
        Ok(())
    }

    async fn execute_within(&mut self, begin: Vec<String>, sql: String) -> Result<(), Error> {
        let options = Options {
            stays_open: true,
            timeout: self.settings.statement_timeout(),
            ..Options::default()
        };
        self.stream
            .execute(begin, Statement::new(sql), options)
            .await
            .map(drop)
    }

    /// Forgets the transaction. Returns whether SQLite's had begun.
    fn end(&mut self) -> bool {
        self.settings.end_transaction();
        self.transaction
            .take()
            .is_some_and(|transaction| transaction.has_begun)
    }

    async fn commit(&mut self) -> Result<(), Error> {
        if !self.end() {
            return Ok(());
        }
        let options = Options {
            may_commit: true,
            ..Options::default()
        };
        let committed = Box::pin(self.stream.execute(Vec::new(), Statement::new("COMMIT"), options)).await;
        if committed.is_err() {
            // SQLite keeps the transaction open after a deferred constraint fails.
            Box::pin(self.stream.roll_back()).await?;
        }
        committed.map(drop)
    }

    async fn roll_back(&mut self) -> Result<(), Error> {
        match self.end() {
            true => self.stream.roll_back().await,
            false => Ok(()),
        }
    }

    /// Commits the implicit transaction, if there is one.
    pub async fn end_implicit(&mut self) -> Result<(), Error> {
        match self.status() {
            TransactionStatus::Idle => self.commit().await,
            _ => Ok(()),
        }
    }

    /// Records an error. The write lock is released at once, unless a savepoint can save the transaction.
    pub async fn fail(&mut self) -> Result<(), Error> {
        let Some(transaction) = self.transaction.as_mut().filter(|it| it.is_explicit) else {
            return self.roll_back().await;
        };
        transaction.has_failed = true;
        match transaction.has_begun && !transaction.has_savepoints {
            true => self.stream.roll_back().await,
            false => Ok(()),
        }
    }
}
