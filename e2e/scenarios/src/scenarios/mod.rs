//! The scenarios, grouped by topic. Each returns a sentence with its measurements.

pub mod clean_install;
pub mod deletion;
pub mod encryption;
pub mod failover;
pub mod failures;
pub mod fleet;
pub mod group;
pub mod install;
pub mod managed_fleet;
pub mod members;
pub mod moves;
pub mod platform;
pub mod plugin;
pub mod previews;
pub mod protocols;
pub mod restores;
pub mod secrets;
pub mod two_clouds;
pub mod upgrade;
pub mod wrong;
