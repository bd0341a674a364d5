//! Holds a write, its acknowledgement or a strong read back until the database's [`Durability`] is met.

use super::Database;
use crate::database::{Error, ForwardTo, RequestOptions};
use orion_api::admin::Durability;
use orion_api::{Code, Version};
use orion_group::group::STANDBY_WAIT;
use orion_storage::overlay::Snapshot;
use std::sync::Arc;
use tokio::time::timeout;

impl Database {
    /// Where a write must be before it is acknowledged.
    pub fn durability(&self) -> Durability {
        self.group.durability_of(&self.entry)
    }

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
        let level = self.durability();
        if level.is_quorum() {
            return Ok(());
        }
        self.group.keep_replaced_versions();
        if let Some(why) = self.group.lacks_for(level) {
            return refused(why);
        }
        if level == Durability::Standby {
            let followed = timeout(STANDBY_WAIT, self.group.wait_until_followed(&self.entry));
            if Box::pin(followed).await.is_err() {
                self.check_leads()?;
                return refused(
                    "its durability is `standby`, and the standby is unreachable, is still copying it, or has a problem \
                     that `orion group get` shows",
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
        if !self.entry.awaits_level() {
            return Ok(());
        }
        let durable = self.group.wait_until_durable(&self.entry, version);
        let durable = Box::pin(timeout(self.options.commit_deadline, durable));
        durable.await.map_err(|_| {
            let message = format!(
                "the write did not reach the {} in time, which the database's durability requires; it is \
                 applied, unless the group is lost before it gets there",
                self.durability().as_str()
            );
            Error::new(Code::CommitUnknown, message)
        })
    }

    /// Called before a strong read. It goes to the leader if this member cannot tell the durable version, and
    /// waits if its session has seen a later one.
    pub(super) async fn prepare_durable_read(&self, options: &RequestOptions) -> Result<(), Error> {
        let newest = self.position().version;
        let seen = options.session.map(|session| session.version);
        match seen.max(options.min_applied) {
            _ if !self.group.serves() => self.wait_to_show(newest, options).await,
            Some(wanted) => self.wait_to_show(wanted.min(newest), options).await,
            None => Ok(()),
        }
    }

    /// Must be called before a client gets the result of a read of `version`.
    ///
    /// INVARIANT: a strong read shows no write that a loss could take although the database's level covers
    /// that loss. Tested by `no_reader_sees_a_write_before_it_is_durable`.
    pub(in crate::database) async fn wait_to_show(
        &self,
        version: Version,
        options: &RequestOptions,
    ) -> Result<(), Error> {
        if !options.read_policy.is_linearizable() || self.group.is_version_durable(&self.entry, version) {
            return Ok(());
        }
        let durable = self.group.wait_until_durable(&self.entry, version);
        Box::pin(self.on_leader(durable, options)).await
    }

    /// A version with every acknowledged write, which has reached the database's level.
    pub(super) async fn durable_snapshot(&self, options: &RequestOptions) -> Result<Arc<Snapshot>, Error> {
        let durable = self.group.wait_for_durable_snapshot(&self.entry);
        self.on_leader(durable, options).await
    }

    /// Only the leader learns promptly what has become durable.
    async fn on_leader<T>(
        &self,
        durable: impl Future<Output = T>,
        options: &RequestOptions,
    ) -> Result<T, Error> {
        if self.group.serves()
            && let Ok(done) = timeout(options.read_timeout, durable).await
        {
            return Ok(done);
        }
        let message = format!(
            "the database's last writes are not known to have reached the {}, which its durability requires for a \
             strong read; try again, use the read policy `local`, or lower the level with `orion db set-policy {} \
             --durability quorum`",
            self.durability().as_str(),
            self.name()
        );
        Err(Error {
            elsewhere: (!self.group.serves()).then(|| ForwardTo::Leader(self.group.name.clone())),
            ..Error::new(Code::Unavailable, message)
        })
    }
}
