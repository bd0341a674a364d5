//! The way of a request through a session: from its arrival, through its stream's queue and its pipeline, to
//! its response.

use super::{Done, Session, lost_stream};
use crate::hrana::Databases;
use crate::http::socket::cursors::Cursor;
use crate::http::socket::reader::Cost;
use crate::http::socket::streams::{Action, Job, Ticket};
use crate::http::socket::{Closing, stored_sql};
use orion_api::Code;
use orion_api::hrana::{Error, Outcome, PipelineRequest, Request, Response, Statement};
use orion_core::contention;
use orion_core::memory_pool::Reservation;
use orion_session::Reply;
use orion_sqlite::sql::words;
use orion_wire::{ServerMessage, SocketRequest, SocketResponse};
use std::time::Instant;

/// The requests that await the result of a pipeline.
#[derive(Default)]
pub(super) struct Awaiting {
    request: Option<Ticket>,
    /// The cursor that `request` opens.
    cursor: Option<i32>,
    close: Option<Ticket>,
    /// Whether `request` may open a transaction.
    may_begin: bool,
}

/// A request for the next entries of a cursor.
pub(super) struct Fetch {
    stream_id: i32,
    cursor_id: i32,
    max_count: u32,
    ticket: Ticket,
}

/// Where a request goes when it arrives.
enum Routed {
    Answered(SocketResponse),
    Queued(i32, Action),
}

impl<D: Databases> Session<D> {
    /// Answers a request at once, or queues it on its stream.
    pub(super) fn dispatch(&mut self, request_id: i32, request: SocketRequest, mut cost: Cost) {
        let routed = self.route(request, &mut cost);
        let ticket = Ticket { request_id, cost };
        match routed {
            Ok(Routed::Queued(stream_id, action)) => self.streams.push(stream_id, ticket, action),
            Ok(Routed::Answered(response)) => self.respond(ticket, Ok(response), None),
            Err(error) => self.respond(ticket, Err(error), None),
        }
    }

    fn route(&mut self, request: SocketRequest, cost: &mut Cost) -> Result<Routed, Error> {
        let bytes_max = self.http.settings.body_bytes_max as u64;
        let shared = |response| Routed::Answered(SocketResponse::Shared(response));
        Ok(match request {
            SocketRequest::OpenStream { stream_id } => {
                self.streams.open(stream_id)?;
                Routed::Answered(SocketResponse::OpenStream)
            }
            // A client also closes a stream or a cursor that it failed to open.
            SocketRequest::CloseStream { stream_id } => match self.streams.check_open(stream_id) {
                Ok(()) => Routed::Queued(stream_id, Action::Close),
                Err(_) => shared(Response::Close),
            },
            SocketRequest::CloseCursor { cursor_id } => match self.streams.stream_of_cursor(cursor_id) {
                Ok(stream_id) => Routed::Queued(stream_id, Action::CloseCursor(cursor_id)),
                Err(_) => Routed::Answered(SocketResponse::CloseCursor),
            },
            SocketRequest::OnStream {
                stream_id,
                mut request,
            } => {
                self.streams.check_open(stream_id)?;
                stored_sql::resolve(&mut request, &self.texts, cost, bytes_max)?;
                Routed::Queued(stream_id, Action::Run(request))
            }
            SocketRequest::OpenCursor {
                stream_id,
                cursor_id,
                batch,
            } => {
                let mut request = Request::Batch(batch);
                self.streams.check_open(stream_id)?;
                stored_sql::resolve(&mut request, &self.texts, cost, bytes_max)?;
                self.streams.claim_cursor(cursor_id, stream_id)?;
                Routed::Queued(stream_id, Action::OpenCursor(cursor_id, request))
            }
            SocketRequest::FetchCursor { cursor_id, max_count } => {
                let stream_id = self.streams.stream_of_cursor(cursor_id)?;
                Routed::Queued(stream_id, Action::Fetch(cursor_id, max_count))
            }
            SocketRequest::StoreSql { sql_id, sql } => {
                self.texts.store(sql_id, sql)?;
                shared(Response::StoreSql)
            }
            SocketRequest::CloseSql { sql_id } => {
                self.texts.close(sql_id);
                shared(Response::CloseSql)
            }
        })
    }

    pub(super) fn start_next(&mut self) {
        let Some(Job {
            stream_id,
            baton,
            ticket,
            action,
            close,
        }) = self.streams.next()
        else {
            return;
        };
        let (request, cursor) = match action {
            Action::Run(request) => (request, None),
            Action::OpenCursor(cursor_id, request) => (request, Some(cursor_id)),
            Action::Close if baton.is_some() => {
                let awaiting = Awaiting {
                    close: Some(ticket),
                    ..Awaiting::default()
                };
                return self.start(stream_id, baton, vec![Request::Close], awaiting);
            }
            Action::Close => return self.closed(stream_id, ticket),
            Action::Fetch(cursor_id, max_count) => {
                let fetch = Fetch {
                    stream_id,
                    cursor_id,
                    max_count,
                    ticket,
                };
                return self.start_fetch(fetch);
            }
            Action::CloseCursor(cursor_id) => {
                self.streams.remove_cursor(cursor_id);
                self.respond(ticket, Ok(SocketResponse::CloseCursor), None);
                return self.streams.resume(stream_id);
            }
        };
        let awaiting = Awaiting {
            request: Some(ticket),
            may_begin: may_begin(&request),
            cursor,
            close,
        };
        let mut requests = vec![request];
        requests.extend(awaiting.close.is_some().then_some(Request::Close));
        self.start(stream_id, baton, requests, awaiting);
    }

    fn start_fetch(&mut self, fetch: Fetch) {
        match self.streams.take_cursor(fetch.cursor_id) {
            Ok(mut cursor) if cursor.is_drained() => self.running.push(Box::pin(async move {
                cursor.refill().await;
                Done::Refilled(fetch, cursor)
            })),
            Ok(cursor) => self.answer_fetch(fetch, cursor),
            Err(error) => {
                self.respond(fetch.ticket, Err(error), None);
                self.streams.resume(fetch.stream_id);
            }
        }
    }

    pub(super) fn answer_fetch(&mut self, fetch: Fetch, mut cursor: Cursor<D>) {
        match cursor.fetch(fetch.max_count, self.subprotocol.encoding) {
            Ok((response, reservation)) => self.respond(fetch.ticket, Ok(response), Some(reservation)),
            Err(error) => self.respond(fetch.ticket, Err(error), None),
        }
        self.streams.fill_cursor(fetch.cursor_id, cursor);
        self.streams.resume(fetch.stream_id);
    }

    pub(super) fn start(
        &mut self,
        stream_id: i32,
        baton: Option<String>,
        requests: Vec<Request>,
        awaiting: Awaiting,
    ) {
        let client = match awaiting.cursor {
            Some(_) => self.client.fetching_rows(),
            None => self.client.clone(),
        };
        let bytes = awaiting.request.as_ref().map_or(0, |it| it.cost.bytes);
        let is_refused = self.streams.is_lost(stream_id) && awaiting.request.is_some();
        self.running.push(Box::pin(async move {
            let message = "the stream has ended after an earlier error; nothing was done; open a new stream";
            let result = match is_refused {
                true => Err(Error::new(Code::StreamExpired, message)),
                false => client.pipeline(PipelineRequest { baton, requests }, bytes).await,
            };
            Done::Pipeline(stream_id, awaiting, result)
        }));
    }

    /// Answers the requests of a finished pipeline. If it found its stream lost, returns since when the
    /// socket has a lost stream.
    pub(super) fn finish(
        &mut self,
        stream_id: i32,
        awaiting: Awaiting,
        result: Result<Reply, Error>,
    ) -> Result<Option<Instant>, Closing> {
        let is_lost = result
            .as_ref()
            .is_err_and(|error| awaiting.may_begin || self.has_ended_stream(stream_id, error));
        // Version 1 has no error codes, so only a closed socket tells its clients that they can retry.
        if self.subprotocol.version == 1
            && awaiting.close.is_none()
            && result
                .as_ref()
                .is_err_and(|error| error.known_code() == Some(Code::StreamExpired))
        {
            return Err(lost_stream());
        }
        let result = result.map(|mut reply| {
            self.streams.renew(stream_id, reply.baton);
            reply.outcomes.truncate(1);
            let missing = || Outcome::Error(Error::new(Code::Internal, "the reply has no result"));
            (reply.outcomes.pop().unwrap_or_else(missing), reply.reservation)
        });
        match (awaiting.request, awaiting.cursor, result) {
            (None, ..) => {}
            (Some(ticket), Some(cursor_id), result) => {
                let opened = result
                    .as_ref()
                    .map(|_| SocketResponse::OpenCursor)
                    .map_err(Error::clone);
                self.streams
                    .fill_cursor(cursor_id, Cursor::new(result, &self.client));
                self.respond(ticket, opened, None);
            }
            (Some(ticket), None, Ok((Outcome::Ok(response), reservation))) => {
                self.respond(ticket, Ok(SocketResponse::Shared(response)), Some(reservation));
            }
            (Some(ticket), None, Ok((Outcome::Error(error), _)) | Err(error)) => {
                self.respond(ticket, Err(error), None);
            }
        }
        match awaiting.close {
            Some(ticket) => self.closed(stream_id, ticket),
            None => self.streams.resume(stream_id),
        }
        if is_lost {
            self.streams.mark_lost(stream_id);
        }
        Ok(is_lost.then(|| self.streams.lost_since()).flatten())
    }

    /// Whether a pipeline's error shows that the stream's state is gone. After other errors it may be, and
    /// the stream's next request finds that out.
    fn has_ended_stream(&self, stream_id: i32, error: &Error) -> bool {
        let code = error.known_code();
        self.streams.has_state(stream_id) && matches!(code, Some(Code::StreamExpired | Code::HranaProtoError))
    }

    fn closed(&mut self, stream_id: i32, ticket: Ticket) {
        self.streams.remove(stream_id);
        self.respond(ticket, Ok(SocketResponse::Shared(Response::Close)), None);
    }

    /// Queues a response. `results` is the reservation for its values.
    fn respond(
        &mut self,
        ticket: Ticket,
        result: Result<SocketResponse, Error>,
        mut results: Option<Reservation>,
    ) {
        let (encoding, request_id) = (self.subprotocol.encoding, ticket.request_id);
        let is_large = results.as_ref().is_some_and(|reservation| !reservation.is_free());
        if result.is_err() {
            orion_core::traffic::WEBSOCKET.error();
        }
        let encode = || encoding.server_message(ServerMessage::Response { request_id, result });
        let message = contention::block_in_place_if(is_large, encode);
        if let Some(reservation) = &mut results {
            reservation.cover(message.len() as u64);
        }
        self.unanswered -= 1;
        let held = [Some(ticket.cost.reservation), results];
        self.outbox.message(encoding.message_kind(), message, held);
    }
}

/// Whether the client may take the requests after this one for part of a transaction.
fn may_begin(request: &Request) -> bool {
    let begins = |statement: &Statement| {
        let first = words(statement.sql.as_deref().unwrap_or_default()).next();
        first.is_some_and(|word| {
            ["BEGIN", "SAVEPOINT"]
                .iter()
                .any(|it| word.eq_ignore_ascii_case(it))
        })
    };
    match request {
        Request::Execute(statement) => begins(statement),
        Request::Batch(batch) => batch.steps.iter().any(|step| begins(&step.stmt)),
        Request::Sequence { .. } => true,
        _ => false,
    }
}
