//! Removes a template's events from the copy that a tenant gets.

use crate::sql::structure::add_definitions;
use crate::sql::{FileError, LocalFile};
use orion_core::page::PageNo;
use rusqlite::OpenFlags;

/// The type of a b-tree page with children (SQLite's file format, 1.6).
const INTERIOR: u8 = 5;

/// Whether a database may have one of the server's tables. This reads only the pages of its schema, through
/// `read`.
pub fn may_have_table<P: AsRef<[u8]>, E>(
    table: &str,
    page_count: u32,
    mut read: impl FnMut(PageNo) -> Result<P, E>,
) -> Result<bool, E> {
    // The start of the table's row in `sqlite_schema`: its type, its name and the name of its table.
    let entry = format!("table{table}{table}").into_bytes();
    let mut pending = vec![PageNo::FIRST];
    for _ in 0..page_count {
        let Some(no) = pending.pop() else { break };
        let page = read(no)?;
        let (page, header) = (page.as_ref(), if no == PageNo::FIRST { 100 } else { 0 });
        match page.get(header) == Some(&INTERIOR) {
            true => match children(page, header) {
                Some(children) => pending.extend(children),
                None => return Ok(true),
            },
            false if page.windows(entry.len()).any(|window| window == entry) => return Ok(true),
            false => {}
        }
    }
    Ok(false)
}

fn children(page: &[u8], header: usize) -> Option<Vec<PageNo>> {
    let short = |at: usize| Some(usize::from(u16::from_be_bytes(*page.get(at..)?.first_chunk()?)));
    let child = |at: usize| PageNo::new(u32::from_be_bytes(*page.get(at..)?.first_chunk()?));
    let cells = (0..short(header + 3)?).map(|cell| child(short(header + 12 + 2 * cell)?));
    cells.chain([child(header + 8)]).collect()
}

impl LocalFile<'_> {
    /// Overwrites the events of the change feed, and keeps its last position. Call it only on a disposable copy.
    pub fn clear_change_feed(self) -> Result<(), FileError> {
        let mut file = self.open(OpenFlags::SQLITE_OPEN_READ_WRITE)?;
        add_definitions(&mut file)?;
        if super::switch::is_on(&file)? {
            file.execute_batch(
                "PRAGMA journal_mode=OFF; PRAGMA synchronous=OFF; PRAGMA secure_delete=ON; BEGIN; \
                 DELETE FROM _orion_changes WHERE id < (SELECT max(id) FROM _orion_changes); \
                 UPDATE _orion_changes SET events = x''; COMMIT",
            )?;
        }
        Ok(())
    }
}
