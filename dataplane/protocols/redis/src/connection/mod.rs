//! A client's [`Connection`]: it reads requests, runs them in order, and writes the replies.
//!
//! Nothing watches the socket while a batch runs, so a batch ends even if its client hangs up.

mod blocking;
mod combine;
mod control;
mod introspection;
mod login;
mod pipeline;
mod subscriptions;
mod transaction;

pub(crate) use combine::Gatherings;
pub(crate) use control::{COMMANDS, Control, check_index};
pub(crate) use introspection::time;

use crate::Server;
use crate::commands::{Action, Command};
use crate::error::Error;
use crate::pubsub::Subscriber;
use crate::resp::{Parser, Reply, Request, Version};
use bytes::{Buf, Bytes, BytesMut};
use orion_api::Code;
use orion_core::traffic;
use orion_listener::{Ended, Socket};
use orion_session::Session;
use pipeline::Pending;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use transaction::{Queue, Watch};

/// Replies are sent once they have this size, even if more requests wait.
const OUTPUT_BYTES: usize = 32 << 10;

pub(crate) struct Connection {
    server: Arc<Server>,
    socket: Socket,
    parser: Parser,
    output: BytesMut,
    id: i64,
    name: Option<Bytes>,
    version: Version,
    session: Option<Session>,
    /// The name of the session's database, once a command has found it on this node.
    database_name: Option<String>,
    has_failed_login: bool,
    /// The last `SELECT` was refused. A client that ignores that must not use the keys of number 0.
    has_failed_select: bool,
    pending: Pending,
    /// Present between `MULTI` and `EXEC`.
    queue: Option<Queue>,
    watch: Option<Watch>,
    /// Present while the connection has subscriptions.
    subscriber: Option<Subscriber>,
}

/// Ends a connection, with a last reply if there is one.
pub(crate) struct Close(Option<Reply>);

impl From<Error> for Close {
    fn from(error: Error) -> Close {
        Close(Some(error.into()))
    }
}

impl From<Ended> for Close {
    fn from(ended: Ended) -> Close {
        match ended {
            // As with Redis, a shutdown just closes the connection. Clients then connect again, whereas they
            // would take an error for the reply to their next command.
            Ended::Closed | Ended::Stopping => Close(None),
            Ended::NoMemory => Error::no_memory().into(),
            Ended::CutShort | Ended::TooLarge(_) | Ended::TooSlow => Error::protocol(ended).into(),
        }
    }
}

impl Connection {
    pub(crate) fn new(server: Arc<Server>, socket: Socket) -> Connection {
        Connection {
            id: server.next_client_id.fetch_add(1, Ordering::Relaxed),
            server,
            socket,
            parser: Parser::default(),
            output: BytesMut::new(),
            name: None,
            version: Version::Resp2,
            session: None,
            database_name: None,
            has_failed_login: false,
            has_failed_select: false,
            pending: Pending::default(),
            queue: None,
            watch: None,
            subscriber: None,
        }
    }

    pub(crate) async fn serve(mut self) {
        // Without tokens, this lifts the limits for unauthenticated clients. The first command that needs a
        // database reports a failure.
        let _ = self.session().await;
        let Err(close) = self.converse().await;
        self.close(close).await;
    }

    pub(crate) async fn close(mut self, Close(last): Close) {
        self.subscriber = None;
        if let Some(last) = last {
            last.encode(self.version, &mut self.output);
        }
        self.socket.close(&self.output).await;
    }

    async fn converse(&mut self) -> Result<Infallible, Close> {
        loop {
            let bytes_max = self.socket.bytes_max();
            match self.parser.parse(self.socket.input(), bytes_max) {
                Ok(Some(request)) => {
                    self.socket.input().advance(request.length);
                    self.accept(request).await?;
                }
                _ if !self.pending.is_empty() => self.run_pending().await?,
                Err(malformed) => return Err(Error::protocol(malformed).into()),
                Ok(None) if !self.output.is_empty() => self.flush().await?,
                Ok(None) if self.subscriber.is_some() => Box::pin(self.listen()).await?,
                Ok(None) => self.socket.fill().await?,
            }
        }
    }

    async fn accept(&mut self, request: Request) -> Result<(), Close> {
        let Some(name) = request.words.first() else {
            return Ok(());
        };
        traffic::REDIS.request();
        // A web page can send HTTP to this port, and the lines of its body would pass for inline commands.
        if name.eq_ignore_ascii_case(b"post") || name.eq_ignore_ascii_case(b"host:") {
            Box::pin(self.run_pending()).await?;
            return Err(Error::protocol("this port speaks the Redis protocol, not HTTP").into());
        }
        let command = match Command::new(request).and_then(|command| self.admit(command)) {
            Ok(command) => command,
            Err(error) => return Box::pin(self.refuse(error)).await,
        };
        match command.spec.action {
            Action::Data(..) if self.queue.is_none() => self.add_to_pending(command).await,
            // Boxed, so that the rarer commands do not enlarge the state of every connection.
            _ => Box::pin(self.dispatch(command)).await,
        }
    }

    async fn refuse(&mut self, error: Error) -> Result<(), Close> {
        if let Some(queue) = &mut self.queue {
            queue.fail();
        }
        self.run_pending().await?;
        self.reply(Err(error)).await
    }

    async fn reply(&mut self, result: Result<Reply, Error>) -> Result<(), Close> {
        match result {
            Err(error) if error.code() == Some(Code::Moved) => return Err(error.into()),
            result => result
                .inspect_err(|_| traffic::REDIS.error())
                .unwrap_or_else(Reply::from)
                .encode(self.version, &mut self.output),
        }
        self.write(&[]).await
    }

    /// Appends an encoded reply to the output. A large one is sent at once, while its memory is reserved.
    async fn write(&mut self, encoded: &[u8]) -> Result<(), Close> {
        if encoded.starts_with(b"-") {
            traffic::REDIS.error();
        }
        if self.output.len() + encoded.len() >= OUTPUT_BYTES {
            self.flush().await?;
        }
        match encoded.len() < OUTPUT_BYTES {
            true => self.output.extend_from_slice(encoded),
            false => self.socket.send_reading_ahead(encoded).await?,
        }
        Ok(())
    }

    async fn flush(&mut self) -> Result<(), Close> {
        let sent = self.socket.send_reading_ahead(&self.output).await;
        self.output.clear();
        if self.output.capacity() > OUTPUT_BYTES {
            self.output = BytesMut::new();
        }
        Ok(sent?)
    }
}
