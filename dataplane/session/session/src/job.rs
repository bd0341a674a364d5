//! A [`Job`] is a [`Procedure`] that is written as a closure.

use crate::{Abort, Procedure, Transaction};
use bytes::Bytes;
use orion_api::Code;
use orion_engine::database::Access;
use serde::Serialize;
use std::borrow::Cow;
use uuid::Uuid;

/// One transaction. The methods of [`Procedure`] describe its parts.
pub struct Job<T> {
    name: Cow<'static, str>,
    access: Access,
    schema: &'static [&'static str],
    keeps_to_rights: bool,
    prepares: Option<Uuid>,
    body: Box<Body<T>>,
}

type Body<T> = dyn Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync;

impl<T> Job<T> {
    /// Creates a job on the tables of `schema`.
    pub fn new(
        name: impl Into<Cow<'static, str>>,
        access: Access,
        schema: &'static [&'static str],
        body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
    ) -> Job<T> {
        Job {
            name: name.into(),
            access,
            schema,
            keeps_to_rights: false,
            prepares: None,
            body: Box::new(body),
        }
    }

    /// See [`Procedure::keeps_to_rights`].
    pub fn keeping_to_rights(self) -> Job<T> {
        Job {
            keeps_to_rights: true,
            ..self
        }
    }

    /// See [`Procedure::prepares`].
    pub fn preparing(self, transaction: Uuid) -> Job<T> {
        Job {
            prepares: Some(transaction),
            ..self
        }
    }
}

impl<T: Send + 'static> Procedure for Job<T> {
    type Output = T;
    const SCHEMA: &'static [&'static str] = &[];

    fn name(&self) -> &str {
        &self.name
    }

    fn access(&self) -> Access {
        self.access
    }

    fn schema(&self) -> &'static [&'static str] {
        self.schema
    }

    fn keeps_to_rights(&self) -> bool {
        self.keeps_to_rights
    }

    fn prepares(&self) -> Option<Uuid> {
        self.prepares
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> Result<T, Abort> {
        (self.body)(transaction)
    }
}

/// A job whose result is a JSON reply, which an idempotency key can replay.
pub struct Replying<T>(pub Job<T>);

impl<T: Serialize + 'static> Procedure for Replying<T> {
    type Output = Bytes;
    const SCHEMA: &'static [&'static str] = &[];

    fn name(&self) -> &str {
        &self.0.name
    }

    fn access(&self) -> Access {
        self.0.access
    }

    fn schema(&self) -> &'static [&'static str] {
        self.0.schema
    }

    fn keeps_to_rights(&self) -> bool {
        self.0.keeps_to_rights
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
