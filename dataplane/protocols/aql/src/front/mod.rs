//! Serves HTTP/1.1 on a socket of the listener, whose limits then apply. A body is read only after its token.

mod databases;

use crate::Server;
use crate::call::{self, Call, ROUTE, Reply};
use crate::error::{
    self, BAD_REQUEST, FORBIDDEN, RESOURCE_LIMIT, UNAVAILABLE, fail, of_session, unsupported,
};
use bytes::{Buf, Bytes, BytesMut};
use databases::Client;
use orion_core::memory_pool::Reservation;
use orion_core::traffic::AQL;
use orion_graph::value::map;
use orion_graph::{Error, Kind, Result};
use orion_listener::{Ended, Socket};
use percent_encoding::percent_decode_str;
use std::collections::BTreeMap;
use std::sync::Arc;

/// LIMIT: the line and the headers of a request.
const HEAD_BYTES_MAX: usize = 16 << 10;

/// Each asks for a kind of processing that Orion does not have.
const UNSUPPORTED_HEADERS: [&str; 3] = ["x-arango-async", "x-arango-trx-id", "content-encoding"];

struct Connection {
    server: Arc<Server>,
    socket: Socket,
    /// Who has sent the last request.
    client: Option<Client>,
}

/// The error that a client gets before its connection closes. One without a number is not sent.
fn ended(ended: Ended) -> Error {
    match ended {
        Ended::Closed | Ended::Stopping => Kind::Host.error(""),
        Ended::NoMemory => Kind::Numbered(UNAVAILABLE).error(ended.to_string()),
        _ => Kind::Numbered(RESOURCE_LIMIT).error(ended.to_string()),
    }
}

fn encode(reply: &Reply, is_head: bool, is_last: bool) -> Vec<u8> {
    let reason = http::StatusCode::from_u16(reply.status)
        .ok()
        .and_then(|status| status.canonical_reason())
        .unwrap_or_default();
    let mut head = format!(
        "HTTP/1.1 {} {reason}\r\ncontent-type: application/json; charset=utf-8\r\nx-content-type-options: nosniff\r\n",
        reply.status
    );
    let (length, connection) = (
        reply.body.len().to_string(),
        if is_last { "close" } else { "keep-alive" },
    );
    for (name, value) in reply
        .headers
        .iter()
        .map(|(name, value)| (&**name, &**value))
        .chain([("content-length", &*length), ("connection", connection)])
    {
        head += &format!("{name}: {}\r\n", value.replace(char::is_control, ""));
    }
    if reply.status >= 400 {
        AQL.error();
    }
    [head.as_bytes(), b"\r\n", if is_head { &[] } else { &reply.body }].concat()
}

/// With a `refusal`, the client's first request gets that error.
pub(crate) async fn serve(server: Arc<Server>, mut socket: Socket, refusal: Option<String>) {
    if socket.accept_tls(Some(b"http/1.1")).await.is_err() {
        return;
    }
    let mut connection = Connection {
        server,
        socket,
        client: None,
    };
    let mut goes_on = refusal.map_or(Ok(true), |message| fail(UNAVAILABLE, message));
    while goes_on == Ok(true) {
        goes_on = connection.exchange().await;
    }
    let last = goes_on
        .err()
        .filter(|error| error.kind != Kind::Host)
        .map(|error| encode(&error::reply(&error), false, true));
    connection.socket.close(&last.unwrap_or_default()).await;
}

impl Connection {
    /// Returns the request without its body, and its headers with their names in lower case.
    async fn head(&mut self) -> Result<(Call, BTreeMap<String, String>)> {
        loop {
            let (input, mut headers) = (self.socket.input(), [httparse::EMPTY_HEADER; 64]);
            let mut request = httparse::Request::new(&mut headers);
            match request.parse(&input[..input.len().min(HEAD_BYTES_MAX)]) {
                Ok(httparse::Status::Complete(length)) => {
                    let target = request.path.unwrap_or_default();
                    let (path, query) = target.split_once('?').unwrap_or((target, ""));
                    let mut path = Vec::from_iter(
                        path.split('/')
                            .filter(|part| !part.is_empty())
                            .map(|part| percent_decode_str(part).decode_utf8_lossy().into_owned()),
                    );
                    let database = if path.len() > 1 && path[0] == "_db" {
                        path.drain(..2).next_back()
                    } else {
                        None
                    };
                    let headers = BTreeMap::from_iter(request.headers.iter().map(|header| {
                        (
                            header.name.to_lowercase(),
                            String::from_utf8_lossy(header.value).into_owned(),
                        )
                    }));
                    let mut options: BTreeMap<String, String> =
                        serde_urlencoded::from_str(query).unwrap_or_default();
                    options.extend(
                        headers
                            .clone()
                            .into_iter()
                            .filter(|(name, _)| name == "if-match" || name == "if-none-match"),
                    );
                    let method = request.method.unwrap_or_default().to_owned();
                    input.advance(length);
                    return Ok((
                        Call {
                            method,
                            database: database.unwrap_or_else(|| databases::SYSTEM.to_owned()),
                            path,
                            options,
                            body: Bytes::new(),
                        },
                        headers,
                    ));
                }
                Ok(httparse::Status::Partial) if input.len() < HEAD_BYTES_MAX => {}
                _ => {
                    return fail(
                        BAD_REQUEST,
                        format!(
                            "the request is not HTTP/1.1, or its head is larger than {HEAD_BYTES_MAX} bytes"
                        ),
                    );
                }
            }
            self.socket.fill().await.map_err(ended)?;
        }
    }

    async fn wait_for(&mut self, length: usize) -> Result<()> {
        if length > self.socket.bytes_max() {
            self.socket.skip(length, 0).await;
            return Err(ended(Ended::TooLarge(self.socket.bytes_max())));
        }
        while self.socket.input().len() < length {
            self.socket.fill().await.map_err(ended)?;
        }
        Ok(())
    }

    /// The chunks stay in the input until the last has come, so the limits apply to all of them together.
    async fn body(&mut self, headers: &BTreeMap<String, String>) -> Result<Bytes> {
        let malformed =
            || Kind::Numbered(BAD_REQUEST).error("the length of the body or of a chunk is invalid");
        if headers.contains_key("expect") {
            self.socket
                .send(b"HTTP/1.1 100 Continue\r\n\r\n")
                .await
                .map_err(ended)?;
        }
        if !headers.contains_key("transfer-encoding") {
            let length = headers
                .get("content-length")
                .map_or(Ok(0), |digits| digits.parse::<u32>())
                .map_err(|_| malformed())? as usize;
            return self
                .wait_for(length)
                .await
                .map(|()| self.socket.input().split_to(length).freeze());
        }
        let (mut body, mut at) = (BytesMut::new(), 0);
        loop {
            let httparse::Status::Complete((head, length)) =
                httparse::parse_chunk_size(&self.socket.input()[at..]).map_err(|_| malformed())?
            else {
                self.socket.fill().await.map_err(ended)?;
                continue;
            };
            let end = at + head + u32::try_from(length).map_err(|_| malformed())? as usize;
            self.wait_for(end + 2).await?;
            body.extend_from_slice(
                self.socket.input()[at + head..end + 2]
                    .strip_suffix(b"\r\n")
                    .ok_or_else(malformed)?,
            );
            at = end + 2;
            if length == 0 {
                self.socket.input().advance(at);
                return Ok(body.freeze());
            }
        }
    }

    /// Answers one request. Returns whether another may follow.
    async fn exchange(&mut self) -> Result<bool> {
        let (mut call, headers) = self.head().await?;
        AQL.request();
        // A web page could otherwise use a server that needs no tokens.
        if headers.contains_key("origin") || headers.contains_key("sec-fetch-site") {
            return fail(FORBIDDEN, "this port takes no request from a web page");
        }
        let token = databases::token(headers.get("authorization"));
        let client = match self
            .client
            .take()
            .filter(|client| client.is(&call.database, token.as_deref()))
        {
            Some(client) => client,
            None => {
                Box::pin(Client::log_in(
                    &self.server,
                    &call.database,
                    token,
                    self.socket.address(),
                ))
                .await?
            }
        };
        self.socket.log_in_to(client.session.as_ref().ok());
        call.body = self.body(&headers).await?;
        let mut reservation = self.socket.new_reservation();
        reservation.cover(2 * call.body.len() as u64);
        let answered = match UNSUPPORTED_HEADERS
            .iter()
            .find(|name| headers.contains_key(**name))
        {
            Some(name) => unsupported(&format!("the header {name}")),
            None => answer(&self.server, &client, &call).await,
        };
        let (reply, _reservation) = answered.unwrap_or_else(|error| (error::reply(&error), None));
        let is_last = headers
            .get("connection")
            .is_some_and(|value| value.eq_ignore_ascii_case("close"));
        self.client = Some(client);
        self.socket
            .send(&encode(&reply, call.method == "HEAD", is_last))
            .await
            .map_err(ended)
            .map(|()| !is_last)
    }
}

async fn answer(server: &Server, client: &Client, call: &Call) -> Result<(Reply, Option<Reservation>)> {
    if let ["_api", "version" | "database", ..] = call.path()[..] {
        return Box::pin(client.answer(server, call))
            .await
            .map(|reply| (reply, None));
    }
    // Drivers test their login with this request, also if `_system` stands for no database.
    if client.session.is_err() && call.method == "GET" && call.path == ["_api", "collection"] {
        return Ok((Reply::envelope(200, map([("result", Vec::new().into())])), None));
    }
    let session = client.session.as_ref().map_err(Error::clone)?;
    let (output, reservation) = session
        .ask(server, ROUTE, call::encode(call, &call.body).into())
        .await
        .map_err(of_session)?;
    call::decode::<Reply>(&output).map(|(reply, body)| (Reply { body, ..reply }, Some(reservation)))
}
