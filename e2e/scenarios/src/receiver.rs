//! An HTTPS receiver of webhooks with a private CA, at an address that pods can reach.

use anyhow::Result;
use orion_testkit::authority::Authority;
use std::net::{IpAddr, UdpSocket};
use std::sync::Arc;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::TcpListener;
use tokio_rustls::TlsAcceptor;
use tokio_rustls::rustls::ServerConfig;
use tokio_rustls::rustls::crypto::aws_lc_rs;

/// A bound port, which accepts connections only in [`Receiver::next_request`].
pub struct Receiver {
    /// Where it listens.
    pub url: String,
    /// Its CA certificate as PEM.
    pub authority: String,
    listener: TcpListener,
    acceptor: TlsAcceptor,
}

impl Receiver {
    /// Listens on the address from which this process reaches `pod`.
    pub async fn bind(pod: IpAddr) -> Result<Receiver> {
        let probe = UdpSocket::bind("0.0.0.0:0")?;
        probe.connect((pod, 9))?;
        let listener = TcpListener::bind((probe.local_addr()?.ip(), 0)).await?;
        let (address, authority) = (listener.local_addr()?, Authority::new());
        let (certificate, key) = authority.identity(&address.ip().to_string());
        let config = ServerConfig::builder_with_provider(Arc::new(aws_lc_rs::default_provider()))
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(vec![certificate], key)?;
        Ok(Receiver {
            url: format!("https://{address}/hooks"),
            authority: authority.pem(),
            listener,
            acceptor: TlsAcceptor::from(Arc::new(config)),
        })
    }

    /// Acknowledges one request with a JSON body, and returns its text. Fails if its sender distrusts the CA.
    pub async fn next_request(&self) -> Result<String> {
        let mut stream = self.acceptor.accept(self.listener.accept().await?.0).await?;
        let mut request = Vec::new();
        while !request.ends_with(b"}") && stream.read_buf(&mut request).await? > 0 {}
        stream
            .write_all(b"HTTP/1.1 204 No Content\r\nconnection: close\r\n\r\n")
            .await?;
        stream.shutdown().await?;
        Ok(String::from_utf8(request)?)
    }
}
