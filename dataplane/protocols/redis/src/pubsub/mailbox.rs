//! The messages that wait for one subscriber. A publisher never waits for a subscriber.

use super::Message;
use crate::error::Error;
use crate::resp::Reply;
use bytes::Bytes;
use orion_core::memory_pool::Reservation;
use parking_lot::Mutex;
use tokio::sync::Notify;

/// LIMIT: a subscriber that is further behind is disconnected, as with Redis's default limit.
const BYTES_MAX: usize = 32 << 20;

/// What a waiting message costs besides its bytes.
const OVERHEAD_BYTES: usize = 6 * size_of::<Reply>();

pub(crate) struct Mailbox {
    /// An error once messages were lost.
    mail: Mutex<Result<Mail, String>>,
    arrived: Notify,
}

/// Messages, with the memory for them.
pub(crate) struct Mail {
    pub(crate) messages: Vec<Reply>,
    bytes: usize,
    reservation: Reservation,
}

impl Mail {
    fn new(reservation: Reservation) -> Mail {
        Mail {
            messages: Vec::new(),
            bytes: 0,
            reservation,
        }
    }
}

impl Mailbox {
    pub(super) fn new(reservation: Reservation) -> Mailbox {
        Mailbox {
            mail: Mutex::new(Ok(Mail::new(reservation))),
            arrived: Notify::new(),
        }
    }

    /// Returns whether the message was accepted. `pattern` is the subscription that it matched.
    pub(super) fn put(&self, message: &Message, pattern: Option<&Bytes>) -> bool {
        let mut slot = self.mail.lock();
        let Ok(mail) = &mut *slot else { return false };
        let bytes = OVERHEAD_BYTES + message.channel.len() + message.payload.len();
        if mail.bytes < BYTES_MAX && mail.reservation.try_take(bytes as u64) {
            let kind = Bytes::from(if pattern.is_some() { "pmessage" } else { "message" });
            let words = [
                Some(&kind),
                pattern,
                Some(&message.channel),
                Some(&message.payload),
            ];
            mail.messages.push(Reply::Push(
                words.into_iter().flatten().cloned().map(Reply::Bulk).collect(),
            ));
            mail.bytes += bytes;
        } else {
            *slot = Err("this subscriber was too far behind".to_owned());
        }
        self.arrived.notify_one();
        slot.is_ok()
    }

    /// Reports that no more messages will arrive.
    pub(super) fn fail(&self, cause: Error) {
        *self.mail.lock() = Err(format!("the database's group cannot deliver them ({cause})"));
        self.arrived.notify_one();
    }

    pub(crate) fn take(&self) -> Result<Mail, Error> {
        let mut slot = self.mail.lock();
        let mail = (slot.as_mut()).map_err(|why| Error::new(format!("messages were lost, because {why}")))?;
        Ok(std::mem::replace(mail, Mail::new(mail.reservation.another())))
    }

    /// Waits until there may be something to take. This is cancel-safe.
    pub(crate) async fn wait(&self) {
        self.arrived.notified().await;
    }
}
