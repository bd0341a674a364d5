//! AWS Signature Version 4, for a request that is signed already. Its scope, its list of signed headers and the
//! hash of its body stay as they are.
//!
//! <https://docs.aws.amazon.com/IAM/latest/UserGuide/reference_sigv-create-signed-request.html>

use super::{Signer, header, hmac_sha256};
use async_trait::async_trait;
use aws_lc_rs::digest::{SHA256, digest};
use chrono::{DateTime, Utc};
use http::header::AUTHORIZATION;
use object_store::aws::AwsCredentialProvider;
use object_store::client::HttpRequest;
use url::{Position, Url};

const ALGORITHM: &str = "AWS4-HMAC-SHA256";

#[derive(Debug)]
pub(in crate::store) struct S3Signer(pub(in crate::store) AwsCredentialProvider);

#[async_trait]
impl Signer for S3Signer {
    async fn sign_at(&self, request: &HttpRequest, time: DateTime<Utc>) -> Option<HttpRequest> {
        let authorization = header(request.headers(), "authorization");
        let (credential, rest) = authorization
            .split_once("Credential=")?
            .1
            .split_once(", SignedHeaders=")?;
        let (names, _) = rest.split_once(',')?;
        let mut parts = credential.rsplitn(5, '/').skip(1);
        let service = parts.next()?;
        let region = parts.next()?;
        let key_id = parts.nth(1)?;
        let keys = self.0.get_credential().await.ok()?;
        // The keys have just been rotated, or the request belongs to a session of S3 Express.
        if keys.key_id != key_id {
            return None;
        }
        let stamp = time.format("%Y%m%dT%H%M%SZ").to_string();
        let mut signed = request.clone();
        signed.headers_mut().insert("x-amz-date", stamp.parse().ok()?);
        let scope = format!("{}/{region}/{service}/aws4_request", time.format("%Y%m%d"));
        let hash = hex(digest(&SHA256, canonical_request(&signed, names)?.as_bytes()).as_ref());
        let secret = format!("AWS4{}", keys.secret_key).into_bytes();
        let key = (scope.split('/')).fold(secret, |key, part| hmac_sha256(&key, part).as_ref().to_vec());
        let signature = hex(hmac_sha256(&key, &format!("{ALGORITHM}\n{stamp}\n{scope}\n{hash}")).as_ref());
        let value =
            format!("{ALGORITHM} Credential={key_id}/{scope}, SignedHeaders={names}, Signature={signature}");
        signed.headers_mut().insert(AUTHORIZATION, value.parse().ok()?);
        Some(signed)
    }
}

fn canonical_request(request: &HttpRequest, names: &str) -> Option<String> {
    let url = Url::parse(&request.uri().to_string()).ok()?;
    let mut query = Vec::from_iter(
        url.query_pairs()
            .map(|(name, value)| (escaped(&name), escaped(&value))),
    );
    query.sort_unstable();
    let query = Vec::from_iter(query.iter().map(|(name, value)| format!("{name}={value}")));
    let mut lines = vec![
        request.method().to_string(),
        url.path().to_owned(),
        query.join("&"),
    ];
    for name in names.split(';') {
        let mut values = Vec::new();
        if name == "host" {
            values.push(url[Position::BeforeHost..Position::AfterPort].to_owned());
        }
        for value in request.headers().get_all(name) {
            let words = str::from_utf8(value.as_bytes()).ok()?.split_whitespace();
            values.push(Vec::from_iter(words).join(" "));
        }
        lines.push(format!("{name}:{}", values.join(",")));
    }
    let body_hash = header(request.headers(), "x-amz-content-sha256");
    Some(format!("{}\n\n{names}\n{body_hash}", lines.join("\n")))
}

fn escaped(text: &str) -> String {
    let escape = |byte: u8| match byte {
        b'0'..=b'9' | b'A'..=b'Z' | b'a'..=b'z' | b'-' | b'.' | b'_' | b'~' => char::from(byte).to_string(),
        _ => format!("%{byte:02X}"),
    };
    text.bytes().map(escape).collect()
}

fn hex(bytes: &[u8]) -> String {
    Vec::from_iter(bytes.iter().map(|byte| format!("{byte:02x}"))).concat()
}
