//! Brings a table to the state of a [`Draft`].
//!
//! If only the clauses of columns differ, libSQL's `ALTER COLUMN … TO` replaces them in place, and checks the
//! rows. Otherwise the rows go to a second table, and come back into a new table of the old name. Nothing is
//! renamed, so the views and foreign keys that use the table stay as they are.

use super::{Change, Draft};
use crate::schema::{Clause, Column, Index, Rule, Table};
use crate::sql::{list, quoted, string};
use crate::tree::{required, unless};
use orion_lexer::names::REBUILD_COPY;
use orion_sql_types::{Result, state};

fn is_fixed(clause: &&Clause) -> bool {
    matches!(clause.rule, Rule::Primary | Rule::Unique | Rule::Generated)
}

/// Whether SQLite's ADD COLUMN can add it to a table with rows.
fn is_addable(column: &Column) -> bool {
    let default = column.clause(&Rule::Default);
    let is_constant = default.is_none_or(|clause| {
        !crate::schema::tokens::words(&clause.expression)[1..]
            .windows(2)
            .any(|pair| pair[1] == "(" && pair[0] != "(")
    });
    let refers = column.clauses.iter().any(|clause| clause.reference().is_some());
    is_constant
        && !column.clauses.iter().any(|it| is_fixed(&it))
        && !(refers && default.is_some())
        && (default.is_some() || !column.is_required())
}

fn is_in_place(
    old: &Table,
    Draft {
        table: new,
        conversions,
        ..
    }: &Draft,
) -> bool {
    let keeps_layout = |(old, new): (&Column, &Column)| {
        old.name == new.name
            && old
                .clauses
                .iter()
                .filter(is_fixed)
                .eq(new.clauses.iter().filter(is_fixed))
    };
    conversions.is_empty()
        && old.constraints == new.constraints
        && old.extras == new.extras
        && old.rowid() == new.rowid()
        && old.columns.len() <= new.columns.len()
        && old.columns.iter().zip(&new.columns).all(keeps_layout)
        && new.columns[old.columns.len()..].iter().all(is_addable)
}

/// A step that fails if a row of the table violates one of its foreign keys.
pub(crate) fn check_references(table: &str) -> String {
    let message = format!("a row of table \"{table}\" violates a foreign key constraint");
    let failure = unless("parent NOT NULL", state::FOREIGN_KEY_VIOLATION, &message, "NULL");
    format!(
        "SELECT {failure} FROM pragma_foreign_key_check({}) LIMIT 1",
        string(table)
    )
}

impl Change<'_> {
    pub(crate) fn create(&mut self, draft: Draft) -> Result<()> {
        self.pins |= draft.table.is_temporary;
        self.note_formats(&draft.table);
        self.steps.push(draft.table.to_sql());
        self.replace_indexes(&draft.table.name, &[], &draft.indexes)?;
        self.schema.insert(draft.table);
        Ok(())
    }

    pub(crate) fn redefine(&mut self, draft: Draft) -> Result<()> {
        let Draft {
            table: old, indexes, ..
        } = self.draft_of(&draft.table.name)?;
        let name = &old.name;
        self.note_formats(&draft.table);
        if old.columns != draft.table.columns || old.constraints != draft.table.constraints {
            self.detach_triggers(name);
        }
        if !is_in_place(&old, &draft) {
            return self.rebuild(&old, draft);
        }
        let kept = self.kept_indexes(&draft);
        self.replace_indexes(name, &indexes, &kept)?;
        // A new column comes first, because a check of an old one may use it.
        for column in &draft.table.columns[old.columns.len()..] {
            self.step("ALTER TABLE", name, &format!("ADD COLUMN {}", column.to_sql()));
        }
        let mut has_new_references = false;
        for (before, column) in old
            .columns
            .iter()
            .zip(&draft.table.columns)
            .filter(|(before, column)| before != column)
        {
            has_new_references |= column
                .clauses
                .iter()
                .any(|it| it.reference().is_some() && !before.clauses.contains(it));
            self.step(
                "ALTER TABLE",
                name,
                &format!("ALTER COLUMN {} TO {}", quoted(&column.name), column.to_sql()),
            );
        }
        self.replace_indexes(name, &kept, &draft.indexes)?;
        self.steps
            .extend(has_new_references.then(|| check_references(name)));
        self.schema.insert(draft.table);
        Ok(())
    }

    fn note_formats(&self, table: &Table) {
        let is_recent = table.extras.sequence.is_some()
            || table
                .columns
                .iter()
                .any(|column| column.is_own && column.ty.is_recent());
        self.is_recent.update(|is| is || is_recent);
    }

    /// The stored indexes that need not be made again.
    ///
    /// In MySQL's dialect the order of the unique keys decides which row an upsert changes. That order is
    /// stored as the order of their creation, so they are made again if it would differ from the draft's.
    fn kept_indexes(&self, draft: &Draft) -> Vec<Index> {
        let stored = self.schema.indexes_of(&draft.table.name);
        let mut kept = Vec::from_iter(stored.filter(|index| draft.indexes.contains(index)).cloned());
        let added = draft.indexes.iter().filter(|index| !kept.contains(index));
        let unique_order = |mut indexes: Vec<Index>| {
            indexes.retain(|index| index.is_unique);
            self.schema
                .dialect()
                .sort_keys(&draft.table, &mut indexes)
                .then_some(indexes)
        };
        let created = Vec::from_iter(kept.iter().chain(added).cloned());
        if unique_order(created) != unique_order(draft.indexes.clone()) {
            kept.retain(|index| !index.is_unique);
        }
        kept
    }

    fn replace_indexes(&mut self, table: &str, old: &[Index], new: &[Index]) -> Result<()> {
        for index in old.iter().filter(|index| !new.contains(index)) {
            self.step("DROP INDEX", &index.name, "");
            self.schema.indexes.retain(|other| other.name != index.name);
        }
        for index in new.iter().filter(|index| !old.contains(index)) {
            self.check_free(&index.name, false)?;
            self.steps.push(index.to_sql());
            self.schema.indexes.push(Index {
                table: table.to_owned(),
                ..index.clone()
            });
        }
        Ok(())
    }

    fn rebuild(&mut self, old: &Table, draft: Draft) -> Result<()> {
        let name = &old.name;
        let copy = REBUILD_COPY;
        self.detach_triggers(name);
        let rowid = draft.table.rowid().map(|position| &draft.table.columns[position]);
        let source = |column: &Column| {
            let conversion = draft
                .conversions
                .iter()
                .find(|(name, _)| *name == column.name)
                .map(|(_, sql)| sql.clone());
            let is_kept = old.columns.iter().any(|it| it.name == column.name);
            let mut sql = conversion.or_else(|| is_kept.then(|| quoted(&column.name)));
            // SQLite numbers the rows that have no rowid, which only a new numbered column may let it do.
            if rowid == Some(column) && (is_kept || column.numbering.is_none()) {
                let default = column
                    .clause(&Rule::Default)
                    .map_or("NULL", |clause| &clause.expression);
                sql = Some(required(name, &column.name, sql.as_deref().unwrap_or(default)).to_string());
            }
            sql.filter(|_| column.clause(&Rule::Generated).is_none())
                .map(|sql| (quoted(&column.name), sql))
        };
        let (columns, values): (Vec<_>, Vec<_>) = draft.table.columns.iter().filter_map(source).unzip();
        // The plus sign removes the affinity, so the copy keeps each value as it is.
        let values = list(
            values
                .iter()
                .zip(1..)
                .map(|(sql, number)| format!("+{sql} AS c{number}")),
        );
        let verb = if old.is_temporary {
            "CREATE TEMP TABLE"
        } else {
            "CREATE TABLE"
        };
        self.step(verb, copy, &format!("AS SELECT {values} FROM {}", quoted(name)));
        let rename = |from: &str, to: &str| {
            format!(
                "UPDATE {} SET name = {} WHERE name = {}",
                old.sequences(),
                string(to),
                string(from)
            )
        };
        let keeps_sequence = old.has_sequence() && draft.table.has_sequence();
        self.steps.extend(keeps_sequence.then(|| rename(name, copy)));
        self.drop_sparing_references(name);
        self.steps.extend(keeps_sequence.then(|| rename(copy, name)));
        self.schema
            .indexes
            .retain(|index| !index.table.eq_ignore_ascii_case(name));
        let has_conversions = !draft.conversions.is_empty();
        self.create(draft)?;
        self.step(
            "INSERT INTO",
            name,
            &format!("({}) SELECT * FROM {}", list(columns), quoted(copy)),
        );
        self.step("DROP TABLE", copy, "");
        let triggers = self
            .schema
            .triggers
            .iter()
            .filter(|(table, _)| table.eq_ignore_ascii_case(name));
        self.steps.extend(triggers.map(|(_, sql)| sql.clone()));
        let children = self.schema.references_to(name).filter(|_| has_conversions);
        self.steps
            .extend(children.map(|(child, _)| check_references(&child.name)));
        Ok(())
    }

    /// Within a transaction, Orion applies this pragma to DROP TABLE alone, which then deletes no other rows.
    pub(crate) fn drop_sparing_references(&mut self, table: &str) {
        self.steps.push("PRAGMA foreign_keys = OFF".to_owned());
        self.step("DROP TABLE", table, "");
        self.steps.push("PRAGMA foreign_keys = ON".to_owned());
    }
}
