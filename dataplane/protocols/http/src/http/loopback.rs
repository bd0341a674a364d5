//! [`Loopback`] lets a route send requests to the server that it is a part of.

use super::connections::Routes;
use super::dispatch::Dispatcher;
use super::status::HttpError;
use crate::hrana::Databases;
use axum::body::Body;
use axum::response::IntoResponse;
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use orion_api::Code;
use orion_api::client::{Client, Handler, PendingReply};
use std::sync::{Arc, OnceLock, Weak};

/// A handle to a [`Dispatcher`] that can be given to the routes before the dispatcher exists.
pub struct Loopback<D: Databases> {
    /// Weak, because the dispatcher owns the routes that hold this handle.
    dispatcher: OnceLock<Weak<Dispatcher<D>>>,
}

impl<D: Databases> Loopback<D> {
    /// Creates a handle that is not connected yet.
    pub fn new() -> Arc<Loopback<D>> {
        Arc::new(Loopback {
            dispatcher: OnceLock::new(),
        })
    }

    /// Sends all later requests to `dispatcher`. Only the first call has an effect.
    pub fn connect(&self, dispatcher: &Arc<Dispatcher<D>>) {
        self.dispatcher.get_or_init(|| Arc::downgrade(dispatcher));
    }

    /// The dispatcher, unless the server is starting or stopping.
    pub fn dispatcher(&self) -> Result<Arc<Dispatcher<D>>, HttpError> {
        let dispatcher = self.dispatcher.get().and_then(Weak::upgrade);
        dispatcher.ok_or_else(|| HttpError::new(Code::Unavailable, "the server is starting or stopping"))
    }

    /// Returns a client without a token.
    pub fn client(self: &Arc<Self>) -> Client {
        Client::in_process(Arc::clone(self) as _)
    }
}

impl<D: Databases> std::fmt::Debug for Loopback<D> {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Loopback")
    }
}

impl<D: Databases> Handler for Loopback<D> {
    fn handle(&self, request: Request<Full<Bytes>>) -> PendingReply {
        let dispatcher = self.dispatcher();
        Box::pin(async move {
            let response = match dispatcher {
                Ok(dispatcher) => dispatcher.answer(request.map(Body::new)).await,
                Err(error) => error.into_response(),
            };
            response.map(|body| body.map_err(std::io::Error::other).boxed_unsync())
        })
    }
}
