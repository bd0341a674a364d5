//! The functions of SQLite by which a statement reaches routines, sequences and `enum` types.
//!
//! INVARIANT: a routine's statements are prepared with the rights of the client whose statement calls it. Tested by
//! `a_routine_has_the_rights_of_its_caller`.

use super::{
    Answer, Context, DEPTH_MAX, Firing, Note, Outcome, Progress, Request, Rows, Run, Statement, Subject,
    misuse, size, too_deep,
};
use crate::{Savepoint, now_micros};
use orion_api::Value;
use orion_core::entry::ROUTINE_FORMAT;
use orion_extension::{Extension, Procedure, Site};
use orion_heap::{Exceeded, Held};
use orion_sql_compiler::routine::{self, PURE, Program, READ, WRITE};
use orion_sql_compiler::{Argument, Effect, Invocation, Object, Plan, Schema};
use orion_sql_types::{Base, Error, Fingerprint, Type, Zone, array, raw, state, timestamp_of_micros};
use quick_cache::Weighter;
use quick_cache::sync::Cache;
use rusqlite::types::{Value as Stored, ValueRef};
use rusqlite::{ErrorCode, ffi};
use std::hash::{BuildHasher, Hash, RandomState};
use std::sync::{Arc, LazyLock, PoisonError};

/// LIMIT: the memory of the schemas, programs and plans of all connections.
const CACHE_BYTES: u64 = 32 << 20;

/// LIMIT: the notices of a statement, and the size of each. Later ones are dropped.
const NOTICES_MAX: usize = 1000;
const NOTICE_BYTES_MAX: usize = 1 << 10;

struct Routines;

impl Extension for Routines {
    fn procedures(&self) -> &'static [Procedure] {
        &[
            Procedure {
                name: PURE,
                is_deterministic: true,
                run: |arguments, site| run(arguments, site, false),
            },
            Procedure {
                name: READ,
                is_deterministic: false,
                run: |arguments, site| run(arguments, site, false),
            },
            Procedure {
                name: WRITE,
                is_deterministic: false,
                run: |arguments, site| run(arguments, site, true),
            },
            Procedure {
                name: orion_libsqlite::ASSIGN,
                is_deterministic: false,
                run: |_, _| Err(Failure::from(misuse()).into()),
            },
        ]
    }
}

orion_extension::register!(Routines);

#[derive(Clone)]
enum Kept {
    Schema(Schema),
    Program(Arc<Program>, usize),
    Plan(Arc<Plan>),
}

#[derive(Clone)]
struct BySize;

impl Weighter<[u64; 2], Kept> for BySize {
    fn weight(&self, _: &[u64; 2], kept: &Kept) -> u64 {
        (match kept {
            Kept::Schema(schema) => schema.size(),
            Kept::Program(_, size) => *size,
            Kept::Plan(plan) => crate::schemas::weight(plan),
        }) as u64
    }
}

/// A key is a hash by two secret functions. It includes the connection, so databases share nothing.
static CACHE: LazyLock<Cache<[u64; 2], Kept, BySize>> =
    LazyLock::new(|| Cache::with_weighter(16 << 10, CACHE_BYTES, BySize));
static HASHERS: LazyLock<[RandomState; 2]> = LazyLock::new(Default::default);

/// Why a call has failed.
pub(super) enum Failure {
    /// A handler may catch this.
    Raised(Error),
    /// This ends the client's statement, as a limit or a missing right does.
    Fatal(rusqlite::Error),
}

impl From<Error> for Failure {
    fn from(error: Error) -> Failure {
        Failure::Raised(error)
    }
}

impl From<rusqlite::Error> for Failure {
    fn from(error: rusqlite::Error) -> Failure {
        let rusqlite::Error::SqliteFailure(cause, Some(message)) = &error else {
            return Failure::Fatal(error);
        };
        let state = match cause.extended_code.get() {
            ffi::SQLITE_CONSTRAINT_UNIQUE
            | ffi::SQLITE_CONSTRAINT_PRIMARYKEY
            | ffi::SQLITE_CONSTRAINT_ROWID => state::UNIQUE_VIOLATION,
            ffi::SQLITE_CONSTRAINT_NOTNULL => state::NOT_NULL_VIOLATION,
            ffi::SQLITE_CONSTRAINT_FOREIGNKEY => state::FOREIGN_KEY_VIOLATION,
            ffi::SQLITE_CONSTRAINT_CHECK => state::CHECK_VIOLATION,
            _ if cause.code == ErrorCode::Unknown
                && let Some(raised) = Error::from_sqlite(message) =>
            {
                return Failure::Raised(raised);
            }
            _ => return Failure::Fatal(error),
        };
        Failure::Raised(Error::new(state, message))
    }
}

impl From<Exceeded> for Failure {
    fn from(exceeded: Exceeded) -> Failure {
        let code = match exceeded {
            Exceeded::Memory => ffi::SQLITE_NOMEM,
            Exceeded::Time => ffi::SQLITE_INTERRUPT,
        };
        Failure::Fatal(rusqlite::Error::SqliteFailure(ffi::Error::new(code), None))
    }
}

impl From<Failure> for rusqlite::Error {
    fn from(failure: Failure) -> rusqlite::Error {
        match failure {
            Failure::Raised(error) => rusqlite::Error::UserFunctionError(error.to_sqlite().into()),
            Failure::Fatal(error) => error,
        }
    }
}

/// What the calls of one statement of a client share.
pub(super) struct State {
    pub context: Context,
    zone: Arc<Zone>,
    schema: Option<Schema>,
    depth: usize,
    /// How many of those levels are triggers.
    triggers: i64,
    /// The tables whose triggers in MySQL's dialect are running.
    busy_tables: Vec<String>,
    /// The row that the last trigger has returned.
    new: Vec<Value>,
    /// The notes of numbers, in the order of their last change, and then those of notices.
    numbers: Vec<String>,
}

impl State {
    fn new(context: Option<&str>) -> State {
        let now = now_micros();
        let context = context.and_then(|text| serde_json::from_str(text).ok());
        let context = context.unwrap_or_else(|| Context {
            now,
            statement_time: now,
            ..Context::default()
        });
        let zone = Arc::new(Zone::of_setting(&context.zone).unwrap_or_default());
        State {
            context,
            zone,
            schema: None,
            depth: 0,
            triggers: 0,
            busy_tables: Vec::new(),
            new: Vec::new(),
            numbers: Vec::new(),
        }
    }
}

/// One call.
pub(super) struct Caller<'a> {
    pub site: &'a dyn Site,
    may_write: bool,
    /// The most memory that it has been charged for.
    peak_bytes: std::cell::Cell<usize>,
}

fn value_of(value: ValueRef<'_>) -> Value {
    match value {
        ValueRef::Null => Value::Null,
        ValueRef::Integer(integer) => Value::Integer(integer),
        ValueRef::Real(real) => Value::Real(real),
        ValueRef::Text(text) => Value::Text(String::from_utf8_lossy(text).into_owned()),
        ValueRef::Blob(bytes) => Value::Blob(bytes.to_vec().into()),
    }
}

fn run(arguments: &[ValueRef<'_>], site: &dyn Site, may_write: bool) -> rusqlite::Result<Stored> {
    let caller = Caller {
        site,
        may_write,
        peak_bytes: Default::default(),
    };
    let (action, arguments) = arguments.split_first().ok_or_else(|| Failure::from(misuse()))?;
    let value = caller.act(
        action.as_str().unwrap_or_default(),
        arguments.iter().copied().map(value_of).collect(),
    )?;
    Ok(match value {
        Value::Null => Stored::Null,
        Value::Integer(integer) => Stored::Integer(integer),
        Value::Real(real) => Stored::Real(real),
        Value::Text(text) => Stored::Text(text),
        Value::Blob(bytes) => Stored::Blob(bytes.into()),
    })
}

/// The rows as a JSON array of arrays, whose values have the form of an array's elements.
fn json_rows(rows: Outcome, shape: &[(String, Type)]) -> Result<Value, Error> {
    let mut text = String::from("[");
    for row in rows {
        let mut values = Vec::new();
        for (value, (_, ty)) in row.into_iter().zip(shape) {
            let list = array::write([Ok(value)], *ty)?;
            values.extend(
                raw(&list)
                    .as_str()
                    .ok()
                    .map(|list| list[1..list.len() - 1].to_owned()),
            );
        }
        text += &format!("{}[{}]", if text.len() > 1 { "," } else { "" }, values.join(","));
    }
    Ok(Value::Text(text + "]"))
}

impl Caller<'_> {
    fn act(&self, action: &str, mut arguments: Vec<Value>) -> Result<Value, Failure> {
        match (action, &arguments[..]) {
            ("require", []) if self.site.format_level() >= ROUTINE_FORMAT => Ok(Value::Null),
            ("require", []) => {
                let message = format_args!(
                    "this definition needs format level {ROUTINE_FORMAT}; upgrade all members of the group"
                );
                Err(Error::new(state::FEATURE_NOT_SUPPORTED, message).into())
            }
            ("new", [Value::Integer(index)]) => Ok(self
                .state(|state| state.new.get(*index as usize).cloned())
                .ok_or_else(misuse)?),
            ("call" | "rows", [Value::Integer(oid), ..]) => {
                let (oid, schema) = (*oid as u32, self.schema()?);
                let rows = self.call(oid, arguments.split_off(1))?;
                match action {
                    "rows" => Ok(json_rows(rows, &schema.result_shape(schema.routine(oid)?)?)?),
                    _ => Ok(only_value(rows)),
                }
            }
            ("fire", [Value::Text(name), Value::Text(event), rows @ ..]) if self.may_write => {
                self.fire(name, event, rows)
            }
            ("depth", []) => Ok(Value::Integer(self.state(|state| state.triggers))),
            ("notify", [channel, payload]) => self.notify(channel, payload),
            ("rank" | "label" | "labels" | "at" | "range", [Value::Integer(oid), rest @ ..]) => {
                Ok(enumerated(&self.schema()?, action, *oid as u32, rest)?)
            }
            ("nextval" | "setval" | "advance", _) if !self.may_write => Err(read_only().into()),
            (
                "nextval"
                | "setval"
                | "advance"
                | "currval"
                | "lastval"
                | "last_value"
                | "pg_sequence_last_value",
                _,
            ) => Ok(self
                .sequence(action, &arguments)?
                .map_or(Value::Null, Value::Integer)),
            _ => Err(misuse().into()),
        }
    }

    /// `work` must not call SQLite.
    pub(super) fn state<T>(&self, work: impl FnOnce(&mut State) -> T) -> T {
        self.noting(|state, _| work(state))
    }

    fn noting<T>(&self, work: impl FnOnce(&mut State, &mut Vec<String>) -> T) -> T {
        let scope = &mut *self.site.scope().lock().unwrap_or_else(PoisonError::into_inner);
        let known = scope
            .state
            .take()
            .and_then(|state| state.downcast::<State>().ok());
        let mut state = known.unwrap_or_else(|| Box::new(State::new(scope.context.as_deref())));
        let result = work(&mut state, &mut scope.notes);
        scope.state = Some(state);
        result
    }

    pub(super) fn note_number(&self, name: &str, number: i64, is_drawn: bool) {
        self.noting(|state, notes| {
            state.context.numbers.insert(name.to_owned(), number);
            if is_drawn {
                state.context.last_drawn = Some(name.to_owned());
            }
            if let Some(index) = state.numbers.iter().position(|known| known == name) {
                state.numbers.remove(index);
                notes.remove(index);
            }
            notes.insert(
                state.numbers.len(),
                Note::Number(name.to_owned(), number, is_drawn).text(),
            );
            state.numbers.push(name.to_owned());
        });
    }

    fn need(&self, bytes: usize) -> Result<(), Failure> {
        let more = bytes.saturating_sub(self.peak_bytes.get());
        self.peak_bytes.update(|peak| peak + more);
        (more == 0 || self.site.allows_memory(more))
            .then_some(())
            .ok_or(Exceeded::Memory.into())
    }

    /// Returns what the cache has for a key, or what `make` returns. That must not call SQLite.
    fn kept(&self, key: impl Hash, make: impl FnOnce() -> Result<Kept, Error>) -> Result<Kept, Failure> {
        let key = self.key(key);
        if let Some(kept) = CACHE.get(&key) {
            return Ok(kept);
        }
        let kept = Held::default().count(make)??;
        CACHE.insert(key, kept.clone());
        Ok(kept)
    }

    fn key(&self, key: impl Hash) -> [u64; 2] {
        HASHERS
            .each_ref()
            .map(|hasher| hasher.hash_one((self.site.id(), &key)))
    }

    pub(super) fn schema(&self) -> Result<Schema, Failure> {
        if let Some(schema) = self.state(|state| state.schema.clone()) {
            return Ok(schema);
        }
        let known = |fingerprint: Fingerprint| CACHE.get(&self.key(fingerprint));
        let guard = self
            .site
            .scope()
            .lock()
            .unwrap_or_else(PoisonError::into_inner)
            .fingerprint;
        let kept = match guard.and_then(known) {
            Some(kept) => kept,
            None => {
                let mut objects = self.objects()?;
                let fingerprint = Fingerprint::of(objects.iter().map(|object| object.sql.as_str()));
                for object in objects
                    .iter_mut()
                    .filter(|object| object.needs_columns() && known(fingerprint).is_none())
                {
                    let select = self.site.unchecked().prepare(&format!(
                        "SELECT * FROM {}",
                        orion_lexer::names::quoted(&object.name)
                    ));
                    let columns = select.iter().flat_map(rusqlite::Statement::columns);
                    object.columns = columns
                        .map(|column| {
                            (
                                column.name().to_owned(),
                                column.decl_type().unwrap_or_default().to_owned(),
                            )
                        })
                        .collect();
                }
                self.kept(fingerprint, || Ok(Kept::Schema(Schema::new(&objects))))?
            }
        };
        let Kept::Schema(schema) = kept else {
            return Err(misuse().into());
        };
        Ok(self.state(|state| state.schema.insert(schema).clone()))
    }

    /// The schema under a search path, or else under that of the client.
    pub(super) fn schema_under(&self, path: Option<&String>) -> Result<Schema, Failure> {
        let schema = self.schema()?;
        let path = path
            .cloned()
            .or_else(|| self.state(|state| state.context.path.clone()));
        Ok(path.map_or(schema.clone(), |path| schema.with_path(&path)))
    }

    fn objects(&self) -> Result<Vec<Object>, Failure> {
        let mut objects = Vec::new();
        for is_temporary in [false, true] {
            let mut query = self.site.unchecked().prepare(&Schema::query(is_temporary))?;
            let object = |row: &rusqlite::Row<'_>| {
                Ok(Object {
                    kind: row.get(0)?,
                    name: row.get(1)?,
                    table: row.get(2)?,
                    sql: row.get(3)?,
                    rowid: row.get(4)?,
                    is_temporary,
                    columns: Vec::new(),
                })
            };
            for object in query.query_map([], object)? {
                objects.push(object?);
            }
        }
        Ok(objects)
    }

    fn program(
        &self,
        schema: &Schema,
        key: impl Hash,
        read: impl FnOnce() -> Result<Program, Error>,
    ) -> Result<Arc<Program>, Failure> {
        match self.kept((schema.fingerprint(), key), || {
            read().map(|program| Kept::Program(Arc::new(program), 16 << 10))
        })? {
            Kept::Program(program, _) => Ok(program),
            _ => Err(misuse().into()),
        }
    }

    fn call(&self, oid: u32, arguments: Vec<Value>) -> Result<Outcome, Failure> {
        let schema = self.schema()?;
        let routine = schema.routine(oid)?;
        let program = self.program(&schema, oid, || Program::of_routine(routine))?;
        self.drive(
            program,
            Subject::Routine(Box::new(routine.clone()), arguments),
            &self.schema_under(routine.path.as_ref())?,
        )
    }

    /// Runs a trigger, and returns whether its write goes on.
    fn fire(&self, name: &str, event: &str, rows: &[Value]) -> Result<Value, Failure> {
        let schema = self.schema()?;
        let trigger = schema.trigger(name)?;
        let program = self.program(&schema, name, || Program::of_trigger(trigger, &schema))?;
        let (old, mut new) = match event {
            _ if !trigger.is_for_row => (None, None),
            "INSERT" => (None, Some(rows.to_vec())),
            "DELETE" => (Some(rows.to_vec()), None),
            _ => (
                Some(rows[..rows.len() / 2].to_vec()),
                Some(rows[rows.len() / 2..].to_vec()),
            ),
        };
        let is_cascaded = self.state(|state| state.context.cascaded_tables.contains(&trigger.table));
        if is_cascaded && program.modes.is_some() {
            self.state(|state| state.new = new.unwrap_or_default());
            return Ok(Value::Integer(1));
        }
        let rowid = schema.identity_of(&trigger.table).1;
        let before = rowid.and_then(|index| new.as_ref()?.get(index).cloned());
        // MySQL shows a number that is yet to be generated as zero.
        let stand_in = rowid.filter(|_| program.modes.is_some() && before == Some(Value::Null));
        if let (Some(index), Some(new)) = (stand_in, &mut new) {
            new[index] = Value::Integer(0);
        }
        let seen = match program.modes {
            Some(_) => self.mysql_schema(&schema)?,
            None => self.schema_under(
                schema
                    .routine_of(trigger)
                    .and_then(|routine| routine.path.as_ref()),
            )?,
        };
        let firing = Firing {
            trigger: trigger.clone(),
            event: event.to_owned(),
            old,
            new,
        };
        let outer = self.state(|state| {
            let count = state.busy_tables.len();
            state
                .busy_tables
                .extend(program.modes.map(|_| trigger.table.clone()));
            count
        });
        let outcome = self.drive(program, Subject::Trigger(Box::new(firing)), &seen);
        self.state(|state| state.busy_tables.truncate(outer));
        let Some(mut row) = outcome?.pop() else {
            return Ok(Value::Integer(0));
        };
        if let Some(index) = stand_in.filter(|index| row.get(*index) == Some(&Value::Integer(0))) {
            row[index] = Value::Null;
        }
        if event == "UPDATE" && rowid.and_then(|index| row.get(index)) != before.as_ref() {
            return Err(
                Error::unsupported("a trigger that changes the integer primary key in an UPDATE").into(),
            );
        }
        self.state(|state| state.new = row);
        Ok(Value::Integer(1))
    }

    fn mysql_schema(&self, schema: &Schema) -> Result<Schema, Failure> {
        let database = self.state(|state| state.context.database.clone());
        match self.kept((schema.fingerprint(), "mysql", &database), || {
            Ok(Kept::Schema(schema.clone().for_mysql(&database)))
        })? {
            Kept::Schema(schema) => Ok(schema),
            _ => Err(misuse().into()),
        }
    }

    fn drive(&self, program: Arc<Program>, subject: Subject, schema: &Schema) -> Result<Outcome, Failure> {
        let (depth, zone) = self.state(|state| (state.depth, Arc::clone(&state.zone)));
        if depth == DEPTH_MAX {
            return Err(too_deep().into());
        }
        let triggers = i64::from(matches!(subject, Subject::Trigger(_)));
        self.state(|state| (state.depth, state.triggers) = (depth + 1, state.triggers + triggers));
        let outcome = self.answer(Run::new(program, subject, Arc::clone(&zone)), schema, &zone);
        self.state(|state| (state.depth, state.triggers) = (depth, state.triggers - triggers));
        outcome
    }

    fn answer(&self, mut run: Run, schema: &Schema, zone: &Zone) -> Result<Outcome, Failure> {
        // SQLite has no savepoints within a statement. So each is the count of the writes before it.
        let (mut writes, mut savepoints) = (0_u64, Vec::new());
        loop {
            if !self.site.allows_work(100) {
                return Err(Exceeded::Time.into());
            }
            let request = match run.resume()? {
                Progress::Done(outcome) => return Ok(outcome),
                Progress::Asks(request) => request,
            };
            let mut answer = Ok(Answer::Done);
            match request {
                Request::Statement(statement) => {
                    answer = match self.statement(&statement, schema, zone, &mut writes) {
                        Ok(rows) => Ok(Answer::Rows(rows)),
                        Err(Failure::Raised(error)) => Err(error),
                        Err(fatal) => return Err(fatal),
                    }
                }
                Request::Schema => answer = Ok(Answer::Schema(schema.clone())),
                Request::Savepoint(Savepoint::Create) => savepoints.push(writes),
                Request::Savepoint(Savepoint::Release) => drop(savepoints.pop()),
                Request::Savepoint(Savepoint::RollBack) if savepoints.last() == Some(&writes) => {}
                Request::Savepoint(Savepoint::RollBack) => {
                    return Err(Error::unsupported(
                        "a handler that undoes a write, in a trigger or within a query,",
                    )
                    .into());
                }
                Request::Notice(level, Error { state, message }) => self.noting(|_, notes| {
                    let message = message[..message.floor_char_boundary(NOTICE_BYTES_MAX)].to_owned();
                    notes.extend(
                        (notes.len() < NOTICES_MAX)
                            .then(|| Note::Notice(level, state.to_owned(), message).text()),
                    );
                }),
                Request::Turn => {}
            }
            run.answer(answer);
        }
    }

    fn statement(
        &self,
        statement: &Statement,
        schema: &Schema,
        zone: &Zone,
        writes: &mut u64,
    ) -> Result<Rows, Failure> {
        let Statement {
            text, environment, ..
        } = statement;
        let key = (
            schema.fingerprint(),
            schema.view(),
            zone.name(),
            text,
            environment,
        );
        let Kept::Plan(plan) = self.kept(key, || {
            routine::translate(text, schema, zone, environment).map(|plan| Kept::Plan(Arc::new(plan)))
        })?
        else {
            return Err(misuse().into());
        };
        if plan.defines || plan.block.is_some() || plan.copy.is_some() {
            return Err(
                Error::unsupported(format_args!("{} in a trigger or within a query", plan.tag)).into(),
            );
        }
        let is_busy = |table: &&String| self.state(|state| state.busy_tables.contains(table));
        if let Some(table) = plan.written_tables.iter().find(is_busy) {
            let message = format_args!(
                "Can't update table '{table}' in a trigger, because the statement that fired it uses that table"
            );
            return Err(Error::new(state::TABLE_IN_USE, message).into());
        }
        if plan.effect == Effect::Writes && !self.may_write {
            return Err(read_only().into());
        }
        let outer = self.state(|state| std::mem::replace(&mut state.context.numbered, plan.numbered.clone()));
        let cascade =
            |tables| self.state(|state| std::mem::replace(&mut state.context.cascaded_tables, tables));
        let cascaded = cascade(plan.cascaded_tables.clone());
        let result = self.steps(&plan, statement, writes);
        cascade(cascaded);
        self.state(|state| state.context.numbered = outer);
        let mut result = result?;
        if let Some(name) = plan.numbered.as_ref().filter(|_| result.changed > Some(0)) {
            self.note_number(name, self.site.unchecked().last_insert_rowid(), true);
        }
        for row in &mut result.rows {
            let mut hidden = Vec::from_iter(row.drain(..plan.hidden_columns)).into_iter();
            for call in &plan.calls {
                let arguments = Vec::from_iter(hidden.by_ref().take(call.arguments));
                row[call.column] = match (&call.function, &arguments[..]) {
                    (Invocation::Routine(oid), _) => only_value(self.call(*oid, arguments)?),
                    (Invocation::BuiltIn(name), [channel, payload]) if name == "pg_notify" => {
                        self.notify(channel, payload)?
                    }
                    (Invocation::BuiltIn(name), _) => {
                        return Err(Error::unsupported(format_args!(
                            "{name}() in a trigger or within a query"
                        ))
                        .into());
                    }
                };
                *writes += 1;
            }
            row.drain(..plan.unseen_results);
        }
        Ok(result)
    }

    fn steps(&self, plan: &Plan, statement: &Statement, writes: &mut u64) -> Result<Rows, Failure> {
        let (mut result, mut kept) = (Rows::of(plan, Vec::new(), 0), Vec::new());
        let mut bytes = statement.held_bytes;
        self.need(bytes)?;
        for (index, step) in plan.steps.iter().enumerate() {
            let mut prepared = self.site.prepare(&step.sql)?;
            for (number, argument) in (1..).zip(plan.arguments.iter().take(step.arguments)) {
                let value = self.argument(argument, &statement.values, &kept);
                prepared.raw_bind_parameter(number, raw(&value))?;
            }
            let (count, mut rows) = (prepared.column_count(), Vec::new());
            let mut query = prepared.raw_query();
            while let Some(row) = query.next()? {
                let row = (0..count)
                    .map(|index| row.get_ref(index).map(value_of))
                    .collect::<rusqlite::Result<Vec<_>>>()?;
                bytes += size(&row);
                self.need(bytes)?;
                rows.push(row);
            }
            drop(query);
            let changed = self.site.unchecked().changes();
            *writes += u64::from(!prepared.readonly() && (changed > 0 || plan.tag == "SELECT"));
            if step.is_kept {
                kept.push(super::kept_rows(&rows));
            } else if index + plan.trailing_steps + 1 == plan.steps.len()
                || (statement.environment.modes.is_some() && plan.tag == "SELECT")
            {
                result = Rows::of(plan, rows, changed);
            }
        }
        Ok(result)
    }

    fn argument(&self, argument: &Argument, values: &[Value], kept: &[Value]) -> Value {
        match argument {
            Argument::TransactionTime => timestamp_of_micros(self.state(|state| state.context.now)),
            Argument::StatementTime => timestamp_of_micros(self.state(|state| state.context.statement_time)),
            Argument::Session => self
                .state(|state| Some(state.context.session.clone()).filter(|text| !text.is_empty()))
                .map_or(Value::Null, Value::Text),
            Argument::Text(text) => Value::Text(text.to_string()),
            Argument::Variable(index) => values[*index].clone(),
            Argument::Rows(step) => kept.get(*step).cloned().unwrap_or(Value::Null),
        }
    }

    fn notify(&self, channel: &Value, payload: &Value) -> Result<Value, Failure> {
        let (channel, payload) = (
            raw(channel).as_str().unwrap_or_default(),
            raw(payload).as_str().unwrap_or_default(),
        );
        let channel = orion_session::notifications::checked(channel, payload)
            .map_err(|why| Error::new(state::INVALID_PARAMETER_VALUE, why))?;
        if !self.may_write {
            return Err(read_only().into());
        }
        // The first one creates the table. The front end has done so, because a running statement must not.
        for statement in
            &orion_session::notifications::statements(self.state(|state| state.context.pid), channel, payload)
                [1..]
        {
            let arguments = statement.args.iter().map(raw);
            self.site
                .prepare(statement.sql.as_deref().unwrap_or_default())?
                .execute(rusqlite::params_from_iter(arguments))?;
        }
        Ok(Value::Text(String::new()))
    }
}

/// The result of a function that returns one value, or none.
pub fn only_value(rows: Outcome) -> Value {
    rows.into_iter()
        .flatten()
        .next()
        .unwrap_or(Value::Text(String::new()))
}

fn read_only() -> Error {
    Error::new(
        state::FEATURE_NOT_SUPPORTED,
        "a write is not allowed in a non-volatile function",
    )
}

/// The functions for an `enum`.
fn enumerated(schema: &Schema, action: &str, oid: u32, arguments: &[Value]) -> Result<Value, Error> {
    let labels = schema.labels(oid)?.iter().map(|label| Value::Text(label.clone()));
    match (action, arguments) {
        ("range", []) => array::write(labels.map(Ok), Base::Text.ty()),
        (_, [Value::Null]) => Ok(Value::Null),
        ("rank", [Value::Text(label)]) => schema.rank(oid, label).map(|rank| Value::Integer(rank as i64)),
        ("label", [value @ Value::Text(label)]) => schema.rank(oid, label).map(|_| value.clone()),
        ("at", [Value::Integer(rank)]) => labels.into_iter().nth(*rank as usize).ok_or_else(misuse),
        ("labels", [value]) => {
            let checked = array::read(raw(value), Base::Text.ty())?
                .map(|label| enumerated(schema, "label", oid, &[label?]));
            array::write(checked, Base::Text.ty())
        }
        _ => Err(Error::new(
            state::INVALID_TEXT_REPRESENTATION,
            "the value is no label of its enum",
        )),
    }
}
