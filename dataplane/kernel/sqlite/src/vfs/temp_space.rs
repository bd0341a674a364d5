//! The place and the quotas of a connection's temporary files.

use orion_heap::Quota;
use std::path::PathBuf;
use std::sync::Arc;

/// Where the temporary files of a connection go.
#[derive(Clone, Debug)]
pub struct TempSpace {
    /// A local directory; files have no name in it.
    pub directory: PathBuf,
    /// The connection's quota.
    pub quota: Arc<Quota>,
    /// The quota for the number of files. Each takes a descriptor, and one statement can have thousands of
    /// sorters.
    pub files: Arc<Quota>,
    /// Whether the files are encrypted.
    pub is_encrypted: bool,
}
