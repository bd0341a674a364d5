//! A request whose token was accepted for a database on this node.

use crate::admission::refused;
use crate::auth::{Calls, Identity, ONLY_CALLS};
use crate::hrana::token;
use crate::procedure::Unit;
use crate::{Admitted, Called, Caller, Entrance, Error, Part, Procedure, Sessions, call, cohort};
use bytes::Bytes;
use futures::future::BoxFuture;
use orion_api::hrana::ReadPolicy;
use orion_api::permissions::Action;
use orion_core::memory_pool::Reservation;
use orion_engine::database::{Access, Database, IdempotencyKey, Position, RequestOptions};
use std::pin::pin;
use std::sync::Arc;

/// The right to run one request.
pub struct Authorized {
    pub(crate) sessions: Arc<Sessions>,
    pub(crate) caller: Arc<Caller>,
    pub(crate) admitted: Admitted<Arc<Database>>,
    pub(crate) key: Option<IdempotencyKey>,
}

impl Authorized {
    /// Wraps what `sessions` has admitted for `caller`. `key` applies to the first procedure that writes.
    pub fn new(
        sessions: Arc<Sessions>,
        caller: Caller,
        admitted: Admitted<Arc<Database>>,
        key: Option<IdempotencyKey>,
    ) -> Authorized {
        let caller = Arc::new(caller);
        Authorized {
            sessions,
            caller,
            admitted,
            key,
        }
    }

    /// The request's database.
    pub fn database(&self) -> &Arc<Database> {
        &self.admitted.database
    }

    /// The name under which the database was found.
    pub fn name(&self) -> &str {
        &self.admitted.name
    }

    /// The request's client, for calls to other members on its behalf.
    pub fn caller(&self) -> &Caller {
        &self.caller
    }

    /// The token's access and the request's read policy.
    pub fn options(&mut self) -> &mut RequestOptions {
        &mut self.admitted.options
    }

    /// The request's idempotency key, until a procedure has used it.
    pub fn key(&mut self) -> &mut Option<IdempotencyKey> {
        &mut self.key
    }

    /// The claims of the request's token.
    pub fn identity(&self) -> Identity {
        Identity::of(self.caller.token.as_deref())
    }

    /// Returns the procedures that the token may call, if it may do nothing else. Its request runs nothing
    /// until a handler has taken them, and that handler must enforce them.
    pub fn take_calls(&mut self) -> Option<Arc<Calls>> {
        self.admitted.calls.take()
    }

    /// Fails for a token that may only call procedures.
    pub fn refuse_calls(&self) -> Result<(), Error> {
        match self.admitted.calls {
            Some(_) => Err(refused(ONLY_CALLS)),
            None => Ok(()),
        }
    }

    /// Fails if the database is blocked or the token may not read all of it, for a request that runs no
    /// statement.
    pub fn check_block(&self) -> Result<(), Error> {
        self.admitted.options.check_all_tables(&[Action::DataRead])?;
        self.admitted.database.check_reads(&self.admitted.options)
    }

    /// Runs a procedure on this node.
    pub async fn call<P: Procedure>(&mut self, procedure: P) -> Result<Called<P::Output>, Error> {
        self.refuse_calls()?;
        let Admitted {
            database, options, ..
        } = &mut self.admitted;
        options.check_all_tables(match procedure.access() {
            _ if procedure.keeps_to_rights() => &[],
            Access::Read => &[Action::DataRead],
            Access::Write => &Action::DATA,
        })?;
        let options = &mut options.clone();
        options.idempotency = self.key.take_if(|_| procedure.access() == Access::Write);
        let _permit = self.sessions.permit(database, None)?;
        let reservation = self.sessions.service.new_reservation(database);
        let called = cohort::stage(pin!(call(database, procedure, options, reservation))).await;
        // The body is charged once.
        self.admitted.options.body_bytes = 0;
        called
    }

    /// Runs a procedure in the write transaction of a baton, or else in a new one. Returns the next baton
    /// while the transaction is open. An error rolls all of it back, and so does closing the baton's stream.
    pub async fn call_within<P: Procedure>(
        &mut self,
        baton: Option<&str>,
        part: Part,
        procedure: P,
    ) -> Result<(Called<P::Output>, Option<String>), Error> {
        self.refuse_calls()?;
        let Admitted {
            database, options, ..
        } = &self.admitted;
        options.check_all_tables(&Action::DATA)?;
        let (_permit, service) = (self.sessions.permit(database, baton)?, &self.sessions.service);
        let unit = Unit::new(
            database,
            procedure,
            Some(part),
            options,
            service.new_reservation(database),
        );
        let (finished, baton) = service.transact(database, baton, unit, options).await?;
        Ok((Unit::outcome(finished)?, baton))
    }

    /// Makes the request see at least the state of a session token. A token of another database is ignored.
    pub fn see_at_least(&mut self, session_token: &str) {
        let Admitted {
            database, options, ..
        } = &mut self.admitted;
        let seen = token::decode(session_token, database.id(), database.secret()).ok();
        if seen.is_some() && !options.read_policy.is_linearizable() {
            let all = seen.into_iter().chain(options.session);
            options.session = all.max_by_key(|position| (position.epoch, position.version));
            options.read_policy = ReadPolicy::Session;
        }
    }

    /// A token that lets a later request see at least the state `seen`.
    pub fn session_token(&self, seen: Position) -> String {
        token::encode(seen, self.admitted.database.secret())
    }
}

/// The calls that a protocol accepts from its front ends on other nodes. A call carries its client's token,
/// and gets no more access than that.
///
/// Nodes of different releases call each other, so an incompatible body needs a new route.
pub trait Endpoints: Send + Sync + 'static {
    /// The names of the calls, as paths below `/_orion/`.
    fn routes(&self) -> &'static [&'static str];

    /// Which tokens those routes admit.
    fn entrance(&self) -> Entrance {
        Entrance::General
    }

    /// Answers a call to one of those routes.
    fn answer<'a>(
        &'a self,
        route: &'static str,
        request: &'a mut Authorized,
        body: Bytes,
    ) -> BoxFuture<'a, Result<Output, Error>>;
}

/// The answer to a call.
pub enum Output {
    /// The result of a procedure.
    Called(Called<Vec<u8>>),
    /// A short answer that has read nothing.
    Bytes(Bytes),
}

impl Output {
    pub(crate) fn into_parts(self, sessions: &Sessions) -> (Bytes, Option<Position>, Reservation) {
        match self {
            Output::Called(called) => (called.output.into(), Some(called.seen), called.reservation),
            Output::Bytes(bytes) => (bytes, None, Reservation::of(sessions.service.replies())),
        }
    }
}
