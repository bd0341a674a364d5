//! Looks for the copy of a table that is about to be dropped, which marks the DROP as part of a rebuild.
//!
//! The search looks only at the database, so it also works when each statement of a rebuild arrives on another
//! connection, or at another leader. It weighs three kinds of evidence:
//!
//! - A copy was created after its original ([`tables`]).
//! - It has the original's values ([`likeness`]). Equal keys prove nothing, because most tables count from 1.
//! - Its name says that it is temporary, as `new_author` does ([`staging`]). Only that tells it from a backup.
//!
//! [`parent`] applies them for the rows that refer to the table, and [`heirs`] for its time to live.

mod heirs;
mod likeness;
mod parent;
mod staging;
mod successor;
mod tables;

pub(super) use heirs::{Heir, heirs};
pub(super) use parent::{Evidence, children, evidence};
pub(super) use successor::Successor;
