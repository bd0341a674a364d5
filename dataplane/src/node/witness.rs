//! What the object store knows of a group, held against a data directory that was used before: are they of one history?
//!
//! They are not after a change of the store's URL, or where a disk was restored from a backup. Going on would put pages into a base that has
//! others than the log believes, and then let that log go.
//!
//! An outage must not keep nodes from starting: a store that does not answer is asked again, and gets no page and no entry until it has.
//!
//! LIMIT: a restored disk is known by the log archive only, and only where the store answers at the start.

use super::Error;
use super::incarnation::{LOOK, Start};
use crate::archive;
use crate::group::Group;
use crate::owner::{Chains, Incarnation};
use crate::store::Kind;
use orion_api::{GroupName, NodeId};
use std::sync::Arc;
use tokio::sync::SetOnce;
use tokio::time::timeout;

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
    /// Entries before this index were committed: the archive has them.
    pub(super) committed_below: u64,
}

impl Witness {
    pub(super) async fn ask(start: &Start<'_>, incarnation: Incarnation) -> Witness {
        let (founder, reach) = tokio::join!(
            timeout(LOOK, Founder::of(start.chains, start.group, incarnation)),
            timeout(LOOK, archive::reach(start.store, start.group, incarnation)),
        );
        Witness {
            founder: founder.unwrap_or(Founder::Unanswered),
            committed_below: reach.ok().and_then(Result::ok).unwrap_or(0),
        }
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

    /// INVARIANT: a member with databases starts only on the store in which its group was begun, or on a copy. Tested by
    /// `a_node_does_not_start_on_another_object_store` and `a_store_that_answers_late_is_written_to_only_if_it_is_the_right_one`.
    pub(super) fn must_know(&self, group: &Group) -> Result<(), Error> {
        let is_foreign = match self.founder {
            Founder::Unknown | Founder::Unanswered => false,
            Founder::Nobody => true,
            Founder::Node(node) => group.never_had(node),
        };
        // A group that has ended has no databases, and has left nothing in its store.
        match is_foreign && group.catalog.served() > 0 {
            true => Err(Error::OtherStore(group.name.clone())),
            false => Ok(()),
        }
    }
}
