//! [`RequestOptions`]: the read policy, idempotency key and authorization that accompany a request's
//! statements.

use super::{Error, Position, ViewScope};
use orion_api::Code;
use orion_api::Version;
use orion_api::hrana::ReadPolicy;
use orion_api::permissions::Action;
use orion_core::entry::TokenKeys;
use orion_sqlite::sql::{Access, Allowance, Rights, Write};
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
    /// Whether to run the request or only describe it.
    ///
    /// INVARIANT: the code that builds units (`hrana::Service`) runs no statement that is only to be
    /// described.
    pub purpose: Purpose,
    /// What the token allows.
    ///
    /// INVARIANT: a read-only unit never gets the write lock and never runs on a writer's connection,
    /// whatever its statements are.
    pub access: Access,
    /// How the request was authorized.
    pub admission: Admission,
    /// Bytes of the body that it came in, which its database pays for.
    pub body_bytes: u64,
    /// The number of clients' requests that the unit combines, for usage.
    pub requests: u32,
    /// The region that the request comes from, as its client or a proxy names it.
    pub region: Option<Arc<str>>,
    /// Which rows of the system views the token may see.
    pub view_scope: ViewScope,
    /// What it asks for beyond the usual limits. The database grants time only up to its maximum.
    pub allowance: Option<Allowance>,
    /// Whether its client can fetch the rows of a large result in parts.
    pub fetches_rows: bool,
    /// Whether its queries may read earlier states.
    pub may_read_past: bool,
    /// The token's rights by table, if it has them.
    pub rights: Option<Arc<Rights>>,
    /// Where its writes are reported, if they are audited.
    pub audit: Option<Audit>,
    /// In a fleet: completes `database_usage` for a request that may see all databases.
    pub fleet_usage: Option<crate::views::FleetUsage>,
}

/// Receives the writes of a unit when it ends, and whether its client gets a reply. Without a reply, they may
/// or may not have been committed.
#[derive(Clone)]
pub struct Audit(pub Arc<Report>);

type Report = dyn Fn(Vec<Write>, bool) + Send + Sync;

impl std::fmt::Debug for Audit {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Audit")
    }
}

impl PartialEq for Audit {
    fn eq(&self, other: &Audit) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Audit {}

impl RequestOptions {
    /// How long a read waits where the request does not say.
    pub const READ_TIMEOUT: Duration = Duration::from_millis(1000);
    /// How old reads of bounded staleness may be where nobody says it.
    pub const MAX_STALENESS: Duration = Duration::from_secs(10);
    /// The longest key.
    pub const IDEMPOTENCY_KEY_BYTES_MAX: usize = 512;

    /// Fails unless the token may do these actions on all tables. Work that is not a client's SQL needs that.
    pub fn check_all_tables(&self, actions: &[Action]) -> Result<(), Error> {
        let Some(rights) = &self.rights else { return Ok(()) };
        let checked = actions
            .iter()
            .try_for_each(|action| rights.permissions().check(*action, None));
        checked.map_err(|why| Error::new(Code::AuthForbidden, why))
    }

    /// Whether the request counts as usage, and meets blocks and quotas. The server's own work does not, nor
    /// does an admin's migration or vacuum.
    pub fn is_metered(&self) -> bool {
        matches!(self.admission, Admission::Token { .. }) && self.allowance != Some(Allowance::Unlimited)
    }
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
            requests: 1,
            region: None,
            view_scope: ViewScope::Database,
            allowance: None,
            fetches_rows: false,
            may_read_past: false,
            rights: None,
            audit: None,
            fleet_usage: None,
        }
    }
}

/// How a request was authorized.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub enum Admission {
    /// The request is internal to the node and needs no token.
    #[default]
    Within,
    /// A token.
    Token {
        /// The database's own keys at the time of the check.
        keys: Option<Arc<TokenKeys>>,
        /// Called again after the request has waited, if its client can make the wait long.
        recheck: Option<Recheck>,
    },
}

/// Returns the access that a request's token grants now, given the database's own keys.
#[derive(Clone)]
pub struct Recheck(Arc<Question>);

type Question = dyn Fn(Option<&TokenKeys>) -> Result<Access, Error> + Send + Sync;

impl Recheck {
    /// Wraps the function that checks the token.
    pub fn new(ask: impl Fn(Option<&TokenKeys>) -> Result<Access, Error> + Send + Sync + 'static) -> Recheck {
        Recheck(Arc::new(ask))
    }

    /// Runs the check.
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

impl IdempotencyKey {
    /// The start of the keys of tokens that may only call procedures. Those get half of a database's keys, so
    /// that users cannot use up the keys of its backend. No header can hold this character.
    pub const OF_CALL: &str = "\0";
}

/// Whether a request is run or only described.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Purpose {
    /// Run the request and return its results.
    #[default]
    Run,
    /// Return no results. Succeed if SQLite reports that the request could change nothing, and fail
    /// otherwise.
    Look,
}
