//! What the accept loop does with a connection: it serves HTTP, or hands it to another protocol.

use super::busy_poll::BusyPoll;
use super::limits::Limits;
use super::load_shedding;
use super::served::{self, ClientRoutes, End, Routes};
use super::slot::Slot;
use super::stream::Stream;
use super::upgrade::{Transport, Upgrade, Upgraded};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_session::cohort;
use socket2::{SockRef, TcpKeepalive};
use std::net::IpAddr;
use std::sync::Arc;
use tokio::net::TcpStream;

/// A connection's entry in the table, and what else serving it needs.
pub(crate) struct Admission {
    pub(super) client: Option<IpAddr>,
    pub(super) slot: Arc<Slot>,
    pub(super) busy_poll: BusyPoll,
    pub(super) limits: Limits,
}

/// Serves the connections of a port.
pub(crate) trait Service<Io>: Clone + Send + 'static {
    fn serve(self, io: Io, admission: Admission) -> impl Future<Output = End> + Send;

    /// Tells the client that the node has too many connections.
    fn refuse(self, io: Io, limits: Limits) -> impl Future<Output = ()> + Send + 'static;
}

#[derive(Clone)]
pub(super) struct HttpService<R>(pub R);

impl<R: Routes, Io: Transport + 'static> Service<Io> for HttpService<R> {
    fn serve(self, io: Io, admission: Admission) -> impl Future<Output = End> + Send {
        let routes = ClientRoutes(self.0, admission.client);
        served::serve(io, routes, admission.slot, admission.busy_poll, admission.limits)
    }

    fn refuse(self, io: Io, limits: Limits) -> impl Future<Output = ()> + Send + 'static {
        load_shedding::refuse(io, self.0, limits)
    }
}

/// Takes a connection, its client's address, and the error message if the connection is refused.
type Handler = dyn Fn(Upgraded, Option<IpAddr>, Option<String>) -> BoxFuture<'static, ()> + Send + Sync;

/// A protocol that runs like an upgraded connection from its first byte.
#[derive(Clone)]
pub(crate) struct RawService(pub Arc<Handler>);

impl RawService {
    async fn run(self, io: TcpStream, admission: Admission, refusal: Option<String>) -> End {
        let Admission {
            client,
            slot,
            busy_poll,
            limits,
        } = admission;
        // These connections have no idle timeout, so only TCP can detect a client that has vanished.
        if let Err(error) = SockRef::from(&io).set_tcp_keepalive(&TcpKeepalive::new().with_time(limits.idle))
        {
            tracing::debug!(%error, "cannot enable TCP keepalive");
        }
        let io = Box::new(Stream::new(io, Arc::clone(&slot)));
        let protocol = Upgrade::new(move |connection| self.0(connection, client, refusal.clone()));
        cohort::serve(protocol.serve(io, Bytes::new(), slot, busy_poll, limits.idle)).await
    }
}

impl Service<TcpStream> for RawService {
    fn serve(self, io: TcpStream, admission: Admission) -> impl Future<Output = End> + Send {
        self.run(io, admission, None)
    }

    async fn refuse(self, io: TcpStream, limits: Limits) {
        let admission = Admission {
            client: None,
            slot: Arc::new(Slot::new()),
            busy_poll: BusyPoll::new(Arc::default()),
            limits,
        };
        self.run(io, admission, Some(load_shedding::message(limits.most)))
            .await;
    }
}
