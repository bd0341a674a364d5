//! A [`KeyedIndex`]: an index whose only key is `function(column, 'option', ...)`.
//!
//! Vector indexes and spatial indexes have this form. Their function checks each value, and returns NULL. SQLite
//! itself thus renames, drops and vacuums the definition, which takes a few bytes for each row.

use super::dialect::tokens::{self, Token, unquoted};
use super::{Error, error, quoted};
use libsql_sqlite3_parser::ast::{Expr, Id, Literal, Name, Stmt};
use rusqlite::Connection;

/// The parts of a CREATE INDEX.
#[derive(Clone, Debug)]
pub(super) struct KeyedIndex {
    pub(super) schema: Option<String>,
    pub(super) name: String,
    pub(super) table: String,
    pub(super) column: String,
    pub(super) options: Vec<String>,
    /// The condition of a partial index, as SQL.
    pub(super) condition: Option<String>,
    pub(super) is_unique: bool,
    pub(super) if_not_exists: bool,
}

/// A function that makes such an index.
#[derive(Clone, Copy)]
pub(super) struct KeyFunction {
    pub(super) name: &'static str,
    /// What its indexes are called, and how its arguments are written.
    pub(super) kind: &'static str,
    pub(super) usage: &'static str,
}

impl KeyFunction {
    /// Reads the first statement of `sql`, which must be a CREATE INDEX. `None` if its key is another one.
    pub(super) fn parse(self, sql: &str) -> Result<Option<KeyedIndex>, Error> {
        let KeyFunction { name, kind, usage } = self;
        let names_function = |token: Token<'_>| unquoted(token.text).eq_ignore_ascii_case(name);
        let before_condition = || tokens::of_statement(sql).take_while(|token| !token.is("WHERE"));
        if !before_condition().any(names_function) {
            return Ok(None);
        }
        // SQLite checks the condition, and knows newer syntax than the parser.
        let Stmt::CreateIndex {
            unique,
            if_not_exists,
            idx_name,
            tbl_name,
            columns,
            ..
        } = tokens::parse(tokens::text(sql, before_condition()))?
        else {
            return Ok(None);
        };
        let arguments = match &columns[..] {
            _ if !columns.iter().any(|column| self.is_key(&column.expr)) => return Ok(None),
            [only] => self.arguments_of(&only.expr),
            _ => None,
        };
        let Some([Expr::Id(Id(column)) | Expr::Name(Name(column)), options @ ..]) = arguments else {
            return Err(Error::syntax(format!(
                "a {kind} must have one key without a collation: {name}({usage})"
            )));
        };
        let options = options.iter().map(|option| match option {
            Expr::Literal(Literal::String(option)) => Ok(unquoted(option).into_owned()),
            _ => Err(Error::syntax(format!("the options of a {kind} must be strings"))),
        });
        let mut from_where = tokens::of_statement(sql).skip_while(|token| !token.is("WHERE"));
        Ok(Some(KeyedIndex {
            schema: idx_name.db_name.map(|name| unquoted(&name.0).into_owned()),
            name: unquoted(&idx_name.name.0).into_owned(),
            table: unquoted(&tbl_name.0).into_owned(),
            column: unquoted(column).into_owned(),
            options: options.collect::<Result<_, _>>()?,
            condition: from_where
                .next()
                .map(|_| tokens::text(sql, from_where).to_owned()),
            is_unique: unique,
            if_not_exists,
        }))
    }

    /// Its indexes in a schema.
    pub(super) fn indexes(self, sqlite: &Connection, schema: &str) -> rusqlite::Result<Vec<KeyedIndex>> {
        let mut definitions = sqlite.prepare(&format!(
            "SELECT sql FROM {}.sqlite_schema WHERE type = 'index' AND instr(lower(sql), '{}')",
            quoted(schema),
            self.name
        ))?;
        let mut indexes = Vec::new();
        for sql in definitions.query_map([], |row| row.get::<_, String>(0))? {
            let index = self.parse(&sql?).map_err(error::refusal)?;
            indexes.extend(index.map(|index| KeyedIndex {
                schema: Some(schema.to_owned()),
                ..index
            }));
        }
        Ok(indexes)
    }

    /// Whether libSQL would take an index with this key for one of this kind.
    fn is_key(self, mut key: &Expr) -> bool {
        loop {
            key = match key {
                Expr::Collate(inner, _) => inner,
                Expr::Parenthesized(inner) if inner.len() == 1 => &inner[0],
                _ => return self.arguments_of(key).is_some(),
            }
        }
    }

    /// The arguments, if the key is a call of this function.
    fn arguments_of(self, key: &Expr) -> Option<&[Expr]> {
        match key {
            Expr::Parenthesized(inner) if inner.len() == 1 => self.arguments_of(&inner[0]),
            Expr::FunctionCall { name, args, .. } if unquoted(&name.0).eq_ignore_ascii_case(self.name) => {
                Some(args.as_deref().unwrap_or_default())
            }
            _ => None,
        }
    }
}
