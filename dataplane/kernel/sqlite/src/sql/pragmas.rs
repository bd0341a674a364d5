//! The [`Rule`] for each PRAGMA.
//!
//! Drivers and ORMs begin by setting pragmas that are meant for files on disk, such as `journal_mode=WAL`,
//! `synchronous=NORMAL` and `mmap_size`. A setting that has no meaning in Orion is accepted and ignored. The
//! result is what SQLite returns when it cannot apply a setting: the current value, or nothing. Pragmas that
//! would affect more than the database are refused.
//!
//! SQLite's authorizer reports the pragma's name and argument, so no SQL text is parsed.

/// What giving a pragma an argument does here.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    /// SQLite runs it. The argument selects what to report, or changes the database.
    Database,
    /// SQLite runs it, and it changes the connection's state.
    Connection,
    /// The VFS applies it where it can (`vfs::pragma`). The result has no columns.
    File,
    /// It is ignored. The result has no columns.
    Kept,
    /// It is ignored. The result is the current value.
    Told,
    /// The value is stored and returned, but has no effect: SQLite never waits for locks here.
    BusyTimeout,
    /// It is off, and may only be set to off. Turning it on would bypass the policy.
    Off,
    /// It is refused, because it affects files or the whole process.
    Refused,
}

/// All pragmas of this build of SQLite (`every_pragma_answers_in_the_shape_of_stock_sqlite`), and those of
/// others that must never pass.
const RULES: [(&str, Rule); 69] = [
    ("analysis_limit", Rule::Connection),
    ("application_id", Rule::Database),
    ("auto_vacuum", Rule::Database),
    ("automatic_index", Rule::Connection),
    ("busy_timeout", Rule::BusyTimeout),
    ("cache_size", Rule::File),
    ("cache_spill", Rule::Kept),
    ("case_sensitive_like", Rule::Connection),
    ("cell_size_check", Rule::Connection),
    ("checkpoint_fullfsync", Rule::Kept),
    ("collation_list", Rule::Database),
    ("compile_options", Rule::Database),
    ("count_changes", Rule::Connection),
    ("data_store_directory", Rule::Refused),
    ("data_version", Rule::Connection),
    ("database_list", Rule::Database),
    ("default_cache_size", Rule::Kept),
    ("defer_foreign_keys", Rule::Connection),
    ("empty_result_callbacks", Rule::Connection),
    // Always UTF-8. SQLite accepts another encoding even if a file without tables already has one, and then
    // writes a schema that it cannot read.
    ("encoding", Rule::Kept),
    ("foreign_key_check", Rule::Database),
    ("foreign_key_list", Rule::Database),
    ("foreign_keys", Rule::Connection),
    ("freelist_count", Rule::Database),
    ("full_column_names", Rule::Connection),
    ("fullfsync", Rule::Kept),
    ("function_list", Rule::Database),
    ("hard_heap_limit", Rule::Refused),
    ("ignore_check_constraints", Rule::Connection),
    ("incremental_vacuum", Rule::Database),
    ("index_info", Rule::Database),
    ("index_list", Rule::Database),
    ("index_xinfo", Rule::Database),
    ("integrity_check", Rule::Database),
    ("journal_mode", Rule::Told),
    ("journal_size_limit", Rule::Told),
    ("legacy_alter_table", Rule::Connection),
    ("lock_proxy_file", Rule::Refused),
    ("locking_mode", Rule::Told),
    ("max_page_count", Rule::Connection),
    ("mmap_size", Rule::Told),
    ("module_list", Rule::Database),
    ("optimize", Rule::Database),
    ("page_count", Rule::Database),
    ("page_size", Rule::File),
    ("pragma_list", Rule::Database),
    ("query_only", Rule::Connection),
    ("quick_check", Rule::Database),
    ("read_uncommitted", Rule::Connection),
    ("recursive_triggers", Rule::Connection),
    ("reverse_unordered_selects", Rule::Connection),
    ("schema_version", Rule::Database),
    ("secure_delete", Rule::Connection),
    ("short_column_names", Rule::Connection),
    ("shrink_memory", Rule::Database),
    ("soft_heap_limit", Rule::Refused),
    ("synchronous", Rule::Kept),
    ("table_info", Rule::Database),
    ("table_list", Rule::Database),
    ("table_xinfo", Rule::Database),
    ("temp_store", Rule::Kept),
    ("temp_store_directory", Rule::Refused),
    ("threads", Rule::Told),
    // On, as in SQLite, or no view or trigger could search a full-text index. A schema can call only
    // functions that a statement can call too.
    ("trusted_schema", Rule::Connection),
    ("user_version", Rule::Database),
    ("wal_autocheckpoint", Rule::Told),
    ("wal_checkpoint", Rule::Database),
    ("writable_schema", Rule::Off),
    // Of builds for other systems.
    ("activate_extensions", Rule::Refused),
];

#[cfg(test)]
pub(super) fn names() -> impl Iterator<Item = &'static str> {
    RULES.iter().map(|(name, _)| *name)
}

/// The rule of a pragma, with its name as in the table. One that is not known is SQLite's to ignore.
pub(super) fn rule(name: &str) -> (&'static str, Rule) {
    RULES
        .iter()
        .find(|(known, _)| name.eq_ignore_ascii_case(known))
        .copied()
        .unwrap_or(("", Rule::Connection))
}

/// Whether the next user of the connection could see that this one used the pragma.
pub(super) fn touches_connection(name: &str, is_set: bool) -> bool {
    let (name, rule) = rule(name);
    // SQLite keeps `auto_vacuum` for the next VACUUM of the connection, whoever sends it.
    let is_of_the_connection = rule == Rule::Connection || ["cache_size", "auto_vacuum"].contains(&name);
    is_set && is_of_the_connection
}

/// Whether it acts when SQLite prepares it, so that describing it must not prepare it as it stands.
pub(super) fn acts_when_prepared(name: &str) -> bool {
    let (name, rule) = rule(name);
    matches!(rule, Rule::Connection | Rule::File) || name == "auto_vacuum"
}

/// Whether a token without rights on the whole schema may give the pragma this value. The other settings can
/// turn off a constraint, or change what a constraint, a trigger or a view does.
pub(super) fn is_harmless(name: &str, value: &str, is_in_transaction: bool) -> bool {
    let is_on = ["1", "on", "yes", "true"]
        .iter()
        .any(|on| value.eq_ignore_ascii_case(on));
    match rule(name) {
        // Within a transaction it applies only to DROP TABLE, which needs its own right.
        ("foreign_keys", _) => is_on || is_in_transaction,
        // Turning it off makes SQLite forget the violations that it has deferred.
        ("defer_foreign_keys", _) => is_on,
        (
            ""
            | "analysis_limit"
            | "automatic_index"
            | "cell_size_check"
            | "count_changes"
            | "data_version"
            | "empty_result_callbacks"
            | "full_column_names"
            | "max_page_count"
            | "query_only"
            | "read_uncommitted"
            | "reverse_unordered_selects"
            | "secure_delete"
            | "short_column_names"
            | "trusted_schema",
            _,
        ) => true,
        (_, Rule::Connection) => is_off(value),
        _ => true,
    }
}

/// The ways to say "off" that are taken.
pub(super) fn is_off(value: &str) -> bool {
    ["0", "off", "no", "false"]
        .iter()
        .any(|off| value.trim().eq_ignore_ascii_case(off))
}
