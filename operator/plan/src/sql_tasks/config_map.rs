//! Reads migrations from a ConfigMap. Thousands of Databases can name the same one, so
//! [`MigrationSummaries`] keeps what their plans need from each version.

use super::SqlOutcome;
use k8s_openapi::api::core::v1::ConfigMap;
use orion_crds::Database;
use orion_crds::database::MigrationSummary;
use orion_migrate::Migrations;
use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, PoisonError};

/// LIMIT: the cache is emptied at this size, which removes the entries of deleted ConfigMaps.
const SUMMARIES_MAX: usize = 20_000;

type Summary = Result<MigrationSummary, String>;

/// The version and summary of each ConfigMap that was read, under a key of the caller's choice.
#[derive(Debug, Default)]
pub struct MigrationSummaries(Mutex<HashMap<String, (u64, Summary)>>);

impl MigrationSummaries {
    /// The summary of this version, if it has been read.
    pub fn get(&self, key: &str, version: u64) -> Option<Summary> {
        let all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        all.get(key)
            .filter(|(known, _)| *known == version)
            .map(|(_, summary)| summary.clone())
    }

    /// Parses a ConfigMap, and keeps its summary.
    pub fn insert(&self, key: String, version: u64, config_map: ConfigMap) -> Summary {
        let name = config_map.metadata.name.clone().unwrap_or_default();
        let summary = match Migrations::from_keys(config_map_entries(config_map)) {
            Ok(migrations) => Ok(MigrationSummary {
                files: migrations.names().count() as u32,
                last: migrations.newest().map(ToString::to_string).unwrap_or_default(),
                checksum: migrations.checksum(),
            }),
            Err(error) => Err(format!("ConfigMap {name}: {error}")),
        };
        let mut all = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        if all.len() >= SUMMARIES_MAX {
            all.clear();
        }
        all.insert(key, (version, summary.clone()));
        summary
    }
}

/// The name of the ConfigMap with a Database's migrations.
pub fn migrations_config_map(database: &Database) -> Option<&str> {
    Some(&database.spec.migrations.as_ref()?.config_map.name)
}

/// The migrations of a ConfigMap, unless it has changed since a task was planned for this checksum.
pub fn read_migrations(config_map: Option<ConfigMap>, checksum: &str) -> Result<Migrations, SqlOutcome> {
    config_map
        .and_then(|config_map| Migrations::from_keys(config_map_entries(config_map)).ok())
        .filter(|migrations| migrations.checksum() == checksum)
        .ok_or_else(|| SqlOutcome::Interrupted("the ConfigMap has changed".into()))
}

/// The entries of `data` and `binaryData`. `kubectl` puts a UTF-16 file into the latter.
pub fn config_map_entries(config_map: ConfigMap) -> BTreeMap<String, Vec<u8>> {
    let texts = config_map
        .data
        .into_iter()
        .flatten()
        .map(|(key, text)| (key, text.into_bytes()));
    let binary = config_map
        .binary_data
        .into_iter()
        .flatten()
        .map(|(key, bytes)| (key, bytes.0));
    texts.chain(binary).collect()
}
