//! Recovery of the moves that were running when a group lost its disks.
//!
//! Both groups archive the start of a move before they continue it. The replayed state therefore has a record
//! of every move that can have changed an owner chain. The later steps may be lost, so the owner chain
//! decides the outcome:
//!
//! - If this group won the next epoch, the database is attached from the offer and then recovered like any
//!   other.
//! - If the other group won it, the database has moved away (`Recovery::carry_all`).
//! - If the epoch is unclaimed, a move that the archive shows before its release fails. The new incarnation
//!   resumes any other move.

use super::Error;
use super::replayed::Replayed;
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::GroupName;
use orion_storage::owner::{Cause, Chains, Incarnation};

/// LIMIT: the owner records that are written at the same time.
const CLAIMS_AT_ONCE: usize = 128;

/// Writes the owner records that `incarnation` of `group` still owed for the databases that it had adopted.
pub(super) async fn claim_adopted(
    chains: &Chains,
    (group, incarnation): (&GroupName, Incarnation),
    replayed: &Replayed,
) -> Result<(), Error> {
    let databases = replayed.state.databases().into_iter();
    let owed = Vec::from_iter(databases.filter_map(|database| database.unwritten_owner(group, incarnation)));
    let claim = |owner| async move { chains.claim_unless_purged(&owner).await.map(drop) };
    Ok(stream::iter(owed)
        .map(Ok)
        .try_for_each_concurrent(CLAIMS_AT_ONCE, claim)
        .await?)
}

/// Attaches the databases that `incarnation` of `group` claimed after the end of its archive.
pub(super) async fn attach_claimed(
    chains: &Chains,
    (group, incarnation): (&GroupName, Incarnation),
    replayed: &Replayed,
) -> Result<(), Error> {
    for record in replayed.state.running_moves() {
        let next = chains.owner_in(record.database, record.epoch.next()).await?;
        let is_claimed_here = next.is_some_and(|owner| {
            matches!(owner.cause, Cause::Moved | Cause::Cancelled | Cause::Promoted)
                && (owner.operation, &owner.group) == (record.id, group)
                && owner.incarnation <= incarnation
        });
        if is_claimed_here {
            let mailbox = chains.mailbox(record.database, record.epoch, record.id);
            let offer = mailbox.offer().await?.ok_or_else(|| mailbox.damaged_offer())?;
            replayed
                .state
                .attach(&record, &offer, replayed.next.saturating_sub(1))?;
        }
    }
    Ok(())
}
