//! The CA certificates that the client trusts.

use super::Error;
use rustls::crypto::{CryptoProvider, aws_lc_rs};
use rustls::pki_types::pem::PemObject;
use rustls::pki_types::{CertificateDer, ServerName};
use rustls::{ClientConfig, ConfigBuilder, RootCertStore, WantsVerifier};
use rustls_platform_verifier::Verifier;
use std::sync::Arc;

/// Trusted roots: either the platform's plus additional ones, or only the given ones.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Trust {
    more: Vec<CertificateDer<'static>>,
    /// If set, only `more` is trusted, and the certificate must have this name regardless of the address.
    only: Option<ServerName<'static>>,
}

impl Trust {
    /// The platform's roots and these certificates. An error if there is none in the text.
    pub fn with_pem(pem: &[u8]) -> Result<Trust, Error> {
        let more: Result<Vec<_>, _> = CertificateDer::pem_slice_iter(pem).collect();
        match more {
            Ok(more) if !more.is_empty() => Ok(Trust { more, only: None }),
            Ok(_) => Err(Error::Protocol("no certificate in PEM format was found".into())),
            Err(error) => Err(Error::Protocol(format!("invalid PEM: {error}"))),
        }
    }

    /// Trusts only the CAs in `pem`, and expects certificates for `name` at any address. Used between the
    /// nodes of a group.
    pub fn only(pem: &[u8], name: &'static str) -> Result<Trust, Error> {
        let name = ServerName::try_from(name).map_err(|error| Error::Protocol(error.to_string()))?;
        Ok(Trust {
            only: Some(name),
            ..Trust::with_pem(pem)?
        })
    }

    /// The name that the server's certificate must have, where it is not that of its address.
    pub(super) fn name(&self) -> Option<ServerName<'static>> {
        self.only.clone()
    }

    /// Builds the TLS configuration. For plain HTTP it trusts nothing and does not load the platform's roots.
    pub fn config(&self, is_secure: bool) -> Result<ClientConfig, rustls::Error> {
        let provider = Arc::new(aws_lc_rs::default_provider());
        let verifier = match is_secure {
            false => {
                let none = builder(provider)?.with_root_certificates(RootCertStore::empty());
                return Ok(none.with_no_client_auth());
            }
            true if self.only.is_some() => {
                let mut roots = RootCertStore::empty();
                for root in self.more.iter().cloned() {
                    roots.add(root)?;
                }
                let these = builder(provider)?.with_root_certificates(roots);
                return Ok(these.with_no_client_auth());
            }
            true => Verifier::new_with_extra_roots(self.more.clone(), Arc::clone(&provider))?,
        };
        Ok(builder(provider)?
            .dangerous()
            .with_custom_certificate_verifier(Arc::new(verifier))
            .with_no_client_auth())
    }
}

fn builder(
    provider: Arc<CryptoProvider>,
) -> Result<ConfigBuilder<ClientConfig, WantsVerifier>, rustls::Error> {
    ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_invalid_certificate_is_refused() {
        assert!(Trust::with_pem(b"").is_err());
        assert!(Trust::with_pem(b"-----BEGIN CERTIFICATE-----\n*\n-----END CERTIFICATE-----\n").is_err());
    }
}
