//! The FROM clause: tables, views, subqueries, functions and joins.

use super::overload::{DEFINITIONS, Kind};
use super::query::{columns_of, leaves, rebuild, rename};
use super::scope::{Relation, Scope, only};
use super::{Analyzer, Destination, Field, Rows, Typed};
use crate::Argument;
use crate::postgres::call::{Expansion, function_name, plain_arguments, zipped};
use crate::postgres::catalog;
use crate::reader::{self, Reader, name_of, parts_of, unsupported};
use crate::schema::{Column, Table};
use crate::tree::{Sql, sql};
use crate::tree::{list, unless};
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::ast::{Expr, Join, JoinConstraint, JoinOperator, TableAlias, TableFactor, TableWithJoins};
use sqlparser::ast::{FunctionArg, ObjectName};
use std::sync::Arc;

/// The SQL of an item of FROM, and the names that it adds.
type Source = (Sql, Relation);

fn relation(name: &str, columns: Vec<Field>) -> Relation {
    Relation {
        name: name.to_owned(),
        columns,
        ..Relation::default()
    }
}

impl Analyzer<'_> {
    /// Adds the relations to the scope, and returns the clause without its keyword.
    pub(crate) fn from(&mut self, items: &[TableWithJoins]) -> Result<Sql> {
        let mut sql = Vec::new();
        for item in items {
            let joined = self.joined(item)?;
            // SQLite binds a comma as tightly as JOIN, which matters only to these.
            let keeps_right = |join: &Join| {
                matches!(
                    join.join_operator,
                    JoinOperator::Right(_) | JoinOperator::RightOuter(_) | JoinOperator::FullOuter(_)
                )
            };
            sql.push(if !sql.is_empty() && item.joins.iter().any(keeps_right) {
                sql!("({})", joined)
            } else {
                joined
            });
        }
        Ok(list(sql))
    }

    fn joined(&mut self, item: &TableWithJoins) -> Result<Sql> {
        use JoinOperator::*;
        let start = self.scope().position();
        let mut sql = self.factor(&item.relation)?;
        for join in &item.joins {
            let (keyword, constraint) = match &join.join_operator {
                Join(JoinConstraint::None) | Inner(JoinConstraint::None) if !self.rules().joins_from_left => {
                    return Err(Error::new(state::SYNTAX_ERROR, "JOIN needs ON or USING"));
                }
                Join(constraint) | Inner(constraint) | CrossJoin(constraint) | StraightJoin(constraint) => {
                    ("", constraint)
                }
                Left(constraint) | LeftOuter(constraint) => (" LEFT", constraint),
                Right(constraint) | RightOuter(constraint) => (" RIGHT", constraint),
                FullOuter(constraint) => (" FULL", constraint),
                _ => return Err(unsupported("the join", join)),
            };
            let middle = self.scope().position();
            let right = self.factor(&join.relation)?;
            let scope = self.scope();
            let end = scope.position();
            if matches!(keyword, " RIGHT" | " FULL") {
                make_nullable(scope, start, middle);
            }
            if matches!(keyword, " LEFT" | " FULL") {
                make_nullable(scope, middle, end);
            }
            let condition = match constraint {
                JoinConstraint::On(expr) => self.hiding(start, |this| this.row_condition(expr, "JOIN/ON"))?,
                JoinConstraint::Using(names) => {
                    let names: Vec<String> = names.iter().flat_map(parts_of).collect();
                    self.merge(&names, keyword, start.1, middle.1)?
                }
                JoinConstraint::Natural => {
                    let (left, right) = scope.columns[start.1..].split_at(middle.1 - start.1);
                    let shared = left
                        .iter()
                        .filter(|column| right.iter().any(|other| other.is_named(&column.name)));
                    let names: Vec<String> = shared.map(|column| column.name.clone()).collect();
                    self.merge(&names, keyword, start.1, middle.1)?
                }
                JoinConstraint::None => sql!("1"),
                JoinConstraint::UsingAlias(..) => return Err(unsupported("the join", join)),
            };
            sql += &sql!("{} JOIN {} ON {}", keyword, right, condition);
        }
        Ok(sql)
    }

    /// Replaces each pair of columns in USING with one, and returns the condition.
    fn merge(&mut self, names: &[String], keyword: &str, start: usize, middle: usize) -> Result<Sql> {
        let mut right = self.scope().columns.split_off(middle);
        let mut left = self.scope().columns.split_off(start);
        let (mut tests, mut names) = (vec![sql!("1")], names.to_vec());
        if self.rules().joins_from_left {
            if keyword == " RIGHT" {
                std::mem::swap(&mut left, &mut right);
            }
            names.sort_by_key(|name| left.iter().position(|column| column.is_named(name)));
        }
        for name in &names {
            let take = |side: &mut Vec<Field>| {
                let missing = || {
                    Error::new(
                        state::UNDEFINED_COLUMN,
                        format_args!("column \"{name}\" of USING does not exist on both sides"),
                    )
                };
                let field = only(side, name)?.cloned().ok_or_else(missing)?;
                side.retain(|other| !other.is_named(name));
                Ok(field)
            };
            let (first, second): (Field, Field) = (take(&mut left)?, take(&mut right)?);
            tests.push(self.compare("=", first.value.clone(), second.value.clone())?.sql);
            let mut both = self.unify(vec![first.value.clone(), second.value], "JOIN/USING")?;
            let value = match keyword {
                " FULL" => Typed::new(sql!("coalesce({}, {})", both[0].sql, both[1].sql), both[0].ty),
                _ if self.rules().joins_from_left => first.value.clone(),
                _ => both.remove(usize::from(keyword == " RIGHT")),
            };
            self.scope().columns.push(Field { value, ..first });
        }
        self.scope().columns.extend(left.into_iter().chain(right));
        Ok(Sql::joined(" AND ", tests))
    }

    fn factor(&mut self, factor: &TableFactor) -> Result<Sql> {
        let (alias, (sql, mut relation)) = match factor {
            TableFactor::Table {
                name,
                alias,
                args: None,
                with_hints,
                version: None,
                sample: None,
                partitions,
                ..
            } if with_hints.is_empty() && partitions.is_empty() => (alias, self.table(name)?),
            // Every dialect has the table functions of `orion-functions`.
            TableFactor::Table {
                name,
                alias,
                args: Some(call),
                with_ordinality: false,
                ..
            } if !self.rules().has_table_functions
                && let name = name.to_string().to_ascii_lowercase()
                && DEFINITIONS
                    .get(&name)
                    .is_some_and(|all| all[0].kind == Kind::Table) =>
            {
                (
                    alias,
                    self.function_rows(&name, plain_arguments(&call.args)?, false, alias)?,
                )
            }
            other @ (TableFactor::Table { .. }
            | TableFactor::Function { .. }
            | TableFactor::UNNEST { .. })
                if !self.rules().has_table_functions =>
            {
                return Err(unsupported("in FROM, the item", other));
            }
            TableFactor::Table {
                name,
                alias,
                args: Some(call),
                with_ordinality,
                ..
            } => (
                alias,
                self.any_function_rows(name, &call.args, *with_ordinality, alias)?,
            ),
            TableFactor::Function {
                name,
                args,
                with_ordinality,
                alias,
                ..
            } => (
                alias,
                self.any_function_rows(name, args, *with_ordinality, alias)?,
            ),
            TableFactor::UNNEST {
                alias,
                array_exprs,
                with_offset: false,
                with_ordinality,
                ..
            } => (
                alias,
                self.function_rows("unnest", array_exprs.iter().collect(), *with_ordinality, alias)?,
            ),
            TableFactor::Derived {
                lateral: true,
                subquery,
                alias,
                sample: None,
            } => {
                let rows = self.query(subquery)?;
                (alias, self.lateral(rows)?)
            }
            TableFactor::Derived {
                lateral: false,
                subquery,
                alias,
                sample: None,
            } => {
                let all = self.scope().position();
                let rows = self.hiding(all, |this| this.query(subquery))?;
                (alias, self.derived("", rows)?)
            }
            TableFactor::NestedJoin {
                table_with_joins,
                alias: None,
            } => {
                return Ok(sql!("({})", self.deeper(|this| this.joined(table_with_joins))?));
            }
            other => return Err(unsupported("in FROM, the item", other)),
        };
        if let Some(alias) = alias {
            relation.name = name_of(&alias.name);
            rename(&mut relation.columns, alias, self.dialect)?;
        }
        if self.rules().names_relations {
            let table = alias
                .as_ref()
                .map(|it| &it.name.value)
                .or(relation.table.as_ref());
            let table = table.unwrap_or(&relation.name);
            (relation.columns.iter_mut()).for_each(|it| (it.ignores_case, it.table) = (true, table.clone()));
        }
        let bit = crate::tree::scope_bit(self.scopes.len());
        for column in relation
            .columns
            .iter_mut()
            .filter(|column| column.value.sql.facts().scopes & bit == 0)
        {
            column.value.sql = column.value.sql.clone().noting(|facts| facts.scopes |= bit);
        }
        self.scope().add(relation).map(|()| sql)
    }

    fn derived(&mut self, name: &str, rows: Rows) -> Result<Source> {
        let (rows, alias) = (self.settle_rows(rows)?, self.new_alias());
        Ok((
            sql!("{} AS {}", rows.to_subquery(), alias),
            relation(name, columns_of(&rows.items, &alias, self.scopes.len())),
        ))
    }

    /// In SQLite only a table function can use the tables before it, so the rows pass through an array.
    fn lateral(&mut self, rows: Rows) -> Result<Source> {
        let (rows, alias) = (self.settle_rows(rows)?, self.new_alias());
        let inner = columns_of(&rows.items, "_rows", 0);
        if leaves(&inner).iter().any(|value| value.ty.is(Base::Dynamic)) {
            return Err(super::compare::untyped());
        }
        let row = list(
            leaves(&inner)
                .into_iter()
                .map(|value| self.element_sql(value))
                .collect::<Vec<_>>(),
        );
        let columns = rebuild(&inner, &mut 0, &mut |number, value| {
            self.of_element(sql!("({}.value ->> {})", alias, number - 1), value.ty)
        });
        let array = sql!(
            "(SELECT json_group_array(json_array({})) FROM {} AS _rows)",
            row,
            rows.to_subquery()
        );
        Ok((sql!("json_each({}) AS {}", array, alias), relation("", columns)))
    }

    fn any_function_rows(
        &mut self,
        name: &ObjectName,
        arguments: &[FunctionArg],
        is_numbered: bool,
        given: &Option<TableAlias>,
    ) -> Result<Source> {
        let Some((routine, arguments)) = self.choose_routine(name, arguments)? else {
            return self.function_rows(
                &function_name(name)?,
                plain_arguments(arguments)?,
                is_numbered,
                given,
            );
        };
        let alias = self.new_alias();
        let (sql, columns) = self.routine_rows(routine, &arguments, &alias)?;
        Ok(named_rows(
            self.schema.split(&routine.name).1,
            sql,
            columns,
            &alias,
            is_numbered,
            given,
        ))
    }

    fn function_rows(
        &mut self,
        name: &str,
        arguments: Vec<&Expr>,
        is_numbered: bool,
        given: &Option<TableAlias>,
    ) -> Result<Source> {
        let alias = self.new_alias();
        if let Some((sql, columns)) = self.record_rows(name, &arguments, given.as_ref(), &alias)? {
            return Ok(named_rows(name, sql, columns, &alias, is_numbered, given));
        }
        let arguments = self.exprs(arguments)?;
        let is_whole = |value: &Typed| value.ty.base.is_integer() || value.ty.is(Base::Unknown);
        let kind = DEFINITIONS.get(name).map(|it| it[0].kind);
        let (sql, columns) = if name == "generate_series" && !is_numbered && arguments.iter().all(is_whole) {
            // SQLite's own function needs no memory for a long series.
            let (choice, mut arguments) = self.resolve(name, arguments)?;
            if let Some(Typed { sql, .. }) = arguments.get_mut(2) {
                *sql = unless(
                    sql!("{} = 0", *sql),
                    state::INVALID_PARAMETER_VALUE,
                    "step size cannot equal zero",
                    &*sql,
                );
            }
            let value = Typed::new(sql!("{}.value", alias), choice.parameters[0]);
            (
                sql!("generate_series({})", list(arguments.iter().map(|it| &it.sql))),
                vec![Field::new("", value)],
            )
        } else if name == "regexp_matches" {
            let texts = self.match_texts(arguments)?;
            let text = self.of_element(sql!("({}.value ->> 0)", alias), Base::Text.ty());
            let groups = self.coerce(text, texts.ty, orion_sql_types::cast::Context::Explicit)?;
            (zipped(&[texts.sql]), vec![Field::new("", groups)])
        } else if kind == Some(Kind::Table) && !is_numbered {
            self.table_function(name, arguments, &alias)?
        } else if kind != Some(Kind::Rows) {
            let value = self.call(name, arguments)?;
            if value.ty.is(Base::Dynamic) {
                return Err(super::compare::untyped());
            }
            let column = self.of_element(sql!("({}.value ->> 0)", alias), value.ty);
            (
                sql!("json_each(json_array(json_array({})))", self.element_sql(&value)),
                vec![Field::new("", column)],
            )
        } else {
            let mut arrays = match name {
                "unnest" => arguments
                    .into_iter()
                    .map(|it| self.arrays(name, vec![it]))
                    .collect::<Result<Vec<_>>>()?
                    .concat(),
                _ => self.arrays(name, arguments)?,
            };
            let sql = zipped(
                &arrays
                    .iter()
                    .map(|array| array.value.sql.clone())
                    .collect::<Vec<_>>(),
            );
            for (index, array) in arrays.iter_mut().enumerate() {
                array.value =
                    self.of_element(sql!("({}.value ->> {})", alias, index), array.value.ty.element());
            }
            (sql, arrays)
        };
        Ok(named_rows(name, sql, columns, &alias, is_numbered, given))
    }

    /// The call of one of SQLite's table functions, and its columns.
    fn table_function(
        &mut self,
        name: &str,
        arguments: Vec<Typed>,
        alias: &str,
    ) -> Result<(Sql, Vec<Field>)> {
        let (choice, arguments) = self.resolve(name, arguments)?;
        let column = |column: &str| {
            let (name, ty) = column.split_once(' ').expect("a column has a type");
            let ty = match ty.strip_prefix("like $").and_then(|it| it.parse::<usize>().ok()) {
                // A literal can be narrower than the nodes that it leads to.
                Some(number) if choice.parameters[number - 1].base.is_integer() => Base::Int8.ty(),
                Some(number) => choice.parameters[number - 1].plain(),
                None => Type::parse(ty).expect("the type is known"),
            };
            Field::new(name, Typed::new(sql!("{}.{}", alias, name), ty))
        };
        let columns = choice.definition.body.split(", ").map(column).collect();
        Ok((
            sql!("{}({})", name, list(arguments.iter().map(|it| &it.sql))),
            columns,
        ))
    }

    fn table(&mut self, written: &ObjectName) -> Result<Source> {
        let path = &parts_of(written);
        let name = path.last().cloned().unwrap_or_default();
        let entry = self.dialect.catalog_entry(path, self.expansion.is_some());
        let has_postgis = || self.rules().has_table_functions && self.schema.find(path).is_none();
        let entry = entry.or_else(|| catalog::of_postgis(path).filter(|_| has_postgis()));
        let shared = self
            .shared
            .iter_mut()
            .rev()
            .find(|shared| path.len() == 1 && shared.name == name && self.expansion.is_none());
        let oid = entry
            .filter(|_| shared.is_none())
            .map(|entry| catalog::oid_of(entry.name));
        let shared = match (shared, entry) {
            (Some(shared), _) => {
                shared.uses += 1;
                shared.clone()
            }
            (None, Some(entry)) => self.catalog_relation(entry)?,
            (None, None)
                if self.schema.find(path).is_none()
                    && let Ok(counter) = self
                        .schema
                        .name_of(path)
                        .and_then(|name| self.schema.counter_named(&name)) =>
            {
                let last = self.procedure(
                    crate::routine::READ,
                    "pg_sequence_last_value",
                    [crate::sql::string(&self.schema.full_path(&counter.name))],
                );
                let next = self.procedure(
                    crate::routine::READ,
                    "last_value",
                    [crate::sql::string(&self.schema.full_path(&counter.name))],
                );
                let columns = [
                    ("last_value", next, Base::Int8),
                    ("log_cnt", sql!("0"), Base::Int8),
                    ("is_called", sql!("({} NOT NULL)", last), Base::Bool),
                ];
                let items = columns.map(|(name, sql, base)| Field::new(name, Typed::new(sql, base.ty())));
                return self.derived(&name, Rows::new(items.into(), Sql::default()));
            }
            (None, None) => {
                let table = self.schema.table(path)?;
                self.note_name(written, table.oid, &table.name);
                return self.stored_table(table, name);
            }
        };
        let alias = self.new_alias();
        Ok((
            sql!("{} AS {}", shared.sql_name, alias),
            Relation {
                oid,
                ..relation(&name, columns_of(&shared.columns, &alias, self.scopes.len()))
            },
        ))
    }

    fn stored_table(&mut self, table: &Table, name: String) -> Result<Source> {
        let view = table.view.as_ref();
        self.plan.reads_tables = true;
        if let Some(view) = view.filter(|_| self.schema.has_hidden_calls()) {
            self.plan.needs_context = true;
            if crate::schema::tokens::words(&view.query)
                .iter()
                .any(|word| word == crate::routine::WRITE)
            {
                self.note_effect(crate::Effect::Writes);
            }
        }
        if let Some((zone, source)) = view.and_then(|view| view.zone.as_ref().zip(view.source.as_ref())) {
            self.uses_zone = true;
            // The stored query is for the time zone of the connection that created it.
            if zone != self.zone.name() {
                let mut rows = self.apart(source, None)?;
                rows.items.truncate(table.columns.len());
                rows.items
                    .iter_mut()
                    .zip(&table.columns)
                    .for_each(|(item, column)| item.name.clone_from(&column.name));
                return self.derived(&name, rows);
            }
        }
        let alias = self.new_alias();
        let relation = self.relation_of(table, table_columns(self.schema, table), &format!("{alias}."));
        if relation.columns.is_empty() {
            return Err(Error::new(
                state::UNDEFINED_TABLE,
                format_args!("SQLite cannot read the columns of \"{name}\""),
            ));
        }
        Ok((
            sql!("{} AS {}", self.unchanged(table)?, alias),
            Relation { name, ..relation },
        ))
    }

    /// Analyzes the query of a view, which sees nothing of the statement.
    fn apart(&mut self, source: &str, expansion: Option<Expansion>) -> Result<Rows> {
        let schema = self.schema;
        self.isolated(|this| {
            // The catalog shows names as the client's search path needs them.
            if expansion.is_some() {
                (this.expansion, this.schema) = (expansion, schema);
            }
            reader::read(source, |reader| this.query(&*reader.query()?))
        })
    }

    fn catalog_relation(&mut self, entry: catalog::Entry) -> Result<super::query::Shared> {
        if let Some((known, _)) = self.catalog.iter().find(|(known, _)| known.name == entry.name) {
            return Ok(known.clone());
        }
        let rows = match entry.content {
            catalog::Content::Query(source) => self.apart(
                source,
                Some(Expansion {
                    arguments: Vec::new(),
                    decoration: None,
                }),
            )?,
            catalog::Content::Rows(index, columns) => {
                let json = self.argument(Argument::Text(Arc::clone(&self.schema.catalog()[index])))?;
                let item = |((name, ty), index)| {
                    Field::new(name, Typed::new(sql!("(_each.value ->> {})", index), ty))
                };
                Rows::new(
                    catalog::columns(columns).zip(0_usize..).map(item).collect(),
                    sql!(" FROM json_each({}) AS _each", json),
                )
            }
        };
        if self.destination == Destination::Schema {
            self.argument(Argument::Session)?;
        }
        let rows = self.settle_rows(rows)?;
        let shared = self.new_shared(entry.name.to_owned(), rows.items.clone());
        self.catalog.push((
            shared.clone(),
            sql!("{} AS MATERIALIZED ({})", shared.sql_name, rows.to_sql()),
        ));
        Ok(shared)
    }
}

/// Names the rows of a function.
fn named_rows(
    name: &str,
    sql: Sql,
    mut columns: Vec<Field>,
    alias: &str,
    is_numbered: bool,
    given: &Option<TableAlias>,
) -> Source {
    let label = given
        .as_ref()
        .filter(|_| columns.len() == 1)
        .map_or(name.to_owned(), |alias| name_of(&alias.name));
    columns
        .iter_mut()
        .filter(|column| column.name.is_empty())
        .for_each(|column| column.name.clone_from(&label));
    columns.extend(is_numbered.then(|| {
        Field::new(
            "ordinality",
            Typed::new(sql!("({}.key + 1)", alias), Base::Int8.ty()),
        )
    }));
    let relation = Relation {
        is_value: columns.len() == 1,
        ..relation(name, columns)
    };
    (sql!("{} AS {}", sql, alias), relation)
}

/// The columns of a table or a view. A view in SQLite's dialect is typed as if it were in PostgreSQL's, where
/// that is possible. Its values are SQLite's all the same.
pub(crate) fn table_columns<'t>(schema: &crate::Schema, table: &'t Table) -> &'t [Column] {
    let Some(view) = table
        .view
        .as_ref()
        .filter(|view| view.source.is_none() && !table.columns.is_empty())
    else {
        return &table.columns;
    };
    view.typed.get_or_init(|| {
        let zone = orion_sql_types::Zone::default();
        let mut analyzer = Analyzer::new(schema, &zone, Destination::Schema, Vec::new());
        analyzer.dialect = &crate::Postgres;
        // SQLite has described the view, so it does not use itself.
        let rows = reader::read(&view.query, |reader: &mut Reader| {
            analyzer.query(&*reader.query()?)
        });
        let items = rows
            .map(|rows| rows.items)
            .ok()
            .filter(|items| items.len() == table.columns.len());
        let mut columns = table.columns.clone();
        for (column, item) in columns.iter_mut().zip(items.into_iter().flatten()) {
            column.ty = match item.value.ty {
                ty if ty.is(Base::Unknown) => Base::Text.ty(),
                ty if !column.declared.is_empty() => ty,
                ty if ty.scalar().is_some_and(Base::is_integer) => Base::Int8.ty(),
                ty if ty.is_array() || ty.base == Base::Interval || ty.base >= Base::Record => column.ty,
                ty => ty.plain(),
            };
        }
        columns
    })
}

/// Marks the relations and columns between two positions as the side of an outer join that may be missing.
fn make_nullable(scope: &mut Scope, from: (usize, usize), to: (usize, usize)) {
    for relation in &mut scope.relations[from.0..to.0] {
        let witness = relation.columns.iter().find(|column| column.value.is_never_null);
        relation
            .witness
            .get_or_insert(witness.map(|column| column.value.sql.clone()));
    }
    let columns = scope.relations[from.0..to.0]
        .iter_mut()
        .flat_map(|relation| &mut relation.columns);
    columns
        .chain(&mut scope.columns[from.1..to.1])
        .for_each(|column| column.value.is_never_null = false);
}
