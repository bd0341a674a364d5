//! Geometries in two dimensions, which may carry altitudes, with the formats and the operations of PostGIS.
//!
//! A [`Shape`] is read from and written to WKB, WKT and GeoJSON. The crate `geo` computes relations, areas,
//! buffers and the overlay of polygons. Its algorithms cannot be interrupted, so `segments` first checks that
//! their input is small enough. All other loops report their work to [`Limits`].
//!
//! The formats have their own readers. Those of `geozero` allocate by the counts in their input, recurse without
//! a limit, and drop a third coordinate silently.

mod construct;
mod geojson;
mod globe;
mod in_sql;
mod measure;
mod overlay;
mod relate;
mod search;
mod segments;
mod shape;
#[cfg(test)]
mod tests;
mod validity;
mod wkb;
mod wkt;

pub use overlay::Overlay;
pub use relate::Relation;
pub use search::{Bounds, Target};
pub use shape::{Kind, Shape, Space};

/// The memory that a shape and its copies take for each byte of its input.
pub const MEMORY_FACTOR: usize = 8;

/// The deadline and the memory of the caller.
pub trait Limits {
    /// Counts steps of a few nanoseconds each. Fails with [`Error::Deadline`] when the work must end.
    fn work(&self, steps: usize) -> Result<()>;

    /// Counts memory until the caller's operation ends. Fails with [`Error::Memory`] if it is not available.
    fn hold(&self, bytes: usize) -> Result<()>;
}

/// Why an operation failed.
#[derive(Debug, PartialEq, Eq, thiserror::Error)]
pub enum Error {
    /// The input is malformed, too large or not supported.
    #[error("{0}")]
    Refused(String),
    /// The deadline has passed.
    #[error("the operation ran out of time")]
    Deadline,
    /// The operation needs more memory than it may have.
    #[error("the operation ran out of memory")]
    Memory,
}

/// The result of an operation.
pub type Result<T> = std::result::Result<T, Error>;

fn refused(reason: impl ToString) -> Error {
    Error::Refused(reason.to_string())
}
