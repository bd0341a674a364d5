//! Sends a row that is too large for one request in [`Pieces`].
//!
//! In SQL a blob doubles in size, and in JSON a text grows up to sixfold, while one value may be as large as
//! a request body. Large values are therefore first inserted in pieces into a staging table. The row's INSERT
//! joins them, and the table is dropped.
//!
//! LIMIT: the database needs space for the row twice. The staging pages are free afterwards.

use super::dump::write_blob;
use rusqlite::types::ValueRef;
use std::io::{self, Write};
use uuid::Uuid;

/// Smaller values stay in the row's statement: of 2,000 columns they are 2 MiB.
const AHEAD_FROM: usize = 1 << 10;

/// A request's 32 MiB, less a margin for the JSON around the statement.
const JSON_BYTES_MAX: usize = (32 << 20) - (4 << 10);

const PIECE_BYTES: usize = 1 << 20;

/// Whether a statement fits in a request as a JSON string (RFC 8259, section 7).
pub(super) fn fits_a_request(statement: &[u8]) -> bool {
    let escaped = |byte: &u8| match byte {
        b'"' | b'\\' | b'\n' | b'\r' | b'\t' => 2,
        ..0x20 => 6,
        _ => 1,
    };
    statement.len() <= JSON_BYTES_MAX / 6 || statement.iter().map(escaped).sum::<usize>() <= JSON_BYTES_MAX
}

/// The large values of one row.
pub(super) struct Pieces {
    table: String,
}

impl Pieces {
    /// Each call of `out` gets one whole statement.
    pub(super) fn send_ahead(row: &[ValueRef<'_>], out: &mut impl Write) -> io::Result<Pieces> {
        let table = format!("pieces_{}", Uuid::new_v4().simple());
        out.write_all(format!("CREATE TABLE {table}(of_column, piece);\n").as_bytes())?;
        for (column, value) in row.iter().enumerate() {
            for piece in ahead(*value).unwrap_or_default().chunks(PIECE_BYTES) {
                let mut insert = format!("INSERT INTO {table} VALUES({column},").into_bytes();
                write_blob(&mut insert, piece)?;
                insert.extend_from_slice(b");\n");
                out.write_all(&insert)?;
            }
        }
        Ok(Pieces { table })
    }

    /// The expression for the value of a column, if that went ahead.
    pub(super) fn joined(&self, column: usize, value: ValueRef<'_>) -> Option<String> {
        ahead(value)?;
        let (table, kind) = (&self.table, value.data_type());
        Some(format!(
            "(SELECT CAST(group_concat(piece, '') AS {kind}) FROM (SELECT piece FROM {table} WHERE of_column = {column} ORDER BY rowid))"
        ))
    }

    /// After the row.
    pub(super) fn remove(self, out: &mut impl Write) -> io::Result<()> {
        out.write_all(format!("DROP TABLE {};\n", self.table).as_bytes())
    }
}

/// The bytes of a value that goes ahead of a large row.
fn ahead(value: ValueRef<'_>) -> Option<&[u8]> {
    value.as_bytes().ok().filter(|bytes| bytes.len() >= AHEAD_FROM)
}
