//! Classifies a statement without parsing its text. [`Facts`] is built from SQLite's calls to the authorizer.

use super::pragmas;
use super::savepoints::Name;
use rusqlite::hooks::{AuthAction, AuthContext, TransactionOperation};

/// A statement that begins or ends a transaction.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum TransactionControl {
    /// BEGIN.
    Begin,
    /// COMMIT or END.
    Commit,
    /// ROLLBACK.
    Rollback,
    /// SAVEPOINT.
    Savepoint,
    /// RELEASE.
    Release,
    /// ROLLBACK TO.
    RollbackTo,
}

/// What SQLite says of a statement, without running it.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct Classification {
    /// It may change the database (`sqlite3_stmt_readonly` says no); BEGIN IMMEDIATE does, BEGIN, COMMIT and
    /// SAVEPOINT do not.
    pub writes: bool,
    /// It is a query or a pragma. A statement that is neither and does not write is an IF EXISTS or IF NOT
    /// EXISTS on a trigger, which might write under a different schema.
    pub asks: bool,
    /// It begins or ends a transaction.
    pub transaction: Option<TransactionControl>,
    /// It leaves or asks for state of the connection: TEMP objects, pragmas, `last_insert_rowid()`.
    pub touches_connection: bool,
}

/// What was seen while a statement was prepared.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Facts {
    pub(super) transaction: Option<TransactionControl>,
    /// The savepoint's name, for SAVEPOINT, RELEASE and ROLLBACK TO.
    pub(super) savepoint: Name,
    /// It leaves or asks for state of the connection that a following user could see.
    pub(super) touches_connection: bool,
    /// It reads the change counters or sets `busy_timeout`. Both are reset for each client of a shared
    /// connection.
    pub(super) asks_counters: bool,
    /// It calls a function that may be slow and cannot be interrupted.
    pub(super) may_hold: bool,
    pub(super) inserts: bool,
    pub(super) selects: bool,
    /// It is about the schema, statistics or a transaction: no query, INSERT, UPDATE or DELETE.
    pub(super) is_command: bool,
    /// It writes a table of `main`. Changes of the schema do not count: with IF NOT EXISTS they may need no
    /// lock.
    pub(super) writes_rows: bool,
    pub(super) drops_table: bool,
    pub(super) renames_table: bool,
    pub(super) creates_virtual_table: bool,
    /// The value that it gives to `PRAGMA foreign_keys`.
    pub(super) sets_foreign_keys: Option<bool>,
    /// It gathers statistics for the query planner, or writes them as a dump does.
    pub(super) analyzes: bool,
    /// The tables that it writes, a bit each; the last bit is for all that have none of their own.
    pub(super) written: u64,
    /// The same for the tables and views whose definition it changes.
    pub(super) defined: u64,
    /// It writes a virtual table, whose module runs statements of its own. `None` if that was not checked.
    pub(super) writes_by_module: Option<bool>,
    /// A PRAGMA. Many take effect when they are prepared, so they must never be cached.
    pub(super) is_pragma: bool,
    /// `integrity_check` or `quick_check`, as a pragma or as a table.
    pub(super) checks_integrity: bool,
    /// The statement that runs in its place.
    pub(super) instead: Option<Instead>,
    /// SQLite's own result would have no columns, but the VFS's result has one.
    pub(super) without_columns: bool,
}

impl Facts {
    /// See [`Classification::asks`].
    pub(super) fn asks(&self) -> bool {
        self.selects || self.is_pragma
    }

    /// Whether it may write, given SQLite's verdict `writes`. SQLite reports RELEASE as read-only, and also a
    /// trigger's IF EXISTS that was a no-op when it was prepared.
    pub(super) fn may_write(&self, writes: bool) -> bool {
        writes || !self.asks()
    }

    /// SQLite does not call the authorizer for a DROP TABLE IF EXISTS that was a no-op when it was prepared.
    pub(super) fn may_drop_table(&self) -> bool {
        self.drops_table || !(self.is_command || self.asks() || self.written != 0)
    }

    /// Whether it may start after the request's deadline. Clients end their transaction and restore the
    /// connection's pragmas after an error too.
    pub(super) fn may_be_late(&self) -> bool {
        self.transaction.is_some() || (self.is_pragma && (self.touches_connection || self.asks_counters))
    }

    /// Whether it begins or rolls back a transaction or savepoint. That is fast, and must not be interrupted.
    pub(super) fn is_over_at_once(&self) -> bool {
        matches!(
            self.transaction,
            Some(
                TransactionControl::Begin
                    | TransactionControl::Savepoint
                    | TransactionControl::Rollback
                    | TransactionControl::RollbackTo
            )
        )
    }
}

/// The substitute for a pragma that is not passed to SQLite unchanged.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Instead {
    /// The same pragma without its argument.
    Asking(&'static str),
    /// A query that returns the stored `busy_timeout`.
    BusyTimeout,
    /// A query that returns `memory`. Tools take any other mode for a sign of files beside the database.
    JournalMode,
    /// `optimize` for all tables. By default it covers only those that this connection has queried, and
    /// clients do not choose their connection.
    Optimize,
}

/// Adds one authorizer call to `facts`. While a statement `runs`, the calls concern SQLite's internal
/// statements.
pub(super) fn note(facts: &mut Facts, context: &AuthContext<'_>, runs: bool) {
    let is_main = context.database_name == Some("main");
    facts.writes_rows |= is_main && written_by(&context.action).is_some_and(|table| table != "sqlite_master");
    facts.analyzes |= is_main && analyzes(&context.action);
    facts.is_command |= !may_be_asked_for_rows(&context.action);
    facts.checks_integrity |= ["integrity_check", "quick_check"]
        .iter()
        .any(|check| asks_pragma(&context.action, check));
    // `data_version` values are comparable only on one connection. FTS5 reads it in each search, but only
    // internally.
    facts.touches_connection |= !runs && asks_pragma(&context.action, "data_version");
    // FTS5 caches a table's settings, such as its rank, and keeps them after a ROLLBACK.
    facts.touches_connection |= runs
        && matches!(context.action, AuthAction::Insert { table_name } if table_name.ends_with("_config"));
    match context.action {
        AuthAction::Insert { .. } => facts.inserts = true,
        AuthAction::Select => facts.selects = true,
        AuthAction::CreateVtable { .. } => facts.creates_virtual_table = true,
        AuthAction::DropTable { .. } | AuthAction::DropTempTable { .. } | AuthAction::DropVtable { .. } => {
            facts.drops_table = true
        }
        AuthAction::Pragma {
            pragma_name,
            pragma_value,
        } => {
            facts.is_pragma = true;
            if pragma_name.eq_ignore_ascii_case("foreign_keys") {
                facts.sets_foreign_keys = pragma_value.map(|value| !pragmas::is_off(value));
            }
        }
        AuthAction::Function { function_name } => {
            facts.may_hold |= !is_prompt(function_name);
            facts.writes_rows |= function_name == orion_libsqlite::WRITE;
            // SQLite asks the same for each kind of ALTER TABLE, but rewrites the schema by a function of its
            // own for each.
            facts.renames_table |= function_name == "sqlite_rename_table";
        }
        AuthAction::Transaction { operation } => {
            facts.transaction = Some(match operation {
                TransactionOperation::Begin => TransactionControl::Begin,
                TransactionOperation::Rollback => TransactionControl::Rollback,
                // rusqlite knows no name for "COMMIT".
                _ => TransactionControl::Commit,
            });
        }
        AuthAction::Savepoint {
            operation,
            savepoint_name,
        } => {
            facts.savepoint = Name::of(savepoint_name);
            facts.transaction = Some(match operation {
                TransactionOperation::Begin => TransactionControl::Savepoint,
                TransactionOperation::Rollback => TransactionControl::RollbackTo,
                _ => TransactionControl::Release,
            });
        }
        _ => {}
    }
    // A temporary virtual table differs only by its schema name. A trigger `temp.x` on a table of `main` is
    // visible only as an insert into the temporary schema.
    let is_temporary = context
        .database_name
        .is_some_and(|name| name.eq_ignore_ascii_case("temp"));
    facts.touches_connection |= is_temporary
        && matches!(
            context.action,
            AuthAction::CreateVtable { .. } | AuthAction::Insert { .. } | AuthAction::Pragma { .. }
        );
    facts.touches_connection |= touches_connection(&context.action);
    facts.asks_counters |= asks_counters(&context.action);
}

/// Whether a query or DML statement can cause this action. Pragmas count, because a module runs some when a
/// statement first uses it.
fn may_be_asked_for_rows(action: &AuthAction<'_>) -> bool {
    matches!(
        action,
        AuthAction::Select
            | AuthAction::Read { .. }
            | AuthAction::Insert { .. }
            | AuthAction::Update { .. }
            | AuthAction::Delete { .. }
            | AuthAction::Function { .. }
            | AuthAction::Recursive
            | AuthAction::Pragma { .. }
    )
}

/// Whether a function is safe to run inline, because it is fast on the small values that are allowed there.
/// Other functions may take much longer, and cannot be interrupted.
fn is_prompt(function: &str) -> bool {
    const PROMPT: &[&str] = &[
        "->",
        "->>",
        "abs",
        "avg",
        "ceil",
        "changes",
        "char",
        "coalesce",
        "concat",
        "count",
        "cume_dist",
        "current_date",
        "current_time",
        "current_timestamp",
        "date",
        "datetime",
        "dense_rank",
        "exp",
        "first_value",
        "floor",
        "format",
        "gen_random_uuid",
        "group_concat",
        "hex",
        "if",
        "ifnull",
        "iif",
        "instr",
        "json_array",
        "json_extract",
        "json_object",
        "julianday",
        "lag",
        "last_insert_rowid",
        "last_value",
        "lead",
        "length",
        "likelihood",
        "likely",
        "lower",
        "max",
        "min",
        "mod",
        "nth_value",
        "ntile",
        "nullif",
        "octet_length",
        "pow",
        "power",
        "printf",
        "quote",
        "random",
        "randomblob",
        "rank",
        "replace",
        "round",
        "row_number",
        "sign",
        "sqrt",
        "strftime",
        "substr",
        "substring",
        "sum",
        "time",
        "total",
        "total_changes",
        "typeof",
        "unicode",
        "unixepoch",
        "unlikely",
        "upper",
        "uuid",
        "uuid4",
        "uuid7",
        "uuid_blob",
        "uuid_str",
        "vector",
        "vector32",
        "vector64",
        "zeroblob",
    ];
    PROMPT.iter().any(|known| function.eq_ignore_ascii_case(known))
}

pub(super) fn written_by<'a>(action: &AuthAction<'a>) -> Option<&'a str> {
    match *action {
        AuthAction::Insert { table_name }
        | AuthAction::Delete { table_name }
        | AuthAction::Update { table_name, .. } => Some(table_name),
        _ => None,
    }
}

/// The table or view whose definition, indexes or triggers an action changes.
pub(super) fn defined_by<'a>(action: &AuthAction<'a>) -> Option<&'a str> {
    match *action {
        AuthAction::CreateTable { table_name }
        | AuthAction::DropTable { table_name }
        | AuthAction::AlterTable { table_name, .. }
        | AuthAction::CreateIndex { table_name, .. }
        | AuthAction::DropIndex { table_name, .. }
        | AuthAction::CreateTrigger { table_name, .. }
        | AuthAction::DropTrigger { table_name, .. }
        | AuthAction::CreateVtable { table_name, .. }
        | AuthAction::DropVtable { table_name, .. } => Some(table_name),
        AuthAction::CreateView { view_name } | AuthAction::DropView { view_name } => Some(view_name),
        _ => None,
    }
}

fn asks_counters(action: &AuthAction<'_>) -> bool {
    const COUNTERS: [&str; 3] = ["last_insert_rowid", "changes", "total_changes"];
    match *action {
        AuthAction::Function { function_name } => COUNTERS
            .iter()
            .any(|name| function_name.eq_ignore_ascii_case(name)),
        AuthAction::Pragma {
            pragma_name,
            pragma_value: Some(_),
        } => pragmas::rule(pragma_name).1 == pragmas::Rule::BusyTimeout,
        _ => false,
    }
}

fn analyzes(action: &AuthAction<'_>) -> bool {
    match *action {
        AuthAction::Analyze { .. } => true,
        AuthAction::Insert { table_name } | AuthAction::Update { table_name, .. } => {
            table_name == "sqlite_stat1"
        }
        _ => false,
    }
}

/// By a statement, or by its table-valued function.
fn asks_pragma(action: &AuthAction<'_>, name: &str) -> bool {
    match *action {
        AuthAction::Pragma { pragma_name, .. } => pragma_name.eq_ignore_ascii_case(name),
        AuthAction::Read { table_name, .. } => table_name.split_once('_').is_some_and(|(first, rest)| {
            first.eq_ignore_ascii_case("pragma") && rest.eq_ignore_ascii_case(name)
        }),
        _ => false,
    }
}

fn touches_connection(action: &AuthAction<'_>) -> bool {
    match *action {
        AuthAction::CreateTempIndex { .. }
        | AuthAction::CreateTempTable { .. }
        | AuthAction::CreateTempTrigger { .. }
        | AuthAction::CreateTempView { .. } => true,
        AuthAction::Pragma {
            pragma_name,
            pragma_value,
        } => pragmas::touches_connection(pragma_name, pragma_value.is_some()),
        _ => false,
    }
}
