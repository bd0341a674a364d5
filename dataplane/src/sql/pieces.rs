//! A row that is too large for one request goes ahead in pieces, into a table that is dropped when the row is there.
//!
//! As SQL a blob is twice as long as it is, and in a request's JSON a text up to six times. A value may be as large as a whole body.

use super::dump::write_blob;
use rusqlite::types::ValueRef;
use std::io::{self, Write};
use uuid::Uuid;

/// Smaller values stay in the row's statement: of 2,000 columns they are 2 MiB.
const AHEAD_FROM: usize = 1 << 10;

/// So many bytes of larger values stay there too. Six times both together fit into a body.
const IN_ROW_BYTES_MAX: usize = 3 << 20;

const PIECE_BYTES: usize = 1 << 20;

/// The large values of one row.
pub(super) struct Pieces {
    table: String,
}

impl Pieces {
    /// None, and nothing is written, if the row needs none. Each call of `out` gets one whole statement.
    pub(super) fn send_ahead(row: &[ValueRef<'_>], out: &mut impl Write) -> io::Result<Option<Pieces>> {
        let large = || row.iter().map(|value| ahead(*value).unwrap_or_default());
        if large().map(<[u8]>::len).sum::<usize>() <= IN_ROW_BYTES_MAX {
            return Ok(None);
        }
        let table = format!("pieces_{}", Uuid::new_v4().simple());
        out.write_all(format!("CREATE TABLE {table}(of_column, piece);\n").as_bytes())?;
        for (column, bytes) in large().enumerate() {
            for piece in bytes.chunks(PIECE_BYTES) {
                let mut insert = format!("INSERT INTO {table} VALUES({column},").into_bytes();
                write_blob(&mut insert, piece)?;
                insert.extend_from_slice(b");\n");
                out.write_all(&insert)?;
            }
        }
        Ok(Some(Pieces { table }))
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
