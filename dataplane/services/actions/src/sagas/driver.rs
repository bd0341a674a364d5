//! Drives one saga to its end.
//!
//! A step may be sent again, also by a former leader, because its database remembers the outcome. Progress may thus be
//! lost without harm.
//!
//! INVARIANT: the archive has a saga before its first step, and its turn before its first compensation. Tested by
//! `transfers_keep_their_sum_through_kills_moves_and_a_takeover`.
//!
//! INVARIANT: a step is skipped only if its database is known to be dropped. A database that is merely not
//! found may live on other servers. Tested by `a_saga_skips_only_a_database_that_was_dropped`.

use super::{Definition, KEPT_MS, Saga, State, Step, job};
use crate::calls::Call;
use crate::metrics::Pending;
use crate::rows::{decode, encode, text};
use crate::{Server, run};
use orion_api::{Code, DatabaseId, DatabaseName, Epoch};
use orion_core::backoff::Pauses;
use orion_core::error_chain;
use orion_core::injected_bug::{self, InjectedBug};
use orion_engine::database::{Access, Database};
use orion_session::Error;
use orion_storage::owner::{self, Chains};
use std::sync::Arc;
use std::time::Duration;

const RETRY_MAX: Duration = Duration::from_secs(10);

/// After this time a step's database may soon forget its outcome.
const AGE_MAX_MS: i64 = KEPT_MS - 24 * 3600 * 1000;

pub(crate) async fn drive(server: Arc<Server>, home: Arc<Database>, id: String) {
    let (mut backoff, mut pending) = (Pauses::up_to(RETRY_MAX), None);
    while let Err(error) = advance(&server, &home, &id, &mut pending).await {
        tracing::debug!(database = home.name(), saga = id, %error, "a saga cannot go on; retrying");
        backoff.wait().await;
    }
}

/// Runs steps until the saga ends or one cannot be decided now.
async fn advance(
    server: &Server,
    home: &Database,
    id: &str,
    pending: &mut Option<Pending>,
) -> Result<(), Error> {
    let (_turn, id) = (server.sagas.acquire().await, id.to_owned());
    let find = job("sagas: find", Access::Read, move |transaction| {
        Saga::find(transaction, &id)
    });
    let Some(mut saga) = run(home, find).await?.output else {
        return Ok(());
    };
    *pending = Some(server.metrics.sagas.since(saga.started_ms));
    let mut archived = None;
    while saga.is_unfinished() {
        if archived.replace(saga.state) != Some(saga.state) {
            home.wait_until_archived().await?;
        }
        let before = saga.clone();
        let stepped = step(server, home, &mut saga).await;
        saga.error = stepped.as_ref().err().map(|it| it.message.clone());
        if let (None, Some(error)) = (&before.error, &saga.error) {
            tracing::warn!(
                database = home.name(),
                saga = saga.id,
                error,
                "a saga cannot go on; retrying"
            );
        }
        // The keeper ends this task as soon as the end is recorded.
        match saga.state {
            State::Completed => server.metrics.sagas_ended.count("completed"),
            State::Compensated => server.metrics.sagas_ended.count("compensated"),
            State::Abandoned => server.metrics.sagas_ended.count("abandoned"),
            State::Running | State::Compensating => {}
        }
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
        let ask = |id: DatabaseId| {
            let session = server.session(part.database.as_str(), Some(id), authority.token.as_deref());
            let key = key.clone();
            let call = if undoes {
                let statements = part.compensation.clone();
                Step::Compensate { key, statements }
            } else {
                let statements = part.statements.clone();
                Step::Apply { key, statements }
            };
            async move { server.ask::<Option<String>>(&session, Call::Saga(call)).await }
        };
        let mut id = authority.databases[index];
        let mut answer = ask(id).await;
        // A token for single databases gets "forbidden" for a missing one.
        let is_missing = |error: &Error| matches!(error.code, Code::DatabaseNotFound | Code::AuthForbidden);
        if answer.as_ref().is_err_and(is_missing)
            && let Some(undropped) = undropped_as(server, id).await?
        {
            id = undropped;
            answer = ask(id).await;
        }
        let answer = match answer {
            Err(error) if error.code == Code::DatabaseNotFound => {
                let dropped = check_dropped(server, home, &part.database, id).await;
                dropped.map(|()| Some(format!("database \"{}\" was dropped", part.database)))
            }
            answer => answer,
        };
        let failure: Option<String> =
            answer.map_err(|it| Error::new(it.code, format!("step {}: {}", index + 1, it.message)))?;
        match failure {
            None if undoes => saga.step -= 1,
            Some(why) if undoes => {
                let note = format!("; step {} was not undone, because {why}", index + 1);
                saga.cause.get_or_insert_default().push_str(&note);
                saga.step -= 1;
            }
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

/// The id that an undrop has given to a database.
async fn undropped_as(server: &Server, id: DatabaseId) -> Result<Option<DatabaseId>, Error> {
    let node = server.node.upgrade().ok_or_else(Error::moving)?;
    let last = node.last_id(id).await;
    let last = last.map_err(|error| Error::new(Code::Unavailable, error_chain::text(&error)))?;
    Ok((last != id).then_some(last))
}

/// Fails unless there is evidence that a database was dropped, or lost with its group.
async fn check_dropped(
    server: &Server,
    home: &Database,
    name: &DatabaseName,
    id: DatabaseId,
) -> Result<(), Error> {
    let groups = server.node.upgrade().ok_or_else(Error::moving)?.groups.all();
    let has_tombstone = groups.iter().any(|group| group.catalog.has_tombstone(id));
    if has_tombstone || injected_bug::is_active(InjectedBug::SkippedCompensation) {
        return Ok(());
    }
    let unavailable = |error| Error::new(Code::Unavailable, error_chain::text(&error));
    let place = match server.chains.current(id).await.map_err(unavailable)? {
        Some(owner) if owner.is_dropped() => return Ok(()),
        Some(owner) if server.chains.is_lost(&owner).await.map_err(unavailable)? => return Ok(()),
        Some(owner) => format!("it was last known in group \"{}\"", owner.group),
        None if was_purged(&server.chains, home, name, id)
            .await
            .map_err(unavailable)? =>
        {
            return Ok(());
        }
        None => "it is not in this object-store root".to_owned(),
    };
    let message = format!(
        "database \"{name}\" cannot be reached from this server, and is not known to be dropped: {place}; \
         the saga goes on once both databases are on one server or in one fleet"
    );
    Err(Error::new(Code::DatabaseNotFound, message))
}

/// Whether a database without an owner chain was purged. The chain of its name outlasts a purge. A standby
/// that was removed leaves the same traces, but only in a root that the saga's home has come to from another
/// one.
async fn was_purged(
    chains: &Chains,
    home: &Database,
    name: &DatabaseName,
    id: DatabaseId,
) -> Result<bool, owner::Error> {
    if !chains.was_released_lately(name, id).await? {
        return Ok(false);
    }
    let owners = chains.owners_in_root(home.id()).await?;
    Ok(owners.first().is_some_and(|first| first.epoch == Epoch(1)))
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
