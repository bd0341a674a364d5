//! What a request asks of the database layer beyond its statements: how fresh its reads must be, and under
//! which key it is to be remembered.

use super::{Error, Position};
use orion_api::Version;
use orion_api::hrana::ReadPolicy;
use orion_core::entry::TokenKeys;
use orion_sqlite::sql::Access;
use std::sync::Arc;
use std::time::Duration;

/// Options of one unit.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct RequestOptions {
    /// Which reads it accepts.
    pub read_policy: ReadPolicy,
    /// Under `session`: at least as new as this.
    pub session: Option<Position>,
    /// At least this version of the database, as `freshness.applied` of a reply says it.
    pub min_applied: Option<Version>,
    /// How long a read may wait until its policy holds.
    pub read_timeout: Duration,
    /// Under `bounded_staleness`: at most this old.
    pub max_staleness: Option<Duration>,
    /// Remember the reply under this key.
    pub idempotency: Option<IdempotencyKey>,
    /// What is to come of it. INVARIANT: who makes units of requests (`hrana::Service`) runs nothing that is only looked at.
    pub purpose: Purpose,
    /// What the token allows. INVARIANT: a unit that may only read never gets the writer's turn and never
    /// runs on a writer's connection, whatever its statements are.
    pub access: Access,
    /// What it was let in by.
    pub admission: Admission,
    /// Bytes of the body that it came in, which its database pays for.
    pub body_bytes: u64,
}

impl RequestOptions {
    /// How long a read waits where the request does not say.
    pub const READ_TIMEOUT: Duration = Duration::from_millis(1000);
    /// How old reads of bounded staleness may be where nobody says it.
    pub const MAX_STALENESS: Duration = Duration::from_secs(10);
    /// The longest key.
    pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 512;
}

impl Default for RequestOptions {
    fn default() -> RequestOptions {
        RequestOptions {
            read_policy: ReadPolicy::Strong,
            session: None,
            min_applied: None,
            read_timeout: RequestOptions::READ_TIMEOUT,
            max_staleness: None,
            idempotency: None,
            purpose: Purpose::Run,
            access: Access::Write,
            admission: Admission::Within,
            body_bytes: 0,
        }
    }
}

/// What a request was let in by.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Admission {
    /// It comes from within the node, which asks itself for no token.
    #[default]
    Within,
    /// A token.
    Token {
        /// The keys that the database had of its own then.
        keys: Option<Arc<TokenKeys>>,
        /// Asked after the request's waits, where its client can make those long.
        recheck: Option<Recheck>,
    },
}

/// Says what a request's token allows now, where the database has these keys of its own.
#[derive(Clone)]
pub struct Recheck(Arc<Question>);

type Question = dyn Fn(Option<&TokenKeys>) -> Result<Access, Error> + Send + Sync;

impl Recheck {
    /// By this question.
    pub fn new(ask: impl Fn(Option<&TokenKeys>) -> Result<Access, Error> + Send + Sync + 'static) -> Recheck {
        Recheck(Arc::new(ask))
    }

    /// The answer.
    pub fn access(&self, keys: Option<&TokenKeys>) -> Result<Access, Error> {
        (self.0)(keys)
    }
}

impl PartialEq for Recheck {
    fn eq(&self, other: &Recheck) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Recheck {}

impl std::fmt::Debug for Recheck {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Recheck").finish_non_exhaustive()
    }
}

/// A client's name for one write, so that a retry is not a second one.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct IdempotencyKey {
    /// At most [`RequestOptions::IDEMPOTENCY_KEY_BYTES_MAX`] bytes; its scope is the database.
    pub key: String,
    /// Hash of the request in canonical form: the same key with another is a conflict.
    pub request_hash: [u8; 32],
}

/// What is to come of a request.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// Its results.
    #[default]
    Run,
    /// An answer without results if it could change nothing, else an error. SQLite says which.
    Look,
}
