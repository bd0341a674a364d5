//! Reads a configuration's YAML, in which a section or a list may have no value.

use serde::de::DeserializeOwned;
use serde_saphyr::Error;

/// A section whose keys are all commented out is null in YAML. It is read as an empty section.
pub(super) fn read<T: DeserializeOwned>(text: &str) -> Result<T, Error> {
    let mut text = text.trim_start_matches('\u{feff}').to_owned();
    loop {
        // Its errors would quote the lines around the mistake, where a token may be.
        let options = serde_saphyr::options! { with_snippet: false };
        match serde_saphyr::from_str_with_options(&text, options) {
            Ok(value) => return Ok(value),
            Err(error) => text = without_null(&text, &error).ok_or(error)?,
        }
    }
}

/// The text with an empty collection for the null that `error` is about. All lines keep their numbers.
fn without_null(text: &str, error: &Error) -> Option<String> {
    let Error::Unexpected { expected, location } = error else {
        return None;
    };
    let empty = match *expected {
        "mapping start" => "{}",
        "sequence start" => "[]",
        _ => return None,
    };
    let start = usize::try_from(location.span().offset()).ok()?;
    let (before, rest) = text.split_at(text.char_indices().nth(start)?.0);
    // A missing value is reported at the colon of its key.
    let (colon, rest) = match rest.strip_prefix(':') {
        Some(rest) => (": ", rest),
        None => {
            let nulls = ["~", "null", "Null", "NULL"];
            ("", nulls.iter().find_map(|null| rest.strip_prefix(null))?)
        }
    };
    let is_whole = rest.chars().next().is_none_or(|it| " \t\r\n,}".contains(it));
    is_whole.then(|| format!("{before}{colon}{empty}{rest}"))
}
