//! Exit codes of `orion server` for startup failures, which tell a supervisor what needs fixing.
//!
//! They follow BSD's `sysexits.h` where it has a matching code. Any other failure exits with 1.

/// The object store is unreachable.
pub const OBJECT_STORE_UNAVAILABLE: u8 = 69;

/// The group in the object store is missing or belongs to other nodes, or this data directory belongs to an
/// earlier incarnation of it.
pub const GROUP_ELSEWHERE: u8 = 73;

/// The credentials for the object store are missing or rejected.
pub const OBJECT_STORE_DENIED: u8 = 77;
