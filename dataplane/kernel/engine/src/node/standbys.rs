//! Decides which groups this node follows, and describes its standbys.

use super::{Hosted, Node};
use crate::standby::{Follower, Progress};
use futures::StreamExt;
use orion_api::admin::{OperationStatus, Standby, StandbyState};
use orion_api::{DatabaseId, DatabaseName, GroupName};
use orion_group::archive::Recovery;
use orion_group::group::Database;
use orion_group::group::standby::{Check, Declaration, TakeoverRecord};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Weak};
use std::time::{Duration, Instant};

/// How often the node looks for followers that only an earlier request has needed.
const SWEEP: Duration = Duration::from_secs(60);

/// The standby of one database in one of this node's groups.
pub(super) struct Covered {
    pub(super) id: DatabaseId,
    name: DatabaseName,
    pub(super) source: GroupName,
    declaration: Option<Declaration>,
    progress: Arc<Progress>,
    /// `None` until the follower has replayed the database's creation.
    pub(super) entry: Option<Arc<Database>>,
}

impl Node {
    /// The groups that `target` is a standby for, as a whole or for single databases.
    pub fn sources_of(&self, target: &Hosted) -> BTreeSet<GroupName> {
        let catalog = &target.group.catalog;
        if target.group.retired().is_some() || catalog.has_ended() {
            return BTreeSet::new();
        }
        let mut sources = self.whole_sources_of(target);
        let declared = catalog.settings::<Declaration>().into_iter();
        sources.extend(declared.map(|declared| declared.source));
        let takeovers = catalog.settings::<TakeoverRecord>().into_iter();
        let running =
            takeovers.filter(|it| it.takeover.status == OperationStatus::Running && it.remote.is_none());
        sources.extend(running.map(|record| record.takeover.source_group));
        sources.remove(&target.group.name);
        sources
    }

    fn whole_sources_of(&self, target: &Hosted) -> BTreeSet<GroupName> {
        let names_target = |source: &Arc<Hosted>| {
            !source.group.catalog.has_ended()
                && source.placement().standby_targets.contains(&target.group.name)
        };
        let local = self.all_hosted().into_iter().filter(names_target);
        let local = local.map(|source| source.group.name.clone());
        local.chain(target.placement().standby_for).collect()
    }

    /// The record of a pair at this node's witness, if it has one.
    pub fn witness(&self, pair: DatabaseId) -> Option<orion_storage::owner::Witness> {
        Some(orion_storage::owner::Witness::new(
            self.shared.witness.clone()?,
            pair,
        ))
    }

    /// The follower of `source` for a request. It is started if no group has declared it.
    pub fn follow(&self, source: &GroupName) -> Arc<Follower> {
        self.ensure_follower(source, Some(Instant::now()))
    }

    fn ensure_follower(&self, source: &GroupName, requested_at: Option<Instant>) -> Arc<Follower> {
        let mut found = None;
        self.databases.standbys.followers.send_if_modified(|followers| {
            let is_new = !followers.contains_key(source);
            let entry = followers.entry(source.clone());
            let follower = found.insert(Arc::clone(entry.or_insert_with(|| self.start_follower(source))));
            let mut at = follower.requested_at.lock();
            *at = requested_at.or(*at);
            is_new
        });
        found.expect("the closure above has run")
    }

    fn start_follower(&self, source: &GroupName) -> Arc<Follower> {
        let shared = &self.shared;
        let recovery = Recovery {
            store: shared.store.clone(),
            chains: shared.chains.clone(),
            pages: Arc::clone(&shared.pages),
            group: source.clone(),
            dir: shared.options.data_dir.join("standby").join(source.as_str()),
            may_drop: BTreeSet::new(),
            lost: None,
        };
        // A member of the source caches the same pages, and a lagging replay would evict them.
        let cache = match self.groups.get(source) {
            Some(_) => Arc::new(shared.pages.without_cache()),
            None => Arc::clone(&shared.pages),
        };
        let follower = Arc::new(Follower::new(recovery, cache, shared.stop.child_token()));
        shared.tasks.spawn_on(
            Arc::clone(&follower).run(Arc::clone(&self.groups)),
            &shared.maintenance,
        );
        follower
    }

    /// Starts the followers that a group needs, and stops the others.
    fn adjust_followers(&self) {
        let hosted = self.hosted();
        let wanted: BTreeSet<GroupName> = hosted.iter().flat_map(|it| self.sources_of(it)).collect();
        for source in &wanted {
            self.ensure_follower(source, None);
        }
        self.databases.standbys.followers.send_if_modified(|followers| {
            let is_unwanted = |source: &GroupName, follower: &mut Arc<Follower>| {
                !wanted.contains(source) && !follower.is_requested()
            };
            let stopped = followers.extract_if(.., is_unwanted);
            stopped.inspect(|(_, follower)| follower.stop.cancel()).count() > 0
        });
    }

    /// The standbys of `target`, of all databases or of those with one name.
    pub(super) fn covered(&self, target: &Hosted, name: Option<&str>) -> Vec<Covered> {
        let (catalog, whole) = (&target.group.catalog, self.whole_sources_of(target));
        let declarations: Vec<Declaration> = match name {
            Some(name) => catalog.setting(name).into_iter().collect(),
            None => catalog.settings(),
        };
        let mut covered = BTreeMap::new();
        for source in self.sources_of(target) {
            let follower = self.databases.standbys.get(&source);
            let progress = follower.map(|follower| follower.progress()).unwrap_or_default();
            let archive = progress.archive.as_ref();
            let is_named = |placement: orion_api::admin::GroupPlacement| {
                placement.standby_targets.contains(&target.group.name)
            };
            let all = archive.filter(|archive| whole.contains(&source) || is_named(archive.placement()));
            let all = all.into_iter().flat_map(|archive| match name {
                Some(name) => archive.catalog.named(name),
                None => archive.catalog.all(),
            });
            let all = all
                .filter(|entry| entry.holds_name())
                .map(|entry| (entry.id, entry.name.clone(), None));
            let declared = declarations.iter().filter(|declared| declared.source == source);
            let declared = declared.map(|it| (it.database, it.name.clone(), Some(it.clone())));
            for (id, name, declaration) in all.chain(declared) {
                let entry = archive.and_then(|archive| archive.catalog.get(id));
                let one = Covered {
                    id,
                    name,
                    source: source.clone(),
                    declaration,
                    progress: Arc::clone(&progress),
                    entry: entry.filter(|entry| entry.holds_name()),
                };
                covered.insert(id, one);
            }
        }
        covered.retain(|id, _| catalog.get(*id).is_none_or(|own| !own.holds_name()));
        covered.into_values().collect()
    }

    /// The standbys that this node's groups hold, of all databases or of those with one name.
    pub fn standbys(&self, name: Option<&str>) -> Vec<Standby> {
        let mut standbys = Vec::new();
        for target in self.hosted() {
            standbys.extend(target.mirrored(name));
            standbys.extend(target.followed(name));
            // The state is the same for all databases of a source, and costs parsing its settings.
            let mut states = BTreeMap::new();
            for covered in self.covered(&target, name) {
                let state = states.entry(covered.source.clone());
                let state = state.or_insert_with(|| self.standby_state(&covered.progress));
                standbys.push(self.describe(&target, covered, state.clone()));
            }
        }
        standbys.sort_by(|a, b| (&a.database, &a.target_group).cmp(&(&b.database, &b.target_group)));
        standbys
    }

    /// The state of this node's standbys of one source, and why they are not fresh.
    pub fn standby_state(&self, progress: &Progress) -> (StandbyState, Option<String>) {
        let source = progress.archive.as_ref().map(|archive| &archive.catalog);
        // A group that has only just begun has no format level yet, and no databases either.
        let source = source.filter(|source| source.holds_databases());
        if source.is_some_and(|source| self.databases.standbys.would_expose(source)) {
            let why = "the source requires tokens, or is below format level 5, and this server requires none";
            return (StandbyState::Failed, Some(why.to_owned()));
        }
        progress.state()
    }

    fn describe(&self, target: &Hosted, covered: Covered, state: (StandbyState, Option<String>)) -> Standby {
        let check = target.group.catalog.setting::<Check>(&covered.id.to_string());
        let (state, error) = match (state, check.as_ref().and_then(|check| check.damage.clone())) {
            (_, Some(damage)) => (StandbyState::Failed, Some(damage)),
            ((StandbyState::Fresh, _), _) if covered.entry.is_none() => (StandbyState::Seeding, None),
            (state, None) => state,
        };
        let version = |entry: Arc<Database>| entry.published.load().version;
        let local = self.groups.get(&covered.source);
        let local = local.and_then(|source| source.catalog.get(covered.id));
        let archive = covered
            .progress
            .archive
            .as_ref()
            .filter(|_| covered.entry.is_some());
        let target_version = covered.entry.map(version);
        Standby {
            database_id: covered.id,
            database: covered.name,
            source_group: covered.source,
            target_group: target.group.name.clone(),
            state,
            declared: covered.declaration.is_some(),
            read_service: covered.declaration.is_some_and(|declared| declared.read_service),
            copies: false,
            source_version: local.map(version).max(target_version),
            target_version,
            complete_until_ms: archive.and_then(|archive| archive.complete_until_ms),
            lag_ms: archive.and_then(|archive| archive.lag_ms()),
            checked_at_ms: check.map(|check| check.at_ms),
            error,
        }
    }
}

/// Keeps the node's followers in line with the settings of its groups.
pub(super) async fn supervise(node: Weak<Node>) {
    let Some(mut groups) = node.upgrade().map(|node| node.each_hosted().fuse()) else {
        return;
    };
    while let Some(node) = node.upgrade() {
        let changed = node.groups.placement_changed();
        node.adjust_followers();
        drop(node);
        tokio::select! {
            () = changed => {}
            Some(_) = groups.next() => {}
            () = tokio::time::sleep(SWEEP) => {}
        }
    }
}
