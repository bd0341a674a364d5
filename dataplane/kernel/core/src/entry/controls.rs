//! The labels, quotas, block and protection of a database, as the log stores them. Since level 6.

use bytes::Bytes;
use orion_api::admin::{self, Block, BlockScope, Quotas};
use std::collections::BTreeMap;

/// See [`admin::Controls`].
#[derive(Clone, PartialEq, Eq, prost::Message)]
pub struct Controls {
    #[prost(btree_map = "string, string", tag = "1")]
    labels: BTreeMap<String, String>,
    #[prost(uint64, optional, tag = "2")]
    rows_read_per_month: Option<u64>,
    #[prost(uint64, optional, tag = "3")]
    rows_written_per_month: Option<u64>,
    #[prost(uint64, optional, tag = "4")]
    requests_per_second: Option<u64>,
    /// Present while the database is blocked.
    #[prost(string, optional, tag = "5")]
    block_reason: Option<String>,
    #[prost(bool, tag = "6")]
    blocks_reads: bool,
    #[prost(bool, tag = "7")]
    delete_protection: bool,
    /// Since level 7. Earlier releases ignore it.
    #[prost(bool, tag = "8")]
    keeps_writes: bool,
}

/// Replaces the controls of a database.
#[derive(Clone, PartialEq, prost::Message)]
pub struct SetControls {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// All of them.
    #[prost(message, optional, boxed, tag = "2")]
    pub controls: Option<Box<Controls>>,
}

impl Controls {
    /// The stored form, which default controls do not have.
    pub fn of(controls: &admin::Controls) -> Option<Box<Controls>> {
        let (quotas, block) = (controls.quotas, controls.block.as_ref());
        (*controls != admin::Controls::default()).then(|| {
            Box::new(Controls {
                labels: controls.labels.clone(),
                rows_read_per_month: quotas.rows_read_per_month,
                rows_written_per_month: quotas.rows_written_per_month,
                requests_per_second: quotas.requests_per_second,
                block_reason: block.map(|block| block.reason.clone()),
                blocks_reads: block.is_some_and(|block| block.scope == BlockScope::All),
                delete_protection: controls.delete_protection,
                keeps_writes: block.is_some_and(|block| block.keeps_writes),
            })
        })
    }

    /// The form of the API.
    pub fn read(&self) -> admin::Controls {
        let scope = if self.blocks_reads {
            BlockScope::All
        } else {
            BlockScope::Writes
        };
        admin::Controls {
            labels: self.labels.clone(),
            quotas: Quotas {
                rows_read_per_month: self.rows_read_per_month,
                rows_written_per_month: self.rows_written_per_month,
                requests_per_second: self.requests_per_second,
            },
            block: self.block_reason.clone().map(|reason| Block {
                scope,
                reason,
                keeps_writes: self.keeps_writes,
            }),
            delete_protection: self.delete_protection,
        }
    }
}
