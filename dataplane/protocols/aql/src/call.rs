//! A [`Call`] takes a request to the node that has its database, and a [`Reply`] comes back.
//!
//! Nodes of different releases call each other, so both are formats. Each is a line of JSON, and then its
//! body.

use crate::api::{self, Needs};
use crate::error::{BAD_REQUEST, fail};
use crate::value::with;
use crate::{Server, json, store};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_api::Code;
use orion_api::permissions::Action;
use orion_core::contention::block_in_place_if;
use orion_engine::database::Access;
use orion_graph::value::Properties;
use orion_graph::{Context, Result, Value};
use orion_session::{Abort, Authorized, Called, Endpoints, Error, Output, Procedure, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

pub(crate) const ROUTE: &str = "/_orion/aql/v1/call";

/// Reading a larger body would delay the other tasks of its thread.
const LARGE_BYTES: usize = 16 << 10;

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Call {
    pub method: String,
    /// The name of the database in the request's path.
    pub database: String,
    /// The decoded parts of the path after that.
    pub path: Vec<String>,
    /// The parameters of the URL, and the headers `if-match` and `if-none-match`.
    pub options: BTreeMap<String, String>,
    #[serde(skip)]
    pub body: Bytes,
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Reply {
    pub status: u16,
    pub headers: Vec<(String, String)>,
    #[serde(skip)]
    pub body: Bytes,
}

pub(crate) fn encode(head: &impl Serialize, body: &[u8]) -> Vec<u8> {
    [&serde_json::to_vec(head).unwrap_or_default(), &b"\n"[..], body].concat()
}

/// Returns the head and the body.
pub(crate) fn decode<T: DeserializeOwned>(bytes: &Bytes) -> Result<(T, Bytes)> {
    let end = bytes.iter().take(256 << 10).position(|byte| *byte == b'\n');
    let parts = end.and_then(|end| {
        Some((
            serde_json::from_slice(&bytes[..end]).ok()?,
            bytes.slice(end + 1..),
        ))
    });
    parts.map_or_else(
        || fail(BAD_REQUEST, "the call between two nodes is malformed"),
        Ok,
    )
}

impl Call {
    pub fn option(&self, name: &str) -> Option<&str> {
        self.options.get(name).map(String::as_str)
    }

    pub fn flag(&self, name: &str) -> bool {
        self.option(name)
            .is_some_and(|text| ["true", "1", "yes", "on"].contains(&&*text.to_lowercase()))
    }

    pub fn path(&self) -> Vec<&str> {
        self.path.iter().map(String::as_str).collect()
    }

    pub fn json(&self, context: &mut Context<'_>) -> Result<Value> {
        json::read(&self.body, context)
    }
}

impl Reply {
    pub fn new(status: u16, body: &Value) -> Reply {
        Reply {
            status,
            headers: Vec::new(),
            body: json::write(body).into(),
        }
    }

    /// An object that also has the status, and says whether that is an error.
    pub fn envelope(status: u16, body: Value) -> Reply {
        Reply::new(
            status,
            &with(
                &body,
                [
                    ("error", (status >= 400).into()),
                    ("code", i64::from(status).into()),
                ],
            ),
        )
    }

    pub fn header(mut self, name: &str, value: String) -> Reply {
        self.headers.push((name.to_owned(), value));
        self
    }
}

struct Work {
    call: Call,
    needs: Needs,
}

impl Procedure for Work {
    type Output = api::Answer;

    const SCHEMA: &'static [&'static str] = store::SCHEMA;

    fn name(&self) -> &str {
        "AQL"
    }

    fn access(&self) -> Access {
        if self.needs.writes {
            Access::Write
        } else {
            Access::Read
        }
    }

    fn may_run_inline(&self) -> bool {
        false
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> std::result::Result<api::Answer, Abort> {
        orion_graph::within(transaction, self.needs.time, |host| {
            api::answer(
                &self.call,
                &self.needs,
                &mut Context::new(host, &Properties::new(), jiff::Timestamp::now()),
            )
        })
    }
}

impl Endpoints for Server {
    fn routes(&self) -> &'static [&'static str] {
        &[ROUTE]
    }

    fn answer<'a>(
        &'a self,
        _: &'static str,
        request: &'a mut Authorized,
        body: Bytes,
    ) -> BoxFuture<'a, std::result::Result<Output, Error>> {
        Box::pin(async move {
            let (call, body) = decode::<Call>(&body).map_err(orion_graph::Error::carry)?;
            let (call, owner) = (
                Call { body, ..call },
                (request.database().id(), request.caller().token.clone()),
            );
            // A client's next request may arrive at any node, so one node keeps all cursors of a database.
            if let (["_api", "cursor", ..], elsewhere @ Some(_)) =
                (&call.path()[..], request.database().remote_leader())
            {
                return Err(Error {
                    elsewhere,
                    ..Error::new(Code::NotLeader, "the leader keeps the cursors")
                });
            }
            if let ["_api", "cursor", id, batch @ ..] = &call.path()[..] {
                request.refuse_calls().and_then(|()| request.check_block())?;
                let reply = self
                    .cursors
                    .go_on(&call.method, id, batch.first().copied(), &owner)
                    .map_err(orion_graph::Error::carry)?;
                return Ok(Output::Bytes(encode(&reply, &reply.body).into()));
            }
            let needs = block_in_place_if(call.body.len() > LARGE_BYTES, || Needs::of(&call))
                .map_err(orion_graph::Error::carry)?;
            if needs.changes_schema {
                request.options().check_all_tables(&[
                    Action::SchemaAdd,
                    Action::SchemaUpdate,
                    Action::SchemaDelete,
                ])?;
            }
            let Called {
                output,
                seen,
                mut reservation,
            } = request.call(Work { call, needs }).await?;
            let reply = match output {
                api::Answer::Reply(reply) => reply,
                api::Answer::Cursor(cursor) => self
                    .cursors
                    .open(cursor, owner, &mut reservation)
                    .map_err(orion_graph::Error::carry)?,
            };
            Ok(Output::Called(Called {
                output: encode(&reply, &reply.body),
                seen,
                reservation,
            }))
        })
    }
}
