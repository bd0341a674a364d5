//! [`LostCounters`]: the values of `last_insert_rowid()` and `changes()` that a replaced stream does not
//! know.
//!
//! INVARIANT: a statement that reads such a value fails, instead of getting the 0 of a new connection. Tested
//! by `a_replaced_stream_refuses_to_read_a_counter_until_it_has_set_it_again`.

use crate::hrana::plan::{Plan, Task};
use orion_api::Code;
use orion_engine::database::Error;
use orion_sqlite::sql::{Splitter, words};
use std::collections::HashSet;

/// The counters that were lost with an earlier connection, and that no statement has set since.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LostCounters {
    None,
    RowId,
    All,
}

impl LostCounters {
    /// Returns what is still lost after a plan has run, or an error if the plan reads a lost counter.
    pub(super) fn after(mut self, plan: &Plan) -> Result<LostCounters, Error> {
        if self == LostCounters::None {
            return Ok(self);
        }
        // A small request can name a large stored text many times.
        let mut seen = HashSet::new();
        for task in &plan.tasks {
            let calls = match task {
                Task::Execute(call) => vec![call],
                Task::Batch(steps) => steps.iter().filter_map(|step| step.call.as_ref().ok()).collect(),
                Task::Sequence(script) if seen.insert(script.as_ptr()) => {
                    let mut splitter = Splitter::default();
                    for statement in splitter.line(script).into_iter().chain(splitter.take_rest()) {
                        self = self.after_statement(&statement)?;
                    }
                    continue;
                }
                _ => continue,
            };
            for call in calls.into_iter().filter(|call| seen.insert(call.sql.as_ptr())) {
                self = self.after_statement(&call.sql)?;
            }
        }
        Ok(self)
    }

    fn after_statement(self, sql: &str) -> Result<LostCounters, Error> {
        let lost: &[&str] = match self {
            LostCounters::None => return Ok(self),
            LostCounters::RowId => &["last_insert_rowid"],
            LostCounters::All => &["last_insert_rowid", "changes", "total_changes"],
        };
        let mut pairs = words(sql).zip(words(sql).skip(1));
        if let Some((function, _)) = pairs.find(|(word, next)| *next == "(" && is_any(word, lost)) {
            let message = format!(
                "the stream has lost the value of {function}() after a long pause, a restart or a change of \
                 leader; nothing was done, and what it had not committed was rolled back"
            );
            return Err(Error::new(Code::StreamExpired, message));
        }
        let mut rest = words(sql);
        let verb = match rest.next() {
            Some(first) if is_any(first, &["WITH"]) => {
                rest.find(|word| is_any(word, &["INSERT", "UPDATE", "DELETE"]))
            }
            first => first,
        };
        Ok(match verb {
            Some(verb) if is_any(verb, &["INSERT", "REPLACE"]) => LostCounters::None,
            Some(verb) if is_any(verb, &["UPDATE", "DELETE"]) => LostCounters::RowId,
            _ => self,
        })
    }
}

fn is_any(word: &str, candidates: &[&str]) -> bool {
    candidates.iter().any(|it| word.eq_ignore_ascii_case(it))
}
