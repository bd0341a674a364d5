//! A [`Spool`] holds the rows of a result that is too large for memory, in a temporary file.
//!
//! The statement runs to its end before the first row is sent. So a slow client holds disk space, but no
//! thread, no snapshot and no lock.
//!
//! The file is a series of parts. A part is its length in 8 bytes and whole rows. Each value is a tag, and
//! then 8 bytes that are the number itself, or the length of the bytes that follow.

use super::statement::owned;
use super::{Error, Value};
use crate::vfs::{Fault, ScratchFile, TempSpace};
use rusqlite::types::ValueRef;
use std::sync::Arc;

/// A part ends with the row that brings it to this size.
const PART_BYTES: usize = 256 << 10;

const NULL: u8 = 0;
const INTEGER: u8 = 1;
const REAL: u8 = 2;
const TEXT: u8 = 3;
const BLOB: u8 = 4;

/// The rows that have not been read yet. A clone reads them again.
#[derive(Clone, Debug)]
pub struct Spool {
    file: Arc<ScratchFile>,
    columns: usize,
    row_count: u64,
    offset: u64,
    part_bytes_max: u64,
}

impl PartialEq for Spool {
    fn eq(&self, other: &Spool) -> bool {
        Arc::ptr_eq(&self.file, &other.file) && self.offset == other.offset
    }
}

impl Spool {
    /// The number of all rows.
    pub fn row_count(&self) -> u64 {
        self.row_count
    }

    /// The size of the largest part.
    pub fn part_bytes_max(&self) -> u64 {
        self.part_bytes_max
    }

    /// Whether all rows have been read.
    pub fn is_done(&self) -> bool {
        self.offset >= self.file.size()
    }

    /// Reads the next part, and returns its rows and their size in the file. The call may block on the disk.
    pub fn read(&mut self) -> Result<(Vec<Vec<Value>>, u64), Error> {
        let failed = |fault| Error::from_scratch(&fault);
        let damaged = || failed(Fault::TempDisk("its content is damaged".to_owned()));
        let mut length = [0; 8];
        self.file.read(self.offset, &mut length).map_err(failed)?;
        let length = Some(u64::from_le_bytes(length)).filter(|length| *length <= self.file.size());
        let mut part = vec![0; length.ok_or_else(damaged)? as usize];
        self.file.read(self.offset + 8, &mut part).map_err(failed)?;
        self.offset += 8 + part.len() as u64;
        let (mut rest, mut rows) = (&part[..], Vec::new());
        while !rest.is_empty() {
            let row: Option<_> = (0..self.columns).map(|_| decode(&mut rest).map(owned)).collect();
            rows.push(row.ok_or_else(damaged)?);
        }
        Ok((rows, part.len() as u64))
    }
}

fn decode<'a>(rest: &mut &'a [u8]) -> Option<ValueRef<'a>> {
    let tag = *rest.split_off_first()?;
    let word = u64::from_le_bytes(rest.split_off(..8)?.try_into().ok()?);
    Some(match tag {
        NULL => ValueRef::Null,
        INTEGER => ValueRef::Integer(word.cast_signed()),
        REAL => ValueRef::Real(f64::from_bits(word)),
        TEXT => ValueRef::Text(rest.split_off(..usize::try_from(word).ok()?)?),
        BLOB => ValueRef::Blob(rest.split_off(..usize::try_from(word).ok()?)?),
        _ => return None,
    })
}

/// Writes a [`Spool`].
pub(super) struct Spooler {
    file: ScratchFile,
    part: Vec<u8>,
    row_start: usize,
    columns: usize,
    row_count: u64,
    part_bytes_max: u64,
}

impl Spooler {
    pub(super) fn new(space: &TempSpace, columns: usize) -> Spooler {
        Spooler {
            file: ScratchFile::new(space, 0),
            part: Vec::new(),
            row_start: 0,
            columns,
            row_count: 0,
            part_bytes_max: 0,
        }
    }

    /// Adds a value to the current row, and returns the size of that row so far.
    pub(super) fn push(&mut self, value: ValueRef<'_>) -> u64 {
        let (tag, word, bytes) = match value {
            ValueRef::Null => (NULL, 0, &[][..]),
            ValueRef::Integer(number) => (INTEGER, number.cast_unsigned(), &[][..]),
            ValueRef::Real(number) => (REAL, number.to_bits(), &[][..]),
            ValueRef::Text(bytes) => (TEXT, bytes.len() as u64, bytes),
            ValueRef::Blob(bytes) => (BLOB, bytes.len() as u64, bytes),
        };
        self.part.push(tag);
        self.part.extend_from_slice(&word.to_le_bytes());
        self.part.extend_from_slice(bytes);
        (self.part.len() - self.row_start) as u64
    }

    /// Adds a row that was read earlier.
    pub(super) fn push_row(&mut self, row: &[Value]) -> Result<(), Fault> {
        for value in row {
            self.push(match value {
                Value::Null => ValueRef::Null,
                Value::Integer(number) => ValueRef::Integer(*number),
                Value::Real(number) => ValueRef::Real(*number),
                Value::Text(text) => ValueRef::Text(text.as_bytes()),
                Value::Blob(bytes) => ValueRef::Blob(bytes),
            });
        }
        self.end_row()
    }

    pub(super) fn end_row(&mut self) -> Result<(), Fault> {
        self.row_count += 1;
        if self.part.len() >= PART_BYTES {
            self.end_part()?;
        }
        self.row_start = self.part.len();
        Ok(())
    }

    fn end_part(&mut self) -> Result<(), Fault> {
        self.part_bytes_max = self.part_bytes_max.max(self.part.len() as u64);
        self.file.append(&(self.part.len() as u64).to_le_bytes())?;
        self.file.append(&self.part)?;
        self.part.clear();
        Ok(())
    }

    pub(super) fn finish(mut self) -> Result<Spool, Fault> {
        if !self.part.is_empty() {
            self.end_part()?;
        }
        Ok(Spool {
            file: Arc::new(self.file),
            columns: self.columns,
            row_count: self.row_count,
            offset: 0,
            part_bytes_max: self.part_bytes_max,
        })
    }
}
