//! Pipelines and cursors from end to end: takes the stream of a baton, makes the unit, runs it where it
//! must run, and gives the stream back with a new baton.
//!
//! A pipeline without baton that ends in `close` never has a stream. One that does not close gets a number;
//! a connection comes only when a statement would leave something behind that a later request could see
//! (see `unit`). A unit under an idempotency key never has a stream either: it is whole or not at all.
//!
//! An error here ends the stream, as Hrana's specification says of HTTP errors. A client that goes away
//! drops the future, which ends it too.

use super::dry_run::DryRun;
use super::permits::{ConnectionPermit, ConnectionPermits, Full};
use super::plan::{Plan, Task};
use super::request_hash::request_hash;
use super::streams::{IdleState, Kept, Lease, StreamError, StreamLimits, Streams};
use super::target::{StreamTarget, Target};
use super::texts::{Stored, Texts};
use super::unit::{Placement, RESULT_BYTES, Unit, pool_exhausted};
use bytes::Bytes;
use orion_api::hrana::{self, Batch, Outcome, PipelineRequest, ReadPolicy};
use orion_api::{Code, DatabaseId, Kind, NodeId};
use orion_core::memory_pool::{MemoryPool, Reservation};
use orion_engine::database::{
    Access, Error, ForwardTo, IdempotencyKey, Position, Purpose, Recorded, RequestOptions, Work, WorkResult,
};
use std::borrow::Cow;
use std::sync::Arc;
use std::time::{Duration, Instant};

/// Runs pipelines; one for a node.
pub struct Service<T: Target> {
    replies: Arc<MemoryPool>,
    streams: Streams<Stream<T::Stream>>,
    permits: ConnectionPermits,
    texts: Arc<Stored>,
}

/// What a pipeline comes to.
#[derive(Debug)]
pub struct Answer {
    /// For the next request; none if the stream is closed.
    pub baton: Option<String>,
    /// The results.
    pub outcomes: Outcomes,
    /// The newest state that it saw or made.
    pub seen: Position,
    /// Bound on the age of what was read.
    pub staleness: Duration,
    /// What became of the idempotency key.
    pub idempotency: Option<Recorded>,
    /// What it has of the room for replies.
    pub share: Reservation,
}

/// Results of a pipeline.
#[derive(Debug)]
pub enum Outcomes {
    /// Of this run, one for each request.
    Fresh(Vec<Outcome>),
    /// Of an earlier run under the same key: a JSON array, as it was sent then.
    Stored(Bytes),
}

/// What a stream keeps.
struct Stream<S> {
    connection: Option<Connected<S>>,
    texts: Texts,
}

struct Connected<S> {
    stream: S,
    _permit: ConnectionPermit,
}

impl<S: StreamTarget> Kept for Stream<S> {
    fn idle_state(&self) -> IdleState {
        match &self.connection {
            None if self.texts.is_empty() => IdleState::Empty,
            None => IdleState::Unconnected,
            Some(connected) if connected.stream.is_autocommit() => IdleState::Connected,
            Some(_) => IdleState::Transaction,
        }
    }
}

impl<S> Stream<S> {
    fn new(texts: Texts) -> Stream<S> {
        Stream {
            connection: None,
            texts,
        }
    }
}

impl<S: StreamTarget> Stream<S> {
    fn holds_turn(&self) -> bool {
        self.connection
            .as_ref()
            .is_some_and(|connected| connected.stream.holds_turn())
    }
}

impl<T: Target> Service<T> {
    /// No stream is open. What is answered has `replies` together.
    pub fn new(node: NodeId, limits: StreamLimits, replies: Arc<MemoryPool>) -> Service<T> {
        Service {
            replies,
            streams: Streams::new(node, limits),
            permits: ConnectionPermits::new(limits.connected_per_node, limits.connected_per_database),
            texts: Arc::default(),
        }
    }

    /// Room of what is answered and not yet read.
    pub fn replies(&self) -> &Arc<MemoryPool> {
        &self.replies
    }

    /// A share of that room for one request.
    pub fn new_reservation(&self, database: &T) -> Reservation {
        Reservation::for_database(&self.replies, Some(database.id()))
    }

    /// Whether the stream of a baton rests within a transaction, or is another node's.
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

    /// Ends streams that were idle for too long; answers how many. To be called every few seconds.
    pub fn expire(&self, now: Instant, is_dropped: impl Fn(DatabaseId) -> bool) -> usize {
        self.streams.expire(now, is_dropped)
    }

    /// Runs the requests of a pipeline.
    pub async fn pipeline(
        &self,
        database: &T,
        request: PipelineRequest,
        options: &RequestOptions,
    ) -> Result<Answer, Error> {
        if options.purpose == Purpose::Look {
            let plan = Plan::new(request.requests, &mut Texts::default());
            return self.dry_run(database, request.baton.as_deref(), plan).await;
        }
        let only_closes = matches!(request.requests[..], [hrana::Request::Close]);
        let (lease, mut stream) = match self.stream(database, request.baton.as_deref(), options).await {
            // The stream stayed behind in the group that the database came from, and has ended there.
            Err(StreamError::OnOtherNode(node)) if only_closes && !database.is_in_group(node) => {
                self.lend(database, None)?
            }
            lent => lent?,
        };
        let holds_nothing = stream.texts.is_empty() && stream.connection.is_none();
        if stream.texts.is_empty() && matches!(request.requests.last(), Some(hrana::Request::Close)) {
            // As clients send a batch. What open streams have stored is no reason to refuse its texts.
            stream.texts = Texts::default();
        }
        let plan = Plan::new(request.requests, &mut stream.texts);
        let keeps_texts = !plan.closes && !stream.texts.is_empty();
        // They would bind it to this node, where it could never write, nor have a transaction. A reader of weaker policies needs no leader.
        if holds_nothing
            && keeps_texts
            && (options.access == Access::Write || options.read_policy.is_linearizable())
            && let Some(leader) = database.leader_elsewhere()
        {
            if let Some(lease) = lease {
                lease.evict();
            }
            let message = "a stream that keeps texts is the leader's; nothing was done";
            return Err(Error {
                elsewhere: Some(leader),
                ..Error::new(Code::NotLeader, message)
            });
        }
        self.run(database, lease, stream, plan, options).await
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
        self.run(database, lease, stream, plan, options).await
    }

    /// Answers without results if nothing of the plan could have changed anything. Nothing of it runs, and its stream, which
    /// may be on another node, is left alone.
    async fn dry_run(&self, database: &T, baton: Option<&str>, plan: Plan) -> Result<Answer, Error> {
        let dry_run = DryRun::new(plan, baton.is_some_and(|baton| !baton.is_empty()));
        // What a statement is does not depend on how new this copy is.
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

    /// The stream of a request, whose body is paid for then.
    ///
    /// INVARIANT: who has the writer's turn waits for no payment, also on a node that passes its request on: the database's other writes
    /// would wait too. Tested by `a_transaction_that_writes_pays_for_nothing` and
    /// `a_request_for_a_stream_of_another_node_is_not_paid_for_here`.
    async fn stream(
        &self,
        database: &T,
        baton: Option<&str>,
        options: &RequestOptions,
    ) -> Result<Lent<T>, StreamError> {
        let lent = self.lend(database, baton);
        let may_hold_write_lock = match &lent {
            Ok((_, stream)) => stream.holds_turn(),
            Err(error) => matches!(error, StreamError::OnOtherNode(_)),
        };
        if !may_hold_write_lock {
            database.pay_for(options.body_bytes).await;
        }
        lent
    }

    fn lend(&self, database: &T, baton: Option<&str>) -> Result<Lent<T>, StreamError> {
        let texts = || Texts::of(&self.texts, database.id());
        match baton {
            // The Go client sends an empty baton for none.
            None | Some("") => Ok((None, Stream::new(texts()))),
            Some(baton) => {
                let (lease, stream) =
                    self.streams
                        .take(baton, database.id(), database.secret(), Instant::now())?;
                Ok((Some(lease), stream.unwrap_or_else(|| Stream::new(texts()))))
            }
        }
    }

    async fn run(
        &self,
        database: &T,
        lease: Option<Lease<Stream<T::Stream>>>,
        mut stream: Stream<T::Stream>,
        mut plan: Plan,
        options: &RequestOptions,
    ) -> Result<Answer, Error> {
        if options.access == Access::Read && stream.holds_turn() {
            let message = "this token may only read, and the stream of this baton writes; its transaction was rolled back";
            return Err(Error::new(Code::AuthForbidden, message));
        }
        if options.idempotency.is_some() {
            plan.closes = true;
        }
        let (closes, requests) = (plan.closes, plan.tasks.len());
        let had_connection = stream.connection.is_some();
        let options = &*fresh_enough(options, &plan, had_connection);
        let unit = Box::new(Unit::new(plan, options.access, self.new_reservation(database)));
        let was_open = stream.idle_state() == IdleState::Transaction;
        let placed = self.place(database, &mut stream, unit, options).await;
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
                // The request may come again, also from another node that was to do it.
                let may_come_again = lease.is_none_or(|lease| is_undone && lease.evict());
                // Clients would send it again. Tested by `a_stream_that_a_hand_over_ends_says_so_at_once`.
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
        let baton = (!closes).then(|| {
            let lease = lease.unwrap_or_else(|| self.streams.open(database.id(), database.secret()));
            lease.give_back(stream, Instant::now())
        });
        let (fresh, reservation) = finished.work.into_outcomes();
        // What is replayed did not run, and so has taken no room.
        let (outcomes, reservation) = match &finished.idempotency {
            Some(Recorded::Replayed(reply)) => {
                // It is in memory already, where nothing would count it while it waited.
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

    /// A seat for a connection, if need be that of a stream which rests. Others may take the one that was made free:
    /// then the next goes, until there is none.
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

    /// A connection; if the database has as many as it may, in the place of a stream which rests.
    async fn open(&self, database: &T, access: Access) -> Result<T::Stream, Error> {
        loop {
            match database.open_stream(access).await {
                Err(error) if error.code == Code::Quota && self.streams.evict_idle(database.id()) => {}
                opened => return opened,
            }
        }
    }

    /// So many bytes of the room for replies, as soon as they are there.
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
                // It only read, and what it needs it asks for in line, before it holds anything.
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

/// INVARIANT: a read policy is for reads. On an old schema `CREATE TABLE IF NOT EXISTS` finds nothing to do, never asks for the writer's turn, and
/// would be acknowledged. Tested by `a_copy_that_lags_acknowledges_no_write`.
/// Who only closes a connection reads nothing, and needs no leader: its client would take the refusal for that of what it did before. Tested by
/// `a_connection_is_closed_without_a_leader`.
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

/// It was done, but what it answered then is not known any more.
fn reply_was_not_kept(requests: usize) -> Vec<Outcome> {
    let error = hrana::Error::new(
        Code::ResponseTooLarge,
        "this request was committed before, under the same key; its reply was too large to be kept",
    );
    vec![Outcome::Error(error); requests]
}

/// The key of a request, with its hash. Only a pipeline without baton may have one.
pub fn idempotency_key(key: String, request: &PipelineRequest) -> Result<IdempotencyKey, Error> {
    if request.baton.as_deref().is_some_and(|baton| !baton.is_empty()) {
        return Err(Error::new(
            Code::InvalidRequest,
            "an idempotency key is for a pipeline without baton: a stream cannot be run again",
        ));
    }
    Ok(IdempotencyKey {
        key,
        request_hash: request_hash(&request.requests),
    })
}

/// In place of a refusal that says that nothing was done.
fn was_done_before() -> Error {
    let message = "this was done before under its idempotency key, and the node has no room for its reply now (limits.reply_bytes_total); send it again later, with the same key";
    Error::new(Code::Overloaded, message)
}

/// What another node could have answered, but for its stream, which only this one had.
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
