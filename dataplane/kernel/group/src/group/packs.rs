//! The catalog's table of the packs that the group must delete one day. Since level 7.
//! [`materialize`](crate::materialize) writes and collects them.

use super::{Catalog, Setting};
use orion_api::Epoch;
use orion_core::entry::Kind;
use serde::{Deserialize, Serialize};

/// A pack that may exist in the object store. It is recorded before it is uploaded.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Pack {
    /// The number in its path.
    pub number: Epoch,
    /// Its size.
    pub bytes: u64,
    /// When it was written, in Unix milliseconds.
    pub at_ms: u64,
    /// Since when no database uses it. No image in a retired pack can become a database's checkpoint.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub retired_at_ms: Option<u64>,
}

impl Setting for Pack {
    const KIND: &str = "_packs";
}

fn name(number: Epoch) -> String {
    format!("{:016x}", number.0)
}

impl Catalog {
    /// The record of a pack.
    pub fn pack(&self, number: Epoch) -> Option<Pack> {
        self.setting(&name(number))
    }

    /// The index of the entry that last wrote the record of a pack.
    pub(crate) fn pack_index(&self, number: Epoch) -> u64 {
        self.setting_version::<Pack>(&name(number))
    }

    /// The command that replaces or deletes the record of a pack.
    pub fn set_pack(&self, number: Epoch, pack: Option<&Pack>) -> Kind {
        self.setting_command(&name(number), pack)
    }
}
