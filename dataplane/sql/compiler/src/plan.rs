//! The result of a translation.

use crate::Copy;
use orion_sql_types::{Type, Value};
use std::sync::Arc;

/// How to run a statement on the schema that it was translated for.
#[derive(Debug, Default)]
pub struct Plan {
    /// Several steps must run in one transaction.
    pub steps: Vec<Step>,
    /// How many steps follow the one that has the result.
    pub trailing_steps: usize,
    /// Whether each step takes the context of routines as one more argument.
    pub needs_context: bool,
    /// The sequence that stands for the rowids which it generates.
    pub numbered: Option<String>,
    /// Whether it changes the schema.
    pub defines: bool,
    /// Whether it needs the table of notifications, which must exist before it begins.
    pub notifies: bool,
    /// Whether it calls a routine that may write, or a trigger for statements.
    pub writes_by_routine: bool,
    /// The body of a DO block, which runs in place of the steps.
    pub block: Option<String>,
    /// In MySQL's dialect, whether the first step counts the rows that the result has without its limit.
    pub counts_found: bool,
    /// Whether it turns a `bytea` into a text, which depends on `bytea_output`.
    pub formats_bytes: bool,
    /// Whether it takes `english` for the `default_text_search_config`.
    pub searches_english: bool,
    /// The command tag without its count.
    pub tag: &'static str,
    /// What the statement does.
    pub effect: Effect,
    /// The types of the client's parameters, which are the first arguments.
    pub parameters: Vec<Type>,
    /// The arguments after those.
    pub arguments: Vec<Argument>,
    /// The columns of the result, or of the data of a COPY.
    pub columns: Vec<Column>,
    /// How many values each row has before those columns.
    pub hidden_columns: usize,
    /// The columns after those that only take the results of calls, and that the client does not see either.
    pub unseen_results: usize,
    /// The calls that the connection must make for each row. Those values are their arguments.
    pub calls: Vec<SessionCall>,
    /// Whether it has an INSERT of one row of VALUES, without ON CONFLICT.
    pub inserts_one_row: bool,
    /// Whether it must fail instead of waiting for the write lock.
    pub is_impatient: bool,
    /// Whether it is a definition that leaves something temporary, which lives in one SQLite connection.
    pub pins: bool,
    /// Whether it turns an interval into a text or into JSON, which depends on `IntervalStyle`.
    pub formats_intervals: bool,
    /// Messages for the client, such as that a table exists already.
    pub notices: Vec<String>,
    /// The direction and the format, if it is a COPY.
    pub copy: Option<Copy>,
    /// In MySQL's dialect, how the affected rows are counted.
    pub counting: Counting,
    /// In MySQL's dialect, where each inserted row gets its AUTO_INCREMENT number. One entry may stand for
    /// all rows. If the write returns rows, they are those numbers.
    pub numbers: Vec<Number>,
    /// Whether a violated foreign key is probably one of the changed table, and not one that refers to it.
    pub sets_references: bool,
    /// In MySQL's dialect, the tables whose rows it changes.
    pub written_tables: Vec<String>,
    /// The other tables that their foreign keys may change, if the database has triggers.
    pub cascaded_tables: Vec<String>,
    /// Whether it reads a table or a view of the database.
    pub reads_tables: bool,
    /// In MySQL's dialect, each column that a write sets, with its value as far as that is known. An error
    /// quotes them.
    pub assigned: Vec<(String, Assigned)>,
}

/// The value that a write gives a column.
#[derive(Debug, PartialEq)]
pub enum Assigned {
    /// A literal.
    Constant(Value),
    /// The parameter with this index.
    Parameter(usize),
    /// It is computed, or differs between rows.
    Unknown,
}

/// How MySQL counts the rows of a write. From `Update` on, the write is the second of three steps, and the
/// last one returns its [`Tally`](orion_sql_types::mysql::Tally).
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Counting {
    /// It changes the schema, or nothing.
    #[default]
    Nothing,
    /// As SQLite does.
    Rows,
    /// The sum over all steps.
    Steps,
    /// INSERT IGNORE.
    Ignore,
    /// UPDATE.
    Update,
    /// INSERT with ON DUPLICATE KEY UPDATE.
    Upsert,
    /// REPLACE.
    Replace,
}

/// Where a row gets its AUTO_INCREMENT number.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Number {
    /// From the table's counter.
    Generated,
    /// From the statement.
    Given,
    /// From the parameter with this index, unless that is zero.
    Parameter(usize),
    /// No row has this entry. `id = LAST_INSERT_ID(id)` asks for the number of an updated row too.
    Updated,
}

/// A call of a function that acts on the connection, such as `set_config` or `pg_advisory_lock`.
#[derive(Debug)]
pub struct SessionCall {
    /// What is called.
    pub function: Invocation,
    /// How many arguments it has.
    pub arguments: usize,
    /// The column that gets its result.
    pub column: usize,
}

/// What a [`SessionCall`] calls.
#[derive(Debug)]
pub enum Invocation {
    /// A function of the dialect, by its name.
    BuiltIn(String),
    /// A routine that needs the connection, by its oid.
    Routine(u32),
}

/// A statement in SQLite's dialect.
#[derive(Debug)]
pub struct Step {
    /// Its text.
    pub sql: String,
    /// How many of the plan's arguments it takes.
    pub arguments: usize,
    /// Whether later steps get its rows as an [`Argument::Rows`].
    pub is_kept: bool,
}

/// What a statement does. This decides how it runs, and never whether it may.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Effect {
    /// It only reads.
    #[default]
    Reads,
    /// It reads, and takes the write lock for the rest of its transaction.
    Locks,
    /// It writes.
    Writes,
}

/// An argument that does not come from the client.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Argument {
    /// When the transaction began, as a timestamp.
    TransactionTime,
    /// When the statement began.
    StatementTime,
    /// A JSON object with the connection's `database`, `pid` and `settings`.
    Session,
    /// The rows of a part of the catalog.
    Text(Arc<str>),
    /// The variable of a routine with this index.
    Variable(usize),
    /// A JSON array of the rows of the step with this index, each of which is one JSON array.
    Rows(usize),
}

/// A column of a result.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Column {
    /// Its name.
    pub name: String,
    /// Its type.
    pub ty: Type,
    /// Whether it cannot be NULL.
    pub is_required: bool,
    /// In MySQL's dialect, the name or the alias of the table that it is from.
    pub table: String,
}

impl Column {
    /// A computed column.
    pub fn new(name: impl Into<String>, ty: Type) -> Column {
        Column {
            name: name.into(),
            ty,
            is_required: false,
            table: String::new(),
        }
    }
}

impl Plan {
    /// The approximate memory that it needs.
    pub fn size(&self) -> usize {
        let texts = self
            .steps
            .iter()
            .map(|step| &step.sql)
            .chain(self.columns.iter().map(|it| &it.name));
        size_of::<Plan>()
            + texts.map(|text| text.len() + 64).sum::<usize>()
            + size_of_val(&self.parameters[..])
    }
}
