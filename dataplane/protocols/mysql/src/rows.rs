//! Describes and sends a result.

use crate::counts::Done;
use crate::executor::Executor;
use crate::wire::{Wire, put_count, put_counted};
use bytes::BufMut;
use chrono::Datelike;
use orion_api::Value;
use orion_core::memory_pool::Reservation;
use orion_session::MoreRows;
use orion_sql_compiler::Column;
use orion_sql_executor::{Error, Translation, state};
use orion_sql_types::mysql::{self, Class, Name};
use orion_sql_types::{Base, Local, raw};
use std::sync::Arc;

/// The ids of `utf8mb4_0900_ai_ci` and of `binary`.
pub(crate) const UTF8: u16 = 255;
const BINARY: u16 = 63;

/// The places of a number that has no fixed ones.
const ANY_PLACES: u32 = 31;

/// The codes of the types.
pub(crate) mod code {
    pub const OLD_DECIMAL: u8 = 0;
    pub const TINY: u8 = 1;
    pub const SHORT: u8 = 2;
    pub const LONG: u8 = 3;
    pub const FLOAT: u8 = 4;
    pub const DOUBLE: u8 = 5;
    pub const NULL: u8 = 6;
    pub const TIMESTAMP: u8 = 7;
    pub const LONGLONG: u8 = 8;
    pub const INT24: u8 = 9;
    pub const DATE: u8 = 10;
    pub const TIME: u8 = 11;
    pub const DATETIME: u8 = 12;
    pub const YEAR: u8 = 13;
    pub const VARCHAR: u8 = 15;
    pub const BIT: u8 = 16;
    pub const JSON: u8 = 245;
    pub const DECIMAL: u8 = 246;
    pub const TINY_BLOB: u8 = 249;
    pub const BLOB: u8 = 252;
    pub const VAR_STRING: u8 = 253;
    pub const STRING: u8 = 254;

    /// The size of an integer in the binary format.
    pub fn integer_bytes(code: u8) -> Option<usize> {
        match code {
            TINY => Some(1),
            SHORT | YEAR => Some(2),
            LONG | INT24 => Some(4),
            LONGLONG => Some(8),
            _ => None,
        }
    }
}

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Format {
    Text,
    /// That of prepared statements.
    Binary,
}

pub(crate) enum Reply {
    Done(Done),
    Rows(Rows),
}

pub(crate) enum Columns {
    Translated(Arc<Translation<()>>),
    /// Those of a result that the connection has made.
    Own(Vec<Column>),
}

pub(crate) struct Rows {
    pub columns: Columns,
    pub rows: Vec<Vec<Value>>,
    pub more: Option<MoreRows>,
    /// With SQL_CALC_FOUND_ROWS, the number of rows without the limit.
    pub found: Option<i64>,
    pub reservation: Option<Reservation>,
}

/// The code of a column's type, and the length of its longest text.
fn type_of(column: &Column) -> (u8, u64) {
    let (ty, name) = (column.ty, column.ty.mysql_name());
    let (width, sign) = (u64::from(ty.traits.width), u64::from(!ty.traits.is_unsigned));
    let fraction = ty.places().filter(|it| *it > 0).map_or(0, |it| u64::from(it) + 1);
    match name {
        _ if ty.class() == Class::Null => (code::NULL, 0),
        _ if ty.base == Base::Bool && column.table.is_empty() => (code::LONGLONG, 1),
        // Drivers take this length for a boolean.
        Name::TinyInt if width == 1 || ty.base == Base::Bool => (code::TINY, 1),
        Name::TinyInt => (code::TINY, 3 + sign),
        Name::SmallInt => (code::SHORT, 5 + sign),
        Name::MediumInt => (code::INT24, 8 + sign),
        Name::Int => (code::LONG, 10 + sign),
        Name::BigInt => (code::LONGLONG, 20),
        Name::Year => (code::YEAR, 4),
        Name::Bit => (code::BIT, width),
        Name::Decimal => (
            code::DECIMAL,
            ty.precision().map_or(65, |it| u64::from(it.0)) + fraction.min(1) + sign,
        ),
        Name::Float => (code::FLOAT, 12),
        Name::Double => (code::DOUBLE, 22),
        Name::Date => (code::DATE, 10),
        Name::Datetime => (code::DATETIME, 19 + fraction),
        Name::Timestamp => (code::TIMESTAMP, 19 + fraction),
        Name::Time => (code::TIME, 10 + fraction),
        Name::Json => (code::JSON, u32::MAX.into()),
        Name::Enum | Name::Set => (code::STRING, 255),
        Name::Char | Name::Binary => (code::STRING, width),
        Name::Varchar | Name::Varbinary => (code::VAR_STRING, width),
        _ if ty.traits.name.is_none() => (code::VAR_STRING, 16_383),
        _ => (code::BLOB, (1 << name.bits()) - 1),
    }
}

fn definition(column: &Column, database: &str, out: &mut Vec<u8>) {
    let (ty, (code, length)) = (column.ty, type_of(column));
    let is_blob = ty
        .scalar()
        .is_some_and(|base| base.is_shape() || base.is_vector());
    let is_text = matches!(ty.class(), Class::Text | Class::Other) && !is_blob;
    let database = if column.table.is_empty() { "" } else { database };
    for text in [
        "def",
        database,
        &column.table,
        &column.table,
        &column.name,
        &column.name,
    ] {
        put_counted(out, text.as_bytes());
    }
    let flags = [
        (1, column.is_required),
        (1 << 4, code == code::BLOB || code == code::JSON),
        (1 << 5, ty.traits.is_unsigned),
        (1 << 7, !is_text && !ty.class().is_number()),
        (1 << 8, ty.traits.name == Some(Name::Enum)),
        (1 << 11, ty.traits.name == Some(Name::Set)),
    ];
    out.put_u8(12);
    out.put_u16_le(if is_text { UTF8 } else { BINARY });
    out.put_u32_le(u32::try_from(if is_text { length * 4 } else { length }).unwrap_or(u32::MAX));
    out.put_u8(code);
    out.put_u16_le(flags.iter().filter(|it| it.1).map(|it| it.0).sum());
    out.put_u8(
        ty.places()
            .or(ty.fixed().map(|(_, places)| places))
            .unwrap_or(if ty.class().is_number() { ANY_PLACES } else { 0 }) as u8,
    );
    out.put_u16(0);
}

/// Ends the rows. An OK packet starts as an EOF packet does, if it has no counts.
pub(crate) fn end(wire: &mut Wire, status: u16) {
    let [low, high] = status.to_le_bytes();
    wire.put(&[0xfe, 0, 0, low, high, 0, 0][..if wire.deprecates_eof { 7 } else { 5 }]);
}

pub(crate) fn describe(wire: &mut Wire, columns: &[Column], database: &str, status: u16) {
    let mut message = Vec::new();
    for column in columns {
        message.clear();
        definition(column, database, &mut message);
        wire.put(&message);
    }
    if !wire.deprecates_eof {
        end(wire, status);
    }
}

impl Rows {
    pub fn new(columns: Vec<Column>, rows: Vec<Vec<Value>>) -> Rows {
        Rows {
            columns: Columns::Own(columns),
            rows,
            more: None,
            found: None,
            reservation: None,
        }
    }

    /// The columns, and how many values each row has before theirs.
    pub fn columns(&self) -> (&[Column], usize) {
        match &self.columns {
            Columns::Translated(it) => (&it.plan.columns, it.plan.hidden_columns),
            Columns::Own(columns) => (columns, 0),
        }
    }

    /// Returns the value for FOUND_ROWS(). An error may come in place of any row.
    pub async fn send(
        mut self,
        wire: &mut Wire,
        format: Format,
        executor: &Executor<'_>,
        status: u16,
    ) -> Result<i64, Error> {
        let (mut message, mut count) = (Vec::new(), 0);
        put_count(&mut message, self.columns().0.len() as u64);
        wire.put(&message);
        describe(wire, self.columns().0, executor.database(), status);
        loop {
            let (columns, hidden) = self.columns();
            for row in &self.rows {
                let row = row.get(hidden..).unwrap_or_default();
                executor.variables.check_sendable(row)?;
                encode(row, columns, format, &mut message)?;
                wire.put(&message);
                wire.flush_if_full().await?;
            }
            count += self.rows.len() as i64;
            let Some(more) = self.more.as_mut().filter(|it| !it.is_done()) else {
                break;
            };
            let (rows, reservation) = Box::pin(more.fetch()).await?;
            (self.rows, self.reservation) = (rows, Some(reservation));
        }
        end(wire, status);
        Ok(self.found.unwrap_or(count))
    }
}

pub(crate) fn encode(
    row: &[Value],
    columns: &[Column],
    format: Format,
    out: &mut Vec<u8>,
) -> Result<(), Error> {
    out.clear();
    if format == Format::Binary {
        out.put_bytes(0, 1 + (columns.len() + 2).div_ceil(8));
    }
    for (index, (value, column)) in row.iter().zip(columns).enumerate() {
        let named = |error: orion_sql_types::Error| {
            Error::new(
                error.state,
                format!("column '{}': {}", column.name, error.message),
            )
        };
        match (value, format) {
            (Value::Null, Format::Text) => out.put_u8(0xfb),
            (Value::Null, Format::Binary) => out[1 + (index + 2) / 8] |= 1 << ((index + 2) % 8),
            (_, Format::Text) => put_counted(out, &mysql::text(raw(value), column.ty).map_err(named)?),
            (_, Format::Binary) => encode_binary(value, column, out).map_err(named)?,
        }
    }
    Ok(())
}

fn encode_binary(value: &Value, column: &Column, out: &mut Vec<u8>) -> orion_sql_types::Result<()> {
    let (ty, code) = (column.ty, type_of(column).0);
    match (code, value) {
        (_, Value::Integer(integer)) if let Some(bytes) = code::integer_bytes(code) => {
            // Another dialect can store any integer.
            let rest = i128::from(*integer) >> (8 * bytes - usize::from(!ty.traits.is_unsigned));
            if rest != 0 && (rest != -1 || ty.traits.is_unsigned) {
                let message = format_args!(
                    "the stored value {integer} does not fit {}",
                    ty.mysql_definition()
                );
                return Err(orion_sql_types::Error::new(state::COLUMN_OUT_OF_RANGE, message));
            }
            out.put_int_le(*integer, bytes);
        }
        (code::FLOAT | code::DOUBLE, _) => {
            let double = mysql::convert(raw(value), ty, Class::Double.ty(), mysql::Strictness::Strict)?;
            let real = if let Value::Real(real) = double { real } else { 0.0 };
            if code == code::FLOAT {
                out.put_f32_le(real as f32)
            } else {
                out.put_f64_le(real)
            }
        }
        _ if ty.class().is_temporal() && mysql::is_zero_date(raw(value)) => put_counted(out, &[]),
        _ if ty.class().is_temporal() => {
            let time = Local::read(raw(value), ty.base)?;
            let (date, seconds, micros) = (
                time.date(),
                time.time_of_day() / 1_000_000,
                time.time_of_day() % 1_000_000,
            );
            let day = [
                date.year() as u8,
                (date.year() >> 8) as u8,
                date.month() as u8,
                date.day() as u8,
            ];
            let clock = [
                (seconds / 3600) as u8,
                (seconds / 60 % 60) as u8,
                (seconds % 60) as u8,
            ];
            let fraction = &(micros as u32).to_le_bytes()[..if micros == 0 { 0 } else { 4 }];
            put_counted(
                out,
                &match code {
                    code::DATE => day.to_vec(),
                    code::TIME => [&[0; 5], &clock[..], fraction].concat(),
                    _ => [&day, &clock[..], fraction].concat(),
                },
            );
        }
        // This fails for a value of another type.
        _ => put_counted(out, &mysql::text(raw(value), ty)?),
    }
    Ok(())
}
