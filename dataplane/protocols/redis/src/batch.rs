//! A [`Batch`] is data commands that run as one transaction, and so share a commit.
//!
//! Between nodes it travels as RESP: the request `mode version expected key…`, and then its commands. Its
//! output starts with the fingerprints of the watched keys. The replies follow, each after its length. The
//! messages that its scripts have published come last, in the same form.

use crate::commands::{Action, Command};
use crate::error::{Error, Failure};
use crate::pubsub::{Hub, Message};
use crate::resp::{Parser, Version, put_request};
use crate::store::{SCHEMA, Store};
use bytes::{Buf, BufMut, Bytes, BytesMut};
use orion_engine::database::Access;
use orion_session::{Abort, Procedure, Transaction};
use std::sync::Arc;

/// Up to this many commands may be quick enough to run inline.
pub(crate) const SHORT_COMMANDS_MAX: usize = 16;

/// LIMIT: the memory that the parsed commands of a forwarded batch take. No connection builds a larger one.
const MEMORY_MAX: usize = 128 << 20;

#[derive(Clone)]
pub(crate) struct Batch {
    pub(crate) commands: Arc<[Command]>,
    pub(crate) version: Version,
    pub(crate) watched: Vec<Bytes>,
    /// For `EXEC`: no command runs unless the watched keys have these fingerprints.
    pub(crate) expected: Option<Bytes>,
    /// The subscriptions of the node that runs the batch.
    hub: Option<Arc<Hub>>,
}

impl Batch {
    pub(crate) fn new(commands: impl Into<Arc<[Command]>>, version: Version) -> Batch {
        Batch {
            commands: commands.into(),
            version,
            watched: Vec::new(),
            expected: None,
            hub: None,
        }
    }

    /// Prepares the batch to run on the node that has this hub.
    pub(crate) fn at(mut self, hub: &Arc<Hub>) -> Batch {
        self.hub = self.uses_lua().then(|| Arc::clone(hub));
        self
    }

    fn uses_lua(&self) -> bool {
        self.commands.iter().any(|command| command.spec.uses_lua())
    }

    /// The size of its commands as they arrived.
    pub(crate) fn bytes(&self) -> usize {
        self.commands.iter().map(|command| command.request.length).sum()
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut body = BytesMut::with_capacity(self.bytes() + 32);
        let mode: &[u8] = if self.expected.is_some() { b"exec" } else { b"run" };
        let version = [b'0' + self.version as u8];
        let mut head = vec![mode, &version, self.expected.as_deref().unwrap_or_default()];
        head.extend(self.watched.iter().map(|key| &key[..]));
        put_request(&mut body, &head);
        for command in self.commands.iter() {
            put_request(&mut body, &command.request.words);
        }
        body.freeze()
    }

    pub(crate) fn decode(mut body: &[u8]) -> Result<Batch, Error> {
        let invalid = || Error::protocol("the body does not start with the head of a batch");
        let head = Parser::take(&mut body).map_err(Error::protocol)?;
        let [mode, version, expected, watched @ ..] = &head.words[..] else {
            return Err(invalid());
        };
        let expected = match &mode[..] {
            b"exec" => Some(expected.clone()),
            b"run" => None,
            _ => return Err(invalid()),
        };
        let (mut commands, mut memory) = (Vec::new(), 0);
        while !body.is_empty() {
            let command = Command::new(Parser::take(&mut body).map_err(Error::protocol)?)?;
            memory += command.request.memory();
            if memory > MEMORY_MAX {
                return Err(Error::protocol("the batch has too many commands or arguments"));
            }
            commands.push(command);
        }
        let version = Version::parse(version).ok_or_else(invalid)?;
        Ok(Batch {
            commands: commands.into(),
            version,
            watched: watched.to_vec(),
            expected,
            hub: None,
        })
    }

    /// Splits this batch's output into the fingerprints and the replies.
    pub(crate) fn split(&self, mut output: Bytes) -> (Bytes, Replies) {
        let length = self.watched.len() * size_of::<u64>();
        (output.split_to(length.min(output.len())), Replies(output))
    }

    /// Removes the messages from the end of this batch's replies.
    pub(crate) fn take_messages(&self, replies: &mut Replies) -> Vec<Message> {
        if !self.uses_lua() {
            return Vec::new();
        }
        let mut rest = Replies(replies.0.clone());
        rest.by_ref().take(self.commands.len()).for_each(drop);
        replies.0.truncate(replies.0.len() - rest.0.len());
        rest.filter_map(|encoded| Message::decode(&encoded).ok())
            .collect()
    }
}

impl Procedure for Batch {
    type Output = BytesMut;

    const SCHEMA: &'static [&'static str] = SCHEMA;

    fn name(&self) -> &str {
        match &self.commands[..] {
            [only] => only.spec.name,
            commands if commands.len() <= SHORT_COMMANDS_MAX => "short Redis batch",
            _ => "long Redis batch",
        }
    }

    fn access(&self) -> Access {
        match self.commands.iter().any(|command| command.spec.writes()) {
            true => Access::Write,
            false => Access::Read,
        }
    }

    fn may_run_inline(&self) -> bool {
        !self.uses_lua()
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<BytesMut, Abort> {
        let (mut store, mut output) = (
            Store::new(transaction, self.access()),
            BytesMut::with_capacity(64),
        );
        store.hub = self.hub.clone();
        for key in &self.watched {
            output.put_u64(store.fingerprint(key)?);
        }
        if self.expected.as_ref().is_some_and(|expected| *expected != output) {
            return Ok(output);
        }
        for command in self.commands.iter() {
            let outcome = match command.spec.action {
                Action::Data(_, handler) | Action::Blocking(_, _, handler) => {
                    handler(&mut store, command.args())
                }
                Action::Control(_) => Err(Error::new("this command needs a connection").into()),
            };
            let reply = match outcome {
                Ok(reply) => reply,
                Err(Failure::Refused(error)) => error.into(),
                Err(Failure::Aborted(abort)) => return Err(abort),
            };
            let start = output.len();
            output.put_u64(0);
            reply.encode(self.version, &mut output);
            let length = output.len() - start - size_of::<u64>();
            (&mut output[start..]).put_u64(length as u64);
        }
        for message in store.messages.iter().map(Message::encode) {
            output.put_u64(message.len() as u64);
            output.put_slice(&message);
        }
        Ok(output)
    }
}

/// The encoded replies of a batch.
pub(crate) struct Replies(Bytes);

impl Iterator for Replies {
    type Item = Bytes;

    fn next(&mut self) -> Option<Bytes> {
        let length = self.0.try_get_u64().ok()? as usize;
        (length <= self.0.len()).then(|| self.0.split_to(length))
    }
}
