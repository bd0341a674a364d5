//! Holds a write back, or its acknowledgement, until the database's [`Durability`] is met.

use super::Database;
use crate::database::Error;
use orion_api::admin::Durability;
use orion_api::{Code, Version};
use std::time::Duration;
use tokio::time::timeout;

/// How long a write waits for the standby before it is refused. That covers an election in either group.
const STANDBY_WAIT: Duration = Duration::from_secs(3);

impl Database {
    /// Refuses a write that could not be acknowledged, before it changes anything.
    pub(super) async fn check_durability(&self) -> Result<(), Error> {
        let refused = |why: &str| {
            let message = format!(
                "the database serves only reads, because {why}; nothing was done; an administrator can lower \
                 the level with `orion db set-policy {} --durability quorum`",
                self.name()
            );
            Err(Error::new(Code::Unavailable, message))
        };
        let level = self.group.durability_of(&self.entry);
        if let Some(why) = self.group.lacks_for(level) {
            return refused(why);
        }
        if level == Durability::Standby {
            let followed = timeout(STANDBY_WAIT, self.group.wait_until_followed(&self.entry));
            if Box::pin(followed).await.is_err() {
                self.check_leads()?;
                return refused(
                    "its durability is `standby`, and the standby is unreachable or still copying it",
                );
            }
        }
        Ok(())
    }

    /// Waits until a takeover could lose none of the commits that are applied now. A group without an archive is
    /// never taken over.
    pub async fn wait_until_archived(&self) -> Result<(), Error> {
        if !self.group.has_archive() {
            return Ok(());
        }
        let archived = timeout(
            self.options.commit_deadline,
            self.group.wait_until_archived(&self.entry),
        );
        let message = "the change did not reach the log archive in time, so it may or may not last";
        archived
            .await
            .map_err(|_| Error::new(Code::CommitUnknown, message))
    }

    /// INVARIANT: no write is acknowledged at a lower level than the database has. Tested by
    /// `writes_at_archive_durability_survive_the_loss_of_all_nodes` and
    /// `a_cloud_that_dies_with_its_bucket_loses_no_write_at_standby_durability`.
    pub(super) async fn wait_until_durable(&self, version: Version) -> Result<(), Error> {
        let level = self.group.durability_of(&self.entry);
        if level.is_quorum() {
            return Ok(());
        }
        let durable = async {
            match level {
                Durability::Quorum => {}
                Durability::Archive => self.group.wait_until_archived(&self.entry).await,
                Durability::Standby => self.group.wait_until_at_standby(&self.entry, version).await,
            }
        };
        let durable = Box::pin(timeout(self.options.commit_deadline, durable));
        durable.await.map_err(|_| {
            let message = format!(
                "the write did not reach the {} in time, which the database's durability requires; it is \
                 applied, unless the group is lost before it gets there",
                level.as_str()
            );
            Error::new(Code::CommitUnknown, message)
        })
    }
}
