//! MySQL's dialect, as MySQL 8 and 9 speak it in their default SQL mode.
//!
//! `lexer`, `rewrite`, `syntax` and `calls` read the text, and
//! `script` splits it into statements. `command` recognizes those
//! that concern only the connection. All others are [translated](translate) by the same analyzer as
//! PostgreSQL's, with the rules in `analyze` and `define`. `show` turns SHOW into a query of
//! `catalog`.

pub(crate) mod analyze;
mod calls;
pub(crate) mod catalog;
mod collations;
mod command;
pub(crate) mod define;
pub(crate) mod definitions;
pub(crate) mod dialect;
pub(crate) mod lexer;
mod rewrite;
mod script;
mod show;
pub(crate) mod syntax;

pub use command::{Command, Operand};
pub use lexer::{lexemes, string};
pub use script::{Script, Slot, Statement};

use crate::analyze::{Analyzer, Destination};
use crate::define::Change;
use crate::long_insert::LongInsert;
use crate::reader::{self, Reader};
use crate::routine::Environment;
use crate::{Plan, Schema, statement};
use orion_sql_types::{Error, Result, Type, Zone, state};
use sqlparser::ast::{self, Select, SetExpr};

/// The tag of a change of the schema, before which MySQL commits the open transaction.
pub const DEFINITION: &str = "DEFINE";

/// The tag of CREATE and DROP TEMPORARY TABLE, which do not commit.
pub const TEMPORARY_DEFINITION: &str = "DEFINE TEMPORARY";

/// The first words of MySQL's other statements.
const COMMANDS: &str = "ALTER ANALYZE BINLOG CACHE CALL CHANGE CHECK CHECKSUM CREATE DEALLOCATE DO DROP EXECUTE FLUSH GET GRANT \
    HANDLER HELP IMPORT INSTALL LOAD OPTIMIZE PREPARE PURGE RENAME REPAIR RESET REVOKE SHUTDOWN SIGNAL START STOP TABLE \
    VALUES XA";

/// The variables of a connection that change what a statement means.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, serde::Serialize, serde::Deserialize)]
#[serde(default)]
pub struct Modes {
    /// `sql_mode` lacks both strict modes, so a required column without a value gets the empty one of its type.
    pub is_lenient: bool,
    /// `sql_mode` lacks those or `NO_ZERO_DATE`.
    pub takes_zero_dates: bool,
    /// `sql_mode` lacks `ONLY_FULL_GROUP_BY`.
    pub allows_ungrouped: bool,
    /// `collation_connection` is binary, so the case of a literal counts.
    pub heeds_case: bool,
    /// `foreign_key_checks` is off.
    pub ignores_references: bool,
    /// `sql_mode` has `NO_AUTO_VALUE_ON_ZERO`.
    pub keeps_zero: bool,
    /// `sql_mode` has `NO_UNSIGNED_SUBTRACTION`.
    pub subtracts_signed: bool,
    /// `group_concat_max_len`.
    pub concat_bytes: Option<u32>,
    /// `sql_select_limit`.
    pub select_limit: Option<u64>,
    /// An INSERT ignores its values for generated columns, which the dumps of MariaDB have.
    #[serde(skip)]
    pub ignores_generated: bool,
}

impl Modes {
    /// A value of `sql_mode` that has the same effect.
    pub(crate) fn sql_mode(self) -> String {
        let modes = [
            (!self.allows_ungrouped, "ONLY_FULL_GROUP_BY"),
            (self.subtracts_signed, "NO_UNSIGNED_SUBTRACTION"),
            (self.keeps_zero, "NO_AUTO_VALUE_ON_ZERO"),
            (!self.is_lenient, "STRICT_TRANS_TABLES"),
            (
                !self.takes_zero_dates,
                "NO_ZERO_IN_DATE,NO_ZERO_DATE,ERROR_FOR_DIVISION_BY_ZERO",
            ),
            (true, "NO_ENGINE_SUBSTITUTION"),
        ];
        Vec::from_iter(modes.iter().filter(|(is_on, _)| *is_on).map(|(_, name)| *name)).join(",")
    }
}

/// Translates one [`Statement`] for a schema that is [for MySQL](Schema::for_mysql). `slots` has the type of
/// the value in each of its slots.
pub fn translate(text: &str, schema: &Schema, modes: Modes, slots: &[Option<Type>]) -> Result<Plan> {
    translate_in(text, schema, modes, slots, None).map_err(|error| rewrite::explained(error, text))
}

pub(crate) fn translate_in(
    text: &str,
    schema: &Schema,
    modes: Modes,
    slots: &[Option<Type>],
    environment: Option<&Environment>,
) -> Result<Plan> {
    let zone = Zone::default();
    let query = show::query(text, schema)?;
    let long = LongInsert::of(&crate::Mysql, text);
    let text = query
        .as_ref()
        .or(long.as_ref().map(|long| &long.text))
        .map_or(text, String::as_str);
    reader::read_in(&crate::Mysql, text, |reader| {
        let mut analyzer = Analyzer::new(schema, &zone, Destination::Statement, slots.to_vec());
        (analyzer.source, analyzer.modes) = (text, modes);
        analyzer.later_rows = long.as_ref().map_or(&[], |long| &long.rows);
        analyzer.environment = environment;
        let steps = steps(reader, &mut analyzer, schema, &zone)?;
        Ok(statement::bind(analyzer, steps))
    })
}

fn steps(
    reader: &mut Reader,
    analyzer: &mut Analyzer<'_>,
    schema: &Schema,
    zone: &Zone,
) -> Result<Vec<String>> {
    if reader.take_any(&["EXPLAIN", "DESCRIBE", "DESC"]).is_some() {
        let steps = rows(reader, analyzer)?;
        if !analyzer.kept.is_empty() {
            return Err(Error::unsupported(
                "EXPLAIN of a statement that takes several steps",
            ));
        }
        let sql = &steps[steps.len() / 2];
        return Ok(statement::explain(sql, analyzer));
    }
    let starts = ["SELECT", "INSERT", "REPLACE", "UPDATE", "DELETE", "WITH", "("];
    if starts.iter().any(|word| reader.sees(word)) {
        return rows(reader, analyzer);
    }
    if let Some(steps) = Change::translate(reader, analyzer, schema, zone)? {
        return Ok(steps);
    }
    if !COMMANDS.split(' ').any(|word| reader.sees(word)) {
        let message = format_args!("syntax error near '{}'", reader.parser.peek_token_ref());
        return Err(Error::new(state::SYNTAX_ERROR, message));
    }
    let words = [reader.name()?, reader.name().unwrap_or_default()];
    Err(Error::unsupported(
        words.join(" ").trim_end().to_ascii_uppercase(),
    ))
}

fn rows(reader: &mut Reader, analyzer: &mut Analyzer<'_>) -> Result<Vec<String>> {
    match &reader.parser.parse_statement().map_err(reader::syntax)? {
        ast::Statement::Query(query)
            if let SetExpr::Update(write) | SetExpr::Delete(write) = &*query.body =>
        {
            analyzer.mysql_write(write, query.with.as_ref())
        }
        ast::Statement::Query(query) => {
            analyzer.plan.tag = "SELECT";
            let mut rows = analyzer.query(query)?;
            analyzer.plan.counts_found = first_select(&query.body)
                .and_then(|select| select.select_modifiers.as_ref())
                .is_some_and(|modifiers| modifiers.sql_calc_found_rows);
            let count = analyzer.plan.counts_found.then(|| {
                let limit = std::mem::take(&mut rows.limit);
                let count = format!(
                    "{}SELECT count(*) FROM ({})",
                    analyzer.catalog_clause(),
                    rows.to_sql()
                );
                rows.limit = limit;
                count
            });
            if let Some(limit) = analyzer.modes.select_limit.filter(|_| rows.limit.is_empty()) {
                rows.limit = crate::tree::sql!(" LIMIT {}", limit.to_string());
            }
            Ok(count.into_iter().chain([analyzer.result(rows)?]).collect())
        }
        write => analyzer.mysql_write(write, None),
    }
}

fn first_select(mut body: &SetExpr) -> Option<&Select> {
    loop {
        body = match body {
            SetExpr::SetOperation { left, .. } => left,
            SetExpr::Query(inner) => &inner.body,
            other => return other.as_select(),
        };
    }
}
