//! Pushes of Turso Sync, with the statements that its client sends.

use super::fixture::{budget, integer, run, script, shown, text, writer};
use crate::sql::dialect::tokens;
use crate::sql::{Args, Connection, Value};
use std::time::{Duration, Instant};

const SCHEMA: &str = "
    CREATE TABLE account (id TEXT PRIMARY KEY, balance INTEGER, mail UNIQUE);
    CREATE TABLE payment (id TEXT PRIMARY KEY, amount INTEGER,
        account REFERENCES account ON DELETE CASCADE ON UPDATE SET NULL);
    CREATE TRIGGER book AFTER INSERT ON payment BEGIN
        SELECT RAISE(ABORT, 'too much') WHERE new.amount > 100;
    END;
    CREATE TRIGGER once BEFORE INSERT ON payment WHEN (SELECT balance FROM account) = 15 BEGIN
        SELECT RAISE(IGNORE);
    END;
    CREATE TABLE note (text);
    CREATE TABLE object (oid INTEGER PRIMARY KEY);
    INSERT INTO account VALUES ('a', 5, 'ada');
    INSERT INTO payment VALUES ('p', 5, 'a');
    INSERT INTO note VALUES ('one');
    INSERT INTO object VALUES (1);";

const STATE: &str = "SELECT (SELECT group_concat(id || balance) FROM account), \
    (SELECT group_concat(id || account) FROM payment), (SELECT count(*) FROM note)";
const BEFORE: &str = "'a5'|'pa'|1";

/// Turns the literals of a statement into arguments, as the client sends them.
fn with_arguments(sql: &str) -> (String, Args) {
    let mut words = Vec::new();
    let mut values = Vec::new();
    for token in tokens::all(sql) {
        let value = match token.text.parse() {
            Ok(integer) => Some(Value::Integer(integer)),
            Err(_) if token.text.starts_with('\'') => Some(text(&tokens::unquoted(token.text))),
            Err(_) => token.is("NULL").then_some(Value::Null),
        };
        words.push(if value.is_some() { "?" } else { token.text });
        values.extend(value);
    }
    (words.join(" "), Args::positional(values))
}

/// The client's INSERT into a table with the columns `id`, `v` and `x`.
fn insert(table: &str, values: &str) -> String {
    format!(
        r#"INSERT INTO "{table}"("id", "v", "x") VALUES ({values}) ON CONFLICT("id")
           DO UPDATE SET "id" = excluded."id","v" = excluded."v","x" = excluded."x""#
    )
}

/// Runs all statements whatever fails, and returns the first error.
fn push(connection: &mut Connection, changes: &[&str]) -> Option<String> {
    let begin = [
        "BEGIN IMMEDIATE",
        "CREATE TABLE IF NOT EXISTS turso_sync_last_change_id (client_id TEXT PRIMARY KEY, change_id INTEGER)",
    ];
    for sql in begin {
        run(connection, sql).expect(sql);
    }
    let errors = Vec::from_iter(changes.iter().chain(&["COMMIT"]).filter_map(|sql| {
        let (sql, args) = with_arguments(sql);
        // As on a server, a statement starts inline and may ask for a blocking thread.
        connection.set_inline(Some(Instant::now() + Duration::from_secs(60)));
        let error = connection.execute(&sql, &args, true, &mut budget()).err();
        connection.set_inline(None);
        if !connection.take_needs_blocking() {
            return error;
        }
        connection.execute(&sql, &args, true, &mut budget()).err()
    }));
    assert!(connection.is_autocommit() && !connection.has_lost_transaction());
    errors.first().map(ToString::to_string)
}

#[test]
fn a_push_changes_only_the_rows_that_it_names() {
    for (changes, after) in [
        (
            &[
                "UPDATE account SET balance = 15",
                "INSERT INTO payment VALUES ('q', 10, 'a')",
            ][..],
            "'a15'|'pa,qa'|1",
        ),
        (
            &[
                "DELETE FROM account",
                "INSERT INTO account VALUES ('a', 7, 'ada')",
            ],
            "'a7'|'pa'|1",
        ),
        (
            &["UPDATE payment SET account = 'b'", "UPDATE account SET id = 'b'"],
            "'b5'|'pb'|1",
        ),
        (&["DELETE FROM account", "DELETE FROM payment"], "NULL|NULL|1"),
        (
            &[
                "INSERT INTO note VALUES ('two')",
                "DELETE FROM object WHERE oid = 1",
            ],
            "'a5'|'pa'|2",
        ),
    ] {
        let (_memory, mut connection) = writer();
        script(&mut connection, SCHEMA);
        assert_eq!(push(&mut connection, changes), None, "{changes:?}");
        assert_eq!(shown(&mut connection, STATE), after, "{changes:?}");
    }
}

#[test]
fn a_push_is_refused_as_a_whole() {
    let (_memory, mut connection) = writer();
    script(&mut connection, SCHEMA);
    for (change, cause) in [
        (
            "UPDATE account SET id = 'b'",
            "rows of payment have no parent. Pull",
        ),
        ("DROP TABLE account", "FOREIGN KEY"),
        ("INSERT INTO payment VALUES ('q', 1, 'nobody')", "FOREIGN KEY"),
        ("INSERT INTO payment VALUES ('q', 101, 'a')", "too much"),
        ("INSERT INTO account VALUES ('b', 0, 'ada')", "UNIQUE"),
        ("INSERT INTO missing VALUES (1)", "no such table"),
        (r#"DELETE FROM "note" WHERE "rowid" = 1"#, "delete its files"),
        ("UPDATE note SET text = 'x' WHERE _rowid_ = 1", "primary key"),
    ] {
        let other = "INSERT INTO note VALUES ('two')";
        let error = push(&mut connection, &[other, change, other]).expect(change);
        assert!(error.contains(cause), "{change}: {error}");
        assert_eq!(shown(&mut connection, STATE), BEFORE, "{change}");
    }
}

#[test]
fn a_change_of_the_schema_may_be_pushed_twice() {
    let (_memory, mut connection) = writer();
    script(&mut connection, SCHEMA);
    let changes = [
        "ALTER TABLE note ADD COLUMN text",
        "INSERT INTO note VALUES ('two')",
    ];
    push(&mut connection, &changes).expect("the client ignores this error");
    assert_eq!(shown(&mut connection, STATE), "'a5'|'pa'|2");
}

const ROWS: &str = "CREATE TABLE t (id TEXT PRIMARY KEY, v, x); INSERT INTO t VALUES ('a', 1, NULL);";
const SLUG: &str =
    "CREATE TRIGGER slug AFTER INSERT ON T BEGIN UPDATE t SET x = lower(new.v) WHERE id = new.id; END;";
const PURGE: &str =
    "CREATE TRIGGER purge AFTER INSERT ON t WHEN new.v = 0 BEGIN DELETE FROM t WHERE id = new.id; END;";
const COUNT: &str = "CREATE TRIGGER count AFTER UPDATE OF v ON t BEGIN UPDATE t SET x = ifnull(x, 0) + 1 WHERE id = new.id; END;";
const CLAMP: &str = "CREATE TRIGGER clamp AFTER UPDATE ON t WHEN new.v > 1 BEGIN UPDATE t SET v = 0; END;";
const AUDIT: &str = "CREATE TABLE log (id); CREATE TRIGGER audit AFTER UPDATE OF v ON t BEGIN
    INSERT OR IGNORE INTO log VALUES (new.id); END;";
const ALL_ROWS: &str = "SELECT group_concat(concat_ws('-', id, v, x), ' ' ORDER BY id) FROM t";

const SET_A: &str = r#"UPDATE "t" SET "x" = 'abc' WHERE "id" IS 'a'"#;
const SET_B: &str = r#"UPDATE "t" SET "x" = 'abc' WHERE "id" IS 'b'"#;
const CHANGE_A: &str = r#"UPDATE "t" SET "v" = 2 WHERE "id" IS 'a'"#;
const DELETE_A: &str = r#"DELETE FROM "t" WHERE "id" IS 'a'"#;
const DELETE_B: &str = r#"DELETE FROM "t" WHERE "id" IS 'b'"#;

#[test]
fn what_a_trigger_wrote_to_its_own_table_arrives_once() {
    let insert_a = &*insert("t", "'a', 'ABC', NULL");
    let insert_b = &*insert("t", "'b', 'ABC', NULL");
    let insert_zero = &*insert("t", "'b', 0, NULL");
    let both = &*[SLUG, PURGE].concat();
    for (triggers, changes, after) in [
        (SLUG, &[SET_B, insert_b][..], "'a-1 b-ABC-abc'"),
        (SLUG, &[DELETE_A, SET_A, insert_a], "'a-ABC-abc'"),
        (SLUG, &[SET_B, insert_b, DELETE_B], "'a-1'"),
        (SLUG, &[SET_A, insert_a, SET_A], "'a-ABC-abc'"),
        (PURGE, &[DELETE_B, insert_zero], "'a-1'"),
        // The client replaces a row that another writer has deleted.
        (PURGE, &[DELETE_B, insert_b], "'a-1 b-ABC'"),
        (both, &[SET_B, insert_b], "'a-1 b-ABC-abc'"),
        (
            COUNT,
            &[CHANGE_A, r#"UPDATE "t" SET "x" = 1 WHERE "id" IS 'a'"#],
            "'a-2-1'",
        ),
        (
            CLAMP,
            &[CHANGE_A, r#"UPDATE "t" SET "v" = 0 WHERE "id" IS 'a'"#],
            "'a-0'",
        ),
        (AUDIT, &[SET_A, insert_b], "'a-1-abc b-ABC'"),
    ] {
        let (_memory, mut connection) = writer();
        script(&mut connection, &[ROWS, triggers].concat());
        assert_eq!(push(&mut connection, changes), None, "{changes:?}");
        assert_eq!(shown(&mut connection, ALL_ROWS), after, "{changes:?}");
    }
}

#[test]
fn a_push_is_refused_if_the_write_of_a_trigger_could_be_wrong() {
    let insert_a = &*insert("t", "'a', 'ABC', NULL");
    let insert_b = &*insert("t", "'b', 'ABC', NULL");
    let insert_zero = &*insert("t", "'b', 0, NULL");
    let both = &*[SLUG, PURGE].concat();
    for (triggers, changes, cause) in [
        (AUDIT, &[CHANGE_A][..], "audit on t writes rows of log"),
        (AUDIT, &[insert_a], "Drop the trigger"),
        (SLUG, &[insert_b], "has not run the trigger slug"),
        (CLAMP, &[CHANGE_A], "has not run the trigger clamp"),
        (COUNT, &[CHANGE_A], "has not run the trigger count"),
        (both, &[SET_B, insert_zero], "has not run the trigger purge"),
        (SLUG, &[SET_A, insert_a], "two values for t.x"),
    ] {
        let (_memory, mut connection) = writer();
        script(&mut connection, &[ROWS, triggers].concat());
        let error = push(&mut connection, changes).expect(cause);
        assert!(error.contains(cause), "{cause}: {error}");
        assert_eq!(shown(&mut connection, ALL_ROWS), "'a-1'", "{cause}");
    }
}

#[test]
fn the_children_of_a_deleted_parent_get_its_action_at_the_commit() {
    let schema = "
        CREATE TABLE list (id INTEGER PRIMARY KEY, v, x);
        CREATE TABLE t (id TEXT PRIMARY KEY, v DEFAULT 2 REFERENCES List ON DELETE ACTION, x);
        CREATE TABLE step (task REFERENCES t (id) ON DELETE CASCADE);
        INSERT INTO list (id) VALUES (1), (2);
        INSERT INTO t (id, v) VALUES ('a', 1), ('b', 2);
        INSERT INTO step VALUES ('a'), ('b');";
    let state = format!("SELECT ({ALL_ROWS}), count(*) FROM step");
    let delete = r#"DELETE FROM "list" WHERE "id" IS 1"#;
    let replace = &*insert("list", "1, 'new', NULL");
    let other = &*insert("list", "7, NULL, NULL");
    let stray = &*insert("t", "'c', 9, NULL");
    for (action, changes, after) in [
        ("CASCADE", &[delete][..], Some("'b-2'|1")),
        ("CASCADE", &[DELETE_A, delete], Some("'b-2'|1")),
        ("SET NULL", &[delete], Some("'a b-2'|2")),
        ("SET DEFAULT", &[delete], Some("'a-2 b-2'|2")),
        ("CASCADE", &[delete, replace], Some("'a-1 b-2'|2")),
        ("CASCADE", &[delete, SET_A, replace], Some("'a-1-abc b-2'|2")),
        ("CASCADE", &[delete, other], Some("'b-2'|1")),
        ("CASCADE", &[delete, stray], None),
        ("RESTRICT", &[delete], None),
    ] {
        let (_memory, mut connection) = writer();
        script(&mut connection, &schema.replace("ACTION", action));
        let error = push(&mut connection, changes);
        let names_child = error
            .as_ref()
            .map(|error| error.contains("rows of t have no parent"));
        assert_eq!(
            names_child,
            after.is_none().then_some(true),
            "{action} {changes:?}: {error:?}"
        );
        let expected = after.unwrap_or("'a-1 b-2'|2");
        assert_eq!(shown(&mut connection, &state), expected, "{action} {changes:?}");
    }
}

#[test]
fn the_change_feed_has_the_rows_of_a_push_and_not_those_of_a_trial() {
    let (_memory, mut connection) = writer();
    script(
        &mut connection,
        &[ROWS, SLUG, PURGE, "PRAGMA change_feed = on"].concat(),
    );
    let count = "SELECT count(*) FROM _orion_changes";
    assert_eq!(push(&mut connection, &[]), None);
    let empty = integer(&mut connection, count);
    assert_eq!(
        push(&mut connection, &[SET_B, &insert("t", "'b', 'ABC', NULL")]),
        None
    );
    assert_eq!(integer(&mut connection, count) - empty, 2);
}

#[test]
fn the_same_statements_have_their_effects_again_after_a_push() {
    let (_memory, mut connection) = writer();
    script(&mut connection, &[ROWS, COUNT].concat());
    let (sql, args) = with_arguments(CHANGE_A);
    for _ in 0..2 {
        let changes = [CHANGE_A, r#"UPDATE "t" SET "x" = 5 WHERE "id" IS 'a'"#];
        assert_eq!(push(&mut connection, &changes), None);
        run(&mut connection, "BEGIN IMMEDIATE").expect("it begins");
        connection
            .execute(&sql, &args, true, &mut budget())
            .expect("it counts");
        run(&mut connection, "COMMIT").expect("it commits");
        assert_eq!(shown(&mut connection, ALL_ROWS), "'a-2-6'");
    }
    script(&mut connection, SCHEMA);
    run(&mut connection, "DELETE FROM account").expect("it cascades");
    assert_eq!(shown(&mut connection, STATE), "NULL|NULL|1");
}
