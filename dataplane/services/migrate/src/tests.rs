//! Tests of names, parsing and ownership. The tests with a server are in `dataplane/tests/node/migrations`.

mod layouts;

use crate::migration::Migration;
use crate::schema::Schema;
use crate::{Error, FileError, Migrations};

fn parse(name: &str, sql: impl AsRef<[u8]>) -> Result<Migration, String> {
    let files = Migrations::from_keys([(name.to_owned(), sql.as_ref().to_vec())]);
    let file = files.map_err(|error| error.to_string())?.files.remove(0);
    file.refusal
        .as_ref()
        .map(ToString::to_string)
        .map_or(Ok(file), Err)
}

fn order(keys: &str) -> String {
    let files = Migrations::from_keys(keys.split(' ').map(|key| (key.to_owned(), Vec::new()))).unwrap();
    files
        .names()
        .map(ToString::to_string)
        .collect::<Vec<_>>()
        .join(" ")
}

fn statements(sql: &str) -> Vec<String> {
    let all = parse("1.sql", sql).unwrap().statements;
    all.iter().map(|it| format!("{}: {}", it.line, it.sql)).collect()
}

#[test]
fn files_sort_by_number_and_then_by_feature() {
    for expected in [
        "1_z.sql 2.sql 003_a.SQL 10_a.sql 99999999999999999999999_a.sql",
        "V1__z.sql V1.2__a.sql V1.10__a.sql V2__a.sql",
        "1_z.sql auth/1_users.sql billing/1_invoices.sql auth/2_a.sql",
        "b/2024_01_31_a.sql a/2024_02_01_a.sql",
    ] {
        assert_eq!(order(&expected.replace('/', "--")), expected);
    }
}

#[test]
fn stray_files_and_undo_sections_do_not_run() {
    let keys = "1.up.sql 1.down.sql 2_up.sql 2_down.sql 3_scale_down.sql U1__a.sql a--down.sql ._1.sql 1.sql~ README";
    assert_eq!(order(keys), "1.up.sql 2_up.sql 3_scale_down.sql");
    assert_eq!(
        order("1_a.sql 1_a_down.sql 1_a-Rollback.sql 2_UP.sql 2_DOWN.sql"),
        "1_a.sql 2_UP.sql"
    );
    let unnumbered = Migrations::from_keys([("reset.sql".to_owned(), Vec::new())]);
    assert!(matches!(unnumbered, Err(FileError::Unnumbered(_))));
    for marker in [
        "-- Down",
        "-- +goose Down",
        "-- migrate:down",
        "--  +migrate Down",
    ] {
        assert_eq!(
            statements(&format!("SELECT 1;\n{marker}\nDROP TABLE t;")),
            ["1: SELECT 1"]
        );
    }
}

#[test]
fn the_checksum_ignores_encoding_and_line_endings() {
    let checksum = |bytes: &[u8]| parse("1.sql", bytes).unwrap().checksum;
    let plain = checksum(b"a\nb\n");
    assert_eq!(
        plain,
        "911169ddaaf146aff539f58c26c489af3b892dff0fe283c1c264c65ae5aa59a2"
    );
    for saved in [&b"\xef\xbb\xbfa\r\nb\r\n"[..], b"a\rb", b"\xff\xfea\0\r\0\n\0b\0"] {
        assert_eq!(checksum(saved), plain);
    }
    assert_ne!(checksum(b"a b\n"), plain);
}

#[test]
fn a_file_cannot_end_the_transaction() {
    let sql = "BEGIN IMMEDIATE TRANSACTION;\n-- a;\nSELECT ';\n';\ncommit;\nBEGIN; SELECT 2; END TRANSACTION";
    assert_eq!(statements(sql), ["3: SELECT ';\n'", "6: SELECT 2"]);
    for (sql, expected) in [
        (
            &b"SELECT 1;\nROLLBACK;"[..],
            "line 2: a migration cannot use ROLLBACK",
        ),
        (b"\n\nBEGIN; SELECT 1;", "line 3: this BEGIN has no COMMIT"),
        (b"BEGIN\nDROP TABLE t; COMMIT", "line 1: unexpected text"),
        (b"PRAGMA foreign_keys=ON\nDROP TABLE t", "line 1: unexpected text"),
        (b"DELETE FROM t\n\0 WHERE 0", "line 2: the line has a zero byte"),
        (b"\nSELECT 'caf\xe9'", "line 2 is not UTF-8"),
    ] {
        let error = parse("1.sql", sql).unwrap_err();
        assert!(error.starts_with("1.sql") && error.contains(expected), "{error}");
    }
}

/// Admits a file of the feature `billing`, after one of `auth`.
fn admit(sql: &str) -> Result<Vec<String>, Error> {
    let auth = "CREATE TABLE people (id); CREATE UNIQUE INDEX by_id ON people (id);
        CREATE TRIGGER check_id BEFORE UPDATE OF id ON people BEGIN SELECT 1; END;
        ALTER TABLE people RENAME TO Users; CREATE VIRTUAL TABLE search USING fts5(a);
        CREATE VIEW \"a \"\"view\" AS SELECT 1; CREATE TABLE gone (a); DROP TABLE gone;
        CREATE TEMP TABLE scratch (a); CREATE TEMP TABLE users (a); DROP TABLE users";
    let mut schema = Schema::default();
    schema.add("table", "Legacy", "Legacy");
    schema.admit(&parse("auth/1.sql", auth).unwrap()).unwrap();
    schema.admit(&parse("billing/1.sql", sql).unwrap())
}

#[test]
fn the_folders_of_flyway_own_no_tables() {
    let mut schema = Schema::default();
    for (name, sql) in [
        ("ddl/V1__a.sql", "CREATE TABLE a (x)"),
        ("data/V2__b.sql", "INSERT INTO a VALUES (1)"),
    ] {
        schema.admit(&parse(name, sql).unwrap()).expect(name);
    }
}

#[test]
fn every_kind_of_change_to_another_features_table_names_the_owner() {
    for sql in [
        "ALTER TABLE users ADD COLUMN a",
        "ALTER TABLE main.\"USERS\" RENAME TO mine",
        "ALTER TABLE [users] ALTER COLUMN id TO id TEXT",
        "DROP TABLE IF EXISTS `users`",
        "DROP VIEW [a \"view]",
        "CREATE TABLE IF NOT EXISTS users (id)",
        "CREATE INDEX IF NOT EXISTS i ON users (libsql_vector_idx(id))",
        "DROP INDEX main.by_id",
        "DROP TRIGGER IF EXISTS check_id",
        "CREATE TEMP TRIGGER t AFTER DELETE ON users BEGIN SELECT 1; END",
        "CREATE TRIGGER t AFTER INSERT ON legacy BEGIN SELECT 1; DELETE FROM users; END",
        "insert or ignore into /* a */ 'users' values (1)",
        "REPLACE INTO users VALUES (1)",
        "WITH a AS (SELECT 1) UPDATE OR FAIL users SET id = 1",
        "INSERT INTO search (search) VALUES ('rebuild')",
        "DELETE FROM search_data",
    ] {
        let error = admit(sql).expect_err(sql).to_string();
        assert!(error.contains("is owned by feature \"auth\""), "{sql}: {error}");
    }
    for sql in [
        "DELETE FROM _orion_migrations",
        "CREATE TEMP TABLE _ORION_migrations (a)",
        "ALTER TABLE legacy RENAME TO _orion_changes",
        "CREATE INDEX _orion_changes ON legacy (a)",
    ] {
        assert!(matches!(admit(sql), Err(Error::Reserved { .. })), "{sql}");
    }
}

#[test]
fn reads_foreign_keys_and_free_names_are_allowed() {
    let sql = "CREATE TABLE people (id REFERENCES users ON DELETE CASCADE ON UPDATE SET NULL);
        INSERT INTO people SELECT id FROM users WHERE 'DELETE FROM users' ON CONFLICT DO UPDATE SET id = 1;
        UPDATE legacy SET a = id FROM users; ALTER TABLE legacy RENAME a TO users;
        CREATE VIEW gone AS SELECT * FROM users; CREATE TABLE scratch (a); CREATE TABLE users_data (a)";
    assert_eq!(admit(sql).unwrap(), ["gone", "people", "scratch", "users_data"]);
    assert_eq!(
        admit("CREATE TABLE IF NOT EXISTS legacy (a)").unwrap(),
        ["legacy"]
    );
}
