//! HTTPS: the [`Encrypted`] listener.
//!
//! The TLS handshake runs in the connection's first read, on its event loop. Until a request arrives, the
//! connection counts as one that never sent anything. So it is closed after the idle timeout, and it is
//! evicted first when the connection limit is reached.

use super::connections::{Accept, Transport};
use crate::Certificate;
use rustls::ServerConfig;
use std::io;
use std::pin::Pin;
use std::sync::Arc;
use std::task::{Context, Poll, ready};
use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::net::{TcpListener, TcpStream};
use tokio_rustls::TlsAcceptor;
use tokio_rustls::server::TlsStream;
use tokio_util::either::Either;

/// The first byte of a TLS connection. No plain protocol begins with it.
pub(crate) const HANDSHAKE: u8 = 0x16;

/// A listener whose connections are encrypted.
pub struct Encrypted {
    /// The underlying TCP listener.
    pub listener: TcpListener,
    /// The certificate that is presented to clients.
    pub certificate: Certificate,
}

impl Accept for Encrypted {
    type New = (std::net::TcpStream, Certificate);
    type Io = Stream;

    async fn accept(&mut self) -> io::Result<Self::New> {
        Ok((
            Accept::accept(&mut self.listener).await?,
            self.certificate.clone(),
        ))
    }

    fn settle((stream, certificate): Self::New) -> io::Result<Stream> {
        let stream = TcpStream::from_std(stream)?;
        Ok(match certificate.is_optional() {
            true => Stream::Undecided(stream, certificate.config()),
            false => Stream::greet(stream, certificate.config()),
        })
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
    type New = (std::net::TcpStream, Option<Certificate>);
    type Io = Either<TcpStream, Stream>;

    async fn accept(&mut self) -> io::Result<Self::New> {
        let stream = Accept::accept(&mut self.listener).await?;
        Ok((stream, self.certificate.clone()))
    }

    fn settle((stream, certificate): Self::New) -> io::Result<Self::Io> {
        match certificate {
            None => TcpListener::settle(stream).map(Either::Left),
            Some(certificate) => Encrypted::settle((stream, certificate)).map(Either::Right),
        }
    }

    fn client((stream, _): &Self::New) -> Option<std::net::IpAddr> {
        TcpListener::client(stream)
    }
}

/// A connection of a listener that has a certificate.
pub enum Stream {
    /// TLS is optional, and the client has sent nothing yet.
    Undecided(TcpStream, Arc<ServerConfig>),
    /// The client does not use TLS.
    Plain(TcpStream),
    /// The handshake is in progress.
    Greets(Box<tokio_rustls::Accept<TcpStream>>),
    /// The handshake has completed.
    Open(Box<TlsStream<TcpStream>>),
    /// The handshake has failed.
    Over,
}

impl Stream {
    fn greet(stream: TcpStream, config: Arc<ServerConfig>) -> Stream {
        Stream::Greets(Box::new(TlsAcceptor::from(config).accept(stream)))
    }

    /// Drives the handshake, and returns the stream once it has completed.
    fn poll_open(&mut self, context: &mut Context<'_>) -> Poll<io::Result<Pin<&mut dyn Transport>>> {
        if let Stream::Undecided(stream, _) = self {
            let mut first = [0];
            ready!(stream.poll_peek(context, &mut ReadBuf::new(&mut first)))?;
            if let Stream::Undecided(stream, config) = std::mem::replace(self, Stream::Over) {
                *self = if first == [HANDSHAKE] {
                    Stream::greet(stream, config)
                } else {
                    Stream::Plain(stream)
                };
            }
        }
        if let Stream::Greets(accepted) = self {
            // A completed future must not be polled again, so leave this state even on failure.
            let accepted = ready!(Pin::new(accepted).poll(context));
            *self = Stream::Over;
            *self = Stream::Open(Box::new(accepted?));
        }
        match self {
            Stream::Open(open) => Poll::Ready(Ok(Pin::new(&mut **open))),
            Stream::Plain(plain) => Poll::Ready(Ok(Pin::new(plain))),
            Stream::Undecided(..) | Stream::Greets(_) | Stream::Over => {
                Poll::Ready(Err(io::ErrorKind::NotConnected.into()))
            }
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
            Stream::Undecided(..) | Stream::Greets(_) | Stream::Plain(_) | Stream::Over => {
                Poll::Ready(Ok(()))
            }
            Stream::Open(open) => Pin::new(open).poll_flush(context),
        }
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        match &mut *self {
            Stream::Undecided(..) | Stream::Greets(_) | Stream::Over => Poll::Ready(Ok(())),
            Stream::Plain(plain) => Pin::new(plain).poll_shutdown(context),
            // The whole reply is flushed. Do not wait to send `close_notify` to a client that is not reading.
            Stream::Open(open) => match Pin::new(open).poll_shutdown(context) {
                Poll::Pending => Poll::Ready(Ok(())),
                done => done,
            },
        }
    }
}
