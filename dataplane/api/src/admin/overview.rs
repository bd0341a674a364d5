//! Views of a whole fleet: the search of its databases, and its status.

use super::{Database, Group, Operation, Standby};
use crate::{DatabaseId, DatabaseName, GroupName};
use serde::{Deserialize, Serialize};
use std::cmp::Reverse;
use utoipa::{IntoParams, ToSchema};

/// Query of `GET /search`.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct SearchDatabases {
    /// Only databases whose names contain this text.
    pub text: Option<String>,
    /// Only databases whose names start with this text.
    pub prefix: Option<String>,
    /// Only databases whose labels meet these conditions, such as `plan=pro,region!=eu,beta`.
    pub labels: Option<String>,
    /// Only databases of this group.
    #[param(value_type = Option<String>)]
    pub group: Option<GroupName>,
    /// Only databases that have a block, or only those that have none.
    pub blocked: Option<bool>,
    /// Only databases that have a parent, or only those that have none.
    pub branches: Option<bool>,
    /// Only the branches of the databases with these ids, separated by commas.
    pub parents: Option<String>,
    /// Only the database with this id.
    #[param(value_type = Option<String>, format = "uuid")]
    pub id: Option<DatabaseId>,
    /// Only databases whose schemas have this version or this fingerprint.
    pub schema: Option<String>,
    /// Also groups the matching databases by their schemas.
    pub schemas: bool,
    /// Accepts a schema that was read up to this long ago. Default: 10,000.
    pub max_age_ms: Option<u64>,
    /// The order of the result.
    #[param(inline)]
    pub order: DatabaseOrder,
    /// The number of matching databases to skip. Together with `limit` it may be 10,000 at most.
    pub offset: u32,
    /// The number of databases to return. Default: 50.
    pub limit: Option<u32>,
    /// In a fleet: searches only this server's groups.
    pub local: bool,
}

impl SearchDatabases {
    /// LIMIT: how far a search pages, because each server of a fleet sends all rows up to the end of the
    /// page.
    pub const DEPTH_MAX: u32 = 10_000;

    /// The path of the request, below [`ROOT`](super::ROOT).
    pub fn path(&self) -> String {
        let mut query = url::form_urlencoded::Serializer::new(String::new());
        let fields = serde_json::to_value(self).unwrap_or_default();
        for (name, value) in fields
            .as_object()
            .into_iter()
            .flatten()
            .filter(|(_, it)| !it.is_null())
        {
            query.append_pair(
                name,
                &value.as_str().map_or_else(|| value.to_string(), str::to_owned),
            );
        }
        format!("/search?{}", query.finish())
    }
}

/// The order of a search. Usage is that of the present month.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum DatabaseOrder {
    /// By name.
    #[default]
    Name,
    /// The largest first.
    Size,
    /// The newest first.
    Created,
    /// The most requests first.
    Requests,
    /// The most rows read first.
    RowsRead,
    /// The most rows written first.
    RowsWritten,
}

impl DatabaseOrder {
    /// What a database sorts by.
    pub fn key(self, found: &FoundDatabase) -> (Reverse<u64>, &DatabaseName) {
        let number = match self {
            DatabaseOrder::Name => 0,
            DatabaseOrder::Size => found.database.size_bytes,
            DatabaseOrder::Created => found.database.created_at_ms,
            DatabaseOrder::Requests => found.requests,
            DatabaseOrder::RowsRead => found.rows_read,
            DatabaseOrder::RowsWritten => found.rows_written,
        };
        (Reverse(number), &found.database.name)
    }
}

/// Response of `GET /search`.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct DatabaseSearch {
    /// The number of matching databases.
    pub total: u64,
    /// Their size.
    pub size_bytes: u64,
    /// The requested part of them.
    pub databases: Vec<FoundDatabase>,
    /// With `schemas`: the distinct schemas, the most frequent first.
    pub schemas: Vec<SchemaGroup>,
    /// With `schema` or `schemas`: the databases whose schemas are still being read. The result lacks them,
    /// or has older schemas for them. Repeat the request until this is zero.
    pub unread: u64,
    /// The groups that were searched.
    #[schema(value_type = Vec<String>)]
    pub groups: Vec<GroupName>,
    /// The groups of the fleet that have not answered.
    #[schema(value_type = Vec<String>)]
    pub missing_groups: Vec<GroupName>,
}

/// A database with its usage in the present month, and its schema.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct FoundDatabase {
    /// The database.
    pub database: Database,
    /// Its requests.
    pub requests: u64,
    /// The rows that they have read.
    pub rows_read: u64,
    /// The rows that they have written.
    pub rows_written: u64,
    /// Its schema, unless that is still being read.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub schema: Option<SchemaId>,
}

/// Identifies a schema.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize, ToSchema)]
pub struct SchemaId {
    /// The last applied migration, or else `user_version 7` if that pragma is set.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<String>,
    /// A hash of the definitions, as 16 hexadecimal digits, or `unreadable`.
    pub fingerprint: String,
}

impl SchemaId {
    /// The fingerprint of a database whose schema cannot be read at present.
    pub const UNREADABLE: &str = "unreadable";
}

/// The databases that have one schema.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct SchemaGroup {
    /// The schema.
    #[serde(flatten)]
    pub schema: SchemaId,
    /// The number of databases.
    pub databases: u64,
    /// The first 20 of them by name.
    #[schema(value_type = Vec<String>)]
    pub examples: Vec<DatabaseName>,
}

/// Query of `GET /status`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
#[serde(deny_unknown_fields, default)]
pub struct GetStatus {
    /// In a fleet: reports only this server's groups.
    pub local: bool,
}

/// Response of `GET /status`. Each part covers all servers of a fleet.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize, ToSchema)]
pub struct Status {
    /// The groups, by name.
    pub groups: Vec<Group>,
    /// The running moves, and the latest 500 others of each server. The newest is last.
    pub moves: Vec<Operation>,
    /// The standbys. Each server reports at most 1,000, first those that are not fresh.
    pub standbys: Vec<Standby>,
    /// The number of all standbys.
    pub standbys_total: u64,
    /// The groups of the fleet that have not answered.
    #[schema(value_type = Vec<String>)]
    pub missing_groups: Vec<GroupName>,
}
