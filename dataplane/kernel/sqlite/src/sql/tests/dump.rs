//! Tests that restoring a dump recreates the database.

use super::fixture::{assert_sound, budget, error, rows, script, writer};
use crate::sql::{Args, Budget, Connection, DumpError, Value, dump};
use orion_core::memory_pool::{MemoryPool, Reservation};
use std::io::{self, Write};
use std::time::Duration;

const CONTENT: &str = "
    PRAGMA foreign_keys=OFF;
    CREATE TABLE parent(id INTEGER PRIMARY KEY AUTOINCREMENT, name TEXT UNIQUE);
    CREATE TABLE child(a REFERENCES parent(id) DEFERRABLE INITIALLY DEFERRED, \"odd \"\" name\", g AS (a * 2) STORED);
    CREATE TABLE pairs(k, v, PRIMARY KEY (k, v)) WITHOUT ROWID;
    CREATE TABLE \"or'der\"(rowid, _rowid_, oid);
    CREATE INDEX by_name ON parent(name DESC) WHERE name NOT NULL;
    CREATE VIEW v AS SELECT name FROM parent;
    CREATE TRIGGER copy AFTER INSERT ON parent BEGIN INSERT INTO pairs VALUES (new.id, coalesce(new.name, '-')); END;
    CREATE VIRTUAL TABLE notes USING fts5(title, body);
    CREATE VIRTUAL TABLE words USING fts5vocab(notes, row);
    CREATE VIRTUAL TABLE boxes USING rtree(id, x0, x1);
    INSERT INTO parent(name) VALUES ('it''s'), (NULL), ('two' || char(10) || 'lines');
    DELETE FROM parent WHERE id = 3;
    INSERT INTO child(a, \"odd \"\" name\") VALUES (1, x'00FF'), (99, -0.0), (NULL, 1e300), (2, 0.1), (2, 'a' || char(0) || 'b');
    INSERT INTO child(a) VALUES (9223372036854775807), (-9223372036854775807 - 1), (9e999), (-9e999), (1.0);
    INSERT INTO \"or'der\" VALUES (1, 2, 3);
    INSERT INTO notes(rowid, title, body) VALUES (7, 'hello', 'world');
    CREATE VIRTUAL TABLE about USING fts5(name, content='parent', content_rowid='id');
    INSERT INTO about(about) VALUES ('rebuild');
    CREATE TABLE gaps(word, no_rowid INTEGER PRIMARY KEY DESC);
    INSERT INTO gaps(rowid, word) VALUES (2, 'b'), (3, 'c'), (9, char(13, 10));
    CREATE VIRTUAL TABLE of_gaps USING fts5(word, content='gaps');
    INSERT INTO of_gaps(of_gaps) VALUES ('rebuild');
    CREATE VIRTUAL TABLE shapes USING geopoly(label);
    INSERT INTO shapes(rowid, _shape, label) VALUES (5, '[[0,0],[1,0],[0,1],[0,0]]', 'corner');
    INSERT INTO boxes VALUES (1, 0.5, 1.5);
    WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<1200) INSERT INTO pairs SELECT i, 'p' FROM n;
    WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<1200) INSERT INTO \"or'der\" SELECT i, i, i FROM n;
    ANALYZE;";

const QUERIES: [&str; 13] = [
    "SELECT rowid, word FROM gaps",
    "SELECT word FROM of_gaps('b')",
    "SELECT rowid FROM about WHERE about MATCH 'it'",
    "SELECT rowid, label, geopoly_json(_shape) FROM shapes",
    "SELECT type, name, tbl_name, sql FROM sqlite_schema WHERE name NOT LIKE 'sqlite_stat%' ORDER BY type, name",
    "SELECT * FROM parent",
    "SELECT rowid, typeof(a), * FROM child ORDER BY rowid",
    "SELECT * FROM pairs",
    "SELECT * FROM \"or'der\" ORDER BY 1, 2",
    "SELECT * FROM sqlite_sequence",
    "SELECT * FROM sqlite_stat1 ORDER BY 1, 2, 3",
    "SELECT rowid, title FROM notes WHERE notes MATCH 'world'",
    "SELECT * FROM boxes WHERE x0 < 1",
];

fn dumped(connection: &mut Connection) -> String {
    let mut out = Vec::new();
    dump(connection, &budget(), &mut out).expect("dumps");
    String::from_utf8(out).expect("is UTF-8")
}

#[test]
fn a_dump_makes_an_equal_database() {
    let (_, mut connection) = writer();
    script(&mut connection, CONTENT);
    let text = dumped(&mut connection);
    assert!(connection.is_autocommit());
    assert!(!text.contains("\r\n"));
    let (_, mut copy) = writer();
    script(&mut copy, &text);
    for sql in QUERIES {
        let (before, after) = (rows(&mut connection, sql), rows(&mut copy, sql));
        assert!(!before.is_empty(), "{sql}");
        assert_eq!(before, after, "{sql}");
    }
    assert_sound(&mut copy);
    assert_eq!(dumped(&mut copy), text);
}

#[test]
fn a_dump_keeps_indexes_without_content_and_text_that_is_not_utf8() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, v);
         INSERT INTO t (v) VALUES (CAST(x'636166e9' AS TEXT)), (char(65533)), ('indexed'), ('left out'), (x'e9');
         CREATE TABLE keyed (k PRIMARY KEY) WITHOUT ROWID; INSERT INTO keyed SELECT v FROM t;
         CREATE VIRTUAL TABLE five USING fts5(v, content=''); INSERT INTO five (rowid, v) VALUES (7, 'word');
         CREATE VIRTUAL TABLE four USING fts4(v, content=''); INSERT INTO four (docid, v) VALUES (8, 'word');
         CREATE VIRTUAL TABLE part USING fts5(v, content=t, content_rowid=id);
         INSERT INTO part (rowid, v) VALUES (3, 'indexed')",
    );
    let (_, mut copy) = writer();
    script(&mut copy, &dumped(&mut connection));
    for (query, count) in [
        ("SELECT typeof(v), hex(v) FROM t", 5),
        ("SELECT typeof(k), hex(k) FROM keyed", 5),
        ("SELECT rowid FROM five('word')", 1),
        ("SELECT docid FROM four WHERE four MATCH 'word'", 1),
        ("SELECT rowid FROM part('indexed OR left')", 1),
    ] {
        let expected = rows(&mut connection, query);
        assert_eq!(
            (expected.len(), rows(&mut copy, query)),
            (count, expected),
            "{query}"
        );
    }
}

#[test]
fn shadow_tables_are_writable_only_directly_after_their_creation() {
    const CREATE: &str = "CREATE VIRTUAL TABLE new USING fts5(v)";
    for (before, refused) in [
        (CREATE.to_owned(), "DELETE FROM new_data"),
        (format!("BEGIN; {CREATE}; COMMIT; BEGIN"), "DELETE FROM new_data"),
        (format!("BEGIN; {CREATE}; SELECT 1"), "DELETE FROM new_data"),
        (format!("BEGIN; {CREATE}"), "DELETE FROM old_data"),
        (format!("BEGIN; {CREATE}"), "DROP TABLE old_data"),
        (
            format!("BEGIN; {CREATE}; DELETE FROM new_idx; ROLLBACK; {CREATE}; BEGIN"),
            "DELETE FROM new_idx",
        ),
        (
            "BEGIN; CREATE VIRTUAL TABLE IF NOT EXISTS old USING fts5(v)".to_owned(),
            "DELETE FROM old_data",
        ),
    ] {
        let (_, mut connection) = writer();
        script(
            &mut connection,
            &format!("CREATE VIRTUAL TABLE old USING fts5(v); {before}"),
        );
        let message = error(&mut connection, refused).to_string();
        assert!(message.contains("may not be"), "{before}; {refused}: {message}");
    }
}

#[test]
fn a_dump_is_plain_sql_for_stock_sqlite() {
    let (_, mut connection) = writer();
    script(&mut connection, CONTENT);
    crate::vfs::start().expect("SQLite starts");
    let stock = rusqlite::Connection::open_in_memory().expect("opens");
    stock.execute_batch(&dumped(&mut connection)).expect("runs");
    let count: i64 = stock
        .query_row("SELECT count(*) FROM pairs", [], |row| row.get(0))
        .expect("counts");
    assert_eq!(
        rows(&mut connection, "SELECT count(*) FROM pairs"),
        [[Value::Integer(count)]]
    );
}

#[test]
fn a_dump_is_of_one_version() {
    let (memory, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    let mut reader = super::fixture::open_reader(&memory);
    reader
        .execute("BEGIN", &Args::NONE, false, &mut budget())
        .expect("begins");
    assert!(rows(&mut reader, "SELECT * FROM t").is_empty());
    script(&mut connection, "INSERT INTO t VALUES (1)");
    assert!(!dumped(&mut reader).contains("INSERT"));
    assert!(!reader.is_autocommit());
}

#[test]
fn rows_larger_than_a_part_of_the_budget_are_dumped_one_by_one() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE t(a)");
    let fill = "WITH RECURSIVE n(i) AS (VALUES (1) UNION ALL SELECT i+1 FROM n WHERE i<20) INSERT INTO t SELECT zeroblob(700) FROM n";
    script(&mut connection, fill);
    let small = Budget::lasting(Duration::from_secs(20), 1000);
    let mut out = Vec::new();
    dump(&mut connection, &small, &mut out).expect("dumps");
    assert_eq!(String::from_utf8_lossy(&out).matches("INSERT").count(), 20);
}

#[test]
fn a_comment_that_a_view_ends_in_swallows_nothing() {
    for end in ["/* open", "-- line", "-- /*", ", '/*'"] {
        let (_, mut connection) = writer();
        script(&mut connection, &format!("CREATE VIEW v AS SELECT 1 {end}"));
        let (_, mut copy) = writer();
        script(&mut copy, &dumped(&mut connection));
        assert!(copy.is_autocommit(), "{end}");
        assert_eq!(rows(&mut copy, "SELECT * FROM v").len(), 1, "{end}");
    }
}

#[test]
fn a_table_that_is_named_like_a_shadow_is_not_left_out_silently() {
    for (name, columns, using) in [
        (
            "f_content",
            "id INTEGER PRIMARY KEY, x",
            "fts5(x, content=f_content, content_rowid=id)",
        ),
        (
            "f_content",
            "k INTEGER PRIMARY KEY, c0",
            "fts5(c0, content=f_content, content_rowid=k)",
        ),
        (
            "F_Content",
            "id INTEGER PRIMARY KEY, x",
            "fts5(x, content=F_Content)",
        ),
        ("f_docsize", "id INTEGER PRIMARY KEY, sz", "fts5(x, columnsize=0)"),
        (
            "f_docsize",
            "docid INTEGER PRIMARY KEY",
            "fts4(x, matchinfo=fts3)",
        ),
        (
            "f_content",
            "id INTEGER PRIMARY KEY, c1 TEXT, title",
            "fts5(c1, content=f_content)",
        ),
        (
            "f_content",
            "id INTEGER PRIMARY KEY, c0",
            "fts5(c0, CONTENT = 'f_content', content_rowid=id)",
        ),
        ("f_content", "id INTEGER PRIMARY KEY, l10n", "fts5(x, content='')"),
        (
            "f_content",
            "docid INTEGER PRIMARY KEY, langid",
            "fts4(x, content='')",
        ),
        ("f_content", "c1, id INTEGER PRIMARY KEY", "fts5(x, content='')"),
        ("f_stat", "id INTEGER PRIMARY KEY, value", "fts3(x)"),
    ] {
        let (_, mut connection) = writer();
        let schema = format!("CREATE TABLE {name}({columns}); CREATE VIRTUAL TABLE f USING {using}");
        script(&mut connection, &schema);
        let refused = dump(&mut connection, &budget(), &mut Vec::new()).expect_err(&schema);
        assert!(
            orion_core::error_chain::text(&refused).contains(name),
            "{refused:?}"
        );
    }
}

#[test]
fn a_table_that_hides_the_list_of_tables_makes_no_empty_dump() {
    let (_, mut connection) = writer();
    let hides = "CREATE TABLE pragma_table_list AS SELECT * FROM pragma_table_list WHERE 0";
    script(&mut connection, hides);
    dump(&mut connection, &budget(), &mut Vec::new()).expect_err("it would lack all tables");
}

#[test]
fn full_text_tables_of_every_form_are_dumped_so_that_they_can_be_made() {
    for using in [
        "fts3(a)",
        "fts5(f_content)",
        "fts5(a, b, locale=1)",
        "fts4(a, languageid=l)",
        "fts5(a, content='', contentless_delete=1)",
        "fts4(a, content='')",
        "fts5(a, content='', columnsize=0)",
        "fts5(a, b UNINDEXED, content='', contentless_unindexed=1)",
        "fts4(content=v)",
    ] {
        let (_, mut connection) = writer();
        script(
            &mut connection,
            "CREATE TABLE c (a); INSERT INTO c VALUES ('x'); CREATE VIEW v AS SELECT rowid, a FROM c",
        );
        script(&mut connection, &format!("CREATE VIRTUAL TABLE f USING {using}"));
        if using.contains("''") {
            script(&mut connection, "INSERT INTO f (rowid, a) VALUES (1, 'x')");
        }
        let (_, mut copy) = writer();
        script(&mut copy, &dumped(&mut connection));
        let schema = "SELECT name, sql FROM sqlite_schema ORDER BY name";
        assert_eq!(rows(&mut copy, schema), rows(&mut connection, schema), "{using}");
    }
}

#[test]
fn a_table_without_rowid_is_skipped_a_few_times_only() {
    const ROWS: i64 = 10_000_000;
    // As after a row that filled a part alone.
    let (mut rows, mut read, mut skipped) = (1, 0, 0);
    while read < ROWS {
        skipped += read;
        read += rows;
        rows = crate::sql::dump::next_part(rows, read);
    }
    assert!(skipped < 10 * ROWS, "{skipped}");
}

#[test]
fn the_widest_table_is_dumped() {
    let others: String = (1..1999).map(|number| format!(", c{number}")).collect();
    for (first, end) in [
        ("", ""),
        ("INTEGER PRIMARY KEY", ""),
        ("PRIMARY KEY", "WITHOUT ROWID"),
    ] {
        let (_, mut connection) = writer();
        script(
            &mut connection,
            &format!("CREATE TABLE t(c0 {first}{others}) {end}"),
        );
        script(&mut connection, "INSERT INTO t(c0, c1998) VALUES (7, 8)");
        let (_, mut copy) = writer();
        script(&mut copy, &dumped(&mut connection));
        assert_eq!(
            rows(&mut copy, "SELECT c0, c1998 FROM t"),
            [[Value::Integer(7), Value::Integer(8)]]
        );
    }
}

#[test]
fn a_large_value_is_dumped_without_a_copy() {
    /// The longest that was written at once.
    struct Longest(usize);
    impl Write for Longest {
        fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
            self.0 = self.0.max(bytes.len());
            Ok(bytes.len())
        }
        fn flush(&mut self) -> io::Result<()> {
            Ok(())
        }
    }
    let (_, mut connection) = writer();
    let large = "zeroblob(1000000) AS a, printf('%.*c', 1000000, char(39)) AS b, CAST(zeroblob(1000000) AS TEXT) AS c";
    script(&mut connection, &format!("CREATE TABLE t AS SELECT {large}"));
    let mut longest = Longest(0);
    dump(&mut connection, &budget(), &mut longest).expect("dumps");
    assert!(longest.0 < 10_000, "{}", longest.0);
}

#[test]
fn the_rows_of_a_dump_are_charged_at_their_size_in_memory() {
    let (_, mut connection) = writer();
    let mut dump_of = |value: &str| {
        script(
            &mut connection,
            &format!("DROP TABLE IF EXISTS t; CREATE TABLE t AS SELECT {value} AS a"),
        );
        let pool = MemoryPool::new(1_000_000, 0, Duration::ZERO);
        dump(
            &mut connection,
            &budget().out_of(Reservation::of(&pool)),
            &mut io::sink(),
        )
    };
    dump_of("CAST(zeroblob(500000) AS TEXT)").expect("it would be six times as long in JSON only");
    // Each byte that is no UTF-8 becomes three.
    let refused = dump_of("CAST(unhex(printf('%.*c', 1000000, 'F')) AS TEXT)");
    assert!(
        matches!(&refused, Err(DumpError::Write(error)) if error.kind() == io::ErrorKind::OutOfMemory),
        "{refused:?}"
    );
}
