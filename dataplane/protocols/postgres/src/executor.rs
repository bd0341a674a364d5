//! Runs commands, and keeps the state of the connection's transaction.
//!
//! Several statements in one Query, or before one Sync, form an *implicit* transaction at READ COMMITTED.
//!
//! INVARIANT: after an error in a transaction nothing runs until a rollback, as in PostgreSQL. So the rest of
//! a lost transaction never runs outside it. Tested by `a_transaction_does_not_outlive_its_leader`.

use crate::advisory::Advisory;
use crate::channels::Channels;
use crate::concurrent::KnownDefault;
use crate::error::{Error, state};
use crate::rows::{self, Basis, Column, Output};
use crate::settings::Settings;
use crate::sql::{self, Command, Effect, Lock, Modes, Query, SetDuration, Source};
use crate::typed::{Belief, Call, Cursors, Named, Numbers, Postponed};
use crate::values::Kind;
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_session::{Gateway, Login};
use orion_sql_executor::{Begin, Options, Savepoint, Stream, now_micros};
use pgwire::messages::response::TransactionStatus;
use std::sync::Arc;
use std::time::Duration;

/// How long NOWAIT waits for the write lock. Every write takes it for a moment, whichever rows it changes.
const NOWAIT: Duration = Duration::from_millis(500);

/// The savepoint before all writes of a transaction. A rollback to it keeps the write lock.
const START: &str = "\"orion start\"";

/// Statements for SQLite that make up one command.
pub(crate) struct Work {
    pub statements: Vec<Statement>,
    pub tag: &'static str,
    pub effect: Effect,
    pub pins: bool,
    pub is_impatient: bool,
    /// Whether the caller needs all rows at once.
    pub needs_rows: bool,
    /// Whether it reads a table. Only such a read takes the transaction's snapshot.
    pub has_tables: bool,
    /// How many statements follow the one that has the result.
    pub trailing: usize,
    /// Whether it commits at once, unless SQLite's transaction has begun.
    pub is_apart: bool,
}

impl Work {
    pub fn of_writes(statements: Vec<Statement>) -> Work {
        Work {
            statements,
            tag: "",
            effect: Effect::Writes,
            pins: false,
            is_impatient: false,
            needs_rows: true,
            has_tables: true,
            trailing: 0,
            is_apart: false,
        }
    }
}

pub(crate) struct Executor {
    pub stream: Stream,
    pub settings: Settings,
    pub belief: Belief,
    pub cursors: Cursors,
    pub actions: Arc<orion_actions::Server>,
    gateway: Gateway,
    pub advisory: Advisory,
    pub channels: Channels,
    pub numbers: Numbers,
    pub named: Named,
    pub postponed: Postponed,
    /// The routines that the connection is running.
    pub depth: usize,
    /// The time of `now()`, in microseconds.
    pub began_at: Option<i64>,
    pub transaction: Option<Transaction>,
    pub known_default: Option<KnownDefault>,
    last_insert_rowid: i64,
}

#[derive(Default)]
pub(crate) struct Transaction {
    is_explicit: bool,
    pub sqlite: orion_sql_executor::Transaction,
    /// Whether SQLite was told to take the write lock. A concurrent transaction may not have it yet.
    has_write_lock: bool,
    has_savepoints: bool,
    /// Whether it has the savepoint [`START`].
    has_start: bool,
    has_failed: bool,
}

impl Executor {
    pub fn new(stream: Stream, settings: Settings, belief: Belief, server: &crate::Server) -> Executor {
        Executor {
            stream,
            settings,
            belief,
            cursors: Cursors::default(),
            actions: Arc::clone(&server.actions),
            gateway: server.gateway.clone(),
            advisory: Advisory::default(),
            channels: Channels::default(),
            began_at: None,
            numbers: Numbers::default(),
            depth: 0,
            named: Named::default(),
            postponed: Postponed::None,
            transaction: None,
            known_default: None,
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

    pub fn is_in_transaction(&self) -> bool {
        self.transaction.is_some()
    }

    pub fn has_write_lock(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|it| it.has_write_lock && it.sqlite.has_begun())
    }

    /// Whether nothing in the transaction depends on when it gets the write lock.
    pub fn can_take_write_lock_later(&self) -> bool {
        let is_plain = |transaction: &Transaction| transaction.is_explicit && !transaction.has_savepoints;
        self.transaction.as_ref().is_some_and(is_plain)
            && !self.has_begun()
            && !self.stream.is_pinned()
            && !self.settings.is_read_only()
            && !self.settings.is_serializable()
            && self.settings.is_concurrent() != Some(true)
            && self.settings.lock_timeout().is_none()
    }

    /// Fails if the transaction has failed, unless `command` can end that state.
    pub fn check_allowed(&self, command: &Command) -> Result<(), Error> {
        self.advisory.check_held()?;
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
            Command::Typed(source) if source.cursor.is_none() && source.parameters == 0 => {
                self.run_simple(&source.text, is_last).await
            }
            Command::Typed(source) => self.run_source(source, Call::of(&source.text), is_last).await,
            Command::Execute(name, arguments) => Box::pin(self.execute_named(name, arguments, is_last)).await,
            _ => Box::pin(self.control(command)).await,
        }
    }

    /// Runs a statement in PostgreSQL's dialect, perhaps for a cursor.
    pub async fn run_source(
        &mut self,
        source: &Source,
        call: Call<'_>,
        is_last: bool,
    ) -> Result<Output, Error> {
        let Some((name, holds)) = &source.cursor else {
            return self.run_typed(call, is_last).await;
        };
        self.cursors.check_free(name)?;
        if !holds && is_last && self.status() == TransactionStatus::Idle {
            return Err(Error::new(
                state::NO_ACTIVE_SQL_TRANSACTION,
                "DECLARE CURSOR can only be used in transaction blocks",
            ));
        }
        let plan = &Box::pin(self.translate_now(call.text, call.declared)).await?.plan;
        if plan.tag != "SELECT" || plan.effect == orion_sql_compiler::Effect::Writes {
            return Err(Error::syntax("a cursor needs a SELECT or VALUES"));
        }
        let output = Box::pin(self.run_typed(
            Call {
                columns: None,
                ..call
            },
            is_last,
        ))
        .await?;
        self.cursors.declare(name, *holds, output);
        Ok(Output::done("DECLARE CURSOR"))
    }

    pub fn set(&mut self, name: &str, value: Option<&str>, duration: SetDuration) -> Result<(), Error> {
        self.settings.remember();
        self.settings.set(name, value, duration)
    }

    pub async fn control(&mut self, command: &Command) -> Result<Output, Error> {
        if !matches!(command, Command::Rollback)
            && self.status() == TransactionStatus::Transaction
            && let Err(error) = self.catch_up().await
        {
            if matches!(command, Command::Commit) {
                self.roll_back().await?;
            }
            return Err(error);
        }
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
            Command::Begin(modes, lock, _) => self.begin(*modes, *lock).await?,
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
            Command::Savepoint(name) => self.savepoint(Savepoint::Create, name).await?,
            Command::Release(name) => self.savepoint(Savepoint::Release, name).await?,
            Command::RollbackTo(name) => self.savepoint(Savepoint::RollBack, name).await?,
            Command::SetTransaction(modes) => {
                output.warning = is_idle.then(no_transaction);
                self.set_modes(*modes)?;
            }
            Command::SetCharacteristics(modes) => {
                self.settings.remember();
                self.settings.set_default_modes(*modes)?;
            }
            Command::Set {
                name,
                value,
                duration,
            } => self.set(name, value.as_deref(), *duration)?,
            Command::Reset(name) => {
                self.settings.remember();
                self.settings.reset(name.as_deref())?;
            }
            Command::Show(name) => output.result = self.settings.show(name.as_deref())?,
            Command::DiscardAll if self.transaction.is_some() => return Err(in_transaction()),
            Command::DiscardAll => {
                self.settings.reset(None)?;
                self.cursors.close(None)?;
                self.stream.close().await;
                self.channels = Channels::default();
                self.numbers = Numbers::default();
                self.advisory.release(|_| true).await;
            }
            Command::CreateDatabase(name) => return Err(self.refuse_database(name).await),
            Command::Listen(channel) => self.listen(channel).await?,
            Command::Unlisten(channel) => self.channels.unlisten(channel.clone()),
            Command::Notify(channel, payload) => self.notify(channel, payload).await?,
            Command::Fetch(tag, name, count) => {
                self.check_reads().await?;
                output = self.cursors.fetch(name, *count, tag).await?;
            }
            Command::Close(name) => self.cursors.close(Some(name))?,
            Command::CloseAll => self.cursors.close(None)?,
            Command::Prepare(name, types, text) => self.prepare_named(name, types, text).await?,
            Command::Empty
            | Command::Execute(..)
            | Command::Deallocate(_)
            | Command::Typed(_)
            | Command::Query(_) => {}
        }
        Ok(output)
    }

    /// Installers create their database, and go on if the error says that it exists.
    async fn refuse_database(&self, name: &str) -> Error {
        let login = Login {
            protocol: "PostgreSQL",
            database: Some(name),
            token: self.stream.session().caller().token.as_deref(),
            address: None,
        };
        match self.gateway.log_in(login).await {
            Ok(_) => Error::new(
                state::DUPLICATE_DATABASE,
                format!("database \"{name}\" already exists"),
            ),
            Err(_) => Error::unsupported("CREATE DATABASE is not supported; run `orion db create`"),
        }
    }

    /// Checks the token and the block before rows of an earlier statement are sent.
    pub async fn check_reads(&self) -> Result<(), Error> {
        Ok(Box::pin(self.stream.session().check_reads()).await?)
    }

    async fn query(&mut self, query: &Query, mut args: Vec<Value>, is_last: bool) -> Result<Output, Error> {
        let sql = match &query.untyped_text {
            None => query.sql.clone(),
            Some(text) => {
                let (_, schema) = Box::pin(self.stream.describe(&query.sql, sql::tables(text)?)).await?;
                sql::with_typed_literals(text, query.parameters, &schema)?
            }
        };
        if query.unlocks_all {
            Box::pin(self.advisory.unlock_all()).await;
        }
        if query.needs_settings {
            args.push(Value::Text(self.settings.to_json(self.last_insert_rowid)));
        }
        let statements = vec![Statement::new(sql).with_args(args)];
        self.perform(
            Work {
                tag: query.tag,
                effect: query.effect,
                pins: query.pins,
                needs_rows: false,
                ..Work::of_writes(statements)
            },
            is_last,
        )
        .await
    }

    pub async fn perform(&mut self, work: Work, is_last: bool) -> Result<Output, Error> {
        let is_explicit = self.status() != TransactionStatus::Idle;
        let is_read_only = self.settings.is_read_only();
        let is_alone = is_last && work.statements.len() == 1 && !work.is_impatient;
        let is_concurrent = self.is_concurrent().await?;
        let needs_transaction = match work.effect {
            _ if work.is_apart => is_read_only,
            Effect::Reads => {
                work.has_tables && is_explicit && (is_concurrent || self.settings.is_serializable())
            }
            // Some of these fail or do nothing in a transaction.
            Effect::Maintains => is_explicit || is_read_only,
            Effect::Locks | Effect::Writes => is_explicit || is_read_only || !is_alone,
        };
        let begin = match work.effect {
            _ if !needs_transaction => Vec::new(),
            Effect::Reads | Effect::Maintains | Effect::Writes if is_concurrent => {
                self.begin_statements(Begin::Concurrent)
            }
            Effect::Reads | Effect::Maintains => self.begin_statements(Begin::Deferred),
            _ if let Some(patience) = work
                .is_impatient
                .then_some(NOWAIT)
                .or_else(|| self.lock_timeout()) =>
            {
                Box::pin(self.lock_within(Some(patience)))
                    .await
                    .map(|()| Vec::new())?
            }
            Effect::Locks | Effect::Writes => self.lock_statements(),
        };
        if let Some(transaction) = self
            .transaction
            .as_mut()
            .filter(|_| !is_read_only && !work.is_apart)
        {
            transaction.has_write_lock |= matches!(work.effect, Effect::Locks | Effect::Writes);
        }
        let size = |statement: &Statement| {
            statement.sql.as_ref().map_or(0, |sql| sql.len())
                + statement.args.iter().map(crate::values::size).sum::<usize>()
        };
        let options = Options {
            stays_open: self.has_begun(),
            pins: work.pins,
            may_commit: !self.has_begun() && work.effect != Effect::Reads,
            timeout: self.settings.statement_timeout(),
            awaits_lock: false,
            fetches_rows: !work.needs_rows && work.trailing == 0,
            bytes: work.statements.iter().map(size).sum(),
        };
        let (mut results, reservation) = self.stream.execute_each(begin, work.statements, options).await?;
        let notices = self.take_notes(&mut results);
        let mut result = results.swap_remove(results.len() - 1 - work.trailing);
        let more = self.stream.more_rows(&mut result);
        self.last_insert_rowid = result
            .last_insert_rowid
            .filter(|id| *id != 0)
            .unwrap_or(self.last_insert_rowid);
        let mut output = Output::of_query(work.tag, result, reservation, options.may_commit);
        output.notices = notices;
        if let Some(more) = more {
            Box::pin(output.continue_with(more)).await?;
        }
        Ok(output)
    }

    /// A timeout ends the stream, so it would cost a connection its temporary tables.
    fn lock_timeout(&self) -> Option<Duration> {
        self.settings
            .lock_timeout()
            .filter(|_| self.settings.dialect() == crate::Dialect::Postgres && !self.stream.is_pinned())
    }

    /// Runs the [`Executor::lock_statements`]. A transaction that had not begun has not begun after a timeout
    /// either, so a rollback to a savepoint still works.
    pub async fn lock_within(&mut self, patience: Option<Duration>) -> Result<(), Error> {
        let before = self.transaction.get_or_insert_default().sqlite.clone();
        let mut begin = self.lock_statements();
        let Some(last) = begin.pop() else {
            return Ok(());
        };
        let options = Options {
            stays_open: true,
            timeout: patience,
            awaits_lock: true,
            ..Options::default()
        };
        let locked = self.stream.execute(begin, Statement::new(last), options).await;
        if let Some(transaction) = self
            .transaction
            .as_mut()
            .filter(|_| locked.is_err() && !self.stream.is_open())
        {
            transaction.sqlite = before;
        }
        locked.map(drop)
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
        let mut columns = rows::columns(sources, &sql::infer(text, &schema, parameters)?);
        let lacks_types =
            columns.iter().any(|column| column.basis == Basis::Unknown) || parameters.contains(&None);
        if lacks_types && matches!(query.tag, "SELECT" | "INSERT" | "UPDATE" | "DELETE") {
            Box::pin(self.add_types(text, &mut columns, parameters)).await?;
        }
        Ok(columns)
    }

    /// Fills in the types that patterns do not show, if the statement is valid in PostgreSQL's dialect too.
    async fn add_types(
        &mut self,
        text: &str,
        columns: &mut [Column],
        parameters: &mut [Option<Kind>],
    ) -> Result<(), Error> {
        match self.belief.refresh(&mut self.stream).await {
            Err(error) if error.is_outdated() || error.state == state::FEATURE_NOT_SUPPORTED => return Ok(()),
            refreshed => refreshed?,
        };
        let declared: Vec<_> = parameters.iter().map(|kind| kind.map(Kind::ty)).collect();
        let translation = self.translate(
            Call {
                declared: &declared,
                ..Call::of(text)
            },
            &orion_sql_types::Zone::default(),
        );
        let Some(plan) = translation
            .as_ref()
            .ok()
            .map(|it| &it.plan)
            .filter(|plan| plan.columns.len() == columns.len())
        else {
            return Ok(());
        };
        for (column, typed) in columns
            .iter_mut()
            .zip(&plan.columns)
            .filter(|(column, _)| column.basis == Basis::Unknown)
        {
            if let Some(kind) = Kind::of_inferred(typed.ty) {
                (column.kind, column.basis) = (kind, Basis::Statement);
            }
        }
        parameters
            .iter_mut()
            .zip(&plan.parameters)
            .for_each(|(kind, ty)| *kind = kind.or(Kind::of_inferred(*ty)));
        Ok(())
    }

    /// Returns the columns of a simple query's result.
    pub async fn columns_of(&mut self, command: &Command, output: &Output) -> Result<Arc<[Column]>, Error> {
        if let Some(columns) = output.typed_columns() {
            return Ok(columns);
        }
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
        Ok(columns.into())
    }

    pub fn has_begun(&self) -> bool {
        self.transaction
            .as_ref()
            .is_some_and(|transaction| transaction.sqlite.has_begun())
    }

    /// Returns the statements that begin SQLite's transaction, unless it has begun. The caller must run them.
    fn begin_statements(&mut self, begin: Begin) -> Vec<String> {
        let begin = self.unless_read_only(begin);
        self.transaction.get_or_insert_default().sqlite.begin(begin)
    }

    /// Returns the statements that begin SQLite's transaction with the write lock, or that give the lock to a
    /// concurrent one. The caller must run them.
    fn lock_statements(&mut self) -> Vec<String> {
        let mut statements = self.begin_statements(Begin::Immediate);
        statements.extend(
            self.transaction
                .iter()
                .flat_map(|transaction| transaction.sqlite.lock()),
        );
        statements
    }

    fn unless_read_only(&self, begin: Begin) -> Begin {
        if self.settings.is_read_only() {
            Begin::ReadOnly
        } else {
            begin
        }
    }

    async fn begin(&mut self, modes: Modes, lock: Lock) -> Result<(), Error> {
        self.set_modes(modes)?;
        self.began_at.get_or_insert_with(now_micros);
        let transaction = self.transaction.get_or_insert_default();
        transaction.is_explicit = true;
        transaction.has_write_lock |= lock == Lock::Immediate;
        if self.settings.dialect() == crate::Dialect::Postgres && !self.settings.is_read_only() {
            transaction.has_start = transaction.sqlite.mark_start(START);
        }
        let mut begin = if lock == Lock::Immediate {
            self.lock_statements()
        } else {
            Vec::new()
        };
        if let Some(sql) = begin.pop() {
            let options = Options {
                stays_open: true,
                timeout: self.settings.statement_timeout(),
                ..Options::default()
            };
            self.stream.execute(begin, Statement::new(sql), options).await?;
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

    pub async fn savepoint(&mut self, command: Savepoint, name: &str) -> Result<(), Error> {
        self.channels.forget_sent();
        let begin = if self.is_concurrent().await? {
            Begin::Concurrent
        } else {
            Begin::Deferred
        };
        let begin = self.unless_read_only(begin);
        let timeout = self.settings.statement_timeout();
        let transaction = self.transaction.get_or_insert_default();
        transaction
            .sqlite
            .savepoint(&mut self.stream, command, name, begin, timeout)
            .await?;
        (transaction.has_savepoints, transaction.has_failed) = (true, false);
        let advances = if command == Savepoint::RollBack && self.has_begun() {
            self.numbers.advances()
        } else {
            Vec::new()
        };
        if !advances.is_empty() {
            self.perform(Work::of_writes(advances), false).await?;
        }
        Ok(())
    }

    /// Forgets the transaction. Returns whether SQLite's had begun.
    fn end(&mut self, commits: bool) -> bool {
        self.settings.end_transaction(commits);
        self.cursors.end_transaction(commits);
        self.channels.end_transaction(commits);
        self.began_at = None;
        self.postponed = Postponed::None;
        self.transaction
            .take()
            .is_some_and(|transaction| transaction.sqlite.has_begun())
    }

    async fn commit(&mut self) -> Result<(), Error> {
        let committed = match self.end(true) {
            true => self.commit_stream().await,
            false => Ok(()),
        };
        if committed.is_err() {
            Box::pin(self.undo(false)).await?;
        }
        self.numbers.settle();
        self.release_transaction_locks().await;
        committed
    }

    async fn release_transaction_locks(&mut self) {
        if self.advisory.has_locks() {
            Box::pin(self.advisory.release(|it| it.is_of_transaction)).await;
        }
    }

    async fn commit_stream(&mut self) -> Result<(), Error> {
        self.advisory.check_held()?;
        let options = Options {
            may_commit: true,
            ..Options::default()
        };
        let committed = Box::pin(self.stream.execute(Vec::new(), Statement::new("COMMIT"), options)).await;
        committed.map(drop)
    }

    /// Rolls back SQLite's transaction, which also stays open after a deferred constraint has failed.
    ///
    /// INVARIANT: a number that a client has got from a sequence is not given again. So the sequences move up again
    /// before another writer gets the lock, or as soon as possible if it is lost. Tested by
    /// `tests/postgres/sequences.sql`.
    async fn undo(&mut self, has_start: bool) -> Result<(), Error> {
        let advances = self.numbers.advances();
        self.numbers.settle();
        let options = Options {
            may_commit: true,
            ..Options::default()
        };
        let all = |first: String| {
            [
                vec![Statement::new(first)],
                advances.clone(),
                vec![Statement::new("COMMIT")],
            ]
            .concat()
        };
        if !advances.is_empty()
            && has_start
            && self.stream.is_open()
            && self
                .stream
                .execute_all(Vec::new(), all(format!("ROLLBACK TO {START}")), options)
                .await
                .is_ok()
        {
            return Ok(());
        }
        self.stream.roll_back().await?;
        if !advances.is_empty()
            && self
                .stream
                .execute_all(Vec::new(), all("BEGIN IMMEDIATE".to_owned()), options)
                .await
                .is_err()
        {
            self.stream.roll_back().await?;
        }
        Ok(())
    }

    async fn roll_back(&mut self) -> Result<(), Error> {
        let has_start = self
            .transaction
            .as_ref()
            .is_some_and(|transaction| transaction.has_start);
        if self.end(false) {
            Box::pin(self.undo(has_start)).await?;
        }
        self.release_transaction_locks().await;
        Ok(())
    }

    /// Ends the stream. An open transaction does not return the numbers that it has drawn.
    pub async fn close(&mut self) {
        if !self.numbers.advances().is_empty() {
            // Closing the stream rolls back too.
            let _ = self.roll_back().await;
        }
        self.stream.close().await;
    }

    /// Commits the implicit transaction, if there is one.
    pub async fn end_implicit(&mut self) -> Result<(), Error> {
        match self.status() {
            TransactionStatus::Idle => self.commit().await,
            _ => Ok(()),
        }
    }

    /// Records an error. The locks are released at once, unless a savepoint can save the transaction.
    pub async fn fail(&mut self) -> Result<(), Error> {
        let Some(transaction) = self.transaction.as_mut().filter(|it| it.is_explicit) else {
            return self.roll_back().await;
        };
        transaction.has_failed = true;
        if transaction.has_savepoints {
            return Ok(());
        }
        if transaction.sqlite.has_begun() {
            let has_start = std::mem::take(&mut transaction.has_start);
            Box::pin(self.undo(has_start)).await?;
        }
        self.release_transaction_locks().await;
        Ok(())
    }
}
