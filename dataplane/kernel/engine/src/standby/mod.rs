//! Standbys: this node follows the log archives of other groups, so that one of its groups can take over.
//!
//! Within one object-store root a standby needs no copy of the pages. A [`Follower`] replays the source's
//! archive into a catalog in memory, whose databases point at the source's own bases. Every member of the
//! standby's group does that, so a new leader need not load the archive. Only the leader polls it all the
//! time. The other members catch up twice a minute, unless they answer reads. The groups of a node share one
//! follower for each source.

mod follower;
mod progress;

pub use follower::Follower;
pub use progress::{Archive, Progress};

use orion_api::admin::OperationStatus;
use orion_api::{DatabaseId, GroupName};
use orion_group::group::standby::{Declaration, TakeoverRecord};
use orion_group::group::{Catalog, Database, Group, Groups};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The followers of one node.
#[derive(Debug, Default)]
pub struct Standbys {
    pub(crate) followers: watch::Sender<BTreeMap<GroupName, Arc<Follower>>>,
    /// Whether this node requires tokens. The server sets it at startup.
    pub requires_tokens: AtomicBool,
    /// The databases that requests wait for, and that a takeover should take first.
    pub wanted: watch::Sender<BTreeSet<DatabaseId>>,
}

/// A standby that answers reads.
#[derive(Clone, Debug)]
pub(crate) struct Readable {
    /// The group that holds the standby.
    pub(crate) group: Arc<Group>,
    pub(crate) entry: Arc<Database>,
    /// The replayed catalog of the source, and its follower. `None` for a source in another root.
    pub(crate) replayed: Option<(Arc<Catalog>, Arc<Follower>)>,
}

impl Standbys {
    /// The follower of a group, if this node follows it.
    pub fn get(&self, source: &GroupName) -> Option<Arc<Follower>> {
        self.followers.borrow().get(source).cloned()
    }

    /// All followers.
    pub fn all(&self) -> Vec<Arc<Follower>> {
        self.followers.borrow().values().cloned().collect()
    }

    /// Whether this node would serve the databases of `source` to clients that `source` itself refuses.
    pub fn would_expose(&self, source: &Catalog) -> bool {
        let is_protected = source.profile().is_none_or(|profile| profile.requires_tokens);
        is_protected && !self.requires_tokens.load(Ordering::Relaxed)
    }

    /// If a group is taking over the database of this name, marks it as wanted and returns that group.
    pub(crate) fn ask_for(&self, groups: &Groups, name: &str) -> Option<Arc<Group>> {
        for group in groups.all().iter().filter(|it| it.catalog.is_taking_over()) {
            if let Some(copy) = group.catalog.followed_named(name) {
                if group.serves() {
                    self.wanted.send_if_modified(|wanted| wanted.insert(copy.id));
                }
                return Some(Arc::clone(group));
            }
        }
        self.all().into_iter().find_map(|follower| {
            let progress = follower.progress();
            let source = &progress.archive.as_ref()?.catalog;
            let database = source.find(name).filter(|_| !self.would_expose(source))?;
            groups.live().into_iter().find(|group| {
                let record = group
                    .catalog
                    .setting::<TakeoverRecord>(follower.recovery.group.as_str());
                // It may have taken the database already, and dropped or moved it since.
                let is_due = record.is_some_and(|it| it.takeover.status == OperationStatus::Running)
                    && group
                        .catalog
                        .get(database.id)
                        .is_none_or(|own| own.epoch <= database.epoch);
                if is_due && group.serves() {
                    self.wanted.send_if_modified(|wanted| wanted.insert(database.id));
                }
                is_due
            })
        })
    }

    /// The standby that answers reads for this name, if one of the groups has one.
    ///
    /// INVARIANT: a database that needs tokens is never served without them. Tested by
    /// `a_standby_without_tokens_neither_serves_nor_takes_a_protected_database`.
    pub(crate) fn readable(&self, groups: &Groups, name: &str) -> Option<Readable> {
        let copy = |group: &Arc<Group>| {
            let is_protected = group.catalog.following()?.group.profile.requires_tokens;
            let may_serve = !is_protected || self.requires_tokens.load(Ordering::Relaxed);
            Some(Readable {
                entry: group.catalog.followed_named(name).filter(|_| may_serve)?,
                group: Arc::clone(group),
                replayed: None,
            })
        };
        let copy = groups.all().iter().find_map(copy);
        if copy.is_some() || self.followers.borrow().is_empty() {
            return copy;
        }
        groups.live().into_iter().find_map(|group| {
            let declared = group.catalog.setting::<Declaration>(name);
            let declared = declared.filter(|declared| declared.read_service)?;
            let follower = self.get(&declared.source)?;
            let source = Arc::clone(&follower.progress().archive.as_ref()?.catalog);
            let entry = source.get(declared.database).filter(|entry| entry.is_owned())?;
            let can_read = !source.is_encrypted() || group.keys().has_root_key();
            (can_read && !self.would_expose(&source)).then_some(Readable {
                group,
                entry,
                replayed: Some((source, follower)),
            })
        })
    }
}
