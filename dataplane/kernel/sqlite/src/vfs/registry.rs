//! Opens connections. SQLite passes only a file name to the VFS, so the [`Link`] is registered under a token
//! that serves as that name.

use super::ffi;
use super::link::Link;
use parking_lot::Mutex;
use rusqlite::{Connection, OpenFlags};
use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, LazyLock};

static WAITING: LazyLock<Mutex<HashMap<String, Arc<Link>>>> = LazyLock::new(Mutex::default);

/// The size of the pager's cache at which a transaction begins to spill. Its journal takes as much memory.
const SPILL_BYTES: u64 = 16 << 20;

/// Opens a connection on `link`, with the settings that batch capture needs.
pub fn open(link: &Arc<Link>) -> rusqlite::Result<Connection> {
    static NEXT: AtomicU64 = AtomicU64::new(0);
    ffi::register()?;
    let token = format!("orion-{}", NEXT.fetch_add(1, Ordering::Relaxed));
    let flags = OpenFlags::SQLITE_OPEN_READ_WRITE
        | OpenFlags::SQLITE_OPEN_CREATE
        | OpenFlags::SQLITE_OPEN_URI
        | OpenFlags::SQLITE_OPEN_NO_MUTEX
        | OpenFlags::SQLITE_OPEN_EXRESCODE;
    WAITING.lock().insert(token.clone(), Arc::clone(link));
    let opened = link.run(|| Connection::open_with_flags_and_vfs(format!("file:{token}"), flags, ffi::NAME));
    WAITING.lock().remove(&token);
    let connection = opened?;
    super::control::choose_rowids(&connection, link);
    link.run(|| settle(&connection, link))?;
    Ok(connection)
}

/// Hands the link to the file; a token works once.
pub(super) fn take(token: &str) -> Option<Arc<Link>> {
    WAITING.lock().remove(token)
}

fn settle(connection: &Connection, link: &Link) -> rusqlite::Result<()> {
    // A plain BUSY never comes from us, and SQLite would also retry a BUSY_SNAPSHOT, asleep on an SQL thread.
    connection.busy_timeout(std::time::Duration::ZERO)?;
    let cache_kib = link.settings().cache_bytes / 1024;
    let spill_kib = (link.settings().large_transaction_bytes.min(SPILL_BYTES) / 1024).max(1);
    connection.execute_batch(&format!(
        "PRAGMA cache_size=-{cache_kib}; PRAGMA cache_spill=-{spill_kib};"
    ))
}
