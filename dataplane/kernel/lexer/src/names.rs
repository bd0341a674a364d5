//! Writes names and texts into SQL, and lists the tables that the server keeps in a database.

/// The start of the names that only the server may create. Tools do not show these tables.
pub const RESERVED: &str = "_orion_";

/// The start of the names of the empty views whose comments define types, functions and the like.
pub const DEFINITION: &str = "_orion_sql/";

/// The start of those for functions. Their code runs with the rights of whoever calls it or fires its
/// trigger.
pub const ROUTINE: &str = "_orion_sql/routine/";

/// The table of the change feed.
pub const CHANGE_FEED: &str = "_orion_changes";

/// The empty view that a database has while its deferred transactions are concurrent by default.
pub const CONCURRENT_DEFAULT: &str = "_orion_concurrent";

/// A concurrent transaction takes the write lock when it creates the savepoint of this name.
pub const WRITE_LOCK: &str = "orion_write_lock";

/// The table that holds the rows of another while PostgreSQL's or MySQL's dialect rebuilds that.
pub const REBUILD_COPY: &str = "_pg_copy";

/// The tables of procedures, schedules, webhooks, locks and sagas.
///
/// The change feed leaves them out, or a webhook would report its own progress for ever. Their rows make the
/// server act, so a token needs all rights on data to change them. A build without that wing guards them too.
const OF_ACTIONS: [&str; 5] = [
    "_orion_actions",
    "_orion_locks",
    "_orion_notifications",
    "_orion_saga_steps",
    "_orion_sagas",
];

/// The tables of Redis's keys, of buckets and of the graph. They hold users' data, so tools show them like
/// any other.
const OF_KEYS: [&str; 18] = [
    "cypher_indexes",
    "cypher_labels",
    "cypher_nodes",
    "cypher_relationships",
    "redis_keys",
    "redis_hashes",
    "redis_lists",
    "redis_sets",
    "redis_sorted_sets",
    "redis_streams",
    "redis_stream_entries",
    "redis_stream_groups",
    "redis_stream_consumers",
    "redis_stream_pending",
    "redis_scripts",
    "orion_buckets",
    "orion_bucket_keys",
    "orion_bucket_peers",
];

/// The tables whose rows are the schema that Cypher, CQL or AQL has defined.
pub const CATALOGS: [&str; 3] = ["cypher_indexes", "cql__tables", "aql__objects"];

/// The catalog in which CQL or AQL would define a table, and the condition for its row. `?` is the table's
/// name.
pub fn definition_of(table: &str) -> Option<(&'static str, &'static str)> {
    match table.get(..4)? {
        "cql_" => Some(("cql__tables", "'cql_' || name = ? COLLATE NOCASE")),
        "aql_" => Some((
            "aql__objects",
            "kind = 'collection' AND 'aql_' || name = ? COLLATE NOCASE",
        )),
        _ => None,
    }
}

/// Whether a query language would give wrong answers if this table alone went back to an earlier state.
pub fn is_interwoven(table: &str) -> bool {
    let table = table.to_ascii_lowercase();
    CATALOGS.contains(&&*table)
        || (table.starts_with("cypher_") && is_of_keys(&table))
        || table.starts_with("cypher_index_")
}

/// Whether the actions keep their state in this table.
pub fn is_of_actions(table: &str) -> bool {
    OF_ACTIONS.iter().any(|name| name.eq_ignore_ascii_case(table))
}

/// Whether Redis's commands, the buckets or Cypher keep their data in this table.
pub fn is_of_keys(table: &str) -> bool {
    OF_KEYS.iter().any(|name| name.eq_ignore_ascii_case(table))
}

/// Whether a table belongs to SQLite or to the server. [`is_internal!`](crate::is_internal) asks the same in
/// SQL.
pub fn is_internal(table: &str) -> bool {
    table.starts_with("sqlite_") || table.starts_with(RESERVED)
}

/// The text of an SQL condition: the name in `$column` belongs to SQLite or to the server.
#[macro_export]
macro_rules! is_internal {
    ($column:literal) => {
        concat!("(", $column, " GLOB 'sqlite_*' OR ", $column, " GLOB '_orion_*')")
    };
}

/// A name between double quotes, those inside doubled.
pub fn quoted(name: &str) -> String {
    format!("\"{}\"", name.replace('"', "\"\""))
}

/// A text between single quotes, those inside doubled.
pub fn string(text: &str) -> String {
    format!("'{}'", text.replace('\'', "''"))
}
