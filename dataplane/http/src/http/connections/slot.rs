//! What a connection shows of itself, and the order to end it.
//!
//! Written by the connection's task alone, read by the table; relaxed, because whoever reads too old a value looks
//! again soon, and the task itself decides.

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

/// A phase of one connection, as it never comes again.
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

/// No stay: the phase's number would have to change for centuries.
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
    /// The stay that is to end.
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

    /// The task's: another phase begins.
    pub(super) fn enter(&self, phase: Phase) {
        let changes = self.stamp.load(Relaxed) >> 2;
        self.written.store(0, Relaxed);
        self.reply_is_over.store(false, Relaxed);
        self.stamp.store((changes + 1) << 2 | phase as u64, Relaxed);
    }

    /// The task's: bytes came.
    pub(super) fn read(&self, bytes: usize) {
        if bytes > 0 && self.phase() == Phase::Idle {
            self.enter(Phase::Head);
        }
    }

    /// The task's: the socket took bytes.
    pub(super) fn wrote(&self, bytes: usize) {
        self.written.store(self.written() + bytes as u64, Relaxed);
        self.is_full.store(false, Relaxed);
    }

    /// The task's: it took none, until the client reads.
    pub(super) fn found_full(&self) {
        self.is_full.store(true, Relaxed);
    }

    pub(super) fn is_full(&self) -> bool {
        self.is_full.load(Relaxed)
    }

    /// The task's: a handler gets a request.
    pub(super) fn begin_request(&self, has_body: bool) {
        self.has_body_left.store(has_body, Relaxed);
        self.enter(Phase::Request);
    }

    /// Of whoever reads the request's body: that was all.
    pub(super) fn end_body(&self) {
        self.has_body_left.store(false, Relaxed);
    }

    pub(super) fn has_body_left(&self) -> bool {
        self.has_body_left.load(Relaxed)
    }

    /// The task's: the client may still be sending, though it has its reply, and nobody wants the connection to be gone.
    pub(super) fn may_send(&self) -> bool {
        self.has_body_left() && self.ended().is_none() && !self.is_last()
    }

    /// The task's: hyper has all of the reply.
    pub(super) fn end_reply(&self) {
        self.reply_is_over.store(true, Relaxed);
    }

    /// The task's: nothing waits to be written.
    pub(super) fn flushed(&self) {
        if self.phase() == Phase::Reply && self.reply_is_over.load(Relaxed) {
            self.enter(Phase::Idle);
        }
    }

    /// Anybody's: the connection is to end, if this is still what it does.
    pub(super) fn end(&self, stamp: PhaseStamp) {
        self.ends.store(stamp.0, Relaxed);
        self.waker.wake();
    }

    /// Anybody's: the next reply is the last.
    pub(super) fn drain(&self) {
        self.is_draining.store(true, Relaxed);
    }

    pub(super) fn is_draining(&self) -> bool {
        self.is_draining.load(Relaxed)
    }

    /// Anybody's: no further request.
    pub(super) fn stop(&self) {
        self.is_last.store(true, Relaxed);
        self.waker.wake();
    }

    /// The task's, before it looks at the orders: who gives one from now on wakes it.
    pub(super) fn listen(&self, waker: &Waker) {
        self.waker.register(waker);
    }

    /// The task's: the phase that is to end.
    pub(super) fn ended(&self) -> Option<Phase> {
        let stamp = self.stamp();
        (self.ends.load(Relaxed) == stamp.0).then(|| stamp.phase())
    }

    /// The task's: whether there is to be no further request.
    pub(super) fn is_last(&self) -> bool {
        self.is_last.load(Relaxed)
    }
}
