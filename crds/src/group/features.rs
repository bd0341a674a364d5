//! Optional features of a group's nodes. Each is off by default, and a change restarts the pods one by one.

use crate::reference::KeyRef;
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

/// The Model Context Protocol endpoint of each database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Mcp {
    /// Whether the endpoint offers a tool that writes. It needs a token that may write.
    pub allow_writes: bool,
}

const IS_HTTP_URL: &str =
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

fn peer_urls(_: &mut SchemaGenerator) -> Schema {
    let message = "peerUrls: each must be an http:// or https:// URL without a user or a query";
    json_schema!({ "type": "array", "maxItems": 32, "items": text_schema(512, rule(IS_HTTP_URL, message)) })
}
