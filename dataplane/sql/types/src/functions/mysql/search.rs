//! MATCH … AGAINST, with InnoDB's default settings. It reads each row, and uses no index.

use crate::functions::{Function, lax};
use crate::mysql::collation::compare;
use crate::raw::IntoValue;
use crate::{Error, Result, state};
use std::iter::Peekable;
use std::str::Chars;

const STOP_WORDS: &str = "about are com for from how that the this und was what when where who will with www";
const WORD_LETTERS: std::ops::RangeInclusive<usize> = 3..=84;

/// LIMIT: the nesting of a query's parentheses.
const DEPTH_MAX: usize = 32;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    // The relevance is the number of matching words.
    lax("_my__match text text bool -> float8", |call| {
        let words = Vec::from_iter(split(call.text_or(0, "")?));
        let document = Document {
            words,
            is_caseless: call.types[0].traits.is_caseless,
        };
        let query = call.text_or(1, "")?;
        let count = match call.boolean(2)? {
            true => document.search(&mut query.chars().peekable(), 0)?,
            false => {
                let count = |(index, part): (usize, &str)| match index % 2 {
                    1 => document.count_phrase(part),
                    _ => split(part).map(|word| document.count(word, false)).sum(),
                };
                query.split('"').enumerate().map(count).sum()
            }
        };
        (count as f64).into_value()
    }),
];

fn is_letter(letter: char) -> bool {
    letter.is_alphanumeric() || letter == '_'
}

fn split(text: &str) -> impl Iterator<Item = &str> {
    text.split(|letter| !is_letter(letter))
        .filter(|word| !word.is_empty())
}

fn is_indexed(word: &str) -> bool {
    WORD_LETTERS.contains(&word.chars().count())
        && !STOP_WORDS.split(' ').any(|stop| stop.eq_ignore_ascii_case(word))
}

struct Document<'t> {
    words: Vec<&'t str>,
    is_caseless: bool,
}

impl Document<'_> {
    fn is_same(&self, left: &str, right: &str) -> bool {
        orion_heap::checkpoint(32);
        match self.is_caseless {
            true if left.is_ascii() && right.is_ascii() => left.eq_ignore_ascii_case(right),
            true => compare(left, right).is_eq(),
            false => left == right,
        }
    }

    fn count(&self, word: &str, is_prefix: bool) -> usize {
        let letters = if is_prefix {
            word.chars().count()
        } else {
            usize::MAX
        };
        let start = |own: &&str| own.char_indices().nth(letters).map_or(own.len(), |(end, _)| end);
        self.words
            .iter()
            .filter(|own| self.is_same(&own[..start(own)], word) && is_indexed(own))
            .count()
    }

    fn count_phrase(&self, text: &str) -> usize {
        let phrase = Vec::from_iter(split(text).skip_while(|word| !is_indexed(word)));
        let is_it = |words: &&[&str]| {
            !phrase.is_empty()
                && words
                    .iter()
                    .zip(&phrase)
                    .all(|(own, word)| self.is_same(own, word))
        };
        self.words.windows(phrase.len().max(1)).filter(is_it).count()
    }

    /// Reads a boolean query up to its closing parenthesis, and counts the matches.
    fn search(&self, letters: &mut Peekable<Chars<'_>>, depth: usize) -> Result<usize> {
        let invalid = || Error::new(state::SYNTAX_ERROR, "syntax error in the boolean search");
        let (mut total, mut is_excluded, mut sign) = (0, false, None);
        loop {
            let count = match letters.next() {
                None if depth == 0 && sign.is_none() => break,
                Some(')') if depth > 0 && sign.is_none() => break,
                Some(mark @ ('+' | '-' | '~' | '<' | '>')) if sign.replace(mark).is_none() => continue,
                Some('(') if depth < DEPTH_MAX => Some(self.search(letters, depth + 1)?),
                Some('@') => return Err(Error::unsupported("a distance in a boolean search")),
                None | Some('(' | ')' | '+' | '-' | '~' | '<' | '>') => return Err(invalid()),
                Some('"') => Some(self.count_phrase(&String::from_iter(
                    letters.by_ref().take_while(|letter| *letter != '"'),
                ))),
                Some(first) if is_letter(first) => {
                    let rest = std::iter::from_fn(|| letters.next_if(|letter| is_letter(*letter)));
                    let word = String::from_iter([first].into_iter().chain(rest));
                    let is_prefix = letters.next_if_eq(&'*').is_some();
                    (is_prefix || is_indexed(&word)).then(|| self.count(&word, is_prefix))
                }
                Some(_) => continue,
            };
            match (sign.take(), count) {
                (Some('+'), Some(0)) | (Some('-'), Some(1..)) => is_excluded = true,
                (Some('~'), _) | (_, None) => {}
                (_, Some(count)) => total += count,
            }
        }
        Ok(if is_excluded { 0 } else { total })
    }
}
