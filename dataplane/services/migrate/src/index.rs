//! An [`Index`] is the list of a folder's migrations, for the tools that do not order files by number.

use crate::files::Files;
use crate::{FileName, Refusal};
use aws_lc_rs::digest::{Context, SHA256};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use orion_api::text::decode;
use std::collections::{BTreeMap, HashMap};

const JOURNAL: &str = "meta/_journal.json";
const SUM: &str = "atlas.sum";

#[derive(Debug)]
pub(crate) struct Index {
    pub(crate) source: Source,
    /// The folder that it describes: empty, or with a slash at its end.
    pub(crate) folder: String,
    positions: HashMap<FileName, usize>,
    /// Why the tool would reject the folder.
    pub(crate) refusal: Option<Refusal>,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Source {
    /// The journal of Drizzle before 1.0.
    Journal,
    /// The sum file of Atlas.
    Sum,
    /// A folder for each migration, as Prisma, Drizzle 1.0 and Diesel have.
    Folders,
}

impl Index {
    /// The indexes of the top folder and of the features.
    pub(crate) fn all(files: &Files) -> Vec<Index> {
        let mut all = Vec::new();
        let mut in_folders = BTreeMap::<&str, Vec<&FileName>>::new();
        for name in files.names() {
            let folder_of = |end| {
                name.0
                    .strip_suffix(end)
                    .filter(|it: &&str| it.is_empty() || it.ends_with('/'))
            };
            if let Some(folder) = folder_of(JOURNAL) {
                all.push(Index::new(Source::Journal, folder, journal(files, folder)));
            } else if let Some(folder) = folder_of(SUM) {
                all.push(Index::new(Source::Sum, folder, sum(files, folder)));
            } else if name.own_folder().is_some() {
                in_folders.entry(name.parent()).or_default().push(name);
            }
        }
        for (folder, names) in in_folders {
            all.push(Index::new(Source::Folders, folder, folders(files, folder, names)));
        }
        all
    }

    fn new(source: Source, folder: &str, listed: Result<Vec<FileName>, Refusal>) -> Index {
        let refusal = listed.as_ref().err().cloned();
        Index {
            source,
            folder: folder.to_owned(),
            positions: listed.into_iter().flatten().zip(0..).collect(),
            refusal,
        }
    }

    pub(crate) fn position(&self, name: &FileName) -> Option<usize> {
        self.positions.get(name).copied()
    }

    /// Whether the tool would have listed this file, if it were one of its migrations.
    pub(crate) fn covers(&self, name: &FileName) -> bool {
        let is_in_numbered_folder = || {
            let rest = name.0.strip_prefix(&self.folder);
            rest.is_some_and(|rest| rest.starts_with(|it: char| it.is_ascii_digit()))
        };
        name.parent() == self.folder || (self.source == Source::Folders && is_in_numbered_folder())
    }

    /// Why a file that is not listed cannot run.
    pub(crate) fn unlisted(&self) -> String {
        let folder = &self.folder;
        match self.source {
            Source::Journal => format!("{folder}{JOURNAL} does not list it, so Drizzle would not run it; remove it, or create it with drizzle-kit"),
            Source::Sum => format!("{folder}{SUM} does not list it; remove it, or run `atlas migrate hash`"),
            Source::Folders => "the other migrations have a folder each, and their tool would not run this file; remove it, or give it such a folder".into(),
        }
    }
}

fn text(files: &Files, name: &FileName) -> Result<String, Refusal> {
    decode(files.get(name).unwrap_or_default()).map_err(|error| Refusal::new(name, error.to_string()))
}

fn listed_file<'a>(files: &'a Files, name: &FileName, index: &FileName) -> Result<&'a [u8], Refusal> {
    let missing = || Refusal::new(name, format!("{index} lists it, but it is missing; restore it"));
    files.get(name).ok_or_else(missing)
}

fn journal(files: &Files, folder: &str) -> Result<Vec<FileName>, Refusal> {
    let own = FileName(format!("{folder}{JOURNAL}"));
    let invalid = |why: &str| Refusal::new(&own, format!("it is not a valid journal of Drizzle: {why}"));
    let journal: serde_json::Value =
        serde_json::from_str(&text(files, &own)?).map_err(|error| invalid(&error.to_string()))?;
    let entries = journal["entries"]
        .as_array()
        .ok_or_else(|| invalid("it has no entries"))?;
    let file = |entry: &serde_json::Value| {
        let tag = entry["tag"]
            .as_str()
            .ok_or_else(|| invalid("an entry has no tag"))?;
        let name = FileName(format!("{folder}{tag}.sql"));
        listed_file(files, &name, &own).map(|_| name)
    };
    entries.iter().map(file).collect()
}

/// After a line with the total, each line has a name, and the hash of all names and contents up to there.
fn sum(files: &Files, folder: &str) -> Result<Vec<FileName>, Refusal> {
    let own = FileName(format!("{folder}{SUM}"));
    let (mut names, mut hash) = (Vec::new(), Context::new(&SHA256));
    for line in text(files, &own)?
        .lines()
        .skip(1)
        .filter(|line| !line.trim().is_empty())
    {
        let invalid = || Refusal::new(&own, "it has a line without a hash; run `atlas migrate hash`");
        let (file, expected) = line.trim().rsplit_once(" h1:").ok_or_else(invalid)?;
        let name = FileName(format!("{folder}{file}"));
        let bytes = listed_file(files, &name, &own)?;
        hash.update(file.as_bytes());
        // A checkout may have changed the line endings, and YAML the end of the text.
        let normalized = decode(bytes).unwrap_or_default();
        let trimmed = format!("{}\n", normalized.trim_end());
        let matching = [bytes, normalized.as_bytes(), trimmed.as_bytes()]
            .into_iter()
            .find_map(|contents| {
                let mut next = hash.clone();
                next.update(contents);
                (STANDARD.encode(next.clone().finish()) == expected).then_some(next)
            });
        let changed = format!("it does not match its hash in {own}; restore it, or run `atlas migrate hash`");
        hash = matching.ok_or_else(|| Refusal::new(&name, changed))?;
        names.push(name);
    }
    Ok(names)
}

/// These tools compare names as text, so `10_a` comes before `2_b`.
fn folders(files: &Files, folder: &str, mut names: Vec<&FileName>) -> Result<Vec<FileName>, Refusal> {
    let lock = FileName(format!("{folder}migration_lock.toml"));
    if let Some(provider) = files
        .setting(lock.0.clone(), "provider")
        .filter(|it| it != "sqlite")
    {
        let reason = format!("the migrations are for {provider}; create them again with the provider sqlite");
        return Err(Refusal::new(&lock, reason));
    }
    let script = names[0].base();
    for name in files.names() {
        if let Some((own, _)) = name.0.strip_prefix(folder).and_then(|rest| rest.split_once('/')) {
            let expected = FileName(format!("{folder}{own}/{script}"));
            if own.starts_with(|it: char| it.is_ascii_digit()) && files.get(&expected).is_none() {
                return Err(Refusal::new(
                    &expected,
                    "it is missing; restore it, or remove its folder",
                ));
            }
        }
    }
    names.retain(|name| name.base() == script);
    names.sort_by_cached_key(|name| {
        let own = name.own_folder().unwrap_or_default();
        match script {
            // Diesel's version ends at the first underscore, and has no dashes.
            "up.sql" => own.split('_').next().unwrap_or_default().replace('-', ""),
            // In the collation of Prisma and Drizzle, `_` comes before `-`, and both before digits.
            _ => own.to_lowercase().replace('_', " "),
        }
    });
    Ok(names.into_iter().cloned().collect())
}
