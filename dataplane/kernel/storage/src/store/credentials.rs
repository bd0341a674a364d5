//! Credentials from files that are reloaded when they change, so that rotating a Secret needs no restart.
//!
//! A file counts as changed when its modification time or length changes. This costs one `stat` per file and
//! request, which is small compared with a network request.

use super::Secret;
use async_trait::async_trait;
use object_store::CredentialProvider;
use object_store::aws::{AwsCredential, AwsCredentialProvider};
use object_store::azure::{AzureAccessKey, AzureCredential, AzureCredentialProvider};
use object_store::gcp::{GcpCredential, GcpCredentialProvider, GoogleCloudStorageBuilder};
use parking_lot::Mutex;
use std::fmt;
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;

/// Credentials could not be loaded.
#[derive(Debug, thiserror::Error)]
pub enum CredentialsError {
    /// A file is missing or cannot be read.
    #[error("credentials file {path}")]
    File {
        /// The file.
        path: PathBuf,
        /// Why not.
        #[source]
        source: io::Error,
    },
    /// The file or environment variable of this name is empty or has several lines.
    #[error("{0} must be one line and must not be empty")]
    NoLine(&'static str),
    /// Neither variables nor the machine's identity gave any.
    #[error("found no credentials in the environment: set {variables}, or `object_store.credentials_dir`")]
    NotOffered {
        /// Their names.
        variables: &'static str,
        /// What the client said.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
    /// The content is not a credential.
    #[error("credentials in {directory} are malformed")]
    Malformed {
        /// Where they were read.
        directory: PathBuf,
        /// What the client said.
        #[source]
        source: Box<dyn std::error::Error + Send + Sync>,
    },
}

pub(super) fn s3(directory: &Path) -> Result<AwsCredentialProvider, CredentialsError> {
    Ok(Arc::new(Reloading::new(directory, |directory| {
        let required = |name| one_line(name, read(directory, name)?);
        let token = read_optional(directory, "AWS_SESSION_TOKEN")?.filter(|token| !token.is_empty());
        Ok(AwsCredential {
            key_id: required("AWS_ACCESS_KEY_ID")?,
            secret_key: required("AWS_SECRET_ACCESS_KEY")?,
            token: token
                .map(|token| one_line("AWS_SESSION_TOKEN", token))
                .transpose()?,
        })
    })?))
}

/// INVARIANT: the client never gets an invalid header value, which would make it panic. Tested by
/// `invalid_credentials_change_nothing`.
pub(super) fn one_line(name: &'static str, text: String) -> Result<String, CredentialsError> {
    match text.is_empty() || text.contains(char::is_control) {
        true => Err(CredentialsError::NoLine(name)),
        false => Ok(text),
    }
}

/// The account's name and the provider of its key.
pub(super) fn azure(directory: &Path) -> Result<(String, AzureCredentialProvider), CredentialsError> {
    let account = read(directory, "AZURE_STORAGE_ACCOUNT_NAME")?;
    let provider = Reloading::new(directory, |directory| {
        let key = read(directory, "AZURE_STORAGE_ACCOUNT_KEY")?;
        let key = AzureAccessKey::try_new(&key).map_err(|error| malformed(directory, error.into()))?;
        Ok(AzureCredential::AccessKey(key))
    })?;
    Ok((account, Arc::new(provider)))
}

pub(super) fn google(directory: &Path) -> Result<GcpCredentialProvider, CredentialsError> {
    Ok(Arc::new(GoogleTokens(Reloading::new(directory, |directory| {
        let key = read(directory, "GOOGLE_SERVICE_ACCOUNT_KEY")?;
        let client = GoogleCloudStorageBuilder::new()
            .with_bucket_name("token-exchange-only")
            .with_service_account_key(key)
            .build()
            .map_err(|error| malformed(directory, error))?;
        Ok(client.credentials().clone())
    })?)))
}

/// Where a secret is, for [signing](super::signing). The client does not give its own copy away.
#[derive(Debug)]
pub(super) enum SigningKey {
    /// The node has none, as with a workload identity.
    Absent,
    Text(Secret),
    /// It is read on each use, because it may be rotated.
    File(PathBuf),
}

impl SigningKey {
    pub(super) fn read(&self) -> Option<String> {
        match self {
            SigningKey::Absent => None,
            SigningKey::Text(secret) => Some(secret.0.clone()),
            SigningKey::File(path) => Some(orion_api::text::read(path).ok()?.trim().to_owned()),
        }
    }
}

type Load<T> = fn(&Path) -> Result<T, CredentialsError>;

/// What was loaded from a directory, and what the directory looked like then.
struct Reloading<T> {
    directory: PathBuf,
    load: Load<T>,
    loaded: Mutex<(Stamp, Arc<T>)>,
}

/// Modification time and length of each file, in the order of their names.
type Stamp = Vec<(PathBuf, SystemTime, u64)>;

impl<T> Reloading<T> {
    fn new(directory: &Path, load: Load<T>) -> Result<Reloading<T>, CredentialsError> {
        let loaded = (stamp(directory)?, Arc::new(load(directory)?));
        Ok(Reloading {
            directory: directory.to_owned(),
            load,
            loaded: Mutex::new(loaded),
        })
    }

    /// A Secret that is half way through a change, or gone for a moment, must not fail requests that the old
    /// credentials still serve: the old ones stay until new ones load.
    fn current(&self) -> Arc<T> {
        let mut loaded = self.loaded.lock();
        let fresh = stamp(&self.directory).and_then(|now| match now == loaded.0 {
            true => Ok(None),
            false => (self.load)(&self.directory).map(|value| Some((now, Arc::new(value)))),
        });
        match fresh {
            Ok(Some(fresh)) => *loaded = fresh,
            Ok(None) => {}
            Err(error) => {
                tracing::warn!(%error, "cannot reload the object store credentials; keeping the previous ones")
            }
        }
        loaded.1.clone()
    }
}

impl<T> fmt::Debug for Reloading<T> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "credentials from {}", self.directory.display())
    }
}

#[async_trait]
impl<T: fmt::Debug + Send + Sync> CredentialProvider for Reloading<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        Ok(self.current())
    }
}

/// Google exchanges the key for tokens. The key's own provider caches and renews them.
#[derive(Debug)]
struct GoogleTokens(Reloading<GcpCredentialProvider>);

#[async_trait]
impl CredentialProvider for GoogleTokens {
    type Credential = GcpCredential;

    async fn get_credential(&self) -> object_store::Result<Arc<GcpCredential>> {
        self.0.current().get_credential().await
    }
}

/// Wraps the environment's provider to improve its error. Without credentials, the provider only reports that
/// a metadata service does not respond.
#[derive(Debug)]
struct OfEnvironment<T> {
    provider: Arc<dyn CredentialProvider<Credential = T>>,
    variables: &'static str,
}

/// The environment's `provider`, whose errors name the `variables` that would do.
pub(super) fn of_environment<T: fmt::Debug + Send + Sync + 'static>(
    provider: &Arc<dyn CredentialProvider<Credential = T>>,
    variables: &'static str,
) -> Arc<dyn CredentialProvider<Credential = T>> {
    let provider = Arc::clone(provider);
    Arc::new(OfEnvironment { provider, variables })
}

#[async_trait]
impl<T: fmt::Debug + Send + Sync> CredentialProvider for OfEnvironment<T> {
    type Credential = T;

    async fn get_credential(&self) -> object_store::Result<Arc<T>> {
        let asked = self.provider.get_credential().await;
        asked.map_err(|error| match error {
            object_store::Error::Generic { store, source } => {
                let variables = self.variables;
                let source = Box::new(CredentialsError::NotOffered { variables, source });
                object_store::Error::Generic { store, source }
            }
            other => other,
        })
    }
}

fn stamp(directory: &Path) -> Result<Stamp, CredentialsError> {
    let failed = |source| CredentialsError::File {
        path: directory.to_owned(),
        source,
    };
    let mut stamp = Stamp::new();
    for entry in std::fs::read_dir(directory).map_err(failed)? {
        let path = entry.map_err(failed)?.path();
        // Not the entry's own metadata: files of a mounted Secret are links, and the link does not change.
        let metadata = std::fs::metadata(&path).map_err(failed)?;
        stamp.push((path, metadata.modified().map_err(failed)?, metadata.len()));
    }
    stamp.sort();
    Ok(stamp)
}

fn read(directory: &Path, name: &str) -> Result<String, CredentialsError> {
    let path = directory.join(name);
    match orion_api::text::read(&path) {
        Ok(text) => Ok(text.trim().to_owned()),
        Err(source) => Err(CredentialsError::File { path, source }),
    }
}

pub(super) fn read_optional(directory: &Path, name: &str) -> Result<Option<String>, CredentialsError> {
    match read(directory, name) {
        Ok(text) => Ok(Some(text)),
        Err(CredentialsError::File { source, .. }) if source.kind() == io::ErrorKind::NotFound => Ok(None),
        Err(error) => Err(error),
    }
}

fn malformed(directory: &Path, source: object_store::Error) -> CredentialsError {
    CredentialsError::Malformed {
        directory: directory.to_owned(),
        source: Box::new(source),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn an_environment_without_credentials_names_the_variables() {
        let once = object_store::RetryConfig {
            max_retries: 0,
            ..Default::default()
        };
        let client = object_store::aws::AmazonS3Builder::new()
            .with_bucket_name("bucket")
            .with_metadata_endpoint(format!("http://{}", orion_core::port::free_address()))
            .with_retry(once);
        let provider = of_environment(client.build().expect("a client").credentials(), "A_KEY");
        let error = provider.get_credential().await.expect_err("nobody listens");
        assert!(error.to_string().contains("set A_KEY"), "{error}");
        assert_eq!(crate::store::Kind::of(&error), crate::store::Kind::Unavailable);
    }

    #[tokio::test]
    async fn invalid_credentials_change_nothing() {
        let dir = tempfile::tempdir().expect("a folder");
        let write = |name: &str, text: &str| std::fs::write(dir.path().join(name), text).expect("written");
        write("AWS_ACCESS_KEY_ID", "id\n");
        write("AWS_SECRET_ACCESS_KEY", "secret");
        let provider = s3(dir.path()).expect("good");
        let good = provider.get_credential().await.expect("there");
        for (id, token) in [("", ""), ("id", "wrapped\ntoken")] {
            write("AWS_ACCESS_KEY_ID", id);
            write("AWS_SESSION_TOKEN", token);
            assert_eq!(provider.get_credential().await.expect("there"), good);
            assert!(s3(dir.path()).is_err(), "{id:?} {token:?}");
        }
    }
}
