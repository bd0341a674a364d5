//! A [`Job`] is one request with its statements. [`Work`] takes jobs to the node that has their keyspace.
//!
//! Nodes of different releases call each other, so the bodies are formats. That of [`RUN`] is the keyspace,
//! and then the jobs as [`Work::encode`] writes them. Its answer has the opcode and the body of each job's
//! reply.

use crate::error::{PROTOCOL, error, invalid};
use crate::front::Prepared;
use crate::statements::{self, Page};
use crate::store::{Layout, SCHEMA};
use crate::syntax::{BatchKind, Parsed, Statement, parse};
use crate::wire::{BATCH, ERROR, EXECUTE, PREPARE, Put, RESULT, Reader};
use crate::{Server, table::Table};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_api::permissions::Action;
use orion_core::contention::block_in_place_if;
use orion_engine::database::Access;
use orion_graph::value::Properties;
use orion_graph::{Context, Kind, Result};
use orion_session::{Abort, Authorized, Called, Endpoints, Error, Output, Procedure, Transaction};
use std::sync::Arc;

pub(crate) const RUN: &str = "/_orion/cql/v1/run";

/// Answers with the name of the database and the definitions of its tables, as JSON.
pub(crate) const CATALOG: &str = "/_orion/cql/v1/catalog";

/// Parsing a larger body would delay the other tasks of its thread.
pub(crate) const LARGE_BYTES: usize = 16 << 10;

/// LIMIT: the texts of a batch's statements together.
const BATCH_TEXT_BYTES_MAX: usize = 2 << 20;

const BATCH_KINDS: [BatchKind; 3] = [BatchKind::Logged, BatchKind::Unlogged, BatchKind::Counter];

const VALUES: u8 = 0x01;
const PAGE_SIZE: u8 = 0x04;
const PAGING_STATE: u8 = 0x08;
const SERIAL_CONSISTENCY: u8 = 0x10;
const TIMESTAMP: u8 = 0x20;
const NAMES: u8 = 0x40;

#[derive(Clone, Debug, Default)]
pub(crate) struct Job {
    /// One statement, or those of a `BATCH` message. Each has its values, as `Binder::new` takes them.
    pub parts: Vec<(Arc<Parsed>, Bytes)>,
    pub batch: Option<BatchKind>,
    /// Whether the statement is only prepared.
    pub is_prepared: bool,
    pub page: Page,
    pub timestamp: Option<i64>,
    /// The keyspace that a statement names, or in which it was prepared.
    pub keyspace: Option<String>,
}

fn values(reader: &mut Reader<'_>, has_names: bool, types: &[u8]) -> Result<Bytes> {
    let all = reader.0;
    for _ in 0..reader.short()? {
        has_names.then(|| reader.string()).transpose()?;
        reader.bytes()?;
    }
    Ok([&[has_names.into()], &all[..all.len() - reader.0.len()], types]
        .concat()
        .into())
}

impl Job {
    /// Reads a `QUERY`, `PREPARE`, `EXECUTE` or `BATCH`. Every consistency level means the same.
    pub fn read(opcode: u8, body: &Bytes, prepared: &Prepared) -> Result<Job> {
        let (mut job, reader) = (
            Job {
                is_prepared: opcode == PREPARE,
                ..Job::default()
            },
            &mut Reader(body),
        );
        let mut types = Bytes::new();
        if opcode == BATCH {
            job.read_batch(reader, prepared)?;
        } else {
            types = job.add(opcode == EXECUTE, reader, prepared)?;
        }
        if job.is_prepared {
            return Ok(job);
        }
        let [_, _, flags] = reader.array()?;
        if flags & VALUES != 0 && opcode != BATCH {
            job.parts[0].1 = values(reader, flags & NAMES != 0, &types)?;
        }
        if flags & PAGE_SIZE != 0 {
            job.page.size = reader.int()?.max(0) as usize;
        }
        if flags & PAGING_STATE != 0 {
            job.page.state = Bytes::copy_from_slice(reader.bytes()?.unwrap_or_default());
        }
        reader.take(if flags & SERIAL_CONSISTENCY == 0 { 0 } else { 2 })?;
        job.timestamp = (flags & TIMESTAMP != 0)
            .then(|| reader.array().map(i64::from_be_bytes))
            .transpose()?;
        Ok(job)
    }

    /// Adds a statement without values. Returns the types of its variables, if it was prepared.
    fn add(&mut self, is_by_id: bool, reader: &mut Reader<'_>, prepared: &Prepared) -> Result<Bytes> {
        let (parsed, keyspace, types) = match is_by_id {
            true => prepared.get(reader.short_bytes()?)?,
            false => {
                let parsed = Arc::new(parse(reader.long_string()?)?);
                (Arc::clone(&parsed), parsed.keyspace.clone(), Bytes::new())
            }
        };
        if !self.parts.is_empty() && keyspace != self.keyspace {
            return invalid(
                "Orion does not support a batch whose statements do not name their keyspace alike",
            );
        }
        self.keyspace = keyspace;
        self.parts.push((parsed, Bytes::new()));
        Ok(types)
    }

    fn read_batch(&mut self, reader: &mut Reader<'_>, prepared: &Prepared) -> Result<()> {
        let ([kind], mut text_bytes) = (reader.array()?, 0);
        self.batch = Some(
            *BATCH_KINDS
                .get(usize::from(kind))
                .ok_or_else(|| error(PROTOCOL, "Invalid BATCH message type"))?,
        );
        for index in 0..reader.short()? {
            let types = self.add(reader.array()? == [1], reader, prepared)?;
            let (parsed, own) = &mut self.parts[usize::from(index)];
            text_bytes += parsed.text.len() + types.len();
            if text_bytes > BATCH_TEXT_BYTES_MAX {
                return invalid(format!(
                    "Batch too large: its statements may have at most {BATCH_TEXT_BYTES_MAX} bytes of text"
                ));
            }
            *own = values(reader, false, &types)?;
        }
        Ok(())
    }

    /// Its statement, unless it is a `BATCH` message.
    pub fn statement(&self) -> Option<&Statement> {
        self.parts
            .first()
            .filter(|_| self.batch.is_none())
            .map(|(parsed, _)| &parsed.statement)
    }

    pub fn is_definition(&self) -> bool {
        !self.is_prepared && matches!(self.statement(), Some(Statement::Define(..)))
    }

    pub fn writes_rows(&self) -> bool {
        !self.is_prepared
            && matches!(
                self.statement(),
                None | Some(Statement::Write(_) | Statement::Batch(..))
            )
    }

    pub fn bytes(&self) -> usize {
        self.parts
            .iter()
            .map(|(parsed, values)| 64 + parsed.text.len() + values.len())
            .sum()
    }
}

/// Jobs that run in their order, in one transaction. Only those that write rows share one.
#[derive(Clone)]
pub(crate) struct Work {
    pub keyspace: String,
    pub jobs: Arc<[Job]>,
}

impl Work {
    pub fn encode(&self) -> Bytes {
        let mut body = Vec::new();
        body.string(&self.keyspace);
        for job in self.jobs.iter() {
            body.extend([job.batch.map_or(0xff, |kind| kind as u8), job.is_prepared.into()]);
            body.int(job.page.size as i32);
            body.bytes(Some(&job.page.state));
            body.bytes(
                job.timestamp
                    .map(i64::to_be_bytes)
                    .as_ref()
                    .map(|bytes| &bytes[..]),
            );
            body.short(job.parts.len() as u16);
            job.parts
                .iter()
                .flat_map(|(parsed, values)| [parsed.text.as_bytes(), values])
                .for_each(|bytes| body.bytes(Some(bytes)));
        }
        body.into()
    }

    fn decode(body: &Bytes) -> Result<Work> {
        let (reader, mut jobs, mut text_bytes) = (&mut Reader(body), Vec::new(), 0);
        let (keyspace, mut last) = (reader.string()?.to_owned(), None::<Arc<Parsed>>);
        let bytes = |reader: &mut Reader<'_>| {
            reader
                .bytes()
                .map(|bytes| body.slice_ref(bytes.unwrap_or_default()))
        };
        while !reader.0.is_empty() {
            let [kind, is_prepared] = reader.array()?;
            let page = Page {
                size: reader.int()?.max(0) as usize,
                state: bytes(reader)?,
            };
            let timestamp = reader
                .bytes()?
                .and_then(|bytes| bytes.try_into().ok())
                .map(i64::from_be_bytes);
            let mut job = Job {
                batch: BATCH_KINDS.get(usize::from(kind)).copied(),
                is_prepared: is_prepared == 1,
                page,
                timestamp,
                ..Job::default()
            };
            for _ in 0..reader.short()? {
                let text = reader.long_string()?;
                text_bytes += 16 + text.len();
                if text_bytes > 2 * BATCH_TEXT_BYTES_MAX {
                    return invalid("the call has too many statements");
                }
                let parsed = last
                    .take()
                    .filter(|last| last.text == text)
                    .map_or_else(|| parse(text).map(Arc::new), Ok)?;
                job.parts.push((Arc::clone(last.insert(parsed)), bytes(reader)?));
            }
            if job.parts.is_empty()
                || (!jobs.is_empty() && !(job.writes_rows() && jobs.last().is_some_and(Job::writes_rows)))
            {
                return invalid("the call has an empty job, or jobs that cannot share a transaction");
            }
            jobs.push(job);
        }
        if jobs.is_empty() {
            invalid("the call has no job")
        } else {
            Ok(Work {
                keyspace,
                jobs: jobs.into(),
            })
        }
    }

    /// Returns the opcode and the body of each reply. `present` is the time for new values, timestamps and
    /// lifetimes. The context's time decides what has expired, and lags for a while after a downtime.
    pub fn execute(&self, context: &mut Context<'_>, present: jiff::Timestamp) -> Result<Vec<u8>> {
        let mut output = Vec::new();
        for job in self.jobs.iter() {
            let result = match job.is_prepared {
                true => statements::prepare(&job.parts[0].0, &self.keyspace, context),
                false => statements::run(job, &self.keyspace, context, present),
            };
            let (opcode, body) = match result {
                Ok(body) => (RESULT, body),
                Err(error) if matches!(error.kind, Kind::Numbered(_)) && self.jobs.len() > 1 => {
                    (ERROR, crate::error::encode(&error))
                }
                Err(error) => return Err(error),
            };
            output.push(opcode);
            output.bytes(Some(&body));
        }
        Ok(output)
    }
}

/// Cells expire by the earlier clock, so one wrong clock cannot delete them.
fn within<T>(
    transaction: &mut Transaction<'_>,
    work: impl FnOnce(&mut Context<'_>) -> Result<T>,
) -> std::result::Result<T, Abort> {
    let now = jiff::Timestamp::from_millisecond(transaction.clock().earliest_ms().cast_signed())
        .unwrap_or_default();
    orion_graph::within(transaction, None, |host| {
        work(&mut Context::new(host, &Properties::new(), now))
    })
}

impl Procedure for Work {
    type Output = Vec<u8>;

    const SCHEMA: &'static [&'static str] = SCHEMA;

    fn name(&self) -> &str {
        match (&self.jobs[..], self.jobs[0].statement()) {
            ([_], Some(Statement::Select(_))) => "CQL SELECT",
            ([_], Some(Statement::Write(_))) => "CQL write",
            _ => "CQL",
        }
    }

    fn access(&self) -> Access {
        if self.jobs[0].writes_rows() || self.jobs[0].is_definition() {
            Access::Write
        } else {
            Access::Read
        }
    }

    fn may_run_inline(&self) -> bool {
        matches!(&self.jobs[..], [only] if only.bytes() < 2048 && !only.is_definition())
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> std::result::Result<Vec<u8>, Abort> {
        let present = jiff::Timestamp::from_millisecond(transaction.clock().likeliest_ms().cast_signed());
        within(transaction, |context| {
            self.execute(context, present.unwrap_or_default())
        })
    }
}

/// Reads the definitions of the database with this name.
struct Catalog(String);

impl Procedure for Catalog {
    type Output = Vec<u8>;

    const SCHEMA: &'static [&'static str] = SCHEMA;

    fn name(&self) -> &str {
        "CQL catalog"
    }

    fn access(&self) -> Access {
        Access::Read
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> std::result::Result<Vec<u8>, Abort> {
        let layouts = within(transaction, Layout::all)?;
        let tables: Vec<&Table> = layouts.iter().map(|layout| &layout.table).collect();
        Ok(serde_json::to_vec(&(&self.0, tables)).unwrap_or_default())
    }
}

impl Endpoints for Server {
    fn routes(&self) -> &'static [&'static str] {
        &[RUN, CATALOG]
    }

    fn answer<'a>(
        &'a self,
        route: &'static str,
        request: &'a mut Authorized,
        body: Bytes,
    ) -> BoxFuture<'a, std::result::Result<Output, Error>> {
        Box::pin(async move {
            let called: Called<_> = if route == CATALOG {
                request.call(Catalog(request.name().to_owned())).await?
            } else {
                let work = block_in_place_if(body.len() > LARGE_BYTES, || Work::decode(&body))
                    .map_err(orion_graph::Error::carry)?;
                if work.jobs[0].is_definition() {
                    request.options().check_all_tables(&[
                        Action::SchemaAdd,
                        Action::SchemaUpdate,
                        Action::SchemaDelete,
                    ])?;
                }
                request.call(work).await?
            };
            Ok(Output::Called(called))
        })
    }
}
