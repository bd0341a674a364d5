//! Background work for standbys. Every member warms its page cache. The leader also reads and verifies every
//! page of each database once a day, and records the result in its group's catalog.

use super::{Hosted, Node};
use orion_api::DatabaseId;
use orion_core::clock::now_ms;
use orion_core::error_chain;
use orion_group::group::Database;
use orion_group::group::standby::Check;
use orion_storage::overlay;
use std::collections::HashMap;
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// The pause between two searches for work.
const PAUSE: Duration = Duration::from_secs(2);

/// The pause while the node has no standbys.
const IDLE: Duration = Duration::from_secs(10);

const HOUR_MS: u64 = 3_600_000;

/// A database is checked again after a day, or after an hour if it was damaged.
const CHECK_AFTER_MS: [u64; 2] = [24 * HOUR_MS, HOUR_MS];

/// A record of this age belongs to a standby that no longer exists.
const FORGET_AFTER_MS: u64 = 72 * HOUR_MS;

/// The pause after a check that could not read the object store.
const RETRY_AFTER: Duration = Duration::from_secs(300);

#[derive(Default)]
struct Maintenance {
    /// The catalog entries whose pages were preloaded. From then on, the replay keeps the cache up to date.
    warmed: HashMap<DatabaseId, Weak<Database>>,
    failed: HashMap<DatabaseId, Instant>,
}

/// Runs for as long as the node exists, and is idle while it has no standbys.
pub(super) async fn run(node: Weak<Node>) {
    let mut maintenance = Maintenance::default();
    loop {
        tokio::time::sleep(PAUSE).await;
        let Some(node) = node.upgrade() else { return };
        let follows = |it: &Arc<Hosted>| it.group.catalog.following().is_some();
        if node.databases.standbys.all().is_empty() && !node.hosted().iter().any(follows) {
            let changed = node.groups.placement_changed();
            drop(node);
            // A group or a follower that is added later sends no such change.
            let _ = tokio::time::timeout(IDLE, changed).await;
            continue;
        }
        for target in node.hosted() {
            maintenance.warm(&node, &target).await;
            maintenance.check(&node, &target).await;
        }
    }
}

impl Maintenance {
    async fn warm(&mut self, node: &Node, target: &Hosted) {
        self.warmed.retain(|_, entry| entry.strong_count() > 0);
        for covered in node.covered(target, None) {
            let Some(entry) = covered
                .entry
                .filter(|_| node.groups.get(&covered.source).is_none())
            else {
                continue;
            };
            let before = self.warmed.insert(entry.id, Arc::downgrade(&entry));
            if before.is_none_or(|before| before.as_ptr() != Arc::as_ptr(&entry)) {
                // A failure only leaves the cache cold. The check reports damage.
                let _ = node.pages().preload(&entry.published.load_full()).await;
            }
        }
    }

    async fn check(&mut self, node: &Node, target: &Hosted) {
        let group = &target.group;
        if !group.serves() {
            return;
        }
        self.failed.retain(|_, at| at.elapsed() < RETRY_AFTER);
        let age_ms = |check: &Check| now_ms().saturating_sub(check.at_ms);
        let covered = node.covered(target, None).into_iter().filter_map(|it| it.entry);
        for entry in covered.chain(group.catalog.all_followed()) {
            let key = entry.id.to_string();
            let is_recent = |last: Check| age_ms(&last) < CHECK_AFTER_MS[usize::from(last.damage.is_some())];
            if !group.serves()
                || self.failed.contains_key(&entry.id)
                || group.catalog.setting(&key).is_some_and(is_recent)
            {
                continue;
            }
            let is_recorded = match verify(target, &entry).await {
                Some(check) => group.set_setting(None, &key, Some(&check)).await.is_ok(),
                None => false,
            };
            if !is_recorded {
                self.failed.insert(entry.id, Instant::now());
            }
        }
        for check in group.catalog.settings::<Check>() {
            if age_ms(&check) > FORGET_AFTER_MS {
                // After a failure, the next pass tries again.
                let _ = group
                    .set_setting::<Check>(None, &check.database.to_string(), None)
                    .await;
            }
        }
    }
}

/// Reads every page of a database. Returns `None` if that gave no verdict.
async fn verify(target: &Hosted, entry: &Database) -> Option<Check> {
    let snapshot = entry.published.load_full();
    // A cached page would hide damage in the standby's own store.
    let own = entry
        .is_standby()
        .then(|| Arc::new(target.group.pages.uncached()));
    let damage = match overlay::sum(own.as_ref().unwrap_or(&target.group.pages), &snapshot).await {
        Ok(_) => None,
        // The source deletes a checkpoint some time after it has replaced it, which is no damage.
        Err(error)
            if error.is_damage()
                && !entry.has_left()
                && entry.published.load().checkpoint == snapshot.checkpoint =>
        {
            Some(format!(
                "the check found damage: {}",
                orion_storage::store::Error::lasting_text(&error)
            ))
        }
        Err(error) => {
            tracing::warn!(database = %entry.name, error = error_chain::text(&error), "the check of a standby failed; retrying later");
            return None;
        }
    };
    Some(Check {
        database: entry.id,
        at_ms: now_ms(),
        damage,
    })
}
