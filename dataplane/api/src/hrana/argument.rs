//! The JSON form of a statement's argument: a typed value, or a plain JSON value.
//!
//! Plain values are for people who write requests by hand. A number without a fraction or an exponent is an
//! integer if it fits into 64 signed bits, and any other number is a float, as in SQL. `true` and `false` are
//! 1 and 0. A blob needs the typed form.

use super::counted;
use super::value::ValueVisitor;
use crate::Value;
use serde::de::{MapAccess, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;

/// One argument.
pub(super) fn one<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Value, D::Error> {
    counted::count_argument::<D::Error>()?;
    deserializer.deserialize_any(ArgumentVisitor)
}

/// A value that is read from its typed form or from plain JSON, and written as a [`Plain`](super::Plain).
#[derive(Clone, Debug, PartialEq, Deserialize)]
#[serde(transparent)]
pub struct Argument(#[serde(deserialize_with = "one")] pub Value);

impl serde::Serialize for Argument {
    fn serialize<S: serde::Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        super::Plain(&self.0).serialize(serializer)
    }
}

/// A list of arguments, or `null` for none.
pub(super) fn list<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<Value>, D::Error> {
    let arguments = Option::<Vec<Argument>>::deserialize(deserializer)?.unwrap_or_default();
    Ok(arguments.into_iter().map(|Argument(value)| value).collect())
}

struct ArgumentVisitor;

impl<'de> Visitor<'de> for ArgumentVisitor {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a value, as {\"type\": …, \"value\": …} or as a number, a string, a boolean or null")
    }

    fn visit_map<A: MapAccess<'de>>(self, map: A) -> Result<Value, A::Error> {
        ValueVisitor::ARGUMENT.visit_map(map)
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::Null)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::Integer(flag.into()))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Integer(number))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(i64::try_from(number).map_or(Value::Real(number as f64), Value::Integer))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Real(number))
    }

    fn visit_str<E>(self, text: &str) -> Result<Value, E> {
        Ok(Value::Text(text.to_owned()))
    }
}

#[cfg(test)]
mod tests {
    use crate::hrana::{ARGUMENTS_MAX, PipelineRequest, Statement};
    use crate::{Value, json};

    #[test]
    fn plain_and_typed_arguments_can_be_mixed() {
        let text = r#"{"args":[123,-1,"a",null,1.5,2.0,true,false,9223372036854775808,-1e999,NaN,
            {"type":"integer","value":"7"}],"named_args":[{"name":"n","value":"b"}]}"#;
        let statement: Statement = json::from_str(text).expect("valid");
        let expected = [
            Value::Integer(123),
            Value::Integer(-1),
            Value::Text("a".into()),
            Value::Null,
            Value::Real(1.5),
            Value::Real(2.0),
            Value::Integer(1),
            Value::Integer(0),
            Value::Real(2f64.powi(63)),
            Value::Real(f64::NEG_INFINITY),
            Value::Null,
            Value::Integer(7),
        ];
        assert_eq!(statement.args, expected);
        assert_eq!(statement.named_args[0].value, Value::Text("b".into()));
    }

    #[test]
    fn lists_and_untyped_objects_are_no_arguments() {
        for args in ["[[1]]", "[{}]", r#"[{"value":1}]"#] {
            let statement = json::from_str::<Statement>(&format!(r#"{{"args":{args}}}"#));
            assert!(statement.is_err(), "{args}");
        }
    }

    #[test]
    fn the_arguments_of_a_body_are_limited_together() {
        let args = "0,".repeat(ARGUMENTS_MAX / 2);
        let request = format!(r#"{{"type":"execute","stmt":{{"args":[{args}0]}}}}"#);
        let body = format!(r#"{{"requests":[{request},{request}]}}"#);
        let error = json::from_str::<PipelineRequest>(&body).expect_err("two too many");
        assert!(
            error.to_string().contains("more than 2097152 arguments"),
            "{error}"
        );
    }
}
