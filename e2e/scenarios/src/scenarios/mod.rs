//! The scenarios, by what they are about. Each returns what it measured, in a sentence.

pub mod clean_install;
pub mod deletion;
pub mod failures;
pub mod group;
pub mod install;
pub mod members;
pub mod moves;
pub mod secrets;
pub mod wrong;
