//! A real Kubernetes API server for tests: etcd, kube-apiserver and optionally the controllers, as installed
//! by `tests/program`. There is no kubelet and no scheduler, so a pod keeps the status that a test gives it.
//!
//! Each test binary starts one server ([`shared`]), which exits with the binary. Each test uses its own
//! namespace ([`ApiServer::namespace`]).
//!
//! LIMIT: etcd does not sync to disk, and the controllers have higher rate limits than in a real cluster.

mod guarded;
#[path = "../../../dataplane/kernel/core/src/port.rs"]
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
