//! A [`VectorIndex`], as in `CREATE INDEX i ON t (libsql_vector_idx(column, 'metric=l2'))`.
//!
//! libSQL keeps a graph of the vectors in a shadow table. Here the index is an ordinary index on an
//! expression, and `libsql_vector_idx` returns NULL. It thus takes a few bytes for each row, and SQLite
//! itself renames, drops, checks and vacuums it. Its definition tells `top_k` what to scan.
//!
//! `libsql_vector_idx` also validates each new vector, but a function cannot see the type of its argument's
//! column. The stored definition therefore has one more option, such as `'column=F32_BLOB(3)'`. libSQL
//! ignores options when it opens a file, so an embedded replica can read the tables. Its own `vector_top_k`
//! finds no graph there, and fails.
//!
//! INVARIANT: the option always names the type of the column. It is recomputed whenever the index is created
//! or the column is altered. Tested by `a_vector_index_follows_its_table`.

use super::distance::Metric;
use super::format::{ColumnType, Element};
use super::{VectorError, libsql_file};
use crate::sql::dialect::tokens::{self, Token, unquoted};
use crate::sql::table_info::TableInfo;
use crate::sql::{Error, error, quoted};
use libsql_sqlite3_parser::ast::{Expr, Id, Literal, Name, Stmt};
use rusqlite::Connection;

const FUNCTION: &str = "libsql_vector_idx";

/// How the option begins that records the type of the column.
pub(super) const COLUMN_OPTION: &str = "column=";

/// The definition of a vector index.
#[derive(Clone, Debug)]
pub(in crate::sql) struct VectorIndex {
    schema: Option<String>,
    pub(super) name: String,
    pub(super) table: String,
    pub(super) column: String,
    /// The value of the [`COLUMN_OPTION`]. An index that libSQL made has none.
    pub(super) column_type: Option<ColumnType>,
    pub(super) metric: Metric,
    /// The condition of a partial index, as SQL.
    pub(super) condition: Option<String>,
    /// libSQL's options. Only `metric` has an effect.
    options: Vec<String>,
    is_unique: bool,
    if_not_exists: bool,
}

impl VectorIndex {
    pub(in crate::sql) fn table(&self) -> &str {
        &self.table
    }

    /// Reads the first statement of `sql`, which must be a CREATE INDEX. `None` if the index is an ordinary
    /// one.
    pub(in crate::sql) fn parse(sql: &str) -> Result<Option<VectorIndex>, Error> {
        let names_function = |token: Token<'_>| unquoted(token.text).eq_ignore_ascii_case(FUNCTION);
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
            _ if !columns.iter().any(|column| is_vector_key(&column.expr)) => return Ok(None),
            [only] => arguments_of(&only.expr),
            _ => None,
        };
        let Some([Expr::Id(Id(column)) | Expr::Name(Name(column)), options @ ..]) = arguments else {
            return Err(Error::syntax(format!(
                "a vector index must have one key without a collation: {FUNCTION}(column, 'option', ...)"
            )));
        };
        let mut from_where = tokens::of_statement(sql).skip_while(|token| !token.is("WHERE"));
        let mut index = VectorIndex {
            schema: idx_name.db_name.map(|name| unquoted(&name.0).into_owned()),
            name: unquoted(&idx_name.name.0).into_owned(),
            table: unquoted(&tbl_name.0).into_owned(),
            column: unquoted(column).into_owned(),
            column_type: None,
            metric: Metric::Cosine,
            condition: from_where
                .next()
                .map(|_| tokens::text(sql, from_where).to_owned()),
            options: Vec::new(),
            is_unique: unique,
            if_not_exists,
        };
        for option in options {
            let Expr::Literal(Literal::String(option)) = option else {
                return Err(Error::syntax("the options of a vector index must be strings"));
            };
            index.add_option(&unquoted(option))?;
        }
        Ok(Some(index))
    }

    fn add_option(&mut self, option: &str) -> Result<(), Error> {
        if let Some(column_type) = option.strip_prefix(COLUMN_OPTION) {
            self.column_type = ColumnType::parse(column_type);
            return Ok(());
        }
        let lower_case = option.to_ascii_lowercase();
        let (name, value) = lower_case.split_once('=').unwrap_or_default();
        // libSQL accepts any prefix of a value, and `metric=cos` is common.
        let abbreviates = |word: &str| word.starts_with(value);
        let compressions = ["float1bit", "float8", "float16", "floatb16", "float32"];
        match name {
            "metric" if abbreviates("cosine") => self.metric = Metric::Cosine,
            "metric" if abbreviates("l2") => self.metric = Metric::L2,
            "type" if abbreviates("diskann") => {}
            "compress_neighbors" if compressions.into_iter().any(abbreviates) => {}
            "alpha" if value.parse::<f64>().is_ok() => {}
            "search_l" | "insert_l" | "max_neighbors" if value.parse::<u32>().is_ok_and(|it| it > 0) => {}
            _ => {
                return Err(Error::syntax(format!(
                    "invalid option of a vector index: '{option:.80}'"
                )));
            }
        }
        self.options.push(option.to_owned());
        Ok(())
    }

    /// The vector indexes of a schema.
    pub(in crate::sql) fn all(sqlite: &Connection, schema: &str) -> rusqlite::Result<Vec<VectorIndex>> {
        let mut definitions = sqlite.prepare(&format!(
            "SELECT sql FROM {}.sqlite_schema WHERE type = 'index' AND instr(lower(sql), '{FUNCTION}')",
            quoted(schema)
        ))?;
        let mut indexes = Vec::new();
        for sql in definitions.query_map([], |row| row.get::<_, String>(0))? {
            let index = VectorIndex::parse(&sql?).map_err(error::refusal)?;
            indexes.extend(index.map(|index| VectorIndex {
                schema: Some(schema.to_owned()),
                ..index
            }));
        }
        Ok(indexes)
    }

    pub(in crate::sql) fn is_on(&self, table: &str, column: &str) -> bool {
        self.table.eq_ignore_ascii_case(table) && self.column.eq_ignore_ascii_case(column)
    }

    /// The statement that creates the index, in a form that libSQL accepts too.
    pub(in crate::sql) fn portable_statement(&self) -> String {
        self.statement(&quoted(&self.name), None)
    }

    fn statement(&self, name: &str, column_type: Option<ColumnType>) -> String {
        let own_option = column_type.map(|column_type| format!("{COLUMN_OPTION}{column_type}"));
        // No valid option contains a quote.
        let options = own_option.iter().chain(&self.options);
        let options = String::from_iter(options.map(|option| format!(", '{option}'")));
        format!(
            "CREATE {}INDEX {}{name} ON {} ({FUNCTION}({}{options})){}",
            if self.is_unique { "UNIQUE " } else { "" },
            if self.if_not_exists { "IF NOT EXISTS " } else { "" },
            quoted(&self.table),
            quoted(&self.column),
            String::from_iter(
                self.condition
                    .iter()
                    .map(|condition| format!(" WHERE {condition}"))
            ),
        )
    }

    /// Creates the index, which validates the vectors that the table has. The caller provides the
    /// transaction.
    pub(in crate::sql) fn create(&self, sqlite: &Connection) -> rusqlite::Result<()> {
        let table = TableInfo::find(sqlite, self.schema.as_deref(), &self.table)?;
        let declared = &table.column(&self.column)?.declared_type;
        let Some(column_type) = ColumnType::parse(declared) else {
            return Err(error::refusal(format!(
                "the vector index {} needs a column with a type such as F32_BLOB(3), not \"{declared}\"",
                self.name
            )));
        };
        if (column_type.element, self.metric) == (Element::Bit, Metric::L2) {
            return Err(error::refusal(VectorError::NoEuclideanDistance));
        }
        table.row_key()?;
        let name = format!("{}.{}", quoted(&table.schema), quoted(&self.name));
        sqlite.execute_batch(&self.statement(&name, Some(column_type)))?;
        libsql_file::drop_graph(sqlite, &table.schema, &self.name)
    }

    /// Drops an index that [`VectorIndex::all`] returned.
    pub(in crate::sql) fn drop_from(&self, sqlite: &Connection) -> rusqlite::Result<()> {
        let schema = self.schema.as_deref().unwrap_or("main");
        sqlite.execute_batch(&format!("DROP INDEX {}.{}", quoted(schema), quoted(&self.name)))
    }
}

/// Whether libSQL takes an index with this key for a vector index.
fn is_vector_key(mut key: &Expr) -> bool {
    loop {
        key = match key {
            Expr::Collate(inner, _) => inner,
            Expr::Parenthesized(inner) if inner.len() == 1 => &inner[0],
            _ => return arguments_of(key).is_some(),
        }
    }
}

/// The arguments, if the key is a call of [`FUNCTION`].
fn arguments_of(key: &Expr) -> Option<&[Expr]> {
    match key {
        Expr::Parenthesized(inner) if inner.len() == 1 => arguments_of(&inner[0]),
        Expr::FunctionCall { name, args, .. } if unquoted(&name.0).eq_ignore_ascii_case(FUNCTION) => {
            Some(args.as_deref().unwrap_or_default())
        }
        _ => None,
    }
}
