//! Tests the operator against a real API server and its controllers.
//!
//! There are no real kubelets or Orion nodes. `kubelet` marks pods as running, and `nodes` serves the admin
//! API for each pod, with a membership and databases.

mod cert_manager;
mod certificates;
mod crashing;
mod databases;
mod deletion;
mod events;
mod failover;
mod failures;
mod fleet;
mod fleet_object;
mod keys;
mod kubelet;
mod lease;
mod machines;
mod migrations;
mod monitor;
mod moves;
mod node_fleet;
mod node_moves;
mod node_restores;
mod node_rollouts;
mod node_sql;
mod node_standbys;
mod nodes;
mod open_spec;
mod other_roots;
mod others;
mod pause;
mod previews;
mod program;
mod protocols;
mod reconcile;
mod restores;
mod roles;
mod scale;
mod stage;

use orion_testkit::tier;
