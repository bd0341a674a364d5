//! A saga is a list of steps in several databases, each with its compensation. It lives in `_orion_sagas` of its home
//! database, whose leader runs its `driver`. Both tables of sagas are part of format level 6.
//!
//! Each `step` is a call with the token that started the saga. The token is sealed together with the definition, under
//! a key of the home database. So no reader of the table learns it, no writer can change what it runs, and a copy of
//! the database cannot use it.

mod driver;
mod step;

pub(crate) use driver::drive;
pub(crate) use step::Step;

use crate::calls::Call;
use crate::request::{Reply, Request, check_writes, json};
use crate::rows::{abort, decode, encode, integer, select, text};
use crate::statements::{self, Statement};
use crate::{invalid, keeper};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use http::Method;
use orion_api::{Code, DatabaseId, DatabaseName, Value};
use orion_core::encryption::Key;
use orion_engine::database::{Access, Database};
use orion_session::{Abort, Error, Job, Transaction};
use serde::{Deserialize, Serialize};
use serde_json::json;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// LIMIT: the steps of a saga, and the unfinished sagas of a database.
const STEPS_MAX: usize = 64;
const UNFINISHED_MAX: i64 = 1000;

/// How long sagas and the keys of their steps are kept after their start.
const KEPT_MS: i64 = 30 * 24 * 3600 * 1000;

/// LIMIT: how long a request waits for the end of a saga.
const WAIT_MS_MAX: u64 = 60_000;

const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS _orion_sagas (id TEXT PRIMARY KEY, database_id TEXT NOT NULL, state TEXT NOT NULL, \
     step INTEGER NOT NULL, cause TEXT, error TEXT, started_ms INTEGER NOT NULL, sealed TEXT NOT NULL, \
     definition TEXT NOT NULL)",
    "CREATE INDEX IF NOT EXISTS _orion_sagas_state ON _orion_sagas (state, started_ms)",
];

const IS_UNFINISHED: &str = "state IN ('running', 'compensating')";

pub(crate) fn add_routes(table: &mut crate::request::Table) {
    table.add(Method::GET, "/{database}/sagas", list);
    table.add(Method::GET, "/{database}/sagas/{name}", show);
    table.add(Method::PUT, "/{database}/sagas/{name}", start);
    table.add(Method::DELETE, "/{database}/sagas/{name}", delete);
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Definition {
    steps: Vec<Part>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    database: DatabaseName,
    statements: Vec<Statement>,
    #[serde(default)]
    compensation: Vec<Statement>,
}

/// What is sealed.
#[derive(Clone, Serialize, Deserialize)]
struct Authority {
    token: Option<String>,
    /// The database of each step.
    databases: Vec<DatabaseId>,
    /// The start of the keys of its steps.
    key: String,
}

#[derive(Clone, Copy, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
enum State {
    Running,
    Compensating,
    Completed,
    Compensated,
    /// It cannot go on safely.
    Abandoned,
}

#[derive(Clone, Serialize, Deserialize)]
struct Saga {
    id: String,
    database_id: DatabaseId,
    state: State,
    /// The number of steps that are applied and not compensated.
    step: usize,
    /// Why it compensates.
    cause: Option<String>,
    /// Why its last attempt has failed.
    error: Option<String>,
    started_ms: i64,
    sealed: String,
    definition: String,
}

fn job<T>(
    name: &'static str,
    access: Access,
    body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
) -> Job<T> {
    Job::new(name, access, SCHEMA, body)
}

impl Saga {
    /// The sagas for which `condition` holds, with `definition` as the SQL for that column.
    fn all(
        transaction: &mut Transaction<'_>,
        definition: &str,
        condition: &str,
        args: Vec<Value>,
    ) -> Result<Vec<Saga>, Abort> {
        let sql = format!(
            "SELECT json_object('id', id, 'database_id', database_id, 'state', state, 'step', step, 'cause', cause, \
             'error', error, 'started_ms', started_ms, 'sealed', sealed, 'definition', {definition}) \
             FROM _orion_sagas WHERE {condition}"
        );
        select(transaction, &sql, args)
    }

    fn find(transaction: &mut Transaction<'_>, id: &str) -> Result<Option<Saga>, Abort> {
        Ok(Saga::all(transaction, "definition", "id = ?", vec![text(id)])?.pop())
    }

    fn is_unfinished(&self) -> bool {
        matches!(self.state, State::Running | State::Compensating)
    }

    fn describe(&self, database: DatabaseId) -> serde_json::Value {
        let is_paused = self.is_unfinished() && self.database_id != database;
        let state = if is_paused {
            json!("paused")
        } else {
            json!(self.state)
        };
        json!({"id": self.id, "state": state, "applied_steps": self.step, "cause": self.cause, "error": self.error,
            "started_ms": self.started_ms})
    }

    fn seal(&mut self, home: &Database, authority: &Authority) {
        self.sealed = STANDARD.encode(
            self.key(home)
                .seal(self.definition.as_bytes(), encode(authority).as_bytes()),
        );
    }

    fn open(&self, home: &Database) -> Option<Authority> {
        let plain = self
            .key(home)
            .open(self.definition.as_bytes(), &STANDARD.decode(&self.sealed).ok()?)?;
        decode(str::from_utf8(&plain).ok()?).ok()
    }

    fn key(&self, home: &Database) -> Key {
        let started = self.started_ms.to_be_bytes();
        Key::new(&home.secret().mac(&[
            b"saga 1",
            home.first_id().as_bytes(),
            &started,
            self.id.as_bytes(),
        ]))
    }
}

/// The ids of the sagas that this database must drive.
pub(crate) fn unfinished(transaction: &mut Transaction<'_>) -> Result<Vec<String>, Abort> {
    let sql = format!("SELECT json_quote(id) FROM _orion_sagas WHERE {IS_UNFINISHED} AND database_id = ?");
    let database = text(transaction.database);
    select(transaction, &sql, [database])
}

/// A repeated request starts nothing, but gives an unfinished saga its token.
async fn start(mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    let (definition, wait) = (request.parse::<Definition>()?, wait_of(&request)?);
    if !(1..=STEPS_MAX).contains(&definition.steps.len()) {
        return Err(invalid(format!("a saga needs 1 to {STEPS_MAX} steps")).into());
    }
    let (home, token) = (
        Arc::clone(request.authorized.database()),
        request.authorized.caller().token.clone(),
    );
    let mut databases = Vec::new();
    for (number, part) in (1..).zip(&definition.steps) {
        let session = request
            .server
            .session(part.database.as_str(), None, token.as_deref());
        let check = Step::Check([&part.statements[..], &part.compensation].concat());
        let checked = async {
            statements::check(&part.statements).and(request.server.ask(&session, Call::Saga(check)).await)
        };
        databases.push(
            checked
                .await
                .map_err(|error| Error::new(error.code, format!("step {number}: {}", error.message)))?,
        );
    }
    keeper::set_alarm(&request.server, &home).await?;
    let started_ms = home.group().pages.bases.clock().latest_ms().cast_signed();
    let new = Saga {
        id: request.name.clone(),
        database_id: home.first_id(),
        state: State::Running,
        step: 0,
        cause: None,
        error: None,
        started_ms,
        sealed: String::new(),
        definition: encode(&definition),
    };
    let key = format!("{started_ms:015}/{}", uuid::Uuid::new_v4());
    let (authority, database) = (
        Authority {
            token,
            databases,
            key,
        },
        Arc::clone(&home),
    );
    let store = job("sagas: start", Access::Write, move |transaction| {
        store(transaction, &database, new.clone(), &authority)
    });
    request.authorized.call(store).await?;
    home.wait_until_archived().await?;
    await_end(request, wait).await
}

fn store(
    transaction: &mut Transaction<'_>,
    home: &Database,
    mut new: Saga,
    authority: &Authority,
) -> Result<(), Abort> {
    if let Some(mut saga) = Saga::find(transaction, &new.id)? {
        if saga.definition != new.definition {
            return Err(Abort::new(
                Code::IdempotencyConflict,
                "a saga with this id has other steps; use a new id",
            ));
        }
        let token = authority.token.clone();
        if let Some(before) = saga
            .open(home)
            .filter(|it| it.token != token && saga.is_unfinished())
        {
            saga.seal(home, &Authority { token, ..before });
            transaction.execute(
                "UPDATE _orion_sagas SET sealed = ? WHERE id = ?",
                [text(saga.sealed), text(saga.id)],
            )?;
        }
        return Ok(());
    }
    let count = format!("SELECT count(*) FROM _orion_sagas WHERE {IS_UNFINISHED}");
    if integer(transaction, &count, [])? >= Some(UNFINISHED_MAX) {
        let message = format!("the database has reached its limit of {UNFINISHED_MAX} unfinished sagas");
        return Err(abort(Error::new(Code::Quota, message)));
    }
    let old = "DELETE FROM _orion_sagas WHERE rowid IN (SELECT rowid FROM _orion_sagas \
        WHERE state IN ('completed', 'compensated') AND started_ms < ? LIMIT 100)";
    transaction.execute(old, [Value::Integer(transaction.expired_before_ms(KEPT_MS))])?;
    new.seal(home, authority);
    let args = [
        text(new.id),
        text(new.database_id),
        Value::Integer(new.started_ms),
        text(new.sealed),
        text(new.definition),
    ];
    transaction
        .execute(
            "INSERT INTO _orion_sagas VALUES (?, ?, 'running', 0, NULL, NULL, ?, ?, ?)",
            args,
        )
        .map(drop)
}

fn wait_of(request: &Request) -> Result<Duration, Error> {
    let wait_ms = match request.query.as_str() {
        "" => Some(0),
        query => query
            .strip_prefix("wait_ms=")
            .and_then(|it| it.parse().ok())
            .filter(|it| *it <= WAIT_MS_MAX),
    };
    wait_ms
        .map(Duration::from_millis)
        .ok_or_else(|| invalid(format!("the only parameter is wait_ms, up to {WAIT_MS_MAX}")))
}

async fn show(request: Request) -> Reply {
    let wait = wait_of(&request)?;
    await_end(request, wait).await
}

/// Replies with the saga's state once it has ended, or after `wait`.
async fn await_end(mut request: Request, wait: Duration) -> Reply {
    let (home, began) = (Arc::clone(request.authorized.database()), Instant::now());
    loop {
        let (changed, id) = (home.changed(), request.name.clone());
        let find = job("sagas: show", Access::Read, move |transaction| {
            Saga::all(transaction, "''", "id = ?", vec![text(&id)])
        });
        let saga = request.authorized.call(find).await?.output.pop();
        let saga =
            saga.ok_or_else(|| Error::new(Code::NotFound, format!("there is no saga {:?}", request.name)))?;
        let Some(left) = wait.checked_sub(began.elapsed()).filter(|_| saga.is_unfinished()) else {
            return json(&saga.describe(home.first_id()));
        };
        let _ = tokio::time::timeout(left, changed).await;
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

/// Lists the sagas that have not reached a good end.
async fn list(mut request: Request) -> Reply {
    let list = job("sagas: list", Access::Read, |transaction| {
        let condition = "state IN ('running', 'compensating', 'abandoned') ORDER BY started_ms";
        let sagas = Saga::all(transaction, "''", condition, Vec::new())?;
        Ok(Vec::from_iter(
            sagas.iter().map(|it| it.describe(transaction.database)),
        ))
    });
    request.reply(list).await
}

async fn delete(mut request: Request) -> Reply {
    check_writes(&mut request.authorized)?;
    let id = request.name.clone();
    let delete = job("sagas: delete", Access::Write, move |transaction| {
        Ok(json!({"deleted": transaction.execute("DELETE FROM _orion_sagas WHERE id = ?", [text(&id)])? > 0}))
    });
    request.reply(delete).await
}
