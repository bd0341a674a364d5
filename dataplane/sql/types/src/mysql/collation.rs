//! `utf8mb4_0900_ai_ci`, which is Unicode's collation algorithm without regard to accents and case.
//!
//! INVARIANT: the order never changes, because stored indexes are in it. So the library is pinned, and a new
//! release of it needs another collation name unless `the_order_of_all_characters_is_as_stored` still passes.

use icu_collator::options::{CollatorOptions, Strength};
use icu_collator::{Collator, CollatorBorrowed};
use std::borrow::Cow;
use std::cmp::Ordering;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// Its name in SQLite.
pub const COLLATION: &str = "mysql_ci";

static COLLATOR: LazyLock<CollatorBorrowed<'static>> = LazyLock::new(|| {
    let mut options = CollatorOptions::default();
    options.strength = Some(Strength::Primary);
    Collator::try_new(Default::default(), options).expect("the root collation is compiled in")
});

pub(crate) fn compare(left: &str, right: &str) -> Ordering {
    COLLATOR.compare(&with_distinct_quotes(left), &with_distinct_quotes(right))
}

/// The library takes a curly quote for a straight one, and MySQL sorts it just after that. U+FFFF sorts last.
fn with_distinct_quotes(text: &str) -> Cow<'_, str> {
    const CURLY: RangeInclusive<char> = '‘'..='‟';
    if text.is_ascii() || !text.contains(|it| CURLY.contains(&it)) {
        return text.into();
    }
    let distinct = |letter: char| match CURLY.clone().position(|it| it == letter) {
        Some(index) => format!("{}\u{ffff}{index}", if index < 4 { '\'' } else { '"' }),
        None => letter.to_string(),
    };
    text.chars().map(distinct).collect()
}

pub(crate) fn is_same(left: char, right: char) -> bool {
    match left.is_ascii() && right.is_ascii() {
        true => left.eq_ignore_ascii_case(&right),
        false => compare(left.encode_utf8(&mut [0; 4]), right.encode_utf8(&mut [0; 4])).is_eq(),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_order_of_all_characters_is_as_stored() {
        let mut all: Vec<String> = ('\0'..='\u{3ffff}').map(String::from).collect();
        all.sort_by(|a, b| compare(a, b));
        let groups = all.chunk_by(|a, b| compare(a, b).is_eq());
        let text = Vec::from_iter(groups.map(<[String]>::concat)).join("\0");
        assert_eq!(
            xxhash_rust::xxh3::xxh3_64(text.as_bytes()),
            1_589_290_364_618_128_537
        );
        assert!(compare("Straße é", "STRASSE E").is_eq() && compare("a", "a ").is_lt());
        assert!(["'", "'z", "‘", "’", "\"", "“"].is_sorted_by(|a, b| compare(a, b).is_lt()));
    }
}
