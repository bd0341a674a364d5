//! The calls between the Redis front ends of different nodes.

use crate::Server;
use crate::batch::Batch;
use crate::error::Error;
use crate::pubsub::{self, Message};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_api::Code;
use orion_core::contention::block_in_place_if;
use orion_session::{Authorized, Called, Endpoints, Output};

/// Runs a batch.
pub(crate) const BATCH: &str = "/_orion/redis/v1/batch";

/// Sends a message to the subscribers on all members, and returns their number.
pub(crate) const PUBLISH: &str = "/_orion/redis/v1/publish";

/// Does the same for the subscribers on this node only.
pub(crate) const DELIVER: &str = "/_orion/redis/v1/deliver";

/// Acts on the proxy of a subscriber that is connected to another group, or waits for a commit.
pub(crate) const PROXY: &str = "/_orion/redis/v1/proxy";

/// Parsing a larger body would delay the other tasks of its thread.
const LARGE_BYTES: usize = 256 << 10;

impl Endpoints for Server {
    fn routes(&self) -> &'static [&'static str] {
        &[BATCH, PUBLISH, DELIVER, PROXY]
    }

    fn answer<'a>(
        &'a self,
        route: &'static str,
        request: &'a mut Authorized,
        body: Bytes,
    ) -> BoxFuture<'a, Result<Output, orion_session::Error>> {
        Box::pin(async move {
            if route == BATCH {
                return self.run_batch(request, &body).await;
            }
            if route == PROXY {
                if let elsewhere @ Some(_) = request.database().remote_leader() {
                    let error = orion_session::Error::new(Code::NotLeader, "the leader keeps the proxies");
                    return Err(orion_session::Error { elsewhere, ..error });
                }
                request.check_block()?;
                let reply = pubsub::remote::answer(self, request, &body).await;
                return Ok(Output::Bytes(reply.map_err(invalid)?));
            }
            let message = Message::decode(&body).map_err(invalid)?;
            let receivers = match route {
                PUBLISH => pubsub::publish(self, request, &message).await?,
                _ => pubsub::deliver(self, request, &message)?,
            };
            Ok(Output::Bytes(receivers.to_string().into()))
        })
    }
}

impl Server {
    async fn run_batch(
        &self,
        request: &mut Authorized,
        body: &Bytes,
    ) -> Result<Output, orion_session::Error> {
        let batch = block_in_place_if(body.len() > LARGE_BYTES, || Batch::decode(body)).map_err(invalid)?;
        let called = request.call(batch.at(&self.hub)).await;
        self.sweeper.note_use(request.database().name());
        let Called {
            output,
            seen,
            reservation,
        } = called?;
        let output = output.into();
        Ok(Output::Called(Called {
            output,
            seen,
            reservation,
        }))
    }
}

fn invalid(error: Error) -> orion_session::Error {
    orion_session::Error::new(Code::InvalidRequest, error.to_string())
}
