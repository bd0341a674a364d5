//! Makes the operations on a database as a whole wait for its durability, as its writes do.

use super::LifecycleError;
use crate::node::Hosted;
use orion_api::DatabaseId;
use orion_api::admin::Durability;
use orion_group::group::{Database, STANDBY_WAIT};
use std::time::Duration;
use tokio::time::{Instant, timeout};

/// How long an operation waits for its level. A connected standby gets more time for a large database.
const WAIT: Duration = Duration::from_secs(15);

/// The slowest copy that is still awaited, in bytes a second.
const COPY_RATE_MIN: u64 = 256 << 10;

impl Hosted {
    /// Refuses an operation at this level while it could not be acknowledged, before it changes anything.
    pub async fn check_reaches(&self, level: Durability) -> Result<(), LifecycleError> {
        let group = &self.group;
        if level.is_quorum() {
            return Ok(());
        }
        self.check_takes_changes()?;
        if let Some(why) = group.lacks_for(level) {
            return Err(LifecycleError::LevelUnreachable(why));
        }
        if level == Durability::Standby
            && timeout(STANDBY_WAIT, group.wait_until_standby_is_heard())
                .await
                .is_err()
        {
            self.check_takes_changes()?;
            let why = "the durability is `standby`, and the standby is unreachable";
            return Err(LifecycleError::LevelUnreachable(why));
        }
        Ok(())
    }

    /// Like [`Hosted::check_reaches`], for a new database without a level of its own.
    pub async fn check_reaches_default(&self) -> Result<(), LifecycleError> {
        self.check_reaches(self.group.offered_durability().default).await
    }

    /// Like [`Hosted::check_reaches`], for a drop. A place that the group does not have keeps no copy.
    pub async fn check_drop_reaches(&self, name: &str) -> Result<(), LifecycleError> {
        let level = self
            .group
            .catalog
            .find(name)
            .map(|it| self.group.durability_of(&it));
        let level = level.filter(|level| self.group.lacks_for(*level).is_none());
        self.check_reaches(level.unwrap_or_default()).await
    }

    /// Waits until the creation or the drop of a database has reached its level.
    ///
    /// INVARIANT: a loss that the level covers undoes no acknowledged create, import, branch or drop. Tested
    /// by `creates_and_drops_wait_for_the_level_and_revocations_report_it`.
    pub async fn wait_for_level(&self, id: DatabaseId) -> Result<(), LifecycleError> {
        let Some(database) = self.above_quorum(id) else {
            return Ok(());
        };
        self.group.check_leads()?;
        let copying = Duration::from_secs(database.published.load().extent.bytes() / COPY_RATE_MIN);
        let until = Instant::now() + WAIT + copying;
        let mut durable = std::pin::pin!(self.group.wait_until_changes_are_durable(&database));
        while timeout(WAIT, &mut durable).await.is_err() {
            if Instant::now() >= until || !self.group.hears_standby() {
                return Err(LifecycleError::NotDurable(self.shortfall(&database)));
            }
        }
        Ok(())
    }

    /// For a change that must act at once: waits briefly for the database's level, and says if it was not
    /// reached.
    pub async fn report_level(&self, id: DatabaseId) -> Option<String> {
        let database = self.above_quorum(id)?;
        let durable = timeout(STANDBY_WAIT, self.group.wait_until_changes_are_durable(&database));
        durable.await.err().map(|_| self.shortfall(&database))
    }

    /// Waits briefly until the archive and the standby know of a level that was raised. A recovery and a
    /// takeover decide by it which writes they must not lose. Returns whether both do.
    pub async fn announce_level(&self, database: Option<DatabaseId>) -> bool {
        let at_standby = async {
            !self.group.catalog.has_remote_standby()
                || timeout(STANDBY_WAIT, self.group.wait_for_standby(database))
                    .await
                    .is_ok()
        };
        tokio::join!(self.try_to_archive(), at_standby) == (true, true)
    }

    fn above_quorum(&self, id: DatabaseId) -> Option<std::sync::Arc<Database>> {
        let database = self.group.catalog.get(id)?;
        (!self.group.durability_of(&database).is_quorum()).then_some(database)
    }

    fn shortfall(&self, database: &Database) -> String {
        format!(
            "the change of database \"{}\" is in force, but has not reached the {} yet, so a takeover would undo it",
            database.name,
            self.group.durability_of(database).as_str()
        )
    }
}
