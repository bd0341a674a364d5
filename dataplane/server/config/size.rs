//! Sizes in bytes, written as a number or with a unit: `1GiB`, `512Mi`, `1.5 GB`.

use serde::de::{Error, Visitor};
use serde::{Deserialize, Deserializer};
use std::fmt;

const EXPECTED: &str = "a size, such as 1073741824, 1GiB or 500MB";

/// Parses a size. `GiB` and `Gi` count in powers of 1,024, and `GB` and `G` in powers of 1,000.
pub(crate) fn parse_size(text: &str) -> Result<u64, String> {
    parse_size::parse_size(text).map_err(|_| format!("{text:?} is not {EXPECTED}"))
}

/// Deserializes an optional size.
pub(super) fn size<'de, D: Deserializer<'de>, T: TryFrom<u64>>(value: D) -> Result<Option<T>, D::Error> {
    let fitted = |Size(bytes)| T::try_from(bytes).map_err(|_| Error::custom(format!("{bytes} is too large")));
    Option::deserialize(value)?.map(fitted).transpose()
}

struct Size(u64);

impl<'de> Deserialize<'de> for Size {
    fn deserialize<D: Deserializer<'de>>(value: D) -> Result<Size, D::Error> {
        value.deserialize_any(SizeVisitor).map(Size)
    }
}

struct SizeVisitor;

impl Visitor<'_> for SizeVisitor {
    type Value = u64;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(EXPECTED)
    }

    fn visit_u64<E: Error>(self, bytes: u64) -> Result<u64, E> {
        Ok(bytes)
    }

    fn visit_i64<E: Error>(self, bytes: i64) -> Result<u64, E> {
        self.visit_str(&bytes.to_string())
    }

    fn visit_str<E: Error>(self, text: &str) -> Result<u64, E> {
        parse_size(text).map_err(E::custom)
    }
}
