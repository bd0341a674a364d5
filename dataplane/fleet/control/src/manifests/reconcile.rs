//! The [`Reconciler`] makes a group match its objects. It runs on the group's leader.
//!
//! Each reconcile observes the state, plans, acts and writes the status. Every action is idempotent, so the
//! next leader can start an interrupted reconcile again.

use super::object::{is_deleting, with_finalizer, without_finalizer};
use super::{
    CONFIG_MAPS, DATABASES, GROUPS, MOVES, Manifests, ROLLOUTS, Scripts, broken, group_status, is_frozen,
    title, value,
};
use orion_api::admin::{Database as Made, DatabaseState, MOVE_FORMAT};
use orion_api::{Code, DatabaseName, Kind, NodeId};
use orion_crds::condition::{Status, find};
use orion_crds::database::Phase;
use orion_crds::database::condition::{READY, STANDBYS_FRESH};
use orion_crds::group::reason::STANDBY_SEEDING;
use orion_crds::reference::GroupRef;
use orion_crds::{Database, ReplicationGroup};
use orion_engine::node::Hosted;
use orion_group::group::{Object, ObjectKey};
use orion_placement::Placement;
use orion_plan::{
    DatabaseAction, DatabaseObserved, DatabasePlan, GroupSeen, RestoreSeen, Rotation, Seen, Surroundings,
    awaits_sql, is_adopted, is_made_for, name_in_group, note_limits, now, plan_database, plan_settings,
    recorded_id, shortened, wants_move,
};
use orion_web::admin::{Admin, Created, Error};
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

/// The interval for reconciling all objects. It catches changes that raise no event, such as a database's
/// size or a drop through the API.
const AGAIN_ALL: Duration = Duration::from_secs(60);

/// The interval for reconciling objects that have not reached their desired state.
const AGAIN_WAITING: Duration = Duration::from_secs(2);

/// LIMIT: the average number of waiting objects that are reconciled in each such interval, because a
/// reconcile may send requests to the object store. The end of a script and the periodic full pass exceed it.
const WAITING_AT_ONCE: usize = 20;

/// When an object is reconciled again while a move or a drain changes its status.
const AGAIN_MOVING: Duration = Duration::from_millis(500);

/// When a group with standby groups is reconciled again. No event reports a change of their state.
const AGAIN_FOLLOWED: Duration = Duration::from_secs(5);

/// The maximum rounds of planning in one reconcile. One action can lead to another, as a drop leads to the
/// removal of the finalizer.
const ROUNDS: usize = 4;

/// When an object needs its next reconcile, apart from changes to it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Next {
    /// In the next periodic pass over all objects.
    Settled,
    /// Soon, at the pace that [`WAITING_AT_ONCE`] allows.
    Waiting,
    /// After this time.
    After(Duration),
}

/// The times that objects have asked for with [`Next::After`].
type Timers = BTreeMap<ObjectKey, Instant>;

/// Reconciles the objects of the groups that this node leads.
pub(crate) struct Reconciler {
    pub(crate) manifests: Arc<Manifests>,
    pub(crate) admin: Arc<dyn Admin>,
    pub(crate) placement: Arc<Placement>,
    /// The base URL for clients. Empty if it differs from node to node.
    pub(crate) url: String,
    pub(crate) scripts: Arc<Scripts>,
    pub(crate) rollouts: Arc<crate::rollouts::Rollouts>,
    pub(crate) sessions: Arc<orion_session::Sessions>,
}

impl Reconciler {
    /// Reconciles the objects of one group whenever this node leads it, until `stop`.
    pub(crate) async fn run(self: Arc<Reconciler>, hosted: Arc<Hosted>, stop: CancellationToken) {
        let objects = &hosted.group.catalog.objects;
        let mut leadership = hosted.group.leadership_changes();
        let (mut waiting, mut timers) = (BTreeSet::new(), Timers::new());
        let (mut all_at, mut waiting_at) = (None, Instant::now());
        let group = group_key(&hosted);
        let mut reached = BTreeSet::new();
        let (mut unassisted, mut assist_all_at) = (BTreeSet::new(), Instant::now());
        let mut config_maps = self.manifests.config_map_changes.subscribe();
        while !stop.is_cancelled() {
            // Subscribe before reconciling, because a script may end meanwhile.
            let script_ended = self.scripts.ended.notified();
            // Followers discard the changes too, because a new leader starts with a pass over all objects.
            let mut due = objects.take_written();
            if due.iter().any(|key| key.kind == CONFIG_MAPS) {
                self.manifests.config_map_changes.send_replace(());
            }
            unassisted.extend(due.iter().cloned());
            if Instant::now() >= assist_all_at {
                assist_all_at = Instant::now() + AGAIN_ALL;
                unassisted.extend(objects.all().iter().map(|object| object.key.clone()));
            }
            unassisted = self.assist(&hosted, unassisted).await;
            let have_config_maps_changed = config_maps.borrow_and_update().has_changed();
            if hosted.group.serves() {
                let checks_of_waiting = waiting.len() < WAITING_AT_ONCE || Instant::now() >= waiting_at;
                if checks_of_waiting {
                    due.append(&mut waiting);
                }
                if all_at.is_none_or(|at| Instant::now() >= at) {
                    all_at = Some(Instant::now() + AGAIN_ALL);
                    due.extend(objects.all().iter().map(|object| object.key.clone()));
                }
                if have_config_maps_changed {
                    due.extend(with_migrations(&hosted));
                }
                let before = std::mem::replace(&mut reached, hosted.group.reachable());
                if before != reached {
                    due.insert(group.clone());
                }
                let elapsed = timers.iter().filter(|(_, at)| **at <= Instant::now());
                due.extend(elapsed.map(|(key, _)| key.clone()));
                timers.retain(|key, _| !due.contains(key));
                waiting.retain(|key| !due.contains(key));
                waiting.append(&mut self.reconcile_objects(&hosted, due, &reached, &mut timers).await);
                let at = Instant::now() + AGAIN_WAITING * (waiting.len() / WAITING_AT_ONCE) as u32;
                waiting_at = if checks_of_waiting { at } else { at.min(waiting_at) };
            } else {
                waiting.clear();
                timers.clear();
                all_at = None;
            }
            // No event reports that a member has become unreachable, so poll for it.
            let watches_members = hosted.group.serves() && objects.get(&group).is_some();
            let again = match waiting.is_empty() && unassisted.is_empty() && !watches_members {
                true => all_at.unwrap_or_else(|| Instant::now() + AGAIN_ALL),
                false => Instant::now() + AGAIN_WAITING,
            };
            let again = timers.values().copied().fold(again, Instant::min);
            tokio::select! {
                biased;
                () = script_ended => waiting_at = Instant::now(),
                () = objects.changed() => {}
                _ = config_maps.changed() => config_maps.mark_changed(),
                _ = leadership.changed() => {}
                () = tokio::time::sleep_until(again) => {}
                () = stop.cancelled() => {}
            }
        }
    }

    /// Sends the requests that objects of this group need from the leader of another group. Every member does
    /// this, because any of them may be that leader. Returns the objects that still need a request.
    async fn assist(&self, hosted: &Hosted, keys: BTreeSet<ObjectKey>) -> BTreeSet<ObjectKey> {
        let mut open = BTreeSet::new();
        for key in keys {
            tokio::task::yield_now().await;
            let Some(object) = hosted.group.catalog.objects.get(&key) else {
                continue;
            };
            // Searching the JSON is much cheaper than parsing every object on every member.
            let has = |word| str::from_utf8(&object.json).is_ok_and(|json| json.contains(word));
            let is_open = match key.kind.as_str() {
                DATABASES if has("\"declared\"") => self.declare_standbys(&object).await,
                MOVES if has("\"type\":\"Promote\"") => self.assist_promotion(hosted, &object).await,
                _ => Ok(false),
            };
            let is_open = is_open.inspect_err(|error| tracing::warn!(object = title(&key), %error, "a request for another group failed; retrying"));
            if is_open.unwrap_or(true) {
                open.insert(key);
            }
        }
        open
    }

    /// Reconciles the `due` objects, and returns those that have not reached their desired state.
    async fn reconcile_objects(
        &self,
        hosted: &Hosted,
        mut due: BTreeSet<ObjectKey>,
        reached: &BTreeSet<NodeId>,
        timers: &mut Timers,
    ) -> BTreeSet<ObjectKey> {
        let mut waiting = BTreeSet::new();
        // The group's status summarizes its databases, so it is reconciled with them.
        let group = group_key(hosted);
        let has_group = due.remove(&group) | !due.is_empty();
        for key in due.into_iter().chain(has_group.then_some(group)) {
            if !hosted.group.serves() {
                // The new leader reconciles all objects.
                break;
            }
            // Reconciling a settled object never waits, and this thread also accepts connections.
            tokio::task::yield_now().await;
            match self.reconcile(hosted, &key, reached).await {
                Ok(Next::Settled) => {}
                Ok(Next::Waiting) => drop(waiting.insert(key)),
                Ok(Next::After(time)) => _ = timers.insert(key, Instant::now() + time),
                // A move of its database got in the way, and ends within moments.
                Err(error) if error.code == Code::Fenced => {
                    _ = timers.insert(key, Instant::now() + AGAIN_MOVING);
                }
                // The object has changed meanwhile, which triggers another reconcile.
                Err(error) if error.code == Code::ObjectConflict => {}
                Err(error) => {
                    tracing::warn!(object = title(&key), %error, "reconcile failed; retrying");
                    waiting.insert(key);
                }
            }
        }
        waiting
    }

    async fn reconcile(
        &self,
        hosted: &Hosted,
        key: &ObjectKey,
        reached: &BTreeSet<NodeId>,
    ) -> Result<Next, Error> {
        let Some(object) = hosted.group.catalog.objects.get(key) else {
            return Ok(Next::Settled);
        };
        match key.kind.as_str() {
            DATABASES if is_frozen(hosted, key) => Ok(Next::After(AGAIN_MOVING)),
            DATABASES => self.database(hosted, &object).await,
            GROUPS => self.group(hosted, &object, reached).await,
            MOVES => self.placement_move(hosted, &object).await,
            ROLLOUTS => self.migration_rollout(hosted, &object).await,
            _ => Ok(Next::Settled),
        }
    }

    async fn group(
        &self,
        hosted: &Hosted,
        object: &Object,
        reached: &BTreeSet<NodeId>,
    ) -> Result<Next, Error> {
        let old = value(object);
        let desired: ReplicationGroup = read(&old)?;
        let mut group = self.admin.get_group(hosted.group.name.clone()).await?;
        // The membership learns a node's location only when the node joins, which a founder does late or
        // never.
        let node = &self.manifests.node;
        if let Some(own) = group.members.iter_mut().find(|member| member.node == node.id()) {
            own.topology.clone_from(&node.options().topology);
        }
        let databases = hosted.list(false);
        let had: HashSet<String> = databases_of(hosted, |_| true)
            .filter_map(|object| object.status?.database_id)
            .collect();
        let unmanaged = databases
            .iter()
            .filter(|database| !had.contains(&database.id.to_string()))
            .map(|database| database.name.to_string());
        let reported = group
            .placement
            .as_ref()
            .filter(|_| group.format_level >= MOVE_FORMAT);
        let joined = self.placement.fleet().map(|fleet| fleet.name());
        let unjoined = desired
            .spec
            .fleet
            .iter()
            .filter(|fleet| Some(fleet.name.as_str()) != joined);
        let mut around = Surroundings {
            problems: Vec::from_iter(unjoined.map(|fleet| {
                format!(
                    "spec.fleet needs `fleet.name: {}` in the servers' configuration",
                    fleet.name
                )
            })),
            lacks_archive: !hosted.is_archived,
            has_remote_standby: group.remote_standby.is_some(),
            has_witness: self.manifests.node.options().witness.is_some(),
            ..Surroundings::default()
        };
        around
            .problems
            .extend(super::standbys::unpaired(&desired, &around));
        let settings = plan_settings(&desired, reported, &around);
        let followers = self.followers(hosted, &desired);
        let observed = group_status::Observed {
            settings: &settings,
            group: &group,
            followers: &followers,
            reached,
            databases: databases.len(),
            unmanaged: &unmanaged.collect(),
        };
        let status = group_status::status(&desired, observed, &now());
        self.write_status(hosted, object, old, &status).await?;
        for change in settings.change.iter().chain(&settings.start_witnessed) {
            self.placement
                .change_placement(&hosted.group.name, change)
                .await?;
        }
        let is_emptying = settings.is_draining && !databases.is_empty();
        Ok(match settings.change.is_some() || is_emptying {
            true => Next::After(AGAIN_MOVING),
            false
                if followers.is_empty()
                    && desired.spec.failover.remote_standby.is_none()
                    && !around.has_witness =>
            {
                Next::Settled
            }
            false => Next::After(AGAIN_FOLLOWED),
        })
    }

    async fn database(&self, hosted: &Hosted, object: &Object) -> Result<Next, Error> {
        let old = value(object);
        let mut observed = self.observe(hosted, read(&old)?).await?;
        self.start_heartbeats(hosted, &observed.database).await?;
        let is_for_standby = |action: &DatabaseAction| matches!(action, DatabaseAction::Standby(..));
        observed.restore = self.see_restore(&observed);
        for round in 0..ROUNDS {
            let mut actions = plan_database(&observed, &now()).actions;
            // Each poll of a restore waits for the job, so a reconcile polls only once.
            let is_repeated_poll = |action: &DatabaseAction| {
                round > 0
                    && matches!(
                        action,
                        DatabaseAction::Restore(_) | DatabaseAction::RestoreInPlace(..)
                    )
            };
            actions.retain(|action| !is_for_standby(action) && !is_repeated_poll(action));
            if actions.is_empty() {
                break;
            }
            for action in actions {
                match action {
                    DatabaseAction::AddFinalizer => {
                        let new = with_finalizer(old);
                        return self
                            .write(hosted, object, Some(&new))
                            .await
                            .map(|()| Next::Settled);
                    }
                    DatabaseAction::RemoveFinalizer => {
                        return self
                            .write(hosted, object, without_finalizer(old).as_ref())
                            .await
                            .map(|()| Next::Settled);
                    }
                    other => {
                        if let Err(error) = self.carry_out(hosted, object, &mut observed, other).await {
                            let mut status = plan_database(&observed, &now()).status;
                            status.message = Some(shortened(&error.to_string(), 256));
                            self.write_status(hosted, object, old, &status).await?;
                            return Err(error);
                        }
                    }
                }
            }
        }
        let DatabasePlan { actions, status } = plan_database(&observed, &now());
        let is_seeding =
            find(&status.conditions, STANDBYS_FRESH).is_some_and(|it| it.reason == STANDBY_SEEDING);
        let awaits_standby = is_seeding || actions.iter().any(is_for_standby);
        let ready = find(&status.conditions, READY);
        let is_ready = ready.is_some_and(|ready| ready.status == Status::True);
        let next = match status.phase {
            Some(Phase::Moving) if is_ready => Next::After(AGAIN_MOVING),
            _ if let Some(delay) = orion_plan::restore_delay(&observed, &status) => Next::After(delay),
            _ if awaits_sql(&status) => Next::Waiting,
            _ if is_ready && !awaits_standby && !wants_move(&observed.database) => Next::Settled,
            _ if let Some(outcome) = &observed.restore.outcome => Next::After(outcome.again()),
            _ => Next::Waiting,
        };
        self.write_status(hosted, object, old, &status).await?;
        Ok(next)
    }

    async fn observe(&self, hosted: &Hosted, mut database: Database) -> Result<DatabaseObserved, Error> {
        // The object is in this group, whichever group its spec names by now.
        let status = database.status.get_or_insert_default();
        status.handled_group_ref.get_or_insert_with(|| reference(hosted));
        status.group = Some(reference(hosted));
        let group = group_key(hosted);
        let group = hosted
            .group
            .catalog
            .objects
            .get(&group)
            .map(|object| value(&object));
        let name = name_in_group(&database);
        let made = self.find(hosted, &database, &name).await?;
        // The database was created for this object, but the status does not record it yet. The server
        // crashed, or the object changed in between.
        if let Some(made) = made.as_ref().filter(|made| is_made_for(made, &database)) {
            let status = database.status.get_or_insert_default();
            status.database_id.get_or_insert_with(|| made.id.to_string());
        }
        let placement = self.see_placement(hosted, &database, made.as_ref());
        let inherited = hosted.placement().standby_targets;
        let standbys = self.see_standbys(&mut database, &inherited);
        let is_ready =
            database.status.as_ref().and_then(|status| status.serving_phase()) == Some(Phase::Ready);
        let earliest_ms = match made
            .as_ref()
            .filter(|made| is_ready && recorded_id(&database) == Some(made.id))
        {
            Some(made) => self.manifests.earliest.sample(&self.admin, made),
            None => Seen::Unknown,
        };
        let made = Seen::Known(made);
        // A competing object has the same name or id. Search the JSON first, because parsing all objects for
        // each reconcile is too slow with thousands of them.
        let id = database
            .status
            .as_ref()
            .and_then(|status| status.database_id.clone());
        let id = id.or_else(|| Some(made.known()?.as_ref()?.id.to_string()));
        let own_name = database.spec.name.as_ref().or(database.metadata.name.as_ref());
        let may_be_rival = |json: &str| own_name.into_iter().chain(&id).any(|word| json.contains(word));
        let is_adopted = is_adopted(&database, &made, || databases_of(hosted, may_be_rival));
        Ok(DatabaseObserved {
            group: GroupSeen::There {
                is_ready: hosted.group.serves(),
                is_schedulable: !hosted.placement().drain
                    && group.as_ref().is_none_or(|group| {
                        group["spec"]["schedulable"] != false && group["spec"]["drain"] != true
                    }),
                is_deleting: group.as_ref().is_some_and(is_deleting),
            },
            actual: made,
            objects: None,
            source: self.scripts.seen(&database),
            sql: self.see_sql(&database),
            restore: RestoreSeen::default(),
            earliest_ms,
            token_keys: None,
            rotation: Rotation::NoSecrets,
            endpoint: format!("{}/{name}/", self.url),
            namespace_goes: false,
            refused: None,
            is_adopted,
            placement,
            standbys,
            database,
        })
    }

    /// What the group has under a name. The object's own database is `Released` if it has left without the
    /// object, as it does when it moves before the status has recorded its id.
    async fn find(&self, hosted: &Hosted, database: &Database, name: &str) -> Result<Option<Made>, Error> {
        let Ok(name) = name.parse::<DatabaseName>() else {
            return Ok(None);
        };
        // Confirming that no group has the name would need the leaders of all groups.
        if hosted.group.catalog.named(name.as_str()).is_empty() {
            return Ok(None);
        }
        let Some(made) = self.get_database(hosted, name).await? else {
            return Ok(None);
        };
        if made.group == hosted.group.name {
            return Ok(Some(made));
        }
        // Another group's database of this name blocks the create, and is never adopted or dropped from here.
        let is_own = recorded_id(database) == Some(made.id) || is_made_for(&made, database);
        Ok((is_own && made.state != DatabaseState::Dropped).then_some(Made {
            state: DatabaseState::Released,
            ..made
        }))
    }

    /// The database with this name, in whichever group it is.
    pub(super) async fn get_database(
        &self,
        hosted: &Hosted,
        name: DatabaseName,
    ) -> Result<Option<Made>, Error> {
        let is_here = |name: &DatabaseName| hosted.group.catalog.find(name.as_str()).is_some();
        match self.admin.get_database(name).await {
            // The answer came from the other group of a move that this node has not seen to its end.
            Ok(made) if made.group != hosted.group.name && is_here(&made.name) => Err(Error::moving()),
            Ok(made) => Ok(Some(made)),
            Err(error) if error.code.kind() == Kind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    async fn carry_out(
        &self,
        hosted: &Hosted,
        object: &Object,
        observed: &mut DatabaseObserved,
        action: DatabaseAction,
    ) -> Result<(), Error> {
        fail::fail_point!("manifests::before_act");
        let is_create = matches!(action, DatabaseAction::Create(_));
        let made = match action {
            DatabaseAction::Create(mut request) => {
                // The plan keeps asking for a refused create. One attempt is enough for this reconcile.
                if observed.refused.is_some() {
                    return Ok(());
                }
                request.group = Some(hosted.group.name.clone());
                let created = self.admin.create_database(request).await;
                created.map(|(Created::New(made) | Created::Existing(made))| made)
            }
            DatabaseAction::Change(name, change) => {
                let made = observed.actual.known().and_then(Option::as_ref);
                let id = made.map(|made| made.id);
                let changed = self.admin.change_database(name, id, change.clone()).await;
                if changed.is_ok() {
                    note_limits(&mut observed.database, &change);
                }
                changed
            }
            DatabaseAction::Drop(name, id) => {
                // INVARIANT: a drop happens only if the object is unchanged, so a user who cancels the
                // deletion in time keeps the data. Tested by
                // `a_drop_that_is_cancelled_in_progress_is_not_done`.
                let _one = hosted.changing_objects.begin().await;
                let newest = hosted.group.catalog.objects.get(&object.key);
                if newest.is_none_or(|newest| newest.version != object.version) {
                    return Err(Error::new(
                        Code::ObjectConflict,
                        "the object was changed meanwhile",
                    ));
                }
                self.admin.drop_database(name, Some(id)).await
            }
            DatabaseAction::RestoreInPlace(name, id, request) => {
                let answer = self.history()?.restore_in_place(name, id, request).await;
                observed.restore.outcome = Some(super::restores::outcome_of(answer));
                return Ok(());
            }
            DatabaseAction::Restore(request) => return self.restore(hosted, observed, request).await,
            DatabaseAction::Load(_) => {
                if let Seen::Known(Some(made)) = &observed.actual {
                    let (group, key) = (Arc::clone(&hosted.group), object.key.clone());
                    let uid = value(object)["metadata"]["uid"].take();
                    self.scripts
                        .begin(&self.manifests, &observed.database, made, move || {
                            let now = group.catalog.objects.get(&key).map(|object| value(&object));
                            now.is_some_and(|now| now["metadata"]["uid"] == uid && !is_deleting(&now))
                        });
                }
                return Ok(());
            }
            DatabaseAction::RunSql(task) => {
                if let Seen::Known(Some(made)) = &observed.actual {
                    self.start_sql(&observed.database, made, task);
                }
                return Ok(());
            }
            DatabaseAction::StartMove(name, operation, request) => {
                return self.start_for(observed, &name, operation, &request).await;
            }
            DatabaseAction::CancelMove(name, operation, why) => {
                return self.cancel(&name, operation, why).await.map(drop);
            }
            // The leader of the standby's group sends this request, in `assist`.
            DatabaseAction::Standby(..) => return Ok(()),
            DatabaseAction::AddFinalizer | DatabaseAction::RemoveFinalizer | DatabaseAction::ApplyObjects => {
                return Ok(());
            }
        };
        fail::fail_point!("manifests::after_act");
        match made {
            Ok(made) => {
                if is_create && made.state != DatabaseState::Dropped {
                    // From now on the object owns the database by its id.
                    let status = observed.database.status.get_or_insert_default();
                    status.database_id = Some(made.id.to_string());
                }
                observed.actual = Seen::Known(Some(made));
                Ok(())
            }
            Err(error) => match error.code.kind() {
                Kind::Invalid | Kind::Conflict | Kind::Quota | Kind::Forbidden if is_create => {
                    observed.refused = Some(error.to_string());
                    Ok(())
                }
                _ => Err(error),
            },
        }
    }

    pub(super) async fn write_status<T: serde::Serialize>(
        &self,
        hosted: &Hosted,
        object: &Object,
        mut old: Value,
        status: &T,
    ) -> Result<(), Error> {
        let status = serde_json::to_value(status).map_err(broken)?;
        if old.get("status") == Some(&status) {
            return Ok(());
        }
        old["status"] = status;
        self.write(hosted, object, Some(&old)).await
    }

    pub(super) async fn write(
        &self,
        hosted: &Hosted,
        before: &Object,
        object: Option<&Value>,
    ) -> Result<(), Error> {
        let one = hosted.changing_objects.begin().await;
        let key = &before.key;
        self.manifests
            .write(&hosted.group, &one, key, Some(before), object)
            .await
    }
}

/// The group, as a status names it.
pub(super) fn reference(hosted: &Hosted) -> GroupRef {
    GroupRef {
        name: hosted.group.name.to_string(),
        namespace: None,
    }
}

pub(super) fn group_key(hosted: &Hosted) -> ObjectKey {
    ObjectKey {
        kind: GROUPS.to_owned(),
        name: hosted.group.name.to_string(),
    }
}

pub(super) fn read<T: serde::de::DeserializeOwned>(object: &Value) -> Result<T, Error> {
    serde_json::from_value(object.clone()).map_err(broken)
}

/// The objects that may have `spec.migrations`. Searching the JSON is cheaper than parsing it.
fn with_migrations(hosted: &Hosted) -> impl Iterator<Item = ObjectKey> {
    let all = [DATABASES, ROLLOUTS]
        .map(|kind| hosted.group.catalog.objects.of_kind(kind))
        .into_iter()
        .flatten();
    all.filter(|object| memchr::memmem::find(&object.json, b"\"migrations\"").is_some())
        .map(|object| object.key.clone())
}

/// The Database objects whose JSON matches `wanted`. Objects that cannot be parsed are skipped.
fn databases_of(hosted: &Hosted, wanted: impl Fn(&str) -> bool) -> impl Iterator<Item = Database> {
    let objects = hosted.group.catalog.objects.all().into_iter();
    let databases = objects.filter(move |object| {
        object.key.kind == DATABASES && str::from_utf8(&object.json).is_ok_and(&wanted)
    });
    databases.filter_map(|object| serde_json::from_slice(&object.json).ok())
}
