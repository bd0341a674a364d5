//! `spec.config`: the keys of a node's configuration that pass through the operator unchanged.

use super::{Context, NodeConfig};
use crate::names::MemberName;
use orion_crds::group::AuthMode;
use serde_json::Value;

/// The keys that the operator must know or choose, even while it does not write them. Each has the field of
/// the spec to use instead, if there is one.
const OWNED: [(&str, Option<&str>); 36] = [
    ("more_groups", None),
    ("public_url", Some("publicUrl")),
    ("http.tls", Some("tls")),
    ("http.base_url", None),
    ("cluster.peers", None),
    ("cluster.tls", Some("tls")),
    ("cluster.insecure", Some("tls")),
    ("object_store.url", Some("objectStore")),
    ("object_store.endpoint", Some("objectStore")),
    ("object_store.credentials_dir", Some("objectStore")),
    ("witness.url", Some("failover.witness")),
    ("encryption", Some("encryption")),
    ("archive.enabled", None),
    ("upgrade", Some("update")),
    ("limits.databases", Some("limits.databases")),
    ("materialize.database_overlay_bytes", Some("overlay")),
    ("materialize.node_overlay_bytes", Some("overlay")),
    ("auth.public_keys", Some("auth.trustedKeys")),
    ("auth.signing_key_file", Some("auth.signTokens")),
    ("auth.require_scope", Some("auth.requireScope")),
    // The ConfigMap would show them to all who may read it.
    ("auth.tokens", Some("tokens")),
    ("fleet.name", Some("fleet")),
    ("fleet.url", Some("fleet")),
    ("fleet.ca", Some("fleet")),
    ("fleet.rebalance", Some("fleet")),
    ("fleet.capacity_bytes", Some("fleet.capacity")),
    ("fleet.drain_to", Some("fleet.drainTo")),
    ("postgres.listen", Some("protocols")),
    ("postgres.dialect", Some("protocols")),
    ("mysql.listen", Some("protocols")),
    ("redis.listen", Some("protocols")),
    ("bolt.listen", Some("protocols")),
    ("cql.listen", Some("protocols")),
    ("aql.listen", Some("protocols")),
    ("grpc.listen", Some("protocols")),
    ("log.format", None),
];

/// Why `spec.config` cannot be used, if it has a key that belongs to the operator.
pub fn refused_key(context: &Context<'_>) -> Option<String> {
    let spec = &context.group.spec;
    let given = spec.config.as_ref()?;
    let has = |path: &str| given.pointer(&format!("/{}", path.replace('.', "/"))).is_some();
    // Any key there could turn tokens on, and the operator would have none.
    let without_tokens = (spec.auth.mode == AuthMode::None).then_some(("auth", Some("auth")));
    if let Some((path, field)) = OWNED
        .into_iter()
        .chain(without_tokens)
        .find(|(path, _)| has(path))
    {
        let remedy = field.map_or_else(|| "remove it".to_owned(), |field| format!("use spec.{field}"));
        return Some(format!("spec.config.{path} belongs to the operator; {remedy}"));
    }
    let member = MemberName {
        set: String::new(),
        number: 0,
    };
    let node = NodeConfig {
        member: &member,
        joins_as_voter: true,
    };
    let path = conflict(&super::config::of_operator(context, node), given)?;
    Some(format!(
        "spec.config.{path} is set by the operator, or by another field of the spec; remove it"
    ))
}

/// The path of the first value in `given` that would replace one of `own`.
fn conflict(own: &Value, given: &Value) -> Option<String> {
    given
        .as_object()?
        .iter()
        .find_map(|(key, value)| match own.get(key)? {
            own @ Value::Object(_) if value.is_object() => Some(format!("{key}.{}", conflict(own, value)?)),
            _ => Some(key.clone()),
        })
}

/// Adds the keys that have passed their check. The operator's own take precedence, because another field of
/// the spec may have set one since.
pub(super) fn with_checked(context: &Context<'_>, own: Value) -> Value {
    let checked = context
        .group
        .status
        .as_ref()
        .and_then(|status| status.checked.as_ref());
    match checked.and_then(|checked| checked.config.clone()) {
        Some(mut config) if super::needs_check(&context.group.spec) => {
            super::merge(&mut config, own);
            config
        }
        _ => own,
    }
}
