//! A model of one Database: its object, the group's database of that name, other users, and an operator that
//! may crash between any two actions. Random events are applied in any order.

use crate::database::{actual, observed};
use orion_api::DatabaseId;
use orion_api::admin::{ChangeDatabase, CreateDatabase, Database as DatabaseInfo, Limits};
use orion_crds::Database;
use orion_crds::database::{DatabaseStatus, Phase};
use orion_crds::group::DeletionPolicy;
use orion_operator::names;
use orion_operator::plan::{DatabaseAction, DatabaseObserved, GroupSeen, ObjectsSeen, Seen, plan_database};
use proptest::prelude::*;
use serde_json::{Value, json};

pub struct World {
    /// None: it is gone.
    object: Option<Database>,
    actual: Option<DatabaseInfo>,
    /// Whether the group's nodes answer.
    answers: bool,
    /// Whether the group writes a format with policies.
    knows_policies: bool,
    objects_are_right: bool,
    /// Databases that were made so far: an id is never used again.
    ids: u64,
    /// The database that the object's own request created.
    own: Option<DatabaseId>,
}

impl World {
    pub fn new() -> World {
        let object = json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database",
            "metadata": {"name": "app", "namespace": "prod", "uid": "uid-1"}, "spec": {"groupRef": {"name": "main"}}
        });
        World {
            object: Some(serde_json::from_value(object).expect("a database")),
            actual: None,
            answers: true,
            knows_policies: true,
            objects_are_right: false,
            ids: 0,
            own: None,
        }
    }

    pub fn status(&self) -> Option<&DatabaseStatus> {
        self.object.as_ref()?.status.as_ref()
    }

    /// A person changes the spec.
    pub fn set_spec(&mut self, change: Value) {
        let Some(object) = self.object.take() else { return };
        let mut object = serde_json::to_value(object).expect("JSON");
        for (field, value) in change.as_object().expect("a map") {
            object["spec"][field] = value.clone();
        }
        self.object = Some(serde_json::from_value(object).expect("a database"));
    }

    /// A person deletes the object.
    pub fn delete(&mut self) {
        let Some(object) = &mut self.object else { return };
        if object.metadata.finalizers.as_ref().is_none_or(Vec::is_empty) {
            self.object = None;
            return;
        }
        let time = json!("2026-01-01T00:00:00Z");
        object.metadata.deletion_timestamp = serde_json::from_value(time).expect("a time");
    }

    fn fresh(&mut self, limits: Limits) -> DatabaseInfo {
        self.ids += 1;
        let id = DatabaseId::from_bytes(u128::from(self.ids).to_be_bytes());
        DatabaseInfo {
            limits,
            ..actual(&id.to_string())
        }
    }

    fn observed(&self, database: &Database, refused: Option<String>) -> DatabaseObserved {
        let actual = match self.answers {
            true => Seen::Known(self.actual.clone()),
            false => Seen::Unknown,
        };
        DatabaseObserved {
            group: GroupSeen::There {
                is_ready: self.answers,
                is_schedulable: true,
                is_deleting: false,
            },
            objects: Some(ObjectsSeen {
                are_right: self.objects_are_right,
                ..ObjectsSeen::default()
            }),
            refused,
            ..observed(database.clone(), actual)
        }
    }

    /// One reconcile. The operator crashes after `most` actions, and then does not write the status. Returns
    /// the applied actions.
    pub fn reconcile(&mut self, most: usize) -> Vec<DatabaseAction> {
        let Some(object) = self.object.clone() else {
            return Vec::new();
        };
        let (mut object, mut refused) = (object, None);
        let mut actions = plan_database(&self.observed(&object, None), "2026-01-01T00:00:00Z").actions;
        let dies = most < actions.len();
        actions.truncate(most);
        for action in &actions {
            match action {
                DatabaseAction::AddFinalizer => {
                    let finalizers = object.metadata.finalizers.get_or_insert_default();
                    finalizers.push(names::FINALIZER.into());
                    self.object = Some(object.clone());
                }
                DatabaseAction::RemoveFinalizer => {
                    self.object = None;
                    return actions;
                }
                DatabaseAction::Create(desired) => match self.create(desired) {
                    Ok(id) => object.status.get_or_insert_default().database_id = Some(id.to_string()),
                    Err(why) => refused = Some(why),
                },
                DatabaseAction::Change(_, change) => refused = self.change(change).err().or(refused),
                DatabaseAction::ApplyObjects => self.objects_are_right = true,
                DatabaseAction::Drop(..) => self.drop_it(&object),
                DatabaseAction::Load(_) | DatabaseAction::Restore(_) | DatabaseAction::RestoreInPlace(..) => {
                    panic!("there is no source")
                }
                DatabaseAction::RunSql(_) => panic!("there are no migrations and no change feed"),
                DatabaseAction::StartMove(..)
                | DatabaseAction::CancelMove(..)
                | DatabaseAction::Standby(..) => {
                    panic!("there is no other group")
                }
            }
        }
        if !dies {
            let status = plan_database(&self.observed(&object, refused), "2026-01-01T00:00:00Z").status;
            let is_ready = status.phase == Some(Phase::Ready);
            assert!(!is_ready || self.objects_are_right, "Ready without its Secret");
            object.status = Some(status);
            self.object = Some(object);
        }
        actions
    }

    /// The same request never creates two databases, and never returns another object's.
    fn create(&mut self, desired: &CreateDatabase) -> Result<DatabaseId, String> {
        assert_eq!(desired.idempotency_key.as_deref(), Some("uid-1"));
        match (&self.actual, self.own) {
            (Some(actual), own) if Some(actual.id) == own => Ok(actual.id),
            (Some(_), _) => Err("the name is taken".into()),
            (None, Some(_)) => Err("it was made before, and dropped".into()),
            (None, None) => {
                let actual = self.fresh(desired.limits);
                self.own = Some(actual.id);
                let id = actual.id;
                self.actual = Some(actual);
                Ok(id)
            }
        }
    }

    fn change(&mut self, change: &ChangeDatabase) -> Result<(), String> {
        let asks_policies = change.read_policy.is_some() || change.dropped_retention_ms.is_some();
        if asks_policies && !self.knows_policies {
            return Err("the group writes an older format".into());
        }
        let actual = self.actual.as_mut().expect("it is there");
        assert_eq!(Some(actual.id), self.own, "another one's database was changed");
        actual.limits = change.limits.of(&actual.limits);
        actual.read_policy = change.read_policy.unwrap_or(actual.read_policy);
        actual.dropped_retention_ms = change.dropped_retention_ms.unwrap_or(actual.dropped_retention_ms);
        Ok(())
    }

    /// INVARIANT: nothing is dropped that nobody asked to be dropped, nor before it is known for how long its
    /// objects are to stay.
    fn drop_it(&mut self, object: &Database) {
        let actual = self.actual.take().expect("it is there");
        assert_eq!(Some(actual.id), self.own, "another one's database was dropped");
        assert!(
            object.metadata.deletion_timestamp.is_some(),
            "nobody deleted its object"
        );
        assert_eq!(object.spec.deletion_policy, DeletionPolicy::Delete);
        let retention = object
            .spec
            .tombstone_retention
            .std()
            .map(|time| time.as_millis() as u64);
        assert_eq!(actual.dropped_retention_ms, retention);
    }
}

#[derive(Clone, Debug)]
enum Event {
    Reconciler(usize),
    DesiredSpec(Value),
    Delete,
    /// The group's nodes answer, or do not.
    Answers(bool),
    KnowsPolicies(bool),
    /// Somebody drops it in its group, without its object.
    DroppedByOthers,
    /// Somebody makes one of the same name, if there is none.
    MadeByOthers,
    /// Somebody changes the Secret.
    Drift,
}

fn event() -> impl Strategy<Value = Event> {
    let requested = prop::sample::select(vec![
        json!({"deletionPolicy": "Delete"}),
        json!({"deletionPolicy": "Retain"}),
        json!({"tombstoneRetention": "1h"}),
        json!({"tombstoneRetention": "720h"}),
        json!({"readPolicy": "Local"}),
        json!({"readPolicy": "Strong"}),
        json!({"limits": {"connections": 7}}),
        json!({"groupRef": {"name": "other"}}),
    ]);
    prop_oneof![
        8 => (0usize..4).prop_map(Event::Reconciler),
        4 => requested.prop_map(Event::DesiredSpec),
        1 => Just(Event::Delete),
        2 => any::<bool>().prop_map(Event::Answers),
        1 => any::<bool>().prop_map(Event::KnowsPolicies),
        1 => Just(Event::DroppedByOthers),
        1 => Just(Event::MadeByOthers),
        1 => Just(Event::Drift),
    ]
}

fn happen(world: &mut World, event: Event) {
    match event {
        Event::Reconciler(most) => drop(world.reconcile(most)),
        Event::DesiredSpec(change) => world.set_spec(change),
        Event::Delete => world.delete(),
        Event::Answers(answers) => world.answers = answers,
        Event::KnowsPolicies(knows) => world.knows_policies = knows,
        Event::DroppedByOthers => world.actual = None,
        Event::MadeByOthers if world.actual.is_none() => world.actual = Some(world.fresh(Limits::default())),
        Event::MadeByOthers => {}
        Event::Drift => world.objects_are_right = false,
    }
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 2000, ..ProptestConfig::default() })]

    #[test]
    fn a_database_converges_after_any_sequence_of_events(events in prop::collection::vec(event(), 1..40)) {
        let mut world = World::new();
        for event in events {
            happen(&mut world, event);
        }
        (world.answers, world.knows_policies) = (true, true);
        let is_settled = (0..10).any(|_| world.reconcile(usize::MAX).is_empty());
        // One whose name is another one's tries again and again.
        let is_refused = world.status().is_some_and(|status| status.phase == Some(Phase::Failed));
        prop_assert!(is_settled || is_refused, "{:?}", world.status());
        let Some(object) = &world.object else { return Ok(()) };
        prop_assert!(object.metadata.deletion_timestamp.is_none(), "it does not go: {:?}", world.status());
        let status = object.status.as_ref().expect("it was reconciled");
        match &world.actual {
            Some(actual) if Some(actual.id) == world.own => {
                prop_assert_eq!(status.phase, Some(Phase::Ready));
                prop_assert_eq!(status.database_id.clone(), Some(actual.id.to_string()));
                let retention = object.spec.tombstone_retention.std().map(|time| time.as_millis() as u64);
                prop_assert_eq!(actual.dropped_retention_ms, retention);
            }
            // Gone, or another one's: said, and not made anew.
            _ => prop_assert_eq!(status.phase, Some(Phase::Failed)),
        }
    }
}
