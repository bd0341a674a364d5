//! How a session's request is tried again or sent to another node. [`crate::forward`] decides when.

use super::{Reply, Session};
use crate::forward::{Attempts, Verdict};
use crate::hrana::{Databases, is_stateless};
use crate::wire::{self, Answer, Failure};
use crate::{Endpoints, fields};
use axum::body::Body;
use bytes::Bytes;
use futures::FutureExt;
use futures::future::BoxFuture;
use http::{HeaderValue, Uri};
use orion_api::hrana::{Error, PipelineReply, PipelineRequest, ReadPolicy};
use orion_api::json::FromJson;
use orion_api::{Code, client};
use orion_core::contention;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{self, Access, Purpose};
use orion_raft::peer::{ForwardError, Link, Redirect, forward_request};

/// The result of an attempt that has succeeded.
enum Done {
    Pipeline(Reply),
    /// The encoded result of a call, or of a pipeline on another node.
    Encoded(Bytes, Reservation),
}

/// Runs a request on this node with the given session.
type Local<'a, D> = dyn Fn(Session<D>, Purpose) -> BoxFuture<'a, Result<Done, database::Error>> + Sync + 'a;

struct Forwarded<'a, D: Databases> {
    session: &'a Session<D>,
    route: &'static str,
    /// The most that the request can do.
    access: Access,
    body: Bytes,
    local: &'a Local<'a, D>,
}

impl<D: Databases> Forwarded<'_, D> {
    /// A request that was held during a move is relayed, even if the move ends its session.
    fn run(&self, purpose: Purpose) -> BoxFuture<'_, Result<Done, database::Error>> {
        let mut session = self.session.clone();
        session.follows_moves = true;
        (self.local)(session, purpose)
    }

    fn completed(&self, mut request: http::Request<Body>) -> http::Request<Body> {
        if self.session.fetches_rows {
            (request.headers_mut()).insert(fields::MORE_ROWS, HeaderValue::from_static("true"));
        }
        request
    }

    async fn read(&self, reply: http::Response<Body>) -> Result<Done, Failure> {
        // The size limit for results bounds the body.
        let Answer { body, session_token } = wire::read(reply, usize::MAX).await?;
        if let Some(token) = session_token {
            self.session.remember_token(&token).await;
        }
        let mut reservation = Reservation::of(self.session.sessions().service.replies());
        reservation.cover(body.len() as u64);
        Ok(Done::Encoded(body, reservation))
    }
}

impl<D: Databases> Attempts for Forwarded<'_, D> {
    type Reply = Result<Done, Failure>;

    fn verdict(reply: &Self::Reply) -> Verdict {
        reply
            .as_ref()
            .err()
            .map(|it| it.verdict.clone())
            .unwrap_or_default()
    }

    fn refusal(error: database::Error) -> Self::Reply {
        Err(error.into())
    }

    async fn run_here(&self) -> Self::Reply {
        Ok(self.run(Purpose::default()).await?)
    }

    async fn send(&self, link: &Link) -> Result<Self::Reply, ForwardError> {
        let (route, body) = (Uri::from_static(self.route), Some(self.body.clone()));
        let request = wire::request(route, Some(&self.session.caller), body);
        let reply = forward_request(link, self.completed(request)).await?;
        Ok(self.read(reply).await)
    }

    async fn relay(&self, to: &Redirect, hops: u8) -> Result<Self::Reply, client::Error> {
        let route = Uri::from_static(self.route);
        let request = wire::relayed(route, &self.session.caller, self.body.clone(), to, hops);
        let reply = self
            .session
            .gateway
            .0
            .relays
            .send(to, self.completed(request))
            .await?;
        Ok(self.read(reply).await)
    }

    async fn may_write(&self) -> bool {
        // Only statements have a dry run.
        self.access == Access::Write
            && (self.route != wire::PIPELINE || self.run(Purpose::Look).await.is_err())
    }
}

impl<D: Databases> Session<D> {
    /// Forwards a request that failed here with `error`, if another node or a retry can help.
    async fn forward_any<'a>(
        &'a self,
        error: database::Error,
        (route, access): (&'static str, Access),
        encode: impl FnOnce() -> Bytes,
        local: &'a Local<'a, D>,
    ) -> Result<Done, Error> {
        let (sessions, forwarder) = (self.sessions(), self.gateway.forwarder());
        let mut result = Err(Failure::from(error));
        // The other node would not get what this one could not parse.
        let is_whole = self.caller.name.is_ok() && self.caller.preferences.is_ok();
        if is_whole && forwarder.is_needed(&Forwarded::<D>::verdict(&result)) {
            let (body, mut reservation) = (encode(), Reservation::of(&sessions.bodies));
            reservation.cover(body.len() as u64);
            let request = Forwarded {
                session: self,
                route,
                access,
                body,
                local,
            };
            result = forwarder.forward(&request, result).await;
        }
        result.map_err(|failure| {
            failure.verdict.code.inspect(|code| sessions.errors.count(*code));
            failure.error
        })
    }

    pub(super) fn forward_pipeline(
        &self,
        error: database::Error,
        pipeline: PipelineRequest,
    ) -> BoxFuture<'_, Result<Reply, Error>> {
        Box::pin(async move {
            let pipeline = &pipeline;
            let local = |session: Session<D>, purpose| {
                let run = async move { session.run_here(pipeline.clone(), 0, purpose).await };
                run.map(|reply| reply.map(Done::Pipeline)).boxed()
            };
            let encode = || serde_json::to_vec(pipeline).unwrap_or_default().into();
            let done = self
                .forward_any(error, (wire::PIPELINE, Access::Write), encode, &local)
                .await?;
            match done {
                Done::Pipeline(reply) => Ok(reply),
                Done::Encoded(body, reservation) => self.decode(&body, reservation).await,
            }
        })
    }

    async fn decode(&self, body: &[u8], reservation: Reservation) -> Result<Reply, Error> {
        let reply = contention::block_in_place_if(!reservation.is_free(), || {
            PipelineReply::from_json(&String::from_utf8_lossy(body))
        })
        .map_err(|why| Error::new(Code::HranaProtoError, format!("the body is not a reply: {why}")))?;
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
}

impl Session {
    /// Calls `route` of the `endpoints`, on this node or on the one that can answer.
    pub fn ask<'a>(
        &'a self,
        endpoints: &'a dyn Endpoints,
        route: &'static str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(Bytes, Reservation), Error>> {
        Box::pin(self.observed("request", async move {
            match self.answer(endpoints, route, body.clone()).await {
                Ok(answer) => Ok(answer),
                Err(error) => self.forward(error, endpoints, route, body).await,
            }
        }))
    }

    async fn answer(
        &self,
        endpoints: &dyn Endpoints,
        route: &'static str,
        body: Bytes,
    ) -> Result<(Bytes, Reservation), database::Error> {
        let mut request = self.authorize().await?;
        self.line_up(&mut request.admitted, body.len() as u64).await;
        let output = endpoints.answer(route, &mut request, body).await?;
        let (output, seen, reservation) = output.into_parts(self.sessions());
        seen.inspect(|seen| self.remember(&request.admitted, *seen));
        Ok((output, reservation))
    }

    /// Sends `body` to `route` of the `endpoints` on the node that `error` points to. Returns `error` if no
    /// other node can help.
    pub fn forward<'a>(
        &'a self,
        error: database::Error,
        endpoints: &'a dyn Endpoints,
        route: &'static str,
        body: Bytes,
    ) -> BoxFuture<'a, Result<(Bytes, Reservation), Error>> {
        self.forward_call(error, endpoints, (route, Access::Write), body)
    }

    /// A call that only reads is repeated if its reply is lost.
    pub(super) fn forward_call<'a>(
        &'a self,
        error: database::Error,
        endpoints: &'a dyn Endpoints,
        (route, access): (&'static str, Access),
        body: Bytes,
    ) -> BoxFuture<'a, Result<(Bytes, Reservation), Error>> {
        Box::pin(async move {
            let body = &body;
            let local = |session: Session, _| {
                let answer = async move {
                    let (output, reservation) = session.answer(endpoints, route, body.clone()).await?;
                    Ok(Done::Encoded(output, reservation))
                };
                answer.boxed()
            };
            let done = self
                .forward_any(error, (route, access), || body.clone(), &local)
                .await?;
            match done {
                Done::Encoded(output, reservation) => Ok((output, reservation)),
                Done::Pipeline(_) => Err(Error::new(Code::Internal, "a call was answered with a pipeline")),
            }
        })
    }
}
