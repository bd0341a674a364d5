//! The connection options that all client commands share, and the client that is built from them.

use std::path::PathBuf;

use anyhow::Context;
use orion_api::client::{Client, Trust};
use tokio::runtime::Runtime;

const DEFAULT_URL: &str = "http://127.0.0.1:8091";

/// The credentials for a server, and the certificates to trust.
#[derive(Clone, Debug, Default, clap::Args)]
pub(super) struct Remote {
    /// The token to authenticate with [env: ORION_AUTH_TOKEN, LIBSQL_AUTH_TOKEN].
    #[arg(long, global = true)]
    pub(super) token: Option<String>,
    /// Additional CA certificates to trust (PEM) [env: ORION_CA_CERT].
    #[arg(long, global = true, value_name = "FILE")]
    pub(super) ca_cert: Option<PathBuf>,
}

impl Remote {
    /// Returns a runtime and a client. The server's URL is `url`, else the one in the environment, else
    /// [`DEFAULT_URL`].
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

/// A runtime for one command. Its worker thread notices a closed connection while the command waits for
/// input. Otherwise the next request would be sent on that connection, and its outcome would be unknown.
pub(super) fn runtime() -> std::io::Result<Runtime> {
    tokio::runtime::Builder::new_multi_thread()
        .worker_threads(1)
        .enable_all()
        .build()
}
