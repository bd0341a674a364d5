//! Validates and applies changes to a group's placement settings.

use super::{Error, Placement, failed};
use orion_api::admin::{
    CONCURRENT_MOVES_MAX, ChangePlacement, DISTANCE_FORMAT, FAILOVER_MS_MIN, GroupPlacement,
    REGION_BYTES_MAX, STANDBY_SOURCES_MAX,
};
use orion_api::{Code, GroupName};
use orion_engine::node::Hosted;

/// The longest time that a setting may have: a year.
const TIME_MS_MAX: u64 = 365 * 86_400_000;

impl Placement {
    /// Changes the placement settings of a group, which this node must lead.
    pub async fn change_placement(&self, group: &GroupName, change: &ChangePlacement) -> Result<(), Error> {
        let hosted = self.hosted(group)?;
        hosted.group.check_leads().map_err(|why| failed(&hosted, why))?;
        let mut after = hosted.placement();
        apply(change, &mut after);
        check(&hosted, &after).map_err(|message| Error::new(Code::InvalidRequest, message))?;
        let before = hosted.placement();
        let names_other_level = change.durability.is_some_and(|level| level != before.durability);
        if after.timings != before.timings || (names_other_level && !after.durability.is_quorum()) {
            (hosted.check_format("a change of the timings or the durability", DISTANCE_FORMAT))
                .map_err(|why| failed(&hosted, why))?;
        }
        if names_other_level && !change.force_durability {
            (hosted.check_durability(after.durability)).map_err(|why| failed(&hosted, why))?;
        }
        self.check_witness(&hosted, &after).await?;
        let changed = hosted.change_placement(|placement| apply(change, placement));
        changed.await.map_err(|why| failed(&hosted, why))?;
        if after.failover != before.failover {
            super::pair::await_terms(&hosted).await;
        }
        if after.durability > before.durability {
            // Writes wait for the new level whether or not this succeeds.
            hosted.announce_level(None).await;
        }
        Ok(())
    }
}

fn apply(change: &ChangePlacement, placement: &mut GroupPlacement) {
    fn set<T: Clone>(field: &mut T, value: Option<&T>) {
        if let Some(value) = value {
            field.clone_from(value);
        }
    }
    set(&mut placement.accepts_moves, change.accepts_moves.as_ref());
    set(&mut placement.drain, change.drain.as_ref());
    set(&mut placement.concurrent_moves, change.concurrent_moves.as_ref());
    set(&mut placement.standby_targets, change.standby_targets.as_ref());
    set(&mut placement.standby_for, change.standby_for.as_ref());
    set(&mut placement.failover, change.failover.as_ref());
    set(&mut placement.heartbeats, change.heartbeats.as_ref());
    set(&mut placement.mode, change.mode.as_ref());
    set(&mut placement.timings, change.timings.as_ref());
    placement.set_durability(change.durability.or(placement.named_durability()));
    set(&mut placement.tenant_window_ms, change.tenant_window_ms.as_ref());
    if let Some(region) = &change.home_region {
        placement.home_region = Some(region.clone()).filter(|region| !region.is_empty());
    }
}

fn check(hosted: &Hosted, settings: &GroupPlacement) -> Result<(), String> {
    let (group, failover) = (&hosted.group.name, &settings.failover);
    if !(1..=CONCURRENT_MOVES_MAX).contains(&settings.concurrent_moves) {
        return Err(format!(
            "concurrent_moves must be between 1 and {CONCURRENT_MOVES_MAX}"
        ));
    }
    if settings.standby_targets.contains(group) || settings.standby_for.contains(group) {
        return Err(format!("group \"{group}\" cannot be its own standby target"));
    }
    if settings.standby_for.len() > STANDBY_SOURCES_MAX {
        return Err(format!(
            "standby_for may name at most {STANDBY_SOURCES_MAX} groups"
        ));
    }
    if settings
        .home_region
        .as_ref()
        .is_some_and(|region| region.len() > REGION_BYTES_MAX)
    {
        return Err(format!(
            "home_region may have at most {REGION_BYTES_MAX} characters"
        ));
    }
    if !(FAILOVER_MS_MIN..=TIME_MS_MAX).contains(&settings.tenant_window_ms) {
        return Err("tenant_window_ms must be between one second and one year".to_owned());
    }
    settings.timings.check()?;
    if !failover.automatic {
        return Ok(());
    }
    let election_ms = settings.timings.election_timeout_ms;
    if !settings.timings.is_default() && failover.promote_after_ms < 2 * election_ms {
        return Err(format!(
            "promote_after_ms must be at least twice the election timeout of {election_ms} ms, or an ordinary election would cause a takeover"
        ));
    }
    if settings.standby_targets.is_empty() && !failover.between_roots {
        return Err(
            "automatic failover needs at least one group in standby_targets, or a standby in another root"
                .to_owned(),
        );
    }
    if !hosted.is_archived {
        return Err("automatic failover needs the log archive, which this server has turned off".to_owned());
    }
    match failover
        .max_staleness_ms
        .into_iter()
        .chain([failover.promote_after_ms])
        .min()
        < Some(FAILOVER_MS_MIN)
    {
        true => Err(format!(
            "automatic failover needs a promote_after_ms and a max_staleness_ms of at least {FAILOVER_MS_MIN}"
        )),
        false => Ok(()),
    }
}
