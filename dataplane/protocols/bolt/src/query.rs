//! Runs a [`Query`] as a procedure, within the limits of a request.

use crate::call::Call;
use crate::error::Failure;
use crate::frames;
use crate::packstream::{Reader, Writer, packed};
use crate::version::Dialect;
use bytes::Bytes;
use orion_api::{Code, Value as Cell};
use orion_cypher::{Outcome, Statement, Step};
use orion_engine::database::Access;
use orion_graph::store::{Counters, SCHEMA};
use orion_graph::value::{Properties, map};
use orion_graph::{Context, Host, Kind, Result, Value};
use orion_heap::{Growth, Limits};
use orion_session::{Abort, Procedure, Transaction};
use std::time::{Duration, Instant};

const RECORD: u8 = 0x71;

pub(crate) struct Query {
    /// `None` for a commit.
    statement: Option<Statement>,
    parameters: Bytes,
    dialect: Dialect,
    is_in_writer: bool,
    time: Option<Duration>,
    /// The memory of its database.
    pub limits: Option<Limits>,
}

impl Query {
    /// `fields` are the text and the parameters, or nothing.
    pub fn new(call: &Call, fields: Bytes) -> Result<Query> {
        let mut reader = Reader::new(&fields);
        let statement = (!fields.is_empty())
            .then(|| Statement::parse(reader.text()?))
            .transpose()?;
        let parameters = fields.slice_ref(reader.rest);
        Ok(Query {
            statement,
            parameters,
            dialect: call.dialect,
            is_in_writer: call.baton.is_some(),
            time: call.time,
            limits: None,
        })
    }

    pub fn is_commit(&self) -> bool {
        self.statement.is_none()
    }

    pub fn writes(&self) -> bool {
        self.statement.as_ref().is_some_and(Statement::writes)
    }

    pub fn is_of_schema(&self) -> bool {
        self.writes() && self.statement.as_ref().is_some_and(Statement::is_of_schema)
    }

    fn parameters(&self, host: &mut dyn Host) -> Result<Properties> {
        let mut unchecked = 0;
        let mut reserve = |bytes| {
            unchecked += bytes;
            if unchecked < 64 << 10 {
                Ok(())
            } else {
                host.check(std::mem::take(&mut unchecked))
            }
        };
        match Reader::new(&self.parameters).value(&mut reserve)? {
            Value::Map(map) => Ok(Properties::clone(&map)),
            Value::Null => Ok(Properties::new()),
            _ => Kind::Request.fail("the parameters must be a map"),
        }
    }

    fn execute(
        &self,
        statement: &Statement,
        host: &mut Tables<'_, '_>,
        records: &mut Vec<u8>,
    ) -> Result<(Outcome, Counters)> {
        let (parameters, written) = (self.parameters(host)?, host.written);
        let (mut context, mut writer) = (
            Context::new(host, &parameters, jiff::Timestamp::now()),
            Writer::new(self.dialect),
        );
        let outcome = statement.run(&mut context, &[], &mut |context, row| {
            writer.bytes.clear();
            writer.structure(RECORD, 1);
            writer.list(row, Some(context))?;
            written.update(|bytes| bytes + writer.bytes.len() as u64);
            context
                .reserve(writer.bytes.len())
                .map(|()| frames::put(records, &writer.bytes))
        })?;
        let counters = context.finish()?;
        host.check(0).map(|()| (outcome, counters))
    }
}

impl Procedure for Query {
    /// The records, and the first values of the summary.
    type Output = (Vec<u8>, Vec<u8>);

    const SCHEMA: &'static [&'static str] = SCHEMA;

    fn name(&self) -> &str {
        "Cypher"
    }

    fn access(&self) -> Access {
        if self.writes() || self.is_in_writer {
            Access::Write
        } else {
            Access::Read
        }
    }

    fn may_run_inline(&self) -> bool {
        false
    }

    fn run(&self, transaction: &mut Transaction<'_>) -> std::result::Result<Self::Output, Abort> {
        let (mut records, written) = (Vec::new(), std::cell::Cell::new(0));
        let (outcome, counters) = match self.statement.as_ref().zip(self.limits.as_ref()) {
            None => Default::default(),
            Some((statement, limits)) => {
                let deadline = self.time.and_then(|time| Instant::now().checked_add(time));
                let mut host = Tables {
                    transaction,
                    growth: limits.growth(),
                    deadline,
                    written: &written,
                    abort: None,
                };
                let result = self.execute(statement, &mut host, &mut records);
                result.map_err(|error| host.abort.unwrap_or_else(|| Failure::from(error).into_abort()))?
            }
        };
        let type_ = match (self.is_of_schema(), self.writes(), outcome.columns.is_empty()) {
            (true, ..) => "s",
            (_, true, true) => "w",
            (_, true, false) => "rw",
            (_, false, _) => "r",
        };
        let summary = [
            Value::from_iter(outcome.columns),
            type_.into(),
            stats(counters),
            outcome.plan.map(plan).into(),
        ];
        Ok((records, summary.map(packed).concat()))
    }
}

/// The graph's tables in a procedure's transaction.
struct Tables<'a, 't> {
    transaction: &'a mut Transaction<'t>,
    growth: Growth,
    /// The end of the time that the client has given.
    deadline: Option<Instant>,
    /// The bytes of records that do not count against the limit on a result yet.
    written: &'a std::cell::Cell<u64>,
    /// The cause of a [`Kind::Host`].
    abort: Option<Abort>,
}

impl Tables<'_, '_> {
    fn fail(&mut self, abort: Abort) -> orion_graph::Error {
        if matches!(abort.code(), Code::Sqlite(code) if code.kind() == orion_api::Kind::Conflict) {
            return Kind::Constraint.error(abort.message());
        }
        self.abort.get_or_insert(abort);
        Kind::Host.error("")
    }
}

impl Host for Tables<'_, '_> {
    fn run(&mut self, sql: &str, args: &[Cell], each: &mut dyn FnMut(&[Cell])) -> Result<()> {
        let charged = self.transaction.charged();
        let rows = self
            .growth
            .excluding(|| self.transaction.query(sql, args))
            .map_err(|abort| self.fail(abort))?;
        rows.iter().for_each(|row| each(row));
        self.growth.excluding(|| drop(rows));
        self.transaction.release_to(charged);
        Ok(())
    }

    fn check(&mut self, bytes: usize) -> Result<()> {
        let checked = match self.deadline.is_some_and(|deadline| Instant::now() > deadline) {
            true => Err(Abort::new(
                Code::TransactionTimeout,
                "the query took longer than its client allows",
            )),
            false => self
                .transaction
                .check_progress()
                .and_then(|()| self.transaction.charge(self.written.take())),
        };
        checked.map_err(|abort| self.fail(abort))?;
        match self.growth.has_room_for(bytes) {
            true => Ok(()),
            false => Kind::Memory
                .fail("the query needs more memory than its database may use (limits.heap_bytes_total)"),
        }
    }
}

fn stats(counters: Counters) -> Value {
    let all = [
        ("nodes-created", counters.nodes_created),
        ("nodes-deleted", counters.nodes_deleted),
        ("relationships-created", counters.edges_created),
        ("relationships-deleted", counters.edges_deleted),
        ("properties-set", counters.properties_set),
        ("labels-added", counters.labels_added),
        ("labels-removed", counters.labels_removed),
        ("indexes-added", counters.indexes_added),
        ("indexes-removed", counters.indexes_removed),
        ("constraints-added", counters.constraints_added),
        ("constraints-removed", counters.constraints_removed),
    ];
    let changed = all
        .into_iter()
        .filter(|(_, count)| *count > 0)
        .map(|(name, count)| (name, count.into()));
    (counters != Counters::default())
        .then(|| map(changed.chain([("contains-updates", true.into())])))
        .into()
}

fn plan(step: Step) -> Value {
    map([
        ("operatorType", step.operator.into()),
        ("identifiers", Vec::new().into()),
        ("args", map([("Details", step.details.into())])),
        ("children", step.inputs.into_iter().map(plan).collect()),
    ])
}
