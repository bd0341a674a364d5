//! FTS5's ranking and highlighting functions work under the authorizer, also in views and triggers. No limit
//! damages an index.

use super::fixture::{
    assert_sound, budget, integer, open_writer, rows, run, script, text, writer, writer_with,
};
use crate::sql::Kind;

#[test]
fn ranks_are_there_after_a_write_to_an_r_tree() {
    let (memory, mut first) = writer();
    script(
        &mut first,
        "CREATE VIRTUAL TABLE r USING rtree(id, a, b); CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('x')",
    );
    let mut connection = open_writer(&memory);
    for sql in ["BEGIN", "INSERT INTO r VALUES (1, 1, 2)"] {
        rows(&mut connection, sql);
    }
    assert_eq!(
        integer(&mut connection, "SELECT rowid FROM f('x') ORDER BY rank"),
        1
    );
    script(&mut connection, "INSERT INTO r VALUES (2, 1, 2); COMMIT");
    assert_eq!(integer(&mut connection, "SELECT count(*) FROM r WHERE a < 2"), 2);
}

#[test]
fn views_and_triggers_search_a_full_text_index() {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('x y'), ('x z'); CREATE TABLE stop(word);
         CREATE VIEW found AS SELECT highlight(f, 0, '[', ']') FROM f WHERE f MATCH 'x' ORDER BY bm25(f);
         CREATE TRIGGER stops AFTER INSERT ON stop BEGIN DELETE FROM f WHERE f MATCH new.word; END",
    );
    let mut other = open_writer(&memory);
    script(&mut other, "INSERT INTO stop VALUES ('z')");
    assert_eq!(rows(&mut other, "SELECT * FROM found"), [[text("[x] y")]]);
}

#[test]
fn a_script_fills_an_index_from_a_column_that_is_named_rank() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t(rank); INSERT INTO t VALUES ('major');
         CREATE VIRTUAL TABLE f USING fts4(rank, content=t); INSERT INTO f(f) VALUES ('rebuild')",
    );
    assert_eq!(
        integer(&mut connection, "SELECT docid FROM f WHERE f MATCH 'major'"),
        1
    );
}

#[test]
fn an_entry_beyond_the_limit_on_values_fails_its_write() {
    let fill = |rows: u32| format!("INSERT INTO f SELECT 'tea tea tea tea' FROM generate_series(1, {rows})");
    let large = fill(5000);
    let small = fill(2000);
    let cases = [
        large.clone(),
        format!("INSERT INTO f VALUES ('other words'); BEGIN; {large}; INSERT INTO f VALUES ('cup'); COMMIT"),
        format!("BEGIN; {large}; SAVEPOINT flushes"),
        format!("PRAGMA change_feed = on; BEGIN; {large}; INSERT INTO f VALUES ('cup'); COMMIT"),
        format!("{small}; {small}; INSERT INTO f (f) VALUES ('optimize')"),
        format!("{small}; {small}; INSERT INTO f (f) VALUES ('merge=100,2')"),
    ];
    for module in ["fts3", "fts4"] {
        for case in &cases {
            let (memory, mut connection) = writer_with(|limits| limits.value_bytes = 16 << 10);
            script(
                &mut connection,
                &format!("CREATE VIRTUAL TABLE f USING {module} (v)"),
            );
            let refused = connection.sequence(case, &mut budget()).expect_err(case);
            assert_eq!(refused.kind(), Kind::TooLarge, "{module}: {case}: {refused}");
            // A client that ignores the error must not commit a part of the index either.
            drop(run(&mut connection, "COMMIT"));
            let mut other = open_writer(&memory);
            assert_sound(&mut other);
            assert_eq!(
                integer(&mut other, "SELECT count(*) FROM f WHERE f MATCH 'tea'"),
                integer(&mut other, "SELECT count(*) FROM f WHERE v GLOB 'tea*'"),
                "{module}: {case}"
            );
        }
    }
}
