//! What the change feed records, and that recording changes nothing else.

use super::fixture::*;
use crate::sql::blob::Location;
use crate::sql::{Connection, Kind, Options, Role, Value, dump};
use orion_testkit::feed_copy::FeedCopy;
use orion_testkit::seed::seeded;
use orion_testkit::tier;
use rand::RngExt;
use rand::rngs::SmallRng;
use rand::seq::IndexedRandom;
use std::time::Duration;

fn events(connection: &mut Connection) -> Vec<String> {
    let mut bytes = Vec::new();
    for piece in rows(connection, "SELECT events FROM _orion_changes ORDER BY id").concat() {
        let Value::Blob(piece) = piece else {
            panic!("{piece:?}")
        };
        bytes.extend_from_slice(&piece);
    }
    String::from_utf8(bytes)
        .expect("UTF-8")
        .lines()
        .map(str::to_owned)
        .collect()
}

#[test]
fn events_have_the_old_and_the_new_row() {
    let (_memory, mut db) = writer();
    script(
        &mut db,
        "PRAGMA change_feed = on;
         CREATE TABLE t (id INTEGER PRIMARY KEY, twice AS (id * 2), r REAL, v);
         INSERT INTO t VALUES (1, 2, 'a\n\"b');
         UPDATE t SET id = 9007199254740993, r = 3, v = x'00ff';
         CREATE TABLE IF NOT EXISTS t (other); CREATE TEMP TABLE aside (a); INSERT INTO aside VALUES (1);
         CREATE TABLE copy AS SELECT 1e999 AS big; VACUUM; ANALYZE;
         /* why */ ALTER TABLE copy RENAME TO kept ;
         DELETE FROM kept",
    );
    assert_eq!(
        events(&mut db),
        [
            r#"{"op":"ddl","tables":["t"],"sql":"CREATE TABLE t (id INTEGER PRIMARY KEY, twice AS (id * 2), r REAL, v)"}"#,
            r#"{"op":"insert","table":"t","new":{"id":1,"r":2.0,"v":"a\n\"b"}}"#,
            r#"{"op":"update","table":"t","old":{"id":1,"r":2.0,"v":"a\n\"b"},"new":{"id":{"type":"integer","value":"9007199254740993"},"r":3.0,"v":{"type":"blob","base64":"AP8"}}}"#,
            r#"{"op":"ddl","tables":["copy"],"sql":"CREATE TABLE copy(big)"}"#,
            r#"{"op":"insert","table":"copy","new":{"rowid":1,"big":1e999}}"#,
            r#"{"op":"ddl","tables":["copy","kept"],"sql":"ALTER TABLE copy RENAME TO kept"}"#,
            r#"{"op":"delete","table":"kept","old":{"rowid":1,"big":1e999}}"#,
        ]
    );
}

const SCHEMA: &str = "
    CREATE TABLE a (id INTEGER PRIMARY KEY AUTOINCREMENT, u UNIQUE, g AS (id + 1), v TEXT CHECK (v IS NOT '13'));
    CREATE TABLE b (v REAL, g AS (id * 2), u REFERENCES a ON DELETE CASCADE ON UPDATE SET NULL, id, PRIMARY KEY (id)) WITHOUT ROWID;
    CREATE TABLE c (id, u REFERENCES a DEFERRABLE INITIALLY DEFERRED, v NUMERIC, s AS (typeof(v)) STORED);
    CREATE TABLE d (id INT PRIMARY KEY, u, v);
    CREATE VIRTUAL TABLE words USING fts5(v);
    CREATE TRIGGER logged AFTER UPDATE ON a BEGIN
        INSERT INTO c (id, v) VALUES (old.id, new.v); INSERT INTO words VALUES (new.id);
    END;
    CREATE TRIGGER tried BEFORE INSERT ON d BEGIN
        INSERT INTO c (id, v) VALUES (new.id, 'tried'); SELECT RAISE(FAIL, 'unlucky') WHERE new.v = 13;
    END;";

fn random_statement(rng: &mut SmallRng) -> String {
    const VALUES: [&str; 12] = [
        "NULL",
        "13",
        "'7'",
        "0.1",
        "2.0",
        "''",
        "x''",
        "'é\r\n'",
        "-9223372036854775807",
        "-1e999",
        "zeroblob(5000)",
        "printf('%.3000c', 'é')",
    ];
    let [i, j, k] = [(); 3].map(|()| rng.random_range(1..9));
    let mut pick = |items: &[&'static str]| *items.choose(rng).expect("an item");
    let (table, v) = (pick(&["a", "a", "b", "c", "d"]), pick(&VALUES));
    let or = pick(&["", "", "OR REPLACE", "OR IGNORE", "OR FAIL", "OR ROLLBACK"]);
    let control = pick(&[
        "BEGIN",
        "BEGIN IMMEDIATE",
        "COMMIT",
        "COMMIT",
        "ROLLBACK",
        "SAVEPOINT s",
        "RELEASE s",
        "ROLLBACK TO s",
    ]);
    match rng.random_range(0..26) {
        0..6 => format!("INSERT {or} INTO {table} (id, u, v) VALUES ({i}, {j}, {v}), ({k}, NULL, {j})"),
        6 => format!(
            "INSERT INTO {table} (id, v) VALUES ({i}, {v}) ON CONFLICT DO UPDATE SET v = {j} RETURNING *"
        ),
        7..10 => format!("UPDATE {or} {table} SET v = {v} WHERE id >= {i}"),
        10 => format!("UPDATE {or} {table} SET id = {j} WHERE id = {i}"),
        11 => format!("UPDATE {or} {table} SET u = {j} WHERE id >= {i}"),
        12 => format!("DELETE FROM {table} WHERE id = {i}"),
        13 => format!("DELETE FROM {table}"),
        14 => format!("ALTER TABLE {table} ADD COLUMN extra DEFAULT {i}"),
        15 => format!("ALTER TABLE {table} RENAME COLUMN extra TO extra{i}"),
        16 => format!("ALTER TABLE {table} DROP COLUMN extra"),
        17 => "CREATE TABLE IF NOT EXISTS e AS SELECT * FROM d".to_owned(),
        18 => "INSERT INTO e SELECT * FROM d".to_owned(),
        19 => "DROP TABLE IF EXISTS e".to_owned(),
        _ => control.to_owned(),
    }
}

/// Everything that a client can see of a statement.
fn observed(connection: &mut Connection, sql: &str) -> String {
    let result = match run(connection, sql) {
        Ok(it) => {
            // Without the feed, a write of no rows reports a rowid if a full-text index flushes during it.
            let rowid = it.last_insert_rowid.filter(|_| it.affected_row_count > 0);
            format!("{:?}", (it.rows, it.affected_row_count, rowid))
        }
        Err(error) => error.to_string(),
    };
    let rowid = connection.inner.last_insert_rowid();
    format!("{result} {rowid} {}", connection.is_autocommit())
}

#[test]
fn a_copy_from_the_events_equals_the_database() {
    let (mut rng, rounds) = seeded(tier::pick(20, 300));
    for _ in 0..rounds {
        let ((memory, mut db), (plain_memory, mut plain)) = (writer(), writer());
        let (mut other, mut plain_other) = (open_writer(&memory), open_writer(&plain_memory));
        script(&mut db, &format!("PRAGMA change_feed = on; {SCHEMA}"));
        script(&mut plain, SCHEMA);
        for _ in 0..200 {
            if db.is_autocommit() && rng.random_ratio(1, 5) {
                std::mem::swap(&mut db, &mut other);
                std::mem::swap(&mut plain, &mut plain_other);
            }
            if db.is_autocommit() && rng.random_ratio(1, 50) {
                script(&mut open_writer(&memory), "VACUUM");
            }
            let sql = random_statement(&mut rng);
            assert_eq!(observed(&mut db, &sql), observed(&mut plain, &sql), "{sql}");
        }
        db.rollback();
        plain.rollback();
        let copy = FeedCopy::default();
        events(&mut db).iter().for_each(|event| copy.apply(event));
        let tables = "SELECT name, sql FROM sqlite_schema WHERE length(name) = 1 ORDER BY name";
        assert_eq!(copy.rows(tables), rows(&mut db, tables));
        for table in copy.rows(tables) {
            let Value::Text(table) = &table[0] else {
                panic!("{table:?}")
            };
            let all = format!("SELECT * FROM {table} ORDER BY id");
            assert_eq!(copy.rows(&all), rows(&mut db, &all), "{all}");
            assert_eq!(rows(&mut plain, &all), rows(&mut db, &all), "{all}");
        }
        assert_sound(&mut db);
    }
}

#[test]
fn the_counters_leave_out_the_rows_of_the_feed() {
    let (_memory, mut db) = writer();
    let counters = "SELECT changes(), total_changes(), last_insert_rowid()";
    for (sql, expected) in [
        (
            "PRAGMA change_feed = on; CREATE TABLE t (id INTEGER PRIMARY KEY)",
            "0|0|0",
        ),
        ("INSERT INTO t VALUES (10), (20), (30)", "3|3|30"),
        ("CREATE INDEX i ON t (id)", "3|3|30"),
        ("DELETE FROM t WHERE id = 0", "0|3|30"),
        ("DROP INDEX i", "0|3|30"),
        (
            "DELETE FROM t WHERE id > 10; INSERT INTO t VALUES (changes())",
            "1|6|2",
        ),
    ] {
        script(&mut db, sql);
        assert_eq!(shown(&mut db, counters), expected, "{sql}");
    }
}

#[test]
fn every_connection_follows_the_switch() {
    let (memory, mut db) = writer();
    let mut admin = open_writer(&memory);
    script(&mut db, "CREATE TABLE t (a)");
    for (switch, begin, end) in [
        ("off", "", ""),
        ("on", "", ""),
        ("off", "", ""),
        ("on", "BEGIN IMMEDIATE", "COMMIT"),
    ] {
        rows(&mut db, "INSERT INTO t VALUES (1)");
        script(&mut admin, &format!("PRAGMA change_feed = {switch}"));
        script(&mut db, begin);
        // Without the hook, SQLite prepares this statement so that it reports no rows.
        rows(&mut db, "DELETE FROM t");
        script(&mut db, end);
        assert_eq!(integer(&mut db, "PRAGMA change_feed"), i64::from(switch == "on"));
        if switch == "on" {
            assert_eq!(
                events(&mut db),
                [r#"{"op":"delete","table":"t","old":{"rowid":1,"a":1}}"#]
            );
        }
    }
    script(
        &mut db,
        "SAVEPOINT s; PRAGMA change_feed = off; INSERT INTO t VALUES (2); ROLLBACK TO s;
         INSERT INTO t VALUES (3); INSERT INTO t VALUES (4); RELEASE s; PRAGMA change_feed = on; DELETE FROM t",
    );
    assert_eq!(
        shown(&mut db, "SELECT id, txn FROM _orion_changes"),
        "0|0;1|1;2|2;3|2;4|4"
    );
    assert_refused(&mut db, "PRAGMA change_feed = maybe", "on or off");
    assert_eq!(
        error(&mut open_reader(&memory), "PRAGMA change_feed = off").kind(),
        Kind::ReadOnly
    );
}

#[test]
fn clients_cannot_change_the_log_and_a_dump_leaves_it_out() {
    let (memory, mut db) = writer();
    script(&mut db, "PRAGMA change_feed = on; CREATE TABLE t (a)");
    for sql in [
        "DELETE FROM _ORION_changes",
        "INSERT INTO main._orion_changes VALUES (9, 9, 9, 9, x'')",
        "DROP TABLE _orion_changes",
        "ALTER TABLE _orion_changes RENAME TO other",
        "ALTER TABLE _orion_changes ALTER COLUMN tag TO tag TEXT",
        "CREATE UNIQUE INDEX i ON _orion_changes (txn)",
        "CREATE TEMP TRIGGER skip BEFORE INSERT ON _orion_changes BEGIN SELECT RAISE(IGNORE); END",
    ] {
        assert_refused(&mut db, sql, "_orion_changes");
        assert_refused(&mut open_writer(&memory), sql, "_orion_changes");
    }
    let mut text = Vec::new();
    dump(&mut db, &budget(), &mut text).expect("a dump");
    let text = String::from_utf8_lossy(&text);
    assert!(
        text.contains("CREATE TABLE t") && !text.contains("_orion_changes"),
        "{text}"
    );
}

#[test]
fn an_applications_table_of_the_same_name_is_left_alone() {
    let (_memory, mut db) = writer();
    script(
        &mut db,
        "CREATE TABLE _orion_changes (a); INSERT INTO _orion_changes VALUES (1); PRAGMA change_feed = off",
    );
    assert_refused(&mut db, "PRAGMA change_feed = on", "rename that table");
    assert_eq!(shown(&mut db, "SELECT * FROM _orion_changes"), "1");
}

#[test]
fn a_write_whose_events_do_not_fit_is_undone() {
    let (_memory, mut db) = writer_with(|limits| limits.transaction_bytes = 1 << 20);
    script(
        &mut db,
        "CREATE TABLE t (a); PRAGMA change_feed = on; BEGIN; INSERT INTO t VALUES (1)",
    );
    let large = "INSERT INTO t VALUES (zeroblob(900000))";
    assert_eq!(error(&mut db, large).kind(), Kind::TooLarge);
    script(&mut db, "COMMIT");
    // These events fit alone, but not together with the row.
    assert_eq!(
        error(&mut db, "INSERT INTO t VALUES (zeroblob(600000))").kind(),
        Kind::TooLarge
    );
    assert!(db.is_autocommit());
    assert_eq!(
        (shown(&mut db, "SELECT a FROM t"), events(&mut db).len()),
        ("1".to_owned(), 1)
    );
}

#[test]
fn expired_events_are_deleted_by_later_writes() {
    let (memory, mut db) = writer();
    script(&mut db, "CREATE TABLE t (a); PRAGMA change_feed = on");
    script(&mut db, &"INSERT INTO t VALUES (1);".repeat(100));
    let mut options = Options::new(Role::Writer);
    options.limits.change_retention = Duration::ZERO;
    let mut later = Connection::open(memory.writer(), options).expect("opens");
    for expected in ["0|100", "66|101", "101|102"] {
        assert_eq!(
            shown(&mut db, "SELECT min(id), max(id) FROM _orion_changes"),
            expected
        );
        script(&mut later, "INSERT INTO t VALUES (2)");
    }
}

#[test]
fn a_drop_reports_the_rows_that_it_cascades_to() {
    let (_memory, mut db) = writer();
    script(
        &mut db,
        "CREATE TABLE parent (id INTEGER PRIMARY KEY); CREATE TABLE child (p REFERENCES parent ON DELETE CASCADE);
         INSERT INTO parent VALUES (0); INSERT INTO child VALUES (0); PRAGMA change_feed = on; DROP TABLE parent",
    );
    assert_eq!(
        events(&mut db),
        [
            r#"{"op":"delete","table":"parent","old":{"id":0}}"#,
            r#"{"op":"delete","table":"child","old":{"rowid":1,"p":0}}"#,
            r#"{"op":"ddl","tables":["parent"],"sql":"DROP TABLE parent"}"#,
        ]
    );
}

#[test]
fn a_conflict_under_fail_keeps_and_reports_what_triggers_did() {
    let cases = [
        ("UNIQUE", "", "INSERT OR FAIL", 1),
        ("UNIQUE ON CONFLICT FAIL", "", "INSERT", 1),
        ("", "SELECT RAISE(FAIL, 'no');", "INSERT", 1),
        ("UNIQUE", "", "INSERT", 0),
        ("", "SELECT RAISE(ABORT, 'no');", "INSERT OR FAIL", 0),
    ];
    let spatial = "CREATE TABLE place (shape); CREATE INDEX here ON place (spatial_idx(shape))";
    for (constraint, raise, insert, kept) in cases {
        for before in ["", "BEGIN", spatial] {
            let (_memory, mut db) = writer();
            let schema = format!(
                "CREATE TABLE t (a {constraint}); INSERT INTO t VALUES (1); CREATE TABLE tries (a);
                 CREATE TRIGGER noted BEFORE INSERT ON t BEGIN INSERT INTO tries VALUES (new.a); {raise} END;
                 {before}; PRAGMA change_feed = on"
            );
            script(&mut db, &schema);
            let failed = error(&mut db, &format!("{insert} INTO t VALUES (1)"));
            assert_eq!(failed.kind(), Kind::Constraint);
            let tries = rows(&mut db, "SELECT * FROM tries").len();
            assert_eq!([tries, events(&mut db).len()], [kept; 2], "{insert}: {schema}");
        }
    }
}

#[test]
fn a_vacuum_keeps_the_rowids_that_events_name() {
    let (_memory, mut db) = writer();
    script(
        &mut db,
        "PRAGMA change_feed = on; CREATE TABLE plain (v); CREATE TABLE rich (v CHECK (v > 0), twice AS (v * 2) STORED);
         INSERT INTO plain (rowid, v) VALUES (2, 1), (7, 1); INSERT INTO rich (rowid, v) VALUES (-3, 1), (9, 1);
         PRAGMA count_changes = on; VACUUM",
    );
    let rowids = "SELECT rowid FROM plain UNION ALL SELECT rowid FROM rich";
    assert_eq!(shown(&mut db, rowids), "2;7;-3;9");
}

#[test]
fn a_blob_write_is_an_update_of_its_row() {
    let (_memory, mut db) = writer_with(|limits| limits.transaction_bytes = 1 << 20);
    script(
        &mut db,
        "CREATE TABLE file (id INTEGER PRIMARY KEY, data); INSERT INTO file VALUES (4, x'000000'), (5, zeroblob(500000));
         CREATE TABLE note (text); INSERT INTO note VALUES ('hello'); PRAGMA change_feed = on",
    );
    let write = |db: &mut Connection, table: &str, column: &str, rowid| {
        let location = Location {
            table: table.to_owned(),
            column: column.to_owned(),
            rowid,
        };
        db.write_blob(&location, 1, b"ab", &mut budget())
    };
    script(&mut db, "BEGIN");
    write(&mut db, "note", "text", 1).expect("written");
    script(&mut db, "ROLLBACK");
    write(&mut db, "FILE", "Data", 4).expect("written");
    write(&mut db, "note", "text", 1).expect("written");
    let refused = write(&mut db, "file", "data", 5).expect_err("its event does not fit");
    assert_eq!(refused.kind(), Kind::TooLarge);
    assert_eq!(
        integer(&mut db, "SELECT data = zeroblob(500000) FROM file WHERE id = 5"),
        1
    );
    assert_eq!(
        events(&mut db),
        [
            r#"{"op":"update","table":"file","old":{"id":4,"data":{"type":"blob","base64":"AAAA"}},"new":{"id":4,"data":{"type":"blob","base64":"AGFi"}}}"#,
            r#"{"op":"update","table":"note","old":{"rowid":1,"text":"hello"},"new":{"rowid":1,"text":"hablo"}}"#,
        ]
    );
}
