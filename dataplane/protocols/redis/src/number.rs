//! Numbers as Redis reads and writes them.

/// The decimal places that `INCRBYFLOAT` keeps.
const PLACES: usize = 17;

/// Parses an integer in its canonical form: no plus sign, leading zero or space.
pub(crate) fn integer(text: &[u8]) -> Option<i64> {
    match text {
        [b'0'] | [b'1'..=b'9', ..] | [b'-', b'1'..=b'9', ..] => str::from_utf8(text).ok()?.parse().ok(),
        _ => None,
    }
}

/// Parses a float. It may be `inf`, but not NaN or a number that overflows.
pub(crate) fn float(text: &[u8]) -> Option<f64> {
    let float: f64 = str::from_utf8(text).ok()?.parse().ok()?;
    let overflows = float.is_infinite() && text.iter().any(u8::is_ascii_digit);
    (!float.is_nan() && !overflows).then_some(float)
}

/// Formats a score with the fewest digits, and with an exponent where Redis uses one.
pub(crate) fn format_score(score: f64) -> String {
    if score.fract() == 0.0 && score.abs() <= (1u64 << 62) as f64 {
        return (score as i64).to_string();
    }
    let scientific = format!("{score:e}");
    let Some((mantissa, exponent)) = scientific.split_once('e') else {
        return scientific.to_lowercase();
    };
    let exponent: i32 = exponent.parse().unwrap_or_default();
    let last_place = exponent + 1 - mantissa.bytes().filter(u8::is_ascii_digit).count() as i32;
    match (-6..8).contains(&last_place) || exponent.abs() < 4 {
        true => score.to_string(),
        false => format!("{mantissa}e{exponent:+}"),
    }
}

/// Adds two floats. Returns `None` unless the sum is finite.
///
/// Redis adds with extended precision and then rounds, so that 0.1 and 0.2 make 0.3. Rust has no such type,
/// so numbers that fit are added as decimals.
pub(crate) fn add_floats(a: &[u8], b: &[u8]) -> Option<String> {
    let approximate = Some(float(a)? + float(b)?).filter(|sum| sum.is_finite())?;
    let Some(sum) = fixed_point(a)
        .zip(fixed_point(b))
        .and_then(|(a, b)| a.checked_add(b))
    else {
        return Some(format!("{approximate:.0}"));
    };
    let (sign, one) = (if sum < 0 { "-" } else { "" }, 10u128.pow(PLACES as u32));
    let text = format!(
        "{sign}{}.{:0PLACES$}",
        sum.unsigned_abs() / one,
        sum.unsigned_abs() % one
    );
    Some(text.trim_end_matches('0').trim_end_matches('.').to_owned())
}

fn fixed_point(text: &[u8]) -> Option<i128> {
    let plain = match text.iter().any(u8::is_ascii_alphabetic) {
        true => &float(text)?.to_string(),
        false => str::from_utf8(text).ok()?,
    };
    let (whole, fraction) = plain.split_once('.').unwrap_or((plain, ""));
    format!("{whole}{fraction:0<PLACES$.PLACES$}").parse().ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn floats_add_up_like_decimals() {
        for (a, b, sum) in [
            ("0.1", "0.2", Some("0.3")),
            ("5.0e3", "2.0e2", Some("5200")),
            ("-.5", "0.25", Some("-0.25")),
            ("1", "-1", Some("0")),
            ("9007199254740993", "0.5", Some("9007199254740993.5")),
            ("1e22", "1", Some("10000000000000000000000")),
            ("1e308", "1e308", None),
        ] {
            assert_eq!(add_floats(a.as_bytes(), b.as_bytes()).as_deref(), sum);
        }
    }
}
