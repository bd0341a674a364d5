//! Case and accents in all scripts. A change of case maps one character to one, so `ß` stays as it is.
//!
//! INVARIANT: the mappings stay the same from release to release, because indexes store their results. They come
//! from Rust's library and `unicode-normalization`. Tested by `the_mappings_of_unicode_are_unchanged`.

use crate::{Call, Result};
use std::cmp::Ordering;
use unicode_normalization::char::decompose_compatible;

/// The name of the collation that [`compare_ignoring_case`] defines.
pub const NOCASE: &str = "text_nocase";

/// Latin letters with a stroke, a hook or a tail, which Unicode does not decompose, and their plain forms.
const MARKED: [&str; 2] = [
    "ØøĐđĦħŁłŦŧƀƁƂƃƇƈƊƋƌƑƒƓƗƘƙƚƝƞƟƤƥƫƬƭƮƲƳƴƵƶǤǥȠȡȤȥȴȵȶȺȻȼȽȾȿɀɃɆɇɈɉɋɌɍɎɏẜẝỾỿ",
    "OoDdHhLlTtbBBbCcDDdFfGIKklNnOPptTtTVYyZzGgNdZzlntACcLTszBEeJjqRrYyssYy",
];

/// The mapping of a letter, unless that has several characters or is newer than Unicode 17.
fn only(letter: char, mut mapped: impl ExactSizeIterator<Item = char>) -> char {
    let is_new = matches!(
        letter,
        '\u{277}'
            | '\u{27c}'
            | '\u{a7dd}'
            | '\u{a7e2}'
            | '\u{ab4b}'
            | '\u{ab4c}'
            | '\u{ab6c}'
            | '\u{ab6d}'
            | '\u{1df40}'..='\u{1df7f}'
    );
    (mapped.len() == 1 && !is_new)
        .then(|| mapped.next())
        .flatten()
        .unwrap_or(letter)
}

pub(super) fn upper(letter: char) -> char {
    only(letter, letter.to_uppercase())
}

pub(super) fn lower(letter: char) -> char {
    only(letter, letter.to_lowercase())
}

pub(super) fn fold(letter: char) -> char {
    // The dotless i has a plain I as its capital.
    if letter == 'ı' {
        letter
    } else {
        lower(upper(letter))
    }
}

/// Compares texts by their folded characters.
pub fn compare_ignoring_case(a: &str, b: &str) -> Ordering {
    a.chars().map(fold).cmp(b.chars().map(fold))
}

/// A word starts after each character that is no letter, digit or underscore.
pub(super) fn title(text: &str) -> String {
    let mut is_in_word = false;
    let convert = |it: char| match std::mem::replace(&mut is_in_word, it.is_alphanumeric() || it == '_') {
        true => lower(it),
        false => upper(it),
    };
    text.chars().map(convert).collect()
}

/// Removes the accents of Latin, Greek and Cyrillic letters. The marks of other scripts are parts of their
/// words.
pub(super) fn without_accents(text: &str) -> String {
    let mut plain = String::with_capacity(text.len());
    let mut push = |letter: char| match letter {
        '\0'..='\x7f' => plain.push(letter),
        '\u{300}'..='\u{36f}' => {}
        'Æ' => plain.push_str("AE"),
        'æ' => plain.push_str("ae"),
        'Œ' => plain.push_str("OE"),
        'œ' => plain.push_str("oe"),
        _ => {
            let mut pairs = MARKED[0].chars().zip(MARKED[1].chars());
            plain.push(
                pairs
                    .find(|(marked, _)| *marked == letter)
                    .map_or(letter, |(_, it)| it),
            );
        }
    };
    for letter in text.chars() {
        match letter {
            '\u{aa}'..='\u{52f}' | '\u{1e00}'..='\u{1fff}' | 'ﬀ'..='ﬆ' if letter.is_alphabetic() => {
                decompose_compatible(letter, &mut push)
            }
            _ => push(letter),
        }
    }
    plain
}

/// LIKE without an escape character.
pub(super) fn is_like(pattern: &str, text: &str, call: &Call<'_>) -> Result<bool> {
    let (mut pattern, mut text) = (pattern.chars(), text.chars());
    // The pattern after the latest `%`, and the text that it was last tried at.
    let mut retry = None;
    loop {
        call.work(8)?;
        let wanted = pattern.next();
        if wanted == Some('%') {
            retry = Some((pattern.clone(), text.clone()));
            continue;
        }
        match (wanted, text.next(), &mut retry) {
            (_, None, _) => return Ok(wanted.is_none()),
            (Some(wanted), Some(found), _) if wanted == '_' || fold(wanted) == fold(found) => {}
            (_, _, None) => return Ok(false),
            (_, _, Some((after, start))) => {
                start.next();
                (pattern, text) = (after.clone(), start.clone());
            }
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A new version of Unicode changes this hash. Characters whose mapping changes must then be listed here
    /// with their former one.
    #[test]
    fn the_mappings_of_unicode_are_unchanged() {
        assert_eq!(MARKED[0].chars().count(), MARKED[1].len());
        let mut hasher = blake3::Hasher::new();
        for letter in '\0'..'\u{20000}' {
            hasher.update(String::from_iter([upper(letter), lower(letter), fold(letter)]).as_bytes());
        }
        hasher.update(without_accents(&String::from_iter('\0'..'\u{2000}')).as_bytes());
        assert_eq!(&hasher.finalize().to_hex()[..16], "e6765f8ff3f5eef3");
    }
}
