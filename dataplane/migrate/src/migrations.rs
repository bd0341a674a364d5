//! Reads [`Migrations`] from a folder or from the entries of a ConfigMap.

use crate::migration::{Migration, sha256};
use crate::{FileError, FileName};
use std::collections::HashMap;
use std::path::Path;

/// Stands for `/` in the keys of a ConfigMap. Dots and double underscores are common within file names.
const KEY_SEPARATOR: &str = "--";

type Files = HashMap<FileName, Vec<u8>>;

/// All migrations of a schema, in the order in which they apply. There is at least one.
#[derive(Debug)]
pub struct Migrations(pub(crate) Vec<Migration>);

impl Migrations {
    /// Reads the `.sql` files of a folder and of its subfolders.
    pub fn from_folder(folder: &Path) -> Result<Migrations, FileError> {
        let mut files = Files::new();
        read_folder(folder, "", &mut files)?;
        Migrations::new(&files)
    }

    /// Reads the entries of a ConfigMap. The key `billing--1.sql` stands for the file `billing/1.sql`.
    pub fn from_keys(entries: impl IntoIterator<Item = (String, Vec<u8>)>) -> Result<Migrations, FileError> {
        let file = |(key, bytes): (String, _)| (FileName(key.replacen(KEY_SEPARATOR, "/", 1)), bytes);
        Migrations::new(&entries.into_iter().map(file).collect())
    }

    fn new(files: &Files) -> Result<Migrations, FileError> {
        let is_migration =
            |name: &&FileName| name.stem().is_some() && !name.is_undo(|up| files.contains_key(up));
        let mut names: Vec<&FileName> = files.keys().filter(is_migration).collect();
        names.sort_by_cached_key(|name| name.sort_key());
        if let Some(&nested) = names.iter().find(|name| name.0.matches('/').count() > 1) {
            return Err(FileError::Nested(nested.clone()));
        }
        let has_number = |name: &FileName| {
            name.stem()
                .is_some_and(|it| it.contains(|c: char| c.is_ascii_digit()))
        };
        if let Some(&unnumbered) = names.iter().find(|name| !has_number(name)) {
            return Err(FileError::Unnumbered(unnumbered.clone()));
        }
        if names.is_empty() {
            return Err(FileError::Empty);
        }
        let parsed = names.into_iter().map(|name| Migration::parse(name, &files[name]));
        parsed.collect::<Result<_, _>>().map(Migrations)
    }

    /// The names of the files, in order.
    pub fn names(&self) -> impl DoubleEndedIterator<Item = &FileName> {
        self.0.iter().map(|migration| &migration.name)
    }

    /// A SHA-256 of all names and contents, in hexadecimal.
    pub fn checksum(&self) -> String {
        let lines = self
            .0
            .iter()
            .map(|file| format!("{}  {}\n", file.checksum, file.name));
        sha256(&lines.collect::<String>())
    }
}

/// Follows symbolic links and skips hidden entries, as a mounted ConfigMap needs.
fn read_folder(folder: &Path, prefix: &str, files: &mut Files) -> Result<(), FileError> {
    let failed = |path: &Path, error| FileError::Io {
        path: path.to_owned(),
        error,
    };
    for entry in std::fs::read_dir(folder).map_err(|error| failed(folder, error))? {
        let entry = entry.map_err(|error| failed(folder, error))?;
        let (path, own_name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
        let name = FileName(format!("{prefix}{own_name}"));
        if path.is_dir() && !own_name.starts_with('.') {
            read_folder(&path, &format!("{name}/"), files)?;
        } else if name.stem().is_some() {
            files.insert(name, std::fs::read(&path).map_err(|error| failed(&path, error))?);
        }
    }
    Ok(())
}
