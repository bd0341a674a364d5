//! The `outbound` section: the private CAs of identity providers and of the receivers of webhooks.

use super::Error;
use orion_api::client::Trust;
use orion_session::outbound::Outbound;
use serde::Deserialize;
use std::path::PathBuf;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawOutbound {
    ca_file: Option<PathBuf>,
    ca_bundle: Option<String>,
}

impl RawOutbound {
    pub(super) fn check(&self) -> Result<Outbound, Error> {
        let (key, pem) = match (&self.ca_file, &self.ca_bundle) {
            (None, None) => return Ok(Outbound::default()),
            (Some(_), Some(_)) => {
                return Err(Error::value("outbound", "set only one of ca_file and ca_bundle"));
            }
            (None, Some(pem)) => ("outbound.ca_bundle", Ok(pem.clone())),
            (Some(path), None) => (
                "outbound.ca_file",
                orion_api::text::read(path).map_err(|why| format!("{}: {why}", path.display())),
            ),
        };
        let trust = pem.and_then(|pem| Trust::with_pem(pem.as_bytes()).map_err(|why| why.to_string()));
        trust
            .map(Outbound::trusting)
            .map_err(|why| Error::value(key, why))
    }
}
