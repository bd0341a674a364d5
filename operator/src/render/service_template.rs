//! Applies `spec.services.templates` and the IP families to a rendered Service.

use super::merge;
use orion_crds::group::{ServiceTemplate, Services};
use serde_json::{Value, json};

/// The annotation that lists the optional fields of a Service's spec that the operator has set. It tells them
/// from the API server's defaults when they are to be removed.
pub(crate) const TEMPLATE_FIELDS: &str = "orion-db.dev/template-fields";

/// The fields without which the Service would not lead to its nodes.
const OWN: [&str; 3] = ["selector", "publishNotReadyAddresses", "externalName"];

pub(super) fn customize(
    mut service: Value,
    services: &Services,
    template: Option<&ServiceTemplate>,
) -> Value {
    let mut given = json!({});
    if let Some(policy) = services.ip_family_policy {
        given["ipFamilyPolicy"] = json!(policy);
    }
    if !services.ip_families.is_empty() {
        given["ipFamilies"] = json!(services.ip_families);
    }
    if let Some(spec) = template.and_then(|template| template.spec.clone()) {
        merge(&mut given, spec);
    }
    let is_headless = service["spec"]["clusterIP"] == "None";
    let mut added = Vec::new();
    for (field, value) in given.as_object().into_iter().flatten() {
        match field.as_str() {
            field if OWN.contains(&field) => {}
            "type" | "clusterIP" if is_headless => {}
            "ports" => add_ports(&mut service["spec"]["ports"], value),
            field => {
                service["spec"][field] = value.clone();
                added.push(field);
            }
        }
    }
    if let Some(metadata) = template.and_then(|template| template.metadata.as_ref()) {
        for (key, value) in &metadata.annotations {
            service["metadata"]["annotations"][key] = json!(value);
        }
        super::inherit(&mut service, Some(metadata));
    }
    if !added.is_empty() {
        service["metadata"]["annotations"][TEMPLATE_FIELDS] = json!(added.join(","));
    }
    service
}

/// The number and the target of an existing port stay, because the Secrets of Databases name them.
fn add_ports(ports: &mut Value, given: &Value) {
    let Some(ports) = ports.as_array_mut() else { return };
    for port in given.as_array().into_iter().flatten() {
        match ports.iter_mut().find(|own| own["name"] == port["name"]) {
            Some(own) => {
                let fixed = json!({ "port": own["port"], "targetPort": own["targetPort"] });
                merge(own, port.clone());
                merge(own, fixed);
            }
            None => ports.push(port.clone()),
        }
    }
}
