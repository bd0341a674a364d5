//! A SELECT from its result list to its ORDER BY.

use super::compare::{check_ordered, key, sort_term};
use crate::dialect::Item;
use crate::postgres::call::zipped;
use crate::tree::{Sql, sql};

use super::query::leaves;
use super::{Analyzer, Field, Rows, Typed, scope};
use crate::Dialect;
use crate::reader::{given_name, name_of, parts_of, unsupported};
use crate::tree::list;
use orion_sql_types::{Base, Error, Result, state};
use sqlparser::ast::{
    self, Distinct, Expr, GroupByExpr, NamedWindowExpr, OrderByExpr, OrderBySort, Query, Select, SelectItem,
    SelectItemQualifiedWildcardKind as Qualifier,
};
use std::ops::Range;

/// The item of the result list that a term of ORDER BY or GROUP BY names by its number or its name.
pub(crate) fn named_item(items: &[Field], expr: &Expr, clause: &str) -> Result<Option<usize>> {
    match expr {
        Expr::Nested(inner) => named_item(items, inner, clause),
        Expr::Identifier(name) => {
            let mut found = items
                .iter()
                .enumerate()
                .filter(|(_, item)| item.is_named(&name_of(name)));
            let first = found.next();
            match found.all(|(_, other)| first.is_some_and(|(_, first)| first.value.sql == other.value.sql)) {
                true => Ok(first.map(|(index, _)| index)),
                false => Err(Error::new(
                    state::AMBIGUOUS_COLUMN,
                    format_args!("{clause} \"{name}\" is ambiguous"),
                )),
            }
        }
        Expr::Value(value) if !matches!(value.value, ast::Value::Placeholder(_)) => {
            let number = value
                .to_string()
                .parse::<usize>()
                .ok()
                .filter(|number| (1..=items.len()).contains(number));
            let missing = || {
                Error::new(
                    state::INVALID_COLUMN_REFERENCE,
                    format_args!("{clause} position {value} is not in select list"),
                )
            };
            Ok(Some(number.ok_or_else(missing)? - 1))
        }
        _ => Ok(None),
    }
}

fn check_clauses(select: &Select) -> Result<()> {
    let has_others = select.top.is_some()
        || select.exclude.is_some()
        || select.prewhere.is_some()
        || select.qualify.is_some()
        || select.value_table_mode.is_some()
        || select.lateral_views.len() + select.connect_by.len() + select.cluster_by.len() > 0
        || select.distribute_by.len() + select.sort_by.len() > 0;
    match select.into {
        Some(_) => Err(Error::unsupported("SELECT INTO")),
        None if has_others => Err(unsupported("the query", select)),
        None => Ok(()),
    }
}

impl Analyzer<'_> {
    /// Analyzes a SELECT in the current scope, which must be new. `limited` has the LIMIT of its rows.
    pub(crate) fn select(
        &mut self,
        select: &Select,
        order: &[OrderByExpr],
        limited: Option<&Query>,
    ) -> Result<Rows> {
        check_clauses(select)?;
        let mut from = self.from(&select.from)?;
        self.dialect.begin_select(self, select);
        let mut filter = select
            .selection
            .as_ref()
            .map(|it| self.row_condition(it, "WHERE"))
            .transpose()?;
        for ast::NamedWindowDefinition(name, window) in &select.named_window {
            let NamedWindowExpr::WindowSpec(window) = window else {
                return Err(unsupported("the window", name));
            };
            let window = self.inherited(window)?;
            self.scope().named_windows.push((name_of(name), window));
        }
        let GroupByExpr::Expressions(terms, _) = &select.group_by else {
            return Err(Error::unsupported("GROUP BY ALL"));
        };
        let mut groups = self.groups(terms, &select.projection)?;
        self.scope().uses.clear();
        self.scope().groups = groups.iter().map(|group| group.sql.clone()).collect();

        (self.scope().allows_aggregates, self.scope().allows_windows) = (true, true);
        // pg_dump changes a setting for each row of a query of the catalog.
        let is_of_catalog = !self.plan.reads_tables
            && !self.catalog.is_empty()
            && select.distinct.is_none()
            && order.is_empty();
        let mut items = self.items(&select.projection, select.from.is_empty() || is_of_catalog)?;
        if self.rules().sees_result_list && (select.having.is_some() || !order.is_empty()) {
            self.scope().items = items.clone();
        }
        self.scope().allows_windows = false;
        let mut having = select
            .having
            .as_ref()
            .map(|it| self.condition(it, "HAVING"))
            .transpose()?;
        self.scope().allows_windows = true;
        let is_one_row = groups.is_empty() && self.scope().aggregates > 0;
        let uses = self.scope().uses.len();
        let sorts = order
            .iter()
            .map(|term| self.term(&mut items, &term.expr, "ORDER BY"))
            .collect::<Result<Vec<_>>>()?;
        // MySQL ignores the order of a single row.
        if is_one_row && self.rules().sees_result_list {
            self.scope().uses.truncate(uses);
        }
        let distinct_on = match &select.distinct {
            Some(Distinct::On(terms)) => terms
                .iter()
                .map(|term| self.term(&mut items, term, "DISTINCT ON"))
                .collect::<Result<_>>()?,
            _ => Vec::new(),
        };
        // In MySQL, HAVING alone does not make one group of all rows.
        if self.rules().sees_result_list && groups.is_empty() && self.scope().aggregates == 0 {
            filter = [filter, having.take()]
                .into_iter()
                .flatten()
                .reduce(|a, b| sql!("{} AND {}", a, b));
        }
        let is_grouped = !groups.is_empty() || having.is_some() || self.scope().aggregates > 0;
        if is_grouped && !self.scope().uses.is_empty() {
            self.dialect.complete_groups(self, select);
        }
        if is_grouped {
            self.check_grouped()?;
        }
        let sets = std::mem::take(&mut self.scope().sets);
        if !sets.is_empty() {
            if is_grouped || self.scope().windows > 0 {
                return Err(Error::unsupported(
                    "a set-returning function in the result list of a query with aggregates or windows",
                ));
            }
            from += &sql!(
                "{}{} AS {}",
                if from.is_empty() { "" } else { " CROSS JOIN " },
                zipped(&sets),
                self.sets_alias()
            );
        }

        let keeps_rows = !is_grouped
            && sets.is_empty()
            && self.scope().windows == 0
            && matches!(select.distinct, None | Some(Distinct::All));
        let is_ascending = |term: &OrderByExpr| {
            matches!(term.options.sort, None | Some(OrderBySort::Asc))
                && term.options.nulls_first != Some(true)
        };
        if let Some(query) = limited.filter(|_| keeps_rows && !self.scope().searches.is_empty())
            && order.first().is_some_and(is_ascending)
            && let Some(count) = self.rows_needed(query)?
            && let Some(nearest) =
                self.nearest_rows(&sorts[0].sql, sorts.len() > 1, &from, filter.as_ref(), &count)
        {
            filter = Some(Sql::joined(" AND ", filter.into_iter().chain([nearest])));
        }

        let is_single = sets.is_empty() && (from.is_empty() || (is_grouped && groups.is_empty()));
        // SQLite would take an integer for the number of a column.
        groups
            .iter_mut()
            .filter(|group| group.value().is_some())
            .for_each(|group| *group = Typed::boolean(sql!("NULL")));
        let groups = groups.iter().map(key).collect::<Result<Vec<_>>>()?;
        let clauses = [
            (" FROM ", Some(from)),
            (" WHERE ", filter),
            (" GROUP BY ", Some(list(&groups))),
            (" HAVING ", having),
        ];
        let clauses = clauses
            .into_iter()
            .filter_map(|(keyword, sql)| Some(sql!("{}{}", keyword, sql.filter(|sql| !sql.is_empty())?)));
        let mut rows = Rows {
            is_single,
            ..Rows::new(items, Sql::joined("", clauses))
        };
        if is_grouped && groups.is_empty() {
            // One row needs no order. SQLite makes it only for an aggregate in the result list, which the
            // query around this one may drop.
            let count = rows.items.len();
            if leaves(&rows.items)
                .iter()
                .all(|value| !value.sql.facts().has_count)
            {
                rows = self.settle_rows(rows)?;
                rows.items
                    .push(Field::new("", Typed::new(sql!("count(*)"), Base::Int8.ty())));
                rows = rows.wrapped();
                rows.items.truncate(count);
            }
            return Ok(rows);
        }
        match &select.distinct {
            Some(Distinct::On(_)) => self.distinct_on(rows, distinct_on, sorts, order),
            Some(Distinct::Distinct) => self.distinct(rows, &sorts, order),
            Some(Distinct::All) | None => ordered(rows, &sorts, order, self.dialect),
        }
    }

    /// A name in GROUP BY is first that of a column, and only then that of an item of the result list.
    fn groups(&mut self, terms: &[Expr], projection: &[SelectItem]) -> Result<Vec<Typed>> {
        let (mut groups, mut items) = (Vec::new(), None);
        let sees_result_list = self.rules().sees_result_list;
        for term in terms {
            let scope = self.scope();
            let names_item = match term {
                Expr::Identifier(name) => match scope::only(&scope.columns, &name_of(name)) {
                    Err(_) if sees_result_list => true,
                    column => column?.is_none(),
                },
                term => matches!(term, Expr::Value(_) | Expr::Nested(_)),
            };
            if names_item && items.is_none() {
                (scope.allows_aggregates, scope.allows_windows) = (true, true);
                items = Some(self.items(projection, false)?);
                (self.scope().allows_aggregates, self.scope().allows_windows) = (false, false);
            }
            let value = match items.as_mut().filter(|_| names_item) {
                Some(items) if !matches!(term, Expr::Nested(inner) if !matches!(**inner, Expr::Value(_))) => {
                    self.term(items, term, "GROUP BY")?
                }
                _ => self.expr(term)?,
            };
            match value.fields.is_empty() {
                true => groups.push(self.settled(value)?),
                false => groups.extend(value.fields.into_iter().map(|field| field.value)),
            }
        }
        Ok(groups)
    }

    /// The value of a term that may name an item of the result list.
    fn term(&mut self, items: &mut [Field], expr: &Expr, clause: &str) -> Result<Typed> {
        let is_constant = self.rules().sees_result_list
            && matches!(expr, Expr::Value(_))
            && crate::mysql::analyze::position_in(expr).is_none();
        let Some(index) = (if is_constant {
            None
        } else {
            named_item(items, expr, clause)?
        }) else {
            let value = self.expr(expr)?;
            return self.settled(value);
        };
        items[index].value = self.settled(items[index].value.clone())?;
        Ok(items[index].value.clone())
    }

    /// Analyzes a result list.
    pub(crate) fn items(&mut self, projection: &[SelectItem], has_no_tables: bool) -> Result<Vec<Field>> {
        let mut items = Vec::new();
        for (index, item) in projection.iter().enumerate() {
            let (expr, name) = match item {
                SelectItem::UnnamedExpr(expr) => (expr, None),
                SelectItem::ExprWithAlias { expr, alias } => (expr, Some(given_name(alias, self.dialect))),
                SelectItem::Wildcard(options) if options.to_string().is_empty() => {
                    let scope = self.scope();
                    if scope.relations.is_empty() {
                        return Err(Error::new(
                            state::SYNTAX_ERROR,
                            "SELECT * with no tables specified is not valid",
                        ));
                    }
                    let columns = scope.columns.clone();
                    columns
                        .iter()
                        .for_each(|column| drop(scope.note_use(column.clone())));
                    items.extend(columns);
                    continue;
                }
                SelectItem::QualifiedWildcard(Qualifier::ObjectName(table), options)
                    if options.to_string().is_empty() =>
                {
                    items.extend(self.whole_row(&parts_of(table).pop().unwrap_or_default())?.fields);
                    continue;
                }
                other => return Err(unsupported("the item", other)),
            };
            let uses = self.scope().uses.len();
            let item = Item {
                index,
                expr,
                alias: name,
                has_no_tables,
            };
            let field = self.dialect.item(self, item, &mut items)?;
            if field.value.value().is_some() {
                self.scope().uses.truncate(uses);
            }
            items.push(field);
        }
        Ok(items)
    }

    /// SQLite would take the value of any row for a column that is not grouped.
    fn check_grouped(&mut self) -> Result<()> {
        let (schema, scope) = (self.schema, self.scope());
        let is_grouped = |field: &Field| scope.groups.contains(&field.value.sql);
        // A grouped primary key determines the other columns of its table.
        let determined = scope.relations.iter().filter(|relation| {
            let table = relation.table.as_ref().and_then(|name| schema.get(name));
            let is_position_grouped =
                |at: Option<usize>| at.is_some_and(|at| is_grouped(&relation.columns[at]));
            table.is_some_and(|table| {
                schema
                    .primary_key(table)
                    .is_some_and(|(_, key)| key.iter().all(|name| is_position_grouped(table.position(name))))
            })
        });
        let determined: Vec<&Sql> = determined
            .flat_map(|it| &it.columns)
            .map(|column| &column.value.sql)
            .collect();
        match scope
            .uses
            .iter()
            .find(|used| !scope.groups.contains(&used.sql) && !determined.contains(&&used.sql))
        {
            Some(used) => Err(Error::new(
                state::GROUPING_ERROR,
                format_args!(
                    "column \"{}\" must appear in the GROUP BY clause or be used in an aggregate function",
                    used.name
                ),
            )),
            None => Ok(()),
        }
    }

    fn distinct(&mut self, rows: Rows, sorts: &[Typed], order: &[OrderByExpr]) -> Result<Rows> {
        let rows = self.settle_rows(rows)?;
        rows.items
            .iter()
            .try_for_each(|item| check_ordered(item.value.ty))?;
        let items = Vec::from_iter(rows.items.iter().map(|item| &item.value.sql));
        let is_selected = |sort: &Typed| match self.rules().sees_result_list {
            true => self.modes.allows_ungrouped || sort.sql.is_made_of(&items),
            false => items.contains(&&sort.sql),
        };
        if !sorts.iter().all(is_selected) {
            let message = "for SELECT DISTINCT, ORDER BY expressions must appear in select list";
            return Err(Error::new(state::INVALID_COLUMN_REFERENCE, message));
        }
        ordered(
            Rows {
                is_distinct: true,
                ..rows
            },
            sorts,
            order,
            self.dialect,
        )
    }

    /// Numbers the rows of each group in their order, and keeps the first.
    fn distinct_on(
        &mut self,
        rows: Rows,
        keys: Vec<Typed>,
        sorts: Vec<Typed>,
        order: &[OrderByExpr],
    ) -> Result<Rows> {
        let has = |values: &[Typed], value: &Typed| values.iter().any(|other| other.sql == value.sql);
        let leading = &sorts[..sorts.iter().take_while(|sort| has(&keys, sort)).count()];
        if leading.len() < sorts.len() && !keys.iter().all(|key| has(leading, key)) {
            let message = "SELECT DISTINCT ON expressions must match initial ORDER BY expressions";
            return Err(Error::new(state::INVALID_COLUMN_REFERENCE, message));
        }
        let mut rows = self.settle_rows(rows)?;
        let (count, sort_count) = (rows.items.len(), sorts.len());
        rows.items
            .extend(sorts.into_iter().chain(keys).map(|value| Field::new("", value)));
        let values = |rows: &Rows, range: Range<usize>| {
            rows.items[range]
                .iter()
                .map(|it| it.value.clone())
                .collect::<Vec<_>>()
        };
        let mut rows = rows.wrapped();
        let partition = values(&rows, count + sort_count..rows.items.len())
            .iter()
            .map(key)
            .collect::<Result<Vec<_>>>()?;
        let within = ordered(
            Rows::default(),
            &values(&rows, count..count + sort_count),
            order,
            self.dialect,
        )?
        .rest;
        let number = sql!("row_number() OVER (PARTITION BY {}{})", list(partition), within);
        rows.items
            .push(Field::new("", Typed::new(number, Base::Int8.ty())));
        let mut rows = rows.wrapped();
        rows.rest += &sql!(" WHERE _rows.c{} = 1", leaves(&rows.items).len());
        let sorts = values(&rows, count..count + sort_count);
        rows.items.truncate(count);
        ordered(rows, &sorts, order, self.dialect)
    }
}

pub(crate) fn ordered(
    mut rows: Rows,
    sorts: &[Typed],
    order: &[OrderByExpr],
    dialect: Dialect,
) -> Result<Rows> {
    let terms = sorts
        .iter()
        .zip(order)
        .filter_map(|(value, term)| sort_term(value, term, dialect).transpose());
    let terms = terms.collect::<Result<Vec<_>>>()?;
    if !terms.is_empty() {
        rows.rest += &sql!(" ORDER BY {}", list(terms));
        rows.is_ordered = true;
    }
    Ok(rows)
}
