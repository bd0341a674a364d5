//! Makes a directory unavailable to a running node. This must be one atomic step, because a write by the node
//! between two steps would recreate the directory.

use rustix::fs::{CWD, RenameFlags, renameat_with};
use std::path::Path;

/// A file takes its place: permissions would not stop root.
pub fn replace_by_file(folder: &Path) {
    std::fs::write(folder.with_extension("aside"), "no folder").expect("a file");
    exchange(folder);
}

/// A link to itself takes its place: whatever is asked below it fails, and nothing is said to be missing.
pub fn replace_by_loop(folder: &Path) {
    std::os::unix::fs::symlink(folder, folder.with_extension("aside")).expect("a link");
    exchange(folder);
}

/// After either.
pub fn bring_back(folder: &Path) {
    exchange(folder);
    std::fs::remove_file(folder.with_extension("aside")).expect("removed");
}

fn exchange(folder: &Path) {
    let aside = folder.with_extension("aside");
    renameat_with(CWD, folder, CWD, aside, RenameFlags::EXCHANGE).expect("exchanged");
}
