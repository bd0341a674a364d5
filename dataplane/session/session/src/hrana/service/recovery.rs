//! Serves a client whose baton leads to no stream on this node.
//!
//! The clients that are built on the libsql crate, such as Python's and all embedded replicas, keep their
//! baton after an HTTP error, and send it for as long as their connection lives. Only a reply with status 200
//! changes it. They leave their stream open after a write with RETURNING, and describe each statement before
//! they run it.
//!
//! INVARIANT: no statement runs without the transaction, the pragmas or the temporary tables that its client
//! expects. Tested by `only_a_rollback_ends_a_transaction_whose_stream_is_gone`.

use super::counters::LostCounters;
use super::{Answer, Batons, Service, Stream};
use crate::hrana::baton::{Baton, Holds, claimed_holds};
use crate::hrana::plan::Plan;
use crate::hrana::streams::{Lease, StreamError};
use crate::hrana::{Target, Texts};
use orion_api::Code;
use orion_api::hrana::{PipelineRequest, Request};
use orion_engine::database::{Error, ForwardTo, RequestOptions};
use orion_sqlite::sql::words;

impl<T: Target> Service<T> {
    /// Replaces a stream that the table refused with `error`, if it is gone and held no more than counters.
    pub(super) fn replace(
        &self,
        database: &T,
        text: &str,
        error: StreamError,
    ) -> Result<Lease<Stream<T::Stream>>, Error> {
        let signed_for = match error {
            // Only the leader can still have the counters.
            StreamError::OnOtherNode(_) if claimed_holds(text) == Some(Holds::Counters) => {
                check_leads(database)?;
                vec![(database.id(), database.secret().clone())]
            }
            // The database may have been replaced by another of the same name.
            StreamError::Forged => database.predecessors(),
            _ => Vec::new(),
        };
        let mut batons = signed_for.iter();
        let baton = batons.find_map(|(id, secret)| Baton::verify(text, *id, secret).ok());
        Ok(self
            .streams
            .replace(baton.ok_or(error)?, database.id(), database.secret())?)
    }

    /// Returns a new stream in place of that of `baton`.
    pub(super) fn replacement(&self, database: &T, baton: &str) -> Stream<T::Stream> {
        let mut stream = Stream::new(Texts::of(&self.texts, database.id()));
        if claimed_holds(baton) == Some(Holds::Counters) {
            stream.lost = LostCounters::All;
        }
        stream
    }

    /// Runs a pipeline whose baton was refused with `error`, if it changes nothing and lets its client go on.
    pub(super) async fn without_stream(
        &self,
        database: &T,
        request: PipelineRequest,
        options: &RequestOptions,
        batons: Batons,
        error: Error,
    ) -> Result<Answer, Error> {
        let baton = request.baton.unwrap_or_default();
        let is_replaceable = claimed_holds(&baton).is_some_and(|holds| holds != Holds::State);
        let is_gone = error.code == Code::StreamExpired;
        let mut keeps_baton = false;
        match (&request.requests[..], &error.elsewhere) {
            // The stream stayed behind in the group that the database came from, and has ended there.
            ([Request::Close], Some(ForwardTo::Node(node))) if !database.is_in_group(*node) => {}
            // The baton was used by a request whose reply was lost, or its database is forgotten.
            ([Request::Describe { .. }], None) if is_replaceable => {}
            // Until the ROLLBACK itself arrives, every other statement must fail.
            ([Request::Describe { sql, .. }], _) if is_gone && is_rollback(sql.as_deref()) => {
                keeps_baton = true
            }
            ([Request::Batch(batch), Request::GetAutocommit, Request::Close], _)
                if is_gone && matches!(&batch.steps[..], [step] if is_rollback(step.stmt.sql.as_deref())) => {
            }
            _ => return Err(error),
        }
        // A transaction that can still commit is on the leader.
        if error.elsewhere.is_some() && !matches!(request.requests[..], [Request::Close]) {
            check_leads(database)?;
        }
        let mut stream = self.replacement(database, &baton);
        let mut plan = Plan::new(request.requests, &mut stream.texts);
        plan.closes |= keeps_baton;
        let mut answer = self.run(database, (None, stream), plan, options, batons).await?;
        if keeps_baton {
            answer.baton = Some(baton);
        }
        Ok(answer)
    }
}

/// Forwards the request if another node is the leader.
fn check_leads(database: &impl Target) -> Result<(), Error> {
    let Some(leader) = database.leader_elsewhere() else {
        return Ok(());
    };
    Err(Error {
        elsewhere: Some(leader),
        ..Error::new(
            Code::NotLeader,
            "this stream continues on the leader; nothing was done",
        )
    })
}

/// Whether the text rolls back a whole transaction.
fn is_rollback(sql: Option<&str>) -> bool {
    let statement = Vec::from_iter(words(sql.unwrap_or_default()).take(3)).join(" ");
    ["ROLLBACK", "ROLLBACK TRANSACTION"]
        .iter()
        .any(|form| statement.eq_ignore_ascii_case(form))
}
