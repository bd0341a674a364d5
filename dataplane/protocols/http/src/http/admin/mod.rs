//! The routes of the admin API, `/_orion/v1/…`.
//!
//! Requests and replies are JSON. The handlers make no decisions: they call [`Admin`], which the server
//! implements. Authentication is a layer around these routes. The OpenAPI document is generated from the
//! operations and checked in as `dataplane/api/openapi.json`.

mod limited;
mod namespaces;
mod openapi;
mod operations;
mod reply;
mod special;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::Router;
use axum::body::Body;
use axum::extract::{Request, State};
use axum::middleware::{Next, from_fn};
use axum::response::IntoResponse;
use axum::routing::get;
use http::{Method, Uri};
use orion_api::DatabaseName;
use orion_api::admin::{Precondition, ROOT};

pub(super) use limited::Limited;
pub use openapi::document;
use reply::{Json, invalid, no_such_path, query};
pub use special::transfer_router;

pub(super) use orion_web::admin::BODY_BYTES_MAX;
pub use orion_web::admin::{
    Admin, Copy, Created, Error, FleetAdmin, HistoryAdmin, ImportAdmin, Locator, OverviewAdmin,
    PlacementAdmin, RolloutAdmin, TenantAdmin,
};

type Server = State<Arc<dyn Admin>>;

/// Returns the router of the admin API.
pub fn router(admin: Arc<dyn Admin>) -> Router {
    let routes = operations::routes()
        .merge(special::routes())
        .route("/openapi.json", get(openapi))
        .fallback(no_such_path)
        .method_not_allowed_fallback(reply::no_such_method)
        .with_state(Arc::clone(&admin));
    Router::new()
        .nest(ROOT, routes)
        .merge(namespaces::routes().with_state(admin))
}

/// Makes admin `routes` cover a fleet. The caller must check the token first.
pub fn cover_fleet(routes: Router, locator: Arc<dyn Locator>) -> Router {
    routes.layer(from_fn(move |request: Request, next: Next| {
        let locator = Arc::clone(&locator);
        async move {
            let (parts, mut body) = request.into_parts();
            let mut bytes = bytes::Bytes::new();
            if locator.reads_body(&parts) {
                bytes = reply::bytes(&parts.headers, body, BODY_BYTES_MAX).await?;
                body = Body::from(bytes.clone());
            }
            Ok::<_, Error>(match locator.locate(&parts, &bytes).await? {
                Some(page) => Json(page).into_response(),
                None => next.run(Request::from_parts(parts, body)).await,
            })
        }
    }))
}

/// Whether a request deletes by name rather than by id. Repeating such a request could delete an object that
/// another client has created in between.
pub(super) fn deletes_by_name(method: &Method, uri: &Uri) -> bool {
    if method == Method::DELETE && uri.path().starts_with(namespaces::ROOT) {
        return true;
    }
    let Some(path) = uri.path().strip_prefix(ROOT).filter(|_| method == Method::DELETE) else {
        return false;
    };
    let has_id = || query(uri).is_ok_and(|Precondition { id }| id.is_some());
    path.starts_with("/objects/") || (path.starts_with("/databases/") && !has_id())
}

async fn openapi() -> impl IntoResponse {
    (
        [(http::header::CONTENT_TYPE, "application/json")],
        openapi::CHECKED_IN,
    )
}

fn parse_name(name: &str) -> Result<DatabaseName, Error> {
    name.parse().map_err(invalid)
}
