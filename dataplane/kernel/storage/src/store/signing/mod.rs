//! Signs requests with the store's time when the store refuses the node's.
//!
//! S3 and Azure refuse a request whose signed time is 15 minutes off their own, and Google refuses a token that
//! was issued in its future or has expired. The `object_store` crate always signs with the wall clock. So after
//! a refusal, [`Signing`] compares the request's time with the `Date` of the response. If they differ, it signs
//! the request again with the store's time and repeats it, and signs the following requests that way too.
//!
//! INVARIANT: the store's time is used only while that works, because a proxy may send a wrong `Date`. Tested
//! by `a_wrong_date_of_the_store_breaks_no_signature`.

mod azure;
mod google;
mod s3;
#[cfg(test)]
mod tests;

pub(super) use azure::AzureSigner;
pub(super) use google::GoogleSigner;
pub(super) use s3::S3Signer;

use async_trait::async_trait;
use chrono::{DateTime, Utc};
use http::StatusCode;
use object_store::client::{HttpClient, HttpError, HttpRequest, HttpResponse, HttpService};
use orion_core::checked_clock::{CheckedClock, TOLERANCE};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};

/// One provider's way to put a time into a request.
#[async_trait]
pub(super) trait Signer: std::fmt::Debug + Send + Sync {
    /// The request, signed at another time. `None` if it has no signature that this node can make.
    async fn sign_at(&self, request: &HttpRequest, time: DateTime<Utc>) -> Option<HttpRequest>;
}

/// A client that corrects the time of its requests. The client within it tells `clock` the store's time.
#[derive(Debug)]
pub(super) struct Signing {
    client: HttpClient,
    signer: Arc<dyn Signer>,
    clock: CheckedClock,
    /// Whether the store has accepted its own time after it had refused the node's.
    is_correcting: AtomicBool,
}

impl Signing {
    pub(super) fn new(client: HttpClient, signer: Arc<dyn Signer>, clock: CheckedClock) -> Signing {
        Signing {
            client,
            signer,
            clock,
            is_correcting: AtomicBool::new(false),
        }
    }

    fn store_time(&self) -> Option<DateTime<Utc>> {
        DateTime::from_timestamp_millis(self.clock.store_ms()?.cast_signed())
    }

    /// Sends a request with the store's time. `None` if it cannot be signed.
    async fn send_at(
        &self,
        request: &HttpRequest,
        time: DateTime<Utc>,
    ) -> Result<Option<HttpResponse>, HttpError> {
        let Some(signed) = self.signer.sign_at(request, time).await else {
            return Ok(None);
        };
        let response = self.client.execute(signed).await?;
        self.is_correcting
            .store(!is_refusal(&response), Ordering::Relaxed);
        Ok(Some(response))
    }
}

#[async_trait]
impl HttpService for Signing {
    async fn call(&self, request: HttpRequest) -> Result<HttpResponse, HttpError> {
        let is_correcting = self.is_correcting.load(Ordering::Relaxed);
        let mut corrected = None;
        if let Some(time) = self.store_time().filter(|_| is_correcting) {
            corrected = self
                .send_at(&request, time)
                .await?
                .map(|response| (time, response));
        }
        let (time, response) = match corrected {
            Some(sent) => sent,
            None => (Utc::now(), self.client.execute(request.clone()).await?),
        };
        if !is_refusal(&response) {
            return Ok(response);
        }
        // A refused request has had no effect, so it is safe to repeat.
        let is_skewed = |store: &DateTime<Utc>| (*store - time).abs().to_std().is_ok_and(|by| by > TOLERANCE);
        match self.store_time().filter(is_skewed) {
            Some(store_time) => Ok(self.send_at(&request, store_time).await?.unwrap_or(response)),
            None => Ok(response),
        }
    }
}

/// The response to a HEAD request has no error code, so only the status can tell.
fn is_refusal(response: &HttpResponse) -> bool {
    matches!(
        response.status(),
        StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN
    )
}

fn hmac_sha256(key: &[u8], text: &str) -> aws_lc_rs::hmac::Tag {
    let key = aws_lc_rs::hmac::Key::new(aws_lc_rs::hmac::HMAC_SHA256, key);
    aws_lc_rs::hmac::sign(&key, text.as_bytes())
}

/// A header as text, or the empty text.
fn header<'a>(headers: &'a http::HeaderMap, name: &str) -> &'a str {
    let value = headers.get(name);
    value.and_then(|value| value.to_str().ok()).unwrap_or_default()
}
