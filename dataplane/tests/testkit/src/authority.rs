//! A certificate authority for tests, and the certificates that it signs.

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, ExtendedKeyUsagePurpose, IsCa, KeyPair};
use std::path::Path;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer};

/// A certificate authority.
pub struct Authority(CertifiedIssuer<'static, KeyPair>);

/// A certificate with its key.
pub type Identity = (CertificateDer<'static>, PrivateKeyDer<'static>);

impl Authority {
    pub fn new() -> Authority {
        let mut params = CertificateParams::new(Vec::new()).expect("no names");
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        let key = KeyPair::generate().expect("a key");
        Authority(CertifiedIssuer::self_signed(params, key).expect("a certificate"))
    }

    pub fn pem(&self) -> String {
        self.0.pem()
    }

    pub fn der(&self) -> CertificateDer<'static> {
        self.0.der().clone()
    }

    /// A certificate for `name`, until the end of `year`.
    pub fn certify(&self, name: &str, year: i32) -> (rcgen::Certificate, KeyPair) {
        self.certify_for(Vec::new(), name, year)
    }

    /// One that is good for these uses only.
    pub fn certify_for(
        &self,
        uses: Vec<ExtendedKeyUsagePurpose>,
        name: &str,
        year: i32,
    ) -> (rcgen::Certificate, KeyPair) {
        let key = KeyPair::generate().expect("a key");
        let mut params = CertificateParams::new(vec![name.to_owned()]).expect("a name");
        params.extended_key_usages = uses;
        params.not_after = rcgen::date_time_ymd(year, 12, 31);
        (params.signed_by(&key, &self.0).expect("signed"), key)
    }

    pub fn identity(&self, name: &str) -> Identity {
        let (certificate, key) = self.certify(name, 4000);
        let key = PrivateKeyDer::try_from(key.serialize_der()).expect("a key");
        (certificate.der().clone(), key)
    }
}

/// Writes the files that a node names, those of them that are given.
pub fn write(dir: &Path, name: &str, authority: Option<String>, own: Option<&(rcgen::Certificate, KeyPair)>) {
    let write = |what: &str, pem: String| {
        // As Kubernetes and careful people do it: never half a file.
        let path = dir.join(format!("{name}-{what}.pem"));
        let new = path.with_extension("new");
        std::fs::write(&new, pem).expect("written");
        std::fs::rename(new, path).expect("renamed");
    };
    if let Some(authority) = authority {
        write("authority", authority);
    }
    if let Some((certificate, key)) = own {
        write("certificate", certificate.pem());
        write("key", key.serialize_pem());
    }
}
