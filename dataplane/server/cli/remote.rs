//! The connection options that all client commands share, and the client that is built from them.

use std::path::PathBuf;

use super::context;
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
    /// Use the URL and the token that `orion context save` has stored under this name [env: ORION_CONTEXT].
    #[arg(long, global = true, value_name = "NAME")]
    context: Option<String>,
}

impl Remote {
    /// The token and the file of CA certificates, from the options or else from the environment.
    pub(super) fn credentials(&self) -> (Option<String>, Option<PathBuf>) {
        (
            self.token
                .clone()
                .or_else(|| env(&["ORION_AUTH_TOKEN", "LIBSQL_AUTH_TOKEN"])),
            self.ca_cert
                .clone()
                .or_else(|| env(&["ORION_CA_CERT"]).map(PathBuf::from)),
        )
    }

    /// Returns a runtime and a client. The options come first, then a named context, the environment, the
    /// chosen context and [`DEFAULT_URL`].
    ///
    /// INVARIANT: a saved token goes only to its own server. Tested by
    /// `a_saved_token_goes_only_to_its_server`.
    pub(super) fn connect(&self, url: Option<&str>) -> anyhow::Result<(Runtime, Client)> {
        let name = self.context.clone().or_else(|| env(&["ORION_CONTEXT"]));
        let (mut url, (mut token, mut ca_cert)) =
            (url.map(str::to_owned), (self.token.clone(), self.ca_cert.clone()));
        let saved = context::find(name.as_deref())?;
        if name.is_none() {
            url = url.or_else(|| env(&["ORION_URL", "LIBSQL_URL"]));
            // A token in the environment may be another server's.
            if url.is_some() || saved.as_ref().is_none_or(|it| it.token.is_none()) {
                (token, ca_cert) = self.credentials();
            }
        }
        if let Some(saved) = saved {
            let rest = url
                .get_or_insert_with(|| saved.url.clone())
                .strip_prefix(&saved.url);
            if rest.is_some_and(|rest| rest.is_empty() || rest.starts_with('/')) {
                (token, ca_cert) = (token.or(saved.token), ca_cert.or(saved.ca_cert));
            }
        }
        let url = url.as_deref().unwrap_or(DEFAULT_URL);
        let client = Client::trusting(url, token.as_deref(), &trust(ca_cert)?)?;
        let runtime = runtime()?;
        let client = runtime.block_on(client.located())?;
        Ok((runtime, client))
    }
}

fn trust(file: Option<PathBuf>) -> anyhow::Result<Trust> {
    let Some(file) = file else {
        return Ok(Trust::default());
    };
    let pem =
        orion_core::certificates::read_pem(&file).with_context(|| format!("--ca-cert {}", file.display()))?;
    Trust::with_pem(&pem).with_context(|| format!("--ca-cert {}", file.display()))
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
