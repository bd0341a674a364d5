//! What the object store knows of a group, held against a data directory that was used before: are they of one history?
//!
//! They are not after a change of the store's URL, or where a disk was restored from a backup. Going on would put pages into a base that has
//! others than the log believes, and then let that log go.
//!
//! An outage must not keep nodes from starting: a store that does not answer is asked again, and gets no page and no entry until it has.
//!
//! LIMIT: a restored disk, or an older copy of the store, is known by the log archive only, and only where the store answers at the start.

use super::Error;
use super::incarnation::{LOOK, Start};
use crate::archive;
use crate::group::{Database, Group};
use crate::owner::{Chains, Incarnation};
use crate::store::Kind;
use futures::{StreamExt, stream};
use orion_api::{GroupName, NodeId};
use std::future::ready;
use std::pin::pin;
use std::sync::Arc;
use tokio::sync::SetOnce;
use tokio::time::timeout;

/// Databases that are looked for at a time.
const AT_ONCE: usize = 16;

#[derive(Debug, Default)]
enum Founder {
    /// Not asked, because the log is new, or not readable.
    #[default]
    Unknown,
    Unanswered,
    Nobody,
    Node(NodeId),
}

impl Founder {
    async fn of(chains: &Chains, group: &GroupName, incarnation: Incarnation) -> Founder {
        match chains.founder(group, incarnation).await {
            Ok(founder) => founder.map_or(Founder::Nobody, Founder::Node),
            Err(error) if matches!(error.kind(), Kind::Unavailable | Kind::Denied) => Founder::Unanswered,
            Err(_) => Founder::Unknown,
        }
    }
}

/// What the store answered.
#[derive(Debug, Default)]
pub(super) struct Witness {
    founder: Founder,
    /// The index behind the archive's end.
    reach: Option<u64>,
}

impl Witness {
    pub(super) async fn ask(start: &Start<'_>, incarnation: Incarnation) -> Witness {
        let (founder, reach) = tokio::join!(
            timeout(LOOK, Founder::of(start.chains, start.group, incarnation)),
            timeout(LOOK, archive::reach(start.store, start.group, incarnation)),
        );
        Witness {
            founder: founder.unwrap_or(Founder::Unanswered),
            reach: reach.ok().and_then(Result::ok),
        }
    }

    /// Entries before this index were committed: the archive has them.
    pub(super) fn committed_below(&self) -> u64 {
        self.reach.unwrap_or(0)
    }

    pub(super) fn has_answered(&self) -> bool {
        !matches!(self.founder, Founder::Unanswered)
    }

    /// Asks until the store answers. Then `trusted` is set, or the group stops.
    pub(super) async fn insist(mut self, group: Arc<Group>, chains: Chains, trusted: Arc<SetOnce<()>>) {
        while !self.has_answered() {
            tokio::time::sleep(LOOK).await;
            self.founder = Founder::of(&chains, &group.name, group.incarnation).await;
        }
        match self.must_know(&group) {
            Ok(()) => drop(trusted.set(())),
            Err(error) => group.fail(&error.to_string()),
        }
    }

    /// INVARIANT: a member with databases starts only on the store in which its group was begun, or on a copy, and none on that of another
    /// group of its name, whose archive it would go on with. Tested by `an_empty_group_does_not_start_on_the_store_of_another_one`,
    /// `a_node_does_not_start_on_another_object_store` and `a_store_that_answers_late_is_written_to_only_if_it_is_the_right_one`.
    pub(super) fn must_know(&self, group: &Group) -> Result<(), Error> {
        // A group that has ended has no databases, and has left nothing in its store, where another one may have begun since.
        let is_foreign = match self.founder {
            Founder::Unknown | Founder::Unanswered => false,
            Founder::Nobody => group.catalog.served() > 0,
            Founder::Node(node) => group.never_had(node) && !group.catalog.has_ended(),
        };
        match is_foreign {
            true => Err(Error::OtherStore(group.name.clone())),
            false => Ok(()),
        }
    }

    /// A copy whose archive is behind may only lack the last entries, which are archived again.
    ///
    /// INVARIANT: not one that lacks pages or a database: what is written from then on would be in one store, and that in the other. Tested by
    /// `a_node_does_not_start_on_a_copy_of_its_store_that_lacks_pages`.
    pub(super) async fn must_have_all(&self, group: &Group, chains: &Chains) -> Result<(), Error> {
        if self.reach.is_none_or(|reach| reach >= group.archived_below()) {
            return Ok(());
        }
        let mut served = group.catalog.all();
        served.retain(|database| database.is_active());
        let looks = served.into_iter().map(|database| async move {
            lacks(group, chains, &database)
                .await
                .then(|| database.name.clone())
        });
        let lacking = stream::iter(looks).buffer_unordered(AT_ONCE);
        match pin!(lacking.filter_map(ready)).next().await {
            Some(database) => Err(Error::OlderStore(database)),
            None => Ok(()),
        }
    }
}

/// Whether the store certainly has less of a database than the catalog says. It may have more, or have purged it: the member may lag.
async fn lacks(group: &Group, chains: &Chains, database: &Database) -> bool {
    match chains.current(database.id).await {
        Ok(None) => return matches!(chains.was_released(&database.name, database.id).await, Ok(false)),
        Ok(Some(owner)) if !owner.is_dropped() => {}
        Ok(Some(_)) | Err(_) => return false,
    }
    let Some(named) = database.published.load().checkpoint.as_deref().copied() else {
        return false;
    };
    let there = group.pages.bases.checkpoints(database.id, database.epoch).await;
    there.is_ok_and(|there| there.iter().all(|checkpoint| checkpoint.version < named.version))
}
