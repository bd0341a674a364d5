//! Runs SQLite's full integrity check on a file, for `orion db verify`.

use super::structure::open_for_check;
use super::{FileError, LocalFile};

/// The number of findings after which the check stops.
const FINDINGS_MAX: usize = 20;

impl LocalFile<'_> {
    /// Returns what `PRAGMA integrity_check` finds in the file. The list is empty for a sound
    /// file. The check ends early once `is_cancelled`.
    pub fn check_integrity(
        self,
        is_cancelled: impl FnMut() -> bool + Send + 'static,
    ) -> Result<Vec<String>, FileError> {
        let check = || {
            let file = open_for_check(self, is_cancelled)?;
            let mut check = file.prepare(&format!("PRAGMA integrity_check({FINDINGS_MAX})"))?;
            let text = |row: &rusqlite::Row<'_>| {
                Ok(String::from_utf8_lossy(row.get_ref(0)?.as_bytes().unwrap_or_default()).into_owned())
            };
            check
                .query_map([], text)?
                .collect::<rusqlite::Result<Vec<String>>>()
        };
        match check().map_err(FileError::from) {
            Ok(findings) if findings == ["ok"] => Ok(Vec::new()),
            Err(FileError::Damaged(what)) => Ok(vec![what]),
            other => other,
        }
    }
}
