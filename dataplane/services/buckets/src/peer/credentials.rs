//! A peer's credentials, which are encrypted because every reader of the database can see their row.
//!
//! The key derives from the database's secret and first id, the bucket and the URL. Moves, promotions,
//! recoveries and undrops keep all four. A branch, a restore or an import has another id, so it cannot
//! decrypt the row and does not send to the original's peers. For that reason, a peer without a token has
//! credentials too.

use super::Error;
use crate::json;
use crate::store::peers::Peer;
use aws_lc_rs::aead::{AES_256_GCM, Aad, LessSafeKey, NONCE_LEN, Nonce, UnboundKey};
use http::HeaderValue;
use orion_api::DatabaseId;
use orion_api::client::Trust;
use orion_core::secret::Secret;
use serde::{Deserialize, Serialize};

#[derive(Default, Serialize, Deserialize)]
pub(crate) struct Credentials {
    pub token: Option<String>,
    /// Additional CA certificates to trust (PEM).
    pub ca: Option<String>,
}

impl Credentials {
    /// Checks and encrypts the credentials.
    pub fn seal(
        &self,
        secret: &Secret,
        database: DatabaseId,
        bucket: &str,
        url: String,
    ) -> Result<Peer, Error> {
        self.authorization()?;
        self.trust()?;
        let (nonce, mut sealed) = (rand::random::<[u8; NONCE_LEN]>(), json::encode(self).into_bytes());
        key(secret, database, bucket, &url)
            .seal_in_place_append_tag(Nonce::from(&nonce), Aad::empty(), &mut sealed)
            .map_err(Error::failed)?;
        Ok(Peer {
            bucket: bucket.to_owned(),
            url,
            credentials: [&nonce, sealed.as_slice()].concat(),
        })
    }

    pub fn open(secret: &Secret, database: DatabaseId, peer: &Peer) -> Result<Credentials, Error> {
        let (nonce, sealed) = peer
            .credentials
            .split_first_chunk::<NONCE_LEN>()
            .ok_or(Error::Paused)?;
        key(secret, database, &peer.bucket, &peer.url)
            .open_in_place(Nonce::from(nonce), Aad::empty(), &mut sealed.to_vec())
            .ok()
            .and_then(|plain| serde_json::from_slice(plain).ok())
            .ok_or(Error::Paused)
    }

    pub(super) fn authorization(&self) -> Result<Option<HeaderValue>, Error> {
        let Some(token) = &self.token else { return Ok(None) };
        let header = HeaderValue::try_from(format!("Bearer {}", token.trim())).ok();
        let mut header = header.filter(|_| token.is_ascii()).ok_or(Error::Token)?;
        header.set_sensitive(true);
        Ok(Some(header))
    }

    pub(super) fn trust(&self) -> Result<Trust, Error> {
        let Some(pem) = &self.ca else {
            return Ok(Trust::default());
        };
        Trust::with_pem(pem.trim_start_matches('\u{feff}').as_bytes()).map_err(|_| Error::Authority)
    }
}

fn key(secret: &Secret, database: DatabaseId, bucket: &str, url: &str) -> LessSafeKey {
    let key = secret.mac(&[
        b"bucket peer 1",
        database.as_bytes(),
        bucket.as_bytes(),
        b"\0",
        url.as_bytes(),
    ]);
    LessSafeKey::new(UnboundKey::new(&AES_256_GCM, &key).expect("the key has 32 bytes"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn stored_credentials_open_only_where_they_were_set() {
        let (secret, database) = (Secret::from_bytes([1; 32]), DatabaseId::from_bytes([2; 16]));
        let stored = Peer {
            bucket: "kv".into(),
            url: "https://eu.example/app".into(),
            credentials: vec![
                3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 3, 186, 150, 34, 198, 18, 43, 208, 12, 15, 79, 35, 224, 117,
                87, 81, 174, 181, 4, 11, 162, 189, 69, 56, 41, 147, 249, 66, 246, 125, 151, 225, 10, 0, 154,
                123, 122, 96, 72, 102,
            ],
        };
        let token =
            |secret, database, peer: &Peer| Credentials::open(secret, database, peer).map(|it| it.token);
        assert_eq!(token(&secret, database, &stored), Ok(Some("t".into())));
        assert_eq!(token(&secret, DatabaseId::random(), &stored), Err(Error::Paused));
        let edits: [fn(&mut Peer); 3] = [
            |it| it.url.push('2'),
            |it| it.bucket.push('2'),
            |it| it.credentials.clear(),
        ];
        for edit in edits {
            let mut edited = stored.clone();
            edit(&mut edited);
            assert_eq!(token(&secret, database, &edited), Err(Error::Paused));
        }
    }
}
