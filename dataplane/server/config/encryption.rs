//! The `encryption` section: the root keys of encryption at rest.

use super::Error;
use orion_core::encryption::{RootKey, parse_root_keys};
use serde::Deserialize;
use std::path::PathBuf;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawEncryption {
    key_file: Option<PathBuf>,
}

impl RawEncryption {
    /// Reads the key file, if there is one.
    pub(super) fn check(&self) -> Result<Vec<RootKey>, Error> {
        let Some(path) = &self.key_file else {
            return Ok(Vec::new());
        };
        let refuse = |why: &dyn std::fmt::Display| {
            Error::value("encryption.key_file", format!("{}: {why}", path.display()))
        };
        let text = orion_api::text::read(path).map_err(|why| refuse(&why))?;
        parse_root_keys(&text).map_err(|why| refuse(&why))
    }
}
