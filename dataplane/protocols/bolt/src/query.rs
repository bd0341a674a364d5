//! Runs a [`Query`] as a procedure, within the limits of a request.

use crate::call::Call;
use crate::frames;
use crate::packstream::{Reader, Writer, packed};
use crate::version::Dialect;
use bytes::Bytes;
use orion_cypher::{Outcome, Statement, Step};
use orion_engine::database::Access;
use orion_graph::store::{Counters, SCHEMA};
use orion_graph::value::{Properties, map};
use orion_graph::{Context, Host, Kind, Result, Value};
use orion_session::{Abort, Procedure, Transaction};
use std::time::Duration;

const RECORD: u8 = 0x71;

pub(crate) struct Query {
    /// `None` for a commit.
    statement: Option<Statement>,
    parameters: Bytes,
    dialect: Dialect,
    is_in_writer: bool,
    time: Option<Duration>,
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
        host: &mut dyn Host,
        records: &mut Vec<u8>,
    ) -> Result<(Outcome, Counters)> {
        let parameters = self.parameters(host)?;
        let (mut context, mut writer) = (
            Context::new(host, &parameters, jiff::Timestamp::now()),
            Writer::new(self.dialect),
        );
        let outcome = statement.run(&mut context, &[], &mut |context, row| {
            writer.bytes.clear();
            writer.structure(RECORD, 1);
            writer.list(row, Some(context))?;
            context
                .emit(writer.bytes.len())
                .map(|()| frames::put(records, &writer.bytes))
        })?;
        context.finish().map(|counters| (outcome, counters))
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
        let mut records = Vec::new();
        let (outcome, counters) = match &self.statement {
            None => Default::default(),
            Some(statement) => orion_graph::within(transaction, self.time, |host| {
                self.execute(statement, host, &mut records)
            })?,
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
