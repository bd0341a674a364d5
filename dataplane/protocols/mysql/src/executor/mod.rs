//! Runs the statements of a connection that has logged in.

mod database;
mod locks;
mod named;
mod steps;
mod transaction;

use crate::Server;
use crate::counts::Affected;
use crate::error::{self, own};
use crate::handshake::{FOUND_ROWS, Handshake};
use crate::prepared::Prepared;
use crate::rows::{Reply, Rows};
use crate::variables::{Typed, VERSION, Variables};
use crate::wire::Wire;
use database::Database;
use locks::Locks;
use orion_api::Value;
use orion_session::cancel::secret_of;
use orion_sql_compiler::Column;
use orion_sql_compiler::mysql::{Command, Operand, Script, Slot, Statement};
use orion_sql_executor::{Charge, Error, Limits, Memory, Savepoint, state};
use orion_sql_types::mysql::Class;
use std::collections::HashMap;
use std::net::IpAddr;
use std::sync::Arc;
use transaction::Transaction;

const IN_TRANSACTION: u16 = 1;
pub(crate) const AUTOCOMMIT: u16 = 2;

/// What a client has logged in with. It has no `Debug`, because it holds the token.
pub(crate) struct Client {
    pub handshake: Handshake,
    pub user: String,
    pub token: String,
}

pub(crate) struct Executor<'a> {
    server: &'a Server,
    pub client: Client,
    address: Option<IpAddr>,
    database: Option<Database>,
    transaction: Option<Transaction>,
    pub memory: Memory,
    pub variables: Variables,
    /// Whether LOCK TABLES has run, and UNLOCK TABLES has not.
    has_locked_tables: bool,
    locks: Option<Locks>,
    /// The statements of PREPARE, each with the charge for its name.
    named: HashMap<String, (Arc<Prepared>, Charge)>,
    pub found_rows: i64,
    last_insert_id: i64,
    row_count: i64,
    warnings: Vec<String>,
}

impl<'a> Executor<'a> {
    /// Checks the token. Without a name, the database is the token's only one or the default one, if there is
    /// such.
    pub async fn open(
        wire: &mut Wire,
        server: &'a Server,
        client: Client,
        name: &str,
    ) -> Result<Executor<'a>, Error> {
        let address = wire.socket.address();
        let database = match Database::open(server, &client, address, name).await {
            // The token is valid, because these checks come after its own.
            Err(error) if name.is_empty() && is_absent(&error) => None,
            opened => Some(opened?),
        };
        wire.socket
            .log_in_to(database.as_ref().map(|it| it.stream.session()));
        let memory = Memory::new(wire.socket.new_reservation());
        Ok(Executor {
            database: database.filter(|it| !it.name.is_empty()),
            ..Executor::new(server, client, address, memory)
        })
    }

    /// Starts without a database.
    pub fn new(server: &'a Server, client: Client, address: Option<IpAddr>, memory: Memory) -> Executor<'a> {
        Executor {
            server,
            variables: Variables::of_handshake(client.handshake.collation),
            client,
            address,
            database: None,
            transaction: None,
            memory,
            has_locked_tables: false,
            locks: None,
            named: HashMap::new(),
            found_rows: 0,
            last_insert_id: 0,
            row_count: -1,
            warnings: Vec::new(),
        }
    }

    pub fn database(&self) -> &str {
        self.database.as_ref().map_or("", |it| &it.name)
    }

    /// The limits for parsing a statement.
    pub fn limits(&self) -> Limits {
        match &self.database {
            Some(database) => database.belief.limits().clone(),
            None => Limits::new(self.server.gateway.sessions().databases.work_limits()),
        }
    }

    pub fn status(&self) -> u16 {
        let flags = [
            (IN_TRANSACTION, self.transaction.is_some()),
            (AUTOCOMMIT, self.variables.autocommits()),
        ];
        flags.iter().filter(|it| it.1).map(|it| it.0).sum()
    }

    pub fn warning_count(&self) -> u16 {
        self.warnings.len() as u16
    }

    fn affected(&self) -> Affected {
        match self.client.handshake.capabilities & FOUND_ROWS {
            0 => Affected::Changed,
            _ => Affected::Found,
        }
    }

    pub async fn reset(&mut self) {
        self.database
            .iter_mut()
            .for_each(|database| database.stream.unpin());
        self.roll_back().await;
        self.release_locks().await;
        self.named.clear();
        (self.variables, self.has_locked_tables, self.last_insert_id) = (Variables::default(), false, 0);
    }

    pub async fn use_database(&mut self, name: &str) -> Result<(), Error> {
        if name == self.database() || name.is_empty() {
            return Ok(());
        }
        if self.has_begun() {
            return Err(Error::unsupported(
                "a transaction cannot span databases; end it before USE",
            ));
        }
        if self.is_pinned() {
            return Err(Error::unsupported(
                "USE with temporary tables is not supported; drop them first",
            ));
        }
        self.database = Some(self.other_database(name).await?);
        Ok(())
    }

    async fn other_database(&self, name: &str) -> Result<Database, Error> {
        let opened = Database::open(self.server, &self.client, self.address, name).await;
        opened.map_err(|error| Error {
            is_fatal: false,
            ..error
        })
    }

    fn variable(&self, name: &str) -> Result<Typed, Error> {
        let text = |text: &str| Value::Text(text.to_owned());
        let mut value = Typed::of(match name {
            "database()" | "schema()" => self.database.as_ref().map_or(Value::Null, |it| text(&it.name)),
            "version()" => text(VERSION),
            "connection_id()" => Value::Integer(self.client.handshake.id.into()),
            "last_insert_id()" | "@@last_insert_id" | "@@identity" => Value::Integer(self.last_insert_id),
            "found_rows()" => Value::Integer(self.found_rows),
            "row_count()" => Value::Integer(self.row_count),
            _ if name.ends_with("user()") && !name.starts_with('@') => {
                text(&format!("{}@%", self.client.user))
            }
            _ => return self.variables.get(name),
        });
        value.ty.traits.is_unsigned = name == "last_insert_id()";
        Ok(value)
    }

    /// The value of each slot of a statement. A missing parameter is NULL.
    fn values(&self, statement: &Statement, parameters: Vec<Typed>) -> Result<Vec<Typed>, Error> {
        let mut parameters = parameters.into_iter();
        let value = |slot: &Slot| match slot {
            Slot::Parameter => Ok(parameters.next().unwrap_or(Typed::NULL)),
            Slot::Variable(name) => self.variable(name),
            Slot::Literal(value) => Ok(Typed::of(value.clone())),
        };
        statement.slots.iter().map(value).collect()
    }

    /// The columns of a prepared statement, as far as they are known without its parameters.
    async fn describe(&mut self, prepared: &Prepared) -> Result<Vec<Column>, Error> {
        let (statement, modes) = (&prepared.statement, self.variables.modes());
        match (&prepared.command, self.values(statement, Vec::new())?) {
            (Command::Sql, values) if let Some((moment, query)) = statement.as_of()? => {
                let database = selected(&mut self.database)?;
                let present = database.leave_present(&moment)?;
                let columns = database.describe(&query.text, modes, &values).await;
                database.restore(present);
                columns
            }
            (Command::Sql | Command::Definition, values) => {
                selected(&mut self.database)?
                    .describe(&statement.text, modes, &values)
                    .await
            }
            (Command::Constants(_) | Command::ShowVariables(..) | Command::ShowWarnings, _) => Ok(match self
                .run_plain(statement, &prepared.command, Vec::new())
                .await?
            {
                Reply::Rows(rows) => rows.columns().0.to_vec(),
                Reply::Done(_) => Vec::new(),
            }),
            (Command::Prepare(..) | Command::Execute(..) | Command::Deallocate(_), _) => {
                Err(Error::unsupported("preparing this statement is not supported"))
            }
            (Command::SelectInto(..) | Command::Do(_), _) => Ok(Vec::new()),
            (Command::AroundLock(_, query), _) => {
                let query = Script::new(query.as_bytes()).take()?;
                let values = self.values(&query, vec![Typed::of(Value::Integer(0))])?;
                selected(&mut self.database)?
                    .describe(&query.text, modes, &values)
                    .await
            }
            _ if prepared.parameters > 0 => Err(Error::unsupported(
                "a parameter in this statement is not supported",
            )),
            _ => Ok(Vec::new()),
        }
    }

    pub async fn run(
        &mut self,
        statement: &Statement,
        command: &Command,
        parameters: Vec<Typed>,
    ) -> Result<Reply, Error> {
        match command {
            Command::Prepare(..) | Command::Execute(..) | Command::Deallocate(_) => {
                Box::pin(self.run_named(command)).await
            }
            _ => self.run_plain(statement, command, parameters).await,
        }
    }

    async fn run_plain(
        &mut self,
        statement: &Statement,
        command: &Command,
        parameters: Vec<Typed>,
    ) -> Result<Reply, Error> {
        self.check_locks()?;
        self.variables.check_readable(&statement.text, &parameters)?;
        if *command != Command::ShowWarnings {
            self.warnings.clear();
        }
        // A query such as SELECT 1 should show whether the database answers.
        let needs_translation = statement.slots.is_empty() || self.variables.modes().select_limit == Some(0);
        let is_probe =
            matches!(command, Command::Constants(_)) && needs_translation && self.database.is_some();
        if matches!(command, Command::Sql | Command::Definition) {
            self.variables.check_collation()?;
        }
        let reply = match matches!(command, Command::Sql | Command::Definition) || is_probe {
            true => match statement.asked_database(parameters.first().map(|first| &first.value)) {
                Some(name) if name != self.database() => {
                    Box::pin(self.sql_about(&name, statement, parameters)).await
                }
                _ if let Some((moment, query)) = statement.as_of()? => {
                    Box::pin(self.sql_at(&moment, &query, parameters)).await
                }
                _ => self.sql(statement, parameters).await,
            },
            false => Box::pin(self.control(command, parameters)).await,
        };
        if *command == Command::Definition && reply.as_ref().is_err_and(|it| it.state != state::SYNTAX_ERROR)
        {
            Box::pin(self.commit()).await?;
        }
        self.row_count = match &reply {
            Ok(Reply::Done(done)) => {
                self.last_insert_id = done.generated.unwrap_or(self.last_insert_id);
                done.rows as i64
            }
            _ => -1,
        };
        reply
    }

    /// Runs a query for whether a database exists in that database, because a catalog lists no other.
    async fn sql_about(
        &mut self,
        name: &str,
        statement: &Statement,
        parameters: Vec<Typed>,
    ) -> Result<Reply, Error> {
        let other = match self.other_database(name).await {
            Ok(other) => other,
            Err(error) if self.database.is_none() || !is_absent(&error) => return Err(error),
            Err(_) => return self.sql(statement, parameters).await,
        };
        let (database, transaction) = (self.database.replace(other), self.transaction.take());
        let reply = self.sql(statement, parameters).await;
        (self.database, self.transaction) = (database, transaction);
        reply
    }

    /// Runs a query on an earlier state, beside the connection's transaction.
    async fn sql_at(
        &mut self,
        moment: &str,
        query: &Statement,
        parameters: Vec<Typed>,
    ) -> Result<Reply, Error> {
        let present = selected(&mut self.database)?.leave_present(moment)?;
        let transaction = self.transaction.take();
        let reply = self.sql(query, parameters).await;
        self.transaction = transaction;
        selected(&mut self.database)?.restore(present);
        reply
    }

    async fn sql(&mut self, statement: &Statement, parameters: Vec<Typed>) -> Result<Reply, Error> {
        let (values, modes) = (self.values(statement, parameters)?, self.variables.modes());
        let lifted = statement.lifted();
        let literals = lifted
            .as_ref()
            .map_or(Ok(Vec::new()), |lifted| self.values(lifted, Vec::new()))?;
        let mut attempt = 0;
        loop {
            attempt += 1;
            let database = selected(&mut self.database)?;
            let (translated, values) = match lifted
                .as_ref()
                .map(|lifted| database.translate(&lifted.text, modes, &literals))
            {
                Some(Ok(translation)) => (Ok(translation), &literals),
                _ => (database.translate(&statement.text, modes, &values), &values),
            };
            let error = match translated {
                Ok(translation) => match self.perform(&translation, values).await {
                    Err(error) => {
                        let schema = selected(&mut self.database)?.belief.schema();
                        error::in_mysql_words(error, &translation.plan, values, schema)
                    }
                    done => return done,
                },
                Err(error) => error,
            };
            let Database { belief, stream, .. } = selected(&mut self.database)?;
            if let Err(error) = Box::pin(belief.recover(stream, error, attempt)).await {
                return Err(Box::pin(self.after_error(error)).await);
            }
        }
    }

    async fn control(&mut self, command: &Command, parameters: Vec<Typed>) -> Result<Reply, Error> {
        match command {
            Command::Empty
            | Command::Sql
            | Command::Definition
            | Command::Prepare(..)
            | Command::Execute(..)
            | Command::Deallocate(_) => {}
            Command::SelectInto(query, names) => return self.select_into(query, names, parameters).await,
            Command::AroundLock(call, query) => return self.around_lock(call, query, parameters).await,
            Command::Do(query) => drop(
                self.sql(&Script::new(query.as_bytes()).take()?, parameters)
                    .await?,
            ),
            Command::Constants(items) => {
                let (mut columns, mut row) = (Vec::new(), Vec::new());
                for (name, operand) in items {
                    let Typed { value, ty } = self.evaluate(operand).await?.unwrap_or(Typed::NULL);
                    columns.push(Column::new(name, ty));
                    row.push(value);
                }
                return Ok(Reply::Rows(Rows::new(columns, vec![row])));
            }
            Command::ShowVariables(prefix, filter) => {
                let query = self.variables.query(prefix, filter);
                return self.sql(&Script::new(query.as_bytes()).take()?, parameters).await;
            }
            Command::ShowWarnings => {
                let columns = [
                    ("Level", Class::Text),
                    ("Code", Class::Integer),
                    ("Message", Class::Text),
                ];
                let row = |it: &String| {
                    vec![
                        Value::Text("Note".to_owned()),
                        Value::Integer(1105),
                        Value::Text(it.clone()),
                    ]
                };
                let columns = columns.map(|(name, class)| Column::new(name, class.ty()));
                return Ok(Reply::Rows(Rows::new(
                    columns.into(),
                    self.warnings.iter().map(row).collect(),
                )));
            }
            Command::Begin(options) => {
                if self.transaction.is_some() {
                    self.commit().await?;
                }
                self.set(options).await?;
                (self.transaction, self.has_locked_tables) = (Some(Transaction::default()), false);
            }
            Command::Commit => self.commit().await?,
            Command::Rollback => self.roll_back().await,
            Command::Savepoint(name) => self.savepoint(Savepoint::Create, name).await?,
            Command::Release(name) => self.savepoint(Savepoint::Release, name).await?,
            Command::RollbackTo(name) => self.savepoint(Savepoint::RollBack, name).await?,
            Command::Set(assignments) => self.set(assignments).await?,
            Command::Use(name) => self.use_database(name).await?,
            Command::RequireDatabase(name, is_optional) => {
                drop(self.other_database(name).await.map_err(|error| Error {
                    message: format!(
                        "{}; this port creates no databases, so run `orion db create`",
                        error.message
                    ),
                    ..error
                })?);
                if !is_optional {
                    return Err(Error::new(
                        state::DUPLICATE_DATABASE,
                        format!("Can't create database '{name}'; database exists"),
                    ));
                }
            }
            Command::Cancel(id) => {
                self.server
                    .registry
                    .cancel((*id, secret_of(&self.client.token)))
                    .await
            }
            Command::LockTables | Command::UnlockTables => {
                let locks = *command == Command::LockTables;
                if std::mem::replace(&mut self.has_locked_tables, locks) || locks {
                    self.commit().await?;
                }
            }
        }
        Ok(Reply::Done(Default::default()))
    }

    async fn set(&mut self, assignments: &[(String, Operand)]) -> Result<(), Error> {
        let mut values = Vec::new();
        for (name, operand) in assignments {
            if name.starts_with("@@next.") && self.has_begun() {
                let message =
                    "Transaction characteristics can't be changed while a transaction is in progress";
                return Err(Error::new(state::ACTIVE_SQL_TRANSACTION, message));
            }
            values.push((name, self.evaluate(operand).await?));
        }
        let autocommitted = self.variables.autocommits();
        self.variables.set_all(values, &self.memory)?;
        if self.variables.autocommits() && !autocommitted {
            self.commit().await?;
        }
        Ok(())
    }

    /// Returns `None` for DEFAULT.
    async fn evaluate(&mut self, operand: &Operand) -> Result<Option<Typed>, Error> {
        Ok(Some(match operand {
            Operand::Default => return Ok(None),
            Operand::Constant(value) => Typed::of(value.clone()),
            Operand::Variable(name) => self.variable(name)?,
            Operand::Expression(text) => {
                let query = Script::new(format!("SELECT {text} LIMIT 1").as_bytes()).take()?;
                let Reply::Rows(mut rows) = self.sql(&query, Vec::new()).await? else {
                    return Ok(None);
                };
                let value = rows
                    .rows
                    .pop()
                    .and_then(|mut row| row.pop())
                    .unwrap_or(Value::Null);
                let ty = rows.columns().0.first().map_or(Typed::NULL.ty, |it| it.ty);
                Typed { value, ty }
            }
        }))
    }
}

/// Whether a database does not exist, or the token does not allow it.
fn is_absent(error: &Error) -> bool {
    matches!(
        error.state,
        state::INVALID_CATALOG_NAME | state::INSUFFICIENT_PRIVILEGE
    )
}

fn selected(database: &mut Option<Database>) -> Result<&mut Database, Error> {
    let missing = || {
        Error::new(
            own::NO_DATABASE,
            "No database selected; name one when you connect, or run USE",
        )
    };
    database.as_mut().ok_or_else(missing)
}
