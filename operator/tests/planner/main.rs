//! Tests the planners against a model of the Kubernetes controllers, kubelets, Raft and users, reduced to
//! what a plan can observe. `scenarios` checks the outcome of single events, and `convergence` applies random
//! events in any order.

mod convergence;
mod database;
mod databases;
mod drain;
mod failover;
mod fleet_world;
mod fleet_year;
mod fleets;
mod gitops;
mod golden;
mod histories;
mod modes;
mod moves;
mod notices;
mod open_spec;
mod pairs;
mod placement;
mod promotions;
mod restores;
mod scenarios;
mod sql_tasks;
mod standbys;
mod world;
