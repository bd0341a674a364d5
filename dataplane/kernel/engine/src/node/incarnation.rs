//! Determines which incarnation of its group a data directory belongs to, and starts a recovered group.
//!
//! Each recovery from the object store creates a new incarnation. The file `groups/<group>/incarnation`
//! records the number, and is written before the log starts. A log without this file belongs to the first
//! incarnation.
//!
//! INVARIANT: a member of a superseded incarnation does not serve. [`Start`] finds that out. If the
//! object store is unreachable at startup, a lone voter [waits](super::lineage), and any other member learns it
//! later ([`super::superseded`]). Tested by `old_members_of_a_recovered_group_do_not_start`.

use super::Error;
use super::lineage::LineageCheck;
use super::options::Options;
use super::superseded::Ending;
use orion_api::admin::Role;
use orion_api::{GroupName, NodeId};
use orion_core::durable::NumberFile;
use orion_core::error_chain;
use orion_group::archive;
use orion_group::group;
use orion_raft::raft::Place;
use orion_storage::owner::{self, Chains, Founded, Founding, GroupHistory, Incarnation, Recovered};
use orion_storage::store::{SILENCE, Store};
use std::io::ErrorKind;
use std::path::Path;
use std::time::Duration;

/// How long a node that has a log waits for the object store to report whether its incarnation is superseded.
pub(super) const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// The inputs for starting a member of a group.
pub(super) struct Start<'a> {
    pub(super) options: &'a Options,
    pub(super) group: &'a GroupName,
    pub(super) node: NodeId,
    pub(super) chains: &'a Chains,
    pub(super) store: &'a Store,
    /// No node has been started on this data directory before.
    pub(super) is_new: bool,
    /// The group's log is not empty.
    pub(super) is_begun: bool,
}

impl Start<'_> {
    /// Returns the incarnation that this node belongs to or will join. Founds a recovered incarnation if this
    /// node is the first to claim it. The last value is present if the incarnation has ended.
    pub(super) async fn incarnation(&self) -> Result<(Incarnation, LineageCheck, Option<Ending>), Error> {
        let group = self.group;
        let dir = self.options.group_dir(group);
        let path = dir.join("incarnation");
        let file = NumberFile {
            format: "orion-incarnation-1",
            path: &path,
        };
        if self.is_begun {
            let own = file.read().map_err(|source| match source.kind() {
                ErrorKind::InvalidData => Error::Identity(path.clone()),
                _ => io("read", &path)(source),
            })?;
            let own = own.map_or(Incarnation(1), Incarnation);
            return Ok(
                match tokio::join!(self.ending(own), LineageCheck::query(self, own)) {
                    (Some(Ok(None)), lineage) => (own, lineage, None),
                    (Some(Ok(ending)), _) => (own, LineageCheck::default(), ending),
                    (None | Some(Err(_)), lineage) => (own, lineage.without_ending(), None),
                },
            );
        }
        // A starting node cannot be queried for problems, so it reports an unreachable store by exiting,
        // without waiting for all retries. Only the first start does this, so a slow store works on the
        // second attempt.
        let timeout = if self.is_new { SILENCE } else { Duration::MAX };
        let life = tokio::time::timeout(timeout, self.chains.life(group)).await;
        let life = life.map_err(|_| Error::StoreSilent(SILENCE))??;
        let own = life.incarnation();
        match &life {
            GroupHistory::BeingRecovered(_) => return Err(Error::BeingRecovered(group.clone())),
            GroupHistory::First => {}
            GroupHistory::Again(recovered) => self.begin(recovered, &dir).await?,
        }
        // An existing file was left by a start on another object store. Tested by
        // `a_start_on_a_wrong_store_leaves_no_incarnation_behind`.
        if own != Incarnation(1) || path.exists() {
            file.write(own.0).map_err(io("write", &path))?;
        }
        Ok((own, LineageCheck::default(), None))
    }

    /// `None` if the store does not answer in time.
    async fn ending(&self, own: Incarnation) -> Option<Result<Option<Ending>, owner::Error>> {
        let group = self.group;
        let read = tokio::time::timeout(POLL_INTERVAL, Ending::read(self.chains, group, own));
        let read = read.await.ok();
        if !matches!(read, Some(Ok(_))) {
            let error = read.as_ref().and_then(|read| read.as_ref().err());
            let error = error.map(|error| error_chain::text(error));
            tracing::warn!(%group, error, "cannot check in the object store yet whether the group was recovered elsewhere");
        }
        read
    }

    /// Makes this node the founder of a recovered incarnation, unless it is not a voter or another node was
    /// first.
    async fn begin(&self, recovered: &Recovered, dir: &Path) -> Result<(), Error> {
        if self
            .options
            .cluster
            .as_ref()
            .is_some_and(|cluster| !cluster.votes)
        {
            return Ok(());
        }
        let founding = Founding {
            group: recovered.group.clone(),
            incarnation: recovered.incarnation,
            founder: self.node,
        };
        match (self.chains.found(&founding).await?, &self.options.cluster) {
            (Founded::Ours, _) => {}
            (Founded::By(_), Some(_)) => return Ok(()),
            (Founded::By(founder), None) => {
                return Err(Error::OtherFounder {
                    group: recovered.group.clone(),
                    founder,
                });
            }
        }
        orion_core::durable::make_folder(dir).map_err(io("create", dir))?;
        let seed = dir.join("seed");
        archive::fetch_seed(self.store, recovered, &seed).await?;
        let cluster = self.options.cluster.as_ref();
        let place = Place {
            address: cluster.map_or_else(String::new, |cluster| cluster.advertise.clone()),
            role: Role::Voter,
            format_level: self.options.format_level,
            topology: self.options.topology.clone(),
            has_root_key: !self.options.root_keys.is_empty(),
            is_founding: cluster.is_some(),
        };
        group::found(&seed, dir, self.node, place)?;
        // A leftover seed file is harmless.
        let _ = std::fs::remove_file(&seed);
        tracing::info!(group = %recovered.group, incarnation = recovered.incarnation.0, "starting the group from the recovered state");
        Ok(())
    }
}

fn io(what: &'static str, path: &Path) -> impl FnOnce(std::io::Error) -> Error {
    let path = path.to_owned();
    move |source| Error::Io { what, path, source }
}
