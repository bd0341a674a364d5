//! The handlers, one module for each page. No GET changes anything.

pub(crate) mod database;
pub(crate) mod databases;
pub(crate) mod editor;
pub(crate) mod fleet;
pub(crate) mod groups;
pub(crate) mod insights;
pub(crate) mod login;
pub(crate) mod moves;
pub(crate) mod overview;
pub(crate) mod restore;
mod results;
pub(crate) mod schema;
pub(crate) mod standbys;
pub(crate) mod start_move;
