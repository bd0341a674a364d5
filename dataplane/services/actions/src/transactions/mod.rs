//! `POST /v1/transaction`: changes several databases atomically, by two-phase commit. The node that gets the request
//! coordinates it.
//!
//! 1. Each `participant` runs its statements and logs their pages as prepared, in the order of the names. It takes no
//!    other write from then on.
//! 2. Each one votes, once its archive has that entry. No takeover can lose its part any more.
//! 3. The decision is one object in the store, written with put-if-absent. The coordinator proposes "commit", and a
//!    participant that has waited too long proposes "abort". A lost coordinator therefore blocks nothing.
//! 4. Each participant logs the outcome.
//!
//! If all databases are in one group, a *joint commit* in its log replaces steps 2 to 4, and the store is not
//! used.
//!
//! INVARIANT: only the coordinator deletes a decision, after it has proposed its own and every archive has the
//! outcome. `model` checks this and the other rules.

#[cfg(test)]
mod model;
mod participant;

pub(crate) use participant::{Step, await_decision};

use crate::calls::Call;
use crate::request::{self, BODY_BYTES_MAX, Reply, json};
use crate::statements::{self, Statement};
use crate::{Server, invalid};
use futures::future::{join_all, try_join_all};
use orion_api::{Code, DatabaseName};
use orion_core::entry::TransactionPart;
use orion_core::error_chain;
use orion_session::{Error, Session};
use orion_storage::owner::Decision;
use participant::{At, Prepared};
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use uuid::Uuid;

/// LIMIT: the databases of one transaction.
const DATABASES_MAX: usize = 16;

/// How long the reply waits for the participants to log the outcome. A late one reads the decision itself.
const FINISH_WAIT: Duration = Duration::from_secs(2);

/// After this time the archives have the outcome without an object of their own.
const SETTLE_DELAY: Duration = Duration::from_secs(3);

pub(crate) fn add_routes(table: &mut request::Table) {
    table.open(http::Method::POST, "/v1/transaction", handle);
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Request {
    databases: Vec<Part>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Part {
    database: DatabaseName,
    statements: Vec<Statement>,
}

#[derive(Serialize)]
struct Committed {
    /// By the name of the database.
    results: BTreeMap<String, Box<RawValue>>,
}

async fn handle(server: Arc<Server>, mut call: orion_web::Call) -> Reply {
    if ["x-orion-idempotency-key", "idempotency-key"]
        .iter()
        .any(|it| call.parts.headers.contains_key(*it))
    {
        let message =
            "a transaction across databases takes no idempotency key; let it insert a unique row instead";
        return Err(invalid(message).into());
    }
    let Request { mut databases } = request::parse(&call.read_small(BODY_BYTES_MAX as u64).await?)?;
    databases.sort_by(|a, b| a.database.cmp(&b.database));
    if !(1..=DATABASES_MAX).contains(&databases.len())
        || databases.windows(2).any(|it| it[0].database == it[1].database)
    {
        return Err(invalid(format!(
            "a transaction needs 1 to {DATABASES_MAX} databases, each of them once"
        ))
        .into());
    }
    databases
        .iter()
        .try_for_each(|part| statements::check(&part.statements))?;
    let metrics = Arc::clone(&server.metrics);
    let coordinator = Coordinator {
        id: Uuid::new_v4(),
        token: call.token().map(str::to_owned),
        participants: Vec::new(),
        server,
    };
    // A client that leaves must not keep the participants waiting.
    let ended = tokio::spawn(async move {
        let ended = coordinator.run(databases).await;
        metrics.transactions.count(match &ended {
            Ok(_) => "committed",
            Err(error) if error.code == Code::CommitUnknown => "unknown",
            Err(_) => "rolled_back",
        });
        ended
    })
    .await;
    json(&ended.map_err(|error| Error::new(Code::CommitUnknown, error.to_string()))??)
}

fn unknown(why: &str) -> Error {
    let message = format!("the transaction commits in all of its databases or in none: {why}");
    Error::new(Code::CommitUnknown, message)
}

impl Server {
    async fn root_id(&self) -> Result<Uuid, Error> {
        let id = self.root_id.get_or_try_init(|| self.chains.root_id()).await;
        id.copied()
            .map_err(|error| Error::new(Code::Unavailable, error_chain::text(&error)))
    }
}

struct Coordinator {
    server: Arc<Server>,
    id: Uuid,
    token: Option<String>,
    /// Those that may have prepared, each with its position if it has.
    participants: Vec<(Session, Option<At>)>,
}

impl Coordinator {
    async fn run(mut self, parts: Vec<Part>) -> Result<Committed, Error> {
        let prepared = match self.prepare(parts).await {
            Ok(prepared) => prepared,
            Err(error) => return Err(self.roll_back(error).await),
        };
        let is_committed = self.commit_jointly(prepared.values()).await?;
        let parts = Vec::from_iter(prepared.values().map(|part| TransactionPart {
            database: part.database,
            epoch: part.at.0,
            version: part.at.1.next(),
        }));
        let results = BTreeMap::from_iter(prepared.into_iter().map(|(name, it)| (name, it.results)));
        if is_committed {
            return Ok(Committed { results });
        }
        if let Err(error) = self.collect_votes().await {
            return Err(self.roll_back(error).await);
        }
        fail::fail_point!("transaction::decide");
        let decision = self
            .server
            .chains
            .decide(self.id, Decision::Commit)
            .await
            .map_err(|error| unknown(&error_chain::text(&error)))?;
        fail::fail_point!("transaction::finish");
        self.finish(decision, &parts).await;
        self.server.parts.tasks.clone().spawn(self.clean_up(decision));
        match decision {
            Decision::Commit => Ok(Committed { results }),
            Decision::Abort => Err(Error::new(
                Code::TransactionBusy,
                "the transaction was rolled back, because one of its databases waited too long for the others; try again",
            )),
        }
    }

    /// No other node proposes "commit", so this needs no decision in the store.
    async fn roll_back(&self, error: Error) -> Error {
        self.finish(Decision::Abort, &[]).await;
        let (code, why) = match error.code {
            Code::CommitUnknown => (
                Code::Unavailable,
                "a leader or the log archive did not confirm its part; try again",
            ),
            code => (code, error.message.as_str()),
        };
        Error::new(code, format!("the transaction was rolled back: {why}"))
    }

    /// Returns the reply of each database, by its name.
    async fn prepare(&mut self, parts: Vec<Part>) -> Result<BTreeMap<String, Prepared>, Error> {
        // The databases of this node's own groups need no request to the store.
        let node = self.server.node.upgrade().ok_or_else(Error::moving)?;
        let is_here = |part: &Part| {
            let found = node.groups.find(part.database.as_str());
            found
                .is_some_and(|(group, database)| database.is_active() && participant::commits_jointly(&group))
        };
        let root = match parts.iter().all(is_here) {
            true => Uuid::nil(),
            false => self.server.root_id().await?,
        };
        let id = self.id;
        let mut results = BTreeMap::new();
        for Part { database, statements } in parts {
            let session = |id| self.server.session(database.as_str(), id, self.token.as_deref());
            let prepare = Call::Transaction(Step::Prepare { id, root, statements });
            let prepared: Result<Prepared, _> = self.server.ask(&session(None), prepare).await;
            let known = prepared.as_ref().ok();
            self.participants
                .push((session(known.map(|it| it.database)), known.map(|it| it.at)));
            let prepared =
                prepared.map_err(|error| Error::new(error.code, format!("{database}: {}", error.message)))?;
            results.insert(database.to_string(), prepared);
        }
        Ok(results)
    }

    /// Returns whether the databases are in one group, which has committed the transaction.
    async fn commit_jointly(&self, prepared: impl Iterator<Item = &Prepared>) -> Result<bool, Error> {
        let (databases, groups): (Vec<_>, Vec<_>) = prepared.map(|part| (part.database, &part.group)).unzip();
        if groups.iter().any(|group| group.is_none() || *group != groups[0]) {
            return Ok(false);
        }
        fail::fail_point!("transaction::commit_jointly");
        let commit = Call::Transaction(Step::Commit {
            id: self.id,
            databases,
        });
        match self.server.ask(&self.participants[0].0, commit).await {
            Ok(is_committed) => Ok(is_committed),
            Err(error) => {
                // The entry either precedes these rollbacks or is refused.
                self.finish(Decision::Abort, &[]).await;
                Err(unknown(&error.message))
            }
        }
    }

    async fn collect_votes(&self) -> Result<(), Error> {
        let id = self.id;
        let root = Some(self.server.root_id().await?);
        try_join_all(self.ask_all(|_| Step::Vote { id, root }))
            .await
            .map(drop)
    }

    fn ask_all(&self, step: impl Fn(Option<At>) -> Step) -> Vec<impl Future<Output = Result<(), Error>>> {
        let all = self.participants.iter();
        all.map(|(session, at)| self.server.ask(session, Call::Transaction(step(*at))))
            .collect()
    }

    async fn finish(&self, decision: Decision, parts: &[TransactionPart]) {
        let id = self.id;
        drop(
            timeout(
                FINISH_WAIT,
                join_all(self.ask_all(|_| Step::Finish {
                    id,
                    decision,
                    parts: parts.to_vec(),
                })),
            )
            .await,
        );
    }

    /// Deletes the decision. After a failure it stays, which costs only its few bytes.
    async fn clean_up(self, decision: Decision) {
        sleep(SETTLE_DELAY).await;
        let id = self.id;
        if try_join_all(self.ask_all(|at| Step::Settle { id, decision, at }))
            .await
            .is_ok()
        {
            drop(self.server.chains.forget_decision(id).await);
        }
    }
}
