//! Redis's protocol for Orion's databases.
#![allow(missing_docs)]
use orion_http::http::gateway::*;
use std::sync::Arc;
pub struct Server;
impl Server {
    pub fn start(
        _: Gateway,
        _: Arc<orion_engine::node::Node>,
        _: tokio_util::sync::CancellationToken,
    ) -> Arc<Server> {
        Arc::new(Server)
    }
    pub fn router(self: &Arc<Self>) -> axum::Router {
        axum::Router::new()
    }
}
impl Protocol for Server {
    fn serve(self: Arc<Self>, _: Socket) -> futures::future::BoxFuture<'static, ()> {
        Box::pin(async {})
    }
    fn refuse(self: Arc<Self>, _: Socket, _: String) -> futures::future::BoxFuture<'static, ()> {
        Box::pin(async {})
    }
}
