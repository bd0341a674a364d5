//! Subqueries in expressions, and the comparisons with ANY and ALL.

use super::Destination;
use super::compare::{comparison_type, pairs};
use super::expr::{array_of, not};
use super::{Analyzer, Field, Rows, Typed};
use crate::postgres::coerce::nearest;
use crate::tree::sql;
use crate::tree::{list, unless};
use orion_sql_types::Value;
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, state};
use sqlparser::ast::{Expr, Query};

impl Analyzer<'_> {
    /// Analyzes a subquery that must have one column.
    fn one_column(&mut self, query: &Query) -> Result<Rows> {
        let rows = self.query(query)?;
        match &rows.items[..] {
            [only] if only.value.ty.is(Base::Record) => {
                Err(Error::unsupported("a subquery that returns a record"))
            }
            [_] => self.settle_rows(rows),
            _ => Err(Error::new(
                state::SYNTAX_ERROR,
                "subquery must return only one column",
            )),
        }
    }

    /// SQLite would take the first of several rows.
    pub(crate) fn scalar_subquery(&mut self, query: &Query) -> Result<Typed> {
        let rows = self.one_column(query)?;
        self.only_value(&rows)
    }

    pub(crate) fn only_value(&self, rows: &Rows) -> Result<Typed> {
        let (sql, ty) = (rows.to_sql(), rows.items[0].value.ty);
        if rows.is_single || self.expansion.is_some() {
            return Ok(Typed::new(sql!("({})", sql), ty));
        }
        let message = "more than one row returned by a subquery used as an expression";
        let only = unless("count(*) > 1", state::CARDINALITY_VIOLATION, message, "min(c1)");
        Ok(Typed::new(
            sql!("(SELECT {} FROM (SELECT c1 FROM ({}) LIMIT 2))", only, sql),
            ty,
        ))
    }

    pub(crate) fn array_subquery(&mut self, query: &Query) -> Result<Typed> {
        let rows = self.one_column(query)?;
        let ty = rows.items[0].value.ty;
        let element = self.element_sql(&Typed::new(sql!("c1"), ty));
        Ok(Typed::new(
            sql!("(SELECT json_group_array({}) FROM ({}))", element, rows.to_sql()),
            array_of(ty)?,
        ))
    }

    pub(crate) fn in_rows(&mut self, left: Typed, rows: Rows) -> Result<Typed> {
        let mut rows = self.settle_rows(rows)?.without_distinct();
        let right = match (left.fields.len(), rows.items.len()) {
            (0, 1) => rows.items.remove(0).value,
            (count, columns) if count == columns => Typed::record(std::mem::take(&mut rows.items)),
            _ => {
                return Err(Error::new(
                    state::SYNTAX_ERROR,
                    "subquery has the wrong number of columns",
                ));
            }
        };
        let mut lefts = Vec::new();
        for (left, right) in pairs(left, right)? {
            let (left, right) = self.comparable("=", left, right)?;
            lefts.push(left);
            rows.items
                .push(Field::new("", Typed::new(right, Base::Dynamic.ty())));
        }
        Ok(Typed::boolean(sql!("(({}) IN ({}))", list(lefts), rows.to_sql())))
    }

    /// `left operator ANY (right)`, or ALL.
    pub(crate) fn quantified(
        &mut self,
        left: &Expr,
        operator: &str,
        right: &Expr,
        is_all: bool,
    ) -> Result<Typed> {
        let counts = |this: &mut Self| this.scope().aggregates + this.scope().windows;
        let before = counts(self);
        let left = self.expr(left)?;
        let left_aggregates = counts(self) > before;
        let rows = match right {
            Expr::Subquery(query) => self.query(query)?,
            _ => {
                let before = counts(self);
                let array = self.expr(right)?;
                if counts(self) > before {
                    return Err(Error::unsupported("an aggregate as the array of ANY or ALL"));
                }
                let array = self.typed_array(&left, operator, array)?;
                if let Some(test) = self.without_query(&left, operator, &array, is_all)? {
                    return Ok(test);
                }
                self.elements(array)
            }
        };
        if operator == if is_all { "<>" } else { "=" } {
            return Ok(not(self.in_rows(left, rows)?, is_all));
        }
        // The left side moves into a subquery, where SQLite would count other rows.
        if left_aggregates || rows.items.len() != 1 {
            return Err(Error::unsupported(format_args!(
                "an aggregate or a record before {operator} ANY or ALL"
            )));
        }
        let rows = self.settle_rows(rows)?;
        let right = Typed::new(sql!("_any.c1"), rows.items[0].value.ty);
        let test = self.binary(operator, left, right)?;
        let test = not(self.as_boolean(test, "ANY")?, is_all).sql;
        let tests = sql!("SELECT {} AS c FROM ({}) AS _any", test, rows.to_sql());
        let any = sql!(
            "(SELECT CASE WHEN max(c) THEN 1 WHEN count(*) = count(c) THEN 0 END FROM ({}))",
            tests
        );
        Ok(not(Typed::boolean(any), is_all))
    }

    /// The test of a constant array, or one in a check or an index, which cannot have a subquery.
    fn without_query(
        &mut self,
        left: &Typed,
        operator: &str,
        array: &Typed,
        is_all: bool,
    ) -> Result<Option<Typed>> {
        let is_membership = operator == if is_all { "<>" } else { "=" };
        let (is_stored, element) = (self.destination == Destination::Schema, array.ty.element());
        let Some(constant @ Value::Text(text)) = array.value().filter(|_| !left.sql.is_volatile()) else {
            let is_simple =
                is_stored && is_membership && !left.sql.is_volatile() && left.ty.plain() == element.plain();
            return is_simple
                .then(|| {
                    Ok(not(
                        self.call("_is_member", vec![left.clone(), array.clone()])?,
                        is_all,
                    ))
                })
                .transpose();
        };
        if text == "[]" || (text.len() > 1000 && !is_stored) {
            return Ok(
                (text == "[]").then(|| Typed::constant(Value::Integer(is_all.into()), Base::Bool.ty()))
            );
        }
        let items = orion_sql_types::array::read(orion_sql_types::raw(constant), array.ty)?
            .map(|item| Ok(Typed::constant(item?, element)));
        let items = items.collect::<Result<Vec<_>>>()?;
        if is_membership {
            return Ok(Some(not(self.in_list(left.clone(), items)?, is_all)));
        }
        let mut tests = Vec::new();
        for item in items {
            let test = self.binary(operator, left.clone(), item)?;
            tests.push(not(self.as_boolean(test, "ANY")?, is_all).sql);
        }
        Ok(Some(not(Typed::boolean(super::compare::any_of(&tests)), is_all)))
    }

    fn typed_array(&mut self, left: &Typed, operator: &str, array: Typed) -> Result<Typed> {
        let array = match array.ty {
            ty if ty.is_array() => array,
            ty if ty.is(Base::Unknown) => {
                let ty = array_of(comparison_type(operator, left.ty, ty)?)?;
                self.coerce(array, ty, Context::Implicit)?
            }
            _ => {
                return Err(Error::new(
                    state::WRONG_OBJECT_TYPE,
                    "op ANY/ALL (array) requires array on right side",
                ));
            }
        };
        Ok(array)
    }

    /// The rows of an array. NULL counts as one NULL element.
    fn elements(&mut self, array: Typed) -> Rows {
        let mut element = self.of_element(sql!("_each.value"), array.ty.element());
        element.stored =
            (element.ty.is(Base::Numeric) && array.sql.parameter().is_some()).then(|| nearest(&element.sql));
        let rest = sql!(" FROM json_each(coalesce({}, '[null]')) AS _each", array.sql);
        Rows::new(vec![Field::new("", element)], rest)
    }
}
