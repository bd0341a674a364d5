//! Placement settings in a group's catalog: the group's own, those of its [standbys](super::standby), and,
//! in a home group, the list of groups that were created at run time. Since level 5.
//!
//! Each [`Setting`] is JSON in [`Objects`](super::objects::Objects), under a kind that no manifest can have.

use super::copies::Mirror;
use super::copy_safety::{KeptCopy, OwedCopy};
use super::standby::{Declaration, Profile, TakeoverRecord};
use super::{Catalog, Change, Error, Group, ObjectKey};
use bytes::Bytes;
use orion_api::admin::{CreateGroup, GroupPlacement};
use orion_core::entry::{Kind, SetObject};
use serde::Serialize;
use serde::de::DeserializeOwned;

/// A type whose values the catalog stores by name.
pub trait Setting: Serialize + DeserializeOwned {
    /// The kind of its objects.
    const KIND: &str;
}

impl Setting for GroupPlacement {
    const KIND: &str = "_placement";
}

impl Setting for CreateGroup {
    const KIND: &str = "_groups";
}

/// Whether a change to an object of this kind is a [placement change](Catalog::placement_changes).
pub(super) fn affects_placement(kind: &str) -> bool {
    [
        GroupPlacement::KIND,
        CreateGroup::KIND,
        Profile::KIND,
        Declaration::KIND,
        TakeoverRecord::KIND,
        Mirror::KIND,
        KeptCopy::KIND,
        OwedCopy::KIND,
        super::encryption::Encryption::KIND,
    ]
    .contains(&kind)
        || super::pair::KINDS.contains(&kind)
}

fn key<T: Setting>(name: &str) -> ObjectKey {
    ObjectKey {
        kind: T::KIND.to_owned(),
        name: name.to_owned(),
    }
}

impl Catalog {
    /// The setting with this name.
    pub fn setting<T: Setting>(&self, name: &str) -> Option<T> {
        serde_json::from_slice(&self.objects.get(&key::<T>(name))?.json).ok()
    }

    /// All settings of a type, by name.
    pub fn settings<T: Setting>(&self) -> Vec<T> {
        let objects = self.objects.of_kind(T::KIND).into_iter();
        objects
            .filter_map(|object| serde_json::from_slice(&object.json).ok())
            .collect()
    }

    /// The names of all settings of a type.
    pub fn setting_names<T: Setting>(&self) -> Vec<String> {
        let objects = self.objects.of_kind(T::KIND).into_iter();
        objects.map(|object| object.key.name.clone()).collect()
    }

    /// The index of the entry that last wrote a setting, or 0 if there is none.
    pub(super) fn setting_version<T: Setting>(&self, name: &str) -> u64 {
        self.objects
            .get(&key::<T>(name))
            .map_or(0, |object| object.version)
    }

    /// The command that replaces a setting as it is now, or deletes it if `value` is `None`.
    pub(super) fn setting_command<T: Setting>(&self, name: &str, value: Option<&T>) -> Kind {
        command(key::<T>(name), self.setting_version::<T>(name), value)
    }

    /// Replaces a setting as an effect of the entry at `index`.
    pub(crate) fn apply_setting<T: Setting>(&self, name: &str, value: &T, index: u64) {
        if let Kind::SetObject(set) = self.setting_command(name, Some(value)) {
            self.objects.set(&set, index);
        }
    }

    /// The group's placement settings, if they were ever changed.
    pub fn placement(&self) -> Option<GroupPlacement> {
        self.setting("").map(GroupPlacement::with_default_durability)
    }

    /// The groups that were created at run time on the members of this group.
    pub fn created_groups(&self) -> Vec<CreateGroup> {
        self.settings()
    }
}

impl Group {
    /// Replaces a setting, or deletes it if `value` is `None`. Holds `change` until the outcome is known.
    pub async fn set_setting<T: Setting>(
        &self,
        change: Option<Change>,
        name: &str,
        value: Option<&T>,
    ) -> Result<(), Error> {
        let set = self.catalog.setting_command(name, value);
        self.write_within(change, set).await.map(drop)
    }

    /// Records a new group that every member of this one is to start. Refused if the name is recorded.
    pub async fn record_created(&self, change: Change, group: &CreateGroup) -> Result<(), Error> {
        let key = key::<CreateGroup>(group.name.as_str());
        self.write_within(Some(change), command(key, 0, Some(group)))
            .await
            .map(drop)
    }
}

fn command(ObjectKey { kind, name }: ObjectKey, before: u64, value: Option<&impl Serialize>) -> Kind {
    let json = |value| serde_json::to_vec(value).expect("settings consist of names and numbers");
    Kind::SetObject(SetObject {
        kind,
        name,
        before,
        object: value.map(json).map_or_else(Bytes::new, Bytes::from),
    })
}
