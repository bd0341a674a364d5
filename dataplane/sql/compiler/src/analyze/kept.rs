//! Writes within WITH.
//!
//! Each expression of such a WITH is a step of its own, and later steps get its rows as an argument. PostgreSQL
//! shows no part of a statement what another part writes, so a later step can read a changed table only if hiding
//! the inserted rows restores it.

use super::query::{columns_of, leaves, rebuild, rename};
use super::{Analyzer, Field, Rows, Typed};
use crate::reader::name_of;
use crate::schema::Table;
use crate::tree::{Sql, list, sql};
use crate::{Argument, Effect};
use orion_sql_types::{Error, Result, state};
use sqlparser::ast::{Cte, SetExpr, With};

pub(crate) fn has_write(with: &With) -> bool {
    let is_write = |shared: &Cte| {
        matches!(
            *shared.query.body,
            SetExpr::Insert(_) | SetExpr::Update(_) | SetExpr::Delete(_)
        )
    };
    with.cte_tables.iter().any(is_write)
}

impl Analyzer<'_> {
    /// Adds a step that returns one JSON array for each row, and returns the table function with those rows.
    pub(crate) fn keep(&mut self, step: Sql) -> Result<Sql> {
        self.kept.push(step.to_string());
        Ok(sql!(
            "json_each({})",
            self.argument(Argument::Rows(self.kept.len() - 1))?
        ))
    }

    /// Makes steps of the expressions of a WITH, and lets the rest of the statement see their rows.
    pub(crate) fn keep_writes(&mut self, with: Option<&With>) -> Result<()> {
        for shared in with.iter().flat_map(|with| &with.cte_tables) {
            self.note_effect(Effect::Writes);
            let (mut columns, rows) = match &*shared.query.body {
                SetExpr::Insert(write) | SetExpr::Update(write) | SetExpr::Delete(write)
                    if shared.query.with.is_none() =>
                {
                    let write = self.scoped(|this| this.written(write))?;
                    if !self
                        .statement_triggers(write.table, write.events, true)
                        .is_empty()
                        || !self
                            .statement_triggers(write.table, write.events, false)
                            .is_empty()
                    {
                        return Err(Error::unsupported(
                            "a write within WITH to a table that has a trigger for statements",
                        ));
                    }
                    let rowid = sql!("{}._rowid_", Sql::table(&write.table.name));
                    let (row, with) = (self.json_row(rowid, &write.returned), self.catalog_clause());
                    let rows = self.keep(sql!("{}{} RETURNING {}", with, write.sql, row))?;
                    self.changed.push((
                        write.table.name.clone(),
                        (write.events == ["INSERT"]).then(|| rows.clone()),
                    ));
                    (write.returned, rows)
                }
                _ => {
                    let visible = self.shared.len();
                    let definition = self.share(shared, with.is_some_and(|with| with.recursive))?;
                    let own = self.shared.remove(visible);
                    let row = self.json_row(sql!("NULL"), &columns_of(&own.columns, "_rows", 0));
                    let with = super::query::with_clause(&self.all_shared(vec![definition]));
                    let rows = self.keep(sql!("{}SELECT {} FROM {} AS _rows", with, row, own.sql_name))?;
                    (own.columns, rows)
                }
            };
            rename(&mut columns, &shared.alias, self.dialect)?;
            let items = rebuild(&columns, &mut 0, &mut |number, value| {
                self.of_element(sql!("(_each.value ->> {})", number), value.ty)
            });
            let own = self.new_shared(name_of(&shared.alias.name), items.clone());
            let definition = sql!(
                "{} AS ({})",
                own.sql_name,
                Rows::new(items, sql!(" FROM {} AS _each", rows)).to_sql()
            );
            self.catalog.push((
                super::query::Shared {
                    name: String::new(),
                    ..own.clone()
                },
                definition,
            ));
            self.shared.push(own);
        }
        self.plan.numbered = self.plan.numbered.take().filter(|_| with.is_none());
        Ok(())
    }

    fn json_row(&mut self, first: Sql, fields: &[Field]) -> Sql {
        let values: Vec<&Typed> = leaves(fields);
        sql!(
            "json_array({})",
            list(
                [first]
                    .into_iter()
                    .chain(values.into_iter().map(|value| self.element_sql(value)))
            )
        )
    }

    /// A table as it was before the earlier steps, for FROM.
    pub(crate) fn unchanged(&self, table: &Table) -> Result<Sql> {
        let mut sql = Sql::table(&table.name);
        for (_, inserted) in self
            .changed
            .iter()
            .filter(|(name, _)| *name == table.name || table.view.is_some())
        {
            let rows = inserted
                .as_ref()
                .filter(|_| table.view.is_none())
                .ok_or_else(|| later_use(table))?;
            sql = sql!(
                "(SELECT rowid AS rowid, * FROM {} WHERE rowid NOT IN (SELECT value ->> 0 FROM {}))",
                sql,
                rows
            );
        }
        Ok(sql)
    }

    /// Fails if an UPDATE or a DELETE would meet the rows that an earlier step has written.
    pub(crate) fn check_unchanged(&self, table: &Table) -> Result<()> {
        match self.changed.iter().any(|(name, _)| *name == table.name) {
            true => Err(later_use(table)),
            false => Ok(()),
        }
    }
}

fn later_use(table: &Table) -> Error {
    let message = format_args!(
        "this use of \"{}\" after a write within WITH is not supported",
        table.name
    );
    Error::new(state::FEATURE_NOT_SUPPORTED, message)
}
