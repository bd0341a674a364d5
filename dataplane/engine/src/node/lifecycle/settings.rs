//! Changes a database's limits, token keys and policies. Each change is one log entry, or none if the setting
//! already has the requested value.

use super::{DatabaseInfo, LifecycleError, Meant};
use crate::node::Hosted;
use bytes::Bytes;
use orion_api::admin::{POLICY_FORMAT, TOKEN_KEYS_FORMAT};
use orion_core::entry::{self, Kind, Limits, Policy, TokenKeys};

impl Hosted {
    /// Changes a database's limits. They apply from each client's next statement. An open stream keeps its
    /// limit on transaction size.
    pub(in crate::node) async fn change_limits(
        &self,
        meant: Meant<'_>,
        change: impl FnOnce(&Limits) -> Limits,
    ) -> Result<DatabaseInfo, LifecycleError> {
        self.group.check_leads()?;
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
        self.group.check_leads()?;
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let before = database.token_keys.load_full();
        // The first step of a rotation still accepts the group's key, and must not revive revoked tokens.
        let revoked = before.as_ref().and_then(|before| before.revoked.clone());
        let keys = TokenKeys {
            revoked: revoked.filter(|_| keys.with_group && !keys.own.is_empty()),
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
        self.group.check_leads()?;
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
            if policy.expires_at_ms().is_some() {
                self.check_format("a time to live", entry::BRANCH_FORMAT)?;
            }
            let set = entry::SetPolicy {
                database: Bytes::copy_from_slice(database.id.as_bytes()),
                policy: Some(policy),
            };
            self.group.write_within(Some(one), Kind::SetPolicy(set)).await?;
        }
        Ok(self.info(&database))
    }

    /// INVARIANT: nothing is proposed that a member may not know: it would apply the entry as something else.
    pub fn check_format(&self, what: &'static str, needs: u32) -> Result<(), LifecycleError> {
        match self.group.catalog.format_level() {
            level if level < needs => Err(LifecycleError::Format { what, level, needs }),
            _ => Ok(()),
        }
    }
}
