//! Reads the validity period of this node's own certificate. rustls validates the certificates of others.
//!
//! The format is DER (X.690), in which each element is a tag, a length and content. RFC 5280, section 4.1,
//! defines the structure:
//!
//! ```text
//! Certificate { TBSCertificate {
//! [0] version?, serialNumber, signature, issuer, validity { notBefore, notAfter }, …
//! } … }
//! ```

/// Tags.
const SEQUENCE: u8 = 0x30;
const VERSION: u8 = 0xa0;
const UTC_TIME: u8 = 0x17;
const GENERALIZED_TIME: u8 = 0x18;

/// The start of the validity period in seconds since 1970, or `None` if the certificate is malformed.
pub(super) fn not_before(certificate: &[u8]) -> Option<u64> {
    let (tag, beginning, _) = element(validity(certificate)?)?;
    seconds(tag, beginning)
}

/// The end of the validity period in seconds since 1970, or `None` if the certificate is malformed.
pub(super) fn not_after(certificate: &[u8]) -> Option<u64> {
    let (_, _, rest) = element(validity(certificate)?)?;
    let (tag, end, _) = element(rest)?;
    seconds(tag, end)
}

fn validity(certificate: &[u8]) -> Option<&[u8]> {
    let (body, _) = value(certificate, SEQUENCE)?;
    let (mut fields, _) = value(body, SEQUENCE)?;
    if fields.first() == Some(&VERSION) {
        fields = element(fields)?.2;
    }
    // Serial number, signature, issuer.
    for _ in 0..3 {
        fields = element(fields)?.2;
    }
    Some(value(fields, SEQUENCE)?.0)
}

/// The first element: its tag, its content, and what follows.
fn element(bytes: &[u8]) -> Option<(u8, &[u8], &[u8])> {
    let (&[tag, first], rest) = bytes.split_first_chunk::<2>()?;
    let (len, rest) = match first {
        0..=0x7f => (usize::from(first), rest),
        // So many bytes of length follow; a certificate has less than 64 KiB.
        0x81 | 0x82 => {
            let (len, rest) = rest.split_at_checked(usize::from(first & 0x7f))?;
            (
                len.iter().fold(0, |len, byte| len << 8 | usize::from(*byte)),
                rest,
            )
        }
        _ => return None,
    };
    let (content, rest) = rest.split_at_checked(len)?;
    Some((tag, content, rest))
}

fn value(bytes: &[u8], expected: u8) -> Option<(&[u8], &[u8])> {
    let (tag, content, rest) = element(bytes)?;
    (tag == expected).then_some((content, rest))
}

/// `YYMMDDHHMMSSZ` of 1950 to 2049, or `YYYYMMDDHHMMSSZ`.
fn seconds(tag: u8, text: &[u8]) -> Option<u64> {
    let text = std::str::from_utf8(text).ok()?.strip_suffix('Z')?;
    let (year, rest) = match tag {
        UTC_TIME => {
            let (year, rest) = text.split_at_checked(2)?;
            let year: u64 = year.parse().ok()?;
            (if year < 50 { 2000 + year } else { 1900 + year }, rest)
        }
        GENERALIZED_TIME => {
            let (year, rest) = text.split_at_checked(4)?;
            (year.parse().ok()?, rest)
        }
        _ => return None,
    };
    let number = |at: usize| rest.get(at..at + 2)?.parse::<u64>().ok();
    let (month, day) = (number(0)?, number(2)?);
    let days = days_since_1970(year, month, day)?;
    Some(days * 86_400 + number(4)? * 3600 + number(6)? * 60 + number(8)?)
}

/// Days of the Gregorian calendar.
fn days_since_1970(year: u64, month: u64, day: u64) -> Option<u64> {
    if !(1..=12).contains(&month) || year < 1970 {
        return None;
    }
    let is_leap =
        |year: u64| year.is_multiple_of(4) && (!year.is_multiple_of(100) || year.is_multiple_of(400));
    let of_years: u64 = (1970..year)
        .map(|year| if is_leap(year) { 366 } else { 365 })
        .sum();
    let of_months: u64 = (1..month)
        .map(|month| match month {
            4 | 6 | 9 | 11 => 30,
            2 if is_leap(year) => 29,
            2 => 28,
            _ => 31,
        })
        .sum();
    Some(of_years + of_months + day.checked_sub(1)?)
}

#[cfg(test)]
mod tests {
    use super::*;
    use rcgen::{CertificateParams, KeyPair, date_time_ymd};

    fn certificate(year: i32, month: u8, day: u8) -> rcgen::Certificate {
        let mut params = CertificateParams::new(vec!["orion-peer".to_owned()]).expect("a name");
        params.not_after = date_time_ymd(year, month, day);
        let key = KeyPair::generate().expect("a key");
        params.self_signed(&key).expect("signed")
    }

    #[test]
    fn the_expiry_of_a_certificate_is_found() {
        for (year, month, day, seconds) in [
            (2024, 2, 29, 1_709_164_800),
            (2026, 11, 22, 1_795_305_600),
            (2050, 1, 1, 2_524_608_000),
            (2100, 3, 1, 4_107_542_400),
        ] {
            let certificate = certificate(year, month, day);
            assert_eq!(
                not_after(certificate.der()),
                Some(seconds),
                "{year}-{month}-{day}"
            );
        }
    }

    #[test]
    fn an_invalid_certificate_has_no_expiry() {
        let good = certificate(2030, 1, 1);
        let good = good.der();
        for cut in 0..good.len() {
            // Behind the validity nothing matters.
            let _ = not_after(&good[..cut]);
        }
        assert_eq!(not_after(&good[..40]), None);
        assert_eq!(not_after(b""), None);
        assert_eq!(not_after(&[0x30; 64]), None);
    }
}
