//! A time to live belongs to its table and its column, and not to their names.

use super::fixture::{error, integer, open_writer, script, shown, writer};
use crate::sql::{Connection, LocalFile, SavedTable};
use crate::vfs::memory::Memory;

const ACTIONS: &str = "CREATE TABLE _orion_actions (kind TEXT NOT NULL, name TEXT NOT NULL, definition TEXT NOT NULL, \
    database_id TEXT NOT NULL, state TEXT NOT NULL, salt INTEGER NOT NULL, due_ms INTEGER, last_ms INTEGER, \
    position TEXT, restored INTEGER, error TEXT, PRIMARY KEY (kind, name))";

const DEFINE: &str = r#"INSERT INTO _orion_actions (kind, name, definition, database_id, state, salt)
    VALUES ('ttl', 'Event', '{"column":"AT","seconds":60,"format":"text"}', 'd', 'paused', 7)"#;

const KEYED: &str = "(id INTEGER PRIMARY KEY, message, at)";
const KEYLESS: &str = "(id, message, at)";
const ROWS: &str = "INSERT INTO event VALUES (5, 'up', '2020-01-01'), (9, 'down', '2020-01-02')";
const CALENDAR: &str = "(id INTEGER PRIMARY KEY, title, at)";

fn database(columns: &str, rows: &str) -> (Memory, Connection) {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        &format!("CREATE TABLE event {columns}; {rows}; {ACTIONS}; {DEFINE}"),
    );
    (memory, connection)
}

/// The tables and columns that have a time to live.
fn acting(connection: &mut Connection) -> String {
    let all = "SELECT lower(name || '.' || (definition ->> 'column')) FROM _orion_actions \
        WHERE (kind, state, salt, definition ->> 'seconds') = ('ttl', 'paused', 7, 60)";
    shown(connection, all).replace('\'', "")
}

/// Runs the statements in a transaction, and one by one on new connections, with and without the feed.
fn assert_leaves(columns: &str, rows: &str, statements: &str, expected: &str) {
    for feed in ["off", "on"] {
        let (_memory, mut connection) = database(columns, rows);
        script(
            &mut connection,
            &format!("PRAGMA change_feed = {feed}; BEGIN; {statements}; COMMIT"),
        );
        assert_eq!(acting(&mut connection), expected, "{columns}: {statements}");
    }
    let (memory, mut connection) = database(columns, rows);
    statements
        .split(';')
        .for_each(|sql| script(&mut open_writer(&memory), sql));
    assert_eq!(acting(&mut connection), expected, "{columns}: {statements}");
}

#[test]
fn a_later_table_or_column_of_the_same_name_gets_no_time_to_live() {
    let calendar = |name: &str| {
        format!("CREATE TABLE {name} {CALENDAR}; INSERT INTO {name} VALUES (5, 'wedding', '1999-06-01')")
    };
    let cases = [
        format!("DROP TABLE event; {}", calendar("event")),
        format!("DROP TABLE IF EXISTS main.EVENT; CREATE TABLE event {KEYED}; {ROWS}"),
        format!(
            "{}; DROP TABLE event; ALTER TABLE days RENAME TO event",
            calendar("days")
        ),
        format!(
            "{}; DROP TABLE event; ALTER TABLE new_event RENAME TO event",
            calendar("new_event")
        ),
        format!(
            "CREATE TABLE saved AS SELECT * FROM event; DROP TABLE event; {}; DROP TABLE saved",
            calendar("event")
        ),
        format!(
            "ALTER TABLE event RENAME TO old; {}; DROP TABLE old",
            calendar("event")
        ),
        "CREATE TABLE saved AS SELECT * FROM event; DROP TABLE event; ALTER TABLE saved RENAME TO kept"
            .to_owned(),
        "ALTER TABLE event DROP COLUMN at; ALTER TABLE event ADD COLUMN at".to_owned(),
        "ALTER TABLE event DROP COLUMN at; ALTER TABLE event RENAME message TO at".to_owned(),
        "CREATE TABLE new_event AS SELECT id, message FROM event; DROP TABLE event;
         ALTER TABLE new_event RENAME TO event; ALTER TABLE event ADD COLUMN at"
            .to_owned(),
    ];
    for case in &cases {
        for columns in [KEYED, KEYLESS] {
            assert_leaves(columns, ROWS, case, "");
            assert_leaves(columns, "", case, "");
        }
    }
}

#[test]
fn a_time_to_live_follows_renames() {
    for (statements, expected) in [
        (
            "ALTER TABLE event RENAME TO log; CREATE TABLE event (at)",
            "log.at",
        ),
        (
            "ALTER TABLE event RENAME at TO \"made at\"; ALTER TABLE event ADD COLUMN at",
            "event.made at",
        ),
        (
            "ALTER TABLE event DROP COLUMN message; ALTER TABLE event ALTER COLUMN at TO at TEXT",
            "event.at",
        ),
        (
            "SAVEPOINT s; DROP TABLE event; ROLLBACK TO s; RELEASE s",
            "event.at",
        ),
        (
            "CREATE TEMP TABLE event (at); ALTER TABLE event RENAME at TO b; DROP TABLE event",
            "event.at",
        ),
    ] {
        let (_memory, mut connection) = database(KEYED, ROWS);
        script(&mut connection, statements);
        assert_eq!(acting(&mut connection), expected, "{statements}");
        assert_eq!(
            integer(&mut connection, "SELECT total_changes()"),
            3,
            "{statements}"
        );
    }
}

#[test]
fn a_time_to_live_follows_a_rebuild() {
    for columns in [KEYED, KEYLESS] {
        let copy = |from: &str, to: &str| {
            format!("CREATE TABLE {to} {columns}; INSERT INTO {to} SELECT * FROM {from}")
        };
        let swap = |name: &str| {
            format!(
                "{}; DROP TABLE event; ALTER TABLE {name} RENAME TO event",
                copy("event", name)
            )
        };
        let there_and_back = |name: &str| {
            format!(
                "{}; DROP TABLE event; {}; DROP TABLE {name}",
                copy("event", name),
                copy(name, "event")
            )
        };
        for staged in [
            swap("__new_event"),
            swap("event_new_05eea9cb4a84"),
            there_and_back("event_backup"),
            format!(
                "ALTER TABLE event RENAME TO event_old; {}; DROP TABLE event_old",
                copy("event_old", "event")
            ),
            format!(
                "{}; ALTER TABLE event RENAME TO kept; ALTER TABLE new_event RENAME TO event",
                copy("event", "new_event")
            ),
            there_and_back("__temp__event"),
            there_and_back("_pg_copy"),
        ] {
            assert_leaves(columns, ROWS, &staged, "event.at");
            assert_leaves(columns, "", &staged, "event.at");
        }
        for rebuild in [
            swap("second"),
            format!("CREATE TABLE saved AS SELECT * FROM event; {}", swap("new_event")),
            format!(
                "ALTER TABLE event RENAME TO old; {}; DROP TABLE old",
                copy("old", "event")
            ),
            "CREATE TABLE new_event AS SELECT id, upper(message) AS message, at FROM event WHERE id > 5;
             DROP TABLE event; ALTER TABLE new_event RENAME TO event"
                .to_owned(),
        ] {
            assert_leaves(columns, ROWS, &rebuild, "event.at");
        }
        let renames = "CREATE TABLE new_event AS SELECT id, message, at AS made FROM event;
            DROP TABLE event; ALTER TABLE new_event RENAME TO event";
        assert_leaves(columns, ROWS, renames, "event.made");
    }
}

#[test]
fn a_time_to_live_follows_its_rows_through_a_temporary_table() {
    for rows in [ROWS, ""] {
        for name in ["__temp__event", "event_backup"] {
            let (_memory, mut connection) = database(KEYED, rows);
            let rebuild = format!(
                "BEGIN; CREATE TEMP TABLE {name} AS SELECT * FROM event; DROP TABLE event;
                 CREATE TABLE event {KEYED}; INSERT INTO event SELECT * FROM {name}; DROP TABLE {name}; COMMIT"
            );
            script(&mut connection, &rebuild);
            assert_eq!(acting(&mut connection), "event.at", "{name}: {rows}");
        }
    }
}

#[test]
fn the_rebuild_of_another_table_with_its_former_name_takes_no_time_to_live() {
    let statements = format!(
        "ALTER TABLE event RENAME TO log; CREATE TABLE event {CALENDAR}; CREATE TABLE new_event {CALENDAR};
         DROP TABLE event; ALTER TABLE new_event RENAME TO event"
    );
    assert_leaves(KEYED, "", &statements, "log.at");
}

#[test]
fn a_time_to_live_follows_the_values_of_its_column_or_is_paused() {
    let rows = "INSERT INTO event VALUES (5, 'up', '2099-01-01', '2001-01-01'), (9, 'down', '2099-01-02', '2001-01-02')";
    let all = "id, message, at, made";
    for (rows, columns, values, expected) in [
        (rows, "message, expires, at", all, "expires active 0"),
        (rows, "message, made, at", all, "made active 0"),
        (rows, "note, at, created", all, "at active 0"),
        (
            rows,
            "message, at, made",
            "id, message, at || 'T00:00', made",
            "at active 0",
        ),
        (rows, "message, at", "id, message, made", "at paused 1"),
        ("", "note, at, made", all, "at active 0"),
        ("", "message, expires, at", all, "expires paused 1"),
        (
            "",
            "message, made, expires",
            "id, message, made, at",
            "expires paused 1",
        ),
    ] {
        let (_memory, mut connection) = database("(id INTEGER PRIMARY KEY, message, at, made)", rows);
        let rebuild = format!(
            "UPDATE _orion_actions SET state = 'active';
             CREATE TABLE event_new_4fae08 (id INTEGER PRIMARY KEY, {columns});
             INSERT INTO event_new_4fae08 SELECT {values} FROM event;
             DROP TABLE event; ALTER TABLE event_new_4fae08 RENAME TO event"
        );
        script(&mut connection, &rebuild);
        let definition = "SELECT (definition ->> 'column') || ' ' || state || ' ' || (error NOT NULL) \
            FROM _orion_actions WHERE (kind, name) = ('ttl', 'event')";
        assert_eq!(
            shown(&mut connection, definition),
            format!("'{expected}'"),
            "{rows}; {rebuild}"
        );
    }
}

#[test]
fn a_definition_whose_table_or_column_is_gone_passes_to_nothing() {
    for (before, later) in [
        ("", "CREATE TABLE event (at)"),
        ("CREATE TABLE days (at)", "ALTER TABLE days RENAME TO event"),
        ("CREATE TABLE event (day)", "ALTER TABLE event ADD COLUMN at"),
        ("CREATE TABLE event (day)", "ALTER TABLE event RENAME day TO at"),
    ] {
        let (_memory, mut connection) = writer();
        script(
            &mut connection,
            &format!("{before}; {ACTIONS}; {DEFINE}; {later}"),
        );
        assert_eq!(acting(&mut connection), "", "{later}");
    }
}

#[test]
fn a_drop_that_fails_leaves_the_time_to_live() {
    let child = format!("{ROWS}; CREATE TABLE child (event REFERENCES event); INSERT INTO child VALUES (5)");
    let (_memory, mut connection) = database(KEYED, &child);
    error(&mut connection, "DROP TABLE event");
    assert!(connection.is_autocommit());
    assert_eq!(acting(&mut connection), "event.at");
    script(&mut connection, "DROP TABLE _orion_actions");
}

#[test]
fn a_restored_table_keeps_its_time_to_live_unless_it_is_another_table() {
    for (saved, expected) in [
        (format!("CREATE TABLE event {KEYED}"), "event.at"),
        (
            format!("CREATE TABLE event (at); {ACTIONS}; {DEFINE}"),
            "event.at",
        ),
        (format!("CREATE TABLE event {CALENDAR}"), ""),
    ] {
        let (_memory, mut connection) = database(KEYED, ROWS);
        let folder = tempfile::tempdir().expect("a folder");
        let path = folder.path().join("saved.db");
        let file = rusqlite::Connection::open(&path).expect("opens");
        file.execute_batch(&saved).expect("written");
        let table = SavedTable::open(LocalFile::Path(&path), "event", None).expect("opens");
        table.write_to(&mut connection).expect("restored");
        assert_eq!(acting(&mut connection), expected, "{saved}");
    }
}
