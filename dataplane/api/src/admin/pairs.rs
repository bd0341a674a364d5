//! The standby of a whole group in another object-store root.
//!
//! An administrator names the standby at the source, and passes the resulting [`Pairing`] to the standby,
//! which then pulls all changes from the source's client port.

use super::RemoteSource;
use crate::{DatabaseId, GroupName};
use serde::{Deserialize, Serialize};
use std::fmt;
use utoipa::{IntoParams, ToSchema};

/// Body of `PUT /groups/{name}/remote-standby`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct NameStandby {
    /// The standby group. Its name must differ from the source's.
    #[schema(value_type = String, example = "dr")]
    pub group: GroupName,
}

/// Query of `DELETE /groups/{name}/remote-standby`.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, IntoParams)]
#[serde(default, deny_unknown_fields)]
#[into_params(parameter_in = Query)]
pub struct RemoveStandby {
    /// Also ends automatic failover, without the consent of the standby or the witness. This is safe only if
    /// the standby is gone for good.
    pub force: bool,
}

/// Permits one group in another root to copy all databases of a group.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Pairing {
    /// The random id of the pair, which also names its record at the witness.
    #[schema(value_type = String, format = "uuid")]
    pub pair: DatabaseId,
    /// The bearer token for the routes below `/transfers/`.
    pub token: String,
}

impl fmt::Debug for Pairing {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.debug_struct("Pairing")
            .field("pair", &self.pair)
            .finish_non_exhaustive()
    }
}

/// Body of `PUT /groups/{name}/source`.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct FollowSource {
    /// The id of the pair.
    #[schema(value_type = String, format = "uuid")]
    pub pair: DatabaseId,
    /// How to reach the source, with the token of the pairing.
    pub source: RemoteSource,
    /// The client URLs of further members of the source. The standby tries them in turn when one fails.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub other_source_urls: Vec<String>,
    /// The client URL of this group, to which a replaced source forwards requests. Default: the server's own.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub url: Option<String>,
    /// Additional CA certificates (PEM) that the source trusts for `url`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
    /// Gives up the writes that this group has and the source lacks: the databases of a replaced group, and
    /// the copies that are ahead of a recovered source.
    #[serde(default)]
    pub discard: bool,
}

/// The group in another root that has replaced a source.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct Successor {
    /// Its name.
    #[schema(value_type = String, example = "dr")]
    pub group: GroupName,
    /// Its client URL.
    pub url: String,
    /// Additional CA certificates (PEM) to trust for the URL.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca: Option<String>,
}

/// A group's standby in another root, as a member of the source sees it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct RemoteStandby {
    /// The standby group.
    #[schema(value_type = String, example = "dr")]
    pub group: GroupName,
    /// The id of the pair.
    #[schema(value_type = String, format = "uuid")]
    pub pair: DatabaseId,
    /// Whether the source serves only under a lease from the witness or the standby.
    pub witnessed: bool,
    /// Whether the standby has asked for changes within the last 3 s. Only the leader reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub connected: Option<bool>,
    /// A problem that the standby has reported, or why the witness cannot be used. Only the leader reports it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub error: Option<String>,
}
