//! Reads certificates and keys from PEM files.
//!
//! Certificates expire, so [`follow`] reloads the files while the process runs.

mod validity;

use crate::error_chain;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::{self, PemObject};
use rustls::pki_types::{CertificateDer, PrivateKeyDer, UnixTime};
use std::error::Error;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// How soon a change of the files is seen.
const POLL_INTERVAL: Duration = Duration::from_secs(5);

/// Why a certificate or key file cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum FileError {
    /// It cannot be read.
    #[error("read {path}")]
    Read {
        /// The file.
        path: PathBuf,
        /// What the system said.
        #[source]
        source: std::io::Error,
    },
    /// The file is not valid PEM. The parser's error is omitted: it quotes a line, which may be the whole
    /// key.
    #[error("{0} is not a valid PEM file of the expected type")]
    Pem(PathBuf),
    /// It holds no certificate.
    #[error("{0} holds no certificate")]
    Empty(PathBuf),
    /// The certificate has expired.
    #[error("the certificate in {0} has expired: renew it")]
    Over(PathBuf),
    /// The certificate is not valid yet.
    #[error("the certificate in {0} is not valid yet, according to this machine's clock")]
    Early(PathBuf),
}

/// The cryptography provider for TLS.
pub fn provider() -> Arc<CryptoProvider> {
    Arc::new(aws_lc_rs::default_provider())
}

/// Reads a PEM file as UTF-8. Comments between its blocks may be in any code page.
pub fn read_pem(path: &Path) -> std::io::Result<Vec<u8>> {
    Ok(orion_api::text::transcode(&std::fs::read(path)?)?)
}

/// Like [`read_pem`], with the path in the error.
pub fn read(path: &Path) -> Result<Vec<u8>, FileError> {
    read_pem(path).map_err(|source| FileError::Read {
        path: path.to_owned(),
        source,
    })
}

/// The certificates of a file, one at least.
pub fn chain(path: &Path, pem: &[u8]) -> Result<Vec<CertificateDer<'static>>, FileError> {
    let all: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
    let all = all.map_err(of(path))?;
    match all.is_empty() {
        true => Err(FileError::Empty(path.to_owned())),
        false => Ok(all),
    }
}

/// The time until the first certificate of a chain expires, or zero if it has. `None` if that is unknown.
pub fn ends_in(chain: &[CertificateDer<'_>]) -> Option<Duration> {
    let end = validity::not_after(chain.first()?)?;
    Some(Duration::from_secs(end.saturating_sub(UnixTime::now().as_secs())))
}

/// Fails if the file's first certificate has expired or is not valid yet.
pub fn check_time(path: &Path, pem: &[u8]) -> Result<(), FileError> {
    let (own, now) = (&chain(path, pem)?[0], UnixTime::now().as_secs());
    match (validity::not_before(own), validity::not_after(own)) {
        (_, Some(last)) if last < now => Err(FileError::Over(path.to_owned())),
        (Some(first), _) if now < first => Err(FileError::Early(path.to_owned())),
        _ => Ok(()),
    }
}

/// The key of a file.
pub fn key(path: &Path, pem: &[u8]) -> Result<PrivateKeyDer<'static>, FileError> {
    PrivateKeyDer::from_pem_slice(pem).map_err(of(path))
}

fn of(path: &Path) -> impl FnOnce(pem::Error) -> FileError {
    let path = path.to_owned();
    move |_| FileError::Pem(path)
}

/// Calls `reload` periodically until `stop` is cancelled. `reload` reads the files and returns whether they
/// changed. An error that repeats is logged only once.
pub async fn follow<E: Error + Send + 'static>(
    whose: &'static str,
    reload: impl Fn() -> Result<bool, E> + Clone + Send + 'static,
    stop: CancellationToken,
) {
    let mut said = String::new();
    let mut checks = crate::tasks::every(POLL_INTERVAL);
    while stop.run_until_cancelled(checks.tick()).await.is_some() {
        // A hanging file system must not delay shutdown.
        let looking = tokio::task::spawn_blocking(reload.clone());
        let Some(looked) = stop.run_until_cancelled(looking).await else {
            return;
        };
        let problem = match looked {
            Ok(Ok(is_new)) => {
                if is_new {
                    tracing::info!("the certificates for {whose} have changed");
                }
                String::new()
            }
            Ok(Err(error)) => error_chain::text(&error),
            // The runtime is shutting down.
            Err(_) => return,
        };
        if problem != said && !problem.is_empty() {
            tracing::warn!(
                error = problem,
                "cannot reload the certificates for {whose}; keeping the current ones"
            );
        }
        said = problem;
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_error_shows_nothing_of_a_key_on_one_line() {
        let error = key(
            Path::new("tls.key"),
            b"-----BEGIN PRIVATE KEY----- c2VjcmV0 -----END PRIVATE KEY-----",
        );
        assert_eq!(
            crate::error_chain::text(&error.expect_err("no PEM")),
            "tls.key is not a valid PEM file of the expected type"
        );
    }
}
