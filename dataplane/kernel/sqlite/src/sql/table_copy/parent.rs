//! Finds the [`Evidence`] that a table with children, the *parent*, is being rebuilt.
//!
//! A later table can *take over* the children if all of these hold:
//! - No other table refers to it.
//! - It is not a child of the parent, directly or through other tables. `Parent::has_child` has the
//!   exceptions.
//! - It has the columns that the parent's children refer to, under the same names.
//! - It has every key of the parent that a child row refers to.
//!
//! Many unrelated tables could do that, so its values and its name decide. Weak evidence makes a `Copy`, which
//! can only get a DROP refused. Only a `Replacement` is trusted without a check.

use super::likeness::{Compared, Likeness};
use super::staging;
use super::tables::{Columns, Table, has_rows, list};
use orion_lexer::names::quoted;
use rusqlite::{Connection, Result};
use std::collections::HashSet;

/// What a later table says about a DROP of the parent, from the weakest to the strongest.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(in crate::sql) enum Evidence {
    /// It is named as the parent's replacement, and cannot take over the children.
    Unfit,
    /// It can take them over, and has the parent's values, its name or a staging name. Or it has its name and
    /// most of its columns. It may be a backup.
    Copy,
    /// It can take them over, has the values and a staging name, and has a primary key if the parent has one.
    Replacement,
}

/// The rows of other tables whose foreign keys name a table.
#[derive(Default)]
pub(in crate::sql) struct Children {
    pub(in crate::sql) all: i64,
    /// Those whose parent row does not exist.
    pub(in crate::sql) orphans: i64,
}

/// A foreign key to the parent, with the parent's columns resolved.
struct Reference<'a> {
    child: &'a Table,
    from: &'a [String],
    to: &'a [String],
}

struct Parent<'a> {
    table: &'a Table,
    columns: &'a Columns,
    references: Vec<Reference<'a>>,
    /// The parent and all its descendants.
    family: HashSet<&'a str>,
    /// The tables of the main schema that another table refers to.
    referred_to: HashSet<&'a str>,
}

/// The strongest evidence for a rebuild of the table `name` of the main schema, and the table that gives it.
/// `None` also if no table refers to it.
pub(in crate::sql) fn evidence(sqlite: &Connection, name: &str) -> Result<Option<(Evidence, String)>> {
    let tables = Table::all(sqlite)?;
    let Some((table, later)) = Table::with_later(&tables, name) else {
        return Ok(None);
    };
    let columns = table.columns(sqlite)?;
    let mut references = references(&tables, &table.name, &columns);
    // A DROP ignores foreign keys that do not match the parent's columns.
    references.retain(|reference| reference.matches(&columns));
    if references.is_empty() {
        return Ok(None);
    }
    let referred_to = tables.iter().filter(|child| child.is_main()).flat_map(|child| {
        let parents = child.foreign_keys.iter().map(|key| key.parent.as_str());
        parents.filter(|parent| *parent != child.name)
    });
    let parent = Parent {
        table,
        references,
        columns: &columns,
        family: family(&tables, table),
        referred_to: referred_to.collect(),
    };
    let mut strongest = None;
    for candidate in later {
        let found = parent.evidence_of(sqlite, candidate)?;
        strongest = strongest.max(found.map(|evidence| (evidence, candidate.name.clone())));
    }
    Ok(strongest)
}

/// Counts the children of the table `name` of the main schema, which need not exist.
pub(in crate::sql) fn children(sqlite: &Connection, name: &str) -> Result<Children> {
    let tables = Table::all(sqlite)?;
    let parent = Table::with_later(&tables, name).map(|(parent, _)| parent);
    let columns = parent
        .map(|parent| parent.columns(sqlite))
        .transpose()?
        .unwrap_or_default();
    let mut children = Children::default();
    for reference in references(&tables, name, &columns) {
        if reference.child.name.eq_ignore_ascii_case(name) {
            continue;
        }
        let count = |join: &str| {
            let child = reference.child.path();
            let query = format!(
                "SELECT count(*) FROM {child} c {join} WHERE {}",
                is_set(reference.from)
            );
            sqlite.query_row(&query, [], |row| row.get::<_, i64>(0))
        };
        let all = count("")?;
        // A join gets an automatic index, which a new table needs whose unique index is still to come.
        let with_parent = match parent.filter(|_| reference.matches(&columns)) {
            Some(parent) => count(&format!("JOIN {} p ON {}", parent.path(), reference.condition()))?,
            None => 0,
        };
        children.all += all;
        children.orphans += (all - with_parent).max(0);
    }
    Ok(children)
}

impl Reference<'_> {
    fn matches(&self, columns: &Columns) -> bool {
        self.from.len() == self.to.len() && columns.has_all(self.to)
    }

    /// Holds for a parent row `p` and its child row `c`.
    fn condition(&self) -> String {
        format!("({}) = ({})", list("p", self.to), list("c", self.from))
    }
}

impl Parent<'_> {
    fn evidence_of(&self, sqlite: &Connection, candidate: &Table) -> Result<Option<Evidence>> {
        let columns = candidate.columns(sqlite)?;
        let is_staging = staging::is_name_for(&candidate.name, &self.table.name);
        let is_namesake = staging::is_namesake(&candidate.name, &self.table.name);
        let has_most_columns = columns.has_most(&self.columns.all);
        if !self.can_be_taken_over(sqlite, candidate, &columns)? {
            if is_namesake && is_staging && candidate.is_main() {
                return Ok(Some(Evidence::Unfit));
            }
            // Its rows may be copied back, and then no RENAME would show that the DROP has cost children.
            let is_lookalike = has_most_columns && !self.family.contains(candidate.name.as_str());
            return Ok((is_namesake && (is_staging || is_lookalike)).then_some(Evidence::Copy));
        }
        let original = Compared {
            table: self.table,
            columns: &self.columns.all,
        };
        let copy = Compared {
            table: candidate,
            columns: &columns.all,
        };
        let key = self.references[0].to;
        let likeness = Likeness::of(sqlite, original, copy, key, key)?;
        if !is_staging {
            // A rebuild may convert or drop every telling column, and then only the name is left.
            let is_copy = (is_namesake && (has_most_columns || !likeness.contradicts()))
                || likeness.carries_a_telling_column()
                || (likeness.has_only_keys() && candidate.has_as_many_rows(sqlite, self.table)?);
            return Ok(is_copy.then_some(Evidence::Copy));
        }
        let keeps_key = self.columns.primary_key.is_empty() || !columns.primary_key.is_empty();
        let has_values = if is_namesake {
            likeness.carries_a_telling_column()
                || likeness.carries_under_its_name()
                || likeness.has_nothing_to_carry()
        } else {
            // A name such as `temp` does not say which table it stands for, so the rows must.
            likeness.carries_a_telling_column()
                && likeness.carries_under_its_name()
                && candidate.has_as_many_rows(sqlite, self.table)?
        };
        if candidate.is_main() && keeps_key && has_values {
            return Ok(Some(Evidence::Replacement));
        }
        Ok(Some(Evidence::Copy))
    }

    fn can_be_taken_over(&self, sqlite: &Connection, candidate: &Table, columns: &Columns) -> Result<bool> {
        if (candidate.is_main() && self.referred_to.contains(candidate.name.as_str()))
            || !self
                .references
                .iter()
                .all(|reference| columns.has_all(reference.to))
            || self.has_child(sqlite, candidate, columns)?
        {
            return Ok(false);
        }
        // The parent's own rows go with it, whatever they refer to.
        for reference in self
            .references
            .iter()
            .filter(|reference| !reference.child.is(self.table))
        {
            if has_rows(sqlite, &self.keys_missing_in(candidate, reference))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the parent refers to itself, and `columns` has all its columns but those by which it does.
    fn is_tree_like(&self, columns: &Columns) -> bool {
        let own_keys = self.table.keys_to(&self.table.name);
        let links = Vec::from_iter(own_keys.flat_map(|key| &key.from));
        let mut others = self.columns.all.iter().filter(|column| !links.contains(column));
        !links.is_empty() && others.all(|column| columns.all.contains(column))
    }

    /// The copy of a table that refers to itself, or that is part of a cycle, also refers to the family. It
    /// does so by columns that the parent has too, by renamed ones, or by new columns that are still NULL.
    fn has_child(&self, sqlite: &Connection, candidate: &Table, columns: &Columns) -> Result<bool> {
        let keys = candidate.foreign_keys.iter();
        for key in keys.filter(|key| candidate.is_main() && self.family.contains(key.parent.as_str())) {
            let is_within =
                |reference: &Reference<'_>| key.from.iter().all(|column| reference.to.contains(column));
            let is_parents_key = self.references.iter().any(is_within);
            let is_renamed = key.parent == self.table.name
                && self.is_tree_like(columns)
                && candidate.has_as_many_rows(sqlite, self.table)?;
            let is_copied = (is_renamed || self.columns.has_all(&key.from)) && !is_parents_key;
            if is_copied || key.parent == candidate.name {
                continue;
            }
            let referring = format!("SELECT 1 FROM {} c WHERE {}", candidate.path(), is_set(&key.from));
            if has_rows(sqlite, &referring)? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A query for the child rows whose key is in the parent and not in `candidate`. It scans the child, so
    /// an unrelated candidate usually fails at one of the first rows.
    fn keys_missing_in(&self, candidate: &Table, reference: &Reference<'_>) -> String {
        format!(
            "SELECT 1 FROM {} c CROSS JOIN {} p ON {} WHERE (({}) IN (SELECT {} FROM {} k)) IS NOT 1",
            reference.child.path(),
            self.table.path(),
            reference.condition(),
            list("p", reference.to),
            list("k", reference.to),
            candidate.path(),
        )
    }
}

fn references<'a>(tables: &'a [Table], parent: &'a str, columns: &'a Columns) -> Vec<Reference<'a>> {
    let of_child = |child: &'a Table| {
        child.keys_to(parent).map(move |key| Reference {
            child,
            from: &key.from,
            to: if key.to.is_empty() {
                &columns.primary_key
            } else {
                &key.to
            },
        })
    };
    tables.iter().flat_map(of_child).collect()
}

fn family<'a>(tables: &'a [Table], parent: &'a Table) -> HashSet<&'a str> {
    let mut family = HashSet::from([parent.name.as_str()]);
    let mut next = vec![parent];
    while let Some(member) = next.pop() {
        let children = tables
            .iter()
            .filter(|child| child.keys_to(&member.name).next().is_some());
        next.extend(children.filter(|child| family.insert(child.name.as_str())));
    }
    family
}

/// Holds for a row `c` that refers to a parent by these columns.
fn is_set(columns: &[String]) -> String {
    Vec::from_iter(
        columns
            .iter()
            .map(|column| format!("c.{} NOT NULL", quoted(column))),
    )
    .join(" AND ")
}
