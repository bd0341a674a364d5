//! The current keys and tokens, shared by all request handlers and replaceable at run time.

use super::issuer::UNKNOWN_KEY;
use super::{Auth, AuthError, Grant, Issuer, PublicKey, jwt};
use arc_swap::ArcSwap;
use futures::future::{BoxFuture, join_all};
use orion_core::entry::TokenKeys;
use std::sync::Arc;
use std::time::Duration;

/// An [`Auth`] that can be replaced while requests are being verified.
#[derive(Clone, Debug)]
pub struct SharedAuth(pub(super) Arc<ArcSwap<Auth>>);

/// Authentication cannot be enabled or disabled while the server runs.
#[derive(Clone, Copy, Debug, PartialEq, Eq, thiserror::Error)]
#[error("enabling or disabling authentication requires a restart")]
pub struct NeedsRestart;

impl SharedAuth {
    /// Creates the shared state with its initial settings.
    pub fn new(auth: Auth) -> SharedAuth {
        SharedAuth(Arc::new(ArcSwap::from_pointee(auth)))
    }

    /// Verifies a token. See [`Auth::verify`].
    pub fn verify(&self, token: Option<&str>) -> Result<Grant, AuthError> {
        self.0.load().verify(token)
    }

    /// Verifies a token for a database. See [`Auth::verify_on`].
    pub fn verify_on(&self, token: Option<&str>, keys: Option<&TokenKeys>) -> Result<Grant, AuthError> {
        self.0.load().verify_on(token, keys)
    }

    /// Returns the name or id of the database that a JWT is for, if it is for exactly one. The token is not
    /// verified, so the result only selects the database to verify it against.
    pub(crate) fn only_database_of(&self, token: &str) -> Option<String> {
        self.unverified(token)?.into_only_database()
    }

    /// Whether a JWT says that it may only call procedures. The token is not verified, so the result only
    /// selects the requests to send with it.
    pub fn only_calls(&self, token: &str) -> bool {
        self.unverified(token)
            .is_some_and(|grant| grant.calls().is_some())
    }

    fn unverified(&self, token: &str) -> Option<Grant> {
        let Auth::Enabled(verifier) = &**self.0.load() else {
            return None;
        };
        let claims = match Issuer::of(&verifier.issuers, token) {
            Some((issuer, said)) => issuer.translate(&said).ok(),
            None => jwt::unverified(token),
        };
        Some(claims?.grant())
    }

    /// Whether a request with this token must name its database.
    pub(crate) fn shuns_default(&self, token: Option<&str>) -> bool {
        let auth = self.0.load();
        matches!(&**auth, Auth::Enabled(verifier) if verifier.signing_key.is_some())
            && auth.verify(token).is_ok_and(|grant| grant.shuns_default())
    }

    /// If an identity provider has signed the token with a key that this node lacks, waits for its keys.
    pub async fn learn_key_of(&self, token: Option<&str>) {
        let issuer = match (&**self.0.load(), token) {
            (Auth::Enabled(verifier), Some(token)) => {
                Issuer::of(&verifier.issuers, token).map(|(it, _)| Arc::clone(it))
            }
            _ => None,
        };
        let may_help = |error| error == UNKNOWN_KEY || matches!(error, AuthError::NoKeys(_));
        if let Some(issuer) = issuer.filter(|_| self.verify(token).is_err_and(may_help)) {
            Box::pin(issuer.refresh()).await;
        }
    }

    /// Keeps the keys of the identity providers current. Never returns.
    pub fn keep_issuers_current(self) -> BoxFuture<'static, ()> {
        Box::pin(async move {
            loop {
                if let Auth::Enabled(verifier) = &*self.0.load_full() {
                    join_all(
                        verifier
                            .issuers
                            .iter()
                            .filter(|it| it.is_due())
                            .map(|it| it.refresh()),
                    )
                    .await;
                }
                tokio::time::sleep(Duration::from_secs(10)).await;
            }
        })
    }

    /// Whether authentication is enabled.
    pub fn needs_tokens(&self) -> bool {
        matches!(&**self.0.load(), Auth::Enabled(_))
    }

    /// Like [`SharedAuth::group_keys`], with the key that verifies the server's own tokens.
    pub fn public_keys(&self) -> Option<Vec<String>> {
        let Auth::Enabled(verifier) = &**self.0.load() else {
            return None;
        };
        let own = verifier.signing_key.as_ref().map(|key| key.public());
        Some(
            verifier
                .keys
                .iter()
                .chain(&own)
                .map(PublicKey::to_base64)
                .collect(),
        )
    }

    /// Returns the configured public keys as URL-safe base64, or `None` if authentication is disabled.
    pub fn group_keys(&self) -> Option<Vec<String>> {
        match &**self.0.load() {
            Auth::Disabled => None,
            Auth::Enabled(verifier) => Some(verifier.keys.iter().map(PublicKey::to_base64).collect()),
        }
    }

    /// Replaces the keys and tokens. Returns whether they changed.
    ///
    /// INVARIANT: a file that is briefly empty never disables authentication. Tested by
    /// `keys_change_but_authentication_stays`.
    pub fn replace(&self, mut auth: Auth) -> Result<bool, NeedsRestart> {
        let before = self.0.load();
        match (&**before, &mut auth) {
            (Auth::Enabled(old), Auth::Enabled(new)) if *old == *new => Ok(false),
            (Auth::Disabled, Auth::Disabled) => Ok(false),
            (Auth::Enabled(old), Auth::Enabled(new)) => {
                // An unchanged issuer keeps the keys that it has fetched.
                for issuer in &mut new.issuers {
                    *issuer = Arc::clone(old.issuers.iter().find(|it| **it == *issuer).unwrap_or(issuer));
                }
                self.0.store(Arc::new(auth));
                Ok(true)
            }
            _ => Err(NeedsRestart),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::{StaticToken, Verifier};

    fn with(token: &str) -> Auth {
        Auth::Enabled(Verifier {
            keys: Vec::new(),
            tokens: vec![StaticToken::new(token, Grant::all())],
            ..Verifier::default()
        })
    }

    #[test]
    fn keys_change_but_authentication_stays() {
        let shared = SharedAuth::new(with("an older token"));
        assert_eq!(shared.replace(with("an older token")), Ok(false));
        assert_eq!(shared.replace(with("a newer token")), Ok(true));
        assert!(shared.verify(Some("an older token")).is_err());
        assert!(shared.verify(Some("a newer token")).is_ok());
        assert_eq!(shared.replace(Auth::Disabled), Err(NeedsRestart));
        assert_eq!(shared.verify(None), Err(AuthError::Missing));
        let open = SharedAuth::new(Auth::Disabled);
        assert_eq!(open.replace(with("a token")), Err(NeedsRestart));
        assert!(open.verify(None).is_ok());
    }
}
