//! [`Schema`] tracks which feature owns each table, and rejects a file that changes another feature's.
//!
//! LIMIT: only the file's own statements are checked. Foreign key actions and existing triggers run as they
//! do for any other write.

use crate::effect::{Dependent, Effect, TableKind};
use crate::migration::Migration;
use crate::{Error, Feature};
use std::collections::{BTreeMap, HashMap, HashSet};

/// The tables in which FTS3 to FTS5 and R-tree store a virtual table `t` are named `t_<suffix>`.
const SHADOW_SUFFIXES: [&str; 11] = [
    "config", "content", "data", "docsize", "idx", "node", "parent", "rowid", "segdir", "segments", "stat",
];

/// The names in a database, in lower case.
#[derive(Debug, Default)]
pub(crate) struct Schema {
    tables: BTreeMap<String, Table>,
    /// The table of each index and trigger.
    dependents: HashMap<Dependent, String>,
    /// The TEMP tables of the current file.
    temporary: HashSet<String>,
}

#[derive(Debug)]
struct Table {
    kind: TableKind,
    /// None if no migration has created the table.
    owner: Option<Feature>,
}

impl Schema {
    /// Adds an object that the database has. `type_` is that of `sqlite_schema`, or `virtual`.
    pub(crate) fn add(&mut self, type_: &str, name: &str, table: &str) {
        let (name, table) = (name.to_ascii_lowercase(), table.to_ascii_lowercase());
        let unowned = |kind| Table { kind, owner: None };
        match type_ {
            "index" => _ = self.dependents.insert(Dependent::Index(name), table),
            "trigger" => _ = self.dependents.insert(Dependent::Trigger(name), table),
            "virtual" => _ = self.tables.insert(name, unowned(TableKind::Virtual)),
            _ => _ = self.tables.insert(name, unowned(TableKind::Ordinary)),
        }
    }

    pub(crate) fn has_table(&self, name: &str) -> bool {
        self.tables.contains_key(name)
    }

    /// Records an owner, unless the table has been dropped by hand.
    pub(crate) fn set_owner(&mut self, table: &str, owner: Feature) {
        if let Some(table) = self.tables.get_mut(table) {
            table.owner = Some(owner);
        }
    }

    /// Follows a file's statements, and returns the tables that its feature owns afterwards.
    pub(crate) fn admit(&mut self, migration: &Migration) -> Result<Vec<String>, Error> {
        let feature = migration.name.feature();
        self.temporary.clear();
        for statement in &migration.statements {
            for effect in &statement.effects {
                for table in self.touched_by(effect) {
                    self.check(table, migration, statement.line)?;
                }
                self.follow(effect, &feature);
            }
        }
        let owned = self
            .tables
            .iter()
            .filter(|(_, table)| table.owner.as_ref() == Some(&feature));
        Ok(owned.map(|(name, _)| name.clone()).collect())
    }

    fn touched_by<'a>(&'a self, effect: &'a Effect) -> Vec<&'a String> {
        match effect {
            Effect::Create(table, _) | Effect::Drop(table) | Effect::Change(table) => vec![table],
            Effect::Rename { from, to } => vec![from, to],
            // Indexes share their namespace with tables.
            Effect::CreateDependent {
                dependent: Dependent::Index(name),
                table,
            } => vec![table, name],
            Effect::CreateDependent { table, .. } => vec![table],
            Effect::DropDependent(dependent) => Vec::from_iter(self.dependents.get(dependent)),
        }
    }

    fn check(&self, name: &str, migration: &Migration, line: usize) -> Result<(), Error> {
        let (file, table) = (migration.name.clone(), name.to_owned());
        match self.owner(name).cloned() {
            _ if name.starts_with(orion_lexer::names::RESERVED) => Err(Error::Reserved { file, line, table }),
            // Flyway gives its folders no meaning.
            Some(owner) if owner != file.feature() && file.flyway().is_none() => Err(Error::Owned {
                file,
                line,
                table,
                owner,
            }),
            _ => Ok(()),
        }
    }

    fn owner(&self, name: &str) -> Option<&Feature> {
        let direct = self.tables.get(name).and_then(|table| table.owner.as_ref());
        direct.or_else(|| {
            let (base, _) = name
                .rsplit_once('_')
                .filter(|(_, suffix)| SHADOW_SUFFIXES.contains(suffix))?;
            self.tables
                .get(base)
                .filter(|base| base.kind == TableKind::Virtual)?
                .owner
                .as_ref()
        })
    }

    fn follow(&mut self, effect: &Effect, feature: &Feature) {
        match effect {
            Effect::Create(name, TableKind::Temporary) => _ = self.temporary.insert(name.clone()),
            // IF NOT EXISTS adopts an existing table, so that old and new databases end with the same owners.
            Effect::Create(name, kind) => {
                let owner = Some(feature.clone());
                self.tables.insert(name.clone(), Table { kind: *kind, owner });
            }
            Effect::Drop(name) if self.temporary.contains(name) => _ = self.temporary.remove(name),
            Effect::Drop(name) => {
                self.tables.remove(name);
                self.dependents.retain(|_, table| table != name);
            }
            Effect::Rename { from, to } => self.rename(from, to),
            Effect::Change(_) => {}
            Effect::CreateDependent { dependent, table } => {
                self.dependents
                    .entry(dependent.clone())
                    .or_insert_with(|| table.clone());
            }
            Effect::DropDependent(dependent) => _ = self.dependents.remove(dependent),
        }
    }

    fn rename(&mut self, from: &str, to: &str) {
        if self.temporary.remove(from) {
            self.temporary.insert(to.to_owned());
        } else if let Some(table) = self.tables.remove(from) {
            self.tables.insert(to.to_owned(), table);
            for table in self.dependents.values_mut().filter(|table| *table == from) {
                to.clone_into(table);
            }
        }
    }
}
