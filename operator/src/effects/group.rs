//! Reconciles one ReplicationGroup. [`Reconciler`] observes the group and its nodes, plans, writes the status
//! and applies the actions.

use super::catalogs::Catalog;
use super::clients::Transport;
use super::health_poll::HealthSnapshot;
use super::key_ring::KeyRing;
use super::nodes::{NodeReports, Nodes};
use super::objects::{Ensured, Objects, title};
use super::{
    Error, Shared, drain, failover, fleet, following, forwarding, home, locate, machines, now, observe,
    rotation, secrets, status,
};
use crate::cache::{NamespaceSeen, ObjectKey, Target, key_of_group};
use crate::names::{self, MemberName};
use crate::plan::{
    Credentials, DatabasesSeen, GroupSeen, MemberSeen, Notice, Observed, Plan, Seen, configured,
    group_notices, is_finished, lint, plan_group, shown_size, target_of, voters_now,
};
use crate::render::{Context, TEMPLATE_REVISION, fleet_service, group_objects};
use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::api::DeleteParams;
use kube::{Api, Resource, ResourceExt};
use orion_api::admin::Database as DatabaseInfo;
use orion_api::client::Client;
use orion_crds::ReplicationGroup;
use orion_crds::condition::Status;
use orion_crds::database::Phase;
use orion_crds::group::{AuthMode, ReplicationGroupStatus, TlsPolicy, condition, reason};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::{Duration, Instant};

/// The retry interval for actions that the API server refused. A change of the spec triggers a reconcile at
/// once.
const AGAIN_REFUSED: Duration = Duration::from_secs(10);

/// The minimum time between updates of the database count in a status. Each update triggers a reconcile that
/// lists all databases, which would run continuously while many are being created.
pub(super) const COUNTED_FOR: Duration = Duration::from_secs(2);

/// Observes, plans, writes the status and applies the actions. Returns the longest time until the next
/// reconcile.
pub async fn reconcile_group(shared: &Shared, group: &ReplicationGroup) -> Result<Duration, Error> {
    let api: Api<ReplicationGroup> =
        Api::namespaced(shared.client.clone(), &group.namespace().unwrap_or_default());
    if group.metadata.deletion_timestamp.is_none()
        && let Some(written) = status::finalize(&api, &shared.writes, group, true).await?
    {
        shared.caches.wrote_group(written);
    }
    if fleet::join(shared, &api, group).await? {
        return Ok(Duration::from_millis(500));
    }
    let key = ObjectKey::of(&group.metadata);
    let mut reconciler = Reconciler::new(shared, group).await?;
    let mut plan = reconciler.plan()?;
    if reconciler.may_write() && !plan.may_go {
        reconciler.apply_objects(&plan).await?;
        // What is in the way is known now.
        plan = reconciler.plan()?;
    }
    let before = group.status.as_ref();
    let counted = before.and_then(|before| before.databases.clone());
    let is_other = counted != plan.status.databases;
    let is_count_due = is_other && shared.kept.counted.has(&key.to_string(), Instant::now());
    if is_count_due {
        plan.status.databases = counted;
    } else if is_other {
        shared.kept.counted.note(key.to_string(), Instant::now());
    }
    let written = status::write(&api, &shared.writes, group, before, &plan.status).await?;
    if plan.may_go {
        status::finalize(&api, &shared.writes, written.as_ref().unwrap_or(group), false).await?;
        return Ok(Duration::from_secs(60));
    }
    if let Some(written) = written {
        let nothing = ReplicationGroupStatus::default();
        reconciler.publish(group_notices(before.unwrap_or(&nothing), &plan.status));
        shared.caches.wrote_group(written);
    }
    reconciler.wake_databases(&plan);
    let has_settings = reconciler.send_settings(&plan.drain).await?;
    if reconciler.observed.is_held {
        return Ok(AGAIN_REFUSED);
    }
    let refusals = reconciler.carry_out_all(&plan.actions).await?;
    shared.kept.refusals.keep(key.clone(), refusals);
    let rotates = reconciler.rotate().await?;
    let drains = match has_settings {
        true => reconciler.carry_out_drain(&plan.drain).await?,
        false => Some(drain::AGAIN_WAITING),
    };
    let pairs = reconciler
        .keep_pair(plan.drain.settings.start_witnessed.as_ref())
        .await?;
    reconciler.rebalance().await?;
    let ready = plan.status.conditions.first();
    let is_ready = ready.is_some_and(|ready| ready.status == Status::True);
    let is_only_refused = ready.is_some_and(|ready| {
        [reason::REFUSED, reason::NAME_TAKEN, reason::CONFIG_REFUSED].contains(&ready.reason.as_str())
    });
    let again = match (plan.actions.is_empty(), is_ready) {
        (false, _) if reconciler.has_only_refused(&plan) => AGAIN_REFUSED,
        (false, _) if shared.kept.refusals.waits(&key) => AGAIN_BUDGET,
        (false, _) => Duration::from_millis(500),
        (true, _) if let Some(again) = drains.or(pairs) => again,
        (true, _) if rotates => Duration::from_secs(1),
        (true, _) if is_count_due => COUNTED_FOR,
        (true, false) if is_only_refused => AGAIN_REFUSED,
        (true, false) => Duration::from_secs(2),
        (true, true) => again_ready(shared.caches.groups.count(), shared.caches.databases.count()),
    };
    if let Some(snapshot) = reconciler.snapshot {
        shared
            .kept
            .health_pollers
            .watch(key, snapshot, again, Arc::clone(&shared.wake));
    }
    Ok(again)
}

/// The reconcile interval of a ready group whose objects and [`HealthSnapshot`] are unchanged. It refreshes
/// database sizes and member lag.
///
/// LIMIT: a reconcile costs CPU per group and per database. Above 8 groups or 800 databases the interval
/// grows, up to 40 s.
fn again_ready(groups: usize, databases: usize) -> Duration {
    Duration::from_secs(groups.max(databases / 100).clamp(8, 40) as u64)
}

/// While a disruption budget lets no pod go.
const AGAIN_BUDGET: Duration = Duration::from_secs(2);

/// A group that could write nothing for so long is said to its Databases too. An election is over before.
const NO_QUORUM: SignedDuration = SignedDuration::from_secs(10);

pub(super) struct Reconciler<'a> {
    pub(super) shared: &'a Shared,
    pub(super) group: &'a ReplicationGroup,
    image: String,
    /// With the version of its Secret.
    pub(super) ring: Option<(KeyRing, u64)>,
    /// The same of its fleet.
    pub(super) fleet_ring: Option<(KeyRing, u64)>,
    public_keys: Vec<String>,
    /// Whether its own Secrets could be read and made.
    has_secrets: bool,
    pub(super) observed: Observed,
    pub(super) leader: Option<Client>,
    /// Its nodes, and how they were.
    snapshot: Option<(Nodes, HealthSnapshot)>,
    /// How its nodes are spoken with.
    pub(super) transport: Transport,
}

impl<'a> Reconciler<'a> {
    async fn new(shared: &'a Shared, group: &'a ReplicationGroup) -> Result<Reconciler<'a>, Error> {
        let written = group.status.as_ref().and_then(|status| status.image.clone());
        let image = group
            .spec
            .image
            .clone()
            .or(written)
            .unwrap_or_else(|| shared.image.clone());
        let mut found = observe::members(shared, group);
        machines::observe(shared, group, &mut found.members).await;
        let own = match secrets::of_group(shared, group, &image, all_ready(&found.members)).await {
            Err(error) if error.of_secrets().is_some() => secrets::Own {
                refused: error.of_secrets(),
                ..secrets::Own::default()
            },
            own => own?,
        };
        let (ring, refused) = (own.ring, own.refused);
        found.foreign.extend(own.foreign);
        let namespace = group.namespace().unwrap_or_default();
        let keys = ring.as_ref().map(|(ring, _)| ring);
        let signs = keys.filter(|_| group.spec.auth.mode == AuthMode::Token);
        let transport = secrets::transport(shared, group).await?;
        let access = (signs.map(|ring| &ring.key), &transport);
        let name = group.name_any().parse().ok();
        let nodes = name.map(|name| Nodes::new(name, &found.pods, shared, access));
        let reported = match &nodes {
            Some(nodes) => nodes.ask(group).await,
            None => NodeReports::nothing(),
        };
        for (member, version) in &reported.versions {
            let seen = found.members.get_mut(member);
            if let Some(pod) = seen.and_then(|seen| seen.pod.as_mut()) {
                pod.version = Some(version.clone());
            }
        }
        for (member, seen) in &mut found.members {
            seen.disk = reported.disks.get(member).copied();
        }
        let has_secrets = refused.is_none();
        let listed = match &reported.leader {
            Some(leader) => databases(shared, group, leader).await,
            None => None,
        };
        let (databases, catalog) = listed.unzip();
        let drain = drain::observe(shared, group, reported.of_leader.as_ref(), catalog.as_deref()).await?;
        let has_moves = drain.settings.is_some();
        following::note(shared, group, &reported).await;
        let (trusted, trusted_are) = secrets::trusted(shared, group).await?;
        let mut public_keys = keys.map_or_else(Vec::new, KeyRing::public);
        // Without its own key a group is not begun.
        if !public_keys.is_empty() {
            let of_fleet = own
                .fleet_ring
                .iter()
                .flat_map(|(ring, _)| [ring.public(), ring.inherited.clone()].concat());
            public_keys.extend(Vec::from_iter(of_fleet.filter(|key| !public_keys.contains(key))));
            public_keys.extend(trusted);
        }
        let credentials = match secrets::credentials(shared, group).await {
            Credentials::Valid => trusted_are,
            other => other,
        };
        let is_deleting = group.metadata.deletion_timestamp.is_some();
        let home = match is_deleting {
            true => home::namespace(shared, &namespace).await?,
            false => Some(NamespaceSeen::default()),
        };
        let observed = Observed {
            is_held: !found.foreign.is_empty() || refused.is_some(),
            namespace_goes: home.is_none_or(|home| home.is_terminating),
            keys: rotation::observe(shared, group, keys, &found.members, &reported),
            group: group.clone(),
            members: found.members,
            membership: reported.membership,
            answers: reported.problems,
            credentials,
            certificates: secrets::certificates(shared, group).await,
            recovery: found.recovery,
            check: found.check,
            databases: databases.map_or(Seen::Unknown, Seen::Known),
            drain,
            failover: failover::observe(shared, group, reported.of_leader.as_ref()).await?,
            last_departure: match reported.leader.as_ref().filter(|_| is_deleting && has_moves) {
                Some(leader) => forwarding::last_departure(shared, group, leader).await,
                None => Seen::Known(None),
            },
            referring: match is_deleting {
                true => referring(shared, group, catalog.as_deref()).await?,
                false => Vec::new(),
            },
            foreign: found.foreign,
            refused,
            refusals: shared.kept.refusals.of(&ObjectKey::of(&group.metadata)),
        };
        Ok(Reconciler {
            shared,
            group,
            image,
            ring,
            fleet_ring: own.fleet_ring,
            public_keys,
            has_secrets,
            observed,
            leader: reported.leader,
            snapshot: nodes.map(|nodes| (nodes, reported.snapshot)),
            transport,
        })
    }

    pub(super) fn context(&self) -> Context<'_> {
        Context {
            group: self.group,
            image: &self.image,
            public_keys: &self.public_keys,
            domain: &self.shared.domain,
            revision: TEMPLATE_REVISION,
        }
    }

    fn plan(&self) -> Result<Plan, Error> {
        let plan = plan_group(&self.observed, &self.context(), &now());
        let objections = lint(&self.observed, &plan.actions);
        match objections.is_empty() {
            true => Ok(plan),
            false => Err(Error::Plan(objections.join("; "))),
        }
    }

    /// Whether all that is to be done was refused last time.
    fn has_only_refused(&self, plan: &Plan) -> bool {
        plan.actions
            .iter()
            .all(|action| self.observed.was_refused(action))
    }

    /// Databases that still say that they are ready while the group has had no quorum for a while, or whose
    /// Secrets have the authority that was there before. Others are woken by each change of the group.
    fn wake_databases(&self, plan: &Plan) {
        let key = ObjectKey::of(&self.group.metadata);
        let is_other = self.shared.kept.authorities.changes(&key, &self.transport);
        let conditions = &plan.status.conditions;
        let quorum = conditions.iter().find(|it| it.type_ == condition::QUORUM_HEALTHY);
        let since = quorum
            .filter(|quorum| quorum.status != Status::True)
            .and_then(|quorum| quorum.last_transition_time.parse::<Timestamp>().ok());
        let is_cut_off = since.is_some_and(|since| Timestamp::now().duration_since(since) >= NO_QUORUM);
        if !is_other && !is_cut_off {
            return;
        }
        for (key, database) in self.shared.caches.databases_of(&key) {
            let phase = database.status.as_ref().and_then(|status| status.phase);
            if phase == Some(Phase::Ready) {
                (self.shared.wake)(Target::Database(key));
            }
        }
    }

    pub(super) fn publish(&self, notices: impl IntoIterator<Item = Notice>) {
        self.shared.events.publish(&self.group.object_ref(&()), notices);
    }

    pub(super) fn may_write(&self) -> bool {
        let is_paused = self
            .group
            .annotations()
            .get(names::PAUSED)
            .is_some_and(|value| value == "true");
        !is_paused
    }

    pub(super) fn objects(&self) -> Objects<'_> {
        Objects::of(self.shared)
    }

    /// Whether members must not be created or changed without this object. Without it, pods would not start,
    /// not find each other, or accept unauthenticated peers, or applications would send their tokens to
    /// another owner's Service.
    fn is_needed(&self, object: &serde_json::Value) -> bool {
        let (kind, name) = (&object["kind"], &object["metadata"]["name"]);
        let group = self.group.name_any();
        let is_open = self.group.spec.tls.peers == TlsPolicy::Disabled;
        !self.group.has_begun()
            || kind == "ConfigMap"
            || kind == "ServiceAccount"
            || *name == format!("{group}-peers")
            || (kind == "Service" && *name == group)
            || object["metadata"]["labels"][names::FLEET].is_string()
            || (kind == "NetworkPolicy" && is_open)
    }

    /// Applies the Services, the ConfigMap and similar objects. The ConfigMap precedes the pods that mount
    /// it.
    ///
    /// INVARIANT: nothing is written while one of the group's Secrets is missing, damaged or has another
    /// owner. Nodes without keys would accept any client, and cert-manager would overwrite that Secret.
    /// Tested by `nothing_is_made_beside_a_foreign_secret`.
    ///
    /// INVARIANT: one failing object blocks neither the other objects, nor the status, nor the repair of
    /// members that do not need it. Tested by `a_webhook_that_is_away_leaves_no_status_behind`.
    async fn apply_objects(&mut self, plan: &Plan) -> Result<(), Error> {
        // The key Secret is not recreated for a group that is being deleted.
        let has_keys = self.group.spec.auth.mode != AuthMode::Token || !self.public_keys.is_empty();
        if !self.observed.foreign.is_empty() || !self.has_secrets || !has_keys {
            return Ok(());
        }
        let members = configured(&self.observed, &plan.actions);
        let voters = voters_now(&self.observed, &plan.actions);
        let mut objects = group_objects(&self.context(), &members, voters);
        if let Some(key) =
            fleet::key_of(self.group).filter(|_| self.group.metadata.deletion_timestamp.is_none())
        {
            objects.wanted.push(fleet_service(
                &key,
                &fleet::members_with(self.shared, &key, self.group),
            ));
        }
        objects.wanted.extend(self.token_secrets());
        objects.unwanted.extend(self.undeclared_token_secrets().await?);
        for object in &objects.wanted {
            match self.objects().ensure(object).await {
                Ok(Ensured::Right) => {}
                Ok(Ensured::Foreign) => {
                    self.observed.foreign.push(title(object));
                    self.observed.is_held |= self.is_needed(object);
                }
                Err(error) => {
                    // A budget that is left behind would let too many of the voters go that this plan adds.
                    let is_budget = object["kind"] == "PodDisruptionBudget" && error.refusal().is_none();
                    let is_behind = is_budget && voters > voters_now(&self.observed, &[]);
                    self.observed.is_held |= self.is_needed(object) || is_behind;
                    self.note_refusal(object, error)?;
                }
            }
        }
        for object in &objects.unwanted {
            let removed = match object["kind"] == "ServiceMonitor" {
                true => self.objects().remove_unwatched(object).await.map(drop),
                false => self
                    .objects()
                    .remove(object, &DeleteParams::default())
                    .await
                    .map(drop),
            };
            removed.or_else(|error| self.note_refusal(object, error))?;
        }
        if let Err(error) = self.pass_metadata_on().await {
            let why = error.into_reason("a Secret or a disk")?;
            self.observed.refused = Some(format!("the API server refuses spec.inheritedMetadata: {why}"));
        }
        Ok(())
    }

    fn note_refusal(&mut self, object: &serde_json::Value, error: Error) -> Result<(), Error> {
        let title = title(object);
        let why = not_installed(object, &error).map_or_else(|| error.into_reason(&title), Ok)?;
        self.observed.refused = Some(format!("the API server refuses {title}: {why}"));
        Ok(())
    }
}

/// The message for an object whose third-party CRD is not installed.
fn not_installed(object: &serde_json::Value, error: &Error) -> Option<String> {
    let is_theirs = ["Certificate", "ServiceMonitor"]
        .iter()
        .any(|kind| object["kind"] == *kind);
    (is_theirs && error.is_not_found()).then(|| {
        format!(
            "{} is not installed in this cluster",
            object["apiVersion"].as_str().unwrap_or_default()
        )
    })
}

/// Whether all nodes that run are ready.
fn all_ready(members: &BTreeMap<MemberName, MemberSeen>) -> bool {
    let mut pods = members.values().filter_map(|member| member.pod.as_ref());
    pods.all(|pod| pod.is_ready || !pod.is_running || pod.is_terminating)
}

/// Database objects that refer to the group, or that it still serves.
///
/// INVARIANT: objects in namespaces that the group never admitted do not count, whatever their status says.
/// The group's owner could not delete them, and so could never delete the group. Tested by
/// `a_database_that_was_never_let_in_does_not_keep_the_group`.
async fn referring(
    shared: &Shared,
    group: &ReplicationGroup,
    catalog: Option<&Catalog>,
) -> Result<Vec<String>, Error> {
    let mut names = arriving(shared, group, catalog);
    for (key, database) in shared.caches.databases_of(&ObjectKey::of(&group.metadata)) {
        let status = database.status.as_ref();
        if status.is_none_or(|status| status.database_id.is_none()) {
            let namespace = home::namespace_of(shared, &database, Some(group)).await?;
            if home::see_group(group, &database, namespace.as_ref()) == GroupSeen::Refuses {
                continue;
            }
        }
        names.push(key.to_string());
    }
    names.sort();
    names.dedup();
    Ok(names)
}

/// Database objects whose databases are moving into the group, or have arrived before their status says so.
fn arriving(shared: &Shared, group: &ReplicationGroup, catalog: Option<&Catalog>) -> Vec<String> {
    let key = ObjectKey::of(&group.metadata);
    let held = catalog.iter().flat_map(|catalog| catalog.all());
    let mut ids: BTreeSet<String> = held.map(|actual| actual.id.to_string()).collect();
    shared.caches.moves.for_each(|_, object| {
        let started = object
            .status
            .as_ref()
            .filter(|status| status.started_at.is_some());
        if !is_finished(object) && key_of_group(&target_of(object)) == key {
            ids.extend(started.and_then(|status| status.database_id.clone()));
        }
    });
    let objects = shared.caches.databases.all(|_, database| {
        database.status.as_ref().is_some_and(|status| {
            let target = status
                .moving_to
                .as_ref()
                .filter(|_| status.phase == Some(Phase::Moving));
            target.is_some_and(|target| key_of_group(target) == key)
                || status.database_id.as_ref().is_some_and(|id| ids.contains(id))
        })
    });
    objects.into_iter().map(|(key, _)| key.to_string()).collect()
}

/// Lists the databases of the group, and wakes those that changed.
async fn databases(
    shared: &Shared,
    group: &ReplicationGroup,
    leader: &Client,
) -> Option<(DatabasesSeen, Arc<Catalog>)> {
    let key = ObjectKey::of(&group.metadata);
    let (catalog, before) = match shared.kept.catalogs.refresh(&key, leader).await {
        Ok(lists) => lists,
        Err(error) => {
            tracing::info!(%error, group = group.name_any(), "databases could not be listed");
            return None;
        }
    };
    let objects = shared.caches.databases_of(&key);
    let id = |database: &orion_crds::Database| database.status.as_ref()?.database_id.clone();
    let managed: BTreeSet<String> = objects.iter().filter_map(|(_, object)| id(object)).collect();
    let actual = catalog.all();
    let now: BTreeSet<String> = actual.iter().map(|actual| shown(actual)).collect();
    let then: BTreeSet<String> = before
        .iter()
        .flat_map(|before| before.all())
        .map(|actual| shown(&actual))
        .collect();
    if before.is_some() && now != then {
        let changed: BTreeSet<&str> = now
            .symmetric_difference(&then)
            .filter_map(|shown| shown.split(' ').next())
            .collect();
        for (key, object) in &objects {
            if id(object).is_some_and(|id| changed.contains(id.as_str())) {
                (shared.wake)(Target::Database(key.clone()));
            }
        }
    }
    let unmanaged = actual
        .iter()
        .filter(|actual| !managed.contains(&actual.id.to_string()));
    locate::announce(shared, &key, unmanaged.clone().map(Arc::as_ref));
    let mut unmanaged: Vec<String> = unmanaged.map(|actual| actual.name.to_string()).collect();
    unmanaged.sort();
    let total = u32::try_from(actual.len()).unwrap_or(u32::MAX);
    Some((DatabasesSeen { total, unmanaged }, catalog))
}

/// What a Database's status shows of it, after its id.
fn shown(actual: &DatabaseInfo) -> String {
    let size = shown_size(actual.size_bytes);
    format!(
        "{} {} {:?} {} {size} {:?} {:?} {} {:?} {:?}",
        actual.id,
        actual.name,
        actual.state,
        actual.epoch.0,
        actual.limits,
        actual.token_keys.own,
        actual.read_policy,
        actual.dropped_retention_ms,
        actual.operation
    )
}
