//! JSON Web Tokens signed with Ed25519 (RFC 7519, RFC 8037), with the claims that libSQL's servers use.
//!
//! Only `alg: EdDSA` is accepted, because a verifier that lets the token choose the algorithm can be tricked.
//! The claims are:
//! - `exp`, `nbf`: seconds since 1970. `nbf` allows [`LEEWAY_SECONDS`] of clock skew, and `exp` allows none.
//! - `iat`: when the token was issued. It matters only for a name whose earlier tokens are revoked.
//! - `aud`: the services that the token is for. If it is present, one of them must be a configured audience.
//! - `p`: permissions by database, as `{"ro"|"rw"|"roa"|"rwa"|"ddl": {"ns":
//!   [names]}}`. `ddl` includes writing. If `p` is present, `id` and `a` give no access to databases, as in
//!   libsql-server.
//! - `id`: the id or name of the only database that `a` applies to. Without it, `a` applies to all databases.
//!   A null or empty `id` is a signer's mistake, so the token is rejected unless it has `p` or `admin`.
//! - `a`: `ro`, `rw` (the default) or `roa`. Orion does not support ATTACH, so `roa` means `ro`. With
//!   `call`, the token may only call exposed procedures, also in the databases of `p`. That rules out
//!   `admin`, `provision` and `history`.
//! - `procedures`: the only procedures that such a token may call.
//! - `db_prefix`: `a` applies to the databases whose names start with this text, and `id` to none. Such a
//!   token should have an empty `p` too, or a server that does not know the claim lets it into all databases.
//! - `provision`: `true` also lets the token manage the databases under its `db_prefix`.
//! - `sub`: the token's holder. It grants nothing, and appears in the audit log.
//! - `perm`: Turso's permissions by table, as `[{"t": [names] | null, "a": [actions]}]`. They narrow what the
//!   other claims give, and rule out `admin` and `provision`.
//! - `history`: `true` also lets the token read the past of its databases. Admins need no such claim.
//! - `admin`: `true` also grants the admin API, which covers all databases. This access is read-only if `a`
//!   is read-only or, in a token without `a`, if `p` is.

use super::calls::procedures_in;
use super::{AuthError, Calls, Grant, SigningKey};
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{Algorithm, Header};
use orion_api::permissions::Permissions;
use orion_engine::database::Access;
use serde::{Deserialize, Deserializer, Serialize};

/// How far the signer's clock may be ahead of this node's clock.
const LEEWAY_SECONDS: f64 = 60.0;

/// Longer tokens are rejected without being parsed. Orion's own tokens are about 300 bytes long.
pub(super) const TOKEN_BYTES_MAX: usize = 16 << 10;

/// The claims of a JWT.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Claims {
    /// The id or name of the database that `a` applies to. A null in the token is read as an empty text.
    #[serde(
        default,
        deserialize_with = "null_as_empty",
        skip_serializing_if = "Option::is_none"
    )]
    pub id: Option<String>,
    /// The access level: `ro`, `rw`, `roa` or `call`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub a: Option<Right>,
    /// The only procedures that a token with the level `call` may call.
    #[serde(
        default,
        deserialize_with = "names_or_none",
        skip_serializing_if = "Option::is_none"
    )]
    pub procedures: Option<Vec<String>>,
    /// Permissions by database.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub p: Option<Rights>,
    /// The start of the names of the databases that `a` applies to.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub db_prefix: Option<String>,
    /// Whether the token may manage those databases. Only the value `true` counts.
    #[serde(
        default,
        deserialize_with = "is_true",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub provision: bool,
    /// Permissions by table.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub perm: Option<Permissions>,
    /// Whether the token also grants the admin API.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub admin: bool,
    /// Whether the token may read the past of its databases. Only the value `true` counts.
    #[serde(
        default,
        deserialize_with = "is_true",
        skip_serializing_if = "std::ops::Not::not"
    )]
    pub history: bool,
    /// The expiry time, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub exp: Option<f64>,
    /// The time from which the token is valid, in seconds since 1970.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub nbf: Option<f64>,
    /// The time at which the token was issued, in seconds since 1970.
    #[serde(
        default,
        deserialize_with = "number_or_none",
        skip_serializing_if = "Option::is_none"
    )]
    pub iat: Option<f64>,
    /// The services that the token is for.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub aud: Option<Audience>,
}

/// Few tokens need `iat`, so a malformed one does not invalidate a token.
fn number_or_none<'de, D: serde::Deserializer<'de>>(deserializer: D) -> Result<Option<f64>, D::Error> {
    Ok(serde_json::Value::deserialize(deserializer)?.as_f64())
}

/// A token may have a claim of the same name for another service.
fn is_true<'de, D: Deserializer<'de>>(value: D) -> Result<bool, D::Error> {
    Ok(serde_json::Value::deserialize(value)? == true)
}

fn names_or_none<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Vec<String>>, D::Error> {
    Ok(procedures_in(&serde_json::Value::deserialize(value)?))
}

fn null_as_empty<'de, D: Deserializer<'de>>(value: D) -> Result<Option<String>, D::Error> {
    Ok(Some(Option::deserialize(value)?.unwrap_or_default()))
}

/// The `aud` claim: one service or several.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(untagged, expecting = "an audience: a string or a list of strings")]
pub enum Audience {
    /// A single service name.
    One(String),
    /// A list of service names.
    Several(Vec<String>),
}

impl Audience {
    /// Returns the service names.
    pub fn names(&self) -> &[String] {
        match self {
            Audience::One(name) => std::slice::from_ref(name),
            Audience::Several(names) => names,
        }
    }
}

/// The access level in the `a` claim.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Right {
    /// Read-only.
    Ro,
    /// Read and write.
    Rw,
    /// Read and attach, which Orion treats as read-only.
    Roa,
    /// Only calls of exposed procedures, which may write.
    Call,
}

/// The `p` claim: the database names for each access level.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct Rights {
    #[serde(skip_serializing_if = "Option::is_none")]
    ro: Option<Names>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rw: Option<Names>,
    #[serde(skip_serializing_if = "Option::is_none")]
    roa: Option<Names>,
    #[serde(skip_serializing_if = "Option::is_none")]
    rwa: Option<Names>,
    #[serde(skip_serializing_if = "Option::is_none")]
    ddl: Option<Names>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
struct Names {
    #[serde(default)]
    ns: Option<Vec<String>>,
}

impl Rights {
    /// One access to a list of databases.
    pub(super) fn of(names: Vec<String>, right: Right) -> Rights {
        let names = Some(Names { ns: Some(names) });
        match right.access() {
            Access::Read => Rights {
                ro: names,
                ..Rights::default()
            },
            Access::Write => Rights {
                rw: names,
                ..Rights::default()
            },
        }
    }
}

impl Right {
    fn access(self) -> Access {
        match self {
            Right::Rw | Right::Call => Access::Write,
            Right::Ro | Right::Roa => Access::Read,
        }
    }
}

impl Claims {
    /// Encodes and signs a token with these claims.
    pub fn sign(&self, key: &SigningKey) -> Result<String, serde_json::Error> {
        let token = jsonwebtoken::encode(&Header::new(Algorithm::EdDSA), self, &key.encoding_key());
        token.map_err(serde::ser::Error::custom)
    }

    /// Checks `exp` and `nbf` at a time in Unix seconds.
    pub(super) fn check_time(&self, now: u64) -> Result<(), AuthError> {
        let now = now as f64;
        if self.exp.is_some_and(|exp| now >= exp) {
            return Err(AuthError::Invalid("it has expired"));
        }
        if self.nbf.is_some_and(|nbf| now + LEEWAY_SECONDS < nbf) {
            return Err(AuthError::Invalid("it is not valid yet"));
        }
        Ok(())
    }

    /// Restricts the token to the databases under a prefix, also on a server that does not know `db_prefix`.
    pub fn under(self, prefix: String) -> Claims {
        Claims {
            db_prefix: Some(prefix),
            p: Some(Rights::default()),
            ..self
        }
    }

    /// Converts the claims to permissions.
    ///
    /// INVARIANT: a token that lists databases gives no access to others. Tested by
    /// `claims_allow_what_they_say`.
    pub fn grant(self) -> Grant {
        let said = self.a.map(Right::access);
        let mut grant = Grant::default();
        match (&self.p, self.id.filter(|id| !(self.admin && id.is_empty()))) {
            _ if let Some(prefix) = &self.db_prefix => {
                grant = grant.under(prefix.clone(), said.unwrap_or(Access::Write))
            }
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
        if self.provision {
            grant = grant.with_provisioner(self.exp.map(|exp| exp as u64));
        }
        if self.history {
            grant = grant.with_history();
        }
        let grant = match self.admin {
            _ if let Some(permissions) = self.perm => grant.with_permissions(permissions),
            true => grant.with_admin(said.or(listed).unwrap_or(Access::Write)),
            false => grant,
        };
        let procedures = self.procedures;
        match self.a {
            Some(Right::Call) => grant.only_calling(Calls { procedures }),
            _ => grant,
        }
    }
}

/// Decodes the claims without verifying the signature. They must not be used to grant access.
pub(super) fn unverified(token: &str) -> Option<Claims> {
    (token.len() <= TOKEN_BYTES_MAX).then(|| insecure_decode_claims(token).ok())?
}

/// Verifies a token and returns its claims and its signer. The `signer` callback identifies the signer from
/// the message and the encoded signature.
///
/// This runs the steps of `jsonwebtoken::decode` one by one, because signature checks are cached and the
/// current time is an argument.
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
        return Err(AuthError::Invalid(
            "only JWTs with alg EdDSA are supported, unless their issuer (iss) is in auth.jwks",
        ));
    }
    let signer = signer(message, signature).ok_or(AuthError::Stranger("it is not signed by a known key"))?;
    let claims = unverified(token).ok_or(AuthError::Invalid("its claims are malformed"))?;
    let is_admin = claims.admin && claims.perm.is_none() && claims.a != Some(Right::Call);
    if claims.id.as_deref() == Some("") && claims.p.is_none() && !is_admin {
        return Err(AuthError::Invalid(
            "its id is null or empty; set it to a database's name or id",
        ));
    }
    let is_for_here = |aud: &Audience| aud.names().iter().any(|name| audience.contains(name));
    if !claims.aud.as_ref().is_none_or(is_for_here) {
        return Err(AuthError::Invalid(
            "its audience (aud) is not listed in auth.audience",
        ));
    }
    claims.check_time(now)?;
    Ok((claims, signer))
}
