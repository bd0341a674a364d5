//! A real API server of Kubernetes for tests: etcd and kube-apiserver, and the controllers where they are wanted, as
//! `tests/program` installs them. No kubelet and no scheduler: pods stay as a test sets them.
//!
//! One server is started for each test binary ([`shared`]) and ends with it, however it ends. Tests keep apart by
//! namespaces of their own ([`ApiServer::namespace`]).
//!
//! LIMIT: etcd does not sync its disk, and the server lets the controllers ask more often than a real one would.

mod guarded;
#[path = "../../../dataplane/src/port.rs"]
mod port;
mod server;

pub use server::{ApiServer, Controllers};

use anyhow::{Context, Result};
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;

/// The test binary's own server, started at the first call.
///
/// # Panics
/// If it cannot be installed or does not start; the message says what is missing.
pub fn shared(controllers: Controllers) -> &'static ApiServer {
    static SERVER: OnceLock<ApiServer> = OnceLock::new();
    SERVER.get_or_init(|| match ApiServer::start(controllers) {
        Ok(server) => server,
        Err(error) => panic!("the API server for tests does not start: {error:#}"),
    })
}

/// The path of a program that `tests/program` knows, such as `kubectl`; installed at the first time.
pub fn program(name: &str) -> Result<PathBuf> {
    let output = Command::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../../tests/program"))
        .arg(name)
        .stderr(std::process::Stdio::inherit())
        .output()
        .context("cannot run tests/program")?;
    anyhow::ensure!(output.status.success(), "{name} could not be installed");
    Ok(PathBuf::from(String::from_utf8(output.stdout)?.trim()))
}
