//! FTS5's ranking and highlighting functions work under the authorizer, also in views and triggers.

use super::fixture::{integer, open_writer, rows, script, text, writer};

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
