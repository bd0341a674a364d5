//! The HTTP routes.
//!
//! Every path starts with the database. Without it, `/kv/dump` would be both a key and the dump of a database
//! named `kv`.

mod buckets;
mod keys;
mod merge;
mod request;
mod settings;

use crate::Server;
use crate::store::BUILT_IN;
use http::Method;
use orion_api::Code;
use orion_web::{HttpError, Reply, Routes};
use request::Request;
use serde::Serialize;
use std::sync::Arc;

/// The reply to a DELETE. A missing target is no error, because the delete can still affect a key's peers.
///
/// A second PUT or DELETE could undo another client's write. So a node that loses the reply to a forwarded
/// one repeats it only if it has an idempotency key, and otherwise returns `ORION_COMMIT_UNKNOWN`.
#[derive(Serialize)]
struct Deleted {
    deleted: bool,
}

/// Adds routes whose handlers get an authorized request.
struct Table<'a> {
    server: &'a Arc<Server>,
    routes: Routes,
    /// The bucket of a route such as `/kv/{key}`.
    built_in: Option<&'static str>,
}

impl Table<'_> {
    fn route<F>(&mut self, path: &str, method: Method, handler: fn(Request) -> F)
    where
        F: Future<Output = Reply> + Send + 'static,
    {
        let (server, built_in) = (Arc::clone(self.server), self.built_in);
        self.routes.add(method, path, move |call| {
            let request = Request::admit(Arc::clone(&server), call, built_in);
            async move { handler(request.await?).await }
        });
    }

    fn add_keys(&mut self, bucket: &str) {
        let path = |suffix| format!("/{{database}}/{bucket}/{{key}}{suffix}");
        self.route(&path(""), Method::GET, keys::get);
        self.route(&path(""), Method::PUT, keys::put);
        self.route(&path(""), Method::DELETE, keys::delete);
        self.route(&path("/add"), Method::POST, keys::add);
        self.route(&path("/remove"), Method::POST, keys::remove);
        self.route(&path("/increment"), Method::POST, keys::increment);
        self.route(&path("/decrement"), Method::POST, keys::decrement);
    }
}

pub(crate) fn all(server: &Arc<Server>) -> Routes {
    let (routes, built_in) = (Routes::default(), None);
    let mut table = Table {
        server,
        routes,
        built_in,
    };
    table.route("/{database}/buckets", Method::GET, buckets::list);
    table.route("/{database}/buckets", Method::POST, buckets::create);
    table.route("/{database}/buckets/{bucket}", Method::GET, buckets::get);
    table.route("/{database}/buckets/{bucket}", Method::PATCH, buckets::update);
    table.route("/{database}/buckets/{bucket}", Method::DELETE, buckets::delete);
    table.route("/{database}/buckets/{bucket}/merge", Method::POST, merge::merge);
    table.add_keys("bucket/{bucket}");
    for (name, _) in BUILT_IN {
        table.built_in = Some(name);
        table.add_keys(name);
    }
    table.routes
}

fn invalid(message: impl ToString) -> HttpError {
    HttpError::new(Code::InvalidRequest, message.to_string())
}
