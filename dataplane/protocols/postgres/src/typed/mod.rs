//! Runs statements in PostgreSQL's dialect, which `orion-sql-compiler` turns into SQLite's.
//!
//! A statement is translated for the schema that the connection last saw, without asking the database. If it
//! fails before it has had an effect, and the schema turns out to be another, it is translated again.

mod cursors;
mod named;
mod numbers;
mod past;
mod postponed;
mod routines;

pub(crate) use cursors::Cursors;
pub(crate) use named::Named;
pub(crate) use numbers::Numbers;
pub(crate) use postponed::Postponed;

use crate::concurrent::Unbegun;
use crate::error::{Error, Report, stale_plan, state};
use crate::executor::{Executor, Work};
use crate::rows::{Column, Output};
use crate::sql::{Effect, SetDuration};
use crate::values::Format;
use bytes::Bytes;
use orion_api::Value;
use orion_api::hrana::Statement;
use orion_sql_compiler::{Argument, Invocation, Plan, Step};
use orion_sql_executor::now_micros;
use orion_sql_types::{Type, Zone, binary, text, timestamp_of_micros};
use std::borrow::Cow;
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
    /// The statement of a routine that this is, and the search path of that routine.
    pub within: Option<(&'a orion_sql_executor::routines::Statement, Option<&'a str>)>,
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
            within: None,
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

/// The statements of some steps for each row of parameters. `own` has the arguments that the front end supplies.
fn statements(
    plan: &Plan,
    steps: &[Step],
    call: Call<'_>,
    own: &[Value],
    context: Option<&Value>,
    zone: &Zone,
) -> Result<Vec<Statement>, Error> {
    let mut statements = Vec::with_capacity(steps.len() * call.rows.len());
    for (index, row) in call.rows.iter().enumerate() {
        let decoded = decode(row, &plan.parameters, call.formats, zone);
        let mut arguments = decoded.map_err(|error| Error {
            step: index,
            ..error.by_schema()
        })?;
        arguments.extend_from_slice(own);
        for (number, step) in (1..).zip(steps) {
            let mut given = if number == steps.len() {
                std::mem::take(&mut arguments)
            } else {
                arguments.clone()
            };
            given.truncate(step.arguments);
            given.extend(context.cloned());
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
        if let Some(past) = past::as_of(text)? {
            return self.translate_past(past, declared).await;
        }
        self.belief.update(&mut self.stream).await?;
        let zone = self.settings.zone()?;
        self.translate(
            Call {
                declared,
                ..Call::of(text)
            },
            &zone,
        )
    }

    /// Translates a statement for the schema that the connection last saw.
    pub fn translate(&self, call: Call<'_>, zone: &Zone) -> Result<Arc<Translation>, Error> {
        let path = call
            .within
            .and_then(|(_, path)| path)
            .or(self.settings.search_path());
        let environment = call.within.map(|(statement, _)| &*statement.environment);
        let settings: Cow<'_, str> = match (path, environment) {
            (None, None) => zone.name().into(),
            _ => format!("{:?}", (zone.name(), path, environment)).into(),
        };
        self.belief
            .translate(call.text, &settings, call.declared, |schema| {
                let schema = &path.map_or(schema.clone(), |path| schema.with_path(path));
                let plan = match environment {
                    Some(environment) => {
                        orion_sql_compiler::routine::translate(call.text, schema, zone, environment)?
                    }
                    None => orion_sql_compiler::translate(call.text, schema, zone, call.declared)?,
                };
                Ok((plan.columns.iter().map(Column::typed).collect(), plan))
            })
    }

    /// Runs a statement without parameters. Its plain literals become parameters if that works, so that one translation
    /// serves all its variants.
    pub async fn run_simple(&mut self, text: &str, is_last: bool) -> Result<Output, Error> {
        if let Some((lifted, literals)) = orion_sql_compiler::literals::lifted(text) {
            let (row, declared): (Vec<_>, Vec<_>) = literals
                .into_iter()
                .map(|(text, ty)| (Some(Bytes::from(text)), ty))
                .unzip();
            let call = Call {
                declared: &declared,
                rows: std::slice::from_ref(&row),
                ..Call::of(&lifted)
            };
            let zone = self.settings.zone()?;
            if self
                .translate(call, &zone)
                .is_ok_and(|own| decode(&row, &own.plan.parameters, &[], &zone).is_ok())
            {
                let unbegun = self.before_first_statement();
                match self.attempt(call, is_last).await {
                    Err(error) if error.depends_on_schema => {
                        return Box::pin(self.repeat(Call::of(text), is_last, unbegun)).await;
                    }
                    done => return done.map_err(|error| error.in_postgres_words(self.belief.schema())),
                }
            }
        }
        self.run_typed(Call::of(text), is_last).await
    }

    pub async fn run_typed(&mut self, call: Call<'_>, is_last: bool) -> Result<Output, Error> {
        if let Some(past) = past::as_of(call.text)? {
            return self.run_past(past, call).await;
        }
        let unbegun = self.before_first_statement();
        self.repeat(call, is_last, unbegun).await
    }

    /// Attempts a statement until it has been translated for the current schema.
    async fn repeat(
        &mut self,
        call: Call<'_>,
        is_last: bool,
        unbegun: Option<Unbegun>,
    ) -> Result<Output, Error> {
        let mut attempt = 0;
        loop {
            attempt += 1;
            let error = match self.attempt(call, is_last).await {
                Err(error) => error,
                done => return done,
            };
            let recovered = Box::pin(self.belief.recover(&mut self.stream, error, attempt)).await;
            recovered.map_err(|error| error.in_postgres_words(self.belief.schema()))?;
            if let Some(unbegun) = &unbegun {
                Box::pin(self.follow_default(unbegun)).await?;
            }
        }
    }

    async fn attempt(&mut self, call: Call<'_>, is_last: bool) -> Result<Output, Error> {
        self.catch_up().await?;
        let zone = self.settings.zone()?;
        let translation = self.translate(call, &zone)?;
        let plan = &translation.plan;
        if call
            .columns
            .is_some_and(|columns| plan.copy.is_none() && !Column::are_alike(columns, &translation.columns))
        {
            return Err(stale_plan().by_schema());
        }
        if self.may_postpone(plan, call)
            && let Some(output) = Box::pin(self.lock_or_postpone(call)).await?
        {
            return Ok(output);
        }
        let styles = self.settings.styles(plan)?;
        if plan.notifies {
            Box::pin(self.prepare_notifications()).await?;
        }
        let mut output = self.run_steps(plan, call, &zone, is_last).await?;
        let has_effects = |error| Error {
            depends_on_schema: false,
            ..error
        };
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
                row[call.column] = match &call.function {
                    Invocation::BuiltIn(name) => {
                        Box::pin(self.call(name, arguments, &mut output.warning)).await?
                    }
                    Invocation::Routine(oid) => self
                        .call_routine(*oid, arguments.to_vec(), &mut output.notices)
                        .await
                        .map_err(has_effects)?,
                };
            }
            row.drain(..plan.unseen_results);
        }
        if let Some(body) = &plan.block {
            self.run_block(body, &mut output.notices)
                .await
                .map_err(has_effects)?;
        }
        if plan.columns.is_empty() || plan.copy.as_ref().is_some_and(|copy| copy.insert.is_some()) {
            output.discard_rows();
        }
        let notices = plan
            .notices
            .iter()
            .map(|notice| Error::new(state::SUCCESSFUL_COMPLETION, notice.clone()));
        output
            .notices
            .extend(notices.map(|notice| ("NOTICE".to_owned(), notice)));
        (output.typed, output.styles) = (Some((translation, zone)), styles);
        Ok(output)
    }

    /// Runs the steps of a plan. Each one whose rows are kept needs a request of its own.
    async fn run_steps(
        &mut self,
        plan: &Plan,
        call: Call<'_>,
        zone: &Zone,
        is_last: bool,
    ) -> Result<Output, Error> {
        let (mut rest, mut kept, mut notices) = (&plan.steps[..], Vec::new(), Vec::new());
        let values = call.within.map_or(&[][..], |(statement, _)| &statement.values);
        let bytes = call.rows.iter().flatten().flatten().map(Bytes::len).sum();
        let only_draws = plan.tag == "SELECT"
            && !plan.writes_by_routine
            && !plan.reads_tables
            && rest.len() == 1
            && !plan.defines;
        let effect = match plan.effect {
            orion_sql_compiler::Effect::Reads => Effect::Reads,
            orion_sql_compiler::Effect::Locks => Effect::Locks,
            orion_sql_compiler::Effect::Writes => Effect::Writes,
        };
        loop {
            let is_kept = rest.first().is_some_and(|step| step.is_kept);
            let steps = rest
                .split_off(..if is_kept { 1 } else { rest.len() })
                .unwrap_or_default();
            let own = Vec::from_iter(
                plan.arguments
                    .iter()
                    .map(|argument| self.argument(argument, values, &kept)),
            );
            let context = plan.needs_context.then(|| self.context(plan, zone));
            let (statements, _charge) = (self.belief.limits()).run(bytes, || {
                statements(plan, steps, call, &own, context.as_ref(), zone)
            })?;
            let work = Work {
                statements,
                tag: plan.tag,
                effect,
                pins: plan.pins,
                is_impatient: plan.is_impatient,
                needs_rows: is_kept || !plan.calls.is_empty() || call.within.is_some(),
                // The grant of a lock is a write, which would outdate a snapshot.
                has_tables: plan.calls.is_empty() || plan.reads_tables,
                trailing: if is_kept { 0 } else { plan.trailing_steps },
                is_apart: only_draws && effect == Effect::Writes,
            };
            let output = self.perform(work, is_last && !is_kept && kept.is_empty()).await;
            let mut output = output.map_err(|error| Error {
                depends_on_schema: error.depends_on_schema && kept.is_empty(),
                ..error
            })?;
            notices.append(&mut output.notices);
            if is_kept {
                kept.push(orion_sql_executor::routines::kept_rows(&output.result.rows));
                continue;
            }
            if let (Some(name), Some(number), 1..) = (
                &plan.numbered,
                output.result.last_insert_rowid,
                output.result.affected_row_count,
            ) {
                self.note_number(name.clone(), number, true);
            }
            output.notices = notices;
            return Ok(output);
        }
    }

    fn argument(&mut self, argument: &Argument, variables: &[Value], kept: &[Value]) -> Value {
        match argument {
            Argument::TransactionTime => timestamp_of_micros(*self.began_at.get_or_insert_with(now_micros)),
            Argument::StatementTime => timestamp_of_micros(now_micros()),
            Argument::Session => Value::Text(self.settings.to_json(0)),
            Argument::Text(rows) => Value::Text(rows.to_string()),
            Argument::Variable(index) => variables[*index].clone(),
            Argument::Rows(step) => kept.get(*step).cloned().unwrap_or(Value::Null),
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
