//! The body that creates or changes a bucket.

use super::invalid;
use super::request::Request;
use crate::peer::Credentials;
use crate::state::Type;
use crate::store::peers::{self, Peer};
use crate::store::{Bucket, Consistency};
use orion_api::Code;
use orion_session::{Abort, Transaction};
use orion_web::HttpError;
use serde::{Deserialize, Deserializer};

const NAME_BYTES_MAX: usize = 128;

/// LIMIT: a peer's token and CA certificates together. The worker reads them in each pass.
const CREDENTIALS_BYTES_MAX: usize = 16 << 10;

/// Checked settings. `None` leaves a setting as it is.
pub(super) struct Settings {
    pub name: String,
    pub kind: Option<Type>,
    ttl_seconds: Option<Option<u32>>,
    consistency: Option<Consistency>,
    peers: Option<Vec<Peer>>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
struct Body {
    name: Option<String>,
    #[serde(rename = "type")]
    kind: Option<Type>,
    #[serde(default, deserialize_with = "present")]
    ttl_seconds: Option<Option<serde_json::Value>>,
    consistency: Option<Consistency>,
    #[serde(default, deserialize_with = "present")]
    peers: Option<Option<Vec<PeerBody>>>,
}

#[derive(Deserialize)]
#[serde(untagged, deny_unknown_fields)]
#[serde(expecting = "a peer must be a URL, or an object with `url` and optionally `token` and `ca`")]
enum PeerBody {
    Url(String),
    Object {
        url: String,
        token: Option<String>,
        ca: Option<String>,
    },
}

/// Tells a field that is `null` from one that is missing.
pub(super) fn present<'de, D: Deserializer<'de>, T: Deserialize<'de>>(
    field: D,
) -> Result<Option<T>, D::Error> {
    T::deserialize(field).map(Some)
}

impl Settings {
    /// Parses the request's body, and registers the database for the background work that it implies.
    pub async fn receive(request: &mut Request) -> Result<Settings, HttpError> {
        let body: Body = request.parse()?;
        let name = body.name.unwrap_or_else(|| request.bucket.clone());
        if !request.bucket.is_empty() && name != request.bucket {
            return Err(invalid("a bucket's name cannot be changed"));
        }
        check_name(&name)?;
        let peers = body.peers.map(Option::unwrap_or_default);
        let settings = Settings {
            kind: body.kind,
            ttl_seconds: body.ttl_seconds.map(ttl_seconds).transpose()?,
            consistency: body.consistency,
            peers: peers.map(|peers| seal(request, &name, peers)).transpose()?,
            name,
        };
        if settings.has_peers() || settings.ttl_seconds.flatten().is_some() {
            request.need_worker().await?;
        }
        Ok(settings)
    }

    fn has_peers(&self) -> bool {
        self.peers.as_ref().is_some_and(|peers| !peers.is_empty())
    }

    pub fn save(&self, transaction: &mut Transaction<'_>, mut bucket: Bucket) -> Result<(), Abort> {
        if self.kind.is_some_and(|kind| kind != bucket.kind) {
            return Err(Abort::new(
                Code::InvalidRequest,
                "a bucket's type cannot be changed",
            ));
        }
        if let Some(ttl_seconds) = self.ttl_seconds {
            bucket.ttl_seconds = ttl_seconds;
            // A new number wakes the senders, which then read the TTL.
            bucket.advance(transaction)?;
        }
        bucket.consistency = self.consistency.unwrap_or(bucket.consistency);
        bucket.is_shared |= self.has_peers();
        if let Some(peers) = &self.peers {
            peers::replace(transaction, &bucket.name, peers)?;
        }
        bucket.save(transaction)
    }
}

fn check_name(name: &str) -> Result<(), HttpError> {
    let is_plain = name
        .bytes()
        .all(|byte| byte.is_ascii_alphanumeric() || b"-_.".contains(&byte));
    if is_plain && name.starts_with(char::is_alphanumeric) && name.len() <= NAME_BYTES_MAX {
        return Ok(());
    }
    Err(invalid(format!(
        "a bucket's name must have 1 to {NAME_BYTES_MAX} ASCII letters, digits, `-`, `_` and `.`, and start \
         with a letter or digit"
    )))
}

fn ttl_seconds(value: Option<serde_json::Value>) -> Result<Option<u32>, HttpError> {
    match value.map(serde_json::from_value).transpose() {
        Ok(Some(0)) | Err(_) => Err(invalid(format!(
            "ttl_seconds must be null or an integer from 1 to {}",
            u32::MAX
        ))),
        Ok(seconds) => Ok(seconds),
    }
}

fn seal(request: &Request, bucket: &str, peers: Vec<PeerBody>) -> Result<Vec<Peer>, HttpError> {
    let (database, mut sealed) = (request.database(), Vec::<Peer>::new());
    // One too many is enough for the store to refuse the list.
    for peer in peers.into_iter().take(peers::PEERS_MAX + 1) {
        let (url, credentials) = match peer {
            PeerBody::Url(url) => (url, Credentials::default()),
            PeerBody::Object { url, token, ca } => (url, Credentials { token, ca }),
        };
        let url = request.background.allowed.check(&url).map_err(invalid)?;
        if sealed.iter().any(|peer| peer.url == url) {
            return Err(invalid(format!("the peer {url} is listed twice")));
        }
        let peer = credentials
            .seal(database.secret(), database.first_id(), bucket, url)
            .map_err(invalid)?;
        if peer.credentials.len() > CREDENTIALS_BYTES_MAX {
            return Err(invalid(format!(
                "a peer's token and ca must fit into {CREDENTIALS_BYTES_MAX} bytes"
            )));
        }
        sealed.push(peer);
    }
    Ok(sealed)
}
