//! A [`Target`] is another group that requests are relayed to.
//!
//! A paused or hung server still accepts connections, and a request may rightly take minutes. So a request
//! that waits makes sure that its target still answers a probe. All requests to one target share the probes.

use axum::body::Body;
use http::{Request, Response};
use orion_api::client::{self, Relay};
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// How long a request waits before the first probe, and how long the outcome of a probe counts.
const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How long the target has to answer a probe.
const PROBE_TIMEOUT: Duration = Duration::from_secs(8);

pub(super) struct Target {
    relay: Relay<Body>,
    url: String,
    /// When the last probe ended, and whether it timed out.
    probed: Mutex<Option<(Instant, bool)>>,
}

impl Target {
    pub(super) fn new(relay: Relay<Body>, url: &str) -> Target {
        Target {
            relay,
            url: url.to_owned(),
            probed: Mutex::default(),
        }
    }

    /// Sends a request once.
    ///
    /// INVARIANT: a request does not outlast its target's silence by more than a few seconds, so that it can
    /// go to the group that has taken over. Tested by
    /// `a_request_does_not_wait_for_a_paused_group_across_its_takeover`.
    pub(super) async fn send(&self, request: Request<Body>) -> Result<Response<Body>, client::Error> {
        tokio::select! {
            biased;
            reply = self.relay.send(request) => Ok(reply?.map(Body::new)),
            () = self.wait_until_silent() => Err(client::Error::Lost {
                server: self.url.clone(),
                source: "the server has stopped answering".into(),
            }),
        }
    }

    async fn wait_until_silent(&self) {
        loop {
            sleep(PROBE_INTERVAL).await;
            if Box::pin(self.is_silent()).await {
                return;
            }
        }
    }

    /// Any reply counts as a sign of life. So does a refused connection, because a server that is shutting
    /// down still completes its requests.
    async fn is_silent(&self) -> bool {
        let mut probed = self.probed.lock().await;
        if let Some((_, is_silent)) = probed.filter(|(at, _)| at.elapsed() < PROBE_INTERVAL) {
            return is_silent;
        }
        let mut probe = Request::new(Body::empty());
        *probe.uri_mut() = http::Uri::from_static("/livez");
        let is_silent = timeout(PROBE_TIMEOUT, self.relay.send(probe)).await.is_err();
        *probed = Some((Instant::now(), is_silent));
        is_silent
    }
}
