//! TRUNCATE, LOCK, ANALYZE, VACUUM, SET CONSTRAINTS, and the sequences of numbered columns.

use super::Change;
use super::redefine::check_references;
use crate::Effect;
use crate::analyze::{Analyzer, Field};
use crate::reader::{self, Reader, parts_of};
use crate::schema::{Schema, Table};
use crate::sql::string;
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, state};
use sqlparser::ast::{Expr, FunctionArg, FunctionArgExpr, FunctionArguments, Query, SelectItem, SetExpr};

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

fn table_of_sequence<'s>(schema: &'s Schema, path: &[String]) -> Result<&'s Table> {
    let name = schema.name_of(path)?;
    let found = schema
        .tables
        .values()
        .find(|table| schema.sequence_name(table).as_ref() == Some(&name));
    found.ok_or_else(|| {
        Error::new(
            state::UNDEFINED_TABLE,
            format_args!("sequence \"{name}\" does not exist"),
        )
    })
}

fn check_sequence(table: &Table) -> Result<()> {
    match table.has_sequence() {
        true => Ok(()),
        false => Err(Error::unsupported(format_args!(
            "a new start for the numbers of \"{}\", which has no AUTOINCREMENT,",
            table.name
        ))),
    }
}

impl Change<'_> {
    /// Reads the tables of a statement, and returns their names in SQLite.
    fn tables(&self, reader: &mut Reader) -> Result<Vec<String>> {
        reader.list(&mut |reader| {
            reader.take("ONLY");
            Ok(self.schema.table(&reader.path()?)?.name.clone())
        })
    }

    pub(crate) fn truncate(&mut self, reader: &mut Reader) -> Result<&'static str> {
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
        // A table is emptied after those that refer to it, as far as there is such an order.
        while !names.is_empty() {
            let is_free = |name: &String| {
                self.schema
                    .references_to(name)
                    .all(|(child, _)| child.name == *name || !names.contains(&child.name))
            };
            let name = names.remove(names.iter().position(is_free).unwrap_or(0));
            let table = self.draft_of(&name)?.table;
            self.step("DELETE FROM", &name, "");
            if restarts && table.has_sequence() {
                self.restart(&table, None);
            }
        }
        Ok("TRUNCATE TABLE")
    }

    /// The database's write lock is at least as strong as any mode, but for readers, which never wait.
    pub(crate) fn lock(&mut self, reader: &mut Reader) -> Result<&'static str> {
        reader.take("TABLE");
        self.tables(reader)?;
        if reader.take("IN") {
            reader.take_any(&LOCK_MODES);
            reader.expect("MODE")?;
        }
        (self.effect, self.is_impatient) = (Effect::Locks, reader.take("NOWAIT"));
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

    pub(crate) fn table_of_sequence(&self, path: &[String]) -> Result<&Table> {
        table_of_sequence(&self.schema, path)
    }

    pub(crate) fn alter_sequence(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let is_optional = reader.take("IF EXISTS");
        let mut path = reader.path()?;
        if reader.take("RENAME TO") {
            // Migrations send this after they have renamed a table, whose sequence then has the name already.
            path.pop();
            path.push(reader.name()?);
            let other = |_| Error::unsupported("a name for a sequence other than <table>_<column>_seq");
            return self
                .table_of_sequence(&path)
                .map(|_| "ALTER SEQUENCE")
                .map_err(other);
        }
        let table = self.table_of_sequence(&path).cloned();
        // The column's own type limits the numbers.
        let is_retyped = reader.take("AS").then(|| reader.ty()).transpose()?.is_some();
        match table {
            Err(error) if is_retyped => self.excuse(is_optional, error)?,
            Ok(_) if is_retyped => {}
            table => {
                reader.expect("RESTART")?;
                self.restart_at(reader, &table?)?;
            }
        }
        Ok("ALTER SEQUENCE")
    }

    /// Reads what follows RESTART.
    pub(crate) fn restart_at(&mut self, reader: &mut Reader, table: &Table) -> Result<()> {
        reader.take("WITH");
        let first = match reader.is_at_end() || reader.sees(",") {
            true => Ok(None),
            false => reader.constant()?.parse().map(Some),
        };
        let first = first
            .map_err(|_| Error::new(state::INVALID_PARAMETER_VALUE, "RESTART needs a positive number"))?;
        check_sequence(table).map(|()| self.restart(table, first))
    }
}

/// The arguments of a call of the function `name`.
fn arguments_of<'e>(expr: &'e Expr, name: &str) -> Option<Vec<&'e Expr>> {
    let Expr::Function(function) = expr else {
        return None;
    };
    let FunctionArguments::List(list) = &function.args else {
        return None;
    };
    let plain = list.args.iter().map(|argument| match argument {
        FunctionArg::Unnamed(FunctionArgExpr::Expr(expr)) => Some(expr),
        _ => None,
    });
    plain
        .collect::<Option<_>>()
        .filter(|_| parts_of(&function.name).last().is_some_and(|last| last == name))
}

fn path_in(expr: &Expr) -> Result<Vec<String>> {
    match expr {
        Expr::Cast { expr, .. } => path_in(expr),
        Expr::Value(value) if let Some(text) = value.value.clone().into_string() => {
            reader::read(&text, Reader::path)
        }
        _ => Err(Error::unsupported(
            "setval() of a sequence whose name is not a constant",
        )),
    }
}

/// Returns the steps of a query whose only item is `setval(…)`, which tools send after they have loaded rows.
pub(crate) fn set_sequence(
    query: &Query,
    analyzer: &mut Analyzer<'_>,
    schema: &Schema,
) -> Result<Option<Vec<String>>> {
    let SetExpr::Select(select) = &*query.body else {
        return Ok(None);
    };
    let arguments = match &select.projection[..] {
        [SelectItem::UnnamedExpr(expr)] => arguments_of(expr, "setval"),
        _ => None,
    };
    let Some([sequence, values @ ..]) = arguments
        .as_deref()
        .filter(|arguments| (2..=3).contains(&arguments.len()))
    else {
        return Ok(None);
    };
    let table = match arguments_of(sequence, "pg_get_serial_sequence").as_deref() {
        Some([table, _]) => schema.table(&path_in(table)?)?,
        _ => table_of_sequence(schema, &path_in(sequence)?)?,
    };
    check_sequence(table)?;
    let mut query = query.clone();
    if let SetExpr::Select(select) = &mut *query.body {
        select.projection = values
            .iter()
            .map(|value| SelectItem::UnnamedExpr((*value).clone()))
            .collect();
    }
    let mut rows = analyzer.query(&query)?;
    for (item, base) in rows.items.iter_mut().zip([Base::Int8, Base::Bool]) {
        *item = Field::new(
            "setval",
            analyzer.coerce(item.value.clone(), base.ty(), Context::Implicit)?,
        );
    }
    let (sequences, name, last) = (
        table.sequences(),
        string(&table.name),
        if values.len() == 2 { "c1 - (NOT c2)" } else { "c1" },
    );
    let with = analyzer.catalog_clause();
    let values = format!(
        "(SELECT {last} AS seq FROM ({})) WHERE seq NOT NULL",
        rows.to_sql()
    );
    analyzer.note_effect(Effect::Writes);
    rows.items.truncate(1);
    Ok(Some(vec![
        format!("{with}DELETE FROM {sequences} WHERE name = {name} AND EXISTS (SELECT 1 FROM {values})"),
        format!("{with}INSERT INTO {sequences} SELECT {name}, seq FROM {values} LIMIT 1"),
        analyzer.result(rows)?,
    ]))
}
