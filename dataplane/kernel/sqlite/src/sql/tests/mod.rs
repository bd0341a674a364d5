//! Tests of the SQL layer, each on an in-memory database.

mod added_functions;
mod alter_column;
mod change_feed;
mod denied;
mod dialect;
mod dump;
mod fixture;
mod full_text;
mod functions;
mod guard;
mod insights;
mod libsql_functions;
mod limits;
mod migrations;
mod polygons;
mod pragmas;
mod properties;
mod random;
mod rebuild;
mod results;
mod shadow_indexes;
mod speed;
mod system_views;
mod transactions;
mod vector_index;
mod vectors;
