//! Signs tokens for databases with the server's key.

use super::{Auth, Claims, Provisioner, Right, SharedAuth};
use crate::Error;
use orion_api::admin::{CreateToken, Token};
use orion_api::{Code, DatabaseId};
use orion_core::clock::now_ms;
use orion_core::entry::TokenKeys;

/// What a new token is for.
#[derive(Clone, Copy, Debug)]
pub enum Covers<'a> {
    /// One database, which has these keys. The token names its id, so another database of its name rejects
    /// it.
    Database(DatabaseId, Option<&'a TokenKeys>),
    /// All databases, or those of the provisioner that asks.
    Managed,
}

/// What a server without authentication issues, so that an application runs there unchanged.
const NO_TOKEN: &str = "this-server-needs-no-token";

impl SharedAuth {
    /// Signs a token for an admin, or for `provisioner`. The caller must have checked that it may manage
    /// the database.
    pub fn issue(
        &self,
        covers: Covers<'_>,
        request: CreateToken,
        provisioner: Option<&Provisioner>,
    ) -> Result<Token, Error> {
        let refuse = |message: &str| Error::new(Code::InvalidRequest, message);
        if request.ttl_ms == Some(0) {
            return Err(refuse(
                "a token must be valid for some time; omit the time for one that does not expire",
            ));
        }
        let right = match (request.call_only, request.read_only) {
            (true, _) if request.read_only || request.history => {
                return Err(refuse("call_only cannot be combined with read_only or history"));
            }
            (true, _) => Right::Call,
            (false, _) if request.subject.is_some() || request.procedures.is_some() => {
                return Err(refuse("subject and procedures need call_only"));
            }
            (false, true) => Right::Ro,
            (false, false) => Right::Rw,
        };
        let auth = self.0.load();
        let Auth::Enabled(verifier) = &**auth else {
            return Ok(Token {
                token: NO_TOKEN.to_owned(),
                expires_at_ms: None,
            });
        };
        let key = verifier.signing_key.as_ref().ok_or_else(|| {
            refuse("this server signs no tokens; create a key with `orion token keys server`, and set auth.signing_key_file to server.key")
        })?;
        let asked_s = request
            .ttl_ms
            .map(|ttl_ms| now_ms().saturating_add(ttl_ms).div_ceil(1000));
        let expires_s = asked_s
            .into_iter()
            .chain(provisioner.and_then(|it| it.expires_s))
            .min();
        let claims = Claims {
            a: Some(right),
            procedures: request.procedures,
            history: request.history,
            perm: request.permissions,
            exp: expires_s.map(|seconds| seconds as f64),
            iat: Some((now_ms() / 1000) as f64),
            ..Claims::default()
        };
        let claims = match (covers, provisioner) {
            (Covers::Database(_, Some(keys)), _) if !keys.with_group => {
                return Err(refuse(
                    "the database accepts only tokens of its own keys, which the server does not have",
                ));
            }
            (Covers::Database(id, keys), _) => {
                let revoked_s = keys
                    .and_then(|it| it.revoked.as_ref())
                    .map_or(0, |it| it.before_s);
                Claims {
                    id: Some(id.to_string()),
                    iat: claims.iat.map(|iat| iat.max(revoked_s as f64)),
                    ..claims
                }
            }
            (Covers::Managed, Some(provisioner)) => claims.under(provisioner.prefix.clone()),
            (Covers::Managed, None) if verifier.require_scope => {
                return Err(refuse(
                    "this server rejects a token for all databases (auth.require_scope); ask with a provisioner's token",
                ));
            }
            (Covers::Managed, None) => claims,
        };
        let signed = match &request.subject {
            Some(subject) => claims.sign_for(subject, key),
            None => claims.sign(key),
        };
        Ok(Token {
            token: signed.map_err(|error| Error::new(Code::Internal, error.to_string()))?,
            expires_at_ms: expires_s.map(|seconds| seconds.saturating_mul(1000)),
        })
    }
}
