//! Inserts the rows of a COPY FROM in batches.

use super::Rows;
use crate::error::Error;
use crate::executor::Executor;
use crate::typed::Call;
use bytes::Bytes;
use orion_sql_compiler::{Copy, CopyFormat};

/// A batch is inserted when it has this many rows or bytes.
const BATCH_ROWS: usize = 256;
const BATCH_BYTES: usize = 1 << 20;

/// A running COPY FROM.
pub(crate) struct Insertion<'a> {
    insert: &'a str,
    formats: [i16; 1],
    rows: Rows<'a>,
    batch: Vec<Vec<Option<Bytes>>>,
    bytes: usize,
    count: u64,
}

impl<'a> Insertion<'a> {
    pub fn new(insert: &'a str, copy: &Copy, rows: Rows<'a>) -> Insertion<'a> {
        Insertion {
            insert,
            formats: [i16::from(copy.format == CopyFormat::Binary)],
            rows,
            batch: Vec::new(),
            bytes: 0,
            count: 0,
        }
    }

    /// Takes more data, which may end anywhere.
    pub async fn push(&mut self, executor: &mut Executor, data: &[u8]) -> Result<(), Error> {
        self.rows.push(data);
        self.drain(executor, false).await
    }

    /// Inserts the rest, and returns the number of all rows.
    pub async fn finish(mut self, executor: &mut Executor) -> Result<u64, Error> {
        self.drain(executor, true).await?;
        if !self.batch.is_empty() {
            self.insert_batch(executor).await?;
        }
        Ok(self.count)
    }

    async fn drain(&mut self, executor: &mut Executor, is_done: bool) -> Result<(), Error> {
        while let Some(row) =
            (self.rows.next(is_done)).map_err(|error| at_line(error, self.rows.line() + 1))?
        {
            self.bytes += row.iter().flatten().map(Bytes::len).sum::<usize>();
            self.batch.push(row);
            if self.batch.len() == BATCH_ROWS || self.bytes >= BATCH_BYTES {
                self.insert_batch(executor).await?;
            }
        }
        Ok(())
    }

    async fn insert_batch(&mut self, executor: &mut Executor) -> Result<(), Error> {
        let call = Call {
            rows: &self.batch,
            formats: &self.formats,
            ..Call::of(self.insert)
        };
        if let Err(error) = executor.run_typed(call, false).await {
            let later_rows = self.batch.len().saturating_sub(error.step + 1);
            return Err(at_line(error, self.rows.line() - later_rows as u64));
        }
        self.count += self.batch.len() as u64;
        self.batch.clear();
        self.bytes = 0;
        Ok(())
    }
}

fn at_line(mut error: Error, line: u64) -> Error {
    error.details.push((b'W', format!("COPY, line {line}")));
    error.step = line as usize;
    error
}
