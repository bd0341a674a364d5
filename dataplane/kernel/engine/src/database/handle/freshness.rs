//! Read policies: how long a request waits for the local replica to be fresh enough, and when it is forwarded
//! to the leader.

use super::Database;
use crate::database::{Admission, Error, ForwardTo, RequestOptions};
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, Version};
use std::time::Duration;

impl Database {
    /// Waits until the local replica is as fresh as requested. Returns its maximum staleness: the time since
    /// it was last known to be current, by this node's clock.
    pub(in crate::database) async fn wait_for_policy(
        &self,
        options: &RequestOptions,
    ) -> Result<Duration, Error> {
        if let Some(standby) = self.standby.get() {
            let staleness = Box::pin(standby.wait_for_policy(options)).await?;
            return self.check_admission(options).map(|()| staleness);
        }
        self.check_not_superseded()?;
        if self.group.awaits_store() && self.tables.get().is_none() {
            return Err(Error::not_serving(&orion_group::group::Error::AwaitsStore));
        }
        self.wait_for_confirmation(options.read_policy, options).await?;
        self.wait_for_position(options).await?;
        if options.read_policy.is_linearizable() && self.entry.prepared().is_some() {
            Box::pin(self.wait_for_decision()).await?;
        }
        if options.read_policy.is_linearizable() && self.entry.awaits_level() {
            Box::pin(self.prepare_durable_read(options)).await?;
        }
        self.check_not_superseded()?;
        if self.entry.has_left() {
            return Err(Error::moving());
        }
        self.check_admission(options)?;
        Ok(match options.read_policy.is_linearizable() {
            true => Duration::ZERO,
            false => self.group.staleness().unwrap_or(Duration::MAX),
        })
    }

    /// Must be called once SQLite has shown that a request writes.
    ///
    /// INVARIANT: a relaxed read policy does not apply to writes. A write that changes nothing proposes no
    /// entry, so a deposed leader would not notice that it was replaced. Tested by
    /// `a_replaced_leader_acknowledges_no_write_that_finds_nothing`.
    pub(in crate::database) async fn wait_to_write(&self, options: &RequestOptions) -> Result<(), Error> {
        if !options.read_policy.is_linearizable() {
            self.wait_for_confirmation(ReadPolicy::Strong, options).await?;
        }
        if self.group.serves() {
            (self.group.check_founded()).map_err(|why| Error::not_serving(&why.into()))?;
        }
        self.check_durability().await
    }

    /// Must be called before a write is acknowledged that has created or seen `version`.
    ///
    /// INVARIANT: with automatic failover, the group holds its lease after the commit. A standby may
    /// otherwise have taken over, and two groups would acknowledge writes. Tested by
    /// `a_partitioned_source_and_its_successor_never_serve_at_the_same_time`.
    pub(in crate::database) async fn acknowledge_write(
        &self,
        options: &RequestOptions,
        version: Version,
    ) -> Result<(), Error> {
        self.entry.write_regions.count(options.region.as_deref());
        self.wait_until_durable(version).await?;
        self.group.wait_for_lease().await.map_err(|why| {
            let message = format!("{why}; this write is lost if a standby takes over, and applied otherwise");
            Error::new(Code::CommitUnknown, message)
        })?;
        self.group.catalog.replaced_by().map_or(Ok(()), |successor| {
            let message = format!(
                "group \"{}\" has taken over, and may or may not have this write",
                successor.group
            );
            Err(Error::new(Code::CommitUnknown, message))
        })
    }

    /// Checks the request's token again after a wait.
    ///
    /// INVARIANT: a token never reads data that was written after it became invalid. A lagging replica may
    /// have accepted it with keys that it has since seen replaced, and then the leader decides. Tested by
    /// `a_request_authorized_by_old_keys_is_answered_only_by_the_leader`. A client can also wait for a
    /// future index, during which its token may expire. Tested by
    /// `a_token_that_ends_while_its_request_waits_for_an_index_is_refused`.
    pub(in crate::database) fn check_admission(&self, options: &RequestOptions) -> Result<(), Error> {
        let Admission::Token { keys, recheck } = &options.admission else {
            return Ok(());
        };
        if *keys != self.token_keys() {
            return Err(Error {
                elsewhere: Some(ForwardTo::Leader(self.group.name.clone())),
                ..Error::new(
                    Code::Unavailable,
                    "the database's token keys changed after this token was checked; nothing was done, try again",
                )
            });
        }
        match recheck {
            Some(recheck) if recheck.access(keys.as_deref())? < options.access => Err(Error::new(
                Code::AuthForbidden,
                "the token does not allow writes any more",
            )),
            _ => Ok(()),
        }
    }

    /// INVARIANT: a strong read sees every write that was acknowledged before it started. A bounded-staleness
    /// read sees every write that was acknowledged longer ago than its bound. The system views show local
    /// state and never wait.
    async fn wait_for_confirmation(&self, policy: ReadPolicy, options: &RequestOptions) -> Result<(), Error> {
        let by_quorum = match policy {
            _ if self.tables.get().is_some() => return Ok(()),
            ReadPolicy::Strong if self.group.is_current() => return Ok(()),
            ReadPolicy::Strong => false,
            ReadPolicy::RevocationSafe => true,
            ReadPolicy::BoundedStaleness => {
                if self.group.is_within(options.max_staleness.unwrap_or_default()) {
                    return Ok(());
                }
                false
            }
            ReadPolicy::Session | ReadPolicy::Local => return Ok(()),
        };
        let caught_up = tokio::time::timeout(options.read_timeout, self.group.catch_up(by_quorum)).await;
        match caught_up {
            Ok(Ok(())) => Ok(()),
            _ if self.group.serves() && !self.group.has_lease() => Err(Error::no_lease()),
            Ok(Err(_)) => Err(Error::not_leader(
                &self.group,
                "no leader of the database's group confirmed that this replica is up to date",
            )),
            Err(_) => Err(Error {
                elsewhere: Some(ForwardTo::Leader(self.group.name.clone())),
                ..Error::new(
                    Code::StaleRead,
                    "this replica was not confirmed to be up to date within the read timeout",
                )
            }),
        }
    }

    async fn wait_for_position(&self, options: &RequestOptions) -> Result<(), Error> {
        let behind = || {
            let position = self.position();
            let session = options.session.is_some_and(|session| {
                session.database == position.database
                    && session.epoch == position.epoch
                    && session.version > position.version
            });
            session
                || options
                    .min_applied
                    .is_some_and(|wanted| wanted > position.version)
        };
        if options
            .session
            .is_some_and(|session| session.epoch > self.entry.epoch)
        {
            // The database has probably moved, and this copy does not know that yet.
            self.wait_for_confirmation(ReadPolicy::Strong, options).await?;
            if self.entry.has_left() {
                return Err(Error::moving());
            }
        }
        if let Some(session) = options.session
            && (session.database != self.entry.id || session.epoch > self.entry.epoch)
        {
            return Err(Error::new(
                Code::StaleRead,
                "the session token belongs to another database or to a later epoch",
            ));
        }
        if let Some(session) = options.session
            && !self.entry.has(session.epoch, session.version)
        {
            return Err(Error::new(
                Code::StaleRead,
                "the session token refers to writes that were lost when the database's group was recovered; retry without the token",
            ));
        }
        if !behind() {
            return Ok(());
        }
        let wait = self
            .group
            .wait_applied_for_client(|| !behind() || self.entry.has_left());
        tokio::time::timeout(options.read_timeout, wait)
            .await
            .map_err(|_| Error {
                // No node is ahead of a confirmed leader, so forwarding would not help. Tested by
                // `an_index_wait_that_times_out_on_the_leader_is_not_forwarded`.
                elsewhere: (!self.group.is_current()).then(|| ForwardTo::Leader(self.group.name.clone())),
                ..Error::new(
                    Code::StaleRead,
                    "this replica did not reach the requested freshness within the read timeout",
                )
            })
    }
}
