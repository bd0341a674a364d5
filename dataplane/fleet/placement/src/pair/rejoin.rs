//! A replaced source gives up its databases, so that it can follow its successor.
//!
//! Each database leaves this root as in a move: its owner chain gives the next epoch to the other root, and
//! its bases stay for the retention period. Every step may be repeated.

use super::{log, step, unpair};
use crate::Placement;
use crate::copy::{foreign_owner, note_departure};
use crate::driver::StepError;
use futures::future::try_join_all;
use orion_api::admin::{Durability, Successor};
use orion_core::entry::{Endpoint, FollowAction};
use orion_engine::node::Hosted;
use orion_group::group::Database;
use orion_group::group::pair::Following;
use orion_storage::owner::{Cause, Claim};
use uuid::Uuid;

/// LIMIT: the databases that are given up at the same time.
const AT_ONCE: usize = 32;

/// Gives up all databases of a replaced group, and then its part as a source. Lets held copies go back too.
pub(super) async fn discard(placement: &Placement, hosted: &Hosted) -> Result<(), StepError> {
    let group = &hosted.group;
    if let Some(successor) = group.catalog.replaced_by() {
        let mut databases = group.catalog.all();
        databases.retain(|it| it.holds_name());
        let endpoint = Endpoint {
            url: successor.url.clone(),
            ca: successor.ca.clone(),
            in_other_root: true,
        };
        for some in databases.chunks(AT_ONCE) {
            try_join_all(some.iter().map(|database| give_up(hosted, database, &successor))).await?;
            let steps = some
                .iter()
                .map(|it| step(it.id, FollowAction::Discard(endpoint.clone())));
            log(group, steps.collect(), None).await?;
        }
        let kept = hosted.placement().named_durability();
        unpair(hosted, kept.filter(|level| *level != Durability::Standby)).await?;
        group.set_setting::<Successor>(None, "", None).await?;
    }
    super::divergence::release_all(hosted).await?;
    let _one = placement.reserving.lock().await;
    let following = group.catalog.following().map(|it| Following {
        discards: false,
        ..(*it).clone()
    });
    Ok(group.set_setting(None, "", following.as_ref()).await?)
}

async fn give_up(hosted: &Hosted, database: &Database, successor: &Successor) -> Result<(), StepError> {
    let chains = &hosted.chains;
    note_departure(hosted, database).await?;
    let next = foreign_owner(
        database.id,
        database.epoch.next(),
        &successor.group,
        Uuid::new_v4(),
    );
    // A move may have given the database to another group of this root, which keeps the name.
    if !matches!(chains.claim(&next).await?, Claim::Lost(owner) if owner.cause != Cause::OtherRoot) {
        chains
            .release_name(&database.name, database.id, Uuid::new_v4())
            .await?;
    }
    Ok(())
}
