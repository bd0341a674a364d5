//! Blocking pops. Whenever its node has a new version of the database, the connection probes the source keys
//! with a read. It pops only if one of them exists, so an idle client never takes the write lock.
//!
//! A push through any node, or through SQL, ends the wait, and writers do no work for waiting clients.
//!
//! LIMIT: a pop that has started also completes if its client hangs up, even while it waits for the lock.

use super::{Close, Connection};
use crate::batch::Batch;
use crate::commands::{Command, Sources, arguments};
use crate::error::Error;
use crate::resp::{Reply, Request};
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use orion_api::Code;
use orion_engine::database::{Access, Position};
use orion_listener::Ended;
use std::time::Duration;
use tokio::task::unconstrained;
use tokio::time::{Instant, timeout_at};

const POLL_INTERVAL: Duration = Duration::from_millis(25);

/// A node that is cut off from its leader sees no new version. A probe after this time reports that, unless
/// the read policy allows stale reads.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// LIMIT: the check before a pop misses a hang-up behind more later requests than this.
const READ_AHEAD_BYTES: usize = 64 << 10;

/// The reply to a probe that finds none of its keys.
const NO_KEYS: &[u8] = b":0\r\n";

impl Connection {
    pub(super) async fn block(&mut self, command: Command, sources: Sources) -> Result<(), Close> {
        let (probe, timeout) = match self.prepare_probe(&command, sources).await {
            Ok(prepared) => prepared,
            Err(error) => return self.reply(Err(error)).await,
        };
        let began = Instant::now();
        let mut reservation = self.socket.new_reservation();
        reservation.cover((probe.request.memory() + command.request.memory()) as u64);
        let [probe, pop] = [probe, command].map(|command| Batch::new([command], self.version));
        loop {
            let (seen, tried) = (self.position().await, Instant::now());
            let has_source = match self.call(probe.clone()).await {
                Ok((mut replies, _)) => replies.any(|reply| reply != NO_KEYS),
                Err(error) => return self.reply(Err(error)).await,
            };
            self.flush().await?;
            if has_source {
                self.check_connected().await?;
                let (mut replies, _reservation) = match self.call(pop.clone()).await {
                    Ok(called) => called,
                    Err(error) => return self.reply(Err(error)).await,
                };
                if let Some(reply) = replies.find(|reply| !Reply::is_null(reply)) {
                    return self.write(&reply).await;
                }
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

    /// Returns the probe and the timeout. It refuses a command that could never pop, so that the client does
    /// not wait for that error.
    async fn prepare_probe(
        &mut self,
        command: &Command,
        sources: Sources,
    ) -> Result<(Command, Duration), Error> {
        let (args, timeout) = arguments::timeout(command.args())?;
        let words = [&[Bytes::from_static(b"exists")][..], sources(args)?].concat();
        if let Ok(mut authorized) = self.session().await?.authorize().await
            && authorized.options().access == Access::Read
        {
            let message = "this token may only read; use one that may write";
            return Err(Error::orion(Code::AuthForbidden, message));
        }
        let length = command.request.length;
        Ok((Command::new(Request { words, length })?, timeout))
    }

    /// INVARIANT: no pop starts for a client whose hang-up has arrived. Tested by
    /// `a_blocking_pop_takes_nothing_for_a_client_that_has_hung_up`.
    async fn check_connected(&mut self) -> Result<(), Close> {
        let mut later = self.socket.input().split();
        // Without `unconstrained`, a task that is due to yield would skip the read.
        while later.len() < READ_AHEAD_BYTES
            && let Some(filled) = unconstrained(self.socket.fill()).now_or_never()
        {
            filled?;
            later.unsplit(self.socket.input().split());
        }
        self.restore_input(later).await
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

    /// Reads the socket during the wait, so that a hang-up ends it.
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
        self.restore_input(later).await
    }

    async fn restore_input(&mut self, later: BytesMut) -> Result<(), Close> {
        *self.socket.input() = later;
        // Sending nothing marks the connection as busy, so that it is not evicted during the next attempt.
        self.flush().await
    }
}
