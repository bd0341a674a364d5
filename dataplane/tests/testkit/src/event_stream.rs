//! [`EventStream`]: a client for server-sent events.

use bytes::Bytes;
use http::Request;
use http_body_util::{BodyExt, Empty};
use hyper::body::Incoming;
use hyper_util::client::legacy::Client;
use hyper_util::rt::TokioExecutor;

/// An open stream.
#[derive(Debug)]
pub struct EventStream {
    body: Incoming,
    buffer: Vec<u8>,
    /// The value for `Last-Event-ID` when the stream is resumed.
    pub last_id: Option<String>,
    /// How long the server wants the client to wait before it connects again.
    pub retry_ms: Option<u32>,
}

impl EventStream {
    /// Sends a GET. The error has the status and the body of a refusal, or status 0 if no reply came.
    pub async fn open(url: &str, headers: &[(&str, &str)]) -> Result<EventStream, (u16, String)> {
        let request = headers
            .iter()
            .fold(Request::get(url), |it, (name, value)| it.header(*name, *value));
        let request = request.body(Empty::<Bytes>::new()).expect("a request");
        let reply = Client::builder(TokioExecutor::new())
            .build_http()
            .request(request)
            .await;
        let (head, body) = reply.map_err(|error| (0, error.to_string()))?.into_parts();
        if !head.status.is_success() {
            let body = body.collect().await.unwrap_or_default().to_bytes();
            return Err((head.status.as_u16(), String::from_utf8_lossy(&body).into_owned()));
        }
        assert_eq!(head.headers["content-type"], "text/event-stream");
        Ok(EventStream {
            body,
            buffer: Vec::new(),
            last_id: None,
            retry_ms: None,
        })
    }

    /// The data of the next event, as `Err` if the event is named `error`. `None` when the stream has ended.
    pub async fn next_event(&mut self) -> Option<Result<String, String>> {
        loop {
            let Some(end) = memchr::memmem::find(&self.buffer, b"\n\n") else {
                let frame = self.body.frame().await?.ok()?;
                self.buffer
                    .extend_from_slice(&frame.into_data().unwrap_or_default());
                continue;
            };
            let block = str::from_utf8(&self.buffer[..end]).expect("UTF-8");
            let field = |name| {
                block
                    .lines()
                    .find_map(|line| line.strip_prefix(name))
                    .map(str::to_owned)
            };
            let (id, name, data) = (field("id: "), field("event: "), field("data: "));
            self.retry_ms = field("retry: ").and_then(|it| it.parse().ok()).or(self.retry_ms);
            self.buffer.drain(..end + 2);
            self.last_id = id.or(self.last_id.take());
            if let Some(data) = data.filter(|_| name.as_deref() != Some("position")) {
                return Some(if name.as_deref() == Some("error") {
                    Err(data)
                } else {
                    Ok(data)
                });
            }
        }
    }
}
