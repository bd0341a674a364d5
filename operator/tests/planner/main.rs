//! Plans, tried on a world of our own: Kubernetes' controllers, kubelets, Raft and people, reduced to what a plan can
//! notice. Scenarios say what must come of one thing; `convergence` lets random things happen in any order.

mod convergence;
mod database;
mod databases;
mod drain;
mod golden;
mod histories;
mod moves;
mod notices;
mod placement;
mod scenarios;
mod world;
