//! The steps that the routes of a database share: authorization, parsing and the reply.

use crate::{Server, invalid};
use bytes::Bytes;
use http::Method;
use orion_api::Code;
use orion_core::entry::ACTION_FORMAT;
use orion_engine::database::{Access, IdempotencyKey};
use orion_session::{Authorized, Entrance, Error, Job, Replying};
use orion_web::{Call, HttpError, Routes, reply};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;

pub(crate) use orion_web::Reply;

/// LIMIT: a client's body.
pub(crate) const BODY_BYTES_MAX: usize = 1 << 20;

const NAME_BYTES_MAX: usize = 256;

/// An authorized request.
pub(crate) struct Request {
    pub server: Arc<Server>,
    pub authorized: Authorized,
    /// This and the next are empty if the path has none.
    pub name: String,
    pub id: String,
    pub query: String,
    /// Only a route that can replay its reply passes it on.
    pub key: Option<IdempotencyKey>,
    body: Bytes,
}

/// Collects the routes of the actions.
pub(crate) struct Table {
    pub server: Arc<Server>,
    pub routes: Routes,
}

impl Table {
    /// Adds a route whose handler checks the token itself.
    pub fn open<F>(&mut self, method: Method, path: &str, handler: fn(Arc<Server>, Call) -> F)
    where
        F: Future<Output = Reply> + Send + 'static,
    {
        let server = Arc::clone(&self.server);
        self.routes
            .add(method, path, move |call| handler(Arc::clone(&server), call));
    }

    /// Adds a route whose handler gets an authorized request.
    pub fn add<F>(
        &mut self,
        method: Method,
        path: &str,
        handler: impl Fn(Request) -> F + Copy + Send + Sync + 'static,
    ) where
        F: Future<Output = Reply> + Send + 'static,
    {
        let server = Arc::clone(&self.server);
        self.routes.add(method, path, move |call| {
            let request = Request::admit(Arc::clone(&server), call);
            async move { handler(request.await?).await }
        });
    }

    /// The same for a route that also admits call-only tokens.
    pub fn expose<F>(&mut self, method: Method, path: &str, handler: fn(Request) -> F)
    where
        F: Future<Output = Reply> + Send + 'static,
    {
        let server = Arc::clone(&self.server);
        self.routes.add(method, path, move |mut call| {
            call.parts.extensions.insert(Entrance::Procedures);
            let request = Request::admit(Arc::clone(&server), call);
            async move { handler(request.await?).await }
        });
    }
}

impl Request {
    async fn admit(server: Arc<Server>, mut call: Call) -> Result<Request, HttpError> {
        let (name, id) = (call.segment("name"), call.segment("id"));
        let (mut authorized, body) = call.receive().await?;
        if name.len() > NAME_BYTES_MAX || name.contains(char::is_control) {
            return Err(invalid(format!(
                "a name can have {NAME_BYTES_MAX} bytes, and no control character"
            ))
            .into());
        }
        Ok(Request {
            server,
            key: authorized.key().take(),
            query: call.query().to_owned(),
            authorized,
            name,
            id,
            body,
        })
    }

    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, Error> {
        parse(&self.body)
    }

    /// Runs a job, and replies with its result.
    pub async fn reply<T: Serialize + 'static>(&mut self, job: Job<T>) -> Reply {
        *self.authorized.key() = self.key.take();
        let called = self.authorized.call(Replying(job)).await?;
        Ok(reply::of_call(&self.authorized, called, "application/json"))
    }
}

/// Parses a client's body as a JSON object. An empty body counts as `{}`.
pub(crate) fn parse<T: DeserializeOwned>(body: &[u8]) -> Result<T, Error> {
    if body.len() > BODY_BYTES_MAX {
        let message = format!("the body is larger than {BODY_BYTES_MAX} bytes, the limit for this route");
        return Err(Error::new(Code::RequestTooLarge, message));
    }
    let text = orion_api::text::decode(body).map_err(|error| invalid(format!("invalid body: {error}")))?;
    let object = match text.trim_start().chars().next() {
        None => "{}",
        Some('{') => &text,
        Some(_) => return Err(invalid("the body must be a JSON object")),
    };
    orion_api::json::from_str(object).map_err(|error| invalid(format!("invalid body: {error}")))
}

pub(crate) fn json(value: &impl Serialize) -> Reply {
    Ok(reply::json(value))
}

/// Fails unless the token may write, this node leads, and all members know actions.
pub(crate) fn check_writes(request: &mut Authorized) -> Result<(), Error> {
    if request.options().access == Access::Read {
        return Err(request.database().read_only());
    }
    request.database().check_leads()?;
    match request.database().format_level() < ACTION_FORMAT {
        true => Err(Error::new(
            Code::FormatPending,
            format!(
                "this needs format level {ACTION_FORMAT}; upgrade all members of the group and finalize the upgrade"
            ),
        )),
        false => Ok(()),
    }
}
