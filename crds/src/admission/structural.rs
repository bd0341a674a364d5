//! Checks an object against a structural schema. [`check`] fills in defaults and reports each violation in
//! the API server's wording.
//!
//! Source: Kubernetes, "Extend the Kubernetes API with CustomResourceDefinitions", structural schemas and
//! defaulting.

use k8s_openapi::jiff::Timestamp;
use regex::Regex;
use serde_json::{Map, Value};

/// Fields that every object has, whatever its schema says of them.
pub(super) const OF_ALL: [&str; 3] = ["apiVersion", "kind", "metadata"];

const PATTERN_MISMATCH: &str = ": should match '";

/// Whether an error of [`check`] keeps the CEL rules from running. As in the API server, a mismatched pattern
/// does not.
pub(super) fn blocks_rules(error: &str) -> bool {
    !error.contains(PATTERN_MISMATCH)
}

/// Fills in defaults below `value` and appends what is wrong.
pub(super) fn check(schema: &Value, value: &mut Value, path: &str, wrong: &mut Vec<String>) {
    if schema["x-kubernetes-int-or-string"] == true {
        if !value.is_string() && !value.is_i64() {
            wrong.push(type_is(path, value, "integer,string"));
        } else {
            bounds(schema, value, path, wrong);
        }
        return;
    }
    match (schema["type"].as_str(), value) {
        (Some("object"), Value::Object(fields)) => object(schema, fields, path, wrong),
        (Some("array"), Value::Array(items)) => {
            bound(
                path,
                "items",
                items.len(),
                (&schema["minItems"], &schema["maxItems"]),
                wrong,
            );
            duplicates(schema, items, path, wrong);
            for (at, item) in items.iter_mut().enumerate() {
                check(&schema["items"], item, &format!("{path}[{at}]"), wrong);
            }
        }
        (Some(type_), value) if has_type(type_, value) => bounds(schema, value, path, wrong),
        (Some(type_), value) => wrong.push(type_is(path, value, type_)),
        (None, _) => {}
    }
}

fn has_type(type_: &str, value: &Value) -> bool {
    match type_ {
        "string" => value.is_string(),
        "boolean" => value.is_boolean(),
        // Kubernetes has 64 bits with a sign.
        "integer" => value.is_i64(),
        "number" => value.is_number(),
        // Objects and lists are handled by the caller.
        _ => false,
    }
}

fn object(schema: &Value, fields: &mut Map<String, Value>, path: &str, wrong: &mut Vec<String>) {
    bound(
        path,
        "properties",
        fields.len(),
        (&schema["minProperties"], &schema["maxProperties"]),
        wrong,
    );
    let below = |name: &str| match path {
        "" => name.to_owned(),
        path => format!("{path}.{name}"),
    };
    let no_properties = Map::new();
    let properties = schema["properties"].as_object().unwrap_or(&no_properties);
    // A null says nothing, so that a default takes its place.
    fields.retain(|_, value| !value.is_null());
    for (name, schema) in properties {
        if let (false, Some(default)) = (fields.contains_key(name), schema.get("default")) {
            fields.insert(name.clone(), default.clone());
        }
    }
    for name in schema["required"]
        .as_array()
        .into_iter()
        .flatten()
        .filter_map(Value::as_str)
    {
        if !fields.contains_key(name) {
            wrong.push(format!("{}: Required value", below(name)));
        }
    }
    let others = schema
        .get("additionalProperties")
        .filter(|others| others.is_object());
    let keeps_all = schema["x-kubernetes-preserve-unknown-fields"] == true;
    for (name, value) in fields {
        let is_of_all = path.is_empty() && OF_ALL.contains(&name.as_str());
        match properties.get(name).or(others) {
            _ if is_of_all => {}
            Some(schema) => check(schema, value, &below(name), wrong),
            None if keeps_all => {}
            None => wrong.push(format!("unknown field {:?}", below(name))),
        }
    }
}

fn bounds(schema: &Value, value: &Value, path: &str, wrong: &mut Vec<String>) {
    if let Some(values) = schema["enum"].as_array()
        && !values.contains(value)
    {
        let values: Vec<String> = values.iter().map(Value::to_string).collect();
        wrong.push(format!(
            "{path}: Unsupported value: {value}: supported values: {}",
            values.join(", ")
        ));
    }
    if let Value::String(text) = value {
        let long = (&schema["minLength"], &schema["maxLength"]);
        bound(path, "characters", text.chars().count(), long, wrong);
        if schema["format"] == "date-time"
            && !(text.contains(['T', 't']) && text.parse::<Timestamp>().is_ok())
        {
            wrong.push(format!(
                "{path}: Invalid value: {text:?}: must be of type date-time, such as 2027-01-31T09:30:00Z"
            ));
        }
        let pattern = schema["pattern"].as_str();
        if let Some(pattern) = pattern
            && !Regex::new(pattern).is_ok_and(|pattern| pattern.is_match(text))
        {
            wrong.push(format!(
                "{path}: Invalid value: {text:?}{PATTERN_MISMATCH}{pattern}'"
            ));
        }
    }
    if let Some(number) = value.as_f64() {
        if schema["minimum"].as_f64().is_some_and(|least| number < least) {
            let least = &schema["minimum"];
            wrong.push(format!(
                "{path}: Invalid value: {value}: should be greater than or equal to {least}"
            ));
        }
        if schema["maximum"].as_f64().is_some_and(|most| number > most) {
            let most = &schema["maximum"];
            wrong.push(format!(
                "{path}: Invalid value: {value}: should be less than or equal to {most}"
            ));
        }
    }
}

fn bound(path: &str, what: &str, many: usize, (least, most): (&Value, &Value), wrong: &mut Vec<String>) {
    let many = many as u64;
    if least.as_u64().is_some_and(|least| many < least) {
        wrong.push(format!(
            "{path}: Invalid value: should have at least {least} {what}"
        ));
    }
    if most.as_u64().is_some_and(|most| many > most) {
        wrong.push(format!(
            "{path}: Too many {what}: {many}: must have at most {most}"
        ));
    }
}

/// Lists that are maps or sets have each key, or each item, once.
fn duplicates(schema: &Value, items: &[Value], path: &str, wrong: &mut Vec<String>) {
    let keys: Vec<&str> = match schema["x-kubernetes-list-type"].as_str() {
        Some("map") => {
            let keys = schema["x-kubernetes-list-map-keys"]
                .as_array()
                .into_iter()
                .flatten();
            keys.filter_map(Value::as_str).collect()
        }
        Some("set") => Vec::new(),
        _ => return,
    };
    let key_of = |item: &Value| match keys.is_empty() {
        true => item.clone(),
        false => keys.iter().map(|key| item[*key].clone()).collect(),
    };
    let all: Vec<Value> = items.iter().map(key_of).collect();
    for (at, key) in all.iter().enumerate() {
        if all[..at].contains(key) {
            wrong.push(format!("{path}[{at}]: Duplicate value: {key}"));
        }
    }
}

fn type_is(path: &str, value: &Value, wanted: &str) -> String {
    let found = match value {
        Value::Null => "null",
        Value::Bool(_) => "boolean",
        Value::Number(number) if number.is_f64() => "number",
        Value::Number(_) => "integer",
        Value::String(_) => "string",
        Value::Array(_) => "array",
        Value::Object(_) => "object",
    };
    format!("{path}: Invalid value: {found:?}: must be of type {wanted}")
}
