//! JSON Web Tokens signed with Ed25519 (RFC 7519, RFC 8037), with the claims that libSQL's servers know.
//!
//! Only `alg: EdDSA` is taken, whatever the header says beside it: a verifier that lets the token choose is
//! how JWTs are forged. Claims:
//! - `exp`, `nbf`: seconds since 1970.
//! - `id`: the DatabaseId, or the name, of the only database that `a` is about. Without it and without `p`, `a` is about all.
//! - `a`: `ro`, `rw` or `roa` (read and attach; there is no ATTACH here, so it is `ro`). A token without `a`
//!   and without `p` may write, as with sqld: whoever can sign may say so.
//! - `p`: `{"ro"|"rw"|"roa"|"rwa"|"ddl": {"ns": [names]}}`. `ddl` lets sqld's shared schemas change and
//!   means nothing here: alone it allows reading.
//! - `perm`: Turso's rights by table, which are not kept here: such a token is refused.
//! - `admin`: `true` for the admin API too (ours), which is about all databases whatever `id` and `p` say. Where `a` only reads, or without it `p`, so does it.

use super::{AuthError, Grant, SigningKey};
use crate::database::Access;
use base64::Engine;
use base64::engine::general_purpose::URL_SAFE_NO_PAD;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// Longer texts are not looked at; ours have some 300 bytes.
const TOKEN_BYTES_MAX: usize = 16 << 10;

#[derive(Deserialize)]
struct Header {
    alg: String,
    #[serde(default)]
    crit: Option<IgnoredAny>,
}

/// What a token says.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Claims {
    /// The database that `a` is about.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub id: Option<String>,
    /// `ro`, `rw` or `roa`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub a: Option<Right>,
    /// Rights by database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p: Option<Rights>,
    /// Rights by table.
    #[serde(default, skip_serializing)]
    pub perm: Option<IgnoredAny>,
    /// The admin API.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admin: bool,
    /// Good until then.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exp: Option<f64>,
    /// Good from then on.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nbf: Option<f64>,
}

/// A right by its short name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Read.
    Ro,
    /// Read and write.
    Rw,
    /// Read and attach: read.
    Roa,
}

/// Rights by database.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rights {
    ro: Option<Names>,
    rw: Option<Names>,
    roa: Option<Names>,
    rwa: Option<Names>,
    ddl: Option<Names>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Names {
    #[serde(default)]
    ns: Option<Vec<String>>,
}

impl Right {
    fn access(self) -> Access {
        match self {
            Right::Rw => Access::Write,
            Right::Ro | Right::Roa => Access::Read,
        }
    }
}

impl Claims {
    /// The token that says so.
    pub fn sign(&self, key: &SigningKey) -> Result<String, serde_json::Error> {
        let header = URL_SAFE_NO_PAD.encode(r#"{"alg":"EdDSA","typ":"JWT"}"#);
        let claims = URL_SAFE_NO_PAD.encode(serde_json::to_vec(self)?);
        let message = format!("{header}.{claims}");
        let signature = URL_SAFE_NO_PAD.encode(key.sign(message.as_bytes()));
        Ok(format!("{message}.{signature}"))
    }

    /// What they allow.
    ///
    /// INVARIANT: a token that lists databases is for no others. Tested by `claims_allow_what_they_say`.
    pub fn grant(self) -> Grant {
        let access = match (self.a, &self.p) {
            (Some(right), _) => Some(right.access()),
            (None, None) => Some(Access::Write),
            (None, Some(_)) => None,
        };
        let mut grant = match (access, self.id) {
            (Some(access), None) if self.p.is_none() => Grant::everywhere(access),
            (access, id) => {
                let mut grant = Grant::default();
                if let (Some(access), Some(id)) = (access, id) {
                    grant.allow(id, access);
                }
                grant
            }
        };
        let rights = self.p.unwrap_or_default();
        let lists = [
            (rights.ro, Access::Read),
            (rights.roa, Access::Read),
            (rights.ddl, Access::Read),
            (rights.rw, Access::Write),
            (rights.rwa, Access::Write),
        ];
        let mut listed = None;
        for (names, access) in lists {
            for name in names.and_then(|names| names.ns).unwrap_or_default() {
                listed = listed.max(Some(access));
                grant.allow(name, access);
            }
        }
        match self.admin {
            true => grant.with_admin(access.or(listed).unwrap_or(Access::Write)),
            false => grant,
        }
    }
}

/// Checks signature and times, and answers what the token says, and who has signed it: `signer` finds that out from the message
/// and its signature.
pub(super) fn verify<S>(
    token: &str,
    signer: impl FnOnce(&[u8], &[u8]) -> Option<S>,
    now: u64,
) -> Result<(Claims, S), AuthError> {
    let malformed = AuthError::Invalid("it is neither known nor a JWT");
    if token.len() > TOKEN_BYTES_MAX {
        return Err(malformed);
    }
    let (message, signature) = token.rsplit_once('.').ok_or_else(|| malformed.clone())?;
    let (header, claims) = message.split_once('.').ok_or_else(|| malformed.clone())?;
    let decode = |part: &str| URL_SAFE_NO_PAD.decode(part).map_err(|_| malformed.clone());
    let header: Header = serde_json::from_slice(&decode(header)?).map_err(|_| malformed.clone())?;
    if header.alg != "EdDSA" || header.crit.is_some() {
        return Err(AuthError::Invalid("only JWTs with alg EdDSA are taken"));
    }
    let signature = decode(signature)?;
    let signer =
        signer(message.as_bytes(), &signature).ok_or(AuthError::Stranger("no known key has signed it"))?;
    let claims: Claims = serde_json::from_slice(&decode(claims)?)
        .map_err(|_| AuthError::Invalid("its claims are not understood"))?;
    if claims.perm.is_some() {
        return Err(AuthError::Invalid(
            "it has rights by table (perm), and here a token is for all of a database",
        ));
    }
    let now = now as f64;
    if claims.exp.is_some_and(|exp| now >= exp) {
        return Err(AuthError::Invalid("it has expired"));
    }
    if claims.nbf.is_some_and(|nbf| now < nbf) {
        return Err(AuthError::Invalid("it is not good yet"));
    }
    Ok((claims, signer))
}
