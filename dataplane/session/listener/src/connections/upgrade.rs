//! Connections that switch from HTTP to another protocol.
//!
//! A handler attaches an [`Upgrade`] to its 101 reply. The new protocol then runs on the connection's own
//! task. So the connection keeps its event loop, counts toward the connection limit, and delays a shutdown
//! until its requests are answered. The protocol reports its [`Activity`], and the table applies the usual
//! timeouts.

use super::busy_poll::BusyPoll;
use super::served::End;
use super::slot::{Phase, Slot};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_core::contention;
use std::future::poll_fn;
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncWrite};

/// The extension of a 101 reply that serves the connection afterwards.
#[derive(Clone)]
pub struct Upgrade(Arc<dyn Fn(Upgraded) -> BoxFuture<'static, ()> + Send + Sync>);

/// A connection after its 101 reply was sent.
pub struct Upgraded {
    /// The socket.
    pub io: Box<dyn Transport>,
    /// The bytes that arrived after the request and were already read.
    pub unread: Bytes,
    /// Its entry in the table of connections.
    pub presence: Presence,
}

/// A socket, with or without TLS.
pub trait Transport: AsyncRead + AsyncWrite + Unpin + Send {}

impl<Io: AsyncRead + AsyncWrite + Unpin + Send> Transport for Io {}

/// What an upgraded connection is doing.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Activity {
    /// The client has not authenticated yet. The time limit of a request head applies.
    Opening,
    /// Nothing is in progress, so the connection can time out or be evicted.
    Idle,
    /// A request is arriving or running.
    Working,
    /// The client must read its replies at the minimum rate.
    Writing,
}

/// An upgraded connection's entry in the table of connections.
pub struct Presence {
    slot: Arc<Slot>,
    idle_timeout: Duration,
}

impl Presence {
    /// Publishes the activity. Its timeout starts when it differs from the previous one.
    pub fn show(&self, activity: Activity) {
        let phase = match activity {
            Activity::Opening => Phase::Head,
            Activity::Idle => Phase::Idle,
            Activity::Working => Phase::Request,
            Activity::Writing => Phase::Reply,
        };
        if self.slot.phase() != phase {
            self.slot.enter(phase);
        }
    }

    /// How long the connection may stay [`Activity::Idle`].
    pub fn idle_timeout(&self) -> Duration {
        self.idle_timeout
    }

    /// Completes when the server stops. It must be polled directly by the connection's task.
    pub async fn stopping(&self) {
        poll_fn(|_| match self.slot.is_last() {
            true => Poll::Ready(()),
            // `Upgrade::serve` has registered the task's waker.
            false => Poll::Pending,
        })
        .await;
    }
}

impl Upgrade {
    /// Creates the extension. `serve` runs the new protocol.
    pub fn new(serve: impl Fn(Upgraded) -> BoxFuture<'static, ()> + Send + Sync + 'static) -> Upgrade {
        Upgrade(Arc::new(serve))
    }

    /// Runs the protocol until it ends or the table closes the connection.
    pub(super) async fn serve(
        self,
        io: Box<dyn Transport>,
        unread: Bytes,
        slot: Arc<Slot>,
        mut busy_poll: BusyPoll,
        idle_timeout: Duration,
    ) -> End {
        let presence = Presence {
            slot: Arc::clone(&slot),
            idle_timeout,
        };
        let mut protocol = (self.0)(Upgraded { io, unread, presence });
        poll_fn(|context| {
            slot.listen(context.waker());
            busy_poll.on_wake(slot.stamp());
            if contention::scope(busy_poll.is_uncontended(), || protocol.as_mut().poll(context)).is_ready() {
                return Poll::Ready(End::Closed);
            }
            match slot.ended() {
                Some(Phase::Head | Phase::Reply) => Poll::Ready(End::Slow),
                Some(Phase::Idle) => Poll::Ready(End::Idle),
                Some(Phase::Request) | None => {
                    busy_poll.spin_before_sleep(slot.stamp(), context);
                    Poll::Pending
                }
            }
        })
        .await
    }
}
