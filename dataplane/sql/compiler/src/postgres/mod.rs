//! PostgreSQL's dialect, as version 14 speaks it in the C locale.

pub(crate) mod call;
pub(crate) mod catalog;
pub(crate) mod coerce;
pub(crate) mod copy;
pub(crate) mod define;
pub(crate) mod extensions;
pub(crate) mod labels;
mod records;
pub(crate) mod session;
pub(crate) mod syntax;

use crate::analyze::aggregate::Decoration;
use crate::analyze::{Analyzer, Field, Typed};
use crate::define::Handler;
use crate::dialect::{Dialect, Item, Lexemes, Rules};
use crate::reader::Reader;
use crate::routine::WRITE;
use crate::schema::{Column, Index, Schema, Table};
use crate::sql::string;
use crate::tree::{Sql, required, sql};
use orion_sql_types::cast;
use orion_sql_types::cast::Context;
use orion_sql_types::{Error, Result, Type, state};
use sqlparser::ast::Expr;
use sqlparser::tokenizer::TokenWithSpan;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Postgres;

impl Dialect for Postgres {
    fn rules(&self) -> &'static Rules {
        &Rules {
            ignores_case: false,
            names_relations: false,
            sorts_nulls_first: false,
            sees_result_list: false,
            sorts_by_arguments: false,
            joins_from_left: false,
            has_table_functions: true,
            types_literals: false,
        }
    }

    fn lexemes<'t>(&self, text: &'t str) -> Lexemes<'t> {
        let all = orion_lexer::postgres::tokens(text).filter(|(_, is_blank)| !is_blank);
        Box::new(all.map(|(at, _)| Some(at).filter(|at| !text[at.clone()].starts_with('$'))))
    }

    fn tokens(&self, text: &str, count_max: usize) -> Result<Vec<TokenWithSpan>> {
        syntax::tokens(text, count_max)
    }

    fn grammar(&self) -> &'static dyn sqlparser::dialect::Dialect {
        &syntax::Syntax
    }

    fn expr(&self, analyzer: &mut Analyzer<'_>, expr: &Expr) -> Result<Typed> {
        analyzer.any_expr(expr)
    }

    fn convert(
        &self,
        analyzer: &mut Analyzer<'_>,
        value: Typed,
        to: Type,
        context: Context,
    ) -> Result<Typed> {
        analyzer.postgres_convert(value, to, context)
    }

    fn common_type(&self, types: &[Type], construct: &str) -> Result<Type> {
        coerce::common_type(types, construct)
    }

    fn unify(&self, analyzer: &mut Analyzer<'_>, values: Vec<Typed>, construct: &str) -> Result<Vec<Typed>> {
        analyzer.postgres_unify(values, construct)
    }

    fn truth(&self, analyzer: &mut Analyzer<'_>, value: Typed, construct: &str) -> Result<Typed> {
        analyzer.postgres_truth(value, construct)
    }

    fn comparable(
        &self,
        analyzer: &mut Analyzer<'_>,
        operator: &str,
        left: Typed,
        right: Typed,
    ) -> Result<(Sql, Sql)> {
        analyzer.postgres_comparable(operator, left, right)
    }

    fn aggregate(
        &self,
        analyzer: &mut Analyzer<'_>,
        name: &str,
        arguments: Vec<Typed>,
        clauses: Decoration,
    ) -> Result<Typed> {
        analyzer.decorated(name, arguments, clauses)
    }

    fn item(&self, analyzer: &mut Analyzer<'_>, item: Item<'_>, items: &mut Vec<Field>) -> Result<Field> {
        let call = analyzer.session_call(&item, items, session::signature)?;
        let value = call.map_or_else(|| analyzer.expr(item.expr), Ok)?;
        Ok(Field::new(
            item.alias.unwrap_or_else(|| labels::label(item.expr)),
            value,
        ))
    }

    fn assign(&self, analyzer: &mut Analyzer<'_>, value: Typed, column: &Column) -> Result<Sql> {
        analyzer.postgres_assign(value, column)
    }

    fn variable_type(&self, schema: &Schema, reader: &mut Reader) -> Result<Type> {
        let (ty, domain) = reader.ty(schema)?;
        match schema
            .domain(domain)
            .is_some_and(|domain| domain.is_required || !domain.checks.is_empty())
        {
            true => Err(Error::unsupported(
                "a domain with constraints as the type of a variable",
            )),
            false => Ok(ty),
        }
    }

    fn for_variable(&self, analyzer: &mut Analyzer<'_>, mut value: Typed, ty: Type) -> Result<Typed> {
        if cast::context(value.ty, ty).is_some_and(|context| context <= Context::Assignment) {
            return analyzer.coerce(value, ty, Context::Assignment);
        }
        if !value.ty.base.is_string() {
            value = analyzer
                .call("concat", vec![value.clone()])
                .map(|text| Typed::new(sql!("iif({} IS NULL, NULL, {})", value, text), text.ty))?;
        }
        analyzer.coerce(value, ty, Context::Explicit)
    }

    fn number(
        &self,
        analyzer: &mut Analyzer<'_>,
        value: Option<Typed>,
        table: &Table,
        column: &Column,
    ) -> Result<Sql> {
        let has_trigger = analyzer.schema.has_row_trigger(table, "INSERT");
        let Some(value) = value else {
            let sequence = analyzer.schema.sequence_name(table).unwrap_or_default();
            // A trigger sees the number, which SQLite would choose only later.
            if has_trigger && table.has_sequence() {
                return Ok(analyzer.procedure(
                    WRITE,
                    "nextval",
                    [string(&analyzer.schema.full_path(&sequence))],
                ));
            }
            analyzer.plan.numbered = table.has_sequence().then_some(sequence);
            return Ok(sql!("NULL"));
        };
        let is_never_null = value.is_never_null;
        let sql = analyzer.assign(value, column)?;
        Ok(if is_never_null || has_trigger {
            sql
        } else {
            required(&table.name, &column.name, sql)
        })
    }

    fn has_defined(&self, column: &Column) -> bool {
        !column.is_mysql()
    }

    fn unlike_row(&self, _: usize) -> Error {
        Error::new(state::SYNTAX_ERROR, "VALUES lists must all be the same length")
    }

    fn no_relation(&self, path: &[String]) -> Error {
        crate::analyze::scope::no_relation(&path[path.len() - 2])
    }

    fn drop_advice(&self) -> &'static str {
        "use CASCADE to drop that too"
    }

    fn handlers(&self) -> &'static [(&'static str, Handler)] {
        define::HANDLERS
    }

    fn key_name<'k>(&self, schema: &Schema, key: &'k Index) -> &'k str {
        schema.split(&key.name).1
    }

    fn catalog_entry(&self, path: &[String], sees_private: bool) -> Option<catalog::Entry> {
        catalog::find(path, sees_private)
    }

    fn catalog_rows(&self, schema: &Schema) -> Vec<Arc<str>> {
        catalog::rows(schema)
    }
}
