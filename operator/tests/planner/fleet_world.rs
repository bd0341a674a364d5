//! A model of a Fleet's groups: how they start, restart, drain, fail and report.

use kube::ResourceExt;
use orion_api::admin::{self, FleetGroup};
use orion_crds::condition::Status;
use orion_crds::fleet::FleetStatus;
use orion_crds::group::{Automation, DeletionPolicy, Phase};
use orion_crds::{Fleet, ReplicationGroup};
use orion_operator::plan::{
    Decision, FleetObserved, FleetPlan, FleetStep, GroupOfFleet, plan_fleet, text_of,
};
use orion_plan::{Finding, timed};
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

pub const MINUTE: u64 = 60_000;
pub const HOUR: u64 = 60 * MINUTE;
pub const DAY: u64 = 24 * HOUR;

/// How long a group needs to start or to restart its pods, and a standby to load its source.
pub const START: u64 = 5 * MINUTE;

/// An image with this name does not start. The others are named for the format level that they support.
pub const BAD_IMAGE: &str = "orion:bad";

/// The databases that a drain moves in an hour, and those that the rebalancer moves out of one group.
const DRAINED_HOURLY: u64 = 20_000;
const REBALANCED_HOURLY: u64 = 5_000;

#[derive(Clone, Copy, Debug, PartialEq)]
pub enum Health {
    Serves,
    /// It has stopped, and no group has taken it over yet.
    Silent,
    TakenOver,
}

pub struct Group {
    pub object: Arc<ReplicationGroup>,
    pub health: Health,
    pub databases: u64,
    pub bytes: u64,
    pub load: f64,
    pub pinned: u64,
    pub level: u32,
    pub zone: &'static str,
    pub needed_by: Option<String>,
    pub created_ms: u64,
    /// When its last dropped database is purged.
    pub dropped_until_ms: u64,
    ready_ms: u64,
    /// When each standby has loaded it.
    pub standbys: BTreeMap<String, u64>,
}

impl Group {
    pub fn is_open(&self) -> bool {
        self.health == Health::Serves && self.object.has_begun() && self.object.spec.schedulable
    }

    pub fn limit(&self) -> u64 {
        self.object.spec.limits.databases.into()
    }

    pub fn image(&self) -> &str {
        self.object.spec.image.as_deref().expect("an image")
    }

    fn supported_level(&self) -> u32 {
        self.image()
            .trim_start_matches("orion:")
            .parse()
            .unwrap_or(self.level)
    }
}

pub struct World {
    pub now_ms: u64,
    pub fleet: Fleet,
    pub groups: BTreeMap<String, Group>,
    /// The time, the action and the group of each decision.
    pub log: Vec<(u64, &'static str, String)>,
    names: BTreeSet<String>,
}

fn merge(into: &mut Value, change: &Value) {
    match change.as_object().filter(|_| into.is_object()) {
        Some(fields) => fields
            .iter()
            .for_each(|(name, value)| merge(&mut into[name], value)),
        None => into.clone_from(change),
    }
}

impl World {
    /// A Fleet with three groups of 100 databases at most, and `more` in its spec.
    pub fn new(more: Value) -> World {
        let template = json!({
            "memberSets": [{"name": "a", "replicas": 3, "storage": {"size": "1Gi"}}],
            "objectStore": {"url": "s3://bucket"}, "limits": {"databases": 100}, "deleteProtection": true
        });
        let spec = json!({"template": {"spec": template}, "groups": {"min": 3}});
        let object = json!({"metadata": {"name": "shop", "namespace": "ns", "uid": "uid"}, "spec": spec});
        let mut world = World {
            now_ms: 1000 * DAY,
            fleet: serde_json::from_value(object).expect("a Fleet"),
            groups: BTreeMap::new(),
            log: Vec::new(),
            names: BTreeSet::new(),
        };
        world.change(more);
        world.run(HOUR);
        world
    }

    pub fn change(&mut self, change: Value) {
        let mut spec = json!(self.fleet.spec);
        merge(&mut spec, &change);
        self.fleet.spec = serde_json::from_value(spec).expect("a spec");
    }

    pub fn set_image(&mut self, image: &str) {
        self.change(json!({"template": {"spec": {"image": image}}}));
    }

    pub fn status(&self) -> &FleetStatus {
        self.fleet.status.as_ref().expect("a status")
    }

    /// The groups that got an action, in order.
    pub fn got(&self, action: &str) -> Vec<String> {
        let entries = self.log.iter().filter(|entry| entry.1 == action);
        entries.map(|entry| entry.2.clone()).collect()
    }

    pub fn name(&self, place: usize) -> String {
        self.groups.keys().nth(place).expect("a group").clone()
    }

    pub fn group(&mut self, name: &str) -> &mut Group {
        self.groups.get_mut(name).expect("a group")
    }

    pub fn fill(&mut self, databases: u64) {
        self.groups
            .values_mut()
            .for_each(|group| group.databases = databases);
    }

    /// Adds a group that a person has written.
    pub fn add_foreign(&mut self, name: &str, databases: u64) {
        let spec = self.groups.values().next().expect("a group").object.spec.clone();
        let mut object = ReplicationGroup::new(name, spec);
        object.spec.failover.standby_groups.clear();
        self.create(object);
        self.group(name).databases = databases;
    }

    /// The standbys that could take a group over now.
    pub fn fresh_standbys(&self, source: &Group) -> Vec<String> {
        let can_take = |name: &String| {
            let standby = self.groups.get(name);
            standby.is_some_and(|standby| {
                standby.is_open() && standby.databases + source.databases <= standby.limit()
            })
        };
        let loaded = source
            .standbys
            .iter()
            .filter(|(_, loaded_ms)| **loaded_ms <= self.now_ms);
        loaded.map(|(name, _)| name.clone()).filter(can_take).collect()
    }

    pub fn take_over(&mut self, name: &str) {
        let taker = self.fresh_standbys(&self.groups[name]).into_iter().next();
        let lost = self.group(name);
        lost.health = Health::TakenOver;
        let databases = std::mem::take(&mut lost.databases);
        self.group(&taker.expect("a standby")).databases += databases;
    }

    pub fn reports(&self) -> Vec<FleetGroup> {
        let report = |(name, group): (&String, &Group)| {
            let age_ms = if group.health == Health::Silent {
                2 * MINUTE
            } else {
                0
            };
            FleetGroup {
                name: name.parse().expect("a name"),
                incarnation: 1,
                url: String::new(),
                reported_at_ms: self.now_ms - age_ms,
                region: None,
                rebalance: admin::Rebalance::Auto,
                format_level: group.level,
                requires_tokens: true,
                token_keys: Vec::new(),
                uses_tls: false,
                durability: Default::default(),
                closed: (!group.is_open()).then(|| "it is closed".into()),
                unsettled: (group.ready_ms > self.now_ms).then(|| "has a member that is down".into()),
                databases: group.databases,
                databases_max: group.limit(),
                size_bytes: group.bytes,
                capacity_bytes: None,
                pinned: group.pinned,
                dropped: u64::from(group.dropped_until_ms > self.now_ms),
                requests_per_second: 0.0,
                load: group.load,
                cores: 4.0,
                earlier: Vec::new(),
                earlier_bytes: Vec::new(),
                weekly_peaks: Vec::new(),
                moving: 0,
                moved_at_ms: 0,
                movable: Vec::new(),
            }
        };
        let has_report =
            |(_, group): &(&String, &Group)| group.object.has_begun() && group.health != Health::TakenOver;
        self.groups.iter().filter(has_report).map(report).collect()
    }

    pub fn observed(&self) -> FleetObserved {
        let mut groups = Vec::from_iter(self.groups.values());
        groups.sort_by_key(|group| group.created_ms);
        let seen = |group: &Group| GroupOfFleet {
            object: Arc::clone(&group.object),
            fresh_standbys: self.fresh_standbys(group),
            needed_by: group.needed_by.clone(),
        };
        let described = admin::Fleet {
            name: "shop".into(),
            groups: self.reports(),
            plan: Vec::new(),
            waiting: None,
            full_in_days: None,
            interval_ms: Some(10_000),
        };
        FleetObserved {
            fleet: self.fleet.clone(),
            groups: groups.into_iter().map(seen).collect(),
            described: Some(described).filter(|described| !described.groups.is_empty()),
            default_image: "orion:7".into(),
        }
    }

    pub fn plan_of(&self, observed: &FleetObserved) -> FleetPlan {
        plan_fleet(observed, &text_of(self.now_ms))
    }

    /// Reconciles until nothing is left to do now. Returns whether the Fleet has decided anything.
    pub fn reconcile(&mut self) -> bool {
        for round in 0..10 {
            self.update_statuses();
            let plan = self.plan_of(&self.observed());
            self.fleet.status = Some(plan.status);
            if plan.decisions.is_empty() {
                return round > 0;
            }
            plan.decisions
                .into_iter()
                .for_each(|decision| self.apply(decision));
        }
        panic!(
            "the Fleet does not settle: {:?}",
            &self.log[self.log.len() - 10..]
        );
    }

    pub fn run(&mut self, time_ms: u64) {
        for _ in 0..time_ms / START {
            self.pass(START);
            self.reconcile();
        }
    }

    /// Whether a group or a standby is starting.
    pub fn is_busy(&self) -> bool {
        let times = |group: &Group| group.standbys.values().copied().fold(group.ready_ms, u64::max);
        self.groups.values().any(|group| times(group) > self.now_ms)
    }

    /// Lets time pass, in which drains and the rebalancer move databases.
    pub fn pass(&mut self, time_ms: u64) {
        const PARTS: u64 = 10;
        self.now_ms += time_ms;
        let rebalances = self
            .groups
            .values()
            .all(|group| group.ready_ms <= self.now_ms && group.health != Health::Silent);
        for _ in 0..PARTS {
            let draining = self
                .groups
                .iter()
                .find(|(_, group)| group.object.spec.drain && group.databases > 0);
            let mut open = Vec::from_iter(self.groups.iter().filter(|(_, group)| group.is_open()));
            open.sort_by_key(|(_, group)| group.databases);
            let (Some(emptiest), Some(fullest)) = (open.first().copied(), open.last().copied()) else {
                return;
            };
            let mean = open.iter().map(|(_, group)| group.databases).sum::<u64>() / open.len() as u64;
            let gap = fullest.1.databases - emptiest.1.databases;
            let part = |hourly: u64| hourly * emptiest.1.limit() * time_ms / (100_000 * HOUR * PARTS) + 1;
            let (source, count) = match draining {
                Some((name, group)) => (name, group.databases.min(part(DRAINED_HOURLY))),
                None if rebalances && gap * 100 > mean.max(10) * 15 => {
                    (fullest.0, (gap / 2).min(part(REBALANCED_HOURLY)))
                }
                None => return,
            };
            let [source, target] = [source, emptiest.0].map(String::clone);
            self.group(&source).databases -= count;
            self.group(&target).databases += count;
        }
    }

    fn create(&mut self, mut object: ReplicationGroup) {
        let name = object.name_any();
        assert!(self.names.insert(name.clone()), "the name {name} has returned");
        assert_eq!(
            object.spec.update.finalize,
            Automation::Automatic,
            "{name} would stay at an old level"
        );
        object.metadata.generation = Some(1);
        object.metadata.creation_timestamp =
            serde_json::from_value(json!(text_of(self.now_ms))).expect("a time");
        let group = Group {
            object: Arc::new(object),
            health: Health::Serves,
            databases: 0,
            bytes: 0,
            load: 0.0,
            pinned: 0,
            level: 0,
            zone: "a",
            needed_by: None,
            created_ms: self.now_ms,
            dropped_until_ms: 0,
            ready_ms: self.now_ms + START,
            standbys: BTreeMap::new(),
        };
        self.groups.insert(name, group);
    }

    fn apply(&mut self, decision: Decision) {
        let now_ms = self.now_ms;
        self.log.push((now_ms, decision.action, decision.group.clone()));
        let name = &decision.group;
        let is_own = |group: &Group| {
            group
                .object
                .labels()
                .contains_key("orion-db.dev/managed-by-fleet")
        };
        assert!(self.groups.get(name).is_none_or(is_own), "{decision:?}");
        match decision.step {
            FleetStep::Create(object) => self.create(*object),
            FleetStep::Change { before, mut after } => {
                let group = self.group(name);
                if after.spec.image != before.spec.image || after.spec.update != before.spec.update {
                    group.ready_ms = now_ms + START;
                }
                let named = Vec::from_iter(
                    after
                        .spec
                        .failover
                        .standby_groups
                        .iter()
                        .map(|standby| &standby.name),
                );
                group.standbys.retain(|standby, _| named.contains(&standby));
                for standby in named {
                    group.standbys.entry(standby.clone()).or_insert(now_ms + START);
                }
                after.metadata.generation = before.metadata.generation.map(|generation| generation + 1);
                group.object = Arc::from(after);
            }
            FleetStep::RaiseFormat(_) => {
                let group = self.group(name);
                group.level = group.supported_level();
            }
            FleetStep::Delete(object) => {
                let group = self.groups.remove(name).expect("a group");
                assert!(!object.spec.delete_protection, "admission would refuse it");
                assert_eq!((group.databases, &group.needed_by), (0, &None), "{name}");
                let is_named =
                    |source: &Group| source.health == Health::Serves && source.standbys.contains_key(name);
                assert!(!self.groups.values().any(is_named), "{name} is a standby");
                match group.health {
                    Health::TakenOver => assert!(
                        object.spec.hibernated && object.spec.deletion_policy == DeletionPolicy::Retain
                    ),
                    _ => assert!(
                        group.dropped_until_ms <= now_ms
                            && object.spec.deletion_policy == DeletionPolicy::Delete
                    ),
                }
            }
        }
    }

    /// What the groups' own reconciles do.
    fn update_statuses(&mut self) {
        let now = text_of(self.now_ms);
        for group in self.groups.values_mut() {
            let has_started = group.ready_ms <= self.now_ms;
            let is_halted = group.image() == BAD_IMAGE && has_started;
            let is_ready = group.health == Health::Serves && has_started && !is_halted;
            if is_ready && group.object.spec.update.finalize == Automation::Automatic {
                group.level = group.level.max(group.supported_level());
            }
            let is_pending = has_started && group.level < group.supported_level();
            let object = Arc::make_mut(&mut group.object);
            let status = object.status.get_or_insert_default();
            if is_ready && status.group_id.is_none() {
                status.group_id = Some("id".into());
            }
            let finding = |type_, holds: bool, reason| {
                Finding::new(
                    type_,
                    if holds { Status::True } else { Status::False },
                    reason,
                    "as modelled",
                )
            };
            let mut findings = vec![
                finding("Ready", is_ready, "AsWished"),
                finding(
                    "QuorumHealthy",
                    group.health == Health::Serves && status.group_id.is_some(),
                    "AsWished",
                ),
                finding(
                    "UpdateFinalized",
                    !is_pending,
                    if is_pending { "FormatPending" } else { "AsWished" },
                ),
                finding("TakenOver", group.health == Health::TakenOver, "TakenOver"),
                finding("Stalled", is_halted, "RollHalted"),
            ];
            findings.extend(
                object
                    .spec
                    .drain
                    .then(|| finding("Drained", group.databases == 0, "AsWished")),
            );
            status.conditions = timed(findings, &status.conditions, None, &now);
            status.phase = Some(if group.health == Health::Serves {
                Phase::Ready
            } else {
                Phase::Failed
            });
            status.fleet = Some("shop".into());
            status.format_version = Some(group.level).filter(|level| *level > 0);
            status.observed_generation = object.metadata.generation;
            if status.members.first().and_then(|member| member.zone.as_deref()) != Some(group.zone) {
                status.members =
                    serde_json::from_value(json!([{"pod": "pod", "zone": group.zone}])).expect("members");
            }
        }
    }
}
