//! Stores database pages in memory and in object storage.
//!
//! `store` wraps the object store. `base` keeps the pages of each database there, in SlateDB. `overlay` holds
//! the pages that are committed and not yet materialized, and the caches. `owner` records which group owns
//! each database. `keys` holds the keys of encryption at rest.

pub mod base;
pub mod keys;
pub mod overlay;
pub mod owner;
pub mod page_store;
pub mod store;
