//! Finds the databases that the group created or received by an entry which is lost.
//!
//! Later entries know such a database only by its id. Its name is only in the name chains, which have no index by
//! group, so all names of the root are read.

use crate::archive::object::ArchiveId;
use crate::archive::recover::AT_ONCE;
use crate::archive::{Error, Replayed};
use crate::group::Replay;
use futures::{StreamExt, TryStreamExt, future, stream};
use orion_api::{DatabaseId, DatabaseName, Epoch};
use orion_core::entry::Offer;
use orion_storage::owner::{Cause, Chains, Owner, Stray};
use std::collections::BTreeMap;

/// The last database of a name.
pub(super) struct Holder {
    pub(super) name: DatabaseName,
    /// Its newest record.
    pub(super) owner: Owner,
}

/// The last database of each name in the root, unless it is purged.
pub(super) type Holders = BTreeMap<DatabaseId, Holder>;

/// Takes six requests for each name.
pub(super) async fn holders(chains: &Chains) -> Result<Holders, Error> {
    let read = |name: DatabaseName| async move {
        let Some(claim) = chains.last_claim(&name).await? else {
            return Ok::<_, Error>(None);
        };
        let owner = chains.current(claim.database).await?;
        Ok(owner.map(|owner| (claim.database, Holder { name, owner })))
    };
    let read = stream::iter(chains.all_names().await?).map(read);
    let found = read.buffer_unordered(AT_ONCE).try_filter_map(future::ok);
    found.boxed().try_collect().await
}

/// The holders that the chains give to the archive's incarnation in an epoch which `state` does not know. They
/// include dropped ones, whose objects only a tombstone gets deleted.
pub(super) async fn find(
    chains: &Chains,
    archive: &ArchiveId,
    state: &Replay,
    holders: &Holders,
) -> Result<Vec<Stray>, Error> {
    let catalog = state.catalog();
    let is_own = |owner: &Owner| (&owner.group, owner.incarnation) == (&archive.group, archive.incarnation);
    let mut strays = Vec::new();
    for (id, Holder { name, owner }) in holders {
        let epoch = Epoch(owner.epoch.0 - u64::from(owner.is_dropped()));
        let is_known = catalog.get(*id).is_some_and(|known| known.epoch >= epoch);
        let is_abandoned = (catalog.import_marker(*id))
            .is_some_and(|marker| marker.is_abandoned && marker.rebuilds.is_none());
        if !is_own(owner) || is_known || is_abandoned {
            continue;
        }
        if let Some(owner) = chains.owner_in(*id, epoch).await?
            && is_own(&owner)
            && owner.cause != Cause::OtherRoot
        {
            let name = name.clone();
            strays.push(Stray { name, owner });
        }
    }
    Ok(strays)
}

/// Adds a stray to the replay. Returns whether it came by a move, whose offer has its settings. Any other starts
/// empty and with the group's defaults.
pub(super) async fn attach(chains: &Chains, replayed: &Replayed, stray: &Stray) -> Result<bool, Error> {
    let Owner {
        database,
        epoch,
        operation,
        ..
    } = stray.owner;
    let mailbox = chains.mailbox(database, Epoch(epoch.0 - 1), operation);
    let offer = mailbox.offer::<Offer>().await?;
    let state = &replayed.state;
    let is_offered = offer.is_some_and(|offer| state.attach_offered(&stray.owner, &offer, replayed.next - 1));
    if !is_offered {
        state.attach_blank(stray, replayed.complete_until_ms);
    }
    Ok(is_offered)
}
