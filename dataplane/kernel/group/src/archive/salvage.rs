//! Finds the newer states of databases that the archive names after a gap or a damaged object.
//!
//! Those entries cannot be applied. But a recovery can list the checkpoints of a base only if it knows the
//! base's number, and only the log says where an image is. Each is a committed version of its epoch, even if
//! the state machine has refused the command that names it.

use super::chain::{self, Chain};
use super::object::Object;
use super::{Error, Replayed};
use crate::group::{Pack, Setting};
use futures::{StreamExt, TryStreamExt, stream};
use openraft::EntryPayload;
use openraft::entry::RaftEntry;
use orion_api::{DatabaseId, Epoch, Version};
use orion_core::entry::{Kind, Materialized};
use orion_storage::base::Checkpoint;
use uuid::Uuid;

/// Fills [`Replayed::salvaged`], and adds the later packs to the catalog, which deletes them one day.
pub(super) async fn after_defect(chain: &Chain, replayed: &mut Replayed) -> Result<(), Error> {
    if replayed.end.defect().is_none() {
        return Ok(());
    }
    let parts = chain::behind(chain.parts(0).await?, replayed.next);
    let ahead = chain::prefetched(&parts);
    let mut fetched = stream::iter(parts)
        .map(|part| chain.read(part))
        .buffered(ahead)
        .boxed();
    while let Some(objects) = fetched.try_next().await? {
        for (_, object) in objects.into_iter().flatten() {
            let Ok(Object::Entries(object)) = object else {
                continue;
            };
            for entry in &object.entries {
                if let EntryPayload::Normal(proposal) = &entry.payload
                    && entry.index() >= replayed.next
                {
                    let commands = proposal.command.each().iter();
                    commands
                        .flat_map(|command| &command.kind)
                        .for_each(|kind| note(replayed, kind));
                }
            }
        }
    }
    Ok(())
}

fn note(replayed: &mut Replayed, kind: &Kind) {
    let catalog = replayed.state.catalog();
    match kind {
        Kind::SetObject(set) if set.kind == Pack::KIND && set.before == 0 => {
            if let Ok(pack) = serde_json::from_slice::<Pack>(&set.object) {
                catalog.apply_setting(&set.name, &pack, replayed.next - 1);
            }
        }
        Kind::Materialized(materialized) => {
            let is_in_epoch = |at: &Checkpoint| {
                (catalog.get(at.database)).is_some_and(|database| database.epoch.0 == materialized.epoch)
            };
            if let Some(at) = named_by(materialized).filter(is_in_epoch) {
                replayed.salvaged.entry(at.database).or_default().push(at);
            }
        }
        _ => {}
    }
}

/// The checkpoint, if the command names its pack or its base.
fn named_by(materialized: &Materialized) -> Option<Checkpoint> {
    Some(Checkpoint {
        database: DatabaseId::from_bytes(materialized.database[..].try_into().ok()?),
        epoch: Epoch(materialized.base?),
        version: Version(materialized.version),
        id: Uuid::from_slice(&materialized.checkpoint).ok()?,
    })
}
