//! Renders a group's Services and related objects, including the NetworkPolicy that restricts the peer port
//! to the group's nodes.

use super::service_template::customize;
use super::{Context, merge};
use crate::names::{self, PEER_PORT};
use orion_crds::ReplicationGroup;
use orion_crds::group::{ClientTls, ServiceSettings, ServiceType, TlsPolicy};
use serde_json::{Value, json};

/// All Services: for any node, for the one that leads, for the others, and for the nodes themselves.
pub(super) fn services(context: &Context<'_>, has_followers: bool) -> Vec<Value> {
    let name = context.name();
    let leads = |leads: &str| json!({ (names::LEADER): leads });
    // A group of one has no follower to read from.
    let readers = if has_followers { leads("false") } else { json!({}) };
    let spec = &context.group.spec.services;
    let main = ServiceSettings {
        type_: spec.type_,
        annotations: spec.annotations.clone(),
    };
    // A load balancer costs money, and its annotations may name an address that only one Service can have.
    let inherited = match main.type_ {
        ServiceType::ClusterIP => main.clone(),
        ServiceType::LoadBalancer => ServiceSettings::default(),
    };
    let [read_write, read_only] =
        [&spec.read_write, &spec.read_only].map(|own| own.as_ref().unwrap_or(&inherited));
    let mut all = for_clients(context, name, &main, json!({}));
    all["metadata"]["labels"][names::SERVICE] = json!("all");
    let templates = spec.templates.clone().unwrap_or_default();
    let services = [
        (all, templates.group),
        (
            for_clients(context, &format!("{name}-rw"), read_write, leads("true")),
            templates.read_write,
        ),
        (
            for_clients(context, &format!("{name}-ro"), read_only, readers),
            templates.read_only,
        ),
        (for_peers(context), templates.peers),
    ];
    services
        .map(|(service, template)| customize(service, spec, template.as_ref()))
        .into()
}

/// The target is a name, so during a rolling restart a new port leads only to the pods that have it.
pub(super) fn service_ports(ports: impl Iterator<Item = (&'static str, u16)>, tls: ClientTls) -> Value {
    Value::from_iter(ports.map(|(name, port)| {
        json!({ "name": name, "port": port, "targetPort": name, "protocol": "TCP", "appProtocol": app_protocol(name, tls) })
    }))
}

/// What a gateway or a service mesh may assume about a port. PostgreSQL and MySQL start TLS by themselves.
fn app_protocol(port: &'static str, tls: ClientTls) -> &'static str {
    match (port, tls) {
        ("postgres", _) => "postgresql",
        ("mysql", _) => "mysql",
        (_, ClientTls::Optional) => "tcp",
        ("redis" | "bolt" | "cql", ClientTls::Required) => "tls",
        ("aql", ClientTls::Disabled) => "http",
        (_, ClientTls::Required) => "https",
        ("grpc", ClientTls::Disabled) => "kubernetes.io/h2c",
        (_, ClientTls::Disabled) => port,
    }
}

fn for_clients(context: &Context<'_>, name: &str, spec: &ServiceSettings, narrower: Value) -> Value {
    let mut selector = context.selector();
    merge(&mut selector, narrower);
    let mut service = context.object(
        "v1",
        "Service",
        name,
        json!({"spec": {
            "type": spec.type_,
            "selector": selector,
            "ports": service_ports(context.client_ports(), context.group.spec.tls.clients)
        }}),
    );
    if !spec.annotations.is_empty() {
        merge(&mut service["metadata"]["annotations"], json!(spec.annotations));
    }
    service
}

/// Nodes find each other before any of them is ready: else none ever would be.
fn for_peers(context: &Context<'_>) -> Value {
    let body = json!({"spec": {
        "clusterIP": "None",
        "publishNotReadyAddresses": true,
        "selector": context.selector(),
        "ports": [{ "name": "peers", "port": PEER_PORT, "targetPort": "peers", "protocol": "TCP", "appProtocol": "tcp" }]
    }});
    context.object("v1", "Service", &format!("{}-peers", context.name()), body)
}

/// Restricts the peer port to the group's nodes, because any client of it could impersonate a node. The
/// other ports are open, since their clients have tokens.
pub(super) fn network_policy(context: &Context<'_>) -> Value {
    let open = context
        .client_ports()
        .map(|(_, port)| json!({ "port": port, "protocol": "TCP" }));
    let body = json!({"spec": {
        "podSelector": { "matchLabels": context.selector() },
        "policyTypes": ["Ingress"],
        "ingress": [
            { "ports": Value::from_iter(open) },
            {
                "from": [{ "podSelector": { "matchLabels": context.selector() } }],
                "ports": [{ "port": PEER_PORT, "protocol": "TCP" }]
            }
        ]
    }});
    context.object("networking.k8s.io/v1", "NetworkPolicy", context.name(), body)
}

/// Evictions stop at one voter of so many. By what a pod is in Raft, not by its set: a voter that is to come
/// does not count yet.
pub(super) fn disruption_budget(context: &Context<'_>, voters: u32) -> Value {
    let mut selector = context.selector();
    selector[names::ROLE] = json!("voter");
    let mut body = json!({"spec": {
        "unhealthyPodEvictionPolicy": "IfHealthyBudget",
        "selector": { "matchLabels": selector }
    }});
    // `maxUnavailable` counts only pods that have the label now, so it would overlook a voter whose pod is
    // stopped or was just recreated. A group with one or two voters can spare none, but the budget still
    // allows Nodes to be drained.
    match voters {
        0..=2 => body["spec"]["maxUnavailable"] = json!(1),
        _ => body["spec"]["minAvailable"] = json!(voters - 1),
    }
    context.object("policy/v1", "PodDisruptionBudget", context.name(), body)
}

/// The names that the nodes' certificate must cover: the peer name and, with client TLS, the Services' names.
/// `localhost` is for port forwarding.
pub fn certificate_names(group: &ReplicationGroup, domain: &str) -> Vec<String> {
    let mut all = vec![names::PEER.to_owned()];
    if group.spec.tls.clients != ClientTls::Disabled {
        let name = group.metadata.name.as_deref().unwrap_or_default();
        let namespace = group.metadata.namespace.as_deref().unwrap_or_default();
        let own = ["", "-rw", "-ro"].map(|service| format!("{name}{service}"));
        for short in own.into_iter().chain(group.fleet().map(names::fleet_service)) {
            let (middle, full) = (format!("{short}.{namespace}"), format!("{short}.{namespace}.svc"));
            all.extend([short, middle, format!("{full}.{domain}"), full]);
        }
        all.push("localhost".into());
    }
    all
}

/// The cert-manager Certificate for the Secret that the nodes mount. None with any other issuer. Fields:
/// <https://cert-manager.io/docs/reference/api-docs/#cert-manager.io/v1.CertificateSpec>.
pub(super) fn peers_certificate(context: &Context<'_>) -> Option<Value> {
    let tls = &context.group.spec.tls;
    let issuer = tls
        .issuer_ref
        .as_ref()
        .filter(|_| tls.peers == TlsPolicy::Required)?;
    let name = format!("{}-peers", context.name());
    let body = json!({"spec": {
        "secretName": name,
        "dnsNames": certificate_names(context.group, context.domain),
        "usages": ["digital signature", "server auth", "client auth"],
        "duration": "2160h0m0s",
        "renewBefore": "720h0m0s",
        "privateKey": { "algorithm": "ECDSA", "size": 256, "rotationPolicy": "Always" },
        "revisionHistoryLimit": 1,
        "issuerRef": { "group": "cert-manager.io", "kind": issuer.kind, "name": issuer.name }
    }});
    Some(certificate(context, &name, body))
}

/// The cert-manager Certificate for clients outside the cluster. Its issuer chooses its lifetime and usages.
pub(super) fn clients_certificate(context: &Context<'_>) -> Option<Value> {
    let wanted = context.group.spec.tls.client_certificate.as_ref()?;
    let (issuer, name) = (wanted.issuer_ref.as_ref()?, context.client_certificate_secret()?);
    let body = json!({"spec": { "secretName": name, "dnsNames": wanted.dns_names, "issuerRef": issuer }});
    Some(certificate(context, &name, body))
}

fn certificate(context: &Context<'_>, name: &str, mut body: Value) -> Value {
    if let Some(metadata) = &context.group.spec.inherited_metadata {
        body["spec"]["secretTemplate"] = json!(metadata);
    }
    context.object("cert-manager.io/v1", "Certificate", name, body)
}

/// For Prometheus' operator.
pub(super) fn service_monitor(context: &Context<'_>) -> Value {
    // By one Service: each node would be asked once for each that chooses it.
    let mut labels = context.selector();
    labels[names::SERVICE] = json!("all");
    let mut endpoint = json!({ "port": "http", "path": "/metrics" });
    if context.requires_tls() {
        endpoint["scheme"] = json!("https");
        endpoint["tlsConfig"] = json!({
            "serverName": names::PEER,
            "ca": { "secret": { "name": context.certificate_secret(), "key": "ca.crt" } }
        });
    }
    let body = json!({"spec": { "selector": { "matchLabels": labels }, "endpoints": [endpoint] }});
    context.object("monitoring.coreos.com/v1", "ServiceMonitor", context.name(), body)
}
