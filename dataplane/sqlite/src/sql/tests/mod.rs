//! Tests of the SQL layer, each on an in-memory database.

mod denied;
mod dump;
mod fixture;
mod full_text;
mod functions;
mod limits;
mod migrations;
mod polygons;
mod pragmas;
mod properties;
mod random;
mod rebuild;
mod results;
mod speed;
mod transactions;
