//! Sessions, which the browser keeps in two parts.
//!
//! A cookie alone cannot hold a session: browsers send it to every port of its host, so any other server on
//! `localhost` could collect and replay it. Local storage belongs to one origin, but scripts can read it, and
//! it stays on the disk. So each session is encrypted with a random key of its own. The key goes into an
//! `HttpOnly` cookie. The ciphertext goes into local storage, and the script sends it in a header.
//!
//! INVARIANT: neither part is of any use alone. Tested by `a_session_needs_both_of_its_parts`.
//!
//! The servers hold no secret, so a client can make up a session. That grants nothing, because the API
//! verifies the token in it for every request.

use crate::ROOT;
use crate::error::Error;
use aws_lc_rs::aead::{AES_256_GCM, Aad, NONCE_LEN, Nonce, RandomizedNonceKey};
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD as BASE64;
use http::{HeaderMap, header};
use orion_api::DatabaseName;
use serde::{Deserialize, Serialize};

/// The header that carries the encrypted session, as `<nonce>.<ciphertext>`. It is empty before sign-in.
pub(crate) const HEADER: &str = "x-orion-console";

/// Authenticated with the ciphertext, so that a session of another format only leads to a new sign-in.
const FORMAT: &str = "orion console session 1";

#[derive(Clone, Serialize, Deserialize)]
pub(crate) struct Session {
    /// Absent on a server without authentication.
    pub token: Option<String>,
    pub scope: Scope,
}

/// What a token covered at sign-in. This selects the pages to offer, and authorizes nothing.
#[derive(Clone, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Scope {
    Admin,
    AllDatabases,
    Databases(Vec<DatabaseName>),
    /// It manages the databases under this prefix.
    Provisioner(String),
    /// It opens databases that it cannot list: those under this prefix, if that is known.
    Unlisted(String),
}

impl Scope {
    /// Whether the admin API lists, creates and changes its databases.
    pub(crate) fn manages(&self) -> bool {
        matches!(self, Scope::Admin | Scope::Provisioner(_))
    }
}

/// The two parts of a session, as values of response headers.
pub(crate) struct Sealed {
    pub header: String,
    pub set_cookie: String,
}

impl Session {
    /// Encrypts the session for the browser that sent `request`.
    pub(crate) fn seal(&self, request: &HeaderMap) -> Result<Sealed, Error> {
        let mut key = [0; 32];
        aws_lc_rs::rand::fill(&mut key).map_err(Error::internal)?;
        let mut bytes = serde_json::to_vec(self).map_err(Error::internal)?;
        let nonce = RandomizedNonceKey::new(&AES_256_GCM, &key)
            .and_then(|key| key.seal_in_place_append_tag(Aad::from(FORMAT), &mut bytes))
            .map_err(Error::internal)?;
        let nonce: &[u8; NONCE_LEN] = nonce.as_ref();
        Ok(Sealed {
            header: format!("{}.{}", BASE64.encode(nonce), BASE64.encode(bytes)),
            set_cookie: set_cookie(request, nonce, &BASE64.encode(key)),
        })
    }

    /// Decrypts the session of a request, if it has one.
    pub(crate) fn open(request: &HeaderMap) -> Option<Session> {
        let (nonce, mut bytes) = parse_header(request)?;
        let prefix = cookie_prefix(&nonce);
        // The cookies of other applications on this host need not be ASCII.
        let key = (request.get_all(header::COOKIE).iter())
            .flat_map(|line| line.as_bytes().split(|byte| *byte == b';'))
            .find_map(|cookie| cookie.trim_ascii().strip_prefix(prefix.as_bytes()))?;
        let key = RandomizedNonceKey::new(&AES_256_GCM, &BASE64.decode(key).ok()?).ok()?;
        let nonce = Nonce::try_assume_unique_for_key(&nonce).ok()?;
        serde_json::from_slice(key.open_in_place(nonce, Aad::from(FORMAT), &mut bytes).ok()?).ok()
    }
}

/// The `Set-Cookie` value that deletes the key of the request's session.
pub(crate) fn expired_cookie(request: &HeaderMap) -> Option<String> {
    let (nonce, _) = parse_header(request)?;
    Some(set_cookie(request, &nonce, "") + "; Max-Age=0")
}

fn parse_header(request: &HeaderMap) -> Option<(Vec<u8>, Vec<u8>)> {
    let (nonce, ciphertext) = request.get(HEADER)?.to_str().ok()?.split_once('.')?;
    Some((BASE64.decode(nonce).ok()?, BASE64.decode(ciphertext).ok()?))
}

/// Each session has its own cookie name, so that consoles on two forwarded ports do not sign each other out.
fn cookie_prefix(nonce: &[u8]) -> String {
    format!("orion-console-{}=", BASE64.encode(nonce))
}

fn set_cookie(request: &HeaderMap, nonce: &[u8], value: &str) -> String {
    // `Origin` has the scheme that the browser uses, even if a proxy terminates TLS.
    let secure = match request.get(header::ORIGIN) {
        Some(origin) if origin.as_bytes().starts_with(b"https://") => "; Secure",
        _ => "",
    };
    format!(
        "{}{value}; Path={ROOT}; HttpOnly; SameSite=Strict{secure}",
        cookie_prefix(nonce)
    )
}
