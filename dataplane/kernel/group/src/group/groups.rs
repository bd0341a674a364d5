//! [`Groups`] holds the groups that this node is a member of. The first is the *home group*, which the
//! configuration key `group` names.
//!
//! INVARIANT: a name identifies one database. The object store assigns names for all groups that share it
//! ([`orion_storage::owner`]), so at most one group serves a database of a given name.

use super::moves::Destination;
use super::{Database, Group, State, TooFewVoters};
use arc_swap::ArcSwap;
use futures::stream::FuturesUnordered;
use futures::{StreamExt, future};
use orion_api::{DatabaseId, GroupName};
use orion_core::thread_safe::{apply, thread_safe};
use parking_lot::Mutex;
use std::sync::Arc;

/// The node's groups. They are added at startup or when a group is created, and stay until the node stops.
#[derive(Debug, Default)]
#[apply(thread_safe!)]
pub struct Groups {
    all: ArcSwap<Vec<Arc<Group>>>,
    adding: Mutex<()>,
}

impl Groups {
    /// Adds a group.
    pub fn add(&self, group: Arc<Group>) {
        let _one = self.adding.lock();
        let mut all = self.all().to_vec();
        all.push(group);
        self.all.store(Arc::new(all));
    }

    /// Returns all groups, with the home group first.
    pub fn all(&self) -> Arc<Vec<Arc<Group>>> {
        self.all.load_full()
    }

    /// The groups that are not [superseded](Group::superseded), or all groups if every one of them is.
    pub fn live(&self) -> Vec<Arc<Group>> {
        live(&self.all.load()).cloned().collect()
    }

    /// A served database by name, and its group. Near the end of a move two groups have it, and the later
    /// epoch counts. A superseded group counts only while no other group has a later entry for the name.
    pub fn find(&self, name: &str) -> Option<(Arc<Group>, Arc<Database>)> {
        let all = self.all.load();
        let found = all
            .iter()
            .filter_map(|group| Some((group, group.catalog.find(name)?)));
        let (group, database) = found.max_by_key(|(_, database)| database.recency())?;
        let knows = |other: &Arc<Group>| {
            let named = other.catalog.named(name);
            named.iter().any(|known| known.recency() > database.recency())
        };
        let is_replaced = group.superseded().is_some() && all.iter().any(knows);
        (!is_replaced).then(|| (Arc::clone(group), database))
    }

    /// Whether one of the groups is about to attach a database of this name.
    pub fn is_claiming(&self, name: &str) -> bool {
        let all = self.all.load();
        all.iter().any(|group| group.catalog.moves.is_claiming(name))
    }

    /// Where the last database of this name went, if it has moved to a group that this node is not in.
    pub fn destination(&self, name: &str) -> Option<Arc<Destination>> {
        self.departed(name).map(|(_, destination)| destination)
    }

    /// Like [`Self::destination`], with the id of that database.
    pub fn departed(&self, name: &str) -> Option<(DatabaseId, Arc<Destination>)> {
        let all = self.all.load();
        let named = all.iter().flat_map(|group| group.catalog.named(name));
        let last = named.max_by_key(|database| database.recency())?;
        let recorded = last.destination.load_full()?;
        // The database may have moved on from a group that is gone, to the source of a standby on this node.
        let followed = all.iter().find_map(|group| {
            let following = group
                .catalog
                .following()
                .filter(|it| it.group.name != recorded.group)?;
            let copy = group.catalog.followed(last.id)?;
            let is_later =
                copy.epoch > last.epoch.next() && copy.state() == State::Standby { is_leaving: false };
            is_later.then(|| Arc::new(following.as_destination()))
        });
        let destination = followed.unwrap_or(recorded);
        self.is_elsewhere(&destination).then_some((last.id, destination))
    }

    /// Whether this database was dropped, or has moved to a group that this node is not in.
    pub fn has_lost(&self, id: DatabaseId) -> bool {
        let all = self.all.load();
        let known = all.iter().filter_map(|group| group.catalog.get(id));
        known
            .max_by_key(|database| database.epoch)
            .is_some_and(|database| {
                let destination = database.destination.load();
                database.is_dropped() || (destination.as_ref()).is_some_and(|to| self.is_elsewhere(to))
            })
    }

    fn is_elsewhere(&self, destination: &Destination) -> bool {
        destination.is_in_other_root() || self.get(&destination.group).is_none()
    }

    /// Whether the home group lists a group that this node has not started yet.
    pub fn lacks_created(&self) -> bool {
        let created = self.all.load().first().map(|home| home.catalog.created_groups());
        created
            .iter()
            .flatten()
            .any(|group| self.get(&group.name).is_none())
    }

    /// Waits for the next step of a move, or change of placement settings, in any of the groups.
    pub fn placement_changed(&self) -> impl Future<Output = ()> + Send + use<> {
        let all = self.all.load();
        let mut changes: Vec<_> = all
            .iter()
            .map(|group| group.catalog.placement_changes())
            .collect();
        async move {
            let changes = changes.iter_mut().map(|changes| changes.changed());
            changes.collect::<FuturesUnordered<_>>().next().await;
        }
    }

    /// See [`Group::is_current`].
    pub fn are_current(&self) -> bool {
        live(&self.all.load()).all(|group| group.is_current())
    }

    /// Fails while this node leads its home group, and that [lacks voters](Group::check_founded).
    pub fn check_home_founded(&self) -> Result<(), TooFewVoters> {
        let all = self.all.load();
        let home = all.first().filter(|home| home.serves());
        home.map_or(Ok(()), |home| home.check_founded())
    }

    /// A group by name.
    pub fn get(&self, name: &GroupName) -> Option<Arc<Group>> {
        self.all.load().iter().find(|group| group.name == *name).cloned()
    }

    /// Databases of all groups with changes that are not in the base.
    pub fn dirty(&self) -> Vec<Arc<Database>> {
        let all = self.all.load();
        all.iter().flat_map(|group| group.catalog.dirty()).collect()
    }

    /// How many databases of all groups are [unmergeable](super::Catalog::unmergeable).
    pub fn unmergeable(&self) -> usize {
        let all = self.all.load();
        let counts = all.iter().map(|group| group.catalog.unmergeable.lock().len());
        counts.sum()
    }

    /// Bytes of all overlays of all groups.
    pub fn overlay_bytes(&self) -> u64 {
        let all = self.all.load();
        all.iter().map(|group| group.catalog.overlay_bytes()).sum()
    }

    /// The overlay bytes of the groups that this node leads. Only the leader can shrink an overlay, so the
    /// other groups are bounded by their own leaders.
    pub(crate) fn led_overlay_bytes(&self, counts: impl Fn(&Group) -> bool) -> u64 {
        let all = self.all.load();
        let led = all.iter().filter(|group| group.serves() && counts(group));
        led.map(|group| group.catalog.overlay_bytes()).sum()
    }

    /// The overlay bytes of the led groups that count against the node's limit `most`. Excludes corrupt
    /// databases and the excess of a database over its own limit, so that those do not block other databases.
    /// Tested by `a_large_transaction_leaves_capacity_for_other_databases`.
    ///
    /// LIMIT: at most half of `most` is excluded, so that memory stays bounded even if a whole bucket is
    /// lost.
    pub fn overlay_bytes_before(&self, most: u64) -> u64 {
        let all = self.all.load();
        let led = all.iter().filter(|group| group.serves());
        let excused: u64 = led.map(|group| group.catalog.excused_bytes()).sum();
        self.led_overlay_bytes(|_| true)
            .saturating_sub(excused.min(most / 2))
    }

    /// Waits until `condition` holds. Checks it when any group applies an entry, [with the same backoff as
    /// for a client](Group::wait_applied_for_client).
    pub async fn wait_applied(&self, condition: impl Fn() -> bool) {
        let all = self.all();
        let waits = all
            .iter()
            .map(|group| Box::pin(group.wait_applied_for_client(&condition)));
        future::select_all(waits).await;
    }
}

fn live(all: &[Arc<Group>]) -> impl Iterator<Item = &Arc<Group>> {
    let is_live = |group: &Arc<Group>| group.superseded().is_none();
    let has_live = all.iter().any(is_live);
    all.iter().filter(move |group| !has_live || is_live(group))
}
