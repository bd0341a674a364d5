//! The subscriptions of one node.

use super::mailbox::Mailbox;
use super::remote::Remote;
use super::{Message, check_channel};
use crate::error::Error;
use crate::glob;
use crate::resp::Reply;
use bytes::Bytes;
use orion_api::DatabaseId;
use orion_core::contention::block_in_place_if;
use orion_core::memory_pool::Reservation;
use parking_lot::RwLock;
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;

/// What a subscription costs besides its name.
const OVERHEAD_BYTES: usize = 256;

/// Matching patterns may take this many steps before it would delay the other tasks of its thread.
const QUICK_STEPS_MAX: usize = 1 << 20;

#[derive(Default)]
pub(crate) struct Hub(RwLock<HashMap<(DatabaseId, Topic), Subscriptions>>);

/// The mailboxes for each name, by client id.
type Subscriptions = HashMap<Bytes, HashMap<i64, Arc<Mailbox>>>;

/// What the name of a subscription stands for.
#[derive(Clone, Copy, PartialEq, Eq, Hash)]
pub(crate) enum Topic {
    Channel,
    Pattern,
}

impl Hub {
    /// Returns the number of receivers.
    pub(super) fn deliver(&self, database: DatabaseId, message: &Message) -> i64 {
        let receivers = self.receivers(database, message).into_iter();
        receivers
            .filter(|(mailbox, pattern)| mailbox.put(message, pattern.as_ref()))
            .count() as i64
    }

    /// The mailbox of each subscription that a message matches, with its pattern if it has one.
    pub(crate) fn receivers(
        &self,
        database: DatabaseId,
        message: &Message,
    ) -> Vec<(Arc<Mailbox>, Option<Bytes>)> {
        let mut patterns = self.names(database, Topic::Pattern);
        let steps = patterns.iter().map(Bytes::len).sum::<usize>() * message.channel.len();
        block_in_place_if(steps > QUICK_STEPS_MAX, || {
            patterns.retain(|it| glob::matches(it, &message.channel))
        });
        let direct = self.mailboxes(database, Topic::Channel, &message.channel);
        let mut receivers = Vec::from_iter(direct.into_iter().map(|mailbox| (mailbox, None)));
        for pattern in patterns {
            let mailboxes = self.mailboxes(database, Topic::Pattern, &pattern);
            receivers.extend(
                mailboxes
                    .into_iter()
                    .map(|mailbox| (mailbox, Some(pattern.clone()))),
            );
        }
        receivers
    }

    /// The names that have subscribers.
    pub(crate) fn names(&self, database: DatabaseId, topic: Topic) -> Vec<Bytes> {
        self.0
            .read()
            .get(&(database, topic))
            .into_iter()
            .flat_map(HashMap::keys)
            .cloned()
            .collect()
    }

    /// The channels that have subscribers and match a pattern.
    pub(crate) fn channels(&self, database: DatabaseId, pattern: &[u8]) -> Vec<Bytes> {
        let mut channels = self.names(database, Topic::Channel);
        let steps = channels.iter().map(Bytes::len).sum::<usize>() * pattern.len();
        block_in_place_if(steps > QUICK_STEPS_MAX, || {
            channels.retain(|it| glob::matches(pattern, it))
        });
        channels
    }

    pub(crate) fn mailboxes(&self, database: DatabaseId, topic: Topic, name: &Bytes) -> Vec<Arc<Mailbox>> {
        let all = self.0.read();
        let found = all.get(&(database, topic)).and_then(|names| names.get(name));
        found.into_iter().flat_map(HashMap::values).cloned().collect()
    }

    fn remove(&self, scope: (DatabaseId, Topic), name: &Bytes, client: i64) {
        let mut all = self.0.write();
        let Some(names) = all.get_mut(&scope) else { return };
        let Some(mailboxes) = names.get_mut(name) else {
            return;
        };
        mailboxes.remove(&client);
        if mailboxes.is_empty() {
            names.remove(name);
        }
        if names.is_empty() {
            all.remove(&scope);
        }
    }
}

/// The subscriptions of one connection. They end when this is dropped.
pub(crate) struct Subscriber {
    pub(crate) database: DatabaseId,
    pub(crate) mailbox: Arc<Mailbox>,
    /// Present if another group of the fleet has the database.
    pub(crate) remote: Option<Remote>,
    hub: Arc<Hub>,
    client: i64,
    /// For each [`Topic`].
    names: [BTreeSet<Bytes>; 2],
    bytes: usize,
    reservation: Reservation,
}

impl Subscriber {
    pub(crate) fn new(
        hub: &Arc<Hub>,
        database: DatabaseId,
        client: i64,
        reservation: Reservation,
    ) -> Subscriber {
        let mailbox = Arc::new(Mailbox::new(reservation.another()));
        Subscriber {
            database,
            mailbox,
            remote: None,
            hub: Arc::clone(hub),
            client,
            names: Default::default(),
            bytes: 0,
            reservation,
        }
    }

    pub(crate) fn count(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }

    pub(crate) fn names(&self, topic: Topic) -> Vec<Bytes> {
        self.names[topic as usize].iter().cloned().collect()
    }

    /// Whether a message of its mailbox still has a subscription.
    pub(crate) fn wants(&self, message: &Reply) -> bool {
        let Reply::Push(words) = message else { return false };
        let (topic, name) = match &words[..] {
            [_, Reply::Bulk(pattern), _, _] => (Topic::Pattern, pattern),
            [_, Reply::Bulk(channel), _] => (Topic::Channel, channel),
            _ => return false,
        };
        self.names[topic as usize].contains(name)
    }

    /// Subscribes to all names or to none. Returns the number of subscriptions after each.
    pub(crate) fn add(&mut self, topic: Topic, names: &[Bytes]) -> Result<Vec<usize>, Error> {
        let check = if topic == Topic::Pattern {
            glob::check
        } else {
            check_channel
        };
        let bytes = names.iter().map(|name| Ok(check(name)?.len() + OVERHEAD_BYTES));
        if !self
            .reservation
            .try_take(bytes.sum::<Result<usize, Error>>()? as u64)
        {
            return Err(Error::no_memory());
        }
        let mut counts = Vec::new();
        // Copies, so that one name does not keep its whole request.
        for name in names.iter().map(|name| Bytes::copy_from_slice(name)) {
            if self.names[topic as usize].insert(name.clone()) {
                self.bytes += name.len() + OVERHEAD_BYTES;
                let mut all = self.hub.0.write();
                let mailboxes = all
                    .entry((self.database, topic))
                    .or_default()
                    .entry(name)
                    .or_default();
                mailboxes.insert(self.client, Arc::clone(&self.mailbox));
            }
            counts.push(self.count());
        }
        self.reservation.cover(self.bytes as u64);
        Ok(counts)
    }

    /// Returns the number of remaining subscriptions.
    pub(crate) fn remove(&mut self, topic: Topic, name: &Bytes) -> usize {
        if self.names[topic as usize].remove(name) {
            self.hub.remove((self.database, topic), name, self.client);
            self.bytes -= name.len() + OVERHEAD_BYTES;
            self.reservation.cover(self.bytes as u64);
        }
        self.count()
    }
}

impl Drop for Subscriber {
    fn drop(&mut self) {
        for topic in [Topic::Channel, Topic::Pattern] {
            for name in &self.names[topic as usize] {
                self.hub.remove((self.database, topic), name, self.client);
            }
        }
    }
}
