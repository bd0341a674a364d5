//! Runs Cypher on Orion's SQLite, in memory and without a server.

#![allow(clippy::print_stdout, reason = "the counts of the TCK")]

mod database;
mod queries;
mod tck;
