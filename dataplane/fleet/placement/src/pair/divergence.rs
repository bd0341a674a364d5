//! What a standby does when its copy has versions that the source has lost, in a recovery or a takeover.
//!
//! If the durability `standby` has covered those versions, the copy is *held*: it stays as it is, until an
//! administrator promotes or discards it. Any other copy follows the source again, and the standby reports
//! that.
//!
//! INVARIANT: no copy goes back silently, and none loses a covered write without an administrator. Tested by
//! `a_recovery_names_the_standby_which_keeps_what_a_forced_one_loses` and
//! `a_standby_says_so_when_it_goes_back_with_its_recovered_source`.

use super::Reporter;
use crate::Placement;
use crate::driver::StepError;
use orion_api::admin::Durability;
use orion_api::{DatabaseId, Version};
use orion_core::clock::now_ms;
use orion_engine::node::Hosted;
use orion_group::group::copy_safety::Divergence;

/// Records that the source has a copy's history only up to `shared_version`. Returns whether the copy is
/// held.
pub(super) async fn holds_copy(
    hosted: &Hosted,
    id: DatabaseId,
    shared_version: Version,
) -> Result<bool, StepError> {
    let Some(copy) = hosted.group.catalog.followed(id) else {
        return Ok(false);
    };
    let version = copy.published.load().version;
    let known = hosted.group.catalog.divergence(id);
    if let Some(known) = known.filter(|it| (it.epoch, it.version) == (copy.epoch, version)) {
        return Ok(known.is_held);
    }
    let divergence = Divergence {
        name: copy.name.clone(),
        epoch: copy.epoch,
        version,
        shared_version,
        is_held: copy.committed_level() == Durability::Standby,
        at_ms: now_ms(),
    };
    log_divergence(hosted, id, &divergence).await?;
    Ok(divergence.is_held)
}

pub(crate) async fn log_divergence(
    hosted: &Hosted,
    id: DatabaseId,
    divergence: &Divergence,
) -> Result<(), StepError> {
    let group = &hosted.group;
    tracing::warn!(group = %group.name, "{}", divergence.message().unwrap_or_default());
    Ok(group.set_setting(None, &id.to_string(), Some(divergence)).await?)
}

/// Shows the worst divergence as a problem of the standby, which its source repeats.
pub(super) fn report(placement: &Placement, hosted: &Hosted) {
    let message = hosted
        .group
        .catalog
        .worst_divergence()
        .and_then(|it| it.message());
    (placement.pairs).report(&hosted.group.name, Reporter::Divergence, message);
}

/// Lets all held copies follow the source. An administrator has accepted the loss, so it is not reported.
pub(super) async fn release_all(hosted: &Hosted) -> Result<(), StepError> {
    let (group, catalog) = (&hosted.group, &hosted.group.catalog);
    for key in catalog.setting_names::<Divergence>() {
        let released = catalog.setting(&key).map(|it| Divergence {
            is_held: false,
            at_ms: 0,
            ..it
        });
        group.set_setting(None, &key, released.as_ref()).await?;
    }
    Ok(())
}
