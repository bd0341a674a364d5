//! Copies a database between object-store roots, for a move or a standby.
//!
//! A node has credentials for one store only. The target therefore pulls changed pages from the source's client
//! port, with the token of a grant, and writes them to a new base in its own root
//! ([`orion_core::transfer`]). Its log records the position, so any leader of either group can resume the copy.
//!
//! # A move
//! | source (`serve.rs`, `../source.rs`) | target (`arrival.rs`) |
//! |---|---|
//! | logs `Begin` | logs a mirror and `Expect`, and reserves the name in its root |
//! | serves pages | copies until a pass is short, and says that it is ready |
//! | flushes, waits for one more pass, and logs `Fence`: **writes wait** | copies the rest |
//! | logs `Release`, and writes the offer | writes the offer with its own base to its root, and logs `Claim` |
//! | claims the next epoch for the target | records the epoch in its root, and logs `Attach`: **writes go on** |
//! | logs `Complete`, and deletes its bases after the retention period | |
//!
//! INVARIANT: the source's owner chain alone decides the move, as within one root. The target archives its
//! `Claim` before it asks, so even a recovered target asks again. Tested by
//! `a_database_under_load_moves_between_buckets_whatever_step_a_server_is_killed_at`.
//!
//! # A standby
//! A standby is the same copy without the fence (`standby.rs`). No chain is common to both roots, so nothing can
//! stop a lost source. Only a person may promote such a standby (`promotion.rs`).

mod arrival;
mod promotion;
pub(crate) mod pull;
mod serve;
mod standby;

pub(super) use pull::{Puller, clone_exactly, header_of, relocated, store_batch};
pub(super) use serve::{Sessions, json, new_token, note_departure, open_records};
pub(super) use standby::run;

use super::driver::StepError;
use orion_api::admin::{Arrival, RemoteSource, TransferRequest};
use orion_api::client::{self, Client, Trust};
use orion_api::{DatabaseId, DatabaseName, Epoch, GroupName, Version};
use orion_core::page::Chain;
use orion_engine::node::Hosted;
use orion_group::group::copies::Mirror;
use orion_storage::owner::{Cause, Incarnation, NameClaim, Owner};
use serde::de::DeserializeOwned;
use std::time::Duration;
use uuid::Uuid;

/// How long the source has for one reply.
const REPLY_TIMEOUT: Duration = Duration::from_secs(60);

/// How long the source has to show that it is healthy.
const PROBE_TIMEOUT: Duration = Duration::from_secs(5);

/// The source of a copy, as its target calls it.
#[derive(Clone)]
pub(super) struct Remote {
    client: Client,
    database: DatabaseId,
    group: GroupName,
}

impl Remote {
    fn new(target: &Hosted, mirror: &Mirror) -> Result<Remote, client::Error> {
        Remote::to(target, &mirror.source, mirror.database)
    }

    /// Calls about a database or, with the id of a pair, about the whole group.
    pub(super) fn to(
        target: &Hosted,
        source: &RemoteSource,
        database: DatabaseId,
    ) -> Result<Remote, client::Error> {
        let trust = source.ca.as_ref().map(|pem| Trust::with_pem(pem.as_bytes()));
        let client = Client::trusting(
            &source.url,
            Some(&source.token),
            &trust.transpose()?.unwrap_or_default(),
        )?;
        Ok(Remote {
            client: client.of_server().within(REPLY_TIMEOUT),
            database,
            group: target.group.name.clone(),
        })
    }

    pub(super) async fn send(&self, request: &TransferRequest) -> Result<bytes::Bytes, client::Error> {
        self.client.transfer((self.database, &self.group), request).await
    }

    async fn ask<T: DeserializeOwned>(&self, request: &TransferRequest) -> Result<T, client::Error> {
        let reply = self.send(request).await?;
        serde_json::from_slice(&reply).map_err(|why| client::Error::Protocol(why.to_string()))
    }

    /// Describes the database, if its source answers promptly and could carry out a move.
    async fn describe(&self) -> Result<Arrival, client::Error> {
        self.probe(&TransferRequest::Describe).await
    }

    /// Sends a request that a healthy source answers promptly.
    pub(super) async fn probe<T: DeserializeOwned>(
        &self,
        request: &TransferRequest,
    ) -> Result<T, client::Error> {
        let client = self.client.clone().within(PROBE_TIMEOUT);
        Remote {
            client,
            ..self.clone()
        }
        .ask(request)
        .await
    }
}

/// The entry of an owner chain for an epoch in which `group`, in another root, owns the database.
pub(super) fn foreign_owner(database: DatabaseId, epoch: Epoch, group: &GroupName, operation: Uuid) -> Owner {
    Owner {
        database,
        epoch,
        group: group.clone(),
        // The other root's incarnations and versions mean nothing in this one.
        incarnation: Incarnation(0),
        start_version: Version(0),
        checkpoint: None,
        chain: Chain::START,
        cause: Cause::OtherRoot,
        operation,
    }
}

/// Prepares the target's root for a database that leaves its source in `epoch`. The inner error says why the
/// database cannot come.
///
/// INVARIANT: the owner chain precedes the name. A create would take a name without a chain for an interrupted
/// create of its own, and complete it.
async fn reserve(target: &Hosted, mirror: &Mirror, epoch: Epoch) -> Result<Result<(), String>, StepError> {
    reserve_name(
        target,
        (mirror.database, &mirror.name),
        &mirror.source_group,
        epoch,
    )
    .await
}

/// Like [`reserve`], for a database without a mirror.
pub(super) async fn reserve_name(
    target: &Hosted,
    (database, name): (DatabaseId, &DatabaseName),
    source: &GroupName,
    epoch: Epoch,
) -> Result<Result<(), String>, StepError> {
    let (chains, last) = (
        &target.chains,
        foreign_owner(database, epoch, source, Uuid::new_v4()),
    );
    if let Some(owner) = chains.fill_up_to(&last).await? {
        return Ok(Err(separate_history(&owner)));
    }
    Ok(match chains.claim_name(name, database, Uuid::new_v4()).await? {
        NameClaim::Won => Ok(()),
        NameClaim::Taken(_) | NameClaim::Over => Err(name_taken(target, name)),
    })
}

pub(super) fn separate_history(owner: &Owner) -> String {
    let group = &owner.group;
    format!(
        "the target's root has a separate history of this database, whose last owner is group \"{group}\""
    )
}

pub(super) fn name_taken(target: &Hosted, name: &DatabaseName) -> String {
    let group = &target.group.name;
    format!(
        "the object-store root of group \"{group}\" has another database named \"{name}\"; drop that first"
    )
}
