//! Runs statements in PostgreSQL's dialect, which `orion-sql-compiler` turns into SQLite's.
//!
//! A statement is translated for the schema that the connection last saw, without asking the database. If it
//! fails before it has had an effect, and the schema turns out to be another, it is translated again.

mod cursors;

pub(crate) use cursors::Cursors;

use crate::error::{Error, Report, stale_plan, state};
use crate::executor::{Executor, Work};
use crate::rows::{Column, Output};
use crate::sql::{Effect, SetDuration};
use crate::values::Format;
use bytes::Bytes;
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_sql_compiler::{Argument, Plan};
use orion_sql_executor::now_micros;
use orion_sql_types::{Base, Type, Zone, binary, text, timestamp_of_micros};
use std::sync::Arc;

pub(crate) type Belief = orion_sql_executor::Belief<Arc<[Column]>>;
pub(crate) type Caches = orion_sql_executor::Caches<Arc<[Column]>>;
pub(crate) type Translation = orion_sql_executor::Translation<Arc<[Column]>>;

/// A statement with its parameters as the client sent them.
#[derive(Clone, Copy)]
pub(crate) struct Call<'a> {
    pub text: &'a str,
    pub declared: &'a [Option<Type>],
    /// The statement runs once for each of these. Only a COPY has several.
    pub rows: &'a [Vec<Option<Bytes>>],
    pub formats: &'a [i16],
    /// The columns that the client expects.
    pub columns: Option<&'a [Column]>,
}

impl<'a> Call<'a> {
    pub fn of(text: &'a str) -> Call<'a> {
        const NO_PARAMETERS: &[Vec<Option<Bytes>>] = &[Vec::new()];
        Call {
            text,
            declared: &[],
            rows: NO_PARAMETERS,
            formats: &[],
            columns: None,
        }
    }
}

fn decode(row: &[Option<Bytes>], types: &[Type], formats: &[i16], zone: &Zone) -> Result<Vec<Value>, Error> {
    if row.len() < types.len() {
        return Err(Error::new(
            state::UNDEFINED_PARAMETER,
            format!("there is no parameter ${}", types.len()),
        ));
    }
    let value =
        |(index, (bytes, ty)): (usize, (&Option<Bytes>, &Type))| match (bytes, Format::at(formats, index)) {
            (None, _) => Ok(Value::Null),
            (Some(bytes), Format::Binary) => Ok(binary::input(bytes, *ty)?),
            (Some(bytes), Format::Text) => Ok(text::input(crate::values::utf8(bytes)?, *ty, zone)?),
        };
    row.iter().zip(types).enumerate().map(value).collect()
}

/// The statements of a plan for each row of parameters. `own` has the arguments that the front end supplies.
fn statements(plan: &Plan, call: Call<'_>, own: &[Value], zone: &Zone) -> Result<Vec<Statement>, Error> {
    let mut statements = Vec::with_capacity(plan.steps.len() * call.rows.len());
    for (index, row) in call.rows.iter().enumerate() {
        let decoded = decode(row, &plan.parameters, call.formats, zone);
        let mut arguments = decoded.map_err(|error| Error {
            step: index,
            ..error.by_schema()
        })?;
        arguments.extend_from_slice(own);
        for (number, step) in (1..).zip(&plan.steps) {
            let mut given = if number == plan.steps.len() {
                std::mem::take(&mut arguments)
            } else {
                arguments.clone()
            };
            given.truncate(step.arguments);
            statements.push(Statement::new(step.sql.clone()).with_args(given));
            orion_heap::checkpoint(64);
        }
    }
    Ok(statements)
}

impl Executor {
    /// Translates a statement for the current schema. Nothing runs.
    pub async fn translate_now(
        &mut self,
        text: &str,
        declared: &[Option<Type>],
    ) -> Result<Arc<Translation>, Error> {
        self.belief.update(&mut self.stream).await?;
        let zone = self.settings.zone()?;
        self.translate(text, &zone, declared)
    }

    /// Translates a statement for the schema that the connection last saw.
    pub fn translate(
        &self,
        text: &str,
        zone: &Zone,
        declared: &[Option<Type>],
    ) -> Result<Arc<Translation>, Error> {
        self.belief.translate(text, zone.name(), declared, |schema| {
            let plan = orion_sql_compiler::translate(text, schema, zone, declared)?;
            Ok((plan.columns.iter().map(Column::typed).collect(), plan))
        })
    }

    pub async fn run_typed(&mut self, call: Call<'_>, is_last: bool) -> Result<Output, Error> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            let error = match self.attempt(call, is_last).await {
                Err(error) => error,
                done => return done,
            };
            let recovered = Box::pin(self.belief.recover(&mut self.stream, error, attempt)).await;
            recovered.map_err(|error| error.in_postgres_words(self.belief.schema()))?;
        }
    }

    async fn attempt(&mut self, call: Call<'_>, is_last: bool) -> Result<Output, Error> {
        let zone = self.settings.zone()?;
        let translation = self.translate(call.text, &zone, call.declared)?;
        let plan = &translation.plan;
        if call
            .columns
            .is_some_and(|columns| plan.copy.is_none() && !Column::are_alike(columns, &translation.columns))
        {
            return Err(stale_plan().by_schema());
        }
        if plan.formats_intervals || plan.columns.iter().any(|column| column.ty.base == Base::Interval) {
            self.settings.check_interval_style()?;
        }
        let own: Vec<Value> = plan
            .arguments
            .iter()
            .map(|argument| self.argument(argument))
            .collect();
        let bytes = call.rows.iter().flatten().flatten().map(Bytes::len).sum();
        let (statements, _charge) =
            (self.belief.limits()).run(bytes, || statements(plan, call, &own, &zone))?;
        let effect = match plan.effect {
            orion_sql_compiler::Effect::Reads => Effect::Reads,
            orion_sql_compiler::Effect::Locks => Effect::Locks,
            orion_sql_compiler::Effect::Writes => Effect::Writes,
        };
        let work = Work {
            statements,
            tag: plan.tag,
            effect,
            pins: plan.pins,
            is_impatient: plan.is_impatient,
            needs_rows: !plan.calls.is_empty(),
            // The grant of a lock is a write, which would outdate a snapshot.
            has_tables: plan.calls.is_empty() || plan.steps.iter().any(|it| it.sql.contains(" FROM ")),
        };
        let mut output = self.perform(work, is_last).await?;
        if plan.columns.is_empty() || plan.copy.as_ref().is_some_and(|copy| copy.insert.is_some()) {
            output.discard_rows();
        }
        output.hidden_columns = plan.hidden_columns + plan.unseen_results;
        for row in output
            .result
            .rows
            .iter_mut()
            .filter(|_| plan.hidden_columns > 0 || !plan.calls.is_empty())
        {
            let hidden: Vec<Value> = row.drain(..plan.hidden_columns).collect();
            let mut rest = &hidden[..];
            for call in &plan.calls {
                let arguments = rest.split_off(..call.arguments).unwrap_or_default();
                row[call.column] =
                    Box::pin(self.call(&call.function, arguments, &mut output.warning)).await?;
            }
            row.drain(..plan.unseen_results);
        }
        output.notices.extend(
            plan.notices
                .iter()
                .map(|notice| Error::new(state::SUCCESSFUL_COMPLETION, notice.clone())),
        );
        output.typed = Some((translation, zone));
        Ok(output)
    }

    fn argument(&mut self, argument: &Argument) -> Value {
        match argument {
            Argument::TransactionTime => timestamp_of_micros(*self.began_at.get_or_insert_with(now_micros)),
            Argument::StatementTime => timestamp_of_micros(now_micros()),
            Argument::Session => Value::Text(self.settings.to_json(0)),
            Argument::Text(rows) => Value::Text(rows.to_string()),
        }
    }

    /// Calls a function that acts on the connection.
    async fn call(
        &mut self,
        function: &str,
        arguments: &[Value],
        warning: &mut Option<Error>,
    ) -> Result<Value, Error> {
        let text = |value: &Value| match value {
            Value::Text(text) => text.clone(),
            _ => String::new(),
        };
        match (function, arguments) {
            ("set_config", [_, value, _]) => self.set_config(arguments).map(|()| value.clone()),
            ("pg_notify", [channel, payload]) => {
                self.notify(&text(channel), &text(payload)).await?;
                Ok(Value::Text(String::new()))
            }
            _ => self.call_advisory(function, arguments, warning).await,
        }
    }

    fn set_config(&mut self, call: &[Value]) -> Result<(), Error> {
        let [Value::Text(name), value, is_local] = call else {
            return Err(Error::new(
                state::NULL_VALUE_NOT_ALLOWED,
                "set_config() needs the name of a setting",
            ));
        };
        let value = if let Value::Text(value) = value {
            Some(value.as_str())
        } else {
            None
        };
        let duration = if *is_local == Value::Integer(1) {
            SetDuration::Transaction
        } else {
            SetDuration::Session
        };
        self.set(&name.to_lowercase(), value, duration)
    }
}
