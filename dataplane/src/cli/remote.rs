//! Which server a command speaks to.

use std::path::PathBuf;

use anyhow::Context;
use orion_api::client::{Client, Trust};
use tokio::runtime::Runtime;

const DEFAULT_URL: &str = "http://127.0.0.1:8091";

/// Where and as whom.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct Remote {
    /// Token to show the server [env: ORION_AUTH_TOKEN, LIBSQL_AUTH_TOKEN].
    #[arg(long, global = true)]
    pub(super) token: Option<String>,
    /// PEM file of certificates to believe for https://, besides the system's [env: ORION_CA_CERT].
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) ca_cert: Option<PathBuf>,
}

impl Remote {
    /// A client for `url`, else for what the environment says, else for a server on this machine; and what it runs on.
    pub(super) fn connect(&self, url: Option<&str>) -> anyhow::Result<(Runtime, Client)> {
        let url = url
            .map(str::to_owned)
            .or_else(|| env(&["ORION_URL", "LIBSQL_URL"]));
        let token = self
            .token
            .clone()
            .or_else(|| env(&["ORION_AUTH_TOKEN", "LIBSQL_AUTH_TOKEN"]));
        let url = url.as_deref().unwrap_or(DEFAULT_URL);
        let client = Client::trusting(url, token.as_deref(), &self.trust()?)?;
        let runtime = runtime()?;
        let client = runtime.block_on(client.located())?;
        Ok((runtime, client))
    }

    fn trust(&self) -> anyhow::Result<Trust> {
        let file = self
            .ca_cert
            .clone()
            .or_else(|| env(&["ORION_CA_CERT"]).map(PathBuf::from));
        let Some(file) = file else {
            return Ok(Trust::default());
        };
        let pem = orion_core::certificates::read_pem(&file)
            .with_context(|| format!("--ca-cert {}", file.display()))?;
        Trust::with_pem(&pem).with_context(|| format!("--ca-cert {}", file.display()))
    }
}

fn env(names: &[&str]) -> Option<String> {
    names
        .iter()
        .find_map(|name| std::env::var(name).ok().filter(|value| !value.is_empty()))
}

/// A runtime for one command. Its thread sees a connection end while the command waits for input: else the next request would go into that,
/// and its outcome would be unknown.
fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
}
