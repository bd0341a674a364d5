//! Faults of a node's local page store.

use rand::RngExt;
use rand::rngs::SmallRng;
use std::fs;
use std::os::unix::fs::FileExt;
use std::path::Path;
use std::process::{Command, Stdio};

/// Overwrites a byte in some of the files below `directory`, and truncates or deletes a few. Errors are
/// ignored, because the node deletes files meanwhile.
pub fn damage(directory: &Path, rng: &mut SmallRng) {
    for entry in fs::read_dir(directory).into_iter().flatten().flatten() {
        let path = entry.path();
        if path.is_dir() {
            damage(&path, rng);
        } else if let (Ok(file), Ok(found)) = (fs::File::options().write(true).open(&path), entry.metadata())
        {
            let at = rng.random_range(0..=found.len());
            let _ = match rng.random_range(0..50) {
                0 => fs::remove_file(&path),
                1 => file.set_len(at),
                2..12 => file.write_all_at(&[rng.random()], at),
                _ => Ok(()),
            };
        }
    }
}

/// Copies one store over another, as a careless restore would. The source may change meanwhile.
pub fn copy_over(from: &Path, to: &Path) {
    let mut copy = Command::new("cp");
    copy.arg("-aT").args([from, to]).stderr(Stdio::null());
    copy.status().expect("cp runs");
}
