//! The server's reloadable [`Certificate`].
//!
//! INVARIANT: unusable files never replace a working certificate. This covers a partly written file, a key
//! that belongs to another certificate, and a certificate that has expired or is not yet valid. Tested by
//! `unusable_files_change_nothing`.

use arc_swap::ArcSwap;
use orion_core::certificates::{self, FileError};
use rustls::ServerConfig;
use rustls::pki_types::ServerName;
use rustls::server::{ClientHello, ParsedCertificate, ResolvesServerCert};
use rustls::sign::CertifiedKey;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

/// The only protocol offered through ALPN.
const HTTP1: &[u8] = b"http/1.1";

/// Why a certificate cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// A file is unreadable or invalid.
    #[error(transparent)]
    File(#[from] FileError),
    /// rustls rejected the certificate or the key.
    #[error("the certificate or the key is not usable")]
    Unusable(#[from] rustls::Error),
}

/// The server's certificate, which is reloaded when its files change.
#[derive(Clone)]
pub struct Certificate {
    choice: Arc<Choice>,
    config: Arc<ServerConfig>,
    is_optional: bool,
}

/// The certificates that a client can get.
struct Choice {
    main: Arc<Files>,
    public: Option<Files>,
}

struct Files {
    certificate: PathBuf,
    key: PathBuf,
    current: ArcSwap<Current>,
}

struct Current {
    pems: [Vec<u8>; 2],
    identity: Arc<CertifiedKey>,
}

impl std::fmt::Debug for Certificate {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Certificate(secret)")
    }
}

impl Certificate {
    /// Reads the PEM files of the certificate chain and of the key.
    pub fn read(certificate: &Path, key: &Path) -> Result<Certificate, CertificateError> {
        Certificate::of(Choice {
            main: Arc::new(Files::read(certificate, key)?),
            public: None,
        })
    }

    /// Adds a certificate for the clients that ask for a name which only that one covers.
    pub fn with_public(self, certificate: &Path, key: &Path) -> Result<Certificate, CertificateError> {
        let choice = Choice {
            main: Arc::clone(&self.choice.main),
            public: Some(Files::read(certificate, key)?),
        };
        Ok(Certificate {
            is_optional: self.is_optional,
            ..Certificate::of(choice)?
        })
    }

    /// Lets clients also connect without TLS.
    pub fn optional(self) -> Certificate {
        Certificate {
            is_optional: true,
            ..self
        }
    }

    /// Whether clients may connect without TLS.
    pub fn is_optional(&self) -> bool {
        self.is_optional
    }

    fn of(choice: Choice) -> Result<Certificate, CertificateError> {
        let choice = Arc::new(choice);
        let mut config = ServerConfig::builder_with_provider(certificates::provider())
            .with_safe_default_protocol_versions()?
            .with_no_client_auth()
            .with_cert_resolver(Arc::clone(&choice) as _);
        config.alpn_protocols = vec![HTTP1.to_vec()];
        Ok(Certificate {
            choice,
            config: Arc::new(config),
            is_optional: false,
        })
    }

    /// Reloads the files periodically until `stop`. A new certificate applies to new connections only.
    pub async fn follow(self, stop: CancellationToken) {
        certificates::follow("clients", move || self.reload(), stop).await;
    }

    /// The configuration for HTTPS.
    pub(super) fn config(&self) -> Arc<ServerConfig> {
        Arc::clone(&self.config)
    }

    /// Returns an acceptor for a protocol other than HTTP.
    pub(super) fn acceptor(&self, alpn: Option<&[u8]>) -> TlsAcceptor {
        let mut config = ServerConfig::clone(&self.config);
        config.alpn_protocols = alpn.into_iter().map(<[u8]>::to_vec).collect();
        TlsAcceptor::from(Arc::new(config))
    }

    /// Returns whether any file has changed. An unusable certificate does not hold up the other one.
    fn reload(&self) -> Result<bool, CertificateError> {
        let main = self.choice.main.reload();
        let public = self.choice.public.as_ref().map_or(Ok(false), Files::reload);
        Ok(main? | public?)
    }
}

impl std::fmt::Debug for Choice {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Choice(secret)")
    }
}

impl ResolvesServerCert for Choice {
    fn resolve(&self, hello: ClientHello<'_>) -> Option<Arc<CertifiedKey>> {
        let name = hello
            .server_name()
            .and_then(|name| ServerName::try_from(name).ok());
        let is_asked_for = |public: &&Files| {
            name.as_ref()
                .is_some_and(|name| public.covers(name) && !self.main.covers(name))
        };
        let files = self.public.as_ref().filter(is_asked_for).unwrap_or(&self.main);
        Some(Arc::clone(&files.current.load().identity))
    }
}

impl Files {
    fn read(certificate: &Path, key: &Path) -> Result<Files, CertificateError> {
        let pems = [certificates::read(certificate)?, certificates::read(key)?];
        Ok(Files {
            current: ArcSwap::from_pointee(Current::new(certificate, key, pems)?),
            certificate: certificate.to_owned(),
            key: key.to_owned(),
        })
    }

    fn covers(&self, name: &ServerName<'_>) -> bool {
        let current = self.current.load();
        let parsed = current
            .identity
            .end_entity_cert()
            .and_then(ParsedCertificate::try_from);
        parsed
            .and_then(|parsed| rustls::client::verify_server_name(&parsed, name))
            .is_ok()
    }

    /// Returns whether the files changed.
    fn reload(&self) -> Result<bool, CertificateError> {
        let pems = [
            certificates::read(&self.certificate)?,
            certificates::read(&self.key)?,
        ];
        // Check an unchanged certificate too, because nothing else reports that it has expired.
        certificates::check_time(&self.certificate, &pems[0])?;
        if pems == self.current.load().pems {
            return Ok(false);
        }
        self.current
            .store(Arc::new(Current::new(&self.certificate, &self.key, pems)?));
        Ok(true)
    }
}

impl Current {
    fn new(certificate: &Path, key: &Path, pems: [Vec<u8>; 2]) -> Result<Current, CertificateError> {
        let chain = certificates::chain(certificate, &pems[0])?;
        let key = certificates::key(key, &pems[1])?;
        let identity = Arc::new(CertifiedKey::from_der(chain, key, &certificates::provider())?);
        Ok(Current { pems, identity })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use orion_testkit::authority::{Authority, write};

    #[test]
    fn unusable_files_change_nothing() {
        let dir = tempfile::tempdir().expect("a folder");
        let ours = Authority::new();
        let certify = || ours.certify("db.example.com", 3000);
        let file = |what: &str| dir.path().join(format!("web-{what}.pem"));
        write(dir.path(), "web", None, Some(&certify()));
        let served = Certificate::read(&file("certificate"), &file("key")).expect("usable");
        assert!(!served.reload().expect("the same"));
        let before = Arc::clone(&served.choice.main.current.load().identity);
        write(
            dir.path(),
            "web",
            None,
            Some(&ours.certify("db.example.com", 2001)),
        );
        served.reload().expect_err("it is over");
        let over = Certificate::read(&file("certificate"), &file("key")).expect("it may be renewed");
        over.reload()
            .expect_err("it is said of the one that is served too");
        let key = rcgen::KeyPair::generate().expect("a key");
        let mut early = rcgen::CertificateParams::default();
        early.not_before = rcgen::date_time_ymd(3000, 1, 1);
        let early = (early.self_signed(&key).expect("signed"), key);
        write(dir.path(), "web", None, Some(&early));
        served.reload().expect_err("it is not good yet");
        let another_key = (certify().0, certify().1);
        write(dir.path(), "web", None, Some(&another_key));
        served.reload().expect_err("a key of another certificate");
        std::fs::write(file("certificate"), &certify().0.pem()[..100]).expect("written");
        served.reload().expect_err("half a file");
        std::fs::remove_file(file("key")).expect("removed");
        served.reload().expect_err("no key");
        assert!(Arc::ptr_eq(&before, &served.choice.main.current.load().identity));
        write(dir.path(), "web", None, Some(&certify()));
        assert!(served.reload().expect("good"), "another one");
    }
}
