//! The prepared statements and portals of the extended query protocol.
//!
//! Parse does not reach the database. The types of parameters and columns are worked out when the client
//! first needs them, and SQLite's own statement cache saves the compilation.

use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::{self, Column, Output};
use crate::sql::{self, Command, Effect, Hints};
use crate::values::{self, Format, Kind, ParameterType};
use orion_api::Value;
use orion_core::memory_pool::Reservation;
use parking_lot::Mutex;
use pgwire::messages::extendedquery::{Bind, Parse};
use postgres_types::Type;
use std::sync::{Arc, OnceLock};

/// The approximate size of a statement without its text, and of a portal without its values.
const OVERHEAD_BYTES: usize = 512;

/// The approximate size of a parameter or a column without its text.
const ITEM_BYTES: usize = 64;

/// Counts what a connection keeps toward the node's memory pool for request bodies.
#[derive(Clone)]
pub(crate) struct Memory(Arc<Mutex<(Reservation, u64)>>);

/// A part of [`Memory`], which is released when this is dropped.
struct Charge(Memory, u64);

impl Memory {
    pub fn new(reservation: Reservation) -> Memory {
        Memory(Arc::new(Mutex::new((reservation, 0))))
    }

    fn charge(&self, bytes: usize) -> Result<Charge, Error> {
        let ((reservation, total), bytes) = (&mut *self.0.lock(), bytes as u64);
        if *total + bytes > reservation.pool().limit() / 2 || !reservation.try_take(bytes) {
            let message = "the node has no memory for more prepared statements or portals (limits.body_bytes_total); close some";
            return Err(Error::new(state::OUT_OF_MEMORY, message));
        }
        *total += bytes;
        Ok(Charge(self.clone(), bytes))
    }
}

impl Drop for Charge {
    fn drop(&mut self) {
        let (reservation, total) = &mut *self.0.0.lock();
        *total -= self.1;
        reservation.cover(*total);
    }
}

pub(crate) struct Prepared {
    pub command: Command,
    text: String,
    /// For each parameter, the type that the client gave it.
    declared: Vec<Option<Type>>,
    description: OnceLock<Description>,
    /// Set once the client has seen the description.
    announced: OnceLock<()>,
    charge: Charge,
}

struct Description {
    inferred: Vec<Option<Kind>>,
    columns: Arc<[Column]>,
    _charge: Charge,
}

impl Prepared {
    pub fn new(message: Parse, memory: &Memory) -> Result<Prepared, Error> {
        let of_oid = |oid: &u32| Type::from_oid(*oid).filter(|known| *known != Type::UNKNOWN);
        let mut declared: Vec<_> = message.type_oids.iter().map(of_oid).collect();
        let command = sql::parse_one(&message.query, &kinds(&declared))?;
        declared.resize(declared.len().max(command.parameters()), None);
        let texts = message.name.map_or(0, |name| name.len()) + message.query.len() + command.size();
        Ok(Prepared {
            charge: memory.charge(OVERHEAD_BYTES + texts + declared.len() * ITEM_BYTES)?,
            command,
            text: message.query,
            declared,
            description: OnceLock::new(),
            announced: OnceLock::new(),
        })
    }

    /// Returns the types of the parameters, and the columns. Later executions keep to them.
    pub async fn announce(&self, executor: &mut Executor) -> Result<(Vec<u32>, &[Column]), Error> {
        let description = self.description(executor).await?;
        self.announced.get_or_init(|| ());
        let oid = |(declared, inferred): (&Option<Type>, &Option<Kind>)| {
            declared
                .as_ref()
                .map_or(inferred.unwrap_or(Kind::Text).info().oid, Type::oid)
        };
        Ok((
            self.declared.iter().zip(&description.inferred).map(oid).collect(),
            &description.columns,
        ))
    }

    async fn description(&self, executor: &mut Executor) -> Result<&Description, Error> {
        if let Some(description) = self.description.get() {
            return Ok(description);
        }
        let description = Box::pin(self.describe(executor)).await?;
        Ok(self.description.get_or_init(|| description))
    }

    async fn describe(&self, executor: &mut Executor) -> Result<Description, Error> {
        executor.check_allowed(&self.command)?;
        let mut inferred = kinds(&self.declared);
        let (sources, hints) = match &self.command {
            Command::Query(query) => {
                let (sources, schema) = executor
                    .stream
                    .describe(&query.sql, sql::tables(&self.text)?)
                    .await?;
                (sources, sql::infer(&self.text, &schema, &mut inferred)?)
            }
            Command::Show(name) => (executor.settings.show(name.as_deref())?.cols, Hints::NONE),
            _ => (Vec::new(), Hints::NONE),
        };
        let columns = rows::columns(sources, &hints, &[]);
        Ok(Description {
            inferred,
            _charge: self.charge.0.charge(size_of_columns(&columns))?,
            columns: columns.into(),
        })
    }

    pub async fn bind(self: Arc<Self>, message: Bind, executor: &mut Executor) -> Result<Portal, Error> {
        let (given, needed) = (message.parameters.len(), self.declared.len());
        if given != needed {
            let message =
                format!("bind message supplies {given} parameters, but the statement requires {needed}");
            return Err(Error::new(state::PROTOCOL_VIOLATION, message));
        }
        Format::check(&message.parameter_format_codes, Some(given))?;
        Format::check(&message.result_column_format_codes, None)?;
        let is_announced = self.announced.get().is_some();
        let mut args = Vec::with_capacity(given);
        for (index, bytes) in message
            .parameters
            .into_iter()
            .enumerate()
            .take(self.command.parameters())
        {
            let Some(bytes) = bytes else {
                args.push(Value::Null);
                continue;
            };
            let parameter_type = match &self.declared[index] {
                Some(declared) => ParameterType::Declared(declared),
                None => match self.description(executor).await?.inferred[index] {
                    None if !is_announced => ParameterType::Unknown,
                    kind => ParameterType::Inferred(kind.unwrap_or(Kind::Text)),
                },
            };
            let value = values::decode(
                &bytes,
                parameter_type,
                Format::at(&message.parameter_format_codes, index),
            );
            args.push(value.map_err(|error| {
                Error::new(
                    error.state,
                    format!("parameter ${}: {}", index + 1, error.message),
                )
            })?);
        }
        let formats = message.result_column_format_codes;
        let bytes = args.iter().map(values::size).sum::<usize>() + (given + formats.len()) * ITEM_BYTES;
        // A portal can also keep the part of a result that the pool for replies does not count.
        let named = message
            .portal_name
            .map_or(0, |name| name.len() + orion_core::memory_pool::GRAIN as usize);
        Ok(Portal {
            _charge: self.charge.0.charge(OVERHEAD_BYTES + bytes + named)?,
            columns: self
                .description
                .get()
                .filter(|_| is_announced)
                .map(|it| Arc::clone(&it.columns)),
            statement: self,
            args,
            formats,
            output: None,
        })
    }
}

fn kinds(declared: &[Option<Type>]) -> Vec<Option<Kind>> {
    declared
        .iter()
        .map(|declared| Kind::of_type(declared.as_ref()?))
        .collect()
}

fn size_of_columns(columns: &[Column]) -> usize {
    columns
        .iter()
        .map(|column| 2 * (ITEM_BYTES + column.name.len()))
        .sum()
}

/// A statement with its arguments, and later with its result.
pub(crate) struct Portal {
    pub statement: Arc<Prepared>,
    args: Vec<Value>,
    pub formats: Vec<i16>,
    /// Present once the client has seen them, or the statement has run.
    columns: Option<Arc<[Column]>>,
    pub output: Option<Output>,
    _charge: Charge,
}

impl Portal {
    pub async fn columns(&mut self, executor: &mut Executor) -> Result<Arc<[Column]>, Error> {
        let columns = match self.columns.take() {
            Some(columns) => columns,
            None => Arc::clone(&self.statement.description(executor).await?.columns),
        };
        Ok(Arc::clone(self.columns.insert(columns)))
    }

    /// Runs the statement, unless it has run.
    pub async fn run(&mut self, executor: &mut Executor, is_last: bool) -> Result<(), Error> {
        let command = &self.statement.command;
        if self.output.is_some() {
            return executor.check_allowed(command);
        }
        // A write must not commit rows that cannot be sent, and `RETURNING *` changes with its table.
        if let (Some(announced), Some(query)) = (&self.columns, command.query())
            && query.effect == Effect::Writes
            && query.hints.has_star()
        {
            executor.check_allowed(command)?;
            let (current, _) = Box::pin(executor.stream.describe(&query.sql, Vec::new())).await?;
            if announced.iter().map(|column| &column.source).ne(&current) {
                return Err(Error::stale_plan());
            }
        }
        let mut output = executor
            .run(command, std::mem::take(&mut self.args), is_last)
            .await?;
        match &self.columns {
            Some(announced) => output.check_columns(announced)?,
            None => self.columns = Some(output.take_columns(command.hints()).into()),
        }
        self.output = Some(output);
        Ok(())
    }
}
