//! The definition of a column.

use super::constraints::Constraint;
use super::{Change, Draft};
use crate::postgres::define::sequences::Options;
use crate::reader::{Reader, syntax};
use crate::schema::tokens::note;
use crate::schema::{Clause, Column, Numbering, PRIVATE, Rule, is_storable};
use crate::sql::{quoted, string};
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::ast::{Expr, Value};

const SERIALS: [(&str, Base); 6] = [
    ("smallserial", Base::Int2),
    ("serial2", Base::Int2),
    ("serial", Base::Int4),
    ("serial4", Base::Int4),
    ("bigserial", Base::Int8),
    ("serial8", Base::Int8),
];

/// PostgreSQL's parser stops at an operator of this precedence in a default, such as NOT or IS.
pub(crate) const DEFAULT_PRECEDENCE: u8 = 65;

/// What a column's definition has beyond the [`Column`]. It may use the other columns of the table.
#[derive(Default)]
pub(crate) struct Rest {
    pub constraints: Vec<Constraint>,
    pub generated: Option<Expr>,
    pub numbering: Option<(Numbering, Options)>,
}

/// A column with the clauses that its type needs.
pub(crate) fn new_column(name: &str, ty: Type) -> Result<Column> {
    if !is_storable(ty.base) || ty.shape == orion_sql_types::Shape::Vector {
        return Err(Error::unsupported(format_args!(
            "a column of type {}",
            ty.sql_name()
        )));
    }
    let mut column = Column::own(name, ty);
    let sql = quoted(name);
    // The working form has no, three or six decimal places, and no more than it needs.
    let clock = |start: &str, length: usize| {
        format!(
            "{sql} GLOB '{start}??:??:??*' AND length({sql}) IN ({length}, {}, {}) AND substr({sql}, {}) NOT GLOB '*[^.0-9]*' AND {sql} NOT GLOB '*000'",
            length + 4,
            length + 7,
            length + 1
        )
    };
    let (example, check) = match ty.scalar() {
        Some(Base::Date) => ("2024-03-01", format!("{sql} GLOB '????-??-??'")),
        Some(Base::Time) => ("10:00:00 or 10:00:00.500", clock("", 8)),
        Some(Base::Timestamp | Base::Timestamptz) => (
            "2024-03-01 10:00:00 or 2024-03-01 10:00:00.500",
            clock("????-??-?? ", 19),
        ),
        Some(Base::Bpchar | Base::Citext) => {
            let clause = format!("COLLATE {}", ty.collation().unwrap_or_default());
            column.clauses.push(Clause::parse(None, &clause, Some(name)));
            return Ok(column);
        }
        _ => return Ok(column),
    };
    let constraint = format!("{PRIVATE}: write the value as {example}");
    column.clauses.push(Clause::parse(
        Some(&constraint),
        &format!("CHECK ({check})"),
        Some(name),
    ));
    Ok(column)
}

/// Writes `nextval('s')` as PostgreSQL shows it, because tools look for that.
fn with_regclass(text: &str) -> String {
    let literal = text
        .split_once('(')
        .filter(|(name, _)| name.eq_ignore_ascii_case("nextval"))
        .and_then(|(_, rest)| rest.strip_suffix(')'));
    match literal
        .map(|literal| literal.trim_end_matches("::REGCLASS"))
        .filter(|literal| literal.starts_with('\'') && literal.ends_with('\''))
    {
        Some(literal) => format!("nextval({}::regclass)", literal.replacen("'public.", "'", 1)),
        None => text.to_owned(),
    }
}

pub(crate) fn require(column: &mut Column) {
    if column.clause(&Rule::NotNull).is_none() {
        column
            .clauses
            .push(Clause::parse(None, "NOT NULL", Some(&column.name)));
    }
}

/// Reads a COLLATE, if one comes next, and returns a name other than `default`. All sort alike.
pub(crate) fn collation(reader: &mut Reader) -> Result<Option<String>> {
    match reader
        .take("COLLATE")
        .then(|| reader.path())
        .transpose()?
        .and_then(|mut path| path.pop())
    {
        Some(name) if !matches!(&*name, "C" | "POSIX" | "default") => {
            Err(Error::unsupported(format_args!("the collation \"{name}\"")))
        }
        name => Ok(name.filter(|name| name != "default")),
    }
}

/// Reads `[ALWAYS | BY DEFAULT] AS IDENTITY [(options)]`.
pub(crate) fn identity(reader: &mut Reader) -> Result<Option<(Numbering, Options)>> {
    let numbering = match reader.take_any(&["ALWAYS AS IDENTITY", "BY DEFAULT AS IDENTITY"]) {
        Some(words) if words.starts_with("ALWAYS") => Numbering::Always,
        Some(_) => Numbering::ByDefault,
        None => return Ok(None),
    };
    if !reader.take("(") {
        return Ok(Some((numbering, Options::default())));
    }
    let options = Options::read(reader)?;
    reader.expect(")").map(|()| Some((numbering, options)))
}

impl Change<'_> {
    pub(crate) fn column(&self, reader: &mut Reader) -> Result<(Column, Rest)> {
        let name = reader.name()?;
        let serial = SERIALS.iter().find(|(word, _)| reader.take(word));
        let (ty, domain) =
            serial.map_or_else(|| reader.ty(&self.schema), |(_, base)| Ok((base.ty(), None)))?;
        let mut column = new_column(&name, ty)?;
        column.extras.domain = domain;
        let mut rest = Rest {
            numbering: serial.map(|_| (Numbering::Serial, Options::default())),
            ..Rest::default()
        };
        while !reader.is_at_end() && !reader.sees(",") && !reader.sees(")") {
            let constraint_name = reader.take("CONSTRAINT").then(|| reader.name()).transpose()?;
            if reader.sees("COLLATE") {
                column.extras.collation = collation(reader)?.unwrap_or_default();
            } else if reader.take("NOT NULL") {
                require(&mut column);
            } else if reader.take("DEFAULT") {
                let expr = reader.parser.parse_subexpr(DEFAULT_PRECEDENCE).map_err(syntax)?;
                self.set_default(&mut column, &expr)?;
            } else if reader.take("GENERATED") {
                match identity(reader)? {
                    Some(numbering) => rest.numbering = Some(numbering),
                    None => {
                        reader.expect("ALWAYS AS")?;
                        rest.generated = Some(reader.parenthesized()?);
                        column.extras.is_virtual = reader.take_any(&["STORED", "VIRTUAL"]) != Some("STORED");
                    }
                }
            } else if !reader.take("NULL") {
                rest.constraints
                    .push(Constraint::read(reader, constraint_name, Some(&name))?);
            }
        }
        if rest.numbering.is_some() {
            check_numbered(&column)?;
            require(&mut column);
        }
        Ok((column, rest))
    }

    pub(crate) fn set_default(&self, column: &mut Column, expr: &Expr) -> Result<()> {
        let mut analyzer = self.analyzer(None)?;
        let value = analyzer.expr(expr)?;
        let sql = analyzer.assign(value, column)?.to_string();
        column.clauses.retain(|clause| clause.rule != Rule::Default);
        // The catalog shows the type of a string.
        let source = match expr {
            Expr::Value(literal) if let Value::SingleQuotedString(text) = &literal.value => {
                let ty = column.ty.plain();
                format!(
                    "{}::{}",
                    string(text),
                    if ty.is(Base::Bpchar) {
                        ty.to_string()
                    } else {
                        self.schema.refreshed().without_path().type_name(ty)
                    }
                )
            }
            expr => with_regclass(&self.source(expr, None)),
        };
        // SQLite ignores the default of a rowid, so other clients would not use the sequence.
        if column.is_own && column.declared == "INTEGER" && analyzer.plan.effect == crate::Effect::Writes {
            "BIGINT".clone_into(&mut column.declared);
        }
        if sql != "NULL" {
            column.clauses.push(Clause::parse(
                None,
                &format!("DEFAULT {} ({sql})", note(&source)),
                Some(&column.name),
            ));
        }
        Ok(())
    }

    pub(crate) fn set_generated(&self, draft: &mut Draft, position: usize, expr: &Expr) -> Result<()> {
        let table = draft.table.clone();
        let mut analyzer = self.analyzer(Some(&table))?;
        let (value, column) = (analyzer.expr(expr)?, &mut draft.table.columns[position]);
        let body = format!(
            "GENERATED ALWAYS AS {} ({}) STORED",
            note(&self.source(expr, Some(&table))),
            analyzer.assign(value, column)?
        );
        column.clauses.retain(|clause| clause.rule != Rule::Generated);
        column
            .clauses
            .push(Clause::parse(None, &body, Some(&column.name)));
        Ok(())
    }

    /// Adds a column that has been read to a draft, without its [`Rest`].
    pub(crate) fn push_column(draft: &mut Draft, column: Column) -> Result<()> {
        let table = &mut draft.table;
        if table
            .columns
            .iter()
            .any(|other| other.name.eq_ignore_ascii_case(&column.name))
        {
            let message = format_args!(
                "column \"{}\" of relation \"{}\" already exists",
                column.name, table.name
            );
            return Err(Error::new(state::DUPLICATE_COLUMN, message));
        }
        table.columns.push(column);
        Ok(())
    }

    /// Makes `first`, or else the column's start, the next number of a table, unless it has a row with a
    /// higher one.
    pub(crate) fn restart(&mut self, table: &crate::schema::Table, first: Option<u64>) {
        let first = first.map_or(table.start().to_string(), |first| first.to_string());
        let (sequences, name) = (table.sequences(), string(&table.name));
        self.steps
            .push(format!("DELETE FROM {sequences} WHERE name = {name}"));
        self.steps
            .push(format!("INSERT INTO {sequences} VALUES ({name}, {first} - 1)"));
    }
}

pub(crate) fn check_numbered(column: &Column) -> Result<()> {
    let is_plain = column
        .clause(&Rule::Default)
        .or(column.clause(&Rule::Generated))
        .is_none();
    match is_plain && column.ty.scalar().is_some_and(Base::is_integer) {
        true => Ok(()),
        false => Err(Error::new(
            state::INVALID_TABLE_DEFINITION,
            format_args!(
                "the numbered column \"{}\" must be an integer without a default",
                column.name
            ),
        )),
    }
}
