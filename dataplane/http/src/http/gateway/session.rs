//! The [`Session`] of a client that has logged in on a front end's port.
//!
//! A session that began on one of its database's nodes ends when the database moves to other nodes: its
//! requests fail with `ORION_MOVED`, and the front end closes the connection. The client then resolves the
//! database's host name again. If it still reaches this node, the new session's requests are relayed.

use super::{Authorized, Gateway, Procedure, Reply};
use crate::http::client::{Client, told};
use crate::http::resolve::NAMESPACE;
use crate::http::{HttpError, forward};
use axum::body::Body;
use bytes::Bytes;
use http::request::Parts;
use http::{HeaderValue, Request};
use orion_api::hrana::{Error, PipelineRequest};
use orion_api::{Code, DatabaseId};
use orion_core::memory_pool::Reservation;
use orion_engine::database::Databases;
use std::net::IpAddr;
use std::sync::Arc;
use std::time::Duration;

/// What a client presents to log in. It has no `Debug`, because it holds the token.
pub struct Login<'a> {
    /// The protocol's name, for traces and the audit log.
    pub protocol: &'static str,
    /// Without a name, the session uses its token's only database, or else the default database.
    pub database: Option<&'a str>,
    /// The client's token.
    pub token: Option<&'a str>,
    /// The client's address.
    pub address: Option<IpAddr>,
}

/// A database and a token. Each request checks the token again, so expiry and revocation apply at once.
#[derive(Clone)]
pub struct Session {
    client: Client<Arc<Databases>>,
    database: Option<DatabaseId>,
}

impl Gateway {
    /// Whether clients need a token. Even if not, a database with its own keys refuses a login without one.
    pub fn needs_tokens(&self) -> bool {
        self.dispatcher().map_or(true, |it| it.http().auth.needs_tokens())
    }

    /// Checks that the token gives access to the database.
    pub async fn log_in(&self, login: Login<'_>) -> Result<Session, Error> {
        let (mut head, ()) = Request::new(()).into_parts();
        if let Some(name) = login.database {
            let invalid = |_| Error::new(Code::InvalidRequest, "the database name has a control character");
            head.headers
                .insert(NAMESPACE, HeaderValue::try_from(name).map_err(invalid)?);
        }
        let client = self
            .dispatcher()
            .and_then(|dispatcher| Client::new(dispatcher, head));
        let client = client.map_err(told)?.of_protocol(login.protocol, login.address);
        let (client, database) = client.authenticate(login.token.map(str::to_owned)).await?;
        let client = client.ending_with_a_move().await;
        Ok(Session { client, database })
    }
}

impl Session {
    /// The database's id, if this node had the database at the login.
    pub fn database(&self) -> Option<DatabaseId> {
        self.database
    }

    /// How long a stream may be idle outside a transaction before it expires.
    pub fn stream_idle_timeout(&self) -> Duration {
        self.client.http().service.limits().idle
    }

    /// Runs a pipeline, here or on the leader. `bytes` is the size of the messages that it came from.
    pub async fn pipeline(&self, pipeline: PipelineRequest, bytes: u64) -> Result<Reply, Error> {
        self.client.run(pipeline, bytes).await
    }

    /// Checks the token again, and finds the database on this node.
    pub async fn authorize(&self) -> Result<Authorized, HttpError> {
        Ok(Authorized {
            admitted: self.client.admit().await?,
            dispatcher: Arc::clone(self.client.dispatcher()),
            key: None,
        })
    }

    /// Runs a procedure that was parsed from `body`, and returns its output with the memory for it.
    ///
    /// If it belongs on another node, `body` is posted to `route` there, whose handler must run the same
    /// procedure. The request names its database in a header.
    pub async fn call<P>(
        &self,
        procedure: P,
        route: &'static str,
        body: Bytes,
    ) -> Result<(Bytes, Reservation), Error>
    where
        P: Procedure<Output: Into<Bytes>>,
    {
        let bytes = body.len() as u64;
        let here = async {
            let mut authorized = self.authorize().await?;
            self.client.line_up(&mut authorized.admitted, bytes).await;
            let called = authorized.call(procedure).await?;
            self.client.remember(&authorized.admitted, called.seen);
            Ok((called.output.into(), called.reservation))
        };
        let anywhere = async {
            match here.await {
                Ok(reply) => Ok(reply),
                Err(error) => Box::pin(self.forward(error, route, body)).await,
            }
        };
        self.client.observed("request", anywhere).await
    }

    /// Posts `body` to `route` on the node that `error` points to. Returns `error` if no other node can help.
    pub async fn forward(
        &self,
        error: HttpError,
        route: &'static str,
        body: Bytes,
    ) -> Result<(Bytes, Reservation), Error> {
        self.client
            .forward_body(error, &self.head(route), || Ok(body))
            .await
    }

    /// Builds a POST request to `route` with the session's database and token.
    pub fn request(&self, route: &'static str, body: Bytes) -> Request<Body> {
        forward::again(&self.head(route), body.into())
    }

    fn head(&self, route: &'static str) -> Parts {
        let mut head = self.client.head().clone();
        head.uri = http::Uri::from_static(route);
        head
    }
}
