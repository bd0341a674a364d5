//! PackStream, the encoding of Bolt's messages and values.

mod read;
mod times;
mod write;

pub(crate) use read::Reader;
pub use read::decode;
pub(crate) use write::{Writer, packed};

const NULL: u8 = 0xc0;
const FLOAT: u8 = 0xc1;
const FALSE: u8 = 0xc2;
const TRUE: u8 = 0xc3;
const INTEGER: u8 = 0xc8;
const STRUCTURE: u8 = 0xb0;

/// A type with a length. The first marker has a length below 16 in its low bits, and the second one is
/// followed by a length of 8 bits. The next two are followed by 16 and 32 bits.
type Sized = (Option<u8>, u8);

const BYTES: Sized = (None, 0xcc);
const STRING: Sized = (Some(0x80), 0xd0);
const LIST: Sized = (Some(0x90), 0xd4);
const MAP: Sized = (Some(0xa0), 0xd8);

#[cfg(test)]
mod tests {
    use super::*;
    use crate::version::Dialect;
    use orion_graph::Value;
    use orion_graph::value::{Duration, Form, Moment, map};

    fn samples() -> Value {
        let integers = [0, -16, -17, 127, 128, -129, 40_000, -3_000_000_000, i64::MIN].map(Value::from);
        let texts = [0, 15, 16, 256, 70_000].map(|length| Value::from("x".repeat(length)));
        let moments = [
            (Form::Date, "1969-12-31"),
            (Form::LocalTime, "23:59:59.5"),
            (Form::Time, "01:02:03-07:00"),
            (Form::LocalDateTime, "1900-01-01T00:00:00.25"),
            (Form::DateTime, "2020-06-01T12:00+05:30"),
            (Form::DateTime, "2020-06-01T12:00[Europe/Paris]"),
        ];
        let moments = moments.map(|(form, text)| Value::from(Moment::parse(form, text).expect(text)));
        map([
            ("integers", Value::from_iter(integers)),
            ("texts", Value::from_iter(texts)),
            ("moments", Value::from_iter(moments)),
            (
                "duration",
                Duration::parse("P1Y-3DT-0.5S").expect("a duration").into(),
            ),
            (
                "others",
                vec![Value::Null, true.into(), 1.5.into(), Value::Bytes([1, 2].into())].into(),
            ),
        ])
    }

    #[test]
    fn values_come_back_in_each_dialect() {
        for dialect in Dialect::ALL {
            let mut writer = Writer::new(dialect);
            writer.value(&samples(), None).expect("it is written");
            assert!(
                decode(&writer.bytes)
                    .expect("it is read")
                    .order(&samples())
                    .is_eq(),
                "{dialect:?}"
            );
            assert_eq!(
                Reader::new(&writer.bytes).raw().expect("it is skipped"),
                writer.bytes
            );
        }
        assert_eq!(
            packed(map([("a", vec![1.into(), 200.into()].into())])),
            b"\xa1\x81a\x92\x01\xc9\x00\xc8"
        );
    }

    #[test]
    fn malformed_input_is_an_error() {
        let whole = packed(samples());
        assert!(
            (0..200)
                .chain(whole.len() - 200..whole.len())
                .all(|end| decode(&whole[..end]).is_err())
        );
        let nested = [vec![0x91; 100_000], vec![1]].concat();
        let many = [&b"\xd6\x00\x10\x00\x00"[..], &[0x90; 1 << 20]].concat();
        for input in [
            &nested[..],
            &many,
            b"\xd6\xff\xff\xff\xff",
            b"\x81\xff",
            b"\xa1\x01\x01",
            b"\xb1\x44\x80",
            b"\xc7",
        ] {
            assert!(decode(input).is_err(), "{:?}", &input[..input.len().min(9)]);
        }
    }
}
