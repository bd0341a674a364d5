//! Runs the requests of a long-lived connection: a WebSocket, or a session of another protocol.
//!
//! A [`Client`] holds the head of the HTTP request that would have carried them: the headers of the
//! handshake, and the token of the latest `hello`. A pipeline runs on this node without being encoded. If it
//! belongs on another node, it is encoded as JSON and forwarded like any HTTP request.
//!
//! INVARIANT: each request is authorized when it starts, so a token that has expired or was revoked stops
//! working on open sockets too. Tested by `a_socket_loses_its_access_with_its_token`.

use crate::hrana::{Batons, Databases, Target, is_stateless, token};
use crate::http::headers::SESSION_TOKEN;
use crate::http::observe::current;
use crate::http::replay::Replay;
use crate::http::state::{Admitted, Http, json, parse};
use crate::http::{Dispatcher, HttpError, cohort, fair_queue, pipeline};
use axum::response::{IntoResponse, Response};
use bytes::Bytes;
use futures::FutureExt;
use http::request::Parts;
use http::{HeaderValue, Method, StatusCode, header};
use orion_api::error::ErrorBody;
use orion_api::hrana::{Error, Outcome, PipelineReply, PipelineRequest, ReadPolicy, Request};
use orion_api::{Code, DatabaseId};
use orion_core::contention;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{ForwardTo, Position};
use orion_raft::peer::OF_CONNECTION;
use parking_lot::Mutex;
use std::net::IpAddr;
use std::pin::pin;
use std::sync::Arc;

/// The identity and the options of a socket.
pub(super) struct Client<D: Databases> {
    dispatcher: Arc<Dispatcher<D>>,
    /// The database in the path of the handshake.
    path: Option<Arc<str>>,
    head: Arc<Parts>,
    /// The protocol's name, for traces and the audit log.
    protocol: &'static str,
    /// Whether requests are relayed after the database has moved to other nodes.
    follows_moves: bool,
    /// Known only while requests are observed.
    address: Option<IpAddr>,
    /// The newest state that the socket has seen under the read policy `session`.
    seen: Arc<Mutex<Option<Position>>>,
}

impl<D: Databases> Clone for Client<D> {
    fn clone(&self) -> Client<D> {
        Client {
            dispatcher: Arc::clone(&self.dispatcher),
            path: self.path.clone(),
            head: Arc::clone(&self.head),
            protocol: self.protocol,
            follows_moves: self.follows_moves,
            address: self.address,
            seen: Arc::clone(&self.seen),
        }
    }
}

/// The result of a pipeline.
pub struct Reply {
    /// `None` if the stream is closed or has no state.
    pub baton: Option<String>,
    /// One for each request.
    pub outcomes: Vec<Outcome>,
    /// Covers the outcomes.
    pub reservation: Reservation,
}

impl<D: Databases> Client<D> {
    pub(super) fn new(dispatcher: Arc<Dispatcher<D>>, mut head: Parts) -> Result<Client<D>, HttpError> {
        let path = head.uri.path().trim_end_matches('/').to_owned();
        let uri = format!("{path}/v3/pipeline").parse();
        head.uri = uri.map_err(|_| HttpError::new(Code::InvalidRequest, "the path is too long"))?;
        head.method = Method::POST;
        for name in OF_CONNECTION.iter().chain(&[header::CONTENT_LENGTH]) {
            head.headers.remove(name);
        }
        Ok(Client {
            dispatcher,
            path: path.strip_prefix('/').map(Arc::from),
            head: Arc::new(head),
            protocol: "WebSocket",
            follows_moves: true,
            address: current::client(),
            seen: Arc::default(),
        })
    }

    pub(super) fn of_protocol(self, protocol: &'static str, address: Option<IpAddr>) -> Client<D> {
        Client {
            protocol,
            address,
            ..self
        }
    }

    /// Makes requests fail with `ORION_MOVED` once the database leaves this node, unless it has already left.
    pub(super) async fn ending_with_a_move(self) -> Client<D> {
        let follows_moves = self.admit().await.is_err_and(|error| has_moved(&error));
        Client {
            follows_moves,
            ..self
        }
    }

    pub(super) fn dispatcher(&self) -> &Arc<Dispatcher<D>> {
        &self.dispatcher
    }

    pub(super) fn head(&self) -> &Parts {
        &self.head
    }

    pub(super) fn http(&self) -> &Http<D> {
        self.dispatcher.http()
    }

    /// Checks the token of a `hello`. Without one, the previous token or that of the handshake stays. Returns
    /// the client with that token, and the database if this node has it.
    pub(super) async fn authenticate(
        mut self,
        jwt: Option<String>,
    ) -> Result<(Self, Option<DatabaseId>), Error> {
        let replaced = jwt
            .filter(|jwt| !jwt.is_empty())
            .map_or(Ok(()), |jwt| self.replace_token(&jwt));
        let check = async {
            replaced?;
            self.check_token().await
        };
        let database = self.observed("hello", check).await?;
        Ok((self, database))
    }

    fn replace_token(&mut self, jwt: &str) -> Result<(), Error> {
        let headers = &mut Arc::make_mut(&mut self.head).headers;
        // The audit log must not attribute a malformed token to the holder of the previous one.
        headers.remove(header::AUTHORIZATION);
        let bearer = HeaderValue::try_from(format!("Bearer {}", jwt.trim()));
        let bearer =
            bearer.map_err(|_| Error::new(Code::AuthInvalid, "the token has a control character"))?;
        headers.insert(header::AUTHORIZATION, bearer);
        Ok(())
    }

    async fn check_token(&self) -> Result<Option<DatabaseId>, Error> {
        match self.admit().await {
            Ok(admitted) => Ok(Some(admitted.database.id())),
            // Another node may know the database or the token's key.
            Err(error) => {
                let (baton, requests) = (None, vec![Request::Close]);
                self.forward(error, PipelineRequest { baton, requests }).await?;
                Ok(None)
            }
        }
    }

    /// Reports the `work` for a message to traces and the audit log, if they are enabled.
    pub(super) fn observed<'a, T: Send + 'a>(
        &'a self,
        message: &'static str,
        work: impl Future<Output = Result<T, Error>> + Send + 'a,
    ) -> impl Future<Output = Result<T, Error>> + Send {
        match self.dispatcher.observer() {
            None => work.left_future(),
            Some(observer) => observer
                .message(message, self.protocol, &self.head, self.address, work)
                .boxed()
                .right_future(),
        }
    }

    /// Runs a pipeline whose messages had `bytes` bytes.
    pub(super) fn run(
        &self,
        pipeline: PipelineRequest,
        bytes: u64,
    ) -> impl Future<Output = Result<Reply, Error>> + Send {
        self.observed("request", self.run_anywhere(pipeline, bytes))
    }

    async fn run_anywhere(&self, pipeline: PipelineRequest, bytes: u64) -> Result<Reply, Error> {
        match self.run_here(pipeline.clone(), bytes).await {
            Ok(reply) => Ok(reply),
            Err(error) => Box::pin(self.forward(error, pipeline)).await,
        }
    }

    pub(super) async fn admit(&self) -> Result<Admitted<D::Database>, HttpError> {
        match self.http().admit(&self.head, self.path.as_deref()).await {
            Err(error) if !self.follows_moves && has_moved(&error) => Err(HttpError::new(
                Code::Moved,
                "the database has moved to other nodes; nothing was done; connect again",
            )),
            admitted => admitted,
        }
    }

    /// Completes the options of a request of `bytes` bytes, and waits in the fair queue.
    pub(super) async fn line_up(&self, admitted: &mut Admitted<D::Database>, bytes: u64) {
        let (database, options) = (admitted.database.id(), &mut admitted.asked.options);
        fair_queue::line_up(database).await;
        options.body_bytes = bytes;
        if options.read_policy == ReadPolicy::Session {
            let seen = self.seen.lock().filter(|seen| seen.database == database);
            options.session = seen.or(options.session);
        }
    }

    async fn run_here(&self, pipeline: PipelineRequest, bytes: u64) -> Result<Reply, HttpError> {
        let (http, mut admitted) = (self.http(), self.admit().await?);
        self.line_up(&mut admitted, bytes).await;
        let (database, options) = (&admitted.database, &admitted.asked.options);
        let _permit = http.permit(database, pipeline.baton.as_deref())?;
        let running = http
            .service
            .pipeline_with(database, pipeline, options, Batons::ForState);
        let answer = cohort::stage(pin!(running)).await?;
        http.note_answer(&admitted, &answer);
        self.remember(&admitted, answer.seen);
        Ok(Reply {
            baton: answer.baton,
            outcomes: pipeline::outcomes(answer.outcomes)?,
            reservation: answer.share,
        })
    }

    /// Records what a request has seen, if its read policy is `session`.
    pub(super) fn remember(&self, admitted: &Admitted<D::Database>, position: Position) {
        if admitted.asked.options.read_policy != ReadPolicy::Session {
            return;
        }
        let order = |position: Position| (position.epoch, position.version);
        let seen = &mut *self.seen.lock();
        if seen.is_none_or(|seen| seen.database != position.database || order(seen) < order(position)) {
            *seen = Some(position);
        }
    }

    /// The next read may run on this node, and must see what the leader has just written.
    async fn remember_token(&self, text: &str) {
        if let Ok(admitted) = self.admit().await
            && let Ok(position) = token::decode(text, admitted.database.id(), admitted.database.secret())
        {
            self.remember(&admitted, position);
        }
    }

    /// Forwards a pipeline that failed here with `error`, if another node or a retry can help.
    async fn forward(&self, error: HttpError, pipeline: PipelineRequest) -> Result<Reply, Error> {
        let encode = move || {
            let mut body = Vec::new();
            json(&mut body, &pipeline).map(|()| body.into())
        };
        let (body, reservation) = self.forward_body(error, &self.head, encode).await?;
        let reply = contention::block_in_place_if(!reservation.is_free(), || parse(&body, "a reply"));
        let reply: PipelineReply = reply.map_err(told)?;
        if let Some(envelope) = reply.orion.filter(|it| it.read_policy == ReadPolicy::Session)
            && let Some(text) = envelope.session_token
        {
            self.remember_token(&text).await;
        }
        Ok(Reply {
            baton: reply.baton.filter(|baton| !is_stateless(baton)),
            outcomes: reply.results,
            reservation,
        })
    }

    /// Forwards any request that failed here with `error`. Returns the reply's body and the memory for it.
    pub(super) async fn forward_body(
        &self,
        error: HttpError,
        head: &Parts,
        encode: impl FnOnce() -> Result<Bytes, HttpError>,
    ) -> Result<(Bytes, Reservation), Error> {
        let (http, mut response) = (self.http(), error.into_response());
        if self.dispatcher.must_forward(&response) {
            let (body, mut reservation) = (encode().map_err(told)?, Reservation::of(&http.bodies));
            reservation.cover(body.len() as u64);
            let replay = Replay::of_whole(&http.bodies, body, reservation);
            response = self.dispatcher.forward(head, &replay, response).await;
        }
        http.errors.count(&response);
        if let Some(token) = response.headers_mut().remove(SESSION_TOKEN) {
            self.remember_token(token.to_str().unwrap_or_default()).await;
        }
        self.body_of(response).await
    }

    async fn body_of(&self, response: Response) -> Result<(Bytes, Reservation), Error> {
        let status = response.status();
        // The size limit for results bounds the body.
        let Ok(body) = axum::body::to_bytes(response.into_body(), usize::MAX).await else {
            let message =
                "the reply of another node was cut off; the request may or may not have been applied";
            return Err(Error::new(Code::CommitUnknown, message));
        };
        if status != StatusCode::OK {
            return Err(match serde_json::from_slice::<ErrorBody>(&body) {
                Ok(ErrorBody { error, code, .. }) => Error {
                    message: error,
                    code,
                    extended_code: None,
                },
                Err(_) => Error::new(
                    Code::CommitUnknown,
                    format!("another server answered with {status}"),
                ),
            });
        }
        let mut reservation = Reservation::of(self.http().service.replies());
        reservation.cover(body.len() as u64);
        Ok((body, reservation))
    }
}

fn has_moved(error: &HttpError) -> bool {
    matches!(error.elsewhere, Some(ForwardTo::Moved(_)))
}

pub(super) fn told(error: HttpError) -> Error {
    Error::new(error.code, error.message)
}
