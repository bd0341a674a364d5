//! The tables. They are a stored format, and users query them: later releases must work with them as they
//! are.
//!
//! - Triggers keep `redis_keys` in step with the elements, so SQL may change them too. No trigger runs when a
//!   string is written.
//! - The tables of streams have no triggers. A program that knows only the other tables may drop those, and
//!   a trigger that names a missing table would make every `ALTER TABLE … RENAME` fail.
//! - A row's `id` is its scan cursor. It must not change while its key or element exists.
//! - `revision` is random, so that `WATCH` notices a key that was deleted and created again. It has 48 bits,
//!   because JavaScript's SQL clients refuse integers above 53 bits.

macro_rules! schema {
    (streams: $($stream_table:literal ($stream_columns:literal)),*;
        $($kind:literal in $table:literal ($columns:literal)
        ordered by $order:literal, same if $same:literal $(, unchanged if $unchanged:literal)?;)*) => {
        &[
            "CREATE TABLE IF NOT EXISTS redis_keys (\
                id INTEGER PRIMARY KEY, \
                key TEXT NOT NULL UNIQUE, \
                type TEXT NOT NULL DEFAULT 'string', \
                expires_at INTEGER CHECK (expires_at IS NULL OR typeof(expires_at) = 'integer'), \
                length INTEGER NOT NULL DEFAULT 0, \
                revision INTEGER NOT NULL DEFAULT (random() >> 16), \
                value TEXT)",
            "CREATE INDEX IF NOT EXISTS redis_keys_expiry ON redis_keys (expires_at) \
             WHERE expires_at IS NOT NULL",
            "CREATE TRIGGER IF NOT EXISTS redis_keys_rename BEFORE UPDATE OF key, type ON redis_keys \
             WHEN new.type <> old.type OR (new.key <> old.key AND old.type <> 'string') BEGIN \
                SELECT RAISE(ABORT, 'cannot change the type of a key, or rename a collection'); \
             END",
            "CREATE TABLE IF NOT EXISTS redis_scripts (\
                id INTEGER PRIMARY KEY, sha TEXT NOT NULL UNIQUE, is_loaded INTEGER NOT NULL, \
                body TEXT NOT NULL)",
            $(
                concat!(
                    "CREATE TABLE IF NOT EXISTS ", $stream_table,
                    " (id INTEGER PRIMARY KEY, key TEXT NOT NULL, ", $stream_columns, ")"
                ),
            )*
            "CREATE INDEX IF NOT EXISTS redis_stream_pending_consumer \
             ON redis_stream_pending (key, group_name, consumer, entry_id)",
            concat!(
                "CREATE TRIGGER IF NOT EXISTS redis_keys_stream_deleted AFTER DELETE ON redis_keys \
                 WHEN old.type = 'stream' BEGIN ",
                $("DELETE FROM ", $stream_table, " WHERE key = old.key; ",)*
                "END"
            ),
            $(
                concat!(
                    "CREATE TABLE IF NOT EXISTS ", $table,
                    " (id INTEGER PRIMARY KEY, key TEXT NOT NULL, ", $columns, ")"
                ),
                concat!("CREATE INDEX IF NOT EXISTS ", $table, "_order ON ", $table, " (", $order, ")"),
                // This runs before the insert, because REPLACE runs no trigger for the row that it deletes.
                // It writes the key's row only once, because each write is an event in the change feed.
                concat!(
                    "CREATE TRIGGER IF NOT EXISTS ", $table, "_insert BEFORE INSERT ON ", $table,
                    " WHEN NOT EXISTS (SELECT 1 FROM ", $table, " WHERE key = new.key AND ", $same,
                    $(" AND ", $unchanged,)? ") BEGIN \
                        SELECT RAISE(ABORT, 'the key holds another type') FROM redis_keys \
                        WHERE key = new.key AND type <> '", $kind, "'; \
                        INSERT INTO redis_keys (key, type, length) VALUES (new.key, '", $kind, "', 1) \
                        ON CONFLICT (key) DO UPDATE SET revision = excluded.revision, length = length + \
                        (NOT EXISTS (SELECT 1 FROM ", $table, " WHERE key = new.key AND ", $same, ")); \
                     END"
                ),
                concat!(
                    "CREATE TRIGGER IF NOT EXISTS ", $table, "_updated AFTER UPDATE ON ", $table, " BEGIN \
                        SELECT RAISE(ABORT, 'cannot change the key of an element') WHERE new.key <> old.key; \
                        UPDATE redis_keys SET revision = random() >> 16 WHERE key = new.key; \
                     END"
                ),
                concat!(
                    "CREATE TRIGGER IF NOT EXISTS ", $table, "_deleted AFTER DELETE ON ", $table,
                    " WHEN (SELECT type FROM redis_keys WHERE key = old.key) = '", $kind, "' BEGIN \
                        UPDATE redis_keys SET length = length - 1, revision = random() >> 16 \
                        WHERE key = old.key; \
                        DELETE FROM redis_keys WHERE key = old.key \
                        AND NOT EXISTS (SELECT 1 FROM ", $table, " WHERE key = old.key); \
                     END"
                ),
            )*
            "CREATE INDEX IF NOT EXISTS redis_sorted_sets_score \
             ON redis_sorted_sets (key, score, CAST(member AS BLOB))",
            // This ignores the type, because REPLACE may have put a string in the place of a collection.
            concat!(
                "CREATE TRIGGER IF NOT EXISTS redis_keys_deleted AFTER DELETE ON redis_keys BEGIN ",
                $("DELETE FROM ", $table, " WHERE key = old.key; ",)*
                "END"
            ),
            // DROP TABLE runs no triggers, so it leaves elements without a key, or keys without elements.
            $(
                concat!(
                    "DELETE FROM ", $table,
                    " WHERE key NOT IN (SELECT key FROM redis_keys WHERE type = '", $kind, "')"
                ),
                concat!(
                    "DELETE FROM redis_keys WHERE type = '", $kind,
                    "' AND key NOT IN (SELECT key FROM ", $table, ")"
                ),
            )*
            $(
                concat!(
                    "DELETE FROM ", $stream_table,
                    " WHERE key NOT IN (SELECT key FROM redis_keys WHERE type = 'stream')"
                ),
            )*
            "DELETE FROM redis_keys WHERE type = 'stream' AND (key NOT IN (SELECT key FROM redis_streams) \
             OR length > 0 AND key NOT IN (SELECT key FROM redis_stream_entries))",
        ]
    };
}

/// The statements that create whatever is missing, and remove the rows that a dropped table has orphaned.
pub(crate) const SCHEMA: &[&str] = schema! {
    streams:
        "redis_streams"
            ("last_id TEXT NOT NULL, max_deleted_id TEXT NOT NULL, entries_added INTEGER NOT NULL, \
              UNIQUE (key)"),
        "redis_stream_entries" ("entry_id TEXT NOT NULL, fields TEXT NOT NULL, UNIQUE (key, entry_id)"),
        "redis_stream_groups"
            ("name TEXT NOT NULL, last_id TEXT NOT NULL, entries_read INTEGER, UNIQUE (key, name)"),
        "redis_stream_consumers"
            ("group_name TEXT NOT NULL, name TEXT NOT NULL, seen_at INTEGER NOT NULL, active_at INTEGER, \
              UNIQUE (key, group_name, name)"),
        "redis_stream_pending"
            ("group_name TEXT NOT NULL, entry_id TEXT NOT NULL, consumer TEXT NOT NULL, \
              delivered_at INTEGER NOT NULL, deliveries INTEGER NOT NULL, \
              UNIQUE (key, group_name, entry_id)");
    "hash" in "redis_hashes" ("field TEXT NOT NULL, value TEXT NOT NULL, UNIQUE (key, field)")
        ordered by "key", same if "field = new.field", unchanged if "value = new.value";
    "list" in "redis_lists"
        ("position INTEGER NOT NULL CHECK (typeof(position) = 'integer'), value TEXT NOT NULL")
        ordered by "key, position", same if "id = new.id",
        unchanged if "position = new.position AND value = new.value";
    "set" in "redis_sets" ("member TEXT NOT NULL, UNIQUE (key, member)")
        ordered by "key", same if "member = new.member";
    "zset" in "redis_sorted_sets"
        ("member TEXT NOT NULL, score REAL NOT NULL CHECK (typeof(score) = 'real'), UNIQUE (key, member)")
        ordered by "key", same if "member = new.member", unchanged if "score = new.score";
};
