//! INSERT, UPDATE and DELETE.
//!
//! The table has no alias in SQL, because SQLite's RETURNING knows it only by its name.

use super::query::with_clause;
use super::scope::Relation;
use super::{Analyzer, Field, Rows, Typed};
use crate::Effect;
use crate::postgres::coerce::nearest;
use crate::reader::{self, Reader, name_of, parts_of, unsupported};
use crate::schema::{Column, Numbering, Rule, Table, no_column};
use crate::sql::{names, quoted};
use crate::tree::Volatility;
use crate::tree::{Part, Sql, sql};
use crate::tree::{list, required};
use orion_sql_types::{Base, Error, Result, Value, state};
use sqlparser::ast::{
    self, Assignment, AssignmentTarget, ConflictTarget, Delete, Expr, FromTable, Insert, InsertOverriding,
    ObjectName, OnConflictAction, OnInsert, SelectItem, SetExpr, Statement, TableFactor, TableObject,
    TableWithJoins, Update, UpdateTableFromKind, With,
};
use std::borrow::Cow;

pub(crate) fn is_default(expr: &Expr) -> bool {
    matches!(expr, Expr::Identifier(name) if name.quote_style.is_none() && name.value.eq_ignore_ascii_case("default"))
}

fn is_expression(name: &ast::Ident) -> bool {
    name.quote_style == Some(crate::postgres::syntax::EXPRESSION_QUOTE)
}

pub(crate) fn position(table: &Table, name: &ObjectName) -> Result<usize> {
    match &parts_of(name)[..] {
        [name] => table.position(name).ok_or_else(|| no_column(table, name)),
        _ => Err(no_column(table, &name.to_string())),
    }
}

pub(crate) fn check_once(table: &Table, positions: &[usize]) -> Result<()> {
    match (0..positions.len()).find(|index| positions[..*index].contains(&positions[*index])) {
        Some(index) => {
            let name = &table.columns[positions[index]].name;
            Err(Error::new(
                state::DUPLICATE_COLUMN,
                format_args!("column \"{name}\" specified more than once"),
            ))
        }
        None => Ok(()),
    }
}

pub(crate) fn check_settable(column: &Column, overrides: bool) -> Result<()> {
    match column.clause(&Rule::Generated).is_some()
        || ((column.numbering == Some(Numbering::Always) || column.extras.identity == Some('a'))
            && !overrides)
    {
        true => Err(Error::new(
            state::GENERATED_ALWAYS,
            format_args!("column \"{}\" can only be set to DEFAULT", column.name),
        )),
        false => Ok(()),
    }
}

/// A write of rows.
pub(crate) struct Write<'a> {
    pub table: &'a Table,
    /// What it may do to a row, with its own kind first.
    pub events: &'static [&'static str],
    /// Its SQL without WITH and RETURNING.
    pub sql: Sql,
    pub returned: Vec<Field>,
}

impl<'a> Analyzer<'a> {
    /// Returns the steps of a write of rows.
    pub(crate) fn write(&mut self, statement: &Statement, with: Option<&With>) -> Result<Vec<String>> {
        self.note_effect(Effect::Writes);
        self.keep_writes(with.filter(|with| super::kept::has_write(with)))?;
        let with = self.with(with.filter(|with| !super::kept::has_write(with)))?;
        let Write {
            table,
            events,
            sql,
            mut returned,
        } = self.written(statement)?;
        self.output(&mut returned)?;
        let returning = (!returned.is_empty())
            .then(|| sql!(" RETURNING {}", list(returned.iter().map(|item| &item.value))));
        let sql = sql!("{}{}{}", with_clause(&self.all_shared(with)), sql, returning).to_string();
        let reversed = Vec::from_iter(events.iter().rev().copied());
        let (before, after) = (
            self.statement_triggers(table, events, true),
            self.statement_triggers(table, &reversed, false),
        );
        (self.plan.tag, self.plan.trailing_steps) = (events[0], after.len());
        Ok([before, vec![sql], after].concat())
    }

    pub(crate) fn written(&mut self, statement: &Statement) -> Result<Write<'a>> {
        match statement {
            Statement::Insert(insert) => self.insert(insert),
            Statement::Update(update) => self.update(update),
            Statement::Delete(delete) => self.delete(delete),
            other => Err(unsupported("the statement", other)),
        }
    }

    pub(crate) fn target(&self, name: &ObjectName) -> Result<&'a Table> {
        match self.schema.table(&parts_of(name))? {
            table if table.view.is_some() => Err(Error::unsupported(format_args!(
                "a write to the view \"{}\"",
                table.name
            ))),
            table if table.extras.sequence.is_some() => Err(Error::new(
                state::WRONG_OBJECT_TYPE,
                format_args!("cannot change sequence \"{}\"", table.name),
            )),
            table => Ok(table),
        }
    }

    /// The table of an UPDATE or a DELETE, with the name by which the statement knows it.
    pub(crate) fn named_target(&self, target: &TableWithJoins) -> Result<(&'a Table, String)> {
        match &target.relation {
            TableFactor::Table {
                name,
                alias,
                args: None,
                sample: None,
                ..
            } if target.joins.is_empty() => {
                let visible = alias
                    .as_ref()
                    .map(|alias| name_of(&alias.name))
                    .or(parts_of(name).pop());
                Ok((self.target(name)?, visible.unwrap_or_default()))
            }
            _ => Err(unsupported("the target", target)),
        }
    }

    /// Makes the table the only relation of the statement's scope.
    pub(crate) fn enter_target(&mut self, table: &Table, name: &str) -> Result<()> {
        let relation = self.relation_of(table, &table.columns, &format!("{}.", quoted(&table.name)));
        (self.scope().relations, self.scope().columns) = (Vec::new(), Vec::new());
        self.scope().add(Relation {
            name: name.to_owned(),
            ..relation
        })
    }

    /// Returns the SQL of what a column stores for a value.
    pub(crate) fn assign(&mut self, value: Typed, column: &Column) -> Result<Sql> {
        if !column.ty.is(Base::Dynamic) || value.ty.is(Base::Record) {
            return self.dialect.assign(self, value, column);
        }
        let value = self.settled(value)?;
        Ok(if value.ty.is(Base::Numeric) {
            nearest(&value.sql)
        } else {
            value.sql
        })
    }

    /// Like [`Analyzer::assign`], but NULL is an error for the rowid, which SQLite would number.
    fn assign_at(&mut self, value: Typed, table: &Table, position: usize) -> Result<Sql> {
        let (column, is_never_null) = (&table.columns[position], value.is_never_null);
        if column.numbering.is_some() {
            return self.dialect.number(self, Some(value), table, column);
        }
        let sql = self.assign(value, column)?;
        Ok(
            if is_never_null
                || table.rowid() != Some(position)
                || self.schema.has_row_trigger(table, "INSERT")
            {
                sql
            } else {
                required(&table.name, &column.name, &sql)
            },
        )
    }

    /// The SQL for DEFAULT. A default is translated anew, so that `now()` is the time of the transaction.
    pub(crate) fn default(&mut self, table: &Table, position: usize) -> Result<Sql> {
        let column = &table.columns[position];
        let value = match column.clause(&Rule::Default) {
            _ if column.numbering.is_some() => return self.dialect.number(self, None, table, column),
            None if column.is_required()
                && let Some(sql) = self.dialect.implicit_default(self, column)
                && (sql.is_ok() || !self.schema.has_row_trigger(table, "INSERT")) =>
            {
                return sql;
            }
            Some(clause) => match clause
                .source
                .as_ref()
                .filter(|_| clause.uses_clock() && self.dialect.has_defined(column))
            {
                Some(source) if !column.is_mysql() => self.apart_expr(source, None)?,
                Some(source) => reader::read_in(self.dialect, source, |reader| self.expr(&reader.expr()?))?,
                None if clause.is_volatile() => {
                    let may_write = self
                        .schema
                        .routines()
                        .any(|routine| self.schema.may_write(routine));
                    let volatility = if may_write {
                        Volatility::Writing
                    } else {
                        Volatility::Volatile
                    };
                    return Ok(sql!("({})", clause.expression).at_least(volatility));
                }
                None => return Ok(sql!("({})", clause.expression)),
            },
            None if let Some(source) = self
                .schema
                .domain(column.extras.domain)
                .and_then(|domain| domain.default.as_ref()) =>
            {
                self.apart_expr(source, None)?
            }
            None => Typed::constant(Value::Null, Base::Unknown.ty()),
        };
        self.assign_at(value, table, position)
    }

    fn insert(&mut self, insert: &Insert) -> Result<Write<'a>> {
        let has_others = insert.or.is_some()
            || insert.ignore
            || insert.overwrite
            || insert.replace_into
            || insert.by_name
            || insert.partitioned.is_some()
            || insert.output.is_some()
            || insert.priority.is_some()
            || insert.insert_alias.is_some()
            || !insert.assignments.is_empty()
            || insert.overriding == Some(InsertOverriding::User);
        let (TableObject::TableName(name), false) = (&insert.table, has_others) else {
            return Err(unsupported("the statement", insert));
        };
        let table = self.target(name)?;
        let mut positions = insert
            .columns
            .iter()
            .map(|name| position(table, name))
            .collect::<Result<Vec<_>>>()?;
        check_once(table, &positions)?;
        let overrides = insert.overriding.is_some();
        let source = match insert.source.as_deref() {
            None => self.inserted_values(table, &mut positions, &[&[]], overrides)?,
            Some(ast::Query {
                body,
                with: None,
                order_by: None,
                limit_clause: None,
                fetch: None,
                ..
            }) if let SetExpr::Values(values) = &**body
                && !values
                    .rows
                    .iter()
                    .flat_map(|row| &row.content)
                    .any(|value| matches!(value, Expr::QualifiedWildcard(..))) =>
            {
                let rows: Vec<&[Expr]> = values.rows.iter().map(|row| &row.content[..]).collect();
                self.plan.inserts_one_row = rows.len() == 1 && insert.on.is_none();
                self.inserted_values(table, &mut positions, &rows, overrides)?
            }
            Some(query) => {
                let rows = self.query(query)?;
                self.inserted_rows(table, &mut positions, rows, overrides)?
            }
        };
        let visible = insert
            .table_alias
            .as_ref()
            .map(|alias| name_of(&alias.alias))
            .or(parts_of(name).pop())
            .unwrap_or_default();
        let conflict = insert
            .on
            .as_ref()
            .map(|on| self.on_conflict(table, &visible, on))
            .transpose()?;
        let returned = self.returning(table, &visible, insert.returning.as_deref())?;
        let columns = list(
            positions
                .iter()
                .map(|position| quoted(&table.columns[*position].name)),
        );
        let updates = matches!(&insert.on, Some(OnInsert::OnConflict(conflict)) if conflict.action != OnConflictAction::DoNothing);
        let sql = sql!(
            "INSERT INTO {} ({}) {}{}",
            quoted(&table.name),
            columns,
            source,
            conflict
        );
        Ok(Write {
            table,
            events: if updates {
                &["INSERT", "UPDATE"]
            } else {
                &["INSERT"]
            },
            sql,
            returned,
        })
    }

    /// Fills in the columns for `count` values, and adds those whose default SQLite cannot be left to.
    fn complete(&mut self, table: &Table, positions: &mut Vec<usize>, count: usize) -> Result<()> {
        if positions.is_empty() && count <= table.columns.len() {
            positions.extend(0..count);
        }
        if positions.len() != count {
            let more = if count > positions.len() {
                "expressions than target columns"
            } else {
                "target columns than expressions"
            };
            return Err(Error::new(
                state::SYNTAX_ERROR,
                format_args!("INSERT has more {more}"),
            ));
        }
        for (position, column) in table.columns.iter().enumerate() {
            let uses_clock = column
                .clause(&Rule::Default)
                .is_some_and(|clause| clause.source.is_some() && clause.uses_clock());
            let lacks_default = column
                .clause(&Rule::Default)
                .or(column.clause(&Rule::Generated))
                .is_none();
            let is_needed = uses_clock
                || count == 0
                || (table.rowid() == Some(position) && (column.numbering.is_none() || !column.is_mysql()))
                || (column.extras.domain.is_some() && lacks_default)
                || (column.is_required()
                    && lacks_default
                    && self.dialect.implicit_default(self, column).is_some());
            if is_needed && !positions.contains(&position) {
                positions.push(position);
            }
        }
        Ok(())
    }

    pub(crate) fn inserted_values(
        &mut self,
        table: &Table,
        positions: &mut Vec<usize>,
        rows: &[&[Expr]],
        overrides: bool,
    ) -> Result<Sql> {
        let count = rows.first().map_or(0, |row| row.len());
        if let Some(index) = rows.iter().position(|row| row.len() != count) {
            return Err(self.dialect.unlike_row(index + 1));
        }
        self.complete(table, positions, count)?;
        let is_stored = |position: &usize| table.columns[*position].clause(&Rule::Generated).is_none();
        let mut sql = String::from("VALUES ");
        let mut add = |this: &mut Self, row: &[Expr]| {
            let mut values = Vec::with_capacity(positions.len());
            for (index, position) in positions.iter().enumerate() {
                let is_ignored = this.modes.ignores_generated && !is_stored(position);
                match row.get(index).filter(|expr| !is_default(expr) && !is_ignored) {
                    Some(expr) => {
                        check_settable(&table.columns[*position], overrides)?;
                        let value = this.expr(expr)?;
                        values.push(this.assign_at(value, table, *position)?);
                    }
                    None if is_stored(position) => values.push(this.default(table, *position)?),
                    None => {}
                }
            }
            orion_heap::checkpoint(64 * values.len());
            let separator = if sql.ends_with(')') { ", " } else { "" };
            sql.extend([separator, "(", &list(values).to_string(), ")"]);
            Ok(())
        };
        rows.iter().try_for_each(|row| add(self, row))?;
        for (text, number) in std::mem::take(&mut self.later_rows).iter().zip(rows.len() + 1..) {
            reader::read_in(self.dialect, text, |reader| {
                reader.expect("(")?;
                let row = if reader.sees(")") {
                    Vec::new()
                } else {
                    reader.list(&mut Reader::expr)?
                };
                reader.expect(")")?;
                match row.len() == count {
                    true => add(self, &row),
                    false => Err(self.dialect.unlike_row(number)),
                }
            })?;
        }
        positions.retain(is_stored);
        Ok(sql.sql())
    }

    pub(crate) fn inserted_rows(
        &mut self,
        table: &Table,
        positions: &mut Vec<usize>,
        rows: Rows,
        overrides: bool,
    ) -> Result<Sql> {
        let mut rows = rows.without_distinct();
        self.complete(table, positions, rows.items.len())?;
        let mut given = std::mem::take(&mut rows.items).into_iter();
        for position in positions {
            let sql = match given.next() {
                Some(item) => {
                    check_settable(&table.columns[*position], overrides)?;
                    self.assign_at(item.value, table, *position)?
                }
                None => self.default(table, *position)?,
            };
            rows.items
                .push(Field::new("", Typed::new(sql, Base::Dynamic.ty())));
        }
        // Without a WHERE, SQLite would take ON CONFLICT for the condition of a join.
        Ok(sql!("SELECT * FROM {} WHERE 1", rows.to_subquery()))
    }

    /// What an index on an expression stores.
    pub(crate) fn index_key(&mut self, expr: &Expr) -> Result<Sql> {
        let value = self.expr(expr)?;
        let value = self.settled(value)?;
        if value.sql.facts().volatility > Volatility::Immutable {
            return Err(Error::new(
                state::INVALID_OBJECT_DEFINITION,
                "functions in index expression must be marked IMMUTABLE",
            ));
        }
        match value.ty.base {
            Base::Json | Base::Jsonb | Base::Enum => Ok(value.sql),
            _ => super::key(&value),
        }
    }

    fn on_conflict(&mut self, table: &Table, name: &str, on: &OnInsert) -> Result<Sql> {
        let OnInsert::OnConflict(conflict) = on else {
            return Err(unsupported("the clause", on));
        };
        let keys = self.schema.keys(table);
        let target = match &conflict.conflict_target {
            None if matches!(conflict.action, OnConflictAction::DoNothing) => Sql::default(),
            None => {
                return Err(Error::new(
                    state::SYNTAX_ERROR,
                    "ON CONFLICT DO UPDATE requires columns or a constraint name",
                ));
            }
            Some(ConflictTarget::OnConstraint(constraint)) => {
                let wanted = self.schema.beside(&table.name, &parts_of(constraint).join("."));
                let columns = keys
                    .iter()
                    .find(|key| key.is_unique && key.name == wanted)
                    .and_then(|key| key.columns());
                let missing = || {
                    Error::new(
                        state::UNDEFINED_OBJECT,
                        format_args!("constraint \"{constraint}\" does not exist"),
                    )
                };
                sql!(" ({})", names(&columns.ok_or_else(missing)?))
            }
            Some(ConflictTarget::Columns { columns, predicate }) if columns.iter().any(is_expression) => {
                self.enter_target(table, name)?;
                let mut parts = Vec::new();
                for column in columns {
                    parts.push(match is_expression(column) {
                        true => reader::read(&column.value, |reader| self.index_key(&reader.expr()?))?,
                        false => quoted(&name_of(column)).sql(),
                    });
                }
                sql!(" ({}){}", list(parts), self.filter(predicate.as_ref())?)
            }
            Some(ConflictTarget::Columns { columns, predicate }) => {
                let mut columns: Vec<String> = columns.iter().map(name_of).collect();
                columns.dedup();
                if let Some(missing) = columns.iter().find(|column| table.position(column).is_none()) {
                    return Err(no_column(table, missing));
                }
                self.enter_target(table, name)?;
                let predicate = predicate
                    .as_ref()
                    .map(|it| self.condition(it, "ON CONFLICT"))
                    .transpose()?;
                if predicate.is_none() && !keys.iter().any(|key| key.is_key_of(&columns)) {
                    let message =
                        "there is no unique or exclusion constraint matching the ON CONFLICT specification";
                    return Err(Error::new(state::INVALID_COLUMN_REFERENCE, message));
                }
                sql!(
                    " ({}){}",
                    names(&columns),
                    predicate.map(|it| sql!(" WHERE {}", it)).unwrap_or_default()
                )
            }
        };
        let OnConflictAction::DoUpdate(update) = &conflict.action else {
            return Ok(sql!(" ON CONFLICT{} DO NOTHING", target));
        };
        if table.name.eq_ignore_ascii_case("excluded") {
            return Err(Error::unsupported(
                "ON CONFLICT DO UPDATE of a table that is named excluded",
            ));
        }
        self.check_unchanged(table)?;
        self.enter_target(table, name)?;
        let excluded = self.relation_of(table, &table.columns, "excluded.");
        self.scope().add(Relation {
            name: "excluded".to_owned(),
            ..excluded
        })?;
        let (assignments, filter) = (
            self.assignments(table, &update.assignments)?,
            self.filter(update.selection.as_ref())?,
        );
        // SQLite would not notice that the routine has changed the row, and would damage its indexes.
        let writes = [&assignments, &filter]
            .iter()
            .any(|sql| sql.facts().volatility == Volatility::Writing);
        if writes && self.plan.writes_by_routine {
            return Err(Error::unsupported(
                "a function that writes in ON CONFLICT DO UPDATE",
            ));
        }
        Ok(sql!(
            " ON CONFLICT{} DO UPDATE SET {}{}",
            target,
            assignments,
            filter
        ))
    }

    fn is_repeatable(&mut self, query: &ast::Query, columns: usize) -> Result<bool> {
        let rows = self.query(query)?;
        Ok(rows.items.len() == columns && !rows.to_sql().is_volatile())
    }

    fn assignments(&mut self, table: &Table, assignments: &[Assignment]) -> Result<Sql> {
        let mut pairs = Vec::new();
        for assignment in assignments {
            match (&assignment.target, &assignment.value) {
                (AssignmentTarget::ColumnName(name), expr) => pairs.push((name, Cow::Borrowed(expr))),
                (AssignmentTarget::Tuple(names), Expr::Tuple(exprs)) if names.len() == exprs.len() => {
                    pairs.extend(names.iter().zip(exprs.iter().map(Cow::Borrowed)))
                }
                // Each column gets a subquery of its own, so they must all find the same row.
                (AssignmentTarget::Tuple(names), Expr::Subquery(query))
                    if self.is_repeatable(query, names.len())? =>
                {
                    let columns = crate::sql::list((0..names.len()).map(|index| format!("_{index}")));
                    for (index, name) in names.iter().enumerate() {
                        let text = format!("(SELECT _{index} FROM ({query}) AS _row ({columns}))");
                        pairs.push((name, Cow::Owned(reader::read(&text, Reader::expr)?)));
                    }
                }
                _ => return Err(unsupported("the assignment", assignment)),
            }
        }
        let positions = pairs
            .iter()
            .map(|(name, _)| position(table, name))
            .collect::<Result<Vec<_>>>()?;
        check_once(table, &positions)?;
        let mut sql = Vec::new();
        for (position, (_, expr)) in positions.into_iter().zip(&pairs) {
            let column = &table.columns[position];
            let value = match is_default(expr) {
                true if column.numbering.is_some() => {
                    return Err(Error::unsupported("DEFAULT for a numbered column in an update"));
                }
                true if column.clause(&Rule::Generated).is_some() => continue,
                true => self.default(table, position)?,
                false => {
                    check_settable(column, false)?;
                    let value = self.expr(expr)?;
                    self.assign_at(value, table, position)?
                }
            };
            sql.push(sql!("{} = {}", quoted(&column.name), value));
        }
        Ok(list(sql))
    }

    pub(crate) fn filter(&mut self, filter: Option<&Expr>) -> Result<Sql> {
        filter.map_or(Ok(Sql::default()), |filter| {
            Ok(sql!(" WHERE {}", self.row_condition(filter, "WHERE")?))
        })
    }

    fn returning(&mut self, table: &Table, name: &str, items: Option<&[SelectItem]>) -> Result<Vec<Field>> {
        let Some(items) = items else {
            return Ok(Vec::new());
        };
        let others = self
            .scope()
            .relations
            .iter()
            .any(|relation| relation.name != name && relation.name != "excluded");
        self.enter_target(table, name)?;
        let has_star = items.iter().any(|item| matches!(item, SelectItem::Wildcard(_)));
        let items = match self.items(items, false) {
            Ok(items) if !(others && has_star) => items,
            Err(error) if !others => return Err(error),
            _ => return Err(Error::unsupported("RETURNING with the columns of another table")),
        };
        // PostgreSQL would read the table as it was before the statement.
        if items.iter().any(|item| item.value.sql.reads(&table.name)) {
            return Err(Error::unsupported("a subquery of the changed table in RETURNING"));
        }
        items
            .into_iter()
            .map(|item| {
                Ok(Field {
                    value: self.settled(item.value.clone())?,
                    ..item
                })
            })
            .collect()
    }

    fn update(&mut self, update: &Update) -> Result<Write<'a>> {
        if update.or.is_some()
            || update.limit.is_some()
            || update.output.is_some()
            || !update.order_by.is_empty()
        {
            return Err(unsupported("the statement", update));
        }
        let (table, name) = self.named_target(&update.table)?;
        self.check_unchanged(table)?;
        self.enter_target(table, &name)?;
        let mut from = match &update.from {
            Some(UpdateTableFromKind::AfterSet(items)) => self.from(items)?,
            Some(UpdateTableFromKind::BeforeSet(_)) => return Err(unsupported("the statement", update)),
            None => Sql::default(),
        };
        let (assignments, filter) = (
            self.assignments(table, &update.assignments)?,
            self.filter(update.selection.as_ref())?,
        );
        // Only with FROM does SQLite compute all new values first. A subquery would otherwise see some of
        // them.
        if from.is_empty()
            && (assignments.facts().has_query
                || [&assignments, &filter]
                    .iter()
                    .any(|sql| sql.facts().volatility == Volatility::Writing))
        {
            from = sql!("(SELECT 1)");
        }
        let from = if from.is_empty() {
            from
        } else {
            sql!(" FROM {}", from)
        };
        let returned = self.returning(table, &name, update.returning.as_deref())?;
        Ok(Write {
            table,
            events: &["UPDATE"],
            sql: sql!(
                "UPDATE {} SET {}{}{}",
                quoted(&table.name),
                assignments,
                from,
                filter
            ),
            returned,
        })
    }

    fn delete(&mut self, delete: &Delete) -> Result<Write<'a>> {
        let has_others = !delete.tables.is_empty()
            || delete.limit.is_some()
            || delete.output.is_some()
            || !delete.order_by.is_empty();
        let (table, name) = match &delete.from {
            FromTable::WithFromKeyword(targets) if targets.len() == 1 && !has_others => {
                self.named_target(&targets[0])?
            }
            _ => return Err(unsupported("the statement", delete)),
        };
        self.enter_target(table, &name)?;
        self.check_unchanged(table)?;
        let using = self.from(delete.using.as_deref().unwrap_or_default())?;
        let mut filter = self.filter(delete.selection.as_ref())?;
        if !using.is_empty() {
            filter = sql!(" WHERE EXISTS (SELECT 1 FROM {}{})", using, filter);
        }
        // SQLite would delete rows while a routine changes them.
        if filter.facts().volatility == Volatility::Writing {
            filter = sql!(
                " WHERE _rowid_ IN (SELECT _rowid_ FROM {}{})",
                quoted(&table.name),
                filter
            );
        }
        let returned = self.returning(table, &name, delete.returning.as_deref())?;
        Ok(Write {
            table,
            events: &["DELETE"],
            sql: sql!("DELETE FROM {}{}", quoted(&table.name), filter),
            returned,
        })
    }
}
