//! Kubernetes' ConfigMap as a [`Kind`], so that a standalone server can store migrations and scripts.

use super::Kind;
use kube_cel::compile_schema;
use serde_json::json;

pub(super) fn kind() -> Kind {
    let entries = |values| {
        json!({
            "type": "object",
            "additionalProperties": values,
            "x-kubernetes-validations": [{
                "rule": "self.all(key, key.size() <= 253 && key.matches('^[-._a-zA-Z0-9]+$'))",
                "message": "a key must have at most 253 letters, digits, '-', '_' and '.'; write feature--file.sql for feature/file.sql",
            }],
        })
    };
    let base64 = "^([A-Za-z0-9+/]{4})*([A-Za-z0-9+/]{2}==|[A-Za-z0-9+/]{3}=)?$";
    let is_same = |field| {
        format!(
            "has(self.{field}) == has(oldSelf.{field}) && (!has(self.{field}) || self.{field} == oldSelf.{field})"
        )
    };
    let are_same = ["data", "binaryData", "immutable"].map(is_same).join(" && ");
    let schema = json!({
        "type": "object",
        "properties": {
            "data": entries(json!({"type": "string"})),
            "binaryData": entries(json!({"type": "string", "pattern": base64})),
            "immutable": {"type": "boolean"},
        },
        "x-kubernetes-validations": [
            {
                "rule": "self.metadata.name.size() <= 253 && self.metadata.name.matches('^[a-z0-9]([-.a-z0-9]*[a-z0-9])?$')",
                "message": "name: must be a DNS subdomain",
            },
            {
                "rule": "!has(self.data) || !has(self.binaryData) || self.data.all(key, !(key in self.binaryData))",
                "message": "data and binaryData cannot have the same key",
            },
            {
                "rule": format!("!has(oldSelf.immutable) || !oldSelf.immutable || ({are_same})"),
                "message": "an immutable ConfigMap cannot change",
            },
        ],
    });
    Kind {
        api_version: "v1".into(),
        name: "ConfigMap".into(),
        plural: "configmaps".into(),
        aliases: vec!["cm".into()],
        columns: vec![("Age".into(), ".metadata.creationTimestamp".into())],
        rules: compile_schema(&schema),
        schema,
    }
}
