//! The operator against a real API server with its controllers. There are no kubelets: `kubelet` lets pods run as soon as
//! they are there, and `nodes` answers for each as a node of the data plane would, keeping membership and databases.

mod cert_manager;
mod certificates;
mod crashing;
mod databases;
mod deletion;
mod events;
mod failures;
mod keys;
mod kubelet;
mod lease;
mod machines;
mod monitor;
mod moves;
mod node_moves;
mod nodes;
mod others;
mod pause;
mod program;
mod reconcile;
mod roles;
mod scale;
mod stage;
#[path = "../../../dataplane/tests/support/tier.rs"]
#[allow(dead_code, reason = "shared with other tests")]
mod tier;
