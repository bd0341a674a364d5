//! The messages of COPY.
//!
//! COPY FROM inserts its rows in batches within one transaction, so it stores all of them or none.

mod read;
mod write;

pub(crate) use read::Rows;

use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::Output;
use crate::typed::Call;
use crate::wire::Wire;
use bytes::Bytes;
use orion_sql_compiler::{Copy, CopyFormat};
use pgwire::messages::PgWireFrontendMessage as Received;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};

/// The start of the binary format, before its flags and the length of its extension.
const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";

/// A batch is inserted when it has this many rows or bytes.
const BATCH_ROWS: usize = 256;
const BATCH_BYTES: usize = 1 << 20;

/// Exchanges the data if `output` is that of a COPY, and leaves its count there.
pub(crate) async fn exchange(
    wire: &mut Wire,
    executor: &mut Executor,
    output: &mut Output,
) -> Result<(), Error> {
    let Some((translation, zone)) = output
        .typed
        .take_if(|(translation, _)| translation.plan.copy.is_some())
    else {
        return Ok(());
    };
    let (Some(copy), columns) = (&translation.plan.copy, &translation.plan.columns) else {
        return Ok(());
    };
    // The reply to a COPY has no RowDescription.
    output.result.cols.clear();
    let format = i8::from(copy.format == CopyFormat::Binary);
    let (count, formats) = (columns.len() as i16, vec![format.into(); columns.len()]);
    if let Some(insert) = &copy.insert {
        wire.put(&CopyInResponse::new(format, count, formats))?;
        wire.flush().await?;
        let rows = Rows::new(copy, columns, wire.socket.bytes_max());
        output.result.affected_row_count = Box::pin(receive(wire, executor, insert, copy, rows)).await?;
        return Ok(());
    }
    wire.put(&CopyOutResponse::new(format, count, formats))?;
    let (mut data, mut count) = (write::header(copy, columns), 0);
    // Clients expect a message for each line.
    if format == 0 && !data.is_empty() {
        wire.put(&CopyData::new(std::mem::take(&mut data).into()))?;
    }
    while let Some(row) = output.next_row().await? {
        count += 1;
        write::row(&row, copy, columns, &zone, &mut data)?;
        wire.put(&CopyData::new(std::mem::take(&mut data).into()))?;
        wire.flush_if_full().await?;
    }
    if format == 1 {
        data.extend((-1_i16).to_be_bytes());
        wire.put(&CopyData::new(data.into()))?;
    }
    output.result.affected_row_count = count;
    wire.put(&CopyDone::new())
}

async fn receive(
    wire: &mut Wire,
    executor: &mut Executor,
    insert: &str,
    copy: &Copy,
    mut rows: Rows<'_>,
) -> Result<u64, Error> {
    let formats = [i16::from(copy.format == CopyFormat::Binary)];
    let (mut batch, mut lines, mut bytes, mut count) = (Vec::new(), Vec::new(), 0, 0);
    loop {
        let is_done = match wire.receive().await? {
            Received::CopyData(message) => {
                rows.push(&message.data);
                false
            }
            Received::CopyDone(_) => true,
            Received::CopyFail(message) => {
                return Err(Error::new(
                    state::QUERY_CANCELED,
                    format!("COPY from stdin failed: {}", message.message),
                ));
            }
            Received::Flush(_) | Received::Sync(_) => continue,
            _ => return Err(Error::protocol("unexpected message during COPY from stdin")),
        };
        loop {
            let row = rows
                .next(is_done)
                .map_err(|error| at_line(error, rows.line() + 1))?;
            let is_drained = row.is_none();
            if let Some(row) = row {
                bytes += row.iter().flatten().map(Bytes::len).sum::<usize>();
                batch.push(row);
                lines.push(rows.line());
            }
            if batch.len() == BATCH_ROWS
                || bytes >= BATCH_BYTES
                || (is_drained && is_done && !batch.is_empty())
            {
                let call = Call {
                    rows: &batch,
                    formats: &formats,
                    ..Call::of(insert)
                };
                let inserted = executor.run_typed(call, false).await;
                inserted.map_err(|error| {
                    let line = lines.get(error.step).copied().unwrap_or_default();
                    at_line(error, line)
                })?;
                count += batch.len() as u64;
                (batch, lines, bytes) = (Vec::new(), Vec::new(), 0);
            }
            match is_drained {
                true if is_done => return Ok(count),
                true => break,
                false => {}
            }
        }
    }
}

fn at_line(mut error: Error, line: u64) -> Error {
    error.details.push((b'W', format!("COPY, line {line}")));
    error
}
