//! Tests of the scalar functions for vectors. The expected values are from the npm package `libsql` 0.5.29.

use super::fixture::{assert_refused, rows, shown, writer};
use crate::sql::{Value, fuzzing};
use proptest::prelude::*;

#[test]
fn vectors_have_the_bytes_of_libsql() {
    const FOUR: &str = "'[1,-2.5,0.1,300]'";
    const EXTREME: &str = "'[0.3,-1e-6,70000]'";
    const NINE: &str = "'[1,-1,1,1,-1,0,2,3,4]'";
    let (_, mut connection) = writer();
    for (function, argument, blob, text) in [
        (
            "vector",
            FOUR,
            "0000803F000020C0CDCCCC3D00009643",
            "[1,-2.5,0.1,300]",
        ),
        (
            "vector32",
            EXTREME,
            "9A99993EBD3786B500B88847",
            "[0.3,-1e-06,70000]",
        ),
        (
            "vector32",
            "' [ +1 , .5 , 1e2, 2. ] '",
            "0000803F0000003F0000C84200000040",
            "[1,0.5,100,2]",
        ),
        ("vector32", "vector64('[1,2]')", "0000803F00000040", "[1,2]"),
        ("vector32", "'[]'", "", "[]"),
        (
            "vector64",
            EXTREME,
            "333333333333D33F8DEDB5A0F7C6B0BE000000000017F14002",
            "[0.3,-1e-06,70000]",
        ),
        ("vector1bit", FOUR, "0D0C03", "[1,-1,1,1]"),
        ("vector1bit", NINE, "CD01001703", "[1,-1,1,1,-1,-1,1,1,1]"),
        ("vector1bit", "'[]'", "001003", "[]"),
        (
            "vector8",
            FOUR,
            "030002FFD8D7973F000020C0000004",
            "[1.05882,-2.5,-0.127451,300]",
        ),
        (
            "vector8",
            EXTREME,
            "0000FF0041418943BD3786B5000104",
            "[-1e-06,-1e-06,70000]",
        ),
        (
            "vector8",
            "'[2,2,2,2]'",
            "000000000000000000000040000004",
            "[2,2,2,2]",
        ),
        (
            "vector8",
            "vector64('[1,2,3.3,4]')",
            "0055C4FFC1C0403C0000803F000004",
            "[1,2,3.30588,4]",
        ),
        ("vector16", FOUR, "003C00C1662EB05C05", "[1,-2.5,0.0999756,300]"),
        (
            "vector16",
            EXTREME,
            "CD341180007C05",
            "[0.300049,-1.01328e-06,Inf]",
        ),
        ("vectorb16", FOUR, "803F20C0CC3D964306", "[1,-2.5,0.0996094,300]"),
        (
            "vectorb16",
            EXTREME,
            "993E86B5884706",
            "[0.298828,-9.98378e-07,69632]",
        ),
    ] {
        let sql = format!("SELECT {function}({argument}), vector_extract(x'{blob}')");
        assert_eq!(shown(&mut connection, &sql), format!("{blob}|'{text}'"), "{sql}");
    }
    assert_eq!(
        shown(
            &mut connection,
            "SELECT vector_extract('[1234567,0.00001,1e39,100000.5,0.5]')"
        ),
        "'[1.23457e+06,1e-05,Inf,100001,0.5]'"
    );
}

#[test]
fn distances_are_those_of_libsql() {
    let (_, mut connection) = writer();
    // Nine elements fill a SIMD register and leave a rest.
    let (a, b) = ("'[1,-2.5,0.1,300,7,8,-9,10,11]'", "'[4,5,-6,70,0.5,80,9,-1,2]'");
    for (function, metric, expected) in [
        ("", "cos", 0.330_167_86),
        ("vector32", "cos", 0.330_167_86),
        ("vector32", "l2", 242.393_707),
        ("vector64", "cos", 0.330_167_89),
        ("vector64", "l2", 242.393_707),
        ("vector1bit", "cos", 4.0),
        ("vector8", "cos", 0.331_059_55),
        ("vector8", "l2", 242.573_898),
        ("vector16", "cos", 0.330_167_86),
        ("vector16", "l2", 242.393_707),
        ("vectorb16", "cos", 0.330_167_8),
        ("vectorb16", "l2", 242.393_707),
    ] {
        let sql = format!("SELECT vector_distance_{metric}({function}({a}), {function}({b}))");
        let distance = rows(&mut connection, &sql).concat();
        assert!(
            matches!(distance[..], [Value::Real(it)] if (it / expected - 1.0).abs() < 1e-6),
            "{sql}: {distance:?}"
        );
    }
    let special = "SELECT vector_distance_cos('[1,2]', '[1,2]'), vector_distance_cos('[0,0]', '[1,2]')";
    assert_eq!(shown(&mut connection, special), "0.0|NULL");
    let text_of_each_row = "SELECT vector_distance_l2(column1, '[0]') FROM (VALUES ('[1]'), ('[2]'))";
    assert_eq!(shown(&mut connection, text_of_each_row), "1.0;2.0");
}

#[test]
fn a_value_that_is_no_vector_is_refused() {
    let (_, mut connection) = writer();
    for (expression, message) in [
        ("vector(NULL)", "must be a blob"),
        ("vector(1)", "must be a blob"),
        ("vector('[1')", "must be a blob"),
        ("vector('[1]x')", "must be a blob"),
        ("vector('[1,]')", "position 1"),
        ("vector('[nan]')", "position 0"),
        ("vector(x'0000')", "not a vector"),
        ("vector(x'0000000009')", "not a vector"),
        ("vector(x'00FF03')", "not a vector"),
        ("vector(zeroblob(4 * 65537))", "at most 65536"),
        (
            "vector('[' || replace(hex(zeroblob(32768)), '0', '0,') || '0]')",
            "at most 65536",
        ),
        (
            "vector_distance_cos('[1]', '[1,2]')",
            "expected F32_BLOB(1), got F32_BLOB(2)",
        ),
        (
            "vector_distance_cos(vector64('[1]'), '[1]')",
            "expected F64_BLOB(1), got F32_BLOB(1)",
        ),
        (
            "vector_distance_l2(vector1bit('[1]'), vector1bit('[1]'))",
            "1-bit",
        ),
    ] {
        assert_refused(&mut connection, &format!("SELECT {expression}"), message);
    }
}

proptest! {
    #[test]
    fn any_blob_is_read_or_refused(body in prop::collection::vec(0..20_u8, 0..24), type_byte in 0..8_u8) {
        fuzzing::vector(&[&body[..], &[type_byte]].concat());
    }
}
