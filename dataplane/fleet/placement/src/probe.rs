//! Finds out which node answers at a URL. It reads `/version`, which every release serves without a token.

use super::{Error, invalid, trust_of};
use orion_api::NodeId;
use orion_api::admin::{ProbeForwarding, Probed};
use orion_api::client::{self, Client};
use orion_core::error_chain;
use std::time::Duration;

/// How long the target of a move has to answer.
const ANSWER: Duration = Duration::from_secs(3);

/// Connects to a URL as a forwarded request would.
pub async fn probe_forwarding(request: &ProbeForwarding) -> Result<Probed, Error> {
    let trust = trust_of(request.target_ca.as_deref())?;
    let client = Client::trusting(&request.target_url, None, &trust);
    let client = client.map_err(|why| invalid("target_url", &why))?;
    Ok(match node_at(&client.of_server().within(ANSWER)).await {
        Ok(Some(node)) => Probed::Node(node),
        Ok(None) => Probed::Unreachable("the reply is not that of an Orion server".to_owned()),
        // The body of a foreign server's reply is not passed on.
        Err(client::Error::Refused { status, .. }) => {
            Probed::Unreachable(format!("the reply to GET /version has the status {status}"))
        }
        Err(error) => Probed::Unreachable(error_chain::text(&error)),
    })
}

/// Returns `None` if the server is not an Orion server.
pub(super) async fn node_at(client: &Client) -> Result<Option<NodeId>, client::Error> {
    let version = serde_json::from_str::<serde_json::Value>(&client.text("/version").await?);
    Ok(version.ok().and_then(|it| it["node"].as_str()?.parse().ok()))
}
