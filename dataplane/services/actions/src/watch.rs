//! A [`Watch`] runs a query, and waits until a commit changes a page that the query has read.
//!
//! The subscriber's node keeps what the query read, and passes it to each wait. The database's node thus keeps nothing
//! between two calls, and a watch goes on through failovers and moves.

use crate::calls::Call;
use crate::definitions::procedures::Client;
use crate::rows::{encode, integer};
use crate::statements::{self, Named, Outcome, Statement};
use crate::{Server, is_transient, notifications};
use orion_api::hrana::Argument;
use orion_api::{Code, Kind};
use orion_core::backoff::Pauses;
use orion_engine::database::{Access, ReadSet};
use orion_session::{Abort, Authorized, Error, Job, Session, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// A wait ends after this time, so that the token is checked again.
const HEARTBEAT: Duration = Duration::from_secs(5);

/// A watch fails after this time without an answer, so that its client can try another node.
const OUTAGE_MAX: Duration = Duration::from_secs(10);

#[derive(Clone, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    Query(Statement),
    /// A procedure of one query. Each run reads its definition, and the token's claims.
    Procedure {
        name: String,
        args: Named,
    },
    /// The notifications after an id, or else only the last one.
    Notifications(Option<i64>),
    Wait(ReadSet),
}

/// The result of a query. Each row is a JSON list.
#[derive(Serialize, Deserialize)]
pub(crate) struct Rows<Row = Box<RawValue>> {
    pub columns: Vec<String>,
    pub rows: Vec<Row>,
    read: ReadSet,
}

#[derive(Default)]
struct Table {
    columns: Vec<String>,
    rows: Vec<Vec<Argument>>,
    names_pragma: bool,
}

impl Table {
    fn of(statement: &Statement, outcome: Outcome, transaction: &Transaction<'_>) -> Result<Table, Abort> {
        statements::check_result_size(transaction)?;
        Ok(Table {
            columns: outcome.columns,
            rows: outcome.rows,
            names_pragma: statement.sql().to_ascii_lowercase().contains("pragma"),
        })
    }
}

impl Step {
    pub async fn answer(self, request: &mut Authorized) -> Result<String, Error> {
        let database = Arc::clone(request.database());
        if !database.durability().is_quorum() && !request.options().read_policy.is_linearizable() {
            // Only a strong read is sure to show nothing that a takeover could lose.
            request.options().read_policy = orion_api::hrana::ReadPolicy::Strong;
        }
        let job = match self {
            Step::Wait(read) => {
                return Ok(encode(
                    &database
                        .wait_for_change(read, request.options(), HEARTBEAT)
                        .await?,
                ));
            }
            Step::Notifications(after) => tracked("notifications".to_owned(), move |transaction| {
                let rows = notifications::read(transaction, after)?;
                Ok(Table {
                    rows,
                    ..Table::default()
                })
            }),
            Step::Query(statement) => tracked(statement.sql().to_owned(), move |transaction| {
                let outcome = statement.run(transaction, &Named::new(), &Named::new())?;
                Table::of(&statement, outcome, transaction)
            })
            .keeping_to_rights(),
            Step::Procedure { name, args } => {
                let client = Client::of(request);
                tracked(format!("procedure {name}"), move |transaction| {
                    let procedure = client.find(transaction, &name)?;
                    let [statement] = &procedure.statements[..] else {
                        let message = "a live query needs a procedure of one SELECT";
                        return Err(Abort::new(Code::InvalidRequest, message));
                    };
                    let outcome = procedure.run(transaction, &client, &args)?.remove(0);
                    Table::of(statement, outcome, transaction)
                })
                .keeping_to_rights()
            }
        };
        request.options().access = Access::Read;
        let called = request
            .call(job)
            .await
            .map_err(|error| match error == database.read_only() {
                true => crate::invalid("a live query must not write"),
                false => error,
            })?;
        let (Table { columns, rows, .. }, schema, pages) = called.output;
        let read = ReadSet {
            database: called.seen.database,
            epoch: called.seen.epoch,
            version: called.seen.version,
            schema,
            pages,
        };
        Ok(encode(&Rows { columns, rows, read }))
    }
}

/// A job that also returns the schema cookie, and the pages that it read.
fn tracked(
    name: String,
    query: impl Fn(&mut Transaction<'_>) -> Result<Table, Abort> + Send + Sync + 'static,
) -> Job<(Table, u32, Option<Vec<u32>>)> {
    Job::new(name, Access::Read, &[], move |transaction| {
        let (result, pages) = transaction.tracking_reads(|transaction| {
            // A pragma can read fields of page 1, which changes with every commit and is not tracked.
            let in_views = "SELECT 1 FROM sqlite_schema WHERE type = 'view' AND sql LIKE '%pragma%'";
            let has_pragma_view = integer(transaction, in_views, [])?.is_some();
            let schema = integer(transaction, "PRAGMA schema_version", [])?;
            let table = query(transaction)?;
            let reads_header = table.names_pragma || has_pragma_view;
            Ok((table, schema.unwrap_or_default() as u32, reads_header))
        });
        result.map(|(table, schema, reads_header)| (table, schema, pages.filter(|_| !reads_header)))
    })
}

pub(crate) struct Watch {
    server: Arc<Server>,
    session: Session,
    /// What the last query has read.
    read: Option<ReadSet>,
}

impl Watch {
    pub fn new(server: Arc<Server>, session: Session) -> Watch {
        let read = None;
        Watch {
            server,
            session,
            read,
        }
    }

    pub async fn read(&mut self, query: Step) -> Result<Rows, Error> {
        let rows: Rows = self.ask(query).await?;
        self.read = Some(rows.read.clone());
        Ok(rows)
    }

    /// Returns true once the last query may have another result, or false after a few seconds.
    pub async fn has_changed(&self) -> Result<bool, Error> {
        match &self.read {
            Some(read) => self.ask(Step::Wait(read.clone())).await,
            None => Ok(true),
        }
    }

    /// The first query fails at once. Later calls outlast a change of leader.
    async fn ask<T: DeserializeOwned>(&self, step: Step) -> Result<T, Error> {
        let (mut failed_at, mut backoff) = (None, Pauses::up_to(Duration::from_millis(400)));
        loop {
            match self.server.ask(&self.session, Call::Watch(step.clone())).await {
                Err(error)
                    if self.read.is_some()
                        && is_transient(&error)
                        && !matches!(error.kind(), Kind::Unauthenticated | Kind::Forbidden)
                        && failed_at.get_or_insert_with(Instant::now).elapsed() < OUTAGE_MAX => {}
                result => return result,
            }
            backoff.wait().await;
        }
    }
}
