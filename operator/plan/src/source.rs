//! Plans the loading of `spec.source`. The script runs once, before the Secret exists that lets applications
//! write. The module `restore` plans the other sources.

use crate::planner::Planner;
use crate::restore::is_copy;
use crate::{DatabaseAction, DatabaseObserved};
use orion_api::admin::Database as DatabaseInfo;
use orion_crds::Database;
use orion_crds::condition::{Status, find};
use orion_crds::database::{Phase, condition, reason};

/// What became of the script.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum SourceSeen {
    /// The script is in a Secret, which a standalone server cannot read.
    Unreadable,
    /// The script was not tried in this reconcile.
    #[default]
    Untried,
    /// It ran.
    Loaded,
    /// It is not there, or does not run, and nothing of it is in the database; why.
    Refused(String),
}

/// Whether the database holds what its spec says, or is to hold nothing.
pub fn is_loaded(observed: &DatabaseObserved) -> bool {
    has_contents(&observed.database) || observed.source == SourceSeen::Loaded
}

/// The same, as far as the status tells. A restored database has its contents as soon as it exists.
pub(crate) fn has_contents(database: &Database) -> bool {
    let loaded = database
        .status
        .as_ref()
        .and_then(|status| find(&status.conditions, condition::SOURCE_LOADED));
    let was_loaded = loaded.is_some_and(|loaded| loaded.status == Status::True);
    database.spec.source.is_none() || is_copy(database) || was_loaded
}

impl Planner<'_> {
    /// False where the source cannot be carried out: then nothing is made.
    pub(super) fn can_load(&mut self) -> bool {
        let Some(source) = &self.observed.database.spec.source else {
            return true;
        };
        let copies = is_copy(&self.observed.database);
        if copies && self.known_id().is_some() {
            self.report_restored();
            return true;
        }
        if !copies && is_loaded(self.observed) {
            // Said whatever becomes of the rest: it is known from here only.
            self.set_condition(
                condition::SOURCE_LOADED,
                true,
                reason::AS_WISHED,
                "the script ran",
            );
            return true;
        }
        let message = match &source.sql_dump {
            _ if self.observed.database.spec.adopt.is_some() => {
                "an adopted database already has its data; remove spec.source"
            }
            Some(_) if self.observed.source == SourceSeen::Unreadable => {
                "Secrets require Kubernetes: set sqlDump.url or sqlDump.configMap, or remove spec.source and run the script yourself (orion cli)"
            }
            _ => return true,
        };
        self.stop(
            Phase::Failed,
            condition::SOURCE_LOADED,
            reason::NOT_SUPPORTED,
            message,
        );
        false
    }

    /// Runs the script if it did not yet; true once the database holds what it is to hold.
    pub(super) fn load(&mut self, actual: &DatabaseInfo) -> bool {
        // Once the id is recorded, `can_load` reports this.
        if is_copy(&self.observed.database) && self.known_id().is_none() {
            self.report_restored();
        }
        if is_loaded(self.observed) {
            return true;
        }
        // A failed script keeps its message while it waits for a retry, because each change of the status
        // triggers another reconcile.
        let status = self.observed.database.status.as_ref();
        let has_failed = status.is_some_and(|status| status.phase == Some(Phase::Failed));
        let failure = self.previous_message(condition::SOURCE_LOADED, reason::SOURCE_NOT_LOADED);
        let (phase, message) = match (&self.observed.source, failure) {
            (SourceSeen::Refused(why), _) => (Phase::Failed, why.as_str()),
            (_, Some(why)) if has_failed => (Phase::Failed, why),
            _ => (Phase::Importing, "the script has not run yet"),
        };
        self.stop(
            phase,
            condition::SOURCE_LOADED,
            reason::SOURCE_NOT_LOADED,
            message,
        );
        self.actions.push(DatabaseAction::Load(actual.name.clone()));
        false
    }
}
