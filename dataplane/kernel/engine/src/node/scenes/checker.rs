//! The [`Checker`] verifies these properties during a scene:
//!
//! - No node's group stops by itself.
//! - No two nodes serve strong reads under a lease at the same time.
//! - A version of a database is identical on all nodes, and so is the state after an entry.

use super::member::RunningNode;
use futures::FutureExt;
use orion_api::Version;
use orion_core::page::PageNo;
use orion_group::group::Database;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use xxhash_rust::xxh3::xxh3_64;

/// The page size, which is enough for one list.
pub(super) const PAGE: usize = 512;

/// Databases; a list is a page of one.
pub(super) const DATABASES: i64 = 2;

/// What was seen.
#[derive(Default)]
pub(super) struct Checker {
    /// Chain by database and version.
    chains: Mutex<BTreeMap<(u8, u64), [u8; 16]>>,
    /// Hash of the state by index.
    states: Mutex<BTreeMap<u64, u64>>,
    violation: Mutex<Option<String>>,
}

impl Checker {
    /// Records a violation. Only the first one is kept.
    pub(super) fn broken(&self, how: String) {
        self.violation.lock().get_or_insert(how);
    }

    pub(super) fn violation(&self) -> Option<String> {
        self.violation.lock().clone()
    }

    /// Checks all nodes.
    pub(super) fn check(&self, running_nodes: &[RunningNode]) {
        let certain: Vec<u64> = running_nodes
            .iter()
            .filter(|running| running.group.is_certain())
            .map(|running| running.node)
            .collect();
        if certain.len() > 1 {
            self.broken(format!("nodes {certain:?} lead for certain, at once"));
        }
        for running in running_nodes {
            if let Some(Err(why)) = running.group.wait_until_serving().now_or_never() {
                self.broken(format!("the group has stopped at node {}: {why}", running.node));
            }
            self.check_node(running);
        }
    }

    fn check_node(&self, running: &RunningNode) {
        let group = &running.group;
        let mut databases = group.catalog.all();
        databases.sort_by_key(|database| database.id);
        let mut state = Vec::new();
        for database in databases {
            let snapshot = database.published.load();
            let chain = *snapshot.chain.as_bytes();
            let (key, Version(version)) = (database.id.as_bytes()[0], snapshot.version);
            if *self.chains.lock().entry((key, version)).or_insert(chain) != chain {
                let node = running.node;
                self.broken(format!(
                    "version {version} of database {key} is another one at node {node}"
                ));
            }
            state.extend_from_slice(database.id.as_bytes());
            state.extend_from_slice(&version.to_le_bytes());
            state.extend_from_slice(&chain);
        }
        state.extend_from_slice(&group.catalog.format_level().to_le_bytes());
        state.push(group.catalog.secret().is_known().into());
        let (index, hash) = (group.applied_index().0, xxh3_64(&state));
        if *self.states.lock().entry(index).or_insert(hash) != hash {
            let node = running.node;
            self.broken(format!(
                "the state after entry {index} is another one at node {node}"
            ));
        }
    }
}

/// The name of the database that has a list.
pub(super) fn name_of(list: i64) -> String {
    format!("db{}", list % DATABASES)
}

/// The page that is a list.
pub(super) fn page_of(list: i64) -> PageNo {
    PageNo::new((list / DATABASES) as u32 + 1).expect("from 1")
}

/// A list as a node has it now.
pub(super) fn read(running: &RunningNode, database: &Database, list: i64) -> Vec<i64> {
    let snapshot = database.published.load();
    let image = running.group.pages.in_memory(&snapshot, page_of(list));
    let image = image.unwrap_or_default();
    let (elements, _) = image.as_chunks::<8>();
    let elements = elements.iter().map(|bytes| i64::from_le_bytes(*bytes));
    elements.take_while(|element| *element != 0).collect()
}
