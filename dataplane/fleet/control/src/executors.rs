//! The [`Executor`]s through which the server runs statements itself. It has no key to sign a token with.

use futures::future::BoxFuture;
use orion_api::client;
use orion_api::hrana::{Batch, BatchResult, Outcome, PipelineRequest, Request, Response};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{self, Access, Database, Sandbox};
use orion_migrate::Executor;
use orion_session::Sessions;
use orion_session::hrana::{Placement, Plan, Texts, Unit};
use std::sync::Arc;

/// A database of this node. The statements count as no usage, and pass a block.
pub(crate) struct Local<'a> {
    pub sessions: &'a Sessions,
    pub target: Arc<Database>,
}

impl Local<'_> {
    pub async fn run(&self, request: Request) -> Result<Response, client::Error> {
        let (baton, requests) = (None, vec![request, Request::Close]);
        let outcomes = (self.sessions).run_as_server(&self.target, PipelineRequest { baton, requests });
        first(outcomes.await.map_err(refused)?)
    }
}

impl Executor for Local<'_> {
    fn batch(&self, batch: Batch) -> BoxFuture<'_, Result<BatchResult, client::Error>> {
        Box::pin(async move { of_batch(self.run(Request::Batch(batch)).await?) })
    }
}

/// A temporary branch.
pub(crate) struct Sandboxed(pub Sandbox);

impl Executor for Sandboxed {
    fn batch(&self, batch: Batch) -> BoxFuture<'_, Result<BatchResult, client::Error>> {
        Box::pin(async move {
            let plan = Plan::new(vec![Request::Batch(batch), Request::Close], &mut Texts::default());
            let mut unit = Unit::new(plan, Access::Write, Reservation::of(&MemoryPool::unlimited()));
            unit.place(Placement::Own);
            let (outcomes, _) = self.0.run(unit).await.map_err(refused)?.into_outcomes();
            of_batch(first(outcomes)?)
        })
    }
}

fn refused(error: database::Error) -> client::Error {
    client::Error::Refused {
        status: orion_web::status(error.code.kind()),
        code: Some(error.code.as_str().to_owned()),
        message: error.message,
    }
}

fn first(outcomes: Vec<Outcome>) -> Result<Response, client::Error> {
    match outcomes.into_iter().next() {
        Some(Outcome::Ok(response)) => Ok(response),
        Some(Outcome::Error(error)) => Err(error.into()),
        None => Err(client::Error::Protocol("an empty reply".into())),
    }
}

fn of_batch(response: Response) -> Result<BatchResult, client::Error> {
    match response {
        Response::Batch(result) => Ok(result),
        _ => Err(client::Error::Protocol("a batch has no batch result".into())),
    }
}
