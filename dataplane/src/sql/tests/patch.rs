//! `json_patch` and `jsonb_patch` answer as SQLite's own do, and end where those would not.

use super::fixture::{CpuTime, rows, script, text, writer, writer_with};
use super::functions::{Any, outcome, stock};
use crate::sql::{Args, Budget, Connection, Kind, Value};
use proptest::prelude::*;
use std::time::Duration;

const CALLS: [&str; 6] = [
    "json_patch(?1, ?2)",
    "jsonb_patch(?1, ?2)",
    "json_patch(?2, ?1)",
    "jsonb_patch(jsonb(?1), jsonb(?2))",
    "jsonb_patch(jsonb(?1), ?2)",
    // The answer is JSON, not a string.
    "json_array(json_patch(?1, ?2))",
];

/// Labels, some of which are equal: written with escapes, without quotes, cut off by a NUL, over the end of a line.
fn label() -> impl Strategy<Value = String> {
    prop_oneof![
        6 => prop::sample::select(vec![r#""a""#, r#""b""#, r#""c""#, r#""""#]),
        3 => prop::sample::select(vec![r#""\u0061""#, "a", "'b'", r#""\x62""#, r#""\a""#, r#""c\u0000d""#]),
        2 => prop::sample::select(vec![
            "\"é\"", r#""\u00e9""#, "\"😀\"", r#""\ud83d\ude00""#, r#""\ud83d""#, "\"a\\\n\"", "\"\\\u{2028}a\"",
            r#""\n""#, r#""\v""#, r#""\"""#, r#""\/""#, r#""/""#, "\"\u{80}\"",
        ]),
    ]
    .prop_map(str::to_owned)
}

/// A value whose length needs one, two or three bytes.
fn scalar() -> impl Strategy<Value = String> {
    prop_oneof![
        4 => prop::sample::select(vec!["null", "true", "1", "-2.5e3", "0x1F", ".5", "'x\\x41'", "[]", "[1, null]", "{}"])
            .prop_map(str::to_owned),
        2 => prop_oneof![0..30_usize, 240..270_usize].prop_map(|length| format!("\"{}\"", "s".repeat(length))),
    ]
}

fn json() -> impl Strategy<Value = String> {
    scalar().prop_recursive(4, 40, 6, |inner| {
        prop::collection::vec((label(), inner), 0..6).prop_map(|members| {
            let members: Vec<String> = members
                .into_iter()
                .map(|(label, value)| format!("{label}: {value}"))
                .collect();
            format!("{{{}}}", members.join(", "))
        })
    })
}

/// Space around a text changes nothing but who answers.
fn spaced(text: &str, spaces: usize) -> Any {
    Any::Text(format!("{text}{}", " ".repeat(spaces)).into_bytes())
}

thread_local! {
    static PAIR: (rusqlite::Connection, Connection) = (stock(), writer().1);
}

fn assert_alike(values: &[Any]) -> Result<(), TestCaseError> {
    PAIR.with(|(stock, ours)| {
        for call in CALLS {
            let expected = outcome(stock, call, values);
            let found = ours.link.run(|| outcome(&ours.inner, call, values));
            prop_assert_eq!(&found, &expected, "{}", call);
        }
        Ok(())
    })
}

proptest! {
    #![proptest_config(ProptestConfig::with_cases(crate::tier::pick(500, 2000)))]

    #[test]
    fn patches_are_those_of_sqlite(target in json(), patch in json(), spaces in prop_oneof![Just(0), Just(70_000)]) {
        assert_alike(&[spaced(&target, spaces), spaced(&patch, spaces), Any::Text(Vec::new())])?;
    }

    #[test]
    fn what_is_no_json_is_refused_as_sqlite_does(
        target in prop_oneof![json(), ".{0,8}"],
        patch in prop_oneof![json(), ".{0,8}"],
        blob in prop::collection::vec(any::<u8>(), 0..12),
    ) {
        let blob = Any::Other(rusqlite::types::Value::Blob(blob));
        let null = Any::Other(rusqlite::types::Value::Null);
        for values in [
            [spaced(&target, 2000), spaced(&patch, 2000), null.clone()],
            [blob.clone(), spaced(&patch, 0), null.clone()],
            [null.clone(), spaced(&patch, 2000), null.clone()],
            [spaced(&target, 2000), null.clone(), null],
        ] {
            assert_alike(&values)?;
        }
    }
}

#[test]
fn patches_go_as_deep_as_sqlites() {
    for depth in [10, 999, 1000, 1001] {
        let deep = format!("{}1{}", "{\"a\":".repeat(depth), "}".repeat(depth));
        let wide = format!(
            "{}{{\"b\":2}}{}",
            "{\"a\":".repeat(depth - 1),
            "}".repeat(depth - 1)
        );
        for (target, patch) in [("{}", &deep), (&*deep, &wide), ("[]", &wide)] {
            let values = [
                spaced(target, 70_000),
                spaced(patch, 70_000),
                Any::Text(Vec::new()),
            ];
            assert_alike(&values).expect("alike");
        }
    }
}

/// Members of two objects of megabytes: with SQLite's own, hours.
#[test]
fn patches_of_the_largest_objects_end_within_their_time() {
    let (_, mut connection) = writer_with(|limits| limits.statement_time = Duration::from_secs(2));
    let object = |from: usize, value: &str| {
        let members: Vec<String> = (from..from + 700_000)
            .map(|number| format!("\"{number:x}\":{value}"))
            .collect();
        Value::Text(format!("{{{}}}", members.join(",")))
    };
    // All members are gone, one after the other; equal labels; labels that only a second look tells apart.
    let same = Value::Text(format!("{{{}\"a\":1}}", "\"a\":1,".repeat(700_000)));
    let none = Value::Text(format!("{{{}\"a\":null}}", "\"a\":null,".repeat(700_000)));
    for (target, patch) in [
        (object(0, "1"), object(350_000, "2")),
        (object(0, "1"), object(0, "null")),
        (same.clone(), none),
        (same.clone(), same),
    ] {
        let args = Args::positional(vec![target, patch]);
        let began = CpuTime::now();
        let budget = &mut Budget::lasting(Duration::from_secs(60), u64::MAX);
        let result = connection.execute("SELECT length(json_patch(?1, ?2))", &args, true, budget);
        if let Err(error) = result {
            assert_eq!(error.kind(), Kind::Deadline, "{error}");
        }
        assert!(began.elapsed() < Duration::from_secs(20), "{:?}", began.elapsed());
    }
}

#[test]
fn schemas_patch_json() {
    let (_, mut connection) = writer();
    script(
        &mut connection,
        "CREATE TABLE t (v, g AS (json_patch(v, '{\"b\":2}')) STORED);
         CREATE INDEX patched ON t (json_patch(v, '{\"a\":null}'));
         INSERT INTO t (v) VALUES ('{\"a\":1}'), ('{}');",
    );
    assert_eq!(
        rows(
            &mut connection,
            "SELECT g, json_array(json_patch(v, '{\"a\":null}')) FROM t"
        ),
        [
            [text("{\"a\":1,\"b\":2}"), text("[{}]")],
            [text("{\"b\":2}"), text("[{}]")]
        ]
    );
}
