//! A [`VectorIndex`], as in `CREATE INDEX i ON t (libsql_vector_idx(column, 'metric=l2'))`.
//!
//! libSQL keeps a graph of the vectors in a shadow table. Here the index is a [`KeyedIndex`], whose definition
//! tells `top_k` what to scan. With the option `'type=ivf'` it is also a shadow index, which keeps `lists`.
//!
//! `libsql_vector_idx` also validates each new vector, but a function cannot see the type of its argument's
//! column. The stored definition therefore has one more option, such as `'column=F32_BLOB(3)'`. libSQL
//! ignores options when it opens a file, so an embedded replica can read the tables. Its own `vector_top_k`
//! finds no graph there, and fails.
//!
//! INVARIANT: the option always names the type of the column. It is recomputed whenever the index is created
//! or the column is altered. Tested by `a_vector_index_follows_its_table`.

use super::codes::Space;
use super::distance::Metric;
use super::format::{ColumnType, Element};
use super::{VectorError, libsql_file};
use crate::sql::keyed_index::{KeyFunction, KeyedIndex};
use crate::sql::table_info::TableInfo;
use crate::sql::{Error, error, quoted, shadow_index};
use rusqlite::Connection;

const KEY: KeyFunction = KeyFunction {
    name: "libsql_vector_idx",
    kind: "vector index",
    usage: "column, 'option', ...",
};

/// LIMIT: the dimensions of an approximate index. Each write has the centres of all lists in memory.
const APPROXIMATE_DIMENSIONS_MAX: usize = 8192;

/// How the option begins that records the type of the column.
pub(super) const COLUMN_OPTION: &str = "column=";

/// The definition of a vector index.
#[derive(Clone, Debug)]
pub(in crate::sql) struct VectorIndex {
    /// Its options are without the [`COLUMN_OPTION`]. Of libSQL's, only `metric` has an effect.
    pub(in crate::sql) definition: KeyedIndex,
    /// The value of the [`COLUMN_OPTION`]. An index that libSQL made has none.
    pub(super) column_type: Option<ColumnType>,
    pub(super) metric: Metric,
    pub(in crate::sql) is_approximate: bool,
    /// How many lists a search reads, unless it decides that itself.
    pub(super) probes: Option<usize>,
}

impl VectorIndex {
    pub(in crate::sql) fn table(&self) -> &str {
        &self.definition.table
    }

    /// Reads the first statement of `sql`, which must be a CREATE INDEX. `None` if the index is an ordinary
    /// one.
    pub(in crate::sql) fn parse(sql: &str) -> Result<Option<VectorIndex>, Error> {
        KEY.parse(sql)?.map(VectorIndex::of).transpose()
    }

    fn of(mut definition: KeyedIndex) -> Result<VectorIndex, Error> {
        let options = std::mem::take(&mut definition.options);
        let mut index = VectorIndex {
            definition,
            column_type: None,
            metric: Metric::Cosine,
            is_approximate: false,
            probes: None,
        };
        options.iter().try_for_each(|option| index.add_option(option))?;
        let option = match index.metric {
            _ if index.is_approximate => return Ok(index),
            _ if index.probes.is_some() => "probes",
            Metric::Dot => "metric=dot",
            Metric::Cosine | Metric::L2 => return Ok(index),
        };
        Err(Error::syntax(format!(
            "the option '{option}' of a vector index needs 'type=ivf'"
        )))
    }

    /// What its lists depend on, if it has any.
    pub(in crate::sql) fn space(&self) -> Option<Space> {
        let (column_type, metric) = (self.column_type.filter(|_| self.is_approximate)?, self.metric);
        Some(Space { column_type, metric })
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
            "metric" if value == "dot" => self.metric = Metric::Dot,
            "type" if abbreviates("diskann") => {}
            "type" if value == "ivf" => self.is_approximate = true,
            "probes" if value.parse::<u32>().is_ok_and(|it| it > 0) => self.probes = value.parse().ok(),
            "compress_neighbors" if compressions.into_iter().any(abbreviates) => {}
            // PostgreSQL's dialect keeps its own declaration here.
            "pgvector" if !value.contains('\'') => {}
            "alpha" if value.parse::<f64>().is_ok() => {}
            "search_l" | "insert_l" | "max_neighbors" if value.parse::<u32>().is_ok_and(|it| it > 0) => {}
            _ => {
                return Err(Error::syntax(format!(
                    "invalid option of a vector index: '{option:.80}'"
                )));
            }
        }
        self.definition.options.push(option.to_owned());
        Ok(())
    }

    /// The vector indexes of a schema.
    pub(in crate::sql) fn all(sqlite: &Connection, schema: &str) -> rusqlite::Result<Vec<VectorIndex>> {
        let indexes = KEY.indexes(sqlite, schema)?.into_iter();
        indexes
            .map(|it| VectorIndex::of(it).map_err(error::refusal))
            .collect()
    }

    pub(in crate::sql) fn is_on(&self, table: &str, column: &str) -> bool {
        self.table().eq_ignore_ascii_case(table) && self.definition.column.eq_ignore_ascii_case(column)
    }

    /// The statement that creates the index. libSQL accepts it too, unless the index is approximate.
    pub(in crate::sql) fn portable_statement(&self) -> String {
        self.statement(&quoted(&self.definition.name), None)
    }

    /// The statements that replace an exact index with an approximate one, if it can have one.
    pub(in crate::sql) fn replacement(mut self) -> Option<String> {
        self.column_type
            .filter(|it| !self.is_approximate && has_lists(*it))?;
        let options = &mut self.definition.options;
        options.retain(|option| option.to_ascii_lowercase().starts_with("metric="));
        options.push("type=ivf".to_owned());
        Some(format!(
            "DROP INDEX {}; {}",
            quoted(&self.definition.name),
            self.portable_statement()
        ))
    }

    fn statement(&self, name: &str, column_type: Option<ColumnType>) -> String {
        let index = &self.definition;
        let own_option = column_type.map(|column_type| format!("{COLUMN_OPTION}{column_type}"));
        // No valid option contains a quote.
        let options = own_option.iter().chain(&index.options);
        let options = String::from_iter(options.map(|option| format!(", '{option}'")));
        format!(
            "CREATE {}INDEX {}{name} ON {} ({}({}{options})){}",
            if index.is_unique { "UNIQUE " } else { "" },
            if index.if_not_exists { "IF NOT EXISTS " } else { "" },
            quoted(&index.table),
            KEY.name,
            quoted(&index.column),
            String::from_iter(
                index
                    .condition
                    .iter()
                    .map(|condition| format!(" WHERE {condition}"))
            ),
        )
    }

    /// Creates the index, which validates the vectors that the table has. The caller provides the
    /// transaction, and builds the lists.
    pub(in crate::sql) fn create(&self, sqlite: &Connection) -> rusqlite::Result<()> {
        let index = &self.definition;
        let table = TableInfo::find(sqlite, index.schema.as_deref(), &index.table)?;
        let declared = &table.column(&index.column)?.declared_type;
        let Some(column_type) = ColumnType::parse(declared) else {
            return Err(error::refusal(format!(
                "the vector index {} needs a column with a type such as F32_BLOB(3), not \"{declared}\"",
                index.name
            )));
        };
        if (column_type.element, self.metric) == (Element::Bit, Metric::L2) {
            return Err(error::refusal(VectorError::NoEuclideanDistance));
        }
        table.row_key()?;
        if self.is_approximate {
            shadow_index::check_table(&table)?;
            if !has_lists(column_type) {
                return Err(error::refusal(format!(
                    "'type=ivf' needs vectors of floats with at most {APPROXIMATE_DIMENSIONS_MAX} dimensions"
                )));
            }
        }
        let name = format!("{}.{}", quoted(&table.schema), quoted(&index.name));
        sqlite.execute_batch(&self.statement(&name, Some(column_type)))?;
        libsql_file::drop_graph(sqlite, &table.schema, &index.name)
    }

    /// Drops an index that [`VectorIndex::all`] returned.
    pub(in crate::sql) fn drop_from(&self, sqlite: &Connection) -> rusqlite::Result<()> {
        let schema = self.definition.schema.as_deref().unwrap_or("main");
        sqlite.execute_batch(&format!(
            "DROP INDEX {}.{}",
            quoted(schema),
            quoted(&self.definition.name)
        ))
    }
}

/// How to search a column of a table whose indexes have these definitions: the SQL function for its distances, and
/// the name of an approximate index that covers all rows.
pub fn vector_search(definitions: &[String], column: &str) -> (&'static str, Option<String>) {
    let indexes = definitions
        .iter()
        .filter_map(|sql| VectorIndex::parse(sql).ok().flatten());
    let serves = |index: &VectorIndex| index.is_approximate && index.definition.condition.is_none();
    match indexes
        .filter(|index| index.definition.column.eq_ignore_ascii_case(column))
        .max_by_key(serves)
    {
        Some(index) => (
            index.metric.function(),
            serves(&index).then_some(index.definition.name),
        ),
        None => (Metric::Cosine.function(), None),
    }
}

fn has_lists(column_type: ColumnType) -> bool {
    column_type.element != Element::Bit && column_type.dimensions <= APPROXIMATE_DIMENSIONS_MAX
}
