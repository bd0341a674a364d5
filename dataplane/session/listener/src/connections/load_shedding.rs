//! Load shedding: [`LoadShedder`] sends an overload error on connections that exceed the limit.
//!
//! It reads the request head first, because many clients treat a reply that precedes their request as a
//! connection failure. It then briefly discards what the client still sends, because closing a socket with
//! unread bytes resets the connection and loses the reply.
//!
//! LIMIT: the number and the duration of these rejections are bounded. Further connections are closed without
//! a reply.

use super::limits::Limits;
use super::served::{Routes, builder};
use axum::response::{IntoResponse, Response};
use http::{Request, StatusCode};
use hyper::body::Incoming;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use orion_api::Code;
use orion_api::error::ErrorBody;
use orion_session::fields;
use std::convert::Infallible;
use std::sync::Arc;
use std::time::Duration;
use tokio::io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt};
use tokio::sync::Semaphore;
use tokio_util::task::TaskTracker;

/// The time limit for rejecting one connection.
const TIME: Duration = Duration::from_secs(2);
/// Bytes that are read after the reply.
const DROPPED_BYTES: u64 = 1 << 20;

/// Rejects connections that exceed the limit.
pub(super) struct LoadShedder {
    places: Arc<Semaphore>,
}

impl LoadShedder {
    pub(super) fn new(limits: Limits) -> LoadShedder {
        LoadShedder {
            places: Arc::new(Semaphore::new(limits.leaving())),
        }
    }

    pub(super) fn reject(&self, refusal: impl Future<Output = ()> + Send + 'static, tasks: &TaskTracker) {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            return;
        };
        tasks.spawn(async move {
            let _place = place;
            // A client that is too slow does not get the reply.
            let _ = tokio::time::timeout(TIME, refusal).await;
        });
    }
}

pub(super) async fn refuse<Io>(io: Io, routes: impl Routes, limits: Limits)
where
    Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let most = limits.most;
    let service = service_fn(move |request: Request<Incoming>| {
        let reply = routes.refuse(&request.map(drop), refusal(most));
        Box::pin(async move { Ok::<_, Infallible>(reply.await) })
    });
    let connection = builder(&limits)
        .keep_alive(false)
        .serve_connection(TokioIo::new(io), service);
    if let Ok(parts) = connection.without_shutdown().await {
        let mut io = parts.io.into_inner();
        let _ = io.shutdown().await;
        let _ = tokio::io::copy(&mut io.take(DROPPED_BYTES), &mut tokio::io::sink()).await;
    }
}

fn refusal(most: usize) -> Response {
    let headers = [(fields::CODE, Code::Overloaded.as_str()), ("retry-after", "1")];
    let body = axum::Json(ErrorBody::new(Code::Overloaded, message(most)));
    (StatusCode::SERVICE_UNAVAILABLE, headers, body).into_response()
}

pub(super) fn message(most: usize) -> String {
    format!(
        "all {most} connections of this node are busy; retry later, use fewer connections, or raise limits.connections_max"
    )
}
