//! The HTTP client for services outside of Orion: identity providers and the receivers of webhooks.
//!
//! It heeds `HTTPS_PROXY`, `HTTP_PROXY`, `ALL_PROXY` and `NO_PROXY`. It follows no redirect, because that could lead
//! to a URL that the configuration does not allow.

use orion_api::client::Trust;
use orion_core::error_chain;
use std::sync::Arc;
use tokio::sync::OnceCell;

/// Clones share their connections.
#[derive(Clone, Debug, Default)]
pub struct Outbound {
    trust: Trust,
    client: Arc<OnceCell<reqwest::Client>>,
}

impl PartialEq for Outbound {
    fn eq(&self, other: &Outbound) -> bool {
        self.trust == other.trust
    }
}

impl Outbound {
    /// A client that verifies servers with `trust`.
    pub fn trusting(trust: Trust) -> Outbound {
        let client = Arc::default();
        Outbound { trust, client }
    }

    /// Sends a request, and returns the reply whatever its status is.
    pub async fn send(&self, request: http::Request<Vec<u8>>) -> Result<reqwest::Response, String> {
        let client = self.client.get_or_try_init(|| async {
            // This reads the platform's root certificates from disk.
            let trust = self.trust.clone();
            let built = tokio::task::spawn_blocking(move || build(&trust)).await;
            built.map_err(|why| why.to_string())?
        });
        let (client, request) = (client.await?, request.try_into().map_err(describe)?);
        client.execute(request).await.map_err(describe)
    }
}

fn build(trust: &Trust) -> Result<reqwest::Client, String> {
    // A machine without root certificates can still reach http:// URLs.
    let tls = trust.config(true).or_else(|_| trust.config(false));
    let builder = reqwest::Client::builder().tls_backend_preconfigured(tls.map_err(|why| why.to_string())?);
    let builder = builder
        .redirect(reqwest::redirect::Policy::none())
        .user_agent("Orion");
    builder.build().map_err(describe)
}

/// Reads a reply's body, and fails if it is longer than `bytes_max`.
pub async fn read_body(mut reply: reqwest::Response, bytes_max: usize) -> Result<Vec<u8>, String> {
    let mut body = Vec::new();
    while let Some(chunk) = reply.chunk().await.map_err(describe)? {
        body.extend_from_slice(&chunk);
        if body.len() > bytes_max {
            return Err(format!("the reply is larger than {bytes_max} bytes"));
        }
    }
    Ok(body)
}

fn describe(error: reqwest::Error) -> String {
    error_chain::text(&error.without_url())
}
