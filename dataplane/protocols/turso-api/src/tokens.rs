//! The calls that create and revoke tokens.

use crate::{Call, Reply, invalid};
use orion_api::admin::CreateToken;
use orion_api::permissions::Permissions;
use orion_api::{DatabaseName, parse_duration_ms};
use serde::Deserialize;
use serde_json::{Map, Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Options {
    expiration: Option<String>,
    authorization: Option<Authorization>,
}

#[derive(Deserialize, PartialEq)]
#[serde(rename_all = "kebab-case")]
enum Authorization {
    FullAccess,
    ReadOnly,
}

impl Call {
    pub(crate) async fn token(&self, name: Option<&DatabaseName>) -> Reply {
        let options: Options = self.query()?;
        let mut body: Map<String, Value> = self.body()?;
        let permissions = serde_json::from_value(body.remove("fine_grained_permissions").unwrap_or_default());
        let permissions: Option<Permissions> =
            permissions.map_err(|why| invalid(format!("fine_grained_permissions: {why}")))?;
        // Turso's client always sends an empty list of databases to attach.
        if let Some((key, _)) = body.iter().find(|(_, value)| !is_empty(value)) {
            return Err(invalid(format!(
                "the option {key} is not supported; a token covers no attached database"
            )));
        }
        let request = CreateToken {
            read_only: options.authorization == Some(Authorization::ReadOnly),
            permissions: permissions.filter(|it: &Permissions| !it.0.is_empty()),
            ttl_ms: options
                .expiration
                .as_deref()
                .filter(|it| *it != "never")
                .map(parse_duration_ms)
                .transpose()
                .map_err(|why| invalid(format!("expiration: {why}, or never")))?,
            ..CreateToken::default()
        };
        Ok(json!({"jwt": self.client.create_token(name, &request).await?.token}))
    }

    pub(crate) async fn rotate(&self, name: &DatabaseName) -> Reply {
        self.client.revoke_tokens(name).await?;
        Ok(json!({}))
    }
}

fn is_empty(value: &Value) -> bool {
    match value {
        Value::Array(items) => items.is_empty(),
        Value::Object(fields) => fields.values().all(is_empty),
        other => other.is_null(),
    }
}
