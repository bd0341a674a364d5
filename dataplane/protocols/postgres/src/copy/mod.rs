//! The messages of COPY.
//!
//! COPY FROM inserts its rows in batches within one transaction, so it stores all of them or none.

mod insertion;
mod read;
mod write;

pub(crate) use insertion::Insertion;
pub(crate) use read::Rows;

use crate::error::{Error, state};
use crate::executor::Executor;
use crate::rows::Output;
use crate::wire::Wire;
use orion_sql_compiler::CopyFormat;
use pgwire::messages::PgWireFrontendMessage as Received;
use pgwire::messages::copy::{CopyData, CopyDone, CopyInResponse, CopyOutResponse};

/// The start of the binary format, before its flags and the length of its extension.
const SIGNATURE: &[u8] = b"PGCOPY\n\xff\r\n\0";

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
        let insertion = Insertion::new(insert, copy, rows);
        output.result.affected_row_count = Box::pin(receive(wire, executor, insertion)).await?;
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
    mut insertion: Insertion<'_>,
) -> Result<u64, Error> {
    loop {
        match wire.receive().await? {
            Received::CopyData(message) => insertion.push(executor, &message.data).await?,
            Received::CopyDone(_) => return insertion.finish(executor).await,
            Received::CopyFail(message) => {
                return Err(Error::new(
                    state::QUERY_CANCELED,
                    format!("COPY from stdin failed: {}", message.message),
                ));
            }
            Received::Flush(_) | Received::Sync(_) => {}
            _ => return Err(Error::protocol("unexpected message during COPY from stdin")),
        }
    }
}
