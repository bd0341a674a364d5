//! [`Direct`] gives the reconciler a [`Client`] for one local database.
//!
//! The server's routes need a token, and the server has no key to sign one. So this client skips the routes,
//! and can only send pipelines to its own database.

use axum::Json;
use axum::response::IntoResponse;
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use orion_api::client::{Client, Handler, PendingReply};
use orion_api::hrana::PipelineReply;
use orion_api::{Code, NodeId};
use orion_core::memory_pool::MemoryPool;
use orion_engine::database::{Database, Error, RequestOptions};
use orion_http::hrana::{Outcomes, Service, StreamLimits};
use orion_http::http::HttpError;
use std::sync::Arc;
use std::time::Duration;

/// A reply has a result for each statement of a migration, or the names in the schema.
const REPLY_BYTES: u64 = 16 << 20;

#[derive(Clone)]
pub(super) struct Direct {
    service: Arc<Service<Arc<Database>>>,
    database: Arc<Database>,
}

impl Direct {
    pub(super) fn client(node: NodeId, database: Arc<Database>) -> Client {
        let replies = MemoryPool::new(REPLY_BYTES, 0, Duration::ZERO);
        let service = Arc::new(Service::new(node, StreamLimits::default(), replies));
        Client::in_process(Arc::new(Direct { service, database }))
    }

    async fn pipeline(&self, body: &[u8]) -> Result<PipelineReply, Error> {
        let malformed = |error: serde_json::Error| Error::new(Code::Internal, error.to_string());
        let request = serde_json::from_slice(body).map_err(malformed)?;
        let answer = self
            .service
            .pipeline(&self.database, request, &RequestOptions::default())
            .await?;
        let results = match answer.outcomes {
            Outcomes::Fresh(results) => results,
            Outcomes::Stored(reply) => serde_json::from_slice(&reply).map_err(malformed)?,
        };
        Ok(PipelineReply {
            results,
            ..PipelineReply::default()
        })
    }
}

impl Handler for Direct {
    fn handle(&self, request: Request<Full<Bytes>>) -> PendingReply {
        let direct = self.clone();
        Box::pin(async move {
            let Ok(body) = request.into_body().collect().await;
            let reply = direct.pipeline(&body.to_bytes()).await;
            let response = reply.map(Json).map_err(HttpError::from).into_response();
            response.map(|body| body.map_err(std::io::Error::other).boxed_unsync())
        })
    }
}

impl std::fmt::Debug for Direct {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_tuple("Direct").field(&self.database.id()).finish()
    }
}
