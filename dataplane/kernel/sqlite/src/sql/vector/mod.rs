//! libSQL's vectors on stock SQLite.
//!
//! A vector is a blob in libSQL's `format`, or a `text` such as `[1, 2]`. The SQL `functions` convert between
//! them and compute a `distance`. An exact `index` stores no vectors, and `top_k` answers by a scan of the
//! table. An approximate one keeps `codes` of them in `lists`, and their `bits` in `blocks`. A search reads the
//! `nearest` lists. `libsql_file` converts the indexes of a file that libSQL made.

mod bits;
mod blocks;
mod codes;
mod distance;
mod format;
mod functions;
mod index;
pub(super) mod libsql_file;
mod lists;
mod nearest;
mod text;
mod top_k;

pub(super) use codes::Space;
#[cfg(any(test, feature = "testing"))]
pub(super) use format::{Element, Vector};
pub(super) use functions::FUNCTIONS;
pub(super) use index::VectorIndex;
pub use index::vector_search;
pub(super) use lists::Lists;
pub(super) use top_k::TOP_K;
pub use top_k::{INDEXED_SEARCHES, SCANS};

use crate::vfs::Failure;
use format::{ColumnType, DIMENSIONS_MAX};

/// Why a value cannot be used as a vector.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub(super) enum VectorError {
    #[error("a vector must be a blob, or a text such as '[1, 2]'")]
    NotVector,
    #[error("the element at position {0} of the vector is not a number")]
    NotNumber(usize),
    #[error("the blob is not a vector: its length or its type byte is invalid")]
    Malformed,
    #[error("a vector can have at most {DIMENSIONS_MAX} dimensions")]
    TooLong,
    #[error("vectors must have the same type and dimensions: expected {expected}, got {got}")]
    Mismatch { expected: ColumnType, got: ColumnType },
    #[error("the L2 distance is not supported for 1-bit vectors")]
    NoEuclideanDistance,
    #[error("the inner product is not supported for 1-bit vectors")]
    NoInnerProduct,
}

impl From<VectorError> for Failure {
    fn from(error: VectorError) -> Failure {
        Failure::Refused(error.to_string())
    }
}
