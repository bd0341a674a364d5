//! The reference page of the kinds, from the schemas of their CRDs.

use orion_testkit::reference::{check, table};
use serde_json::Value;

fn type_of(schema: &Value) -> String {
    if let Some(values) = schema["enum"].as_array() {
        let values = values
            .iter()
            .filter_map(Value::as_str)
            .map(|value| format!("`{value}`"));
        return Vec::from_iter(values).join(", ");
    }
    match (schema["type"].as_str(), &schema["minimum"], &schema["maximum"]) {
        (Some("array"), ..) => format!("list of {}", type_of(&schema["items"])),
        (Some("object"), ..) if schema.get("additionalProperties").is_some() => "map".to_owned(),
        (Some("integer"), Value::Number(least), Value::Number(most)) => {
            let whole = |number: &serde_json::Number| number.as_f64().expect("a number") as i64;
            format!("integer, {} to {}", whole(least), whole(most))
        }
        (Some(name), ..) => name.to_owned(),
        (None, ..) => "quantity".to_owned(),
    }
}

/// Adds a row for every field below `schema`, depth first.
fn fields(schema: &Value, path: &str, rows: &mut Vec<[String; 4]>) {
    if let Some(items) = schema.get("items") {
        return fields(items, &format!("{path}[]"), rows);
    }
    for (name, field) in schema["properties"].as_object().into_iter().flatten() {
        let is_required = schema["required"]
            .as_array()
            .is_some_and(|all| all.iter().any(|one| one == name));
        let default = match &field["default"] {
            Value::Null if is_required => "required".to_owned(),
            Value::Null | Value::Object(_) => String::new(),
            Value::String(text) => format!("`{text}`"),
            other => format!("`{other}`"),
        };
        let path = format!("{path}.{name}");
        let meaning = field["description"].as_str().unwrap_or_default().to_owned();
        rows.push([format!("`{path}`"), type_of(field), default, meaning]);
        // A Fleet's template repeats the spec of a group.
        if path != "spec.template.spec" {
            fields(field, &path, rows);
        }
    }
}

#[test]
fn the_kinds_reference_is_current() {
    let mut text =
        "# Kinds\n\nThe [runbook](../operate/runbook.md) explains the reasons of the conditions.\n"
            .to_owned();
    for definition in orion_crds::schema::crds().expect("the definitions are JSON") {
        let (spec, version) = (&definition["spec"], &definition["spec"]["versions"][0]);
        let schema = &version["schema"]["openAPIV3Schema"];
        let [kind, group, version, about] = [
            &spec["names"]["kind"],
            &spec["group"],
            &version["name"],
            &schema["description"],
        ]
        .map(|value| value.as_str().unwrap_or_default());
        text += &format!("\n## {kind}\n\n`apiVersion: {group}/{version}`. {about}\n");
        for part in ["spec", "status"] {
            let mut rows = Vec::new();
            fields(&schema["properties"][part], part, &mut rows);
            text += &format!("\n{}", table(["field", "type", "default", "meaning"], rows));
        }
    }
    check("kinds.md", &text);
}
