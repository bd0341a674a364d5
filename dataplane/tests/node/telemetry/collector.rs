//! An OTLP collector on the loopback address, which keeps what it receives.

use axum::Router;
use axum::routing::post;
use bytes::Bytes;
use http::HeaderMap;
use opentelemetry_proto::tonic::collector::trace::v1::ExportTraceServiceRequest;
use opentelemetry_proto::tonic::common::v1::KeyValue;
use opentelemetry_proto::tonic::common::v1::any_value::Value;
use opentelemetry_proto::tonic::trace::v1::{ResourceSpans, Span};
use parking_lot::Mutex;
use prost::Message;
use std::sync::Arc;

pub struct Collector {
    pub url: String,
    pub exports: Arc<Mutex<Vec<(HeaderMap, ResourceSpans)>>>,
}

impl Collector {
    pub async fn start() -> Collector {
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0")
            .await
            .expect("a port");
        let collector = Collector {
            url: format!("http://{}", listener.local_addr().expect("bound")),
            exports: Arc::default(),
        };
        let exports = Arc::clone(&collector.exports);
        let receive = async move |headers: HeaderMap, body: Bytes| {
            for spans in ExportTraceServiceRequest::decode(body)
                .expect("OTLP")
                .resource_spans
            {
                exports.lock().push((headers.clone(), spans));
            }
        };
        tokio::spawn(axum::serve(listener, Router::new().route("/v1/traces", post(receive))).into_future());
        collector
    }

    /// All spans, in the order in which they began.
    pub fn spans(&self) -> Vec<Span> {
        let exports = self.exports.lock();
        let scopes = exports.iter().flat_map(|(_, spans)| &spans.scope_spans);
        let mut spans = Vec::from_iter(scopes.flat_map(|scope| scope.spans.clone()));
        spans.sort_by_key(|span| span.start_time_unix_nano);
        spans
    }
}

/// The value of an attribute as text. It is empty if the attribute is missing.
pub fn attribute(attributes: &[KeyValue], key: &str) -> String {
    let found = attributes.iter().find(|it| it.key == key);
    match found.and_then(|it| it.value.clone()?.value) {
        Some(Value::StringValue(text)) => text,
        Some(Value::IntValue(number)) => number.to_string(),
        _ => String::new(),
    }
}
