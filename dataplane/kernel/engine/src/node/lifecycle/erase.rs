//! Erases a database: drops it, purges it at once and destroys its key. Its entries stay in the log and the
//! archive, where nothing can read them any more.
//!
//! CRASH: once the [`ErasureRecord`] is logged, any leader completes the purge within a minute.

use super::drop::Undrop;
use super::{LifecycleError, Meant};
use crate::node::{Hosted, Node};
use orion_api::admin::{Erasure, Remainder, RemainderKind};
use orion_api::{DatabaseId, GroupName};
use orion_core::entry::ENCRYPTION_FORMAT;
use orion_core::error_chain;
use orion_group::group::copies::GrantRecord;
use orion_group::group::{Database, ErasureRecord, STANDBY_WAIT};
use orion_group::materialize;
use orion_storage::base;
use orion_storage::keys::Coverage;
use std::collections::HashSet;
use std::sync::Arc;

/// How many branches a refusal names.
const NAMES_SHOWN: usize = 5;

impl Node {
    /// Erases a database of `hosted`, which may be dropped or erased already, and reports what remains.
    pub async fn erase(&self, hosted: &Hosted, id: DatabaseId) -> Result<Erasure, LifecycleError> {
        let (group, bases) = (&hosted.group, &hosted.group.pages.bases);
        group.check_leads()?;
        hosted.check_format("an erasure", ENCRYPTION_FORMAT)?;
        let database = group
            .catalog
            .get(id)
            .ok_or_else(|| LifecycleError::NotFound(id.to_string()))?;
        if bases.is_shared(id).await? {
            return Err(self.shared(&database));
        }
        if !database.is_dropped() {
            let meant = Meant::new(database.name.as_str(), Some(id));
            hosted
                .drop_database(meant, &self.databases, Undrop::Excluded)
                .await?;
        }
        let record = match group.catalog.erasure(id) {
            Some(record) => record,
            None => hosted.record_erasure(id).await?,
        };
        let former = hosted.chains.former_standbys(id, database.epoch).await?;
        if !former.own.is_empty() {
            hosted.chains.note_erased(id).await?;
        }
        fail::fail_point!("lifecycle::before_erase");
        if database.purged_at_ms().is_none()
            && let Err(error) = hosted.purge(&database).await
            && database.purged_at_ms().is_none()
        {
            return Err(LifecycleError::NotErased(error_chain::text(&*error)));
        }
        // Branches may have kept tables through an earlier purge.
        bases.purge(id).await?;
        if !bases.destroy_key(id).await? {
            return Err(self.shared(&database));
        }
        hosted.try_to_archive().await;
        let coverage = bases.keys().coverage(id).await.map_err(base::Error::from)?;
        tracing::info!(database = %database.name, %id, "erased a database");
        let mut remains = self.remains(hosted, &database, &record, coverage);
        let present = group.catalog.standbys_of(id);
        let of_standbys = (hosted.remainder_at_standby(id).await.into_iter())
            .chain(
                former
                    .own
                    .difference(&present.own)
                    .map(remainder_at_former_standby),
            )
            .chain(
                former
                    .of_groups
                    .difference(&present.of_groups)
                    .map(remainder_at_former_pair),
            );
        remains.splice(..0, of_standbys);
        Ok(Erasure {
            database: database.name.clone(),
            database_id: id,
            erased_at_ms: record.at_ms,
            key_destroyed: coverage.is_some(),
            remains,
        })
    }

    /// The databases on this node that descend from `database` or have had its name, and are not purged.
    fn relatives(&self, database: &Database) -> Vec<Arc<Database>> {
        let mut all = Vec::from_iter(self.groups.all().iter().flat_map(|group| group.catalog.all()));
        all.sort_by_key(|it| it.created_at_ms);
        let mut descendants = HashSet::<_>::from_iter(database.former_ids().chain([database.id]));
        for other in &all {
            let mut sources = other.former_ids().chain(other.policy().parent());
            if sources.any(|source| descendants.contains(&source)) {
                descendants.insert(other.id);
            }
        }
        let is_related = |it: &Database| descendants.contains(&it.id) || it.name == database.name;
        all.retain(|it| it.id != database.id && is_related(it) && it.purged_at_ms().is_none());
        all.sort_by_key(|it| (it.name.clone(), it.id, std::cmp::Reverse(it.epoch)));
        all.dedup_by_key(|it| it.id);
        all
    }

    fn shared(&self, database: &Database) -> LifecycleError {
        let relatives = self.relatives(database);
        let names = Vec::from_iter(relatives.iter().take(NAMES_SHOWN).map(|it| it.name.as_str()));
        let names = (!names.is_empty()).then(|| format!(" (look at {})", names.join(", ")));
        LifecycleError::Shared(database.name.clone(), names.unwrap_or_default())
    }

    fn remains(
        &self,
        hosted: &Hosted,
        database: &Database,
        record: &ErasureRecord,
        coverage: Option<Coverage>,
    ) -> Vec<Remainder> {
        let mut remains = Vec::new();
        let mut add = |kind, message: String, until_ms| {
            remains.push(Remainder {
                kind,
                message,
                until_ms,
            })
        };
        if coverage != Some(Coverage::All) {
            let what = match coverage {
                Some(_) => "Its changes from before it was encrypted are",
                None => "It was not encrypted, so its changes are",
            };
            let message = format!(
                "{what} still readable in the log archive and the packs of each group that has had it."
            );
            add(
                RemainderKind::Archive,
                message,
                Some(hosted.in_log_until_ms(record)),
            );
            let message = "The members' log files and disk caches may hold such data until their space is reused. To \
                           remove it now, replace the members one by one, each with an empty disk.";
            add(RemainderKind::Disks, message.to_owned(), None);
        }
        for other in self.relatives(database) {
            let state = if other.is_dropped() {
                "The dropped database"
            } else {
                "The database"
            };
            let relation = if other.name == database.name {
                "has the same name and may have the same rows"
            } else {
                "is a copy of it"
            };
            let message = format!(
                "{state} {0} {relation}. To erase it: orion db drop {0} --erase --id {1}",
                other.name, other.id
            );
            add(RemainderKind::Copy, message, None);
        }
        if let Some(parent) = database.policy().parent() {
            let parent = self
                .name_of(parent)
                .map_or_else(|| parent.to_string(), |name| name.to_string());
            let message = format!("It was made from {parent}, which has the rows that it started with.");
            add(RemainderKind::Copy, message, None);
        }
        let grants = hosted.group.catalog.settings::<GrantRecord>().into_iter();
        for grant in grants.filter(|it| it.database == database.id) {
            let message = format!(
                "If group {} has a standby of it, that group erases it at its next refresh, which must come within a week.",
                grant.group
            );
            add(RemainderKind::Standby, message, None);
        }
        if let Some(group) = &record.came_from {
            let message = format!(
                "It came from group {group} in another object-store root, which keeps its objects for the retention \
                 period of a dropped database, and its changes for that of the log archive. Standbys that it had \
                 there keep their copies."
            );
            add(RemainderKind::OtherRoot, message, None);
        }
        let message = "Orion cannot remove old versions and backups of objects, which may include the key, nor exports \
                       and embedded replicas. It does not know the copies on other servers.";
        add(RemainderKind::Outside, message.to_owned(), None);
        remains
    }
}

fn at_standby(message: String) -> Remainder {
    Remainder {
        kind: RemainderKind::Standby,
        message,
        until_ms: None,
    }
}

fn remainder_at_former_standby(standby: &GroupName) -> Remainder {
    at_standby(format!(
        "It had a standby in group {standby} before it changed its group. That standby erases itself at its next \
         refresh, if the former group still runs. Check with `orion db standbys` there."
    ))
}

fn remainder_at_former_pair(standby: &GroupName) -> Remainder {
    at_standby(format!(
        "It was in a group whose standby is group {standby}. That group's root may keep its key, and keeps its \
         changes for the retention period of the log archive. If `orion db standbys` there still lists the database, \
         delete that copy with `orion db refresh-standby --remove`."
    ))
}

impl Hosted {
    /// Waits briefly for the standby of the whole group, and reports it if it has not heard of the drop.
    async fn remainder_at_standby(&self, id: DatabaseId) -> Option<Remainder> {
        let standby = self.group.catalog.remote_standby()?.group;
        let told = tokio::time::timeout(STANDBY_WAIT, self.group.wait_for_standby(Some(id)));
        let message = format!(
            "The standby in group {standby} has not confirmed the erasure yet. It erases its copy when it is connected \
             again. A takeover before that would bring the database back."
        );
        told.await.err().map(|_| at_standby(message))
    }

    fn in_log_until_ms(&self, erasure: &ErasureRecord) -> u64 {
        let in_packs = self
            .uses_packs()
            .then(|| materialize::packs_kept_for(&self.group.pages.bases));
        let kept_for = self.log_kept_for.max(in_packs.unwrap_or_default());
        erasure.at_ms.saturating_add(kept_for.as_millis() as u64)
    }

    /// Removes the records of old erasures.
    pub(super) async fn tidy_erasures(&self) -> Result<(), LifecycleError> {
        let group = &self.group;
        for erasure in group.catalog.settings::<ErasureRecord>() {
            let is_old = self.store.clock().has_passed(self.in_log_until_ms(&erasure));
            if is_old && group.catalog.get(erasure.database).is_none() {
                let key = erasure.database.to_string();
                group.set_setting::<ErasureRecord>(None, &key, None).await?;
            }
        }
        Ok(())
    }

    async fn record_erasure(&self, database: DatabaseId) -> Result<ErasureRecord, LifecycleError> {
        let owners = self.chains.owners_in_root(database).await?;
        let came_from = match owners.first().filter(|first| first.epoch.0 > 1) {
            Some(first) => {
                self.chains
                    .owner_in(database, orion_api::Epoch(first.epoch.0 - 1))
                    .await?
            }
            None => None,
        };
        let record = ErasureRecord {
            database,
            at_ms: self.store.clock().latest_ms(),
            came_from: came_from.map(|owner| owner.group),
        };
        self.group
            .set_setting(None, &database.to_string(), Some(&record))
            .await?;
        Ok(record)
    }
}
