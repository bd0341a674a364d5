//! The prepared statements and portals of the extended query protocol.
//!
//! Parse does not reach the database. The types of parameters and columns are worked out when the client
//! first needs them, and SQLite's own statement cache saves the compilation.
//!
//! INVARIANT: a statement's columns are fixed by its first description or result, because drivers decode
//! later results without asking again. A client that runs a statement without a description may have one of
//! an earlier Parse, so it gets the types that a Describe would give. Tested by
//! `a_described_type_never_changes`.

use crate::Dialect;
use crate::error::{Error, stale_plan, state};
use crate::executor::Executor;
use crate::rows::{self, Basis, Column, Output};
use crate::sql::{self, Command, Effect, Hints, Source};
use crate::typed::{Call, Translation};
use crate::values::{self, Format, Kind, ParameterType};
use bytes::Bytes;
use orion_api::Value;
use orion_sql_executor::{Charge, Memory};
use parking_lot::Mutex;
use pgwire::messages::extendedquery::{Bind, Parse};
use postgres_types::Type;
use std::borrow::Cow;
use std::sync::{Arc, OnceLock};

/// The approximate size of a statement without its text, and of a portal without its values.
const OVERHEAD_BYTES: usize = 512;

/// The approximate size of a parameter or a column without its text.
const ITEM_BYTES: usize = 64;

pub(crate) struct Prepared {
    pub command: Command,
    text: String,
    /// For each parameter, the type that the client gave it.
    declared: Vec<Option<Type>>,
    /// In PostgreSQL's dialect, the types of all parameters, once the client may have seen them.
    settled: OnceLock<Vec<Option<orion_sql_types::Type>>>,
    description: OnceLock<Description>,
    /// Set once the client relies on the described types of the parameters.
    announced: OnceLock<()>,
    /// The columns of every result, once the client may have seen them.
    fixed: Mutex<Option<(Arc<[Column]>, Charge)>>,
    charge: Charge,
}

struct Description {
    inferred: Vec<Option<Kind>>,
    columns: Vec<Column>,
    _charge: Charge,
}

impl Prepared {
    pub fn new(message: Parse, dialect: Dialect, memory: &Memory) -> Result<Prepared, Error> {
        // A type of the database's own, such as an enum, is inferred again.
        let of_oid = |oid: &u32| Type::from_oid(*oid).filter(|known| *known != Type::UNKNOWN);
        let mut declared: Vec<_> = message.type_oids.iter().map(of_oid).collect();
        let command = sql::parse_one(&message.query, dialect, &kinds(&declared))?;
        declared.resize(declared.len().max(command.parameters()), None);
        let texts = message.name.map_or(0, |name| name.len()) + message.query.len() + command.size();
        Ok(Prepared {
            charge: memory.charge(OVERHEAD_BYTES + texts + declared.len() * ITEM_BYTES)?,
            command,
            text: message.query,
            declared,
            settled: OnceLock::new(),
            description: OnceLock::new(),
            announced: OnceLock::new(),
            fixed: Mutex::default(),
        })
    }

    /// Returns the types of the parameters, and the columns. Later executions keep to them.
    pub async fn announce(&self, executor: &mut Executor) -> Result<(Vec<u32>, Arc<[Column]>), Error> {
        if let Command::Typed(source) = &self.command {
            let columns = self.columns(executor).await?;
            let types = self.settled.get().into_iter().flatten().flatten();
            return Ok((
                types
                    .take(self.declared.len().max(source.parameters))
                    .map(|ty| ty.oid())
                    .collect(),
                columns,
            ));
        }
        let description = self.description(executor).await?;
        self.settle(None)?;
        self.keep_to_described_parameters();
        let oid = |(declared, inferred): (&Option<Type>, &Option<Kind>)| {
            declared
                .as_ref()
                .map_or(inferred.unwrap_or(Kind::Text).ty().oid(), Type::oid)
        };
        Ok((
            self.declared.iter().zip(&description.inferred).map(oid).collect(),
            self.columns(executor).await?,
        ))
    }

    /// Makes a parameter whose type is unknown a text, as its description says, even in binary format.
    pub fn keep_to_described_parameters(&self) {
        self.announced.get_or_init(|| ());
    }

    /// Returns the columns. Later executions keep to them.
    pub async fn columns(&self, executor: &mut Executor) -> Result<Arc<[Column]>, Error> {
        match (self.fixed(), &self.command) {
            (_, Command::Fetch("FETCH", name, _)) => executor.cursors.columns(name),
            (_, Command::Execute(name, arguments)) => {
                let text = executor.named_text(name, arguments)?;
                Ok(Arc::clone(
                    &Box::pin(executor.translate_now(&text, &[])).await?.columns,
                ))
            }
            (Some(columns), _) => Ok(columns),
            (None, Command::Typed(source)) => {
                executor.check_allowed(&self.command)?;
                let translation =
                    Box::pin(executor.translate_now(&source.text, &self.typed_parameters()?)).await?;
                self.fix_typed(source, &translation)
            }
            (None, _) => self.fix(self.description(executor).await?.columns.clone()),
        }
    }

    /// The types that the client has declared or has been told, in PostgreSQL's dialect.
    fn typed_parameters(&self) -> Result<Cow<'_, [Option<orion_sql_types::Type>]>, Error> {
        let typed = |declared: &Type| {
            let unsupported =
                || Error::unsupported(format!("a parameter of type {declared} is not supported"));
            orion_sql_types::Type::of_oid(declared.oid()).ok_or_else(unsupported)
        };
        match self.settled.get() {
            Some(settled) => Ok(settled.into()),
            None => self
                .declared
                .iter()
                .map(|declared| declared.as_ref().map(typed).transpose())
                .collect(),
        }
    }

    fn fix_typed(&self, source: &Source, translation: &Translation) -> Result<Arc<[Column]>, Error> {
        self.settled
            .get_or_init(|| translation.plan.parameters.iter().copied().map(Some).collect());
        let has_rows = source.cursor.is_none() && translation.plan.copy.is_none();
        self.fix(if has_rows {
            translation.columns.to_vec()
        } else {
            Vec::new()
        })
    }

    fn fixed(&self) -> Option<Arc<[Column]>> {
        Some(Arc::clone(&self.fixed.lock().as_ref()?.0))
    }

    fn fix(&self, columns: Vec<Column>) -> Result<Arc<[Column]>, Error> {
        let charge = self.charge.memory().charge(size_of_columns(&columns))?;
        Ok(Arc::clone(&self.fixed.lock().insert((columns.into(), charge)).0))
    }

    /// Types the columns that have had no value yet by a result that is sent with its description.
    ///
    /// INVARIANT: without one they stay text for good, because the client keeps the description that it has.
    /// Tested by `a_described_type_never_changes`.
    fn settle(&self, described: Option<&Output>) -> Result<(), Error> {
        let is_open = |column: &Column| column.basis == Basis::NoValue;
        let Some(fixed) = self.fixed().filter(|fixed| fixed.iter().any(is_open)) else {
            return Ok(());
        };
        let mut columns = fixed.to_vec();
        for (index, column) in columns.iter_mut().enumerate().filter(|(_, it)| is_open(it)) {
            match described {
                Some(output) => output.type_by_values(index, column),
                None => column.basis = Basis::Unknown,
            }
        }
        self.fix(columns).map(drop)
    }

    /// Fixes the columns at the first result.
    async fn fix_by(&self, output: &Output, reply: Reply, executor: &mut Executor) -> Result<(), Error> {
        let mut columns = output.columns(self.command.hints());
        let must_match = reply == Reply::Rows && !columns.is_empty();
        if must_match || self.description.get().is_some() || rows::need_schema(&self.command, &columns) {
            let described = &self.description(executor).await?.columns;
            match output.has_columns(described) {
                true => columns.clone_from(described),
                false if must_match => return Err(stale_plan()),
                false => {}
            }
        }
        if reply == Reply::DescribedRows {
            output.fit(&mut columns);
        }
        self.fix(columns).map(drop)
    }

    /// Fails if the schema has changed the `fixed` columns, or if the client would take a number for a text.
    async fn check(
        &self,
        fixed: &[Column],
        output: &Output,
        reply: Reply,
        executor: &mut Executor,
    ) -> Result<(), Error> {
        if !output.has_columns(fixed) {
            return Err(stale_plan());
        }
        for (index, column) in fixed.iter().enumerate() {
            match column.basis {
                // SQLite declares no type for an expression, so only its values show that the schema has
                // changed.
                Basis::Statement if column.source.decltype.is_none() && !output.is_of_type(index, column) => {
                    let current = Box::pin(self.describe(executor)).await?.columns;
                    if current.get(index).is_none_or(|it| it.kind != column.kind) {
                        return Err(stale_plan());
                    }
                }
                // This client gets a number as a number from a statement that it has not prepared.
                Basis::Rows if reply == Reply::DescribedRows && !output.is_of_type(index, column) => {
                    return Err(rows::mismatch(column));
                }
                _ => {}
            }
        }
        self.settle((reply == Reply::DescribedRows).then_some(output))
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
        let columns = match &self.command {
            Command::Query(query) => executor.describe(query, &self.text, &mut inferred).await?,
            Command::Show(name) => rows::columns(executor.settings.show(name.as_deref())?.cols, &Hints::NONE),
            _ => Vec::new(),
        };
        Ok(Description {
            inferred,
            _charge: self.charge.memory().charge(size_of_columns(&columns))?,
            columns,
        })
    }

    pub async fn bind(self: Arc<Self>, mut message: Bind, executor: &mut Executor) -> Result<Portal, Error> {
        let (given, needed) = (message.parameters.len(), self.declared.len());
        if given != needed {
            let message =
                format!("bind message supplies {given} parameters, but the statement requires {needed}");
            return Err(Error::new(state::PROTOCOL_VIOLATION, message));
        }
        Format::check(&message.parameter_format_codes, Some(given))?;
        Format::check(&message.result_column_format_codes, None)?;
        let is_announced = self.announced.get().is_some();
        // Their types may still change with the schema, so they are decoded when the statement runs.
        let is_typed = matches!(self.command, Command::Typed(_));
        let encoded = if is_typed {
            std::mem::take(&mut message.parameters)
        } else {
            Vec::new()
        };
        let mut args = Vec::with_capacity(message.parameters.len());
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
        let sizes = args
            .iter()
            .map(values::size)
            .chain(encoded.iter().flatten().map(Bytes::len));
        let bytes = sizes.sum::<usize>() + (given + formats.len()) * ITEM_BYTES;
        // A portal can also keep the part of a result that the pool for replies does not count.
        let named = message
            .portal_name
            .map_or(0, |name| name.len() + orion_core::memory_pool::GRAIN as usize);
        Ok(Portal {
            _charge: self.charge.memory().charge(OVERHEAD_BYTES + bytes + named)?,
            statement: self,
            args,
            encoded: (encoded, message.parameter_format_codes),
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

/// What the client gets for an Execute.
#[derive(Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Reply {
    #[default]
    Rows,
    /// The Execute also answers the Describe before it.
    DescribedRows,
}

/// A statement with its arguments, and later with its result.
pub(crate) struct Portal {
    pub statement: Arc<Prepared>,
    args: Vec<Value>,
    /// In PostgreSQL's dialect, the parameters as they came, and their formats.
    encoded: (Vec<Option<Bytes>>, Vec<i16>),
    pub formats: Vec<i16>,
    pub output: Option<Output>,
    _charge: Charge,
}

impl Portal {
    /// Runs the statement, unless it has run.
    pub async fn run(&mut self, executor: &mut Executor, reply: Reply, is_last: bool) -> Result<(), Error> {
        let statement = &*self.statement;
        let command = &statement.command;
        if self.output.is_some() {
            executor.check_allowed(command)?;
            return executor.check_reads().await;
        }
        let fixed = statement.fixed();
        let fixed = fixed.as_deref();
        if let Command::Typed(source) = command {
            executor.check_allowed(command)?;
            let (declared, (row, formats)) =
                (statement.typed_parameters()?, std::mem::take(&mut self.encoded));
            let call = Call {
                text: &source.text,
                declared: &declared,
                rows: &[row],
                formats: &formats,
                columns: fixed,
                within: None,
            };
            let output = self
                .output
                .insert(executor.run_source(source, call, is_last).await?);
            if let (None, Some((translation, _))) = (fixed, &output.typed) {
                statement
                    .fix_typed(source, translation)
                    .map_err(|error| output.cannot_send(error))?;
            }
            return Ok(());
        }
        if matches!(command, Command::Fetch(..) | Command::Execute(..)) {
            self.output = Some(executor.run(command, Vec::new(), is_last).await?);
            return Ok(());
        }
        // A write must not commit rows that cannot be sent, and `RETURNING *` changes with its table.
        if let (Some(fixed), Some(query)) = (fixed, command.query())
            && query.effect == Effect::Writes
            && query.hints.has_star()
        {
            let current = Box::pin(statement.describe(executor)).await?.columns;
            if fixed
                .iter()
                .map(|it| &it.source)
                .ne(current.iter().map(|it| &it.source))
            {
                return Err(stale_plan());
            }
        }
        let output = executor
            .run(command, std::mem::take(&mut self.args), is_last)
            .await?;
        let typed = match fixed {
            Some(fixed) => statement.check(fixed, &output, reply, executor).await,
            None => statement.fix_by(&output, reply, executor).await,
        };
        typed.map_err(|error| output.cannot_send(error))?;
        self.output = Some(output);
        Ok(())
    }
}
