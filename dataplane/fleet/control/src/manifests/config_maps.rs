//! Reads the ConfigMaps that Databases name.
//!
//! A ConfigMap is stored in the server's home group, and Databases of all its groups can name it.

use super::reconcile::read;
use super::{CONFIG_MAPS, Manifests, value};
use k8s_openapi::api::core::v1::ConfigMap;
use orion_crds::database::MigrationSummary;
use orion_crds::reference::KeyRef;
use orion_group::group::ObjectKey;
use orion_plan::config_map_entries;
use orion_web::admin::Error;

impl Manifests {
    /// The ConfigMap, with every change that has been acknowledged.
    pub(super) async fn config_map(&self, name: &str) -> Result<Option<ConfigMap>, Error> {
        let found = self.find_newest(&key(name)).await?;
        found.map(|(_, object)| read(&value(&object))).transpose()
    }

    /// One entry of a ConfigMap, or why there is none.
    pub(super) async fn config_map_entry(&self, at: &KeyRef) -> Result<Result<Vec<u8>, String>, Error> {
        let Some(config_map) = self.config_map(&at.name).await? else {
            return Ok(Err(missing(&at.name)));
        };
        let entry = config_map_entries(config_map).remove(&at.key);
        Ok(entry.ok_or_else(|| format!("the ConfigMap {} has no key {}", at.name, at.key)))
    }

    /// The migrations in this node's replica of a ConfigMap. A newer version triggers another reconcile.
    pub(super) fn migration_summary(&self, name: &str) -> Result<MigrationSummary, String> {
        let (hosted, object) = self.find(&key(name)).ok_or_else(|| missing(name))?;
        // Versions are log indexes, which are unique only within a group.
        let key = format!("{}/{name}", hosted.group.name);
        self.summaries.get(&key, object.version).unwrap_or_else(|| {
            let config_map = read(&value(&object)).map_err(|error| format!("ConfigMap {name}: {error}"))?;
            self.summaries.insert(key, object.version, config_map)
        })
    }
}

fn key(name: &str) -> ObjectKey {
    ObjectKey {
        kind: CONFIG_MAPS.to_owned(),
        name: name.to_owned(),
    }
}

fn missing(name: &str) -> String {
    format!("ConfigMap {name} does not exist")
}
