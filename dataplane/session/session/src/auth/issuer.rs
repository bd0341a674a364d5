//! Identity providers, whose tokens are verified with the keys that they publish (RFC 7517).
//!
//! INVARIANT: the key decides the algorithm, and only the configured claims grant anything. Tested by the
//! client test `jwks.test.mjs`.

use super::calls::procedures_in;
use super::jwt::{Audience, TOKEN_BYTES_MAX};
use super::signer::TokenHash;
use super::{AuthError, Claims, Right, Rights};
use crate::outbound::{self, Outbound};
use arc_swap::ArcSwap;
use jsonwebtoken::dangerous::insecure_decode_claims;
use jsonwebtoken::{Algorithm, DecodingKey};
use orion_api::DatabaseName;
use parking_lot::Mutex;
use quick_cache::sync::Cache;
use serde::Deserialize;
use serde::de::DeserializeOwned;
use serde_json::Value;
use sha2::{Digest, Sha256};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;

/// How long keys are used before they are fetched again. They stay in use while that fails.
const REFRESH: Duration = Duration::from_secs(300);

/// LIMIT: any client can send a token of an unknown key, and this is the least time between two fetches.
const PAUSE: Duration = Duration::from_secs(1);

const FETCH_TIMEOUT: Duration = Duration::from_secs(3);
const KEYS_BYTES_MAX: usize = 1 << 20;

/// One entry of `auth.jwks`.
#[derive(Clone, Debug, PartialEq, Eq, Deserialize)]
#[serde(deny_unknown_fields)]
pub struct IssuerSettings {
    /// The value of the claim `iss`.
    pub issuer: String,
    /// Where the keys are published.
    pub url: String,
    /// The claim `aud` must have this value. In a token without `aud`, `client_id` must.
    pub audience: String,
    /// The claim with the name of a database, or with a list of names.
    #[serde(default)]
    pub database_claim: String,
    /// The one database that all its tokens are for, in place of such a claim. It needs `call_only`.
    pub database: Option<DatabaseName>,
    /// Whether its tokens may only call exposed procedures, whatever they say.
    #[serde(default)]
    pub call_only: bool,
    /// What is put before each of those names.
    #[serde(default)]
    pub database_prefix: String,
    /// The claim that says `ro` or `rw`. If it is not configured, an optional claim `a` does.
    pub access_claim: Option<String>,
    /// The claim with rights by table. If it is not configured, an optional claim `perm` has them.
    pub permissions_claim: Option<String>,
    /// The claim whose value `true` makes an admin. By default no token is one.
    pub admin_claim: Option<String>,
}

/// An identity provider and its keys.
#[derive(Debug)]
pub struct Issuer {
    settings: IssuerSettings,
    outbound: Outbound,
    /// Why the keys may not be current.
    failure: Mutex<Option<String>>,
    keys: ArcSwap<Keys>,
    /// When the last fetch began, and whether it succeeded.
    fetched: tokio::sync::Mutex<Option<(Instant, bool)>>,
}

#[derive(Debug)]
struct Keys {
    all: Vec<Key>,
    /// The tokens that one of them has signed.
    signed: Cache<TokenHash, ()>,
}

#[derive(Debug)]
struct Key {
    id: Option<String>,
    algorithm: Algorithm,
    key: DecodingKey,
}

impl Key {
    /// A set may have keys for other purposes and algorithms, which are left out.
    fn of(jwk: &Value) -> Option<Key> {
        let text = |name: &str| jwk[name].as_str();
        let (algorithm, names, key) = match (text("kty")?, text("crv")) {
            ("RSA", _) => (
                Algorithm::RS256,
                &["RS256"][..],
                DecodingKey::from_rsa_components(text("n")?, text("e")?),
            ),
            ("EC", Some("P-256")) => (
                Algorithm::ES256,
                &["ES256"][..],
                DecodingKey::from_ec_components(text("x")?, text("y")?),
            ),
            ("OKP", Some("Ed25519")) => (
                Algorithm::EdDSA,
                &["EdDSA", "Ed25519"][..],
                DecodingKey::from_ed_components(text("x")?),
            ),
            _ => return None,
        };
        let signs =
            text("use").is_none_or(|it| it == "sig") && text("alg").is_none_or(|it| names.contains(&it));
        signs.then_some(Key {
            id: text("kid").map(str::to_owned),
            algorithm,
            key: key.ok()?,
        })
    }
}

impl PartialEq for Issuer {
    fn eq(&self, other: &Issuer) -> bool {
        (&self.settings, &self.outbound) == (&other.settings, &other.outbound)
    }
}

impl Eq for Issuer {}

impl Issuer {
    /// Checks the settings. The issuer has no keys until it is [refreshed](Issuer::refresh).
    pub fn new(settings: IssuerSettings) -> Result<Issuer, String> {
        let url = url::Url::parse(&settings.url).map_err(|why| format!("url: {why}"))?;
        let is_loopback = match url.host() {
            Some(url::Host::Domain(name)) => name == "localhost",
            Some(url::Host::Ipv4(address)) => address.is_loopback(),
            Some(url::Host::Ipv6(address)) => address.is_loopback(),
            None => false,
        };
        if url.scheme() != "https" && !is_loopback {
            return Err("url: use https, or anyone on the network could replace the keys".to_owned());
        }
        let names_database = settings.database.is_some() || !settings.database_claim.is_empty();
        if settings.issuer.is_empty() || settings.audience.is_empty() || !names_database {
            return Err("issuer, audience and database_claim must not be empty".to_owned());
        }
        if settings.database.is_some()
            && !(settings.database_claim.is_empty() && settings.database_prefix.is_empty())
        {
            return Err(
                "database takes the place of database_claim and database_prefix; set one or the other"
                    .to_owned(),
            );
        }
        if settings.database.is_some() && !settings.call_only {
            return Err(
                "database needs call_only, or every user of the provider could read all of it".to_owned(),
            );
        }
        if settings.call_only && settings.admin_claim.is_some() {
            return Err("a token cannot be an admin's with call_only; remove admin_claim".to_owned());
        }
        Ok(Issuer {
            outbound: Outbound::default(),
            failure: Mutex::new(Some("this node has not asked for them yet".to_owned())),
            settings,
            keys: ArcSwap::from_pointee(Keys {
                all: Vec::new(),
                signed: Cache::new(1),
            }),
            fetched: tokio::sync::Mutex::default(),
        })
    }

    /// Fetches the keys with this client.
    pub fn through(self, outbound: Outbound) -> Issuer {
        Issuer { outbound, ..self }
    }

    /// Returns the issuer that a token names, and the token's claims, which are not verified.
    pub(super) fn of<'a>(all: &'a [Arc<Issuer>], token: &str) -> Option<(&'a Arc<Issuer>, Value)> {
        if all.is_empty() || token.len() > TOKEN_BYTES_MAX {
            return None;
        }
        let claims: Value = insecure_decode_claims(token).ok()?;
        Some((
            all.iter().find(|it| claims["iss"] == *it.settings.issuer)?,
            claims,
        ))
    }

    /// Verifies a token with the claims `said` at a time in Unix seconds, and returns its claims in Orion's form.
    pub(super) fn verify(
        &self,
        (token, hash): (&str, TokenHash),
        said: &Value,
        now: u64,
    ) -> Result<Claims, AuthError> {
        let keys = self.keys.load();
        if keys.signed.get(&hash).is_none() {
            keys.check_signature(token)
                .map_err(|error| match self.failure.lock().clone() {
                    Some(why) if error == UNKNOWN_KEY => AuthError::NoKeys(why),
                    _ => error,
                })?;
            keys.signed.insert(hash, ());
        }
        // An access token of Amazon Cognito has no `aud`, and names its application in `client_id`.
        let audience = Audience::deserialize(said.get("aud").unwrap_or(&said["client_id"]));
        if !audience.is_ok_and(|it| it.names().contains(&self.settings.audience)) {
            return Err(AuthError::Invalid(
                "its audience (aud) is not the one that auth.jwks has for its issuer",
            ));
        }
        let claims = self.translate(said)?;
        claims.exp.ok_or(AuthError::Invalid("it has no expiry (exp)"))?;
        claims.check_time(now).map(|()| claims)
    }

    /// Reads the claims that the settings name.
    pub(super) fn translate(&self, said: &Value) -> Result<Claims, AuthError> {
        let settings = &self.settings;
        let is_admin = settings
            .admin_claim
            .as_ref()
            .is_some_and(|name| *claim(said, name) == true);
        let names = Audience::deserialize(claim(said, &settings.database_claim));
        let names = names
            .iter()
            .flat_map(Audience::names)
            .filter(|name| !name.is_empty());
        let names = match &settings.database {
            Some(database) => vec![database.to_string()],
            None => Vec::from_iter(names.map(|name| database_of(&settings.database_prefix, name))),
        };
        if names.is_empty() && !is_admin {
            return Err(AuthError::Invalid(
                "it names no database in the claim that auth.jwks has for its issuer",
            ));
        }
        let right = optional(said, settings.access_claim.as_deref(), "a")?.unwrap_or(Right::Rw);
        Ok(Claims {
            a: Some(if settings.call_only { Right::Call } else { right }),
            procedures: procedures_in(&said["procedures"]),
            p: (!is_admin).then(|| Rights::of(names, right)),
            perm: optional(
                said,
                settings.permissions_claim.as_deref().filter(|_| !is_admin),
                "perm",
            )?,
            admin: is_admin,
            exp: said["exp"].as_f64(),
            nbf: said["nbf"].as_f64(),
            iat: said["iat"].as_f64(),
            ..Claims::default()
        })
    }

    /// Fetches the keys, unless a fetch has begun since this call.
    pub(super) async fn refresh(&self) {
        let asked = Instant::now();
        let mut fetched = self.fetched.lock().await;
        match *fetched {
            Some((began, _)) if began >= asked => return,
            Some((began, _)) => tokio::time::sleep_until(began + PAUSE).await,
            None => {}
        }
        let had_failed = fetched
            .replace((Instant::now(), false))
            .is_some_and(|(_, succeeded)| !succeeded);
        let result = tokio::time::timeout(FETCH_TIMEOUT, self.fetch()).await;
        let result = result.unwrap_or_else(|_| Err(format!("no reply in {} s", FETCH_TIMEOUT.as_secs())));
        let failure = result.as_ref().err().cloned();
        match result {
            Ok(all) => {
                self.keys.store(Arc::new(Keys {
                    all,
                    signed: Cache::new(32_768),
                }));
                fetched.iter_mut().for_each(|(_, succeeded)| *succeeded = true);
            }
            Err(_) if had_failed => {}
            Err(error) => tracing::warn!(
                url = self.settings.url,
                error,
                "cannot fetch an issuer's keys; the known ones stay valid"
            ),
        }
        *self.failure.lock() = failure;
    }

    /// Whether the keys are old, or the last fetch has failed.
    pub(super) fn is_due(&self) -> bool {
        let is_old = |(began, succeeded): (Instant, bool)| !succeeded || began.elapsed() >= REFRESH;
        self.fetched
            .try_lock()
            .is_ok_and(|fetched| fetched.is_none_or(is_old))
    }

    async fn fetch(&self) -> Result<Vec<Key>, String> {
        let request = http::Request::get(&self.settings.url).body(Vec::new());
        let reply = self
            .outbound
            .send(request.map_err(|why| why.to_string())?)
            .await?;
        if !reply.status().is_success() {
            return Err(format!("the provider returned {}", reply.status()));
        }
        let body = outbound::read_body(reply, KEYS_BYTES_MAX).await?;
        let text = orion_api::text::decode(&body).map_err(|why| why.to_string())?;
        let set: Value =
            serde_json::from_str(&text).map_err(|why| format!("the reply is not JSON: {why}"))?;
        let keys = set["keys"].as_array().ok_or("the reply has no list of keys")?;
        Ok(keys.iter().filter_map(Key::of).collect())
    }
}

impl Keys {
    fn check_signature(&self, token: &str) -> Result<(), AuthError> {
        const UNSUPPORTED: AuthError =
            AuthError::Invalid("an issuer's token must be signed with RS256, ES256 or EdDSA");
        let header = jsonwebtoken::decode_header(token).map_err(|_| UNSUPPORTED)?;
        let is_supported = matches!(header.alg, Algorithm::RS256 | Algorithm::ES256 | Algorithm::EdDSA)
            && header.crit.is_none();
        let (message, signature) = token
            .rsplit_once('.')
            .filter(|_| is_supported)
            .ok_or(UNSUPPORTED)?;
        let mut keys = (self.all.iter())
            .filter(|it| it.algorithm == header.alg && (header.kid.is_none() || it.id == header.kid));
        let has_signed = |it: &Key| {
            jsonwebtoken::crypto::verify(signature, message.as_bytes(), &it.key, it.algorithm)
                .unwrap_or(false)
        };
        keys.any(has_signed).then_some(()).ok_or(UNKNOWN_KEY)
    }
}

/// The error after which a fetch may help.
pub(super) const UNKNOWN_KEY: AuthError =
    AuthError::Stranger("it is not signed by a key that its issuer publishes");

/// The claim that a path leads to. A dot is part of a name if a claim has that name, and else separates two names.
pub(super) fn claim<'a>(claims: &'a Value, path: &str) -> &'a Value {
    let below =
        |(dot, _)| Some(claim(claims.get(&path[..dot])?, &path[dot + 1..])).filter(|it| !it.is_null());
    let found = claims
        .get(path)
        .or_else(|| path.rmatch_indices('.').find_map(below));
    found.unwrap_or(&Value::Null)
}

/// The name of the database for a claim's value. A value with characters that no name may have gets its hash as a
/// suffix.
///
/// INVARIANT: different values give different names, so a value that looks like such a name gets a suffix too. Tested
/// by `different_values_of_a_claim_open_different_databases`.
fn database_of(prefix: &str, value: &str) -> String {
    let is_allowed = |c: char| matches!(c, 'a'..='z' | '0'..='9' | '-' | '_' | '.');
    let is_hash = |(_, end): (&str, &str)| end.len() == 16 && end.bytes().all(|it| it.is_ascii_hexdigit());
    if value.chars().all(is_allowed) && !value.rsplit_once("__").is_some_and(is_hash) {
        return [prefix, value].concat();
    }
    let lowered = value
        .chars()
        .map(|c| c.to_ascii_lowercase())
        .skip_while(|c| !c.is_ascii_alphanumeric());
    let readable = String::from_iter(lowered.map(|c| if is_allowed(c) { c } else { '-' }).take(64));
    let hash = Sha256::digest(value)[..8]
        .iter()
        .fold(0u64, |hash, byte| hash << 8 | u64::from(*byte));
    format!("{prefix}{readable}__{hash:016x}")
}

/// A claim that is configured must be present, or a provider's mistake would grant everything.
fn optional<T: DeserializeOwned>(
    claims: &Value,
    configured: Option<&str>,
    default: &str,
) -> Result<Option<T>, AuthError> {
    match Option::deserialize(claim(claims, configured.unwrap_or(default))) {
        Ok(value) if value.is_some() || configured.is_none() => Ok(value),
        _ => Err(AuthError::Invalid(
            "its claim for the access or the permissions is missing or malformed",
        )),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn different_values_of_a_claim_open_different_databases() {
        assert_eq!(database_of("t-", "acme.eu"), "t-acme.eu");
        let encoded = database_of("", "org_9ybsU1");
        let values = [
            "org_9ybsU1",
            "org_9ybsu1",
            "ORG_9ybsU1",
            &encoded,
            "auth0|7",
            "auth0-7",
            "Zürich",
            "東京",
        ];
        let names = std::collections::BTreeSet::from(values.map(|it| database_of("t-", it)));
        assert_eq!(names.len(), values.len());
        assert!(
            names
                .iter()
                .all(|it| it.parse::<orion_api::DatabaseName>().is_ok()),
            "{names:?}"
        );
    }

    #[test]
    fn a_path_reaches_claims_below_dotted_names() {
        let claims = serde_json::json!({"a.b": {"c": 1, "d.e": {"f": 2}}, "a": {"b": {"g": 3}}});
        let found = ["a.b.c", "a.b.d.e.f", "a.b.g", "a.b.x"].map(|path| claim(&claims, path).as_u64());
        assert_eq!(found, [Some(1), Some(2), Some(3), None]);
    }
}
