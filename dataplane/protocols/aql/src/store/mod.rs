//! Keeps each collection in an ordinary table, and the definitions of collections and graphs as JSON in
//! `aql__objects`. This is a stored format.

mod documents;
mod graphs;
mod indexes;

pub(crate) use documents::{Overwrite, WriteOptions, Written, split_id};
pub(crate) use graphs::{EdgeDefinition, Graph};
pub(crate) use indexes::{Filter, Index};

use crate::error::{DUPLICATE_NAME, ILLEGAL_NAME, NO_COLLECTION, fail};
use orion_api::Value as Cell;
use orion_graph::store::{integer, text};
use orion_graph::{Context, Kind, Result};
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};

pub(crate) const SCHEMA: &[&str] = &["CREATE TABLE IF NOT EXISTS aql__objects (
  kind TEXT NOT NULL,
  name TEXT NOT NULL,
  definition TEXT NOT NULL,
  PRIMARY KEY (kind, name)
) WITHOUT ROWID"];

/// What `aql__objects` holds.
pub(crate) trait Object: Serialize + DeserializeOwned {
    const KIND: &str;

    fn name(&self) -> &str;

    /// Those that a condition on `?2` selects.
    fn select(context: &mut Context<'_>, condition: &str, name: &str) -> Result<Vec<Self>> {
        let sql =
            format!("SELECT definition FROM aql__objects WHERE kind = ?1 AND {condition} ORDER BY name");
        let read = |row: &[Cell]| {
            serde_json::from_str(text(&row[0]))
                .map_err(|_| Kind::Malformed.error("this release cannot read a row of aql__objects"))
        };
        context
            .select(
                &sql,
                &[Self::KIND, name].map(|word| Cell::Text(word.to_owned())),
                read,
            )?
            .into_iter()
            .collect()
    }

    fn all(context: &mut Context<'_>) -> Result<Vec<Self>> {
        Self::select(context, "name != ?2", "")
    }

    fn find(context: &mut Context<'_>, name: &str) -> Result<Option<Self>> {
        Ok(Self::select(context, "name = ?2", name)?.pop())
    }

    fn save(&self, context: &mut Context<'_>) -> Result<()> {
        let args = [
            Self::KIND.to_owned(),
            self.name().to_owned(),
            serde_json::to_string(self).unwrap_or_default(),
        ]
        .map(Cell::Text);
        context.execute("INSERT INTO aql__objects VALUES (?, ?, ?) ON CONFLICT DO UPDATE SET definition = excluded.definition", &args)
    }

    fn forget(&self, context: &mut Context<'_>) -> Result<()> {
        context.execute(
            "DELETE FROM aql__objects WHERE kind = ? AND name = ?",
            &[Self::KIND, self.name()].map(|word| Cell::Text(word.to_owned())),
        )
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
pub(crate) struct Collection {
    pub id: i64,
    pub name: String,
    pub has_edges: bool,
    /// Every write is durable, so this changes only the status of replies.
    pub waits_for_sync: bool,
    pub has_uuid_keys: bool,
    pub refuses_user_keys: bool,
    pub indexes: Vec<Index>,
}

impl Object for Collection {
    const KIND: &str = "collection";

    fn name(&self) -> &str {
        &self.name
    }
}

/// Returns a number that is greater than all that this process has returned, and about the time in
/// microseconds.
pub(crate) fn tick(context: &Context<'_>) -> i64 {
    use std::sync::atomic::{AtomicI64, Ordering::Relaxed};
    static LAST: AtomicI64 = AtomicI64::new(0);
    let next = |last: i64| context.now.as_microsecond().max(last + 1);
    next(LAST.update(Relaxed, Relaxed, next))
}

fn identifier(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

impl Collection {
    /// Finds a collection by its name or its id.
    pub fn named(context: &mut Context<'_>, name: &str) -> Result<Collection> {
        let is_id = name.starts_with(|letter: char| letter.is_ascii_digit());
        let found = if is_id {
            Collection::select(context, "CAST(definition ->> 'id' AS TEXT) = ?2", name)?.pop()
        } else {
            Collection::find(context, name)?
        };
        found.map_or_else(
            || fail(NO_COLLECTION, format!("collection or view not found: {name}")),
            Ok,
        )
    }

    fn table(&self) -> String {
        identifier(&format!("aql_{}", self.name))
    }

    /// SQLite's names ignore case, so those of collections must differ in more.
    fn check_name(name: &str, context: &mut Context<'_>) -> Result<()> {
        let is_legal = name.starts_with(|letter: char| letter.is_ascii_alphabetic())
            && name
                .bytes()
                .all(|byte| byte.is_ascii_alphanumeric() || b"_-".contains(&byte));
        if !is_legal || name.len() > 256 {
            return fail(
                ILLEGAL_NAME,
                "illegal name: a collection's name starts with a letter, and has letters, digits, _ and -",
            );
        }
        if Collection::select(context, "name = ?2 COLLATE NOCASE", name)?.is_empty() {
            Ok(())
        } else {
            fail(DUPLICATE_NAME, format!("duplicate name: {name}"))
        }
    }

    pub fn create(mut self, context: &mut Context<'_>) -> Result<Collection> {
        Collection::check_name(&self.name, context)?;
        self.id = tick(context);
        let (table, ends) = (
            self.table(),
            if self.has_edges {
                "_from TEXT NOT NULL, _to TEXT NOT NULL, "
            } else {
                ""
            },
        );
        context.execute(&format!("CREATE TABLE {table} (id INTEGER PRIMARY KEY, _key TEXT NOT NULL UNIQUE, _rev TEXT NOT NULL, {ends}body TEXT NOT NULL)"), &[])?;
        for end in ["_from", "_to"].into_iter().filter(|_| self.has_edges) {
            context.execute(
                &format!("CREATE INDEX \"aql index {}{end}\" ON {table} ({end})", self.id),
                &[],
            )?;
        }
        self.save(context).map(|()| self)
    }

    pub fn rename(&mut self, name: &str, context: &mut Context<'_>) -> Result<()> {
        Collection::check_name(name, context)?;
        self.forget(context)?;
        let old = self.table();
        name.clone_into(&mut self.name);
        context.execute(&format!("ALTER TABLE {old} RENAME TO {}", self.table()), &[])?;
        self.save(context)
    }

    pub fn drop(&self, context: &mut Context<'_>) -> Result<()> {
        context.execute(&format!("DROP TABLE IF EXISTS {}", self.table()), &[])?;
        self.forget(context)
    }

    pub fn truncate(&self, context: &mut Context<'_>) -> Result<()> {
        context.execute(&format!("DELETE FROM {}", self.table()), &[])
    }

    pub fn count(&self, context: &mut Context<'_>) -> Result<i64> {
        Ok(context
            .select(&format!("SELECT count(*) FROM {}", self.table()), &[], |row| {
                integer(&row[0])
            })?
            .pop()
            .unwrap_or(0))
    }
}
