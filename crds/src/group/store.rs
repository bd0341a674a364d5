//! The object store of a group, which is the durable storage for all of its data.

use crate::reference::LocalRef;
use crate::schema::{Rule, rule};
use schemars::JsonSchema;
use serde::{Deserialize, Serialize};

const URL_RULES: [Rule; 3] = [
    rule(
        "self.matches('^((s3|gs|az)://[^/]+(/.*)?|file:///.+)$')",
        "write s3://bucket/prefix, gs://bucket/prefix, az://container/prefix or file:///folder; the server's address goes into endpoint",
    ),
    rule(
        "!self.matches('^[a-z0-9]+://[^/]+.*(//|/[.][.]?(/|$))')",
        "no part of the prefix may be empty, . or ..",
    ),
    rule(
        "!self.matches('[?#]|^[a-z0-9]+://[^/]*[@ ]')",
        "must not contain a password, ? or #; put credentials into credentialsSecret",
    ),
];

const ENDPOINT_RULES: [Rule; 1] = [rule(
    "self.matches('^https?://([^/ ?#@:]+|.[0-9a-fA-F:.]+])(:([1-5]?[0-9]{1,4}|6[0-4][0-9]{3}|65[0-4][0-9]{2}|655[0-2][0-9]|6553[0-5]))?(/[^ ?#]*)?$')",
    "write https://host or http://host:port",
)];

const RULES: [Rule; 5] = [
    rule(
        "!has(self.sse) || self.url.startsWith('s3:')",
        "objectStore.sse: needs an s3:// URL",
    ),
    rule(
        "!has(self.sseKmsKeyId) || (has(self.sse) && self.sse == 'KMS')",
        "objectStore.sseKmsKeyId: needs sse: KMS",
    ),
    rule(
        "self.url == oldSelf.url",
        "objectStore.url: cannot change; create a group at the new URL and move the databases",
    ),
    rule(
        "[has(self.credentialsSecret), has(self.workloadIdentity), self.url.startsWith('file:')].filter(x, x).size() == 1",
        "objectStore: set exactly one of credentialsSecret and workloadIdentity (neither for file://)",
    ),
    rule(
        "!self.url.startsWith('az:') || !has(self.workloadIdentity) || has(self.endpoint)",
        "objectStore.endpoint: is required with workloadIdentity on Azure, to name the account; write https://<account>.blob.core.windows.net",
    ),
];

/// The location of a group's data, and how to access it.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
#[schemars(extend("x-kubernetes-validations" = RULES))]
pub struct ObjectStore {
    /// The bucket and prefix: s3://, gs:// or az://. Outside Kubernetes, file:// names a directory that all
    /// nodes share.
    #[schemars(
        length(max = 1024),
        extend("x-kubernetes-validations" = URL_RULES)
    )]
    pub url: String,
    /// The URL of a custom endpoint, without the bucket. With http:// the traffic is not encrypted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 1024), extend("x-kubernetes-validations" = ENDPOINT_RULES))]
    pub endpoint: Option<String>,
    /// Region of the bucket.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(max = 63))]
    pub region: Option<String>,
    /// Whether to use path-style addressing, as MinIO requires, instead of a bucket subdomain.
    #[serde(default)]
    pub path_style: bool,
    /// A Secret with `ca.crt`: CA certificates to trust in addition to the system's.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub ca_bundle_secret: Option<LocalRef>,
    /// A Secret whose keys are the store's credential variables, such as AWS_ACCESS_KEY_ID. Changes need no
    /// restart.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub credentials_secret: Option<LocalRef>,
    /// Authenticates with a ServiceAccount's cloud identity instead of a Secret. On Azure the pods also need
    /// the label `azure.workload.identity/use: "true"`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub workload_identity: Option<WorkloadIdentity>,
    /// S3's server-side encryption to request for each object. By default the bucket's setting applies.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sse: Option<Sse>,
    /// The key for `sse: KMS`. The default is the account's key for S3.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    #[schemars(length(min = 1, max = 2048))]
    pub sse_kms_key_id: Option<String>,
}

/// A kind of server-side encryption.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
pub enum Sse {
    /// SSE-S3.
    S3,
    /// SSE-KMS.
    #[serde(rename = "KMS")]
    Kms,
}

/// A ServiceAccount that is bound to a cloud identity.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, JsonSchema)]
#[serde(rename_all = "camelCase")]
pub struct WorkloadIdentity {
    /// The name of a ServiceAccount that you have created in the group's namespace.
    #[schemars(length(min = 1, max = 253))]
    pub service_account_name: String,
}
