//! The `auth` section: the public keys that verify signed tokens, and static tokens.

use std::collections::HashSet;
use std::path::PathBuf;

use serde::{Deserialize, Deserializer};

use super::Error;
use super::raw::written;
use orion_engine::database;
use orion_session::auth::{
    Audience, Auth, Grant, Issuer, IssuerSettings, PublicKey, SigningKey, StaticToken, Verifier,
};
use orion_session::outbound::Outbound;

#[derive(Debug, Default, Deserialize)]
#[serde(deny_unknown_fields, default)]
pub(super) struct RawAuth {
    #[serde(deserialize_with = "written")]
    public_keys: Option<Vec<String>>,
    #[serde(deserialize_with = "written")]
    public_key_files: Option<Vec<PathBuf>>,
    #[serde(deserialize_with = "tokens")]
    tokens: Option<Vec<RawToken>>,
    #[serde(deserialize_with = "written")]
    jwks: Option<Vec<IssuerSettings>>,
    signing_key_file: Option<PathBuf>,
    audience: Option<Audience>,
    require_scope: bool,
    metrics_public: Option<bool>,
}

/// An `auth:` key with nothing below it has probably lost its last entry. It counts as an empty list of
/// tokens, which rejects every request.
pub(super) fn section<'de, D: Deserializer<'de>>(value: D) -> Result<RawAuth, D::Error> {
    Ok(Option::deserialize(value)?.unwrap_or_else(|| RawAuth {
        tokens: Some(Vec::new()),
        ..RawAuth::default()
    }))
}

/// Replaces the parser's error, which quotes unexpected input and so could reveal a token. For example,
/// `{token:secret}` is parsed as an unknown key.
fn tokens<'de, D: Deserializer<'de>>(value: D) -> Result<Option<Vec<RawToken>>, D::Error> {
    written(value).map_err(|_| {
        serde::de::Error::custom(
            "auth.tokens must be a list of `{token: <text>, access: ro or rw, admin: true or false}`",
        )
    })
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct RawToken {
    token: String,
    #[serde(default)]
    access: Access,
    #[serde(default)]
    admin: bool,
}

// Not derived: a configuration that is logged must not show its tokens.
impl std::fmt::Debug for RawToken {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("RawToken").finish_non_exhaustive()
    }
}

#[derive(Clone, Copy, Debug, Default, Deserialize)]
#[serde(rename_all = "lowercase")]
enum Access {
    Ro,
    #[default]
    Rw,
}

impl RawAuth {
    /// True by default, because Prometheus scrapes without a token and the metrics name no database.
    pub(super) fn metrics_public(&self) -> bool {
        self.metrics_public.unwrap_or(true)
    }

    /// Removes missing and empty key files from the list, and returns them.
    ///
    /// INVARIANT: in a running server, deleting a key file revokes the key and does not block other changes
    /// to the configuration. Tested by `a_missing_key_file_is_fatal_at_startup_and_skipped_on_reload`.
    pub(super) fn take_missing_files(&mut self) -> Vec<PathBuf> {
        let is_missing = |path: &mut PathBuf| match orion_api::text::read(path) {
            Ok(text) => text.trim().is_empty(),
            Err(error) => error.kind() == std::io::ErrorKind::NotFound,
        };
        let files = self.public_key_files.iter_mut();
        let mut missing = Vec::from_iter(files.flat_map(|files| files.extract_if(.., is_missing)));
        missing.extend(self.signing_key_file.take_if(is_missing));
        missing
    }

    /// INVARIANT: a configuration that has a list of keys or tokens enables authentication, even if the list
    /// is empty. The last key may have been removed to revoke it. Tested by
    /// `an_empty_list_of_keys_admits_no_client`.
    pub(super) fn check(self, outbound: &Outbound) -> Result<Auth, Error> {
        if self.public_keys.is_none()
            && self.public_key_files.is_none()
            && self.tokens.is_none()
            && self.jwks.is_none()
        {
            return match self.audience {
                _ if self.signing_key_file.is_some() => Err(Error::value(
                    "auth.signing_key_file",
                    "needs `public_keys`, `public_key_files` or `tokens`, for the admin that asks for tokens",
                )),
                Some(_) => Err(Error::value(
                    "auth.audience",
                    "needs `public_keys` or `public_key_files`",
                )),
                None => Ok(Auth::Disabled),
            };
        }
        let mut verifier = Verifier {
            audience: self.audience.iter().flat_map(Audience::names).cloned().collect(),
            require_scope: self.require_scope,
            ..Verifier::default()
        };
        for text in self.public_keys.iter().flatten() {
            let keys = PublicKey::parse_all(text).map_err(|error| Error::value("auth.public_keys", error))?;
            verifier.keys.extend(keys);
        }
        for path in self.public_key_files.iter().flatten() {
            let refuse =
                |reason: String| Error::value("auth.public_key_files", format!("{path:?}: {reason}"));
            let text = orion_api::text::read(path).map_err(|error| refuse(error.to_string()))?;
            verifier
                .keys
                .extend(PublicKey::parse_all(&text).map_err(|error| refuse(error.to_string()))?);
        }
        if let Some(path) = &self.signing_key_file {
            let refuse = |reason: &dyn std::fmt::Display| {
                Error::value("auth.signing_key_file", format!("{path:?}: {reason}"))
            };
            let text = orion_api::text::read(path).map_err(|error| refuse(&error))?;
            let key = SigningKey::parse(&text).map_err(|error| refuse(&error))?;
            if verifier.keys.contains(&key.public()) {
                return Err(refuse(
                    &"this key may sign admin tokens; create another with `orion token keys server`",
                ));
            }
            verifier.signing_key = Some(key.into());
        }
        let mut seen = HashSet::new();
        for settings in self.jwks.iter().flatten() {
            let refuse = |why: String| Error::value("auth.jwks", format!("{:?}: {why}", settings.issuer));
            if !seen.insert(&settings.issuer) {
                return Err(refuse("the issuer is listed twice".to_owned()));
            }
            verifier.issuers.push(
                Issuer::new(settings.clone())
                    .map_err(refuse)?
                    .through(outbound.clone())
                    .into(),
            );
        }
        let mut seen = HashSet::new();
        for token in self.tokens.iter().flatten() {
            token.check()?;
            if !seen.insert(&token.token) {
                return Err(Error::value("auth.tokens", "a token is listed twice"));
            }
            verifier
                .tokens
                .push(StaticToken::new(&token.token, token.grant()));
        }
        Ok(Auth::Enabled(verifier))
    }
}

const TOKEN_BYTES_MIN: usize = 16;

impl RawToken {
    fn check(&self) -> Result<(), Error> {
        if self.token.len() < TOKEN_BYTES_MIN {
            let reason = format!("a token must have at least {TOKEN_BYTES_MIN} bytes, or it can be guessed");
            return Err(Error::value("auth.tokens", reason));
        }
        let is_printable = self.token.bytes().all(|byte| matches!(byte, b' '..=b'~'));
        if !is_printable || self.token.trim() != self.token {
            let reason = "a token must be printable ASCII without leading or trailing white space, so \
                 that it fits in an HTTP header";
            return Err(Error::value("auth.tokens", reason));
        }
        Ok(())
    }

    fn grant(&self) -> Grant {
        let access = match self.access {
            Access::Ro => database::Access::Read,
            Access::Rw => database::Access::Write,
        };
        let grant = Grant::everywhere(access);
        if self.admin {
            grant.with_admin(access)
        } else {
            grant
        }
    }
}
