//! A [`Caller`] is what a client states besides its work: a database, a token and how fresh reads must be.

use crate::hrana::Target;
use crate::hrana::token::{self, TokenError};
use orion_api::hrana::ReadPolicy;
use orion_api::{Code, DatabaseId, Version};
use orion_engine::database::{Allowance, Error, RequestOptions};
use std::sync::Arc;
use std::time::Duration;

/// The names under which a caller's statements travel, from HTTP clients and between nodes.
#[allow(missing_docs, reason = "docs/reference/http-api.md describes them")]
pub mod fields {
    pub const NAMESPACE: &str = "x-namespace";
    pub const NAMESPACE_BIN: &str = "x-namespace-bin";
    pub const DATABASE_ID: &str = "x-orion-database-id";
    pub const READ_POLICY: &str = "x-orion-read-policy";
    pub const SESSION_TOKEN: &str = "x-orion-session-token";
    pub const MIN_APPLIED: &str = "x-orion-min-applied-index";
    pub const READ_TIMEOUT: &str = "x-orion-read-timeout-ms";
    pub const MAX_STALENESS: &str = "x-orion-max-staleness-ms";
    pub const REGION: &str = "x-orion-region";
    pub const STATEMENT_TIME: &str = "x-orion-statement-time-ms";
    pub const ADMIN_AUTHORIZATION: &str = "x-orion-admin-authorization";
    pub const MORE_ROWS: &str = "x-orion-more-rows";
    pub const HOPS: &str = "x-orion-hops";
    pub const CODE: &str = "x-orion-code";
    pub const TRACE_PARENT: &str = "traceparent";
    pub const TRACE_STATE: &str = "tracestate";
}

/// The longest read timeout that a caller can set.
const READ_TIMEOUT_MAX: Duration = Duration::from_secs(60);

/// A client's claims. It has no `Debug`, because it holds the token.
///
/// A statement that its protocol could not parse is kept as an error, and is reported only once the token is
/// accepted.
#[derive(Clone)]
pub struct Caller {
    /// The name of the database. Without one, the host, the token or the node's default decides.
    pub name: Result<Option<String>, Error>,
    /// The host that the client has connected to, with or without a port.
    pub host: Option<String>,
    /// The id that the database must have.
    pub id: Option<DatabaseId>,
    /// The token.
    pub token: Option<String>,
    /// An admin's token, which lifts the limits of a request that asks for that, and does nothing else.
    pub admin_token: Option<String>,
    /// What it asks of reads.
    pub preferences: Result<Preferences, Error>,
    /// Whether its route serves tokens that may only call procedures.
    pub entrance: Entrance,
}

/// Which tokens a route admits.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum Entrance {
    /// All but those that may only call procedures.
    #[default]
    General,
    /// Those too. The route must heed [`Authorized::take_calls`](crate::Authorized::take_calls).
    Procedures,
}

impl Caller {
    /// A caller without preferences.
    pub fn new(name: Option<&str>, token: Option<&str>) -> Caller {
        Caller {
            name: Ok(name.map(str::to_owned)),
            host: None,
            id: None,
            token: token.map(str::to_owned),
            admin_token: None,
            preferences: Ok(Preferences::default()),
            entrance: Entrance::General,
        }
    }
}

/// The options that a caller can choose. The database's defaults apply to those that it omits.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Preferences {
    /// The read policy.
    pub read_policy: Option<ReadPolicy>,
    /// The token of an earlier reply, whose state a read must include.
    pub session_token: Option<String>,
    /// The version that the database must have reached.
    pub min_applied: Option<Version>,
    /// How long a read may wait for that.
    pub read_timeout: Option<Duration>,
    /// The oldest state that a read accepts.
    pub max_staleness: Option<Duration>,
    /// The client's region, for placement.
    pub region: Option<Arc<str>>,
    /// More than the usual limits.
    pub allowance: Option<Allowance>,
}

impl Preferences {
    /// A staleness bound or a session token implies a policy. A session token is honored under every policy.
    pub(crate) fn policy(&self, default: ReadPolicy) -> ReadPolicy {
        match self.read_policy {
            Some(named) => named,
            None if self.max_staleness.is_some() => ReadPolicy::BoundedStaleness,
            None if self.session_token.is_some() => ReadPolicy::Session,
            None => default,
        }
    }

    /// The options of a request to `database`, before its token is considered.
    pub fn options(&self, database: &impl Target) -> Result<RequestOptions, Error> {
        let decode = |text| token::decode(text, database.id(), database.secret());
        let session = self.session_token.as_deref().map(decode).transpose();
        let default = database.read_policy();
        let default_bound =
            (default == ReadPolicy::BoundedStaleness).then_some(RequestOptions::MAX_STALENESS);
        Ok(RequestOptions {
            read_policy: self.policy(default),
            session: session.map_err(|error| refuse_token(error, database))?,
            min_applied: self.min_applied,
            read_timeout: (self.read_timeout)
                .map_or(RequestOptions::READ_TIMEOUT, |it| it.min(READ_TIMEOUT_MAX)),
            max_staleness: self.max_staleness.or(default_bound),
            region: self.region.clone(),
            allowance: self.allowance,
            ..RequestOptions::default()
        })
    }
}

/// INVARIANT: the session token may belong to a newer database with this name, so only the leader's rejection
/// is final. Tested by `a_member_that_lags_refuses_no_token_of_a_newer_database`.
fn refuse_token(error: TokenError, database: &impl Target) -> Error {
    let may_be_newer = matches!(error, TokenError::OtherDatabase | TokenError::Forged);
    let message = format!("header {}: {error}", fields::SESSION_TOKEN);
    Error {
        elsewhere: database.leader_elsewhere().filter(|_| may_be_newer),
        ..Error::new(Code::InvalidRequest, message)
    }
}

/// A W3C trace context.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TraceContext {
    /// The value of `traceparent`.
    pub parent: Option<String>,
    /// The value of `tracestate`.
    pub state: Option<String>,
}

impl TraceContext {
    /// Reads the context from fields that `get` looks up by name.
    pub fn read<'a>(get: impl Fn(&str) -> Option<&'a str>) -> TraceContext {
        TraceContext {
            parent: get(fields::TRACE_PARENT).map(str::to_owned),
            state: get(fields::TRACE_STATE).map(str::to_owned),
        }
    }

    /// The name and the value of each field that is set.
    pub fn fields(&self) -> impl Iterator<Item = (&'static str, &str)> {
        let all = [
            (fields::TRACE_PARENT, &self.parent),
            (fields::TRACE_STATE, &self.state),
        ];
        all.into_iter()
            .filter_map(|(name, value)| Some((name, value.as_deref()?)))
    }
}
