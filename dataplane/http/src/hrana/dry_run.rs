//! Looks at a plan without running any of it: could it have changed anything?
//!
//! Asked where a request went to another node and its reply got lost. SQLite says it of each statement, as it does when
//! they run, and of all of them: which conditions held there, nobody knows here.
//!
//! INVARIANT: what is taken for a read changed nothing, whatever the schema was there and whichever steps ran. What does not
//! compile here is not taken for one: a DROP TABLE that was done does not compile any more.
//! LIMIT: nor is what asks for what only its stream has (TEMP tables, texts of `store_sql`), a script of several statements,
//! or what writes TEMP tables only.

use super::plan::{Plan, Task};
use orion_api::hrana::Outcome;
use orion_engine::database::{Progress, Work};
use orion_sqlite::sql::{Budget, Connection, TransactionControl};

/// A plan that is looked at.
pub(super) struct DryRun {
    plan: Plan,
    /// It goes on in a stream, whose earlier requests may have written.
    is_in_stream: bool,
    only_reads: bool,
}

impl DryRun {
    pub(super) fn new(plan: Plan, is_in_stream: bool) -> DryRun {
        DryRun {
            plan,
            is_in_stream,
            only_reads: false,
        }
    }

    /// Nothing of it can have changed anything.
    pub(super) fn only_reads(&self) -> bool {
        self.only_reads
    }

    fn reads(&self, task: &Task, connection: &mut Connection, budget: &Budget) -> bool {
        match task {
            Task::Execute(call) => self.is_read(&call.sql, connection, budget),
            Task::Batch(steps) => steps.iter().all(|step| match &step.call {
                Ok(call) => self.is_read(&call.sql, connection, budget),
                Err(_) => !self.is_in_stream,
            }),
            Task::Sequence(sql) => self.is_read(sql, connection, budget),
            // A mistake here may be none where the stream is: it has the texts.
            Task::Answered(Outcome::Error(_)) => !self.is_in_stream,
            Task::Answered(Outcome::Ok(_)) => true,
            Task::Describe(_) | Task::GetAutocommit | Task::Close => true,
        }
    }

    fn is_read(&self, sql: &str, connection: &mut Connection, budget: &Budget) -> bool {
        let Ok(class) = connection.classify(sql, budget) else {
            return false;
        };
        match class.transaction {
            Some(TransactionControl::Commit | TransactionControl::Release) => !self.is_in_stream,
            // BEGIN IMMEDIATE takes the writer's turn, and changes nothing.
            Some(_) => true,
            None => class.asks && !class.writes,
        }
    }
}

impl Work for DryRun {
    /// Nothing runs, so there is nothing to remember of it.
    fn statements(&self, _: &mut dyn FnMut(&str)) {}

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        let budget = Budget::lasting(connection.options().limits.statement_time, 0);
        let mut tasks = self.plan.tasks.iter();
        self.only_reads = tasks.all(|task| self.reads(task, connection, &budget));
        match connection.take_needs_blocking() {
            true => Progress::NeedsPatience,
            false => Progress::Done,
        }
    }

    fn restart(&mut self) {
        self.only_reads = false;
    }
}
