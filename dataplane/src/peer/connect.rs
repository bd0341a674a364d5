//! Connections that go out, once they speak TLS.

use super::{Tls, server_name};
use futures::FutureExt;
use futures::future::BoxFuture;
use http::Uri;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::TokioIo;
use std::net::IpAddr;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpStream;
use tokio_rustls::TlsConnector;
use tokio_rustls::client::TlsStream;
use tower::{Service, service_fn};

/// Why a connection was not made.
type Failure = Box<dyn std::error::Error + Send + Sync>;

/// A connection to a peer that this node made.
type Encrypted = TokioIo<TlsStream<TcpStream>>;

/// Makes connections from `source`, each with the certificates of the moment in which it is made.
pub(in crate::peer) fn dial(
    tls: Tls,
    source: Option<IpAddr>,
) -> impl Service<
    Uri,
    Response = Encrypted,
    Error = Failure,
    Future = BoxFuture<'static, Result<Encrypted, Failure>>,
> + Send
+ 'static {
    let connector = connector(source);
    service_fn(move |to: Uri| {
        let (mut connector, tls) = (connector.clone(), tls.clone());
        async move {
            let stream = connector.call(to).await?.into_inner();
            let current = TlsConnector::from(tls.client());
            Ok(TokioIo::new(current.connect(server_name(), stream).await?))
        }
        .boxed()
    })
}

/// Whether who listens at `to` answers the beginning of HTTP/2 with an alert of TLS (RFC 8446, 5.1). A call in the clear does not tell: it
/// hears of a broken connection, as from a node that stops.
pub(in crate::peer) async fn is_wanted(to: Uri, source: Option<IpAddr>) -> Result<bool, Failure> {
    const ALERT: u8 = 21;
    let mut stream = connector(source).call(to).await?.into_inner();
    // As long as a record's header: what stays unread resets the connection, and the alert may be lost.
    stream.write_all(b"PRI *").await?;
    Ok(stream.read_u8().await? == ALERT)
}

fn connector(source: Option<IpAddr>) -> HttpConnector {
    let mut connector = HttpConnector::new();
    connector.set_nodelay(true);
    connector.set_local_address(source);
    connector
}
