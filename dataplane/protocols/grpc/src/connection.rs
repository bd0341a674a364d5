//! Serves the calls of one HTTP/2 connection, and tells the listener whether it has any.

use futures::future::BoxFuture;
use http::{Request, Response};
use http_body_util::BodyExt;
use hyper::body::Incoming;
use hyper::server::conn::http2;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use orion_listener::Socket;
use orion_listener::connections::Activity;
use std::convert::Infallible;
use std::pin::pin;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::timeout;
use tonic::body::Body;

/// LIMIT: the calls of a connection. A client queues further ones.
const CALLS_MAX: u32 = 128;

/// How long calls may go on once the server stops. Streams may never end.
const STOP_GRACE: Duration = Duration::from_secs(5);

pub(crate) type Route = Box<dyn Fn(Request<Incoming>) -> BoxFuture<'static, Response<Body>> + Send + Sync>;

/// Counts a call until its reply is dropped.
struct Running(watch::Sender<usize>);

impl Drop for Running {
    fn drop(&mut self) {
        self.0.send_modify(|calls| *calls -= 1);
    }
}

pub(crate) async fn serve(mut socket: Socket, route: Route) {
    if socket.accept_tls(Some(b"h2")).await.is_err() {
        return;
    }
    let (io, presence) = socket.into_transport();
    let (counter, mut calls) = watch::channel(0);
    let service = hyper::service::service_fn(|request: Request<Incoming>| {
        // A client without a token must not keep its connection by a call that it leaves open.
        let running = request.uri().path().starts_with("/orion.").then(|| {
            counter.send_modify(|calls| *calls += 1);
            Running(counter.clone())
        });
        let response = route(request);
        async move {
            let keep = move |frame| {
                let _running = &running;
                frame
            };
            Ok::<_, Infallible>(response.await.map(|body| body.map_frame(keep)))
        }
    });
    let mut builder = http2::Builder::new(TokioExecutor::new());
    builder.timer(TokioTimer::new()).max_concurrent_streams(CALLS_MAX);
    let mut connection = pin!(builder.serve_connection(TokioIo::new(io), service));
    loop {
        let is_idle = *calls.borrow_and_update() == 0;
        presence.show(Activity::Working);
        if is_idle {
            presence.show(Activity::Idle);
        }
        tokio::select! {
            _ = &mut connection => return,
            () = presence.stopping() => break,
            _ = calls.changed() => {}
            // This comes before the listener's own timeout, so that the client is told.
            () = tokio::time::sleep(presence.idle_timeout() * 3 / 4), if is_idle => break,
        }
    }
    presence.show(Activity::Working);
    connection.as_mut().graceful_shutdown();
    tokio::select! {
        _ = &mut connection => return,
        () = presence.stopping() => {}
        // A call that has crossed the notice runs to its end.
        _ = async { tokio::time::sleep(STOP_GRACE).await; calls.wait_for(|it| *it == 0).await.is_ok() } => {}
    }
    drop(timeout(STOP_GRACE, connection).await);
}
