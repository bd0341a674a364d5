//! Binds a translated statement to the schema that it was made for.

use std::fmt::{self, Display};
use xxhash_rust::xxh3::Xxh3;

/// A hash of the definitions in a database. A translation is right only for the schema that it was made for,
/// so it starts with [`Fingerprint::guard`], and SQLite's connection refuses it for any other.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct Fingerprint(u128);

impl Fingerprint {
    const START: &str = "/*schema ";

    /// Hashes the texts of `sqlite_schema`: first the main one, then the temporary one, each by rowid.
    pub fn of<'a>(definitions: impl Iterator<Item = &'a str>) -> Fingerprint {
        let mut hasher = Xxh3::new();
        for definition in definitions {
            hasher.update(definition.as_bytes());
            hasher.update(&[0]);
        }
        Fingerprint(hasher.digest128())
    }

    /// The comment that binds the statement after it to this schema.
    pub fn guard(self) -> impl Display {
        fmt::from_fn(move |f| write!(f, "{}{:032x}*/ ", Fingerprint::START, self.0))
    }

    /// The schema that a statement is bound to.
    pub fn of_guard(sql: &str) -> Option<Fingerprint> {
        let digits = sql.strip_prefix(Fingerprint::START)?.get(..32)?;
        u128::from_str_radix(digits, 16).ok().map(Fingerprint)
    }
}
