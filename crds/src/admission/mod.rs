//! Validates objects where there is no Kubernetes API server.
//!
//! A standalone server must accept and reject the same manifests as a cluster. [`Admission`] holds one
//! [`Kind`] per CRD. It checks the types, bounds and defaults of the schema ([`structural`]) and then the CEL
//! rules, in the API server's order and with its messages. The cases in `tests/admission` run against both.
//!
//! Unknown fields are rejected, as with `kubectl apply`. The API server alone would only warn about them.

mod config_map;
mod structural;

use crate::schema::crds;
use kube_cel::{CompiledSchema, Validator, compile_schema};
use serde_json::Value;
use std::fmt;

/// The kinds, each with its schema and its rules ready to be used.
#[derive(Debug)]
pub struct Admission {
    kinds: Vec<Kind>,
}

/// One kind.
#[derive(Debug)]
pub struct Kind {
    /// The `apiVersion` of its manifests.
    pub api_version: String,
    /// Its name as manifests have it, such as `Database`.
    pub name: String,
    /// Its name in paths, such as `databases`.
    pub plural: String,
    /// Other names that people use, such as `db`.
    pub aliases: Vec<String>,
    /// The columns of a list: what they are called, and the path of what they hold.
    pub columns: Vec<(String, String)>,
    schema: Value,
    rules: CompiledSchema,
}

/// Why an object is not taken: a sentence for each thing that is wrong, with its path.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Refusal(pub Vec<String>);

impl fmt::Display for Refusal {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0.join("; "))
    }
}

impl std::error::Error for Refusal {}

impl Admission {
    /// Orion's own kinds, and ConfigMap.
    pub fn new() -> Result<Admission, serde_json::Error> {
        Ok(Admission {
            kinds: crds()?.iter().map(Kind::of).chain([config_map::kind()]).collect(),
        })
    }

    /// All kinds.
    pub fn kinds(&self) -> &[Kind] {
        &self.kinds
    }

    /// A kind by any of its names, in any case.
    pub fn kind(&self, name: &str) -> Option<&Kind> {
        let is = |one: &str| one.eq_ignore_ascii_case(name);
        self.kinds
            .iter()
            .find(|kind| is(&kind.name) || is(&kind.plural) || kind.aliases.iter().any(|alias| is(alias)))
    }
}

impl Kind {
    fn of(definition: &Value) -> Kind {
        let names = &definition["spec"]["names"];
        let version = &definition["spec"]["versions"][0];
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let list = |value: &Value| value.as_array().into_iter().flatten().map(text).collect();
        let columns = version["additionalPrinterColumns"]
            .as_array()
            .into_iter()
            .flatten();
        let mut schema = version["schema"]["openAPIV3Schema"].clone();
        // The API server validates a new object without the default of its status.
        if let Some(status) = schema["properties"]["status"].as_object_mut() {
            status.remove("default");
        }
        let mut aliases: Vec<String> = list(&names["shortNames"]);
        aliases.push(text(&names["singular"]));
        Kind {
            api_version: format!(
                "{}/{}",
                text(&definition["spec"]["group"]),
                text(&version["name"])
            ),
            name: text(&names["kind"]),
            plural: text(&names["plural"]),
            aliases,
            columns: columns
                .map(|column| (text(&column["name"]), text(&column["jsonPath"])))
                .collect(),
            rules: compile_schema(&schema),
            schema,
        }
    }

    /// The top-level fields that a user sets apart from the metadata, such as `spec`.
    pub fn content_fields(&self) -> impl Iterator<Item = &str> {
        let all = self.schema["properties"].as_object().into_iter().flatten();
        all.map(|(name, _)| name.as_str())
            .filter(|name| *name != "status" && !structural::OF_ALL.contains(name))
    }

    /// The object as it is to be kept, with defaults; `before` is what it is to take the place of.
    pub fn admit(&self, object: &Value, before: Option<&Value>) -> Result<Value, Refusal> {
        let mut object = object.clone();
        // What the status says is not its author's doing.
        let status = object.as_object_mut().and_then(|object| object.remove("status"));
        let mut wrong = Vec::new();
        structural::check(&self.schema, &mut object, "", &mut wrong);
        if !wrong.iter().any(|error| structural::blocks_rules(error))
            && let Err(errors) = Validator::new().validate_compiled(&self.rules, &object, before)
        {
            wrong.extend(errors.iter().map(ToString::to_string));
        }
        if !wrong.is_empty() {
            return Err(Refusal(wrong));
        }
        if let Some(status) = status {
            object["status"] = status;
        }
        Ok(object)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn database(spec: Value) -> Value {
        json!({
            "apiVersion": "orion-db.dev/v1alpha1", "kind": "Database", "metadata": {"name": "app"}, "spec": spec
        })
    }

    #[test]
    fn kinds_are_known_by_all_their_names() {
        let admission = Admission::new().expect("the definitions are JSON");
        for name in ["Database", "databases", "database", "db", "DB"] {
            let kind = admission.kind(name).unwrap_or_else(|| panic!("{name} is a kind"));
            assert_eq!(kind.plural, "databases", "{name}");
        }
        assert!(admission.kind("pods").is_none());
    }

    #[test]
    fn an_unknown_field_is_refused_by_its_path() {
        let admission = Admission::new().expect("the definitions are JSON");
        let kind = admission.kind("db").expect("a kind");
        let wrong = database(json!({"groupRef": {"name": "main", "naem": "x"}, "limits": {"size": true}}));
        let Refusal(wrong) = kind.admit(&wrong, None).expect_err("two things are wrong");
        assert_eq!(
            wrong,
            [
                "unknown field \"spec.groupRef.naem\"",
                "spec.limits.size: Invalid value: \"boolean\": must be of type integer,string"
            ]
        );
        let large = database(json!({"groupRef": {"name": "main"}, "limits": {"size": u64::MAX}}));
        kind.admit(&large, None).expect_err("64 bits with a sign");
        let nulls = database(json!({"groupRef": {"name": "main"}, "deletionPolicy": null}));
        let admitted = kind.admit(&nulls, None).expect("a null says nothing");
        assert_eq!(admitted["spec"]["deletionPolicy"], "Retain");
    }
}
