//! Describes and sends the result of a command.
//!
//! PostgreSQL gives each column one type, whereas SQLite gives one to each value. A column gets its declared
//! or inferred type if all of its values fit that, and otherwise the narrowest type that they do fit. If the
//! client asked for the types before the statement ran, they stay as they were announced.

use crate::error::{Error, state};
use crate::sql::Hints;
use crate::values::{self, Format, Kind};
use crate::wire::Wire;
use bytes::{BufMut, BytesMut};
use orion_api::Value;
use orion_api::hrana::{self, StatementResult};
use orion_core::memory_pool::Reservation;
use pgwire::messages::data::{DataRow, FieldDescription, NoData, RowDescription};
use pgwire::messages::extendedquery::PortalSuspended;
use pgwire::messages::response::{CommandComplete, EmptyQueryResponse, NoticeResponse};

/// A column as the client sees it.
#[derive(Clone)]
pub(crate) struct Column {
    pub name: String,
    pub kind: Kind,
    /// The column as SQLite described it.
    pub source: hrana::Column,
}

/// Chooses the names and types of the columns. `rows` is empty if the statement has not run.
pub(crate) fn columns(sources: Vec<hrana::Column>, hints: &Hints, rows: &[Vec<Value>]) -> Vec<Column> {
    let count = sources.len();
    let column = |(index, source): (usize, hrana::Column)| {
        let hint = hints.of_column(index, count);
        let expected = source
            .decltype
            .as_deref()
            .and_then(Kind::of_declared)
            .or_else(|| hint?.kind);
        let values = || rows.iter().filter_map(|row| row.get(index));
        let kind = expected.filter(|kind| values().all(|value| values::fits(value, *kind)));
        Column {
            name: hint
                .and_then(|hint| hint.name.clone())
                .or_else(|| source.name.clone())
                .unwrap_or_default(),
            kind: kind.unwrap_or_else(|| Kind::of_values(values())),
            source,
        }
    };
    sources.into_iter().enumerate().map(column).collect()
}

/// Sends a RowDescription, or NoData.
pub(crate) fn describe(wire: &mut Wire, columns: &[Column], formats: &[i16]) -> Result<(), Error> {
    if columns.is_empty() {
        return wire.put(&NoData::new());
    }
    let field = |(index, column): (usize, &Column)| {
        let (info, format) = (column.kind.info(), Format::at(formats, index) as i16);
        FieldDescription::new(column.name.clone(), 0, 0, info.oid, info.length, -1, format)
    };
    wire.put(&RowDescription::new(
        columns.iter().enumerate().map(field).collect(),
    ))
}

/// The result of a command, and how much of it was sent.
#[derive(Default)]
pub(crate) struct Output {
    /// The command tag without its count. It is empty for an empty query.
    pub tag: &'static str,
    pub result: StatementResult,
    pub warning: Option<Error>,
    /// Whether the command has committed a change, which a later error cannot undo.
    has_committed: bool,
    sent: usize,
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

    /// Chooses the columns by the rows.
    pub fn take_columns(&mut self, hints: &Hints) -> Vec<Column> {
        columns(std::mem::take(&mut self.result.cols), hints, &self.result.rows)
    }

    /// Fails if the schema has changed the columns since they were announced.
    pub fn check_columns(&self, announced: &[Column]) -> Result<(), Error> {
        match announced
            .iter()
            .map(|column| &column.source)
            .eq(&self.result.cols)
        {
            true => Ok(()),
            false => Err(self.cannot_send(Error::stale_plan())),
        }
    }

    /// INVARIANT: an error after a commit says so, and has a code that drivers do not retry.
    fn cannot_send(&self, error: Error) -> Error {
        if !self.has_committed {
            return error;
        }
        let message = format!(
            "the statement was committed, but its rows cannot be sent: {}",
            error.message
        );
        Error::new(state::TRANSACTION_RESOLUTION_UNKNOWN, message)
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
        let count = limit.min(self.result.rows.len() - self.sent);
        let mut message = DataRow::new(BytesMut::new(), columns.len() as i16);
        for row in &self.result.rows[self.sent..][..count] {
            encode(row, columns, formats, &mut message.data).map_err(|error| self.cannot_send(error))?;
            wire.put(&message)?;
            wire.flush_if_full().await?;
        }
        self.sent += count;
        if self.sent < self.result.rows.len() {
            return wire.put(&PortalSuspended::new());
        }
        let done = std::mem::replace(self, Output::done(self.tag));
        let tag = match done.tag {
            "" => return wire.put(&EmptyQueryResponse::new()),
            "SELECT" => format!("SELECT {count}"),
            "INSERT" => format!("INSERT 0 {}", done.result.affected_row_count),
            "UPDATE" | "DELETE" => format!("{} {}", done.tag, done.result.affected_row_count),
            tag => tag.to_owned(),
        };
        wire.put(&CommandComplete::new(tag))
    }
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
            let message = format!(
                "column \"{}\" has a value that is not of type {}; CAST the column to TEXT",
                column.name,
                column.kind.info().sql_name
            );
            return Err(Error::new(state::DATATYPE_MISMATCH, message));
        }
        let length = (out.len() - start) as u32;
        out[start - size_of::<u32>()..start].copy_from_slice(&length.to_be_bytes());
    }
    Ok(())
}
