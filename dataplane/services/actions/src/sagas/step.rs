//! A saga's step in its own database.
//!
//! INVARIANT: a step and its compensation each commit at most once, and a step that has failed never commits. Their
//! outcome is stored under their key in the same transaction, and is archived before it is reported.

use super::KEPT_MS;
use crate::is_transient;
use crate::request::check_writes;
use crate::rows::{abort, encode, select, text};
use crate::statements::{self, Named, Statement};
use orion_api::Value;
use orion_engine::database::Access;
use orion_session::{Abort, Authorized, Error, Job, Transaction};
use serde::{Deserialize, Serialize};

/// A key starts with the time of its saga's start.
const SCHEMA: &[&str] = &[
    "CREATE TABLE IF NOT EXISTS _orion_saga_steps (key TEXT PRIMARY KEY, \
    is_applied INTEGER NOT NULL, failure TEXT) WITHOUT ROWID",
];

#[derive(Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub(crate) enum Step {
    /// Answers with the database's id, if the token may run these statements.
    Check(Vec<Statement>),
    /// Answers with null, or with the reason why the step has failed for good.
    Apply {
        key: String,
        statements: Vec<Statement>,
    },
    Compensate {
        key: String,
        statements: Vec<Statement>,
    },
}

fn job<T>(
    name: &'static str,
    body: impl Fn(&mut Transaction<'_>) -> Result<T, Abort> + Send + Sync + 'static,
) -> Job<T> {
    Job::new(name, Access::Write, SCHEMA, body).keeping_to_rights()
}

impl Step {
    pub async fn answer(self, request: &mut Authorized) -> Result<String, Error> {
        check_writes(request)?;
        let failure = match self {
            Step::Check(statements) => {
                let check = Job::new("sagas: check", Access::Read, &[], move |transaction| {
                    statements::check(&statements).map_err(abort)?;
                    statements::check_prepares(transaction, &statements)
                });
                request.call(check.keeping_to_rights()).await?;
                return Ok(encode(&request.database().id()));
            }
            Step::Apply { key, statements } => match request.call(apply(key.clone(), Ok(statements))).await {
                Err(error) if !is_transient(&error) => {
                    request.call(apply(key, Err(error.message))).await?.output
                }
                applied => applied?.output,
            },
            Step::Compensate { key, statements } => {
                let compensate = job("sagas: compensate", move |transaction| {
                    let sql = "UPDATE _orion_saga_steps SET is_applied = 0 WHERE key = ? AND is_applied";
                    if transaction.execute(sql, [text(&key)])? > 0 {
                        statements::run_all(transaction, &statements, &Named::new())?;
                    }
                    Ok(None)
                });
                request.call(compensate).await?.output
            }
        };
        request.database().wait_until_archived().await?;
        Ok(encode(&failure))
    }
}

/// Runs a step or records its failure, unless its key has an outcome. Returns the failure that holds.
fn apply(key: String, attempt: Result<Vec<Statement>, String>) -> Job<Option<String>> {
    job("sagas: apply", move |transaction| {
        let known = "SELECT json_quote(failure) FROM _orion_saga_steps WHERE key = ?";
        if let Some(failure) = select(transaction, known, [text(&key)])?.pop() {
            return Ok(failure);
        }
        if let Ok(statements) = &attempt {
            statements::run_all(transaction, statements, &Named::new())?;
        }
        let old = "DELETE FROM _orion_saga_steps WHERE key IN (SELECT key FROM _orion_saga_steps WHERE key < ? LIMIT 100)";
        let expired_ms = transaction.expired_before_ms(KEPT_MS).max(0);
        transaction.execute(old, [text(format!("{expired_ms:015}"))])?;
        let failure = attempt.as_ref().err().cloned();
        let args = [text(&key), failure.as_ref().map_or(Value::Null, text)];
        transaction.execute("INSERT INTO _orion_saga_steps VALUES (?1, ?2 IS NULL, ?2)", args)?;
        Ok(failure)
    })
}
