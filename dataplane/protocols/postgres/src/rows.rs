//! Describes and sends the result of a command.
//!
//! PostgreSQL gives each column one type, whereas SQLite gives one to each value. A column gets the type that
//! the statement and the schema give it. Only a description that is sent together with its rows can depend on
//! them: a column without such a type, or with a value that does not fit it, gets the narrowest that they
//! fit.

use crate::error::{Error, Report, state};
use crate::sql::{Command, Hints};
use crate::typed::Translation;
use crate::values::{self, Format, Kind};
use crate::wire::Wire;
use bytes::{BufMut, BytesMut};
use orion_api::Value;
use orion_api::hrana::{self, StatementResult};
use orion_core::memory_pool::Reservation;
use orion_session::MoreRows;
use orion_sql_types::text::Styles;
use orion_sql_types::{Type, Zone, binary, raw, text};
use pgwire::messages::data::{DataRow, FieldDescription, NoData, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse, NoticeResponse};
use std::sync::Arc;

/// A column as the client sees it.
#[derive(Clone)]
pub(crate) struct Column {
    pub name: String,
    pub kind: Kind,
    pub basis: Basis,
    /// The column as SQLite described it.
    pub source: hrana::Column,
    /// Its type in PostgreSQL's dialect, in place of the three above.
    pub ty: Option<Type>,
}

impl Column {
    pub fn typed(column: &orion_sql_compiler::Column) -> Column {
        let source = hrana::Column {
            name: None,
            decltype: None,
        };
        Column {
            name: column.name.clone(),
            kind: Kind::Text,
            basis: Basis::Statement,
            source,
            ty: Some(column.ty),
        }
    }

    /// Whether a client can read the rows of one result by the description of the other.
    pub fn are_alike(first: &[Column], second: &[Column]) -> bool {
        first
            .iter()
            .map(|it| (&it.name, it.ty))
            .eq(second.iter().map(|it| (&it.name, it.ty)))
    }
}

/// Where the type of a column comes from.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Basis {
    /// The column's declaration, or the form of its expression.
    Statement,
    /// Nothing shows the type, so any value is sent as text.
    Unknown,
    /// The values of one result.
    Rows,
    /// No result has had a value in the column yet, so it is described as text for now.
    NoValue,
}

/// Chooses the names and types of the columns, without rows.
pub(crate) fn columns(sources: Vec<hrana::Column>, hints: &Hints) -> Vec<Column> {
    let count = sources.len();
    let column = |(index, source): (usize, hrana::Column)| {
        let hint = hints.of_column(index, count);
        let kind = source
            .decltype
            .as_deref()
            .and_then(Kind::of_declared)
            .or_else(|| hint?.kind);
        Column {
            name: hint
                .and_then(|hint| hint.name.clone())
                .or_else(|| source.name.clone())
                .unwrap_or_default(),
            kind: kind.unwrap_or(Kind::Text),
            basis: kind.map_or(Basis::Unknown, |_| Basis::Statement),
            source,
            ty: None,
        }
    };
    sources.into_iter().enumerate().map(column).collect()
}

/// Whether the schema may show types that a command's text and SQLite have not.
pub(crate) fn need_schema(command: &Command, columns: &[Column]) -> bool {
    command.query().is_some_and(|query| query.text.is_some())
        && columns.iter().any(|column| column.basis == Basis::Unknown)
}

/// Sends a RowDescription, or NoData.
pub(crate) fn describe(wire: &mut Wire, columns: &[Column], formats: &[i16]) -> Result<(), Error> {
    if columns.is_empty() {
        return wire.put(&NoData::new());
    }
    let field = |(index, column): (usize, &Column)| {
        let ty = column.ty.unwrap_or(column.kind.ty());
        let modifier = if ty.base == orion_sql_types::Base::Enum {
            -1
        } else {
            ty.modifier
        };
        let format = Format::at(formats, index) as i16;
        FieldDescription::new(column.name.clone(), 0, 0, ty.oid(), ty.size(), modifier, format)
    };
    wire.put(&RowDescription::new(
        columns.iter().enumerate().map(field).collect(),
    ))
}

/// A message for the client after its severity.
pub(crate) type Notice = (String, Error);

/// The result of a command, and how much of it was sent.
#[derive(Default)]
pub(crate) struct Output {
    /// The command tag without its count. It is empty for an empty query.
    pub tag: &'static str,
    pub result: StatementResult,
    pub warning: Option<Error>,
    pub notices: Vec<Notice>,
    pub styles: Styles,
    /// In PostgreSQL's dialect, the translation that has run and the time zone that it ran in.
    pub typed: Option<(Arc<Translation>, Arc<Zone>)>,
    /// Whether the command has committed a change, which a later error cannot undo.
    has_committed: bool,
    /// The values at the start of each fetched row that are not sent.
    pub hidden_columns: usize,
    /// The rows of `result` that have been taken.
    sent: usize,
    /// The rows after those of `result`.
    more: Option<MoreRows>,
    _reservation: Option<Reservation>,
}

impl Output {
    pub fn done(tag: &'static str) -> Output {
        Output {
            tag,
            ..Output::default()
        }
    }

    pub fn of_query(
        tag: &'static str,
        result: StatementResult,
        reservation: Reservation,
        has_committed: bool,
    ) -> Output {
        Output {
            tag,
            result,
            has_committed,
            _reservation: Some(reservation),
            ..Output::default()
        }
    }

    /// Makes this the first part of a large result.
    pub async fn continue_with(&mut self, more: MoreRows) -> Result<(), Error> {
        self.more = Some(more);
        self.has_row().await.map(drop)
    }

    pub fn discard_rows(&mut self) {
        (self.result.rows, self.sent, self.more) = (Vec::new(), 0, None);
    }

    /// Whether a row is left. If necessary, this replaces the rows of `result` with the next ones.
    async fn has_row(&mut self) -> Result<bool, Error> {
        while self.sent == self.result.rows.len() {
            let Some(more) = self.more.as_mut().filter(|more| !more.is_done()) else {
                return Ok(false);
            };
            let (mut rows, reservation) = Box::pin(more.fetch()).await?;
            rows.iter_mut()
                .for_each(|row| drop(row.drain(..self.hidden_columns)));
            (self.result.rows, self.sent, self._reservation) = (rows, 0, Some(reservation));
        }
        Ok(true)
    }

    /// Takes the next row.
    pub async fn next_row(&mut self) -> Result<Option<Vec<Value>>, Error> {
        if !self.has_row().await? {
            return Ok(None);
        }
        self.sent += 1;
        Ok(Some(std::mem::take(&mut self.result.rows[self.sent - 1])))
    }

    /// Moves all rows that are left to a new output with this tag.
    pub fn take_rest(&mut self, tag: &'static str) -> Output {
        let empty = Output {
            typed: self.typed.clone(),
            styles: self.styles,
            ..Output::done(self.tag)
        };
        Output {
            tag,
            ..std::mem::replace(self, empty)
        }
    }

    pub fn typed_columns(&self) -> Option<Arc<[Column]>> {
        self.typed
            .as_ref()
            .map(|(translation, _)| Arc::clone(&translation.columns))
    }

    /// Returns the columns with the types that need no schema.
    pub fn columns(&self, hints: &Hints) -> Vec<Column> {
        columns(self.result.cols.clone(), hints)
    }

    /// Whether SQLite describes the result as it described these columns.
    pub fn has_columns(&self, columns: &[Column]) -> bool {
        columns.iter().map(|column| &column.source).eq(&self.result.cols)
    }

    fn values(&self, index: usize) -> impl Iterator<Item = &Value> + Clone {
        self.result.rows.iter().filter_map(move |row| row.get(index))
    }

    /// Changes the type of each column that has none, or that has a value that does not fit it.
    pub fn fit(&self, columns: &mut [Column]) {
        for (index, column) in columns.iter_mut().enumerate() {
            if column.basis == Basis::Unknown || !self.values(index).all(|it| values::fits(it, column.kind)) {
                self.type_by_values(index, column);
            }
        }
    }

    /// Gives a column the narrowest type that its values fit.
    pub fn type_by_values(&self, index: usize, column: &mut Column) {
        column.kind = Kind::of_values(self.values(index));
        column.basis = match self.values(index).all(|value| *value == Value::Null) {
            true => Basis::NoValue,
            false => Basis::Rows,
        };
    }

    /// Whether the values of a column are of its type, and not merely convertible to text.
    pub fn is_of_type(&self, index: usize, column: &Column) -> bool {
        match column.kind {
            Kind::Text => Kind::of_values(self.values(index)) == Kind::Text,
            kind => self.values(index).all(|value| values::fits(value, kind)),
        }
    }

    /// INVARIANT: an error after a commit says so, and has a code that drivers do not retry.
    pub fn cannot_send(&self, error: Error) -> Error {
        if !self.has_committed {
            return error;
        }
        let message = format!(
            "the statement was committed, but its rows cannot be sent: {}",
            error.message
        );
        Error {
            is_fatal: error.is_fatal,
            ..Error::new(state::TRANSACTION_RESOLUTION_UNKNOWN, message)
        }
    }

    /// Sends up to `limit` more rows, and then CommandComplete or PortalSuspended.
    pub async fn send(
        &mut self,
        wire: &mut Wire,
        columns: &[Column],
        formats: &[i16],
        limit: usize,
    ) -> Result<(), Error> {
        if let Some(warning) = self.warning.take() {
            wire.put(&NoticeResponse::new(warning.fields("WARNING")))?;
        }
        for (severity, notice) in self.notices.drain(..) {
            wire.put(&NoticeResponse::new(notice.fields(&severity)))?;
        }
        let mut count = 0;
        let mut message = DataRow::new(BytesMut::new(), columns.len() as i16);
        while count < limit
            && let Some(row) = &self.next_row().await.map_err(|error| self.cannot_send(error))?
        {
            count += 1;
            let encoded = match &self.typed {
                Some((translation, zone)) => encode_typed(
                    row,
                    &translation.plan.columns,
                    formats,
                    zone,
                    self.styles,
                    &mut message.data,
                ),
                None => encode(row, columns, formats, &mut message.data),
            };
            encoded.map_err(|error| self.cannot_send(error))?;
            wire.put(&message)?;
            wire.flush_if_full().await?;
        }
        if self.has_row().await? {
            return wire.put(&PortalSuspended::new());
        }
        let done = std::mem::replace(self, Output::done(self.tag));
        let tag = match done.tag {
            "" => return wire.put(&EmptyQueryResponse::new()),
            // CREATE TABLE AS has the tag of a query.
            "SELECT" if columns.is_empty() => format!("SELECT {}", done.result.affected_row_count),
            "SELECT" | "FETCH" => format!("{} {count}", done.tag),
            "INSERT" => format!("INSERT 0 {}", done.result.affected_row_count),
            "UPDATE" | "DELETE" | "COPY" | "MOVE" => {
                format!("{} {}", done.tag, done.result.affected_row_count)
            }
            tag => tag.to_owned(),
        };
        wire.put(&CommandComplete::new(tag))
    }
}

fn encode_typed(
    row: &[Value],
    columns: &[orion_sql_compiler::Column],
    formats: &[i16],
    zone: &Zone,
    styles: Styles,
    out: &mut BytesMut,
) -> Result<(), Error> {
    out.clear();
    let mut bytes = Vec::new();
    for (index, (value, column)) in row.iter().zip(columns).enumerate() {
        let named = |error: orion_sql_types::Error| {
            Error::new(
                error.state,
                format!("column \"{}\": {}", column.name, error.message),
            )
        };
        if *value == Value::Null || Format::at(formats, index) == Format::Binary {
            bytes.clear();
            binary::output_with_length(raw(value), column.ty, &mut bytes).map_err(named)?;
            out.put_slice(&bytes);
        } else {
            let text = text::styled(raw(value), column.ty, zone, styles).map_err(named)?;
            out.put_u32(text.len() as u32);
            out.put_slice(text.as_bytes());
        }
    }
    Ok(())
}

fn encode(row: &[Value], columns: &[Column], formats: &[i16], out: &mut BytesMut) -> Result<(), Error> {
    out.clear();
    for (index, (value, column)) in row.iter().zip(columns).enumerate() {
        // The length of NULL. Any other value replaces it.
        out.put_i32(-1);
        if *value == Value::Null {
            continue;
        }
        let start = out.len();
        if values::encode(value, column.kind, Format::at(formats, index), out).is_none() {
            return Err(mismatch(column));
        }
        let length = (out.len() - start) as u32;
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_be_bytes());
    }
    Ok(())
}

/// The error for a value that does not fit the type that its column was described with.
pub(crate) fn mismatch(column: &Column) -> Error {
    let (name, kind) = (&column.name, column.kind.ty().sql_name());
    let help = match column.basis {
        Basis::Rows => {
            "the statement's first result chose that type; CAST the column to the type that you need"
        }
        Basis::Statement | Basis::Unknown | Basis::NoValue => "CAST the column to TEXT",
    };
    let message = format!("column \"{name}\" has a value that is not of type {kind}; {help}");
    Error::new(state::DATATYPE_MISMATCH, message)
}
