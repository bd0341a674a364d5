//! Lets a transaction answer one INSERT before it has the write lock.
//!
//! Flyway holds an advisory lock in one transaction, and runs a migration in another. The first inserts a row
//! into the history before the second commits. With one write lock, each would wait for the other.
//!
//! So a plain INSERT of one row that finds the write lock taken is answered at once, if its transaction holds
//! an advisory lock. It runs before the transaction's next statement, and its error fails that statement.
//!
//! INVARIANT: a transaction commits only after its postponed INSERT has added its row. Tested by
//! `a_transaction_with_an_advisory_lock_postpones_an_insert`.

use super::Call;
use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::Output;
use bytes::Bytes;
use orion_sql_compiler::Plan;
use orion_sql_types::Type;
use std::pin::Pin;
use std::time::Duration;

/// How long the INSERT waits for the write lock first. Every write takes that lock for a moment.
const PATIENCE: Duration = Duration::from_millis(500);

/// The postponed INSERT of a transaction.
#[derive(Default)]
pub(crate) enum Postponed {
    #[default]
    None,
    Waiting(Box<Insert>),
    Started,
}

/// It is translated again when it runs, because the other writer may change the schema.
pub(crate) struct Insert {
    text: String,
    declared: Vec<Option<Type>>,
    rows: Vec<Vec<Option<Bytes>>>,
    formats: Vec<i16>,
}

impl Executor {
    /// Whether the answer to the statement is known in advance, unless it fails or a trigger skips its row.
    pub(super) fn may_postpone(&self, plan: &Plan, call: Call<'_>) -> bool {
        plan.inserts_one_row
            && self.advisory.has_transaction_locks()
            && matches!(self.postponed, Postponed::None)
            && (plan.tag, plan.steps.len()) == ("INSERT", 1)
            && plan.columns.is_empty()
            && call.within.is_none()
            && self.can_take_write_lock_later()
    }

    /// Takes the write lock, or returns the answer to the postponed INSERT.
    pub(super) async fn lock_or_postpone(&mut self, call: Call<'_>) -> Result<Option<Output>, Error> {
        match self.lock_within(Some(PATIENCE)).await {
            Err(error) if error.state == state::LOCK_NOT_AVAILABLE && !self.has_begun() => {}
            locked => return locked.map(|()| None),
        }
        self.postponed = Postponed::Waiting(Box::new(Insert {
            text: call.text.to_owned(),
            declared: call.declared.to_vec(),
            rows: call.rows.to_vec(),
            formats: call.formats.to_vec(),
        }));
        let mut output = Output::done("INSERT");
        output.result.affected_row_count = 1;
        Ok(Some(output))
    }

    /// Runs the postponed INSERT, if there is one.
    pub async fn catch_up(&mut self) -> Result<(), Error> {
        match std::mem::take(&mut self.postponed) {
            Postponed::Waiting(insert) => self.run_postponed(insert).await,
            other => {
                self.postponed = other;
                Ok(())
            }
        }
    }

    fn run_postponed(
        &mut self,
        insert: Box<Insert>,
    ) -> Pin<Box<dyn Future<Output = Result<(), Error>> + Send + '_>> {
        self.postponed = Postponed::Started;
        Box::pin(async move {
            let call = Call {
                declared: &insert.declared,
                rows: &insert.rows,
                formats: &insert.formats,
                ..Call::of(&insert.text)
            };
            let error = match self.run_typed(call, false).await {
                Ok(output) if output.result.affected_row_count == 1 => return Ok(()),
                Ok(_) => Error::new(state::SERIALIZATION_FAILURE, "a trigger skipped the row"),
                Err(error) => error,
            };
            Err(Error {
                message: format!("{} (in the INSERT that waited for the write lock)", error.message),
                depends_on_schema: false,
                ..error
            })
        })
    }
}
