//! The steps of a transaction on the leader of one of its databases.
//!
//! Only the coordinator and the participants know the transaction's random id. So a participant believes a decision
//! that comes with that id and a token that may write.

use crate::request::check_writes;
use crate::rows::encode;
use crate::statements::{self, Named, Statement};
use crate::{Server, invalid};
use orion_api::{Code, DatabaseId, Epoch, GroupName, Version};
use orion_core::entry;
use orion_engine::database::{Access, Database};
use orion_group::group::Group;
use orion_group::group::copies::GrantRecord;
use orion_session::{Authorized, Error, Job};
use orion_storage::owner::Decision;
use serde::{Deserialize, Serialize};
use serde_json::value::RawValue;
use std::sync::Arc;
use std::time::{Duration, Instant};
use uuid::Uuid;

/// A participant proposes "abort" after this time. Writes that wait meanwhile have not timed out yet.
const PATIENCE: Duration = Duration::from_secs(4);

/// How often a participant looks for a decision that it was not told.
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Where a database has prepared a transaction.
pub(crate) type At = (Epoch, Version);

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    Prepare {
        id: Uuid,
        /// Nil if the vote will name it.
        root: Uuid,
        statements: Vec<Statement>,
    },
    /// Commits in all `databases` by one log entry, and answers whether it has. Since level 7.
    Commit { id: Uuid, databases: Vec<DatabaseId> },
    Vote {
        id: Uuid,
        #[serde(default)]
        root: Option<Uuid>,
    },
    Finish {
        id: Uuid,
        decision: Decision,
        /// The commits of all databases, if the transaction commits.
        #[serde(default)]
        parts: Vec<entry::TransactionPart>,
    },
    /// Succeeds once no later owner of the database can need the decision.
    Settle {
        id: Uuid,
        decision: Decision,
        at: Option<At>,
    },
}

#[derive(Serialize, Deserialize)]
pub(super) struct Prepared<Results = Box<RawValue>> {
    pub database: DatabaseId,
    pub at: At,
    /// The database's group, if that takes [`Step::Commit`].
    #[serde(default)]
    pub group: Option<GroupName>,
    pub results: Results,
}

impl Step {
    pub async fn answer(self, server: &Server, request: &mut Authorized) -> Result<String, Error> {
        check_writes(request)?;
        let database = Arc::clone(request.database());
        match self {
            Step::Prepare { id, root, statements } => {
                check_reaches_decisions(&database, root.is_nil() || server.root_id().await? == root)?;
                let job = Job::new("transactions: prepare", Access::Write, &[], move |transaction| {
                    let results = statements::run_all(transaction, &statements, &Named::new())?;
                    statements::check_result_size(transaction).map(|()| results)
                });
                let called = request.call(job.keeping_to_rights().preparing(id)).await?;
                return Ok(encode(&Prepared {
                    database: database.id(),
                    at: (called.seen.epoch, called.seen.version),
                    group: commits_jointly(database.group()).then(|| database.group().name.clone()),
                    results: called.output,
                }));
            }
            Step::Commit { id, databases } => {
                let group = database.group();
                let open = |id: &DatabaseId| {
                    Some(server.databases.open(Arc::clone(group), &group.catalog.get(*id)?))
                };
                let is_committed = match databases.iter().map(open).collect::<Option<Vec<_>>>() {
                    Some(all) if commits_jointly(group) => Database::commit_jointly(&all, id).await?,
                    _ => false,
                };
                return Ok(encode(&is_committed));
            }
            Step::Vote { id, root } => {
                if let Some(root) = root {
                    check_reaches_decisions(&database, server.root_id().await? == root)?;
                }
                if database
                    .entry()
                    .prepared()
                    .is_none_or(|it| it.transaction() != id)
                {
                    let message = format!(
                        "{} has waited too long, or was taken over; try again",
                        database.name()
                    );
                    return Err(Error::new(Code::TransactionBusy, message));
                }
                database.wait_until_archived().await?;
            }
            Step::Finish { id, decision, parts } => database.resolve(id, decision, &parts).await?,
            Step::Settle { id, decision, at } => {
                // A replaced leader or owner may never have seen the transaction.
                let position = database.position();
                if Some((position.epoch, position.version)) < at {
                    return Err(Error::new(
                        Code::Unavailable,
                        "this node lags behind the transaction",
                    ));
                }
                database.resolve(id, decision, &[]).await?;
                database.wait_until_archived().await?;
            }
        }
        Ok(encode(&()))
    }
}

pub(super) fn commits_jointly(group: &Group) -> bool {
    group.catalog.format_level() >= entry::BATCH_FORMAT
}

/// Fails unless every later owner of the database will have its prepared part, and will read the same decision.
fn check_reaches_decisions(database: &Database, is_same_root: bool) -> Result<(), Error> {
    let group = database.group();
    let is_copied = group
        .catalog
        .settings::<GrantRecord>()
        .iter()
        .any(|it| it.database == database.id());
    let why = if !group.has_archive() {
        "its server has turned the log archive off"
    } else if !is_same_root {
        "it is in another object-store root"
    } else if group.catalog.has_remote_standby() || is_copied {
        "it can fail over or move to another object-store root"
    } else {
        return Ok(());
    };
    Err(invalid(format!(
        "the database cannot take part, because {why}; use a saga"
    )))
}

/// Returns once the transaction is resolved here, by its coordinator or by the decision in the store.
pub(crate) async fn await_decision(server: &Server, database: &Database, prepared: entry::Prepared) {
    let (began, id, entry) = (Instant::now(), prepared.transaction(), database.entry());
    let _pending = server.metrics.prepared.since(crate::now_ms());
    let decide = async {
        loop {
            tokio::time::sleep(POLL_INTERVAL).await;
            let decision = match began.elapsed() < PATIENCE {
                true => server.chains.decision(id).await,
                false => server.chains.decide(id, Decision::Abort).await.map(Some),
            };
            let error = match decision {
                Ok(None) => continue,
                Ok(Some(decision)) => database
                    .resolve(id, decision, &[])
                    .await
                    .err()
                    .map(|it| it.message),
                Err(error) => Some(orion_core::error_chain::text(&error)),
            };
            if let Some(error) = error {
                tracing::warn!(
                    database = database.name(),
                    error,
                    "cannot resolve a prepared transaction; retrying"
                );
                tokio::time::sleep(POLL_INTERVAL).await;
            }
        }
    };
    tokio::select! {
        () = database.group().wait_applied(|| entry.prepared() != Some(prepared) || !entry.holds_name()) => {}
        () = decide => {}
    }
}
