//! A WebSocket client for tests, on a library's framing.

use super::client::TIMEOUT;
use super::fixture::Server;
use crate::hrana::Databases;
use futures::{SinkExt, StreamExt};
use serde_json::{Value, json};
use tokio::net::TcpStream;
use tokio_tungstenite::{WebSocketStream, client_async};
use tungstenite::client::IntoClientRequest;
use tungstenite::{Error, Message};

pub(super) struct Socket {
    pub(super) stream: WebSocketStream<TcpStream>,
    last_id: i64,
}

impl Socket {
    pub(super) async fn connect<D: Databases>(
        server: &Server<D>,
        path: &str,
        headers: &[(&'static str, &str)],
    ) -> Result<Socket, Error> {
        let mut request = format!("ws://{}{path}", server.address).into_client_request()?;
        for (name, value) in headers {
            request
                .headers_mut()
                .insert(*name, value.parse().expect("a header value"));
        }
        let tcp = TcpStream::connect(server.address).await?;
        tcp.set_nodelay(true)?;
        let (stream, _) = client_async(request, tcp).await?;
        Ok(Socket { stream, last_id: 0 })
    }

    /// A socket on "app" whose `hello` was accepted, with the open stream 1.
    pub(super) async fn ready<D: Databases>(server: &Server<D>, subprotocol: &str) -> Socket {
        let connected = Socket::connect(server, "/app", &[("sec-websocket-protocol", subprotocol)]).await;
        let mut socket = connected.expect("upgraded");
        assert_eq!(socket.hello(None).await["type"], "hello_ok");
        socket.open(1).await;
        socket
    }

    pub(super) async fn send(&mut self, message: Message) {
        self.stream.send(message).await.expect("sent");
    }

    pub(super) async fn hello(&mut self, jwt: Option<&str>) -> Value {
        self.send(json!({"type": "hello", "jwt": jwt}).to_string().into())
            .await;
        self.json().await
    }

    /// Queues a request without flushing, and returns its id.
    pub(super) async fn feed(&mut self, request: Value) -> i64 {
        self.last_id += 1;
        let message = json!({"type": "request", "request_id": self.last_id, "request": request});
        self.stream
            .feed(message.to_string().into())
            .await
            .expect("queued");
        self.last_id
    }

    pub(super) async fn request(&mut self, request: Value) -> Value {
        let id = self.feed(request).await;
        let response = self.json().await;
        assert_eq!(response["request_id"], id, "{response}");
        response
    }

    pub(super) async fn open(&mut self, stream_id: i32) {
        let opened = self
            .request(json!({"type": "open_stream", "stream_id": stream_id}))
            .await;
        assert_eq!(opened["response"]["type"], "open_stream", "{opened}");
    }

    /// Runs a statement. Returns its first value, or its error code.
    pub(super) async fn run(&mut self, stream_id: i32, sql: &str) -> Value {
        first_value(&self.request(execute(stream_id, sql)).await)
    }

    /// The next message that is not a ping.
    pub(super) async fn next(&mut self) -> Message {
        self.stream.flush().await.expect("sent");
        loop {
            let next = tokio::time::timeout(TIMEOUT, self.stream.next()).await;
            match next
                .expect("it comes")
                .expect("the socket is open")
                .expect("a message")
            {
                Message::Ping(_) => {}
                message => return message,
            }
        }
    }

    pub(super) async fn json(&mut self) -> Value {
        match self.next().await {
            Message::Text(text) => serde_json::from_str(&text).expect("JSON"),
            other => panic!("{other:?}"),
        }
    }

    /// The code and the reason of the close frame, which must come next.
    pub(super) async fn closed(&mut self) -> (u16, String) {
        match self.next().await {
            Message::Close(Some(frame)) => (frame.code.into(), frame.reason.to_string()),
            other => panic!("{other:?}"),
        }
    }
}

pub(super) fn execute(stream_id: i32, sql: &str) -> Value {
    json!({"type": "execute", "stream_id": stream_id, "stmt": {"sql": sql}})
}

pub(super) fn first_value(response: &Value) -> Value {
    match response["type"] == "response_ok" {
        true => response["response"]["result"]["rows"][0][0]["value"].clone(),
        false => response["error"]["code"].clone(),
    }
}
