//! The command loop of a connection.

use crate::Server;
use crate::error::{self, own};
use crate::executor::Executor;
use crate::handshake::{self, Hello, MULTI_STATEMENTS};
use crate::prepared::{Prepared, parse, several_statements};
use crate::rows::{self, Format, Reply};
use crate::wire::{Fields, Wire};
use bytes::BufMut;
use orion_sql_compiler::Column;
use orion_sql_compiler::mysql::{Script, Slot};
use orion_sql_executor::{Error, state};
use orion_sql_types::mysql::Class;
use std::collections::BTreeMap;
use tokio::time::{Instant, sleep_until};

const QUIT: u64 = 1;
const INIT_DB: u64 = 2;
const QUERY: u64 = 3;
const FIELD_LIST: u64 = 4;
const PING: u64 = 14;
const CHANGE_USER: u64 = 17;
const PREPARE: u64 = 22;
const EXECUTE: u64 = 23;
const SEND_LONG_DATA: u64 = 24;
const CLOSE: u64 = 25;
const RESET: u64 = 26;
const SET_OPTION: u64 = 27;
const RESET_CONNECTION: u64 = 31;

/// The status that says that the result of another statement follows.
const MORE_RESULTS: u16 = 8;

struct Connection<'a> {
    wire: &'a mut Wire,
    server: &'a Server,
    executor: Executor<'a>,
    statements: BTreeMap<u32, Prepared>,
    last_statement: u32,
    next_keep_alive: Option<Instant>,
}

/// Serves the connection until the client ends it, or until a fatal error.
pub(crate) async fn serve(wire: &mut Wire, server: &Server) -> Result<(), Error> {
    let (handshake, hello) = Box::pin(handshake::greet(wire, server)).await?;
    let mut connection = Connection {
        executor: Box::pin(handshake.log_in(wire, server, hello)).await?,
        wire,
        server,
        statements: BTreeMap::new(),
        last_statement: 0,
        next_keep_alive: None,
    };
    let ended = connection.run().await;
    connection.executor.reset().await;
    ended
}

impl Connection<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        self.ok();
        loop {
            let mut message = self.receive().await?;
            orion_core::traffic::MYSQL.request();
            let handled = match message.integer(1)? {
                QUIT => return Ok(()),
                QUERY => self.query(&message.0).await,
                EXECUTE => self.execute(message).await,
                command => Box::pin(self.control(command, message)).await,
            };
            match handled {
                Err(error) if error.is_fatal => return Err(error),
                Err(error) => self.wire.put(&error::packet(&error)),
                Ok(()) => {}
            }
        }
    }

    /// Waits for a message. Meanwhile it watches the named locks, and keeps the temporary tables alive.
    async fn receive(&mut self) -> Result<Fields, Error> {
        self.wire.flush().await?;
        loop {
            let interval = self.executor.keep_alive_interval();
            let due = interval.map(|time| *self.next_keep_alive.get_or_insert_with(|| Instant::now() + time));
            let is_due = async { sleep_until(due.unwrap_or_else(Instant::now)).await };
            tokio::select! {
                message = self.wire.receive() => return message,
                error = self.executor.locks_lost(), if self.executor.has_locks() => return Err(error),
                () = is_due, if due.is_some() => {
                    self.next_keep_alive = None;
                    Box::pin(self.executor.keep_alive()).await?;
                }
            }
        }
    }

    fn ok(&mut self) {
        self.wire
            .put(&crate::counts::Done::default().packet(self.executor.status(), 0));
    }

    async fn control(&mut self, command: u64, mut message: Fields) -> Result<(), Error> {
        match command {
            PREPARE => return self.prepare(&message.0).await,
            // These two have no reply.
            CLOSE => {
                return message
                    .integer(4)
                    .map(|id| drop(self.statements.remove(&(id as u32))));
            }
            SEND_LONG_DATA => {
                let statement = self.statements.get_mut(&(message.integer(4)? as u32));
                return statement.map_or(Ok(()), |it| it.append(message, &self.executor.memory));
            }
            PING => {}
            INIT_DB => self.executor.use_database(&message.text()?).await?,
            RESET => statement(&mut self.statements, &mut message)?.reset(),
            RESET_CONNECTION => {
                self.statements.clear();
                self.executor.reset().await;
            }
            CHANGE_USER => {
                self.statements.clear();
                self.executor.reset().await;
                let login = (self.executor.client.handshake).log_in(
                    self.wire,
                    self.server,
                    Hello::read_change(message)?,
                );
                self.executor = login.await.map_err(Error::fatal)?;
            }
            SET_OPTION | FIELD_LIST => {
                let capabilities = &mut self.executor.client.handshake.capabilities;
                match (command == SET_OPTION).then(|| message.integer(2)).transpose()? {
                    Some(0) => *capabilities |= MULTI_STATEMENTS,
                    Some(_) => *capabilities &= !MULTI_STATEMENTS,
                    // The shell asks for the columns only to complete their names.
                    None => {}
                }
                rows::end(self.wire, self.executor.status());
                return Ok(());
            }
            _ => {
                return Err(Error::new(
                    own::UNKNOWN_COMMAND,
                    format!("Unknown command {command}"),
                ));
            }
        }
        self.ok();
        Ok(())
    }

    async fn query(&mut self, text: &[u8]) -> Result<(), Error> {
        let mut script = Script::new(text);
        loop {
            let ((statement, command, rest), _charge) = self
                .executor
                .limits()
                .run(script.bytes_left(), || parse(script))?;
            script = rest;
            let is_last = script.is_done();
            if !is_last && self.executor.client.handshake.capabilities & MULTI_STATEMENTS == 0 {
                return Err(several_statements());
            }
            if statement.slots.contains(&Slot::Parameter) {
                return Err(Error::syntax(
                    "only a prepared statement can have a parameter '?'",
                ));
            }
            let reply = self.executor.run(&statement, &command?, Vec::new()).await?;
            self.send(reply, Format::Text, if is_last { 0 } else { MORE_RESULTS })
                .await?;
            if is_last {
                return Ok(());
            }
        }
    }

    async fn send(&mut self, reply: Reply, format: Format, more: u16) -> Result<(), Error> {
        let status = self.executor.status() | more;
        match reply {
            Reply::Done(done) => self.wire.put(&done.packet(status, self.executor.warning_count())),
            Reply::Rows(rows) => {
                self.executor.found_rows = rows.send(self.wire, format, &self.executor, status).await?
            }
        }
        self.wire.flush_if_full().await
    }

    async fn prepare(&mut self, text: &[u8]) -> Result<(), Error> {
        let (prepared, columns) = self.executor.prepare(text).await?;
        let parameters = prepared.parameters;
        self.last_statement = self.last_statement.wrapping_add(1);
        self.statements.insert(self.last_statement, prepared);
        let mut head = vec![0];
        head.put_u32_le(self.last_statement);
        head.put_u16_le(columns.len() as u16);
        head.put_u16_le(parameters);
        head.put_bytes(0, 3);
        self.wire.put(&head);
        for list in [
            vec![Column::new("?", Class::Text.ty()); parameters.into()],
            columns,
        ] {
            if !list.is_empty() {
                rows::describe(self.wire, &list, self.executor.database(), self.executor.status());
            }
        }
        Ok(())
    }

    async fn execute(&mut self, mut message: Fields) -> Result<(), Error> {
        let prepared = statement(&mut self.statements, &mut message)?;
        let parameters = prepared.bind(message)?;
        let reply = self
            .executor
            .run(&prepared.statement, &prepared.command, parameters)
            .await?;
        self.send(reply, Format::Binary, 0).await
    }
}

fn statement<'s>(
    statements: &'s mut BTreeMap<u32, Prepared>,
    message: &mut Fields,
) -> Result<&'s mut Prepared, Error> {
    let id = message.integer(4)? as u32;
    let unknown = || {
        Error::new(
            state::INVALID_SQL_STATEMENT_NAME,
            format!("Unknown prepared statement handler ({id})"),
        )
    };
    statements.get_mut(&id).ok_or_else(unknown)
}
