//! Sends messages to one peer. It follows no redirects.

use super::{Acknowledgement, Credentials, Error, Message};
use crate::json;
use crate::state::Type;
use crate::store::FORMAT;
use crate::store::keys::Row;
use http::{HeaderValue, Request, StatusCode, header};
use orion_api::Code;
use orion_api::client::Relay;
use orion_api::error::ErrorBody;
use orion_web::{Body, to_bytes};
use serde_json::value::RawValue;
use std::time::Duration;

const TIMEOUT: Duration = Duration::from_secs(30);
const REPLY_BYTES_MAX: usize = 32 << 10;

pub(crate) struct Client {
    relay: Relay<Body>,
    path: String,
    kind: Type,
    authorization: Option<HeaderValue>,
}

impl Client {
    pub async fn new(
        url: String,
        bucket: &str,
        kind: Type,
        credentials: &Credentials,
    ) -> Result<Client, Error> {
        let trust = credentials.trust()?;
        // This reads the platform's root certificates from disk.
        let relay = tokio::task::spawn_blocking(move || Relay::new(&url, &trust).map_err(Error::failed));
        Ok(Client {
            relay: relay.await.map_err(Error::failed)??,
            path: format!("/buckets/{bucket}/merge"),
            kind,
            authorization: credentials.authorization()?,
        })
    }

    pub async fn send(&self, ttl_seconds: Option<u32>, rows: &[Row]) -> Result<Acknowledgement, Error> {
        let exchange = tokio::time::timeout(TIMEOUT, self.exchange(self.request(ttl_seconds, rows)?)).await;
        exchange.map_err(|_| Error::Failed(format!("the peer did not reply in {} s", TIMEOUT.as_secs())))?
    }

    fn request(&self, ttl_seconds: Option<u32>, rows: &[Row]) -> Result<Request<Body>, Error> {
        let states = rows
            .iter()
            .map(|row| match serde_json::from_str::<&RawValue>(&row.state) {
                Ok(state) => Ok((row.key.clone(), state)),
                Err(error) => Err(Error::Rejected(format!("the stored state is invalid: {error}"))),
            });
        let message = Message {
            format: FORMAT,
            kind: self.kind,
            ttl_seconds,
            keys: states.collect::<Result<_, _>>()?,
        };
        let mut request = Request::post(&self.path).header(header::CONTENT_TYPE, "application/json");
        if let Some(authorization) = &self.authorization {
            request = request.header(header::AUTHORIZATION, authorization);
        }
        request.body(json::encode(&message).into()).map_err(Error::failed)
    }

    async fn exchange(&self, request: Request<Body>) -> Result<Acknowledgement, Error> {
        let (head, body) = self
            .relay
            .send(request)
            .await
            .map_err(Error::failed)?
            .into_parts();
        let body = to_bytes(Body::new(body), REPLY_BYTES_MAX)
            .await
            .unwrap_or_default();
        if head.status == StatusCode::OK {
            let unexpected = |_| Error::Failed("the peer's reply is not an acknowledgement".into());
            return serde_json::from_slice(&body).map_err(unexpected);
        }
        // Only Orion's errors are quoted, because another server's reply may not be meant for the tenant.
        let message = match serde_json::from_slice::<ErrorBody>(&body) {
            Ok(body) if Code::from_name(&body.code).is_some() => {
                format!("the peer returned {}: {}", head.status, body.error)
            }
            _ => format!("the peer returned {}", head.status),
        };
        Err(match head.status {
            StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE => Error::Rejected(message),
            _ => Error::Failed(message),
        })
    }
}
