//! Compares the read policy, the durability and the tombstone retention in a Database's spec with those in force.

use crate::settings::wire_durability;
use orion_api::admin::{ChangeDatabase, Database as DatabaseInfo};
use orion_api::hrana::ReadPolicy as Reads;
use orion_crds::Database;
use orion_crds::database::ReadPolicy;

/// The change that brings the policies in line with the spec, which is empty if they match. Nodes that report
/// no retention do not support it.
pub(super) fn policy_change(database: &Database, actual: &DatabaseInfo) -> ChangeDatabase {
    let reads = match database.spec.read_policy {
        ReadPolicy::Strong => Reads::Strong,
        ReadPolicy::RevocationSafe => Reads::RevocationSafe,
        ReadPolicy::Session => Reads::Session,
        ReadPolicy::BoundedStaleness => Reads::BoundedStaleness,
        ReadPolicy::Local => Reads::Local,
    };
    let retention = database.spec.tombstone_retention.std();
    let retention = retention.and_then(|time| u64::try_from(time.as_millis()).ok());
    let differs = actual.dropped_retention_ms.is_some() && retention != actual.dropped_retention_ms;
    ChangeDatabase {
        read_policy: (reads != actual.read_policy).then_some(reads),
        dropped_retention_ms: (differs && retention.is_some()).then_some(retention),
        ..ChangeDatabase::default()
    }
}

/// The change of the durability, which is empty if it matches. The level applies even if the group cannot
/// provide it yet, because writes would otherwise be acknowledged at a lower one.
pub(super) fn durability_change(database: &Database, actual: &DatabaseInfo) -> ChangeDatabase {
    let wanted = database.spec.durability.map(wire_durability);
    let durability = wanted.filter(|_| wanted != actual.durability).map(Some);
    ChangeDatabase {
        durability,
        force_durability: durability.is_some(),
        ..ChangeDatabase::default()
    }
}
