//! Corrects a derived schema so that the API server enforces what the types mean.
//!
//! - `nullable` is removed. An optional struct would otherwise accept null, which `has()` counts as set.
//! - Empty defaults (null, empty lists and maps) are removed, and the default of a struct becomes `{}`. The
//!   API server then fills in the fields' own defaults, so each default is defined in one place.
//! - A list without a list type becomes atomic. Map lists and sets declare their type on the field.
//! - A format that the API server does not know (`uint32`) is replaced. The bounds still express the range.

use serde_json::{Map, Value, json};

/// Mends a schema and all below it.
pub(super) fn tidy(schema: &mut Value) {
    let Some(node) = schema.as_object_mut() else {
        return;
    };
    node.remove("nullable");
    normalize_format(node);
    normalize_default(node);
    if node.get("type") == Some(&json!("array")) && !node.contains_key("x-kubernetes-list-type") {
        node.insert("x-kubernetes-list-type".into(), json!("atomic"));
    }
    if let Some(Value::Object(properties)) = node.get_mut("properties") {
        properties.values_mut().for_each(tidy);
    }
    for below in ["items", "additionalProperties"] {
        if let Some(inner) = node.get_mut(below) {
            tidy(inner);
        }
    }
}

fn normalize_format(node: &mut Map<String, Value>) {
    let known = match node.get("format").and_then(Value::as_str) {
        Some("uint8" | "uint16" | "int8" | "int16" | "uint32" | "int32") => "int32",
        Some("uint64" | "int64" | "uint" | "int") => "int64",
        _ => return,
    };
    node.insert("format".into(), json!(known));
    // As integers, not as 0.0.
    for bound in ["minimum", "maximum"] {
        if let Some(number) = node.get(bound).and_then(Value::as_f64) {
            node.insert(bound.into(), json!(number as i64));
        }
    }
}

fn normalize_default(node: &mut Map<String, Value>) {
    let is_empty_default = match node.get("default") {
        Some(Value::Null) => true,
        Some(Value::Array(list)) => list.is_empty(),
        Some(Value::Object(map)) => map.is_empty() && !node.contains_key("properties"),
        _ => return,
    };
    match is_empty_default {
        true => drop(node.remove("default")),
        false if node.contains_key("properties") => drop(node.insert("default".into(), json!({}))),
        false => {}
    }
}
