//! The server side of the TLS handshake on the peer port.

use super::{Tls, server_name};
use crate::peer::accept::after_handshake;
use futures::Stream;
use rustls::client::verify_server_name;
use rustls::pki_types::CertificateDer;
use rustls::server::ParsedCertificate;
use std::io;
use std::pin::Pin;
use std::task::{Context, Poll};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::TcpStream;
use tokio::runtime::Handle;
use tokio_rustls::server::TlsStream;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::server::{Connected, TcpIncoming};

/// Yields the connections that present a node certificate signed by the CA, and drops the others.
pub(in crate::peer) fn accepted(
    tls: Tls,
    incoming: TcpIncoming,
    threads: Handle,
) -> impl Stream<Item = io::Result<Encrypted>> {
    after_handshake(incoming, move |stream| {
        let handshake = AbortOnDropHandle::new(threads.spawn(tls.acceptor().accept(stream)));
        async move {
            match handshake.await.ok()? {
                Ok(stream) if is_of_node(&stream) => Some(Encrypted(stream)),
                Ok(_) => {
                    tracing::debug!(
                        "rejected a certificate from the trusted CA that is not a node certificate"
                    );
                    None
                }
                Err(error) => {
                    tracing::debug!(%error, "TLS handshake failed on an incoming peer connection");
                    None
                }
            }
        }
    })
}

/// INVARIANT: only a certificate for the shared node name identifies a node, because the CA may also sign
/// other certificates. Tested by `a_certificate_for_another_name_is_not_a_node_certificate`.
fn is_of_node(stream: &TlsStream<TcpStream>) -> bool {
    let shown = stream.get_ref().1.peer_certificates();
    shown.and_then(<[_]>::first).is_some_and(is_for_nodes)
}

fn is_for_nodes(certificate: &CertificateDer<'_>) -> bool {
    let parsed = ParsedCertificate::try_from(certificate);
    parsed.is_ok_and(|parsed| verify_server_name(&parsed, &server_name()).is_ok())
}

/// A connection of a peer.
pub(in crate::peer) struct Encrypted(TlsStream<TcpStream>);

/// Each call names its sender, so no connection information is needed.
impl Connected for Encrypted {
    type ConnectInfo = ();

    fn connect_info(&self) {}
}

impl AsyncRead for Encrypted {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_read(cx, buffer)
    }
}

impl AsyncWrite for Encrypted {
    fn poll_write(mut self: Pin<&mut Self>, cx: &mut Context<'_>, bytes: &[u8]) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write(cx, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.0).poll_write_vectored(cx, pieces)
    }

    fn is_write_vectored(&self) -> bool {
        self.0.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_testkit::authority::Authority;

    #[test]
    fn a_certificate_for_another_name_is_not_a_node_certificate() {
        let authority = Authority::new();
        for (name, is_one) in [("orion-peer", true), ("app.example.com", false)] {
            let (certificate, _) = authority.certify(name, 3000);
            assert_eq!(is_for_nodes(certificate.der()), is_one, "{name}");
        }
    }
}
