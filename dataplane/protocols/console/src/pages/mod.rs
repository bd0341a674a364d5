//! The handlers, one module for each page. No GET changes anything.

pub(crate) mod actions;
pub(crate) mod branches;
pub(crate) mod cell;
pub(crate) mod connect;
pub(crate) mod data;
pub(crate) mod database;
pub(crate) mod databases;
pub(crate) mod diff;
pub(crate) mod editor;
pub(crate) mod fleet;
pub(crate) mod groups;
pub(crate) mod insights;
pub(crate) mod lifecycle;
pub(crate) mod login;
pub(crate) mod moves;
pub(crate) mod overview;
pub(crate) mod restore;
mod results;
pub(crate) mod rollouts;
pub(crate) mod row;
pub(crate) mod schema;
pub(crate) mod schemas;
pub(crate) mod settings;
pub(crate) mod standbys;
pub(crate) mod start_move;
pub(crate) mod usage;
