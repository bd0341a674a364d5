//! Reads JSON as JavaScript and Python write it.
//!
//! Their strings and numbers hold values that `serde_json` refuses: half of a surrogate pair, and infinity,
//! which is written as a number beyond the range (`1e999`) or as Python's `Infinity` and `NaN`. A text that
//! fails to parse is repaired and parsed again, so ordinary texts pay nothing.

use crate::admin;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;

/// Parses JSON. A lone surrogate becomes U+FFFD, as it does when JavaScript binds it to a local file. A
/// number that is not finite can be read where a [`NonFinite`] is expected.
pub fn from_str<T: DeserializeOwned>(text: &str) -> serde_json::Result<T> {
    serde_json::from_str(text).or_else(
        |error| match error.is_syntax().then(|| repaired(text)).flatten() {
            Some(repaired) => serde_json::from_str(&repaired),
            None => Err(error),
        },
    )
}

/// A reply of the server. Unlike [`from_str`], its parser is compiled once, and not in each crate that calls
/// it.
pub trait FromJson: Sized {
    /// Parses it like [`from_str`].
    fn from_json(text: &str) -> serde_json::Result<Self>;
}

macro_rules! from_json {
    ($($reply:ty),* $(,)?) => {$(
        impl FromJson for $reply {
            #[inline(never)]
            fn from_json(text: &str) -> serde_json::Result<$reply> {
                from_str(text)
            }
        }
    )*};
}

from_json!(
    admin::AppliedObject,
    admin::ArrivalCheck,
    admin::Database,
    admin::Token,
    admin::Usage,
    admin::DatabaseChecksum,
    admin::DatabaseList,
    admin::Erasure,
    admin::Pairing,
    admin::Explanation,
    admin::WriteActivity,
    admin::Fleet,
    admin::Grant,
    admin::Group,
    admin::GroupList,
    admin::History,
    admin::Import,
    admin::Job,
    admin::Metrics,
    admin::MovePlan,
    admin::NodeList,
    admin::ObjectList,
    admin::Operation,
    admin::Probed,
    admin::OperationList,
    admin::DatabaseSearch,
    admin::Rollout,
    admin::RolloutList,
    admin::RolloutReport,
    admin::Status,
    Vec<crate::actions::Action>,
    Vec<crate::actions::Saga>,
    admin::Standby,
    admin::StandbyList,
    crate::hrana::PipelineReply,
    crate::insights::Insights,
    Vec<crate::procedures::ExposedProcedure>,
    serde_json::Value,
);

/// A number that is not finite. It is written as `1e999` or `-1e999`, which JavaScript and Python read as
/// infinity, and [`from_str`] reads it back.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Deserialize)]
pub enum NonFinite {
    /// Positive infinity.
    #[serde(rename = "$Infinity")]
    Infinity,
    /// Negative infinity.
    #[serde(rename = "$NegativeInfinity")]
    NegativeInfinity,
    /// Not a number. It is written as `null`.
    #[serde(rename = "$NaN")]
    NaN,
}

impl NonFinite {
    /// None for a finite number.
    pub fn of(number: f64) -> Option<NonFinite> {
        match number {
            f64::INFINITY => Some(NonFinite::Infinity),
            f64::NEG_INFINITY => Some(NonFinite::NegativeInfinity),
            _ => number.is_nan().then_some(NonFinite::NaN),
        }
    }

    /// Its JSON.
    pub fn as_json(self) -> &'static str {
        match self {
            NonFinite::Infinity => "1e999",
            NonFinite::NegativeInfinity => "-1e999",
            NonFinite::NaN => "null",
        }
    }
}

impl From<NonFinite> for crate::Value {
    /// SQLite binds NaN as NULL.
    fn from(number: NonFinite) -> crate::Value {
        match number {
            NonFinite::Infinity => crate::Value::Real(f64::INFINITY),
            NonFinite::NegativeInfinity => crate::Value::Real(f64::NEG_INFINITY),
            NonFinite::NaN => crate::Value::Null,
        }
    }
}

impl Serialize for NonFinite {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        let raw: &RawValue = serde_json::from_str(self.as_json()).map_err(serde::ser::Error::custom)?;
        raw.serialize(serializer)
    }
}

/// The text with every such value replaced. None if it has none.
fn repaired(text: &str) -> Option<String> {
    let (mut out, mut copied) = (String::new(), 0);
    let mut replace = |at: usize, length: usize, by: &str| {
        out.extend([&text[copied..at], by]);
        copied = at + length;
    };
    let (bytes, mut at, mut in_string) = (text.as_bytes(), 0, false);
    let is_of_number = |byte: &u8| byte.is_ascii_alphanumeric() || b"+-.".contains(byte);
    while let Some(byte) = bytes.get(at) {
        at += match (byte, in_string) {
            (b'"', _) => {
                in_string = !in_string;
                1
            }
            (b'\\', true) => match (code_unit(text, at), code_unit(text, at + 6)) {
                (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 12,
                (Some(0xd800..=0xdfff), _) => {
                    replace(at, 6, "\\ufffd");
                    6
                }
                _ => 2,
            },
            (_, false) if is_of_number(byte) => {
                let length = bytes[at..].iter().take_while(|byte| is_of_number(byte)).count();
                if let Some(number) = text[at..at + length].parse().ok().and_then(NonFinite::of) {
                    replace(at, length, &format!(r#"{{"${number:?}":null}}"#));
                }
                length
            }
            _ => 1,
        };
    }
    (copied > 0).then(|| out + &text[copied..])
}

/// The value of the escape `\uXXXX` at this place.
fn code_unit(text: &str, at: usize) -> Option<u16> {
    u16::from_str_radix(text.get(at..at + 6)?.strip_prefix("\\u")?, 16).ok()
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Value;

    #[test]
    fn values_that_javascript_and_python_can_hold_are_read() {
        let text = |text: &str| Value::Text(text.to_owned());
        for (kind, json, expected) in [
            ("text", r#""a\ud83d""#, text("a\u{fffd}")),
            (
                "text",
                r#""\ude00\ud83d\ude00é\ud83d\n""#,
                text("\u{fffd}😀é\u{fffd}\n"),
            ),
            (
                "text",
                r#""\\ud83d \" NaN 1e999 \udc00""#,
                text("\\ud83d \" NaN 1e999 \u{fffd}"),
            ),
            ("float", "1e999", Value::Real(f64::INFINITY)),
            ("float", "-9.0e+999", Value::Real(f64::NEG_INFINITY)),
            ("float", "-Infinity", Value::Real(f64::NEG_INFINITY)),
            ("float", "NaN", Value::Null),
            ("integer", r#""1e+21""#, Value::Real(1e21)),
            ("integer", r#""-10000000000000000000""#, Value::Real(-1e19)),
            ("integer", r#""9223372036854776000""#, Value::Real(2f64.powi(63))),
        ] {
            let value = from_str::<Value>(&format!(r#"{{"value":{json},"type":"{kind}"}}"#));
            assert_eq!(value.expect(json), expected, "{json}");
        }
    }

    #[test]
    fn infinity_makes_the_round_trip() {
        let values = [f64::INFINITY, f64::NEG_INFINITY].map(Value::Real);
        let json = serde_json::to_string(&values).expect("JSON");
        assert_eq!(from_str::<[Value; 2]>(&json).expect(&json), values);
    }

    #[test]
    fn infinity_is_no_text() {
        assert!(from_str::<Value>(r#"{"type":"text","value":Infinity}"#).is_err());
    }

    proptest::proptest! {
        #[test]
        fn valid_json_needs_no_repair(text: String, number: f64, junk in r#"["\\u0-9a-fé.,+-]{0,24}"#) {
            let json = serde_json::to_string(&(text, number)).expect("JSON");
            proptest::prop_assert_eq!(repaired(&json), None);
            // It must not panic.
            let _ = repaired(&junk);
        }
    }
}
