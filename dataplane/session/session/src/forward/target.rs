//! A [`Target`] is another group that requests are relayed to.
//!
//! A small request goes over a [`Stream`]. Any other has a connection of its own, and so has every request
//! while there is no stream, as with an earlier release or a proxy that allows no upgrade.
//!
//! A paused or hung server still accepts connections, and a request may rightly take minutes. So a request
//! that waits makes sure that its target still answers a probe. All requests to one target share the probes.

use super::frames::{PATH, PROTOCOL};
use super::stream::Stream;
use axum::body::Body;
use http::{HeaderValue, Method, Request, Response, StatusCode, Uri, header};
use hyper_util::rt::TokioIo;
use orion_api::client::{self, Relay};
use orion_raft::peer::take_if_small;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::Mutex;
use tokio::time::{Instant, sleep, timeout};

/// How long a request waits before the first probe, and how long the outcome of a probe counts.
pub(super) const PROBE_INTERVAL: Duration = Duration::from_secs(2);

/// How long the target has to answer a probe.
pub(super) const PROBE_TIMEOUT: Duration = Duration::from_secs(8);

/// The time after a failed attempt to open a stream until the next one.
const REOPEN_AFTER: Duration = Duration::from_secs(10);

pub(super) struct Target {
    relay: Relay<Body>,
    url: String,
    /// The value of `Host`.
    authority: String,
    streaming: parking_lot::Mutex<Streaming>,
    /// When the last probe ended, and whether it timed out.
    probed: Mutex<Option<(Instant, bool)>>,
}

enum Streaming {
    /// No stream is opened before this time.
    Paused(Instant),
    Open(Arc<Stream>),
}

impl Target {
    pub(super) fn new(relay: Relay<Body>, url: &str) -> Target {
        let authority = url.parse::<Uri>().ok().and_then(|url| url.into_parts().authority);
        Target {
            relay,
            url: url.to_owned(),
            authority: authority.map_or_else(String::new, |authority| authority.to_string()),
            streaming: Streaming::Paused(Instant::now()).into(),
            probed: Mutex::default(),
        }
    }

    /// Sends a request once.
    ///
    /// INVARIANT: a request does not outlast its target's silence by more than a few seconds, so that it can
    /// go to the group that has taken over. Tested by
    /// `a_request_does_not_wait_for_a_paused_group_across_its_takeover`.
    pub(super) async fn send(
        self: &Arc<Self>,
        request: Request<Body>,
    ) -> Result<Response<Body>, client::Error> {
        let (head, mut body) = request.into_parts();
        let small = (head.method == Method::POST)
            .then(|| take_if_small(&mut body))
            .flatten();
        if let Some((small, stream)) = small.as_ref().zip(self.stream())
            && let Some(sent) = stream.send(&self.authority, &head, small).await.transpose()
        {
            return sent.map_err(|error| client::Error::Lost {
                server: self.url.clone(),
                source: error.into(),
            });
        }
        let is_small = small.is_some();
        let request = Request::from_parts(head, small.map_or(body, Body::from));
        let reply = Box::pin(self.send_alone(request)).await?;
        if is_small {
            self.prepare_stream();
        }
        Ok(reply)
    }

    fn stream(&self) -> Option<Arc<Stream>> {
        match &*self.streaming.lock() {
            Streaming::Open(stream) => Some(Arc::clone(stream)),
            Streaming::Paused(_) => None,
        }
    }

    /// Starts to open a stream for later requests, unless there is one or an attempt has just failed.
    fn prepare_stream(self: &Arc<Self>) {
        let streaming = &mut *self.streaming.lock();
        match streaming {
            Streaming::Open(stream) if stream.takes_requests() => return,
            Streaming::Paused(until) if Instant::now() < *until => return,
            _ => *streaming = Streaming::Paused(Instant::now() + REOPEN_AFTER),
        }
        // The task has no owner, because it must outlast this target's place in the cache. It ends by itself.
        let target = Arc::clone(self);
        tokio::spawn(async move {
            if let Err(error) = target.run_stream().await {
                tracing::debug!(url = target.url, %error, "a relay stream has ended");
            }
        });
    }

    async fn run_stream(&self) -> Result<(), Box<dyn std::error::Error + Send + Sync>> {
        let request = Request::get(PATH)
            .header(header::CONNECTION, HeaderValue::from_static("upgrade"))
            .header(header::UPGRADE, HeaderValue::from_static(PROTOCOL));
        let reply = timeout(PROBE_TIMEOUT, self.relay.send(request.body(Body::empty())?)).await??;
        if reply.status() != StatusCode::SWITCHING_PROTOCOLS {
            return Err(format!("the upgrade was answered with {}", reply.status()).into());
        }
        let io = TokioIo::new(hyper::upgrade::on(reply).await?);
        let stream = Arc::<Stream>::default();
        *self.streaming.lock() = Streaming::Open(Arc::clone(&stream));
        Ok(stream.run(io).await?)
    }

    async fn send_alone(&self, request: Request<Body>) -> Result<Response<Body>, client::Error> {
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
        *probe.uri_mut() = Uri::from_static("/livez");
        let is_silent = timeout(PROBE_TIMEOUT, self.relay.send(probe)).await.is_err();
        *probed = Some((Instant::now(), is_silent));
        is_silent
    }
}
