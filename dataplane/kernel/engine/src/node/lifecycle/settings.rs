//! Changes a database's limits, token keys, policies and controls. Each change is one log entry, or none if
//! the setting already has the requested value.

use super::{DatabaseInfo, LifecycleError, Meant};
use crate::node::Hosted;
use bytes::Bytes;
use orion_api::admin::{
    Controls, DISTANCE_FORMAT, Durability, POLICY_FORMAT, TENANT_FORMAT, TOKEN_KEYS_FORMAT,
};
use orion_core::entry::{self, Kind, Limits, Policy, TokenKeys};

impl Hosted {
    /// Changes a database's limits. They apply from each client's next statement. An open stream keeps its
    /// limit on transaction size.
    pub(in crate::node) async fn change_limits(
        &self,
        meant: Meant<'_>,
        change: impl FnOnce(&Limits) -> Limits,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.check_takes_changes()?;
        // One after the other: each entry holds all limits.
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let limits = change(&database.limits.load());
        if limits != **database.limits.load() {
            let set = entry::SetLimits {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                limits: Some(limits),
            };
            self.group.write_within(Some(one), Kind::SetLimits(set)).await?;
        }
        Ok(self.info(&database))
    }

    /// Sets the keys that verify a database's tokens. Each member uses them once it has applied the entry.
    pub(in crate::node) async fn set_token_keys(
        &self,
        meant: Meant<'_>,
        keys: TokenKeys,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.check_takes_changes()?;
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let before = database.token_keys.load_full();
        // The first step of a rotation still accepts the group's key, and must not revive revoked tokens.
        let mut revoked = before.as_ref().and_then(|before| before.revoked.clone());
        let is_own = revoked.as_ref().is_some_and(|it| it.id.is_some());
        if let Some(revoked) = revoked.as_mut().filter(|_| is_own) {
            let is_new = |key: &Bytes| before.iter().all(|before| !before.own.contains(key));
            let later = keys
                .own
                .iter()
                .filter(|key| is_new(key) || revoked.later_keys.contains(&key.to_vec()));
            revoked.later_keys = later.map(|key| key.to_vec()).collect();
        }
        let keys = TokenKeys {
            with_group: keys.with_group || (keys.own.is_empty() && is_own),
            revoked: revoked.filter(|_| is_own || (keys.with_group && !keys.own.is_empty())),
            ..keys
        };
        if before.as_deref() != Some(&keys).filter(|keys| !keys.is_empty()) {
            self.check_format("a database's own key", TOKEN_KEYS_FORMAT)?;
            let set = entry::SetTokenKeys {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                keys: Some(keys),
            };
            self.group
                .write_within(Some(one), Kind::SetTokenKeys(set))
                .await?;
        }
        Ok(self.info(&database))
    }

    /// Changes a database's policies.
    pub(in crate::node) async fn change_policy(
        &self,
        meant: Meant<'_>,
        change: impl FnOnce(Policy) -> Policy,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.check_takes_changes()?;
        // One after the other: each entry holds all policies.
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let policy = change(database.policy());
        if policy != database.policy() {
            self.check_format("a database's own policy", POLICY_FORMAT)?;
            if policy.statement_time_max().is_some() {
                self.check_format(
                    "a database's own statement_time_max_ms",
                    entry::LARGE_COMMIT_FORMAT,
                )?;
            }
            if policy.durability().is_some() {
                self.check_format("a durability", DISTANCE_FORMAT)?;
            }
            if policy.expires_at_ms().is_some() {
                self.check_format("a time to live", entry::BRANCH_FORMAT)?;
            }
            if policy.alarm().is_some() {
                self.check_format("a schedule, a webhook or a saga", entry::ACTION_FORMAT)?;
            }
            let set = entry::SetPolicy {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                policy: Some(policy),
            };
            self.group.write_within(Some(one), Kind::SetPolicy(set)).await?;
        }
        Ok(self.info(&database))
    }

    /// Changes a database's controls.
    pub async fn change_controls(
        &self,
        meant: Meant<'_>,
        change: impl FnOnce(Controls) -> Controls,
    ) -> Result<(), LifecycleError> {
        self.check_takes_changes()?;
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let before = self.info(&database).controls;
        let controls = change(before.clone());
        if controls != before {
            self.check_controls(&controls)?;
            let set = entry::SetControls {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                controls: entry::Controls::of(&controls),
            };
            self.group.write_within(Some(one), Kind::SetControls(set)).await?;
        }
        Ok(())
    }

    /// Fails unless this group can acknowledge writes at this level.
    pub fn check_durability(&self, level: Durability) -> Result<(), LifecycleError> {
        self.check_takes_changes()?;
        match self.group.lacks_for(level) {
            Some(why) => Err(LifecycleError::Controls(why.to_owned())),
            None => Ok(()),
        }
    }

    /// Fails unless a database of this group can have these controls.
    pub fn check_controls(&self, controls: &Controls) -> Result<(), LifecycleError> {
        controls.check().map_err(LifecycleError::Controls)?;
        match *controls == Controls::default() {
            true => Ok(()),
            false => self.check_format("a label, a quota, a block or a protection", TENANT_FORMAT),
        }
    }

    /// INVARIANT: nothing is proposed that a member may not know: it would apply the entry as something else.
    pub fn check_format(&self, what: &'static str, needs: u32) -> Result<(), LifecycleError> {
        match self.group.catalog.format_level() {
            level if level < needs => Err(LifecycleError::Format { what, level, needs }),
            _ => Ok(()),
        }
    }
}
