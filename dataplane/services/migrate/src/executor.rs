//! An [`Executor`] runs the statements of migrations: a client of a server, or the server itself.

use orion_api::client::{self, Client, SqlOptions, StatementTime};
use orion_api::hrana::{Batch, BatchResult, ReadPolicy};
use std::pin::Pin;

type Pending<'a> = Pin<Box<dyn Future<Output = Result<BatchResult, client::Error>> + Send + 'a>>;

/// One database.
pub trait Executor: Sync {
    /// Runs a batch on a connection of its own. Its reads see every acknowledged write.
    fn batch(&self, batch: Batch) -> Pending<'_>;
}

impl Executor for Client {
    fn batch(&self, batch: Batch) -> Pending<'_> {
        // The database's default policy may allow stale reads.
        let options = SqlOptions {
            read_policy: Some(ReadPolicy::Strong),
            statement_time: Some(StatementTime::Unlimited),
            ..SqlOptions::default()
        };
        Box::pin(async move { Client::batch(self, batch, &options).await })
    }
}
