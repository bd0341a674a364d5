//! [`Migrations`] are the parsed files of a folder or a ConfigMap.

use crate::files::Files;
use crate::migration::{Migration, Role, sha256};
use crate::{FileError, FileName, Refusal};
use std::collections::HashSet;
use std::path::Path;

/// All migrations of a schema, in the order in which they apply. There is at least one.
#[derive(Debug)]
pub struct Migrations {
    pub(crate) files: Vec<Migration>,
    /// The SQL files that never run, such as undo scripts. A history may still name them.
    pub(crate) skipped: HashSet<FileName>,
    /// Why none of the files can run.
    pub(crate) refusal: Option<Refusal>,
}

impl Migrations {
    /// Reads the `.sql` files of a folder and of its subfolders.
    pub fn from_folder(folder: &Path) -> Result<Migrations, FileError> {
        Files::from_folder(folder)?.migrations()
    }

    /// Reads the entries of a ConfigMap. The key `billing--1.sql` stands for the file `billing/1.sql`.
    pub fn from_keys(entries: impl IntoIterator<Item = (String, Vec<u8>)>) -> Result<Migrations, FileError> {
        Files::from_keys(entries).migrations()
    }

    /// The names of the files, in order.
    pub fn names(&self) -> impl DoubleEndedIterator<Item = &FileName> {
        self.files.iter().map(|migration| &migration.name)
    }

    /// The last file that has a version, or else the last repeatable one.
    pub fn newest(&self) -> Option<&FileName> {
        let versioned = self.files.iter().rfind(|file| file.role != Role::Repeatable);
        versioned.or(self.files.last()).map(|file| &file.name)
    }

    /// The files in order, each with the statements that it runs, without their semicolons.
    pub fn sql(&self) -> impl Iterator<Item = (&FileName, Vec<&str>)> {
        self.files.iter().map(|file| (&file.name, file.sql()))
    }

    /// A SHA-256 of all names and contents, in hexadecimal. It also changes when a change to a tool's
    /// metadata makes the files usable, so that a reconciler tries again at once.
    pub fn checksum(&self) -> String {
        let line = |file: &Migration| {
            let vacuum = if file.vacuums { " VACUUM" } else { "" };
            format!("{}  {}{vacuum}\n", file.checksum, file.name)
        };
        let refusals = self
            .files
            .iter()
            .flat_map(|file| &file.refusal)
            .chain(&self.refusal);
        let lines = self
            .files
            .iter()
            .map(line)
            .chain(refusals.map(Refusal::to_string));
        sha256(&lines.collect::<String>())
    }
}
