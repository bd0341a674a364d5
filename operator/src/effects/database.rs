//! Reconciles one Database. [`Reconciler`] observes the database, applies the actions of `plan_database` and
//! writes the status.

use super::catalogs::Catalog;
use super::clients::Transport;
use super::database_keys::OwnKeys;
use super::home::{namespace_of, node_of, see_group};
use super::keys::Key;
use super::objects::{Ensured, Objects, title};
use super::tokens::{access_claim, token_expiry, token_lifetime};
use super::{Error, Shared, database_fleet, database_standbys, locate, now, secrets, source, status};
use crate::cache::{ObjectKey, Owned, home_of};
use crate::metrics;
use crate::plan::{
    DatabaseAction, DatabaseObserved, DatabasePlan, GroupSeen, ObjectsSeen, PlacementSeen, RestoreSeen,
    Rotation, Seen, SourceSeen, database_action_notice, database_notices, is_adopted, is_loaded,
    main_secret_name, name_in_group, note_limits, plan_database, recorded_id, retained_notice, shared_secret,
    wants_move,
};
use crate::render::{DatabaseObjects, Home, TokenSecret, database_objects, service_name};
use k8s_openapi::jiff::Timestamp;
use kube::{Api, Resource, ResourceExt};
use orion_api::admin::{Database as DatabaseInfo, DatabaseState};
use orion_api::client::Client;
use orion_api::{Code, DatabaseName, Kind};
use orion_crds::condition::Status;
use orion_crds::database::{Access, DatabaseStatus, Phase};
use orion_crds::{Database, ReplicationGroup};
use orion_plan::{SqlSeen, awaits_sql};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The periodic reconcile of a ready database, for changes that no watch reports.
const AGAIN_READY: Duration = Duration::from_secs(600);

/// While it waits for something that does not wake it.
const AGAIN_WAITING: Duration = Duration::from_secs(10);

/// At first: what was just refused is often mended at once.
const AGAIN_WAITING_MIN: Duration = Duration::from_secs(5);

/// When it has lasted long.
const AGAIN_WAITING_MAX: Duration = Duration::from_secs(120);

/// While a move of the database is running.
const AGAIN_MOVING: Duration = Duration::from_secs(1);

/// While its migrations or its change feed wait for their turn, or for a retry.
const AGAIN_SQL: Duration = Duration::from_secs(1);

/// How often one reconcile writes the Secret of keys after a move: to create it, and to fill it.
const INHERIT_WRITES: usize = 2;

/// While it waits for another script behind a URL, which is read as a whole each time, or for its group to
/// restart into a fleet.
const AGAIN_FAR: Duration = Duration::from_secs(60);

/// Observes, plans, applies the actions and writes the status. Returns the longest time until the next
/// reconcile.
pub async fn reconcile_database(shared: &Shared, database: &Database) -> Result<Duration, Error> {
    let result = reconcile(shared, database).await;
    if let Err(Error::Kube(_)) = result {
        let key = ObjectKey::of(&database.metadata);
        shared.kept.failing.note(key.to_string(), Instant::now());
    }
    result
}

async fn reconcile(shared: &Shared, database: &Database) -> Result<Duration, Error> {
    let api: Api<Database> =
        Api::namespaced(shared.client.clone(), &database.namespace().unwrap_or_default());
    let choice = database_fleet::choose(shared, database).await?;
    if let Some(Ok(group)) = &choice {
        let status = DatabaseStatus {
            group: Some(group.clone()),
            ..database.status.clone().unwrap_or_default()
        };
        // CRASH: the status names the group before the database is created there.
        if let Some(written) =
            status::write(&api, &shared.writes, database, database.status.as_ref(), &status).await?
        {
            shared.caches.wrote_database(written);
            return Ok(Duration::ZERO);
        }
    }
    let arrival = locate::arrived(shared, database).await?;
    let (located, known) = arrival
        .as_ref()
        .map_or((database, None), |(located, actual)| (located, Some(actual)));
    let mut reconciler = Reconciler::new(shared, located, known.cloned()).await?;
    let relocation = locate::follow(shared, &reconciler.observed).await?;
    if let Some((relocated, actual)) = &relocation {
        reconciler = Reconciler::new(shared, relocated, Some(actual.clone())).await?;
    }
    for writes in 0.. {
        if !reconciler.inherit_keys().await? {
            break;
        }
        if writes == INHERIT_WRITES {
            // Another writer keeps changing the Secret. Nothing may be planned from keys that are not stored.
            return Ok(AGAIN_MOVING);
        }
        reconciler = Reconciler::new(shared, reconciler.database, reconciler.actual().cloned()).await?;
    }
    reconciler.observed.placement.fleet.unplaced = choice.and_then(Result::err);
    reconciler.see_placement().await?;
    reconciler.ask_standbys().await?;
    reconciler.see_restore().await?;
    reconciler.see_sql().await?;
    reconciler.see_history().await;
    let mut plan = plan_database(&reconciler.observed, &now());
    let actions = std::mem::take(&mut plan.actions);
    let is_busy = !actions.is_empty();
    let mut failure = None;
    for action in actions {
        if action == DatabaseAction::RemoveFinalizer {
            status::finalize(&api, &shared.writes, database, false).await?;
            shared
                .events
                .publish(&database.object_ref(&()), retained_notice(&reconciler.observed));
            return Ok(Duration::from_secs(60));
        }
        let notice = database_action_notice(&action);
        let is_vital = matches!(action, DatabaseAction::Create(_) | DatabaseAction::Drop(..));
        match reconciler.carry_out(&api, action).await {
            Err(Error::Node(error)) if is_vital => {
                reconciler.note_failure(&error);
                failure = Some(Error::Node(error));
                break;
            }
            done => done?,
        }
        shared.events.publish(&database.object_ref(&()), notice);
    }
    // The status must include what the actions revealed, because an unchanged status triggers no further
    // reconcile.
    reconciler.explain().await?;
    reconciler.observed.rotation = reconciler.rotation();
    reconciler.observed.endpoint = reconciler.endpoint();
    reconciler.note_read_endpoints();
    let DatabasePlan { status, .. } = plan_database(&reconciler.observed, &now());
    let before = database.status.as_ref();
    if let Some(written) = status::write(&api, &shared.writes, database, before, &status).await? {
        let nothing = DatabaseStatus::default();
        let notices = database_notices(before.unwrap_or(&nothing), &status);
        shared.events.publish(&database.object_ref(&()), notices);
        shared.caches.wrote_database(written);
    }
    failure.map_or(Ok(()), Err)?;
    let is_ready = status
        .conditions
        .first()
        .is_some_and(|ready| ready.status == Status::True);
    let was_unanswered = reconciler.node.is_some() && reconciler.observed.actual == Seen::Unknown;
    // A person has to mend it first.
    let is_not_loaded = status.phase == Some(Phase::Failed) && !is_loaded(&reconciler.observed);
    let has_conflict = |objects: &ObjectsSeen| !objects.foreign.is_empty() || objects.refused.is_some();
    let was_refused = reconciler.observed.refused.is_some()
        || is_not_loaded
        || reconciler.observed.objects.as_ref().is_some_and(has_conflict);
    let again = match (is_ready, (is_busy && !was_refused) || was_unanswered) {
        _ if let Some(delay) = orion_plan::restore_delay(&reconciler.observed, &status) => delay,
        (true, _) if status.phase == Some(Phase::Moving) => AGAIN_MOVING,
        (false, _) if status.phase == Some(Phase::Moving) => {
            AGAIN_MOVING.max(backoff(&status, AGAIN_WAITING))
        }
        (true, _) if wants_move(reconciler.database) => AGAIN_WAITING_MIN,
        (true, _) if reconciler.observed.refused.is_some() => AGAIN_WAITING,
        (true, _) => reconciler.again_ready(),
        (false, _) if let Some(outcome) = &reconciler.observed.restore.outcome => outcome.again(),
        (false, true) if was_unanswered => Duration::from_millis(500).max(backoff(&status, AGAIN_WAITING)),
        (false, true) => Duration::from_millis(500),
        (false, false) if is_not_loaded && source::is_far(database) => AGAIN_FAR,
        // Its script had no turn.
        (false, false) if is_not_loaded && reconciler.observed.source == SourceSeen::Untried => AGAIN_WAITING,
        // It may have tokens all the same.
        (false, false) => {
            AGAIN_WAITING_MIN.max(backoff(&status, AGAIN_WAITING_MAX.min(reconciler.again_ready())))
        }
    };
    let earlier = [
        reconciler.waits,
        reconciler.is_unexplained().then_some(AGAIN_FAR),
        awaits_sql(&status).then_some(AGAIN_SQL),
        database_standbys::again(&status),
        (reconciler.observed.earliest_ms == Seen::Known(None))
            .then(|| AGAIN_WAITING.max(backoff(&status, AGAIN_READY))),
        reconciler.rotate().await?,
    ];
    Ok(earlier.into_iter().flatten().fold(again, Duration::min))
}

/// A tenth of the time for which a database has not been ready, up to `most`. Each reconcile may cost
/// requests to the object store, and thousands of databases may wait for days.
fn backoff(status: &DatabaseStatus, most: Duration) -> Duration {
    let ready = status.conditions.first();
    let since = ready.and_then(|ready| ready.last_transition_time.parse::<Timestamp>().ok());
    let waited = since.and_then(|since| Duration::try_from(Timestamp::now().duration_since(since)).ok());
    most.min(waited.unwrap_or_default() / 10)
}

pub(super) struct Reconciler<'a> {
    pub(super) shared: &'a Shared,
    pub(super) database: &'a Database,
    pub(super) group: Option<Arc<ReplicationGroup>>,
    /// The group's.
    pub(super) key: Option<Key>,
    /// How the group's nodes are spoken with.
    pub(super) transport: Transport,
    pub(super) keys: Option<OwnKeys>,
    pub(super) node: Option<Client>,
    catalog: Option<Arc<Catalog>>,
    pub(super) observed: DatabaseObserved,
    /// Until its tokens may be signed by another key.
    waits: Option<Duration>,
    /// The Service of its fleet, if applications connect to that.
    fleet_service: Option<String>,
    /// The standby groups that answer its reads.
    pub(super) readers: Vec<database_standbys::Reader>,
}

impl<'a> Reconciler<'a> {
    /// `known` is the database, if its group has just answered with it.
    async fn new(
        shared: &'a Shared,
        database: &'a Database,
        known: Option<DatabaseInfo>,
    ) -> Result<Reconciler<'a>, Error> {
        let group_key = home_of(database);
        let group = shared.caches.groups.get(&group_key);
        let own_namespace = namespace_of(shared, database, group.as_deref()).await?;
        let seen = match &group {
            None => GroupSeen::Missing,
            Some(group) => see_group(group, database, own_namespace.as_ref()),
        };
        let is_let_in = seen != GroupSeen::Refuses;
        let (mut key, mut transport, mut node, mut refused) = (None, Transport::Unknown, None, None);
        if let Some(group) = group.as_deref().filter(|_| is_let_in) {
            match secrets::key_of(shared, group).await {
                Err(Error::Keys(why)) => refused = Some(format!("the group's key Secret is damaged: {why}")),
                found => {
                    key = found?;
                    transport = secrets::transport(shared, group).await?;
                    node = node_of(shared, &group_key, (key.as_ref(), &transport))?;
                }
            }
        }
        let catalog = match &node {
            Some(node) => shared.kept.catalogs.get(&group_key, node).await,
            None => None,
        };
        if shared.caches.groups.get(&group_key).is_none() {
            // It may have gone while this waited.
            shared.kept.catalogs.forget(&group_key);
        }
        let mut reconciler = Reconciler {
            shared,
            database,
            group,
            key,
            transport,
            keys: None,
            node,
            catalog,
            observed: DatabaseObserved {
                database: database.clone(),
                group: seen,
                actual: Seen::Unknown,
                objects: Some(ObjectsSeen::default()),
                source: SourceSeen::Untried,
                sql: SqlSeen::default(),
                restore: RestoreSeen::default(),
                earliest_ms: Seen::Unknown,
                token_keys: None,
                rotation: Rotation::Done,
                endpoint: String::new(),
                namespace_goes: database.metadata.namespace.as_ref() == Some(&group_key.namespace)
                    && own_namespace.is_none_or(|namespace| namespace.is_terminating),
                refused,
                is_adopted: false,
                placement: PlacementSeen::default(),
                standbys: Vec::new(),
            },
            waits: None,
            fleet_service: None,
            readers: Vec::new(),
        };
        reconciler.fleet_service = reconciler.fleet_service();
        reconciler.observed.placement.fleet.is_outside =
            database.spec.fleet.is_some() && reconciler.group.is_some() && reconciler.fleet_service.is_none();
        reconciler.locate_standbys().await?;
        reconciler.observed.actual = match known {
            Some(actual) => Seen::Known(Some(actual)),
            None => reconciler.find().await,
        };
        reconciler.observed.endpoint = reconciler.endpoint();
        reconciler.observed.is_adopted = is_adopted(database, &reconciler.observed.actual, || {
            reconciler.rivals(&group_key)
        });
        reconciler.keys = match reconciler.see_keys().await {
            Err(Error::Keys(why)) => {
                // Without its keys nothing may be written: no token would be one that counts.
                reconciler.observed.actual = Seen::Unknown;
                reconciler.observed.refused = Some(format!("the database's key Secret is damaged: {why}"));
                None
            }
            keys => keys?,
        };
        reconciler.observed.rotation = reconciler.rotation();
        let keys = reconciler.keys.as_ref();
        reconciler.observed.token_keys = keys.and_then(|keys| keys.ring.token_keys());
        // No token can be signed until a new key replaces the lost one.
        let is_lost = keys.is_some_and(|keys| keys.ring.is_lost());
        let are_right = reconciler.objects_are_right();
        // Applications cannot connect if the Secret is missing, or if the Service still leads to a former
        // group. Such a Database bypasses the rate limiter.
        let is_secret_missing = !are_right && reconciler.is_secret_missing();
        let is_unreachable = is_secret_missing || reconciler.arrival().is_some();
        reconciler.waits = (!are_right && !is_lost && !is_unreachable)
            .then(|| reconciler.signing_delay())
            .flatten();
        reconciler.observed.objects = Some(ObjectsSeen {
            foreign: Vec::new(),
            refused: None,
            is_service_at_fault: false,
            are_right,
            is_secret_missing,
            must_wait: is_lost || reconciler.waits.is_some(),
            are_keys_lost: is_lost,
            token_key: reconciler.signer().map(Key::public),
        });
        Ok(reconciler)
    }

    /// The objects that may claim the same database: those of its group, and any that has recorded its id and
    /// is ahead of this one or behind it in following a move.
    fn rivals(&self, group: &ObjectKey) -> Vec<Arc<Database>> {
        let id = recorded_id(self.database).or(self.actual().map(|actual| actual.id));
        let id = id.map(|id| id.to_string());
        let has_id = |other: &Database| {
            id.is_some()
                && other
                    .status
                    .as_ref()
                    .is_some_and(|status| status.database_id == id)
        };
        let caches = &self.shared.caches;
        let mut all = caches.databases_of(group);
        all.extend(
            caches
                .databases
                .all(|_, other| has_id(other) && home_of(other) != *group),
        );
        all.into_iter().map(|(_, other)| other).collect()
    }

    /// From the group's list, which may be old; what is not in it, or is to be adopted or dropped, is asked
    /// for itself.
    async fn find(&self) -> Seen<Option<DatabaseInfo>> {
        let is_going = self.database.metadata.deletion_timestamp.is_some();
        let status = self.database.status.as_ref();
        let is_new = status.is_none_or(|status| status.database_id.is_none());
        // Nothing was created in a group that never began, and it may never have a node to say so.
        if is_going && is_new && self.group.as_ref().is_some_and(|group| !group.has_begun()) {
            return Seen::Known(None);
        }
        let Some(node) = &self.node else {
            return Seen::Unknown;
        };
        let name = name_in_group(self.database);
        let listed = self.catalog.as_ref().and_then(|catalog| catalog.get(&name));
        // A move changes the answer within milliseconds, and a list may be older than the last move.
        let may_move = wants_move(self.database)
            || status.is_some_and(|status| status.moving_to.is_some() || status.phase == Some(Phase::Moving));
        let known_epoch = status.and_then(|status| u64::try_from(status.epoch?).ok());
        let is_current =
            |actual: &&Arc<DatabaseInfo>| actual.operation.is_none() && Some(actual.epoch.0) >= known_epoch;
        match listed
            .as_ref()
            .filter(is_current)
            .filter(|_| !is_going && !is_new && !may_move)
        {
            Some(actual) => Seen::Known(Some(DatabaseInfo::clone(actual))),
            None => {
                let found = found(node, &name).await;
                if let (Seen::Known(Some(actual)), Some(_)) = (&found, listed) {
                    self.note(actual);
                }
                found
            }
        }
    }

    /// What the group has of it.
    pub(super) fn actual(&self) -> Option<&DatabaseInfo> {
        self.observed.actual.known().and_then(Option::as_ref)
    }

    /// The key that signs the database's tokens. None if the group requires no tokens.
    fn signer(&self) -> Option<&Key> {
        self.keys.as_ref().map(|keys| &keys.ring.key)
    }

    /// How long the Database must wait for the rate limiter, if its tokens need a new signing key.
    fn signing_delay(&self) -> Option<Duration> {
        let before = self.database.status.as_ref()?.token_key_id.as_deref()?;
        let uid = self.database.metadata.uid.as_deref()?;
        let is_other = self.signer()?.public() != before;
        is_other.then(|| self.shared.kept.signing.wait(uid, Instant::now()))?
    }

    fn is_secret_missing(&self) -> bool {
        let namespace = self.database.namespace().unwrap_or_default();
        self.token_secrets().any(|(name, ..)| {
            let key = ObjectKey::new(&namespace, &name);
            matches!(self.shared.caches.lookup("Secret", &key), Owned::Missing)
        })
    }

    /// The Secrets that the spec names, and what their tokens allow.
    fn token_secrets(&self) -> impl Iterator<Item = (String, Access, &[String])> {
        let further = self.database.spec.tokens.iter();
        let further = further.map(|token| (token.secret_name.clone(), token.access, &token.permissions[..]));
        std::iter::once((main_secret_name(self.database), Access::ReadWrite, &[][..])).chain(further)
    }

    fn objects_are_right(&self) -> bool {
        let writer = Objects::of(self.shared);
        let objects = self.objects();
        objects.is_some_and(|objects| {
            let for_reads = self.read_services();
            let mut all = objects.secrets.iter().chain(&objects.service).chain(&for_reads);
            all.all(|object| writer.is_right(object)) && self.unwanted().is_empty()
        })
    }

    /// When to check the tokens again. Jitter keeps the Databases from coming all at once.
    fn again_ready(&self) -> Duration {
        let lifetime = self.group.as_deref().and_then(token_lifetime);
        let longest = lifetime.map_or(AGAIN_READY, |lifetime| AGAIN_READY.min(lifetime / 4));
        let uid = self.database.metadata.uid.as_deref().unwrap_or_default();
        let jitter = f64::from(blake3::hash(uid.as_bytes()).as_bytes()[0]) / 255.0;
        longest.mul_f64(0.75 + jitter / 4.0)
    }

    async fn carry_out(&mut self, api: &Api<Database>, action: DatabaseAction) -> Result<(), Error> {
        let writes = &self.shared.writes;
        self.shared.metrics.acts(metrics::Kind::Database, action.name());
        match (action, &self.node) {
            (DatabaseAction::AddFinalizer, _) => {
                if let Some(written) = status::finalize(api, writes, self.database, true).await? {
                    self.shared.caches.wrote_database(written);
                }
                Ok(())
            }
            (DatabaseAction::Create(mut request), Some(node)) => {
                writes.next()?;
                // In a fleet, a create that names its group pins the database there.
                if self.group.as_ref().is_some_and(|group| group.fleet().is_some()) {
                    request.group = self
                        .database
                        .spec
                        .group_ref
                        .as_ref()
                        .and_then(|it| it.name.parse().ok());
                }
                let answer = node.create_database(&request).await;
                self.take(answer).await
            }
            // INVARIANT: the change names the id. Otherwise the object would record whichever database has
            // the name as its own, and might drop it. Tested by
            // `a_database_that_took_the_name_of_another_is_not_changed_for_it`.
            (DatabaseAction::Change(name, change), Some(node)) if let Some(actual) = self.actual() => {
                writes.next()?;
                let answer = node.change_database_by_id(&name, actual.id, &change).await;
                if answer.is_ok() {
                    note_limits(&mut self.observed.database, &change);
                }
                self.take(answer).await
            }
            (DatabaseAction::Load(_), Some(node)) if let Some(actual) = self.actual() => {
                // That it ran is written down before anything else is tried.
                self.observed.source = source::load(self.shared, self.database, node, actual).await?;
                Ok(())
            }
            (DatabaseAction::RunSql(task), _) => self.run_sql(&task).await,
            (DatabaseAction::RestoreInPlace(name, id, request), _) => {
                self.restore_in_place(&name, id, &request).await
            }
            (DatabaseAction::Restore(request), _) => self.restore(&request).await,
            (DatabaseAction::Drop(name, id), Some(node)) => {
                writes.next()?;
                let actual = node.drop_database_by_id(&name, id).await?;
                self.note(&actual);
                self.observed.actual = Seen::Known(Some(actual));
                Ok(())
            }
            (DatabaseAction::StartMove(name, operation, request), _) => {
                self.start_move(&name, operation, request).await
            }
            (DatabaseAction::CancelMove(name, operation, why), _) => {
                self.cancel_move(&name, operation, why).await
            }
            (DatabaseAction::Standby(group, action), _) => self.change_standby(&group, action).await,
            (DatabaseAction::ApplyObjects, _) => self.apply_objects().await,
            _ => Ok(()),
        }
    }

    /// Handles a node's response to a request. A permanent refusal goes into the status.
    async fn take(&mut self, answer: Result<DatabaseInfo, orion_api::client::Error>) -> Result<(), Error> {
        match answer {
            Ok(actual) => {
                // From now on it is this object's, by its id.
                let status = self.observed.database.status.get_or_insert_default();
                status.database_id = Some(actual.id.to_string());
                self.note(&actual);
                self.observed.actual = Seen::Known(Some(actual));
                match is_loaded(&self.observed) {
                    true => self.apply_objects().await,
                    false => Ok(()),
                }
            }
            // The list was old, and so is the rest of the plan.
            Err(error) if matches!(error.code(), Some(Code::DatabaseNotFound | Code::Moved)) => {
                if let Some(catalog) = &self.catalog {
                    catalog.forget(&name_in_group(self.database));
                }
                Err(error.into())
            }
            Err(error)
                if matches!(
                    error.kind(),
                    Kind::Invalid | Kind::Conflict | Kind::Quota | Kind::Forbidden
                ) =>
            {
                self.observed.refused = Some(error.to_string());
                Ok(())
            }
            Err(error) => Err(error.into()),
        }
    }

    /// Records that a create or drop failed temporarily, so the database's state is unknown. The message is
    /// stable, because each change of the status triggers another reconcile.
    fn note_failure(&mut self, error: &orion_api::client::Error) {
        let answer_code = error.code().map_or("nothing", |code| code.as_str());
        self.observed.actual = Seen::Unknown;
        self.observed.refused = Some(format!(
            "the group answered {answer_code}; retrying. The group needs a leader and its object store: see the group's conditions"
        ));
    }

    fn note(&self, actual: &DatabaseInfo) {
        match &self.catalog {
            Some(catalog) if actual.state == DatabaseState::Released => catalog.forget(actual.name.as_str()),
            Some(catalog) => catalog.note(actual),
            None => {}
        }
    }

    async fn apply_objects(&mut self) -> Result<(), Error> {
        let Some(objects) = self.objects().filter(|_| self.waits.is_none()) else {
            return Ok(());
        };
        // The Service comes first, because the Secrets name it only if it belongs to this Database.
        let services = Vec::from_iter(objects.service.iter().cloned().chain(self.read_services()));
        let (service_foreign, service_refused) = self.ensure(&services).await?;
        let secrets = self.objects().unwrap_or_default().secrets;
        let (mut foreign, refused) = self.ensure(&secrets).await?;
        let are_secrets_right = objects.service.is_some() && foreign.is_empty() && refused.is_none();
        foreign.extend(service_foreign);
        let mut refused = refused.or(service_refused);
        // If a new name is taken by another owner, applications still need the object with the old name.
        if foreign.is_empty()
            && refused.is_none()
            && let Err(error) = self.remove_unwanted().await
        {
            let title = "objects that the spec no longer names";
            refused = Some(format!("to delete {title}: {}", error.into_reason(title)?));
        }
        let are_right = foreign.is_empty() && refused.is_none();
        let seen = self.observed.objects.get_or_insert_default();
        (seen.are_right, seen.foreign, seen.refused) = (are_right, foreign, refused);
        seen.is_service_at_fault = are_secrets_right && !are_right;
        Ok(())
    }

    /// Writes the objects. Returns those that belong to another owner, and why the API server refused one.
    async fn ensure(&self, objects: &[serde_json::Value]) -> Result<(Vec<String>, Option<String>), Error> {
        let (writer, mut foreign, mut refused) = (Objects::of(self.shared), Vec::new(), None);
        for object in objects {
            match writer.ensure(object).await {
                Ok(Ensured::Right) => {}
                Ok(Ensured::Foreign) => foreign.push(title(object)),
                Err(error) => {
                    let title = title(object);
                    refused = Some(format!("{title}: {}", error.into_reason(&title)?));
                }
            }
        }
        Ok((foreign, refused))
    }

    /// Where applications find the database.
    ///
    /// INVARIANT: no Secret sends a token to a Service of another owner. Tested by
    /// `a_secret_names_the_own_service_only_if_that_belongs_to_the_database`.
    fn home(&self) -> Option<Home<'_>> {
        let group = self.group.as_ref()?;
        Some(Home {
            group: self.fleet_service.as_deref().or(group.metadata.name.as_deref())?,
            namespace: group.metadata.namespace.as_deref()?,
            domain: &self.shared.domain,
            authority: self.transport.authority(),
            own_service: service_name(self.database)
                .filter(|name| self.fleet_service.is_none() && self.owns_service(name)),
            protocols: group.spec.protocols,
        })
    }

    /// Whether the Service with this name exists and belongs to the Database.
    pub(super) fn owns_service(&self, name: &str) -> bool {
        let own = &self.database.metadata;
        let key = ObjectKey::new(own.namespace.as_deref().unwrap_or_default(), name);
        matches!(self.shared.caches.lookup("Service", &key), Owned::There(entry) if entry.owner == own.uid)
    }

    fn endpoint(&self) -> String {
        let name = name_in_group(self.database);
        self.home()
            .map_or_else(String::new, |home| home.endpoint(self.database, &name))
    }

    /// As they are to be, once the database is made.
    fn objects(&self) -> Option<DatabaseObjects> {
        let actual = self.actual()?;
        // Without a signing key, or with two tokens in one Secret, the existing objects are left unchanged.
        let is_lost = self.keys.as_ref().is_some_and(|keys| keys.ring.is_lost());
        if is_lost || shared_secret(self.database).is_some() {
            return None;
        }
        let group = self.group.as_ref()?;
        let tokens: Vec<(String, String)> = self
            .token_secrets()
            .map(|(secret, access, permissions)| (secret, self.token(group, actual, access, permissions)))
            .collect();
        let secrets: Vec<TokenSecret<'_>> = tokens
            .iter()
            .map(|(secret, token)| TokenSecret { secret, token })
            .collect();
        Some(database_objects(
            self.database,
            self.home()?,
            actual.name.as_str(),
            &secrets,
        ))
    }

    pub(super) fn token(
        &self,
        group: &ReplicationGroup,
        actual: &DatabaseInfo,
        access: Access,
        permissions: &[String],
    ) -> String {
        let Some(key) = self.signer() else {
            return String::new();
        };
        key.database_token(
            &actual.id.to_string(),
            access_claim(access),
            permissions,
            token_expiry(group),
        )
    }
}

/// What a node says about the database with this name.
pub(super) async fn found(node: &Client, name: &str) -> Seen<Option<DatabaseInfo>> {
    let Ok(name) = name.parse::<DatabaseName>() else {
        return Seen::Known(None);
    };
    match node.get_database(&name).await {
        Ok(actual) => Seen::Known(Some(actual)),
        Err(error) if error.kind() == Kind::NotFound => Seen::Known(None),
        Err(error) => {
            tracing::info!(%error, %name, "failed to query a database");
            Seen::Unknown
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    #[test]
    fn a_long_wait_makes_reconciles_less_frequent() {
        let seconds = |waited: u64| {
            let since = Timestamp::now() - Duration::from_secs(waited);
            let ready = json!({"type": "Ready", "status": "False", "reason": "Refused", "message": "", "lastTransitionTime": since.to_string()});
            let status = serde_json::from_value(json!({"conditions": [ready]})).expect("a status");
            backoff(&status, AGAIN_WAITING_MAX).as_secs()
        };
        assert_eq!([0, 300, 86_400].map(seconds), [0, 30, 120]);
    }
}
