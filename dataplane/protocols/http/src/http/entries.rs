//! [`Entries`] turns the outcome of a batch into the entries of a cursor, and fetches the rows of large
//! results on the way.

use orion_api::Value;
use orion_api::hrana::{CursorEntry, Outcome, Response};
use orion_core::memory_pool::Reservation;
use orion_session::hrana::Databases;
use orion_session::{MoreRows, Session};
use std::collections::VecDeque;

/// What is left of a cursor, in the order of the batch's steps. A step that was skipped has no entries.
pub(super) struct Entries<D: Databases> {
    parts: VecDeque<Part<D>>,
    /// The memory of the rows that were fetched last.
    _fetched: Option<Reservation>,
}

enum Part<D: Databases> {
    Entry(CursorEntry),
    Rows(std::vec::IntoIter<Vec<Value>>),
    More(MoreRows<D>),
}

impl<D: Databases> Entries<D> {
    /// `session` is called if a result has more rows.
    pub(super) fn new(outcome: Outcome, session: impl Fn() -> Session<D>) -> Entries<D> {
        let (batch, mut parts) = match outcome {
            Outcome::Ok(Response::Batch(batch)) => (batch, VecDeque::new()),
            Outcome::Ok(_) => Default::default(),
            Outcome::Error(error) => (
                Default::default(),
                [Part::Entry(CursorEntry::Error(error))].into(),
            ),
        };
        for (step, (result, error)) in (0..).zip(batch.step_results.into_iter().zip(batch.step_errors)) {
            if let Some(mut result) = result {
                let more = (result.more_rows.is_some()).then(|| session().more_rows(&mut result));
                let cols = result.cols;
                parts.push_back(Part::Entry(CursorEntry::StepBegin { step, cols }));
                parts.push_back(Part::Rows(result.rows.into_iter()));
                parts.extend(more.flatten().map(Part::More));
                parts.push_back(Part::Entry(CursorEntry::StepEnd {
                    affected_row_count: result.affected_row_count,
                    last_insert_rowid: result.last_insert_rowid,
                }));
            }
            parts.extend(error.map(|error| Part::Entry(CursorEntry::StepError { step, error })));
        }
        Entries {
            parts,
            _fetched: None,
        }
    }

    /// Adds an entry at the end.
    pub(super) fn push(&mut self, entry: CursorEntry) {
        self.parts.push_back(Part::Entry(entry));
    }

    /// Whether no entry is left.
    pub(super) fn is_done(&self) -> bool {
        self.parts.is_empty()
    }

    /// Whether the next entry needs [`Entries::fetch`].
    pub(super) fn must_fetch(&self) -> bool {
        let mut parts = self
            .parts
            .iter()
            .skip_while(|it| matches!(it, Part::Rows(rows) if rows.len() == 0));
        matches!(parts.next(), Some(Part::More(_)))
    }

    /// Returns the next entry, unless it must be fetched or none is left.
    pub(super) fn next(&mut self) -> Option<CursorEntry> {
        loop {
            match self.parts.front_mut()? {
                Part::More(_) => return None,
                Part::Rows(rows) if rows.len() > 0 => return rows.next().map(CursorEntry::Row),
                Part::Rows(_) | Part::Entry(_) => {}
            }
            if let Part::Entry(entry) = self.parts.pop_front()? {
                return Some(entry);
            }
        }
    }

    /// Fetches the next rows, if that is necessary. After a failure, the cursor ends with that error.
    pub(super) async fn fetch(&mut self) {
        self.parts
            .pop_front_if(|it| matches!(it, Part::Rows(rows) if rows.len() == 0));
        let Some(Part::More(more)) = self.parts.front_mut() else {
            return;
        };
        let fetched = more.fetch().await;
        if more.is_done() {
            self.parts.pop_front();
        }
        match fetched {
            Ok((rows, reservation)) => {
                self.parts.push_front(Part::Rows(rows.into_iter()));
                self._fetched = Some(reservation);
            }
            Err(error) => self.parts = [Part::Entry(CursorEntry::Error(error))].into(),
        }
    }
}
