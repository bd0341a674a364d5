//! [`FileName`] identifies a migration, and decides its [`Feature`] and its place in the order.

use std::fmt;

/// The path of a file below the folder of migrations, such as `billing/002_tax.sql`.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub struct FileName(pub(crate) String);

/// A subfolder of migrations. The files of the top folder form a feature without a name.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Feature(String);

/// A run of digits or of other characters. Numbers compare by value, however long they are.
#[derive(PartialEq, Eq, PartialOrd, Ord)]
enum Part {
    Number { length: usize, digits: Vec<u8> },
    Text(Vec<u8>),
}

impl FileName {
    pub(crate) fn feature(&self) -> Feature {
        Feature(
            self.0
                .split_once('/')
                .map_or("", |(feature, _)| feature)
                .to_owned(),
        )
    }

    /// The name in lower case, without its folder and `.sql`. None if it is hidden or not an SQL file.
    pub(crate) fn stem(&self) -> Option<String> {
        let name = self.0.rsplit('/').next()?.to_ascii_lowercase();
        let stem = name.strip_suffix(".sql").filter(|_| !name.starts_with('.'))?;
        Some(stem.to_owned())
    }

    /// Whether the file undoes a migration, by the conventions of common tools. `3_scale_down.sql` only does
    /// if `3_scale_up.sql` or `3_scale.sql` exists too.
    pub(crate) fn is_undo(&self, exists: impl Fn(&FileName) -> bool) -> bool {
        let stem = self.stem().unwrap_or_default();
        const WORDS: [&str; 3] = ["down", "undo", "rollback"];
        let is_marked = stem.split('.').any(|part| WORDS.contains(&part));
        let is_of_flyway = matches!(stem.as_bytes(), [b'u', b'0'..=b'9', ..]) && stem.contains("__");
        let has_counterpart = WORDS.iter().filter(|word| stem.ends_with(*word)).any(|word| {
            let (name, extension) = self.0.split_at(self.0.len() - ".sql".len());
            let start = &name[..name.len() - word.len()];
            let plain = start.trim_end_matches(['_', '-']);
            let names = [(plain, ""), (start, "up"), (start, "Up"), (start, "UP")];
            names
                .iter()
                .any(|(start, up)| exists(&FileName(format!("{start}{up}{extension}"))))
        });
        is_marked || is_of_flyway || has_counterpart
    }

    /// Files sort by version, then by feature, then by name. The version is the name up to the first letter
    /// that follows a number, such as `V1.2` or `2024_05_01`.
    pub(crate) fn sort_key(&self) -> impl Ord + use<> {
        let mut version = parts(&self.stem().unwrap_or_default());
        let is_word =
            |part: &Part| matches!(part, Part::Text(text) if !text.iter().all(u8::is_ascii_punctuation));
        let description = version.iter().skip(1).position(is_word);
        let description = version.split_off(description.map_or(version.len(), |at| at + 1));
        (version, parts(&self.feature().0), description, self.0.clone())
    }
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
