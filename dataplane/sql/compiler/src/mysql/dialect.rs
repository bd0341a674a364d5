//! Where the shared analysis asks for MySQL's rules.

use super::lexer::{Kind, Lexer};
use super::{analyze, catalog, define, definitions, syntax};
use crate::analyze::aggregate::Decoration;
use crate::analyze::{Analyzer, Field, Typed};
use crate::define::Handler;
use crate::dialect::{Dialect, Item, Lexemes, Rules};
use crate::postgres::catalog::Entry;
use crate::reader::Reader;
use crate::schema::{Column, Index, Schema, Table};
use crate::tree::Sql;
use orion_sql_types::cast::Context;
use orion_sql_types::{Base, Error, Result, Type, Value, state};
use sqlparser::ast::{Expr, Select};
use sqlparser::tokenizer::TokenWithSpan;
use std::sync::Arc;

#[derive(Debug)]
pub(crate) struct Mysql;

impl Dialect for Mysql {
    fn rules(&self) -> &'static Rules {
        &Rules {
            ignores_case: true,
            names_relations: true,
            sorts_nulls_first: true,
            sees_result_list: true,
            sorts_by_arguments: true,
            joins_from_left: true,
            has_table_functions: false,
            types_literals: true,
        }
    }

    fn lexemes<'t>(&self, text: &'t str) -> Lexemes<'t> {
        let is_plain = |kind| !matches!(kind, Kind::Mark | Kind::Variable);
        Box::new(Lexer::new(text.as_bytes()).map(move |(kind, at)| is_plain(kind).then_some(at)))
    }

    fn tokens(&self, text: &str, count_max: usize) -> Result<Vec<TokenWithSpan>> {
        syntax::tokens(text, count_max)
    }

    fn grammar(&self) -> &'static dyn sqlparser::dialect::Dialect {
        &syntax::Syntax
    }

    fn expr(&self, analyzer: &mut Analyzer<'_>, expr: &Expr) -> Result<Typed> {
        analyzer.mysql_expr(expr)
    }

    fn convert(&self, analyzer: &mut Analyzer<'_>, value: Typed, to: Type, _: Context) -> Result<Typed> {
        analyzer.mysql_convert(value, to)
    }

    fn common_type(&self, types: &[Type], _: &str) -> Result<Type> {
        analyze::common_type(types)
    }

    fn unify(&self, analyzer: &mut Analyzer<'_>, values: Vec<Typed>, _: &str) -> Result<Vec<Typed>> {
        analyzer.mysql_branches(values)
    }

    fn truth(&self, analyzer: &mut Analyzer<'_>, value: Typed, _: &str) -> Result<Typed> {
        analyzer.mysql_truth(value)
    }

    fn comparable(
        &self,
        analyzer: &mut Analyzer<'_>,
        _: &str,
        left: Typed,
        right: Typed,
    ) -> Result<(Sql, Sql)> {
        analyzer.mysql_comparable(left, right)
    }

    fn own_comparison(
        &self,
        analyzer: &mut Analyzer<'_>,
        operator: &str,
        left: &Typed,
        right: &Typed,
    ) -> Result<Option<Typed>> {
        analyzer.mysql_json_test(operator, left, right)
    }

    fn listed_comparison(
        &self,
        analyzer: &mut Analyzer<'_>,
        operator: &str,
        left: Typed,
        right: Typed,
    ) -> Result<Typed> {
        analyzer.mysql_listed(operator, left, right)
    }

    fn align(
        &self,
        analyzer: &mut Analyzer<'_>,
        construct: &str,
        value: &mut Typed,
        others: &mut [Typed],
    ) -> Result<()> {
        if construct == "BETWEEN" {
            analyzer.mysql_bounded(value, others)?;
        }
        analyze::share_collation(value, others);
        Ok(())
    }

    fn aggregate(
        &self,
        analyzer: &mut Analyzer<'_>,
        name: &str,
        arguments: Vec<Typed>,
        clauses: Decoration,
    ) -> Result<Typed> {
        analyzer.mysql_aggregate(name, arguments, clauses)
    }

    fn item(&self, analyzer: &mut Analyzer<'_>, item: Item<'_>, items: &mut Vec<Field>) -> Result<Field> {
        let call = analyzer.session_call(&item, items, analyze::lock_signature)?;
        let value = call.map_or_else(|| analyzer.expr(item.expr), Ok)?;
        analyzer.mysql_item(item, value)
    }

    fn begin_select(&self, analyzer: &mut Analyzer<'_>, select: &Select) {
        analyzer.mysql_labels(select);
    }

    fn complete_groups(&self, analyzer: &mut Analyzer<'_>, select: &Select) {
        match analyzer.modes.allows_ungrouped {
            true => analyzer.scope().uses.clear(),
            false => analyzer.mysql_determine(select),
        }
    }

    fn assign(&self, analyzer: &mut Analyzer<'_>, value: Typed, column: &Column) -> Result<Sql> {
        analyzer.mysql_assign(value, column)
    }

    fn variable_type(&self, _: &Schema, reader: &mut Reader) -> Result<Type> {
        define::read_type(reader)
    }

    fn for_variable(&self, analyzer: &mut Analyzer<'_>, value: Typed, ty: Type) -> Result<Typed> {
        match ty.base {
            Base::Bool => analyzer.mysql_truth(value),
            _ => analyzer.mysql_cast(value, ty),
        }
    }

    fn number(
        &self,
        analyzer: &mut Analyzer<'_>,
        value: Option<Typed>,
        _: &Table,
        column: &Column,
    ) -> Result<Sql> {
        let value = value.unwrap_or_else(|| Typed::constant(Value::Null, Base::Unknown.ty()));
        analyzer.mysql_number(value, column)
    }

    fn implicit_default(&self, analyzer: &Analyzer<'_>, column: &Column) -> Option<Result<Sql>> {
        Some(analyzer.mysql_implicit_default(column))
    }

    fn has_defined(&self, column: &Column) -> bool {
        column.is_mysql()
    }

    fn unlike_row(&self, number: usize) -> Error {
        Error::new(
            state::VALUE_COUNT,
            format_args!("Column count doesn't match value count at row {number}"),
        )
    }

    fn no_relation(&self, path: &[String]) -> Error {
        crate::analyze::scope::no_column(path)
    }

    fn drop_advice(&self) -> &'static str {
        "drop that view or foreign key first"
    }

    fn handlers(&self) -> &'static [(&'static str, Handler)] {
        define::HANDLERS
    }

    fn sort_keys(&self, table: &Table, keys: &mut [Index]) -> bool {
        definitions::sort_keys(table, keys);
        true
    }

    fn key_name<'k>(&self, _: &Schema, key: &'k Index) -> &'k str {
        definitions::key_name(key)
    }

    fn catalog_entry(&self, path: &[String], _: bool) -> Option<Entry> {
        catalog::find(path)
    }

    fn catalog_rows(&self, schema: &Schema) -> Vec<Arc<str>> {
        catalog::rows(schema)
    }
}
