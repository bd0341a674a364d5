//! [`Trigger`]: when a trigger fires and what it writes, as its definition says.

use super::change::{Change, Verb, after, name, target};
use crate::sql::dialect::tokens;

/// A trigger that has steps which write.
pub(super) struct Trigger {
    pub(super) name: String,
    pub(super) event: Verb,
    /// The columns of `UPDATE OF`.
    watched: Vec<String>,
    steps: Vec<Step>,
}

struct Step {
    verb: Verb,
    table: String,
    /// The first column that an UPDATE sets.
    column: Option<String>,
}

impl Trigger {
    /// `None` for a trigger that only checks.
    pub(super) fn parse(trigger: &str, sql: &str) -> Option<Trigger> {
        let all = Vec::from_iter(tokens::all(sql));
        // REPLACE is no event, and may be the trigger's name.
        let event = all
            .iter()
            .filter(|token| !token.is("REPLACE"))
            .find_map(Verb::of)?;
        let head = &all[..all.iter().position(|token| token.is("ON"))?];
        let starts = (1..all.len()).filter(|&place| all[place - 1].is("BEGIN") || all[place - 1].is(";"));
        let steps = starts
            .filter_map(|place| target(&all[place..]))
            .map(|(verb, table, rest)| {
                let column = after(rest, "SET").iter().find(|token| !token.is("("));
                Step {
                    verb,
                    table,
                    column: column.filter(|_| verb == Verb::Update).map(name),
                }
            });
        let steps = Vec::from_iter(steps);
        (!steps.is_empty()).then(|| Trigger {
            name: trigger.to_owned(),
            event,
            watched: after(head, "OF").iter().step_by(2).map(name).collect(),
            steps,
        })
    }

    /// `event` differs from the change's verb if an INSERT finds its row, and so updates it.
    pub(super) fn is_fired_by(&self, event: Verb, change: &Change) -> bool {
        let is_watched = self.watched.iter().any(|column| change.columns.contains(column));
        self.event == event && (self.watched.is_empty() || is_watched)
    }

    /// A table to which it adds rows, or which it writes and is not its `own`.
    pub(super) fn spreads_to(&self, own: &str) -> Option<&str> {
        let step = self
            .steps
            .iter()
            .find(|step| step.verb == Verb::Insert || step.table != own);
        step.map(|step| step.table.as_str())
    }

    /// Whether one of its steps could have made the change.
    pub(super) fn may_have_made(&self, change: &Change) -> bool {
        self.steps.iter().any(|step| {
            step.verb == change.verb
                && step.table == change.table
                && step
                    .column
                    .as_ref()
                    .is_none_or(|column| change.columns.contains(column))
        })
    }
}
