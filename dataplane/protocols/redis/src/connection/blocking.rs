//! Blocking commands. A connection takes a [`Place`] among the waiting clients. When a commit or the client
//! before it wakes it, it probes its keys with a read. It pops only if it finds something, so a wait never
//! takes the write lock, except once to record the consumer of a stream.
//!
//! A push through any node, or through SQL, ends the wait, and writers do no work for waiting clients. If the
//! database is on other nodes, the first client of each line has the leader there wait for the next commit.
//!
//! LIMIT: a pop that has started also completes if its client hangs up, even while it waits for the lock.

use super::{Close, Connection};
use crate::batch::Batch;
use crate::commands::{Awaited, Command, LAST_ID, Wait};
use crate::error::Error;
use crate::number;
use crate::pubsub::remote::Remote;
use crate::resp::{Reply, Request};
use crate::waiters::Place;
use bytes::{Bytes, BytesMut};
use futures::FutureExt;
use orion_api::Code;
use orion_core::memory_pool::Reservation;
use orion_engine::database::Access;
use orion_listener::Ended;
use orion_session::Authorized;
use std::pin::{Pin, pin};
use std::sync::Arc;
use std::time::Duration;
use tokio::task::unconstrained;
use tokio::time::{Instant, sleep, sleep_until, timeout_at};

/// Each probe that finds nothing adds this to the least time between two probes, up to [`SPACING_MAX`]. So
/// commits for other keys do not keep the waiting clients of a busy database probing all the time.
const SPACING_STEP: Duration = Duration::from_millis(1);

/// A client also polls at this interval if no node can tell it of commits.
const SPACING_MAX: Duration = Duration::from_millis(25);

/// A node that is cut off from its leader sees no new version. A probe after this time reports that, unless
/// the read policy allows stale reads. It also checks the token.
const RETRY_AFTER: Duration = Duration::from_secs(5);

/// LIMIT: the check before a pop misses a hang-up behind more later requests than this.
const READ_AHEAD_BYTES: usize = 64 << 10;

/// What a key costs while a client waits for it, besides its bytes.
const OVERHEAD_BYTES: usize = 768;

/// Why a wait ends without a reply of the command.
enum Stop {
    Failed(Error),
    Closed(Close),
}

impl From<Error> for Stop {
    fn from(error: Error) -> Stop {
        Stop::Failed(error)
    }
}

impl From<Close> for Stop {
    fn from(close: Close) -> Stop {
        Stop::Closed(close)
    }
}

/// A blocking command between its attempts.
struct Blocked {
    command: Batch,
    probes: Batch,
    awaited: Awaited,
    /// `None` if the database could not be found.
    place: Option<Place>,
    is_new: bool,
    has_run: bool,
}

impl Connection {
    pub(super) async fn block(&mut self, command: Command, wait: Wait) -> Result<(), Close> {
        // A client that does not read its replies must not hold up a line.
        self.flush().await?;
        match self.wait_for_reply(command, wait).await {
            Ok(Some((reply, _reservation))) => self.write(&reply).await,
            Ok(None) => self.reply(Ok(Reply::NullArray)).await,
            Err(Stop::Failed(error)) => self.reply(Err(error)).await,
            Err(Stop::Closed(close)) => Err(close),
        }
    }

    /// Returns `None` after the timeout.
    async fn wait_for_reply(
        &mut self,
        command: Command,
        wait: Wait,
    ) -> Result<Option<(Bytes, Reservation)>, Stop> {
        let deadline = (!wait.timeout.is_zero()).then(|| Instant::now() + wait.timeout);
        let mut reservation = self.socket.new_reservation();
        let words = wait.probes.iter().flatten().map(Bytes::len).sum::<usize>();
        if !reservation
            .try_take((command.request.memory() + words + wait.probes.len() * OVERHEAD_BYTES) as u64)
        {
            return Err(Error::no_memory().into());
        }
        let (mut blocked, mut spacing) = (self.line_up(command, wait).await?, Duration::ZERO);
        let (server, session, mut seen) = (
            Arc::clone(&self.server),
            self.session().await?.clone(),
            Bytes::new(),
        );
        loop {
            let database = self.authorized().await.map(|it| it.database().clone());
            // This exists before the attempt, so that no commit goes unnoticed.
            let changed = database.as_ref().map(|database| database.changed());
            let tried = Instant::now();
            if let Some(reply) = self.attempt(&mut blocked).await? {
                return Ok(Some(reply));
            }
            if deadline.is_some_and(|deadline| tried >= deadline) {
                return Ok(None);
            }
            blocked.is_new = false;
            let woken = async {
                let Some(place) = &mut blocked.place else {
                    return sleep(SPACING_MAX).await;
                };
                place.block();
                let committed = async {
                    match changed {
                        Some(changed) => changed.await,
                        None => match Box::pin(Remote::next_version(&server, &session, seen.clone())).await {
                            Ok(version) => seen = version,
                            Err(_) => sleep(SPACING_MAX).await,
                        },
                    }
                    if tried.elapsed() < spacing {
                        sleep_until(tried + spacing).await;
                    }
                };
                tokio::select! {
                    () = committed, if place.watches() => {}
                    () = place.promoted() => {}
                }
            };
            let retry_at = tried + RETRY_AFTER;
            let woken = timeout_at(deadline.unwrap_or(retry_at).min(retry_at), woken);
            self.read_until(pin!(woken.map(drop))).await?;
            spacing = SPACING_MAX.min(spacing + SPACING_STEP);
        }
    }

    /// Returns `None` if the database is not on this node or the token is invalid. A batch then says which.
    async fn authorized(&mut self) -> Option<Authorized> {
        self.session().await.ok()?.authorize().await.ok()
    }

    /// Refuses a command that could never pop, so that the client does not wait for that error.
    async fn line_up(&mut self, mut command: Command, wait: Wait) -> Result<Blocked, Error> {
        let mut authorized = self.authorized().await;
        if command.spec.writes()
            && authorized
                .as_mut()
                .is_some_and(|it| it.options().access == Access::Read)
        {
            let message = "this token may only read; use one that may write";
            return Err(Error::orion(Code::AuthForbidden, message));
        }
        let database = match authorized {
            Some(it) => Some(it.database().id()),
            None => {
                let server = Arc::clone(&self.server);
                Box::pin(Remote::database(&server, self.session().await?))
                    .await
                    .ok()
            }
        };
        if let Awaited::Entries { streams } = wait.awaited {
            self.resolve_ids(&mut command.request.words, streams).await?;
        }
        Ok(Blocked {
            command: Batch::new([command], self.version),
            probes: self.batch_of(wait.probes.clone())?,
            awaited: wait.awaited,
            place: database.map(|id| self.server.waiters.join(id, wait.probes)),
            is_new: true,
            has_run: false,
        })
    }

    fn batch_of(&self, commands: Vec<Vec<Bytes>>) -> Result<Batch, Error> {
        let commands = commands
            .into_iter()
            .map(|words| Command::new(Request { words, length: 0 }));
        Ok(Batch::new(commands.collect::<Result<Vec<_>, _>>()?, self.version))
    }

    /// Replaces each `$` of an `XREAD` with the id that it stands for now. If the key holds another type, the
    /// `$` stays, and the command reports that.
    async fn resolve_ids(&mut self, words: &mut [Bytes], streams: usize) -> Result<(), Error> {
        let start = words.len() - 2 * streams;
        let (keys, ids) = words[start..].split_at_mut(streams);
        if ids.iter().any(|id| id == "$") {
            let questions = keys
                .iter()
                .map(|key| vec![Bytes::from(LAST_ID), key.clone()])
                .collect();
            let (replies, _) = self.call(self.batch_of(questions)?).await?;
            for (id, reply) in ids.iter_mut().zip(replies) {
                if *id == "$"
                    && let Some(last) = Reply::bulk_in(&reply)
                {
                    *id = last;
                }
            }
        }
        Ok(())
    }

    async fn attempt(&mut self, blocked: &mut Blocked) -> Result<Option<(Bytes, Reservation)>, Stop> {
        let only_reads = matches!(blocked.awaited, Awaited::Entries { .. });
        if !only_reads {
            let (replies, _) = self.call(blocked.probes.clone()).await?;
            if !blocked.should_run(replies) {
                return Ok(None);
            }
            self.check_connected().await?;
        }
        blocked.has_run = true;
        let (mut replies, reservation) = self.call(blocked.command.clone()).await?;
        // As in Redis, a reader goes on waiting while its key holds another type.
        let ignores_errors = only_reads && !blocked.is_new;
        let reply = replies.find(|it| !(Reply::is_null(it) || (ignores_errors && it.starts_with(b"-"))));
        Ok(reply.map(|reply| (reply, reservation)))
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

    /// Reads the socket during a wait, so that a hang-up ends it.
    async fn read_until(
        &mut self,
        mut woken: Pin<&mut (dyn Future<Output = ()> + Send)>,
    ) -> Result<(), Close> {
        // Later requests are set aside, or the socket would take them for a message that is too slow.
        let (mut later, mut reservation) = (BytesMut::new(), self.socket.new_reservation());
        loop {
            if !reservation.try_take(self.socket.input().len() as u64) {
                return Err(Error::no_memory().into());
            }
            later.unsplit(self.socket.input().split());
            if later.len() > self.socket.bytes_max() {
                return Err(Ended::TooLarge(self.socket.bytes_max()).into());
            }
            tokio::select! {
                biased;
                filled = self.socket.fill() => filled?,
                () = &mut woken => break,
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

impl Blocked {
    /// Decides by the replies to the probes. The command takes from the first key that has something.
    fn should_run(&self, replies: impl Iterator<Item = Bytes>) -> bool {
        let is_in_group = self.awaited == Awaited::GroupEntries;
        for (line, reply) in replies.enumerate() {
            match reply
                .trim_ascii_end()
                .strip_prefix(b":")
                .and_then(number::integer)
            {
                Some(..=0) => {}
                Some(count) => {
                    return self
                        .place
                        .as_ref()
                        .is_none_or(|it| it.may_take(line, count as usize));
                }
                // The command reports the error. As in Redis, a pop that already waits ignores other types.
                None if self.is_new || is_in_group => return true,
                None => {}
            }
        }
        // This creates the consumer, or records that it was seen.
        is_in_group && !self.has_run
    }
}
