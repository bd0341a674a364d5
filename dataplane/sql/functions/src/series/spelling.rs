//! Reads a time in the spellings that programs store. All functions for time series read their texts here.

use orion_sql_types::{Base, Local, Zone};

/// The decimal places of a microsecond.
const PLACES: usize = 6;

/// A text without an offset is in `zone`.
pub(super) fn parse(text: &str, zone: &Zone) -> Option<Local> {
    let text = without_zone_name(text.trim_ascii());
    let extended = with_separators(text);
    let mut text = extended.unwrap_or_else(|| text.to_owned());
    // Rounding could move the last tick of a day into the next one.
    if let Some(colon) = text.find(':')
        && let Some(point) = text[colon..].find('.')
    {
        let start = colon + point + 1;
        let places = text[start..].bytes().take_while(u8::is_ascii_digit).count();
        text.drain(start + places.min(PLACES)..start + places);
    }
    Local::parse(&text, Base::Timestamptz, zone).ok()
}

/// Go writes `2025-06-09 10:15:00 +0200 CEST m=+0.5`, in which the offset says all.
fn without_zone_name(text: &str) -> &str {
    let is_offset = |word: &str| word.len() == 5 && word.starts_with(['+', '-']) && is_digits(&word[1..]);
    match Vec::from_iter(text.splitn(6, ' '))[..] {
        [date, clock, offset, _, ref rest @ ..]
            if is_offset(offset) && rest.iter().all(|word| word.starts_with("m=")) =>
        {
            &text[..date.len() + clock.len() + offset.len() + 2]
        }
        _ => text,
    }
}

/// Turns the basic form of ISO 8601, `20250609T101500Z`, into the extended one.
fn with_separators(text: &str) -> Option<String> {
    let (date, rest) = text
        .split_once('T')
        .filter(|(date, _)| date.len() == 8 && is_digits(date))?;
    let (clock, rest) = rest.split_at(rest.bytes().take_while(u8::is_ascii_digit).count());
    let seconds = match clock.len() {
        4 if !rest.starts_with('.') => "00",
        6 => &clock[4..],
        _ => return None,
    };
    Some(format!(
        "{}-{}-{} {}:{}:{seconds}{rest}",
        &date[..4],
        &date[4..6],
        &date[6..],
        &clock[..2],
        &clock[2..4]
    ))
}

fn is_digits(text: &str) -> bool {
    text.bytes().all(|byte| byte.is_ascii_digit())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn each_spelling_gives_its_time() {
        let read = |text| parse(text, &Zone::default()).map(|time| time.format(Base::Timestamp));
        for (text, expected) in [
            ("2025-06-09T23:59:59.9999999Z", "2025-06-09 23:59:59.999999"),
            ("20250609T101500Z", "2025-06-09 10:15:00"),
            ("20250609T121500.25+0200", "2025-06-09 10:15:00.25"),
            ("2025-06-09 10:15:00.5 +0000 UTC", "2025-06-09 10:15:00.5"),
            (
                "2025-06-09 12:15:00.123456789 +0200 CEST m=+0.001",
                "2025-06-09 10:15:00.123456",
            ),
            ("2025-06-09 07:15:00 -0300 -03", "2025-06-09 10:15:00"),
        ] {
            assert_eq!(read(text).as_deref(), Some(expected), "{text}");
        }
        for text in [
            "20250609T10Z",
            "20251309T101500Z",
            "2025-06-09 10:15:00 +0000 UTC or so",
            "é:.1234567",
        ] {
            assert_eq!(read(text), None, "{text}");
        }
    }
}
