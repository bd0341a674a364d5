//! What differs between the dialects. The folders `postgres` and `mysql` implement it.

use crate::analyze::aggregate::Decoration;
use crate::analyze::{Analyzer, Field, Typed};
use crate::define::Handler;
use crate::postgres::catalog::Entry;
use crate::reader::Reader;
use crate::schema::{Column, Index, Schema, Table};
use crate::tree::Sql;
use orion_sql_types::cast::Context;
use orion_sql_types::{Error, Result, Type};
use sqlparser::ast::{Expr, Select};
use sqlparser::tokenizer::TokenWithSpan;
use std::fmt::Debug;
use std::ops::Range;
use std::sync::Arc;

/// The rules that need no code of their own.
pub(crate) struct Rules {
    /// A name keeps its spelling, and its case never counts.
    pub ignores_case: bool,
    /// Each column of a result names its relation.
    pub names_relations: bool,
    pub sorts_nulls_first: bool,
    /// HAVING and the expressions in ORDER BY see the names of the result list. HAVING alone makes no group.
    pub sees_result_list: bool,
    /// In an aggregate's ORDER BY, a number is the position of an argument.
    pub sorts_by_arguments: bool,
    /// JOIN needs no condition, and USING gives the columns of its left side, in their order.
    pub joins_from_left: bool,
    pub has_table_functions: bool,
    /// A literal has a type of its own, and does not take that of the value that it meets.
    pub types_literals: bool,
}

/// The lexemes of a text. `None` stands for one that has a meaning only in the whole statement.
pub(crate) type Lexemes<'t> = Box<dyn Iterator<Item = Option<Range<usize>>> + 't>;

pub(crate) trait Dialect: Debug + Sync {
    fn rules(&self) -> &'static Rules;

    fn lexemes<'t>(&self, text: &'t str) -> Lexemes<'t>;

    /// The tokens of a text. It may stop after more than `count_max`.
    fn tokens(&self, text: &str, count_max: usize) -> Result<Vec<TokenWithSpan>>;

    fn grammar(&self) -> &'static dyn sqlparser::dialect::Dialect;

    fn expr(&self, analyzer: &mut Analyzer<'_>, expr: &Expr) -> Result<Typed>;

    fn convert(&self, analyzer: &mut Analyzer<'_>, value: Typed, to: Type, context: Context)
    -> Result<Typed>;

    /// The type that a set operation gives to values of these types.
    fn common_type(&self, types: &[Type], construct: &str) -> Result<Type>;

    /// Converts the branches of a CASE or the like to their common type.
    fn unify(&self, analyzer: &mut Analyzer<'_>, values: Vec<Typed>, construct: &str) -> Result<Vec<Typed>>;

    fn truth(&self, analyzer: &mut Analyzer<'_>, value: Typed, construct: &str) -> Result<Typed>;

    /// The SQL by which two values are compared.
    fn comparable(
        &self,
        analyzer: &mut Analyzer<'_>,
        operator: &str,
        left: Typed,
        right: Typed,
    ) -> Result<(Sql, Sql)>;

    /// A comparison that no operator of SQLite can make.
    fn own_comparison(
        &self,
        _: &mut Analyzer<'_>,
        _operator: &str,
        _: &Typed,
        _: &Typed,
    ) -> Result<Option<Typed>> {
        Ok(None)
    }

    /// Compares the operand of a CASE or a BETWEEN with one of the other values.
    fn listed_comparison(
        &self,
        analyzer: &mut Analyzer<'_>,
        operator: &str,
        left: Typed,
        right: Typed,
    ) -> Result<Typed> {
        analyzer.compare(operator, left, right)
    }

    /// Prepares a value for its comparisons with several others, as in BETWEEN.
    fn align(
        &self,
        _: &mut Analyzer<'_>,
        _construct: &str,
        _value: &mut Typed,
        _others: &mut [Typed],
    ) -> Result<()> {
        Ok(())
    }

    fn aggregate(
        &self,
        analyzer: &mut Analyzer<'_>,
        name: &str,
        arguments: Vec<Typed>,
        clauses: Decoration,
    ) -> Result<Typed>;

    /// Analyzes and names the item of a result list that comes after `items`.
    fn item(&self, analyzer: &mut Analyzer<'_>, item: Item<'_>, items: &mut Vec<Field>) -> Result<Field>;

    /// Notes what the items of this SELECT need to know.
    fn begin_select(&self, _: &mut Analyzer<'_>, _: &Select) {}

    /// Adds to the groups of the current query the columns that have one value in each.
    fn complete_groups(&self, _: &mut Analyzer<'_>, _: &Select) {}

    /// The SQL of what a column stores for a value.
    fn assign(&self, analyzer: &mut Analyzer<'_>, value: Typed, column: &Column) -> Result<Sql>;

    /// Reads the type of a routine's variable.
    fn variable_type(&self, schema: &Schema, reader: &mut Reader) -> Result<Type>;

    /// Converts a value for such a variable.
    fn for_variable(&self, analyzer: &mut Analyzer<'_>, value: Typed, ty: Type) -> Result<Typed>;

    /// The SQL of a value, or of DEFAULT, for a column that numbers its rows.
    fn number(
        &self,
        analyzer: &mut Analyzer<'_>,
        value: Option<Typed>,
        table: &Table,
        column: &Column,
    ) -> Result<Sql>;

    /// The SQL for a required column that has no default and gets no value, unless that is NULL.
    fn implicit_default(&self, _: &Analyzer<'_>, _: &Column) -> Option<Result<Sql>> {
        None
    }

    /// Whether the notes of a column have their sources in this dialect.
    fn has_defined(&self, column: &Column) -> bool;

    /// The error for the row of VALUES with this number, whose length differs from that of the first.
    fn unlike_row(&self, number: usize) -> Error;

    /// The error for a column whose qualifier names no relation.
    fn no_relation(&self, path: &[String]) -> Error;

    /// What to do about an object that depends on a dropped one.
    fn drop_advice(&self) -> &'static str;

    /// The changes of the schema, by their first words.
    fn handlers(&self) -> &'static [(&'static str, Handler)];

    /// Puts the keys of a table in the order in which an upsert tests them, if that counts.
    fn sort_keys(&self, _: &Table, _: &mut [Index]) -> bool {
        false
    }

    /// The name by which clients know a key.
    fn key_name<'k>(&self, schema: &Schema, key: &'k Index) -> &'k str;

    /// The relation of the catalog that a name refers to. Only the catalog itself sees the private ones.
    fn catalog_entry(&self, path: &[String], sees_private: bool) -> Option<Entry>;

    /// The rows of the catalog's relations as JSON.
    fn catalog_rows(&self, schema: &Schema) -> Vec<Arc<str>>;
}

/// An expression in a result list.
pub(crate) struct Item<'e> {
    pub index: usize,
    pub expr: &'e Expr,
    pub alias: Option<String>,
    pub has_no_tables: bool,
}
