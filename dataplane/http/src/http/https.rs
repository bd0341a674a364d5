//! HTTPS: the certificate that clients see, and connections that begin with a handshake.
//!
//! The handshake belongs to the connection's first read, on its event loop. Until a request has come the connection is one that never sent
//! anything: it ends after the idle time, and first of all when another one needs its place.
//!
//! INVARIANT: what does not serve does not take the place of what does: a file that is written in part, a key of another
//! certificate, or one that is over or not good yet. Tested by `files_that_do_not_serve_change_nothing`.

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
use tokio_util::sync::CancellationToken;

/// What is spoken over it.
const HTTP1: &[u8] = b"http/1.1";

/// Why a certificate does not serve.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file.
    #[error(transparent)]
    File(#[from] FileError),
    /// The certificate and the key do not serve.
    #[error("the certificate or the key is not usable")]
    Unusable(#[from] rustls::Error),
}

/// The server's certificate, as its files have it now.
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
    /// Reads the files, which are PEM: the certificate with those between it and its authority, and the key.
    pub fn read(certificate: &Path, key: &Path) -> Result<Certificate, CertificateError> {
        let pems = [certificates::read(certificate)?, certificates::read(key)?];
        let current = Current::new(certificate, key, pems)?;
        Ok(Certificate(Arc::new(Shared {
            certificate: certificate.to_owned(),
            key: key.to_owned(),
            current: ArcSwap::from_pointee(current),
        })))
    }

    /// Reads the files again and again, until `stop`. What they say counts for the connections that come from then on.
    pub async fn follow(self, stop: CancellationToken) {
        certificates::follow("clients", move || self.reload(), stop).await;
    }

    /// Takes what the files say now; true if it is something else than before.
    fn reload(&self) -> Result<bool, CertificateError> {
        let Shared {
            certificate,
            key,
            current,
        } = &*self.0;
        let pems = [certificates::read(certificate)?, certificates::read(key)?];
        // Also of the one that is served: nothing else says that it has ended.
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
    /// Where they come from.
    pub listener: TcpListener,
    /// What their clients see.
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
}

/// An encrypted connection.
pub enum Stream {
    /// Its handshake is not done.
    Greets(Box<tokio_rustls::Accept<TcpStream>>),
    /// It is.
    Open(Box<TlsStream<TcpStream>>),
    /// It failed.
    Over,
}

impl Stream {
    /// Goes on with the handshake, and answers what comes after it.
    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut TlsStream<TcpStream>>>> {
        if let Stream::Greets(accepted) = self {
            // One that has ended must not be polled again.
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
            // hyper flushes before it reads, and there is nothing yet.
            Stream::Greets(_) | Stream::Over => Poll::Ready(Ok(())),
            Stream::Open(open) => Pin::new(open).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Stream::Greets(_) | Stream::Over => Poll::Ready(Ok(())),
            // All of the reply is flushed. Who does not read now gets no farewell either: nobody waits for that.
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
    fn files_that_do_not_serve_change_nothing() {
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
