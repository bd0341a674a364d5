//! Serves the route tables of services and of other protocols.

use super::{Http, HttpError, procedures, read_small_body};
use async_trait::async_trait;
use axum::Router;
use axum::body::Body;
use axum::extract::{FromRequestParts, RawPathParams, Request};
use axum::routing::{MethodFilter, any, on};
use bytes::Bytes;
use http::HeaderMap;
use http::request::Parts;
use orion_api::Code;
use orion_session::{Authorized, NodeDatabases};
use orion_web::{Call, Host, Routes};
use std::sync::Arc;

/// Turns a table into a router. Its routes reject untrusted web pages while authentication is disabled.
pub fn mount(http: &Arc<Http<NodeDatabases>>, routes: Routes) -> Router {
    routes
        .0
        .into_iter()
        .fold(Router::new(), |router, (path, method, handler)| {
            let http = Arc::clone(http);
            let serve = async move |request: Request| {
                let (mut parts, body) = request.into_parts();
                http.check_page(&parts)?;
                let segments = RawPathParams::from_request_parts(&mut parts, &()).await;
                let segments = segments
                    .map_err(|_| HttpError::new(Code::InvalidRequest, "a name in the path is not UTF-8"))?;
                let segments = Vec::from_iter(
                    segments
                        .iter()
                        .map(|(name, value)| (name.to_owned(), value.to_owned())),
                );
                handler(Call {
                    parts,
                    segments,
                    body,
                    host: http,
                })
                .await
            };
            match method.and_then(|method| MethodFilter::try_from(method).ok()) {
                Some(method) => router.route(&path, on(method, serve)),
                None => router.route(&path, any(serve)),
            }
        })
}

#[async_trait]
impl Host for Http<NodeDatabases> {
    async fn receive(
        &self,
        database: &str,
        parts: &Parts,
        body: Body,
    ) -> Result<(Authorized, Bytes), HttpError> {
        procedures::receive(self, Some(database), parts, body).await
    }

    fn only_calls(&self, token: &str) -> bool {
        self.auth.only_calls(token)
    }

    async fn read_small(&self, headers: &HeaderMap, body: Body, bytes_max: u64) -> Result<Bytes, HttpError> {
        read_small_body(headers, body, bytes_max, self.settings.body_pace).await
    }
}
