//! A query: its common table expressions, set operations, VALUES and limits.

use super::Origin;
use crate::tree::{Part, Sql, sql};

use super::compare::{check_ordered, sort_term};
use super::{Analyzer, Field, Typed};
use crate::reader::{given_name, name_of, unsupported};
use crate::tree::{list, unless};
use crate::{Column, Dialect, Effect};
use orion_sql_types::cast::Context;

use orion_sql_types::{Base, Error, Result, Type, Value, state};
use sqlparser::ast::{
    Cte, CteAsMaterialized, Expr, LimitClause, NonBlock, OrderByExpr, OrderByKind, Query, SetExpr,
    SetOperator, SetQuantifier, TableAlias, With,
};

/// A SELECT whose result list can still change. Its columns are named `c1`, `c2` and so on in SQL, and a
/// record takes one for each member.
#[derive(Default)]
pub(crate) struct Rows {
    pub with: Vec<Sql>,
    pub is_distinct: bool,
    pub items: Vec<Field>,
    /// The clauses from FROM to ORDER BY.
    pub rest: Sql,
    pub is_ordered: bool,
    pub limit: Sql,
    /// Whether it cannot have more than one row.
    pub is_single: bool,
}

/// A common table expression.
#[derive(Clone)]
pub(crate) struct Shared {
    pub name: String,
    pub sql_name: String,
    pub columns: Vec<Field>,
    pub uses: usize,
}

/// The values that are columns in SQL.
pub(crate) fn leaves(fields: &[Field]) -> Vec<&Typed> {
    fields
        .iter()
        .flat_map(|it| {
            if it.value.fields.is_empty() {
                vec![&it.value]
            } else {
                leaves(&it.value.fields)
            }
        })
        .collect()
}

/// Gives each of the [`leaves`] a new value, by its number from 1.
pub(crate) fn rebuild(
    fields: &[Field],
    count: &mut usize,
    leaf: &mut dyn FnMut(usize, &Typed) -> Typed,
) -> Vec<Field> {
    let field = |field: &Field| {
        let value = match &field.value.fields[..] {
            [] => {
                *count += 1;
                leaf(*count, &field.value)
            }
            members => Typed::record(rebuild(members, count, leaf)),
        };
        Field {
            value,
            name: field.name.clone(),
            ignores_case: field.ignores_case,
            table: String::new(),
        }
    };
    fields.iter().map(field).collect()
}

/// The columns of a subquery as the query at `depth` sees them.
pub(crate) fn columns_of(fields: &[Field], alias: &str, depth: usize) -> Vec<Field> {
    rebuild(fields, &mut 0, &mut |number, value| Typed {
        is_never_null: value.is_never_null,
        members: value.members.clone(),
        origin: if matches!(value.origin, Origin::Column(..)) {
            value.origin.clone()
        } else {
            Origin::Computed
        },
        ..Typed::new(Sql::column(format!("{alias}.c{number}"), depth), value.ty)
    })
}

/// Applies the names in `alias (a, b)`.
pub(crate) fn rename(columns: &mut [Field], alias: &TableAlias, dialect: Dialect) -> Result<()> {
    // Only a function that returns records has made its columns from such a list.
    let is_retyped = |(given, column): (&sqlparser::ast::TableAliasColumnDef, &Field)| {
        given.data_type.is_some() && column.name != name_of(&given.name)
    };
    if alias.columns.len() > columns.len() || alias.columns.iter().zip(&*columns).any(is_retyped) {
        let message = format_args!(
            "\"{}\" has {} columns, which its list of names does not fit",
            alias.name,
            columns.len()
        );
        return Err(Error::new(state::INVALID_COLUMN_REFERENCE, message));
    }
    for (column, name) in columns.iter_mut().zip(&alias.columns) {
        (column.name, column.ignores_case) = (given_name(&name.name, dialect), dialect.rules().ignores_case);
    }
    Ok(())
}

pub(crate) fn with_clause(with: &[Sql]) -> Sql {
    if with.is_empty() {
        Sql::default()
    } else {
        sql!("WITH {} ", list(with))
    }
}

impl Rows {
    pub fn new(items: Vec<Field>, rest: Sql) -> Rows {
        Rows {
            items,
            rest,
            ..Rows::default()
        }
    }

    pub fn to_sql(&self) -> Sql {
        let items = leaves(&self.items)
            .into_iter()
            .zip(1..)
            .map(|(value, number)| sql!("{} AS c{}", value.collated(), number));
        let items = if self.items.is_empty() {
            sql!("NULL")
        } else {
            list(items)
        };
        let distinct = if self.is_distinct { "DISTINCT " } else { "" };
        sql!(
            "{}SELECT {}{}{}{}",
            with_clause(&self.with),
            distinct,
            items,
            self.rest,
            self.limit
        )
        .noting(|facts| (facts.has_query, facts.has_count) = (true, false))
    }

    /// The SQL for FROM. SQLite would copy a volatile expression to each place that uses its column.
    pub fn to_subquery(&self) -> Sql {
        let is_volatile =
            self.limit.is_empty() && leaves(&self.items).iter().any(|value| value.sql.is_volatile());
        sql!(
            "({}{})",
            self.to_sql(),
            if is_volatile { " LIMIT -1 OFFSET 0" } else { "" }
        )
    }

    /// A plain SELECT of these rows.
    pub fn wrapped(self) -> Rows {
        Rows {
            is_single: self.is_single,
            ..Rows::new(
                columns_of(&self.items, "_rows", 0),
                sql!(" FROM {} AS _rows", self.to_subquery()),
            )
        }
    }

    /// The same rows in a form whose result list can change without changing their number.
    pub fn without_distinct(self) -> Rows {
        if self.is_distinct { self.wrapped() } else { self }
    }
}

impl Analyzer<'_> {
    pub(crate) fn query(&mut self, query: &Query) -> Result<Rows> {
        let visible = self.shared.len();
        let rows = self.deeper(|this| this.whole_query(query));
        self.shared.truncate(visible);
        rows
    }

    fn whole_query(&mut self, query: &Query) -> Result<Rows> {
        if query.for_clause.is_some()
            || query.settings.is_some()
            || query.format_clause.is_some()
            || !query.pipe_operators.is_empty()
        {
            return Err(unsupported("the query", query));
        }
        let with = self.with(query.with.as_ref())?;
        let order = match query.order_by.as_ref().map(|order| &order.kind) {
            Some(OrderByKind::Expressions(terms)) => &terms[..],
            Some(OrderByKind::All(_)) => return Err(Error::unsupported("ORDER BY ALL")),
            None => &[],
        };
        let mut rows = match &*query.body {
            SetExpr::Select(select) => self.scoped(|this| this.select(select, order, Some(query)))?,
            body if order.is_empty() => self.body(body)?,
            body => {
                let rows = self.body(body)?;
                self.sorted(rows, order)?
            }
        };
        if let Some((limit, is_single)) = self.limit(query)? {
            if !rows.limit.is_empty() {
                rows = self.settle_rows(rows)?.wrapped();
            }
            (rows.limit, rows.is_single) = (limit, rows.is_single || is_single);
        }
        // The database's write lock replaces the row locks. Nothing is locked once it is held, so nothing
        // needs to be skipped.
        for lock in &query.locks {
            self.note_effect(Effect::Locks);
            self.plan.is_impatient |= lock.nonblock == Some(NonBlock::Nowait);
        }
        rows.with.splice(0..0, with);
        Ok(rows)
    }

    fn body(&mut self, body: &SetExpr) -> Result<Rows> {
        match body {
            SetExpr::Select(select) => self.scoped(|this| this.select(select, &[], None)),
            SetExpr::Query(query) => self.query(query),
            SetExpr::Values(values) => self.values(values.rows.iter().map(|row| &row.content[..])),
            SetExpr::SetOperation {
                left,
                op,
                set_quantifier,
                right,
            } => {
                let (left, right) = self.deeper(|this| Ok((this.body(left)?, this.body(right)?)))?;
                let (sql, columns) = self.combine(left, *op, *set_quantifier, right)?;
                Ok(Rows::new(
                    columns_of(&columns, "_rows", 0),
                    sql!(" FROM ({}) AS _rows", sql),
                ))
            }
            SetExpr::Table(_) => Err(Error::unsupported("TABLE as a query")),
            _ => Err(Error::unsupported("a write within a subquery or an inner WITH")),
        }
    }

    /// Returns a compound SELECT and its columns.
    fn combine(
        &mut self,
        left: Rows,
        operator: SetOperator,
        quantifier: SetQuantifier,
        right: Rows,
    ) -> Result<(Sql, Vec<Field>)> {
        let keyword = match (operator, quantifier) {
            (SetOperator::Union, SetQuantifier::All) => "UNION ALL".to_owned(),
            (
                SetOperator::Union | SetOperator::Intersect | SetOperator::Except,
                SetQuantifier::None | SetQuantifier::Distinct,
            ) => operator.to_string(),
            _ => return Err(Error::unsupported(format_args!("{operator} {quantifier}"))),
        };
        if left.items.len() != right.items.len() {
            return Err(Error::new(
                state::SYNTAX_ERROR,
                format_args!("each {operator} query must have the same number of columns"),
            ));
        }
        let types = left
            .items
            .iter()
            .zip(&right.items)
            .map(|(a, b)| self.dialect.common_type(&[a.value.ty, b.value.ty], &keyword));
        let types = types.collect::<Result<Vec<_>>>()?;
        for ty in types
            .iter()
            .filter(|ty| quantifier != SetQuantifier::All || ty.is(Base::Record))
        {
            check_ordered(*ty)?;
        }
        let (left, right) = (self.operand(left, &types)?, self.operand(right, &types)?);
        let mut columns = left.items.clone();
        columns
            .iter_mut()
            .for_each(|column| column.value = Typed::new(column.value.sql.clone(), column.value.ty));
        Ok((sql!("{} {} {}", left.to_sql(), keyword, right.to_sql()), columns))
    }

    fn operand(&mut self, rows: Rows, types: &[Type]) -> Result<Rows> {
        let mut rows = rows.without_distinct();
        for (item, ty) in rows.items.iter_mut().zip(types) {
            item.value = self.coerce(item.value.clone(), *ty, Context::Implicit)?;
        }
        let is_plain = rows.with.is_empty() && !rows.is_ordered && rows.limit.is_empty();
        Ok(if is_plain { rows } else { rows.wrapped() })
    }

    /// Makes each column that has met no type a text.
    pub(crate) fn settle_rows(&mut self, mut rows: Rows) -> Result<Rows> {
        for item in rows
            .items
            .iter_mut()
            .filter(|item| item.value.ty.is(Base::Unknown))
        {
            item.value = self.settled(item.value.clone())?;
        }
        Ok(rows)
    }

    fn values<'e>(&mut self, rows: impl Iterator<Item = &'e [Expr]>) -> Result<Rows> {
        let (mut columns, mut count) = (Vec::<Vec<Typed>>::new(), 0);
        for row in rows {
            let mut values = Vec::new();
            for expr in row {
                let value = self.scoped(|this| this.expr(expr))?;
                match expr {
                    Expr::QualifiedWildcard(..) => {
                        values.extend(value.fields.into_iter().map(|field| field.value))
                    }
                    _ => values.push(value),
                }
            }
            let row = &values;
            columns.resize(if count == 0 { row.len() } else { columns.len() }, Vec::new());
            if row.len() != columns.len() || row.is_empty() {
                return Err(Error::new(
                    state::SYNTAX_ERROR,
                    "VALUES lists must all be the same length",
                ));
            }

            columns
                .iter_mut()
                .zip(values)
                .for_each(|(column, value)| column.push(value));
            count += 1;
        }
        let columns = columns
            .into_iter()
            .map(|column| self.unify(column, "VALUES"))
            .collect::<Result<Vec<_>>>()?;
        // SQLite would name a column after that of an outer query.
        let cell = |value: &Typed| {
            if value.sql.facts().scopes == 0 {
                value.sql.clone()
            } else {
                sql!("+{}", value)
            }
        };
        let rows = (0..count).map(|row| sql!("({})", list(columns.iter().map(|column| cell(&column[row])))));
        let item = |(column, number): (&Vec<Typed>, usize)| {
            // SQLite takes the collation of a column from the first row.
            let collation = if column[0].sql.facts().has_collation {
                " COLLATE BINARY"
            } else {
                ""
            };
            Field::new(
                format!("column{number}"),
                Typed::new(
                    sql!("(_values.column{}{})", number, collation)
                        .noting(|facts| facts.has_collation = !collation.is_empty()),
                    column[0].ty,
                ),
            )
        };
        Ok(Rows {
            is_single: count == 1,
            ..Rows::new(
                columns.iter().zip(1..).map(item).collect(),
                sql!(" FROM (VALUES {}) AS _values", list(rows)),
            )
        })
    }

    /// Sorts rows by their own columns.
    fn sorted(&mut self, rows: Rows, order: &[OrderByExpr]) -> Result<Rows> {
        let mut rows = self.settle_rows(rows)?.wrapped();
        let mut terms = Vec::new();
        for term in order {
            let index = super::select::named_item(&rows.items, &term.expr, "ORDER BY")?;
            let value = match index {
                Some(index) => rows.items[index].value.clone(),
                None if self.rules().sees_result_list => self.scoped(|this| {
                    this.scope().columns.clone_from(&rows.items);
                    this.expr(&term.expr)
                })?,
                None => return Err(unsupported("after a set operation, ORDER BY", &term.expr)),
            };
            terms.extend(sort_term(&value, term, self.dialect)?);
        }
        if !terms.is_empty() {
            rows.rest += &sql!(" ORDER BY {}", list(terms));
        }
        Ok(Rows {
            is_ordered: true,
            ..rows
        })
    }

    /// Returns the limit, which is negative for all rows, and the offset.
    fn bounds(&mut self, query: &Query) -> Result<(Option<Sql>, Option<Sql>)> {
        let (limit, offset) = match &query.limit_clause {
            None => (None, None),
            Some(LimitClause::LimitOffset {
                limit,
                offset,
                limit_by,
            }) if limit_by.is_empty() => (limit.as_ref(), offset.as_ref().map(|it| &it.value)),
            Some(LimitClause::OffsetCommaLimit { offset, limit }) => (Some(limit), Some(offset)),
            Some(other) => return Err(unsupported("the clause", other)),
        };
        let limit = match &query.fetch {
            Some(fetch) if fetch.with_ties || fetch.percent || limit.is_some() => {
                return Err(unsupported("the clause", fetch));
            }
            Some(fetch) => Some(
                fetch
                    .quantity
                    .as_ref()
                    .map_or(Ok("1".sql()), |it| self.count(it, "LIMIT", "-1"))?,
            ),
            None => limit.map(|limit| self.count(limit, "LIMIT", "-1")).transpose()?,
        };
        let offset = offset
            .map(|offset| self.count(offset, "OFFSET", "0"))
            .transpose()?;
        Ok((limit, offset))
    }

    /// How many of its first rows a query with a limit uses. The number is negative for all.
    pub(crate) fn rows_needed(&mut self, query: &Query) -> Result<Option<Sql>> {
        Ok(match self.bounds(query)? {
            (Some(limit), Some(offset)) => Some(sql!(
                "iif({} < 0, -1, min({}, 1 << 40) + min({}, 1 << 40))",
                limit,
                limit,
                offset
            )),
            (limit, _) => limit,
        }
        .filter(|count| count.facts().scopes == 0))
    }

    /// Returns the clause, and whether it allows one row at most.
    fn limit(&mut self, query: &Query) -> Result<Option<(Sql, bool)>> {
        let (limit, offset) = self.bounds(query)?;
        let is_single = limit == Some("1".sql());
        Ok((limit.is_some() || offset.is_some()).then(|| {
            let offset = offset
                .map(|offset| sql!(" OFFSET {}", offset))
                .unwrap_or_default();
            (
                sql!(" LIMIT {}{}", limit.unwrap_or(sql!("-1")), offset),
                is_single,
            )
        }))
    }

    pub(crate) fn count(&mut self, expr: &Expr, clause: &str, for_null: &str) -> Result<Sql> {
        // MySQL's clients ask for all rows with the largest unsigned number.
        if self.rules().types_literals && expr.to_string().parse() == Ok(u64::MAX) {
            return Ok(i64::MAX.sql());
        }
        let value = self.scoped(|this| this.expr(expr))?;
        let count = self.coerce(value, Base::Int8.ty(), Context::Assignment)?;
        let (sql, message) = (&count.sql, format!("{clause} must not be negative"));
        Ok(match count.value() {
            Some(Value::Integer(0..)) => count.sql,
            _ => sql!(
                "coalesce({}, {})",
                unless(sql!("{} < 0", sql), state::INVALID_ROW_COUNT, &message, sql),
                for_null
            ),
        })
    }

    /// Makes the expressions visible, and returns their definitions.
    pub(crate) fn with(&mut self, with: Option<&With>) -> Result<Vec<Sql>> {
        let is_recursive = with.is_some_and(|with| with.recursive);
        with.iter()
            .flat_map(|with| &with.cte_tables)
            .map(|cte| self.share(cte, is_recursive))
            .collect()
    }

    pub(crate) fn new_shared(&mut self, name: String, columns: Vec<Field>) -> Shared {
        self.names += 1;
        let sql_name = format!("_with{}", self.names);
        Shared {
            name,
            sql_name,
            columns,
            uses: 0,
        }
    }

    pub(crate) fn share(&mut self, cte: &Cte, is_recursive: bool) -> Result<Sql> {
        let query = &*cte.query;
        let is_bare = query.with.is_none()
            && query.order_by.is_none()
            && query.limit_clause.is_none()
            && query.fetch.is_none();
        let (first, rest) = match &*query.body {
            SetExpr::SetOperation {
                left,
                op: SetOperator::Union,
                set_quantifier,
                right,
            } if is_recursive && is_bare => (self.body(left)?, Some((*set_quantifier, right))),
            _ => (self.query(query)?, None),
        };
        let first = self.settle_rows(first)?;
        let mut columns = first.items.clone();
        columns
            .iter_mut()
            .for_each(|column| column.value.is_never_null &= rest.is_none());
        rename(&mut columns, &cte.alias, self.dialect)?;
        let shared = self.new_shared(name_of(&cte.alias.name), columns);
        let (sql_name, index) = (shared.sql_name.clone(), self.shared.len());
        self.shared.push(shared);
        let sql = match rest {
            None => first.to_sql(),
            Some((quantifier, right)) => {
                let right = self.body(right)?;
                let (sql, columns) = self.combine(first, SetOperator::Union, quantifier, right)?;
                let shared = &mut self.shared[index];
                for (own, combined) in shared.columns.iter_mut().zip(columns) {
                    if shared.uses > 0 && own.value.ty.plain() != combined.value.ty.plain() {
                        let message =
                            format_args!("column \"{}\" of a recursive query changes its type", own.name);
                        return Err(Error::new(state::DATATYPE_MISMATCH, message));
                    }
                    own.value.ty = combined.value.ty;
                }
                sql
            }
        };
        let is_materialized = rest.is_none()
            && (sql.is_volatile() || cte.materialized == Some(CteAsMaterialized::Materialized));
        Ok(sql!(
            "{} AS {}({})",
            sql_name,
            if is_materialized { "MATERIALIZED " } else { "" },
            sql
        ))
    }

    /// Returns the definitions of the catalog's relations that the statement uses, before those of `with`.
    pub(crate) fn all_shared(&mut self, with: Vec<Sql>) -> Vec<Sql> {
        self.catalog
            .iter()
            .map(|(_, definition)| definition.clone())
            .chain(with)
            .collect()
    }

    /// The WITH clause of a statement that has none of its own.
    pub(crate) fn catalog_clause(&mut self) -> Sql {
        with_clause(&self.all_shared(Vec::new()))
    }

    /// Makes `items` the result of the statement.
    pub(crate) fn output(&mut self, items: &mut [Field]) -> Result<()> {
        for (index, item) in items.iter_mut().enumerate() {
            item.value = match self.environment.map(|environment| environment.results.get(index)) {
                None => self.convert_output(item.value.clone())?,
                Some(_) if item.value.ty.is(Base::Record) => {
                    return Err(Error::unsupported("a record as a value in a routine"));
                }
                Some(Some(ty)) => self.dialect.for_variable(self, item.value.clone(), *ty)?,
                Some(None) => self.settled(item.value.clone())?,
            };
            self.plan.columns.push(Column {
                name: item.name.clone(),
                ty: item.value.ty,
                is_required: item.value.is_never_null,
                table: item.table.clone(),
            });
        }
        Ok(())
    }

    /// Returns the SQL of a query whose rows go to the client.
    pub(crate) fn result(&mut self, mut rows: Rows) -> Result<String> {
        // A routine takes the members of a record as columns.
        if let (Some(_), [only]) = (self.environment, &mut rows.items[..])
            && only.value.ty.is(Base::Record)
        {
            rows.items = std::mem::take(&mut only.value.fields);
        }
        let hidden = self.plan.hidden_columns.min(rows.items.len());
        if rows.items.len() == hidden {
            return Err(Error::unsupported("a result without columns"));
        }
        self.output(&mut rows.items[hidden..])?;
        Ok(self.statement_of(rows).to_string())
    }

    /// Returns the SQL of a query that is not part of another.
    pub(crate) fn statement_of(&mut self, mut rows: Rows) -> Sql {
        rows.with = self.all_shared(rows.with);
        rows.to_sql()
    }
}
