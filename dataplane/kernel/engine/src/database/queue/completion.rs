//! Completion of proposals: which clients wait for which Raft entry, and what its outcome means for them.
//!
//! INVARIANT: a client gets its reply only after everything that it could see is applied. An error says
//! "nothing was applied" only when that is certain.

use super::{Holder, Queue};
use crate::database::answer::Answer;
use crate::database::{Error, Position};
use orion_api::{Code, Version};
use orion_group::group::{Group, NotProposed, Outcome};
use orion_raft::raft::{Applied, Refused};
use std::sync::Arc;

impl Queue {
    /// Calls `answer` once everything that the holder of the write lock can see now is applied.
    pub(in crate::database) fn answer_when_visible(&self, holder: Holder, answer: Answer) {
        let state = &mut *self.state.lock();
        let answer = match state.commits.take() {
            Some(commits) if commits.first != commits.newest => of_several(answer),
            _ => answer,
        };
        let head = &mut state.head;
        if let Some(failed) = &head.failed {
            // The holder may have seen commits that will never be applied. All commits of a request are in
            // `pending`, which will not be proposed. Earlier commits of a stream may be in the failed entry.
            answer(Err(match holder {
                Holder::Request => not_applied(&self.group),
                Holder::Stream => failed.clone(),
            }));
        } else if head.pending.is_some() {
            head.pending_answers.push(answer);
        } else if let Some(waiting) = head.in_flight.iter_mut().rev().find(|waiting| !waiting.completed) {
            waiting.answers.push(answer);
        } else {
            answer(Ok(self.position(head.version())));
        }
    }

    /// Handles the outcome of the entry for `version`: replies to its clients and proposes the next entry.
    pub(super) fn completed(self: &Arc<Self>, version: Version, result: Result<(), Error>) {
        // Abandon the chunks before anything else is proposed. Later, this would drop the chunks of the next
        // transaction.
        if result.is_err() {
            let in_parts = self.state.lock().in_parts.clone();
            if let Some(abandonment) = in_parts {
                abandonment.propose(&self.group);
            }
        }
        let mut answers = {
            let state = &mut *self.state.lock();
            (state.in_parts, state.storing) = (None, None);
            let head = &mut state.head;
            let Some(waiting) = head
                .in_flight
                .iter_mut()
                .find(|waiting| waiting.proposed.version == version)
            else {
                return;
            };
            (waiting.completed, waiting.charge) = (true, None);
            let answers = std::mem::take(&mut waiting.answers);
            if let Err(error) = &result {
                head.failed.get_or_insert_with(|| error.clone());
                // Pending commits are in no entry, so they are certainly not applied and never will be.
                head.pending_answers.send(&Err(not_applied(&self.group)));
            }
            answers
        };
        fail::fail_point!("queue::answer");
        answers.send(&result.map(|()| self.position(version)));
        self.propose_next();
    }

    fn position(&self, version: Version) -> Position {
        Position {
            database: self.database.id,
            epoch: self.database.epoch,
            version,
        }
    }
}

/// Wraps the answer of a stream's unit whose commits span several entries. The answer waits for the last
/// entry. If that one fails, earlier ones may still be applied.
fn of_several(answer: Answer) -> Answer {
    Box::new(move |at: Result<Position, Error>| {
        answer(at.map_err(|error| {
            let why = error.message;
            let message = format!("{why}; however, earlier commits of this request may have been applied");
            Error::new(Code::CommitUnknown, message)
        }));
    })
}

pub(super) fn not_applied(group: &Group) -> Error {
    Error::not_leader(group, "an earlier commit failed; nothing was applied")
}

/// Converts a Raft outcome to the result for the waiting clients.
pub(in crate::database) fn outcome_to_result(group: &Group, outcome: Outcome) -> Result<(), Error> {
    match outcome {
        Outcome::Applied(Applied::Done(_) | Applied::Nothing | Applied::Each(_)) => Ok(()),
        Outcome::Applied(Applied::Refused(Refused::NoDatabase)) => Err(Error::new(
            Code::DatabaseNotFound,
            "the database was dropped; nothing was applied",
        )),
        Outcome::Applied(Applied::Refused(Refused::Fenced)) => Err(Error::moving()),
        Outcome::Applied(Applied::Refused(refused)) => Err(Error::not_leader(
            group,
            format!("{refused}; nothing was applied"),
        )),
        Outcome::NotLeader => Err(Error::not_leader(
            group,
            "this node is no longer the leader or cannot reach a majority; nothing was applied",
        )),
        Outcome::Unknown => Err(Error::new(
            Code::CommitUnknown,
            "this node stopped or lost leadership before the commit was confirmed; it may or may not have been applied",
        )),
    }
}

pub(in crate::database) fn disk_full() -> Error {
    Error::new(
        Code::Overloaded,
        "the Raft log cannot grow: its disk is full or a file cannot be created (see the server log); writes are refused until this is fixed; nothing was applied",
    )
}

pub(in crate::database) fn not_proposed(group: &Group, why: NotProposed) -> Error {
    match why {
        NotProposed::NotLeader => {
            Error::not_leader(group, "this node does not lead the group; nothing was applied")
        }
        NotProposed::TooFewVoters(why) => Error::not_serving(&why.into()),
        NotProposed::DiskFull => disk_full(),
        NotProposed::Overloaded => Error::new(
            Code::Overloaded,
            "the group's proposal queue is full; nothing was applied",
        ),
    }
}
