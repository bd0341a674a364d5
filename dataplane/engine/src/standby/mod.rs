//! Standbys: this node follows the log archives of other groups, so that one of its groups can take over.
//!
//! Within one object-store root a standby needs no copy of the pages. A [`Follower`] replays the source's
//! archive into a catalog in memory, whose databases point at the source's own bases. Every member of the
//! standby's group does that. Any of them can then answer reads and report the lag, and a change of leader
//! does not delay a takeover. The groups of a node share one follower for each source.

mod follower;
mod progress;

pub use follower::Follower;
pub use progress::{Archive, Progress};

use orion_api::GroupName;
use orion_group::group::standby::Declaration;
use orion_group::group::{Catalog, Database, Group, Groups};
use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::watch;

/// The followers of one node.
#[derive(Debug, Default)]
pub struct Standbys {
    pub(crate) followers: watch::Sender<BTreeMap<GroupName, Arc<Follower>>>,
    /// Whether this node requires tokens. The server sets it at startup.
    pub requires_tokens: AtomicBool,
}

/// A standby that answers reads.
#[derive(Debug)]
pub(crate) struct Readable {
    /// The group that holds the standby.
    pub(crate) group: Arc<Group>,
    pub(crate) entry: Arc<Database>,
    /// The replayed catalog of the source.
    pub(crate) source: Arc<Catalog>,
    pub(crate) follower: Arc<Follower>,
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

    /// The standby that answers reads for this name, if one of the groups has one.
    ///
    /// INVARIANT: a database that needs tokens is never served without them. Tested by
    /// `a_standby_without_tokens_neither_serves_nor_takes_a_protected_database`.
    pub(crate) fn readable(&self, groups: &Groups, name: &str) -> Option<Readable> {
        if self.followers.borrow().is_empty() {
            return None;
        }
        groups.live().into_iter().find_map(|group| {
            let declared = group.catalog.setting::<Declaration>(name);
            let declared = declared.filter(|declared| declared.read_service)?;
            let follower = self.get(&declared.source)?;
            let source = Arc::clone(&follower.progress().archive.as_ref()?.catalog);
            let entry = source.get(declared.database).filter(|entry| entry.is_owned())?;
            (!self.would_expose(&source)).then_some(Readable {
                group,
                entry,
                source,
                follower,
            })
        })
    }
}
