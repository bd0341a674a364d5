//! Decides which [`Settings`] a new database takes from its source.
//!
//! | the new database is | it gets |
//! |---|---|
//! | a branch, a restored copy or a tenant | the limits, and the source as its parent |
//! | a dropped database under another name | also the policy, the controls and the token keys, but no new parent |
//! | a dropped database under its own name | also the [`Revival`], with which its tokens and its actions go on |
//!
//! INVARIANT: each has its source's durability, unless the request names another. Tested by
//! `a_database_that_is_made_from_another_keeps_its_durability`.

use super::original::Original;
use super::restore::Purpose;
use super::source::Source;
use super::{Histories, unavailable};
use crate::admin::error;
use crate::limits;
use orion_api::admin::{
    Controls, DISTANCE_FORMAT, Durability, NeededDurability, RestoreSource, StartRestore,
};
use orion_api::{Code, DatabaseId, Epoch, Version};
use orion_core::entry::{Alarm, BRANCH_FORMAT, Kinship, Limits, Policy, TokenKeys, UNDROP_FORMAT};
use orion_engine::node::Hosted;
use orion_group::group::Revival;
use orion_web::admin::Error;

/// What a new database has besides its pages.
pub(super) struct Settings {
    pub(super) limits: Limits,
    pub(super) policy: Option<Policy>,
    pub(super) controls: Controls,
    pub(super) token_keys: Option<TokenKeys>,
    pub(super) revival: Option<Revival>,
}

impl Histories {
    /// Fails if `hosted` cannot give the new database what it must keep.
    pub(super) async fn settings(
        &self,
        hosted: &Hosted,
        request: &StartRestore,
        source: &Source,
        purpose: Purpose,
    ) -> Result<Settings, Error> {
        let (original, needed) = match purpose {
            Purpose::Tenant(Some(needed)) => (None, Some(needed)),
            Purpose::Tenant(None) | Purpose::Restore | Purpose::Fork => {
                let original = self.original(source).await?;
                let needed = original.as_ref().map(|original| original.durability);
                (original, needed)
            }
        };
        let durability = own_durability(hosted, request, source, needed).await?;
        let original = original.as_ref();
        let continued = original.filter(|original| is_continued_by(original, request));
        if continued.is_some() {
            self.check_is_last_life(source, request).await?;
        }
        let is_by_tombstone = matches!(request.source, RestoreSource::Dropped(_));
        let undropped = continued.or(original.filter(|_| is_by_tombstone));
        if undropped.is_some_and(|original| original.format_level >= UNDROP_FORMAT) {
            let checked = hosted.check_format("an undrop of that database", UNDROP_FORMAT);
            checked.map_err(|why| error(&hosted.group.name, why))?;
        }
        let level = hosted.group.catalog.format_level();
        let continued = continued.filter(|_| level >= UNDROP_FORMAT);
        let mut policy = undropped.map(|original| original.policy);
        if level >= BRANCH_FORMAT {
            let now_ms = self.node.store().clock().latest_ms();
            let own = match (continued, undropped) {
                (Some(original), _) => continued_policy(original.policy, now_ms),
                (None, Some(original)) => restarted(original.policy),
                // A reset to the parent would bring its rows.
                (None, None) if request.schema_only => Policy::default(),
                (None, None) => child_policy(source.id, purpose, level),
            };
            let expiry_ms = request.ttl_ms.map(|ttl_ms| now_ms.saturating_add(ttl_ms));
            policy = Some(
                own.with_expiry(expiry_ms.or(own.expires_at_ms()))
                    .with_durability(durability),
            );
        }
        if request.database.group.is_some() {
            policy = orion_placement::pinned_at_creation(hosted, policy);
        }
        let before = undropped
            .map(|original| original.controls.clone())
            .unwrap_or_default();
        let with_keys = undropped.or(original.filter(|_| purpose == Purpose::Fork));
        Ok(Settings {
            limits: match original {
                Some(original) if request.database.limits == Default::default() => original.limits,
                _ => limits::wished(&request.database.limits),
            },
            policy,
            controls: Controls {
                block: before.block.clone(),
                ..request.database.controls(before)
            },
            token_keys: with_keys.and_then(|original| original.token_keys.clone()),
            revival: continued.and_then(|original| original.revival.clone()),
        })
    }

    /// Refuses to continue a dropped database a second time. That would bring back the tokens that its later
    /// life has revoked, and count its usage twice.
    async fn check_is_last_life(&self, source: &Source, request: &StartRestore) -> Result<(), Error> {
        let name = &request.database.name;
        let namesakes = self.node.named(name.as_str());
        let later = namesakes
            .iter()
            .filter(|info| info.former_ids.contains(&source.id));
        let last = match later.max_by_key(|info| info.former_ids.len()) {
            Some(info) => info.id,
            None => self.node.last_id(source.id).await.map_err(unavailable)?,
        };
        if last == source.id {
            return Ok(());
        }
        let message = format!(
            "that database \"{name}\" was undropped before, and then had the id {last}; undrop that one, or give \
             this earlier state another name"
        );
        Err(Error::new(Code::InvalidRequest, message))
    }
}

/// Whether a request is for the last state of a dropped database under its own name. It does not matter how
/// the request selects its source, because a manifest can name only an id.
fn is_continued_by(original: &Original, request: &StartRestore) -> bool {
    let is_last_state = request.time_ms.is_none() && request.version.is_none() && !request.schema_only;
    original.revival.is_some() && original.name == request.database.name && is_last_state
}

fn child_policy(parent: DatabaseId, purpose: Purpose, format_level: u32) -> Policy {
    let policy = Policy::default().with_parent(parent);
    match purpose {
        _ if format_level < UNDROP_FORMAT => policy,
        Purpose::Tenant(_) => policy.with_kinship(Kinship::Tenant),
        Purpose::Restore | Purpose::Fork => policy.with_kinship(Kinship::Branch),
    }
}

/// The policy of a dropped database, without its time to live and without what refers to its versions and
/// epochs.
fn restarted(policy: Policy) -> Policy {
    let policy = policy.with_restored(Version(0)).with_lossy_epoch(Epoch(0));
    policy.with_alarm(None).with_prepared(None).with_expiry(None)
}

/// Like [`restarted`], but the leader looks for work at once, and a time to live that has not ended goes on.
fn continued_policy(policy: Policy, now_ms: u64) -> Policy {
    let alarm = policy.alarm().map(|alarm| Alarm {
        version: None,
        due_ms: Some(0),
        ..alarm
    });
    let expiry_ms = policy.expires_at_ms().filter(|at_ms| *at_ms > now_ms);
    restarted(policy).with_alarm(alarm).with_expiry(expiry_ms)
}

/// The level for the new database's policy. `None` if its group's default gives it the `needed` one.
async fn own_durability(
    hosted: &Hosted,
    request: &StartRestore,
    source: &Source,
    needed: Option<NeededDurability>,
) -> Result<Option<Durability>, Error> {
    let group = &hosted.group;
    let refuse = |message| Err(Error::new(Code::InvalidRequest, message));
    let level = match (request.durability, needed) {
        (Some(named), _) => named,
        (None, Some(needed)) if needed.is_own || needed.level > group.offered_durability().default => {
            needed.level
        }
        (None, Some(_)) => return Ok(None),
        (None, None) => {
            return refuse(format!(
                "this server cannot learn the settings of {}; send the request to a server of the group that has it, \
                 or name a durability",
                source.label()
            ));
        }
    };
    if let Some(why) = group.lacks_for(level) {
        return refuse(format!(
            "the new database must have the durability `{}`, and group \"{}\" cannot give it: {why}; choose another \
             group, or name a lower durability for a branch, a restore or an undrop",
            level.as_str(),
            group.name
        ));
    }
    let failed = |why| error(&group.name, why);
    hosted
        .check_format("a durability", DISTANCE_FORMAT)
        .map_err(failed)?;
    hosted.check_reaches(level).await.map_err(failed)?;
    Ok(Some(level))
}
