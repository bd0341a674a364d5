//! A connection's side of publish and subscribe.

use super::{Close, Connection};
use crate::batch::Batch;
use crate::commands::Command;
use crate::commands::arguments::keyword;
use crate::error::Error;
use crate::pubsub::remote::Remote;
use crate::pubsub::{self, Message, Subscriber, Topic};
use crate::resp::{Reply, Version};
use crate::{glob, number, routes};
use bytes::Bytes;
use orion_api::{Code, DatabaseId};
use std::sync::Arc;
use std::time::Duration;

/// How often an idle subscriber checks that its token is valid and its database is still here.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

impl Connection {
    /// Checks the token. Returns the database, and whether another group of the fleet has it. Outside a
    /// fleet, only the nodes that have a database get its messages.
    async fn find_database(&mut self) -> Result<(DatabaseId, bool), Error> {
        let server = Arc::clone(&self.server);
        let session = self.session().await?;
        let error = match session.authorize().await {
            Ok(authorized) => {
                authorized
                    .check_block()
                    .map_err(|it| Error::orion(it.code, it.message))?;
                return Ok((authorized.database().id(), false));
            }
            Err(error) => error,
        };
        // An empty batch waits for a move that is in progress, and fails with any lasting error.
        let empty = Batch::new([], Version::Resp2).encode();
        session.forward(error, &*server, routes::BATCH, empty).await?;
        match session.authorize().await {
            Ok(authorized) => Ok((authorized.database().id(), false)),
            Err(_) if server.gateway.sessions().directory.is_some() => {
                Ok((Remote::database(&server, session).await?, true))
            }
            Err(_) => Err(Error::orion(
                Code::Moved,
                "the database is on other nodes; connect again, to one of them",
            )),
        }
    }

    /// Closes the connection if a proxy does not follow, because the client's subscriptions are unknown then.
    async fn tell_proxy(
        subscriber: Option<&Subscriber>,
        command: &Command,
        names: &[Bytes],
    ) -> Result<(), Error> {
        let Some(remote) = subscriber.and_then(|it| it.remote.as_ref()) else {
            return Ok(());
        };
        let told = remote.repeat(command.spec.name, names).await;
        told.map_err(|why| Error::orion(Code::Moved, format!("the subscriptions have ended ({why})")))
    }

    /// Waits for input, and delivers the messages that arrive first.
    pub(super) async fn listen(&mut self) -> Result<(), Close> {
        if let Some(subscriber) = &self.subscriber {
            tokio::select! {
                filled = self.socket.fill() => filled?,
                _ = tokio::time::timeout(CHECK_INTERVAL, subscriber.mailbox.wait()) => {}
            }
        }
        self.deliver_messages().await
    }

    /// INVARIANT: the token is checked after a message has arrived and before it is sent. Tested by
    /// `a_revoked_token_stops_commands_and_messages`.
    pub(super) async fn deliver_messages(&mut self) -> Result<(), Close> {
        let Some(subscriber) = &self.subscriber else {
            return Ok(());
        };
        let (mut mail, database) = (subscriber.mailbox.take()?, subscriber.database);
        if subscriber.remote.is_some() {
            // The poll has checked the token. It may have crossed a command that ended a subscription.
            mail.messages.retain(|message| subscriber.wants(message));
        } else if self.find_database().await? != (database, false) {
            return Err(Error::new("the subscriptions are for another database; connect again").into());
        }
        for message in mail.messages.drain(..) {
            self.reply(Ok(message)).await?;
        }
        Ok(())
    }

    pub(super) async fn subscribe(&mut self, topic: Topic, command: &Command) -> Result<Reply, Error> {
        if self.subscriber.is_none() {
            let ((database, is_remote), server) = (self.find_database().await?, Arc::clone(&self.server));
            let mut new = Subscriber::new(&server.hub, database, self.id, self.socket.new_reservation());
            if is_remote {
                new.remote = Some(Remote::open(&server, self.session().await?, &new).await?);
            }
            self.subscriber = Some(new);
        } else if self.subscriber.as_ref().is_some_and(|it| it.remote.is_none()) {
            self.find_database().await?;
        }
        let counts = (self.subscriber.as_mut()).map_or(Ok(Vec::new()), |it| it.add(topic, command.args()));
        self.subscriber.take_if(|subscriber| subscriber.count() == 0);
        let counts = counts?;
        Connection::tell_proxy(self.subscriber.as_ref(), command, command.args()).await?;
        let confirm = |(name, count)| confirmation(command, Some(name), count);
        Ok(Reply::Several(
            command.args().iter().zip(counts).map(confirm).collect(),
        ))
    }

    pub(super) async fn unsubscribe(&mut self, topic: Topic, command: &Command) -> Result<Reply, Error> {
        let names = match (command.args(), &self.subscriber) {
            ([], Some(subscriber)) => &subscriber.names(topic),
            (names, _) => names,
        };
        if names.is_empty() {
            let count = self.subscriber.as_ref().map_or(0, Subscriber::count);
            return Ok(confirmation(command, None, count));
        }
        Connection::tell_proxy(self.subscriber.as_ref(), command, names).await?;
        let replies = Vec::from_iter(names.iter().map(|name| {
            let count = self
                .subscriber
                .as_mut()
                .map_or(0, |subscriber| subscriber.remove(topic, name));
            confirmation(command, Some(name), count)
        }));
        self.subscriber.take_if(|subscriber| subscriber.count() == 0);
        Ok(Reply::Several(replies))
    }

    pub(super) async fn publish(&mut self, message: Message) -> Result<Reply, Error> {
        let session = self.session().await?.clone();
        let here = match session.authorize().await {
            Ok(mut authorized) => pubsub::publish(&self.server, &mut authorized, &message).await,
            Err(error) => Err(error),
        };
        Ok(Reply::Integer(match here {
            Ok(receivers) => receivers,
            Err(error) => {
                let (reply, _) = session
                    .forward(error, &*self.server, routes::PUBLISH, message.encode())
                    .await?;
                number::integer(&reply).unwrap_or(0)
            }
        }))
    }

    /// As in a Redis cluster, this describes the subscriptions on one node.
    pub(super) async fn pubsub(&mut self, args: &[Bytes]) -> Result<Reply, Error> {
        let (database, hub) = (self.find_database().await?.0, &self.server.hub);
        match (keyword(&args[0]).as_str(), &args[1..]) {
            ("channels", []) => Ok(Reply::array(hub.names(database, Topic::Channel))),
            ("channels", [pattern]) => Ok(Reply::array(hub.channels(database, glob::check(pattern)?))),
            ("numpat", []) => Ok(hub.names(database, Topic::Pattern).len().into()),
            ("numsub", channels) => Ok(Reply::array(channels.iter().flat_map(|name| {
                [
                    Reply::Bulk(name.clone()),
                    hub.mailboxes(database, Topic::Channel, name).len().into(),
                ]
            }))),
            _ => Err(Error::subcommand("pubsub", &args[0])),
        }
    }
}

fn confirmation(command: &Command, name: Option<&Bytes>, count: usize) -> Reply {
    Reply::Push(vec![
        Reply::text(command.spec.name),
        name.cloned().into(),
        count.into(),
    ])
}
