//! What the object store knows of a group, held against a data directory that was used before: are they of one history?
//!
//! They are not after a change of the store's URL, or where a disk was restored from a backup. Going on would put pages into a base that has
//! others than the log believes, and then let that log go.
//!
//! LIMIT: a store that does not answer in time objects to nothing, since an outage must not keep nodes from starting. A restored disk is
//! known by the log archive only.

use super::Error;
use super::incarnation::{LOOK, Start};
use crate::archive;
use crate::group::Group;
use crate::owner::Incarnation;
use orion_api::NodeId;
use tokio::time::timeout;

#[derive(Debug, Default)]
enum Founder {
    #[default]
    Unknown,
    Nobody,
    Node(NodeId),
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
            timeout(LOOK, start.chains.founder(start.group, incarnation)),
            timeout(LOOK, archive::reach(start.store, start.group, incarnation)),
        );
        Witness {
            founder: match founder {
                Ok(Ok(founder)) => founder.map_or(Founder::Nobody, Founder::Node),
                Ok(Err(_)) | Err(_) => Founder::Unknown,
            },
            committed_below: reach.ok().and_then(Result::ok).unwrap_or(0),
        }
    }

    /// INVARIANT: a member with databases starts only on the store in which its group was begun, or on a copy. Tested by
    /// `a_node_does_not_start_on_another_object_store`.
    pub(super) fn must_know(&self, group: &Group) -> Result<(), Error> {
        let is_foreign = match self.founder {
            Founder::Unknown => false,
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
