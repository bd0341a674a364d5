//! The accept loop. It admits connections and enforces their timeouts until the server stops.

use super::busy_poll::BusyPoll;
use super::load_shedding::LoadShedder;
use super::loops::Loops;
use super::served::Routes;
use super::service::{Admission, HttpService, Service};
use super::table::{Connections, count};
use orion_core::listener::{PAUSE, is_of_the_connection};
use std::future::Future;
use std::io;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::net::{TcpListener, TcpStream};
use tokio::time::sleep_until;
use tokio_util::sync::CancellationToken;
use tokio_util::task::TaskTracker;

/// How long idle connections stay open during shutdown. A request that races with the close is lost, and its
/// client cannot know that it did not run (RFC 9112, 9.5). A busy client sends another request within this
/// time, and the reply asks it to close. Tested by `a_request_that_crosses_a_stop_is_answered`.
const GRACE: Duration = Duration::from_millis(500);

/// Where connections come from.
pub trait Accept: Send + 'static {
    /// A connection that is not yet registered with an event loop.
    type New: Send + 'static;
    /// A connection.
    type Io: AsyncRead + AsyncWrite + Send + Unpin + 'static;

    /// Accepts the next connection. This is cancel-safe.
    fn accept(&mut self) -> impl Future<Output = io::Result<Self::New>> + Send;

    /// Registers the connection with the current event loop.
    fn settle(new: Self::New) -> io::Result<Self::Io>;

    /// The address of the connection's client, if it has one.
    fn client(_new: &Self::New) -> Option<IpAddr> {
        None
    }
}

impl Accept for TcpListener {
    type New = std::net::TcpStream;
    type Io = TcpStream;

    async fn accept(&mut self) -> io::Result<std::net::TcpStream> {
        let (stream, _) = TcpListener::accept(self).await?;
        // Small replies must not wait for more to send.
        if let Err(error) = stream.set_nodelay(true) {
            tracing::debug!(%error, "cannot set TCP_NODELAY");
        }
        stream.into_std()
    }

    fn settle(new: std::net::TcpStream) -> io::Result<TcpStream> {
        TcpStream::from_std(new)
    }

    fn client(new: &std::net::TcpStream) -> Option<IpAddr> {
        Some(new.peer_addr().ok()?.ip().to_canonical())
    }
}

/// Serves `routes` on `loops` until `stop`. Then lets the requests in progress finish, and returns when the
/// last connection has closed.
pub async fn serve<A: Accept, R: Routes>(
    listener: A,
    routes: R,
    connections: Arc<Connections>,
    loops: Arc<Loops>,
    stop: CancellationToken,
) {
    accept_all(listener, HttpService(routes), connections, loops, stop).await;
}

/// Like [`serve`], for any protocol.
pub(crate) async fn accept_all<A: Accept>(
    mut listener: A,
    service: impl Service<A::Io>,
    connections: Arc<Connections>,
    loops: Arc<Loops>,
    stop: CancellationToken,
) {
    let acceptor = Acceptor {
        service,
        tasks: TaskTracker::new(),
        shedder: LoadShedder::new(connections.limits),
        connections,
        loops,
    };
    let mut checks = orion_core::tasks::every(acceptor.connections.pause());
    let mut closed_until: Option<Instant> = None;
    loop {
        let opens = sleep_until(closed_until.unwrap_or_else(Instant::now).into());
        tokio::select! {
            () = stop.cancelled() => break,
            _ = checks.tick() => acceptor.connections.check_timeouts(Instant::now()),
            () = opens, if closed_until.is_some() => closed_until = None,
            accepted = listener.accept(), if closed_until.is_none() => match accepted {
                Ok(new) => acceptor.open::<A>(new),
                Err(error) if is_of_the_connection(&error) => {}
                Err(error) => {
                    acceptor.failed(&error);
                    closed_until = Some(Instant::now() + PAUSE);
                }
            },
        }
    }
    acceptor.connections.drain();
    drop(listener);
    acceptor.tasks.close();
    // INVARIANT: no port closes connections before the grace period is over, because all ports share the
    // table. Tested by `an_unused_port_does_not_end_the_grace_of_another`.
    if tokio::time::timeout(GRACE, acceptor.tasks.wait()).await.is_err() {
        acceptor.close(checks).await;
    }
}

struct Acceptor<S> {
    service: S,
    connections: Arc<Connections>,
    tasks: TaskTracker,
    shedder: LoadShedder,
    loops: Arc<Loops>,
}

impl<S> Acceptor<S> {
    fn open<A: Accept>(&self, new: A::New)
    where
        S: Service<A::Io>,
    {
        let (service, limits) = (self.service.clone(), self.connections.limits);
        let counters = self.connections.counters();
        let Some(place) = self.connections.enter(Instant::now()) else {
            count(&counters.refused);
            return match A::settle(new) {
                Ok(io) => self.shedder.reject(service.refuse(io, limits), &self.tasks),
                Err(error) => tracing::debug!(%error, "a connection was lost before it was refused"),
            };
        };
        count(&counters.accepted);
        let admission = Admission {
            client: A::client(&new),
            slot: Arc::clone(&place.slot),
            busy_poll: BusyPoll::new(Arc::clone(&self.connections.answered)),
            limits,
        };
        self.loops.spawn(&self.tasks, async move {
            let io = match A::settle(new) {
                Ok(io) => io,
                Err(error) => return tracing::debug!(%error, "a connection was lost before it was served"),
            };
            let end = service.serve(io, admission).await;
            place.leave(end);
        });
    }

    fn failed(&self, error: &io::Error) {
        let failed = &self.connections.counters().failed;
        count(failed);
        // Log the first failure, and then once a minute while the failures continue.
        if failed.load(std::sync::atomic::Ordering::Relaxed) % 600 == 1 {
            tracing::error!(%error, "cannot accept connections; closing idle ones to free resources");
        }
        self.connections.evict_idle(Instant::now());
    }

    /// Waits for the last connection. Timeouts are still enforced, so that a slow client cannot delay the
    /// shutdown.
    async fn close(self, mut checks: tokio::time::Interval) {
        self.connections.stop();
        let mut all = std::pin::pin!(self.tasks.wait());
        loop {
            tokio::select! {
                () = &mut all => return,
                _ = checks.tick() => self.connections.check_timeouts(Instant::now()),
            }
        }
    }
}
