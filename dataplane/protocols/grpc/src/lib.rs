//! The gRPC service of `docs/reference/orion.proto`, with the standard health and reflection services.
//!
//! - `connection` serves HTTP/2 on a socket of the listener, so the node's limits on connections apply.
//! - `call` authenticates a call, and limits its time and the memory of its messages.
//! - `sql` and `changes` have the methods. They take and return encoded messages, because the decoders of Hrana count
//!   a message's parts before they allocate.

mod call;
mod changes;
mod connection;
mod sql;
mod status;

use futures::future::BoxFuture;
use http::{Request, Response};
use hyper::body::Incoming;
use orion_listener::{MessageLimits, Protocol, Socket};
use orion_session::Gateway;
use orion_web::Readiness;
use std::net::IpAddr;
use std::sync::Arc;
use tonic::Status;
use tonic::body::Body;
use tonic_health::ServingStatus;
use tonic_health::pb::health_server::HealthServer;
use tonic_health::server::{HealthReporter, HealthService};
use tower::ServiceExt;

/// The compiled `.proto` file. `tests/functions/test_grpc.py` checks that it is current.
const DESCRIPTORS: &[u8] = include_bytes!("orion.binpb");

const SERVICE: &str = "orion.v1.Sql";

/// LIMIT: a message to the services that need no token.
const PUBLIC_BYTES_MAX: usize = 4 << 10;

/// What the front end needs from its server.
pub struct Parts {
    /// Runs statements.
    pub gateway: Gateway,
    /// Serves the change feed.
    pub feed: Arc<orion_feed::Server>,
    /// Decides the health service's answer.
    pub readiness: Readiness,
    /// The limits on what a client sends.
    pub messages: MessageLimits,
}

/// The gRPC front end of a node.
pub struct Server {
    parts: Parts,
    health: HealthReporter,
}

impl Server {
    /// Creates the front end.
    pub fn new(parts: Parts) -> Arc<Server> {
        let health = HealthReporter::new();
        Arc::new(Server { parts, health })
    }

    async fn route(self: Arc<Self>, request: Request<Incoming>, client: Option<IpAddr>) -> Response<Body> {
        let reflection = || {
            tonic_reflection::server::Builder::configure()
                .register_encoded_file_descriptor_set(DESCRIPTORS)
                .register_encoded_file_descriptor_set(tonic_health::pb::FILE_DESCRIPTOR_SET)
        };
        let valid = "the descriptors are part of the program";
        let Ok(response) = match request.uri().path().split('/').nth(1).unwrap_or_default() {
            SERVICE => Ok(call::answer(self, request, client)
                .await
                .unwrap_or_else(Status::into_http)),
            "grpc.health.v1.Health" => {
                self.report_health().await;
                let service = HealthServer::new(HealthService::from_health_reporter(self.health.clone()));
                service
                    .max_decoding_message_size(PUBLIC_BYTES_MAX)
                    .oneshot(request)
                    .await
            }
            "grpc.reflection.v1.ServerReflection" => {
                let service = reflection().build_v1().expect(valid);
                service
                    .max_decoding_message_size(PUBLIC_BYTES_MAX)
                    .oneshot(request)
                    .await
            }
            "grpc.reflection.v1alpha.ServerReflection" => {
                let service = reflection().build_v1alpha().expect(valid);
                service
                    .max_decoding_message_size(PUBLIC_BYTES_MAX)
                    .oneshot(request)
                    .await
            }
            _ => Ok(Status::unimplemented(format!("this server has the service {SERVICE}")).into_http()),
        };
        response
    }

    async fn report_health(&self) {
        let status = match (self.parts.readiness)() {
            Ok(()) => ServingStatus::Serving,
            Err(_) => ServingStatus::NotServing,
        };
        for service in ["", SERVICE] {
            self.health.set_service_status(service, status).await;
        }
    }

    /// Reports each change of the node's readiness to the clients that watch its health. It never returns.
    pub async fn follow_health(self: Arc<Self>) {
        let mut was_ready = None;
        loop {
            let is_ready = Some((self.parts.readiness)().is_ok());
            if std::mem::replace(&mut was_ready, is_ready) != is_ready {
                self.report_health().await;
            }
            tokio::time::sleep(std::time::Duration::from_secs(1)).await;
        }
    }
}

impl Protocol for Server {
    fn traffic(&self) -> Option<&'static orion_core::traffic::Traffic> {
        Some(&orion_core::traffic::GRPC)
    }

    fn serve(self: Arc<Self>, socket: Socket) -> BoxFuture<'static, ()> {
        let client = socket.address();
        let route = move |request| Box::pin(Arc::clone(&self).route(request, client)) as _;
        Box::pin(connection::serve(socket, Box::new(route)))
    }

    fn refuse(self: Arc<Self>, socket: Socket, message: String) -> BoxFuture<'static, ()> {
        let refuse = move |_| Box::pin(std::future::ready(Status::unavailable(&message).into_http())) as _;
        Box::pin(connection::serve(socket, Box::new(refuse)))
    }
}
