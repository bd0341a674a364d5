//! The text form of a [`Vector`], such as `[1, 2.5, -3e-2]`.

use super::VectorError;
use super::format::{DIMENSIONS_MAX, Element, Vector};

/// The number of significant digits that libSQL prints.
const PRECISION: usize = 6;

impl Vector<'_> {
    /// Reads a text with `element` as the type of its numbers.
    pub(in crate::sql) fn from_text(text: &[u8], element: Element) -> Result<Vector<'static>, VectorError> {
        let [b'[', list @ .., b']'] = text.trim_ascii() else {
            return Err(VectorError::NotVector);
        };
        let mut values = Vec::new();
        if !list.trim_ascii().is_empty() {
            for item in list.split(|byte| *byte == b',') {
                if values.len() == DIMENSIONS_MAX {
                    return Err(VectorError::TooLong);
                }
                values.push(number(item.trim_ascii()).ok_or(VectorError::NotNumber(values.len()))?);
            }
        }
        Ok(Vector::from_values(element, &values))
    }

    pub(in crate::sql) fn to_text(&self) -> String {
        format!(
            "[{}]",
            Vec::from_iter(self.values().into_iter().map(printed)).join(",")
        )
    }
}

fn number(text: &[u8]) -> Option<f64> {
    // Rust would also read `inf` and `nan`.
    let is_decimal = matches!(text.last(), Some(b'0'..=b'9' | b'.'));
    str::from_utf8(text).ok().filter(|_| is_decimal)?.parse().ok()
}

/// Formats like `%g` in SQLite's printf, which rounds a tie away from zero.
fn printed(value: f64) -> String {
    if value.is_nan() {
        return "NaN".to_owned();
    }
    let sign = if value < 0.0 { "-" } else { "" };
    // The next larger float decides a tie, which Rust would round to even.
    let magnitude = match value.abs() {
        exact @ (0.0 | f64::MAX) => exact,
        other => other.next_up(),
    };
    let scientific = format!("{magnitude:.*e}", PRECISION - 1);
    let Some((digits, exponent)) = scientific.split_once('e') else {
        return format!("{sign}Inf");
    };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    match usize::try_from(PRECISION as i32 - 1 - exponent) {
        Ok(decimals) if exponent >= -4 => {
            format!(
                "{sign}{}",
                without_trailing_zeros(&format!("{magnitude:.decimals$}"))
            )
        }
        _ => format!("{sign}{}e{exponent:+03}", without_trailing_zeros(digits)),
    }
}

fn without_trailing_zeros(number: &str) -> &str {
    match number.contains('.') {
        true => number.trim_end_matches('0').trim_end_matches('.'),
        false => number,
    }
}
