//! The steps that all routes share: authorization, parsing, the read policy and the reply.

use super::{Reply, invalid};
use crate::Server;
use crate::background::Background;
use crate::job::{self, Job, Replying};
use crate::store::{Bucket, Consistency};
use bytes::Bytes;
use http::Method;
use orion_api::Code;
use orion_api::hrana::ReadPolicy;
use orion_engine::database::{Access, Database};
use orion_session::{Authorized, Called, Procedure};
use orion_web::IntoResponse;
use orion_web::{Call, HttpError, reply};
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::sync::Arc;
use tokio::sync::Notify;

const POLICY_HEADERS: [&str; 2] = ["x-orion-read-policy", "x-orion-max-staleness-ms"];

const SESSION_TOKEN: &str = "x-orion-session-token";

const KEY_BYTES_MAX: usize = 1024;

/// LIMIT: a client's body. Escaping at most doubles it, so any value fits into a key's state.
const BODY_BYTES_MAX: usize = 256 << 10;

/// An authorized request.
pub(super) struct Request {
    pub background: Arc<Background>,
    /// Empty if the path has none.
    pub bucket: String,
    /// Empty if the path has none.
    pub key: String,
    pub body: Bytes,
    authorized: Authorized,
    /// The read policy that the headers ask for. It overrides the bucket's.
    policy: Option<ReadPolicy>,
    worker: Option<Arc<Notify>>,
}

/// The result of reading a key.
pub(super) enum Lookup {
    /// The JSON reply.
    Found(String),
    /// The message for a 404.
    Missing(String),
}

impl Request {
    pub async fn admit(
        server: Arc<Server>,
        mut call: Call,
        built_in: Option<&str>,
    ) -> Result<Request, HttpError> {
        let (mut authorized, body) = call.receive().await?;
        let (parts, key) = (&call.parts, call.segment("key"));
        let options = authorized.options();
        if options.access == Access::Read && !matches!(parts.method, Method::GET | Method::HEAD) {
            return Err(HttpError::new(
                Code::AuthForbidden,
                "this token may only read; use one that may write",
            ));
        }
        let names_policy = POLICY_HEADERS
            .iter()
            .any(|name| parts.headers.contains_key(*name));
        let policy = names_policy.then_some(options.read_policy);
        options.read_policy = policy.unwrap_or(ReadPolicy::Strong);
        if call.segments.iter().any(|(name, _)| name == "key") {
            check_key(&key)?;
        }
        Ok(Request {
            background: Arc::clone(&server.background),
            bucket: built_in.map_or_else(|| call.segment("bucket"), str::to_owned),
            key,
            body,
            authorized,
            policy,
            worker: None,
        })
    }
}

pub(super) fn check_key(key: &str) -> Result<(), HttpError> {
    match (1..=KEY_BYTES_MAX).contains(&key.len()) && !key.contains('\0') {
        true => Ok(()),
        false => Err(invalid(format!(
            "a key must have 1 to {KEY_BYTES_MAX} bytes, and no NUL character"
        ))),
    }
}

impl Request {
    pub fn database(&self) -> &Arc<Database> {
        self.authorized.database()
    }

    /// Parses a client's body as a JSON object. An empty body counts as `{}`.
    pub fn parse<T: DeserializeOwned>(&self) -> Result<T, HttpError> {
        if self.body.len() > BODY_BYTES_MAX {
            let message = format!("the body is larger than {BODY_BYTES_MAX} bytes, the limit for buckets");
            return Err(HttpError::new(Code::RequestTooLarge, message));
        }
        let text =
            orion_api::text::decode(&self.body).map_err(|error| invalid(format!("invalid body: {error}")))?;
        let object = match text.trim_start().chars().next() {
            None => "{}",
            Some('{') => &text,
            Some(_) => return Err(invalid("the body must be a JSON object")),
        };
        serde_json::from_str(object).map_err(|error| invalid(format!("invalid body: {error}")))
    }

    /// Announces that the request's write leaves work for the background.
    pub async fn need_worker(&mut self) -> Result<(), HttpError> {
        self.worker = self.background.register(self.authorized.database()).await?;
        Ok(())
    }

    /// Adopts the read policy of the request's bucket, and announces a write's background work.
    ///
    /// INVARIANT: if this replica does not know the bucket, the strictest policy applies, because the bucket
    /// may be new. Tested by `a_follower_serves_buckets_by_their_consistency`.
    async fn enter_bucket(&mut self, access: Access) -> Result<(), HttpError> {
        let name = self.bucket.clone();
        let find = job::new("buckets: find", Access::Read, move |transaction| {
            Bucket::find(transaction, &name)
        });
        if access == Access::Read || self.database().remote_leader().is_some() {
            // A follower need not catch up for a write that it forwards.
            self.authorized.options().read_policy = ReadPolicy::Local;
        }
        let bucket = self.authorized.call(find).await?.output;
        let consistency = bucket.as_ref().map_or(Consistency::Paranoid, |it| it.consistency);
        self.authorized.options().read_policy = self.policy.unwrap_or(consistency.read_policy());
        if access == Access::Write && bucket.is_some_and(|it| it.needs_worker()) {
            self.need_worker().await?;
        }
        Ok(())
    }

    /// Runs a job in the request's bucket, and replies with its result.
    pub async fn reply_in_bucket<T: Serialize + Send + 'static>(mut self, job: Job<T>) -> Reply {
        self.enter_bucket(job.access()).await?;
        self.reply(job).await
    }

    /// Reads a key. A 404 has a session token too, because the client may have seen a delete.
    pub async fn look_up(mut self, job: Job<Lookup>) -> Reply {
        self.enter_bucket(Access::Read).await?;
        let Called {
            output,
            seen,
            reservation,
        } = self.authorized.call(job).await?;
        let reply = |output: String| {
            let called = Called {
                output,
                seen,
                reservation,
            };
            reply::of_call(&self.authorized, called, "application/json")
        };
        match output {
            Lookup::Found(body) => Ok(reply(body)),
            Lookup::Missing(message) => {
                let mut response = HttpError::new(Code::NotFound, message).into_response();
                if let Some(token) = reply(String::new()).headers_mut().remove(SESSION_TOKEN) {
                    response.headers_mut().insert(SESSION_TOKEN, token);
                }
                Ok(response)
            }
        }
    }

    /// Runs a job, and replies with its result.
    pub async fn reply<T: Serialize + 'static>(mut self, job: Job<T>) -> Reply {
        let called = self.authorized.call(Replying(job)).await?;
        if let Some(worker) = self.worker {
            worker.notify_one();
        }
        Ok(reply::of_call(&self.authorized, called, "application/json"))
    }
}
