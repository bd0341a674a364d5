//! Status conditions. A planner produces a [`Finding`] for each condition, and [`timed`] adds the transition
//! times.

use orion_crds::Condition;
use orion_crds::condition::{RECONCILING, STALLED, Status, find};

/// One condition before it gets its time.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Finding {
    /// Type of the condition.
    pub type_: &'static str,
    /// Whether it holds.
    pub status: Status,
    /// Why, in one word for programs.
    pub reason: &'static str,
    /// Why, for people.
    pub message: String,
}

impl Finding {
    /// Says this of a condition.
    pub fn new(
        type_: &'static str,
        status: Status,
        reason: &'static str,
        message: impl Into<String>,
    ) -> Finding {
        Finding {
            type_,
            status,
            reason,
            message: message.into(),
        }
    }

    /// The condition Reconciling, for this cause. kstatus then reports the object as in progress.
    pub fn as_reconciling(&self) -> Finding {
        Finding::new(RECONCILING, Status::True, self.reason, self.message.clone())
    }

    /// The condition Stalled, for this cause. kstatus then reports the object as failed.
    pub fn as_stalled(&self) -> Finding {
        Finding::new(STALLED, Status::True, self.reason, self.message.clone())
    }

    /// Keeps the previous message if the new one differs from it only in numbers. A message may quote a
    /// growing lag, and each change of a status triggers another reconcile.
    pub(crate) fn steady(mut self, before: &[Condition]) -> Finding {
        let words = |text: &str| text.replace(|letter: char| letter.is_ascii_digit(), "");
        let old = find(before, self.type_).filter(|old| old.reason == self.reason);
        if let Some(old) = old.filter(|old| words(&old.message) == words(&self.message)) {
            self.message.clone_from(&old.message);
        }
        self
    }
}

/// Conditions with their times: one that says the same as before keeps its own.
pub fn timed(
    findings: Vec<Finding>,
    before: &[Condition],
    generation: Option<i64>,
    now: &str,
) -> Vec<Condition> {
    let timed = findings.into_iter().map(|finding| {
        let old = before
            .iter()
            .find(|old| old.type_ == finding.type_ && old.status == finding.status);
        Condition {
            type_: finding.type_.to_owned(),
            status: finding.status,
            reason: finding.reason.to_owned(),
            message: shortened(&finding.message, 1024),
            last_transition_time: old.map_or_else(|| now.to_owned(), |old| old.last_transition_time.clone()),
            observed_generation: generation,
        }
    });
    timed.collect()
}

/// At most so many characters: the schema refuses longer ones.
pub fn shortened(text: &str, characters_max: usize) -> String {
    match text.chars().count() > characters_max {
        false => text.to_owned(),
        true => text.chars().take(characters_max - 1).chain(['…']).collect(),
    }
}
