//! The history of a group's incarnations. Each object below `groups/<group>/` is written once.
//!
//! | object | meaning |
//! |---|---|
//! | `begun/<n>` | The node that is the first member of incarnation n. |
//! | `taken/<n>` | Incarnation n has ended, and a recovery of the group has started. |
//! | `planned/<n>` | The checkpoints that incarnation n starts from. All attempts at that recovery use them. |
//! | `recovered/<n>` | Incarnation n can start, from this seed. |
//! | `wished/<id>/1` | The incarnation that the recovery request with this id ends. |
//!
//! INVARIANT: each incarnation of a group is founded once. A node with a new disk has no log of its group,
//! and must not create an empty group of the same name over the databases of the old one.
//!
//! INVARIANT: of concurrent recoveries, only the first to write `recovered/<n>` counts. All attempts after
//! the same `taken` continue with its operation id.
//!
//! INVARIANT: a member of a taken incarnation stops serving. It checks when it starts. While it leads, it
//! finds out from the seal in its archive.

use super::sequence::{Added, Sequence};
use super::{Chains, Error, Incarnation, Salvage};
use crate::base::Checkpoint;
use object_store::path::Path;
use orion_api::{DatabaseId, GroupName, NodeId};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use uuid::Uuid;

/// The beginning of an incarnation of a group.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Founding {
    /// Which group.
    pub group: GroupName,
    /// The incarnation that begins.
    pub incarnation: Incarnation,
    /// The node that is its first member.
    pub founder: NodeId,
}

impl Founding {
    /// The first incarnation.
    pub fn first(group: GroupName, founder: NodeId) -> Founding {
        Founding {
            group,
            incarnation: Incarnation(1),
            founder,
        }
    }
}

/// The outcome of an attempt to found a group.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Founded {
    /// This node is the founder, by this attempt or an earlier one.
    Ours,
    /// Another node began it.
    By(NodeId),
}

/// The end of an incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Taking {
    /// Which group.
    pub group: GroupName,
    /// The incarnation that is over.
    pub incarnation: Incarnation,
    /// The recovery.
    pub operation: Uuid,
}

/// A request to recover a group. The requester may repeat it at any time.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct RecoveryRequest {
    /// The id of the request.
    pub id: Uuid,
    /// The incarnation that was lost when the request was first made.
    pub lost: Incarnation,
}

/// The starting point of a recovery: everything that could otherwise differ between attempts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Plan {
    /// The recovery.
    pub operation: Uuid,
    /// The log index after the last recovered entry. `None` in a plan from an earlier release.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<u64>,
    /// The checkpoint that each database's new epoch begins from, where it has one.
    pub checkpoints: Vec<Checkpoint>,
    /// Databases whose pages are lost: they become tombstones.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub dropped: Vec<DatabaseId>,
    /// Whether `checkpoints` is left out, and each database's start is fixed when it is first needed. Since
    /// level 6.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub on_demand: bool,
    /// The one incarnation of a group that may serve databases before their owner chains name it. Its lineage
    /// inherits the packs. Since level 7.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adopter: Option<(GroupName, Incarnation)>,
    /// What is taken from beyond a gap at `next`. Since level 8.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub salvage: Option<Salvage>,
}

/// An incarnation that can begin.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Recovered {
    /// Which group.
    pub group: GroupName,
    /// The new incarnation.
    pub incarnation: Incarnation,
    /// The recovery that made it.
    pub operation: Uuid,
    /// Folder of the snapshot in the archive that it begins with.
    pub seed: String,
    /// The seed holds everything up to this index.
    pub index: u64,
}

/// The state of a group's newest incarnation.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum GroupHistory {
    /// The group was never recovered.
    First,
    /// It was recovered.
    Again(Recovered),
    /// A recovery began and did not get to its end.
    BeingRecovered(Taking),
}

impl GroupHistory {
    /// The number of the newest incarnation.
    pub fn incarnation(&self) -> Incarnation {
        match self {
            GroupHistory::First => Incarnation(1),
            GroupHistory::Again(recovered) => recovered.incarnation,
            GroupHistory::BeingRecovered(taking) => Incarnation(taking.incarnation.0 + 1),
        }
    }
}

impl Chains {
    /// Claims the founding of an incarnation. Idempotent.
    ///
    /// INVARIANT: no group is founded, and no founder replaced, on a store that ignores put-if-absent. Every
    /// claim would win there. Tested by `no_group_begins_on_a_store_without_conditions`.
    pub async fn found(&self, founding: &Founding) -> Result<Founded, Error> {
        let (begun, number) = (
            self.group::<Founding>(&founding.group, "begun"),
            founding.incarnation.0,
        );
        let first = match begun.get(number).await? {
            Some(first) => first,
            None => first(begun.add(number, founding).await?, founding),
        };
        if first.founder != founding.founder {
            return Ok(Founded::By(first.founder));
        }
        self.try_conditions(&first).await.map(|()| Founded::Ours)
    }

    /// Tests put-if-absent by writing an existing founding again, which the store must refuse.
    pub async fn try_conditions(&self, there: &Founding) -> Result<(), Error> {
        let begun = self.group(&there.group, "begun");
        match begun.add(there.incarnation.0, there).await? {
            Added::Now => Err(Error::Unconditional),
            Added::Before | Added::Occupied(_) => Ok(()),
        }
    }

    /// Claims the founding of a new group. Idempotent.
    ///
    /// INVARIANT: an archive chain belongs to one group. A partitioned member may have written to it after an
    /// earlier group of this name was deleted (`node/group_deletion.rs` in `orion-engine`). A new group would
    /// continue after those entries. Tested by
    /// `a_group_is_deleted_only_when_empty_and_then_takes_no_database`.
    ///
    /// INVARIANT: no group is founded until the deletion of a recovered group of this name is complete. While
    /// that group's founding exists, the deletion removes everything under the name. Tested by
    /// `no_group_begins_before_the_deletion_of_a_recovered_one_finishes`.
    pub async fn begin(&self, first: &Founding) -> Result<Founded, Error> {
        let is_begun =
            async || Ok::<_, Error>(self.founder(&first.group, first.incarnation).await?.is_some());
        if !is_begun().await? {
            let archive = Path::from_iter(["archive", first.group.as_str()]);
            let begun = self.group::<Founding>(&first.group, "begun");
            let (archived, later) =
                tokio::try_join!(self.store().list(&archive), self.store().list(begun.path()))?;
            let left = archived.into_iter().chain(later).next();
            // Another node may have begun it in between.
            if let Some(path) = left
                && !is_begun().await?
            {
                return Err(Error::Leftover { path });
            }
        }
        self.found(first).await
    }

    /// The path of the object that names an incarnation's founder.
    pub fn founding_path(&self, group: &GroupName, of: Incarnation) -> Path {
        self.group::<Founding>(group, "begun").entry(of.0)
    }

    /// The node that founded an incarnation, if any. One request.
    pub async fn founder(&self, group: &GroupName, of: Incarnation) -> Result<Option<NodeId>, Error> {
        let begun: Sequence<'_, Founding> = self.group(group, "begun");
        Ok(begun.get(of.0).await?.map(|founding| founding.founder))
    }

    /// Reads the group's newest incarnation. This takes one list, and two reads if it was ever recovered.
    pub async fn life(&self, group: &GroupName) -> Result<GroupHistory, Error> {
        let taken: Sequence<'_, Taking> = self.group(group, "taken");
        let Some((number, taking)) = taken.highest().await? else {
            return Ok(GroupHistory::First);
        };
        let recovered = self.recovered(group, Incarnation(number + 1)).await?;
        Ok(recovered.map_or(GroupHistory::BeingRecovered(taking), GroupHistory::Again))
    }

    /// The recovery that ended an incarnation, if any. One request.
    pub async fn taken(&self, group: &GroupName, of: Incarnation) -> Result<Option<Taking>, Error> {
        self.group(group, "taken").get(of.0).await
    }

    /// Records a recovery request. Returns the request that was first recorded under its id.
    pub async fn record_request(
        &self,
        group: &GroupName,
        request: RecoveryRequest,
    ) -> Result<RecoveryRequest, Error> {
        let wished = self.group(group, &format!("wished/{}", request.id));
        Ok(first(wished.add(1, &request).await?, &request))
    }

    /// Ends an incarnation. Returns the recovery that ended it, which may be an earlier one.
    pub async fn take(&self, taking: &Taking) -> Result<Taking, Error> {
        let taken = self.group(&taking.group, "taken");
        Ok(first(taken.add(taking.incarnation.0, taking).await?, taking))
    }

    /// Records the plan of `incarnation`. Returns the stored plan, which an earlier attempt may have written.
    pub async fn plan(
        &self,
        group: &GroupName,
        incarnation: Incarnation,
        plan: &Plan,
    ) -> Result<Plan, Error> {
        let planned = self.group(group, "planned");
        Ok(first(planned.add(incarnation.0, plan).await?, plan))
    }

    /// What an incarnation begins from, if that was decided.
    pub async fn planned(&self, group: &GroupName, of: Incarnation) -> Result<Option<Plan>, Error> {
        self.group(group, "planned").get(of.0).await
    }

    /// Records that an incarnation can start. Returns the stored record, which an earlier attempt may have
    /// written.
    pub async fn recover(&self, recovered: &Recovered) -> Result<Recovered, Error> {
        let done = self.group(&recovered.group, "recovered");
        Ok(first(
            done.add(recovered.incarnation.0, recovered).await?,
            recovered,
        ))
    }

    /// How an incarnation can begin, if it can. One request.
    pub async fn recovered(&self, group: &GroupName, of: Incarnation) -> Result<Option<Recovered>, Error> {
        self.group(group, "recovered").get(of.0).await
    }

    pub(super) fn group<T: Serialize + DeserializeOwned>(
        &self,
        group: &GroupName,
        what: &str,
    ) -> Sequence<'_, T> {
        Sequence::new(self.store(), Path::from(format!("groups/{group}/{what}")))
    }
}

/// The value that is stored after an attempt to write `ours`.
fn first<T: Clone>(added: Added<T>, ours: &T) -> T {
    match added {
        Added::Now | Added::Before => ours.clone(),
        Added::Occupied(theirs) => theirs,
    }
}
