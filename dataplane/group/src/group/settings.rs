//! Placement settings in a group's catalog: the group's own, and, in a home group, the list of groups that
//! were created at run time. Since level 5.
//!
//! Both are JSON in [`Objects`](super::objects::Objects), under kinds that no manifest can have.

use super::{Catalog, Change, Error, Group, ObjectKey};
use orion_api::admin::{CreateGroup, GroupPlacement};
use orion_core::entry::{Kind, SetObject};
use serde::Serialize;

const PLACEMENT: &str = "_placement";
const CREATED_GROUPS: &str = "_groups";

/// Whether objects of this kind are placement settings.
pub(super) fn is_setting(kind: &str) -> bool {
    kind == PLACEMENT || kind == CREATED_GROUPS
}

fn key(kind: &str, name: &str) -> ObjectKey {
    ObjectKey {
        kind: kind.to_owned(),
        name: name.to_owned(),
    }
}

impl Catalog {
    /// The group's placement settings, if they were ever changed.
    pub fn placement(&self) -> Option<GroupPlacement> {
        serde_json::from_slice(&self.objects.get(&key(PLACEMENT, ""))?.json).ok()
    }

    /// The groups that were created at run time on the members of this group.
    pub fn created_groups(&self) -> Vec<CreateGroup> {
        let objects = self.objects.of_kind(CREATED_GROUPS).into_iter();
        objects
            .filter_map(|object| serde_json::from_slice(&object.json).ok())
            .collect()
    }
}

impl Group {
    /// Replaces the group's placement settings.
    pub async fn set_placement(&self, change: Change, placement: &GroupPlacement) -> Result<(), Error> {
        let key = key(PLACEMENT, "");
        let before = self.catalog.objects.get(&key).map_or(0, |object| object.version);
        self.write_setting(change, key, before, placement).await
    }

    /// Records a new group that every member of this one is to start. Refused if the name is recorded.
    pub async fn record_created(&self, change: Change, group: &CreateGroup) -> Result<(), Error> {
        let key = key(CREATED_GROUPS, group.name.as_str());
        self.write_setting(change, key, 0, group).await
    }

    async fn write_setting(
        &self,
        change: Change,
        ObjectKey { kind, name }: ObjectKey,
        before: u64,
        value: &impl Serialize,
    ) -> Result<(), Error> {
        let json = serde_json::to_vec(value).expect("settings consist of names and numbers");
        let set = SetObject {
            kind,
            name,
            before,
            object: json.into(),
        };
        self.write_within(Some(change), Kind::SetObject(set))
            .await
            .map(drop)
    }
}
