//! `bm25`, `highlight` and `snippet` answer as FTS5's own do, and end where those would not.

use super::fixture::{CpuTime, integer, open_writer, rows, script, text, writer, writer_with};
use super::functions::{Any, Outcome, outcome, stock};
use crate::sql::functions::install_auxiliaries;
use crate::sql::{Args, Budget, Connection, Kind, Value};
use proptest::prelude::*;
use std::time::Duration;

const TABLES: [&str; 5] = [
    "tokenize = 'unicode61'",
    "tokenize = 'porter unicode61'",
    "tokenize = 'trigram'",
    "detail = 'column'",
    "columnsize = 0, detail = 'none'",
];

const QUERIES: [&str; 10] = [
    "a",
    "a OR bb",
    "\"a bb\" OR \"bb a\"",
    "\"a a\"",
    "(a a) OR ccc",
    "x : a OR y : bb",
    "\"aaa\"",
    "ccc* OR a",
    "NEAR(a ccc, 2)",
    "\"ccc. a\" OR \"a bb ccc\"",
];

fn words() -> impl Strategy<Value = String> {
    let word = prop::sample::select(vec![
        "a", "a", "a", "bb", "ccc", "aaaa", "é", "x. ", "y: ", ".", " ", "  \n", "-", "dddd", "e", "f", "\0",
    ]);
    let gap = prop::sample::select(vec![" ", " ", " ", ""]);
    let text = |most| {
        prop::collection::vec((word.clone(), gap.clone()), 0..most)
            .prop_map(|words| words.into_iter().flat_map(|(word, gap)| [word, gap]).collect())
    };
    prop_oneof![3 => text(12), 2 => text(200)]
}

fn prepared() -> (rusqlite::Connection, Connection) {
    let (stock, (_, ours)) = (stock(), writer());
    ours.link.run(|| {
        install_auxiliaries(&ours.inner, &ours.watch).expect("installed");
        for connection in [&stock, &ours.inner] {
            for (number, options) in TABLES.iter().enumerate() {
                let sql = format!("CREATE VIRTUAL TABLE f{number} USING fts5 (x, y, {options})");
                connection.execute_batch(&sql).expect("created");
            }
            connection.execute_batch("BEGIN").expect("begun");
        }
    });
    (stock, ours)
}

fn found(
    connection: &rusqlite::Connection,
    row: &[Any],
    table: usize,
    call: &str,
    values: &[Any],
) -> Outcome {
    let change = |sql: &str, values: &[Any]| {
        let mut statement = connection.prepare_cached(sql).expect("prepared");
        statement
            .execute(rusqlite::params_from_iter(values))
            .expect("runs");
    };
    change(&format!("DELETE FROM f{table}"), &[]);
    change(&format!("INSERT INTO f{table} (x, y) VALUES (?, ?)"), row);
    // Rows that no query finds: what few rows have counts more.
    change(
        &format!("INSERT INTO f{table} (x) VALUES ('e'), ('e f'), ('f')"),
        &[],
    );
    outcome(
        connection,
        &format!("(SELECT {call} FROM f{table} WHERE f{table} MATCH ?1)"),
        values,
    )
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::tier::pick(200, 3000)))]

    #[test]
    fn marks_are_those_of_fts5(
        row in prop::collection::vec(prop_oneof![9 => words().prop_map(Some), 1 => Just(None)], 2),
        table in 0..TABLES.len(),
        query in prop::sample::select(QUERIES.to_vec()),
        column in -2..3_i64,
        tokens in prop_oneof![-1..12_i64, 60..70_i64],
    ) {
        thread_local! {
            static PAIR: (rusqlite::Connection, Connection) = prepared();
        }
        let row: Vec<Any> = row
            .into_iter()
            .map(|text| match text {
                Some(text) => Any::Text(text.into_bytes()),
                None => Any::Other(rusqlite::types::Value::Null),
            })
            .collect();
        let number = |number| Any::Other(rusqlite::types::Value::Integer(number));
        let values = [Any::Text(query.into()), number(column), number(tokens)];
        PAIR.with(|(stock, ours)| {
            for call in [
                "highlight(f, ?2, '<', '>')",
                "highlight(f, ?2, NULL, '>')",
                "highlight(f, ?2, '<')",
                "snippet(f, ?2, '<', '>', '...', ?3)",
                "snippet(f, ?2, '<', NULL, NULL, ?3)",
                "snippet(f, ?2, '<', '>', '...')",
                "bm25(f)",
                "bm25(f, 2.5, ?2)",
                "rank",
            ] {
                let call = call.replace("(f", &format!("(f{table}"));
                let expected = found(stock, &row, table, &call, &values);
                let found = ours.link.run(|| found(&ours.inner, &row, table, &call, &values));
                prop_assert_eq!(&found, &expected, "{} of {:?}", call, &row);
            }
            Ok(())
        })?;
    }
}

/// A value with a million matches: with FTS5's own, hours.
#[test]
#[ignore = "long"]
fn marks_of_the_largest_texts_end_within_their_time() {
    let (_, mut connection) = writer_with(|limits| limits.statement_time = Duration::from_secs(30));
    script(&mut connection, "CREATE VIRTUAL TABLE f USING fts5 (x)");
    let budget = || Budget::lasting(Duration::from_secs(60), u64::MAX);
    let args = Args::positional(vec![Value::Text("a b. ".repeat(1_000_000))]);
    connection
        .execute("INSERT INTO f VALUES (?)", &args, true, &mut budget())
        .expect("inserted");
    connection.options.limits.statement_time = Duration::from_secs(2);
    for call in [
        "highlight(f, 0, '<', '>')",
        "snippet(f, 0, '<', '>', '', 64)",
        "bm25(f)",
    ] {
        let sql = format!("SELECT length({call}) FROM f WHERE f MATCH 'a OR b'");
        let began = CpuTime::now();
        if let Err(error) = connection.execute(&sql, &Args::NONE, true, &mut budget()) {
            assert_eq!(error.kind(), Kind::Deadline, "{call}: {error}");
        }
        assert!(
            began.elapsed() < Duration::from_secs(20),
            "{call}: {:?}",
            began.elapsed()
        );
    }
}

/// They are put on a connection when the first statement asks, which was prepared before.
#[test]
fn what_asks_for_ranks_or_marks_gets_ours() {
    for asks in [
        "SELECT rank FROM f WHERE f MATCH ?1",
        "SELECT 1 FROM f WHERE f MATCH ?1 ORDER BY rank",
        "SELECT BM25(f) FROM f WHERE f MATCH ?1",
        "SELECT length(Highlight(f, 0, '', '')) FROM f WHERE f MATCH ?1",
        "SELECT (SELECT snippet(f, 0, '', '', '', 1) FROM f WHERE f MATCH ?1)",
    ] {
        let (_, mut connection) = writer();
        for sql in [
            "CREATE VIRTUAL TABLE f USING fts5 (x)",
            "INSERT INTO f VALUES ('one')",
        ] {
            rows(&mut connection, sql);
        }
        assert!(!connection.has_auxiliaries.get(), "nothing has asked yet");
        let args = Args::positional(vec![Value::Text("one".to_owned())]);
        let budget = &mut Budget::lasting(Duration::from_secs(60), u64::MAX);
        let result = connection.execute(asks, &args, true, budget).expect("runs");
        assert_eq!(result.rows.len(), 1, "{asks}");
        assert!(connection.has_auxiliaries.get(), "{asks}");
    }
}

#[test]
fn ranks_are_there_after_a_write_to_an_r_tree() {
    let (memory, mut first) = writer();
    script(
        &mut first,
        "CREATE VIRTUAL TABLE r USING rtree(id, a, b); CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('x')",
    );
    // One that has run no script has none of the functions yet.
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
fn a_view_that_has_come_to_rank_does_so_by_our_functions() {
    let (memory, mut connection) = writer();
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE f USING fts5(a); INSERT INTO f VALUES ('x'); CREATE VIEW v AS SELECT 1 AS r",
    );
    let (mut other, cached) = (open_writer(&memory), "SELECT count(r) FROM v");
    assert_eq!(integer(&mut other, cached), 1);
    script(
        &mut connection,
        "DROP VIEW v; CREATE VIEW v AS SELECT rank AS r FROM f('x')",
    );
    assert!(!other.has_auxiliaries.get());
    assert_eq!(integer(&mut other, cached), 1);
    assert!(other.has_auxiliaries.get());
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
