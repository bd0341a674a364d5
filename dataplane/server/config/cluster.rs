//! The `cluster` section: how a node reaches and authenticates the other nodes.

use super::Error;
use orion_engine::node::Cluster;
use orion_raft::peer::{Caller, Tls};
use serde::Deserialize;
use std::net::SocketAddr;
use std::path::PathBuf;
use std::time::Duration;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawCluster {
    listen: Option<String>,
    advertise: Option<String>,
    peers: Vec<String>,
    role: Role,
    tls: Option<RawTls>,
    insecure: bool,
    peer_timeout_ms: Option<u64>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum Role {
    #[default]
    Voter,
    ReadReplica,
}

#[derive(Debug, Deserialize)]
#[serde(deny_unknown_fields)]
struct RawTls {
    authority: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
}

impl RawCluster {
    pub(super) fn checked_peers(&self) -> Result<Vec<String>, Error> {
        for peer in &self.peers {
            check_address("cluster.peers", peer)?;
        }
        Ok(self.peers.clone())
    }

    /// Returns `None` for a single node.
    pub(super) fn check(self) -> Result<Option<Cluster>, Error> {
        let seeds = self.checked_peers()?;
        let Some(listen) = self.listen else {
            let has_others = self.advertise.is_some() || !self.peers.is_empty() || self.tls.is_some();
            if has_others || self.role != Role::Voter {
                let message = "is required when other `cluster` keys are set; without it the node runs alone";
                return Err(Error::value("cluster.listen", message));
            }
            return Ok(None);
        };
        let listen: SocketAddr = listen.parse().map_err(|error| {
            Error::value(
                "cluster.listen",
                format!("{listen:?} is not address:port: {error}"),
            )
        })?;
        let advertise = match self.advertise {
            Some(address) => address,
            None if listen.ip().is_unspecified() => {
                let message = format!("is required, because other nodes cannot connect to {listen}");
                return Err(Error::value("cluster.advertise", message));
            }
            None => listen.to_string(),
        };
        check_address("cluster.advertise", &advertise)?;
        // Without TLS, any client that reaches the peer port could read and write everything.
        if self.tls.is_none() && !listen.ip().is_loopback() && !self.insecure {
            let message = format!(
                "is required, because other machines can reach {listen}; configure certificates, or \
                 set `insecure: true` if only the group's nodes can reach that address"
            );
            return Err(Error::value("cluster.tls", message));
        }
        let peer_timeout = match self.peer_timeout_ms {
            None => Caller::PEER_TIMEOUT,
            Some(millis @ 100..=5000) => Duration::from_millis(millis),
            Some(_) => {
                return Err(Error::value(
                    "cluster.peer_timeout_ms",
                    "must be between 100 and 5000",
                ));
            }
        };
        let tls = self
            .tls
            .map(|tls| Tls::read(&tls.authority, &tls.certificate, &tls.key));
        Ok(Some(Cluster {
            listen,
            advertise,
            seeds,
            peer_timeout,
            votes: self.role == Role::Voter,
            tls: tls
                .transpose()
                .map_err(|error| Error::value("cluster.tls", orion_core::error_chain::text(&error)))?,
        }))
    }
}

fn check_address(key: &'static str, address: &str) -> Result<(), Error> {
    let port = address
        .rsplit_once(':')
        .map(|(host, port)| (!host.is_empty(), port.parse::<u16>()));
    match port {
        Some((true, Ok(1..))) => Ok(()),
        _ => Err(Error::value(key, format!("{address:?} is not host:port"))),
    }
}
