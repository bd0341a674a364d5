//! Decides whether a table that is about to be dropped has a copy, which marks the DROP as part of a rebuild.
//!
//! A table is a copy of the *parent* if all of these hold:
//! - No other table refers to it.
//! - It is not a child of the parent, directly or through other tables. `Parent::has_child` has the
//!   exceptions.
//! - It has the columns that the parent's children refer to, under the same names.
//! - It has every key of the parent that a child row refers to.
//!
//! The rule looks only at the database, so it also works when each statement of a rebuild arrives on another
//! connection. A wrong "yes" leaves child rows without a parent, and a wrong "no" deletes them. The rule
//! therefore leans towards "yes".

use orion_lexer::names::{self, quoted};
use rusqlite::{Connection, Result, Row};
use std::collections::{BTreeMap, HashSet};

/// An ordinary table. SQLite ignores ASCII case in names, so all names here are in lower case.
struct Table {
    schema: String,
    name: String,
    foreign_keys: Vec<ForeignKey>,
}

#[derive(Default)]
struct ForeignKey {
    parent: String,
    from: Vec<String>,
    /// Empty if it refers to the parent's primary key.
    to: Vec<String>,
}

/// A foreign key to the parent, with the parent's columns resolved.
struct Reference<'a> {
    child: &'a Table,
    from: &'a [String],
    to: &'a [String],
}

struct Parent<'a> {
    table: &'a Table,
    columns: Vec<String>,
    references: Vec<Reference<'a>>,
    /// The parent and all its descendants.
    family: HashSet<&'a str>,
}

/// Whether the table `name` of the main schema has children and a copy.
pub(super) fn exists(sqlite: &Connection, name: &str) -> Result<bool> {
    let (tables, name) = (tables(sqlite)?, name.to_ascii_lowercase());
    let Some(table) = tables.iter().find(|it| it.is_main() && it.name == name) else {
        return Ok(false);
    };
    let (columns, primary_key) = table.columns(sqlite)?;
    let keys = tables
        .iter()
        .flat_map(|child| child.keys_to(table).map(move |key| (child, key)));
    let references = keys.map(|(child, key)| Reference {
        child,
        from: &key.from,
        to: if key.to.is_empty() { &primary_key } else { &key.to },
    });
    // A DROP ignores foreign keys that do not match the parent's columns.
    let references = references.filter(|it| it.from.len() == it.to.len() && has_all(&columns, it.to));
    let parent = Parent {
        table,
        references: references.collect(),
        columns,
        family: family(&tables, table),
    };
    if parent.references.is_empty() {
        return Ok(false);
    }
    let keys = tables
        .iter()
        .flat_map(|child| child.foreign_keys.iter().map(move |key| (child, key)));
    let referred_to: HashSet<_> = keys
        .filter(|(child, key)| key.parent != child.name)
        .map(|(child, key)| (&child.schema, &key.parent))
        .collect();
    for candidate in tables.iter().filter(|it| !it.is(table)) {
        if !referred_to.contains(&(&candidate.schema, &candidate.name))
            && parent.has_copy(sqlite, candidate)?
        {
            return Ok(true);
        }
    }
    Ok(false)
}

impl Parent<'_> {
    fn has_copy(&self, sqlite: &Connection, candidate: &Table) -> Result<bool> {
        let (columns, _) = candidate.columns(sqlite)?;
        if !self.references.iter().all(|it| has_all(&columns, it.to))
            || self.has_child(sqlite, candidate, &columns)?
        {
            return Ok(false);
        }
        // The parent's own rows go with it, whatever they refer to.
        for reference in self.references.iter().filter(|it| !it.child.is(self.table)) {
            if has_rows(sqlite, &self.keys_missing_in(candidate, reference))? {
                return Ok(false);
            }
        }
        Ok(true)
    }

    /// Whether the parent refers to itself, and `columns` has all its columns but those by which it does.
    fn is_tree_like(&self, columns: &[String]) -> bool {
        let own_keys = self.table.keys_to(self.table);
        let links = Vec::from_iter(own_keys.flat_map(|key| &key.from));
        let mut others = self.columns.iter().filter(|column| !links.contains(column));
        !links.is_empty() && others.all(|column| columns.contains(column))
    }

    /// The copy of a table that refers to itself, or that is part of a cycle, also refers to the family. It
    /// does so by columns that the parent has too, by renamed ones, or by new columns that are still NULL.
    fn has_child(&self, sqlite: &Connection, candidate: &Table, columns: &[String]) -> Result<bool> {
        let count = |table: &Table| format!("(SELECT count(*) FROM {})", table.path());
        let has_as_many = || {
            has_rows(
                sqlite,
                &format!("SELECT 1 WHERE {} = {}", count(candidate), count(self.table)),
            )
        };
        let keys = candidate.foreign_keys.iter();
        for key in keys.filter(|key| candidate.is_main() && self.family.contains(key.parent.as_str())) {
            let is_parents_key = self.references.iter().any(|it| has_all(it.to, &key.from));
            let is_renamed = key.parent == self.table.name && self.is_tree_like(columns) && has_as_many()?;
            let is_copied = (is_renamed || has_all(&self.columns, &key.from)) && !is_parents_key;
            if is_copied || key.parent == candidate.name {
                continue;
            }
            let set = key
                .from
                .iter()
                .map(|column| format!("c.{} NOT NULL", quoted(column)));
            let set = set.collect::<Vec<_>>().join(" AND ");
            if has_rows(
                sqlite,
                &format!("SELECT 1 FROM {} c WHERE {set}", candidate.path()),
            )? {
                return Ok(true);
            }
        }
        Ok(false)
    }

    /// A query for the child rows whose key is in the parent and not in `candidate`. It scans the child, so
    /// an unrelated candidate usually fails at one of the first rows.
    fn keys_missing_in(&self, candidate: &Table, reference: &Reference<'_>) -> String {
        let list = |alias: &str, columns: &[String]| {
            let columns = columns.iter().map(|column| format!("{alias}.{}", quoted(column)));
            columns.collect::<Vec<_>>().join(", ")
        };
        let (from, to, copied) = (
            list("c", reference.from),
            list("p", reference.to),
            list("k", reference.to),
        );
        let (child, parent, copy) = (reference.child.path(), self.table.path(), candidate.path());
        format!(
            "SELECT 1 FROM {child} c CROSS JOIN {parent} p ON ({to}) = ({from}) \
             WHERE (({to}) IN (SELECT {copied} FROM {copy} k)) IS NOT 1"
        )
    }
}

impl Table {
    fn is_main(&self) -> bool {
        self.schema == "main"
    }

    fn is(&self, other: &Table) -> bool {
        std::ptr::eq(self, other)
    }

    fn path(&self) -> String {
        format!("{}.{}", self.schema, quoted(&self.name))
    }

    fn keys_to<'a>(&'a self, parent: &'a Table) -> impl Iterator<Item = &'a ForeignKey> {
        let keys = self.foreign_keys.iter();
        keys.filter(move |key| self.schema == parent.schema && key.parent == parent.name)
    }

    /// All columns, and those of the primary key in its order.
    fn columns(&self, sqlite: &Connection) -> Result<(Vec<String>, Vec<String>)> {
        let (mut all, mut primary_key) = (Vec::new(), BTreeMap::new());
        sqlite.pragma(Some(&*self.schema), "table_xinfo", &self.name, |row| {
            let name = name_in(row, "name")?;
            if let place @ 1.. = row.get::<_, i64>("pk")? {
                primary_key.insert(place, name.clone());
            }
            all.push(name);
            Ok(())
        })?;
        Ok((all, primary_key.into_values().collect()))
    }
}

/// Leaves out virtual tables and their shadow tables: those of a full-text index have the keys of its
/// content.
fn tables(sqlite: &Connection) -> Result<Vec<Table>> {
    let mut names = Vec::new();
    sqlite.pragma_query(None, "table_list", |row| {
        let name = name_in(row, "name")?;
        if name_in(row, "type")? == "table"
            && !name.starts_with("sqlite_")
            && !name.starts_with(super::shadow_index::PREFIX)
            // The ids and names in the server's tables could pass for keys.
            && name != names::CHANGE_FEED && !names::is_of_keys(&name)
        {
            names.push((name_in(row, "schema")?, name));
        }
        Ok(())
    })?;
    let table = |(schema, name): (String, String)| {
        let mut keys = BTreeMap::<i64, ForeignKey>::new();
        sqlite.pragma(Some(&*schema), "foreign_key_list", &name, |row| {
            let key = keys.entry(row.get("id")?).or_default();
            key.parent = name_in(row, "table")?;
            key.from.push(name_in(row, "from")?);
            key.to
                .extend(Some(name_in(row, "to")?).filter(|to| !to.is_empty()));
            Ok(())
        })?;
        let foreign_keys = keys.into_values().collect();
        Ok(Table {
            schema,
            name,
            foreign_keys,
        })
    };
    names.into_iter().map(table).collect()
}

fn family<'a>(tables: &'a [Table], parent: &'a Table) -> HashSet<&'a str> {
    let (mut family, mut next) = (HashSet::from([parent.name.as_str()]), vec![parent]);
    while let Some(member) = next.pop() {
        let children = tables
            .iter()
            .filter(|child| child.keys_to(member).next().is_some());
        next.extend(children.filter(|child| family.insert(child.name.as_str())));
    }
    family
}

/// Empty for NULL.
fn name_in(row: &Row<'_>, column: &str) -> Result<String> {
    let bytes = row.get_ref(column)?.as_bytes().unwrap_or_default();
    Ok(String::from_utf8_lossy(bytes).to_ascii_lowercase())
}

fn has_all(columns: &[String], wanted: &[String]) -> bool {
    wanted.iter().all(|column| columns.contains(column))
}

fn has_rows(sqlite: &Connection, query: &str) -> Result<bool> {
    sqlite.prepare(query)?.exists([])
}
