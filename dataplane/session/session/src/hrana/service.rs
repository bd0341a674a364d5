//! Runs pipelines and cursors. [`Service`] takes the stream of a baton, builds the [`Unit`], runs it on a
//! suitable connection, and returns the stream with a new baton.
//!
//! A pipeline that has no baton and ends with `close` never gets a stream. A pipeline that stays open gets a
//! stream number. It gets a connection only when a statement would leave state that a later request could see
//! (see `unit`). A pipeline with an idempotency key never gets a stream either: it applies completely or not
//! at all.
//!
//! An error from this module ends the stream, as Hrana's specification requires for HTTP errors. A client
//! that disconnects drops the future, which also ends the stream.
//!
//! A result reserves reply memory as its rows are produced, on an SQL thread that must not wait. If the pool
//! is exhausted, the statement is undone: a read-only request waits for memory and runs again, and a write or
//! a statement on a stream fails with `ORION_OVERLOADED`. Waiting after the commit instead would force a
//! choice between unbounded memory and a false error.

mod blobs;
mod counters;
mod past;
mod recovery;
mod spools;
pub(crate) mod transactions;

pub use blobs::BlobCounts;
pub use blobs::{BlobRequest, BlobResult, BlobStream};

use super::baton::Holds;
use super::dry_run::DryRun;
use super::permits::{ConnectionPermit, ConnectionPermits, Full};
use super::plan::{Plan, Task};
use super::request_hash::request_hash;
use super::streams::{IdleState, Kept, Lease, StreamError, StreamLimits, Streams};
use super::target::{StreamTarget, Target};
use super::texts::{Stored, Texts};
use super::unit::{Placement, RESULT_BYTES, Unit, pool_exhausted};
use bytes::Bytes;
use counters::LostCounters;
use orion_api::hrana::{self, Batch, Outcome, PipelineRequest, ReadPolicy};
use orion_api::{Code, DatabaseId, Kind, NodeId};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{
    Access, Error, Finished, ForwardTo, IdempotencyKey, Position, Purpose, Recorded, RequestOptions, Work,
    WorkResult,
};
use parking_lot::Mutex;
use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Runs pipelines; one for a node.
pub struct Service<T: Target> {
    replies: Arc<MemoryPool>,
    streams: Streams<Stream<T::Stream>>,
    permits: ConnectionPermits,
    texts: Arc<Stored>,
    blob_counts: Mutex<BlobCounts>,
    views: Option<past::Views<T>>,
}

/// The result of a pipeline.
#[derive(Debug)]
pub struct Answer {
    /// For the next request; none if the stream is closed.
    pub baton: Option<String>,
    /// The results.
    pub outcomes: Outcomes,
    /// The newest state that the pipeline read or wrote.
    pub seen: Position,
    /// Bound on the age of what was read.
    pub staleness: Duration,
    /// What became of the idempotency key.
    pub idempotency: Option<Recorded>,
    /// The reservation for the results in the memory pool for replies.
    pub share: Reservation,
}

/// Results of a pipeline.
#[derive(Debug)]
pub enum Outcomes {
    /// The results of this run, one for each request.
    Fresh(Vec<Outcome>),
    /// The results of an earlier run with the same idempotency key, as the JSON array that was sent then.
    Stored(Bytes),
}

impl Outcomes {
    /// The outcomes as values. Those of an earlier run with the same idempotency key are stored as JSON.
    pub fn into_values(self) -> Result<Vec<Outcome>, Error> {
        match self {
            Outcomes::Fresh(outcomes) => Ok(outcomes),
            Outcomes::Stored(reply) => serde_json::from_slice(&reply).map_err(|error| {
                Error::new(
                    orion_api::Code::HranaProtoError,
                    format!("the body is not a stored reply: {error}"),
                )
            }),
        }
    }
}

/// When a stream that stays open gets a baton.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Batons {
    /// Always, because an HTTP client takes a missing baton for the end of its stream.
    Always,
    /// Only if the stream has state. A stream without state is no different from a new one.
    ForState,
}

/// What a stream keeps.
struct Stream<S> {
    connection: Option<Connected<S>>,
    texts: Texts,
    lost: LostCounters,
    spooled: Option<spools::Spooled>,
}

struct Connected<S> {
    stream: S,
    blobs: blobs::Handles,
    _permit: ConnectionPermit,
}

impl<S: StreamTarget> Kept for Stream<S> {
    fn idle_state(&self) -> IdleState {
        match &self.connection {
            None if self.texts.is_empty() && self.spooled.is_none() => IdleState::Empty,
            None => IdleState::Unconnected,
            Some(connected) if connected.stream.is_autocommit() => IdleState::Connected,
            Some(_) => IdleState::Transaction,
        }
    }

    fn holds(&self) -> Holds {
        match &self.connection {
            _ if !self.texts.is_empty() || self.spooled.is_some() => Holds::State,
            None if self.lost == LostCounters::None => Holds::Nothing,
            None => Holds::Counters,
            Some(connected) if connected.holds_only_counters() => Holds::Counters,
            Some(_) => Holds::State,
        }
    }
}

impl<S: StreamTarget> Connected<S> {
    fn holds_only_counters(&self) -> bool {
        self.blobs.is_empty() && self.stream.holds_only_counters()
    }
}

impl<S> Stream<S> {
    fn new(texts: Texts) -> Stream<S> {
        Stream {
            connection: None,
            texts,
            lost: LostCounters::None,
            spooled: None,
        }
    }
}

impl<S: StreamTarget> Stream<S> {
    fn holds_turn(&self) -> bool {
        self.connection
            .as_ref()
            .is_some_and(|connected| connected.stream.holds_turn())
    }

    /// Closes a connection that can no longer write and holds only counters, so that the request can follow
    /// the leader or the database.
    fn leave_stranded_connection(&mut self) {
        let is_useless = |it: &mut Connected<S>| it.stream.is_stranded() && it.holds_only_counters();
        if self.connection.take_if(is_useless).is_some() {
            self.lost = LostCounters::All;
        }
    }
}

impl<T: Target> Service<T> {
    /// Creates a service without streams. All results share the memory pool `replies`.
    pub fn new(node: NodeId, limits: StreamLimits, replies: Arc<MemoryPool>) -> Service<T> {
        Service {
            replies,
            streams: Streams::new(node, limits),
            permits: ConnectionPermits::new(limits.connected_per_node, limits.connected_per_database),
            texts: Arc::default(),
            blob_counts: Mutex::default(),
            views: None,
        }
    }

    /// The memory pool for replies that clients have not read yet.
    pub fn replies(&self) -> &Arc<MemoryPool> {
        &self.replies
    }

    /// Returns an empty reservation in that pool for one request.
    pub fn new_reservation(&self, database: &T) -> Reservation {
        Reservation::for_database(&self.replies, Some(database.id()))
    }

    /// The limits of streams.
    pub fn limits(&self) -> &StreamLimits {
        self.streams.limits()
    }

    /// Returns an empty set of SQL texts that counts toward the node's limit. The texts of all databases that
    /// are not on this node count as those of one.
    pub fn new_texts(&self, database: Option<DatabaseId>) -> Texts {
        Texts::of(&self.texts, database.unwrap_or(DatabaseId::from_bytes([0; 16])))
    }

    /// Whether the baton's stream is idle in a transaction, or has state on another node.
    pub fn may_be_in_transaction(&self, database: &T, baton: &str) -> bool {
        self.streams
            .may_be_in_transaction(baton, database.id(), database.secret())
    }

    /// Open streams, with and without a connection.
    pub fn stream_count(&self) -> usize {
        self.streams.count()
    }

    /// Streams that hold a connection.
    pub fn connected_count(&self) -> usize {
        self.permits.total()
    }

    /// Ends the streams that were idle for too long, and returns their number. Call this every few seconds.
    pub fn expire(&self, now: Instant, is_dropped: impl Fn(DatabaseId) -> bool) -> usize {
        self.streams.expire(now, is_dropped)
    }

    /// Runs the requests of a pipeline.
    pub fn pipeline(
        &self,
        database: &T,
        request: PipelineRequest,
        options: &RequestOptions,
    ) -> impl Future<Output = Result<Answer, Error>> {
        self.pipeline_with(database, request, options, Batons::Always)
    }

    /// Like [`Service::pipeline`], with a choice of when the answer has a baton.
    pub async fn pipeline_with(
        &self,
        database: &T,
        request: PipelineRequest,
        options: &RequestOptions,
        batons: Batons,
    ) -> Result<Answer, Error> {
        if options.purpose == Purpose::Look {
            let plan = Plan::new(request.requests, &mut Texts::default());
            return self.dry_run(database, request.baton.as_deref(), plan).await;
        }
        if let [hrana::Request::FetchRows] = request.requests[..] {
            database.check_reads(options)?;
            return Box::pin(self.fetch_rows(database, request.baton.as_deref())).await;
        }
        let (lease, mut stream) = match self.stream(database, request.baton.as_deref(), options).await {
            Ok(lent) => lent,
            Err(error) => {
                return Box::pin(self.without_stream(database, request, options, batons, error)).await;
            }
        };
        let holds_nothing = stream.texts.is_empty() && stream.connection.is_none();
        if stream.texts.is_empty() && matches!(request.requests.last(), Some(hrana::Request::Close)) {
            // Clients send batches this way. The texts end with the request, so the node's limit on stored
            // texts does not apply.
            stream.texts = Texts::default();
        }
        let plan = Plan::new(request.requests, &mut stream.texts);
        let keeps_texts = !plan.closes && !stream.texts.is_empty();
        // Stored texts would bind the stream to this follower, where it could never write or open a
        // transaction. A read-only client with a weak read policy needs no leader.
        if holds_nothing
            && keeps_texts
            && (options.access == Access::Write || options.read_policy.is_linearizable())
            && let Some(leader) = database.leader_elsewhere()
        {
            if let Some(lease) = lease {
                lease.evict();
            }
            let message = "a stream with stored SQL texts must run on the leader; nothing was done";
            return Err(Error {
                elsewhere: Some(leader),
                ..Error::new(Code::NotLeader, message)
            });
        }
        self.run(database, (lease, stream), plan, options, batons).await
    }

    /// Runs the batch of a cursor: one outcome.
    pub async fn cursor(
        &self,
        database: &T,
        baton: Option<&str>,
        batch: Batch,
        options: &RequestOptions,
    ) -> Result<Answer, Error> {
        if options.purpose == Purpose::Look {
            let plan = Plan::of_batch(batch, &Texts::default());
            return self.dry_run(database, baton, plan).await;
        }
        let (lease, stream) = self.stream(database, baton, options).await?;
        let plan = Plan::of_batch(batch, &stream.texts);
        self.run(database, (lease, stream), plan, options, Batons::Always)
            .await
    }

    /// Returns an empty result if the plan cannot have changed anything. No statement runs, and the stream,
    /// which may be on another node, is not touched.
    async fn dry_run(&self, database: &T, baton: Option<&str>, plan: Plan) -> Result<Answer, Error> {
        let dry_run = DryRun::new(plan, baton.is_some_and(|baton| !baton.is_empty()));
        // A statement's classification does not depend on how fresh this replica is.
        let options = RequestOptions {
            read_policy: ReadPolicy::Local,
            access: Access::Read,
            ..RequestOptions::default()
        };
        let finished = database.run(dry_run, &options).await?;
        match finished.work.only_reads() {
            true => Ok(Answer {
                baton: None,
                outcomes: Outcomes::Fresh(Vec::new()),
                seen: finished.seen,
                staleness: finished.staleness,
                idempotency: None,
                share: self.new_reservation(database),
            }),
            false => Err(Error::new(
                Code::CommitUnknown,
                "the request may have changed something",
            )),
        }
    }

    /// Takes the request's stream, and charges the body to the database's CPU quota.
    ///
    /// INVARIANT: a stream that holds the write lock is never throttled, not even on a node that forwards its
    /// request, because the database's other writes would wait too. Tested by
    /// `a_transaction_that_writes_pays_for_nothing` and
    /// `a_request_for_a_stream_of_another_node_is_not_paid_for_here`.
    async fn stream(
        &self,
        database: &T,
        baton: Option<&str>,
        options: &RequestOptions,
    ) -> Result<Lent<T>, Error> {
        let lent = self.lend(database, baton);
        let may_hold_write_lock = match &lent {
            Ok((_, stream)) => stream.holds_turn(),
            Err(error) => error.elsewhere.is_some(),
        };
        if !may_hold_write_lock {
            database.pay_for(options.body_bytes).await;
        }
        lent
    }

    fn lend(&self, database: &T, baton: Option<&str>) -> Result<Lent<T>, Error> {
        // The Go client sends an empty baton for none.
        let Some(baton) = baton.filter(|baton| !baton.is_empty()) else {
            return Ok((None, Stream::new(Texts::of(&self.texts, database.id()))));
        };
        let lease = match self
            .streams
            .take(baton, database.id(), database.secret(), Instant::now())
        {
            Ok((lease, Some(mut stream))) => {
                stream.leave_stranded_connection();
                return Ok((Some(lease), stream));
            }
            Ok((lease, None)) => lease,
            Err(error) => self.replace(database, baton, error)?,
        };
        Ok((Some(lease), self.replacement(database, baton)))
    }

    /// Runs a plan on a stream. An error ends the stream.
    async fn execute(
        &self,
        database: &T,
        (lease, stream): &mut Lent<T>,
        plan: Plan,
        options: &RequestOptions,
    ) -> Result<Finished<Box<Unit>>, Error> {
        if options.access == Access::Read && stream.holds_turn() {
            let message = "the token is read-only, but the baton's stream is in a write transaction; the transaction was rolled back";
            return Err(Error::new(Code::AuthForbidden, message));
        }
        stream.lost = stream.lost.after(&plan).inspect_err(|_| {
            // Nothing has run, so the baton may come again with another request.
            lease.take().map(Lease::evict);
        })?;
        let had_connection = stream.connection.is_some();
        let options = &*fresh_enough(options, &plan, had_connection);
        let mut unit = Box::new(Unit::new(plan, options.access, self.new_reservation(database)));
        // The stored reply of an idempotent request must have all rows.
        if options.fetches_rows && options.idempotency.is_none() {
            unit.allow_spools(database.statement_time_max());
        }
        let was_open = stream.idle_state() == IdleState::Transaction;
        let placed = self.place(database, stream, unit, options).await;
        let finished = match placed.and_then(|ran| ran.work.refusal().map_or(Ok(ran), Err)) {
            Ok(finished) => finished,
            Err(mut error) => {
                if was_open && error.kind() != Kind::CommitUnknown {
                    error.message += "; the stream has ended, and what it had not committed was rolled back";
                }
                let is_undone = match stream.connection {
                    None => error.kind() != Kind::CommitUnknown,
                    Some(_) => !had_connection && error.elsewhere.is_some(),
                };
                // The request may be retried, here or on another node.
                let may_come_again = lease.take().is_none_or(|lease| is_undone && lease.evict());
                // Clients would retry after `NotLeader`, but the stream is gone. Tested by
                // `a_stream_that_a_hand_over_ends_says_so_at_once`.
                let is_bound = had_connection && !was_open && error.code == Code::NotLeader;
                if !may_come_again && (is_bound || error.elsewhere.is_some()) {
                    error = ended_here(error);
                }
                return Err(error);
            }
        };
        if !stream.holds_turn() {
            database.pay_for(finished.work.result_bytes()).await;
        }
        stream.texts.settle();
        Ok(finished)
    }

    async fn run(
        &self,
        database: &T,
        mut lent: Lent<T>,
        mut plan: Plan,
        options: &RequestOptions,
        batons: Batons,
    ) -> Result<Answer, Error> {
        let mut _past_results = Vec::new();
        if past::is_asked(&plan) {
            let may_forward = lent.1.connection.is_none();
            let answered = self
                .answer_from_past(database, &mut plan, options, may_forward)
                .await;
            // Nothing has run on the stream, so its baton may come again on another node.
            _past_results = answered.map_err(|error| match lent.0.take().is_none_or(Lease::evict) {
                true => error,
                false => ended_here(error),
            })?;
        }
        plan.closes |= options.idempotency.is_some();
        if !plan.closes && options.access == Access::Write {
            plan.lock_whole_transactions();
        }
        let (closes, requests) = (plan.closes, plan.tasks.len());
        let mut finished = self.execute(database, &mut lent, plan, options).await?;
        let (lease, stream) = lent;
        let is_kept = !closes && (batons == Batons::Always || stream.holds() != Holds::Nothing);
        let baton = is_kept.then(|| {
            let lease = lease.unwrap_or_else(|| self.streams.open(database.id(), database.secret()));
            lease.give_back(stream, Instant::now())
        });
        let spools = finished.work.take_spools();
        let (mut fresh, reservation) = finished.work.into_outcomes();
        if !spools.is_empty() {
            self.keep_spools(database, &mut fresh, spools, finished.seen);
        }
        // A replayed request did not run, so it has reserved no memory yet.
        let (outcomes, reservation) = match &finished.idempotency {
            Some(Recorded::Replayed(reply)) => {
                // Do not wait: the reply is already in memory, and would not be counted meanwhile.
                let mut reservation = self.new_reservation(database);
                if !reservation.try_take(reply.len() as u64) {
                    return Err(was_done_before());
                }
                reservation.refill(reply.len() as u64);
                (Outcomes::Stored(reply.clone()), reservation)
            }
            Some(Recorded::ReplayedWithoutReply) => {
                let reservation = self.reserve(database, requests as u64 * RESULT_BYTES).await;
                (
                    Outcomes::Fresh(reply_was_not_kept(requests)),
                    reservation.map_err(|_| was_done_before())?,
                )
            }
            _ => (
                Outcomes::Fresh(fresh),
                reservation.unwrap_or_else(|| self.new_reservation(database)),
            ),
        };
        Ok(Answer {
            baton,
            outcomes,
            seen: finished.seen,
            staleness: finished.staleness,
            idempotency: finished.idempotency,
            share: reservation,
        })
    }

    /// Takes a connection permit, and evicts idle streams if necessary. Another request may take the freed
    /// permit, so this repeats until no idle stream is left.
    fn permit(&self, database: DatabaseId) -> Result<ConnectionPermit, Full> {
        loop {
            let full = match self.permits.take(database) {
                Ok(permit) => return Ok(permit),
                Err(full) => full,
            };
            let is_node = matches!(full, Full::Node(_));
            let is_made = self.streams.evict_idle(database) || (is_node && self.streams.evict_idle_on_node());
            if !is_made {
                return Err(full);
            }
        }
    }

    /// Opens a connection. If the database is at its limit, this evicts an idle stream.
    async fn open(&self, database: &T, access: Access) -> Result<T::Stream, Error> {
        loop {
            match database.open_stream(access).await {
                Err(error) if error.code == Code::Quota && self.streams.evict_idle(database.id()) => {}
                opened => return opened,
            }
        }
    }

    /// Reserves `bytes` in the memory pool for replies, and waits for them if necessary.
    async fn reserve(&self, database: &T, bytes: u64) -> Result<Reservation, Error> {
        let mut reservation = self.new_reservation(database);
        match reservation.take(bytes).await {
            Ok(()) => {
                reservation.refill(bytes);
                Ok(reservation)
            }
            Err(_) => Err(Error::new(Code::Overloaded, pool_exhausted(&self.replies))),
        }
    }

    /// Runs a unit on the stream's connection, or on shared ones until it needs one of its own.
    async fn place(
        &self,
        database: &T,
        stream: &mut Stream<T::Stream>,
        mut unit: Box<Unit>,
        options: &RequestOptions,
    ) -> WorkResult<Box<Unit>> {
        if stream.connection.is_none() {
            let mut finished = database.run(unit, options).await?;
            if let Some(bytes) = finished.work.starved() {
                // The unit only read. Restart it, and wait for its memory while it holds none.
                let bytes = bytes.min(self.replies.limit());
                finished.work.restart();
                finished.work.feed(self.reserve(database, bytes).await?, bytes);
                finished = database.run(finished.work, options).await?;
            }
            if !finished.work.needs_own_connection() {
                return Ok(finished);
            }
            unit = finished.work;
            let permit = self.permit(database.id())?;
            stream.connection = Some(Connected {
                stream: self.open(database, options.access).await?,
                blobs: blobs::Handles::default(),
                _permit: permit,
            });
        }
        let Some(connected) = &stream.connection else {
            return Err(Error::new(Code::Internal, "a stream lost its connection"));
        };
        unit.place(Placement::Own);
        connected.stream.run(unit, options).await
    }
}

type Lent<T> = (
    Option<Lease<Stream<<T as Target>::Stream>>>,
    Stream<<T as Target>::Stream>,
);

/// Adjusts the read policy to the plan.
///
/// INVARIANT: a weak read policy applies only to reads. On a stale schema, `CREATE TABLE IF NOT EXISTS` could
/// find nothing to do, never request the write lock, and be acknowledged. Tested by
/// `a_copy_that_lags_acknowledges_no_write`.
///
/// A request that only closes a connection reads nothing and needs no leader. Its client would mistake an
/// error for a failure of its earlier requests. Tested by `a_connection_is_closed_without_a_leader`.
fn fresh_enough<'o>(
    options: &'o RequestOptions,
    plan: &Plan,
    has_connection: bool,
) -> Cow<'o, RequestOptions> {
    let is_weak = !options.read_policy.is_linearizable();
    let read_policy = match plan.tasks[..] {
        [Task::Close] if has_connection => ReadPolicy::Local,
        _ if is_weak && options.access == Access::Write && plan.means_to_write() => ReadPolicy::Strong,
        _ => return Cow::Borrowed(options),
    };
    Cow::Owned(RequestOptions {
        read_policy,
        ..options.clone()
    })
}

/// The outcomes of a request that was already committed, but whose reply was not stored.
fn reply_was_not_kept(requests: usize) -> Vec<Outcome> {
    let error = hrana::Error::new(
        Code::ResponseTooLarge,
        "this request was already committed with the same idempotency key; its reply was too large to store",
    );
    vec![Outcome::Error(error); requests]
}

/// The key of a request, with its hash. Only a pipeline without baton may have one.
pub fn idempotency_key(key: String, request: &PipelineRequest) -> Result<IdempotencyKey, Error> {
    if request.baton.as_deref().is_some_and(|baton| !baton.is_empty()) {
        return Err(Error::new(
            Code::InvalidRequest,
            "an idempotency key cannot be used with a baton, because a stream cannot be replayed",
        ));
    }
    Ok(IdempotencyKey {
        key,
        request_hash: request_hash(&request.requests),
    })
}

/// Replaces the usual overload error, which would wrongly say that nothing was done.
fn was_done_before() -> Error {
    let message = "this request was already committed with this idempotency key, but the node has no memory for its reply now (limits.reply_bytes_total); retry later with the same key";
    Error::new(Code::Overloaded, message)
}

/// The error for a request that cannot be forwarded, because its stream existed only on this node.
fn ended_here(error: Error) -> Error {
    let code = match error.code {
        Code::NotLeader | Code::Fenced => Code::StreamExpired,
        code => code,
    };
    let advice = "the stream has ended: begin again without a baton";
    Error::new(code, format!("{error}; {advice}"))
}

impl From<StreamError> for Error {
    fn from(error: StreamError) -> Error {
        let elsewhere = match error {
            StreamError::OnOtherNode(node) => Some(ForwardTo::Node(node)),
            _ => None,
        };
        Error {
            elsewhere,
            ..Error::new(error.code(), error.to_string())
        }
    }
}

impl From<Full> for Error {
    fn from(error: Full) -> Error {
        Error::new(error.code(), error.to_string())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_connection_is_closed_without_a_leader() {
        let policy = |requests, has_connection| {
            let plan = Plan::new(requests, &mut Texts::default());
            fresh_enough(&RequestOptions::default(), &plan, has_connection).read_policy
        };
        let (close, read) = (|| hrana::Request::Close, hrana::Statement::new("SELECT 1"));
        assert_eq!(policy(vec![close()], true), ReadPolicy::Local);
        assert_eq!(
            policy(vec![close()], false),
            ReadPolicy::Strong,
            "for its session token"
        );
        assert_eq!(
            policy(vec![hrana::Request::Execute(read), close()], true),
            ReadPolicy::Strong
        );
    }
}
