//! Tests of the points at which a request yields to the other requests of its event loop.

use super::fixture::{closed, plain};
use crate::http::connections::Routes;
use crate::http::{cohort, statements};
use axum::body::Body;
use http::Request;
use serde_json::json;
use std::pin::pin;
use std::sync::Arc;

#[tokio::test]
async fn sql_is_a_stage_of_its_own_on_every_route() {
    let batch = json!({"batch": {"steps": [{"stmt": {"sql": "SELECT 1"}}]}});
    for (path, body) in [
        ("/app/v2/pipeline", closed(&["SELECT 1"])),
        ("/app/v3/cursor", batch),
        ("/app/", json!({"statements": ["SELECT 1"]})),
    ] {
        let server = plain().await;
        let routes: axum::Router = statements().with_state(Arc::clone(&server.http));
        let request = Request::post(path).body(Body::from(body.to_string()));
        let mut answer = pin!(cohort::serve(routes.answer(request.expect("a request"))));
        for ran in [0, 1] {
            assert!(futures::poll!(&mut answer).is_pending(), "{path}");
            assert_eq!(server.http.databases.app().counts().0, ran, "{path}");
        }
        assert_eq!(answer.await.status(), 200, "{path}");
    }
}
