//! Finds the [`Successor`] of a column: the column that stands for it in a copy of its table.
//!
//! The values decide, because a rebuild may give the name to another column. Where they say nothing, as in an
//! empty table, the name decides. Whatever neither settles is only a guess.

use super::likeness::Likeness;

/// A column of the copy, in lower case.
pub(in crate::sql) enum Successor {
    Certain(String),
    Guessed(String),
}

/// The columns of a table and of its copy, and the one whose successor is sought.
pub(super) struct Succession<'a> {
    pub(super) column: &'a str,
    pub(super) original: &'a [String],
    pub(super) copy: &'a [String],
}

impl Successor {
    pub(in crate::sql) fn name(&self) -> &str {
        match self {
            Successor::Certain(name) | Successor::Guessed(name) => name,
        }
    }
}

impl Succession<'_> {
    pub(super) fn by_values(&self, likeness: &Likeness) -> Option<Successor> {
        let sources = likeness.sources_of(self.column);
        if sources == [self.column] {
            return Some(Successor::Certain(self.column.to_owned()));
        }
        if sources.contains(&self.column) {
            return self.by_names();
        }
        let renamed = Vec::from_iter(self.copy.iter().filter(|name| {
            let sources = likeness.sources_of(name);
            sources.contains(&self.column) && !sources.contains(&name.as_str())
        }));
        match renamed[..] {
            [only] => Some(Successor::Certain(only.clone())),
            [first, ..] => Some(Successor::Guessed(first.clone())),
            // The values were converted, or there are none.
            [] if sources.is_empty() => self.by_names(),
            [] => Some(Successor::Guessed(self.column.to_owned())),
        }
    }

    /// A new name may come from a rename, and just as well from a drop and an addition.
    pub(super) fn by_names(&self) -> Option<Successor> {
        let position_in = |columns: &[String]| columns.iter().position(|name| name == self.column);
        let is_new = |name: &&String| !self.original.contains(name);
        let in_its_place = self.copy.get(position_in(self.original)?).filter(is_new);
        let Some(position) = position_in(self.copy) else {
            let new = in_its_place.or_else(|| self.copy.iter().rfind(is_new));
            return new.cloned().map(Successor::Guessed);
        };
        let displaced = self.original.get(position);
        match in_its_place {
            // It looks as if the column was renamed, and another one has taken its name.
            Some(new) if displaced.is_some_and(|name| !self.copy.contains(name)) => {
                Some(Successor::Guessed(new.clone()))
            }
            _ => Some(Successor::Certain(self.column.to_owned())),
        }
    }
}
