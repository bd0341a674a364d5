//! What the OK packet of a write reports: the affected rows and the insert id.

use crate::wire::{put_count, put_counted};
use bytes::BufMut;
use orion_api::Value;
use orion_api::hrana::StatementResult;
use orion_sql_compiler::{Counting, Number, Plan};
use orion_sql_types::mysql::Tally;

/// Which rows of an update a client wants counted.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Affected {
    Changed,
    Found,
}

#[derive(Default)]
pub(crate) struct Done {
    pub rows: u64,
    /// The first number that the statement has generated.
    pub generated: Option<i64>,
    /// Otherwise, the number of the last row that it has written.
    last: Option<i64>,
    info: String,
}

pub(crate) fn integer(row: &[Value]) -> Option<i64> {
    match row {
        [Value::Integer(integer)] => Some(*integer),
        _ => None,
    }
}

impl Done {
    /// `results` has one for each step, and `is_zero` says for each slot whether its value is.
    pub fn of(plan: &Plan, results: &[StatementResult], is_zero: &[bool], affected: Affected) -> Done {
        let (write, tally) = match results {
            _ if plan.counting == Counting::Steps => {
                let writes = results.iter().zip(&plan.steps).filter(|(_, step)| !step.is_kept);
                return Done {
                    rows: writes.map(|(write, _)| write.affected_row_count).sum(),
                    ..Done::default()
                };
            }
            [_, write, last] if plan.counting >= Counting::Update => {
                (write, last.rows.first().and_then(|it| integer(it)))
            }
            [.., write] if plan.counting > Counting::Nothing => (write, None),
            _ => return Done::default(),
        };
        let Tally { matched, changed } = tally.map(Tally::of).unwrap_or_default();
        let (matched, changed) = (u64::from(matched), u64::from(changed));
        let inserted = write.affected_row_count.saturating_sub(matched);
        let counted = if affected == Affected::Found || plan.counting == Counting::Replace {
            matched
        } else {
            changed
        };
        if plan.counting == Counting::Update {
            return Done {
                rows: counted,
                info: format!("Rows matched: {matched}  Changed: {changed}  Warnings: 0"),
                ..Done::default()
            };
        }
        let first = plan.numbers.iter().position(|number| match number {
            Number::Parameter(index) => is_zero[*index],
            other => *other == Number::Generated,
        });
        let mut numbers = Vec::from_iter(write.rows.iter().filter_map(|row| integer(row)));
        let last = numbers.last().copied().or(write.last_insert_rowid);
        let generated = first.and_then(|first| match plan.counting {
            _ if numbers.is_empty() => (inserted > 0).then_some(last? + 1 - inserted as i64),
            Counting::Rows | Counting::Replace => numbers.get(first).copied(),
            // Some rows were skipped or updated. The new ones have the highest numbers.
            _ => {
                numbers.sort_unstable_by(|a, b| b.cmp(a));
                numbers.dedup();
                numbers.get((inserted as usize).checked_sub(1)?).copied()
            }
        });
        let generated =
            generated.or(last.filter(|_| matched > 0 && plan.numbers.last() == Some(&Number::Updated)));
        // An updated row counts twice.
        let rows = inserted + changed + counted;
        Done {
            rows,
            generated,
            last: last.filter(|_| {
                !plan.numbers.is_empty() && (inserted + changed > 0 || plan.counting == Counting::Replace)
            }),
            info: String::new(),
        }
    }

    pub fn packet(&self, status: u16, warnings: u16) -> Vec<u8> {
        let mut message = vec![0];
        put_count(&mut message, self.rows);
        put_count(
            &mut message,
            self.generated.or(self.last).unwrap_or(0).cast_unsigned(),
        );
        message.put_u16_le(status);
        message.put_u16_le(warnings);
        if !self.info.is_empty() {
            put_counted(&mut message, self.info.as_bytes());
        }
        message
    }
}
