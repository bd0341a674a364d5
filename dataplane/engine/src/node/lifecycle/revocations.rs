//! Keeps tokens revoked across a drop.
//!
//! A database with keys of its own rejects the group's tokens for its name. A later database of that name has
//! the group's keys again, so it rejects those tokens by their issue time instead.
//!
//! INVARIANT: the object store has the revocation before the name is free, and a create reads it after it has
//! won the name. Tested by `tokens_that_a_dropped_database_revoked_do_not_open_the_next_one`.

use super::LifecycleError;
use crate::node::Hosted;
use orion_api::DatabaseName;
use orion_core::clock::now_ms;
use orion_core::entry::{REVOCATION_FORMAT, Revoked, TokenKeys};
use orion_group::group::{Database, State};
use std::sync::Arc;
use std::time::Duration;

/// The first whole second after the drop of a database that had revoked its group's tokens.
fn revoked_before_s(database: &Database) -> Option<u64> {
    let (State::Dropped { at_ms }
    | State::Purged {
        dropped_at_ms: at_ms, ..
    }) = database.state()
    else {
        return None;
    };
    let keys = database.token_keys.load();
    keys.as_ref()
        .filter(|keys| !keys.with_group)
        .map(|_| at_ms / 1000 + 1)
}

impl Hosted {
    /// Records in the object store that a dropped database had revoked tokens. Idempotent.
    pub(super) async fn record_revocation(&self, dropped: &Database) -> Result<(), LifecycleError> {
        if let Some(before_s) = revoked_before_s(dropped) {
            self.chains.revoke_tokens(&dropped.name, before_s).await?;
        }
        Ok(())
    }

    /// Adds the revocations of the earlier databases of a name to the `keys` of a new one.
    pub(super) async fn with_revocations(
        &self,
        keys: Option<TokenKeys>,
        name: &DatabaseName,
        of_node: &[Arc<Hosted>],
    ) -> Result<Option<TokenKeys>, LifecycleError> {
        if keys.as_ref().is_some_and(|keys| !keys.with_group) {
            return Ok(keys);
        }
        // A drop at format level 5 has left only its tombstone.
        let earlier = of_node
            .iter()
            .flat_map(|it| it.group.catalog.named(name.as_str()));
        let of_tombstones = earlier.filter_map(|it| revoked_before_s(&it)).max();
        let Some(before_s) = of_tombstones.max(self.chains.revoked_before_s(name).await?) else {
            return Ok(keys);
        };
        if self.group.catalog.format_level() < REVOCATION_FORMAT {
            tracing::warn!(database = %name, "a dropped database of this name had revoked tokens, which are valid again below format level {REVOCATION_FORMAT}; give the database keys of its own");
            return Ok(keys);
        }
        // A token that is issued once the database exists must be valid.
        let rest_ms = before_s.saturating_mul(1000).saturating_sub(now_ms());
        tokio::time::sleep(Duration::from_millis(rest_ms.min(1000))).await;
        let name = name.to_string();
        Ok(Some(TokenKeys {
            with_group: true,
            revoked: Some(Revoked { name, before_s }),
            ..keys.unwrap_or_default()
        }))
    }
}
