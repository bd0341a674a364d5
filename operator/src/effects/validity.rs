//! Reads the validity period and the signature of X.509 certificates.
//!
//! Renewal and the condition CertificatesValid need to know when a certificate expires and which CA signed
//! it. `x509-parser` does the parsing. Malformed input yields `None`.

use crate::plan::Span;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use x509_parser::parse_x509_certificate;

/// The earliest expiry among the certificates in a PEM file, in Unix seconds. None if the file has no
/// certificate or a malformed one.
pub(super) fn expires(pem: &[u8]) -> Option<i64> {
    let ends: Option<Vec<i64>> = certificates(pem)?
        .iter()
        .map(|certificate| Some(span(certificate)?.until))
        .collect();
    ends?.into_iter().min()
}

/// The certificates in a PEM file, in DER. None if a block is malformed.
pub(super) fn certificates(pem: &[u8]) -> Option<Vec<Vec<u8>>> {
    let text = std::str::from_utf8(pem).ok()?;
    let blocks = text.split("-----BEGIN CERTIFICATE-----").skip(1);
    blocks
        .map(|block| {
            let (body, _) = block.split_once("-----END CERTIFICATE-----")?;
            let body: String = body.split_whitespace().collect();
            STANDARD.decode(body).ok()
        })
        .collect()
}

/// The signed part of a certificate (`tbsCertificate`, in DER) and its signature.
pub(super) fn signed(certificate: &[u8]) -> Option<(Vec<u8>, Vec<u8>)> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let content: &[u8] = parsed.tbs_certificate.as_ref();
    Some((content.to_vec(), parsed.signature_value.data.to_vec()))
}

/// The validity period of a certificate.
pub(super) fn span(certificate: &[u8]) -> Option<Span> {
    let (_, parsed) = parse_x509_certificate(certificate).ok()?;
    let validity = &parsed.tbs_certificate.validity;
    Some(Span {
        from: validity.not_before.timestamp(),
        until: validity.not_after.timestamp(),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    fn until(year: i32) -> String {
        let mut params = CertificateParams::new(vec!["x".to_owned()]).expect("a name");
        params.not_after = date_time_ymd(year, 2, 3);
        let key = KeyPair::generate().expect("a key");
        params.self_signed(&key).expect("a certificate").pem()
    }

    #[test]
    fn the_first_certificate_that_expires_counts() {
        // 2031-02-03 and 2061-02-03: the one as UTCTime, the other as GeneralizedTime.
        let (soon, later) = (until(2031), until(2061));
        assert_eq!(expires(soon.as_bytes()), Some(1_927_843_200));
        assert_eq!(expires(later.as_bytes()), Some(2_874_614_400));
        assert_eq!(expires(format!("{later}{soon}").as_bytes()), Some(1_927_843_200));
    }

    #[test]
    fn an_invalid_certificate_has_no_expiry() {
        let good = until(2031);
        let cut = good.replace("-----END", "AAAA-----END");
        for text in [
            "",
            "x",
            "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----",
            &cut[..80],
        ] {
            assert_eq!(expires(text.as_bytes()), None, "{text}");
        }
        let der = STANDARD.decode(
            good.lines()
                .filter(|line| !line.starts_with("--"))
                .collect::<String>(),
        );
        let der = der.expect("base 64");
        for end in 0..der.len() {
            // It must not panic, whatever is missing.
            assert_eq!(span(&der[..end]), None, "the first {end} bytes");
            assert_eq!(signed(&der[..end]), None, "the first {end} bytes");
        }
    }
}
