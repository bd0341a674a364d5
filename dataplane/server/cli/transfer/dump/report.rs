//! Lists the statements of a dump that were not loaded, each with its line and its cause.

use super::statement::{Kind, Statement};
use crate::cli::terminal::Harmless;
use crate::cli::transfer::Source;
use anyhow::{bail, ensure};
use orion_sql_executor::Error;
use std::collections::{BTreeMap, BTreeSet};
use std::io::Write;

/// Why a statement is listed. A number is the index of another entry.
pub(super) enum Cause {
    Refused(Error),
    /// Its table is skipped.
    BelongsTo(usize),
    /// It is loaded, but will fail when it uses that object.
    Uses(usize),
}

struct Entry {
    statement: Statement,
    cause: Cause,
}

#[derive(Default)]
pub(super) struct Report {
    entries: Vec<Entry>,
    /// The entry of each skipped table.
    tables: BTreeMap<String, usize>,
    /// The label and the message of each refused action. A large object takes thousands of equal ones.
    actions: BTreeSet<(String, String)>,
    /// The loaded objects whose needs the database does not check.
    unchecked: Vec<Statement>,
    pub(super) access_statements: usize,
}

/// The last part of a qualified name.
fn unqualified(name: &str) -> &str {
    name.rsplit('.').next().unwrap_or(name)
}

/// Whether a text has this name as a word.
fn mentions(text: &[u8], name: &str) -> bool {
    let is_of_word = |byte: &u8| byte.is_ascii_alphanumeric() || matches!(byte, b'_' | 0x80..);
    let name = unqualified(name).as_bytes();
    text.split(|byte| !is_of_word(byte))
        .any(|word| word.eq_ignore_ascii_case(name))
}

impl Entry {
    /// The name by which other objects can use its object.
    fn name(&self) -> Option<&str> {
        self.statement
            .name
            .as_deref()
            .filter(|_| self.statement.table.is_none())
    }

    /// A table must not arrive with only some of its rows.
    fn can_be_skipped(&self) -> bool {
        !matches!(
            (self.statement.kind, &self.cause),
            (Kind::Rows, Cause::Refused(_))
        )
    }
}

impl Report {
    pub(super) fn add(&mut self, statement: Statement, cause: Cause) {
        match (statement.kind, &statement.name, &cause) {
            (Kind::Action, _, Cause::Refused(error))
                if !self
                    .actions
                    .insert((statement.label.clone(), error.message.clone())) =>
            {
                return;
            }
            (Kind::Table, Some(name), _) => drop(self.tables.insert(name.clone(), self.entries.len())),
            _ => {}
        }
        self.entries.push(Entry { statement, cause });
    }

    pub(super) fn note_loaded(&mut self, statement: Statement) {
        if statement.kind == Kind::Routine || !statement.references.is_empty() {
            self.unchecked.push(statement);
        }
    }

    /// The entry of the table that a statement belongs to, if that is skipped.
    pub(super) fn skipped_table_of(&self, statement: &Statement) -> Option<usize> {
        self.tables.get(statement.table.as_ref()?).copied()
    }

    /// Adds the loaded objects that use a listed one, directly or through others.
    fn add_users(&mut self) {
        let mut index = 0;
        while let Some(entry) = self.entries.get(index) {
            // A table with a dangling foreign key can still be read.
            let is_usable = entry.statement.kind == Kind::Table && matches!(entry.cause, Cause::Uses(_));
            if let Some(name) = entry.name().filter(|_| !is_usable).map(str::to_owned) {
                let uses = |user: &mut Statement| match user.kind {
                    Kind::Routine => mentions(&user.text, &name),
                    _ => user.references.contains(&name),
                };
                let users = self.unchecked.extract_if(.., uses);
                self.entries.extend(users.map(|statement| Entry {
                    statement,
                    cause: Cause::Uses(index),
                }));
            }
            index += 1;
        }
    }

    fn line_for(&self, entry: &Entry) -> String {
        let named = |other: &Entry| format!("{} of line {}", other.statement.label, other.statement.line);
        let reason = match &entry.cause {
            Cause::BelongsTo(table) => format!("it needs {}", named(&self.entries[*table])),
            Cause::Uses(used) => format!("it loads, but uses {}", named(&self.entries[*used])),
            Cause::Refused(error) => {
                let message = error.message.replace('\n', " ");
                let is_needed = |other: &&Entry| {
                    other.name().is_some_and(|name| {
                        entry.statement.name.as_deref() != Some(name)
                            && matches!(other.cause, Cause::Refused(_))
                            && mentions(message.as_bytes(), name)
                            && mentions(&entry.statement.text, name)
                    })
                };
                match self.entries.iter().find(is_needed) {
                    Some(needed) => format!("it needs {} ({message})", named(needed)),
                    None => message,
                }
            }
        };
        format!(
            "  line {}: {}: {reason}",
            entry.statement.line, entry.statement.label
        )
    }

    /// Fails with the list, or prints it if the user lets the import go on without those statements.
    pub(super) fn conclude(mut self, source: &Source) -> anyhow::Result<()> {
        self.add_users();
        let mut entries = Vec::from_iter(&self.entries);
        entries.sort_by_key(|entry| entry.statement.line);
        let list = Vec::from_iter(entries.iter().map(|entry| self.line_for(entry))).join("\n");
        ensure!(
            entries.iter().all(|entry| entry.can_be_skipped()),
            "some of its rows cannot be loaded, so nothing was created\n{list}\nhelp: change those rows, or make the \
             dump without the rows of their table; --skip-unsupported skips no rows of a table that it creates"
        );
        let mut out = Harmless::new(std::io::stderr());
        match (entries.is_empty(), source.skip_unsupported) {
            (true, _) => {}
            (false, true) => writeln!(out, "orion: skipped what is not supported:\n{list}")?,
            (false, false) => bail!(
                "some of its objects are not supported, so nothing was created\n{list}\nhelp: pass \
                 --skip-unsupported to import the rest"
            ),
        }
        if self.access_statements > 0 {
            writeln!(
                out,
                "orion: owners and privileges are not imported, because tokens control access"
            )?;
        }
        Ok(())
    }
}
