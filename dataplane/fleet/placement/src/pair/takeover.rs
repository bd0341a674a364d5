//! The standby's side of a failover between roots: it watches its source, stops it, and promotes the copies.
//!
//! 1. Log the takeover. From then on the standby makes no promise, and its copies change no more.
//! 2. Wait until the last promise and the last renewal at the witness have expired, and claim the witness. Up
//!    to here, a source that shows up again is left alone. A handover skips this step.
//! 3. Claim the next epoch of each copy in this root, and log its promotion.
//! 4. Keep telling the source that it was replaced, until it has heard that.

use super::copies::Copies;
use super::replacement::not_copied;
use super::{Description, Reporter, log, step};
use crate::copy::{Remote, reserve_name};
use crate::driver::StepError;
use crate::promotion::{Obstacle, damage, refused};
use crate::{Error, Placement, failed, shortened};
use futures::future::join_all;
use orion_api::admin::{
    Durability, Operation, OperationId, OperationStatus, RemoteSource, StartPromotion, Takeover,
    TransferRequest,
};
use orion_api::{Code, DatabaseName, Epoch, Kind};
use orion_core::clock::now_ms;
use orion_core::entry::{self, CopyPromotion, FollowAction, FollowStep, MoveStep, keys_at_target};
use orion_engine::node::Hosted;
use orion_group::group::copies::Mirror;
use orion_group::group::moves::Stage;
use orion_group::group::pair::{Following, Phase};
use orion_group::group::standby::{RemoteTakeover, TakeoverRecord};
use orion_group::group::{Database, State, lease_expiry};
use orion_storage::owner::{Cause, Claim, Owner, Renewal, Seen, Witness};
use orion_storage::store::Error as StoreError;
use parking_lot::Mutex;
use std::collections::BTreeMap;
use std::sync::Arc;
use std::time::{Duration, Instant};
use tokio::time::{sleep, timeout};

/// The interval at which the source's silence is examined, and at which the witness is read during it.
const EXAMINE: Duration = Duration::from_millis(250);

/// A healthy source answers more often than this.
const SILENT: Duration = Duration::from_millis(1500);

/// How long the witness has for a request.
const WITNESS_TIMEOUT: Duration = Duration::from_secs(5);

/// The interval at which the standby makes sure that the witness has the pair's object.
const REGISTER: Duration = Duration::from_secs(60);

/// The pause between two attempts to tell the source.
const TELL: Duration = Duration::from_secs(1);

/// LIMIT: the copies that are promoted at the same time. Each needs about seven requests.
const AT_ONCE: usize = 64;

/// What a standby's leader has seen of its source in one term.
pub(super) struct Watch<'a> {
    placement: &'a Placement,
    hosted: &'a Hosted,
    promised_at: Mutex<Instant>,
    /// The pair's object, and since when it is unchanged.
    seen: Mutex<Option<(Seen, Instant)>>,
}

/// The record of a takeover that starts now.
fn new_record(id: OperationId, target: &Hosted, following: &Following) -> TakeoverRecord {
    TakeoverRecord {
        takeover: Takeover {
            id,
            source_group: following.group.name.clone(),
            source_incarnation: 0,
            status: OperationStatus::Running,
            automatic: true,
            complete_until_ms: Some(target.group.follow_progress().complete_until_ms)
                .filter(|at_ms| *at_ms > 0),
            databases: 0,
            reason: None,
            may_lose: None,
            created_at_ms: now_ms(),
            updated_at_ms: now_ms(),
        },
        force: false,
        requested: None,
        remote: Some(RemoteTakeover {
            pair: following.pair,
            is_decided: false,
            is_separate: false,
            complete_from: None,
        }),
    }
}

impl Placement {
    /// Why `target` should not take the databases of its source in another root.
    pub(super) fn remote_obstacles(&self, target: &Hosted, following: &Following) -> Vec<Obstacle> {
        let (catalog, source) = (&target.group.catalog, &following.group);
        let mut obstacles = self.lack_of_room(target, catalog.followed_count());
        obstacles.extend(self.differences(target, &source.name, source.is_encrypted, Some(&source.profile)));
        obstacles.extend(damage(catalog, |id| Some(catalog.followed(id)?.name.clone())));
        let held = catalog.worst_divergence().filter(|it| it.is_held);
        obstacles.extend(held.and_then(|it| it.message()).map(Obstacle::forcible));
        let complete_until_ms = target.group.follow_progress().complete_until_ms;
        if complete_until_ms == 0 {
            obstacles.push(Obstacle::forcible(
                "the standby has not copied all databases yet".to_owned(),
            ));
        } else if complete_until_ms < following.covered_from_ms {
            obstacles.push(Obstacle::forcible(
                "the standby lacks writes from before automatic failover began, or the durability was raised"
                    .to_owned(),
            ));
        }
        obstacles
    }

    /// Says so if the source's archive may have writes that `target` lacks, and that the durability `archive`
    /// covers.
    async fn archive_is_better(&self, target: &Hosted, following: &Following) -> Option<Obstacle> {
        let catalog = &target.group.catalog;
        let names = catalog.names_at(Durability::Archive, &catalog.all_followed())?;
        if let Some(witness) = self.node.witness(following.pair)
            && let Ok(Some(seen)) = in_time(witness.read()).await
            && has_archive_writes(following, &seen.renewal)
        {
            return None;
        }
        Some(better_archive(following, &names))
    }

    /// Refuses a takeover for the sake of a database that has left a source that still answers. That source
    /// has lost nothing, and the takeover would take all its other databases.
    async fn spare_living_source(
        &self,
        target: &Hosted,
        following: &Following,
        copy: &Database,
    ) -> Result<(), Error> {
        let source = self.pairs.source(&target.group.name, following);
        let describe = async {
            let remote = Remote::to(target, &source, following.pair)?;
            remote.probe::<Description>(&TransferRequest::DescribeGroup).await
        };
        if copy.state() != (State::Standby { is_leaving: true }) || describe.await.is_err() {
            return Ok(());
        }
        let why = format!(
            "it is leaving or has left group \"{}\", which is alive and keeps its other databases; if its new \
             group is lost, recover that group, or export this copy and import it",
            following.group.name
        );
        Err(refused(&copy.name, &why))
    }

    /// Promotes a copy of a whole group's standby. From a healthy source that is a move of this database.
    pub(crate) async fn promote_followed(
        &self,
        target: &Hosted,
        (copy, id): (&Database, OperationId),
        request: &StartPromotion,
    ) -> Result<Operation, Error> {
        target.group.check_leads().map_err(|why| failed(target, why))?;
        let (catalog, name) = (&target.group.catalog, &copy.name);
        let following = catalog.following().filter(|it| !it.is_ending);
        let following = following.ok_or_else(|| refused(name, "its standby is being removed"))?;
        let (source, earlier) = (&following.group.name, catalog.remote_takeover());
        let again = || {
            Error::new(
                Code::Unavailable,
                format!("group \"{source}\" is being taken over; repeat the request"),
            )
        };
        if catalog.is_taking_over() {
            return Err(again());
        }
        let mut obstacles = self.remote_obstacles(target, &following);
        obstacles.extend(
            better_standby(target, &following, copy)
                .await
                .map_err(|why| failed(target, why))?,
        );
        if earlier.is_none() {
            let request = StartPromotion {
                target_url: request
                    .target_url
                    .clone()
                    .or_else(|| Some(following.own.url.clone())),
                target_ca: request.target_ca.clone().or_else(|| following.own.ca.clone()),
                ..request.clone()
            };
            let mirror = mirror_of(
                copy,
                &following,
                self.pairs.source(&target.group.name, &following),
            );
            let why = match self.move_if_healthy(target, (&mirror, id), &request).await? {
                Ok(operation) => return Ok(operation),
                Err(why) => why,
            };
            self.spare_living_source(target, &following, copy).await?;
            let seconds = now_ms()
                .saturating_sub(target.group.follow_progress().complete_until_ms)
                .div_ceil(1000);
            obstacles.push(Obstacle::forcible(format!(
                "{why}; all {} databases of group \"{source}\" would be taken, and those below the durability `standby` may lack the writes of the last {seconds} s",
                catalog.followed_count()
            )));
            obstacles.extend(
                self.pairs
                    .error(&target.group.name, Reporter::Copy)
                    .map(Obstacle::forcible),
            );
            obstacles.extend(self.archive_is_better(target, &following).await);
            obstacles.extend(uncopied_arrivals(target, &following));
            if following.group.terms.is_none() {
                obstacles.push(Obstacle::forcible(
                    "without a witness, nothing stops the source until this group reaches it again"
                        .to_owned(),
                ));
            }
        } else {
            obstacles.push(Obstacle::forcible(format!(
                "the takeover of group \"{source}\" has left it out, because another group may serve it"
            )));
        }
        let may_lose = Obstacle::refuse(obstacles, name, request.force)?;
        let mut record = new_record(id, target, &following);
        (record.takeover.automatic, record.takeover.may_lose) = (false, may_lose);
        (record.force, record.requested) = (true, Some((name.clone(), copy.id, copy.epoch)));
        record.remote = earlier.and_then(|it| it.remote).or(record.remote);
        match self.record_takeover(target, &record).await? {
            true => self.operation(name, id).ok_or_else(Error::moving),
            false => Err(again()),
        }
    }
}

/// Whether the standby has every write at the durability `archive`, given the last record at the witness.
fn has_archive_writes(following: &Following, renewal: &Renewal) -> bool {
    // A source that does not record its limit does not wait for its standby either.
    following.group.terms.is_some()
        && renewal.max_staleness_ms.is_some()
        && !renewal.is_off
        && !renewal.is_ahead
}

fn better_archive(following: &Following, names: &str) -> Obstacle {
    Obstacle::better_copy(format!(
        "the standby may lack acknowledged writes of the databases with the durability `archive` ({names}), and the \
         log archive of group \"{}\" is a more complete copy; if its bucket still exists, use `orion recover` there",
        following.group.name
    ))
}

/// Says so if databases have just moved to the source, and `target` has no copies of them yet.
fn uncopied_arrivals(target: &Hosted, following: &Following) -> Option<Obstacle> {
    let mut names = following.group.other_copies.keys();
    let catalog = &target.group.catalog;
    let name = names.find(|name| {
        catalog.find(name.as_str()).is_none() && catalog.followed_named(name.as_str()).is_none()
    })?;
    Some(Obstacle::forcible(format!(
        "the standby has no copy of database \"{name}\" yet, and the log archive of group \"{}\" is a more complete \
         copy; if its bucket still exists, use `orion recover` there",
        following.group.name
    )))
}

/// Says so if a database has moved on, and the standby of its new group may have later writes than `copy`.
async fn better_standby(
    target: &Hosted,
    following: &Following,
    copy: &Database,
) -> Result<Option<Obstacle>, orion_storage::owner::Error> {
    let own = &target.group.name;
    let whole = target.chains.whole_copy(copy.id, copy.epoch.next()).await?;
    if let Some(other) = whole.filter(|other| other != own) {
        return Ok(Some(Obstacle::absolute(format!(
            "it has moved, and group \"{other}\" has a more complete copy, so promote it there; if that group is lost, \
             export this copy and import it"
        ))));
    }
    let is_leaving = copy.state() == State::Standby { is_leaving: true };
    let other = following
        .group
        .other_copies
        .get(&copy.name)
        .filter(|other| is_leaving && *other != own);
    Ok(other.map(|other| {
        Obstacle::better_copy(format!(
            "it was moving, and group \"{other}\" may have a more complete copy, so try to promote it there first"
        ))
    }))
}

/// The mirror through which a move would bring the database here.
fn mirror_of(copy: &Database, following: &Following, source: RemoteSource) -> Mirror {
    Mirror {
        database: copy.id,
        name: copy.name.clone(),
        source_group: following.group.name.clone(),
        source_epoch: copy.epoch,
        source,
        requires_tokens: following.group.profile.requires_tokens,
        refresh_interval_ms: None,
        created_at_ms: now_ms(),
        operation: None,
    }
}

async fn in_time<T>(
    request: impl Future<Output = Result<T, orion_storage::owner::Error>>,
) -> Result<T, StepError> {
    let answer = timeout(WITNESS_TIMEOUT, request).await;
    Ok(answer.map_err(|_| StepError::State("the witness does not answer"))??)
}

impl<'a> Watch<'a> {
    pub(super) fn new(placement: &'a Placement, hosted: &'a Hosted) -> Watch<'a> {
        Watch {
            placement,
            hosted,
            promised_at: Mutex::new(Instant::now()),
            seen: Mutex::default(),
        }
    }

    /// Returns whether the standby may promise not to take over. A quorum must have confirmed this leader
    /// after the source's last reply.
    pub(super) fn promise(&self) -> bool {
        let may_promise = self.hosted.group.catalog.remote_takeover().is_none();
        if may_promise {
            *self.promised_at.lock() = Instant::now();
        }
        may_promise
    }

    /// Reads the pair's object. Returns it, and since when it is unchanged.
    async fn observe(&self, witness: &Witness) -> Result<(Seen, Instant), StepError> {
        let found = match in_time(witness.read()).await? {
            Some(found) => found,
            None => {
                in_time(witness.prepare()).await?;
                in_time(witness.read())
                    .await?
                    .ok_or(StepError::State("the witness loses objects"))?
            }
        };
        let mut seen = self.seen.lock();
        let unchanged = seen
            .as_ref()
            .filter(|(before, _)| before.renewal == found.renewal);
        let since = unchanged.map_or_else(Instant::now, |(_, since)| *since);
        Ok(seen.insert((found, since)).clone())
    }

    /// Whether no lease of the source can still run, if the witness has had this object since then.
    fn has_expired(&self, following: &Following, (renewal, since): (&Renewal, Instant)) -> bool {
        let lease_ms = following
            .group
            .terms
            .map_or(0, |it| it.lease_ms)
            .max(renewal.lease_ms);
        let expiry = lease_expiry(Duration::from_millis(lease_ms));
        // A claim is made only after the last renewal has expired.
        self.promised_at.lock().elapsed() >= expiry
            && (renewal.successor.is_some() || since.elapsed() >= expiry)
    }

    /// Keeps the pair's object at the witness, and starts a takeover when one is due.
    pub(super) async fn run(&self) {
        let (catalog, mut read_at) = (&self.hosted.group.catalog, None::<Instant>);
        while let Some(following) = catalog.following() {
            let terms = following.group.terms.filter(|it| it.phase != Phase::Ending);
            let is_silent = terms.is_some() && self.promised_at.lock().elapsed() >= SILENT;
            if is_silent || read_at.is_none_or(|at| at.elapsed() >= REGISTER) {
                let examined = self.examine(&following).await;
                let error = examined.unwrap_or_else(|why| {
                    Some(format!(
                        "the witness cannot be used: {}",
                        StoreError::lasting_text(&why)
                    ))
                });
                let is_settled = error.is_none() && !is_silent;
                self.placement.pairs.report(
                    &self.hosted.group.name,
                    Reporter::Failover,
                    error.map(shortened),
                );
                read_at = is_settled.then(Instant::now);
                if !is_settled && self.promised_at.lock().elapsed() > REGISTER {
                    sleep(TELL).await;
                }
            }
            sleep(EXAMINE).await;
        }
    }

    /// Starts a takeover if one is due. Returns why it waits for an administrator instead.
    async fn examine(&self, following: &Following) -> Result<Option<String>, StepError> {
        let terms = following.group.terms.filter(|it| it.phase != Phase::Ending);
        let Some(witness) = self.placement.node.witness(following.pair) else {
            return Ok(
                terms.map(|_| "this server has no `witness`, so it never takes over by itself".to_owned())
            );
        };
        let (Seen { renewal, .. }, since) = self.observe(&witness).await?;
        let is_due = |promote_after_ms| {
            self.promised_at.lock().elapsed() >= Duration::from_millis(promote_after_ms)
                && !renewal.is_off
                && self.has_expired(following, (&renewal, since))
        };
        let Some(terms) = terms.filter(|it| is_due(it.promote_after_ms)) else {
            return Ok(None);
        };
        let (progress, mut obstacles) = (
            self.hosted.group.follow_progress(),
            self.placement.remote_obstacles(self.hosted, following),
        );
        let behind_ms = renewal
            .at_ms
            .max(progress.heard_ms)
            .saturating_sub(progress.complete_until_ms);
        // The source may have lowered the limit while this standby was away.
        let limit_ms = renewal
            .max_staleness_ms
            .unwrap_or(u64::MAX)
            .min(terms.max_staleness_ms);
        if behind_ms > limit_ms && progress.complete_until_ms > 0 {
            obstacles.push(Obstacle::forcible(format!(
                "the standby lacks the last {behind_ms} ms of the source, which is more than the max_staleness_ms of {limit_ms}"
            )));
        }
        if renewal.is_ahead {
            let catalog = &self.hosted.group.catalog;
            let names = catalog.names_at(Durability::Archive, &catalog.all_followed());
            obstacles.push(better_archive(
                following,
                names.as_deref().unwrap_or("not copied yet"),
            ));
        }
        if !obstacles.is_empty() {
            // A database that cannot be copied is a common cause of the others.
            let uncopied = self
                .placement
                .pairs
                .error(&self.hosted.group.name, Reporter::Copy);
            obstacles.splice(..0, uncopied.map(Obstacle::forcible));
            return Ok(Some(format!(
                "the source is silent, but automatic failover waits for an administrator: {}",
                Obstacle::join(&obstacles)
            )));
        }
        super::await_own_copies(self.hosted).await;
        let record = new_record(OperationId::new_v4(), self.hosted, following);
        // After a failure, the next round tries again.
        let _ = self.placement.record_takeover(self.hosted, &record).await;
        Ok(None)
    }

    /// Takes over from a source that has stopped for good, and whose every write is logged here.
    pub(super) async fn accept_handover(&self, following: &Following) -> Result<(), StepError> {
        let mut record = new_record(OperationId::new_v4(), self.hosted, following);
        record.remote = record.remote.map(|it| RemoteTakeover {
            is_decided: true,
            complete_from: Some(Durability::Quorum),
            ..it
        });
        let recorded = self.placement.record_takeover(self.hosted, &record).await;
        recorded
            .map(drop)
            .map_err(|_| StepError::State("the takeover cannot be logged"))
    }

    async fn save(&self, record: &mut TakeoverRecord) -> Result<(), StepError> {
        record.takeover.updated_at_ms = now_ms();
        let name = record.takeover.source_group.as_str();
        Ok(self.hosted.group.set_setting(None, name, Some(&*record)).await?)
    }

    /// Steps 2 and 3. After an error the caller repeats the call.
    pub(super) async fn take_over(
        &self,
        following: &Following,
        mut record: TakeoverRecord,
    ) -> Result<(), StepError> {
        let (group, source) = (&self.hosted.group.name, &following.group.name);
        match self.attempt(following, &mut record).await {
            Ok(()) => {
                let Takeover {
                    status,
                    databases,
                    complete_until_ms,
                    reason,
                    ..
                } = &record.takeover;
                tracing::warn!(%group, %source, status = status.as_str(), databases, complete_until_ms, reason, "a takeover from another root has ended");
                self.save(&mut record).await
            }
            Err(error) => {
                let reason = Some(shortened(StoreError::lasting_text(&error)));
                if std::mem::replace(&mut record.takeover.reason, reason.clone()) != reason {
                    self.save(&mut record).await?;
                }
                Err(error)
            }
        }
    }

    async fn attempt(&self, following: &Following, record: &mut TakeoverRecord) -> Result<(), StepError> {
        if let Some(remote) = record.remote.filter(|it| !it.is_decided) {
            let Some(is_stopped) = self.stop_source(following, record.force).await? else {
                record.takeover.status = OperationStatus::Failed;
                record.takeover.reason = Some(format!(
                    "group \"{}\" is alive, and keeps its databases",
                    following.group.name
                ));
                return Ok(());
            };
            record.remote = Some(RemoteTakeover {
                is_decided: true,
                is_separate: !is_stopped,
                complete_from: (is_stopped && self.has_archive_writes(following))
                    .then_some(Durability::Archive),
                ..remote
            });
            self.save(record).await?;
        }
        fail::fail_point!("pair::after_claim");
        let left_out = self.promote_all(following, record).await?;
        record.takeover.status = OperationStatus::Completed;
        record.takeover.reason = left_out.first().map(|(name, why)| {
            shortened(format!(
                "{} databases were left out, such as \"{name}\": {why}",
                left_out.len()
            ))
        });
        Ok(())
    }

    fn has_archive_writes(&self, following: &Following) -> bool {
        let seen = self.seen.lock();
        (seen.as_ref()).is_some_and(|(seen, _)| has_archive_writes(following, &seen.renewal))
    }

    /// Step 2. Returns whether a lease has stopped the source, or `None` if the source is alive.
    ///
    /// INVARIANT: no copy is served while the source may hold its lease. Tested by
    /// `a_source_that_is_paused_past_its_lease_serves_nothing_when_it_resumes`.
    async fn stop_source(&self, following: &Following, force: bool) -> Result<Option<bool>, StepError> {
        let witness = self.placement.node.witness(following.pair);
        let (mut first, began) = (None, Instant::now());
        loop {
            let claimed = async {
                let witness = witness
                    .as_ref()
                    .ok_or(StepError::State("this server has no `witness`"))?;
                let (seen, since) = self.observe(witness).await?;
                let renewal = &seen.renewal;
                let is_leased = following.group.terms.is_some() && !renewal.is_off;
                let is_claimed = renewal.successor.is_some();
                if !is_claimed
                    && (*first.get_or_insert(renewal.id) != renewal.id
                        || ((renewal.is_off || renewal.is_ahead) && !force))
                {
                    return Ok(Some(None));
                }

                if !self.has_expired(following, (renewal, since)) {
                    return Ok(None);
                }
                let claim = Renewal {
                    successor: Some(following.own.clone()),
                    ..renewal.clone()
                };
                let is_claimed = is_claimed || in_time(witness.replace(&seen, claim)).await?.is_some();
                Ok(is_claimed.then_some(Some(is_leased)))
            };
            match claimed.await {
                Ok(Some(outcome)) => return Ok(outcome),
                Ok(None) => {}
                Err(error) if !force => return Err(error),
                // Two of the three places are lost, and an administrator has decided.
                Err(_) => {
                    let has_tried = witness.is_none() || began.elapsed() >= WITNESS_TIMEOUT;
                    if has_tried && self.has_expired(following, (&Renewal::default(), began)) {
                        return Ok(Some(false));
                    }
                }
            }
            sleep(EXAMINE).await;
        }
    }

    /// Step 3. The copies that requests wait for go first. Returns those that were left out, with the
    /// reasons.
    async fn promote_all(
        &self,
        following: &Following,
        record: &mut TakeoverRecord,
    ) -> Result<Vec<(DatabaseName, String)>, StepError> {
        let (group, wanted) = (&self.hosted.group, &self.placement.node.databases.standbys.wanted);
        let mut waiting = BTreeMap::from_iter(group.catalog.all_followed().into_iter().map(|it| (it.id, it)));
        let is_missing = |name: &DatabaseName| {
            group.catalog.followed_named(name.as_str()).is_none()
                && group.catalog.find(name.as_str()).is_none()
        };
        let arriving = following
            .group
            .other_copies
            .iter()
            .filter(|(name, _)| is_missing(name));
        let mut left_out =
            Vec::from_iter(arriving.map(|(name, keeper)| (name.clone(), not_copied(&group.name, keeper))));
        while !waiting.is_empty() {
            let first = Vec::from_iter(wanted.borrow().iter().copied());
            let mut some = Vec::from_iter(first.iter().filter_map(|id| waiting.remove(id)).take(AT_ONCE));
            let room = AT_ONCE - some.len();
            some.extend(
                std::iter::from_fn(|| waiting.pop_first())
                    .take(room)
                    .map(|(_, copy)| copy),
            );
            let claims = join_all(some.iter().map(|copy| self.claim(following, record, copy))).await;
            let (mut steps, mut failure) = (Vec::new(), Ok(()));
            for (copy, claim) in some.iter().zip(claims) {
                match claim {
                    Ok(Ok(step)) => steps.push(step),
                    Ok(Err(why)) => left_out.push((copy.name.clone(), why)),
                    Err(error) => failure = Err(error),
                }
            }
            let count = steps.len() as u64;
            log(group, steps, None).await?;
            record.takeover.databases += count;
            wanted.send_if_modified(|wanted| some.iter().filter(|it| wanted.remove(&it.id)).count() > 0);
            self.warm(some);
            failure?;
        }
        Ok(left_out)
    }

    /// Keeps the cached pages of promoted copies, and gives each a checkpoint from which its history starts.
    fn warm(&self, copies: Vec<Arc<Database>>) {
        let group = Arc::clone(&self.hosted.group);
        tokio::task::spawn_blocking(move || {
            for copy in copies {
                if let Some(own) = group.catalog.get(copy.id).filter(|own| own.epoch > copy.epoch) {
                    group
                        .pages
                        .carry_over(&copy.published.load_full(), &own.published.load_full());
                    group.catalog.ask_for_materialization(copy.id);
                }
            }
        });
    }

    /// Claims a copy's next epoch, and returns the step that promotes it. The inner error is why not.
    async fn claim(
        &self,
        following: &Following,
        record: &TakeoverRecord,
        copy: &Database,
    ) -> Result<Result<FollowStep, String>, StepError> {
        let (group, chains, snapshot) = (
            &self.hosted.group,
            &self.hosted.chains,
            copy.published.load_full(),
        );
        // Only a promotion that names such a database takes it.
        let is_named = record.requested.as_ref().is_some_and(|it| it.1 == copy.id);
        let arrival = group.catalog.moves.arrival_of(copy.id);
        if copy.state() == (State::Standby { is_leaving: true }) && arrival.is_none() && !is_named {
            return Ok(Err(
                "it was moving, so another group may serve it; force its promotion if none does".to_owned(),
            ));
        }
        if !is_named && group.catalog.divergence(copy.id).is_some_and(|it| it.is_held) {
            let why = "its source went on without its last versions; force its promotion to serve those";
            return Ok(Err(why.to_owned()));
        }
        let is_level_7 = group.catalog.format_level() >= entry::COPY_SAFETY_FORMAT;
        // The standby of the database's next group may have begun a copy in this root, and recorded its
        // epoch.
        let last_epoch = match is_named && is_level_7 {
            true => match chains.current(copy.id).await? {
                Some(owner) if owner.cause == Cause::OtherRoot => owner.epoch.max(copy.epoch),
                Some(owner) if owner.group == group.name => Epoch(owner.epoch.0 - 1).max(copy.epoch),
                _ => copy.epoch,
            },
            false => copy.epoch,
        };
        let next = Owner {
            database: copy.id,
            epoch: last_epoch.next(),
            group: group.name.clone(),
            incarnation: group.incarnation,
            start_version: snapshot.version,
            checkpoint: snapshot
                .checkpoint
                .as_deref()
                .copied()
                .filter(|at| at.version == snapshot.version),
            chain: snapshot.chain,
            cause: Cause::Promoted,
            operation: record.takeover.id,
        };
        let is_ours = |owner: &Owner| {
            (&owner.group, owner.epoch, owner.cause, owner.chain)
                == (&next.group, next.epoch, next.cause, next.chain)
        };
        let reserved = reserve_name(
            self.hosted,
            (copy.id, &copy.name),
            &following.group.name,
            last_epoch,
        )
        .await?;
        let owner = match reserved {
            Ok(()) => match chains.claim(&next).await? {
                Claim::Won => next.clone(),
                Claim::AlreadyOurs(owner) | Claim::Lost(owner) => owner,
            },
            // An earlier attempt may have claimed it.
            Err(why) => match chains.current(copy.id).await?.filter(is_ours) {
                Some(owner) => owner,
                None => return Ok(Err(why)),
            },
        };
        if !is_ours(&owner) {
            return Ok(Err(format!("group \"{}\" has it", owner.group)));
        }
        if let Some(arrival) = arrival {
            let abort = entry::Abort {
                reason: "the standby has taken over from the source".to_owned(),
                is_cancel: false,
                is_epoch_lost: arrival.stage == Stage::Switching,
            };
            group.write(arrival.entry(MoveStep::Abort(abort))).await?;
        }
        let own_keys = self.placement.auth.public_keys().unwrap_or_default();
        let keys = keys_at_target(
            copy.token_keys.load().as_deref(),
            &following.group.profile.token_keys,
            &own_keys,
        );
        let keys = keys.unwrap_or_default();
        if !is_level_7 {
            return Ok(Ok(step(copy.id, FollowAction::Promote(keys))));
        }
        let complete_from = record.remote.and_then(|it| it.complete_from);
        let promotion = CopyPromotion {
            keys,
            epoch: next.epoch.0,
            is_lossy: group.durability_of(copy) < complete_from.unwrap_or(Durability::Standby),
        };
        Ok(Ok(step(copy.id, FollowAction::PromoteAs(promotion))))
    }

    /// Step 4. Returns when the pair has no purpose left.
    pub(super) async fn tell_source(&self, following: &Following, copies: &Copies) -> Result<(), StepError> {
        copies.release_unused().await?;
        let (pairs, name) = (&self.placement.pairs, &self.hosted.group.name);
        let (message, mut witness) = (
            TransferRequest::Replaced(following.own.clone()),
            self.placement.node.witness(following.pair),
        );
        loop {
            // After a handover or by force, this stops a source that is recovered from an older state.
            if let Some(unclaimed) = &witness
                && let Ok((seen, _)) = self.observe(unclaimed).await
            {
                let claim = Renewal {
                    successor: Some(following.own.clone()),
                    ..seen.renewal.clone()
                };
                let is_claimed = seen.renewal.successor.is_some()
                    || matches!(in_time(unclaimed.replace(&seen, claim)).await, Ok(Some(_)));
                witness = witness.filter(|_| !is_claimed);
            }
            let remote = Remote::to(self.hosted, &pairs.source(name, following), following.pair)?;
            match remote.probe::<()>(&message).await {
                Err(error) if error.kind() != Kind::Unauthenticated => pairs.note_failure(name),
                _ => break,
            }
            sleep(TELL).await;
        }
        if self.hosted.group.catalog.followed_count() > 0 {
            // An administrator promotes the remaining copies, or removes the source.
            std::future::pending::<()>().await;
        }
        Ok(())
    }
}
