//! Load shedding: [`LoadShedder`] sends an overload error on connections that exceed the limit.
//!
//! It reads the request head first, because many clients treat a reply that precedes their request as a
//! connection failure. It then briefly discards what the client still sends, because closing a socket with
//! unread bytes resets the connection and loses the reply.
//!
//! LIMIT: the number and the duration of these rejections are bounded. Further connections are closed without
//! a reply.

use super::limits::Limits;
use super::served::builder;
use crate::http::HttpError;
use axum::response::{IntoResponse, Response};
use http::Request;
use hyper::body::Incoming;
use hyper::server::conn::http1::Builder;
use hyper::service::service_fn;
use hyper_util::rt::TokioIo;
use orion_api::Code;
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
    builder: Builder,
    most: usize,
}

impl LoadShedder {
    pub(super) fn new(limits: Limits) -> LoadShedder {
        let mut builder = builder(&limits);
        builder.keep_alive(false);
        LoadShedder {
            places: Arc::new(Semaphore::new(limits.leaving())),
            builder,
            most: limits.most,
        }
    }

    pub(super) fn reject<Io>(&self, io: Io, tasks: &TaskTracker)
    where
        Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
    {
        let Ok(place) = Arc::clone(&self.places).try_acquire_owned() else {
            return;
        };
        let (builder, most) = (self.builder.clone(), self.most);
        tasks.spawn(async move {
            let _place = place;
            // A client that is too slow does not get the reply.
            let _ = tokio::time::timeout(TIME, refuse(io, builder, most)).await;
        });
    }
}

async fn refuse<Io>(io: Io, builder: Builder, most: usize)
where
    Io: AsyncRead + AsyncWrite + Send + Unpin + 'static,
{
    let service = service_fn(|_: Request<Incoming>| async move { Ok::<_, Infallible>(refusal(most)) });
    let connection = builder.serve_connection(TokioIo::new(io), service);
    if let Ok(parts) = connection.without_shutdown().await {
        let mut io = parts.io.into_inner();
        let _ = io.shutdown().await;
        let _ = tokio::io::copy(&mut io.take(DROPPED_BYTES), &mut tokio::io::sink()).await;
    }
}

fn refusal(most: usize) -> Response {
    let message = format!(
        "all {most} connections of this node are busy; retry later, use fewer connections, or raise limits.connections_max"
    );
    HttpError::new(Code::Overloaded, message).into_response()
}
