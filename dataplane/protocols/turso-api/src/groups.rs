//! The calls for groups and locations.

use crate::{Call, DEFAULT_GROUP, Reply};
use orion_api::Code;
use orion_api::admin::ListDatabases;
use orion_web::HttpError;
use serde_json::{Map, Value, json};
use std::collections::{BTreeMap, BTreeSet};

impl Call {
    /// The regions of each group. A provisioner sees only the default group.
    async fn regions(&self) -> Result<BTreeMap<String, BTreeSet<String>>, HttpError> {
        let groups = match self.client.list_groups().await {
            Err(error) if error.code() == Some(Code::AuthForbidden) => {
                // This fails unless the token is a provisioner's.
                let one = ListDatabases {
                    limit: Some(1),
                    ..ListDatabases::default()
                };
                self.client.list_databases(&one).await?;
                Vec::new()
            }
            groups => groups?.groups,
        };
        let regions = groups.into_iter().map(|group| {
            let regions = group
                .members
                .into_iter()
                .filter_map(|member| member.topology.region);
            (group.name.to_string(), regions.collect())
        });
        let mut all: BTreeMap<_, BTreeSet<_>> = regions.collect();
        all.insert(
            DEFAULT_GROUP.to_owned(),
            all.values().flatten().cloned().collect(),
        );
        Ok(all)
    }

    pub(crate) async fn groups(&self) -> Result<Vec<Value>, HttpError> {
        let describe = |(name, regions): (String, BTreeSet<String>)| {
            let primary = regions.first().cloned().unwrap_or_default();
            json!({"name": name, "locations": regions, "primary": primary, "archived": false, "version": env!("CARGO_PKG_VERSION")})
        };
        Ok(self.regions().await?.into_iter().map(describe).collect())
    }

    pub(crate) async fn group(&self, name: &str) -> Reply {
        let group = self
            .groups()
            .await?
            .into_iter()
            .find(|group| group["name"] == name);
        let missing = || HttpError::new(Code::NotFound, format!("there is no group {name:?}"));
        Ok(json!({"group": group.ok_or_else(missing)?}))
    }

    pub(crate) async fn locations(&self) -> Reply {
        let regions = self.regions().await?.into_values().flatten();
        Ok(json!({"locations": Map::from_iter(regions.map(|region| (region.clone(), region.into())))}))
    }
}
