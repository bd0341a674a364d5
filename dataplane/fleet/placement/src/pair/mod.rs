//! A *pair* is a source group and the standby of all its databases in another object-store root.
//!
//! # Following
//! The standby's leader long-polls the source's leader (`follow.rs`, `feed.rs`, [`orion_core::follow`]). Each
//! reply has the changed pages of every database that has changed, and the standby logs them in its own
//! group. A database that is new, or has changed too much for the log, is pulled into a new base in the
//! background (`copies.rs`). The source compares versions and keeps no log for the standby, so the standby
//! may be away for any time.
//!
//! A copy goes only when its replacement is whole (`replacement.rs`), and never goes back silently
//! (`divergence.rs`).
//!
//! # The lease
//! With automatic failover, the source serves only under a lease (`lease.rs`), which has two origins:
//! - a conditional write to the pair's object at the [witness](orion_storage::owner::Witness);
//! - the standby's *promise* not to take over, which each of its requests carries.
//!
//! To take over (`takeover.rs`), the standby logs that it makes no more promises, waits four thirds of a lease
//! since its last promise and since the witness's object last changed, and claims that object. Any two of the
//! three places thus keep exactly one group serving. `model/witness.rs` in `orion-group` specifies this.
//!
//! # A handover
//! A source that has lost only its bucket stops acknowledging writes, waits until the standby has confirmed
//! everything, and logs that it is replaced. That needs neither the witness nor a wait.
//!
//! # The way back
//! A replaced source keeps its databases for an export, and forwards their clients. It gives them up when an
//! administrator makes it the standby of its successor (`rejoin.rs`).

mod copies;
mod divergence;
mod feed;
mod follow;
mod lease;
mod rejoin;
mod replacement;
mod takeover;

pub(super) use divergence::log_divergence;
pub(super) use feed::Feed;
pub(super) use follow::run as follow;
pub(super) use lease::{await_terms, run as keep_lease};
pub(super) use replacement::{
    await_own_copies, check_has_copy, has_replacements, keep_copy, owe_copy, release_copy,
    run as settle_replacements,
};

use super::copy::Remote;
use super::promotion::Obstacle;
use super::{Error, Placement, endpoint, failed, invalid};
use bytes::Bytes;
use orion_api::admin::{
    DISTANCE_FORMAT, Durability, FollowSource, FollowedGroup, Pairing, RemoteSource, RemoteStandby,
    StandbyState, StartMove, Successor, TransferRequest,
};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, NodeId};
use orion_core::entry::{self, FollowAction, FollowProgress, FollowStep, Kind};
use orion_core::error_chain;
use orion_engine::node::Hosted;
use orion_group::group::pair::{Following, Paired, SourceGroup, Witnessed};
use orion_group::group::{self, Group};
use orion_storage::owner::Incarnation;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::HashMap;
use std::sync::Arc;
use uuid::Uuid;

/// What this node remembers of its groups' pairs.
#[derive(Default)]
pub(super) struct Pairs {
    feeds: Mutex<HashMap<GroupName, Arc<Feed>>>,
    /// Why each standby that this node leads does not follow or take over, by the task that found it.
    errors: Mutex<HashMap<GroupName, [Option<String>; 4]>>,
    /// How often each standby has failed to reach its source.
    failures: Mutex<HashMap<GroupName, usize>>,
}

/// The tasks that report errors, in the order in which their errors are shown.
#[derive(Clone, Copy)]
enum Reporter {
    Failover,
    Poll,
    Copy,
    Divergence,
}

impl Pairs {
    pub(super) fn feed(&self, group: &GroupName) -> Arc<Feed> {
        Arc::clone(self.feeds.lock().entry(group.clone()).or_default())
    }

    /// How a standby reaches its source now.
    fn source(&self, group: &GroupName, following: &Following) -> RemoteSource {
        following.source_after(self.failures.lock().get(group).copied().unwrap_or(0))
    }

    /// Makes a standby use the next URL of its source.
    fn note_failure(&self, group: &GroupName) {
        *self.failures.lock().entry(group.clone()).or_default() += 1;
    }

    /// The present error of a standby's task.
    fn error(&self, group: &GroupName, reporter: Reporter) -> Option<String> {
        self.errors.lock().get(group)?[reporter as usize].clone()
    }

    /// Records a task's present error, and logs it if it is new.
    fn report(&self, group: &GroupName, reporter: Reporter, error: Option<String>) {
        let mut errors = self.errors.lock();
        let known = &mut errors.entry(group.clone()).or_default()[reporter as usize];
        if let Some(error) = error.as_ref().filter(|_| error != *known) {
            tracing::warn!(%group, "the standby of a group in another root has a problem: {error}");
        }
        *known = error;
    }
}

/// The reply to [`TransferRequest::DescribeGroup`].
#[derive(Serialize, Deserialize)]
struct Description {
    group: SourceGroup,
    /// These two tell whether the groups share a root.
    incarnation: u64,
    founder: Option<NodeId>,
}

fn refused(message: impl Into<String>) -> Error {
    Error::new(Code::MoveRefused, message)
}

fn step(database: DatabaseId, action: FollowAction) -> FollowStep {
    FollowStep {
        database: Bytes::copy_from_slice(database.as_bytes()),
        action: Some(action),
    }
}

fn id_of(bytes: &[u8]) -> Option<DatabaseId> {
    bytes.try_into().ok().map(DatabaseId::from_bytes)
}

async fn log(
    group: &Group,
    steps: Vec<FollowStep>,
    progress: Option<FollowProgress>,
) -> Result<(), group::Error> {
    group
        .write(Kind::Follow(entry::Follow { steps, progress }))
        .await
        .map(drop)
}

/// Fails unless this node still leads. That needs no lease between roots, because it serves to renew that.
async fn confirm_leader(group: &Group) -> Result<(), group::Error> {
    match group.is_certain() {
        true => Ok(()),
        false => group.barrier().await,
    }
}

impl Placement {
    fn led(&self, name: &GroupName) -> Result<Arc<Hosted>, Error> {
        let hosted = self.hosted(name)?;
        hosted.group.check_leads().map_err(|why| failed(&hosted, why))?;
        let format = hosted.check_format("a standby of a whole group in another root", DISTANCE_FORMAT);
        format.map_err(|why| failed(&hosted, why))?;
        Ok(hosted)
    }

    fn source_group(&self, hosted: &Hosted) -> SourceGroup {
        SourceGroup {
            name: hosted.group.name.clone(),
            profile: self.client_profile(),
            is_encrypted: hosted.group.catalog.is_encrypted(),
            terms: hosted.group.catalog.witnessed().map(|(_, terms)| terms),
            durability: hosted.group.offered_durability().default,
            other_copies: hosted.group.catalog.other_copies(),
        }
    }

    pub(super) async fn describe_group(&self, hosted: &Hosted) -> Result<Bytes, Error> {
        let group = &hosted.group;
        let founder = hosted.chains.founder(&group.name, group.incarnation).await;
        Ok(super::copy::json(&Description {
            group: self.source_group(hosted),
            incarnation: group.incarnation.0,
            founder: founder.map_err(|why| failed(hosted, why))?,
        }))
    }

    /// Names the standby of a group, which this node must lead.
    pub async fn name_remote_standby(&self, name: &GroupName, standby: GroupName) -> Result<Pairing, Error> {
        let (hosted, _one) = (self.led(name)?, self.reserving.lock().await);
        let group = &hosted.group;
        if standby == *name {
            return Err(refused(format!(
                "both groups are named \"{name}\"; give the standby another name, with the configuration key \
                 `group` or with `orion group create`"
            )));
        }
        if let Some(Successor { group, .. }) = group.catalog.replaced_by() {
            return Err(refused(format!(
                "group \"{name}\" was replaced by group \"{group}\""
            )));
        }
        let paired = match group.catalog.remote_standby() {
            Some(paired) if paired.group == standby => paired,
            Some(Paired { group, .. }) => {
                return Err(refused(format!(
                    "group \"{name}\" has the standby \"{group}\" already; remove that first"
                )));
            }
            None => {
                let paired = Paired {
                    pair: DatabaseId::from_bytes(Uuid::new_v4().into_bytes()),
                    group: standby,
                    token: super::copy::new_token(),
                };
                group.catalog.all().iter().for_each(|it| it.set_at_standby(None));
                let set = group.set_setting(None, "", Some(&paired));
                set.await.map_err(|why| failed(&hosted, why))?;
                paired
            }
        };
        let Paired { pair, token, .. } = paired;
        Ok(Pairing { pair, token })
    }

    /// Revokes the pairing of a group, which this node must lead.
    pub async fn remove_remote_standby(&self, name: &GroupName, force: bool) -> Result<(), Error> {
        let (hosted, _one) = (self.led(name)?, self.reserving.lock().await);
        let (catalog, settings) = (&hosted.group.catalog, hosted.placement());
        if let Some(Successor { group, .. }) = catalog.replaced_by() {
            return Err(refused(format!(
                "group \"{name}\" was replaced by group \"{group}\""
            )));
        }
        if settings.durability == Durability::Standby && !force {
            return Err(refused(format!(
                "group \"{name}\" has the durability `standby`, and would serve only reads; lower that first"
            )));
        }
        if Witnessed::of(&settings.failover).is_some() && !force {
            return Err(refused(format!(
                "group \"{name}\" has automatic failover to its standby; turn that off first"
            )));
        }
        if !force && !lease::has_ended(&hosted).await {
            let message = "neither the witness nor the standby has confirmed the end of automatic failover; \
                           force the removal only if the standby is gone for good";
            return Err(Error::new(Code::Unavailable, message));
        }
        unpair(&hosted, settings.named_durability())
            .await
            .map_err(|why| failed(&hosted, why))
    }

    /// Makes a group, which this node must lead, the standby of a group in another root.
    pub async fn follow_source(&self, name: &GroupName, request: &FollowSource) -> Result<(), Error> {
        let hosted = self.led(name)?;
        let (group, catalog) = (&hosted.group, &hosted.group.catalog);
        if request.source.bandwidth.is_some() {
            return Err(invalid(
                "bandwidth",
                &"the standby of a whole group has no bandwidth limit",
            ));
        }
        let describe = async |url: &String| {
            let described = async {
                let source = RemoteSource {
                    url: url.clone(),
                    ..request.source.clone()
                };
                let remote = Remote::to(&hosted, &source, request.pair)?;
                remote.probe::<Description>(&TransferRequest::DescribeGroup).await
            };
            described.await.map_err(|why| {
                let why = error_chain::text(&why);
                refused(format!(
                    "group \"{name}\" cannot follow the source at {url}: {why}"
                ))
            })
        };
        let described = describe(&request.source.url).await?;
        // Only the source accepts the pairing's token.
        for url in &request.other_source_urls {
            describe(url).await?;
        }
        let source = &described.group.name;
        let founder = hosted
            .chains
            .founder(source, Incarnation(described.incarnation))
            .await;
        if founder
            .map_err(|why| failed(&hosted, why))?
            .is_some_and(|it| Some(it) == described.founder)
        {
            return Err(refused(format!(
                "groups \"{source}\" and \"{name}\" share an object-store root; use `orion group set-failover` there"
            )));
        }
        let differences = self.differences(
            &hosted,
            source,
            described.group.is_encrypted,
            Some(&described.group.profile),
        );
        if !differences.is_empty() {
            return Err(refused(Obstacle::join(&differences)));
        }
        let own = self.own_address(name, request)?;
        let _one = self.reserving.lock().await;
        let before = catalog.following();
        let is_new = before.as_ref().is_none_or(|it| it.pair != request.pair);
        // A source that was rebuilt empty must not make the standby delete the only copies.
        if let Some(before) = before.filter(|it| it.is_ending || (is_new && catalog.followed_count() > 0)) {
            return Err(refused(format!(
                "group \"{name}\" still has copies from group \"{}\"; promote them, or remove that source and wait until they are deleted",
                before.group.name
            )));
        }
        if !is_new && catalog.remote_takeover().is_some() {
            return Err(refused(format!(
                "group \"{name}\" has taken over from group \"{source}\""
            )));
        }
        let replaced = catalog.replaced_by();
        if let Some(Successor { group, .. }) = replaced
            .as_ref()
            .filter(|it| !request.discard || it.group != *source)
        {
            return Err(refused(format!(
                "group \"{name}\" was replaced, and may have writes that group \"{group}\" never got; export what \
                 you need, and then make it the standby of \"{group}\" with --discard"
            )));
        }
        let before = catalog.following().filter(|_| !is_new);
        let following = Following {
            pair: request.pair,
            // The next reply of the source has its time.
            covered_from_ms: before.map_or(0, |before| before.next_covered_from(&described.group, u64::MAX)),
            source: request.source.clone(),
            other_urls: request.other_source_urls.clone(),
            group: described.group,
            own,
            is_ending: false,
            discards: request.discard,
        };
        let set = async {
            if is_new {
                log(group, Vec::new(), Some(FollowProgress::default())).await?;
            }
            group.set_setting(None, "", Some(&following)).await
        };
        set.await.map_err(|why| failed(&hosted, why))
    }

    fn own_address(&self, name: &GroupName, request: &FollowSource) -> Result<Successor, Error> {
        let url = request.url.clone().unwrap_or_else(|| self.url.clone());
        if super::promotion::is_wildcard(&url) {
            let why = format!("a replaced source could not forward to {url}; set this server's `public_url`");
            return Err(invalid("url", &why));
        }
        let checked = endpoint(&StartMove {
            target_url: Some(url.clone()),
            target_ca: request.ca.clone(),
            ..StartMove::to(name.clone())
        })?;
        Ok(Successor {
            group: name.clone(),
            url: checked.map_or(url, |it| it.url),
            ca: request.ca.clone(),
        })
    }

    /// Makes a group, which this node must lead, stop following its source and delete its copies.
    pub async fn remove_source(&self, name: &GroupName) -> Result<(), Error> {
        let (hosted, _one) = (self.led(name)?, self.reserving.lock().await);
        let Some(following) = hosted.group.catalog.following() else {
            return Ok(());
        };
        if hosted.group.catalog.is_taking_over() {
            return Err(refused(format!(
                "group \"{name}\" is taking over from its source"
            )));
        }
        let ending = Following {
            is_ending: true,
            ..(*following).clone()
        };
        let set = hosted.group.set_setting(None, "", Some(&ending));
        set.await.map_err(|why| failed(&hosted, why))
    }

    /// Deletes the copy of a database that has left the source of `standby`, if there is one.
    pub(super) async fn remove_left_behind(
        self: &Arc<Self>,
        standby: &Arc<Hosted>,
        name: &DatabaseName,
    ) -> Result<(), Error> {
        let removed = copies::Copies::new(self, standby).remove_left_behind(name).await;
        removed.map_err(|why| Error::new(Code::Unavailable, error_chain::text(&why)))
    }

    /// The standby of a group in another root.
    pub fn remote_standby(&self, hosted: &Hosted) -> Option<RemoteStandby> {
        let (group, paired) = (&hosted.group, hosted.group.catalog.remote_standby()?);
        Some(RemoteStandby {
            group: paired.group,
            pair: paired.pair,
            witnessed: group.catalog.witnessed().is_some(),
            connected: group.serves().then(|| group.hears_standby()),
            error: group
                .serves()
                .then(|| self.pairs.feed(&group.name).problem(group))
                .flatten(),
        })
    }

    /// The group in another root that `target` follows, until it takes over.
    pub(super) fn followed_remote(&self, target: &Hosted) -> Option<FollowedGroup> {
        let (group, catalog) = (&target.group, &target.group.catalog);
        let following = catalog
            .following()
            .filter(|_| catalog.remote_takeover().is_none())?;
        let (mut state, mut error) = target.follow_state(&following);
        let obstacles = self.remote_obstacles(target, &following);
        let reported = self.pairs.errors.lock().get(&group.name).cloned();
        if following.is_ending {
            (state, error) = (
                StandbyState::Failed,
                Some("the source was removed, and the copies are being deleted".to_owned()),
            );
        } else if let Some(held) = catalog.worst_divergence().filter(|it| it.is_held) {
            (state, error) = (StandbyState::Failed, held.message());
        } else if state != StandbyState::Seeding && !obstacles.is_empty() {
            (state, error) = (StandbyState::Failed, Some(Obstacle::join(&obstacles)));
        } else if group.serves() {
            error = reported.into_iter().flatten().flatten().next().or(error);
        }
        let complete_until_ms = Some(group.follow_progress().complete_until_ms).filter(|at_ms| *at_ms > 0);
        Some(FollowedGroup {
            source_group: following.group.name.clone(),
            state,
            pair: Some(following.pair),
            databases: catalog.followed_count() as u64,
            complete_until_ms,
            lag_ms: complete_until_ms.map(|at_ms| orion_core::clock::now_ms().saturating_sub(at_ms)),
            error,
        })
    }
}

/// Removes a source's pairing and automatic failover, and leaves the group with this named durability. It
/// needs no lease.
async fn unpair(hosted: &Hosted, durability: Option<Durability>) -> Result<(), group::Error> {
    let (group, mut settings) = (&hosted.group, hosted.placement());
    if settings.failover.between_roots {
        (settings.failover.automatic, settings.failover.between_roots) = (false, false);
    }
    settings.set_durability(durability);
    if settings != hosted.placement() {
        group.set_setting(None, "", Some(&settings)).await?;
    }
    // The pairing goes first, so that no task of this group logs the terms again.
    group.set_setting::<Paired>(None, "", None).await?;
    group.set_setting::<Witnessed>(None, "", None).await
}
