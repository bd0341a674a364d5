//! Renders the objects that the groups of a fleet share. Every group renders them alike, and owns them
//! together with the others.

use super::service_template::customize;
use super::services::service_ports;
use super::{Protocol, encoded, inherit, merge, owner};
use crate::cache::ObjectKey;
use crate::names;
use orion_crds::ReplicationGroup;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::sync::Arc;

/// The Service in front of the nodes of all groups.
pub fn fleet_service(fleet: &ObjectKey, groups: &[Arc<ReplicationGroup>]) -> Value {
    let protocols = groups
        .iter()
        .flat_map(|group| Protocol::enabled(group.spec.protocols));
    let mut ports = BTreeMap::from_iter(protocols.map(|it| (it.name(), it.port())));
    ports.insert("http", names::HTTP_PORT);
    let tls = groups
        .first()
        .map(|group| group.spec.tls.clients)
        .unwrap_or_default();
    let body = json!({"spec": {
        "type": "ClusterIP",
        "selector": { (names::FLEET): fleet.name, "app.kubernetes.io/name": "orion" },
        "ports": service_ports(ports.into_iter(), tls)
    }});
    let service = object(
        fleet,
        groups,
        ("Service", &names::fleet_service(&fleet.name)),
        body,
    );
    let mut settings = groups.iter().map(|group| &group.spec.services);
    let template = settings
        .clone()
        .find_map(|services| services.templates.as_ref()?.fleet.as_ref());
    match settings.next() {
        Some(oldest) => customize(service, oldest, template),
        None => service,
    }
}

/// A Secret that no pod mounts.
pub fn fleet_secret(
    fleet: &ObjectKey,
    groups: &[Arc<ReplicationGroup>],
    name: &str,
    files: &[(&str, String)],
) -> Value {
    let data = encoded(files.iter().map(|(name, text)| (*name, text.as_str())));
    object(
        fleet,
        groups,
        ("Secret", name),
        json!({ "type": "Opaque", "data": data }),
    )
}

/// Makes the Secret of a group's token belong to the whole fleet, so that it outlasts the group.
pub fn fleet_token_secret(fleet: &ObjectKey, groups: &[Arc<ReplicationGroup>], secret: &Value) -> Value {
    let body = json!({
        "metadata": { "labels": { (names::TOKEN): "true" } }, "type": secret["type"], "data": secret["data"]
    });
    let name = secret["metadata"]["name"].as_str().unwrap_or_default();
    object(fleet, groups, ("Secret", name), body)
}

fn object(
    fleet: &ObjectKey,
    groups: &[Arc<ReplicationGroup>],
    (kind, name): (&str, &str),
    body: Value,
) -> Value {
    let owners = groups.iter().map(|group| {
        let mut reference = owner("ReplicationGroup", &group.metadata);
        merge(
            &mut reference,
            json!({ "controller": false, "blockOwnerDeletion": false }),
        );
        reference
    });
    let mut object = json!({
        "apiVersion": "v1",
        "kind": kind,
        "metadata": {
            "name": name,
            "namespace": fleet.namespace,
            "labels": {
                "app.kubernetes.io/name": "orion",
                "app.kubernetes.io/managed-by": names::MANAGER,
                (names::FLEET): fleet.name
            },
            "ownerReferences": Value::from_iter(owners)
        }
    });
    merge(&mut object, body);
    inherit(
        &mut object,
        groups
            .first()
            .and_then(|group| group.spec.inherited_metadata.as_ref()),
    );
    object
}
