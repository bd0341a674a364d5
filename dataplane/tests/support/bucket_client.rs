//! A client for the routes of buckets.

use bytes::Bytes;
use http::{Request, Response};
use http_body_util::{BodyExt, Full};
use orion_api::client::{Relay, Trust};
use serde_json::Value;
use std::time::{Duration, Instant};

/// The buckets of one database. A route is a method and a path, such as `GET /kv/a`.
#[derive(Clone)]
pub struct Buckets {
    relay: Relay<Full<Bytes>>,
    headers: Vec<(&'static str, String)>,
}

impl Buckets {
    pub fn at(url: &str) -> Buckets {
        Buckets::trusting(url, &Trust::default())
    }

    pub fn trusting(url: &str, trust: &Trust) -> Buckets {
        Buckets {
            relay: Relay::new(url, trust).expect("a URL"),
            headers: Vec::new(),
        }
    }

    pub fn with(&self, header: &'static str, value: &str) -> Buckets {
        let mut client = self.clone();
        client.headers.push((header, value.to_owned()));
        client
    }

    pub async fn send(&self, route: &str, body: impl ToString) -> Response<String> {
        let (method, path) = route.split_once(' ').expect("a method and a path");
        let mut request = Request::builder().method(method).uri(path);
        for (name, value) in &self.headers {
            request = request.header(*name, value);
        }
        let request = request.body(body.to_string().into()).expect("a request");
        let (head, body) = self.relay.send(request).await.expect("a reply").into_parts();
        let body = body.collect().await.expect("a body").to_bytes();
        Response::from_parts(head, String::from_utf8(body.into()).expect("UTF-8"))
    }

    pub async fn ok(&self, route: &str, body: impl ToString) -> Value {
        let reply = self.send(route, body).await;
        assert!(reply.status().is_success(), "{route}: {reply:?}");
        serde_json::from_str(reply.body()).expect("JSON")
    }

    pub async fn value(&self, path: &str) -> Value {
        self.ok(&format!("GET {path}"), "").await["value"].take()
    }

    /// Waits until the reply to a GET contains `text`.
    pub async fn shows(&self, path: &str, text: &str) {
        let deadline = Instant::now() + Duration::from_secs(60);
        loop {
            let body = self.send(&format!("GET {path}"), "").await.into_body();
            if body.contains(text) {
                return;
            }
            assert!(Instant::now() < deadline, "{path} does not show {text}: {body}");
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    }

    pub async fn reaches(&self, path: &str, value: impl Into<Value>) {
        self.shows(path, &format!("\"value\":{},", value.into())).await;
    }
}
