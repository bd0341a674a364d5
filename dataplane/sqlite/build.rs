//! Gives SQLite the compile options that the server needs, however cargo was started.
//!
//! `libsqlite3-sys` takes extra options only from the environment. `.cargo/config.toml` sets them there, but
//! cargo ignores that file for `cargo install --git` and for a crate that depends on this one. In those
//! builds this script compiles the same source file again. The result is linked as a whole archive, so the
//! linker never takes a symbol from the other copy.

#![allow(
    clippy::print_stdout,
    reason = "a build script reports to cargo on standard output"
)]

use std::env;
use std::path::PathBuf;

const VARIABLE: &str = "LIBSQLITE3_FLAGS";

const CARGO_CONFIG: &str = include_str!("../../.cargo/config.toml");

/// The options that `libsqlite3-sys` always sets.
const BUNDLED: &str = "-DSQLITE_CORE -DSQLITE_DEFAULT_FOREIGN_KEYS=1 -DSQLITE_ENABLE_API_ARMOR \
    -DSQLITE_ENABLE_COLUMN_METADATA -DSQLITE_ENABLE_FTS3 -DSQLITE_ENABLE_FTS3_PARENTHESIS -DSQLITE_SOUNDEX \
    -DSQLITE_THREADSAFE=1 -DSQLITE_USE_URI -DHAVE_USLEEP=1 -DHAVE_ISNAN -DHAVE_LOCALTIME_R";

fn main() {
    println!("cargo::rerun-if-env-changed={VARIABLE}");
    let line = CARGO_CONFIG.lines().find(|line| line.starts_with(VARIABLE));
    let needed = line.and_then(|line| line.split('"').nth(1));
    let needed = needed.expect(".cargo/config.toml sets LIBSQLITE3_FLAGS on one line");
    let given = env::var(VARIABLE).unwrap_or_default();
    let is_given = |flag| given.split_whitespace().any(|other| other == flag);
    if needed.split_whitespace().all(is_given) {
        return;
    }
    let source = env::var_os("DEP_SQLITE3_INCLUDE").expect("libsqlite3-sys names its bundled source");
    cc::Build::new()
        .file(PathBuf::from(source).join("sqlite3.c"))
        .flags(BUNDLED.split_whitespace().chain(needed.split_whitespace()))
        .warnings(false)
        .link_lib_modifier("+whole-archive")
        .compile("orion_sqlite3");
}
