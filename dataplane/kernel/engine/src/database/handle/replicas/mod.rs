//! Serves libSQL's embedded replicas: a first copy of the database, and then the pages that have changed.
//! [`orion_core::replica`] explains how their positions are tracked.
//!
//! The leader serves every pull, because a pull must see the client's own writes and records a new position.
//!
//! INVARIANT: a reply is complete only after its position is recorded, and a client applies only complete
//! replies. Tested by `a_replica_pulls_only_changed_pages_across_a_restart`.

mod landings;
mod offers;
mod revisions;
mod transfer;

pub(super) use landings::Landings;
pub(super) use offers::Offers;
pub use revisions::Revision;
pub use transfer::{PagePrefix, Transfer};

use super::Database;
use crate::database::{Error, RequestOptions};
use bytes::Bytes;
use orion_api::Code;
use orion_api::hrana::ReadPolicy;
use orion_core::entry::{Kind, SetReplica};
use orion_core::replica::{self, Content, Position, Replica, Step};
use orion_group::group;
use orion_raft::raft::Refused;
use orion_storage::overlay::Snapshot;
use std::sync::Arc;

/// The reply to a pull.
pub enum Pull {
    /// The client's generation has no further frames. This is the newest generation.
    End(u32),
    /// The frames of one transaction.
    Frames(Transfer),
}

impl Database {
    /// Returns the first generation for a new replica. This records nothing, because every client asks for
    /// it at each start.
    pub fn new_generation(&self) -> Result<u32, Error> {
        self.check_served()?;
        self.check_leads()?;
        let range = self.offers.next(&self.entry.replicas());
        Ok(replica::first_generation(range, rand::random()))
    }

    /// Like [`Database::new_generation`], on a node that cannot ask a leader.
    pub fn generation_without_leader(&self) -> u32 {
        let range = offers::without_leader(&self.entry.replicas());
        replica::first_generation(range, rand::random())
    }

    /// Whether this node knows of a leader of the database's group.
    pub fn knows_leader(&self) -> bool {
        self.group.leader().is_some()
    }

    /// Starts a new replica at `generation`, and returns the database as a file.
    pub async fn export_to_replica(
        self: &Arc<Self>,
        generation: u32,
        options: &RequestOptions,
    ) -> Result<Transfer, Error> {
        let snapshot = self.snapshot_for_replica(options).await?;
        let begin = |replica: &mut Replica| replica.begin(generation, content_of(&snapshot));
        self.change_replica(Position::start_of(generation), begin).await?;
        Transfer::of_file(self, &snapshot).await
    }

    /// Answers a replica that is `at` a position.
    pub async fn pull(self: &Arc<Self>, at: Position, options: &RequestOptions) -> Result<Pull, Error> {
        let snapshot = self.snapshot_for_replica(options).await?;
        let ends_sync = self.landings.take(at);
        let since = match self.change_replica(at, |replica| replica.step(at)).await? {
            Step::Advance(generation) => return Ok(Pull::End(generation)),
            Step::Send(since) => since,
        };
        if ends_sync || since.version >= snapshot.version.0 {
            return Ok(Pull::End(at.generation));
        }
        if let Some(transfer) = Transfer::of_frames(self, &snapshot, at, since).await? {
            return Ok(Pull::Frames(transfer));
        }
        // Otherwise each pull would repeat the search for changes.
        let refresh = |replica: &mut Replica| replica.refresh(at, since, content_of(&snapshot));
        self.change_replica(at, refresh).await?;
        Ok(Pull::End(at.generation))
    }

    /// Returns a durable version with every acknowledged write.
    async fn snapshot_for_replica(&self, options: &RequestOptions) -> Result<Arc<Snapshot>, Error> {
        self.touch();
        self.check_served()?;
        if self.tables.get().is_some() || self.past.get().is_some() {
            return Err(Error::new(
                Code::InvalidRequest,
                "the system views and views of the past have no embedded replicas",
            ));
        }
        self.check_leads()?;
        let mut options = options.clone();
        if !options.read_policy.is_linearizable() {
            options.read_policy = ReadPolicy::Strong;
        }
        self.wait_for_policy(&options).await?;
        self.check_reads(&options)?;
        self.check_rate(&options, false)?;
        options.check_all_tables(&[orion_api::permissions::Action::DataRead])?;
        let snapshot = self.durable_snapshot(&options).await?;
        self.check_served()?;
        if self.group.catalog.format_level() < replica::FORMAT {
            let message = format!(
                "embedded replicas need format level {}; upgrade all members of the group",
                replica::FORMAT
            );
            return Err(Error::new(Code::FormatPending, message));
        }
        match snapshot.extent.page_size.map(|size| size.bytes()) {
            None | Some(replica::PAGE_BYTES) => Ok(snapshot),
            Some(bytes) => {
                let message = format!(
                    "embedded replicas need a page size of {} bytes, and this database has {bytes}",
                    replica::PAGE_BYTES
                );
                Err(Error::new(Code::InvalidRequest, message))
            }
        }
    }

    /// Applies `change` to the replica that is `at` a position, and returns once the result is durable.
    async fn change_replica<T>(
        &self,
        at: Position,
        change: impl FnOnce(&mut Replica) -> T,
    ) -> Result<T, Error> {
        let before = self.entry.replicas().get(at.range());
        let mut replica = before.clone();
        let result = change(&mut replica);
        if replica == before {
            return Ok(result);
        }
        let write = self.group.write(Kind::SetReplica(SetReplica {
            database: Bytes::copy_from_slice(self.entry.id.as_bytes()),
            epoch: self.entry.epoch.0,
            replica,
        }));
        // A client can repeat any pull, so an unknown outcome does no harm.
        match tokio::time::timeout(self.options.commit_deadline, write).await {
            Ok(Ok(_)) => Ok(result),
            Ok(Err(group::Error::Refused(Refused::Fenced | Refused::Epoch))) => Err(Error::moving()),
            Ok(Err(group::Error::NotLeader | group::Error::Unknown)) => Err(Error::not_leader(
                &self.group,
                "this node is no longer the leader",
            )),
            Ok(Err(why)) => Err(not_recorded(why)),
            Err(_) => Err(not_recorded("the group did not confirm it in time")),
        }
    }
}

fn not_recorded(why: impl std::fmt::Display) -> Error {
    let message = format!("the position of the replica was not recorded: {why}; try again");
    Error::new(Code::Unavailable, message)
}

fn content_of(snapshot: &Snapshot) -> Content {
    Content {
        version: snapshot.version.0,
        page_count: snapshot.extent.page_count,
    }
}
