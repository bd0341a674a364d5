//! The build script of the server.

#![allow(
    clippy::print_stdout,
    reason = "a build script speaks to cargo on standard output"
)]

mod peer;
mod sqlite;

fn main() {
    println!("cargo::rerun-if-changed=build");
    peer::generate();
    sqlite::compile_if_needed();
}
