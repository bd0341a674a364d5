//! The [`Tokens`] of a round whose servers require them.

use aws_lc_rs::signature::Ed25519KeyPair;
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use orion::auth::{Claims, Right, SigningKey};
use orion_api::DatabaseId;
use std::sync::Arc;

#[derive(Clone)]
pub struct Tokens(Arc<SigningKey>);

impl Tokens {
    pub fn new() -> Tokens {
        // The crypto library's own generator draws on the CPU's timing, which no seed decides.
        let document = Ed25519KeyPair::from_seed_unchecked(&rand::random::<[u8; 32]>()).expect("a key");
        let der = STANDARD.encode(document.to_pkcs8v1().expect("encoded"));
        let label = "PRIVATE KEY-----";
        let key = SigningKey::parse(&format!("-----BEGIN {label}\n{der}\n-----END {label}\n"));
        Tokens(Arc::new(key.expect("a key")))
    }

    pub fn configuration(&self) -> String {
        format!("auth: {{public_keys: ['{}']}}\n", self.0.public().to_base64())
    }

    pub fn admin(&self) -> String {
        self.sign(Claims {
            admin: true,
            ..Claims::default()
        })
    }

    /// A token that opens only this database.
    pub fn of(&self, database: DatabaseId) -> String {
        self.sign(Claims {
            id: Some(database.to_string()),
            ..Claims::default()
        })
    }

    /// A token of a user that may only call procedures.
    pub fn calling(&self, database: DatabaseId, user: &str) -> String {
        let claims = Claims {
            id: Some(database.to_string()),
            a: Some(Right::Call),
            ..Claims::default()
        };
        claims.sign_for(user, &self.0).expect("signed")
    }

    fn sign(&self, claims: Claims) -> String {
        claims.sign(&self.0).expect("signed")
    }
}
