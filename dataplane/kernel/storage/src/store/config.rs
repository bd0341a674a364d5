//! The [`Config`] of an object store, and the code that opens a store by its URL.
//!
//! | URL | store |
//! |---|---|
//! | `file:///path` | a local directory, created if absent; every write is fsynced, with its directory |
//! | `memory://` | in memory |
//! | `s3://bucket/prefix` | S3 and compatible servers (endpoint, region, path style) |
//! | `gs://bucket/prefix` | Google Cloud Storage |
//! | `az://container/prefix` | Azure Blob Storage; the account is a credential, and is not read from the URL |

use super::credentials::{self, CredentialsError, SigningKey};
use super::directory::Directory;
use super::response_check::Checking;
use super::signing::{AzureSigner, GoogleSigner, S3Signer};
use object_store::aws::{AmazonS3Builder, AmazonS3ConfigKey, AwsCredential, S3ConditionalPut};
use object_store::azure::{AzureConfigKey, MicrosoftAzureBuilder};
use object_store::gcp::{GoogleCloudStorageBuilder, GoogleConfigKey};
use object_store::memory::InMemory;
use object_store::prefix::PrefixStore;
use object_store::{
    BackoffConfig, Certificate, ClientConfigKey, ClientOptions, ObjectStore, RetryConfig,
    StaticCredentialProvider,
};
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use url::Url;

/// The location of an object store and how to access it. A store ignores fields that do not apply to it.
#[derive(Clone, Debug)]
pub struct Config {
    /// Kind, place and prefix; see the head of this file.
    pub url: Url,
    /// Another server than the provider's own, as `http(s)://host:port`, without the bucket.
    pub endpoint: Option<String>,
    /// S3's region. Without it `AWS_REGION` counts, and then `us-east-1`, which other S3 servers accept.
    pub region: Option<String>,
    /// S3: put the bucket in the path instead of the host name, as most compatible servers require.
    pub path_style: bool,
    /// Allow an endpoint with `http://`, without TLS.
    pub allow_http: bool,
    /// More certificates to trust: a PEM bundle, read once.
    pub ca_bundle: Option<PathBuf>,
    /// The source of the credentials.
    pub credentials: Credentials,
    /// How often and how long to try.
    pub retry: Retry,
    /// S3: the server-side encryption to request for each object. Without it the bucket's default applies.
    pub sse: Option<Sse>,
}

/// A kind of S3's server-side encryption.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Sse {
    /// SSE-S3, with keys that S3 manages.
    S3,
    /// SSE-KMS, with this key or else the account's default key.
    Kms(Option<String>),
}

/// The source of an object store's credentials.
#[derive(Clone, Debug)]
pub enum Credentials {
    /// What the provider's environment offers: variables, workload identity, the instance's metadata service.
    Environment,
    /// Files in this directory, named like the variables they stand for, read again when they change
    /// (a mounted Secret). S3: `AWS_ACCESS_KEY_ID`, `AWS_SECRET_ACCESS_KEY`, optional `AWS_SESSION_TOKEN`.
    /// Azure: `AZURE_STORAGE_ACCOUNT_NAME` (read once), `AZURE_STORAGE_ACCOUNT_KEY`.
    /// Google: `GOOGLE_SERVICE_ACCOUNT_KEY`, the key's JSON.
    Directory(PathBuf),
    /// S3 keys or an Azure account and its key, given outright.
    Keys {
        /// Access key id or account.
        id: String,
        /// Secret access key or access key.
        secret: Secret,
    },
}

/// A text that Debug does not show.
#[derive(Clone)]
pub struct Secret(pub String);

impl std::fmt::Debug for Secret {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("…")
    }
}

/// Retry limits. The defaults ride out a short outage and then report the store as unavailable. The overlay
/// can hold writes for minutes, but the node needs to know about the outage.
#[derive(Clone, Debug)]
pub struct Retry {
    /// Attempts after the first.
    pub attempts: usize,
    /// Wait before the second attempt; doubles each time, with jitter.
    pub pause: Duration,
    /// Bound on one attempt: connecting, sending, receiving.
    pub attempt: Duration,
    /// Bound on one operation with all its attempts.
    pub total: Duration,
}

impl Default for Retry {
    fn default() -> Retry {
        Retry {
            attempts: 5,
            pause: Duration::from_millis(50),
            attempt: Duration::from_secs(10),
            total: Duration::from_secs(30),
        }
    }
}

impl Retry {
    /// For callers that would otherwise have to restart long work. These limits ride out several seconds of
    /// throttling.
    pub fn with_long_retries(self) -> Retry {
        Retry {
            attempts: self.attempts.max(8),
            pause: self.pause.max(Duration::from_millis(500)),
            ..self
        }
    }
}

/// A store that cannot be opened as configured.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// No store has this scheme.
    #[error("object store {url}: the scheme must be file, memory, s3, gs or az")]
    Scheme {
        /// As configured.
        url: Url,
    },
    /// The URL lacks its bucket, container or path.
    #[error("object store {url}: {what} is missing")]
    Incomplete {
        /// As configured.
        url: Url,
        /// Which part.
        what: &'static str,
    },
    /// The directory of a `file://` store cannot be made.
    #[error("object store directory {path}")]
    Directory {
        /// The directory.
        path: PathBuf,
        /// Why not.
        #[source]
        source: std::io::Error,
    },
    /// A certificate bundle cannot be read.
    #[error("certificate bundle {path}")]
    CaBundle {
        /// The file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// Credentials are missing or malformed.
    #[error("object store credentials")]
    Credentials(#[from] CredentialsError),
    /// The client refused the settings.
    #[error("object store settings")]
    Client(#[from] object_store::Error),
}

impl Config {
    /// Defaults for `url`: the provider's own server and credentials from the environment.
    pub fn new(url: Url) -> Config {
        Config {
            url,
            endpoint: None,
            region: None,
            path_style: false,
            allow_http: false,
            ca_bundle: None,
            credentials: Credentials::Environment,
            retry: Retry::default(),
            sse: None,
        }
    }

    /// Whether it is behind a network.
    pub fn is_remote(&self) -> bool {
        !matches!(self.url.scheme(), "file" | "memory")
    }

    /// The directory of a `file://` store.
    pub fn folder(&self) -> Option<PathBuf> {
        self.url
            .to_file_path()
            .ok()
            .filter(|_| self.url.scheme() == "file")
    }

    fn host(&self, what: &'static str) -> Result<&str, ConfigError> {
        self.url.host_str().ok_or_else(|| self.incomplete(what))
    }

    fn incomplete(&self, what: &'static str) -> ConfigError {
        ConfigError::Incomplete {
            url: self.url.clone(),
            what,
        }
    }

    /// Builds the client options. They replace all options that a builder took from the environment, so
    /// `given` supplies those to keep. It is ignored if an endpoint is configured.
    fn client(
        &self,
        given: impl Fn(ClientConfigKey) -> Option<String>,
    ) -> Result<ClientOptions, ConfigError> {
        use ClientConfigKey::{AllowHttp, ProxyCaCertificate, ProxyExcludes, ProxyUrl};
        let mut options = ClientOptions::new()
            .with_timeout(self.retry.attempt)
            .with_connect_timeout(self.retry.attempt.min(Duration::from_secs(5)));
        if self.endpoint.is_none() {
            // With an explicit proxy the client ignores these variables, and would also request the machine's
            // credentials through the proxy.
            if let Ok(spared) = std::env::var("NO_PROXY").or_else(|_| std::env::var("no_proxy")) {
                options = options.with_proxy_excludes(spared);
            }
            for key in [AllowHttp, ProxyUrl, ProxyCaCertificate, ProxyExcludes] {
                if let Some(value) = given(key) {
                    options = options.with_config(key, value);
                }
            }
        }
        if self.allow_http {
            options = options.with_allow_http(true);
        }
        if let Some(path) = &self.ca_bundle {
            let failed = |source| ConfigError::CaBundle {
                path: path.clone(),
                source,
            };
            let pem = orion_core::certificates::read_pem(path).map_err(|error| failed(error.into()))?;
            let certificates = Certificate::from_pem_bundle(&pem).map_err(|error| failed(error.into()))?;
            if certificates.is_empty() {
                return Err(failed("the file contains no PEM certificate".into()));
            }
            for certificate in certificates {
                options = options.with_root_certificate(certificate);
            }
        }
        Ok(options)
    }

    fn retries(&self) -> RetryConfig {
        RetryConfig {
            backoff: BackoffConfig {
                init_backoff: self.retry.pause,
                max_backoff: self.retry.total / 4,
                base: 2.0,
            },
            max_retries: self.retry.attempts,
            retry_timeout: self.retry.total,
        }
    }
}

pub(super) fn open(config: &Config, checking: Checking) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let objects = match config.url.scheme() {
        "file" => return open_directory(config),
        "memory" => Arc::new(InMemory::new()),
        "s3" => open_s3(config, checking)?,
        "gs" => open_google(config, checking)?,
        "az" => open_azure(config, checking)?,
        _ => {
            let url = config.url.clone();
            return Err(ConfigError::Scheme { url });
        }
    };
    below_prefix(objects, &config.url)
}

fn open_directory(config: &Config) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let path = config
        .folder()
        .ok_or_else(|| config.incomplete("an absolute path"))?;
    std::fs::create_dir_all(&path).map_err(|source| ConfigError::Directory {
        path: path.clone(),
        source,
    })?;
    Ok(Arc::new(Directory::new(path)?))
}

fn open_s3(config: &Config, checking: Checking) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let given = match config.credentials {
        Credentials::Environment => AmazonS3Builder::from_env(),
        _ => AmazonS3Builder::new().with_region(region_beside(&config.credentials, |name| {
            std::env::var(name).ok()
        })?),
    };
    open_s3_over(given, config, checking)
}

/// The region for credentials that do not come from the environment: a file beside them, or a `variable`.
pub(super) fn region_beside(
    credentials: &Credentials,
    variable: impl Fn(&str) -> Option<String>,
) -> Result<String, ConfigError> {
    const NAMES: [&str; 2] = ["AWS_REGION", "AWS_DEFAULT_REGION"];
    let mut found = Vec::new();
    if let Credentials::Directory(directory) = credentials {
        for name in NAMES {
            found.extend(credentials::read_optional(directory, name)?);
        }
    }
    found.extend(NAMES.into_iter().filter_map(variable));
    let region = found.into_iter().find(|region| !region.is_empty());
    Ok(credentials::one_line(
        NAMES[0],
        region.unwrap_or_else(|| "us-east-1".to_owned()),
    )?)
}

/// Opens S3. `config` takes precedence over the settings that the environment has `given`.
pub(super) fn open_s3_over(
    given: AmazonS3Builder,
    config: &Config,
    checking: Checking,
) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let client = config.client(|key| given.get_config_value(&AmazonS3ConfigKey::Client(key)))?;
    let mut builder = given
        .with_bucket_name(config.host("the bucket")?)
        .with_conditional_put(S3ConditionalPut::ETagMatch)
        .with_client_options(client)
        .with_retry(config.retries());
    for (key, name) in [
        (AmazonS3ConfigKey::AccessKeyId, "AWS_ACCESS_KEY_ID"),
        (AmazonS3ConfigKey::Token, "AWS_SESSION_TOKEN"),
    ] {
        if let Some(text) = builder.get_config_value(&key).filter(|text| !text.is_empty()) {
            credentials::one_line(name, text)?;
        }
    }
    if let Some(region) = &config.region {
        builder = builder.with_region(region);
    }
    // `object_store` does not export the type of these keys.
    let key = |name: &str| name.parse::<AmazonS3ConfigKey>();
    builder = match &config.sse {
        None => builder,
        Some(Sse::S3) => builder.with_config(key("aws_server_side_encryption")?, "AES256"),
        Some(Sse::Kms(None)) => builder.with_config(key("aws_server_side_encryption")?, "aws:kms"),
        Some(Sse::Kms(Some(id))) => builder.with_sse_kms_encryption(id),
    };
    // `AWS_ENDPOINT_URL_S3` goes before `AWS_ENDPOINT_URL`, also in the builder.
    let keys = [AmazonS3ConfigKey::S3Endpoint, AmazonS3ConfigKey::Endpoint];
    let of_environment = keys.iter().find_map(|key| builder.get_config_value(key));
    // A wildcard certificate covers one label, so a bucket with a dot cannot be part of an HTTPS host name.
    let (bucket, server) = (
        config.host("the bucket")?,
        config.endpoint.clone().or(of_environment),
    );
    let is_plain = server
        .as_ref()
        .is_some_and(|server| server.starts_with("http://"));
    let in_host = !config.path_style && (is_plain || !bucket.contains('.'));
    builder = match server {
        None => builder.with_virtual_hosted_style_request(in_host),
        Some(server) => {
            let hosted = virtual_host(&server, bucket).filter(|_| in_host);
            builder
                .with_virtual_hosted_style_request(hosted.is_some())
                .with_config(AmazonS3ConfigKey::S3Endpoint, hosted.unwrap_or(server))
        }
    };
    let provider = match &config.credentials {
        Credentials::Environment => {
            let offered = builder.clone().build()?;
            credentials::of_environment(
                offered.credentials(),
                "AWS_ACCESS_KEY_ID and AWS_SECRET_ACCESS_KEY",
            )
        }
        Credentials::Directory(directory) => credentials::s3(directory)?,
        Credentials::Keys { id, secret } => Arc::new(StaticCredentialProvider::new(AwsCredential {
            key_id: credentials::one_line("AWS_ACCESS_KEY_ID", id.clone())?,
            secret_key: secret.0.clone(),
            token: None,
        })),
    };
    let connector = checking.signed_by(S3Signer(Arc::clone(&provider)));
    Ok(Arc::new(
        builder
            .with_credentials(provider)
            .with_http_connector(connector)
            .build()?,
    ))
}

/// Returns the server's URL with the bucket in the host name, or `None` if the host is an IP address.
///
/// INVARIANT: every request names the bucket. `object_store` assumes that an endpoint already includes it,
/// and the server would then treat the first part of the prefix as the bucket. Tested by
/// `the_bucket_is_named_in_the_host_or_in_the_path`.
pub(super) fn virtual_host(server: &str, bucket: &str) -> Option<String> {
    let mut url = Url::parse(server).ok()?;
    let host = format!("{bucket}.{}", url.domain()?);
    url.set_host(Some(&host)).ok()?;
    Some(url.as_str().trim_end_matches('/').to_owned())
}

fn open_google(config: &Config, checking: Checking) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let given = match config.credentials {
        Credentials::Environment => GoogleCloudStorageBuilder::from_env(),
        _ => GoogleCloudStorageBuilder::new(),
    };
    let client = config.client(|key| given.get_config_value(&GoogleConfigKey::Client(key)))?;
    let mut builder = given
        .with_bucket_name(config.host("the bucket")?)
        .with_client_options(client)
        .with_retry(config.retries());
    if let Some(endpoint) = &config.endpoint {
        builder = builder.with_base_url(endpoint);
    }
    builder = match &config.credentials {
        Credentials::Environment => {
            let offered = builder.clone().build()?;
            builder.with_credentials(credentials::of_environment(
                offered.credentials(),
                "GOOGLE_SERVICE_ACCOUNT_KEY",
            ))
        }
        Credentials::Directory(directory) => builder.with_credentials(credentials::google(directory)?),
        Credentials::Keys { .. } => return Err(config.incomplete("a service account key file")),
    };
    let connector = checking.signed_by(GoogleSigner::new(google_key(&builder, &config.credentials)));
    Ok(Arc::new(builder.with_http_connector(connector).build()?))
}

/// The service account's key, from where the client takes it.
fn google_key(builder: &GoogleCloudStorageBuilder, credentials: &Credentials) -> SigningKey {
    use GoogleConfigKey::{ApplicationCredentials, ServiceAccount, ServiceAccountKey};
    if let Credentials::Directory(directory) = credentials {
        return SigningKey::File(directory.join("GOOGLE_SERVICE_ACCOUNT_KEY"));
    }
    if let Some(key) = builder.get_config_value(&ServiceAccountKey) {
        return SigningKey::Text(Secret(key));
    }
    let mut paths = [ServiceAccount, ApplicationCredentials].into_iter();
    let path = paths.find_map(|key| builder.get_config_value(&key));
    path.map_or(SigningKey::Absent, |path| SigningKey::File(path.into()))
}

fn open_azure(config: &Config, checking: Checking) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let given = match config.credentials {
        Credentials::Environment => MicrosoftAzureBuilder::from_env(),
        _ => MicrosoftAzureBuilder::new(),
    };
    let client = config.client(|key| given.get_config_value(&AzureConfigKey::Client(key)))?;
    let mut builder = given
        .with_container_name(config.host("the container")?)
        .with_client_options(client)
        .with_retry(config.retries());
    if let Some(endpoint) = &config.endpoint {
        builder = builder.with_endpoint(endpoint.clone());
        // A workload identity names no account; `https://<account>.blob.core.windows.net` does.
        let url = Url::parse(endpoint).ok();
        if let Some((account, _)) = url.as_ref().and_then(|url| url.domain()?.split_once('.'))
            && builder.get_config_value(&AzureConfigKey::AccountName).is_none()
        {
            builder = builder.with_account(account);
        }
    }
    builder = match &config.credentials {
        Credentials::Environment => {
            let offered = builder.clone().build()?;
            builder.with_credentials(credentials::of_environment(
                offered.credentials(),
                "AZURE_STORAGE_ACCOUNT_KEY",
            ))
        }
        Credentials::Directory(directory) => {
            let (account, provider) = credentials::azure(directory)?;
            builder.with_account(account).with_credentials(provider)
        }
        Credentials::Keys { id, secret } => builder.with_account(id).with_access_key(&secret.0),
    };
    let key = match (
        &config.credentials,
        builder.get_config_value(&AzureConfigKey::AccessKey),
    ) {
        (Credentials::Directory(directory), _) => {
            SigningKey::File(directory.join("AZURE_STORAGE_ACCOUNT_KEY"))
        }
        (_, Some(key)) => SigningKey::Text(Secret(key)),
        (_, None) => SigningKey::Absent,
    };
    Ok(Arc::new(
        builder
            .with_http_connector(checking.signed_by(AzureSigner(key)))
            .build()?,
    ))
}

fn below_prefix(objects: Arc<dyn ObjectStore>, url: &Url) -> Result<Arc<dyn ObjectStore>, ConfigError> {
    let prefix = object_store::path::Path::from_url_path(url.path()).map_err(object_store::Error::from)?;
    if prefix.as_ref().is_empty() {
        return Ok(objects);
    }
    Ok(Arc::new(PrefixStore::new(objects, prefix)))
}
