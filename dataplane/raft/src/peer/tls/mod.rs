//! Mutual TLS between nodes: each shows a certificate of the group's authority, and checks the other's.
//!
//! Certificates end, so the three files are read again every few seconds. What they say counts for the connections that are made
//! from then on; those that stand go on. The file of the authority may hold several certificates: to change the
//! authority, let all nodes know the old and the new one, then give each a certificate of the new one, then take
//! the old one away.
//!
//! INVARIANT: what the other nodes would not believe does not take the place of what they do: a file that is written in part, a
//! key of another certificate, a certificate that is over, of an authority that the file does not name, or good for one end of
//! a connection only. Tested by `files_that_do_not_serve_change_nothing`.
//!
//! LIMIT: a connection that stands stays, though its certificate or its authority has ended meanwhile. Whom nobody is to
//! hear any more, because a key was lost, is cut off by starting the nodes again.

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

/// The name that the certificates of all nodes carry. Which node one speaks with is said and checked in each call; the
/// certificate says that it is one of them.
const SERVER_NAME: &str = "orion-peer";

/// What is spoken over it.
const HTTP2: &[u8] = b"h2";

/// Certificates of this node and of the authority, as their files have them now.
#[derive(Clone)]
pub struct Tls(Arc<Shared>);

struct Shared {
    files: Files,
    current: ArcSwap<Certificates>,
    failures: AtomicU64,
}

/// Where they are, as PEM.
struct Files {
    authority: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
}

/// What is in them.
#[derive(PartialEq, Eq)]
struct Pems {
    authority: Vec<u8>,
    certificate: Vec<u8>,
    key: Vec<u8>,
}

/// What follows from it.
struct Certificates {
    pems: Pems,
    /// What others are believed by.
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

/// Why certificates do not serve.
#[derive(Debug, thiserror::Error)]
pub enum TlsError {
    /// A file.
    #[error(transparent)]
    File(#[from] FileError),
    /// The authority's certificates do not serve.
    #[error("the authority's certificates are not usable")]
    Authority(#[from] VerifierBuilderError),
    /// The certificate and the key do not serve.
    #[error("the certificates or the key are not usable")]
    Unusable(#[from] rustls::Error),
    /// Nobody would believe it.
    #[error("other nodes would not accept the certificate")]
    Refused(#[source] rustls::Error),
}

impl Tls {
    /// Reads the three files. A certificate that other nodes do not accept is taken: it may be renewed.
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
                "no other node will speak with this one until its certificate is replaced"
            );
        }
        certificates::follow("peers", move || self.reload(), stop).await;
    }

    /// Takes what the files say now; true if it is something else than before.
    fn reload(&self) -> Result<bool, TlsError> {
        let outcome = self.renew();
        if outcome.is_err() {
            self.0.failures.fetch_add(1, Ordering::Relaxed);
        }
        outcome
    }

    fn renew(&self) -> Result<bool, TlsError> {
        let pems = self.0.files.read()?;
        // Also of the one that is in use: connections that stand do not notice its end.
        certificates::check_time(&self.0.files.certificate, &pems.certificate)?;
        if pems == self.0.current.load().pems {
            return Ok(false);
        }
        let next = self.0.files.certificates(pems)?;
        next.check()?;
        self.0.current.store(Arc::new(next));
        Ok(true)
    }

    /// How long this node's certificate is still good; zero when it is over or does not say.
    pub fn ends_in(&self) -> Duration {
        certificates::ends_in(&self.0.current.load().own).unwrap_or_default()
    }

    /// How often the files were read and did not serve.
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
        // A session that is resumed shows no certificate, and would outlive its own. Tested by `each_connection_shows_its_certificate`.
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
    /// What every other node with the same authority does with the certificate, at either end of a connection.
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
