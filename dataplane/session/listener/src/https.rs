//! HTTPS: the reloadable server [`Certificate`], and the [`Encrypted`] listener.
//!
//! The TLS handshake runs in the connection's first read, on its event loop. Until a request arrives, the
//! connection counts as one that never sent anything. So it is closed after the idle timeout, and it is
//! evicted first when the connection limit is reached.
//!
//! INVARIANT: unusable files never replace a working certificate. This covers a partly written file, a key
//! that belongs to another certificate, and a certificate that has expired or is not yet valid. Tested by
//! `unusable_files_change_nothing`.

use super::connections::Accept;
use arc_swap::ArcSwap;
use orion_core::certificates::{self, FileError};
use rustls::ServerConfig;
use std::io;
use std::path::{Path, PathBuf};
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;
use tokio_util::sync::CancellationToken;

/// The only protocol offered through ALPN.
const HTTP1: &[u8] = b"http/1.1";

/// Why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file is unreadable or invalid.
    #[error(transparent)]
    File(#[from] FileError),
    /// rustls rejected the certificate or the key.
    #[error("the certificate or the key is not usable")]
    Unusable(#[from] rustls::Error),
}

/// The server's certificate, which is reloaded when its files change.
#[derive(Clone)]
pub struct Certificate(Arc<Shared>);

struct Shared {
    certificate: PathBuf,
    key: PathBuf,
    current: ArcSwap<Current>,
}

struct Current {
    pems: [Vec<u8>; 2],
    config: Arc<ServerConfig>,
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Certificate(secret)")
    }
}

impl Certificate {
    /// Reads the PEM files of the certificate chain and of the key.
    pub fn read(certificate: &Path, key: &Path) -> Result<Certificate, CertificateError> {
        let pems = [certificates::read(certificate)?, certificates::read(key)?];
        let current = Current::new(certificate, key, pems)?;
        Ok(Certificate(Arc::new(Shared {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            current: ArcSwap::from_pointee(current),
        })))
    }

    /// Reloads the files periodically until `stop`. A new certificate applies to new connections only.
    pub async fn follow(self, stop: CancellationToken) {
        certificates::follow("clients", move || self.reload(), stop).await;
    }

    /// Returns an acceptor with the current certificate, for a protocol other than HTTP.
    pub(super) fn acceptor(&self, alpn: Option<&[u8]>) -> TlsAcceptor {
        let mut config = ServerConfig::clone(&self.0.current.load().config);
        config.alpn_protocols = alpn.into_iter().map(<[u8]>::to_vec).collect();
        TlsAcceptor::from(Arc::new(config))
    }

    /// Reloads the files. Returns whether they changed.
    fn reload(&self) -> Result<bool, CertificateError> {
        let Shared {
            certificate,
            key,
            current,
        } = &*self.0;
        let pems = [certificates::read(certificate)?, certificates::read(key)?];
        // Check an unchanged certificate too, because nothing else reports that it has expired.
        certificates::check_time(certificate, &pems[0])?;
        if pems == current.load().pems {
            return Ok(false);
        }
        current.store(Arc::new(Current::new(certificate, key, pems)?));
        Ok(true)
    }
}

impl Current {
    fn new(certificate: &Path, key: &Path, pems: [Vec<u8>; 2]) -> Result<Current, CertificateError> {
        let chain = certificates::chain(certificate, &pems[0])?;
        let key = certificates::key(key, &pems[1])?;
        let mut config = ServerConfig::builder_with_provider(certificates::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_single_cert(chain, key)?;
        config.alpn_protocols = vec![HTTP1.to_vec()];
        Ok(Current {
            pems,
            config: Arc::new(config),
        })
    }
}

/// A listener whose connections are encrypted.
pub struct Encrypted {
    /// The underlying TCP listener.
    pub listener: TcpListener,
    /// The certificate that is presented to clients.
    pub certificate: Certificate,
}

impl Accept for Encrypted {
    type New = (std::net::TcpStream, Arc<ServerConfig>);
    type Io = Stream;

    async fn accept(&mut self) -> io::Result<Self::New> {
        let stream = Accept::accept(&mut self.listener).await?;
        Ok((stream, Arc::clone(&self.certificate.0.current.load().config)))
    }

    fn settle((stream, config): Self::New) -> io::Result<Stream> {
        let accepted = TlsAcceptor::from(config).accept(TcpStream::from_std(stream)?);
        Ok(Stream::Greets(Box::new(accepted)))
    }

    fn client((stream, _): &Self::New) -> Option<std::net::IpAddr> {
        TcpListener::client(stream)
    }
}

/// A listener with or without TLS. It has one type of connection, so that a server is compiled once for both.
pub struct Listener {
    /// The underlying TCP listener.
    pub listener: TcpListener,
    /// With a certificate, connections are encrypted.
    pub certificate: Option<Certificate>,
}

impl Accept for Listener {
    type New = (std::net::TcpStream, Option<Arc<ServerConfig>>);
    type Io = Either<TcpStream, Stream>;

    async fn accept(&mut self) -> io::Result<Self::New> {
        let stream = Accept::accept(&mut self.listener).await?;
        let config = |it: &Certificate| Arc::clone(&it.0.current.load().config);
        Ok((stream, self.certificate.as_ref().map(config)))
    }

    fn settle((stream, config): Self::New) -> io::Result<Self::Io> {
        match config {
            None => TcpListener::settle(stream).map(Either::Left),
            Some(config) => Encrypted::settle((stream, config)).map(Either::Right),
        }
    }

    fn client((stream, _): &Self::New) -> Option<std::net::IpAddr> {
        TcpListener::client(stream)
    }
}

/// An encrypted connection.
pub enum Stream {
    /// The handshake is in progress.
    Greets(Box<tokio_rustls::Accept<TcpStream>>),
    /// The handshake has completed.
    Open(Box<TlsStream<TcpStream>>),
    /// The handshake has failed.
    Over,
}

impl Stream {
    /// Drives the handshake, and returns the TLS stream once it has completed.
    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut TlsStream<TcpStream>>>> {
        if let Stream::Greets(accepted) = self {
            // A completed future must not be polled again, so leave this state even on failure.
            let accepted = ready!(Pin::new(accepted).poll(context));
            *self = Stream::Over;
            *self = Stream::Open(Box::new(accepted?));
        }
        match self {
            Stream::Open(open) => Poll::Ready(Ok(Pin::new(open))),
            Stream::Greets(_) | Stream::Over => Poll::Ready(Err(io::ErrorKind::NotConnected.into())),
        }
    }
}

impl AsyncRead for Stream {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        ready!(self.poll_open(context))?.poll_read(context, buffer)
    }
}

impl AsyncWrite for Stream {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(context))?.poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        pieces: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        ready!(self.poll_open(context))?.poll_write_vectored(context, pieces)
    }

    /// rustls gathers what is written.
    fn is_write_vectored(&self) -> bool {
        true
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            // hyper flushes before it reads, when nothing has been written yet.
            Stream::Greets(_) | Stream::Over => Poll::Ready(Ok(())),
            Stream::Open(open) => Pin::new(open).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Stream::Greets(_) | Stream::Over => Poll::Ready(Ok(())),
            // The whole reply is flushed. Do not wait to send `close_notify` to a client that is not reading.
            Stream::Open(open) => match Pin::new(open).poll_shutdown(context) {
                Poll::Pending => Poll::Ready(Ok(())),
                done => done,
            },
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_testkit::authority::{Authority, write};

    #[test]
    fn unusable_files_change_nothing() {
        let dir = tempfile::tempdir().expect("a folder");
        let ours = Authority::new();
        let certify = || ours.certify("db.example.com", 3000);
        let file = |what: &str| dir.path().join(format!("web-{what}.pem"));
        write(dir.path(), "web", None, Some(&certify()));
        let served = Certificate::read(&file("certificate"), &file("key")).expect("usable");
        assert!(!served.reload().expect("the same"));
        let before = Arc::clone(&served.0.current.load().config);
        write(
            dir.path(),
            "web",
            None,
            Some(&ours.certify("db.example.com", 2001)),
        );
        served.reload().expect_err("it is over");
        let over = Certificate::read(&file("certificate"), &file("key")).expect("it may be renewed");
        over.reload()
            .expect_err("it is said of the one that is served too");
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut early = rcgen::CertificateParams::default();
        early.not_before = rcgen::date_time_ymd(3000, 1, 1);
        let early = (early.self_signed(&key).expect("signed"), key);
        write(dir.path(), "web", None, Some(&early));
        served.reload().expect_err("it is not good yet");
        let another_key = (certify().0, certify().1);
        write(dir.path(), "web", None, Some(&another_key));
        served.reload().expect_err("a key of another certificate");
        std::fs::write(file("certificate"), &certify().0.pem()[..100]).expect("written");
        served.reload().expect_err("half a file");
        std::fs::remove_file(file("key")).expect("removed");
        served.reload().expect_err("no key");
        assert!(Arc::ptr_eq(&before, &served.0.current.load().config));
        write(dir.path(), "web", None, Some(&certify()));
        assert!(served.reload().expect("good"), "another one");
    }
}
