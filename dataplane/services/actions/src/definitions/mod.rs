//! The named things that a database keeps in `_orion_actions`: procedures, schedules, times to live and webhooks.
//!
//! A row acts only in the database whose id it has. A branch, a restored copy and an import have other ids, so their
//! rows are paused without a write. The table is part of format level 6.

mod delivery;
mod history;
pub(crate) mod procedures;
mod routes;
pub(crate) mod schedules;
pub(crate) mod ttl;
pub(crate) mod webhooks;

pub(crate) use delivery::Sender;
pub(crate) use routes::add_routes;

pub(crate) use history::History;

use crate::rows::{self, select, text};
use orion_api::{Code, DatabaseId, Value};
use orion_engine::database::{Access, Database};
use orion_session::{Abort, Job, Transaction};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS _orion_actions (kind TEXT NOT NULL, name TEXT NOT NULL, definition TEXT NOT NULL, \
     database_id TEXT NOT NULL, state TEXT NOT NULL, salt INTEGER NOT NULL, due_ms INTEGER, last_ms INTEGER, \
     position TEXT, restored INTEGER, error TEXT, PRIMARY KEY (kind, name))",
    "CREATE INDEX IF NOT EXISTS _orion_actions_due ON _orion_actions (kind, state, database_id, due_ms)",
];

pub(crate) fn job<T>(
    name: &'static str,
    access: Access,
    body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
) -> Job<T> {
    Job::new(name, access, SCHEMA, body)
}

#[derive(Clone, Copy, PartialEq, Eq, Hash, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Kind {
    Procedure,
    Schedule,
    Ttl,
    Webhook,
}

impl Kind {
    fn as_str(self) -> &'static str {
        match self {
            Kind::Procedure => "procedure",
            Kind::Schedule => "schedule",
            Kind::Ttl => "ttl",
            Kind::Webhook => "webhook",
        }
    }

    /// The condition for a row by its kind and its name. A table's name has no case.
    fn is_named(self) -> &'static str {
        match self {
            Kind::Ttl => "kind = ? AND name = ? COLLATE NOCASE",
            _ => "kind = ? AND name = ?",
        }
    }

    /// LIMIT: how many a database can have, without those that are done.
    fn count_max(self) -> i64 {
        match self {
            Kind::Procedure => 1000,
            Kind::Schedule => 10_000,
            Kind::Ttl => 100,
            Kind::Webhook => 20,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum State {
    Active,
    Paused,
    /// A webhook that cannot go on.
    Stopped,
    /// A schedule that has no further time.
    Done,
}

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Row {
    pub kind: Kind,
    pub name: String,
    /// JSON of the kind's own type.
    pub definition: String,
    pub database_id: DatabaseId,
    pub state: State,
    /// A random number, which tells it from earlier rows of its name.
    pub salt: i64,
    /// This and the next are a schedule's next and last due time.
    pub due_ms: Option<i64>,
    pub last_ms: Option<i64>,
    /// How far a webhook has delivered the change feed.
    pub position: Option<String>,
    /// The database's last restore in place when a webhook got its first position.
    pub restored: Option<History>,
    /// Why its last attempt has failed.
    pub error: Option<String>,
}

impl Row {
    /// The rows for which `condition` holds, which may end with ORDER BY and LIMIT.
    pub fn all(
        transaction: &mut Transaction<'_>,
        condition: &str,
        args: impl Into<Vec<Value>>,
    ) -> Result<Vec<Row>, Abort> {
        let sql = format!(
            "SELECT json_object('kind', kind, 'name', name, 'definition', definition, 'database_id', database_id, \
             'state', state, 'salt', salt, 'due_ms', due_ms, 'last_ms', last_ms, 'position', position, \
             'restored', restored, 'error', error) FROM _orion_actions WHERE {condition}"
        );
        select(transaction, &sql, args)
    }

    /// The first rows of a kind that act in this database, by their due times.
    pub fn active(transaction: &mut Transaction<'_>, kind: Kind, most: i64) -> Result<Vec<Row>, Abort> {
        let args = [
            text(kind.as_str()),
            text(transaction.database),
            Value::Integer(most),
        ];
        Row::all(
            transaction,
            "kind = ? AND state = 'active' AND database_id = ? ORDER BY due_ms LIMIT ?",
            args,
        )
    }

    /// The webhooks that have stopped in this database, and the schedules and times to live whose last run has failed.
    pub fn troubles(transaction: &mut Transaction<'_>) -> Result<[i64; 3], Abort> {
        let sql = "SELECT json_array(count(*) FILTER (WHERE state = 'stopped'), \
            count(*) FILTER (WHERE kind = 'schedule'), count(*) FILTER (WHERE kind = 'ttl')) FROM _orion_actions \
            WHERE database_id = ? AND error IS NOT NULL AND (kind, state) IN \
            (VALUES ('webhook', 'stopped'), ('schedule', 'active'), ('ttl', 'active'))";
        let database = text(transaction.database);
        Ok(select(transaction, sql, [database])?.pop().unwrap_or_default())
    }

    fn find(transaction: &mut Transaction<'_>, kind: Kind, name: &str) -> Result<Option<Row>, Abort> {
        Ok(Row::all(transaction, kind.is_named(), [text(kind.as_str()), text(name)])?.pop())
    }

    fn get(transaction: &mut Transaction<'_>, kind: Kind, name: &str) -> Result<Row, Abort> {
        let missing = || Abort::new(Code::NotFound, format!("there is no {} {name:?}", kind.as_str()));
        Row::find(transaction, kind, name)?.ok_or_else(missing)
    }

    /// The stored row, if it still acts here and has this definition.
    fn current(&self, transaction: &mut Transaction<'_>) -> Result<Option<Row>, Abort> {
        let (found, database) = (
            Row::find(transaction, self.kind, &self.name)?,
            transaction.database,
        );
        Ok(found.filter(|it| {
            it.state_in(database) == State::Active
                && (it.salt, &it.definition) == (self.salt, &self.definition)
        }))
    }

    fn store(&self, transaction: &mut Transaction<'_>) -> Result<(), Abort> {
        let sql = "REPLACE INTO _orion_actions SELECT ?1 ->> 'kind', ?1 ->> 'name', ?1 ->> 'definition', \
            ?1 ->> 'database_id', ?1 ->> 'state', ?1 ->> 'salt', ?1 ->> 'due_ms', ?1 ->> 'last_ms', ?1 ->> 'position', \
            ?1 ->> 'restored', ?1 ->> 'error'";
        transaction
            .execute(sql, [Value::Text(rows::encode(self))])
            .map(drop)
    }

    fn parsed<T: DeserializeOwned>(&self) -> Result<T, Abort> {
        rows::decode(&self.definition).map_err(rows::abort)
    }

    fn state_in(&self, database: DatabaseId) -> State {
        match self.database_id == database || self.state == State::Done {
            true => self.state,
            false => State::Paused,
        }
    }

    /// Makes it act in this database on what happens from `since_ms` on. A webhook that was only paused goes on where
    /// it was.
    fn start(
        &mut self,
        transaction: &mut Transaction<'_>,
        since_ms: Option<i64>,
        restored: History,
    ) -> Result<(), Abort> {
        let is_stopped = self.state == State::Stopped;
        // The position was stored in the database, so what a takeover has kept follows it.
        let keeps_position =
            (self.restored).is_some_and(|before| restored.has_only_lost_writes_since(before));
        if self.database_id != transaction.database || (is_stopped && !keeps_position) {
            (self.position, self.last_ms) = (None, None);
        } else if is_stopped {
            self.restored = Some(restored);
        }
        (self.database_id, self.state, self.error) = (transaction.database, State::Active, None);
        match self.kind {
            Kind::Procedure | Kind::Ttl => Ok(()),
            Kind::Schedule => {
                let now_ms = transaction.clock().likeliest_ms().cast_signed();
                schedules::plan(self, since_ms.unwrap_or(now_ms))
            }
            Kind::Webhook => webhooks::place(self, transaction, since_ms, restored),
        }
    }
}

/// The condition for the rows that were copied from another database and could act.
const COPIES: &str = "kind IN ('schedule', 'ttl', 'webhook') AND state != 'done' AND database_id != ?";

pub(crate) fn has_copies(transaction: &mut Transaction<'_>) -> Result<bool, Abort> {
    let database = text(transaction.database);
    Ok(!Row::all(transaction, &format!("{COPIES} LIMIT 1"), [database])?.is_empty())
}

/// Starts the rows that a database has copied from its template.
pub(crate) fn start_copies(database: &Database) -> Job<()> {
    let (created_ms, restored) = (
        database.entry().created_at_ms.cast_signed(),
        History::of(database),
    );
    job("actions: start copies", Access::Write, move |transaction| {
        let database = text(transaction.database);
        for mut row in Row::all(transaction, COPIES, [database])? {
            row.start(transaction, Some(created_ms), restored)?;
            row.store(transaction)?;
        }
        Ok(())
    })
}
