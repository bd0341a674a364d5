//! Renders the configuration file of one node. The group's ConfigMap holds one file per member, under the
//! member's name.

use super::passthrough::with_checked;
use super::{Context, Protocol, group_url};
use crate::names::{HTTP_PORT, MemberName, PEER_PORT, SIGNER_KEY};
use orion_api::admin::{FLEET_FORMAT, POLICY_FORMAT, SCALING_FORMAT};
use orion_crds::group::{
    AuthMode, Automation, ClientTls, DrainTo, GroupLimits, Log, ObjectStore, Rebalance, TlsPolicy,
};
use orion_crds::schema::yaml;
use orion_crds::{Duration, Quantity, ReplicationGroupSpec};
use serde_json::{Map, Value, json};

/// Where a node keeps its disk.
pub(super) const DATA: &str = "/var/lib/orion";
/// Where the configuration is mounted.
pub(super) const CONFIG: &str = "/etc/orion";
/// The folder in which the Secrets of [`stores`] are mounted, each under the name of its volume.
pub(super) const SECRETS: &str = "/var/run/secrets/orion-db.dev";
/// Where the peers' certificates are mounted.
pub(super) const PEERS: &str = "/var/run/secrets/orion-db.dev/peers";
/// Where the root key of encryption at rest is mounted.
pub(super) const ROOT_KEY: &str = "/var/run/secrets/orion-db.dev/encryption";
/// Where the key is mounted with which the nodes sign tokens.
pub(super) const SIGNER: &str = "/var/run/secrets/orion-db.dev/signer";

/// Where the certificate for clients outside the cluster is mounted.
pub(super) const CLIENTS: &str = "/var/run/secrets/orion-db.dev/clients";

/// What differs from node to node.
#[derive(Clone, Copy, Debug)]
pub struct NodeConfig<'a> {
    /// Which member.
    pub member: &'a MemberName,
    /// Whether its node asks to vote by itself: only those of the first hour do. Later ones begin to vote
    /// when the operator says so, several at once, by one joint change.
    pub joins_as_voter: bool,
}

/// The file of a node. `peers` are members that it asks for the group's leader when it comes.
pub fn config_text(context: &Context<'_>, node: NodeConfig<'_>, peers: &[MemberName]) -> String {
    let mut config = whole(context, node, peers);
    // This default is not in the restart hash, so that an upgrade of the operator restarts no pod.
    if config.get("public_url").is_none() {
        let service = (context.main_service(), context.namespace());
        config["public_url"] = json!(group_url(
            (&service.0, service.1),
            context.requires_tls().then_some("")
        ));
    }
    yaml::to_text(&config)
}

/// The file of a recovery. That would take any server at the public URL for a member of the lost group.
pub(super) fn recovery_text(context: &Context<'_>, node: NodeConfig<'_>) -> String {
    let mut config = whole(context, node, &[]);
    if let Some(keys) = config.as_object_mut() {
        keys.remove("public_url");
    }
    yaml::to_text(&config)
}

fn whole(context: &Context<'_>, node: NodeConfig<'_>, peers: &[MemberName]) -> Value {
    let mut config = lasting(context, node);
    let (group, namespace) = (context.name(), context.namespace());
    let addresses: Vec<String> = peers.iter().map(|peer| peer.address(group, namespace)).collect();
    config["cluster"]["peers"] = json!(addresses);
    if let Some(most) = databases(context) {
        config["limits"]["databases"] = json!(most);
    }
    let auth = &context.group.spec.auth;
    // Nodes reload this key, and those of an older release reject it.
    if auth.mode == AuthMode::Token && auth.require_scope == Some(true) {
        config["auth"]["require_scope"] = json!(true);
    }
    if let Some(fleet) = context.group.fleet().and(context.group.spec.fleet.as_ref()) {
        // Nodes reload this key.
        config["fleet"]["rebalance"] = json!(match fleet.rebalance {
            Rebalance::Off => "off",
            Rebalance::Plan => "plan",
            Rebalance::Auto if fleet.has_placement_moves() => "operator",
            Rebalance::Auto => "auto",
        });
        // They reload these too, and those of an older release reject them.
        let status = context.group.status.as_ref();
        if status.and_then(|status| status.format_version) >= Some(SCALING_FORMAT) {
            if let Some(bytes) = fleet.capacity.as_ref().and_then(Quantity::units) {
                config["fleet"]["capacity_bytes"] = json!(bytes.max(1));
            }
            if fleet.drain_to == Some(DrainTo::Fleet) {
                config["fleet"]["drain_to"] = json!("fleet");
            }
        }
    }
    // This default is not in the restart hash, because a change of the resources restarts the pod anyway.
    if config.get("page_cache_bytes").is_none()
        && let Some(bytes) = page_cache_without_limit(context, node.member)
    {
        config["page_cache_bytes"] = json!(bytes);
    }
    config
}

/// The database limit, if it is not the default. Nodes reload it while they run.
///
/// INVARIANT: a node never gets a setting that it may not know. It would fail to start, and would stop
/// reloading its keys. Tested by `a_limit_that_older_nodes_do_not_know_waits_for_the_format`.
fn databases(context: &Context<'_>) -> Option<u32> {
    let status = context.group.status.as_ref()?;
    let most = context.group.spec.limits.databases;
    let level = status.format_version.filter(|level| *level >= POLICY_FORMAT)?;
    let default = match level >= FLEET_FORMAT {
        true => GroupLimits::default().databases,
        false => crate::plan::EARLIER_DATABASES,
    };
    (most != default).then_some(most)
}

/// Hash of what a node reads at its start only. The peers' addresses are not in it: a node that was in the
/// group knows them from its membership. Nor are the keys of tokens and the limit of databases, which it
/// reads again while it runs.
pub fn restart_hash(context: &Context<'_>, node: NodeConfig<'_>) -> String {
    let keyless = Context {
        public_keys: &[],
        ..context.clone()
    };
    super::statefulset::hash_of(&lasting(&keyless, node))
}

/// The page cache of a member that has a memory request and no limit. The node would size its cache by the
/// machine's memory, and risk eviction for exceeding its request.
fn page_cache_without_limit(context: &Context<'_>, member: &MemberName) -> Option<u64> {
    let mut sets = context.group.spec.member_sets.iter();
    let resources = sets.find(|set| set.name == member.set)?.resources.as_ref()?;
    let request = resources.requests.get("memory")?.units()?;
    (!resources.limits.contains_key("memory")).then(|| (request / 8).clamp(128 << 20, 8 << 30))
}

fn lasting(context: &Context<'_>, node: NodeConfig<'_>) -> Value {
    with_checked(context, of_operator(context, node))
}

/// The address on which a node listens for all clients. On Linux, that of IPv6 also accepts IPv4.
fn listen(spec: &ReplicationGroupSpec, port: u16) -> String {
    match spec.services.use_ipv6() {
        true => format!("[::]:{port}"),
        false => format!("0.0.0.0:{port}"),
    }
}

/// The keys that the operator derives from the spec, and that a node reads only at its start.
pub(super) fn of_operator(context: &Context<'_>, node: NodeConfig<'_>) -> Value {
    let spec = &context.group.spec;
    let role = if node.joins_as_voter {
        "voter"
    } else {
        "read_replica"
    };
    let mut config = json!({
        "data_dir": DATA,
        "listen": listen(spec, HTTP_PORT),
        "default_database": "",
        "group": context.name(),
        "object_store": store("store", &spec.object_store),
        "materialize": {
            "database_overlay_bytes": spec.overlay.database_bytes.units().unwrap_or(64 << 20),
            "node_overlay_bytes": spec.overlay.node_bytes.units().unwrap_or(512 << 20)
        },
        "cluster": {
            "listen": listen(spec, PEER_PORT),
            "advertise": node.member.address(context.name(), context.namespace()),
            "role": role
        },
        "log": { "format": "json" }
    });
    if let Some(bytes) = spec.limits.database_size.as_ref().and_then(Quantity::units) {
        config["limits"] = json!({ "size_bytes": bytes });
    }
    let background_io = spec.limits.background_io_bytes_per_second.as_ref();
    for (key, value) in [
        ("cpu_percent", spec.limits.cpu_percent.map(u64::from)),
        (
            "background_io_bytes_per_second",
            background_io.and_then(Quantity::units),
        ),
        ("stuck_threads", spec.limits.stuck_threads.map(u64::from)),
    ] {
        if let Some(value) = value {
            config["limits"][key] = json!(value);
        }
    }
    if let Some(cache) = &spec.cache {
        if let Some(bytes) = cache.page_bytes.as_ref().and_then(Quantity::units) {
            config["page_cache_bytes"] = json!(bytes);
        }
        if let Some(bytes) = cache.disk_bytes.as_ref().and_then(Quantity::units) {
            config["disk_cache_bytes"] = json!(bytes);
        }
        if let Some(bytes) = cache.waking_bytes.as_ref().and_then(Quantity::units) {
            config["waking_bytes"] = json!(bytes);
        }
    }
    if let Some(timeout) = spec
        .peers
        .as_ref()
        .and_then(|peers| peers.timeout.as_ref()?.std())
    {
        // Parts of a millisecond may add up to just under what the API server found.
        config["cluster"]["peer_timeout_ms"] = json!(timeout.as_millis().clamp(100, 5000));
    }
    let archive = archive(&spec.log);
    if !archive.is_empty() {
        config["archive"] = Value::Object(archive);
    }
    if spec.tls.peers == TlsPolicy::Required {
        config["cluster"]["tls"] = json!({
            "authority": format!("{PEERS}/ca.crt"),
            "certificate": format!("{PEERS}/tls.crt"),
            "key": format!("{PEERS}/tls.key")
        });
    } else {
        // A node that others reach does not start without certificates, unless it is told that this is meant.
        config["cluster"]["insecure"] = json!(true);
    }
    if spec.tls.clients != ClientTls::Disabled {
        config["http"] = json!({ "tls": {
            "certificate": format!("{PEERS}/tls.crt"),
            "key": format!("{PEERS}/tls.key")
        }});
    }
    if spec.tls.clients == ClientTls::Optional {
        config["http"]["tls"]["optional"] = json!(true);
    }
    if spec.tls.client_certificate.is_some() {
        config["http"]["tls"]["public"] =
            json!({ "certificate": format!("{CLIENTS}/tls.crt"), "key": format!("{CLIENTS}/tls.key") });
    }
    if let Some(url) = &spec.public_url {
        config["public_url"] = json!(url);
    }
    if spec.update.finalize == Automation::Manual {
        config["upgrade"] = json!({ "finalize": "manual" });
    }
    if spec.auth.mode == AuthMode::Token {
        config["auth"] = json!({ "public_keys": context.public_keys });
        if !spec.auth.audience.is_empty() {
            config["auth"]["audience"] = json!(spec.auth.audience);
        }
    }
    if context.signer_secret().is_some() {
        config["auth"]["signing_key_file"] = json!(format!("{SIGNER}/{SIGNER_KEY}"));
    }
    if let Some(name) = context.group.fleet() {
        let ca = context.requires_tls().then(|| format!("{PEERS}/ca.crt"));
        let url = group_url((context.name(), context.namespace()), ca.as_deref());
        config["fleet"] = json!({ "name": name, "url": url });
        if let Some(ca) = ca {
            config["fleet"]["ca"] = json!(ca);
        }
    }
    add_features(&mut config, spec);
    config
}

/// Adds only the features that are on, because a node of an older release rejects their sections.
fn add_features(config: &mut Value, spec: &ReplicationGroupSpec) {
    if let Some(insights) = spec.insights.as_ref().filter(|it| it.sample_rate > 0.0) {
        config["insights"] = json!({ "sample_rate": insights.sample_rate });
    }
    if spec.auth.mode == orion_crds::group::AuthMode::Token && !spec.auth.jwks.is_empty() {
        let entry = |it: &orion_crds::group::IdentityProvider| {
            let mut entry = json!({
                "issuer": it.issuer,
                "url": it.url,
                "audience": it.audience,
                "database_claim": it.database_claim,
                "database_prefix": it.database_prefix,
                "access_claim": it.access_claim,
                "permissions_claim": it.permissions_claim,
                "admin_claim": it.admin_claim,
            });
            // A server of an earlier release refuses these keys.
            if it.call_only {
                entry["call_only"] = true.into();
                entry["database"] = json!(it.database);
            }
            entry
        };
        config["auth"]["jwks"] = spec.auth.jwks.iter().map(entry).collect();
    }
    if let Some(encryption) = &spec.encryption {
        config["encryption"] = json!({ "key_file": format!("{ROOT_KEY}/{}", encryption.key_secret.key) });
    }
    if let Some(witness) = &spec.failover.witness {
        config["witness"] = store("witness", witness);
    }
    if !spec.templates.is_empty() {
        config["templates"] = json!(spec.templates);
    }
    if spec.mcp.as_ref().is_some_and(|mcp| mcp.allow_writes) {
        config["mcp"] = json!({ "allow_writes": true });
    }
    if let Some(traces) = &spec.traces {
        config["traces"] = json!({ "endpoint": traces.endpoint });
        if let Some(rate) = traces.sample_rate {
            config["traces"]["sample_rate"] = json!(rate);
        }
    }
    if spec.audit.as_ref().is_some_and(|audit| audit.enabled) {
        config["audit"] = json!({ "output": "stdout" });
        if spec.audit.as_ref().is_some_and(|audit| audit.writes) {
            config["audit"]["writes"] = json!(true);
        }
    }
    for protocol in Protocol::enabled(spec.protocols) {
        config[protocol.name()] = json!({ "listen": listen(spec, protocol.port()) });
    }
    if let Some(dialect) = spec
        .protocols
        .filter(|it| it.postgres)
        .and_then(|it| it.postgres_dialect)
    {
        config["postgres"]["dialect"] = json!(dialect);
    }
    if let Some(buckets) = spec.buckets.as_ref().filter(|it| !it.peer_urls.is_empty()) {
        config["buckets"] = json!({ "peer_urls": buckets.peer_urls });
    }
    if spec.outbound.is_some() {
        config["outbound"] = json!({ "ca_file": format!("{SECRETS}/outbound-ca/ca.crt") });
    }
    if let Some(webhooks) = spec.webhooks.as_ref().filter(|it| !it.urls.is_empty()) {
        config["webhooks"] = json!({ "urls": webhooks.urls });
    }
}

/// Only values that differ from the nodes' defaults. Writing the defaults would change the configuration of
/// existing groups and restart their pods.
fn archive(log: &Log) -> Map<String, Value> {
    let default = Log::default();
    let non_default =
        |time: &Duration, default: &Duration| time.std().filter(|time| Some(*time) != default.std());
    let mut archive = Map::new();
    if let Some(interval) = non_default(&log.archive_interval, &default.archive_interval) {
        let millis = u64::try_from(interval.as_millis()).unwrap_or(u64::MAX);
        archive.insert("interval_ms".into(), json!(millis.max(1)));
    }
    if let Some(retention) = non_default(&log.archive_retention, &default.archive_retention) {
        // Whole hours: rather more than was asked for than less.
        let hours = retention.as_secs().div_ceil(3600).max(1);
        archive.insert("retention_hours".into(), json!(hours));
    }
    archive
}

/// The group's object store and its witness, each with the name of the volume for its credentials.
pub(super) fn stores(spec: &ReplicationGroupSpec) -> impl Iterator<Item = (&str, &ObjectStore)> {
    let witness = spec.failover.witness.iter().map(|it| ("witness", it));
    [("store", &spec.object_store)].into_iter().chain(witness)
}

fn store(volume: &str, spec: &ObjectStore) -> Value {
    let mut store = json!({ "url": spec.url });
    if let Some(endpoint) = &spec.endpoint {
        store["endpoint"] = json!(endpoint);
        if endpoint.starts_with("http://") {
            store["allow_http"] = json!(true);
        }
    }
    if let Some(region) = &spec.region {
        store["region"] = json!(region);
    }
    if spec.path_style {
        store["path_style"] = json!(true);
    }
    if spec.ca_bundle_secret.is_some() {
        store["ca_bundle"] = json!(format!("{SECRETS}/{volume}-ca/ca.crt"));
    }
    if spec.credentials_secret.is_some() {
        store["credentials_dir"] = json!(format!("{SECRETS}/{volume}"));
    }
    if let Some(sse) = spec.sse {
        store["sse"] = json!(if sse == orion_crds::group::Sse::Kms {
            "kms"
        } else {
            "s3"
        });
    }
    if let Some(key) = &spec.sse_kms_key_id {
        store["sse_kms_key_id"] = json!(key);
    }
    store
}
