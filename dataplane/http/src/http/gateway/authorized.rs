//! A request whose token was accepted for a database on this node.

use super::{Called, Gateway, Procedure, call};
use crate::hrana::token;
use crate::http::body::Arrival;
use crate::http::headers::{Asked, SESSION_TOKEN};
use crate::http::state::Admitted;
use crate::http::{Dispatcher, HttpError, cohort, pipeline};
use axum::body::Body;
use axum::response::Response;
use bytes::Bytes;
use http::request::Parts;
use orion_engine::database::{Access, Database, Databases, IdempotencyKey, RequestOptions};
use sha2::{Digest, Sha256};
use std::pin::pin;
use std::sync::Arc;

/// The right to run one request.
pub struct Authorized {
    pub(super) dispatcher: Arc<Dispatcher<Arc<Databases>>>,
    pub(super) admitted: Admitted<Arc<Database>>,
    pub(super) key: Option<IdempotencyKey>,
}

impl Gateway {
    /// Authorizes an HTTP request, and then reads its body. `database` is the name in its path.
    pub async fn receive(
        &self,
        database: Option<&str>,
        parts: &Parts,
        body: Body,
    ) -> Result<(Authorized, Bytes), HttpError> {
        let (dispatcher, mut body) = (self.dispatcher()?, Arrival::of(parts, body));
        let copy = |_: &mut Asked, bytes: &[u8]| Ok(Bytes::copy_from_slice(bytes));
        let (mut admitted, bytes) = dispatcher
            .http()
            .receive(database, parts, &mut body, copy, |_| 1)
            .await?;
        let key = admitted.asked.idempotency_key.take().map(|key| {
            let hash = Sha256::new_with_prefix(format!("{} {}\n", parts.method, parts.uri.path()));
            let request_hash = hash.chain_update(&bytes).finalize().into();
            IdempotencyKey { key, request_hash }
        });
        let authorized = Authorized {
            dispatcher,
            admitted,
            key,
        };
        Ok((authorized, bytes))
    }
}

impl Authorized {
    /// The request's database.
    pub fn database(&self) -> &Arc<Database> {
        &self.admitted.database
    }

    /// The token's access and the request's read policy.
    pub fn options(&mut self) -> &mut RequestOptions {
        &mut self.admitted.asked.options
    }

    /// Runs a procedure on this node. The request's idempotency key applies to the first one that writes.
    pub async fn call<P: Procedure>(&mut self, procedure: P) -> Result<Called<P::Output>, HttpError> {
        let (http, database) = (self.dispatcher.http(), &self.admitted.database);
        let options = &mut self.admitted.asked.options;
        options.idempotency = self.key.take_if(|_| procedure.access() == Access::Write);
        let _permit = http.permit(database, None)?;
        let reservation = http.service.new_reservation(database);
        let called = cohort::stage(pin!(call(database, procedure, options, reservation))).await;
        // The body is charged once.
        options.body_bytes = 0;
        Ok(called?)
    }

    /// Builds a 200 reply that holds its memory reservation until it is sent. Its `x-orion-session-token`
    /// header lets a later request see at least what this one saw.
    pub fn reply(&self, called: Called<impl Into<Vec<u8>>>, content_type: &'static str) -> Response {
        let mut response = pipeline::reply_of(called.output.into(), called.reservation, content_type);
        if let Ok(token) = token::encode(called.seen, self.admitted.database.secret()).try_into() {
            response.headers_mut().insert(SESSION_TOKEN, token);
        }
        response
    }
}
