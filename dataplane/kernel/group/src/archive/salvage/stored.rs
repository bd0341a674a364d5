//! Reads from a checkpoint what the lost entries before it would have told the state machine.

use crate::archive::Error;
use crate::group::Restart;
use bytes::Bytes;
use orion_core::entry::{Prepared, Record, Tie};
use orion_storage::base::{Bases, Checkpoint};
use orion_storage::overlay::Expiries;

/// LIMIT: the records in memory at one time. Each has up to 256 KiB.
const RECORDS_AT_ONCE: usize = 64;

/// Also returns the ties of the database's last transaction with each other database.
pub(super) async fn read(bases: &Bases, checkpoint: Checkpoint) -> Result<(Restart, Vec<Tie>), Error> {
    let header = bases.header(&checkpoint).await?;
    let mut expiries = Expiries::default();
    let mut ties = Vec::new();
    let mut after = Some((0, Bytes::new()));
    while let Some((at_ms, key)) = after {
        let records = bases.records(&checkpoint, (at_ms, &key), RECORDS_AT_ONCE).await?;
        for record in records.iter().filter(|record| !record.value.is_empty()) {
            expiries.count(record);
            ties.extend(Tie::of(record).filter(|tie| tie.own.database == checkpoint.database));
        }
        after = records.last().map(|last| (last.expires_at_ms, last.key.clone()));
    }
    let marker = bases
        .record(&checkpoint, Prepared::KEY)
        .await?
        .map(|value| Record {
            key: Bytes::from_static(Prepared::KEY),
            value,
            expires_at_ms: 0,
        });
    let restart = Restart {
        checkpoint,
        header,
        expiries,
        prepared: Prepared::among(marker.as_slice()),
    };
    Ok((restart, ties))
}
