//! Spans, their W3C trace context, and their export by OTLP over HTTP.
//!
//! The OpenTelemetry SDK samples, batches and retries, and reads the standard `OTEL_` variables. Nothing is
//! installed globally, so several servers can run in one process.

use crate::{CLOSE_TIMEOUT, Error};
use http::HeaderMap;
use opentelemetry::propagation::TextMapPropagator;
use opentelemetry::trace::{SpanBuilder, SpanKind, Status, TraceContextExt, TracerProvider};
use opentelemetry::{Context, KeyValue, Value};
use opentelemetry_http::{HeaderExtractor, HeaderInjector};
use opentelemetry_otlp::{Protocol, SpanExporter, WithExportConfig};
use opentelemetry_sdk::Resource;
use opentelemetry_sdk::propagation::TraceContextPropagator;
use opentelemetry_sdk::resource::EnvResourceDetector;
use opentelemetry_sdk::trace::{Sampler, SdkTracer, SdkTracerProvider};
use url::Url;

/// The path at which a collector accepts traces.
const PATH: &str = "/v1/traces";

/// Where traces go, and how many.
#[derive(Clone, Debug, PartialEq)]
pub struct Options {
    /// The collector's URL, with or without `/v1/traces`.
    pub endpoint: Url,
    /// The fraction of new traces that are recorded. A span with a parent follows the parent's decision.
    pub sample_rate: f64,
}

/// Starts spans, and exports them when they have ended.
#[derive(Debug)]
pub struct Tracer {
    provider: SdkTracerProvider,
    tracer: SdkTracer,
}

impl Tracer {
    /// Starts the exporter. The collector does not have to be reachable.
    pub fn start(options: &Options) -> Result<Tracer, Error> {
        let base = options.endpoint.as_str().trim_end_matches('/');
        let exporter = SpanExporter::builder()
            .with_http()
            .with_protocol(Protocol::HttpBinary)
            .with_endpoint(format!("{}{PATH}", base.trim_end_matches(PATH)))
            .build()?;
        let new_traces = Sampler::TraceIdRatioBased(options.sample_rate);
        let provider = SdkTracerProvider::builder()
            .with_sampler(Sampler::ParentBased(Box::new(new_traces)))
            .with_resource(resource())
            .with_batch_exporter(exporter)
            .build();
        let tracer = provider.tracer("orion");
        Ok(Tracer { provider, tracer })
    }

    /// Starts the span of a request. Its caller names it with [`Span::end`], when the route is known.
    pub fn span(&self, parent: Parent<'_>) -> Span {
        let remote = |headers| TraceContextPropagator::new().extract(&HeaderExtractor(headers));
        let (kind, context) = match parent {
            Parent::Remote(headers) => (SpanKind::Server, remote(headers)),
            Parent::Local(span) => (SpanKind::Internal, span.0.clone()),
            Parent::Linked(_) => (SpanKind::Server, Context::new()),
        };
        let builder = SpanBuilder::from_name("request").with_kind(kind);
        let span = Span(context.with_span(builder.start_with_context(&self.tracer, &context)));
        if let Parent::Linked(headers) = parent {
            let linked = remote(headers).span().span_context().clone();
            if linked.is_valid() {
                span.0.span().add_link(linked, Vec::new());
            }
        }
        span
    }

    pub(crate) fn close(&self) {
        if let Err(error) = self.provider.shutdown_with_timeout(CLOSE_TIMEOUT) {
            tracing::warn!(%error, "the last spans were not exported");
        }
    }
}

/// Describes this process. Later sources override earlier ones.
fn resource() -> Resource {
    let name = std::env::var("OTEL_SERVICE_NAME").ok();
    let name = name.filter(|name| !name.is_empty());
    Resource::builder()
        .with_service_name("orion")
        .with_attribute(KeyValue::new("service.version", env!("CARGO_PKG_VERSION")))
        .with_detector(Box::new(EnvResourceDetector::new()))
        .with_attributes(name.map(|name| KeyValue::new("service.name", name)))
        .build()
}

/// The trace that a new span belongs to.
#[derive(Clone, Copy, Debug)]
pub enum Parent<'a> {
    /// The trace in the `traceparent` header, or a new one if that is absent or invalid.
    Remote(&'a HeaderMap),
    /// The trace of another request in this process.
    Local(&'a Span),
    /// A new trace, which links to the one in the `traceparent` header.
    Linked(&'a HeaderMap),
}

/// A span. One that was not sampled records nothing, but passes that decision on.
#[derive(Debug)]
pub struct Span(Context);

impl Span {
    /// Whether the span was sampled and has not ended.
    pub fn is_recording(&self) -> bool {
        self.0.span().is_recording()
    }

    /// Adds an attribute.
    pub fn set(&self, key: &'static str, value: impl Into<Value>) {
        self.0.span().set_attribute(KeyValue::new(key, value));
    }

    /// Marks the span as failed.
    pub fn fail(&self) {
        self.0.span().set_status(Status::error(""));
    }

    /// Makes this span the parent of the request that has these headers.
    pub fn propagate(&self, headers: &mut HeaderMap) {
        TraceContextPropagator::new().inject_context(&self.0, &mut HeaderInjector(headers));
    }

    /// Names the span and queues it for export.
    pub fn end(&self, name: String) {
        let span = self.0.span();
        span.update_name(name);
        span.end();
    }
}
