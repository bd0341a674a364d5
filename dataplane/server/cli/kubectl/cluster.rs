//! Reads objects from a cluster by running `kubectl get`.
//!
//! Objects are read as plain JSON, so that the plugin also works with the operator of another release.

use anyhow::{Context, ensure};
use k8s_openapi::api::core::v1::Secret;
use serde_json::Value;
use std::ffi::OsString;
use std::path::PathBuf;
use std::process::{Command, Stdio};

// The names include the API group, because other operators also define a Database.
pub(super) const GROUPS: &str = "replicationgroups.orion-db.dev";
pub(super) const DATABASES: &str = "databases.orion-db.dev";
pub(super) const MOVES: &str = "placementmoves.orion-db.dev";

/// A cluster and a namespace, as kubectl's flags select them.
#[derive(Clone, Debug, clap::Args)]
pub(super) struct Cluster {
    /// The namespace. The default is that of the context.
    #[arg(long, short, global = true)]
    namespace: Option<String>,
    /// The kubeconfig context to use.
    #[arg(long, global = true)]
    context: Option<String>,
    /// The kubeconfig file to use.
    #[arg(long, global = true, value_name = "FILE")]
    kubeconfig: Option<PathBuf>,
}

impl Cluster {
    /// The same cluster with another namespace, if one is given.
    pub(super) fn in_namespace(&self, namespace: Option<&str>) -> Cluster {
        Cluster {
            namespace: namespace.or(self.namespace.as_deref()).map(str::to_owned),
            ..self.clone()
        }
    }

    /// The flags for kubectl.
    pub(super) fn flags(&self) -> Vec<OsString> {
        let flags = [
            ("--namespace", self.namespace.as_ref().map(OsString::from)),
            ("--context", self.context.as_ref().map(OsString::from)),
            ("--kubeconfig", self.kubeconfig.as_ref().map(OsString::from)),
        ];
        let given = flags
            .into_iter()
            .filter_map(|(flag, value)| Some([flag.into(), value?]));
        given.flatten().collect()
    }

    /// One object.
    pub(super) fn object(&self, resource: &str, name: &str) -> anyhow::Result<Value> {
        self.get(&format!("{resource}/{name}"), &[])
    }

    /// All objects of the comma-separated resources.
    pub(super) fn list(&self, resources: &str, flags: &[&str]) -> anyhow::Result<Vec<Value>> {
        let items = self.get(resources, flags)?.get_mut("items").map(Value::take);
        serde_json::from_value(items.unwrap_or_default()).context("kubectl printed no list")
    }

    /// The entries of a Secret.
    pub(super) fn secret(&self, name: &str) -> anyhow::Result<Entries> {
        Ok(Entries(serde_json::from_value(self.object("secrets", name)?)?))
    }

    /// What kubectl prints for these arguments. Its error becomes the message of this one.
    pub(super) fn output(&self, arguments: &[&str]) -> anyhow::Result<String> {
        let output = Command::new("kubectl")
            .args(arguments)
            .args(self.flags())
            .stdin(Stdio::inherit())
            .output();
        let output = output.context("cannot run kubectl, which must be on the PATH")?;
        ensure!(
            output.status.success(),
            "{}",
            String::from_utf8_lossy(&output.stderr).trim()
        );
        Ok(String::from_utf8_lossy(&output.stdout).into_owned())
    }

    fn get(&self, what: &str, flags: &[&str]) -> anyhow::Result<Value> {
        let mut kubectl = Command::new("kubectl");
        kubectl
            .args(["get", what, "--output=json"])
            .args(flags)
            .args(self.flags());
        // A credential plugin may prompt for a login. kubectl also explains its own errors.
        let output = kubectl.stdin(Stdio::inherit()).stderr(Stdio::inherit()).output();
        let output = output.context("cannot run kubectl, which must be on the PATH")?;
        ensure!(output.status.success(), "kubectl cannot get {what}");
        serde_json::from_slice(&output.stdout).with_context(|| format!("kubectl printed no JSON for {what}"))
    }
}

/// The entries of a Secret.
pub(super) struct Entries(Secret);

impl Entries {
    /// The text of an entry, unless it is missing or empty.
    pub(super) fn get(&self, key: &str) -> Option<&str> {
        let bytes = self.0.data.as_ref()?.get(key)?;
        str::from_utf8(&bytes.0).ok().filter(|text| !text.is_empty())
    }

    /// The text of an entry that must exist.
    pub(super) fn require(&self, key: &str) -> anyhow::Result<&str> {
        let name = self.0.metadata.name.as_deref().unwrap_or_default();
        self.get(key)
            .with_context(|| format!("the Secret {name} has no entry {key}"))
    }
}
