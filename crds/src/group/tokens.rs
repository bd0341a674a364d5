//! The tokens for admins and provisioners that a group declares.

use crate::database::Access;
use crate::schema::{Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const RULES: [Rule; 2] = [
    rule(
        "(self.role == 'Provisioner') == has(self.prefix)",
        "set prefix if and only if role is Provisioner",
    ),
    rule(
        "!self.secretName.matches('-(keys|authority|peers|signer|clients)$')",
        "secretName: must not end in -keys, -authority, -peers, -signer or -clients, like the group's own Secrets",
    ),
];

/// A token that the operator keeps in a Secret, and renews like those of Databases.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct GroupToken {
    /// The name of this entry, which the audit log shows as the token's subject.
    #[schemars(length(min = 1, max = 32))]
    pub name: String,
    /// Admin for all databases and the admin API, or Provisioner for the databases under `prefix`.
    pub role: TokenRole,
    /// The start of the names of the databases that a provisioner manages.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 128), regex(pattern = "^[a-z0-9][-_.a-z0-9]*$"))]
    pub prefix: Option<String>,
    /// The access that the token grants.
    #[serde(default)]
    pub access: Access,
    /// The name of the Secret, which gets `ORION_URL` and `ORION_AUTH_TOKEN`.
    #[schemars(length(min = 1, max = 253))]
    pub secret_name: String,
}

/// What a declared token is for.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum TokenRole {
    /// All databases and the admin API.
    Admin,
    /// The databases under a prefix.
    Provisioner,
}
