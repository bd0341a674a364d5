//! Sends the steps of a plan. They take one request, and one more after each step whose rows a later one gets.

use crate::variables::Typed;
use orion_api::Value;
use orion_api::hrana::{Statement, StatementResult};
use orion_core::memory_pool::Reservation;
use orion_sql_compiler::{Argument, Plan, Step};
use orion_sql_executor::routines::{Context, kept_rows};
use orion_sql_executor::{Error, Options, Stream, now_micros};
use orion_sql_types::timestamp_of_micros;

/// The steps of a plan, with the statements around them.
pub(super) struct Steps<'a> {
    pub plan: &'a Plan,
    pub values: &'a [Typed],
    pub database: &'a str,
    pub begin: Vec<String>,
    pub end: Option<&'static str>,
}

impl Steps<'_> {
    /// Returns the result of each step.
    pub async fn run(
        mut self,
        stream: &mut Stream,
        options: Options,
    ) -> Result<(Vec<StatementResult>, Reservation), Error> {
        let (now, mut results) = (now_micros(), Vec::new());
        let mut steps = &self.plan.steps[..];
        while let Some(at) = steps.iter().position(|step| step.is_kept) {
            let statements = self.statements(&steps[..=at], &results, now);
            let options = Options {
                stays_open: true,
                may_commit: false,
                fetches_rows: false,
                ..options
            };
            results.extend(
                stream
                    .execute_each(std::mem::take(&mut self.begin), statements, options)
                    .await?
                    .0,
            );
            steps = &steps[at + 1..];
        }
        let mut statements = self.statements(steps, &results, now);
        statements.extend(self.end.map(Statement::new));
        let (mut last, reservation) = stream.execute_each(self.begin, statements, options).await?;
        last.truncate(steps.len());
        results.extend(last);
        Ok((results, reservation))
    }

    fn statements(&self, steps: &[Step], earlier: &[StatementResult], now: i64) -> Vec<Statement> {
        let own = self.plan.arguments.iter().map(|argument| match argument {
            Argument::Text(rows) => Value::Text(rows.to_string()),
            Argument::Rows(step) => earlier
                .get(*step)
                .map_or(Value::Null, |kept| kept_rows(&kept.rows)),
            Argument::TransactionTime | Argument::StatementTime => timestamp_of_micros(now),
            Argument::Session | Argument::Variable(_) => Value::Null,
        });
        let arguments = Vec::from_iter(self.values.iter().map(|slot| slot.value.clone()).chain(own));
        let context = self.plan.needs_context.then(|| {
            let context = Context {
                now,
                statement_time: now,
                zone: "UTC".to_owned(),
                database: self.database.to_owned(),
                cascaded_tables: self.plan.cascaded_tables.clone(),
                ..Context::default()
            };
            Value::Text(context.text())
        });
        let statement = |step: &Step| {
            let arguments = arguments.iter().take(step.arguments).chain(&context);
            Statement::new(step.sql.clone()).with_args(Vec::from_iter(arguments.cloned()))
        };
        steps.iter().map(statement).collect()
    }
}
