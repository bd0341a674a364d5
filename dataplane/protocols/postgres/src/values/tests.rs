use super::*;
use bytes::BytesMut;
use orion_testkit::seed::seeded;
use rand::RngExt;

fn round_trip(value: &Value, kind: Kind, format: Format) -> Value {
    let mut bytes = BytesMut::new();
    encode(value, kind, format, &mut bytes).expect("it fits");
    decode(&bytes, ParameterType::Declared(&kind.postgres_type()), format).expect("valid")
}

#[test]
fn numbers_keep_every_bit() {
    let (mut random, rounds) = seeded(2000);
    for _ in 0..rounds {
        let integer = Value::Integer(random.random::<i64>() >> random.random_range(0..64));
        let real = Some(f64::from_bits(random.random())).filter(|real| !real.is_nan());
        let real = Value::Real(real.unwrap_or(f64::NEG_INFINITY));
        let fraction = Value::Real((random.random::<f64>() - 0.5) * 10_f64.powi(random.random_range(-30..6)));
        for (value, kind) in [
            (&integer, Kind::Integer),
            (&integer, Kind::Numeric),
            (&real, Kind::Float),
            (&fraction, Kind::Numeric),
        ] {
            for format in [Format::Text, Format::Binary] {
                assert_eq!(round_trip(value, kind, format), *value, "{kind:?} {format:?}");
            }
        }
    }
}

#[test]
fn arbitrary_bytes_are_a_value_of_the_type_or_a_data_error() {
    let (mut random, rounds) = seeded(500);
    for _ in 0..rounds {
        let bytes = Vec::from_iter(
            (0..random.random_range(0..17)).map(|_| [0, 1, 0x7f, 0x80, 0xff][random.random_range(0..5)]),
        );
        for (kind, ..) in TYPES {
            match decode(&bytes, ParameterType::Inferred(kind), Format::Binary) {
                Ok(value) => assert!(kind == Kind::Json || fits(&value, kind), "{value:?}"),
                Err(error) => assert!(error.state.starts_with("22"), "{error:?}"),
            }
        }
    }
}

#[test]
fn a_column_gets_a_type_that_loses_nothing() {
    assert!(TYPES.iter().all(|(kind, base, _)| kind.ty() == base.ty()));
    let text = |text: &str| Value::Text(text.to_owned());
    for (values, kind) in [
        ([Value::Null, Value::Integer(1)], Kind::Integer),
        ([Value::Real(0.5), Value::Integer(1)], Kind::Float),
        ([Value::Real(0.5), Value::Integer(i64::MAX)], Kind::Numeric),
        ([text("a"), Value::Integer(1)], Kind::Text),
    ] {
        assert_eq!(Kind::of_values(values.iter()), kind);
    }
    assert!(!fits(&Value::Integer(2), Kind::Boolean) && !fits(&text("2024-01-01 10:00:00"), Kind::Date));
    let long = "0.12345678901234567890123";
    assert_eq!(decode::number(long), Some(text(long)));
}
