//! Live queries, webhooks, procedures, schedules, locks, and work across databases.

mod across;
mod definitions;
mod reacting;
mod transfers;

use crate::site::{Site, eventually};
use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Full};
use orion_api::client::{Relay, Trust};
use orion_api::{Code, Value};
use serde_json::Value as Json;

/// A client for the JSON routes of one server. A route is a method and a path, such as `GET /app/schedules`.
#[derive(Clone)]
pub struct Api {
    relay: Relay<Full<Bytes>>,
    token: Option<String>,
}

impl Api {
    pub fn at(url: &str, token: Option<&str>) -> Api {
        Api {
            relay: Relay::new(url, &Trust::default()).expect("a URL"),
            token: token.map(str::to_owned),
        }
    }

    /// The error is the body of a refusal, or says why no reply came.
    pub async fn send(&self, route: &str, body: impl ToString) -> Result<Json, String> {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let mut request = Request::builder().method(method).uri(path);
        if let Some(token) = &self.token {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let request = request.body(body.to_string().into()).expect("a request");
        let reply = self.relay.send(request).await;
        let (head, body) = reply.map_err(|error| error.to_string())?.into_parts();
        let body = body
            .collect()
            .await
            .map_err(|error| error.to_string())?
            .to_bytes();
        match head.status.is_success() {
            true => Ok(serde_json::from_slice(&body).expect("JSON")),
            false => Err(String::from_utf8_lossy(&body).into_owned()),
        }
    }

    pub async fn ok(&self, route: &str, body: impl ToString) -> Json {
        let reply = self.send(route, body).await;
        reply.unwrap_or_else(|error| panic!("{route}: {error}"))
    }

    /// Asserts the code of a refusal, and returns its body.
    async fn refused(&self, route: &str, body: impl ToString, code: Code) -> String {
        let error = self.send(route, body).await.expect_err(route);
        assert!(error.contains(code.as_str()), "{route}: {error}");
        error
    }

    /// Repeats a GET until its reply is as `wanted`.
    pub async fn until(&self, path: &str, wanted: impl Fn(&Json) -> bool) -> Json {
        eventually(path, async || match self.send(&format!("GET {path}"), "").await {
            Ok(reply) if wanted(&reply) => Ok(reply),
            other => Err(other),
        })
        .await
    }
}

/// Repeats a query until the server answers it.
async fn integer(site: &Site, database: &str, sql: &str) -> i64 {
    match eventually(sql, async || site.sql(database, sql).await).await {
        Value::Integer(integer) => integer,
        other => panic!("{sql}: {other:?}"),
    }
}

async fn reaches(site: &Site, database: &str, sql: &str, wanted: i64) {
    eventually(sql, async || match integer(site, database, sql).await {
        found if found == wanted => Ok(()),
        found => Err(found),
    })
    .await;
}
