//! The functions of extensions on a connection. `tests/functions` compares their results with those of
//! other systems.

use super::fixture::*;
use crate::sql::{Args, Budget, Kind, Rights};
use orion_api::permissions::Permissions;
use std::sync::Arc;
use std::time::Duration;

const EDGES: &str = "CREATE TABLE e (a INTEGER, b INTEGER, w);
    INSERT INTO e VALUES (1, 2, 1), (2, 3, 1), (1, 3, 5), (3, 4, 1), (7, 8, NULL)";

#[test]
fn no_added_function_hides_another() {
    let (_, mut connection) = writer();
    let known = rows(
        &mut connection,
        "SELECT name FROM pragma_function_list UNION SELECT name FROM pragma_module_list",
    );
    let functions = orion_extension::functions().map(|(name, _)| name);
    for name in functions.chain(orion_extension::table_functions().map(|it| it.name)) {
        assert!(!known.contains(&vec![text(name)]), "{name}");
    }
}

#[test]
fn a_schema_finds_its_functions_on_a_new_connection() {
    let (memory, mut first) = writer();
    script(
        &mut first,
        "CREATE TABLE t (name, plain AS (UNACCENT(name))); CREATE UNIQUE INDEX i ON t (text_casefold(name));
        INSERT INTO t VALUES ('École')",
    );
    let mut second = open_writer(&memory);
    assert_refused(&mut second, "INSERT INTO t VALUES ('éCOLE')", "UNIQUE");
    assert_eq!(shown(&mut open_reader(&memory), "SELECT plain FROM t"), "'Ecole'");
    assert_sound(&mut second);
}

#[test]
fn bad_arguments_are_refused_with_their_cause() {
    let (_, mut connection) = writer();
    script(&mut connection, EDGES);
    for (sql, cause) in [
        ("st_area('POLYGON((0 0')", "st_area(): invalid WKT"),
        ("st_area(x'0103')", "ends too early"),
        (
            "st_distance(st_point(1, 2, 4326), st_point(1, 2))",
            "different SRIDs",
        ),
        ("geography(st_point(52, 130))", "longitude comes first"),
        ("st_area()", "wrong number of arguments"),
        ("time_bucket('1 month 1 day', 0)", "positive width"),
        ("time_bucket('1 day', 1700000000000)", "divide milliseconds"),
        ("time_bucket('1 day', 'yesterday')", "a time such as"),
        ("time_bucket('1 day', 0, 'Mars/Olympus')", "a time zone"),
        ("variance('many')", "a finite number"),
        ("percentile_cont(1, 50)", "between 0 and 1"),
        ("locf(1)", "misuse of window function"),
        (
            "first(a, b) OVER (ROWS 1 PRECEDING) FROM e",
            "UNBOUNDED PRECEDING",
        ),
        ("decode('abc', 'hex')", "valid hex"),
        (
            "levenshtein(hex(zeroblob(2000)), hex(zeroblob(2000)))",
            "product of the lengths",
        ),
        ("* FROM graph_pagerank('e', 'a', 'nope')", "no such column"),
        ("* FROM graph_pagerank('e', 'a', 'b', 'w')", "not NULL"),
        ("* FROM graph_neighbors('e', 'a', 'b', 1)", "needs the argument"),
    ] {
        assert_refused(&mut connection, &format!("SELECT {sql}"), cause);
    }
    script(
        &mut connection,
        "CREATE VIEW endless AS SELECT node a, rank b FROM graph_pagerank('endless', 'a', 'b')",
    );
    assert_refused(&mut connection, "SELECT * FROM endless", "calls it again");
    script(
        &mut connection,
        "CREATE TABLE z (g GEOGRAPHY); CREATE INDEX zi ON z (spatial_idx(g))",
    );
    assert_refused(
        &mut connection,
        "INSERT INTO z VALUES (st_point(1, 2))",
        "needs a geography",
    );
    script(
        &mut connection,
        "INSERT INTO z VALUES (geography(st_point(1, 2)))",
    );
    let path = "SELECT node, cost FROM graph_shortest_path('e', 'a', 'b', '1', 4.0)";
    assert_eq!(shown(&mut connection, path), "1|0.0;3|1.0;4|2.0");
}

#[test]
fn a_graph_function_has_the_rights_of_its_token() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        &format!("{EDGES}; CREATE TABLE secret AS SELECT * FROM e; CREATE VIEW v AS SELECT * FROM secret"),
    );
    let permissions = Permissions(vec!["e,v:data_read".parse().expect("a permission")]);
    connection.set_rights(Some(Arc::new(Rights::new(permissions))));
    let count = |table: &str| format!("SELECT count(*) FROM graph_components('{table}', 'a', 'b')");
    assert_eq!(integer(&mut connection, &count("e")), 6);
    for table in ["secret", "v"] {
        assert_eq!(
            error(&mut connection, &count(table)).kind(),
            Kind::Denied,
            "{table}"
        );
    }
}

#[test]
fn added_functions_stop_at_the_deadline() {
    let (_, mut connection) = writer();
    script(&mut connection, "CREATE TABLE e AS SELECT value a, value % 2000 + 1 b FROM generate_series(1, 2001);
        CREATE TABLE g AS SELECT st_makeline(st_point(value / 1e3, value % 2)) a, st_makeline(st_point(value / 1e3, 5 + value % 2)) b
        FROM generate_series(1, 4000)");
    for sql in [
        "* FROM graph_pagerank('e', 'a', 'b', NULL, 0.99999999)",
        "st_distance(geography(a), b) FROM g",
        "text_like('%' || hex(zeroblob(20000)) || 'x', hex(zeroblob(200000)))",
        "count(*) FROM time_buckets('1 second', '2000-01-01', '2999-01-01', 'Europe/Berlin')",
        "max(m) FROM (SELECT median(value) OVER (ORDER BY value) m FROM generate_series(1, 100000))",
    ] {
        let (budget, time) = (
            &mut Budget::lasting(Duration::from_millis(100), 1 << 20),
            CpuTime::now(),
        );
        let late = connection
            .execute(&format!("SELECT {sql}"), &Args::NONE, true, budget)
            .expect_err(sql);
        assert_eq!(late.kind(), Kind::Deadline, "{sql}: {late:?}");
        assert!(
            time.elapsed() < Duration::from_secs(2),
            "{sql}: {:?}",
            time.elapsed()
        );
    }
}

#[test]
fn added_functions_stay_within_the_heap() {
    let (_, mut connection) = writer_with(|limits| limits.heap_bytes = 4 << 20);
    script(
        &mut connection,
        "CREATE VIEW e AS SELECT value a, value + 1 b FROM generate_series(1, 1e9)",
    );
    for sql in [
        "median(a) FROM e",
        "st_collect(st_point(a, b)) FROM e",
        "* FROM graph_components('e', 'a', 'b')",
    ] {
        assert_refused(&mut connection, &format!("SELECT {sql}"), "memory");
    }
    // The memory has come back.
    assert_eq!(
        shown(
            &mut connection,
            "SELECT median(a) FROM (SELECT a FROM e LIMIT 20001)"
        ),
        "10001.0"
    );
}
