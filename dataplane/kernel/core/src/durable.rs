//! Crash-safe updates of small files: after a crash, a file has either its old or its complete new content.

use std::fs::File;
use std::io::{Error, ErrorKind, Result, Write};
use std::num::NonZeroU64;
use std::path::Path;
use tokio::runtime::{Handle, RuntimeFlavor};
use tokio::task::spawn_blocking;
use xxhash_rust::xxh3::xxh3_64;

/// Runs disk I/O on the blocking pool. On a single-threaded runtime, which most tests use, it runs inline: a
/// simulated clock would advance while another thread works.
pub async fn run_blocking<T: Send + 'static>(work: impl FnOnce() -> T + Send + 'static) -> Result<T> {
    match Handle::current().runtime_flavor() {
        RuntimeFlavor::CurrentThread => Ok(work()),
        _ => spawn_blocking(work).await.map_err(Error::other),
    }
}

/// Renames a written and synced file to `path`, and syncs the directory.
pub fn install(written: &Path, path: &Path) -> Result<()> {
    std::fs::rename(written, path)?;
    sync_name(path)
}

/// Makes a file's name durable.
pub fn sync_name(path: &Path) -> Result<()> {
    File::open(folder_of(path))?.sync_all()
}

/// Advises the kernel to drop a synced range of a file from its page cache. Without `len`, the range extends
/// to the end of the file.
///
/// Orion has its own caches for data that it reads again. In the kernel's cache, every written byte takes
/// fresh memory. That memory counts against a container's limit, and costs a virtual machine CPU time to
/// obtain from its host.
pub fn uncache(file: &File, from: u64, len: Option<NonZeroU64>) {
    #[cfg(target_os = "linux")]
    let _ = rustix::fs::fadvise(file, from, len, rustix::fs::Advice::DontNeed);
    #[cfg(not(target_os = "linux"))]
    let _ = (file, from, len);
}

/// The folder that a file is in, or is to be.
pub fn folder_of(path: &Path) -> &Path {
    let named = path.parent().filter(|folder| !folder.as_os_str().is_empty());
    named.unwrap_or(Path::new("."))
}

/// Creates a directory and its parents durably.
pub fn make_folder(path: &Path) -> Result<()> {
    if path.is_dir() {
        return Ok(());
    }
    let make = || {
        make_folder(folder_of(path))?;
        std::fs::create_dir(path)
    };
    // Retry once, because a cleanup task may have removed the empty parent in between.
    let made = make().or_else(|error| match error.kind() {
        ErrorKind::NotFound => make(),
        _ => Err(error),
    });
    match made {
        Err(error) if error.kind() != ErrorKind::AlreadyExists => Err(error),
        _ => sync_name(path),
    }
}

/// A one-line file that holds a number: `<format> <number> <XXH3-64 of the number's digits>`. The number and
/// the checksum have 16 hexadecimal digits each.
///
/// Without the checksum, a flipped bit would silently change the number.
pub struct NumberFile<'a> {
    /// First word of the line.
    pub format: &'static str,
    /// Where it lies.
    pub path: &'a Path,
}

impl NumberFile<'_> {
    /// `None` if there is no file; [`ErrorKind::InvalidData`] if it is damaged.
    pub fn read(&self) -> Result<Option<u64>> {
        match std::fs::read(self.path) {
            Ok(found) => self
                .parse(&found)
                .map(Some)
                .ok_or(Error::from(ErrorKind::InvalidData)),
            Err(error) if error.kind() == ErrorKind::NotFound => Ok(None),
            Err(error) => Err(error),
        }
    }

    /// Durable when it returns. Makes its folder.
    pub fn write(&self, number: u64) -> Result<()> {
        make_folder(folder_of(self.path))?;
        let temporary = self.path.with_extension("new");
        let mut file = File::create(&temporary)?;
        file.write_all(self.line(number).as_bytes())?;
        file.sync_all()?;
        install(&temporary, self.path)
    }

    fn line(&self, number: u64) -> String {
        let digits = format!("{number:016x}");
        format!("{} {digits} {:016x}\n", self.format, xxh3_64(digits.as_bytes()))
    }

    fn parse(&self, found: &[u8]) -> Option<u64> {
        let text = std::str::from_utf8(found).ok()?;
        let digits = text.split(' ').nth(1)?;
        let number = u64::from_str_radix(digits, 16).ok()?;
        (self.line(number) == text).then_some(number)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_file_without_a_folder_lies_in_the_working_directory() {
        assert_eq!(folder_of(Path::new("number")), Path::new("."));
        assert_eq!(folder_of(Path::new("a/number")), Path::new("a"));
        make_folder(Path::new(".")).expect("it is there");
    }

    #[test]
    fn a_number_with_any_flipped_bit_is_refused() {
        let dir = tempfile::tempdir().expect("a folder");
        let path = dir.path().join("groups/x/number");
        let file = NumberFile {
            format: "orion-number-1",
            path: &path,
        };
        assert_eq!(file.read().expect("nothing there"), None);
        file.write(3).expect("written");
        assert_eq!(file.read().expect("read"), Some(3));
        let whole = std::fs::read(&path).expect("the file");
        for bit in 0..whole.len() * 8 {
            let mut damaged = whole.clone();
            damaged[bit / 8] ^= 1 << (bit % 8);
            std::fs::write(&path, damaged).expect("damaged");
            let refused = file.read().expect_err("damaged");
            assert_eq!(refused.kind(), ErrorKind::InvalidData, "bit {bit}");
        }
    }
}
