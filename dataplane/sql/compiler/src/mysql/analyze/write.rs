//! INSERT, REPLACE, UPDATE and DELETE.

use crate::tree::{Part, Sql, sql};
use orion_sql_types::mysql::{Class, Name};

use crate::analyze::compare::any_of;
use crate::analyze::query::with_clause;
use crate::analyze::scope::{Relation, read_column};
use crate::analyze::select::ordered;
use crate::analyze::write::{check_once, check_settable, is_default, position};
use crate::analyze::{Analyzer, Field, Origin, Rows, Typed};
use crate::mysql::definitions::keys;
use crate::reader::{name_of, parts_of, unsupported};
use crate::schema::{Column, Rule, Table};
use crate::sql::{quoted, string};
use crate::tree::{list, required};
use crate::{Counting, Effect, Number};
use orion_sql_types::mysql::TALLY;
use orion_sql_types::{Error, Result, Type, Value, state};
use sqlparser::ast::{
    self, Assignment, AssignmentTarget, Delete, Expr, FromTable, Insert, ObjectName, OnInsert, OrderByExpr,
    SetExpr, Statement, TableObject, TableWithJoins, Update, With,
};

/// The name of the relation from which `VALUES(column)` reads. A client's names are in lower case.
pub(crate) const INSERTED: &str = "VALUES";

/// The SQL of the value that a required column gets in place of a default.
pub(crate) fn empty_value(column: &Column) -> Option<String> {
    match (column.ty.class(), column.extras.members.first()) {
        (_, Some(member)) if column.ty.mysql_name() == Name::Enum => Some(string(member)),
        (Class::Text, _) => Some(string("")),
        (Class::Time, _) => Some(string("00:00:00")),
        (Class::Date, _) => Some(string("0000-00-00")),
        (Class::Datetime, _) => Some(string("0000-00-00 00:00:00")),
        (Class::Json, _) => Some(string("null")),
        (Class::Binary, _) if column.ty.mysql_name() != Name::Binary => Some("x''".to_owned()),
        (class, _) => class.is_number().then(|| "0".to_owned()),
    }
}

/// Each item of a query, if it is a column under its own name.
fn source_columns(query: &ast::Query, items: &[Field]) -> Vec<Option<Field>> {
    let projection = query
        .body
        .as_select()
        .map_or(&[][..], |select| &select.projection);
    let is_alias = |name: &str| {
        projection.iter().any(|item| matches!(item, ast::SelectItem::ExprWithAlias { alias, .. } if alias.value.eq_ignore_ascii_case(name)))
    };
    items
        .iter()
        .map(|item| (!item.table.is_empty() && !is_alias(&item.name)).then(|| item.clone()))
        .collect()
}

/// Whether a column stores each value of a type as it is, or refuses it.
fn holds_exactly(column: &Column, ty: Type) -> bool {
    let adjusts = matches!(
        column.ty.mysql_name(),
        Name::Float | Name::Year | Name::Char | Name::Binary | Name::Enum | Name::Set
    );
    column.ty.class() == ty.class()
        && column.ty.places() == ty.places()
        && column.numbering.is_none()
        && !adjusts
}

fn column_of(assignment: &Assignment) -> Result<&ObjectName> {
    match &assignment.target {
        AssignmentTarget::ColumnName(name) => Ok(name),
        AssignmentTarget::Tuple(_) => Err(unsupported("the assignment", assignment)),
    }
}

/// The name of a table between DELETE FROM and USING.
fn target_name(target: &TableWithJoins) -> String {
    match &target.relation {
        ast::TableFactor::Table { name, .. } => parts_of(name).pop().unwrap_or_default(),
        other => other.to_string(),
    }
}

/// The position of a column whose name may have a qualifier.
fn position_of(table: &Table, name: &ObjectName) -> Result<usize> {
    position(table, &ObjectName(Vec::from_iter(name.0.last().cloned())))
}

/// The new values of a row.
struct Changes {
    /// The quoted name and the SQL of each column.
    values: Vec<(String, Sql)>,
    /// The SQL of whether any of them differs from the old one.
    differs: Sql,
}

impl Changes {
    /// The list after SET, which also counts the row.
    fn to_sql(&self, counts: bool) -> Sql {
        list(
            self.values
                .iter()
                .enumerate()
                .map(|(index, (name, sql))| match index {
                    0 if counts => sql!("{} = {}({}, {})", name, TALLY, self.differs, sql),
                    _ => sql!("{} = {}", name, sql),
                }),
        )
    }
}

/// The rows that an UPDATE or a DELETE with joins or a limit selects.
struct Selection<'s> {
    from: &'s [TableWithJoins],
    filter: Option<&'s Expr>,
    order: &'s [OrderByExpr],
    limit: Option<&'s Expr>,
}

impl<'a> Analyzer<'a> {
    /// Returns the steps of a write of rows.
    pub(crate) fn mysql_write(&mut self, statement: &Statement, with: Option<&With>) -> Result<Vec<String>> {
        self.note_effect(Effect::Writes);
        let with = self.with(with)?;
        self.plan.counting = Counting::Rows;
        let (tag, sql) = match statement {
            Statement::Insert(it)
                if it.returning.is_none() && it.partitioned.is_none() && it.or.is_none() =>
            {
                ("INSERT", self.mysql_insert(it)?)
            }
            Statement::Update(it) if it.returning.is_none() && it.from.is_none() && it.or.is_none() => {
                ("UPDATE", self.mysql_update(it)?)
            }
            Statement::Delete(delete)
                if delete.returning.is_none()
                    && let Some(steps) = self.mysql_delete_several(delete, &with)? =>
            {
                return Ok(steps);
            }
            Statement::Delete(it) if it.returning.is_none() => ("DELETE", self.mysql_delete(it)?),
            other => return Err(unsupported("the statement", other)),
        };
        self.plan.tag = tag;
        self.note_cascades();
        let sql = format!("{}{sql}", with_clause(&self.all_shared(with)));
        Ok(match self.plan.counting {
            // Nobody asks what the statement of a trigger has changed, and the count of the outer one must go on.
            _ if self.environment.is_some() => vec![sql],
            Counting::Update | Counting::Upsert | Counting::Replace => {
                vec![format!("SELECT {TALLY}()"), sql, format!("SELECT {TALLY}()")]
            }
            _ => vec![sql],
        })
    }

    fn note_cascades(&mut self) {
        let (mut all, mut done) = (self.plan.written_tables.clone(), 0);
        while let Some(parent) = all
            .get(done)
            .filter(|_| !self.schema.own_triggers.is_empty())
            .cloned()
        {
            for (child, _) in self.schema.references_to(&parent) {
                all.extend((!all.contains(&child.name)).then(|| child.name.clone()));
            }
            done += 1;
        }
        self.plan.cascaded_tables = all.split_off(self.plan.written_tables.len());
    }

    /// The SQL for a required column that has no default and gets no value.
    pub(crate) fn mysql_implicit_default(&self, column: &Column) -> Result<Sql> {
        let message = format_args!("Field '{}' doesn't have a default value", column.name);
        let empty =
            empty_value(column).filter(|_| self.modes.is_lenient || column.ty.mysql_name() == Name::Enum);
        empty
            .map(|value| value.sql())
            .ok_or_else(|| Error::new(state::NO_DEFAULT, message))
    }

    /// The SQL for an AUTO_INCREMENT column of a new row. NULL and zero ask for the next number.
    pub(crate) fn mysql_number(&mut self, value: Typed, column: &Column) -> Result<Sql> {
        let parameter = value.sql.parameter();
        let (is_constant, sql) = (value.value().is_some(), self.assign(value, column)?);
        let (number, sql) = match parameter {
            _ if sql == "NULL".sql() || (sql == "0".sql() && !self.modes.keeps_zero) => {
                (Number::Generated, sql!("NULL"))
            }
            _ if self.modes.keeps_zero || is_constant => (Number::Given, sql),
            _ => (
                parameter.map_or(Number::Given, Number::Parameter),
                sql!("nullif({}, 0)", sql),
            ),
        };
        self.plan.numbers.push(number);
        Ok(sql)
    }

    fn mysql_insert(&mut self, insert: &Insert) -> Result<Sql> {
        let TableObject::TableName(name) = &insert.table else {
            return Err(unsupported("the statement", insert));
        };
        let table = self.target(name)?;
        self.plan.written_tables.push(table.name.clone());
        let names = insert
            .columns
            .iter()
            .map(Ok)
            .chain(insert.assignments.iter().map(column_of));
        let mut positions = names
            .map(|it| position_of(table, it?))
            .collect::<Result<Vec<_>>>()?;
        check_once(table, &positions)?;
        let expected = if positions.is_empty() {
            table.columns.len()
        } else {
            positions.len()
        };
        let check_count =
            |count: usize, row: usize| match count == expected || (count == 0 && insert.columns.is_empty()) {
                true => Ok(()),
                false => Err(Error::new(
                    state::VALUE_COUNT,
                    format_args!("Column count doesn't match value count at row {row}"),
                )),
            };
        let assigned = Vec::from_iter(insert.assignments.iter().map(|it| it.value.clone()));
        let mut selected = Vec::new();
        let (source, is_single) = match insert.source.as_deref() {
            None => (self.mysql_values(table, &mut positions, &[&assigned])?, true),
            Some(
                query @ ast::Query {
                    with: None,
                    order_by: None,
                    limit_clause: None,
                    ..
                },
            ) if let SetExpr::Values(values) = &*query.body => {
                let rows = Vec::from_iter(values.rows.iter().map(|row| &row.content[..]));
                rows.iter()
                    .zip(1..)
                    .try_for_each(|(row, number)| check_count(row.len(), number))?;
                (self.mysql_values(table, &mut positions, &rows)?, rows.len() == 1)
            }
            Some(query) => {
                let rows = self.query(query)?;
                check_count(rows.items.len(), 1)?;
                selected = source_columns(query, &rows.items);
                (self.inserted_rows(table, &mut positions, rows, true)?, false)
            }
        };
        let is_uniform = self.plan.numbers.windows(2).all(|pair| pair[0] == pair[1]);
        let conflict = self.mysql_conflict(
            insert,
            table,
            &parts_of(name).pop().unwrap_or_default(),
            &Vec::from_iter(positions.iter().copied().zip(selected)),
        )?;

        // Otherwise the last rowid tells the first generated number.
        let is_told =
            (is_uniform && conflict.is_empty()) || (is_single && self.plan.counting == Counting::Ignore);
        let numbered = table
            .columns
            .iter()
            .find(|it| it.numbering.is_some())
            .filter(|_| !is_told);
        self.plan.sets_references = true;
        Ok(sql!(
            "INSERT INTO {} ({}) {}{}{}",
            quoted(&table.name),
            list(positions.iter().map(|at| quoted(&table.columns[*at].name))),
            source,
            conflict,
            numbered
                .map(|it| sql!(" RETURNING {}", quoted(&it.name)))
                .unwrap_or_default()
        ))
    }

    fn mysql_values(&mut self, table: &Table, positions: &mut Vec<usize>, rows: &[&[Expr]]) -> Result<Sql> {
        match self.inserted_values(table, positions, rows, true) {
            Err(error) if error.state == state::UNDEFINED_COLUMN => {
                self.enter_target(table, &table.name.to_ascii_lowercase())?;
                self.exprs(rows.iter().copied().flatten().filter(|value| !is_default(value)))?;
                Err(Error::unsupported(
                    "an inserted value that reads a column of its row",
                ))
            }
            values => values,
        }
    }

    /// `selected` has the position of each column that a query fills, with the column that the query reads for it.
    fn mysql_conflict(
        &mut self,
        insert: &Insert,
        table: &Table,
        name: &str,
        selected: &[(usize, Option<Field>)],
    ) -> Result<Sql> {
        let prefix = format!("{}.", quoted(&table.name));
        let changes = match &insert.on {
            None if insert.replace_into => {
                let has_triggers = self
                    .schema
                    .triggers
                    .iter()
                    .any(|it| it.0.eq_ignore_ascii_case(&table.name));
                // An update of all columns differs from a deletion and an insertion only in these cases.
                if has_triggers
                    || !self.schema.triggers_of(&table.name).is_empty()
                    || self.schema.references_to(&table.name).next().is_some()
                {
                    return Err(Error::unsupported(
                        "REPLACE into a table that has a trigger, or that a foreign key refers to,",
                    ));
                }
                self.plan.counting = Counting::Replace;
                let stored = table
                    .columns
                    .iter()
                    .filter(|it| it.clause(&Rule::Generated).is_none());
                let values = stored.map(|it| (quoted(&it.name), sql!("excluded.{}", quoted(&it.name))));
                changes(values.collect(), &prefix)
            }
            None if insert.ignore => {
                self.plan.counting = Counting::Ignore;
                return Ok(sql!(" ON CONFLICT DO NOTHING"));
            }
            None => return Ok(Sql::default()),
            Some(OnInsert::DuplicateKeyUpdate(assignments)) => {
                self.plan.counting = Counting::Upsert;
                self.enter_target(table, &table.name.to_ascii_lowercase())?;
                let alias = insert.insert_alias.as_ref();
                if alias.is_some_and(|it| it.col_aliases.iter().flatten().count() > 0) {
                    return Err(Error::unsupported("names for the columns of a row alias"));
                }
                let inserted = self.relation_of(table, &table.columns, "excluded.");
                for name in alias
                    .into_iter()
                    .flat_map(|it| parts_of(&it.row_alias))
                    .chain([INSERTED.to_owned()])
                {
                    self.scope().relations.push(Relation {
                        name,
                        ..inserted.clone()
                    });
                }
                for (position, source) in selected {
                    let new = &inserted.columns[*position].value;
                    if let Some(source) = source
                        .as_ref()
                        .filter(|source| holds_exactly(&table.columns[*position], source.value.ty))
                    {
                        let value = Typed {
                            ty: source.value.ty,
                            origin: Origin::Computed,
                            ..new.clone()
                        };
                        self.enter_source(Field {
                            value,
                            ..source.clone()
                        });
                    }
                }
                match self.mysql_changes(table, name, &prefix, assignments) {
                    Err(error) if error.state == state::UNDEFINED_COLUMN && !selected.is_empty() => {
                        return Err(Error::unsupported(format_args!(
                            "{}, and reading other columns of the query than those that it inserts unchanged",
                            error.message
                        )));
                    }
                    changes => changes?,
                }
            }
            Some(other) => return Err(unsupported("the clause", other)),
        };
        let changes = changes.to_sql(self.environment.is_none());
        let targets = self.conflict_targets(table).into_iter();
        Ok(Sql::joined(
            "",
            targets.map(|target| sql!(" ON CONFLICT{} DO UPDATE SET {}", target, changes)),
        ))
    }

    /// Lets an upsert read a column of its query.
    fn enter_source(&mut self, column: Field) {
        let (scope, name) = (self.scope(), column.table.to_ascii_lowercase());
        if !scope.columns.iter().any(|own| own.is_named(&column.name)) {
            scope.columns.push(column.clone());
        }
        match scope.relations.iter_mut().find(|relation| relation.name == name) {
            Some(relation) if relation.columns.iter().any(|own| own.is_named(&column.name)) => {}
            Some(relation) => relation.columns.push(column),
            None => scope.relations.push(Relation {
                name,
                columns: vec![column],
                ..Relation::default()
            }),
        }
    }

    /// The targets of an upsert, in the order in which SQLite must test them. If the new row conflicts with
    /// several rows, MySQL updates that of its first key. The last target is empty, and stands for any key.
    fn conflict_targets(&self, table: &Table) -> Vec<Sql> {
        let mut targets = Vec::new();
        for key in keys(self.schema, table).iter().filter(|key| key.is_unique) {
            let predicate = key.predicate.as_ref().map(|part| sql!(" WHERE {}", part.sql));
            let parts = list(key.parts.iter().map(|part| &part.sql));
            let target = sql!(" ({}){}", parts, predicate.unwrap_or_default());
            if !targets.contains(&target) {
                targets.push(target);
            }
        }
        targets.pop();
        targets.push(Sql::default());
        targets
    }

    /// The values by which an UPDATE or a DELETE is sorted. They are checked even if there is no limit.
    fn write_order(&mut self, order: &[OrderByExpr]) -> Result<Vec<Typed>> {
        if let Some(position) = order.iter().find_map(|term| super::position_in(&term.expr)) {
            let message = format_args!("Unknown column '{position}' in 'order clause'");
            return Err(Error::new(state::UNDEFINED_COLUMN, message));
        }
        let sorts = self.exprs(order.iter().map(|term| &term.expr))?;
        match sorts.iter().any(|value| value.sql.parameter().is_some()) {
            true => Err(Error::unsupported(
                "a parameter or a variable as the order of a write",
            )),
            false => Ok(sorts),
        }
    }

    /// Analyzes the assignments to the relation `name`, whose columns have `prefix` in SQL. Each sees those
    /// before it.
    fn mysql_changes(
        &mut self,
        table: &Table,
        name: &str,
        prefix: &str,
        assignments: &[Assignment],
    ) -> Result<Changes> {
        let mut values = Vec::new();
        for assignment in assignments {
            let target = column_of(assignment)?;
            let is_of_other = match &parts_of(target)[..] {
                [.., qualifier, _] => qualifier != name,
                path => path.iter().any(|own| {
                    table.position(own).is_none()
                        && self.scope().columns.iter().any(|column| column.is_named(own))
                }),
            };
            if is_of_other {
                return Err(Error::unsupported("an assignment to a column of another table"));
            }
            let position = position_of(table, target)?;
            let column = &table.columns[position];
            check_settable(column, true)?;
            let is_asked_for = format!("last_insert_id({})", column.name)
                .eq_ignore_ascii_case(&assignment.value.to_string().replace('`', ""));
            let mut sql = match is_default(&assignment.value) && column.numbering.is_none() {
                _ if is_asked_for && column.numbering.is_some() && self.plan.counting == Counting::Upsert => {
                    self.plan.numbers.push(Number::Updated);
                    sql!("{}{}", prefix, quoted(&column.name))
                }
                true => self.default(table, position)?,
                false => {
                    let value = self.expr(&assignment.value)?;
                    self.assign(value, column)?
                }
            };
            if table.rowid() == Some(position) {
                sql = required(&table.name, &column.name, &sql);
            }
            let is_foreign =
                |it: &crate::schema::Clause| it.reference().is_some() && it.mentions(&column.name);
            self.plan.sets_references |= table.clauses().any(is_foreign);
            let (scope, new) = (self.scope(), read_column(column, false, sql!("({})", sql)));
            let Some(relation) = scope.relations.iter_mut().find(|it| it.name == name) else {
                continue;
            };
            let old = relation.columns[position].value.sql.clone();
            let unqualified = scope
                .columns
                .iter_mut()
                .filter(|it| it.is_named(&column.name) && it.value.sql == old);
            for field in unqualified.chain([&mut relation.columns[position]]) {
                // A second use would compute another value.
                match sql.is_volatile() {
                    true => field.name.clear(),
                    false => {
                        field.value = Typed {
                            is_never_null: false,
                            ..new.clone()
                        }
                    }
                }
            }
            values.retain(|(name, _)| *name != quoted(&column.name));
            values.push((quoted(&column.name), sql));
        }
        let mut changes = changes(values, prefix);
        for column in table.columns.iter().filter(|it| it.extras.updates_time) {
            let name = quoted(&column.name);
            if changes.values.iter().all(|it| it.0 != name) {
                let places = Value::Integer(column.ty.places().unwrap_or(0).into());
                let now = self.mysql_call("now", vec![Typed::constant(places, super::integer(0).ty)])?;
                let sql = sql!("iif({}, {}, {}{})", changes.differs, now.sql, prefix, name);
                changes.values.push((name, sql));
            }
        }
        Ok(changes)
    }

    fn mysql_update(&mut self, update: &Update) -> Result<Sql> {
        self.plan.counting = Counting::Update;
        if matches!(update.table.relation, ast::TableFactor::Table { .. })
            && update.table.joins.is_empty()
            && update.limit.is_none()
        {
            let (table, name) = self.named_target(&update.table)?;
            self.enter_target(table, &name)?;
            self.plan.written_tables.push(table.name.clone());
            self.write_order(&update.order_by)?;
            let (filter, target) = (self.filter(update.selection.as_ref())?, quoted(&table.name));
            let changes = self
                .mysql_changes(table, &name, &format!("{target}."), &update.assignments)?
                .to_sql(self.environment.is_none());
            // Only with FROM does SQLite compute all new values first.
            let from = if changes.facts().has_query {
                " FROM (SELECT 1)"
            } else {
                ""
            };
            return Ok(sql!("UPDATE {} SET {}{}{}", target, changes, from, filter));
        }
        let selection = Selection {
            from: std::slice::from_ref(&update.table),
            filter: update.selection.as_ref(),
            order: &update.order_by,
            limit: update.limit.as_ref(),
        };
        let first = update
            .assignments
            .first()
            .map(column_of)
            .transpose()?
            .map(parts_of)
            .unwrap_or_default();
        let (table, name, prefix, rest) = self.select_rows(&selection, &|relation| match &first[..] {
            [.., name, _] => relation.name == *name,
            other => relation
                .columns
                .iter()
                .any(|it| other.iter().any(|name| it.is_named(name))),
        })?;
        let mut changes = self.mysql_changes(table, &name, &prefix, &update.assignments)?;
        let mut items = vec![sql!("{}_rowid_ AS id", prefix)];
        let values = changes.values.iter_mut().map(|it| &mut it.1);
        for (sql, number) in values.chain([&mut changes.differs]).zip(1..) {
            items.push(sql!(
                "{} AS c{}",
                std::mem::replace(sql, sql!("_new.c{}", number)),
                number
            ));
        }
        let (target, items) = (quoted(&table.name), list(items));
        Ok(sql!(
            "UPDATE {} SET {} FROM (SELECT {}{}) AS _new WHERE {}._rowid_ = _new.id",
            target,
            changes.to_sql(self.environment.is_none()),
            items,
            rest,
            target
        ))
    }

    /// The steps of a DELETE from several tables. A kept step finds all rows first.
    fn mysql_delete_several(&mut self, delete: &Delete, with: &[Sql]) -> Result<Option<Vec<String>>> {
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let (names, from) = match &delete.using {
            Some(using) => (Vec::from_iter(from.iter().map(target_name)), using),
            None => (
                delete
                    .tables
                    .iter()
                    .filter_map(|name| parts_of(name).pop())
                    .collect(),
                from,
            ),
        };
        if names.len() < 2 {
            return Ok(None);
        }
        let rest = sql!(
            " FROM {}{}",
            self.from(from)?,
            self.filter(delete.selection.as_ref())?
        );
        let (mut tables, mut rowids) = (Vec::new(), Vec::new());
        for name in &names {
            let relation = self
                .scope()
                .relations
                .iter()
                .find(|relation| relation.name == *name);
            let found = relation.and_then(|relation| relation.table.clone().zip(relation.prefix.clone()));
            let (table, prefix) = found.ok_or_else(|| {
                Error::new(
                    state::UNKNOWN_TABLE,
                    format_args!("Unknown table '{name}' in MULTI DELETE"),
                )
            })?;
            tables.push(table);
            rowids.push(format!("{prefix}_rowid_"));
        }
        self.plan.written_tables.clone_from(&tables);
        self.note_cascades();
        let with = with_clause(&self.all_shared(with.to_vec()));
        let rows = self.keep(sql!("{}SELECT json_array({}){}", with, list(rowids), rest))?;
        (self.plan.tag, self.plan.counting) = ("DELETE", Counting::Steps);
        let step = |(index, table): (usize, &String)| {
            format!(
                "DELETE FROM {} WHERE _rowid_ IN (SELECT value ->> {index} FROM {rows})",
                quoted(table)
            )
        };
        Ok(Some(tables.iter().enumerate().map(step).collect()))
    }

    fn mysql_delete(&mut self, delete: &Delete) -> Result<Sql> {
        let (FromTable::WithFromKeyword(from) | FromTable::WithoutKeyword(from)) = &delete.from;
        let (wanted, from) = match (&delete.tables[..], &from[..], &delete.using) {
            ([], [only], None) if delete.limit.is_none() => {
                let (table, name) = self.named_target(only)?;
                self.enter_target(table, &name)?;
                self.plan.written_tables.push(table.name.clone());
                self.write_order(&delete.order_by)?;
                return Ok(sql!(
                    "DELETE FROM {}{}",
                    quoted(&table.name),
                    self.filter(delete.selection.as_ref())?
                ));
            }
            ([], [only], None) => (self.named_target(only)?.1, from),
            ([name], _, None) => (
                name.0
                    .last()
                    .and_then(|it| it.as_ident())
                    .map(name_of)
                    .unwrap_or_default(),
                from,
            ),
            ([], [only], Some(using)) => (target_name(only), using),
            _ => return Err(unsupported("the statement", delete)),
        };
        let selection = Selection {
            from,
            filter: delete.selection.as_ref(),
            order: &delete.order_by,
            limit: delete.limit.as_ref(),
        };
        let (table, _, prefix, rest) = self.select_rows(&selection, &|relation| relation.name == wanted)?;
        Ok(sql!(
            "DELETE FROM {} WHERE _rowid_ IN (SELECT {}_rowid_{})",
            quoted(&table.name),
            prefix,
            rest
        ))
    }

    /// Returns the table that `is_target` selects, its name in the statement, the prefix of its columns, and
    /// the clauses of a query that finds each of its rows once.
    fn select_rows(
        &mut self,
        selection: &Selection<'_>,
        is_target: &dyn Fn(&Relation) -> bool,
    ) -> Result<(&'a Table, String, String, Sql)> {
        let mut rest = sql!(" FROM {}", self.from(selection.from)?);
        rest += &self.filter(selection.filter)?;
        let (schema, relations) = (self.schema, &self.scope().relations);
        let target = match Vec::from_iter(relations.iter().filter(|it| is_target(it)))[..] {
            [only] => (only.table.as_ref().and_then(|it| schema.get(it)))
                .zip(only.prefix.as_ref())
                .map(|it| (it, only)),
            _ => None,
        };
        let Some(((table, prefix), relation)) = target.filter(|it| it.0.0.position("_rowid_").is_none())
        else {
            return Err(Error::unsupported(
                "a write whose target is not exactly one of its tables",
            ));
        };
        let (name, prefix) = (relation.name.clone(), prefix.clone());
        if relations.len() > 1 {
            if selection.limit.is_some() || !selection.order.is_empty() {
                let message = "Incorrect usage of ORDER BY or LIMIT in a write with several tables";
                return Err(Error::new(state::WRONG_USAGE, message));
            }
            rest += &sql!(" GROUP BY {}_rowid_", prefix);
        }
        let sorts = self.write_order(selection.order)?;
        rest += &ordered(Rows::default(), &sorts, selection.order, self.dialect)?.rest;
        if let Some(limit) = selection.limit {
            rest += &sql!(" LIMIT {}", self.count(limit, "LIMIT", "-1")?);
        }
        self.plan.written_tables.push(table.name.clone());
        Ok((table, name, prefix, rest))
    }
}

fn changes(values: Vec<(String, Sql)>, prefix: &str) -> Changes {
    let differs = |(name, sql): &(String, Sql)| match sql.is_volatile() {
        true => sql!("1"),
        false => sql!("({}{} COLLATE BINARY IS NOT {})", prefix, name, sql),
    };
    Changes {
        differs: any_of(&Vec::from_iter(values.iter().map(differs))),
        values,
    }
}
