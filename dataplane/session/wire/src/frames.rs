//! WebSocket framing on the server's side (RFC 6455, section 5), without I/O.
//!
//! tungstenite parses and formats the headers. Its message layer, which axum's WebSocket wraps, is not used:
//! it buffers a message outside the node's memory pools, and keeps buffers as large as the largest message
//! for as long as the socket is open. The [`Decoder`] instead passes a message on in pieces.

use std::io::Cursor;
use tungstenite::protocol::frame::FrameHeader;
use tungstenite::protocol::frame::coding::{Control, Data, OpCode};

/// The largest payload of a control frame.
const CONTROL_BYTES_MAX: usize = 125;

/// The type of a message.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum MessageKind {
    /// UTF-8 text.
    Text,
    /// Bytes.
    Binary,
}

/// What the next bytes of a socket mean.
#[derive(Debug, PartialEq, Eq)]
pub enum Piece<'a> {
    /// A frame of a message begins, and has this many bytes.
    Announced(u64),
    /// The next bytes of the current message.
    Payload(&'a [u8]),
    /// The current message is complete.
    End(MessageKind),
    /// The client asks for a pong with this payload.
    Ping(&'a [u8]),
    /// The client answers a ping.
    Pong,
    /// The client closes the socket.
    Close,
}

/// How the client broke the framing rules.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("{0}")]
pub struct FrameError(&'static str);

/// Decodes the frames that a client sends.
#[derive(Debug, Default)]
pub struct Decoder {
    /// The type of the message that has begun.
    message: Option<MessageKind>,
    frame: Option<DataFrame>,
}

/// The rest of a data frame whose header was decoded.
#[derive(Debug)]
struct DataFrame {
    left: u64,
    /// The mask, rotated so that its first byte applies to the next byte of the payload.
    mask: [u8; 4],
    is_final: bool,
}

impl Decoder {
    /// Whether a message has begun and is not complete.
    pub fn is_within_message(&self) -> bool {
        self.message.is_some()
    }

    /// Decodes the start of `input`, and unmasks it in place. Returns the number of bytes that were used, or
    /// `None` if more input is needed.
    pub fn decode<'a>(&mut self, input: &'a mut [u8]) -> Result<Option<(usize, Piece<'a>)>, FrameError> {
        match &mut self.frame {
            Some(frame) if frame.left > 0 => {
                let length = frame.left.min(input.len() as u64) as usize;
                unmask(&mut input[..length], frame.mask);
                frame.mask.rotate_left(length % 4);
                frame.left -= length as u64;
                return Ok((length > 0).then_some((length, Piece::Payload(&input[..length]))));
            }
            Some(frame) if frame.is_final => {
                self.frame = None;
                return Ok(self.message.take().map(|kind| (0, Piece::End(kind))));
            }
            _ => self.frame = None,
        }
        let mut cursor = Cursor::new(&*input);
        let parsed =
            FrameHeader::parse(&mut cursor).map_err(|_| FrameError("a frame has an unknown opcode"))?;
        let Some((header, length)) = parsed else {
            return Ok(None);
        };
        let start = cursor.position() as usize;
        if header.rsv1 || header.rsv2 || header.rsv3 {
            return Err(FrameError("a frame uses an extension that was not negotiated"));
        }
        let mask = header.mask.ok_or(FrameError("a client's frame must be masked"))?;
        let data = match header.opcode {
            OpCode::Data(data) => data,
            OpCode::Control(_) if !header.is_final || length > CONTROL_BYTES_MAX as u64 => {
                return Err(FrameError("a control frame is fragmented or too long"));
            }
            OpCode::Control(control) => {
                let end = start + length as usize;
                return Ok(input
                    .get_mut(start..end)
                    .map(|payload| (end, control_frame(control, payload, mask))));
            }
        };
        self.message = Some(match (data, self.message) {
            (Data::Text, None) => MessageKind::Text,
            (Data::Binary, None) => MessageKind::Binary,
            (Data::Continue, Some(kind)) => kind,
            _ => return Err(FrameError("the frames of a message are out of order")),
        });
        self.frame = Some(DataFrame {
            left: length,
            mask,
            is_final: header.is_final,
        });
        Ok(Some((start, Piece::Announced(length))))
    }
}

fn control_frame(control: Control, payload: &mut [u8], mask: [u8; 4]) -> Piece<'_> {
    unmask(payload, mask);
    match control {
        Control::Ping => Piece::Ping(payload),
        Control::Pong => Piece::Pong,
        // `FrameHeader::parse` has refused the reserved opcodes.
        Control::Close | Control::Reserved(_) => Piece::Close,
    }
}

fn unmask(payload: &mut [u8], mask: [u8; 4]) {
    let (words, rest) = payload.as_chunks_mut::<4>();
    for word in words {
        *word = (u32::from_ne_bytes(*word) ^ u32::from_ne_bytes(mask)).to_ne_bytes();
    }
    rest.iter_mut().zip(mask).for_each(|(byte, mask)| *byte ^= mask);
}

/// Returns the header of an unfragmented frame from the server.
pub fn frame_header(opcode: OpCode, length: usize) -> Vec<u8> {
    let header = FrameHeader {
        opcode,
        ..FrameHeader::default()
    };
    let mut bytes = Vec::with_capacity(header.len(length as u64));
    header
        .format(length as u64, &mut bytes)
        .expect("a Vec grows as needed");
    bytes
}

/// Returns the payload of a close frame. A long reason is cut off.
pub fn close_payload(code: u16, reason: &str) -> Vec<u8> {
    let reason = &reason[..reason.floor_char_boundary(CONTROL_BYTES_MAX - 2)];
    [&code.to_be_bytes(), reason.as_bytes()].concat()
}

#[cfg(test)]
mod tests {
    use super::*;
    use proptest::collection::vec;
    use proptest::prelude::*;
    use tungstenite::protocol::frame::Frame;

    fn masked(mut frame: Frame) -> Vec<u8> {
        frame.header_mut().mask = Some([1, 2, 4, 8]);
        let mut bytes = Vec::new();
        frame.format(&mut bytes).expect("a Vec grows");
        bytes
    }

    fn data(data: Data, payload: &[u8], is_final: bool) -> Vec<u8> {
        masked(Frame::message(payload.to_vec(), OpCode::Data(data), is_final))
    }

    /// Feeds `bytes` in pieces of `step`, and returns the messages and pings.
    fn decoded(bytes: &[u8], step: usize) -> Result<Vec<Vec<u8>>, FrameError> {
        let (mut decoder, mut input) = (Decoder::default(), Vec::new());
        let (mut message, mut all) = (Vec::new(), Vec::new());
        for arrived in bytes.chunks(step) {
            input.extend_from_slice(arrived);
            while let Some((used, piece)) = decoder.decode(&mut input)? {
                match piece {
                    Piece::Payload(bytes) => message.extend_from_slice(bytes),
                    Piece::End(_) => all.push(std::mem::take(&mut message)),
                    Piece::Ping(bytes) => all.push(bytes.to_vec()),
                    Piece::Announced(_) | Piece::Pong | Piece::Close => {}
                }
                input.drain(..used);
            }
        }
        Ok(all)
    }

    proptest! {
        #[test]
        fn a_fragmented_message_arrives_whole_however_it_is_read(
            fragments in vec(vec(any::<u8>(), 0..300), 1..5),
            step in 1..400_usize,
        ) {
            let mut bytes = data(Data::Binary, &[], false);
            for (index, fragment) in fragments.iter().enumerate() {
                bytes.extend(masked(Frame::ping(&b"ping"[..])));
                bytes.extend(data(Data::Continue, fragment, index + 1 == fragments.len()));
            }
            let mut expected = vec![b"ping".to_vec(); fragments.len()];
            expected.push(fragments.concat());
            prop_assert_eq!(decoded(&bytes, step), Ok(expected));
        }
    }

    #[test]
    fn broken_frames_are_refused_with_their_fault() {
        let unfinished = data(Data::Text, b"a", false);
        for (bytes, fault) in [
            (data(Data::Continue, b"a", true), "out of order"),
            ([unfinished.clone(), unfinished].concat(), "out of order"),
            (vec![0x81, 1, b'a'], "must be masked"),
            (vec![0xc1, 0x80, 0, 0, 0, 0], "extension"),
            (vec![0x83, 0x80, 0, 0, 0, 0], "unknown opcode"),
            (vec![0x09, 0x80, 0, 0, 0, 0], "fragmented"),
            (masked(Frame::ping(vec![0; 126])), "too long"),
        ] {
            let error = decoded(&bytes, 1).expect_err(fault);
            assert!(error.to_string().contains(fault), "{error}");
        }
    }
}
