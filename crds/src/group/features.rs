//! Optional features of a group's nodes. Each is off by default, and a change restarts the pods one by one.

use crate::reference::{KeyRef, LocalRef};
use crate::schema::{Rule, rule, text_schema};
use schemars::{JsonSchema, Schema, SchemaGenerator, json_schema};
use serde::{Deserialize, Serialize};

/// Query insights, which are statistics about the statements of each database.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Insights {
    /// The fraction of statements that are recorded, from 0 (off) to 1.
    #[schemars(range(min = 0, max = 1))]
    pub sample_rate: f64,
}

const NAME_RULES: [Rule; 1] = [rule(
    "self.matches('^[a-z0-9][-_.a-z0-9]*$')",
    "must contain only a to z, 0 to 9, '-', '_' and '.', and must begin with a letter or digit",
)];

/// The first request for a missing name that starts with `prefix` creates the database, if its token is for
/// that name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct TemplateRule {
    /// What the names start with.
    #[schemars(length(max = 128), extend("x-kubernetes-validations" = NAME_RULES))]
    pub prefix: String,
    /// The name of the database that a new one starts as a branch of.
    #[schemars(length(max = 128), extend("x-kubernetes-validations" = NAME_RULES))]
    pub template: String,
}

/// Encryption of the group's data on its disks and in the object store.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Encryption {
    /// The entry of a Secret with the root key: 32 random bytes in base64. During a rotation the new key is on
    /// the first line, and the old one below it. Keep a copy, because no data can be read without it.
    pub key_secret: KeyRef,
}

/// The Model Context Protocol endpoint of each database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mcp {
    /// Whether the endpoint offers a tool that writes. It needs a token that may write.
    pub allow_writes: bool,
}

pub(super) const IS_HTTP_URL: &str =
    r"self.matches('^https?://([-_.a-zA-Z0-9]+|\\[[0-9a-fA-F:]+\\])(:[0-9]{1,5})?(/[^ ?#]*)?$')";

const ENDPOINT_RULES: [Rule; 1] = [rule(
    IS_HTTP_URL,
    "endpoint: must be an http:// or https:// URL without a user or a query",
)];

/// The export of OpenTelemetry traces.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Traces {
    /// The URL of a collector that accepts OTLP over HTTP, usually on port 4318.
    #[schemars(length(max = 512), extend("x-kubernetes-validations" = ENDPOINT_RULES))]
    pub endpoint: String,
    /// The fraction of requests without a `traceparent` header that are traced. Defaults to 1.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0, max = 1))]
    pub sample_rate: Option<f64>,
    /// A Secret's entry with headers for the collector, as `name=value,name=value`. A pod reads it when it
    /// starts.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub headers_secret: Option<KeyRef>,
}

/// The audit log of admin actions and refused tokens.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Audit {
    /// Whether the nodes write the audit log to their standard output.
    pub enabled: bool,
    /// Whether each statement that writes gets a line too.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub writes: bool,
}

const PROVIDER_RULES: [Rule; 3] = [
    rule(
        "has(self.databaseClaim) != has(self.database)",
        "jwks: set either databaseClaim or database",
    ),
    rule(
        "!has(self.database) || (has(self.callOnly) && self.callOnly && !has(self.databasePrefix))",
        "jwks: database needs callOnly, and cannot have a databasePrefix",
    ),
    rule(
        "!has(self.adminClaim) || !has(self.callOnly) || !self.callOnly",
        "jwks: a token cannot be an admin's with callOnly; remove adminClaim",
    ),
];

/// An identity provider whose tokens the group accepts.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = PROVIDER_RULES))]
pub struct IdentityProvider {
    /// The value of the claim `iss`.
    #[schemars(length(min = 1, max = 512))]
    pub issuer: String,
    /// Where the provider publishes its keys.
    #[schemars(length(max = 2048), regex(pattern = "^https://[^/]+"))]
    pub url: String,
    /// The claim `aud` must have this value.
    #[schemars(length(min = 1, max = 512))]
    pub audience: String,
    /// The claim with the name of a database, or with a list of names.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(min = 1, max = 512))]
    pub database_claim: String,
    /// The one database that all its tokens are for, in place of `databaseClaim`. It needs `callOnly`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128), extend("x-kubernetes-validations" = NAME_RULES))]
    pub database: Option<String>,
    /// Whether its tokens may only call exposed procedures, whatever they say.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub call_only: bool,
    /// What is put before each of those names.
    #[serde(default, skip_serializing_if = "String::is_empty")]
    #[schemars(length(max = 128))]
    pub database_prefix: String,
    /// The claim that says `ro` or `rw`. Tokens without it are then rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub access_claim: Option<String>,
    /// The claim with rights by table. Tokens without it are then rejected.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub permissions_claim: Option<String>,
    /// The claim whose value `true` makes an admin. By default no token is one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 512))]
    pub admin_claim: Option<String>,
}

/// The client protocols that the nodes serve besides HTTP.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Protocols {
    /// Whether to serve the PostgreSQL protocol on port 5432, and add `DATABASE_URL` to the Secrets of
    /// Databases.
    #[serde(default)]
    pub postgres: bool,
    /// What the SQL on the PostgreSQL port means. Without this field it is `sqlite`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub postgres_dialect: Option<Dialect>,
    /// Whether to serve the Redis protocol on port 6379, and add `REDIS_URL` to the Secrets of Databases.
    #[serde(default)]
    pub redis: bool,
    /// Whether to serve the MySQL protocol on port 3306, and add `MYSQL_URL` to the Secrets of Databases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub mysql: bool,
    /// Whether to serve gRPC on port 50051, and add `ORION_GRPC_TARGET` to the Secrets of Databases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub grpc: bool,
    /// Whether to serve Cypher over Bolt on port 7687, and add `NEO4J_URI`, `NEO4J_USERNAME` and
    /// `NEO4J_PASSWORD` to the Secrets of Databases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub bolt: bool,
    /// Whether to serve CQL on port 9042, and add `CASSANDRA_CONTACT_POINTS`, `CASSANDRA_KEYSPACE` and
    /// `CASSANDRA_PASSWORD` to the Secrets of Databases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub cql: bool,
    /// Whether to serve AQL on port 8529, and add `ARANGO_URL`, `ARANGO_DATABASE` and `ARANGO_PASSWORD` to the
    /// Secrets of Databases.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub aql: bool,
}

/// A dialect of SQL.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "lowercase")]
pub enum Dialect {
    /// SQLite's SQL.
    #[default]
    Sqlite,
    /// PostgreSQL's SQL.
    Postgres,
}

/// Settings for the CRDT buckets in the group's databases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Buckets {
    /// The URL prefixes under which a bucket may name peers. Without any, buckets cannot have peers.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "peer_urls")]
    pub peer_urls: Vec<String>,
}

/// Settings for the webhooks of the group's databases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Webhooks {
    /// The URL prefixes under which a webhook may lie. Without any, no webhook is sent.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schemars(schema_with = "webhook_urls")]
    pub urls: Vec<String>,
}

/// Settings for the requests to identity providers and to the receivers of webhooks.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Outbound {
    /// A Secret with `ca.crt`: CA certificates to trust in addition to the system's.
    pub ca_bundle_secret: LocalRef,
}

fn peer_urls(_: &mut SchemaGenerator) -> Schema {
    url_prefixes("peerUrls: each must be an http:// or https:// URL without a user or a query")
}

fn webhook_urls(_: &mut SchemaGenerator) -> Schema {
    url_prefixes("urls: each must be an http:// or https:// URL without a user or a query")
}

fn url_prefixes(message: &'static str) -> Schema {
    json_schema!({ "type": "array", "maxItems": 32, "items": text_schema(512, rule(IS_HTTP_URL, message)) })
}
