//! TRUNCATE, LOCK, ANALYZE, REINDEX, VACUUM, and SET CONSTRAINTS.

use super::Change;
use super::redefine::check_references;
use crate::Effect;
use crate::analyze::Analyzer;
use crate::reader::Reader;
use crate::schema::Table;
use orion_sql_types::{Error, Result, state};

const LOCK_MODES: [&str; 8] = [
    "ACCESS SHARE",
    "ROW SHARE",
    "ROW EXCLUSIVE",
    "SHARE UPDATE EXCLUSIVE",
    "SHARE ROW EXCLUSIVE",
    "SHARE",
    "EXCLUSIVE",
    "ACCESS EXCLUSIVE",
];

impl Change<'_> {
    /// Reads the tables of a statement, and returns their names in SQLite.
    fn tables(&self, reader: &mut Reader) -> Result<Vec<String>> {
        reader.list(&mut |reader| {
            reader.take("ONLY");
            Ok(self.schema.table(&reader.path()?)?.name.clone())
        })
    }

    pub(crate) fn truncate(
        &mut self,
        reader: &mut Reader,
        analyzer: &mut Analyzer<'_>,
    ) -> Result<&'static str> {
        reader.take("TABLE");
        let mut names = self.tables(reader)?;
        let restarts =
            reader.take_any(&["RESTART IDENTITY", "CONTINUE IDENTITY"]) == Some("RESTART IDENTITY");
        let (cascades, mut index) = (reader.cascades(), 0);
        while let Some(name) = names.get(index).cloned() {
            for (child, _) in self.schema.references_to(&name) {
                if !names.contains(&child.name) && !cascades {
                    let message = format_args!(
                        "cannot truncate \"{name}\", because \"{}\" refers to it; truncate both, or use CASCADE",
                        child.name
                    );
                    return Err(Error::new(state::FEATURE_NOT_SUPPORTED, message));
                }
                names.extend((!names.contains(&child.name)).then(|| child.name.clone()));
            }
            index += 1;
        }
        let tables = Vec::from_iter(names.iter().filter_map(|name| self.schema.get(name)).cloned());
        self.steps.extend(
            tables
                .iter()
                .flat_map(|table| analyzer.statement_triggers(table, &["TRUNCATE"], true)),
        );
        // A table is emptied after those that refer to it, as far as there is such an order.
        while !names.is_empty() {
            let is_free = |name: &String| {
                self.schema
                    .references_to(name)
                    .all(|(child, _)| child.name == *name || !names.contains(&child.name))
            };
            let name = names.remove(names.iter().position(is_free).unwrap_or(0));
            let table = self.draft_of(&name)?.table;
            self.empty(&table);
            for sequence in table
                .columns
                .iter()
                .flat_map(|column| &column.extras.sequences)
                .filter(|_| restarts)
            {
                self.restart_sequence(sequence, self.schema.counter_named(sequence)?.options.start);
            }
            if restarts && table.has_sequence() {
                self.restart(&table, None);
            }
        }
        self.attach_triggers()?;
        self.steps.extend(
            tables
                .iter()
                .flat_map(|table| analyzer.statement_triggers(table, &["TRUNCATE"], false)),
        );

        Ok("TRUNCATE TABLE")
    }

    /// Deletes all rows without firing the triggers for rows.
    pub(crate) fn empty(&mut self, table: &Table) {
        if self
            .schema
            .triggers_of(&table.name)
            .iter()
            .any(|trigger| trigger.is_for_row && trigger.events.iter().any(|event| event == "DELETE"))
        {
            self.detach_triggers(&table.name);
        }
        self.step("DELETE FROM", &table.name, "");
    }

    /// The database's write lock is at least as strong as any mode, but for readers, which never wait.
    pub(crate) fn lock(&mut self, reader: &mut Reader) -> Result<&'static str> {
        reader.take("TABLE");
        self.tables(reader)?;
        let mut mode = None;
        if reader.take("IN") {
            mode = reader.take_any(&LOCK_MODES);
            reader.expect("MODE")?;
        }
        // This mode only keeps the table from being dropped, and a transaction's snapshot does as much.
        (self.effect, self.is_impatient) = (
            if mode == Some(LOCK_MODES[0]) {
                Effect::Reads
            } else {
                Effect::Locks
            },
            reader.take("NOWAIT"),
        );
        Ok("LOCK TABLE")
    }

    pub(crate) fn analyze(&mut self, reader: &mut Reader) -> Result<()> {
        match reader.is_at_end() {
            true => self.steps.push("ANALYZE".to_owned()),
            false => self
                .tables(reader)?
                .iter()
                .for_each(|name| self.step("ANALYZE", name, "")),
        }
        Ok(())
    }

    pub(crate) fn reindex(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let kind = reader.take_any(&["INDEX", "TABLE"]);
        let kind = kind.ok_or_else(|| Error::unsupported("REINDEX of more than an index or a table"))?;
        reader.take("CONCURRENTLY");
        let path = reader.path()?;
        let name = match kind {
            "TABLE" => self.schema.table(&path)?.name.clone(),
            _ => self.schema.name_of(&path)?,
        };
        self.step("REINDEX", &name, "");
        Ok("REINDEX")
    }

    /// SQLite reuses free pages at once, so there is nothing to do.
    pub(crate) fn vacuum(&mut self, reader: &mut Reader) -> Result<&'static str> {
        self.effect = Effect::Reads;
        (!reader.is_at_end())
            .then(|| self.tables(reader))
            .transpose()
            .map(|_| "VACUUM")
    }

    /// IMMEDIATE checks the deferred keys now. Each key keeps the timing that it was declared with.
    pub(crate) fn set_constraints(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let names = (!reader.take("ALL"))
            .then(|| reader.list(&mut Reader::path))
            .transpose()?;
        let is_immediate = reader
            .take_any(&["IMMEDIATE", "DEFERRED"])
            .ok_or_else(|| reader.unexpected())?
            == "IMMEDIATE";
        for table in self.schema.tables.values().filter(|_| is_immediate) {
            let is_named = |name: &String| {
                names
                    .as_ref()
                    .is_none_or(|names| names.iter().any(|path| path.last() == Some(name)))
            };
            let mut keys = self.schema.constraints(table).into_iter();
            if keys.any(|key| key.clause.reference().is_some_and(|it| it.is_deferred) && is_named(&key.name))
            {
                self.steps.push(check_references(&table.name));
            }
        }
        self.effect = Effect::Reads;
        Ok("SET CONSTRAINTS")
    }

    /// Restarts the rowids of a table.
    pub(crate) fn restart_at(&mut self, table: &Table, first: Option<i64>) -> Result<()> {
        if !table.has_sequence() {
            return Err(Error::unsupported(format_args!(
                "a new start for the numbers of \"{}\", which has no AUTOINCREMENT,",
                table.name
            )));
        }
        self.restart(table, first.map(i64::cast_unsigned));
        Ok(())
    }
}
