//! JSON Web Tokens signed with Ed25519 (RFC 7519, RFC 8037), with the claims that libSQL's servers know.
//!
//! Only `alg: EdDSA` is accepted: a verifier that lets the token choose the algorithm can be tricked. Claims:
//! - `exp`, `nbf`: seconds since 1970. `nbf` has [`LEEWAY_SECONDS`] for the signer's clock, and `exp` has none.
//! - `aud`: the services that the token is for. If it is present, one of them must be a configured audience.
//! - `p`: rights by database, as `{"ro"|"rw"|"roa"|"rwa"|"ddl": {"ns": [names]}}`. `ddl` includes writing.
//!   If `p` is present, `id` and `a` give no rights on databases, as in libsql-server.
//! - `id`: the id or name of the only database that `a` applies to. Without it, `a` applies to all.
//! - `a`: `ro`, `rw` (the default) or `roa`. There is no ATTACH here, so `roa` means `ro`.
//! - `perm`: Turso's rights by table. They are not enforced here, so such a token is refused.
//! - `admin`: `true` also grants the admin API, which covers all databases. It is read-only if `a` is, or, in
//!   a token without `a`, if `p` is.

use super::{AuthError, Grant, SigningKey};
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{Algorithm, Header};
use orion_engine::database::Access;
use serde::de::IgnoredAny;
use serde::{Deserialize, Serialize};

/// How far a signer's clock may be ahead.
const LEEWAY_SECONDS: f64 = 60.0;

/// Longer texts are not looked at; ours have some 300 bytes.
const TOKEN_BYTES_MAX: usize = 16 << 10;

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
    /// The services that it is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aud: Option<Audience>,
}

/// One service, or several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "an audience: a string or a list of strings")]
pub enum Audience {
    /// A string.
    One(String),
    /// A list.
    Several(Vec<String>),
}

impl Audience {
    /// Its names.
    pub fn names(&self) -> &[String] {
        match self {
            Audience::One(name) => std::slice::from_ref(name),
            Audience::Several(names) => names,
        }
    }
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
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), self, &key.encoding_key());
        token.map_err(serde::ser::Error::custom)
    }

    /// What they allow.
    ///
    /// INVARIANT: a token that lists databases is for no others. Tested by `claims_allow_what_they_say`.
    pub fn grant(self) -> Grant {
        let said = self.a.map(Right::access);
        let mut grant = Grant::default();
        match (&self.p, self.id) {
            (Some(_), _) => {}
            (None, Some(id)) => grant.allow(id, said.unwrap_or(Access::Write)),
            (None, None) => grant = Grant::everywhere(said.unwrap_or(Access::Write)),
        }
        let rights = self.p.unwrap_or_default();
        let lists = [
            (rights.ro, Access::Read),
            (rights.roa, Access::Read),
            (rights.ddl, Access::Write),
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
            true => grant.with_admin(said.or(listed).unwrap_or(Access::Write)),
            false => grant,
        }
    }
}

/// The claims of a token whose signature has not been checked. They must decide no access.
pub(super) fn unverified(token: &str) -> Option<Claims> {
    (token.len() <= TOKEN_BYTES_MAX).then(|| insecure_decode_claims(token).ok())?
}

/// Checks a token, and returns its claims and its signer. `signer` finds that from the message and the encoded
/// signature.
///
/// The steps of `jsonwebtoken::decode` are taken one by one, because signatures are cached and the time is an
/// argument.
pub(super) fn verify<S>(
    token: &str,
    signer: impl FnOnce(&str, &str) -> Option<S>,
    audience: &[String],
    now: u64,
) -> Result<(Claims, S), AuthError> {
    const MALFORMED: AuthError = AuthError::Invalid("it is neither a known token nor a JWT with alg EdDSA");
    let parts = token.rsplit_once('.').filter(|_| token.len() <= TOKEN_BYTES_MAX);
    let (message, signature) = parts.ok_or(MALFORMED)?;
    let header = jsonwebtoken::decode_header(token).map_err(|_| MALFORMED)?;
    if header.alg != Algorithm::EdDSA || header.crit.is_some() {
        return Err(AuthError::Invalid("only JWTs with alg EdDSA are taken"));
    }
    let signer = signer(message, signature).ok_or(AuthError::Stranger("no known key has signed it"))?;
    let claims = unverified(token).ok_or(AuthError::Invalid("its claims are not understood"))?;
    if claims.perm.is_some() {
        return Err(AuthError::Invalid(
            "it has rights by table (perm), and here a token is for all of a database",
        ));
    }
    let is_for_here = |aud: &Audience| aud.names().iter().any(|name| audience.contains(name));
    if !claims.aud.as_ref().is_none_or(is_for_here) {
        return Err(AuthError::Invalid(
            "its audience (aud) is not listed in auth.audience",
        ));
    }
    let now = now as f64;
    if claims.exp.is_some_and(|exp| now >= exp) {
        return Err(AuthError::Invalid("it has expired"));
    }
    if claims.nbf.is_some_and(|nbf| now + LEEWAY_SECONDS < nbf) {
        return Err(AuthError::Invalid("it is not good yet"));
    }
    Ok((claims, signer))
}
