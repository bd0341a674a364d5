//! Tests that polygon comparisons match SQLite's, up to the size limit.

use super::fixture::{error, integer, rows, run, script, text, writer};
use super::functions::{Any, outcome, stock};
use crate::sql::functions::polygons::BYTES_MAX;
use crate::sql::{Connection, Kind};
use proptest::prelude::*;
use rusqlite::types::Value as Stored;

const CALLS: [&str; 4] = [
    "geopoly_overlap(?1, ?2)",
    "geopoly_within(?1, ?2)",
    "geopoly_overlap(geopoly_blob(?1), ?2)",
    "geopoly_within(?1, geopoly_blob(?2))",
];

fn polygon() -> impl Strategy<Value = Any> {
    let corners = prop::collection::vec((-4..5_i32, -4..5_i32), 3..7).prop_map(|mut corners| {
        corners.push(corners[0]);
        Any::Text(
            format!("{corners:?}")
                .replace('(', "[")
                .replace(')', "]")
                .into_bytes(),
        )
    });
    prop_oneof![
        9 => corners,
        1 => prop::sample::select(vec![Stored::Null, Stored::Integer(1), Stored::Blob(vec![1, 0, 0, 9])]).prop_map(Any::Other),
    ]
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(orion_testkit::tier::pick(500, 2000)))]

    #[test]
    fn polygons_are_compared_as_sqlite_does(values in prop::collection::vec(polygon(), 3)) {
        thread_local! {
            static PAIR: (rusqlite::Connection, Connection) = (stock(), writer().1);
        }
        PAIR.with(|(stock, ours)| {
            for call in CALLS {
                let expected = outcome(stock, call, &values);
                let found = ours.link.run(|| outcome(&ours.inner, call, &values));
                prop_assert_eq!(&found, &expected, "{}", call);
            }
            Ok(())
        })?;
    }
}

/// A polygon's text with spaces, of so many bytes.
fn square(bytes: u32) -> String {
    format!(
        "'[[0,0],[1,0],[1,1],[0,1],[0,0]]' || printf('%{}s', '')",
        bytes - 31
    )
}

#[test]
fn a_view_that_changed_under_a_cached_statement_has_its_limits() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE g USING geopoly (note);
         INSERT INTO g (_shape, note) VALUES ('[[0,0],[1,0],[1,1],[0,1],[0,0]]', 'here');
         CREATE VIEW w AS SELECT 1 AS x;",
    );
    let view = "SELECT x FROM w";
    assert_eq!(integer(&mut connection, view), 1);
    let compares = |polygon: &str| {
        format!("DROP VIEW w; CREATE VIEW w AS SELECT geopoly_overlap(_shape, {polygon}) = 4 AS x FROM g;")
    };
    script(&mut connection, &compares(&square(BYTES_MAX + 1)));
    let refused = error(&mut connection, view);
    assert_eq!(refused.kind(), Kind::TooLarge, "{refused}");
    script(&mut connection, &compares(&square(BYTES_MAX)));
    assert_eq!(integer(&mut connection, view), 1);
}

#[test]
fn polygons_past_a_size_are_not_compared() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE g USING geopoly (note);
         INSERT INTO g (_shape, note) VALUES ('[[0,0],[1,0],[1,1],[0,1],[0,0]]', 'here');
         CREATE TABLE t (v CHECK (geopoly_overlap(v, v) = 4));",
    );
    let (fits, too_large) = (square(BYTES_MAX), square(BYTES_MAX + 1));
    for sql in [
        "SELECT geopoly_overlap({}, '[[0,0],[1,0],[1,1],[0,1],[0,0]]') = 4",
        "SELECT count(*) FROM g WHERE geopoly_overlap(_shape, {})",
        "SELECT count(*) FROM g WHERE GeoPoly_Within(_shape, {})",
    ] {
        assert_eq!(integer(&mut connection, &sql.replace("{}", &fits)), 1, "{sql}");
        let refused = error(&mut connection, &sql.replace("{}", &too_large));
        assert_eq!(refused.kind(), Kind::TooLarge, "{sql}: {refused}");
    }
    // No statement names the function here.
    script(&mut connection, &format!("INSERT INTO t VALUES ({fits})"));
    let refused = error(&mut connection, &format!("INSERT INTO t VALUES ({too_large})"));
    assert_eq!(refused.kind(), Kind::TooLarge, "{refused}");
    run(&mut connection, "VACUUM").expect("the schema may call it");
    // Other statements have their values.
    assert_eq!(
        integer(&mut connection, "SELECT length(printf('%1000000s', ''))"),
        1_000_000
    );
    assert_eq!(
        rows(
            &mut connection,
            "SELECT note FROM g WHERE geopoly_overlap(_shape, _shape)"
        ),
        [[text("here")]]
    );
}
