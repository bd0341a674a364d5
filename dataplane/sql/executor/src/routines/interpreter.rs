//! Follows the control flow of a [`Program`].

use super::variables::{Slot, Variables};
use super::{Answer, Firing, Mailbox, Outcome, Request, Rows, Subject, misuse, size};
use crate::Savepoint;
use orion_api::Value;
use orion_sql_compiler::routine::{
    Declaration, Environment, Expect, Head, Program, Query, Returned, Shape, Statement, Target,
};
use orion_sql_compiler::{Routine, Schema};
use orion_sql_types::{Base, Error, Result, Type, Zone, array, raw, state, text};
use std::pin::Pin;
use std::sync::Arc;

/// How a statement ends.
enum Flow<'p> {
    Next,
    Leave { label: &'p str, continues: bool },
    Return,
}

/// What RETURN gives.
enum Gives {
    Nothing,
    Rows(Vec<Type>),
    /// The values of these slots.
    Outputs(Vec<usize>, Vec<Type>),
    /// The row that is written, which matters only before the write.
    Written {
        types: Vec<Type>,
        is_used: bool,
    },
}

pub(super) struct Interpreter {
    mailbox: Mailbox,
    zone: Arc<Zone>,
    variables: Variables,
    /// The slot of FOUND, which is followed by that of the count of rows. Only PL/pgSQL has them.
    found: Option<usize>,
    gives: Gives,
    outcome: Outcome,
    /// The memory of the outcome, and of the rows that loops go through.
    held_bytes: usize,
    /// The errors that the running handlers have caught.
    caught: Vec<Error>,
}

type Handler = (Vec<&'static str>, Vec<Statement>);

fn types_of(shape: &Shape) -> Vec<Type> {
    shape.iter().map(|(_, ty)| *ty).collect()
}

fn catches(codes: &[&str], error: &Error) -> bool {
    let is_of_class = |code: &&str| {
        code.strip_suffix("000")
            .is_some_and(|class| error.state.starts_with(class))
    };
    match codes {
        // PostgreSQL may have had no error here.
        _ if error.state == state::FEATURE_NOT_SUPPORTED => codes.contains(&error.state),
        [] => !matches!(error.state, state::QUERY_CANCELED | state::ASSERT_FAILURE),
        _ => codes.contains(&error.state) || codes.iter().any(is_of_class),
    }
}

impl Interpreter {
    pub fn new(mailbox: Mailbox, program: &Program, zone: Arc<Zone>) -> Interpreter {
        let environment = Environment {
            conflict: program.conflict,
            modes: program.modes,
            ..Environment::default()
        };
        Interpreter {
            mailbox,
            zone,
            variables: Variables::new(environment),
            found: None,
            gives: Gives::Nothing,
            outcome: Vec::new(),
            held_bytes: 0,
            caught: Vec::new(),
        }
    }

    pub async fn run(mut self, program: &Program, subject: Subject) -> Result<Outcome> {
        match subject {
            Subject::Block => self.procedural(program).await.map(|_| Vec::new()),
            Subject::Routine(routine, arguments) => self.routine(program, &routine, arguments).await,
            Subject::Trigger(firing) => self.trigger(program, *firing).await,
        }
    }

    /// Runs a body in PL/pgSQL, and returns whether it has reached a RETURN.
    async fn procedural(&mut self, program: &Program) -> Result<bool> {
        self.found = Some(self.variables.count());
        self.variables
            .push(Slot::of_value("", "found", Base::Bool.ty(), Value::Integer(0)));
        self.variables.push(Slot::of_value(
            "",
            "row count",
            Base::Int8.ty(),
            Value::Integer(0),
        ));
        match self.body(&program.body).await? {
            Flow::Leave { .. } => Err(Error::new(
                state::SYNTAX_ERROR,
                "no loop or block encloses this EXIT or CONTINUE",
            )),
            flow => Ok(matches!(flow, Flow::Return)),
        }
    }

    async fn routine(
        mut self,
        program: &Program,
        routine: &Routine,
        arguments: Vec<Value>,
    ) -> Result<Outcome> {
        let schema = self.schema().await?;
        let types = types_of(&schema.result_shape(routine)?);
        let nulls = vec![Value::Null; types.len()];
        if routine.is_strict && arguments.contains(&Value::Null) {
            return Ok(Vec::from_iter((!routine.is_set).then_some(nulls)));
        }
        let mut outputs = Vec::new();
        let mut arguments = arguments.into_iter();
        for (name, ty, is_output) in routine.variables() {
            let value = arguments.next();
            // A function in SQL does not see its results.
            if value.is_some() || !routine.is_sql {
                outputs.extend(is_output.then_some(self.variables.count()));
                self.variables.push(Slot::of_value(
                    schema.split(&routine.name).1,
                    name,
                    ty,
                    value.unwrap_or(Value::Null),
                ));
            }
        }
        let needs_return = outputs.is_empty() && !types.is_empty() && !routine.is_set;
        self.gives = match (outputs.is_empty(), types.is_empty()) {
            (_, true) => Gives::Nothing,
            (true, false) => Gives::Rows(types),
            (false, false) => Gives::Outputs(outputs, types),
        };
        if routine.is_sql {
            self.body(&program.body).await?;
            if matches!(self.gives, Gives::Nothing) && !routine.is_set {
                return Ok(vec![vec![Value::Null]]);
            }
        } else if !self.procedural(program).await? && needs_return {
            return Err(Error::new(
                state::FUNCTION_EXECUTED_NO_RETURN_STATEMENT,
                "control reached end of function without RETURN",
            ));
        } else if !routine.is_set && !needs_return {
            self.outcome = vec![self.returned(None).await?.unwrap_or_default()];
        }
        if !routine.is_set {
            self.outcome.resize(1, nulls);
        }
        Ok(self.outcome)
    }

    async fn trigger(
        mut self,
        program: &Program,
        Firing {
            trigger,
            event,
            old,
            new,
        }: Firing,
    ) -> Result<Outcome> {
        let schema = self.schema().await?;
        let shape = schema.row_shape(&trigger.table)?;
        for (name, row) in [("old", old), ("new", new)] {
            let slot = Slot::new("", name, shape.clone());
            self.variables.push(match row {
                Some(values) if values.len() != shape.len() => return Err(misuse()),
                Some(values) => Slot {
                    values,
                    has_row: true,
                    ..slot
                },
                None => slot,
            });
        }
        if program.modes.is_some() {
            self.body(&program.body).await?;
            return Ok(Vec::from_iter(
                self.variables.named("new").map(|slot| slot.values.clone()),
            ));
        }
        let (namespace, table) = schema.split(&trigger.table);
        let texts = [
            ("tg_name", &*trigger.name),
            ("tg_when", if trigger.is_before { "BEFORE" } else { "AFTER" }),
            ("tg_level", if trigger.is_for_row { "ROW" } else { "STATEMENT" }),
            ("tg_op", &event),
            ("tg_table_name", table),
            ("tg_relname", table),
            ("tg_table_schema", namespace),
        ];
        for (name, value) in texts {
            self.variables.push(Slot::of_value(
                "",
                name,
                Base::Text.ty(),
                Value::Text(value.to_owned()),
            ));
        }
        let arguments = array::write(
            trigger.arguments.iter().map(|text| Ok(Value::Text(text.clone()))),
            Base::Text.ty(),
        )?;
        let others = [
            (
                "tg_relid",
                Base::Oid.ty(),
                Value::Integer(schema.identity_of(&trigger.table).0.into()),
            ),
            (
                "tg_nargs",
                Base::Int4.ty(),
                Value::Integer(trigger.arguments.len() as i64),
            ),
            (
                "tg_argv",
                Base::Text.ty().array().ok_or_else(misuse)?,
                if trigger.arguments.is_empty() {
                    Value::Null
                } else {
                    arguments
                },
            ),
        ];
        for (name, ty, value) in others {
            self.variables.push(Slot::of_value("", name, ty, value));
        }
        self.gives = Gives::Written {
            types: types_of(&shape),
            is_used: trigger.is_before && trigger.is_for_row,
        };
        match self.procedural(program).await? {
            true => Ok(self.outcome),
            false => Err(Error::new(
                state::FUNCTION_EXECUTED_NO_RETURN_STATEMENT,
                "control reached end of trigger procedure without RETURN",
            )),
        }
    }

    async fn schema(&mut self) -> Result<Schema> {
        match self.mailbox.ask(Request::Schema).await? {
            Answer::Schema(schema) => Ok(schema),
            _ => Err(misuse()),
        }
    }

    async fn send(
        &mut self,
        text: String,
        (environment, values): (Arc<Environment>, Vec<Value>),
    ) -> Result<Rows> {
        let held_bytes = self.held_bytes + 2 * self.variables.size();
        match self
            .mailbox
            .ask(Request::Statement(super::Statement {
                text,
                environment,
                values,
                held_bytes,
            }))
            .await?
        {
            Answer::Rows(rows) => Ok(rows),
            _ => Err(misuse()),
        }
    }

    async fn rows(&mut self, text: &str, results: &[Type]) -> Result<Rows> {
        let seen = self.variables.seen(results);
        self.send(text.to_owned(), seen).await
    }

    /// The values of expressions, and their shape.
    async fn row(&mut self, text: &str, results: &[Type]) -> Result<(Shape, Vec<Value>)> {
        let Rows { shape, mut rows, .. } = self.rows(text, results).await?;
        match rows.len() {
            0 => Ok((shape.clone(), vec![Value::Null; shape.len()])),
            1 => Ok((shape, rows.remove(0))),
            _ => Err(Error::new(
                state::CARDINALITY_VIOLATION,
                "query returned more than one row",
            )),
        }
    }

    async fn value(&mut self, text: &str, base: Base) -> Result<Value> {
        let row = <[Value; 1]>::try_from(self.row(text, &[base.ty()]).await?.1);
        row.map(|[value]| value).map_err(|row| {
            Error::new(
                state::SYNTAX_ERROR,
                format_args!("query returned {} columns", row.len()),
            )
        })
    }

    async fn holds(&mut self, condition: Option<&String>) -> Result<bool> {
        match condition {
            Some(text) => Ok(self.value(text, Base::Bool).await? == Value::Integer(1)),
            None => Ok(true),
        }
    }

    async fn query(&mut self, query: &Query, results: &[Type]) -> Result<Rows> {
        let computed = match query {
            Query::Fixed(text) => return self.rows(text, results).await,
            Query::Computed(computed) => computed,
        };
        let (shape, mut values) = self.row(computed, &[Base::Text.ty()]).await?;
        let Some(Value::Text(text)) = values.drain(..1).next() else {
            return Err(Error::new(
                state::NULL_VALUE_NOT_ALLOWED,
                "query string argument of EXECUTE is null",
            ));
        };
        let mut using = Variables::new(Environment::default());
        for ((_, ty), value) in shape.into_iter().skip(1).zip(values) {
            using.push(Slot::of_value("", " ", ty, value));
        }
        self.send(text, using.seen(results)).await
    }

    fn note_found(&mut self, is_found: bool) {
        if let Some(index) = self.found {
            self.variables.set(index, Value::Integer(is_found.into()));
        }
    }

    fn note_count(&mut self, count: u64) {
        if let Some(index) = self.found {
            self.variables.set(index + 1, Value::Integer(count.cast_signed()));
        }
    }

    fn body<'s, 'p: 's>(
        &'s mut self,
        body: &'p [Statement],
    ) -> Pin<Box<dyn Future<Output = Result<Flow<'p>>> + Send + 's>> {
        Box::pin(async move {
            for statement in body {
                match self.statement(statement).await? {
                    Flow::Next => {}
                    flow => return Ok(flow),
                }
            }
            Ok(Flow::Next)
        })
    }

    async fn statement<'p>(&mut self, statement: &'p Statement) -> Result<Flow<'p>> {
        match statement {
            Statement::Block {
                label,
                variables,
                body,
                handlers,
            } => {
                let count = self.variables.count();
                let flow = self.block(label, variables, body, handlers).await;
                self.variables.truncate(count);
                return flow.map(|flow| match flow {
                    Flow::Leave {
                        label: left,
                        continues: false,
                    } if left == label && !left.is_empty() => Flow::Next,
                    flow => flow,
                });
            }
            Statement::Assign { target, value } => self.assign(target, value).await?,
            Statement::Run { query, into, rows } => self.execute(query, into, *rows).await?,
            Statement::If(branches) => {
                for (condition, body) in branches {
                    if self.holds(condition.as_ref()).await? {
                        return self.body(body).await;
                    }
                }
            }
            Statement::Loop { label, head, body } => {
                let (count, held_bytes) = (self.variables.count(), self.held_bytes);
                let given = self.outcome.len();
                let flow = self.repeat(label, head, body).await;
                self.variables.truncate(count);
                self.held_bytes = held_bytes
                    + self
                        .outcome
                        .iter()
                        .skip(given)
                        .map(|row| size(row))
                        .sum::<usize>();
                return flow;
            }
            Statement::Leave { label, continues } => {
                return Ok(Flow::Leave {
                    label,
                    continues: *continues,
                });
            }
            Statement::Return {
                value: None,
                goes_on: false,
            } => return Ok(Flow::Return),
            Statement::Return { value, goes_on } => {
                let row = self.returned(value.as_ref()).await?;
                self.give(row);
                return Ok(if *goes_on { Flow::Next } else { Flow::Return });
            }
            Statement::ReturnQuery(query) => self.return_query(query).await?,
            Statement::Raise {
                level,
                format,
                arguments,
                options,
            } => self.raise(level, format.as_deref(), arguments, options).await?,
            Statement::RaiseAgain => {
                let outside = || {
                    Error::new(
                        state::SYNTAX_ERROR,
                        "RAISE without parameters cannot be used outside an exception handler",
                    )
                };
                return Err(self.caught.last().cloned().unwrap_or_else(outside));
            }
        }
        Ok(Flow::Next)
    }

    async fn block<'p>(
        &mut self,
        label: &str,
        variables: &[Declaration],
        body: &'p [Statement],
        handlers: &'p [Handler],
    ) -> Result<Flow<'p>> {
        if !variables.is_empty() {
            let schema = self.schema().await?;
            for variable in variables {
                self.declare(&schema, label, variable).await?;
            }
        }
        if handlers.is_empty() {
            return self.body(body).await;
        }
        self.mailbox.ask(Request::Savepoint(Savepoint::Create)).await?;
        let flow = self.body(body).await;
        let handler = flow
            .as_ref()
            .err()
            .and_then(|error| handlers.iter().find(|(codes, _)| catches(codes, error)));
        if handler.is_some() {
            self.mailbox.ask(Request::Savepoint(Savepoint::RollBack)).await?;
        }
        let released = self.mailbox.ask(Request::Savepoint(Savepoint::Release)).await;
        let (Err(error), Some((_, handler))) = (&flow, handler) else {
            return flow.and_then(|flow| released.map(|_| flow));
        };
        for (name, value) in [("sqlstate", error.state), ("sqlerrm", error.parts().0)] {
            self.variables.push(Slot::of_value(
                label,
                name,
                Base::Text.ty(),
                Value::Text(value.to_owned()),
            ));
        }
        self.caught.push(error.clone());
        let flow = self.body(handler).await;
        self.caught.pop();
        flow
    }

    async fn declare(&mut self, schema: &Schema, label: &str, variable: &Declaration) -> Result<()> {
        if variable.is_alias {
            return self.variables.name_parameter(&variable.ty, &variable.name);
        }
        let model = variable.ty.to_ascii_lowercase();
        let shape = match model
            .strip_suffix("%type")
            .and_then(|name| self.variables.named(name.trim()))
        {
            Some(other) => other.shape.clone(),
            None => schema.declared(&variable.ty)?,
        };
        let row = match &variable.value {
            Some(value) => Some(self.row(value, &types_of(&shape)).await?),
            None => None,
        };
        self.variables.push(Slot {
            is_required: variable.is_required,
            ..Slot::new(label, &variable.name, shape)
        });
        row.map_or(Ok(()), |(shape, row)| {
            self.variables
                .assign(&[(variable.name.clone(), None)], &shape, row)
        })
    }

    async fn assign(&mut self, target: &Target, value: &str) -> Result<()> {
        let targets = std::slice::from_ref(target);
        let (shape, row) = self.row(value, &self.variables.types(targets)?).await?;
        self.variables.assign(targets, &shape, row)
    }

    async fn execute(&mut self, query: &Query, into: &[Target], expected: Expect) -> Result<()> {
        let Rows { shape, rows, changed } = self.query(query, &self.variables.types(into)?).await?;
        let is_fixed = matches!(query, Query::Fixed(_));
        let count = changed.unwrap_or(rows.len() as u64);
        self.note_count(count);
        if is_fixed && (changed.is_some() || !shape.is_empty()) {
            self.note_found(count > 0);
        }
        let takes_one = matches!(expected, Expect::One | Expect::OneAtMost) || changed.is_some();
        match rows.len() {
            _ if into.is_empty() && is_fixed && expected == Expect::First && !shape.is_empty() => Err(
                Error::new(state::SYNTAX_ERROR, "query has no destination for result data"),
            ),
            _ if into.is_empty() => Ok(()),
            _ if shape.is_empty() => Err(Error::new(
                state::SYNTAX_ERROR,
                "INTO used with a command that cannot return data",
            )),
            0 if expected == Expect::One => Err(Error::new(state::NO_DATA_FOUND, "query returned no rows")),
            0 if expected == Expect::OneAtMost => Ok(()),
            2.. if takes_one => Err(Error::new(
                state::TOO_MANY_ROWS,
                "query returned more than one row",
            )),
            _ => self
                .variables
                .assign(into, &shape, rows.into_iter().next().unwrap_or_default()),
        }
    }

    async fn repeat<'p>(&mut self, label: &str, head: &Head, body: &'p [Statement]) -> Result<Flow<'p>> {
        let mut turns: Box<dyn Iterator<Item = Vec<Value>> + Send> =
            Box::new(std::iter::repeat_with(Vec::new));
        let (mut targets, mut shape) = (Vec::new(), Vec::new());
        match head {
            Head::While(_) => {}
            Head::Range {
                variable,
                bounds,
                is_reverse,
            } => {
                let [
                    Value::Integer(first),
                    Value::Integer(last),
                    Value::Integer(step @ 1..),
                ] = self.row(bounds, &[Base::Int4.ty(); 3]).await?.1[..]
                else {
                    return Err(Error::new(
                        state::NULL_VALUE_NOT_ALLOWED,
                        "the bounds of a FOR loop cannot be null, and its step must be positive",
                    ));
                };
                let sign = if *is_reverse { -1 } else { 1 };
                let numbers = (first * sign..=last * sign).step_by(step as usize);
                turns = Box::new(numbers.map(move |number| vec![Value::Integer(number * sign)]));
                self.variables
                    .push(Slot::of_value(label, variable, Base::Int4.ty(), Value::Null));
                targets.push((variable.clone(), None));
            }
            Head::Rows { into, query } => {
                let result = self.query(query, &self.variables.types(into)?).await?;
                self.held_bytes += result.rows.iter().map(|row| size(row)).sum::<usize>();
                if result.rows.is_empty() {
                    self.variables.assign(into, &result.shape, Vec::new())?;
                }
                (turns, targets, shape) = (Box::new(result.rows.into_iter()), into.clone(), result.shape);
            }
        }
        let (mut flow, mut has_turned) = (Flow::Next, false);
        for row in turns {
            self.mailbox.ask(Request::Turn).await?;
            if let Head::While(condition) = head
                && !self.holds(condition.as_ref()).await?
            {
                break;
            }
            has_turned = true;
            self.variables.assign(&targets, &shape, row)?;
            match self.body(body).await? {
                Flow::Next => continue,
                Flow::Leave {
                    label: left,
                    continues: true,
                } if left.is_empty() || left == label => continue,
                Flow::Leave { label: left, .. } if left.is_empty() || left == label => {}
                other => flow = other,
            }
            break;
        }
        if !matches!(head, Head::While(_)) {
            self.note_found(has_turned);
        }
        Ok(flow)
    }

    fn give(&mut self, rows: impl IntoIterator<Item = Vec<Value>>) {
        for row in rows {
            self.held_bytes += size(&row);
            self.outcome.push(row);
        }
    }

    /// The row of a RETURN. A trigger may have none.
    async fn returned(&mut self, value: Option<&Returned>) -> Result<Option<Vec<Value>>> {
        let mismatch = |message| Err(Error::new(state::DATATYPE_MISMATCH, message));
        let (types, value) = match (&self.gives, value) {
            (Gives::Nothing, None) | (Gives::Written { is_used: false, .. }, _) => return Ok(None),
            (Gives::Outputs(slots, _), None) => {
                return Ok(Some(
                    slots.iter().map(|index| self.variables.value(*index)).collect(),
                ));
            }
            (Gives::Nothing | Gives::Outputs(..), Some(_)) => {
                return mismatch("RETURN cannot have a parameter in this function");
            }
            (_, None) => return mismatch("RETURN NEXT must have a parameter"),
            (Gives::Rows(types) | Gives::Written { types, .. }, Some(value)) => (types.clone(), value),
        };
        let is_trigger = matches!(self.gives, Gives::Written { .. });
        let records = value.names.iter().filter(|name| *name != "null");
        let records: Option<Vec<&Slot>> = records
            .map(|name| self.variables.named(name).filter(|slot| slot.is_record()))
            .collect();
        match records
            .filter(|_| !value.names.is_empty())
            .map(|records| records.into_iter().find(|slot| slot.has_row))
        {
            Some(None) => return Ok((!is_trigger).then(|| vec![Value::Null; types.len()])),
            Some(Some(slot)) if types_of(&slot.shape) == types => return Ok(Some(slot.values.clone())),
            None if is_trigger => {
                return Err(Error::unsupported(
                    "a result of a trigger other than a record's name or NULL",
                ));
            }
            _ => {}
        }
        match self.row(&value.query, &types).await?.1 {
            row if row.len() == types.len() => Ok(Some(row)),
            _ => mismatch("returned record type does not match expected record type"),
        }
    }

    async fn return_query(&mut self, query: &Query) -> Result<()> {
        let types = match &self.gives {
            Gives::Rows(types) | Gives::Outputs(_, types) => types.clone(),
            _ => {
                return Err(Error::new(
                    state::DATATYPE_MISMATCH,
                    "cannot use RETURN QUERY in a non-SETOF function",
                ));
            }
        };
        let Rows { shape, rows, .. } = self.query(query, &types).await?;
        if shape.len() != types.len() {
            return Err(Error::new(
                state::DATATYPE_MISMATCH,
                "structure of query does not match function result type",
            ));
        }
        self.note_found(!rows.is_empty());
        self.note_count(rows.len() as u64);
        self.give(rows);
        Ok(())
    }

    /// An expression as RAISE shows it.
    async fn shown(&mut self, expression: &str) -> Result<String> {
        let is_record = self
            .variables
            .named(&expression.to_ascii_lowercase())
            .is_some_and(Slot::is_record);
        let (shape, row) = self
            .row(
                &format!("SELECT ({expression}){}", if is_record { "::text" } else { "" }),
                &[],
            )
            .await?;
        match (&shape[..], &row[..]) {
            (_, [Value::Null]) => Ok("<NULL>".to_owned()),
            ([(_, ty)], [_]) if ty.base.is_oid() => {
                Box::pin(self.shown(&format!("({expression})::text"))).await
            }
            ([(_, ty)], [value]) => Ok(text::output(raw(value), *ty, &self.zone)?.into_owned()),
            _ => Err(Error::unsupported("a record in RAISE")),
        }
    }

    async fn raise(
        &mut self,
        level: &str,
        format: Option<&str>,
        arguments: &[String],
        options: &[(String, String)],
    ) -> Result<()> {
        let mut message = String::new();
        let (mut rest, mut arguments) = (format.unwrap_or_default(), arguments.iter());
        while let Some((before, after)) = rest.split_once('%') {
            message += before;
            rest = after.strip_prefix('%').unwrap_or(after);
            match after.starts_with('%') {
                true => message.push('%'),
                false => message += &self.shown(arguments.next().ok_or_else(misuse)?).await?,
            }
        }
        message += rest;
        let mut code = match level {
            "EXCEPTION" => state::RAISE_EXCEPTION,
            "WARNING" => state::WARNING,
            _ => state::SUCCESSFUL_COMPLETION,
        };
        let (mut has_message, mut detail, mut hint) = (format.is_some(), None, None);
        for (name, value) in options {
            let Value::Text(value) = self.value(value, Base::Text).await? else {
                return Err(Error::new(
                    state::NULL_VALUE_NOT_ALLOWED,
                    "RAISE statement option cannot be null",
                ));
            };
            match name.as_str() {
                "errcode" => {
                    let known = state::of_code(&value).or_else(|| state::named(&value));
                    code =
                        known.ok_or_else(|| Error::unsupported(format_args!("the condition \"{value}\"")))?;
                    message = if has_message { message } else { value };
                }
                "message" => (message, has_message) = (value, true),
                "detail" => detail = Some(value),
                "hint" => hint = Some(value),
                _ => {}
            }
        }
        let error = Error::new(code, message).with(detail, hint);
        match level {
            "EXCEPTION" => Err(error),
            "DEBUG" | "LOG" => Ok(()),
            _ => self
                .mailbox
                .ask(Request::Notice(level.to_owned(), error))
                .await
                .map(drop),
        }
    }
}
