//! Checks and installs the CRDs that this operator was built with.
//!
//! The API server silently drops a field that the installed CRD does not define, so the operator waits until
//! none is missing. Additional fields from a newer release are harmless.

use k8s_openapi::apiextensions_apiserver::pkg::apis::apiextensions::v1::CustomResourceDefinition;
use kube::api::{Patch, PatchParams};
use kube::{Api, Client};
use serde_json::Value;

use crate::names::MANAGER;

/// What is wrong with the installed kinds, in a sentence that says what to do; None where all is well.
pub async fn problem(client: &Client) -> kube::Result<Option<String>> {
    let installed: Api<CustomResourceDefinition> = Api::all(client.clone());
    for wanted in definitions()? {
        let name = wanted["metadata"]["name"].as_str().unwrap_or_default();
        let Some(found) = installed.get_opt(name).await? else {
            return Ok(Some(format!(
                "the CustomResourceDefinition {name} is not installed; run `orion-operator crds apply`"
            )));
        };
        let found = serde_json::to_value(found).map_err(kube::Error::SerdeError)?;
        if let Some(why) = incompatible(&found, &wanted) {
            return Ok(Some(format!(
                "the CustomResourceDefinition {name} is from another release: {why}; run `orion-operator crds apply`"
            )));
        }
    }
    Ok(None)
}

/// Installs the CRDs, or upgrades them to this release.
///
/// INVARIANT: a CRD is never downgraded, because values in the fields of a newer release would be lost.
/// Tested by `the_role_of_the_upgrade_makes_our_kinds_and_no_others`. The CRD with more fields is the newer
/// one, since an API version never loses a field.
pub async fn apply(client: &Client) -> kube::Result<()> {
    let api: Api<CustomResourceDefinition> = Api::all(client.clone());
    for wanted in definitions()? {
        let name = wanted["metadata"]["name"].as_str().unwrap_or_default();
        let found = serde_json::to_value(api.get_opt(name).await?).map_err(kube::Error::SerdeError)?;
        if incompatible(&found, &wanted).is_none() && incompatible(&wanted, &found).is_some() {
            tracing::info!(name, "keeping a CRD from a newer release");
            continue;
        }
        let parameters = PatchParams::apply(MANAGER).force();
        api.patch(name, &parameters, &Patch::Apply(&wanted)).await?;
        tracing::info!(name, "applied");
    }
    Ok(())
}

fn definitions() -> kube::Result<Vec<Value>> {
    orion_crds::schema::crds().map_err(kube::Error::SerdeError)
}

fn incompatible(found: &Value, wanted: &Value) -> Option<String> {
    for version in wanted["spec"]["versions"].as_array()? {
        let name = &version["name"];
        let versions = found["spec"]["versions"].as_array();
        let same = versions.and_then(|all| all.iter().find(|found| found["name"] == *name));
        let Some(same) = same.filter(|same| same["served"] == true) else {
            return Some(format!(
                "the version {} is not served",
                name.as_str().unwrap_or_default()
            ));
        };
        let schema = |version: &Value| version["schema"]["openAPIV3Schema"].clone();
        if let Some(path) = first_missing(&schema(same), &schema(version), String::new()) {
            return Some(format!("missing {path}"));
        }
    }
    None
}

/// The first field or value that is wanted and not there, or of another type.
fn first_missing(found: &Value, wanted: &Value, path: String) -> Option<String> {
    if wanted["type"].is_string() && found["type"] != wanted["type"] {
        return Some(path);
    }
    if let (Some(wanted), Some(found)) = (wanted["enum"].as_array(), found["enum"].as_array())
        && let Some(value) = wanted
            .iter()
            .find(|value| value.is_string() && !found.contains(value))
    {
        return Some(format!("{value} in {path}"));
    }
    for (name, field) in wanted["properties"].as_object().into_iter().flatten() {
        let found = first_missing(&found["properties"][name], field, format!("{path}.{name}"));
        if found.is_some() {
            return found;
        }
    }
    for below in ["items", "additionalProperties"] {
        if wanted[below].is_object() {
            let found = first_missing(&found[below], &wanted[below], format!("{path}[]"));
            if found.is_some() {
                return found;
            }
        }
    }
    None
}

#[cfg(test)]
mod tests {
    use super::*;
    use serde_json::json;

    fn group() -> Value {
        let definitions = definitions().expect("JSON");
        let is_group = |crd: &&Value| crd["spec"]["names"]["kind"] == "ReplicationGroup";
        definitions.iter().find(is_group).expect("the kind").clone()
    }

    #[test]
    fn a_crd_with_a_missing_field_is_refused_and_a_newer_one_is_not() {
        let wanted = group();
        assert_eq!(incompatible(&wanted, &wanted), None);
        let schema = "/spec/versions/0/schema/openAPIV3Schema/properties/status/properties";
        let mut newer = wanted.clone();
        newer.pointer_mut(schema).expect("status")["fresh"] = json!({"type": "string"});
        assert_eq!(incompatible(&newer, &wanted), None);
        let mut older = wanted.clone();
        let fields = older.pointer_mut(schema).and_then(Value::as_object_mut);
        fields.expect("status").remove("nextMember");
        assert_eq!(
            incompatible(&older, &wanted),
            Some("missing .status.nextMember".into())
        );
        let mut other = wanted.clone();
        other.pointer_mut(schema).expect("status")["nextMember"]["type"] = json!("string");
        assert!(incompatible(&other, &wanted).is_some(), "of another type");
        let mut fewer = wanted.clone();
        fewer.pointer_mut(schema).expect("status")["phase"]["enum"] = json!(["Pending"]);
        assert!(incompatible(&fewer, &wanted).is_some(), "with fewer values");
        let mut unserved = wanted.clone();
        unserved["spec"]["versions"][0]["served"] = json!(false);
        assert_eq!(
            incompatible(&unserved, &wanted),
            Some("the version v1alpha1 is not served".into())
        );
    }
}
