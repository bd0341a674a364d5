//! Admin API types for databases: the resource, its limits, and the requests that create, change and list it.

use super::{Block, Controls, Durability, OperationId, Quotas, QuotasChange, TokenKeys};
use crate::hrana::ReadPolicy;
use crate::{DatabaseId, DatabaseName, Epoch, GroupName, NodeId, Version};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use utoipa::{IntoParams, ToSchema};

/// Maximum length of an idempotency key, both here and in the header of SQL requests.
pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 512;

/// The format level that a group needs before its databases can have their own policies.
pub const POLICY_FORMAT: u32 = 3;

/// A database, as seen by the node that served the request.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Database {
    /// Unique id. It never changes and is never reused.
    #[schema(value_type = String, format = "uuid", example = "67e55044-10b1-426f-9247-bb680e5fe0c8")]
    pub id: DatabaseId,
    /// The ids that the database had before it was undropped, oldest first. Tokens for them are valid for it.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub former_ids: Vec<DatabaseId>,
    /// Name of the database. Another database may reuse it after this one is dropped.
    #[schema(value_type = String, example = "appdb")]
    pub name: DatabaseName,
    /// Lifecycle state.
    pub state: DatabaseState,
    /// The replication group that owns the database.
    #[schema(value_type = String, example = "default")]
    pub group: GroupName,
    /// Ownership counter. It increases by one each time another group becomes the owner.
    #[schema(value_type = u64)]
    pub epoch: Epoch,
    /// Number of log entries applied to the database. Meaningful only together with `epoch`.
    #[schema(value_type = u64)]
    pub version: Version,
    /// Logical size in bytes: page count times page size.
    pub size_bytes: u64,
    /// Creation time, as Unix time in milliseconds.
    pub created_at_ms: u64,
    /// When the database was dropped, as Unix time in milliseconds. The retention period starts then, and the
    /// data is purged when it ends.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub deleted_at_ms: Option<u64>,
    /// When the pages were deleted from the object store, as Unix time in milliseconds. The log archive has a
    /// separate retention period.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub purged_at_ms: Option<u64>,
    /// The effective limits.
    #[serde(default)]
    pub limits: Limits,
    /// The keys that verify tokens for this database. Absent if it uses the group's keys.
    #[serde(default, skip_serializing_if = "TokenKeys::are_the_groups")]
    pub token_keys: TokenKeys,
    /// Read policy for requests that do not specify one. Absent means `strong`.
    #[serde(default, skip_serializing_if = "ReadPolicy::is_strong")]
    pub read_policy: ReadPolicy,
    /// How long the database's objects stay in the object store after it is dropped.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub dropped_retention_ms: Option<u64>,
    /// The longest time that one request can ask for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub statement_time_max_ms: Option<u64>,
    /// Where a write must be before it is acknowledged. Absent if the group's setting applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub durability: Option<Durability>,
    /// The durability in force: the database's own, or else its group's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub effective_durability: Option<Durability>,
    /// Only in the reply to a change that is in force but has not reached the database's durability: what a
    /// takeover could still undo.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub not_durable: Option<String>,
    /// Connection URL for libSQL clients.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(example = "http://127.0.0.1:8091/appdb/")]
    pub endpoint: Option<String>,
    /// Id of the running move of this database, if any.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>, format = "uuid")]
    pub operation: Option<OperationId>,
    /// The database that this one was branched or restored from.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub parent: Option<Parent>,
    /// When the database's time to live ends and it is dropped, as Unix time in milliseconds.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub expires_at_ms: Option<u64>,
    /// Its labels, quotas, block and protection.
    #[serde(flatten)]
    pub controls: Controls,
}

/// The source of a branch, or the template of a tenant.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Parent {
    /// Its id.
    #[schema(value_type = String, format = "uuid")]
    pub id: DatabaseId,
    /// Its name, if the node that served the request knows it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub name: Option<DatabaseName>,
    /// Whether it was only the template of this database, which therefore cannot be reset to it.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub is_template: bool,
}

/// A checksum of one node's copy of a database. Members at the same epoch and version have the same checksum.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct DatabaseChecksum {
    /// Id of the database.
    #[schema(value_type = String, format = "uuid", example = "67e55044-10b1-426f-9247-bb680e5fe0c8")]
    pub id: DatabaseId,
    /// The node whose copy was read.
    #[schema(value_type = String, example = "00000000000000a1")]
    pub node: NodeId,
    /// The epoch that `version` belongs to.
    #[schema(value_type = u64)]
    pub epoch: Epoch,
    /// The version that the checksum covers.
    #[schema(value_type = u64)]
    pub version: Version,
    /// Number of pages in the database.
    pub page_count: u32,
    /// Checksum of all pages, as 16 hexadecimal digits. Each page was also verified against its own checksum.
    #[schema(example = "2d06800538d394c2")]
    pub checksum: String,
    /// Hash of the commit history, as 32 hexadecimal digits. Different values at the same epoch and version
    /// mean that the histories have diverged.
    #[schema(example = "00000000000000000000000000000000")]
    pub chain: String,
}

/// Lifecycle state of a database.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
#[non_exhaustive]
pub enum DatabaseState {
    /// The name and owner are recorded, but the database does not serve requests yet.
    Creating,
    /// The database serves reads and writes.
    Active,
    /// A move is transferring the database. Requests wait until the move ends.
    Fenced,
    /// The database has moved to the group in `group`, on other servers. SQL requests are forwarded there.
    Released,
    /// The database was dropped. Its tombstone remains until a week after its objects are purged.
    Dropped,
    /// The database's data in the object store is damaged or missing, so the leader cannot add to it. Intact
    /// pages are still served, and writes are rejected. Only the leader reports this state.
    Corrupt,
}

impl DatabaseState {
    /// The name on the wire.
    pub fn as_str(self) -> &'static str {
        match self {
            DatabaseState::Creating => "creating",
            DatabaseState::Active => "active",
            DatabaseState::Fenced => "fenced",
            DatabaseState::Released => "released",
            DatabaseState::Dropped => "dropped",
            DatabaseState::Corrupt => "corrupt",
        }
    }
}

/// Resource limits of a database. On creation, an omitted limit takes the node's default. Responses include
/// every limit that the node enforces.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "limits, an object of numbers")]
pub struct Limits {
    /// Maximum database size (page count times page size). Writes beyond it fail with `SQLITE_FULL`.
    #[serde(
        default,
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub size_bytes: Option<u64>,
    /// Maximum total size of the pages that one transaction changes.
    #[serde(
        default,
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub transaction_bytes: Option<u64>,
    /// Maximum execution time of the statements of one request.
    #[serde(
        default,
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub statement_time_ms: Option<u64>,
    /// Maximum size of the result of one request.
    #[serde(
        default,
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub result_bytes: Option<u64>,
    /// Maximum number of open streams.
    #[serde(
        default,
        deserialize_with = "crate::number::optional",
        skip_serializing_if = "Option::is_none"
    )]
    pub streams: Option<u64>,
}

/// A change to limits. An omitted field keeps its value, and `null` restores the node's default.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "limits, an object of numbers")]
pub struct LimitsChange {
    /// Maximum database size (page count times page size).
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub size_bytes: Option<Option<u64>>,
    /// Maximum total size of the pages that one transaction changes.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub transaction_bytes: Option<Option<u64>>,
    /// Maximum execution time of the statements of one request.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub statement_time_ms: Option<Option<u64>>,
    /// Maximum size of the result of one request.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub result_bytes: Option<Option<u64>>,
    /// Maximum number of open streams.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub streams: Option<Option<u64>>,
}

impl LimitsChange {
    /// Returns `before` with this change applied.
    pub fn of(&self, before: &Limits) -> Limits {
        Limits {
            size_bytes: self.size_bytes.unwrap_or(before.size_bytes),
            transaction_bytes: self.transaction_bytes.unwrap_or(before.transaction_bytes),
            statement_time_ms: self.statement_time_ms.unwrap_or(before.statement_time_ms),
            result_bytes: self.result_bytes.unwrap_or(before.result_bytes),
            streams: self.streams.unwrap_or(before.streams),
        }
    }
}

/// Body of `PATCH /databases/{name}`. Omitted fields keep their values.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with limits, policies, controls or token_keys")]
pub struct ChangeDatabase {
    /// Changes to the limits, effective immediately. Open streams stay open and keep the `transaction_bytes`
    /// that they started with.
    #[serde(default)]
    pub limits: LimitsChange,
    /// Replaces all token keys of the database. Each member rejects tokens signed with other keys as soon as
    /// it has applied the change.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub token_keys: Option<TokenKeys>,
    /// Read policy for requests that do not specify one. `session` without a session token behaves like
    /// `local`, and `bounded_staleness` allows data up to 10 s old.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub read_policy: Option<ReadPolicy>,
    /// How long the database's objects stay in the object store after it is dropped. `null` restores the
    /// node's default.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub dropped_retention_ms: Option<Option<u64>>,
    /// The longest time that one request can ask for. `null` restores the node's default.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub statement_time_max_ms: Option<Option<u64>>,
    /// Where a write must be before it is acknowledged. `null` restores the group's setting.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<Durability>)]
    pub durability: Option<Option<Durability>>,
    /// Accepts a `durability` that the group cannot provide yet. Writes are refused until it can.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force_durability: bool,
    /// Drops the database this long from now. `null` removes its time to live.
    #[serde(
        default,
        deserialize_with = "crate::number::nullable",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<u64>)]
    pub ttl_ms: Option<Option<u64>>,
    /// Labels to set. `null` removes a label, and the others stay.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, Option<String>>,
    /// Changes to the quotas.
    #[serde(default, skip_serializing_if = "QuotasChange::is_empty")]
    pub quotas: QuotasChange,
    /// Blocks the database's clients. `null` ends the block.
    #[serde(
        default,
        deserialize_with = "present",
        skip_serializing_if = "Option::is_none"
    )]
    #[schema(value_type = Option<Block>)]
    pub block: Option<Option<Block>>,
    /// Whether a drop, a reset and a restore in place are refused.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub delete_protection: Option<bool>,
}

/// Tells a `null` from an omitted field.
fn present<'de, D, T>(field: D) -> Result<Option<Option<T>>, D::Error>
where
    D: serde::Deserializer<'de>,
    T: Deserialize<'de>,
{
    Option::deserialize(field).map(Some)
}

/// Body of `POST /databases`. If the database already exists with the same settings, the request returns it
/// unchanged.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
#[serde(expecting = "an object with a name")]
pub struct CreateDatabase {
    /// Name of the database: 1 to 128 characters from `a-z`, `0-9`, `-`, `_` and `.`, starting with a letter
    /// or digit.
    #[schema(value_type = String, example = "appdb")]
    pub name: DatabaseName,
    /// Makes retries safe even after the database was dropped: the same key never creates a database twice.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(max_length = 512)]
    pub idempotency_key: Option<String>,
    /// Limits that differ from the defaults.
    #[serde(default)]
    pub limits: Limits,
    /// The group that will own the database. If omitted, the node chooses one.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub group: Option<GroupName>,
    /// In a fleet and without `group`: the region in which the placer chooses a group.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub region: Option<String>,
    /// The database starts as a branch of this one, and has its limits, labels and quotas unless the request
    /// sets them.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schema(value_type = Option<String>)]
    pub template: Option<DatabaseName>,
    /// Labels, by which lists can be filtered.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub labels: BTreeMap<String, String>,
    /// The quotas.
    #[serde(default, skip_serializing_if = "Quotas::is_empty")]
    pub quotas: Quotas,
    /// Whether a drop, a reset and a restore in place are refused.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub delete_protection: bool,
}

impl CreateDatabase {
    /// The controls of the new database, which has the labels and quotas of `template` unless it has its own.
    pub fn controls(&self, mut template: Controls) -> Controls {
        template.labels.extend(self.labels.clone());
        Controls {
            labels: template.labels,
            quotas: self.quotas.or(template.quotas),
            block: None,
            delete_protection: self.delete_protection,
        }
    }

    /// Whether an existing database has the labels, the quotas and the protection that the request asks for.
    pub fn is_met_by(&self, controls: &Controls) -> bool {
        let asked = self.controls(controls.clone());
        (asked.labels, asked.quotas) == (controls.labels.clone(), controls.quotas)
            && (controls.delete_protection || !self.delete_protection)
    }

    /// A request with this name and default settings.
    pub fn named(name: DatabaseName) -> CreateDatabase {
        CreateDatabase {
            name,
            idempotency_key: None,
            limits: Limits::default(),
            group: None,
            region: None,
            template: None,
            labels: BTreeMap::new(),
            quotas: Quotas::default(),
            delete_protection: false,
        }
    }
}

/// Query of `GET /databases`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct ListDatabases {
    /// Also list databases that have moved to other servers, and dropped ones until a week after their purge.
    #[serde(default)]
    pub include_deleted: bool,
    /// Return only databases after this position: the `next` value of the previous page, or a name.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub after: Option<String>,
    /// Maximum number of databases to return. The server may return fewer.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub limit: Option<u32>,
    /// Return only databases whose names start with this text.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub prefix: Option<String>,
    /// Return only databases whose labels meet all of these conditions, such as `plan=pro,region!=eu,beta`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub labels: Option<String>,
    /// In a fleet: list only the databases of this server's groups.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub local: bool,
    /// In a fleet: if groups do not answer, name them in `missing_groups` instead of failing.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub partial: bool,
}

impl ListDatabases {
    /// The path of the request, below [`ROOT`](super::ROOT).
    pub fn path(&self) -> String {
        let flag = |is_set: bool| is_set.then(|| "true".to_owned());
        let all = [
            ("include_deleted", flag(self.include_deleted)),
            ("after", self.after.clone()),
            ("limit", self.limit.map(|limit| limit.to_string())),
            ("prefix", self.prefix.clone()),
            ("labels", self.labels.clone()),
            ("local", flag(self.local)),
            ("partial", flag(self.partial)),
        ];
        let set = all.into_iter().filter_map(|(name, value)| Some((name, value?)));
        let query = url::form_urlencoded::Serializer::new(String::new())
            .extend_pairs(set)
            .finish();
        format!("/databases?{query}")
    }
}

/// Query of `PATCH` and `DELETE /databases/{name}`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields)]
pub struct Precondition {
    /// Apply the request only to the database with this id, not to a newer one that has reused the name. This
    /// makes the request safe to retry.
    #[serde(default)]
    #[param(value_type = Option<String>, format = "uuid")]
    pub id: Option<DatabaseId>,
}

/// Response of `GET /databases`, sorted by name.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DatabaseList {
    /// The databases on this page.
    pub databases: Vec<Database>,
    /// The value to pass as `after` for the next page. Absent on the last page.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub next: Option<String>,
    /// With `partial`: the groups of the fleet whose databases this page lacks.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    #[schema(value_type = Vec<String>)]
    pub missing_groups: Vec<GroupName>,
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn requests_with_unknown_fields_or_bad_names_are_refused() {
        let parse = |text| serde_json::from_str::<CreateDatabase>(text);
        assert_eq!(parse(r#"{"name":"a"}"#).expect("valid").name.as_str(), "a");
        assert!(parse(r#"{"name":"A b"}"#).is_err());
        assert!(parse(r#"{"name":"a","limts":{}}"#).is_err());
        assert!(parse(r#"{"name":"a","limits":{"size":1}}"#).is_err());
    }

    #[test]
    fn a_change_of_limits_tells_absent_from_null() {
        let parse = |text| serde_json::from_str::<ChangeDatabase>(text);
        let text = r#"{"limits":{"size_bytes":null,"streams":7}}"#;
        let change = parse(text).expect("valid");
        assert_eq!(serde_json::to_string(&change).expect("serializable"), text);
        let before = Limits {
            size_bytes: Some(1),
            result_bytes: Some(2),
            ..Limits::default()
        };
        let after = Limits {
            size_bytes: None,
            streams: Some(7),
            ..before
        };
        assert_eq!(change.limits.of(&before), after);
        assert_eq!(parse("{}").expect("valid").limits.of(&before), before);
        assert!(parse(r#"{"limits":{"size":1}}"#).is_err());
        assert!(parse(r#"{"name":"b"}"#).is_err());
        assert!(parse(r#"{"token_keys":{}}"#).is_err(), "an empty list is said");
    }

    #[test]
    fn a_database_round_trips_through_json() {
        let text = r#"{"id":"67e55044-10b1-426f-9247-bb680e5fe0c8","name":"appdb","state":"active","group":"default","epoch":1,"version":7,"size_bytes":8192,"created_at_ms":5,"limits":{"streams":128},"endpoint":"http://h/appdb/"}"#;
        let database: Database = serde_json::from_str(text).expect("valid");
        assert_eq!(database.state.as_str(), "active");
        assert_eq!(serde_json::to_string(&database).expect("serializable"), text);
    }
}
