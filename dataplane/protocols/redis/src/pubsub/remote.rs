//! Subscriptions to a database that another group of the fleet has.
//!
//! The leader of that group keeps a *proxy* of the subscriber. The client's node repeats each change of its
//! subscriptions there, and polls for the proxy's messages. A proxy that is not polled expires. If it is
//! gone, as after a change of leader, the client is disconnected, because it may have missed messages.
//!
//! A call is one request in Redis's protocol: the proxy's key, a verb, and names.

use super::mailbox::Mailbox;
use super::{Message, Subscriber, Topic};
use crate::error::Error;
use crate::resp::{Parser, Version, put_request};
use crate::{Server, routes};
use bytes::{Bytes, BytesMut};
use orion_api::{Code, DatabaseId};
use orion_session::{Authorized, Session};
use parking_lot::Mutex;
use std::collections::HashMap;
use std::convert::Infallible;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::{Duration, Instant};
use tokio_util::sync::{CancellationToken, DropGuard};

/// How long a poll waits for a message. Each poll checks the token.
const POLL: Duration = Duration::from_secs(1);

/// How long the leader waits for a commit on behalf of a blocked client.
const COMMIT_WAIT: Duration = Duration::from_secs(4);

/// A proxy expires when it has had no call for this long.
const IDLE_MAX: Duration = Duration::from_secs(10);

/// LIMIT: the proxies of one node.
const PROXIES_MAX: usize = 50_000;

type Key = (DatabaseId, Bytes);

/// The proxies on this node, each with the time of its last call.
#[derive(Default)]
pub(crate) struct Proxies(Mutex<HashMap<Key, (Subscriber, Instant)>>);

/// The client's side of a proxy. Dropping it closes the proxy.
pub(crate) struct Remote {
    link: Link,
    _polling: DropGuard,
}

#[derive(Clone)]
struct Link {
    server: Arc<Server>,
    session: Session,
    key: Bytes,
}

impl Remote {
    /// The id of the session's database.
    pub(crate) async fn database(server: &Arc<Server>, session: &Session) -> Result<DatabaseId, Error> {
        Link::new(server, session).ask_id("find").await
    }

    /// Returns the database's version once it is not `seen`, or after a few seconds.
    pub(crate) async fn next_version(
        server: &Arc<Server>,
        session: &Session,
        seen: Bytes,
    ) -> Result<Bytes, Error> {
        Link::new(server, session).call("wait", &[seen]).await
    }

    /// Opens a proxy whose messages go to the subscriber's mailbox.
    pub(crate) async fn open(
        server: &Arc<Server>,
        session: &Session,
        subscriber: &Subscriber,
    ) -> Result<Remote, Error> {
        let (link, stop) = (Link::new(server, session), CancellationToken::new());
        if link.ask_id("open").await? != subscriber.database {
            return Err(Error::new(
                "the name has passed to another database; connect again",
            ));
        }
        let (polled, stopped, mailbox) = (link.clone(), stop.clone(), Arc::clone(&subscriber.mailbox));
        tokio::spawn(async move {
            if let Some(Err(error)) = stopped.run_until_cancelled(polled.poll(&mailbox)).await {
                mailbox.fail(error);
            }
            let _ = polled.call("close", &[]).await;
        });
        let _polling = stop.drop_guard();
        Ok(Remote { link, _polling })
    }

    /// Repeats a command that changes subscriptions.
    pub(crate) async fn repeat(&self, command: &str, names: &[Bytes]) -> Result<(), Error> {
        self.link.call(command, names).await.map(drop)
    }
}

impl Link {
    fn new(server: &Arc<Server>, session: &Session) -> Link {
        Link {
            server: Arc::clone(server),
            session: session.clone(),
            key: Bytes::copy_from_slice(&rand::random::<[u8; 16]>()),
        }
    }

    async fn call(&self, verb: &str, names: &[Bytes]) -> Result<Bytes, Error> {
        let Err(elsewhere) = self.session.authorize().await else {
            return Err(Error::orion(Code::Moved, "the database has moved; connect again"));
        };
        let mut words = vec![&self.key[..], verb.as_bytes()];
        words.extend(names.iter().map(|name| &name[..]));
        let mut body = BytesMut::new();
        put_request(&mut body, &words);
        let call = (self.session).forward(elsewhere, &*self.server, routes::PROXY, body.freeze());
        Ok(call.await?.0)
    }

    async fn ask_id(&self, verb: &str) -> Result<DatabaseId, Error> {
        let reply = self.call(verb, &[]).await?;
        Ok(DatabaseId::from_bytes(
            reply[..].try_into().map_err(Error::protocol)?,
        ))
    }

    async fn poll(&self, mailbox: &Mailbox) -> Result<Infallible, Error> {
        loop {
            let reply = self.call("poll", &[]).await?;
            let mut rest = &reply[..];
            while !rest.is_empty() {
                // The kind of message, its pattern if it has one, its channel and its payload.
                let words = Parser::take(&mut rest).map_err(Error::protocol)?.words;
                let (head, message) = words.split_at(words.len().saturating_sub(2));
                mailbox.put(&Message::new(message)?, head.get(1));
            }
        }
    }
}

impl Proxies {
    fn with<T>(&self, key: &Key, change: impl FnOnce(&mut Subscriber) -> T) -> Result<T, Error> {
        let mut all = self.0.lock();
        let gone = || Error::new("the subscriptions have ended at the database's leader; connect again");
        let (subscriber, called_at) = all.get_mut(key).ok_or_else(gone)?;
        *called_at = Instant::now();
        Ok(change(subscriber))
    }

    fn open(self: &Arc<Self>, key: Key, subscriber: Subscriber) -> Result<(), Error> {
        let mut all = self.0.lock();
        if all.len() >= PROXIES_MAX {
            return Err(Error::new(
                "the database's leader has too many subscribers from other groups",
            ));
        }
        all.insert(key.clone(), (subscriber, Instant::now()));
        let proxies = Arc::clone(self);
        tokio::spawn(async move {
            while (proxies.0.lock().get(&key)).is_some_and(|(_, at)| at.elapsed() < IDLE_MAX) {
                tokio::time::sleep(IDLE_MAX / 2).await;
            }
            proxies.0.lock().remove(&key);
        });
        Ok(())
    }
}

/// Answers a call on the database's leader.
pub(crate) async fn answer(server: &Server, request: &Authorized, mut body: &[u8]) -> Result<Bytes, Error> {
    let (database, proxies) = (request.database(), &server.proxies);
    let words = Parser::take(&mut body).map_err(Error::protocol)?.words;
    let [key, verb, names @ ..] = &words[..] else {
        return Err(Error::syntax());
    };
    if key.len() != 16 {
        return Err(Error::syntax());
    }
    let key = (database.id(), Bytes::copy_from_slice(key));
    let topic = match verb.starts_with(b"p") {
        true => Topic::Pattern,
        false => Topic::Channel,
    };
    match &verb[..] {
        b"find" => {}
        b"wait" => {
            let version = || {
                let durable = database.group().durable_snapshot(database.entry());
                let newest = durable.unwrap_or_else(|| database.entry().published.load_full());
                Bytes::from(format!("{}.{}", newest.epoch, newest.version))
            };
            let changed = database.changed();
            if names.first() == Some(&version()) {
                let _ = tokio::time::timeout(COMMIT_WAIT, changed).await;
            }
            return Ok(version());
        }
        b"open" => {
            let client = server.next_client_id.fetch_add(1, Ordering::Relaxed);
            let reservation = server.gateway.sessions().service.new_reservation(database);
            proxies.open(
                key,
                Subscriber::new(&server.hub, database.id(), client, reservation),
            )?;
        }
        b"close" => drop(proxies.0.lock().remove(&key)),
        b"subscribe" | b"psubscribe" => drop(proxies.with(&key, |it| it.add(topic, names))??),
        b"unsubscribe" | b"punsubscribe" => proxies.with(&key, |it| {
            for name in names {
                it.remove(topic, name);
            }
        })?,
        b"poll" => {
            let (mailbox, mut reply) = (proxies.with(&key, |it| Arc::clone(&it.mailbox))?, BytesMut::new());
            for message in mailbox.take()?.messages {
                message.encode(Version::Resp2, &mut reply);
            }
            // A message that arrives during the wait is left for the next call, which checks the token again.
            if reply.is_empty() {
                let _ = tokio::time::timeout(POLL, mailbox.wait()).await;
            }
            return Ok(reply.freeze());
        }
        _ => return Err(Error::syntax()),
    }
    Ok(Bytes::copy_from_slice(database.id().as_bytes()))
}
