//! A client's [`Connection`]: it reads messages, answers them in order, and ignores all after a failure until
//! `RESET`.

mod login;
mod transaction;

use crate::error::{Failure, INVALID, OVERLOADED, UNAUTHORIZED, last_words};
use crate::packstream::{Reader, Writer, packed};
use crate::version::{self, Dialect, Version};
use crate::{Server, frames};
use login::User;
use orion_core::traffic::BOLT;
use orion_graph::Value;
use orion_listener::{Ended, Socket};
use std::sync::Arc;
use transaction::Transaction;

const HELLO: u8 = 0x01;
const GOODBYE: u8 = 0x02;
const RESET: u8 = 0x0f;
const RUN: u8 = 0x10;
const BEGIN: u8 = 0x11;
const COMMIT: u8 = 0x12;
const ROLLBACK: u8 = 0x13;
const DISCARD: u8 = 0x2f;
const PULL: u8 = 0x3f;
const TELEMETRY: u8 = 0x54;
const ROUTE: u8 = 0x66;
const LOGON: u8 = 0x6a;
const LOGOFF: u8 = 0x6b;

const SUCCESS: u8 = 0x70;
const IGNORED: u8 = 0x7e;
const FAILURE: u8 = 0x7f;

/// Replies are sent once they have this size, even if more messages wait.
const OUTPUT_BYTES: usize = 32 << 10;

pub(crate) struct Connection {
    server: Arc<Server>,
    socket: Socket,
    version: Version,
    dialect: Dialect,
    /// How much of the next message has been searched for its end.
    searched: usize,
    output: Vec<u8>,
    is_greeted: bool,
    user: Option<User>,
    transaction: Option<Transaction>,
    has_failed: bool,
}

/// Why a message has no `SUCCESS`.
enum Stop {
    Failed(Failure),
    Ended(Ended),
}

impl From<Failure> for Stop {
    fn from(failure: Failure) -> Stop {
        Stop::Failed(failure)
    }
}

impl From<orion_graph::Error> for Stop {
    fn from(error: orion_graph::Error) -> Stop {
        Stop::Failed(error.into())
    }
}

/// The entry of a map, or null.
fn entry(map: &Value, key: &str) -> Value {
    match map {
        Value::Map(map) => map.get(key).cloned().into(),
        _ => Value::Null,
    }
}

impl Connection {
    /// With a `refusal`, the client's first message gets that error.
    pub(crate) async fn serve(server: Arc<Server>, mut socket: Socket, refusal: Option<String>) {
        let version = match version::negotiate(&mut socket).await {
            Ok(version) => version,
            Err(last) => return socket.close(last).await,
        };
        let mut connection = Connection {
            server,
            socket,
            version,
            dialect: if version.0 > 4 {
                Dialect::Current
            } else {
                Dialect::Local
            },
            searched: 0,
            output: Vec::new(),
            is_greeted: false,
            user: None,
            transaction: None,
            has_failed: false,
        };
        let last = match refusal {
            Some(message) => Some(Failure::new(OVERLOADED, message)),
            None => connection.converse().await,
        };
        connection.transaction = None;
        last.inspect(|failure| connection.failure(failure));
        connection.socket.close(&connection.output).await;
    }

    /// Returns the last words for the client.
    async fn converse(&mut self) -> Option<Failure> {
        loop {
            let message = match self.receive().await {
                Ok(message) => message,
                Err(ended) => return last_words(ended),
            };
            let mut reservation = self.socket.new_reservation();
            reservation.cover(message.len() as u64);
            match self.answer(Reader::new(&message)).await {
                Ok(()) => {}
                Err(Stop::Ended(ended)) => return last_words(ended),
                Err(Stop::Failed(failure)) if self.user.is_none() => return Some(failure),
                Err(Stop::Failed(failure)) => {
                    self.roll_back().await;
                    self.has_failed = true;
                    self.failure(&failure);
                }
            }
        }
    }

    async fn receive(&mut self) -> Result<Vec<u8>, Ended> {
        loop {
            if self.output.len() >= OUTPUT_BYTES {
                self.flush().await?;
            } else if frames::find_end(self.socket.input(), &mut self.searched) {
                let message = frames::take(self.socket.input(), std::mem::take(&mut self.searched));
                // An empty message only keeps the connection alive.
                if !message.is_empty() {
                    return Ok(message);
                }
            } else if self.output.is_empty() {
                self.socket.fill().await?;
            } else {
                self.flush().await?;
            }
        }
    }

    async fn answer(&mut self, mut message: Reader<'_>) -> Result<(), Stop> {
        let (tag, fields) = message.message()?;
        let is_idle = self.transaction.is_none();
        match (tag, fields) {
            (GOODBYE, 0) => return Err(Stop::Ended(Ended::Closed)),
            (HELLO, 1) if !self.is_greeted => Box::pin(self.hello(&message.small()?)).await?,
            (LOGON, 1) if self.is_greeted && self.user.is_none() => {
                Box::pin(self.log_on(&message.small()?)).await?;
                self.success(&[]);
            }
            _ if self.user.is_none() => {
                return Err(Failure::new(UNAUTHORIZED, "the connection has not logged in").into());
            }
            (RESET, 0) => {
                self.roll_back().await;
                self.has_failed = false;
                self.success(&[]);
            }
            _ if self.has_failed => self.reply(IGNORED, None),
            (RUN, 3) => self.run(message).await?,
            (PULL | DISCARD, 1) => self.pull(&message.small()?, tag == PULL).await?,
            (BEGIN, 1) if is_idle => {
                self.transaction = Some(self.begin(&message.small()?, true).await?);
                self.success(&[]);
            }
            (COMMIT, 0) => self.commit().await?,
            (ROLLBACK, 0) if !is_idle => {
                self.roll_back().await;
                self.success(&[]);
            }
            (ROUTE, 3) if is_idle => self.route([message.small()?, message.small()?, message.small()?])?,
            (LOGOFF, 0) if is_idle => {
                self.user = None;
                self.success(&[]);
            }
            (TELEMETRY, 1) => self.success(&[]),
            _ => {
                return Err(Failure::new(
                    INVALID,
                    format!("the message {tag:#04x} with {fields} fields cannot be handled now"),
                )
                .into());
            }
        }
        Ok(())
    }

    fn reply(&mut self, tag: u8, entries: Option<&[(&str, &[u8])]>) {
        let mut writer = Writer::new(self.dialect);
        writer.structure(tag, entries.iter().len());
        entries.inspect(|entries| writer.entries(entries));
        frames::put(&mut self.output, &writer.bytes);
    }

    fn success(&mut self, entries: &[(&str, &[u8])]) {
        self.reply(SUCCESS, Some(entries));
    }

    fn failure(&mut self, Failure { code, message }: &Failure) {
        BOLT.error();
        self.reply(
            FAILURE,
            Some(&[("code", &packed(&**code)), ("message", &packed(&**message))]),
        );
    }

    /// Appends whole messages to the output. Many are sent at once, while their memory is reserved.
    async fn write(&mut self, messages: &[u8]) -> Result<(), Ended> {
        if messages.len() < OUTPUT_BYTES {
            self.output.extend_from_slice(messages);
            return Ok(());
        }
        self.flush().await?;
        self.socket.send_reading_ahead(messages).await
    }

    async fn flush(&mut self) -> Result<(), Ended> {
        let sent = self.socket.send_reading_ahead(&self.output).await;
        self.output.clear();
        self.output.shrink_to(OUTPUT_BYTES / 8);
        sent
    }
}
