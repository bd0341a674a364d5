//! Deletes the packs that nothing needs any more. The catalog's table decides, and no listing.
//!
//! 1. A pack in which no database has its image is *retired* by a log entry.
//! 2. A retired pack is deleted once the archive has that entry, and nothing holds a time before it
//!    (`group/holds.rs`).
//! 3. A pack that is older than the retention period is rewritten if it has outdated images, so that deleted
//!    rows do not stay for ever. Small ones are merged then too.
//!
//! INVARIANT: nothing is collected during a takeover, because databases that have not arrived yet may need
//! inherited packs. Tested by `no_needed_pack_is_deleted_and_none_stays`.

use super::{IMAGES_MAX, PACK_BYTES, command, store};
use crate::group::{Group, Pack};
use crate::materialize::Error;
use bytes::Bytes;
use orion_api::Epoch;
use orion_core::{entry, error_chain};
use orion_storage::base::{self, Bases, NewPack};
use orion_storage::overlay::Snapshot;
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;

/// The time between two collections that have left nothing to do.
pub(super) const INTERVAL: Duration = Duration::from_secs(60);

/// LIMIT: the records that one collection changes.
const CHANGES_MAX: usize = 1000;

/// Old packs below this size are merged once there are [`SMALL_PACKS_MAX`] of them.
const SMALL_BYTES: u64 = 1 << 20;
const SMALL_PACKS_MAX: usize = 16;

/// LIMIT: the packs that one collection reads. Flushes wait meanwhile.
const READ_MAX: usize = 32;

/// The databases that have their images in each pack.
type Users = HashMap<Epoch, Vec<Arc<Snapshot>>>;

/// The age at which a pack is rewritten, which is also the longest wait between step 1 and step 2.
fn period(bases: &Bases) -> Duration {
    bases
        .retention()
        .map_or(Duration::ZERO, |retention| retention.longest())
        + bases.outdated_for()
}

/// The time after which an outdated image has left the object store.
pub fn packs_kept_for(bases: &Bases) -> Duration {
    2 * (period(bases) + INTERVAL)
}

/// Runs each step once. Returns whether the next collection should follow at once.
pub async fn collect(group: &Group) -> Result<bool, Error> {
    let catalog = &group.catalog;
    let bases = &group.pages.bases;
    let may_collect = !catalog.has_running_takeover() && !catalog.has_ended();
    let packs = catalog.settings::<Pack>();
    let Some(now_ms) = bases
        .clock()
        .agreed_ms()
        .filter(|_| may_collect && !packs.is_empty())
    else {
        return Ok(false);
    };
    let users = users(group);
    let held_from_ms = catalog.held_from_ms(bases.retention(), now_ms);
    let expired_ms = held_from_ms.saturating_sub(bases.outdated_for().as_millis() as u64);
    let mut commands = Vec::new();
    let mut expired = Vec::new();
    for pack in &packs {
        let number = pack.number;
        let retired_at_ms = match (users.contains_key(&number), pack.retired_at_ms) {
            _ if commands.len() == CHANGES_MAX => break,
            (false, None) => Some(bases.clock().latest_ms()),
            // An entry whose outcome was not known has overtaken the retirement.
            (true, Some(_)) => None,
            (false, Some(at_ms)) if at_ms < expired_ms => {
                if !group.has_archive() || group.has_archived(catalog.pack_index(number)) {
                    expired.push(number);
                    commands.push(catalog.set_pack(number, None));
                }
                continue;
            }
            _ => continue,
        };
        commands.push(catalog.set_pack(
            number,
            Some(&Pack {
                retired_at_ms,
                ..*pack
            }),
        ));
    }
    if !expired.is_empty() {
        group.record_horizon(0).await?;
    }
    // CRASH: a record outlives its pack.
    bases.delete_packs(expired).await?;
    let has_more = group.write_each(commands).await?.len() == CHANGES_MAX;
    let old_ms = now_ms.saturating_sub(period(bases).as_millis() as u64);
    let old = packs
        .iter()
        .filter(|pack| pack.at_ms < old_ms && users.contains_key(&pack.number));
    Ok(rewrite(group, worth_rewriting(old.collect(), &users), &users).await? || has_more)
}

fn users(group: &Group) -> Users {
    let mut users = Users::new();
    // The copies come first, so that one which is promoted meanwhile is seen.
    for database in group
        .catalog
        .all_followed()
        .into_iter()
        .chain(group.catalog.all())
    {
        let snapshot = database.published.load_full();
        let packed = snapshot.checkpoint.as_deref().filter(|at| at.is_packed());
        if let Some(number) = packed.map(|at| at.epoch).filter(|_| database.is_maintained()) {
            users.entry(number).or_default().push(snapshot);
        }
    }
    users
}

fn used_bytes(users: &[Arc<Snapshot>]) -> u64 {
    users
        .iter()
        .flat_map(|user| &user.checkpoint)
        .map(|at| at.packed_bytes())
        .sum()
}

/// Chooses among `old` packs, oldest first.
fn worth_rewriting<'a>(mut old: Vec<&'a Pack>, users: &Users) -> Vec<&'a Pack> {
    let is_small = |pack: &Pack| pack.bytes < SMALL_BYTES && users[&pack.number].len() < IMAGES_MAX / 2;
    let merges = old.iter().filter(|pack| is_small(pack)).count() >= SMALL_PACKS_MAX;
    old.retain(|pack| used_bytes(&users[&pack.number]) < pack.bytes || (merges && is_small(pack)));
    old.sort_by_key(|pack| pack.at_ms);
    old
}

/// Step 3: copies the current images of some packs into a new one. Returns whether any has moved. A damaged
/// image stays where it is, until a rebuild or a drop releases it.
async fn rewrite(group: &Group, packs: Vec<&Pack>, users: &Users) -> Result<bool, Error> {
    let mut new = NewPack::default();
    let mut commands = Vec::new();
    let mut read = 0;
    for old in packs {
        if read == READ_MAX || new.bytes() >= PACK_BYTES || commands.len() >= IMAGES_MAX {
            break;
        }
        let path = Bases::pack_path(old.number);
        let content = group
            .pages
            .bases
            .store()
            .get(&path)
            .await
            .map_err(base::Error::from)?;
        let before = commands.len();
        for user in &users[&old.number] {
            let Some(at) = &user.checkpoint else { continue };
            match new.copy(at, content.as_deref().unwrap_or_default()) {
                Ok(copy) => commands.push(entry::Materialized {
                    page_count: user.base_page_count,
                    replaces: Some(Bytes::copy_from_slice(at.id.as_bytes())),
                    ..command(user, &copy)
                }),
                Err(error) => tracing::error!(
                    error = error_chain::text(&error),
                    "a pack is damaged; see `orion db rebuild`"
                ),
            }
        }
        read += usize::from(commands.len() > before);
    }
    Ok(store(group, new, commands).await?.contains(&true))
}
