//! `tests/functions` compares the results with those of PostGIS. These tests cover limits and malformed input.

use crate::*;
use proptest::prelude::*;
use std::cell::Cell;

/// Allows so many steps.
struct Steps(Cell<usize>);

impl Limits for Steps {
    fn work(&self, steps: usize) -> Result<()> {
        self.0
            .set(self.0.get().checked_sub(steps).ok_or(Error::Deadline)?);
        Ok(())
    }

    fn hold(&self, _: usize) -> Result<()> {
        Ok(())
    }
}

fn unlimited() -> Steps {
    Steps(Cell::new(usize::MAX))
}

fn path(vertices: impl Iterator<Item = (f64, f64)>) -> Shape {
    let vertices = Vec::from_iter(vertices.map(|(x, y)| format!("{x} {y}")));
    Shape::from_wkt(&format!("LINESTRING({})", vertices.join(","))).expect("a line")
}

#[test]
fn malformed_texts_are_refused_with_their_cause() {
    let nested = "GEOMETRYCOLLECTION(".repeat(10_000);
    for (text, cause) in [
        ("POINT(1)", "expected a number"),
        ("POINT(1 2", "expected ')'"),
        ("POINT(1 2) x", "expected the end"),
        ("POINT(1 2 3 4)", "no measure"),
        ("POINT M (1 2 3)", "no measure"),
        ("LINESTRING(1 2 3,4 5)", "all points"),
        ("POINT(nan 1)", "must be a number"),
        ("CIRCLE(1 2)", "a type such as POINT"),
        ("LINESTRING(1 2)", "two points"),
        ("POLYGON((0 0,1 0,1 1,0 1))", "end at its first point"),
        (&nested, "nested at most"),
        ("0102000000FFFFFFFF", "ends too early"),
        (r#"{"type":"Feature"}"#, "not the feature"),
        (r#"{"type":"Point","coordinates":[1,2,3,4]}"#, "no measure"),
        (r#"{"type":"Point","coordinates":"é"}"#, "invalid GeoJSON"),
    ] {
        let error = Shape::from_text(text).expect_err(text).to_string();
        assert!(error.contains(cause), "{text:.40}: {error}");
    }
}

#[test]
fn the_stored_form_stays_as_it_is() {
    let point = Shape::from_wkt("SRID=4326;POINT(1 2)").expect("a point");
    let ewkb = "0101000020E6100000000000000000F03F0000000000000040";
    let hex = |shape: Shape| data_encoding::HEXUPPER.encode(&shape.to_stored());
    assert_eq!(hex(point.clone()), ewkb);
    assert_eq!(
        hex(point.into_space(Space::Globe).expect("degrees")),
        format!("{ewkb}47")
    );
}

#[test]
fn long_operations_stop_or_are_refused() {
    let zigzag = |step: i32| (f64::from(step) / 100.0, f64::from(step % 2) * 10.0);
    let across = path((0..1000).map(zigzag));
    let down = path((0..1000).map(zigzag).map(|(x, y)| (y, x)));
    let far = path((0..1000).map(zigzag).map(|(x, y)| (x + 20.0, y)));
    let error = across
        .relate(&down, &unlimited())
        .expect_err("a million crossings");
    assert!(error.to_string().contains("too complex"), "{error}");
    let few = || Steps(Cell::new(100_000));
    assert_eq!(
        across.overlay(Overlay::Union, &down, &few()),
        Err(Error::Deadline)
    );
    assert_eq!(across.distance_on_sphere(&far, &few()), Err(Error::Deadline));
    assert_eq!(across.simplified(0.0, &few()), Err(Error::Deadline));
    assert_eq!(across.buffer(1.0, 8, &few()), Err(Error::Deadline));
}

proptest! {
    #[test]
    fn changed_bytes_are_read_or_refused(at in 0..200_usize, byte: u8, length in 0..400_usize) {
        let text = "GEOMETRYCOLLECTION(MULTIPOINT(1 2),LINESTRING(0 0,1 1),MULTIPOLYGON(((0 0,1 0,1 1,0 0))))";
        let mut bytes = Shape::from_wkt(text).expect("a collection").to_stored();
        let at = at % bytes.len();
        bytes[at] = byte;
        bytes.truncate(length);
        if let Ok(shape) = Shape::from_wkb(&bytes) {
            prop_assert_eq!(Shape::from_wkb(&shape.to_stored()), Ok(shape));
        }
    }

    #[test]
    fn no_shape_is_nearer_than_its_box(
        from in (-180.0..180.0, -90.0..90.0),
        ends in proptest::collection::vec((-180.0..180.0, -90.0..90.0), 2),
        share in 0.0..1.0_f64,
    ) {
        let ((x0, y0), (x1, y1)): ((f64, f64), (f64, f64)) = (ends[0], ends[1]);
        let line = path([(x0, y0), (x0 + (x1 - x0) * share, y0 + (y1 - y0) * share)].into_iter());
        for space in [Space::Plane, Space::Globe] {
            let point = Shape::point(from.0, from.1).and_then(|it| it.into_space(space));
            let target = Target::new(point.expect("a point"), &line).expect("one SRID").expect("not empty");
            let distance = target.distance(&line, &unlimited()).expect("measured").expect("not empty");
            prop_assert!(target.least_distance(line.bounds().expect("not empty")) <= distance);
        }
    }
}
