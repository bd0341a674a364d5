//! Blocking pops. The connection tries again whenever its node has a new version of the database.
//!
//! So a push through any node, or through SQL, ends the wait, and writers do no work for waiting clients.

use super::{Close, Connection};
use crate::batch::Batch;
use crate::commands::{Command, arguments};
use crate::error::Error;
use crate::resp::Reply;
use bytes::BytesMut;
use orion_engine::database::Position;
use orion_http::http::gateway::Ended;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A node that is cut off from its leader sees no new version. An attempt after this time reports that.
const RETRY_AFTER: Duration = Duration::from_secs(5);

impl Connection {
    pub(super) async fn block(&mut self, command: Command) -> Result<(), Close> {
        // The first attempt reports an invalid timeout.
        let timeout = arguments::timeout(command.args()).map_or(Duration::ZERO, |(_, timeout)| timeout);
        let began = Instant::now();
        let mut reservation = self.socket.new_reservation();
        reservation.cover(command.request.memory() as u64);
        let batch = Batch::new([command], self.version);
        loop {
            let (seen, tried) = (self.position().await, Instant::now());
            match self.call(batch.clone()).await {
                Err(error) => return self.reply(Err(error)).await,
                Ok((mut replies, _reservation)) => match replies.find(|reply| !Reply::is_null(reply)) {
                    Some(reply) => return self.write(&reply).await,
                    None => self.flush().await?,
                },
            }
            if !timeout.is_zero() && tried >= began + timeout {
                return self.reply(Ok(Reply::NullArray)).await;
            }
            let retry_at = tried + RETRY_AFTER;
            let until = if timeout.is_zero() {
                retry_at
            } else {
                retry_at.min(began + timeout)
            };
            self.wait_for_change(seen, until).await?;
        }
    }

    async fn position(&mut self) -> Option<Position> {
        Some(
            self.session
                .as_ref()?
                .authorize()
                .await
                .ok()?
                .database()
                .position(),
        )
    }

    /// INVARIANT: nothing is popped for a client that has hung up, so the socket is read during the wait.
    /// Tested by `a_blocking_pop_waits_for_a_push`.
    async fn wait_for_change(&mut self, seen: Option<Position>, until: Instant) -> Result<(), Close> {
        // Later requests are set aside, or the socket would take them for a message that is too slow.
        let (mut later, mut reservation) = (BytesMut::new(), self.socket.new_reservation());
        let mut poll_at = Instant::now() + POLL_INTERVAL;
        loop {
            if !reservation.try_take(self.socket.input().len() as u64) {
                return Err(Error::no_memory().into());
            }
            later.unsplit(self.socket.input().split());
            if later.len() > self.socket.bytes_max() {
                return Err(Ended::TooLarge(self.socket.bytes_max()).into());
            }
            if let Ok(filled) = timeout_at(poll_at.min(until), self.socket.fill()).await {
                filled?;
            } else if poll_at >= until || seen.is_none() || self.position().await != seen {
                break;
            } else {
                poll_at = Instant::now() + POLL_INTERVAL;
            }
        }
        *self.socket.input() = later;
        // Sending nothing marks the connection as busy, so that it is not evicted during the next attempt.
        self.flush().await
    }
}
