//! Makes SQLite's triggers for those of the dialects.
//!
//! Such a trigger passes the old and the new row to `orion_write('fire', …)`, which runs the program. A BEFORE
//! trigger then copies back the columns that the program may have assigned.

use super::{Expect, Head, Program, READ, Statement, Target, WRITE, procedure};
use crate::analyze::scope::Relation;
use crate::analyze::{Analyzer, Typed};
use crate::define::Change;
use crate::reader::{self, Reader};
use crate::schema::definitions::{Trigger, noted};
use crate::schema::{Rule, Table};
use crate::sql::{names, quoted, string};
use crate::tree::{Part, Sql, list, sql};
use orion_sql_types::Result;

/// Whether the statements may give this column of NEW another value.
fn assigns(body: &[Statement], column: &str) -> bool {
    let is_it = |(record, field): &Target| {
        record == "new"
            && field
                .as_ref()
                .is_none_or(|field| field.eq_ignore_ascii_case(column))
    };
    body.iter().any(|statement| match statement {
        Statement::Block { body, handlers, .. } => {
            assigns(body, column) || handlers.iter().any(|(_, body)| assigns(body, column))
        }
        Statement::Assign { target, .. } => is_it(target),
        Statement::Run {
            into,
            rows: Expect::First | Expect::One | Expect::OneAtMost,
            ..
        } => into.iter().any(is_it),
        Statement::If(branches) => branches.iter().any(|(_, body)| assigns(body, column)),
        Statement::Loop { head, body, .. } => {
            assigns(body, column) || matches!(head, Head::Rows { into, .. } if into.iter().any(is_it))
        }
        Statement::Return {
            value: Some(value), ..
        } => value
            .names
            .first()
            .is_some_and(|name| name != "new" && name != "null"),
        _ => false,
    })
}

impl Change<'_> {
    /// Drops SQLite's triggers for those of a table. They are made again at the end of the statement, so the
    /// table and the triggers can change until then.
    pub(crate) fn detach_triggers(&mut self, table: &str) {
        let mut dropped = Vec::new();
        for trigger in self
            .schema
            .own_triggers
            .iter_mut()
            .filter(|trigger| trigger.table.eq_ignore_ascii_case(table))
        {
            dropped.append(&mut trigger.stored_names);
        }
        dropped
            .iter()
            .for_each(|name| self.step("DROP TRIGGER", name, ""));
    }

    pub(crate) fn attach_triggers(&mut self) -> Result<()> {
        let schema = self.schema.clone();
        for table in schema.tables.values().filter(|_| !schema.own_triggers.is_empty()) {
            // SQLite fires the newest trigger first.
            for trigger in schema
                .triggers_of(&table.name)
                .into_iter()
                .rev()
                .filter(|trigger| trigger.stored_names.is_empty())
            {
                self.is_recent.set(true);
                let program = Program::of_trigger(trigger, &schema)?;
                for event in &trigger.events {
                    let sql = self.trigger_sql(table, trigger, &program, event)?;
                    self.steps.push(sql);
                    self.is_redefining = true;
                    let own = self
                        .schema
                        .own_triggers
                        .iter_mut()
                        .filter(|own| own.table == trigger.table && own.name == trigger.name);
                    own.for_each(|own| {
                        own.stored_names
                            .push(format!("{}/{}/{event}", table.name, trigger.name))
                    });
                }
            }
        }
        Ok(())
    }

    fn trigger_sql(
        &self,
        table: &Table,
        trigger: &Trigger,
        program: &Program,
        event: &str,
    ) -> Result<String> {
        let name = format!("{}/{}/{event}", table.name, trigger.name);
        let (timing, on) = (
            if trigger.is_before { "BEFORE" } else { "AFTER" },
            quoted(&table.name),
        );
        let head = format!("CREATE TRIGGER {} {} {timing}", quoted(&name), noted(trigger));
        if trigger.is_disabled || !trigger.is_for_row {
            return Ok(format!("{head} DELETE ON {on} WHEN 0 BEGIN SELECT 1; END"));
        }
        let (mut analyzer, mut arguments) = (
            self.analyzer(None)?,
            vec![string(&name).sql(), string(event).sql()],
        );
        for row in ["old", "new"]
            .into_iter()
            .filter(|row| !matches!((*row, event), ("old", "INSERT") | ("new", "DELETE")))
        {
            let relation = Relation {
                name: row.to_owned(),
                ..analyzer.relation_of(table, &table.columns, &format!("{row}."))
            };
            arguments.extend(relation.columns.iter().map(|column| column.value.sql.clone()));
            analyzer.scope().relations.push(relation);
        }
        let condition = trigger
            .condition
            .as_ref()
            .map(|text| analyzer.condition(&reader::read(text, Reader::expr)?, "WHEN"));
        let condition = condition
            .transpose()?
            .map(|sql| format!(" WHEN {sql}"))
            .unwrap_or_default();
        let columns = if event == "UPDATE" && !trigger.columns.is_empty() {
            format!(" OF {}", names(&trigger.columns))
        } else {
            String::new()
        };
        let fire = procedure(WRITE, "fire", arguments);
        let mut steps = if trigger.is_before {
            format!("SELECT RAISE(IGNORE) WHERE NOT {fire};")
        } else {
            format!("SELECT {fire};")
        };
        if trigger.is_before && event != "DELETE" {
            let assignments = assignments(&mut analyzer, table, program, event)?;
            steps.extend((!assignments.is_empty()).then(|| format!(" SELECT {};", list(assignments))));
        }
        Ok(format!(
            "{head} {event}{columns} ON {on}{condition} BEGIN {steps} END"
        ))
    }
}

fn assignments(
    analyzer: &mut Analyzer<'_>,
    table: &Table,
    program: &Program,
    event: &str,
) -> Result<Vec<Sql>> {
    let mut all = Vec::new();
    for (index, column) in table
        .columns
        .iter()
        .enumerate()
        .filter(|(_, column)| column.clause(&Rule::Generated).is_none())
    {
        let (name, is_rowid) = (sql!("new.{}", quoted(&column.name)), table.rowid() == Some(index));
        let value = Typed::new(
            sql!("{}", procedure(READ, "new", [index])).noting(|facts| *facts = Default::default()),
            column.ty,
        );
        let value = match (assigns(&program.body, &column.name), is_rowid, event) {
            (_, true, "INSERT") if column.numbering.is_none() => {
                crate::tree::required(&table.name, &column.name, value)
            }
            // SQLite would compute the rowid a second time, unless it is assigned.
            (_, true, "INSERT") => value.sql,
            (true, false, _) => analyzer.assign(value, column)?,
            _ => continue,
        };
        all.push(sql!("orion_assign({}, {})", name, value));
    }
    Ok(all)
}

impl Analyzer<'_> {
    /// The steps that fire a table's triggers for whole statements.
    pub(crate) fn statement_triggers(
        &mut self,
        table: &Table,
        events: &[&str],
        is_before: bool,
    ) -> Vec<String> {
        let mut steps = Vec::new();
        for event in events {
            for trigger in self.schema.triggers_of(&table.name) {
                let is_due = trigger.is_before == is_before && trigger.events.iter().any(|own| own == event);
                if let Some(name) = trigger
                    .stored_names
                    .first()
                    .filter(|_| is_due && !trigger.is_for_row && !trigger.is_disabled)
                {
                    steps.push(format!(
                        "SELECT {}",
                        self.procedure(WRITE, "fire", [string(name), string(event)])
                    ));
                }
            }
        }
        steps
    }
}
