//! Creates a group's peer CA and certificate, and parses them from their Secrets ([`Peers`]).
//!
//! All nodes of a group present the same certificate, for the name that the data plane verifies. Each call
//! identifies the individual node. The CA's key is in a separate Secret that no pod mounts.
//! `plan::plan_certificates` decides when to renew.

use super::Error;
use super::validity;
use crate::plan::{Lifetimes, PeersSeen, Roots, Shown, Span, Step};
use aws_lc_rs::signature::{ECDSA_P256_SHA256_ASN1, UnparsedPublicKey};
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData,
};
use std::collections::BTreeMap;
use std::time::Duration;

/// Names and contents of a Secret's files.
pub(crate) type Files = Vec<(&'static str, String)>;

/// Data of a Secret.
type Data = BTreeMap<String, Vec<u8>>;

fn failed(error: rcgen::Error) -> Error {
    Error::Keys(error.to_string())
}

/// The name of a group's authorities. One that has another cannot be used: its name would not be the one that
/// its certificates give.
fn name_of(group: &str) -> String {
    format!("orion peers of {group}")
}

/// What is the same in all authorities of a group.
fn of_authority(group: &str) -> CertificateParams {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.distinguished_name.push(DnType::CommonName, name_of(group));
    params
}

/// Good from a bit before `now`, for so many seconds.
fn live(params: &mut CertificateParams, lifetimes: &Lifetimes, now: i64, seconds: i64) {
    let second = |at: i64| {
        let at = Duration::from_secs(u64::try_from(at).unwrap_or(0));
        rcgen::date_time_ymd(1970, 1, 1) + at
    };
    params.not_before = second(now - lifetimes.early);
    params.not_after = second(now + seconds);
}

/// [`Authority::signed`] checks only this kind of signature.
fn new_key() -> Result<KeyPair, Error> {
    KeyPair::generate_for(&rcgen::PKCS_ECDSA_P256_SHA256).map_err(failed)
}

/// A new authority: `ca.crt` and `ca.key`.
pub(crate) fn authority(group: &str, lifetimes: &Lifetimes, now: i64) -> Result<Files, Error> {
    let mut params = of_authority(group);
    live(&mut params, lifetimes, now, lifetimes.authority);
    let key = new_key()?;
    let certificate = params.self_signed(&key).map_err(failed)?;
    Ok(vec![
        ("ca.crt", certificate.pem()),
        ("ca.key", key.serialize_pem()),
    ])
}

/// The subject of a group's certificates.
pub(crate) struct Maker<'a> {
    /// The group.
    pub(crate) group: &'a str,
    /// What nodes are called, by each other and by clients.
    pub(crate) names: Vec<String>,
}

/// What a group has.
#[derive(Default)]
pub(crate) struct Peers {
    authority: Option<Authority>,
    roots: Option<Vec<Root>>,
    certificate: Option<Certificate>,
}

struct Authority {
    root: Root,
    pem: String,
    key: KeyPair,
}

struct Root {
    der: Vec<u8>,
    span: Span,
}

struct Certificate {
    der: Vec<u8>,
    span: Span,
}

fn text<'a>(data: &'a Data, name: &str) -> Option<&'a str> {
    std::str::from_utf8(data.get(name)?).ok()
}

fn roots(pem: &[u8]) -> Option<Vec<Root>> {
    let certificates = validity::certificates(pem)?.into_iter();
    let roots: Option<Vec<Root>> = certificates
        .map(|der| validity::span(&der).map(|span| Root { der, span }))
        .collect();
    roots.filter(|roots| !roots.is_empty())
}

/// Whether a certificate speaks of a name, or of a public key: it is in there, byte by byte.
fn names(certificate: &[u8], what: &[u8]) -> bool {
    certificate.windows(what.len()).any(|window| window == what)
}

fn is_key_of(key: &KeyPair, certificate: &[u8]) -> bool {
    names(certificate, &key.subject_public_key_info())
}

impl Authority {
    fn of(group: &str, data: &Data) -> Option<Authority> {
        let pem = text(data, "ca.crt")?.to_owned();
        let key = KeyPair::from_pem(text(data, "ca.key")?).ok()?;
        let root = roots(pem.as_bytes())?.pop()?;
        let is_usable = is_key_of(&key, &root.der) && names(&root.der, name_of(group).as_bytes());
        is_usable.then_some(Authority { root, pem, key })
    }

    fn signed(&self, certificate: &[u8]) -> bool {
        let Some((what, signature)) = validity::signed(certificate) else {
            return false;
        };
        let key = UnparsedPublicKey::new(&ECDSA_P256_SHA256_ASN1, self.key.public_key_raw());
        key.verify(&what, &signature).is_ok()
    }

    fn sign(self, maker: &Maker<'_>, lifetimes: &Lifetimes, now: i64) -> Result<[String; 2], Error> {
        let mut leaf = CertificateParams::new(maker.names.clone()).map_err(failed)?;
        live(&mut leaf, lifetimes, now, lifetimes.certificate);
        leaf.extended_key_usages = vec![
            ExtendedKeyUsagePurpose::ServerAuth,
            ExtendedKeyUsagePurpose::ClientAuth,
        ];
        leaf.use_authority_key_identifier_extension = true;
        let key = new_key()?;
        let issuer = Issuer::new(of_authority(maker.group), self.key);
        let certificate = leaf.signed_by(&key, &issuer).map_err(failed)?;
        Ok([certificate.pem(), key.serialize_pem()])
    }
}

impl Certificate {
    /// Also None if a required name is missing, so that a new certificate is issued.
    fn of(data: &Data, wanted: &[String]) -> Option<Certificate> {
        let key = KeyPair::from_pem(text(data, "tls.key")?).ok()?;
        let der = validity::certificates(data.get("tls.crt")?)?.into_iter().next()?;
        let span = validity::span(&der)?;
        let has_names = wanted.iter().all(|name| names(&der, name.as_bytes()));
        (has_names && is_key_of(&key, &der)).then_some(Certificate { der, span })
    }
}

impl Peers {
    /// From the data of both Secrets.
    pub(crate) fn of(maker: &Maker<'_>, authority: Option<&Data>, peers: Option<&Data>) -> Peers {
        Peers {
            authority: authority.and_then(|data| Authority::of(maker.group, data)),
            roots: peers.and_then(|data| roots(data.get("ca.crt")?)),
            certificate: peers.and_then(|data| Certificate::of(data, &maker.names)),
        }
    }

    /// What the plan is made from.
    pub(crate) fn seen(&self, all_ready: bool) -> PeersSeen {
        let own = self.authority.as_ref();
        let is_own = |root: &&Root| own.is_some_and(|own| own.root.der == root.der);
        PeersSeen {
            authority: own.map(|own| own.root.span),
            roots: self.roots.as_ref().map(|roots| Roots {
                has_authority: roots.iter().any(|root| is_own(&root)),
                others_until: roots
                    .iter()
                    .filter(|root| !is_own(root))
                    .map(|root| root.span.until)
                    .max(),
            }),
            certificate: self.certificate.as_ref().map(|shown| Shown {
                span: shown.span,
                is_of_authority: own.is_some_and(|own| own.signed(&shown.der)),
            }),
            all_ready,
        }
    }

    /// The files of nodes after a step: `ca.crt`, `tls.crt` and `tls.key`; `before` is what they are now.
    pub(crate) fn after(
        self,
        step: Step,
        before: Option<&Data>,
        maker: &Maker<'_>,
        lifetimes: &Lifetimes,
        now: i64,
    ) -> Result<Files, Error> {
        let authority = self
            .authority
            .ok_or_else(|| Error::Keys("the group has no CA yet".into()))?;
        let [roots, certificate, key] = ["ca.crt", "tls.crt", "tls.key"].map(|name| {
            let there = before.and_then(|data| text(data, name));
            there.unwrap_or_default().to_owned()
        });
        let roots = match step {
            Step::Begin | Step::Forget => authority.pem.clone(),
            Step::Trust => format!("{}\n{}", roots.trim_end(), authority.pem),
            Step::Authority | Step::Sign => roots,
        };
        let [certificate, key] = match step {
            Step::Begin | Step::Sign => authority.sign(maker, lifetimes, now)?,
            Step::Authority | Step::Trust | Step::Forget => [certificate, key],
        };
        Ok(vec![
            ("ca.crt", roots),
            ("tls.crt", certificate),
            ("tls.key", key),
        ])
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::plan::plan_certificates;

    fn maker() -> Maker<'static> {
        Maker {
            group: "main",
            names: vec![crate::names::PEER.to_owned()],
        }
    }

    fn data(files: &Files) -> Data {
        files
            .iter()
            .map(|(name, text)| ((*name).to_owned(), text.as_bytes().to_vec()))
            .collect()
    }

    #[test]
    fn a_generated_certificate_is_read_back_with_its_lifetime_and_issuer() {
        let (lifetimes, now) = (Lifetimes::default(), 1_800_000_000);
        let own = data(&authority("main", &lifetimes, now).expect("an authority"));
        let other = data(&authority("main", &lifetimes, now).expect("an authority"));
        let begun = Peers::of(&maker(), Some(&own), None)
            .after(Step::Begin, None, &maker(), &lifetimes, now)
            .expect("signed");
        let begun = data(&begun);
        let seen = Peers::of(&maker(), Some(&own), Some(&begun)).seen(true);
        let wanted = PeersSeen {
            authority: Some(Span {
                from: now - 300,
                until: now + 3650 * 86_400,
            }),
            roots: Some(Roots {
                has_authority: true,
                others_until: None,
            }),
            certificate: Some(Shown {
                span: Span {
                    from: now - 300,
                    until: now + 90 * 86_400,
                },
                is_of_authority: true,
            }),
            all_ready: true,
        };
        assert_eq!(seen, wanted);
        assert_eq!(plan_certificates(&seen, &lifetimes, now), None);
        // Another authority of the same name is another one.
        let seen = Peers::of(&maker(), Some(&other), Some(&begun)).seen(true);
        assert_eq!(seen.roots.map(|roots| roots.has_authority), Some(false));
        assert_eq!(seen.certificate.map(|shown| shown.is_of_authority), Some(false));
    }

    #[test]
    fn mismatched_certificate_parts_count_as_absent() {
        let (lifetimes, now) = (Lifetimes::default(), 1_800_000_000);
        let make = || {
            let own = data(&authority("main", &lifetimes, now).expect("an authority"));
            let begun =
                Peers::of(&maker(), Some(&own), None).after(Step::Begin, None, &maker(), &lifetimes, now);
            (own, data(&begun.expect("signed")))
        };
        let ((own, begun), (other, theirs)) = (make(), make());
        let mut mixed = begun.clone();
        mixed.insert("tls.key".into(), theirs["tls.key"].clone());
        assert_eq!(
            Peers::of(&maker(), Some(&own), Some(&mixed))
                .seen(true)
                .certificate,
            None
        );
        let mut mixed = own.clone();
        mixed.insert("ca.key".into(), other["ca.key"].clone());
        assert_eq!(
            Peers::of(&maker(), Some(&mixed), Some(&begun))
                .seen(true)
                .authority,
            None
        );
        let other_name = data(&authority("other", &lifetimes, now).expect("an authority"));
        let seen = Peers::of(&maker(), Some(&other_name), Some(&begun)).seen(true);
        assert_eq!(seen.authority, None);
        let mut cut = begun.clone();
        cut.insert("ca.crt".into(), begun["ca.crt"][..200].to_vec());
        assert_eq!(Peers::of(&maker(), Some(&own), Some(&cut)).seen(true).roots, None);
    }
}
