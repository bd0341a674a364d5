//! The main logic of a Database's plan. [`Planner`] derives the next actions from the observed state: it
//! creates, adopts, updates or drops the database.

use crate::adoption::{asks_for, claims, creation_key, is_made_for, may_adopt, recorded_id};
use crate::controls::controls_change;
use crate::expiry::{expired_at, expiry_change};
use crate::finding::Finding;
use crate::limits::{limits_change, spec_limits};
use crate::place::name_in_group;
use crate::policies::{durability_change, policy_change};
use crate::restore::is_copy;
use crate::secrets::shared_secret;
use crate::seen::Seen;
use crate::{ABANDON, DatabaseAction, DatabaseObserved, FINALIZER, GroupSeen};
use orion_api::admin::{ChangeDatabase, CreateDatabase, Database as DatabaseInfo, DatabaseState};
use orion_api::{DatabaseId, DatabaseName};
use orion_crds::condition::{Status, find};
use orion_crds::database::{EXISTING, MigrationSummary, Phase, StandbyStatus, condition, reason};
use orion_crds::group::DeletionPolicy;
use orion_crds::reference::GroupRef;

/// A plan in the making.
pub(super) struct Planner<'a> {
    pub(super) observed: &'a DatabaseObserved,
    now: &'a str,
    pub(super) actions: Vec<DatabaseAction>,
    pub(super) findings: Vec<Finding>,
    pub(super) phase: Phase,
    /// The next value of `status.movingTo`.
    pub(super) moving_to: Option<GroupRef>,
    /// The next value of `status.standbys`.
    pub(super) standbys: Vec<StandbyStatus>,
    /// The next value of `status.migrations`.
    pub(super) migrations: Option<MigrationSummary>,
    /// The next value of `status.changeFeed`.
    pub(super) change_feed: Option<bool>,
    pub(super) handled_restore: Option<String>,
    pub(super) earlier_restores: Vec<String>,
    pub(super) replaced_version: Option<i64>,
}

impl<'a> Planner<'a> {
    pub(super) fn new(observed: &'a DatabaseObserved, now: &'a str) -> Planner<'a> {
        let status = observed.database.status.as_ref();
        Planner {
            observed,
            now,
            actions: Vec::new(),
            findings: Vec::new(),
            phase: Phase::Ready,
            moving_to: status.and_then(|status| status.moving_to.clone()),
            migrations: status.and_then(|status| status.migrations.clone()),
            change_feed: status.and_then(|status| status.change_feed),
            handled_restore: status.and_then(|status| status.handled_restore.clone()),
            earlier_restores: status
                .map(|status| status.earlier_restores.clone())
                .unwrap_or_default(),
            replaced_version: status.and_then(|status| status.replaced_version),
            standbys: status.map(|status| status.standbys.clone()).unwrap_or_default(),
        }
    }

    fn has_finalizer(&self) -> bool {
        let finalizers = self.observed.database.metadata.finalizers.iter().flatten();
        finalizers.into_iter().any(|finalizer| finalizer == FINALIZER)
    }

    pub(super) fn known_id(&self) -> Option<DatabaseId> {
        recorded_id(&self.observed.database)
    }

    /// The message of a condition in the last status, if it had this reason.
    pub(super) fn previous_message(&self, type_: &str, reason: &str) -> Option<&'a str> {
        let previous = find(&self.observed.database.status.as_ref()?.conditions, type_)?;
        (previous.reason == reason).then_some(&previous.message)
    }

    pub(super) fn set_condition(
        &mut self,
        type_: &'static str,
        is_so: bool,
        reason: &'static str,
        message: impl Into<String>,
    ) {
        let status = if is_so { Status::True } else { Status::False };
        self.findings.push(Finding::new(type_, status, reason, message));
    }

    pub(super) fn stop(
        &mut self,
        phase: Phase,
        type_: &'static str,
        reason: &'static str,
        message: impl Into<String>,
    ) {
        self.phase = phase;
        self.set_condition(type_, false, reason, message);
    }

    /// Returns the database as it is, once it is ours.
    pub(super) fn reconcile(&mut self, now: &str) -> Option<DatabaseInfo> {
        let actual = self.find_or_create();
        self.place(actual.as_ref(), now);
        if let Some(actual) = &actual {
            self.keep_standbys(actual);
            if self.restore_in_place(actual) {
                self.apply_sql(actual);
            }
        } else {
            self.repeat_restored();
        }
        actual
    }

    fn find_or_create(&mut self) -> Option<DatabaseInfo> {
        let observed = self.observed;
        let database = &observed.database;
        // Where the data stays nothing is to be done when the object goes: then it needs no finalizer, and no
        // write for it.
        if !self.has_finalizer() && database.spec.deletion_policy == DeletionPolicy::Delete {
            self.actions.push(DatabaseAction::AddFinalizer);
        }
        self.report_tokens();
        self.report_unsupported();
        if !self.can_load() || !self.group_accepts() {
            return None;
        }
        let Seen::Known(found) = &observed.actual else {
            let why = observed.refused.as_deref();
            let message = why.unwrap_or("the group could not be queried for the database");
            self.stop(
                Phase::Unavailable,
                condition::NAME_ACCEPTED,
                reason::GROUP_NOT_READY,
                message,
            );
            return None;
        };
        let found = found
            .as_ref()
            .filter(|actual| actual.state != DatabaseState::Dropped);
        match found {
            Some(actual) if actual.state == DatabaseState::Released && self.is_ours(actual) => {
                self.await_owner(Phase::Moving, actual);
                None
            }
            Some(actual) if self.is_ours(actual) => {
                self.keep(actual);
                Some(actual.clone())
            }
            Some(actual) => {
                self.claim_or_refuse(actual);
                None
            }
            None => {
                self.create();
                None
            }
        }
    }

    /// Compares ids, because another database may have taken the name after ours was dropped. An undropped
    /// database is still ours.
    pub(super) fn is_ours(&self, actual: &DatabaseInfo) -> bool {
        match self.known_id() {
            Some(id) => (actual.id == id || actual.former_ids.contains(&id)) && !self.observed.is_adopted,
            // INVARIANT: an adoption never takes a database from an object that manages it. Tested by
            // `an_existing_database_is_adopted_unless_another_object_owns_it`.
            None => claims(&self.observed.database, actual) && !self.observed.is_adopted,
        }
    }

    /// The id in `spec.adopt`, if it differs from the recorded id.
    ///
    /// INVARIANT: an object drops only the database that it names. Tested by
    /// `an_object_that_names_another_id_drops_nothing`.
    fn other_id(&self) -> Option<DatabaseId> {
        let named = self.observed.database.spec.adopt.as_ref()?.parse().ok();
        let actual = self.observed.actual.known().and_then(Option::as_ref);
        let is_former = actual.is_some_and(|actual| named.is_some_and(|id| actual.former_ids.contains(&id)));
        named.filter(|named| Some(*named) != self.known_id() && !is_former)
    }

    fn keep(&mut self, actual: &DatabaseInfo) {
        match self.other_id().filter(|other| *other != actual.id) {
            None => self.set_condition(
                condition::NAME_ACCEPTED,
                true,
                reason::AS_WISHED,
                "the name belongs to this Database",
            ),
            Some(other) => {
                let message = format!(
                    "this object already manages the database {}, not {other}; correct or remove spec.adopt",
                    actual.id
                );
                self.stop(
                    Phase::Degraded,
                    condition::NAME_ACCEPTED,
                    reason::ADOPTION_REFUSED,
                    message,
                );
            }
        }
        match actual.state {
            DatabaseState::Active => {}
            // The group refuses changes until the move ends, and a Secret must not get a token of a key that
            // the group has not taken.
            DatabaseState::Fenced => return self.repeat_objects(),
            DatabaseState::Corrupt => self.stop(
                Phase::Degraded,
                condition::STORED,
                reason::CORRUPT,
                "the database's objects in the object store are damaged or missing, so it rejects writes; the leader's log names them",
            ),
            _ => self.phase = Phase::Degraded,
        }
        let keys = self.observed.token_keys.clone();
        let keys = ChangeDatabase {
            token_keys: keys.filter(|desired| *desired != actual.token_keys),
            ..ChangeDatabase::default()
        };
        let limits = ChangeDatabase {
            limits: limits_change(&self.observed.database, &actual.limits),
            ..ChangeDatabase::default()
        };
        // The changes are separate because each is refused as a whole: policies by a group with an older
        // format level, and a limit of zero by any group.
        //
        // INVARIANT: no other setting can block the revocation of a key. Tested by
        // `token_keys_change_first_and_in_a_request_of_their_own`.
        let (controls, _) = controls_change(&self.observed.database, &actual.controls);
        for change in [
            keys,
            durability_change(&self.observed.database, actual),
            limits,
            policy_change(&self.observed.database, actual),
            controls,
            expiry_change(&self.observed.database),
        ] {
            if change != ChangeDatabase::default() {
                self.actions
                    .push(DatabaseAction::Change(actual.name.clone(), change));
            }
        }
        if self.load(actual) {
            self.keep_objects();
        }
    }

    fn keep_objects(&mut self) {
        let Some(objects) = &self.observed.objects else {
            return;
        };
        if let Some(name) = shared_secret(&self.observed.database) {
            let message = format!(
                "the Secret {name} is named twice; spec.connection and each entry of spec.tokens need their own secretName"
            );
            self.stop(Phase::Degraded, condition::SECRET_READY, reason::REFUSED, message);
            return;
        }
        let at_fault = match objects.is_service_at_fault {
            true => condition::SERVICE_READY,
            false => condition::SECRET_READY,
        };
        if let Some(name) = objects.foreign.first() {
            let message =
                format!("{name} has another owner; delete it or choose another name in spec.connection");
            self.stop(Phase::Degraded, at_fault, reason::NAME_TAKEN, message);
            return;
        }
        if !objects.are_right && !objects.must_wait {
            self.actions.push(DatabaseAction::ApplyObjects);
        }
        if let Some(why) = &objects.refused {
            let message = format!("the API server refuses a Secret or Service of the database: {why}");
            self.stop(Phase::Degraded, at_fault, reason::REFUSED, message);
            return;
        }
        if !objects.are_right && objects.must_wait && self.is_still_blocked() {
            return;
        }
        let status = self.observed.database.status.as_ref();
        let had_tokens = status.is_some_and(|status| status.token_key_id.is_some());
        // INVARIANT: a database is not Ready before its Secret exists, because clients wait for Ready and
        // then read the Secret. Tested by `a_script_runs_once_and_before_the_secret_is_there` and
        // `a_secret_that_cannot_be_made_yet_is_not_reported_as_present`.
        //
        // INVARIANT: it is also not Ready while its tokens cannot be renewed, because the group's old key
        // stays valid while a Ready database has a token of it. Tested by
        // `a_database_whose_tokens_cannot_be_renewed_is_not_ready`.
        if !objects.are_right && (!had_tokens || objects.is_secret_missing || objects.are_keys_lost) {
            let (reason, message) = match objects.must_wait {
                // It has keys of its own, which were lost or which it was adopted without: others are made
                // first.
                true => (
                    reason::ROTATING_KEYS,
                    "a new signing key for the database's tokens is being created",
                ),
                false => (reason::SECRET_PENDING, "the Secret is being created"),
            };
            let phase = if had_tokens {
                Phase::Degraded
            } else {
                Phase::Creating
            };
            self.stop(phase, condition::SECRET_READY, reason, message);
            return;
        }
        self.set_condition(
            condition::SECRET_READY,
            true,
            reason::AS_WISHED,
            "the Secret is up to date",
        );
        self.set_condition(
            condition::SERVICE_READY,
            true,
            reason::AS_WISHED,
            "the Service matches spec.connection",
        );
    }

    /// Keeps the conditions of the Secret and the Service as they are.
    fn repeat_objects(&mut self) {
        if self.is_still_blocked() {
            return;
        }
        for type_ in [condition::SECRET_READY, condition::SERVICE_READY] {
            if let Some(message) = self.previous_message(type_, reason::AS_WISHED) {
                self.set_condition(type_, true, reason::AS_WISHED, message);
            }
        }
        let has_secret = self
            .previous_message(condition::SECRET_READY, reason::AS_WISHED)
            .is_some();
        let objects = self.observed.objects.as_ref();
        if !has_secret && objects.is_some_and(|objects| !objects.are_right) {
            let message = "the Secret will be created when the move has ended";
            self.stop(
                Phase::Moving,
                condition::SECRET_READY,
                reason::SECRET_PENDING,
                message,
            );
        }
    }

    /// Repeats the condition that blocked the Secret or Service, if there was one.
    ///
    /// INVARIANT: only a new attempt clears it. A database that became Ready while it waits for that attempt
    /// would keep the group's old key valid. Tested by `an_obstacle_stays_reported_until_the_next_attempt`.
    fn is_still_blocked(&mut self) -> bool {
        for type_ in [condition::SECRET_READY, condition::SERVICE_READY] {
            for reason in [reason::NAME_TAKEN, reason::REFUSED] {
                if let Some(message) = self.previous_message(type_, reason) {
                    self.stop(Phase::Degraded, type_, reason, message);
                    return true;
                }
            }
        }
        false
    }

    /// There is a database of this name, which is not ours. One that this object's own creation made, before
    /// it could be written down, is known by its idempotency key: creating it again answers with it.
    fn claim_or_refuse(&mut self, actual: &DatabaseInfo) {
        let (name, id) = (&actual.name, actual.id);
        let adopt = self.observed.database.spec.adopt.as_deref();
        // A restore's id always shows its object, so the group need not be asked.
        let may_be_own = !is_copy(&self.observed.database) || is_made_for(actual, &self.observed.database);
        let anothers = (
            reason::NAME_TAKEN,
            format!("another Database object manages the database {name}"),
        );
        let (reason, message) = match (self.known_id(), adopt) {
            (Some(own), _) if own == id => anothers,
            (Some(_), _) => (
                reason::NAME_TAKEN,
                format!("the name {name} now belongs to another database, with the id {id}"),
            ),
            (None, None) if may_be_own && self.observed.refused.is_none() => return self.create(),
            (None, _) if !may_adopt(&self.observed.database, id) => (
                adopt.map_or(reason::NAME_TAKEN, |_| reason::ADOPTION_REFUSED),
                format!(
                    "the database {name} was not created for this namespace and can only be adopted from the group's; choose another name"
                ),
            ),
            (None, _)
                if self.observed.is_adopted
                    && (adopt.is_none() || asks_for(&self.observed.database, actual)) =>
            {
                anothers
            }
            (None, Some(desired)) => (
                reason::ADOPTION_REFUSED,
                format!("the database {name} has the id {id}, not {desired}"),
            ),
            (None, None) => (
                reason::NAME_TAKEN,
                format!("database {name} already exists; to adopt it, set spec.adopt to {id} or {EXISTING}"),
            ),
        };
        self.stop(Phase::Failed, condition::NAME_ACCEPTED, reason, message);
    }

    fn create(&mut self) {
        let database = &self.observed.database;
        if let Some(time) = expired_at(database, self.now) {
            let message =
                format!("the time to live ended at {time}, and the database was dropped; delete this object");
            return self.stop(Phase::Failed, condition::NAME_ACCEPTED, reason::EXPIRED, message);
        }
        if let Some(id) = self.known_id() {
            // INVARIANT: a database that has disappeared is not recreated, because an empty one would hide
            // the loss.
            let message = format!("the database {id} no longer exists in the group; it was dropped there");
            self.stop(Phase::Failed, condition::NAME_ACCEPTED, reason::REFUSED, message);
            return;
        }
        if let Some(id) = database.spec.adopt.as_ref().filter(|id| *id != EXISTING) {
            let message = format!("the group has no database with this name and the id {id}");
            self.stop(
                Phase::Failed,
                condition::NAME_ACCEPTED,
                reason::ADOPTION_REFUSED,
                message,
            );
            return;
        }
        let name = name_in_group(database);
        let Ok(name) = name.parse::<DatabaseName>() else {
            let message = format!("{name} is not a valid database name");
            self.stop(Phase::Failed, condition::NAME_ACCEPTED, reason::REFUSED, message);
            return;
        };
        let mut request = CreateDatabase::named(name);
        request.limits = spec_limits(database);
        // The same object never makes two, however often this is sent; another object never gets this one's.
        request.idempotency_key = creation_key(database);
        if is_copy(database) {
            return self.restore(request);
        }
        self.request_create(request);
    }

    pub(super) fn request_create(&mut self, request: CreateDatabase) {
        if let Some(why) = &self.observed.refused {
            let message = format!("the group refuses {}: {why}", request.name);
            self.stop(Phase::Failed, condition::NAME_ACCEPTED, reason::REFUSED, message);
        } else {
            self.phase = Phase::Creating;
        }
        self.actions.push(DatabaseAction::Create(request));
    }

    /// CRASH: after a creation the id may be missing from the status; the database is this object's all the
    /// same. An adoption counts only once it is recorded.
    fn may_drop(&self, actual: &DatabaseInfo) -> bool {
        match self.known_id() {
            Some(id) => actual.id == id,
            None => is_made_for(actual, &self.observed.database),
        }
    }

    pub(super) fn delete(&mut self) -> Option<DatabaseInfo> {
        self.phase = Phase::Deleting;
        if !self.has_finalizer() {
            return None;
        }
        let observed = self.observed;
        let annotations = observed.database.metadata.annotations.as_ref();
        let is_abandoned = annotations.is_some_and(|all| all.contains_key(ABANDON));
        let is_gone = matches!(observed.group, GroupSeen::Missing | GroupSeen::Refuses);
        let retains = observed.database.spec.deletion_policy == DeletionPolicy::Retain;
        let is_anothers = observed.is_adopted || self.other_id().is_some();
        if is_abandoned || is_gone || retains || observed.namespace_goes || is_anothers {
            self.actions.push(DatabaseAction::RemoveFinalizer);
            return None;
        }
        match &observed.actual {
            Seen::Unknown => {
                let why = observed.refused.as_deref();
                let message = why.unwrap_or(
                    "the group could not be queried; the database will be dropped when the group answers",
                );
                self.stop(
                    Phase::Deleting,
                    condition::GROUP_ACCEPTED,
                    reason::GROUP_NOT_READY,
                    message,
                );
                None
            }
            // INVARIANT: a database that has moved away is not taken for dropped. Tested by
            // `a_released_database_is_neither_dropped_nor_created_again`.
            Seen::Known(Some(actual)) if actual.state == DatabaseState::Released && self.may_drop(actual) => {
                self.await_owner(Phase::Deleting, actual);
                None
            }
            Seen::Known(Some(actual)) if actual.controls.delete_protection && self.may_drop(actual) => {
                let message = format!(
                    "the database is protected against a drop; run `orion db unprotect {}`, or set deletionPolicy to Retain to keep it",
                    actual.name
                );
                self.stop(
                    Phase::Deleting,
                    condition::GROUP_ACCEPTED,
                    reason::REFUSED,
                    message,
                );
                Some(actual.clone())
            }
            Seen::Known(Some(actual)) if actual.operation.is_some() && self.may_drop(actual) => {
                self.cancel_move(actual, "the Database is being deleted");
                Some(actual.clone())
            }
            Seen::Known(Some(actual)) if actual.state != DatabaseState::Dropped && self.may_drop(actual) => {
                if self.remove_copies(actual) {
                    return Some(actual.clone());
                }
                let change = ChangeDatabase {
                    read_policy: None,
                    ..policy_change(&observed.database, actual)
                };
                // INVARIANT: a database is dropped only after its group has the retention period, which
                // cannot be set afterwards. Tested by `a_database_is_dropped_when_its_retention_is_known`.
                let action = match change == ChangeDatabase::default() {
                    true => DatabaseAction::Drop(actual.name.clone(), actual.id),
                    false => DatabaseAction::Change(actual.name.clone(), change),
                };
                self.actions.push(action);
                if let Some(why) = &observed.refused {
                    let message = format!(
                        "the database cannot be dropped until the group accepts spec.tombstoneRetention, which it refuses: {why}"
                    );
                    self.stop(
                        Phase::Deleting,
                        condition::GROUP_ACCEPTED,
                        reason::REFUSED,
                        message,
                    );
                }
                Some(actual.clone())
            }
            // A job cannot be cancelled, and would leave its database behind.
            Seen::Known(actual)
                if self.is_restoring() && actual.as_ref().is_none_or(|it| !self.may_drop(it)) =>
            {
                self.create();
                self.phase = Phase::Deleting;
                None
            }
            // Dropped, or another one's name by now.
            Seen::Known(_) => {
                self.actions.push(DatabaseAction::RemoveFinalizer);
                None
            }
        }
    }
}
