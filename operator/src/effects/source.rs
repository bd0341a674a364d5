//! The script that a database begins with: read from its ConfigMap, Secret or URL, and run as `orion_plan::Load` says.

use super::nodes::LIST_BYTES_MAX;
use super::{Error, Shared};
use crate::plan::SourceSeen;
use k8s_openapi::api::core::v1::{ConfigMap, Secret};
use kube::{Api, ResourceExt};
use orion_api::DatabaseName;
use orion_api::client::{Client, DownloadError, SqlOptions};
use orion_crds::Database;
use orion_crds::database::SqlDump;
use orion_crds::reference::KeyRef;
use orion_plan::{Load, script_of};
use std::time::Duration;

/// A script of the size that a ConfigMap may have takes seconds.
const RUN: Duration = Duration::from_secs(60);

/// Runs the script of `database` in the group's database `name`.
pub(super) async fn load(
    shared: &Shared,
    database: &Database,
    node: &Client,
    name: &DatabaseName,
) -> Result<SourceSeen, Error> {
    let Some(script) = script_of(database) else {
        return Ok(SourceSeen::Untried);
    };
    let turn = script.url.is_some().then(|| shared.downloads.turn());
    if matches!(turn, Some(None)) {
        return Ok(SourceSeen::Untried);
    }
    let (what, found) = read(shared, database, script).await?;
    let load = match found.and_then(|bytes| Load::new(database, script, &what, bytes)) {
        Ok(load) => load,
        Err(why) => return Ok(SourceSeen::Refused(why)),
    };
    shared.writes.next()?;
    let before = node.get_database(name).await?.version;
    let options = SqlOptions {
        idempotency_key: Some(load.idempotency_key.clone()),
        ..SqlOptions::default()
    };
    let client = node
        .with_database(name.as_str())
        .within(RUN)
        .taking(LIST_BYTES_MAX);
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
            Err(format!("{:?} is no name of an object", at.name)),
        ));
    }
    Ok(if let Some(url) = &script.url {
        let found = shared.downloads.read(url).await;
        ("the script".to_owned(), found.map_err(not_read))
    } else if let Some(at) = &script.config_map {
        let api = Api::<ConfigMap>::namespaced(shared.client.clone(), &namespace);
        let found = api.get_opt(&at.name).await?.map(|map| {
            let text = map.data.unwrap_or_default().remove(&at.key);
            let binary = || Some(map.binary_data?.remove(&at.key)?.0);
            text.map(String::into_bytes).or_else(binary)
        });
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

/// INVARIANT: nothing else goes into a URL of the API server, where kube puts it as it is: `?` would ask for all Secrets of the namespace. Tested by
/// `only_names_of_objects_are_asked_for`.
fn is_name(name: &str) -> bool {
    let is_plain = |next: char| next.is_ascii_lowercase() || next.is_ascii_digit();
    name.starts_with(is_plain)
        && name
            .chars()
            .all(|next| is_plain(next) || matches!(next, '-' | '.'))
}

fn value(kind: &str, at: &KeyRef, found: Option<Option<Vec<u8>>>) -> Result<Vec<u8>, String> {
    let object = found.ok_or_else(|| format!("there is no {kind} {}", at.name))?;
    object.ok_or_else(|| format!("the {kind} {} has no key {}", at.name, at.key))
}

fn not_read(why: DownloadError) -> String {
    match why {
        DownloadError::NotAllowed => {
            "the operator reads no scripts from there; its --source-urls (sourceUrls of the chart) say from where it does"
                .into()
        }
        why => format!("sqlDump.url: {why}"),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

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
