//! The [`Slot`] in which a connection publishes its state and receives the order to close.
//!
//! Only the connection's task writes the state, and the table reads it. Relaxed ordering is enough: the table
//! samples a stale value again soon, and the task itself makes the final decision to close.

use futures::task::AtomicWaker;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::task::Waker;

/// What a connection does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Phase {
    /// Nothing of the next request has come.
    Idle,
    /// A request's head arrives.
    Head,
    /// A handler has it.
    Request,
    /// The reply is being written.
    Reply,
}

const PHASES: [Phase; 4] = [Phase::Idle, Phase::Head, Phase::Request, Phase::Reply];

/// Identifies one occurrence of a phase on a connection. A stamp never repeats.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct PhaseStamp(u64);

impl PhaseStamp {
    pub(super) fn phase(self) -> Phase {
        PHASES[(self.0 & 3) as usize]
    }

    /// Whether the connection has had a request.
    pub(super) fn has_served(self) -> bool {
        self.0 >> 2 >= 2
    }
}

/// A value that matches no stamp. The change counter would need centuries to reach it.
const NONE: u64 = u64::MAX;

/// A connection's state.
#[derive(Debug)]
pub(super) struct Slot {
    /// The phase in the two lowest bits, above them how often it changed.
    stamp: AtomicU64,
    /// Bytes that the socket took in this phase.
    written: AtomicU64,
    /// The socket took nothing of the last write.
    is_full: AtomicBool,
    /// All of the reply was handed to hyper.
    reply_is_over: AtomicBool,
    /// The last request has a body that was not read to its end.
    has_body_left: AtomicBool,
    /// The socket's write side is being shut down.
    is_closing: AtomicBool,
    /// The stamp of the phase in which the connection must close.
    ends: AtomicU64,
    /// The server is about to stop: replies ask the client to close.
    is_draining: AtomicBool,
    /// The server stops: after this request there is no other.
    is_last: AtomicBool,
    waker: AtomicWaker,
}

impl Slot {
    pub(super) fn new() -> Slot {
        Slot {
            stamp: AtomicU64::new(Phase::Idle as u64),
            written: AtomicU64::new(0),
            is_full: AtomicBool::new(false),
            reply_is_over: AtomicBool::new(false),
            has_body_left: AtomicBool::new(false),
            is_closing: AtomicBool::new(false),
            ends: AtomicU64::new(NONE),
            is_draining: AtomicBool::new(false),
            is_last: AtomicBool::new(false),
            waker: AtomicWaker::new(),
        }
    }

    pub(super) fn stamp(&self) -> PhaseStamp {
        PhaseStamp(self.stamp.load(Relaxed))
    }

    pub(super) fn phase(&self) -> Phase {
        self.stamp().phase()
    }

    pub(super) fn written(&self) -> u64 {
        self.written.load(Relaxed)
    }

    /// Starts another phase. Called by the connection's task.
    pub(super) fn enter(&self, phase: Phase) {
        let changes = self.stamp.load(Relaxed) >> 2;
        self.written.store(0, Relaxed);
        self.reply_is_over.store(false, Relaxed);
        self.stamp.store((changes + 1) << 2 | phase as u64, Relaxed);
    }

    /// Records that bytes were read. Called by the connection's task.
    pub(super) fn read(&self, bytes: usize) {
        if bytes > 0 && self.phase() == Phase::Idle {
            self.enter(Phase::Head);
        }
    }

    /// Records that the socket accepted bytes. Called by the connection's task.
    pub(super) fn wrote(&self, bytes: usize) {
        self.written.store(self.written() + bytes as u64, Relaxed);
        self.is_full.store(false, Relaxed);
    }

    /// Records that the socket's send buffer is full. Called by the connection's task.
    pub(super) fn found_full(&self) {
        self.is_full.store(true, Relaxed);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full.load(Relaxed)
    }

    /// Records that a handler has received a request. Called by the connection's task.
    pub(super) fn begin_request(&self, has_body: bool) {
        self.has_body_left.store(has_body, Relaxed);
        self.enter(Phase::Request);
    }

    /// Records that the request body has been read to its end. Called by the body's reader.
    pub(super) fn end_body(&self) {
        self.has_body_left.store(false, Relaxed);
    }

    pub(super) fn has_body_left(&self) -> bool {
        self.has_body_left.load(Relaxed)
    }

    /// Whether the client may still be sending its body after the reply, and the connection has not been told
    /// to close. Called by the connection's task.
    pub(super) fn may_send(&self) -> bool {
        self.has_body_left() && self.ended().is_none() && !self.is_last()
    }

    /// Records that the socket's write side is being shut down. Called by the connection's task.
    pub(super) fn begin_closing(&self) {
        self.is_closing.store(true, Relaxed);
    }

    /// Whether the connection is between two requests, and stays open. Called by the connection's task.
    pub(super) fn awaits_request(&self) -> bool {
        let is_ending = self.is_closing.load(Relaxed) || self.is_told_to_close();
        self.phase() == Phase::Idle && !self.has_body_left() && !is_ending
    }

    /// Whether the table or a shutdown ends the connection. Called by the connection's task.
    pub(super) fn is_told_to_close(&self) -> bool {
        self.is_last() || self.ended().is_some()
    }

    /// Records that hyper has the whole reply. Called by the connection's task.
    pub(super) fn end_reply(&self) {
        self.reply_is_over.store(true, Relaxed);
    }

    /// Records that all output is flushed. Called by the connection's task.
    pub(super) fn flushed(&self) {
        if self.phase() == Phase::Reply && self.reply_is_over.load(Relaxed) {
            self.enter(Phase::Idle);
        }
    }

    /// Tells the connection to close if it is still in the phase of `stamp`. Any task may call this.
    pub(super) fn end(&self, stamp: PhaseStamp) {
        self.ends.store(stamp.0, Relaxed);
        self.waker.wake();
    }

    /// Makes the next reply the connection's last. Any task may call this.
    pub(super) fn drain(&self) {
        self.is_draining.store(true, Relaxed);
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_draining.load(Relaxed)
    }

    /// Tells the connection to accept no further request. Any task may call this.
    pub(super) fn stop(&self) {
        self.is_last.store(true, Relaxed);
        self.waker.wake();
    }

    /// Registers the connection's waker. Its task calls this before it checks for orders to close.
    pub(super) fn listen(&self, waker: &Waker) {
        self.waker.register(waker);
    }

    /// Returns the current phase if the connection was told to close in it. Called by the connection's task.
    pub(super) fn ended(&self) -> Option<Phase> {
        let stamp = self.stamp();
        (self.ends.load(Relaxed) == stamp.0).then(|| stamp.phase())
    }

    /// Whether the connection must accept no further request. Called by the connection's task.
    pub(super) fn is_last(&self) -> bool {
        self.is_last.load(Relaxed)
    }
}
