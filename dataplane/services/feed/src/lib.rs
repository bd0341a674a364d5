//! `GET /{database}/changes`: a database's change feed as server-sent events.
//!
//! The database records its own changes in a table (`sql::change_feed` in `orion-sqlite`). This crate only
//! reads that table, as an ordinary client with the subscriber's token and with strong reads. So it sends
//! only durable changes, stops when the token does, and follows the database through failovers and moves.
//!
//! A `Reader` turns pages of the table into events, and a `Subscription` decides when to read. It reads a
//! page only when the connection has taken the last one, and holds no transaction in between.
//!
//! INVARIANT: a subscriber never delays a write, and one that does not read is disconnected. Tested by
//! `a_subscriber_that_does_not_read_is_cut_off_and_resumes`.

mod permits;
mod position;
mod reader;
mod subscription;

use futures::{Stream, StreamExt};
use http::request::Parts;
use http::{HeaderName, Method, header};
use orion_api::client::Client;
use orion_api::error::ErrorBody;
use orion_api::{Code, Version};
use orion_web::{Body, Call, HttpError, Routes};
use orion_web::{IntoResponse, Response};
use std::convert::Infallible;
use std::sync::Arc;
use subscription::Subscription;
use tokio_util::sync::CancellationToken;

pub use permits::{Permit, Permits};
pub use position::{Position, Start};
pub use reader::{Item, Reader, Source, off};

/// Returns the version of this node's replica of a database, or `None` if the node has none.
pub type LocalVersion = Box<dyn Fn(&str) -> Option<Version> + Send + Sync>;

/// What the feed needs from its server.
pub struct Server {
    /// A client of the server, without a token.
    pub client: Client,
    /// Tells an idle subscription that there may be new events.
    pub version: LocalVersion,
    /// Limits the subscribers.
    pub permits: Arc<Permits>,
    /// Ends all streams.
    pub stop: CancellationToken,
}

impl Server {
    /// Streams the feed of the client's database in pages, until the server stops. An empty page is a heartbeat.
    pub async fn subscribe(
        self: Arc<Self>,
        client: Client,
        start: Start,
        tables: Vec<String>,
    ) -> Result<impl Stream<Item = Result<Vec<Item>, HttpError>>, HttpError> {
        let database = client.database().unwrap_or_default().to_owned();
        let mut reader = Reader::open(Box::new(client), start, tables).await?;
        // The first page comes before the headers, so that a refusal has its own status.
        let first = reader.read().await?;
        let permit = self.permits.take(&database)?;
        Ok(Subscription::new(self, reader, permit).into_stream(first))
    }
}

/// Returns the feed's route.
pub fn routes(server: Arc<Server>) -> Routes {
    let mut routes = Routes::default();
    routes.add(Method::GET, "/{database}/changes", move |call| {
        subscribe(Arc::clone(&server), call)
    });
    routes
}

async fn subscribe(server: Arc<Server>, call: Call) -> Result<Response, HttpError> {
    let client = call.client(&server.client)?;
    let (start, tables) = parameters(&call.parts)?;
    let pages = server.subscribe(client, start, tables).await?;
    let texts = pages.map(|page| Ok::<_, Infallible>(page.map_or_else(error_event, text_of)));
    Ok(event_stream(Body::from_stream(texts)))
}

fn text_of(items: Vec<Item>) -> Vec<u8> {
    let text = |Item { position, event, .. }| match event {
        Some(event) => [format!("id: {position}\ndata: ").as_bytes(), &event, b"\n\n"].concat(),
        // It has data, because some clients ignore an id that comes alone.
        None => format!("event: position\nid: {position}\ndata: {{}}\n\n").into_bytes(),
    };
    match items.is_empty() {
        true => b":\n\n".to_vec(),
        false => Vec::from_iter(items.into_iter().map(text)).concat(),
    }
}

/// The last event of a stream that has failed.
pub fn error_event(error: HttpError) -> Vec<u8> {
    let body = serde_json::json!(ErrorBody::new(error.code, error.message));
    format!("event: error\ndata: {body}\n\n").into_bytes()
}

/// A reply whose body has server-sent events.
pub fn event_stream(body: Body) -> Response {
    let headers = [
        (header::CONTENT_TYPE, "text/event-stream"),
        (header::CACHE_CONTROL, "no-store"),
        // Keeps nginx from buffering the stream.
        (HeaderName::from_static("x-accel-buffering"), "no"),
    ];
    (headers, body).into_response()
}

/// Returns where the stream starts, and the tables that it is limited to.
fn parameters(parts: &Parts) -> Result<(Start, Vec<String>), HttpError> {
    let (mut start, mut tables) = (Start::Oldest, Vec::new());
    for (name, value) in url::form_urlencoded::parse(parts.uri.query().unwrap_or_default().as_bytes()) {
        match &*name {
            "after" | "table" if value.is_empty() => {}
            "after" => start = value.parse()?,
            "table" => tables.push(value.into_owned()),
            _ => {
                let message = format!("unknown parameter {name:?}; the parameters are table and after");
                return Err(HttpError::new(Code::InvalidRequest, message));
            }
        }
    }
    // A client that reconnects repeats its URL, so the header takes precedence.
    if let Some(id) = parts.headers.get("last-event-id").filter(|id| !id.is_empty()) {
        start = String::from_utf8_lossy(id.as_bytes()).parse()?;
    }
    Ok((start, tables))
}
