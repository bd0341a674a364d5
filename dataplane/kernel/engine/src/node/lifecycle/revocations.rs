//! Revokes the tokens of one database, and keeps them revoked across a drop.
//!
//! A database with keys of its own rejects the group's tokens for its name. A later database of that name has
//! the group's keys again, so it rejects those tokens by their issue time instead. An undropped database has
//! the keys and the revocations that it had at its drop.
//!
//! INVARIANT: the object store has the revocation before the name is free, and a create reads it after it has
//! won the name. Tested by `tokens_that_a_dropped_database_revoked_do_not_open_the_next_one`.

use super::{DatabaseInfo, LifecycleError, Meant};
use crate::node::Hosted;
use bytes::Bytes;
use orion_api::DatabaseName;
use orion_core::clock::now_ms;
use orion_core::entry::{Interim, Kind, REVOCATION_FORMAT, Revoked, SetTokenKeys, TokenKeys};
use orion_group::group::{Database, State};
use std::sync::Arc;
use std::time::Duration;

/// The time before which a dropped database had revoked its group's tokens. With keys of its own, it had
/// revoked all of them, which is until the first whole second after the drop.
fn revoked_before_s(database: &Database) -> Option<u64> {
    let (State::Dropped { at_ms }
    | State::Purged {
        dropped_at_ms: at_ms, ..
    }) = database.state()
    else {
        return None;
    };
    let keys = database.token_keys.load_full()?;
    let rotated = keys.revoked.as_ref().filter(|it| it.id.is_some());
    (!keys.with_group)
        .then_some(at_ms / 1000 + 1)
        .max(rotated.map(|it| it.before_s))
}

/// Waits until `before_s` has passed, so that a token that is issued afterwards is valid.
async fn outlast(before_s: u64) {
    let rest_ms = before_s.saturating_mul(1000).saturating_sub(now_ms());
    tokio::time::sleep(Duration::from_millis(rest_ms.min(1000))).await;
}

impl Hosted {
    /// Revokes every token that names the database and was issued until now.
    pub async fn revoke_tokens(&self, meant: Meant<'_>) -> Result<DatabaseInfo, LifecycleError> {
        self.check_takes_changes()?;
        self.check_format("revoking tokens", REVOCATION_FORMAT)?;
        let one = self.changing_settings.begin().await;
        let database = self.find_meant(meant).await?;
        let keys = database.token_keys.load().as_deref().cloned();
        let keys = keys.unwrap_or(TokenKeys {
            with_group: true,
            ..TokenKeys::default()
        });
        // The server gives no token an earlier time than the last revocation, even if its clock says so.
        let before_s = (now_ms() / 1000).max(keys.revoked.as_ref().map_or(0, |it| it.before_s)) + 1;
        let (name, id) = (database.name.to_string(), Some(database.id.to_string()));
        let set = SetTokenKeys {
            database: Bytes::copy_from_slice(database.id.as_bytes()),
            keys: Some(TokenKeys {
                revoked: Some(Revoked {
                    name,
                    before_s,
                    id,
                    former_ids: database.former_ids().map(|id| id.to_string()).collect(),
                    ..Revoked::default()
                }),
                ..keys
            }),
        };
        self.group
            .write_within(Some(one), Kind::SetTokenKeys(set))
            .await?;
        outlast(before_s).await;
        Ok(self.info(&database))
    }

    /// Records in the object store that a dropped database had revoked tokens. Idempotent.
    pub(super) async fn record_revocation(&self, dropped: &Database) -> Result<(), LifecycleError> {
        if let Some(before_s) = revoked_before_s(dropped) {
            self.chains.revoke_tokens(&dropped.name, before_s).await?;
        }
        Ok(())
    }

    /// The keys of an undropped database: the `keys` that it had at its drop. If another database has had the
    /// name since and has revoked tokens, those that were issued after the drop stay revoked.
    ///
    /// INVARIANT: an undrop makes exactly the tokens valid that were valid at the drop. Tested by
    /// `an_undrop_restores_exactly_the_tokens_that_were_valid`.
    pub(super) async fn with_interim(
        &self,
        keys: Option<TokenKeys>,
        name: &DatabaseName,
        dropped_at_ms: u64,
    ) -> Result<Option<TokenKeys>, LifecycleError> {
        let from_s = dropped_at_ms / 1000 + 1;
        let before_s = self.chains.revoked_before_s(name).await?;
        let Some(before_s) = before_s.filter(|before_s| *before_s > from_s) else {
            return Ok(keys);
        };
        outlast(before_s).await;
        let mut keys = keys.unwrap_or(TokenKeys {
            with_group: true,
            ..TokenKeys::default()
        });
        let revoked = keys.revoked.get_or_insert_with(|| Revoked {
            name: name.to_string(),
            ..Revoked::default()
        });
        revoked.interims.push(Interim { from_s, before_s });
        Ok(Some(keys))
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
        outlast(before_s).await;
        let name = name.to_string();
        Ok(Some(TokenKeys {
            with_group: true,
            revoked: Some(Revoked {
                name,
                before_s,
                ..Revoked::default()
            }),
            ..keys.unwrap_or_default()
        }))
    }
}
