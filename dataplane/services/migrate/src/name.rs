//! [`FileName`] identifies a migration, and decides its [`Feature`] and its place in the order.

use crate::flyway::Flyway;
use std::fmt;

/// The path of a file below the folder of migrations, such as `billing/002_tax.sql`.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct FileName(pub(crate) String);

/// A subfolder of migrations. The files of the top folder form a feature without a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Feature(String);

/// A run of digits or of other characters. Numbers compare by value, however long they are.
#[derive(PartialEq, Eq, PartialOrd, Ord, Hash)]
pub(crate) enum Part {
    Number { length: usize, digits: Vec<u8> },
    Text(Vec<u8>),
}

impl FileName {
    /// The first folder, unless it only holds one migration, or groups Flyway's files by year or release.
    pub(crate) fn feature(&self) -> Feature {
        let first = self.parent().split('/').next().unwrap_or_default();
        let is_release = first
            .trim_start_matches(['v', 'V'])
            .starts_with(|it: char| it.is_ascii_digit());
        match is_release && self.flyway().is_some() {
            true => Feature(String::new()),
            false => Feature(first.to_owned()),
        }
    }

    /// The name without its folder.
    pub(crate) fn base(&self) -> &str {
        &self.0[self.folder().len()..]
    }

    /// The folder of the file: empty, or with a slash at its end.
    pub(crate) fn folder(&self) -> &str {
        folder_of(&self.0)
    }

    /// The name of the folder, if that is the name of the migration, as for Prisma, Drizzle 1.0 and Diesel.
    pub(crate) fn own_folder(&self) -> Option<&str> {
        let folder = self
            .0
            .strip_suffix("/migration.sql")
            .or(self.0.strip_suffix("/up.sql"))?;
        folder.rsplit('/').next()
    }

    /// The folder that has the migration and the others of its sequence.
    pub(crate) fn parent(&self) -> &str {
        match self.own_folder() {
            Some(_) => folder_of(self.folder().trim_end_matches('/')),
            None => self.folder(),
        }
    }

    /// The name in lower case, without its folder and `.sql`. None if it is hidden or not an SQL file.
    pub(crate) fn stem(&self) -> Option<String> {
        let name = self.base().to_ascii_lowercase();
        let stem = name.strip_suffix(".sql").filter(|_| !name.starts_with('.'))?;
        Some(stem.to_owned())
    }

    /// The version and the description, in lower case.
    pub(crate) fn title(&self) -> String {
        self.own_folder()
            .map(str::to_ascii_lowercase)
            .or_else(|| self.stem())
            .unwrap_or_default()
    }

    pub(crate) fn flyway(&self) -> Option<Flyway> {
        Flyway::of(&self.base()[..self.stem()?.len()])
    }

    /// Whether the name says that the whole file migrates forward, in the syntax of a tool.
    pub(crate) fn is_forward(&self) -> bool {
        self.own_folder().is_some()
            || self.title().ends_with(".up")
            || self.flyway().is_some_and(|it| it != Flyway::Undo)
    }

    /// Whether the file undoes a migration, by the conventions of common tools. `3_scale_down.sql` only does
    /// if `3_scale_up.sql` or `3_scale.sql` exists too.
    pub(crate) fn is_undo(&self, exists: impl Fn(&FileName) -> bool) -> bool {
        let stem = self.stem().unwrap_or_default();
        const WORDS: [&str; 3] = ["down", "undo", "rollback"];
        let is_marked = !stem.ends_with(".up") && stem.split('.').any(|part| WORDS.contains(&part));
        let has_counterpart = WORDS.iter().filter(|word| stem.ends_with(*word)).any(|word| {
            let (name, extension) = self.0.split_at(self.0.len() - ".sql".len());
            let start = &name[..name.len() - word.len()];
            let plain = start.trim_end_matches(['_', '-']);
            let names = [(plain, ""), (start, "up"), (start, "Up"), (start, "UP")];
            names
                .iter()
                .any(|(start, up)| exists(&FileName(format!("{start}{up}{extension}"))))
        });
        is_marked || self.flyway() == Some(Flyway::Undo) || has_counterpart
    }

    /// The title up to the first letter that follows a number, such as `2024_05_01`, or Flyway's version.
    pub(crate) fn version(&self) -> Vec<Part> {
        if let Some(Flyway::Versioned(version) | Flyway::Baseline(version)) = self.flyway() {
            return parts(&format!("v{version}"));
        }
        let mut version = parts(&self.title());
        let is_word =
            |part: &Part| matches!(part, Part::Text(text) if !text.iter().all(u8::is_ascii_punctuation));
        let description = version.iter().skip(1).position(is_word);
        version.truncate(description.map_or(version.len(), |at| at + 1));
        version
    }

    /// Files sort by version, then by feature, then by name. A baseline follows the files of its version, and
    /// repeatable files come last.
    pub(crate) fn sort_key(&self) -> impl Ord + use<> {
        let is_baseline = matches!(self.flyway(), Some(Flyway::Baseline(_)));
        let repeatable = match self.flyway() {
            Some(Flyway::Repeatable(description)) => Some(description),
            _ => None,
        };
        let feature = parts(&self.feature().0);
        (
            repeatable,
            self.version(),
            is_baseline,
            feature,
            parts(&self.title()),
            self.0.clone(),
        )
    }
}

fn folder_of(path: &str) -> &str {
    &path[..path.rfind('/').map_or(0, |at| at + 1)]
}

fn parts(text: &str) -> Vec<Part> {
    let runs = text
        .as_bytes()
        .chunk_by(|a, b| a.is_ascii_digit() == b.is_ascii_digit());
    let part = |run: &[u8]| {
        if !run[0].is_ascii_digit() {
            return Part::Text(run.to_vec());
        }
        let digits: Vec<u8> = run.iter().copied().skip_while(|digit| *digit == b'0').collect();
        Part::Number {
            length: digits.len(),
            digits,
        }
    };
    runs.map(part).collect()
}

impl fmt::Display for FileName {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.0)
    }
}

impl fmt::Display for Feature {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self.0.as_str() {
            "" => f.write_str("the top folder"),
            name => write!(f, "feature \"{name}\""),
        }
    }
}
