//! A service's HTTP interface as a table of [`Routes`], which the HTTP server mounts.

use crate::{Body, HttpError, Response};
use async_trait::async_trait;
use bytes::Bytes;
use futures::future::BoxFuture;
use http::request::Parts;
use http::{HeaderMap, Method, header};
use orion_api::client::Client;
use orion_api::{Code, DatabaseName, Moment};
use orion_session::Authorized;
use std::sync::Arc;

/// What a handler returns. If it returns an error unchanged, the server forwards the request where that can help.
pub type Reply = Result<Response, HttpError>;

/// Answers a request.
pub type Handler = Arc<dyn Fn(Call) -> BoxFuture<'static, Reply> + Send + Sync>;

/// Each path, such as `/{database}/locks/{name}`, with its method and its handler. No method stands for all.
#[derive(Default)]
pub struct Routes(pub Vec<(String, Option<Method>, Handler)>);

impl Routes {
    /// Adds a route.
    pub fn add<F>(
        &mut self,
        method: impl Into<Option<Method>>,
        path: &str,
        handler: impl Fn(Call) -> F + Send + Sync + 'static,
    ) where
        F: Future<Output = Reply> + Send + 'static,
    {
        let handler: Handler = Arc::new(move |call| Box::pin(handler(call)));
        self.0.push((path.to_owned(), method.into(), handler));
    }

    /// Adds the routes of another table.
    pub fn merge(&mut self, other: Routes) {
        self.0.extend(other.0);
    }
}

/// What the HTTP server does for a handler.
#[async_trait]
pub trait Host: Send + Sync {
    /// Authorizes a request for the database in its path, and then reads its body.
    async fn receive(
        &self,
        database: &str,
        parts: &Parts,
        body: Body,
    ) -> Result<(Authorized, Bytes), HttpError>;

    /// Whether a token says that it may only call procedures. This does not verify it.
    fn only_calls(&self, token: &str) -> bool;

    /// Reads a body that is too small to need a reservation in the memory pool.
    async fn read_small(&self, headers: &HeaderMap, body: Body, bytes_max: u64) -> Result<Bytes, HttpError>;
}

/// A request whose body has not been read.
pub struct Call {
    /// Its method, URL and headers.
    pub parts: Parts,
    /// The decoded segments of its path, by the names in the route.
    pub segments: Vec<(String, String)>,
    /// Its body.
    pub body: Body,
    /// Its server.
    pub host: Arc<dyn Host>,
}

impl Call {
    /// A segment of the path. It is empty if the route has none of this name.
    pub fn segment(&self, name: &str) -> String {
        let found = self.segments.iter().find(|(known, _)| known == name);
        found.map(|(_, value)| value.clone()).unwrap_or_default()
    }

    /// The query, without its question mark.
    pub fn query(&self) -> &str {
        self.parts.uri.query().unwrap_or_default()
    }

    /// The request's token.
    pub fn token(&self) -> Option<&str> {
        crate::headers::bearer(&self.parts.headers)
    }

    /// Authorizes the request for the segment `database`, and then reads its body.
    pub async fn receive(&mut self) -> Result<(Authorized, Bytes), HttpError> {
        let (database, body) = (self.segment("database"), std::mem::take(&mut self.body));
        self.host.receive(&database, &self.parts, body).await
    }

    /// Reads a small body, before the token is checked.
    pub async fn read_small(&mut self, bytes_max: u64) -> Result<Bytes, HttpError> {
        let body = std::mem::take(&mut self.body);
        self.host.read_small(&self.parts.headers, body, bytes_max).await
    }

    /// A client of `server` for the segment `database`, with the request's token.
    pub fn client(&self, server: &Client) -> Result<Client, HttpError> {
        client_for(server, self.segment("database"), &self.parts.headers)
    }
}

/// A client of `server` for a database, with the token in `headers`.
pub fn client_for(server: &Client, name: String, headers: &HeaderMap) -> Result<Client, HttpError> {
    // The name becomes a part of other paths.
    let invalid = |why: String| HttpError::new(Code::InvalidRequest, why);
    let (database, moment) = Moment::split(&name);
    (database.parse::<DatabaseName>()).map_err(|error| invalid(error.to_string()))?;
    let name = match moment.map(str::parse::<Moment>) {
        Some(moment) => format!(
            "{database}@{}",
            moment.map_err(|error| invalid(error.to_string()))?
        ),
        None => name,
    };
    let authorization = headers.get(header::AUTHORIZATION).cloned();
    Ok(server.with_database(&name).with_authorization(authorization))
}
