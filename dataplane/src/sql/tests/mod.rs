//! Laws of the SQL layer, each on a database in memory.

mod denied;
mod dump;
mod fixture;
mod functions;
mod limits;
mod matches;
mod migrations;
mod patch;
mod polygons;
mod pragmas;
mod properties;
mod random;
mod rebuild;
mod results;
mod scripts;
mod speed;
mod transactions;

pub(crate) use properties::{Outcome, Sql, stock};
pub(crate) use scripts::{create, statement};
