//! A [`Call`] takes a query to the node that has its database, and an [`Answer`] comes back.
//!
//! Nodes of different releases call each other, so both are formats. A call is a list of its settings, and
//! then the text and the parameters of a query as the client sent them. An answer is the `RECORD` messages,
//! then the values of a [`Summary`], and last the length of those values in four bytes.

use crate::Server;
use crate::error::{Failure, INVALID};
use crate::packstream::{Reader, packed};
use crate::query::Query;
use crate::version::Dialect;
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_api::permissions::Action;
use orion_core::contention::block_in_place_if;
use orion_graph::Kind;
use orion_graph::Value::{self, Boolean, Integer};
use orion_session::{Authorized, Called, Endpoints, Error, Output, Part};
use std::time::Duration;

pub(crate) const ROUTE: &str = "/_orion/bolt/v1/run";

/// Reading a larger message would delay the other tasks of its thread.
pub(crate) const LARGE_BYTES: usize = 16 << 10;

/// What a client has asked of a transaction, and how far it has come.
#[derive(Clone, Debug)]
pub(crate) struct Call {
    pub dialect: Dialect,
    /// Whether the client will commit.
    pub is_explicit: bool,
    pub is_read_only: bool,
    pub time: Option<Duration>,
    pub bookmarks: Value,
    /// Names the transaction from its first write on. Until then, each query reads the newest state.
    pub baton: Option<String>,
}

impl Call {
    /// Without a query, the call commits.
    pub fn encode(&self, query: &[u8]) -> Bytes {
        let mut body = packed(vec![
            Integer(self.dialect as i64),
            self.is_explicit.into(),
            self.is_read_only.into(),
            Integer(self.time.map_or(0, |time| time.as_millis() as i64)),
            self.bookmarks.clone(),
            self.baton.as_deref().into(),
        ]);
        body.extend_from_slice(query);
        body.into()
    }

    fn decode(body: &Bytes) -> orion_graph::Result<(Call, Query)> {
        let mut reader = Reader::new(body);
        let call = match *reader.small()?.elements() {
            [
                Integer(dialect @ 0..3),
                Boolean(is_explicit),
                Boolean(is_read_only),
                Integer(millis),
                ref bookmarks,
                ref baton,
            ] => Call {
                dialect: Dialect::ALL[dialect as usize],
                is_explicit,
                is_read_only,
                time: (millis > 0).then(|| Duration::from_millis(millis.cast_unsigned())),
                bookmarks: bookmarks.clone(),
                baton: baton.as_str().map(str::to_owned),
            },
            _ => {
                return Kind::Request.fail("the body does not start with the settings of a call");
            }
        };
        let query = Query::new(&call, body.slice_ref(reader.rest))?;
        match call.is_read_only && query.writes() {
            true => {
                Kind::ReadOnly.fail("the query writes, but its session or transaction is only for reading")
            }
            false => Ok((call, query)),
        }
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
    ) -> BoxFuture<'a, Result<Output, Error>> {
        Box::pin(async move {
            let (call, query) = block_in_place_if(body.len() > LARGE_BYTES, || Call::decode(&body))
                .map_err(orion_graph::Error::carry)?;
            if query.is_of_schema() {
                request
                    .options()
                    .check_all_tables(&[Action::SchemaAdd, Action::SchemaDelete])?;
            }
            call.bookmarks
                .elements()
                .iter()
                .filter_map(Value::as_str)
                .for_each(|token| request.see_at_least(token));
            let part = if query.is_commit() {
                Part::Last
            } else {
                Part::Inner
            };
            let (called, baton) = match call.baton.is_some() || (call.is_explicit && query.writes()) {
                true => request.call_within(call.baton.as_deref(), part, query).await?,
                false => (request.call(query).await?, None),
            };
            let Called {
                output: (mut output, mut summary),
                seen,
                reservation,
            } = called;
            summary.extend(packed(request.session_token(seen)));
            summary.extend(packed(baton));
            output.extend_from_slice(&summary);
            output.extend((summary.len() as u32).to_be_bytes());
            Ok(Output::Called(Called {
                output,
                seen,
                reservation,
            }))
        })
    }
}

/// What follows the records of a query. Each value is packed.
pub(crate) struct Summary {
    pub fields: Bytes,
    pub type_: Bytes,
    pub stats: Bytes,
    pub plan: Bytes,
    pub bookmark: Bytes,
}

pub(crate) struct Answer {
    pub records: Bytes,
    pub summary: Summary,
    pub baton: Option<String>,
}

impl Answer {
    pub fn decode(mut body: Bytes) -> Result<Answer, Failure> {
        let start = body
            .split_last_chunk()
            .and_then(|(rest, length)| rest.len().checked_sub(u32::from_be_bytes(*length) as usize));
        let records =
            body.split_to(start.ok_or_else(|| Failure::new(INVALID, "another node's answer is malformed"))?);
        let mut reader = Reader::new(&body);
        let mut next = || reader.raw().map(|value| body.slice_ref(value));
        let summary = Summary {
            fields: next()?,
            type_: next()?,
            stats: next()?,
            plan: next()?,
            bookmark: next()?,
        };
        Ok(Answer {
            records,
            summary,
            baton: reader.small()?.as_str().map(str::to_owned),
        })
    }
}
