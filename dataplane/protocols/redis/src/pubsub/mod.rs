//! Publish and subscribe within one database. A message is delivered at most once.
//!
//! Nodes do not know each other's subscriptions. The publisher's node hands each message to its own [`Hub`],
//! and sends it to all other [`Members`] of the database's group.

mod hub;
mod mailbox;
mod members;
pub(crate) mod remote;

pub(crate) use hub::{Hub, Subscriber, Topic};
pub(crate) use members::Members;

use crate::Server;
use crate::error::Error;
use crate::resp::{Parser, put_request};
use bytes::{Bytes, BytesMut};
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::Authorized;

/// LIMIT: a channel's name is matched against every pattern.
const CHANNEL_BYTES_MAX: usize = 4096;

pub(crate) struct Message {
    channel: Bytes,
    payload: Bytes,
}

impl Message {
    /// Takes the arguments of `PUBLISH`.
    pub(crate) fn new(args: &[Bytes]) -> Result<Message, Error> {
        let [channel, payload] = args else {
            return Err(Error::arity("publish"));
        };
        check_channel(channel)?;
        Ok(Message {
            channel: channel.clone(),
            payload: payload.clone(),
        })
    }

    pub(crate) fn encode(&self) -> Bytes {
        let mut body = BytesMut::new();
        put_request(&mut body, &[&self.channel, &self.payload]);
        body.freeze()
    }

    pub(crate) fn decode(mut body: &[u8]) -> Result<Message, Error> {
        Message::new(&Parser::take(&mut body).map_err(Error::protocol)?.words)
    }
}

fn check_channel(name: &[u8]) -> Result<&[u8], Error> {
    match name.len() <= CHANNEL_BYTES_MAX {
        true => Ok(name),
        false => Err(Error::new(format!(
            "a channel's name is longer than {CHANNEL_BYTES_MAX} bytes"
        ))),
    }
}

/// Delivers a message on this node, and returns the number of receivers.
pub(crate) fn deliver(
    server: &Server,
    authorized: &mut Authorized,
    message: &Message,
) -> Result<i64, orion_session::Error> {
    authorized.check_block()?;
    match authorized.options().access {
        Access::Write => Ok(server.hub.deliver(authorized.database().id(), message)),
        Access::Read => Err(orion_session::Error::new(
            Code::AuthForbidden,
            "this token may only read; use one that may write",
        )),
    }
}

/// Delivers a message on all members. `request` builds the request for another member.
pub(crate) async fn publish(
    server: &Server,
    authorized: &mut Authorized,
    message: &Message,
) -> Result<i64, orion_session::Error> {
    authorized.database().pay_for(message.payload.len() as u64).await;
    let here = deliver(server, authorized, message)?;
    let members = authorized.database().members();
    Ok(here
        + server
            .members
            .send(members, authorized.caller(), message.encode())
            .await)
}
