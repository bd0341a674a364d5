//! A stub that replaces SlateDB's write-ahead log.
//!
//! The Raft log is the WAL, so SlateDB's own is turned off. By default SlateDB still probes `wal/` with HEAD
//! requests, whose number grows with each open, and writes a fence object there each time. Fencing needs
//! neither. Without a WAL, every change goes through the manifest, which is written by put-if-absent under
//! consecutive numbers and carries the writer's epoch. So [`NoWal`] replaces the WAL's initialization and
//! does nothing, and `wal/` stays empty.

use async_trait::async_trait;
use slatedb::RowEntry;
use slatedb::wal::{
    WalError, WalFlushResult, WalIterator, WalObserver, WalRows, WalStatus, WalStatusListener, WalWriter,
    WriterInit, WriterInitResult, WriterManifest,
};

pub(super) struct NoWal;

#[async_trait]
impl WriterInit for NoWal {
    async fn fence_and_init(&self, manifest: &mut WriterManifest) -> Result<WriterInitResult, WalError> {
        // The manifest numbers WAL files and refuses to count backwards, in a cloned base too.
        let last = manifest.manifest().next_wal_sst_id().saturating_sub(1);
        Ok(WriterInitResult {
            replay_iterator: Box::new(Nothing),
            wal_writer: Box::new(Closed { last }),
        })
    }
}

struct Nothing;

#[async_trait]
impl WalIterator for Nothing {
    async fn next(&mut self) -> Result<Option<WalRows>, WalError> {
        Ok(None)
    }
}

/// Closed from the start: SlateDB closes it right after opening and keeps only its status.
#[derive(Clone)]
struct Closed {
    last: u64,
}

impl Closed {
    fn final_status(&self) -> WalStatus {
        WalStatus {
            closed_reason: Some(WalError::Closed),
            estimated_bytes: 0,
            last_flushed_wal_id: self.last,
            last_flushed_seq: None,
            buffered_wal_entries_count: 0,
        }
    }
}

#[async_trait]
impl WalWriter for Closed {
    async fn append(&mut self, _: &[RowEntry]) -> Result<(), WalError> {
        Err(WalError::Closed)
    }

    async fn flush(&mut self) -> Result<WalFlushResult, WalError> {
        Err(WalError::Closed)
    }

    fn observer(&self) -> Box<dyn WalObserver> {
        Box::new(self.clone())
    }

    fn status(&self) -> Result<WalStatus, WalStatus> {
        Err(self.final_status())
    }

    async fn close(&mut self) -> Result<(), WalError> {
        Ok(())
    }
}

#[async_trait]
impl WalObserver for Closed {
    fn status(&self) -> Result<WalStatus, WalStatus> {
        Err(self.final_status())
    }

    fn subscribe(&self, _: WalStatusListener) -> Result<(), WalError> {
        Ok(())
    }
}
