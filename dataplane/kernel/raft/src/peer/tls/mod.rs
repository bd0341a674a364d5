//! Mutual TLS between nodes. Each node presents a certificate from the group's CA and verifies its peer's.
//!
//! Certificates expire, so [`Tls`] reloads the CA, certificate and key files every few seconds. Changes apply
//! only to new connections. The CA file may hold several certificates. To rotate the CA, first make all nodes
//! trust both, then give each node a certificate from the new CA, and finally remove the old one.
//!
//! INVARIANT: files that other nodes would reject never replace working ones. That covers a partly written
//! file, a mismatched key, and a certificate that has expired, comes from an unlisted CA or is valid for only
//! one end of a connection. Tested by `unusable_files_change_nothing`.
//!
//! LIMIT: an established connection stays open after its certificate or CA becomes invalid. To cut off a
//! compromised key, restart the nodes.

mod accept;
#[cfg(test)]
mod tests;

use arc_swap::ArcSwap;
use orion_core::certificates::{self, FileError};
use orion_core::error_chain;
use rustls::client::danger::ServerCertVerifier;
use rustls::client::{Resumption, WebPkiServerVerifier};
use rustls::pki_types::{CertificateDer, ServerName, UnixTime};
use rustls::server::danger::ClientCertVerifier;
use rustls::server::{NoServerSessionStorage, VerifierBuilderError, WebPkiClientVerifier};
use rustls::{ClientConfig, RootCertStore, ServerConfig};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering};
use std::time::Duration;
use tokio_rustls::TlsAcceptor;
use tokio_util::sync::CancellationToken;

pub(super) use accept::accepted;

/// The name in every node's certificate. The certificate proves only that the peer is a node. Each call
/// carries the node id, which is checked separately.
const SERVER_NAME: &str = "orion-peer";

/// The ALPN protocol id.
const HTTP2: &[u8] = b"h2";

/// Certificates of this node and of the authority, as their files have them now.
#[derive(Clone)]
pub struct Tls(Arc<Shared>);

struct Shared {
    files: Files,
    current: ArcSwap<Certificates>,
    failures: AtomicU64,
}

/// Paths of the PEM files.
struct Files {
    authority: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
}

/// Contents of the PEM files.
#[derive(PartialEq, Eq)]
struct Pems {
    authority: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

/// The TLS configuration built from the files.
struct Certificates {
    pems: Pems,
    /// Verifiers for peer certificates.
    as_servers: Arc<WebPkiServerVerifier>,
    as_clients: Arc<dyn ClientCertVerifier>,
    own: Vec<CertificateDer<'static>>,
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
}

impl std::fmt::Debug for Tls {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Tls(secret)")
    }
}

/// Why the certificates are unusable.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file cannot be read or parsed.
    #[error(transparent)]
    File(#[from] FileError),
    /// The CA certificates are unusable.
    #[error("the CA certificates are not usable")]
    Authority(#[from] VerifierBuilderError),
    /// The certificate or the key is unusable.
    #[error("the certificates or the key are not usable")]
    Unusable(#[from] rustls::Error),
    /// Other nodes would reject the certificate.
    #[error("other nodes would not accept the certificate")]
    Refused(#[source] rustls::Error),
}

impl Tls {
    /// Reads the three files. A certificate that other nodes would reject is accepted here, because it may be
    /// renewed later.
    pub fn read(authority: &Path, certificate: &Path, key: &Path) -> Result<Tls, TlsError> {
        let files = Files {
            authority: authority.to_owned(),
            certificate: certificate.to_owned(),
            key: key.to_owned(),
        };
        let current = files.certificates(files.read()?)?;
        Ok(Tls(Arc::new(Shared {
            files,
            current: ArcSwap::from_pointee(current),
            failures: AtomicU64::new(0),
        })))
    }

    /// Reads the files again and again, until `stop`.
    pub(super) async fn follow(self, stop: CancellationToken) {
        if let Err(error) = self.0.current.load().check() {
            let error = error_chain::text(&error);
            tracing::error!(
                error,
                "other nodes will reject this node until its certificate is replaced"
            );
        }
        certificates::follow("peers", move || self.reload(), stop).await;
    }

    /// Reloads the files and returns true if they changed.
    fn reload(&self) -> Result<bool, TlsError> {
        let outcome = self.renew();
        if outcome.is_err() {
            self.0.failures.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }

    fn renew(&self) -> Result<bool, TlsError> {
        let pems = self.0.files.read()?;
        // Check an unchanged certificate too, because established connections do not notice its expiry.
        certificates::check_time(&self.0.files.certificate, &pems.certificate)?;
        if pems == self.0.current.load().pems {
            return Ok(false);
        }
        let next = self.0.files.certificates(pems)?;
        next.check()?;
        self.0.current.store(Arc::new(next));
        Ok(true)
    }

    /// Time until this node's certificate expires. Zero if it has expired or its expiry is unknown.
    pub fn ends_in(&self) -> Duration {
        certificates::ends_in(&self.0.current.load().own).unwrap_or_default()
    }

    /// Number of failed reloads.
    pub fn failures(&self) -> u64 {
        self.0.failures.load(Ordering::Relaxed)
    }

    /// For a connection that comes in now.
    fn acceptor(&self) -> TlsAcceptor {
        TlsAcceptor::from(Arc::clone(&self.0.current.load().server))
    }

    /// For a connection that this node makes now.
    pub(super) fn client(&self) -> Arc<ClientConfig> {
        Arc::clone(&self.0.current.load().client)
    }
}

impl Files {
    fn read(&self) -> Result<Pems, TlsError> {
        Ok(Pems {
            authority: certificates::read(&self.authority)?,
            certificate: certificates::read(&self.certificate)?,
            key: certificates::read(&self.key)?,
        })
    }

    fn certificates(&self, pems: Pems) -> Result<Certificates, TlsError> {
        let mut roots = RootCertStore::empty();
        for certificate in certificates::chain(&self.authority, &pems.authority)? {
            roots.add(certificate)?;
        }
        let (roots, provider) = (Arc::new(roots), certificates::provider());
        let own = certificates::chain(&self.certificate, &pems.certificate)?;
        let key = certificates::key(&self.key, &pems.key)?;
        let as_clients =
            WebPkiClientVerifier::builder_with_provider(Arc::clone(&roots), Arc::clone(&provider)).build()?;
        let as_servers = WebPkiServerVerifier::builder_with_provider(roots, Arc::clone(&provider)).build()?;
        let mut server = ServerConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()?
            .with_client_cert_verifier(Arc::clone(&as_clients))
            .with_single_cert(own.clone(), key.clone_key())?;
        let mut client = ClientConfig::builder_with_provider(provider)
            .with_safe_default_protocol_versions()?
            .with_webpki_verifier(Arc::clone(&as_servers))
            .with_client_auth_cert(own.clone(), key)?;
        server.alpn_protocols = vec![HTTP2.to_vec()];
        client.alpn_protocols = vec![HTTP2.to_vec()];
        // A resumed session presents no certificate and could outlive its expiry. Tested by
        // `each_connection_shows_its_certificate`.
        server.session_storage = Arc::new(NoServerSessionStorage {});
        server.send_tls13_tickets = 0;
        client.resumption = Resumption::disabled();
        Ok(Certificates {
            pems,
            as_servers,
            as_clients,
            own,
            server: Arc::new(server),
            client: Arc::new(client),
        })
    }
}

impl Certificates {
    /// Verifies this node's certificate as its peers would, both as a server and as a client.
    fn check(&self) -> Result<(), TlsError> {
        let Some((own, intermediates)) = self.own.split_first() else {
            return Ok(());
        };
        let now = UnixTime::now();
        self.as_servers
            .verify_server_cert(own, intermediates, &server_name(), &[], now)
            .map_err(TlsError::Refused)?;
        self.as_clients
            .verify_client_cert(own, intermediates, now)
            .map_err(TlsError::Refused)?;
        Ok(())
    }
}

pub(super) fn server_name() -> ServerName<'static> {
    ServerName::try_from(SERVER_NAME).expect("it is a name")
}
