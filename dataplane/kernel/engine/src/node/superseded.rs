//! Finds out that a running member's incarnation has been ended by a recovery or a takeover.
//!
//! A leader finds the seal when it archives. Other members never archive, and would answer `local` reads
//! from their old state forever. So a member that lacks a working leader polls the group's `taken` record.

use super::Error;
use orion_api::GroupName;
use orion_group::group::{Group, Superseded};
use orion_storage::owner::{self, Chains, Incarnation};
use std::sync::Arc;
use std::time::Duration;

/// The interval between checks. A healthy member sends no request.
const INTERVAL: Duration = Duration::from_secs(2);

/// How an incarnation was ended.
pub(super) struct Ending {
    pub(super) group: GroupName,
    pub(super) incarnation: Incarnation,
    successor: Option<GroupName>,
}

impl Ending {
    /// Reads the end of an incarnation, if it has ended.
    pub(super) async fn read(
        chains: &Chains,
        group: &GroupName,
        incarnation: Incarnation,
    ) -> Result<Option<Ending>, owner::Error> {
        let Some(taking) = chains.taken(group, incarnation).await? else {
            return Ok(None);
        };
        Ok(Some(Ending {
            group: group.clone(),
            incarnation,
            // The incarnation has ended even if this read fails.
            successor: chains.successor(&taking).await.ok().flatten(),
        }))
    }

    /// The error of a node that has no other group to run.
    pub(super) fn error(&self) -> Error {
        let (group, incarnation) = (self.group.clone(), self.incarnation.0);
        match self.successor.clone() {
            Some(successor) => Error::TakenOver { group, successor },
            None => Error::Over { group, incarnation },
        }
    }

    /// Stops the member from serving.
    pub(super) fn apply(&self, group: &Group) {
        group.supersede(Superseded {
            successor: self.successor.clone(),
            message: self.error().to_string(),
        });
    }

    /// The end that a member has recorded, if any.
    pub(super) fn of(group: &Group) -> Option<Ending> {
        Some(Ending {
            group: group.name.clone(),
            incarnation: group.incarnation,
            successor: group.superseded()?.successor.clone(),
        })
    }
}

/// Watches one member until its incarnation has ended.
pub(super) async fn watch(group: Arc<Group>, chains: Chains) {
    let mut was_unwell = false;
    loop {
        tokio::time::sleep(INTERVAL).await;
        let is_retired = group.retired().is_some();
        let is_unwell = !group.is_in_touch() || (group.serves() && !group.has_lease());
        // An ordinary election is over before the second check.
        let stays_unwell = std::mem::replace(&mut was_unwell, is_unwell) && is_unwell;
        if !stays_unwell && !is_retired {
            continue;
        }
        let Ok(Some(ending)) = Ending::read(&chains, &group.name, group.incarnation).await else {
            continue;
        };
        if group.is_initialized().await.unwrap_or(true) {
            return ending.apply(&group);
        }
        // A member with an empty disk was waiting to join. A restart takes it into the next incarnation.
        let next = chains.recovered(&group.name, Incarnation(group.incarnation.0 + 1));
        if let (Some(successor), Ok(Some(_))) = (&ending.successor, next.await) {
            return group.fail(&format!(
                "group {successor} took over the databases of group {}; restart this node to join the now empty group",
                group.name
            ));
        }
    }
}
