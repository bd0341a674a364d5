//! Adapts closures to the session layer's [`Procedure`].

use crate::store;
use bytes::Bytes;
use orion_api::Code;
use orion_engine::database::Access;
use orion_session::{Abort, Procedure, Transaction};
use serde::Serialize;

/// One transaction on the tables of buckets.
pub(crate) struct Job<T> {
    name: &'static str,
    access: Access,
    body: Box<Body<T>>,
}

type Body<T> = dyn Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync;

impl<T> Job<T> {
    pub fn new(
        name: &'static str,
        access: Access,
        body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
    ) -> Job<T> {
        let body = Box::new(body);
        Job { name, access, body }
    }
}

impl<T: Send + 'static> Procedure for Job<T> {
    type Output = T;
    const SCHEMA: &'static [&'static str] = store::SCHEMA;

    fn name(&self) -> &str {
        self.name
    }

    fn access(&self) -> Access {
        self.access
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<T, Abort> {
        (self.body)(transaction)
    }
}

/// A job whose result is a JSON reply, which an idempotency key can replay.
pub(crate) struct Replying<T>(pub Job<T>);

impl<T: Serialize + 'static> Procedure for Replying<T> {
    type Output = Bytes;
    const SCHEMA: &'static [&'static str] = store::SCHEMA;

    fn name(&self) -> &str {
        self.0.name
    }

    fn access(&self) -> Access {
        self.0.access
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<Bytes, Abort> {
        let reply = serde_json::to_vec(&(self.0.body)(transaction)?);
        reply
            .map(Bytes::from)
            .map_err(|error| Abort::new(Code::Internal, error.to_string()))
    }

    fn record(output: &Bytes) -> Option<Bytes> {
        Some(output.clone())
    }

    fn replay(record: Bytes) -> Option<Bytes> {
        Some(record)
    }
}
