//! The sections `object_store` and `witness`, which have the same keys.

use super::Error;
use super::raw::{http_url, plain_url, time};
use orion_storage::store;
use serde::Deserialize;
use std::path::{Path, PathBuf};
use url::Url;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct ObjectStore {
    url: Option<String>,
    endpoint: Option<String>,
    region: Option<String>,
    path_style: Option<bool>,
    allow_http: Option<bool>,
    ca_bundle: Option<PathBuf>,
    credentials_dir: Option<PathBuf>,
    attempts: Option<usize>,
    attempt_timeout_ms: Option<u64>,
    total_timeout_ms: Option<u64>,
    sse: Option<RawSse>,
    sse_kms_key_id: Option<String>,
}

#[derive(Clone, Copy, Debug, Deserialize)]
#[serde(rename_all = "snake_case")]
enum RawSse {
    #[serde(alias = "AES256")]
    S3,
    #[serde(alias = "aws:kms")]
    Kms,
}

impl ObjectStore {
    pub(super) fn check(self, data_dir: &Path) -> Result<store::Config, Error> {
        self.check_as(Some(data_dir))
    }

    /// INVARIANT: the witness does not share the fate of the group's own bucket. The other group of a pair checks
    /// the same witness against its bucket. Tested by `a_witness_in_the_groups_own_bucket_is_refused`.
    pub(super) fn check_witness(self, own: &store::Config) -> Result<store::Config, Error> {
        let witness = self.check_as(None)?;
        let (url, own_url) = (&witness.url, &own.url);
        let is_shared = match url.scheme() {
            "memory" => {
                return Err(Error::value(
                    "witness.url",
                    "both groups must reach the witness, so it cannot be in memory",
                ));
            }
            "file" => {
                let (path, own_path) = (Path::new(url.path()), Path::new(own_url.path()));
                path.starts_with(own_path) || own_path.starts_with(path)
            }
            _ => {
                let server = |it: &store::Config| it.endpoint.as_deref().and_then(|it| Url::parse(it).ok());
                url.host() == own_url.host() && server(&witness) == server(own)
            }
        };
        if is_shared && url.scheme() == own_url.scheme() {
            let reason =
                "shares a bucket with `object_store`, so both would be lost together; use a third place";
            return Err(Error::value("witness.url", reason));
        }
        Ok(witness)
    }

    /// Checks the section `object_store` or, without a data directory, `witness`.
    fn check_as(self, data_dir: Option<&Path>) -> Result<store::Config, Error> {
        macro_rules! key {
            ($name:literal) => {
                match data_dir {
                    Some(_) => concat!("object_store.", $name),
                    None => concat!("witness.", $name),
                }
            };
        }
        let url = match &self.url {
            Some(text) => Url::parse(text).map_err(|error| Error::value(key!("url"), error))?,
            None => {
                let data_dir = data_dir.ok_or_else(|| Error::value("witness.url", "is required"))?;
                let path = std::path::absolute(data_dir.join("objects"))
                    .map_err(|error| Error::value("data_dir", error))?;
                Url::from_directory_path(path)
                    .map_err(|()| Error::value("data_dir", "cannot be converted to a file:// URL"))?
            }
        };
        let mut config = store::Config::new(plain_url(key!("url"), url)?);
        if let Some(endpoint) = &self.endpoint {
            let endpoint = http_url(key!("endpoint"), endpoint)?;
            let is_plain = plain_url(key!("endpoint"), endpoint)?.scheme() == "http";
            if is_plain && config.is_remote() && self.allow_http != Some(true) {
                let reason = "must be true for an endpoint that begins with http://, which has no TLS";
                return Err(Error::value(key!("allow_http"), reason));
            }
        }
        config.endpoint = self.endpoint;
        config.region = self.region;
        config.path_style = self.path_style.unwrap_or(config.path_style);
        config.allow_http = self.allow_http.unwrap_or(config.allow_http);
        config.ca_bundle = self.ca_bundle;
        if let Some(directory) = self.credentials_dir {
            config.credentials = store::Credentials::Directory(directory);
        }
        config.sse = match (self.sse, self.sse_kms_key_id) {
            (None, None) => None,
            _ if config.url.scheme() != "s3" => {
                return Err(Error::value(key!("sse"), "needs an s3:// URL"));
            }
            (Some(RawSse::S3), None) => Some(store::Sse::S3),
            (Some(RawSse::Kms), key) => Some(store::Sse::Kms(key)),
            (_, Some(_)) => return Err(Error::value(key!("sse_kms_key_id"), "needs `sse: kms`")),
        };
        let retry = &mut config.retry;
        retry.attempts = self.attempts.unwrap_or(retry.attempts);
        retry.attempt = time(key!("attempt_timeout_ms"), self.attempt_timeout_ms, retry.attempt)?;
        retry.total = time(key!("total_timeout_ms"), self.total_timeout_ms, retry.total)?;
        if retry.total < retry.attempt {
            return Err(Error::value(
                key!("total_timeout_ms"),
                format!("must be at least `{}`", key!("attempt_timeout_ms")),
            ));
        }
        Ok(config)
    }
}
