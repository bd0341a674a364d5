//! The `fleet` section: the groups whose databases this server serves too.

use super::Error;
use super::raw::{at_least, http_url, time};
use orion_api::GroupName;
use orion_api::admin::Rebalance;
use orion_api::client::Trust;
use orion_placement::{DrainTo, FleetLive, FleetSettings};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawFleet {
    name: Option<String>,
    url: Option<String>,
    ca: Option<PathBuf>,
    rebalance: Rebalance,
    #[serde(deserialize_with = "super::size::size")]
    capacity_bytes: Option<u64>,
    drain_to: DrainTo,
    interval_ms: Option<u64>,
}

impl RawFleet {
    pub(super) fn check_live(&self) -> Result<FleetLive, Error> {
        let read = |path: PathBuf| {
            let invalid =
                |why: &dyn std::fmt::Display| Error::value("fleet.ca", format!("{}: {why}", path.display()));
            let text = orion_api::text::read(&path).map_err(|why| invalid(&why))?;
            Trust::with_pem(text.as_bytes()).map_err(|why| invalid(&why))?;
            match text.contains("PRIVATE KEY") {
                // Moves store the text in the log.
                true => Err(invalid(
                    &"the file must hold only certificates, and no private key",
                )),
                false => Ok(text),
            }
        };
        let capacity = self
            .capacity_bytes
            .map(|bytes| at_least("fleet.capacity_bytes", bytes, 1));
        Ok(FleetLive {
            ca: self.ca.clone().map(read).transpose()?,
            rebalance: self.rebalance,
            capacity_bytes: capacity.transpose()?,
            drain_to: self.drain_to,
        })
    }

    /// Returns `None` without a name.
    pub(super) fn check(
        self,
        listen: SocketAddr,
        base_url: Option<&str>,
    ) -> Result<Option<FleetSettings>, Error> {
        let live = self.check_live()?;
        let Some(name) = self.name else {
            return match self.url.is_some() || live != FleetLive::default() {
                true => Err(Error::value(
                    "fleet.name",
                    "the other keys of `fleet` need the fleet's name",
                )),
                false => Ok(None),
            };
        };
        name.parse::<GroupName>()
            .map_err(|error| Error::value("fleet.name", error))?;
        let url = self.url.map(|text| http_url("fleet.url", &text)).transpose()?;
        let url = url
            .as_ref()
            .map(|url| url.as_str().trim_end_matches('/'))
            .or(base_url);
        if url.is_none() && listen.ip().is_unspecified() {
            let why =
                format!("other groups cannot connect to {listen}; give a URL at which they reach this group");
            return Err(Error::value("fleet.url", why));
        }
        Ok(Some(FleetSettings {
            name,
            url: url.map(str::to_owned),
            live,
            interval: time("fleet.interval_ms", self.interval_ms, Duration::from_secs(10))?,
        }))
    }
}
