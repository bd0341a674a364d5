//! Fetches a database's initial script from its ConfigMap, Secret or URL, and runs it through
//! `orion_plan::Load`.

use super::{Error, Shared};
use crate::plan::SourceSeen;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, ResourceExt};
use orion_api::admin::Database as DatabaseInfo;
use orion_api::client::{Client, DownloadError, SqlOptions};
use orion_crds::Database;
use orion_crds::database::SqlDump;
use orion_crds::reference::KeyRef;
use orion_plan::{Load, config_map_entries, refused_script, script_of};
use std::sync::{Arc, Mutex, PoisonError};
use std::time::{Duration, Instant};

/// A script of the size that a ConfigMap may have takes seconds.
const RUN: Duration = Duration::from_secs(60);

/// LIMIT: concurrent scripts, per namespace and in total. Each occupies one of a lane's 16 reconcile slots,
/// and may never end.
const OF_NAMESPACE_MAX: usize = 4;
const OF_ALL_MAX: usize = 8;

/// The namespace of each script that runs.
#[derive(Debug, Default)]
pub(super) struct Running(Arc<Mutex<Vec<String>>>);

/// A script's place among those that run.
pub(super) struct Place {
    running: Running,
    namespace: String,
}

impl Running {
    pub(super) fn enter(&self, namespace: String) -> Option<Place> {
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        let own = all.iter().filter(|other| **other == namespace).count();
        (own < OF_NAMESPACE_MAX && all.len() < OF_ALL_MAX).then(|| {
            all.push(namespace.clone());
            Place {
                running: Running(Arc::clone(&self.0)),
                namespace,
            }
        })
    }
}

impl Drop for Place {
    fn drop(&mut self) {
        let mut all = self.running.0.lock().unwrap_or_else(PoisonError::into_inner);
        if let Some(own) = all.iter().position(|other| *other == self.namespace) {
            all.swap_remove(own);
        }
    }
}

/// Runs the script of `database` in `actual`, unless too many scripts are running.
///
/// INVARIANT: a refused script is not retried at once. It can fail with a different message each time, and
/// each change of the status triggers another reconcile. Tested by
/// `a_script_that_was_refused_is_not_tried_again_at_once`.
pub(super) async fn load(
    shared: &Shared,
    database: &Database,
    node: &Client,
    actual: &DatabaseInfo,
) -> Result<SourceSeen, Error> {
    let (refused, meta) = (&shared.kept.refused_scripts, &database.metadata);
    let attempt_key = format!("{:?} {:?}", meta.uid, meta.generation);
    if refused.has(&attempt_key, Instant::now()) {
        return Ok(SourceSeen::Untried);
    }
    let seen = run(shared, database, node, actual).await?;
    if let SourceSeen::Refused(_) = seen {
        refused.note(attempt_key, Instant::now());
    }
    Ok(seen)
}

async fn run(
    shared: &Shared,
    database: &Database,
    node: &Client,
    actual: &DatabaseInfo,
) -> Result<SourceSeen, Error> {
    let place = shared
        .kept
        .scripts
        .enter(database.namespace().unwrap_or_default());
    let (Some(script), Some(_place)) = (script_of(database), place) else {
        return Ok(SourceSeen::Untried);
    };
    let turn = script.url.is_some().then(|| shared.downloads.turn());
    if matches!(turn, Some(None)) {
        return Ok(SourceSeen::Untried);
    }
    let (what, found) = read(shared, database, script).await?;
    let load = found.and_then(|bytes| Load::new(database, script, &what, bytes));
    let named = node.get_database(&actual.name).await?;
    if named.id != actual.id {
        return Ok(SourceSeen::Refused(
            "the name now belongs to another database".into(),
        ));
    }
    let before = named.version;
    let load = match load {
        Ok(load) => load,
        Err(why) => return Ok(refused_script(why, before)),
    };
    shared.writes.next()?;
    let options = SqlOptions {
        idempotency_key: Some(load.idempotency_key.clone()),
        ..SqlOptions::default()
    };
    // LIMIT: the usual size limit for replies applies, although a script can produce an error of 32 MiB. A
    // successful result has no rows.
    let client = node.with_database(actual.name.as_str()).within(RUN);
    match client.pipeline(&load.request, &options).await {
        Ok(reply) => Ok(load.ran(&reply.results, before)),
        Err(error) => load
            .was_refused((error.kind(), error.code()), &error.to_string(), before)
            .ok_or_else(|| error.into()),
    }
}

/// Whether the script is no object of the cluster.
pub(super) fn is_far(database: &Database) -> bool {
    script_of(database).is_some_and(|script| script.url.is_some())
}

/// What people know the script as, and its bytes, or why there are none.
async fn read(
    shared: &Shared,
    database: &Database,
    script: &SqlDump,
) -> Result<(String, Result<Vec<u8>, String>), Error> {
    let namespace = database.namespace().unwrap_or_default();
    if let Some(at) = script
        .config_map
        .iter()
        .chain(&script.secret)
        .find(|at| !is_name(&at.name))
    {
        return Ok((
            "the script".to_owned(),
            Err(format!("{:?} is not a valid object name", at.name)),
        ));
    }
    Ok(if let Some(url) = &script.url {
        let found = shared.downloads.read(url).await;
        ("the script".to_owned(), found.map_err(not_read))
    } else if let Some(at) = &script.config_map {
        let api = Api::<ConfigMap>::namespaced(shared.client.clone(), &namespace);
        let found = api
            .get_opt(&at.name)
            .await?
            .map(|map| config_map_entries(map).remove(&at.key));
        (
            format!("{} of the ConfigMap {}", at.key, at.name),
            value("ConfigMap", at, found),
        )
    } else if let Some(at) = &script.secret {
        let api = Api::<Secret>::namespaced(shared.client.clone(), &namespace);
        let found = api.get_opt(&at.name).await?;
        let found = found.map(|secret| Some(secret.data?.remove(&at.key)?.0));
        (
            format!("{} of the Secret {}", at.key, at.name),
            value("Secret", at, found),
        )
    } else {
        let why = "sqlDump names no url, secret or configMap";
        ("the script".to_owned(), Err(why.into()))
    })
}

/// INVARIANT: only a valid object name goes into an API URL. kube does not escape it, so `?` would request
/// all Secrets of the namespace. Tested by `only_names_of_objects_are_asked_for`.
fn is_name(name: &str) -> bool {
    let is_plain = |next: char| next.is_ascii_lowercase() || next.is_ascii_digit();
    name.starts_with(is_plain)
        && name
            .chars()
            .all(|next| is_plain(next) || matches!(next, '-' | '.'))
}

fn value(kind: &str, at: &KeyRef, found: Option<Option<Vec<u8>>>) -> Result<Vec<u8>, String> {
    let object = found.ok_or_else(|| format!("{kind} {} does not exist", at.name))?;
    object.ok_or_else(|| format!("the {kind} {} has no key {}", at.name, at.key))
}

fn not_read(why: DownloadError) -> String {
    match why {
        DownloadError::NotAllowed => {
            "the operator may not read scripts from this URL; allow it with --source-urls (sourceUrls in the chart)"
                .into()
        }
        why => format!("sqlDump.url: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn scripts_do_not_occupy_all_reconcile_slots() {
        let running = Running::default();
        let enter = |namespace: &str| -> Vec<_> {
            let tries = (0..100).map(|_| running.enter(namespace.to_owned()));
            tries.flatten().collect()
        };
        let (first, second) = (enter("a"), enter("b"));
        assert_eq!([first.len(), second.len(), enter("c").len()], [4, 4, 0]);
        drop(first);
        assert_eq!([enter("b").len(), enter("c").len()], [0, 4]);
    }

    #[test]
    fn only_names_of_objects_are_asked_for() {
        assert!(["schema", "0.schema-v2"].into_iter().all(is_name));
        assert!(
            !["", "?", "a?watch=true", "..", "a/../b", "a%2f", "a#"]
                .into_iter()
                .any(is_name)
        );
    }
}
