//! The databases that a token lists. Nothing is verified here, so they only tell the console where to ask.

use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use orion_api::{DatabaseId, DatabaseName};
use serde_json::Value;
use std::collections::BTreeSet;

pub(crate) struct Claims {
    /// The number of listed names and ids. It is zero in a token for all databases.
    pub count: usize,
    pub names: Vec<DatabaseName>,
    /// What the names of its other databases start with.
    pub prefix: Option<String>,
}

impl Claims {
    pub(crate) fn of(token: &str) -> Claims {
        let payload = token
            .split('.')
            .nth(1)
            .and_then(|part| URL_SAFE_NO_PAD.decode(part).ok());
        let claims: Value = serde_json::from_slice(&payload.unwrap_or_default()).unwrap_or_default();
        let claimed = claimed_databases(&claims);
        let names = claimed.iter().filter(|name| name.parse::<DatabaseId>().is_err());
        Claims {
            count: claimed.len(),
            prefix: claims["db_prefix"].as_str().map(str::to_owned),
            names: names.filter_map(|name| name.parse().ok()).collect(),
        }
    }
}

fn claimed_databases(claims: &Value) -> BTreeSet<String> {
    let claimed = match claims["p"].as_object() {
        Some(rights) => rights
            .values()
            .filter_map(|right| right["ns"].as_array())
            .flatten()
            .collect(),
        None => vec![&claims["id"]],
    };
    claimed
        .into_iter()
        .filter_map(Value::as_str)
        .map(str::to_owned)
        .collect()
}
