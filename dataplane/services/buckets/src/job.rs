//! Transactions on the tables of buckets.

use crate::store;
use orion_engine::database::Access;
use orion_session::{Abort, Transaction};

pub(crate) use orion_session::{Job, Replying};

pub(crate) fn new<T>(
    name: &'static str,
    access: Access,
    body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
) -> Job<T> {
    Job::new(name, access, store::SCHEMA, body)
}
