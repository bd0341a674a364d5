//! MATCH … AGAINST, with InnoDB's default settings. It reads each row, and uses no index.

use crate::functions::{Function, lax};
use crate::mysql::collation::compare;
use crate::raw::IntoValue;
use crate::{Error, Result, state};
use std::iter::Peekable;
use std::str::Chars;

const STOP_WORDS: &str = "about are com for from how that the this und was what when where who will with www";
/// The parser `ngram` leaves out these pairs, and all that have an `a` or an `i`.
const STOP_PAIRS: &str = "be by de en of on or to";
const WORD_LETTERS: std::ops::RangeInclusive<usize> = 3..=84;

/// LIMIT: the nesting of a query's parentheses.
const DEPTH_MAX: usize = 32;

pub(in crate::functions) static FUNCTIONS: &[Function] = &[
    // The relevance is the number of matching words.
    lax("_my__match text text bool bool -> float8", |call| {
        let parser = if call.boolean(3)? {
            Parser::Pairs
        } else {
            Parser::Words
        };
        let document = Document {
            parser,
            words: parser.split(call.text_or(0, "")?),
            is_caseless: call.types[0].traits.is_caseless,
        };
        let query = call.text_or(1, "")?;
        let count = match call.boolean(2)? {
            true => document.search(&mut query.chars().peekable(), 0)?,
            false => {
                let count = |(index, part): (usize, &str)| match index % 2 {
                    1 if parser == Parser::Words => document.count_phrase(part),
                    _ => parser
                        .split(part)
                        .iter()
                        .map(|word| document.count(word, false))
                        .sum(),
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

/// What an index treats as a word.
#[derive(Clone, Copy, PartialEq)]
enum Parser {
    Words,
    /// `ngram`: each two adjacent letters.
    Pairs,
}

impl Parser {
    fn split(self, text: &str) -> Vec<&str> {
        match self {
            Parser::Words => split(text).collect(),
            Parser::Pairs => split(text).flat_map(pairs).collect(),
        }
    }

    fn is_indexed(self, word: &str) -> bool {
        let is_among = |list: &str| list.split(' ').any(|stop| stop.eq_ignore_ascii_case(word));
        match self {
            Parser::Words => WORD_LETTERS.contains(&word.chars().count()) && !is_among(STOP_WORDS),
            Parser::Pairs => !word.contains(['a', 'i', 'A', 'I']) && !is_among(STOP_PAIRS),
        }
    }
}

fn pairs(word: &str) -> impl Iterator<Item = &str> {
    let ends = word
        .char_indices()
        .skip(1)
        .map(|(at, letter)| at + letter.len_utf8());
    word.char_indices()
        .zip(ends)
        .map(|((start, _), end)| &word[start..end])
}

struct Document<'t> {
    parser: Parser,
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
            .filter(|own| self.is_same(&own[..start(own)], word) && self.parser.is_indexed(own))
            .count()
    }

    fn count_phrase(&self, text: &str) -> usize {
        if self.parser == Parser::Pairs && split(text).any(|word| word.chars().count() == 1) {
            return 0;
        }
        let words = self.parser.split(text).into_iter();
        let phrase = Vec::from_iter(words.skip_while(|word| !self.parser.is_indexed(word)));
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
                    // With this parser, a sign within a word is no operator.
                    while self.parser == Parser::Pairs
                        && letters.next_if(|mark| "+-~<>".contains(*mark)).is_some()
                    {}
                    match self.parser {
                        Parser::Pairs if !is_prefix || word.chars().count() > 1 => {
                            Some(self.count_phrase(&word))
                        }
                        _ => {
                            (is_prefix || self.parser.is_indexed(&word)).then(|| self.count(&word, is_prefix))
                        }
                    }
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
