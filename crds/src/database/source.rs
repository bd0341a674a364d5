//! The initial contents of a database (`spec.source`), and their replacement (`spec.restoreInPlace`).

use crate::reference::KeyRef;
use crate::schema::{Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const RULES: [Rule; 1] = [rule(
    "[has(self.sqlDump), has(self.branchOf), has(self.restore), has(self.template)].filter(x, x).size() == 1",
    "source: set exactly one of sqlDump, branchOf, restore and template; omit source for an empty database",
)];

const URL_RULES: [Rule; 1] = [rule(
    "self.matches('^https?://')",
    "must begin with https://, or with http:// if sha256 is set",
)];

const DUMP_RULES: [Rule; 2] = [
    rule(
        "[has(self.url), has(self.secret), has(self.configMap)].filter(x, x).size() == 1",
        "sqlDump: set exactly one of url, secret and configMap",
    ),
    rule(
        "!has(self.url) || self.url.startsWith('https:') || has(self.sha256)",
        "sqlDump: an http:// URL requires sha256; set it, or use https://",
    ),
];

/// The initial contents of a database.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct Source {
    /// A SQL script that initializes the database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sql_dump: Option<SqlDump>,
    /// A branch of another Database in the same object-store root.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub branch_of: Option<BranchOf>,
    /// A branch of a live or dropped database in the same object-store root, by its id.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub restore: Option<Restore>,
    /// A branch of another Database that has its limits, labels and quotas, and none of its change feed's
    /// events. It must be in the same group or fleet.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub template: Option<Template>,
    /// With `branchOf` or `restore`: copies all pages, so that the database shares no object with its source.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub copy: bool,
}

impl Source {
    /// The name and the namespace of the Database object that this source copies.
    pub fn parent(&self) -> Option<(&str, Option<&str>)> {
        let of_branch = self
            .branch_of
            .as_ref()
            .map(|branch| (&branch.database, &branch.namespace));
        let of_template = self
            .template
            .as_ref()
            .map(|template| (&template.database, &template.namespace));
        let (name, namespace) = of_branch.or(of_template)?;
        Some((name, namespace.as_deref()))
    }
}

/// The Database that a new tenant starts as.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct Template {
    /// The name of a Database object.
    #[schemars(length(min = 1, max = 63))]
    pub database: String,
    /// The namespace of that Database, whose `allowedNamespaces` must admit this one. Defaults to this object's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
}

const IN_PLACE_RULES: [Rule; 2] = [
    rule(
        "has(self.time) || has(self.version) || (has(self.fromParent) && self.fromParent)",
        "restoreInPlace: set time, version or fromParent",
    ),
    rule(
        "!has(self.time) || !has(self.version)",
        "restoreInPlace: set either time or version",
    ),
];

/// A one-time request to replace the contents of a database. It keeps its id, Secrets and settings.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = IN_PLACE_RULES))]
pub struct RestoreInPlace {
    /// Identifies the request. A value that the object has never had triggers another restore. A request that the object has before it
    /// has its database is not carried out.
    #[schemars(length(min = 1, max = 36))]
    pub id: String,
    /// The time to restore to. The database gets every write that was acknowledged before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
    /// The version to restore, such as `status.replacedVersion`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(range(min = 0))]
    pub version: Option<i64>,
    /// Resets a branch to its parent. Without a time or a version, it gets the parent's present state.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub from_parent: bool,
}

/// A SQL script that runs once.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = DUMP_RULES))]
pub struct SqlDump {
    /// The URL of the script: `https://` (presigned URLs work too), or `http://` with `sha256`. It must be
    /// below one of the URLs that the operator was installed with (`sourceUrls` in the chart).
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 2048), extend("x-kubernetes-validations" = URL_RULES))]
    pub url: Option<String>,
    /// The Secret key that holds the script.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub secret: Option<KeyRef>,
    /// The ConfigMap key that holds the script.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub config_map: Option<KeyRef>,
    /// The SHA-256 checksum of the script, in hexadecimal.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 64))]
    pub sha256: Option<String>,
}

/// A point in another database's history. Without a version or time it is the current state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub struct BranchOf {
    /// The name of a Database object.
    #[schemars(length(min = 1, max = 63))]
    pub database: String,
    /// The namespace of that Database, whose `allowedNamespaces` must admit this one. Defaults to this object's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 63))]
    pub namespace: Option<String>,
    /// The version to branch from. Do not set it together with `time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
    /// The time to branch from, between that Database's `status.earliestRestorableTime` and the present.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
}

/// A point in the history of a database, which may have been dropped. Without a version or time it is the
/// last state.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct Restore {
    /// The id of the database to restore. Outside its group's namespace, a Database can restore only
    /// databases that were created for its own namespace.
    #[schemars(length(min = 1, max = 36))]
    pub database_id: String,
    /// The version to restore. Do not set it together with `time`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub version: Option<i64>,
    /// The time to restore to. The copy has every write that was acknowledged before it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(extend("format" = "date-time"))]
    pub time: Option<String>,
}
