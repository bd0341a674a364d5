//! Orion's Kubernetes custom resources, in the API group `orion-db.dev`.
//!
//! Users write the `spec` and the operator writes the `status`. The CRD schemas are generated from these
//! types: bounds and defaults are attributes of the fields, and CEL rules that span several fields are
//! attached to the structs. This crate has no reconciliation logic.
//!
//! Within `v1alpha1` a field is never removed and never changes its type. `config/crd` and
//! `charts/orion/crds` hold the generated YAML (`cargo run -p orion-crds`), and a test checks that it is
//! current.
//!
//! There is no scale subresource. That would need a single replica count, but a group has one per member set,
//! and the voter counts must add up to an odd number.

pub mod admission;
pub mod condition;
pub mod database;
pub mod duration;
pub mod fleet;
pub mod group;
pub mod metadata;
pub mod migration_rollout;
pub mod placement_move;
pub mod quantity;
pub mod reference;
pub mod schema;

pub use condition::Condition;
pub use database::{Database, DatabaseSpec, DatabaseStatus};
pub use duration::Duration;
pub use fleet::{Fleet, FleetSpec, FleetStatus};
pub use group::{ReplicationGroup, ReplicationGroupSpec, ReplicationGroupStatus};
pub use migration_rollout::{MigrationRollout, MigrationRolloutSpec, MigrationRolloutStatus};
pub use placement_move::{PlacementMove, PlacementMoveSpec, PlacementMoveStatus};
pub use quantity::Quantity;

/// API group of the kinds, and prefix of labels and annotations.
pub const API_GROUP: &str = "orion-db.dev";

/// The `status.observedGeneration` of an object that the operator has not seen yet.
pub const NOT_OBSERVED: i64 = -1;
