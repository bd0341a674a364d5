//! The message loop of a connection that has logged in: simple and extended queries.

use crate::error::{Error, Report, state};
use crate::executor::Executor;
use crate::prepared::{Portal, Prepared, Reply};
use crate::sql::{Command, Script};
use crate::wire::Wire;
use crate::{copy, rows};
use orion_core::traffic;
use orion_sql_executor::Memory;
use pgwire::messages::PgWireFrontendMessage as Received;
use pgwire::messages::data::ParameterDescription;
use pgwire::messages::extendedquery::{
    Bind, BindComplete, Close, CloseComplete, Describe, Execute, Parse, ParseComplete,
    TARGET_TYPE_BYTE_PORTAL as PORTAL, TARGET_TYPE_BYTE_STATEMENT as STATEMENT,
};
use pgwire::messages::response::{EmptyQueryResponse, ErrorResponse, ReadyForQuery, TransactionStatus};
use pgwire::messages::startup::ParameterStatus;
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::{Instant, sleep_until};

/// `None` is the unnamed statement or portal.
type Name = Option<String>;

struct Connection<'a> {
    wire: &'a mut Wire,
    executor: Executor,
    memory: Memory,
    statements: BTreeMap<Name, Arc<Prepared>>,
    portals: BTreeMap<Name, Portal>,
    /// The reply to the next Execute.
    reply: Reply,
    next_keep_alive: Option<Instant>,
}

/// Serves the connection until the client ends it, or until a fatal error.
pub(crate) async fn serve(wire: &mut Wire, executor: Executor) -> Result<(), Error> {
    let mut connection = Connection {
        memory: Memory::new(wire.socket.new_reservation()),
        wire,
        executor,
        statements: BTreeMap::new(),
        portals: BTreeMap::new(),
        reply: Reply::Rows,
        next_keep_alive: None,
    };
    let ended = connection.run().await;
    Box::pin(connection.executor.close()).await;
    ended
}

impl Connection<'_> {
    async fn run(&mut self) -> Result<(), Error> {
        self.ready().await?;
        // After an error in an extended query, everything up to the next Sync is ignored.
        let mut is_skipping = false;
        loop {
            let message = self.receive().await?;
            let ends_cycle = matches!(message, Received::Sync(_) | Received::Query(_));
            if matches!(message, Received::Query(_) | Received::Execute(_)) {
                traffic::POSTGRES.request();
            }
            let handled = match message {
                Received::Terminate(_) => return Ok(()),
                Received::Sync(_) => self.executor.end_implicit().await,
                _ if is_skipping => continue,
                Received::Query(message) => self.query(&message.query).await,
                Received::Parse(message) => self.parse(message),
                Received::Bind(message) => self.bind(message).await,
                Received::Describe(message) => self.describe(message).await,
                Received::Execute(message) => self.execute(message).await,
                Received::Close(message) => self.close(&message),
                Received::Flush(_) => self.wire.flush().await,
                // A client may send these before it sees that its COPY was refused.
                Received::CopyData(_) | Received::CopyDone(_) | Received::CopyFail(_) => Ok(()),
                _ => Err(Error::protocol("unexpected message after the login")),
            };
            is_skipping = handled.is_err() && !ends_cycle;
            if let Err(error) = handled {
                Box::pin(self.report(error)).await?;
            }
            match ends_cycle {
                true => self.ready().await?,
                false if is_skipping => self.wire.flush().await?,
                false => self.wire.flush_if_full().await?,
            }
        }
    }

    async fn receive(&mut self) -> Result<Received, Error> {
        let Executor {
            stream,
            advisory,
            channels,
            ..
        } = &self.executor;
        match stream.is_pinned() || advisory.has_locks() || channels.is_listening() {
            true => Box::pin(self.tend_until_message()).await,
            false => self.wire.receive().await,
        }
    }

    /// Waits for a message. Meanwhile it keeps a pinned stream alive, and sends notifications between transactions.
    async fn tend_until_message(&mut self) -> Result<Received, Error> {
        loop {
            let (interval, is_idle) = (
                self.executor.stream.keep_alive_interval(),
                !self.executor.is_in_transaction(),
            );
            let due = interval.map(|it| *self.next_keep_alive.get_or_insert_with(|| Instant::now() + it));
            tokio::select! {
                message = self.wire.receive() => return message,
                error = self.executor.advisory.lost() => return Err(error),
                notification = self.executor.channels.next(), if is_idle => {
                    self.wire.put(&notification?)?;
                    self.wire.flush().await?;
                }
                () = sleep_until(due.unwrap_or_else(Instant::now)), if due.is_some() => {
                    self.next_keep_alive = None;
                    self.executor.stream.keep_alive().await?;
                }
            }
        }
    }

    async fn report(&mut self, error: Error) -> Result<(), Error> {
        if error.is_fatal {
            return Err(error);
        }
        traffic::POSTGRES.error();
        self.wire.put(&ErrorResponse::new(error.fields("ERROR")))?;
        self.executor.fail().await
    }

    async fn ready(&mut self) -> Result<(), Error> {
        for (name, value) in self.executor.settings.take_changes() {
            self.wire.put(&ParameterStatus::new(name, value))?;
        }
        let status = self.executor.status();
        if status == TransactionStatus::Idle {
            self.portals.clear();
        }
        self.wire.put(&ReadyForQuery::new(status))?;
        self.wire.flush().await
    }

    async fn query(&mut self, text: &str) -> Result<(), Error> {
        let mut script = Script::new(text);
        if script.is_done(self.executor.settings.dialect()) {
            self.wire.put(&EmptyQueryResponse::new())?;
            return self.executor.end_implicit().await;
        }
        let mut is_last = false;
        while !is_last {
            let dialect = self.executor.settings.dialect();
            let command = script.next(dialect, &[])?;
            is_last = script.is_done(dialect);
            let mut output = self.executor.run(&command, Vec::new(), is_last).await?;
            copy::exchange(self.wire, &mut self.executor, &mut output).await?;
            self.deallocate(&command)?;
            let columns = self.executor.columns_of(&command, &output).await?;
            // A client takes the last CommandComplete for the acknowledgement of the whole query.
            match is_last {
                true => self.executor.end_implicit().await?,
                false => tokio::task::consume_budget().await,
            }
            if !columns.is_empty() {
                rows::describe(self.wire, &columns, &[])?;
            }
            output.send(self.wire, &columns, &[], usize::MAX).await?;
            self.wire.flush_if_full().await?;
        }
        Ok(())
    }

    /// Applies the commands that remove statements or portals.
    fn deallocate(&mut self, command: &Command) -> Result<(), Error> {
        match command {
            Command::Deallocate(None) | Command::DiscardAll => {
                self.executor.named.0.clear();
                self.statements.retain(|name, _| name.is_none())
            }
            Command::Deallocate(Some(name)) if self.executor.named.0.remove(name).is_some() => {}
            Command::Deallocate(name) => {
                drop(self.statements.remove(name).ok_or_else(|| no_statement(name))?)
            }
            Command::CloseAll | Command::Commit | Command::Rollback => self.portals.clear(),
            _ => {}
        }
        Ok(())
    }

    fn parse(&mut self, message: Parse) -> Result<(), Error> {
        let name = message.name.clone();
        if let Some(taken) = name.as_ref().filter(|_| self.statements.contains_key(&name)) {
            let message = format!("prepared statement \"{taken}\" already exists");
            return Err(Error::new(state::DUPLICATE_PREPARED_STATEMENT, message));
        }
        // If this one is invalid, a Bind must not find the previous unnamed statement.
        self.statements.remove(&name);
        self.statements.insert(
            name,
            Arc::new(Prepared::new(
                message,
                self.executor.settings.dialect(),
                &self.memory,
            )?),
        );
        self.wire.put(&ParseComplete::new())
    }

    fn statement(&self, name: &Name) -> Result<Arc<Prepared>, Error> {
        self.statements
            .get(name)
            .cloned()
            .ok_or_else(|| no_statement(name))
    }

    async fn bind(&mut self, message: Bind) -> Result<(), Error> {
        let name = message.portal_name.clone();
        if let Some(taken) = name.as_ref().filter(|_| self.portals.contains_key(&name)) {
            return Err(Error::new(
                state::DUPLICATE_CURSOR,
                format!("portal \"{taken}\" already exists"),
            ));
        }
        self.portals.remove(&name);
        let statement = self.statement(&message.statement_name)?;
        // A client that asks for no description has one already, perhaps of an earlier Parse of this text.
        if !matches!(self.wire.peek().await?, Received::Describe(_)) {
            statement.keep_to_described_parameters();
        }
        self.portals
            .insert(name, statement.bind(message, &mut self.executor).await?);
        self.wire.put(&BindComplete::new())
    }

    async fn describe(&mut self, message: Describe) -> Result<(), Error> {
        let name = &message.name;
        match message.target_type {
            STATEMENT => {
                let statement = self.statement(name)?;
                let (parameters, columns) = statement.announce(&mut self.executor).await?;
                self.wire.put(&ParameterDescription::new(parameters))?;
                rows::describe(self.wire, &columns, &[])
            }
            // This saves a request, and the rows can show a type that the statement does not.
            PORTAL if matches!(self.wire.peek().await?, Received::Execute(next) if next.name == *name) => {
                self.reply = Reply::DescribedRows;
                Ok(())
            }
            PORTAL
                if let Some(Ok(columns)) = name.as_ref().map(|name| self.executor.cursors.columns(name)) =>
            {
                rows::describe(self.wire, &columns, &[])
            }
            PORTAL => {
                let portal = self.portals.get(name).ok_or_else(|| no_portal(name))?;
                let columns = portal.statement.columns(&mut self.executor).await?;
                rows::describe(self.wire, &columns, &portal.formats)
            }
            _ => Err(Error::protocol(
                "a Describe message must name a statement or a portal",
            )),
        }
    }

    async fn execute(&mut self, message: Execute) -> Result<(), Error> {
        let reply = std::mem::take(&mut self.reply);
        // A portal that fails is not put back.
        let mut portal = self
            .portals
            .remove(&message.name)
            .ok_or_else(|| no_portal(&message.name))?;
        // A client can expect no reply before its Sync or Flush, so waiting for one more message is safe.
        let is_last = matches!(self.wire.peek().await?, Received::Sync(_));
        portal.run(&mut self.executor, reply, is_last).await?;
        self.deallocate(&portal.statement.command)?;
        if let Some(output) = &mut portal.output {
            copy::exchange(self.wire, &mut self.executor, output).await?;
        }
        let columns = portal.statement.columns(&mut self.executor).await?;
        if reply == Reply::DescribedRows {
            rows::describe(self.wire, &columns, &portal.formats)?;
        }
        let limit = usize::try_from(message.max_rows).ok().filter(|rows| *rows > 0);
        if let Some(output) = &mut portal.output {
            output
                .send(self.wire, &columns, &portal.formats, limit.unwrap_or(usize::MAX))
                .await?;
        }
        self.portals.insert(message.name, portal);
        Ok(())
    }

    fn close(&mut self, message: &Close) -> Result<(), Error> {
        match message.target_type {
            STATEMENT => drop(self.statements.remove(&message.name)),
            PORTAL => drop(self.portals.remove(&message.name)),
            _ => {
                return Err(Error::protocol(
                    "a Close message must name a statement or a portal",
                ));
            }
        }
        self.wire.put(&CloseComplete::new())
    }
}

fn no_statement(name: &Name) -> Error {
    let name = name.as_deref().unwrap_or_default();
    Error::new(
        state::INVALID_SQL_STATEMENT_NAME,
        format!("prepared statement \"{name}\" does not exist"),
    )
}

fn no_portal(name: &Name) -> Error {
    let name = name.as_deref().unwrap_or_default();
    Error::new(
        state::INVALID_CURSOR_NAME,
        format!("portal \"{name}\" does not exist"),
    )
}
