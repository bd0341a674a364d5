//! Reads and writes the messages of one connection.

use crate::error::{Error, Report, malformed, state};
use bytes::BytesMut;
use orion_listener::{Ended, Socket};
use pgwire::messages::response::ErrorResponse;
use pgwire::messages::{DecodeContext, Message, PgWireFrontendMessage};

/// Output is sent once it reaches this size, even if the client has not asked for it.
const OUTPUT_BYTES: usize = 32 << 10;

/// The type byte and the length of a message after the startup.
const HEADER_BYTES: usize = 5;

pub(crate) struct Wire {
    pub socket: Socket,
    pub context: DecodeContext,
    output: BytesMut,
    peeked: Option<PgWireFrontendMessage>,
}

impl Wire {
    pub fn new(socket: Socket) -> Wire {
        Wire {
            socket,
            context: DecodeContext::default(),
            output: BytesMut::new(),
            peeked: None,
        }
    }

    /// Takes the next message. This is cancel-safe.
    pub async fn receive(&mut self) -> Result<PgWireFrontendMessage, Error> {
        if let Some(message) = self.peeked.take() {
            return Ok(message);
        }
        loop {
            if !self.context.awaiting_frontend_startup {
                let bytes_max = self.socket.bytes_max();
                check(self.socket.input(), bytes_max)?;
            }
            if let Some(message) =
                PgWireFrontendMessage::decode(self.socket.input(), &self.context).map_err(malformed)?
            {
                return Ok(message);
            }
            self.socket.fill().await?;
        }
    }

    /// Waits for the next message, and leaves it for [`Wire::receive`].
    pub async fn peek(&mut self) -> Result<&PgWireFrontendMessage, Error> {
        let message = self.receive().await?;
        Ok(self.peeked.insert(message))
    }

    /// Appends a message to the output.
    pub fn put(&mut self, message: &impl Message) -> Result<(), Error> {
        let length = self.output.len();
        message.encode(&mut self.output).map_err(|error| {
            self.output.truncate(length);
            Error::new(state::PROGRAM_LIMIT_EXCEEDED, error.to_string())
        })
    }

    pub async fn flush(&mut self) -> Result<(), Error> {
        self.socket.send_reading_ahead(&self.output).await?;
        match self.output.capacity() > OUTPUT_BYTES {
            true => self.output = BytesMut::new(),
            false => self.output.clear(),
        }
        Ok(())
    }

    pub async fn flush_if_full(&mut self) -> Result<(), Error> {
        if self.output.len() >= OUTPUT_BYTES {
            self.flush().await?;
        }
        Ok(())
    }

    /// Closes the connection, and reports `error` unless the client has gone.
    pub async fn close(mut self, error: Option<Error>) {
        if let Some(error) = error.filter(|error| error.state != state::CONNECTION_FAILURE) {
            orion_core::traffic::POSTGRES.error();
            if let Some(&[_, a, b, c, d]) = self.socket.input().first_chunk()
                && let length = 1 + u32::from_be_bytes([a, b, c, d]) as usize
                && (self.socket.bytes_max()..1 << 30).contains(&length)
            {
                self.socket.skip(length, 0).await;
            }
            // The message is short enough to be encoded.
            let _ = self.put(&ErrorResponse::new(error.fields("FATAL")));
        }
        self.socket.close(&self.output).await;
    }
}

/// Checks what pgwire does not: the node's size limit, and that SQL is terminated and is valid UTF-8. pgwire
/// would replace invalid bytes, and the client's text would be stored damaged.
pub(crate) fn check(input: &[u8], bytes_max: usize) -> Result<(), Error> {
    let Some(&[kind, ref length @ ..]) = input.first_chunk::<HEADER_BYTES>() else {
        return Ok(());
    };
    let length = u32::from_be_bytes(*length) as usize;
    if length >= bytes_max {
        return Err(Ended::TooLarge(bytes_max).into());
    }
    let strings = match kind {
        b'Q' => 1,
        b'P' => 2,
        _ => 0,
    };
    let Some(mut body) = input.get(HEADER_BYTES..=length) else {
        return Ok(());
    };
    for _ in 0..strings {
        let text = std::ffi::CStr::from_bytes_until_nul(body);
        let text = text.map_err(|_| Error::protocol("invalid message: a string is not terminated"))?;
        if let Err(error) = text.to_str() {
            let message = format!("the SQL is not valid UTF-8: {error}");
            return Err(Error::new(state::CHARACTER_NOT_IN_REPERTOIRE, message).fatal());
        }
        body = &body[text.count_bytes() + 1..];
    }
    match kind == b'Q' && !body.is_empty() {
        true => Err(Error::protocol("invalid message: the SQL contains a zero byte")),
        false => Ok(()),
    }
}
