//! Reads and writes the packets of one connection.

use crate::error;
use bytes::{Buf, BufMut, Bytes, BytesMut};
use orion_listener::{Ended, Socket};
use orion_sql_executor::{Error, state};

/// The length and the sequence number.
const HEADER_BYTES: usize = 4;

/// A message goes on in the next packet if a packet has this length.
const PACKET_BYTES_MAX: usize = 0xff_ffff;

/// Output is sent once it reaches this size.
const OUTPUT_BYTES: usize = 32 << 10;

pub(crate) struct Wire {
    pub socket: Socket,
    /// Whether the client wants no packet after a list of columns, and an OK packet after the rows.
    pub deprecates_eof: bool,
    output: Vec<u8>,
    sequence: u8,
}

/// Takes the next message if all of it has arrived, and returns it with the sequence number of its last
/// packet.
pub(crate) fn take(input: &mut BytesMut, bytes_max: usize) -> Result<Option<(Bytes, u8)>, Error> {
    let mut end = 0;
    let sequence = loop {
        let Some(&[low, middle, high, sequence]) = input.get(end..).and_then(<[u8]>::first_chunk) else {
            return Ok(None);
        };
        let length = u32::from_le_bytes([low, middle, high, 0]) as usize;
        end += HEADER_BYTES + length;
        if end >= bytes_max {
            return Err(Ended::TooLarge(bytes_max).into());
        }
        if length < PACKET_BYTES_MAX {
            break sequence;
        }
    };
    Ok((end <= input.len()).then(|| {
        let packets = input.split_to(end).freeze();
        let payloads = packets
            .chunks(HEADER_BYTES + PACKET_BYTES_MAX)
            .map(|it| &it[HEADER_BYTES..]);
        match end < HEADER_BYTES + PACKET_BYTES_MAX {
            true => (packets.slice(HEADER_BYTES..), sequence),
            false => (Vec::from_iter(payloads).concat().into(), sequence),
        }
    }))
}

impl Wire {
    pub fn new(socket: Socket) -> Wire {
        Wire {
            socket,
            deprecates_eof: false,
            output: Vec::new(),
            sequence: 0,
        }
    }

    /// Sends the output, and takes the next message.
    pub async fn receive(&mut self) -> Result<Fields, Error> {
        self.flush().await?;
        loop {
            let bytes_max = self.socket.bytes_max();
            // An error is the answer to the packet that has begun to arrive.
            self.sequence = self
                .socket
                .input()
                .get(HEADER_BYTES - 1)
                .map_or(0, |it| it.wrapping_add(1));
            if let Some((message, sequence)) = take(self.socket.input(), bytes_max)? {
                self.sequence = sequence.wrapping_add(1);
                return Ok(Fields(message));
            }
            self.socket.fill().await?;
        }
    }

    /// Appends a message to the output.
    pub fn put(&mut self, message: &[u8]) {
        let last = message.len().is_multiple_of(PACKET_BYTES_MAX).then_some(&[][..]);
        for payload in message.chunks(PACKET_BYTES_MAX).chain(last) {
            self.output.put_uint_le(payload.len() as u64, 3);
            self.output.put_u8(self.sequence);
            self.output.put_slice(payload);
            self.sequence = self.sequence.wrapping_add(1);
        }
    }

    pub async fn flush(&mut self) -> Result<(), Error> {
        if !self.output.is_empty() {
            self.socket.send_reading_ahead(&self.output).await?;
        }
        self.output.clear();
        self.output.shrink_to(OUTPUT_BYTES);
        Ok(())
    }

    pub async fn flush_if_full(&mut self) -> Result<(), Error> {
        match self.output.len() >= OUTPUT_BYTES {
            true => self.flush().await,
            false => Ok(()),
        }
    }

    /// Closes the connection, and reports `error` unless the client has gone.
    pub async fn close(mut self, error: Option<Error>) {
        if let Some(error) = error.filter(|error| error.state != state::CONNECTION_FAILURE) {
            self.skip_packets().await;
            self.put(&error::packet(&error));
        }
        self.socket.close(&self.output).await;
    }

    /// Discards a message of several packets, up to 1 GiB, so that the error is the answer to its last packet.
    async fn skip_packets(&mut self) -> Option<()> {
        let mut length = self
            .socket
            .input()
            .starts_with(&[0xff; 3])
            .then_some(PACKET_BYTES_MAX)?;
        for _ in 0..64 {
            if length < PACKET_BYTES_MAX {
                return self.socket.skip(HEADER_BYTES + length, 0).await.map(drop);
            }
            let next = self.socket.skip(HEADER_BYTES + length, HEADER_BYTES).await?;
            let [low, middle, high, sequence] = *next.first_chunk()?;
            (length, self.sequence) = (
                u32::from_le_bytes([low, middle, high, 0]) as usize,
                sequence.wrapping_add(1),
            );
        }
        None
    }
}

/// The rest of a message that is being read.
#[derive(Clone)]
pub(crate) struct Fields(pub Bytes);

impl Fields {
    pub fn bytes(&mut self, count: u64) -> Result<Bytes, Error> {
        match usize::try_from(count) {
            Ok(count) if count <= self.0.len() => Ok(self.0.split_to(count)),
            _ => Err(Error::protocol(
                "Malformed communication packet: it ends too early",
            )),
        }
    }

    /// An integer of so many bytes.
    pub fn integer(&mut self, bytes: u64) -> Result<u64, Error> {
        Ok(self.bytes(bytes)?.get_uint_le(bytes as usize))
    }

    /// Bytes after their length.
    pub fn counted(&mut self) -> Result<Bytes, Error> {
        let count = match self.integer(1)? {
            0xfc => self.integer(2)?,
            0xfd => self.integer(3)?,
            0xfe => self.integer(8)?,
            count => count,
        };
        self.bytes(count)
    }

    /// A text that ends with a zero byte, or with the message.
    pub fn text(&mut self) -> Result<String, Error> {
        let text = self.0.split_to(self.0.iter().take_while(|it| **it != 0).count());
        self.0.advance(self.0.len().min(1));
        String::from_utf8(text.into())
            .map_err(|_| Error::protocol("Malformed communication packet: a text is not UTF-8"))
    }
}

/// Writes an integer in as few bytes as the protocol allows.
pub(crate) fn put_count(out: &mut Vec<u8>, count: u64) {
    let (mark, bytes) = match count {
        ..0xfb => return out.put_u8(count as u8),
        0xfb..=0xffff => (0xfc, 2),
        0x1_0000..=0xff_ffff => (0xfd, 3),
        _ => (0xfe, 8),
    };
    out.put_u8(mark);
    out.put_uint_le(count, bytes);
}

pub(crate) fn put_counted(out: &mut Vec<u8>, bytes: &[u8]) {
    put_count(out, bytes.len() as u64);
    out.put_slice(bytes);
}
