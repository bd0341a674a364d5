//! Connections that go out: the name, TCP, and TLS where there are certificates.
//!
//! Each step has its own time, so that a peer that is away is known for that soon, and a slow name server keeps none out of reach.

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

/// What the kernel takes of a connection beyond what is on the wire. A probe is behind that; by default behind megabytes, and late on
/// any link that is slower than a data centre's (<https://lwn.net/Articles/560082/>).
#[cfg(target_os = "linux")]
const UNSENT_BYTES: u32 = 64 << 10;

/// How long a connection may take to be made, with the look-up of its name: a name server that is gone costs five seconds.
pub(super) const CONNECT: Duration = Duration::from_secs(15);

/// How long the failure of an attempt that took longer than this is also that of the next ones.
///
/// INVARIANT: calls that wait for one connection fail together. tonic tells one of them, and tries again for the next: the eighth write to
/// a leader whose machine was gone waited eight seconds. Tested by `calls_that_wait_for_one_connection_fail_together`.
const REMEMBERED: Duration = Duration::from_millis(100);

/// Why a connection was not made.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A connection to a peer that this node made.
type Connected = TokioIo<Either<TcpStream, TlsStream<TcpStream>>>;

/// How this node calls its peers.
#[derive(Clone)]
pub struct Caller {
    /// Where connections come from; none: as the system has it.
    pub source: Option<IpAddr>,
    /// Each connection has the certificates of the moment in which it is made.
    pub tls: Option<Tls>,
    /// How long a peer has to answer a probe.
    pub peer_timeout: Duration,
}

impl Caller {
    /// Enough within a region.
    pub const PEER_TIMEOUT: Duration = Duration::from_millis(500);

    /// From anywhere, and with the default time.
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
                    return Err("no connection was made a moment ago".into());
                }
                let began = Instant::now();
                // Here and not by tonic, which would not say that nothing was sent.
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
        // Advice only: a sandbox may not know it.
        #[cfg(target_os = "linux")]
        let _ = socket2::SockRef::from(&stream).set_tcp_notsent_lowat(UNSENT_BYTES);
        Ok(stream)
    }

    /// Whether who listens at `to` answers the beginning of HTTP/2 with an alert of TLS (RFC 8446, 5.1). A call in the clear does not tell: it
    /// hears of a broken connection, as from a node that stops.
    pub(super) async fn is_tls_wanted(&self, to: Uri) -> Result<bool, Failure> {
        const ALERT: u8 = 21;
        let mut stream = self.tcp(to).await?;
        // As long as a record's header: what stays unread resets the connection, and the alert may be lost.
        stream.write_all(b"PRI *").await?;
        Ok(stream.read_u8().await? == ALERT)
    }
}
