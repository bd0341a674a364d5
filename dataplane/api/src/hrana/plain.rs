//! [`Plain`] writes a value as plain JSON wherever every reader gets it back exactly.

use crate::Value;
use crate::json::NonFinite;
use serde::{Serialize, Serializer};

/// The largest integer that JavaScript reads exactly.
const SAFE_INTEGER_MAX: u64 = (1 << 53) - 1;

/// A value that is serialized as `null`, a number or a string. A blob and an integer beyond 53 bits keep
/// Hrana's typed form. Either form is valid as the argument of a statement.
#[derive(Clone, Copy, Debug)]
pub struct Plain<'a>(pub &'a Value);

impl Serialize for Plain<'_> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match self.0 {
            Value::Null => serializer.serialize_unit(),
            Value::Integer(number) if number.unsigned_abs() <= SAFE_INTEGER_MAX => {
                number.serialize(serializer)
            }
            Value::Real(number) => match NonFinite::of(*number) {
                Some(infinity) => infinity.serialize(serializer),
                None => number.serialize(serializer),
            },
            Value::Text(text) => text.serialize(serializer),
            typed => typed.serialize(serializer),
        }
    }
}
