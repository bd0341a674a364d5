//! The [`Original`] is what a catalog says about the source of a new database.
//!
//! The pages of any database in the root can be read from the object store, but its settings are only in its
//! group's catalog. For a group on other servers, a replay of that group's log archive gives the catalog.

use super::source::Source;
use super::{Histories, unavailable};
use orion_api::admin::{Controls, NeededDurability};
use orion_api::{DatabaseId, DatabaseName};
use orion_core::entry::{Limits, Policy, TokenKeys, keys_at_target};
use orion_group::archive::{self, Recovery};
use orion_group::group::{Catalog, Revival};
use orion_session::usage;
use orion_web::admin::Error;
use std::collections::BTreeSet;
use std::sync::Arc;

/// The settings of a live or dropped database.
pub(super) struct Original {
    pub(super) name: DatabaseName,
    pub(super) limits: Limits,
    pub(super) policy: Policy,
    pub(super) controls: Controls,
    /// The keys that keep its tokens valid on this node.
    pub(super) token_keys: Option<TokenKeys>,
    pub(super) durability: NeededDurability,
    /// The format level of its group.
    pub(super) format_level: u32,
    /// Present if it is dropped.
    pub(super) revival: Option<Revival>,
}

impl Histories {
    /// `None` if neither this node's groups nor the log archive know the source.
    pub(super) async fn original(&self, source: &Source) -> Result<Option<Original>, Error> {
        let Some(info) = source.info.as_ref().filter(|info| info.moved_at_ms.is_none()) else {
            return Box::pin(self.archived_original(source.id)).await;
        };
        let Some(group) = self.node.groups.get(&info.group) else {
            return Ok(None);
        };
        if info.dropped_at_ms.is_some() && group.serves() {
            // The requests that ran during the drop may not be recorded yet. The undrop does not depend on
            // them.
            let _ = usage::collect(&self.node, &group, Some(info.id), usage::MEMBER_TIMEOUT).await;
        }
        Ok(self.original_in(&group.catalog, source.id))
    }

    async fn archived_original(&self, id: DatabaseId) -> Result<Option<Original>, Error> {
        let chains = &self.node.home.chains;
        let Some(owner) = chains.current(id).await.map_err(unavailable)? else {
            return Ok(None);
        };
        let scratch = self.jobs.scratch(0).await?;
        let recovery = Recovery {
            store: self.node.store().clone(),
            chains: chains.clone(),
            pages: Arc::clone(&self.node.home.group.pages),
            group: owner.group,
            dir: scratch.dir().to_owned(),
            may_drop: BTreeSet::new(),
            lost: None,
        };
        let replayed = match recovery.inspect(owner.incarnation).await {
            // The group has ended.
            Err(archive::Error::NeverBegun(_)) => return Ok(None),
            replayed => replayed.map_err(unavailable)?,
        };
        let catalog = replayed.state.catalog();
        let of_source = catalog.profile().unwrap_or_default().token_keys;
        let of_target = self.sessions.auth.public_keys().unwrap_or_default();
        Ok(self.original_in(catalog, id).map(|original| Original {
            token_keys: keys_at_target(original.token_keys.as_ref(), &of_source, &of_target),
            ..original
        }))
    }

    fn original_in(&self, catalog: &Catalog, id: DatabaseId) -> Option<Original> {
        let entry = catalog.get(id)?;
        let policy = entry.policy();
        Some(Original {
            name: entry.name.clone(),
            limits: **entry.limits.load(),
            policy,
            controls: entry.controls.load().as_deref().cloned().unwrap_or_default(),
            token_keys: entry.token_keys.load().as_deref().cloned(),
            durability: NeededDurability {
                level: catalog.durability_of(&entry),
                is_own: policy.durability().is_some(),
            },
            format_level: catalog.format_level(),
            revival: catalog.revival_of(&entry, self.node.store().clock().latest_ms()),
        })
    }
}
