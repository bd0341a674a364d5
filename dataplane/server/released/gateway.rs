//! The former interface for front ends, as adapters over `orion-session` and `orion-listener`.

pub use orion_listener::{Ended, Protocol, Socket};
pub use orion_session::{Abort, Called, Login, Procedure, Reply, Transaction, call};

use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{Request, Uri};
use orion_api::Code;
use orion_api::error::ErrorBody;
use orion_api::hrana::Error;
use orion_core::memory_pool::Reservation;
use orion_http::http::{HttpError, Loopback, procedures};
use orion_listener::Certificate;
use orion_listener::connections::{Connections, Loops, Routes};
use orion_session::{Endpoints, NodeDatabases, Output, fields};
use std::ops::{Deref, DerefMut};
use std::sync::Arc;
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

/// A front end's handle to its server.
#[derive(Clone, Debug)]
pub struct Gateway(Arc<Loopback<NodeDatabases>>);

impl Gateway {
    /// Creates a gateway, which works once `loopback` is connected.
    pub fn new(loopback: Arc<Loopback<NodeDatabases>>) -> Gateway {
        Gateway(loopback)
    }

    /// Whether clients need a token.
    pub fn needs_tokens(&self) -> bool {
        self.0.dispatcher().map_or(true, |it| it.gateway().needs_tokens())
    }

    /// Checks that the token gives access to the database.
    pub async fn log_in(&self, login: Login<'_>) -> Result<Session, Error> {
        let dispatcher = self
            .0
            .dispatcher()
            .map_err(|it| Error::new(it.code, it.message))?;
        Ok(Session(dispatcher.gateway().log_in(login).await?, self.clone()))
    }

    /// Authorizes an HTTP request, and then reads its body. `database` is the name in its path.
    pub async fn receive(
        &self,
        database: Option<&str>,
        parts: &Parts,
        body: Body,
    ) -> Result<(Authorized, Bytes), HttpError> {
        let dispatcher = self.0.dispatcher()?;
        let (request, body) = procedures::receive(dispatcher.http(), database, parts, body).await?;
        Ok((Authorized(request), body))
    }
}

/// A database and a token.
#[derive(Clone)]
pub struct Session(orion_session::Session, Gateway);

impl Deref for Session {
    type Target = orion_session::Session;

    fn deref(&self) -> &orion_session::Session {
        &self.0
    }
}

impl Session {
    /// Checks the token again, and finds the database on this node.
    pub async fn authorize(&self) -> Result<Authorized, HttpError> {
        Ok(Authorized(self.0.authorize().await?))
    }

    /// Runs a procedure. If it belongs on another node, `body` is posted to `route` there.
    pub async fn call<P: Procedure<Output: Into<Bytes>>>(
        &self,
        procedure: P,
        route: &'static str,
        body: Bytes,
    ) -> Result<(Bytes, Reservation), Error> {
        (self.0)
            .call(procedure, self, route, body.len() as u64, || body)
            .await
    }

    /// Posts `body` to `route` on the node that `error` points to.
    pub async fn forward(
        &self,
        error: HttpError,
        route: &'static str,
        body: Bytes,
    ) -> Result<(Bytes, Reservation), Error> {
        self.0.forward(error.into(), self, route, body).await
    }

    /// Builds a POST request to `route` with the session's database and token.
    pub fn request(&self, route: &'static str, body: Bytes) -> Request<Body> {
        let caller = self.caller();
        let mut request = Request::new(Body::from(body));
        (*request.method_mut(), *request.uri_mut()) = (http::Method::POST, Uri::from_static(route));
        let bearer = caller.token.as_ref().map(|token| format!("Bearer {token}"));
        let name = caller.name.clone().ok().flatten();
        for (name, value) in [("authorization", bearer), (fields::NAMESPACE, name)] {
            if let Some(Ok(value)) = value.map(TryInto::try_into) {
                request.headers_mut().insert(name, value);
            }
        }
        request
    }
}

/// Such a front end has HTTP routes instead of endpoints, so a retry on this node goes through those.
impl Endpoints for Session {
    fn routes(&self) -> &'static [&'static str] {
        &[]
    }

    fn answer<'a>(
        &'a self,
        route: &'static str,
        _: &'a mut orion_session::Authorized,
        body: Bytes,
    ) -> BoxFuture<'a, Result<Output, orion_session::Error>> {
        Box::pin(async move {
            let reply = self.1.0.dispatcher()?.answer(self.request(route, body)).await;
            let is_success = reply.status().is_success();
            let body = axum::body::to_bytes(reply.into_body(), usize::MAX).await;
            let body = body.map_err(|why| orion_session::Error::new(Code::CommitUnknown, why.to_string()))?;
            if is_success {
                return Ok(Output::Bytes(body));
            }
            let error = serde_json::from_slice::<ErrorBody>(&body).ok();
            let code = error.as_ref().and_then(|it| Code::from_name(&it.code));
            let message = error.map(|it| it.error).unwrap_or_default();
            Err(orion_session::Error::new(
                code.unwrap_or(Code::CommitUnknown),
                message,
            ))
        })
    }
}

/// The right to run one request.
pub struct Authorized(orion_session::Authorized);

impl Deref for Authorized {
    type Target = orion_session::Authorized;

    fn deref(&self) -> &orion_session::Authorized {
        &self.0
    }
}

impl DerefMut for Authorized {
    fn deref_mut(&mut self) -> &mut orion_session::Authorized {
        &mut self.0
    }
}

impl Authorized {
    /// Runs a procedure on this node.
    pub async fn call<P: Procedure>(&mut self, procedure: P) -> Result<Called<P::Output>, HttpError> {
        Ok(self.0.call(procedure).await?)
    }

    /// Builds a 200 reply with a session token.
    pub fn reply(&self, called: Called<impl Into<Vec<u8>>>, content_type: &'static str) -> Response {
        orion_web::reply::of_call(&self.0, called, content_type)
    }
}

/// What the connections of a port need from their server.
#[derive(Clone, Debug)]
pub struct Port {
    /// The server.
    pub gateway: Gateway,
    /// With a certificate, a protocol must start TLS before it reads a token.
    pub certificate: Option<Certificate>,
    /// The table of all client connections.
    pub connections: Arc<Connections>,
    /// The event loops.
    pub loops: Arc<Loops>,
}

impl Port {
    /// Serves `protocol` from when the gateway is connected until `stop`.
    pub async fn serve(self, listener: TcpListener, protocol: Arc<dyn Protocol>, stop: CancellationToken) {
        let http = loop {
            match self.gateway.0.dispatcher() {
                Ok(dispatcher) => break Arc::clone(dispatcher.http()),
                Err(_) if stop.is_cancelled() => return,
                Err(_) => tokio::time::sleep(std::time::Duration::from_millis(10)).await,
            }
        };
        let port = orion_listener::Port {
            messages: http.message_limits(),
            certificate: self.certificate,
            connections: self.connections,
            loops: self.loops,
        };
        port.serve(listener, protocol, stop).await;
    }
}
