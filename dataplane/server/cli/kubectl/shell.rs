//! `kubectl orion shell`: the SQL shell of `orion cli`, connected with a Database's Secret.

use super::cluster::{Cluster, DATABASES};
use super::port_forward::PortForward;
use crate::cli::{remote, shell};
use anyhow::{Context, bail};
use orion_api::client::{Client, Trust};
use std::io::Write;

/// The name that every node's certificate has, regardless of its issuer.
const NODE_NAME: &str = "orion-peer";

/// Options of `kubectl orion shell`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    /// The name of the Database object.
    database: String,
    #[command(flatten)]
    session: shell::SessionOptions,
}

pub(super) fn run(cluster: &Cluster, options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let name = &options.database;
    let database = cluster.object(DATABASES, name)?;
    // After a move, only the status names the right group.
    let status = &database["status"];
    let Some(group) = status["group"]["name"].as_str() else {
        let why = status["message"]
            .as_str()
            .unwrap_or("the operator has not handled it");
        bail!("the Database {name} is not in a group yet: {why}");
    };
    let secret = database["spec"]["connection"]["secretName"].as_str();
    let secret = cluster.secret(secret.unwrap_or(&format!("{name}-db")))?;
    let (scheme, trust) = match secret.get("ca.crt") {
        Some(pem) => (
            "https",
            Trust::only(pem.as_bytes(), NODE_NAME).context("the Secret's ca.crt")?,
        ),
        None => ("http", Trust::default()),
    };
    let of_group = cluster.in_namespace(status["group"]["namespace"].as_str());
    let forward = PortForward::start(&of_group, group, None)?;
    let url = format!(
        "{scheme}://127.0.0.1:{}/{}/",
        forward.port,
        secret.require("database")?
    );
    let client = Client::trusting(&url, secret.get("token"), &trust)?.ignoring_base_url();
    shell::run_with(&remote::runtime()?, client, &options.session, out)
}
