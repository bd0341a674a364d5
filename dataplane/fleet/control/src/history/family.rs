//! Finds the parent of a database, also after an undrop has given that parent a new id.

use super::source::Source;
use super::{Histories, unavailable};
use orion_api::admin::Parent;
use orion_api::{DatabaseId, DatabaseName};
use orion_core::entry::{Kinship, Policy};
use orion_engine::node::DatabaseInfo;
use orion_web::admin::Error;

impl Histories {
    /// The parent of the database `name`, as far as this node's groups know it.
    pub(crate) fn parent_of(&self, name: &DatabaseName, policy: Policy) -> Option<Parent> {
        let recorded = policy.parent()?;
        let id = self
            .node
            .served_by_id(recorded)
            .map_or(recorded, |parent| parent.id);
        let parent_name = self.node.name_of(id);
        let is_template = match policy.kinship() {
            Some(kinship) => kinship == Kinship::Tenant,
            // Without a record, a database is a tenant if a rule would have made it from that parent.
            None => {
                parent_name.is_some() && self.sessions.templates.of(name.as_str()) == parent_name.as_ref()
            }
        };
        Some(Parent {
            id,
            name: parent_name,
            is_template,
        })
    }

    /// The database that has had this id, in the life that includes `time_ms`, or else in its last one.
    pub(super) async fn life_at(&self, id: DatabaseId, time_ms: Option<u64>) -> Result<Source, Error> {
        let last = self
            .source(self.node.last_id(id).await.map_err(unavailable)?)
            .await;
        let Some((info, time_ms)) = last.info.as_ref().zip(time_ms) else {
            return Ok(last);
        };
        let includes_time = |earlier: &DatabaseInfo| {
            let life = earlier.created_at_ms..=earlier.dropped_at_ms.unwrap_or_default();
            info.former_ids.contains(&earlier.id) && life.contains(&time_ms)
        };
        let earlier = self
            .node
            .named(info.name.as_str())
            .into_iter()
            .find(includes_time);
        Ok(match earlier {
            Some(earlier) => Source {
                id: earlier.id,
                info: Some(earlier),
            },
            None => last,
        })
    }
}
