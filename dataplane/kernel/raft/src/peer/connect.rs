//! Opens connections to peers: name resolution, TCP, and TLS if certificates are configured.
//!
//! [`Caller`] gives the handshakes a short timeout and name resolution a long one. A peer that is down is
//! thus detected quickly, while a slow name server does not make peers unreachable.
//!
//! The probe timeout is a setting (`cluster.peer_timeout_ms`) because no value suits every network. A short
//! one quickly frees requests that were forwarded to an unreachable leader, but fails on links where one lost
//! packet takes as long.

use super::Tls;
use super::tls::server_name;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio::time::Instant;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tokio_util::either::Either;
use tower::{Service, service_fn};

/// Limits the unsent data that the kernel buffers. A keepalive ping queues behind it, and the default of
/// several megabytes would make pings time out on slow links (<https://lwn.net/Articles/560082/>).
#[cfg(target_os = "linux")]
const UNSENT_BYTES: u32 = 64 << 10;

/// Total timeout for connecting, including name resolution. A dead name server costs five seconds.
pub(super) const CONNECT: Duration = Duration::from_secs(15);

/// A failed attempt that took longer than this also fails further attempts for this long.
///
/// INVARIANT: calls that wait for the same connection fail together. tonic reports the failure to one call
/// and reconnects for the next, so their timeouts would otherwise add up. Tested by
/// `calls_that_wait_for_one_connection_fail_together`.
const REMEMBERED: Duration = Duration::from_millis(100);

/// Why a connection was not made.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A connection to a peer that this node made.
type Connected = TokioIo<Either<TcpStream, TlsStream<TcpStream>>>;

/// How this node calls its peers.
#[derive(Clone)]
pub struct Caller {
    /// Source address of connections. `None` lets the system choose.
    pub source: Option<IpAddr>,
    /// Each connection has the certificates of the moment in which it is made.
    pub tls: Option<Tls>,
    /// How long a peer has to answer a probe.
    pub peer_timeout: Duration,
}

impl Caller {
    /// Enough within a region.
    pub const PEER_TIMEOUT: Duration = Duration::from_millis(500);

    /// A caller with any source address and the default timeout.
    pub fn new(tls: Option<Tls>) -> Caller {
        Caller {
            source: None,
            tls,
            peer_timeout: Caller::PEER_TIMEOUT,
        }
    }

    /// How long the handshakes of TCP and of TLS may take, each.
    pub fn handshake(&self) -> Duration {
        self.peer_timeout + Caller::PEER_TIMEOUT
    }

    /// Makes connections.
    pub(super) fn service(
        &self,
    ) -> impl Service<
        Uri,
        Response = Connected,
        Error = Failure,
        Future = BoxFuture<'static, Result<Connected, Failure>>,
    > + Send
    + use<> {
        let (caller, failed) = (self.clone(), Arc::new(Mutex::new(None::<Instant>)));
        service_fn(move |to| {
            let (caller, failed) = (caller.clone(), Arc::clone(&failed));
            async move {
                if failed.lock().is_some_and(|at| at.elapsed() < REMEMBERED) {
                    return Err("a connection attempt has just failed".into());
                }
                let began = Instant::now();
                // Apply the timeout here, because tonic's own timeout error does not show that nothing was
                // sent.
                let made = tokio::time::timeout(CONNECT, caller.connect(to)).await;
                let made = made.unwrap_or_else(|late| Err(late.into()));
                if made.is_err() && began.elapsed() > REMEMBERED {
                    *failed.lock() = Some(Instant::now());
                }
                made
            }
            .boxed()
        })
    }

    async fn connect(&self, to: Uri) -> Result<Connected, Failure> {
        let stream = self.tcp(to).await?;
        let Some(tls) = &self.tls else {
            return Ok(TokioIo::new(Either::Left(stream)));
        };
        let encrypted = TlsConnector::from(tls.client()).connect(server_name(), stream);
        let encrypted = tokio::time::timeout(self.handshake(), encrypted).await??;
        Ok(TokioIo::new(Either::Right(encrypted)))
    }

    async fn tcp(&self, to: Uri) -> Result<TcpStream, Failure> {
        let mut connector = HttpConnector::new();
        connector.set_nodelay(true);
        connector.set_local_address(self.source);
        connector.set_connect_timeout(Some(self.handshake()));
        let stream = connector.call(to).await?.into_inner();
        // Best effort: a sandbox may not support this option.
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES);
        Ok(stream)
    }

    /// Whether the server at `to` replies to the start of the HTTP/2 preface with a TLS alert (RFC 8446,
    /// 5.1). A plaintext call cannot tell: it sees a broken connection, as it would from a node that is
    /// stopping.
    pub(super) async fn is_tls_wanted(&self, to: Uri) -> Result<bool, Failure> {
        const ALERT: u8 = 21;
        let mut stream = self.tcp(to).await?;
        // Send exactly the length of a TLS record header. Unread bytes would reset the connection and could
        // lose the alert.
        stream.write_all(b"PRI *").await?;
        Ok(stream.read_u8().await? == ALERT)
    }
}
