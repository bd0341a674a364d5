//! Checks SQLite's compile options once at startup.
//!
//! Without the required options, the VFS would not receive commits as batches. `orion-libsqlite` sets them.

use crate::vfs;

/// Options that must be there.
const REQUIRED: [&str; 2] = ["ENABLE_BATCH_ATOMIC_WRITE", "TEMP_STORE=1"];

/// SQLite is not the one that this product needs.
#[derive(Debug, thiserror::Error)]
pub enum CompileOptionsError {
    /// Compiled without it.
    #[error("SQLite was compiled without {0}: build with the bundled SQLite, not the system library")]
    Missing(&'static str),
    /// Something used SQLite before this check.
    #[error("cannot limit SQLite's heap because SQLite was already in use")]
    StartedTooEarly,
    /// SQLite does not even run.
    #[error("SQLite does not start")]
    Broken(#[source] rusqlite::Error),
}

/// Starts SQLite and checks its compile options. This must be the first use of SQLite in the process.
pub fn check() -> Result<(), CompileOptionsError> {
    if !vfs::start().map_err(CompileOptionsError::Broken)? {
        return Err(CompileOptionsError::StartedTooEarly);
    }
    match missing(&present().map_err(CompileOptionsError::Broken)?) {
        Some(option) => Err(CompileOptionsError::Missing(option)),
        None => Ok(()),
    }
}

fn present() -> rusqlite::Result<Vec<String>> {
    let connection = rusqlite::Connection::open_in_memory()?;
    let mut statement = connection.prepare("PRAGMA compile_options")?;
    statement.query_map([], |row| row.get(0))?.collect()
}

fn missing(present: &[String]) -> Option<&'static str> {
    REQUIRED
        .into_iter()
        .find(|option| !present.iter().any(|one| one == option))
}

#[cfg(test)]
mod tests {
    use super::{check, missing};

    #[test]
    fn this_build_is_compiled_as_it_must_be() {
        check().expect("orion-libsqlite sets the options");
    }

    #[test]
    fn a_missing_option_is_named() {
        assert_eq!(
            missing(&["TEMP_STORE=1".to_owned()]),
            Some("ENABLE_BATCH_ATOMIC_WRITE")
        );
    }
}
