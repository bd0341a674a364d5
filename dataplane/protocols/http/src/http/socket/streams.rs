//! The streams of a socket and their queued requests. Nothing here does I/O.
//!
//! A stream runs its requests one at a time and in order, and different streams run concurrently. A stream
//! has a baton only while it has state on some node, such as a transaction. Clients usually send a statement
//! and `close_stream` together. [`Streams::next`] runs those as one pipeline, which needs no connection of
//! its own.

use super::cursors::Cursor;
use super::invalid;
use super::reader::Cost;
use crate::hrana::Databases;
use orion_api::Code;
use orion_api::hrana::{Error, Request};
use std::collections::{HashMap, VecDeque};
use std::time::{Duration, Instant};

/// LIMIT: the open streams of a socket. The same number of cursors may be open.
pub(super) const STREAMS_MAX: usize = 256;

/// A request that awaits its response.
pub(super) struct Ticket {
    pub request_id: i32,
    pub cost: Cost,
}

/// A request that must wait for the earlier requests of its stream.
pub(super) enum Action {
    Run(Request),
    OpenCursor(i32, Request),
    Fetch(i32, u32),
    CloseCursor(i32),
    Close,
}

/// What a stream does next.
pub(super) struct Job {
    pub stream_id: i32,
    pub baton: Option<String>,
    pub ticket: Ticket,
    pub action: Action,
    /// A `close_stream` that runs together with the action.
    pub close: Option<Ticket>,
}

/// The streams and cursors of a socket.
pub(super) struct Streams<D: Databases> {
    by_id: HashMap<i32, Stream>,
    /// The streams that have a queued request and are not running one.
    ready: VecDeque<i32>,
    /// The stream of each cursor id in use, and the cursor once its batch has run.
    cursors: HashMap<i32, (i32, Option<Cursor<D>>)>,
}

impl<D: Databases> Default for Streams<D> {
    fn default() -> Streams<D> {
        Streams {
            by_id: HashMap::new(),
            ready: VecDeque::new(),
            cursors: HashMap::new(),
        }
    }
}

struct Stream {
    baton: Option<String>,
    queue: VecDeque<(Ticket, Action)>,
    is_running: bool,
    is_closing: bool,
    used_at: Instant,
    /// When the stream's state was found to be gone.
    lost_at: Option<Instant>,
}

impl<D: Databases> Streams<D> {
    pub(super) fn open(&mut self, id: i32) -> Result<(), Error> {
        if self.by_id.contains_key(&id) {
            return Err(invalid(format!("stream {id} is already open")));
        }
        if self.by_id.len() >= STREAMS_MAX {
            let message = format!("a socket can have at most {STREAMS_MAX} open streams");
            return Err(Error::new(Code::Quota, message));
        }
        let stream = Stream {
            baton: None,
            queue: VecDeque::new(),
            is_running: false,
            is_closing: false,
            used_at: Instant::now(),
            lost_at: None,
        };
        self.by_id.insert(id, stream);
        Ok(())
    }

    pub(super) fn check_open(&self, id: i32) -> Result<(), Error> {
        match self.by_id.get(&id) {
            Some(stream) if !stream.is_closing => Ok(()),
            _ => Err(invalid(format!("stream {id} is not open"))),
        }
    }

    /// Queues a request on a stream that is open.
    pub(super) fn push(&mut self, id: i32, ticket: Ticket, action: Action) {
        let Some(stream) = self.by_id.get_mut(&id) else {
            return;
        };
        if stream.queue.is_empty() && !stream.is_running {
            self.ready.push_back(id);
        }
        stream.is_closing |= matches!(action, Action::Close);
        stream.queue.push_back((ticket, action));
    }

    pub(super) fn has_next(&self) -> bool {
        !self.ready.is_empty()
    }

    /// Takes the next job. Its stream waits for [`Streams::resume`] or [`Streams::remove`].
    pub(super) fn next(&mut self) -> Option<Job> {
        let stream_id = self.ready.pop_front()?;
        let stream = self.by_id.get_mut(&stream_id)?;
        let (ticket, action) = stream.queue.pop_front()?;
        let can_close = matches!(action, Action::Run(_));
        let close = stream
            .queue
            .pop_front_if(|(_, next)| can_close && matches!(next, Action::Close));
        stream.is_running = true;
        Some(Job {
            stream_id,
            baton: stream.baton.clone(),
            ticket,
            action,
            close: close.map(|(ticket, _)| ticket),
        })
    }

    /// Lets a stream take its next job.
    pub(super) fn resume(&mut self, id: i32) {
        if let Some(stream) = self.by_id.get_mut(&id) {
            stream.is_running = false;
            self.ready.extend((!stream.queue.is_empty()).then_some(id));
        }
    }

    /// Records the baton for the stream's next pipeline.
    pub(super) fn renew(&mut self, id: i32, baton: Option<String>) {
        if let Some(stream) = self.by_id.get_mut(&id) {
            (stream.baton, stream.used_at) = (baton, Instant::now());
        }
    }

    pub(super) fn has_state(&self, id: i32) -> bool {
        self.by_id.get(&id).is_some_and(|stream| stream.baton.is_some())
    }

    pub(super) fn is_lost(&self, id: i32) -> bool {
        self.by_id.get(&id).is_some_and(|stream| stream.lost_at.is_some())
    }

    /// Records that the stream's state is gone, or that the request to begin its transaction did not run.
    ///
    /// INVARIANT: the stream runs nothing more. Otherwise the rest of a transaction would run outside of it.
    /// Tested by `a_stream_that_lost_its_state_runs_nothing_more` and
    /// `nothing_runs_after_a_begin_that_did_not_reach_the_database`.
    pub(super) fn mark_lost(&mut self, id: i32) {
        if let Some(stream) = self.by_id.get_mut(&id) {
            stream.lost_at.get_or_insert_with(Instant::now);
        }
    }

    /// When the first of the open streams was lost.
    pub(super) fn lost_since(&self) -> Option<Instant> {
        self.by_id.values().filter_map(|stream| stream.lost_at).min()
    }

    /// Removes a stream and its cursors.
    pub(super) fn remove(&mut self, id: i32) {
        self.by_id.remove(&id);
        self.cursors.retain(|_, (stream_id, _)| *stream_id != id);
    }

    /// Returns the batons of the streams whose state was not used for `idle`. These streams count as running.
    pub(super) fn take_idle(&mut self, idle: Duration) -> Vec<(i32, String)> {
        let is_idle = |stream: &Stream| {
            !stream.is_running && stream.queue.is_empty() && stream.used_at.elapsed() >= idle
        };
        let streams = self.by_id.iter_mut().filter(|(_, stream)| is_idle(stream));
        let take = |(id, stream): (&i32, &mut Stream)| {
            let baton = stream.baton.clone()?;
            stream.is_running = true;
            Some((*id, baton))
        };
        streams.filter_map(take).collect()
    }

    /// Removes all streams, and returns the batons of those with state.
    pub(super) fn take_batons(&mut self) -> Vec<String> {
        let streams = std::mem::take(self).by_id.into_values();
        streams.filter_map(|stream| stream.baton).collect()
    }

    /// Reserves a cursor id.
    pub(super) fn claim_cursor(&mut self, id: i32, stream_id: i32) -> Result<(), Error> {
        if self.cursors.contains_key(&id) {
            return Err(invalid(format!("cursor {id} is already open")));
        }
        if self.cursors.len() >= STREAMS_MAX {
            let message = format!("a socket can have at most {STREAMS_MAX} open cursors");
            return Err(Error::new(Code::Quota, message));
        }
        self.cursors.insert(id, (stream_id, None));
        Ok(())
    }

    /// Returns the open stream that a cursor belongs to.
    pub(super) fn stream_of_cursor(&self, id: i32) -> Result<i32, Error> {
        let (stream_id, _) = self.cursors.get(&id).ok_or_else(|| no_cursor(id))?;
        self.check_open(*stream_id).map(|()| *stream_id)
    }

    pub(super) fn fill_cursor(&mut self, id: i32, cursor: Cursor<D>) {
        if let Some((_, place)) = self.cursors.get_mut(&id) {
            *place = Some(cursor);
        }
    }

    /// Takes a cursor for a fetch, after which it returns by [`Streams::fill_cursor`].
    pub(super) fn take_cursor(&mut self, id: i32) -> Result<Cursor<D>, Error> {
        let cursor = self.cursors.get_mut(&id).and_then(|(_, cursor)| cursor.take());
        cursor.ok_or_else(|| no_cursor(id))
    }

    pub(super) fn remove_cursor(&mut self, id: i32) {
        self.cursors.remove(&id);
    }

    pub(super) fn expire_cursors(&mut self, now: Instant) {
        let cursors = self
            .cursors
            .values_mut()
            .filter_map(|(_, cursor)| cursor.as_mut());
        cursors.for_each(|cursor| cursor.expire(now));
    }
}

fn no_cursor(id: i32) -> Error {
    invalid(format!("cursor {id} is not open"))
}
