//! The Orion operator.
//!
//! It creates the StatefulSets, Services and Secrets for ReplicationGroups and Databases, and keeps the Raft
//! membership in line with the spec. It also starts the moves that PlacementMoves, Databases and drains
//! request.
//!
//! Each reconcile starts from the current state alone: it observes (`effects`), plans (`plan`, pure), and
//! then applies the actions and writes the status (`effects`). `render` builds the desired objects, and
//! `names` defines their names. DESIGN.md describes the design.

pub mod api;
pub mod cache;
pub mod controller;
pub mod effects;
pub mod lease;
pub mod metrics;
pub mod names;
pub mod plan;
pub mod probes;
pub mod program;
pub mod render;
pub mod schema;
