//! Pushes of Turso Sync, with the statements that its client sends.

use super::fixture::{run, script, shown, writer};
use crate::sql::Connection;

const SCHEMA: &str = "
    CREATE TABLE account (id TEXT PRIMARY KEY, balance INTEGER, mail UNIQUE);
    CREATE TABLE payment (id TEXT PRIMARY KEY, amount INTEGER,
        account REFERENCES account ON DELETE CASCADE ON UPDATE SET NULL);
    CREATE TRIGGER book AFTER INSERT ON payment BEGIN
        SELECT RAISE(ABORT, 'too much') WHERE new.amount > 100;
        UPDATE account SET balance = balance + new.amount WHERE id = new.account;
    END;
    CREATE TRIGGER once BEFORE INSERT ON payment WHEN (SELECT balance FROM account) = 15 BEGIN
        SELECT RAISE(IGNORE);
    END;
    CREATE TABLE note (text);
    CREATE TABLE object (oid INTEGER PRIMARY KEY);
    INSERT INTO account VALUES ('a', 0, 'ada');
    INSERT INTO payment VALUES ('p', 5, 'a');
    INSERT INTO note VALUES ('one');
    INSERT INTO object VALUES (1);";

const STATE: &str = "SELECT (SELECT group_concat(id || balance) FROM account), \
    (SELECT group_concat(id || account) FROM payment), (SELECT count(*) FROM note)";
const BEFORE: &str = "'a5'|'pa'|1";

/// Runs all statements whatever fails, and returns the first error.
fn push(connection: &mut Connection, changes: &[&str]) -> Option<String> {
    let begin = [
        "BEGIN IMMEDIATE",
        "CREATE TABLE IF NOT EXISTS turso_sync_last_change_id (client_id TEXT PRIMARY KEY, change_id INTEGER)",
    ];
    let statements = begin.iter().chain(changes).chain(&["COMMIT"]);
    let errors = Vec::from_iter(statements.filter_map(|sql| run(connection, sql).err()));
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
        ("DELETE FROM account", "FOREIGN KEY"),
        ("DROP TABLE account", "FOREIGN KEY"),
        ("INSERT INTO payment VALUES ('q', 1, 'nobody')", "FOREIGN KEY"),
        ("INSERT INTO payment VALUES ('q', 101, 'a')", "too much"),
        ("INSERT INTO account VALUES ('b', 0, 'ada')", "UNIQUE"),
        ("INSERT INTO missing VALUES (1)", "no such table"),
        (r#"DELETE FROM "note" WHERE "rowid" = 1"#, "primary key"),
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

#[test]
fn the_same_statements_have_their_effects_again_after_a_push() {
    let (_memory, mut connection) = writer();
    script(&mut connection, SCHEMA);
    let insert = "INSERT INTO payment VALUES (hex(randomblob(8)), 1, 'a')";
    let balance = "SELECT balance FROM account";
    for expected in ["6", "7"] {
        assert_eq!(push(&mut connection, &[insert]), None);
        for sql in ["BEGIN IMMEDIATE", insert, "COMMIT"] {
            run(&mut connection, sql).expect(sql);
        }
        assert_eq!(shown(&mut connection, balance), expected);
    }
    run(&mut connection, "DELETE FROM account").expect("it cascades");
    assert_eq!(shown(&mut connection, STATE), "NULL|NULL|1");
}
