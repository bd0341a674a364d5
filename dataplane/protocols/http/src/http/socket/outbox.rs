//! The frames that a socket has yet to send. Each keeps its memory reservations until it is written, and
//! frames that are ready together go out in one system call.

use crate::http::connections::Transport;
use orion_core::memory_pool::Reservation;
use orion_wire::frames::{MessageKind, frame_header};
use std::collections::VecDeque;
use std::io::{self, IoSlice};
use tokio::io::{AsyncWriteExt, WriteHalf};
use tungstenite::protocol::frame::coding::{Control, Data, OpCode};

/// The number of frames in one write.
const FRAMES_PER_WRITE: usize = 16;

/// The sending half of a socket.
pub(super) struct Outbox {
    io: WriteHalf<Box<dyn Transport>>,
    frames: VecDeque<Frame>,
    /// The bytes of the first frame that are written.
    written: usize,
    /// The payload bytes of all frames.
    bytes: usize,
    is_flushed: bool,
}

struct Frame {
    header: Vec<u8>,
    payload: Vec<u8>,
    _held: [Option<Reservation>; 2],
}

impl Outbox {
    pub(super) fn new(io: WriteHalf<Box<dyn Transport>>) -> Outbox {
        Outbox {
            io,
            frames: VecDeque::new(),
            written: 0,
            bytes: 0,
            is_flushed: true,
        }
    }

    pub(super) fn len(&self) -> usize {
        self.frames.len()
    }

    pub(super) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(super) fn is_flushed(&self) -> bool {
        self.is_flushed
    }

    pub(super) fn message(&mut self, kind: MessageKind, payload: Vec<u8>, held: [Option<Reservation>; 2]) {
        let data = match kind {
            MessageKind::Text => Data::Text,
            MessageKind::Binary => Data::Binary,
        };
        self.push(OpCode::Data(data), payload, held);
    }

    pub(super) fn control(&mut self, control: Control, payload: Vec<u8>) {
        self.push(OpCode::Control(control), payload, [None, None]);
    }

    fn push(&mut self, opcode: OpCode, payload: Vec<u8>, held: [Option<Reservation>; 2]) {
        self.is_flushed = false;
        self.bytes += payload.len();
        self.frames.push_back(Frame {
            header: frame_header(opcode, payload.len()),
            payload,
            _held: held,
        });
    }

    /// Sends all frames. This is cancel-safe.
    pub(super) async fn flush(&mut self) -> io::Result<()> {
        while !self.frames.is_empty() {
            let mut all = [IoSlice::new(&[]); 2 * FRAMES_PER_WRITE];
            let parts = self
                .frames
                .iter()
                .flat_map(|frame| [&frame.header, &frame.payload]);
            let count = all
                .iter_mut()
                .zip(parts)
                .map(|(slice, part)| *slice = IoSlice::new(part))
                .count();
            let mut slices = &mut all[..count];
            IoSlice::advance_slices(&mut slices, self.written);
            match self.io.write_vectored(slices).await? {
                0 => return Err(io::ErrorKind::WriteZero.into()),
                bytes => self.written += bytes,
            }
            while let Some(first) = self.frames.front()
                && let Some(rest) = self.written.checked_sub(first.header.len() + first.payload.len())
            {
                self.written = rest;
                self.bytes -= first.payload.len();
                self.frames.pop_front();
            }
        }
        self.io.flush().await?;
        self.is_flushed = true;
        Ok(())
    }

    /// Sends all frames and closes this half.
    pub(super) async fn finish(&mut self) -> io::Result<()> {
        self.flush().await?;
        self.io.shutdown().await
    }
}
