//! The client for the Kubernetes API server.
//!
//! The operator must not overload the API server, and must stop writing when it loses the Lease. Every
//! request is counted in the metrics. Every write also waits for the token [`Bucket`] and must pass the
//! [`Gate`].
//!
//! INVARIANT: only reads are sent while the Gate is closed. Tested by
//! `a_closed_gate_lets_only_reads_through`.

use crate::lease::Gate;
use crate::metrics::{Metrics, Requests};
use http::{Method, Request, Response, StatusCode, header};
use kube::client::Body;
use kube::{Client, Config};
use std::future::Future;
use std::pin::Pin;
use std::sync::{Arc, Mutex, PoisonError};
use std::task::{Context, Poll};
use std::time::{Duration, Instant};
use tower::{BoxError, Service};

/// How long all writes rest when the server has too much to do and does not say how long.
const THROTTLE: Duration = Duration::from_secs(1);

/// The longest rest that a server may ask for.
const THROTTLE_MAX: Duration = Duration::from_secs(30);

/// A server that says nothing for so long is taken as gone.
const ANSWER_TIME_MAX: Duration = Duration::from_secs(30);

/// One bucket of tokens for all writes. Each write takes one; they come back at an even pace.
pub struct Bucket {
    interval: Duration,
    burst: u32,
    /// When the bucket is full again. Everything else follows from it.
    full: Mutex<Instant>,
}

impl Bucket {
    /// So many writes in a second, and a second's worth at once.
    pub fn new(writes_per_second: u32) -> Bucket {
        let rate = writes_per_second.max(1);
        Bucket {
            interval: Duration::from_secs(1) / rate,
            burst: rate,
            full: Mutex::new(Instant::now()),
        }
    }

    /// Takes a token, and says from when on it counts.
    fn take(&self, now: Instant) -> Instant {
        let mut full = self.full.lock().unwrap_or_else(PoisonError::into_inner);
        *full = (*full).max(now) + self.interval;
        let waits = full
            .saturating_duration_since(now)
            .saturating_sub(self.interval * self.burst);
        now + waits
    }

    /// Nothing for so long: the server said so.
    fn throttle(&self, now: Instant, time: Duration) {
        let mut full = self.full.lock().unwrap_or_else(PoisonError::into_inner);
        *full = (*full).max(now + time + self.interval * self.burst);
    }
}

/// Writes that must not go on.
#[derive(Debug, thiserror::Error)]
#[error("this replica is no longer the leader; the write was not sent")]
struct Closed;

/// A client that retries reads when the server is busy, as kube's does, but never retries writes.
///
/// INVARIANT: the caller of a write sees every response. kube would retry a write for minutes, bypassing the
/// [`Gate`] and the [`Bucket`]. It would also retry an eviction that a budget refused, based on a stale plan.
/// Tested by `only_reads_are_repeated`.
pub fn connect(config: Config) -> kube::Result<Client> {
    let namespace = config.default_namespace.clone();
    let with = |default_retry| {
        let mut config = config.clone();
        config.default_retry = default_retry;
        Client::try_from(config)
    };
    let (reads, writes) = (with(true)?, with(false)?);
    let either = tower::service_fn(move |request: Request<Body>| {
        let client = if request.method() == Method::GET {
            &reads
        } else {
            &writes
        }
        .clone();
        async move { client.send(request).await }
    });
    Ok(Client::new(either, namespace))
}

/// A client whose requests are counted, and whose writes wait for `bucket` and need `gate` to be open.
pub fn measured(client: &Client, metrics: Arc<Metrics>, bucket: Arc<Bucket>, gate: Gate) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = Measured {
        inner: client.clone(),
        metrics,
        bucket: Some((bucket, gate)),
    };
    Client::new(service, namespace)
}

/// A client whose requests are only counted: for the Lease, which must not wait.
pub fn counted(client: &Client, metrics: Arc<Metrics>) -> Client {
    let namespace = client.default_namespace().to_owned();
    let service = Measured {
        inner: client.clone(),
        metrics,
        bucket: None,
    };
    Client::new(service, namespace)
}

#[derive(Clone)]
struct Measured {
    inner: Client,
    metrics: Arc<Metrics>,
    bucket: Option<(Arc<Bucket>, Gate)>,
}

type Answer = Pin<Box<dyn Future<Output = Result<Response<Body>, BoxError>> + Send>>;

impl Service<Request<Body>> for Measured {
    type Response = Response<Body>;
    type Error = BoxError;
    type Future = Answer;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), BoxError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Answer {
        let own = self.clone();
        Box::pin(async move { own.send(request).await })
    }
}

impl Measured {
    async fn send(self, request: Request<Body>) -> Result<Response<Body>, BoxError> {
        let verb = verb(&request);
        // An eviction that a budget refuses is no sign of too much work.
        let is_eviction = request.uri().path().ends_with("/eviction");
        if verb != "GET" && verb != "WATCH" {
            self.wait().await?;
        }
        // An answer begins soon; what comes after its head, such as a watch, has its own time.
        let answer = tokio::time::timeout(ANSWER_TIME_MAX, self.inner.send(request)).await;
        let answer = answer.unwrap_or_else(|late| Err(kube::Error::Service(late.into())));
        let code = answer.as_ref().map_or(0, |answer| answer.status().as_u16());
        self.metrics
            .requests
            .get_or_create(&Requests { verb, code })
            .inc();
        if let (Ok(answer), Some((bucket, _))) = (&answer, &self.bucket)
            && answer.status() == StatusCode::TOO_MANY_REQUESTS
            && !is_eviction
        {
            let asked = answer.headers().get(header::RETRY_AFTER);
            let seconds = asked.and_then(|value| value.to_str().ok()?.parse().ok());
            bucket.throttle(
                Instant::now(),
                seconds.map_or(THROTTLE, Duration::from_secs).min(THROTTLE_MAX),
            );
        }
        Ok(answer?)
    }

    async fn wait(&self) -> Result<(), BoxError> {
        let Some((bucket, gate)) = &self.bucket else {
            return Ok(());
        };
        let waiting = Waiting::new(&self.metrics);
        tokio::time::sleep_until(bucket.take(Instant::now()).into()).await;
        drop(waiting);
        match gate.is_open() {
            true => Ok(()),
            false => Err(Closed.into()),
        }
    }
}

/// Counts a waiting write until it is dropped, so that a cancelled write is uncounted too.
struct Waiting<'a>(&'a Metrics);

impl<'a> Waiting<'a> {
    fn new(metrics: &'a Metrics) -> Waiting<'a> {
        metrics.writes_waiting.inc();
        Waiting(metrics)
    }
}

impl Drop for Waiting<'_> {
    fn drop(&mut self) {
        self.0.writes_waiting.dec();
    }
}

fn verb(request: &Request<Body>) -> &'static str {
    let is_watch = request
        .uri()
        .query()
        .is_some_and(|query| query.contains("watch=true"));
    match *request.method() {
        Method::GET if is_watch => "WATCH",
        Method::GET => "GET",
        Method::POST => "POST",
        Method::PUT => "PUT",
        Method::PATCH => "PATCH",
        Method::DELETE => "DELETE",
        _ => "OTHER",
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use std::sync::atomic::{AtomicBool, Ordering};

    #[test]
    fn a_burst_is_let_through_and_then_an_even_pace() {
        let bucket = Bucket::new(100);
        let now = Instant::now();
        let waits: Vec<Duration> = (0..150).map(|_| bucket.take(now) - now).collect();
        assert!(waits[..100].iter().all(Duration::is_zero), "{waits:?}");
        assert_eq!(waits[149], Duration::from_millis(500));
        // After a rest of the writers there is a burst again, and not more than one.
        let later = now + Duration::from_secs(60);
        let waits: Vec<Duration> = (0..101).map(|_| bucket.take(later) - later).collect();
        assert_eq!(waits[99..], [Duration::ZERO, Duration::from_millis(10)]);
    }

    #[test]
    fn a_server_that_has_too_much_to_do_is_left_alone() {
        let bucket = Bucket::new(100);
        let now = Instant::now();
        bucket.throttle(now, Duration::from_secs(3));
        let wait = bucket.take(now) - now;
        assert!(wait >= Duration::from_secs(3), "{wait:?}");
    }

    #[tokio::test]
    async fn only_reads_are_repeated() {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let url = format!("http://{}", listener.local_addr().expect("bound"));
        let is_busy = Arc::new(AtomicBool::new(false));
        let once = Arc::clone(&is_busy);
        let answer = move || match once.swap(false, Ordering::SeqCst) {
            true => std::future::ready(StatusCode::TOO_MANY_REQUESTS),
            false => std::future::ready(StatusCode::OK),
        };
        tokio::spawn(axum::serve(listener, axum::Router::new().fallback(answer)).into_future());
        let client = connect(Config::new(url.parse().expect("a URL"))).expect("a client");
        for (method, heard) in [(Method::GET, 200), (Method::POST, 429), (Method::PATCH, 429)] {
            is_busy.store(true, Ordering::SeqCst);
            let request = Request::builder().method(&method).uri("/api").body(Body::empty());
            let answer = client.send(request.expect("a request")).await;
            assert_eq!(answer.expect("it answers").status(), heard, "{method}");
        }
    }

    #[tokio::test]
    async fn a_closed_gate_lets_only_reads_through() {
        let answer = tower::service_fn(|_: Request<Body>| async {
            Ok::<_, BoxError>(Response::new(Body::from(b"{}".to_vec())))
        });
        let metrics = Arc::new(Metrics::default());
        let bucket = Arc::new(Bucket::new(100));
        let client = Client::new(answer, "default");
        let send = |client: Client, method| async move {
            let request = Request::builder().method(method).uri("/api").body(Body::empty());
            client.send(request.expect("a request")).await
        };
        let closed = measured(&client, Arc::clone(&metrics), Arc::clone(&bucket), Gate::closed());
        assert!(send(closed.clone(), Method::GET).await.is_ok());
        for method in [Method::POST, Method::PUT, Method::PATCH, Method::DELETE] {
            assert!(send(closed.clone(), method).await.is_err());
        }
        let open = measured(&client, metrics, bucket, Gate::always());
        assert!(send(open, Method::POST).await.is_ok());
    }
}
