//! Access to one of the samples with several groups and the Database `appdb`, in a namespace of its own.

use crate::stage::{Stage, until};
use anyhow::{Context, Result, bail, ensure};
use k8s_openapi::api::core::v1::Secret;
use kube::Api;
use orion_api::Value;
use orion_api::client::{Client, SqlOptions};
use orion_api::hrana::Statement;
use std::time::Duration;

/// How long a scenario waits for one step.
pub const WITHIN: Duration = Duration::from_secs(120);

/// A sample in its namespace.
pub struct Sample<'a> {
    /// The cluster.
    pub stage: &'a Stage,
    /// The namespace.
    pub namespace: &'static str,
}

impl Sample<'_> {
    /// `kubectl` in the namespace.
    pub fn kubectl(&self, line: &str) -> Result<String> {
        self.stage.kubectl(&format!("-n {} {line}", self.namespace))
    }

    /// Merges JSON into the spec of an object.
    pub fn patch(&self, object: &str, spec: &str) -> Result<()> {
        self.kubectl(&format!(r#"patch {object} --type=merge -p {{"spec":{spec}}}"#))
            .map(drop)
    }

    /// One field of an object, by its JSON path.
    pub fn field(&self, object: &str, path: &str) -> Result<String> {
        self.kubectl(&format!("get {object} -o jsonpath={{{path}}}"))
    }

    /// Waits until a field has this value.
    pub async fn has(&self, object: &str, path: &str, expected: &str) -> Result<Duration> {
        until(&format!("{object} has {expected} at {path}"), WITHIN, || async {
            let found = self.field(object, path)?;
            ensure!(
                found == expected,
                "it has {found:?}: {}",
                self.field(object, ".status")?
            );
            Ok(())
        })
        .await
    }

    /// One entry of the database's Secret.
    pub async fn secret(&self, key: &str) -> Result<String> {
        self.secret_of("appdb-db", key).await
    }

    /// One entry of a Secret.
    pub async fn secret_of(&self, name: &str, key: &str) -> Result<String> {
        let secrets: Api<Secret> = Api::namespaced(self.stage.client.clone(), self.namespace);
        let mut data = secrets.get(name).await?.data.unwrap_or_default();
        let value = data
            .remove(key)
            .with_context(|| format!("the Secret has no {key}"))?;
        Ok(String::from_utf8(value.0)?)
    }

    /// Signs a token with the key of the group `main`. `option` is one of `orion token create`.
    pub async fn sign(&self, option: &str) -> Result<String> {
        let key = std::env::temp_dir().join(format!("orion-e2e-{}.key", uuid::Uuid::new_v4()));
        std::fs::write(&key, self.secret_of("main-keys", "token.key").await?)?;
        let orion = std::env::current_exe()?.with_file_name("orion");
        let arguments = ["token", "create", option, "--key", &key.to_string_lossy()];
        let token = self.stage.run(&orion.to_string_lossy(), &arguments);
        std::fs::remove_file(&key)?;
        Ok(token?.trim().to_owned())
    }

    /// Waits as a deployment tool does, until a group is Ready at its newest generation.
    pub fn await_ready(&self, group: &str) -> Result<()> {
        self.kubectl(&format!("wait --for=condition=Ready rg/{group} --timeout=180s"))
            .map(drop)
    }

    /// The uids of a group's members.
    pub fn pod_uids(&self, group: &str) -> Result<Vec<String>> {
        let labels = format!("orion-db.dev/group={group},app.kubernetes.io/name=orion");
        let uids = self.kubectl(&format!(
            "get pods -l {labels} -o jsonpath={{.items[*].metadata.uid}}"
        ))?;
        Ok(uids.split_whitespace().map(str::to_owned).collect())
    }

    /// Changes a group's spec, and checks that it is Ready only when all of its pods are new.
    pub fn roll(&self, group: &str, spec: &str) -> Result<()> {
        let before = self.pod_uids(group)?;
        self.patch(&format!("rg {group}"), spec)?;
        self.await_ready(group)?;
        let after = self.pod_uids(group)?;
        let are_new = after.len() == before.len() && after.iter().all(|uid| !before.contains(uid));
        ensure!(
            are_new,
            "it is Ready after {spec}, and has old pods: {before:?} {after:?}"
        );
        Ok(())
    }

    /// A client of `appdb` at a group.
    pub async fn client(&self, group: &str) -> Result<Client> {
        Ok(Client::new(
            &format!("{}/appdb/", self.url_of(group)?),
            Some(&self.secret("token").await?),
        )?)
    }

    /// The URL of a group's Service, by its address.
    pub fn url_of(&self, group: &str) -> Result<String> {
        let address = self.field(&format!("service {group}"), ".spec.clusterIP")?;
        Ok(format!("http://{address}:8091"))
    }

    /// A group is Ready a moment before its Service leads to it.
    pub async fn is_reachable(&self, group: &str) -> Result<Duration> {
        let client = Client::new(&self.url_of(group)?, None)?.within(Duration::from_secs(2));
        until("the Service leads to the group", WITHIN, || async {
            Ok(client.text("/readyz").await?)
        })
        .await
    }

    /// Runs a statement at a group, with the token that the Secret has now.
    pub async fn run(&self, group: &str, sql: &str) -> Result<Option<Value>> {
        self.run_in("appdb", group, sql).await
    }

    /// The same for any Database of the namespace.
    pub async fn run_in(&self, database: &str, group: &str, sql: &str) -> Result<Option<Value>> {
        let url = format!("{}/{database}/", self.url_of(group)?);
        let client = Client::new(
            &url,
            Some(&self.secret_of(&format!("{database}-db"), "token").await?),
        )?;
        let rows = client
            .execute(Statement::new(sql), &SqlOptions::default())
            .await?
            .rows;
        Ok(rows.into_iter().flatten().next())
    }

    /// Counts rows of the table `written` at a group.
    pub async fn count(&self, group: &str, filter: &str) -> Result<i64> {
        match self
            .run(group, &format!("SELECT count(*) FROM written WHERE {filter}"))
            .await?
        {
            Some(Value::Integer(count)) => Ok(count),
            other => bail!("{other:?} is not a count"),
        }
    }

    /// Creates the empty tables that the application with the argument `keep-writing` uses.
    pub async fn create_tables(&self, group: &str) -> Result<()> {
        for sql in [
            "DROP TABLE IF EXISTS written",
            "CREATE TABLE written (number INTEGER)",
            "DROP TABLE IF EXISTS stop",
            "CREATE TABLE stop (now)",
        ] {
            self.run(group, sql).await?;
        }
        Ok(())
    }

    /// Waits until the Database and its Service name the group.
    pub async fn is_served_by(&self, group: &str) -> Result<()> {
        self.has("db appdb", ".status.group.name", group).await?;
        let alias = format!("{group}.{}.svc.cluster.local", self.namespace);
        self.has("service appdb", ".spec.externalName", &alias)
            .await
            .map(drop)
    }
}

/// The JSON path of a condition's reason.
pub fn reason_of(condition: &str) -> String {
    format!(r#".status.conditions[?(@.type=="{condition}")].reason"#)
}
