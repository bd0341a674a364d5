//! Spatial indexes and approximate vector indexes.

use super::fixture::*;
use crate::sql::{
    Connection, Kind, LocalFile, Rights, ScriptRunner, Splitter, convert_vector_indexes, dump, open_file,
};
use orion_api::permissions::Permissions;
use orion_testkit::{seed, tier};
use rand::RngExt;
use rand::rngs::SmallRng;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};

const TABLES: &str = "CREATE TABLE owner (id INTEGER PRIMARY KEY);
    INSERT INTO owner SELECT value FROM generate_series(0, 19);
    CREATE TABLE t (id INTEGER PRIMARY KEY, name UNIQUE, owner REFERENCES owner ON DELETE CASCADE, e F32_BLOB(3), g)";

const INDEXES: &str = "CREATE INDEX near ON t (libsql_vector_idx(e, 'type=ivf', 'metric=l2'));
    CREATE INDEX here ON t (spatial_idx(g)) WHERE owner != 3";

/// A vector and a point for the number `x`.
const VECTOR: &str = "vector32(json_array(x % 101, x % 103, x % 7))";
const POINT: &str = "st_point(x % 359 - 179, x % 167 - 83)";

fn insert(verb: &str, from: i64, count: i64) -> String {
    format!(
        "{verb} INTO t (name, owner, e, g) SELECT value % 3000, value % 20, {VECTOR}, {POINT}
         FROM (SELECT value, value * 7919 AS x FROM generate_series({from}, {from} + {count} - 1))"
    )
}

fn indexed() -> Connection {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        &format!("{TABLES}; {INDEXES}; {}", insert("INSERT", 1, 600)),
    );
    connection
}

/// Queries whose results must be equal, in pairs.
fn comparisons(x: i64) -> [[String; 2]; 8] {
    let [vector, point] = [VECTOR, POINT].map(|it| it.replace("x %", &format!("{x} %")));
    let by_distance = |origin: &str, rest: &str| {
        format!("SELECT id, st_distance(g, {origin}) d FROM t WHERE d NOT NULL AND owner != 3 {rest}")
    };
    [
        [
            "SELECT id FROM _orion_index_near_entries ORDER BY id".to_owned(),
            "SELECT id FROM t WHERE e NOT NULL ORDER BY id".to_owned(),
        ],
        [
            "SELECT list, size FROM _orion_index_near_lists".to_owned(),
            "SELECT slot >> 40, count(*) FROM _orion_index_near_entries GROUP BY 1".to_owned(),
        ],
        [
            "SELECT block >> 40, sum(length(codes)) / 28 FROM _orion_index_near_blocks GROUP BY 1".to_owned(),
            "SELECT list, size FROM _orion_index_near_lists".to_owned(),
        ],
        [
            format!(
                "SELECT id, vector_distance FROM vector_top_k('near', {vector}, 7, NULL, (SELECT json_group_array(id) FROM t WHERE owner = 5))"
            ),
            format!(
                "SELECT id, vector_distance_l2(e, {vector}) FROM t WHERE e NOT NULL AND owner = 5 ORDER BY 2, 1 LIMIT 7"
            ),
        ],
        [
            format!("SELECT id FROM vector_top_k('near', {vector}, 7, 1000)"),
            format!("SELECT id FROM t WHERE e NOT NULL ORDER BY vector_distance_l2(e, {vector}), id LIMIT 7"),
        ],
        [
            "SELECT id FROM _orion_index_here_rtree ORDER BY id".to_owned(),
            "SELECT id FROM t WHERE g NOT NULL AND owner != 3 ORDER BY id".to_owned(),
        ],
        [
            format!("SELECT * FROM spatial_nearest('here', {point}, 7)"),
            by_distance(&point, "ORDER BY d, id LIMIT 7"),
        ],
        [
            format!("SELECT row_id FROM spatial_within('here', geography({point}), 2e6) ORDER BY 1"),
            format!(
                "SELECT id FROM ({}) ORDER BY 1",
                by_distance(&format!("geography({point})"), "AND d <= 2e6")
            ),
        ],
    ]
}

fn assert_equal(connection: &mut Connection, x: i64, after: &str) {
    for [of_index, of_table] in comparisons(x) {
        assert_eq!(
            shown(connection, &of_index),
            shown(connection, &of_table),
            "{of_index} after {after}"
        );
    }
}

fn random_write(rng: &mut SmallRng) -> String {
    let (from, count, id) = (
        rng.random_range(0..100_000),
        rng.random_range(1..500),
        rng.random_range(0..12),
    );
    let some = format!("id % 12 = {id}");
    let [vector, point] = [VECTOR, POINT].map(|it| it.replace("x %", &format!("(id * {from}) %")));
    match rng.random_range(0..23) {
        0..4 => insert("REPLACE", from, count),
        4 => insert("INSERT", from, count),
        5 => insert("INSERT OR FAIL", from, count),
        6 => insert("INSERT OR ROLLBACK", from, count),
        7 => format!("UPDATE t SET e = {vector}, g = {point} WHERE {some}"),
        8 => format!("UPDATE t SET e = NULL, g = NULL WHERE {some}"),
        9 => format!("UPDATE OR REPLACE t SET id = id + {count}, owner = {id} WHERE {some}"),
        10 => format!("DELETE FROM t WHERE id % 12 > {id}"),
        11 => format!("DELETE FROM owner WHERE id = {id}; INSERT INTO owner VALUES ({id})"),
        12 if id < 3 => "DELETE FROM t".to_owned(),
        12 | 13 => "BEGIN".to_owned(),
        14 => "SAVEPOINT s".to_owned(),
        15 => "ROLLBACK TO s".to_owned(),
        16 => "ROLLBACK".to_owned(),
        17 => "COMMIT".to_owned(),
        18 => format!("PRAGMA change_feed = {}", if id < 6 { "on" } else { "off" }),
        19 => format!(
            "ALTER TABLE t RENAME TO u; ALTER TABLE u RENAME e TO f; DELETE FROM u WHERE {some};
             ALTER TABLE u RENAME f TO e; ALTER TABLE u RENAME TO t"
        ),
        20 => format!("DROP INDEX near; DROP INDEX here; DELETE FROM t WHERE {some}; {INDEXES}"),
        21 => "REINDEX t".to_owned(),
        _ => "VACUUM".to_owned(),
    }
}

#[test]
fn shadow_indexes_equal_their_table() {
    let (mut rng, rounds) = seed::seeded(tier::pick(150, 3000));
    let (memory, first) = writer();
    let mut connections = [first, open_writer(&memory)];
    // A trigger that ends the statement's other triggers must not keep a row out of an index.
    script(
        &mut connections[0],
        &format!(
            "{TABLES}; {INDEXES}; CREATE TRIGGER rude AFTER INSERT ON t BEGIN SELECT RAISE(IGNORE); END"
        ),
    );
    let mut current = 0;
    for _ in 0..rounds {
        if connections[current].is_autocommit() {
            current = rng.random_range(0..2);
        }
        let (connection, sql) = (&mut connections[current], random_write(&mut rng));
        if let Err(error) = connection.sequence(&sql, &mut budget()) {
            let is_expected = ["UNIQUE", "transaction", "no such savepoint"]
                .iter()
                .any(|it| error.message().contains(it));
            assert!(is_expected, "{sql}: {error:?}");
        }
        assert_equal(connection, rng.random_range(0..100_000), &sql);
    }
    assert_sound(&mut connections[current]);
}

#[test]
fn an_approximate_index_stays_good_while_its_data_drifts() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(4));
        CREATE INDEX near ON t (libsql_vector_idx(e, 'type=ivf', 'metric=l2', 'probes=4'))",
    );
    // Each cluster of 100 rows is farther out than those before it.
    let vector = |x: &str| {
        format!(
            "json_array({x} / 100 + {x} * 37 % 101 / 50.0, {x} / 100 % 7 + {x} * 53 % 103 / 50.0, {x} / 100 % 5, {x} * 71 % 107 / 50.0)"
        )
    };
    for start in (0..12_000).step_by(2000) {
        let rows = format!(
            "SELECT value, {} FROM generate_series({start}, {start} + 1999)",
            vector("value")
        );
        script(
            &mut connection,
            &format!("INSERT INTO t {rows}; DELETE FROM t WHERE id < {start} - 4000"),
        );
    }
    let sizes =
        "SELECT sum(size), max(size) <= 400, count(*) BETWEEN 20 AND 100 FROM _orion_index_near_lists";
    assert_eq!(shown(&mut connection, sizes), "6000|1|1");
    let found = (6050..12_000).step_by(300).map(|id| {
        let vector = vector(&id.to_string());
        let exact = format!("SELECT id FROM t ORDER BY vector_distance_l2(e, {vector}), id LIMIT 10");
        integer(
            &mut connection,
            &format!("SELECT count(*) FROM vector_top_k('near', {vector}, 10) WHERE id IN ({exact})"),
        )
    });
    let found: i64 = found.sum();
    assert!(found >= 190, "{found} of the 200 nearest rows");
}

/// A table of 9,000 vectors without clusters, which are the hardest for an index, and of 20 questions.
fn scattered(metric: &str) -> Connection {
    // The index takes about half of the default limit on a slow core, and tests share their cores.
    let (_, mut connection) = writer_with(|limits| limits.statement_time = Duration::from_secs(120));
    let terms = (1..=48).map(|axis| format!("sin(value * value * {axis}.37 + {axis}) * (1 + value % 3)"));
    let vector = format!("vector32(json_array({}))", Vec::from_iter(terms).join(", "));
    script(
        &mut connection,
        &format!(
            "CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(48));
             INSERT INTO t SELECT value, {vector} FROM generate_series(1, 9000);
             CREATE TABLE question AS SELECT {vector} AS e FROM generate_series(20001, 20020)"
        ),
    );
    script(
        &mut connection,
        &format!("CREATE INDEX near ON t (libsql_vector_idx(e, 'type=ivf', 'metric={metric}'))"),
    );
    connection
}

/// How many of the 200 nearest rows that meet a condition the index finds.
fn found(connection: &mut Connection, distance: &str, condition: &str) -> usize {
    let filter = match condition {
        "1" => "NULL".to_owned(),
        _ => format!("(SELECT json_group_array(id) FROM t WHERE {condition})"),
    };
    let of_question = |number: i32| {
        let vector = format!("(SELECT e FROM question WHERE rowid = {number})");
        let exact = format!(
            "SELECT id FROM t WHERE {condition} ORDER BY vector_distance_{distance}(e, {vector}) LIMIT 10"
        );
        let sql = format!(
            "SELECT count(*) FROM vector_top_k('near', {vector}, 10, NULL, {filter}) WHERE id IN ({exact})"
        );
        integer(connection, &sql) as usize
    };
    (1..=20).map(of_question).sum()
}

#[test]
fn short_codes_find_the_nearest_rows_by_each_metric_and_filter() {
    for (metric, distance) in [("cosine", "cos"), ("l2", "l2"), ("dot", "dot")] {
        let mut connection = scattered(metric);
        for condition in ["1", "id % 3 = 1"] {
            let found = found(&mut connection, distance, condition);
            assert!(found >= 190, "{found} of 200 by {metric} with {condition}");
        }
        assert_eq!(
            found(&mut connection, distance, "id % 100 = 1"),
            200,
            "a selective filter is exact"
        );
        script(&mut connection, "DELETE FROM t WHERE id % 10");
        assert_eq!(found(&mut connection, distance, "1"), 200, "so is a small table");
    }
}

#[test]
fn an_index_has_blocks_only_from_level_7_on() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("old.db");
    let mut out = Vec::new();
    dump(&mut scattered("l2"), &budget(), &mut out).expect("dumps");
    let file = rusqlite::Connection::open(&path).expect("opens");
    let runner = ScriptRunner::on(&file).expect("has the functions");
    let mut splitter = Splitter::default();
    for statement in str::from_utf8(&out)
        .expect("is UTF-8")
        .lines()
        .flat_map(|line| splitter.line(line))
    {
        runner.run(&statement).expect(&statement);
    }
    let nearest = |format_level| {
        LocalFile::Path(&path)
            .convert_vector_indexes(format_level, || false)
            .expect("converts");
        let sql = "SELECT (SELECT count(*) FROM sqlite_schema WHERE name GLOB '*_blocks'), count(*)
            FROM t, vector_top_k('near', t.e, 1) AS near WHERE t.id % 100 = 0 AND near.id = t.id";
        open_file(&path)
            .expect("opens")
            .query_row(sql, [], |row| <(i64, i64)>::try_from(row))
            .expect("searches")
    };
    assert_eq!(nearest(6), (0, 90));
    assert_eq!(nearest(7), (1, 90));
}

#[test]
fn an_index_of_level_6_is_searched_as_it_is() {
    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("old.db");
    std::fs::write(
        &path,
        include_bytes!("../../../../../tests/formats/level-6-vectors.db"),
    )
    .expect("written");
    let sql = "SELECT (SELECT count(*) FROM sqlite_schema WHERE name GLOB '*_blocks'), count(*)
        FROM t, vector_top_k('near', t.e, 1) AS near WHERE t.id % 100 = 0 AND near.id = t.id";
    let before = crate::sql::INDEXED_VECTOR_SEARCHES.load(Relaxed);
    let found = open_file(&path)
        .expect("opens")
        .query_row(sql, [], |row| <(i64, i64)>::try_from(row));
    assert_eq!(found, Ok((0, 25)));
    assert!(crate::sql::INDEXED_VECTOR_SEARCHES.load(Relaxed) >= before + 25);
}

#[test]
fn equal_vectors_and_those_without_a_distance_are_found() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (id INTEGER PRIMARY KEY, e F32_BLOB(2));
        CREATE INDEX near ON t (libsql_vector_idx(e, 'type=ivf'));
        INSERT INTO t VALUES (1, '[0,0]'), (2, '[0,1]'), (3, NULL), (4, '[1,0]')",
    );
    assert_eq!(
        shown(
            &mut connection,
            "SELECT id FROM vector_top_k('near', '[1,0.1]', 9)"
        ),
        "4;2;1"
    );
    script(
        &mut connection,
        "INSERT INTO t (e) SELECT '[3,3]' FROM generate_series(1, 2000)",
    );
    assert_eq!(
        shown(&mut connection, "SELECT id FROM vector_top_k('near', '[1,1]', 2)"),
        "5;6"
    );
}

#[test]
fn only_drop_index_changes_the_tables_of_an_index() {
    let mut connection = indexed();
    for sql in [
        "DELETE FROM _orion_index_near_entries",
        "DELETE FROM _orion_index_here_rtree",
        "DROP TABLE _orion_index_near_lists",
        "ALTER TABLE _orion_index_here_rtree RENAME TO mine",
    ] {
        assert_refused(&mut connection, sql, "read-only");
    }
    assert_refused(
        &mut connection,
        "INSERT INTO t (owner, g) VALUES (1, 'POINT(1')",
        "invalid WKT",
    );
    assert_refused(
        &mut connection,
        "SELECT * FROM spatial_nearest('here', st_point(0, 0, 3857), 1)",
        "different SRIDs",
    );
    assert_equal(&mut connection, 1, "the refusals");
    script(
        &mut connection,
        "DELETE FROM t; ALTER TABLE t ALTER COLUMN e TO e F32_BLOB(1); INSERT INTO t (id, e) VALUES (7, '[1]')",
    );
    assert_eq!(
        shown(&mut connection, "SELECT id FROM vector_top_k('near', '[2]', 1)"),
        "7"
    );
    script(
        &mut connection,
        "DROP TABLE t; CREATE TABLE k (id TEXT PRIMARY KEY, g) WITHOUT ROWID",
    );
    assert_refused(
        &mut connection,
        "CREATE INDEX i ON k (spatial_idx(g))",
        "WITHOUT ROWID",
    );
    assert_eq!(
        shown(&mut connection, "SELECT name FROM sqlite_schema"),
        "'owner';'k'"
    );
}

#[test]
fn a_client_does_not_notice_the_upkeep() {
    let mut connection = indexed();
    let permissions = Permissions(
        ["t:data_read,data_add,data_update", "owner:data_read"]
            .map(|it| it.parse().expect(it))
            .into(),
    );
    connection.set_rights(Some(Arc::new(Rights::new(permissions))));
    let inserted = run(&mut connection, &insert("INSERT", 601, 2)).expect("inserted");
    assert_eq!(
        (inserted.affected_row_count, inserted.last_insert_rowid),
        (2, Some(602))
    );
    assert_eq!(
        shown(&mut connection, "SELECT changes(), last_insert_rowid()"),
        "2|602"
    );
    assert_eq!(
        integer(
            &mut connection,
            "SELECT count(*) FROM spatial_nearest('here', 'POINT(0 0)', 5)"
        ),
        5
    );
    connection.set_rights(Some(Arc::new(Rights::new(Permissions::default()))));
    assert_eq!(
        error(
            &mut connection,
            "SELECT * FROM spatial_nearest('here', 'POINT(0 0)', 5)"
        )
        .kind(),
        Kind::Denied
    );
    connection.set_rights(None);
    connection.set_inline(Some(Instant::now() + Duration::from_secs(60)));
    script(&mut connection, "INSERT INTO owner VALUES (20)");
    error(&mut connection, "DELETE FROM t WHERE id = 1");
    assert!(connection.take_needs_blocking());
    connection.set_inline(None);
    assert_equal(&mut connection, 1, "an inline write");
}

#[test]
fn a_dump_and_an_import_build_the_indexes_again() {
    let mut out = Vec::new();
    dump(&mut indexed(), &budget(), &mut out).expect("dumps");
    let sql = String::from_utf8(out).expect("is UTF-8");
    assert!(!sql.contains("_orion_"), "{sql:.2000}");
    let (_, mut copy) = writer();
    script(&mut copy, &sql);
    assert_equal(&mut copy, 5, "a dump");

    let folder = tempfile::tempdir().expect("a folder");
    let path = folder.path().join("copy.db");
    let file = rusqlite::Connection::open(&path).expect("opens");
    let (runner, mut splitter) = (
        ScriptRunner::on(&file).expect("has the functions"),
        Splitter::default(),
    );
    for statement in sql.lines().flat_map(|line| splitter.line(line)) {
        runner.run(&statement).expect(&statement);
    }
    // The second change is that of a program that does not update the indexes.
    for change in ["SELECT 1", "DELETE FROM t WHERE id % 2"] {
        runner.run(change).expect(change);
        convert_vector_indexes(&path, || false).expect("converts");
        let file = open_file(&path).expect("opens");
        for pair in comparisons(5) {
            let [of_index, of_table] = pair.each_ref().map(|sql| {
                let mut statement = file.prepare(sql).expect(sql);
                statement
                    .query_map([], |row| row.get(0))
                    .and_then(Iterator::collect::<Result<Vec<i64>, _>>)
                    .expect(sql)
            });
            assert_eq!(of_index, of_table, "{}", pair[0]);
        }
    }
}
