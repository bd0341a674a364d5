//! Drives one saga to its end.
//!
//! A step may be sent again, also by a former leader, because its database remembers the outcome. Progress may thus be
//! lost without harm.
//!
//! INVARIANT: the archive has a saga before its first step, and its turn before its first compensation. Tested by
//! `transfers_keep_their_sum_through_kills_moves_and_a_takeover`.

use super::{Definition, KEPT_MS, Saga, State, Step, job};
use crate::calls::Call;
use crate::rows::{decode, encode, text};
use crate::{Backoff, Server, run};
use orion_api::Code;
use orion_engine::database::{Access, Database};
use orion_session::Error;
use std::sync::Arc;
use std::time::Duration;

const RETRY_MAX: Duration = Duration::from_secs(10);

/// After this time a step's database may soon forget its outcome.
const AGE_MAX_MS: i64 = KEPT_MS - 24 * 3600 * 1000;

pub(crate) async fn drive(server: Arc<Server>, home: Arc<Database>, id: String) {
    let mut backoff = Backoff::up_to(RETRY_MAX);
    while let Err(error) = advance(&server, &home, &id).await {
        tracing::debug!(database = home.name(), saga = id, %error, "a saga cannot go on; retrying");
        backoff.wait().await;
    }
}

/// Runs steps until the saga ends or one cannot be decided now.
async fn advance(server: &Server, home: &Database, id: &str) -> Result<(), Error> {
    let (_turn, id) = (server.sagas.acquire().await, id.to_owned());
    let find = job("sagas: find", Access::Read, move |transaction| {
        Saga::find(transaction, &id)
    });
    let Some(mut saga) = run(home, find).await?.output else {
        return Ok(());
    };
    let mut archived = None;
    while saga.is_unfinished() {
        if archived.replace(saga.state) != Some(saga.state) {
            home.wait_until_archived().await?;
        }
        let before = saga.clone();
        let stepped = step(server, home, &mut saga).await;
        saga.error = stepped.as_ref().err().map(|it| it.message.clone());
        if (stepped.is_ok() || saga.error != before.error) && !record(home, before, &saga).await? {
            return Ok(());
        }
        stepped?;
    }
    Ok(())
}

async fn step(server: &Server, home: &Database, saga: &mut Saga) -> Result<(), Error> {
    let clock = home.group().pages.bases.clock();
    let is_old = clock.latest_ms().cast_signed() - saga.started_ms >= AGE_MAX_MS;
    if is_old && clock.agreed_ms().is_none() {
        let message = "its age is unknown while this node's clock disagrees with its second clock";
        return Err(Error::new(orion_api::Code::Unavailable, message));
    }
    let Some(authority) = saga.open(home).filter(|_| !is_old) else {
        let cause = "it has not ended within 29 days, or its row was edited".to_owned();
        (saga.state, saga.cause) = (State::Abandoned, Some(cause));
        return Ok(());
    };
    let Definition { mut steps } = decode(&saga.definition)?;
    let (undoes, count) = (saga.state == State::Compensating, steps.len());
    if let Some(index) = saga.step.checked_sub(undoes.into()).filter(|it| *it < count) {
        let (part, key) = (steps.swap_remove(index), format!("{}/{index}", authority.key));
        let session = server.session(
            part.database.as_str(),
            Some(authority.databases[index]),
            authority.token.as_deref(),
        );
        let call = match undoes {
            true => Step::Compensate {
                key,
                statements: part.compensation,
            },
            false => Step::Apply {
                key,
                statements: part.statements,
            },
        };
        let failure: Option<String> = match server.ask(&session, Call::Saga(call)).await {
            // A dropped database takes no step, and has none to undo.
            Err(error) if error.code == Code::DatabaseNotFound => Some(error.message),
            result => {
                result.map_err(|it| Error::new(it.code, format!("step {}: {}", index + 1, it.message)))?
            }
        };
        match failure {
            _ if undoes => saga.step -= 1,
            None => saga.step += 1,
            Some(why) => {
                (saga.state, saga.cause) = (State::Compensating, Some(format!("step {}: {why}", index + 1)))
            }
        }
    } else if undoes {
        saga.step = saga.step.min(count);
    }
    saga.state = match saga.state {
        State::Running if saga.step >= count => State::Completed,
        State::Compensating if saga.step == 0 => State::Compensated,
        state => state,
    };
    Ok(())
}

/// Returns false if the stored saga is no longer as it was `before`.
async fn record(home: &Database, mut before: Saga, after: &Saga) -> Result<bool, Error> {
    before.definition.clear();
    let after = Saga {
        definition: String::new(),
        ..after.clone()
    };
    let args = [text(encode(&before)), text(encode(&after))];
    let record = job("sagas: record", Access::Write, move |transaction| {
        let sql = "UPDATE _orion_sagas SET (state, step, cause, error) = (?2 ->> 'state', ?2 ->> 'step', ?2 ->> 'cause', \
            ?2 ->> 'error') WHERE (id, started_ms, state, step) = (?1 ->> 'id', ?1 ->> 'started_ms', ?1 ->> 'state', ?1 ->> 'step')";
        Ok(transaction.execute(sql, args.clone())? > 0)
    });
    Ok(run(home, record).await?.output)
}
