//! The size limit of polygon comparisons applies to the polygons, and to no other value.

use super::fixture::{assert_sound, error, integer, rows, run, script, text, writer};
use crate::sql::Kind;

const BYTES_MAX: u32 = 128 << 10;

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

#[test]
fn a_statement_that_compares_polygons_fills_a_full_text_index() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE VIRTUAL TABLE area USING geopoly (); INSERT INTO area (_shape) VALUES ('[[0,0],[1,0],[1,1],[0,0]]');
         CREATE TABLE hit (area); CREATE VIRTUAL TABLE words USING fts4 (text);
         CREATE TRIGGER fill AFTER INSERT ON hit BEGIN
             INSERT INTO words SELECT 'tea tea tea tea tea tea' FROM generate_series(1, 30000);
         END;
         INSERT INTO hit SELECT rowid FROM area WHERE geopoly_overlap(_shape, '[[0,0],[1,0],[1,1],[0,0]]')",
    );
    let found = "SELECT count(*) FROM words WHERE words MATCH 'tea'";
    assert_eq!(integer(&mut connection, found), 30_000);
    assert_sound(&mut connection);
}
