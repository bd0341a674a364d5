//! Logs the statements that write. The node that runs them does, which is the leader.

use super::observation::{Observation, Source};
use crate::auth::{subject_of, token_id};
use orion_engine::database::Audit;
use orion_sqlite::sql::{TransactionControl, Write};
use orion_telemetry::audit::{self, Event, Outcome};
use std::sync::Arc;

pub(super) fn audit(observation: &Observation, database: &str, token: Option<&str>) -> Option<Audit> {
    let observer = Some(&observation.observer)
        .filter(|it| it.telemetry.audits_writes)?
        .clone();
    let client = observation
        .client
        .filter(|_| !matches!(observation.source, Source::Peer(_)));
    let (database, token) = (database.to_owned(), token.map(str::to_owned));
    Some(Audit(Arc::new(move |writes: Vec<Write>, has_reply: bool| {
        let Some(log) = &observer.telemetry.audit else {
            return;
        };
        let (token_id, subject) = (
            token.as_deref().map(token_id),
            token.as_deref().and_then(subject_of),
        );
        for write in writes {
            log.record(&Event::Write(audit::Write {
                node: observer.node.clone(),
                client,
                token_id: token_id.clone(),
                subject: subject.clone(),
                database: database.clone(),
                statement: match write.control {
                    None => "write",
                    Some(TransactionControl::Rollback) => "rollback",
                    Some(TransactionControl::RollbackTo) => "rollback_to",
                    Some(TransactionControl::Release) if write.in_transaction => "release",
                    Some(_) => "commit",
                },
                fingerprint: format!("{:016x}", write.fingerprint),
                tables: write.tables,
                more_tables: write.has_more_tables,
                in_transaction: write.in_transaction,
                transaction: write.transaction,
                rows: write.outcome.as_ref().ok().copied(),
                outcome: match &write.outcome {
                    Err(_) => Outcome::Failure,
                    Ok(_) if has_reply => Outcome::Success,
                    Ok(_) => Outcome::Unknown,
                },
                code: write.outcome.err().map(|error| error.code().name().to_owned()),
            }));
        }
    })))
}
