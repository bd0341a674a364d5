//! [`Files`] are the raw contents of a folder or a ConfigMap.

use crate::layout::Layout;
use crate::{FileError, FileName, Migrations};
use base64::prelude::{BASE64_STANDARD, Engine};
use orion_api::admin::{RolloutPlan, StartRollout};
use std::collections::BTreeMap;
use std::path::Path;

/// Stands for `/` in the keys of a ConfigMap. Dots and double underscores are common within file names.
const KEY_SEPARATOR: &str = "--";

/// How the names end of the files in which tools describe their migrations.
const METADATA: [&str; 5] = [
    "_journal.json",
    "atlas.sum",
    "migration_lock.toml",
    "metadata.toml",
    ".sql.conf",
];

/// The files by name. Of a folder, only SQL and metadata files have their contents.
#[derive(Debug, Default)]
pub struct Files(BTreeMap<FileName, Vec<u8>>);

impl Files {
    /// Reads a folder and its subfolders.
    pub fn from_folder(folder: &Path) -> Result<Files, FileError> {
        let mut files = Files::default();
        files.read_folder(folder, "")?;
        Ok(files)
    }

    /// Takes the entries of a ConfigMap. The key `billing--1.sql` stands for the file `billing/1.sql`.
    pub fn from_keys(entries: impl IntoIterator<Item = (String, Vec<u8>)>) -> Files {
        let file = |(key, bytes): (String, _)| (FileName(key.replacen(KEY_SEPARATOR, "/", 1)), bytes);
        Files(entries.into_iter().map(file).collect())
    }

    /// Takes the files of a request.
    pub fn from_request(request: &StartRollout) -> Result<Files, FileError> {
        let mut files = Files::default();
        for (name, text) in &request.files {
            files.0.insert(FileName(name.clone()), text.clone().into_bytes());
        }
        for (name, base64) in &request.binary_files {
            let name = FileName(name.clone());
            let bytes = BASE64_STANDARD
                .decode(base64)
                .map_err(|_| FileError::Base64(name.clone()))?;
            files.0.insert(name, bytes);
        }
        Ok(files)
    }

    /// The request that rolls these files out.
    pub fn into_request(self, plan: RolloutPlan) -> StartRollout {
        let mut request = StartRollout {
            plan,
            ..StartRollout::default()
        };
        for (FileName(name), bytes) in self.0 {
            match String::from_utf8(bytes) {
                Ok(text) => request.files.insert(name, text),
                Err(error) => request
                    .binary_files
                    .insert(name, BASE64_STANDARD.encode(error.as_bytes())),
            };
        }
        request
    }

    /// Parses the files.
    pub fn migrations(&self) -> Result<Migrations, FileError> {
        Layout::of(self).migrations()
    }

    /// Follows symbolic links and skips hidden entries, as a mounted ConfigMap needs.
    fn read_folder(&mut self, folder: &Path, prefix: &str) -> Result<(), FileError> {
        let failed = |path: &Path, error| FileError::Io {
            path: path.to_owned(),
            error,
        };
        for entry in std::fs::read_dir(folder).map_err(|error| failed(folder, error))? {
            let entry = entry.map_err(|error| failed(folder, error))?;
            let (path, own_name) = (entry.path(), entry.file_name().to_string_lossy().into_owned());
            let name = FileName(format!("{prefix}{own_name}"));
            if own_name.starts_with('.') {
                continue;
            }
            if path.is_dir() {
                self.read_folder(&path, &format!("{name}/"))?;
            } else if name.stem().is_some() || METADATA.iter().any(|end| own_name.ends_with(end)) {
                self.0
                    .insert(name, std::fs::read(&path).map_err(|error| failed(&path, error))?);
            } else {
                self.0.insert(name, Vec::new());
            }
        }
        Ok(())
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &FileName> {
        self.0.keys()
    }

    pub(crate) fn get(&self, name: &FileName) -> Option<&[u8]> {
        self.0.get(name).map(Vec::as_slice)
    }

    /// Whether a folder has any file. `folder` ends with a slash.
    pub(crate) fn has_folder(&self, folder: &str) -> bool {
        let first = self.0.range(FileName(folder.to_owned())..).next();
        first.is_some_and(|(name, _)| name.0.starts_with(folder))
    }

    /// The value of a line `key = value` in a flat TOML or properties file.
    pub(crate) fn setting(&self, file: String, key: &str) -> Option<String> {
        let bytes = orion_api::text::transcode(self.get(&FileName(file))?).ok()?;
        let text = String::from_utf8_lossy(&bytes);
        let mut settings = text.split(['\n', '\r']).filter_map(|line| line.split_once('='));
        let (_, value) = settings.find(|(name, _)| name.trim() == key)?;
        Some(
            value
                .split('#')
                .next()?
                .trim()
                .trim_matches(['"', '\''])
                .to_ascii_lowercase(),
        )
    }
}
