//! The token that a node signs itself with the key of a Google service account. Tokens from the metadata
//! service carry Google's own time, and need no correction.
//!
//! <https://google.aip.dev/auth/4111>

use super::{Signer, header};
use crate::store::credentials::SigningKey;
use async_trait::async_trait;
use aws_lc_rs::rand::SystemRandom;
use aws_lc_rs::signature::{RSA_PKCS1_SHA256, RsaKeyPair};
use base64::Engine;
use base64::prelude::{BASE64_STANDARD, BASE64_URL_SAFE_NO_PAD};
use chrono::{DateTime, Utc};
use http::header::AUTHORIZATION;
use object_store::client::HttpRequest;
use parking_lot::Mutex;
use serde::Deserialize;
use serde_json::{Map, Value};

/// The lifetime that Google requires of such a token.
const LIFETIME_SECONDS: i64 = 3600;

/// How long a token is reused. A signature takes about a millisecond.
const REUSE_SECONDS: i64 = 60;

pub(in crate::store) struct GoogleSigner {
    key: SigningKey,
    last: Mutex<Option<Reissued>>,
}

struct Reissued {
    original: String,
    issued_at: i64,
    token: String,
}

#[derive(Deserialize)]
struct ServiceAccount {
    private_key: String,
}

impl std::fmt::Debug for GoogleSigner {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("GoogleSigner").finish_non_exhaustive()
    }
}

impl GoogleSigner {
    pub(in crate::store) fn new(key: SigningKey) -> GoogleSigner {
        GoogleSigner {
            key,
            last: Mutex::default(),
        }
    }

    fn token_at(&self, original: &str, now: i64) -> Option<String> {
        let mut last = self.last.lock();
        let is_usable = |last: &Reissued| {
            last.original == original && (last.issued_at..last.issued_at + REUSE_SECONDS).contains(&now)
        };
        if !last.as_ref().is_some_and(is_usable) {
            *last = Some(Reissued {
                original: original.to_owned(),
                issued_at: now,
                token: self.reissue(original, now)?,
            });
        }
        last.as_ref().map(|last| last.token.clone())
    }

    fn reissue(&self, original: &str, issued_at: i64) -> Option<String> {
        let mut parts = original.split('.');
        let head = parts.next()?;
        let claims = BASE64_URL_SAFE_NO_PAD.decode(parts.next()?).ok()?;
        let mut claims: Map<String, Value> = serde_json::from_slice(&claims).ok()?;
        claims.insert("iat".to_owned(), issued_at.into());
        claims.insert("exp".to_owned(), (issued_at + LIFETIME_SECONDS).into());
        let claims = BASE64_URL_SAFE_NO_PAD.encode(serde_json::to_vec(&claims).ok()?);
        let message = format!("{head}.{claims}");
        let key = self.private_key()?;
        let mut signature = vec![0; key.public_modulus_len()];
        (key.sign(
            &RSA_PKCS1_SHA256,
            &SystemRandom::new(),
            message.as_bytes(),
            &mut signature,
        ))
        .ok()?;
        Some(format!("{message}.{}", BASE64_URL_SAFE_NO_PAD.encode(signature)))
    }

    fn private_key(&self) -> Option<RsaKeyPair> {
        let account: ServiceAccount = serde_json::from_str(&self.key.read()?).ok()?;
        let lines = account
            .private_key
            .lines()
            .filter(|line| !line.starts_with("-----"));
        let der = BASE64_STANDARD.decode(String::from_iter(lines)).ok()?;
        RsaKeyPair::from_pkcs8(&der)
            .or_else(|_| RsaKeyPair::from_der(&der))
            .ok()
    }
}

#[async_trait]
impl Signer for GoogleSigner {
    async fn sign_at(&self, request: &HttpRequest, time: DateTime<Utc>) -> Option<HttpRequest> {
        let original = header(request.headers(), "authorization").strip_prefix("Bearer ")?;
        let value = format!("Bearer {}", self.token_at(original, time.timestamp())?);
        let mut signed = request.clone();
        signed.headers_mut().insert(AUTHORIZATION, value.parse().ok()?);
        Some(signed)
    }
}
