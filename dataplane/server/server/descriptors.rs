//! Raises the file descriptor limit, and divides it among connections, temporary files and the node itself.
//!
//! INVARIANT: client connections and temporary files never use up the last descriptor. The log creates
//! segments, and the base and the object store open files and sockets. If they get no descriptor, writes are
//! refused or the node stops. Neither an unauthenticated client's partial request nor a statement may cause
//! that. Tested by `connections_leave_descriptors_to_the_log` and
//! `temporary_files_leave_descriptors_to_the_log`.

use super::Error;
use orion_listener::connections::Limits;
use orion_sqlite::vfs::Quota;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use std::sync::Arc;

/// Descriptors that are not for connections. Half of them are for temporary files.
const OTHERS: u64 = 4096;

/// Raises the soft limit of descriptors to the hard limit, and returns the limit in force. If the system
/// refuses, the limit stays as it is.
pub(super) fn raise() -> u64 {
    let limit = getrlimit(Resource::Nofile);
    let wish = Rlimit {
        current: limit.maximum,
        ..limit
    };
    if limit.current != limit.maximum
        && let Err(error) = setrlimit(Resource::Nofile, wish)
    {
        tracing::warn!(%error, "cannot raise the file descriptor limit, which stays at {:?}", limit.current);
    }
    // None is no limit.
    getrlimit(Resource::Nofile).current.unwrap_or(u64::MAX)
}

/// The number of connections that fit into `descriptors`, after the other uses.
fn capacity(descriptors: u64) -> usize {
    Limits::most_within(descriptors - others(descriptors))
}

fn others(descriptors: u64) -> u64 {
    OTHERS.min(descriptors / 2)
}

/// How many temporary files may be open.
pub(super) fn temp_files(descriptors: u64) -> Arc<Quota> {
    Quota::new(others(descriptors) / 2, None)
}

/// The connection limit: the configured value, or else as many as fit, up to the default.
pub(super) fn connections(wish: Option<usize>, descriptors: u64) -> Result<usize, Error> {
    let capacity = capacity(descriptors);
    match wish {
        Some(wish) if wish > capacity => Err(Error::Descriptors {
            wish,
            descriptors,
            room: capacity,
        }),
        Some(wish) => Ok(wish),
        None => Ok(capacity.min(Limits::default().most)),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_low_descriptor_limit_leaves_half_for_other_uses() {
        assert_eq!(connections(None, 256).expect("room"), 103);
        assert_eq!(connections(None, 1024).expect("room"), 410);
        assert_eq!(connections(None, 1 << 20).expect("room"), Limits::default().most);
        assert_eq!(connections(None, u64::MAX).expect("room"), Limits::default().most);
    }

    #[test]
    fn a_connection_limit_without_enough_descriptors_is_refused_by_its_key() {
        assert_eq!(connections(Some(410), 1024).expect("room"), 410);
        let refused = connections(Some(411), 1024).expect_err("too many");
        assert!(
            refused.to_string().contains("limits.connections_max"),
            "{refused}"
        );
    }
}
