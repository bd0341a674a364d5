//! Determines whether a plan could have changed anything, without running it.
//!
//! A [`DryRun`] is needed when a request was forwarded and its reply was lost. SQLite classifies each
//! statement, as it does before running it. All statements are classified, because this node cannot know
//! which batch conditions held on the other node.
//!
//! Running the request again without write access would prove nothing, because a condition may choose a
//! different step here. Generating an idempotency key for every forwarded request would cost a stored record
//! for each.
//!
//! INVARIANT: a plan that is classified as read-only changed nothing, whatever the schema was on the other
//! node and whichever steps ran. A statement that does not compile here counts as a write: for example, a
//! DROP TABLE that was applied no longer compiles.
//!
//! LIMIT: these also count as writes: statements that need their stream's state (TEMP tables, texts from
//! `store_sql`), scripts with several statements, and statements that write only TEMP tables.

use super::plan::{BlobIo, Plan, Task};
use orion_api::hrana::Outcome;
use orion_engine::database::{Progress, Work};
use orion_sqlite::sql::{Budget, Connection, TransactionControl};

/// The work that classifies a plan.
pub(super) struct DryRun {
    plan: Plan,
    /// Whether the plan continues a stream, whose earlier requests may have written.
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

    /// Whether the plan cannot have changed anything.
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
            // The request may be valid on the stream's node, which has the stored texts.
            Task::Answered(Outcome::Error(_)) => !self.is_in_stream,
            Task::Answered(Outcome::Ok(_)) => true,
            Task::Blob(_, io) => matches!(io, BlobIo::Read(_)),
            Task::Describe(_) | Task::GetAutocommit | Task::Close => true,
        }
    }

    fn is_read(&self, sql: &str, connection: &mut Connection, budget: &Budget) -> bool {
        let Ok(class) = connection.classify(sql, budget) else {
            return false;
        };
        match class.transaction {
            Some(TransactionControl::Commit | TransactionControl::Release) => !self.is_in_stream,
            // BEGIN IMMEDIATE takes the write lock, but changes nothing.
            Some(_) => true,
            None => class.asks && !class.writes,
        }
    }
}

impl Work for DryRun {
    /// No statement runs, so there is none to report.
    fn statements(&self, _: &mut dyn FnMut(&str)) {}

    fn resume(&mut self, connection: &mut Connection) -> Progress {
        let budget = Budget::lasting(connection.options().limits.statement_time, 0);
        let mut tasks = self.plan.tasks.iter();
        self.only_reads = tasks.all(|task| self.reads(task, connection, &budget));
        match connection.take_needs_blocking() {
            true => Progress::MustBlock,
            false => Progress::Done,
        }
    }

    fn restart(&mut self) {
        self.only_reads = false;
    }
}
