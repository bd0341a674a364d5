//! A database for each tenant: templates, tokens that the server signs, usage and controls.

mod copies;
mod rights;
mod tables;
mod templates;
mod undrop;
mod usage;

use crate::site::{Root, Site, output, until, value};
use orion_api::admin::{Fleet, Group};
use orion_api::client::{Client, Error, SqlOptions};
use orion_api::{Code, Value};
use orion_core::entry::FORMAT_LEVEL;
use orion_session::auth::{Claims, SigningKey};
use serde_json::json;
use std::fmt::Debug;
use std::process::Command;
use tempfile::TempDir;

/// The operator's key, and the key with which the servers sign.
struct Keys {
    folder: TempDir,
    operator: SigningKey,
    server: SigningKey,
}

impl Keys {
    fn new() -> Keys {
        let key = || SigningKey::generate().expect("a key");
        let keys = Keys {
            folder: tempfile::tempdir().expect("a folder"),
            operator: key(),
            server: key(),
        };
        std::fs::write(keys.folder.path().join("server.key"), keys.server.to_pem()).expect("written");
        keys
    }

    /// Starts a group that creates `t-…` from `base`.
    async fn site(&self, root: &Root, group: &str, more: &str) -> Site {
        let (public, folder) = (self.operator.public().to_base64(), self.folder.path().display());
        let settings = format!(
            "auth: {{public_keys: ['{public}'], signing_key_file: '{folder}/server.key'}}\n\
             templates: [{{prefix: t-, template: base}}]\n{more}"
        );
        let site = root
            .site_with(group, 1, &settings, Some(self.token(json!({"admin": true}))))
            .await;
        site.until("the group has the format", |it: &Group| {
            it.format_level == FORMAT_LEVEL
        })
        .await;
        site
    }

    /// Starts two groups as a fleet.
    async fn fleet(&self, root: &Root) -> (Site, Site) {
        self.fleet_with(root, "").await
    }

    async fn fleet_with(&self, root: &Root, more: &str) -> (Site, Site) {
        let fleet = &format!("fleet: {{name: main, rebalance: 'off', interval_ms: 500}}\n{more}");
        let sites = tokio::join!(self.site(root, "a", fleet), self.site(root, "b", fleet));
        for site in [&sites.0, &sites.1] {
            until(
                "both join",
                async || site.admin().fleet().await,
                |it: &Fleet| it.groups.len() == 2,
            )
            .await;
        }
        sites
    }

    fn token(&self, claims: serde_json::Value) -> String {
        signed(&self.operator, claims)
    }
}

fn signed(key: &SigningKey, claims: serde_json::Value) -> String {
    serde_json::from_value::<Claims>(claims)
        .expect("claims")
        .sign(key)
        .expect("signed")
}

fn client(site: &Site, token: &str) -> Client {
    Client::new(site.url(), Some(token)).expect("a client")
}

async fn sql(client: &Client, database: &str, sql: &str) -> Result<Value, Error> {
    value(&client.with_database(database), sql, &SqlOptions::default()).await
}

/// Asserts the code of a refusal, and returns its message.
#[track_caller]
fn refusal<T: Debug>(result: Result<T, Error>, code: Code) -> String {
    let error = result.expect_err("a refusal");
    assert_eq!(error.code(), Some(code), "{error}");
    error.to_string()
}

#[tokio::test(flavor = "multi_thread")]
async fn a_saved_token_goes_only_to_its_server() {
    let (root, keys) = (Root::new().await, Keys::new());
    // The token is valid at both.
    let (saved, other) = tokio::join!(keys.site(&root, "a", ""), keys.site(&root, "b", ""));
    let orion = async |arguments: String| {
        let mut command = Command::new(env!("CARGO_BIN_EXE_orion"));
        command
            .env_clear()
            .env("HOME", keys.folder.path())
            .env("ORION_AUTH_TOKEN", "of-another-server")
            .args(arguments.split(' '));
        output(command).await
    };
    orion(format!(
        "context save prod --url {} --token {}",
        saved.url(),
        saved.token()
    ))
    .await
    .expect("saved");
    orion("db create app --context prod".into())
        .await
        .expect("created");
    orion("context use prod".into()).await.expect("chosen");
    assert_eq!(
        orion("db shell app SELECT(7) --mode list".into())
            .await
            .expect("run")
            .lines()
            .last(),
        Some("7")
    );
    let listed = orion("context list".into()).await.expect("listed");
    assert!(
        listed.contains(saved.url()) && !listed.contains(saved.token()),
        "{listed}"
    );
    for context in ["", " --context prod"] {
        let refused = orion(format!("db list --url {}{context}", other.url()))
            .await
            .expect_err("no token");
        assert!(refused.contains("token"), "{refused}");
    }
    orion("db destroy app".into()).await.expect("dropped");
}
