//! Translates a query of Lucene to one of FTS5. Wildcards and fuzzy terms become the terms that the index
//! has.

use crate::parser::unsupported;
use orion_api::Value as Cell;
use orion_graph::store::{Index, text};
use orion_graph::{Context, Kind, Result};
use std::iter::Peekable;
use std::str::Chars;

/// LIMIT: the terms of a translated query, as in Lucene.
const TERMS_MAX: usize = 1024;
const DEPTH_MAX: usize = 16;

/// No document has this term, because a tokenizer drops its only character.
const NOTHING: &str = "\"-\"";

#[derive(Clone, Copy, PartialEq)]
enum Need {
    May,
    Must,
    MustNot,
}

struct Translator<'a, 'c> {
    context: &'a mut Context<'c>,
    index: &'a Index,
    letters: Peekable<Chars<'a>>,
    terms: usize,
}

/// Returns `None` if nothing can match.
pub(super) fn translate(context: &mut Context<'_>, index: &Index, query: &str) -> Result<Option<String>> {
    // Lucene finds words within such texts, and the tokenizer of FTS5 does not.
    if query.contains(
        |letter| matches!(letter, '\u{e00}'..='\u{eff}' | '\u{3040}'..='\u{30ff}' | '\u{3400}'..='\u{9fff}'),
    ) {
        return unsupported("a full-text query in Chinese, Japanese, Thai or Lao; use CONTAINS");
    }
    Translator {
        context,
        index,
        letters: query.chars().peekable(),
        terms: 0,
    }
    .group(0)
}

fn invalid<T>(cause: &str) -> Result<T> {
    Kind::ProcedureFailed.fail(format!(
        "the full-text query is invalid: {cause}; escape a special character with a backslash"
    ))
}

fn joined(parts: Vec<String>, operator: &str) -> Option<String> {
    (!parts.is_empty()).then(|| format!("({})", parts.join(operator)))
}

impl Translator<'_, '_> {
    fn group(&mut self, depth: usize) -> Result<Option<String>> {
        let (mut clauses, mut need, mut field) = (Vec::<(Need, String)>::new(), Need::May, None);
        loop {
            let clause = match self.letters.next() {
                None if depth == 0 => break,
                Some(')') if depth > 0 => break,
                None | Some(')') => return invalid("the parentheses do not match"),
                Some(space) if space.is_whitespace() => continue,
                Some(sign @ ('+' | '-' | '!')) => {
                    need = if sign == '+' { Need::Must } else { Need::MustNot };
                    continue;
                }
                Some('(') if depth < DEPTH_MAX => {
                    Some(self.group(depth + 1)?.unwrap_or_else(|| NOTHING.to_owned()))
                }
                Some('(' | '[' | '{' | '/' | '^' | '~') => {
                    return unsupported(
                        "ranges, regular expressions, boosts, slop or deep nesting in a full-text query",
                    );
                }
                Some('"') => self.phrase()?,
                Some(first) => match self.word(first)? {
                    (word, false) if word == "OR" || word == "||" => continue,
                    (word, false) if word == "NOT" => {
                        need = Need::MustNot;
                        continue;
                    }
                    (word, false) if word == "AND" || word == "&&" => {
                        clauses
                            .last_mut()
                            .into_iter()
                            .filter(|last| last.0 == Need::May)
                            .for_each(|last| last.0 = Need::Must);
                        need = Need::Must;
                        continue;
                    }
                    (word, false) if self.letters.next_if_eq(&':').is_some() => {
                        field = Some(self.index.keys.iter().position(|key| **key == word));
                        continue;
                    }
                    (word, is_wild) => self.terms_of(&word.to_lowercase(), is_wild)?,
                },
            };
            let clause = match field.take() {
                Some(Some(position)) => clause.map(|clause| format!("c{position}:{clause}")),
                Some(None) => Some(NOTHING.to_owned()),
                None => clause,
            };
            clauses.extend(clause.map(|clause| (need, clause)));
            need = Need::May;
        }
        let of = |wanted: &[Need]| {
            Vec::from_iter(
                clauses
                    .iter()
                    .filter(|(need, _)| wanted.contains(need))
                    .map(|(_, clause)| clause.clone()),
            )
        };
        // Beside required clauses, the optional ones only add to the score.
        let mut required = of(&[Need::Must]);
        required.extend(
            joined(of(&[Need::May]), " OR ").map(|optional| match required.first() {
                Some(_) if depth > 2 => required[0].clone(),
                Some(first) => format!("({first} OR {optional})"),
                None => optional,
            }),
        );
        let excluded = String::from_iter(of(&[Need::MustNot]).iter().map(|clause| format!(" NOT {clause}")));
        Ok(joined(required, " AND ").map(|query| format!("({query}{excluded})")))
    }

    fn phrase(&mut self) -> Result<Option<String>> {
        let mut phrase = String::new();
        loop {
            match self.letters.next() {
                None => return invalid("a quote does not end"),
                Some('"') => return self.any_of(phrase.contains(char::is_alphanumeric).then_some(phrase)),
                Some('\\') => phrase.extend(self.letters.next()),
                Some(letter) => phrase.push(letter),
            }
        }
    }

    /// Also returns whether the word has a wildcard.
    fn word(&mut self, first: char) -> Result<(String, bool)> {
        let (mut word, mut is_wild, mut next) = (String::new(), false, Some(first));
        while let Some(letter) = next {
            is_wild |= matches!(letter, '*' | '?');
            match letter {
                ':' | ']' | '}' => return invalid(&format!("unexpected {letter}")),
                '\\' => word.extend(
                    self.letters
                        .next()
                        .map(|escaped| if "*?[".contains(escaped) { ' ' } else { escaped }),
                ),
                _ => word.push(letter),
            }
            next = self
                .letters
                .next_if(|letter| !letter.is_whitespace() && !"()[]{}:^~\"/!".contains(*letter));
        }
        Ok((word, is_wild))
    }

    fn terms_of(&mut self, word: &str, is_wild: bool) -> Result<Option<String>> {
        let edits = self.letters.next_if_eq(&'~').map(|_| {
            self.letters
                .next_if(|digit| matches!(digit, '0'..='2'))
                .map_or(2, |digit| digit as usize - 48)
        });
        if !is_wild && edits.is_none() {
            // As in Lucene's tokenizer, a hyphen separates words, and an apostrophe or a point does not.
            let parts = word.split(|letter: char| !letter.is_alphanumeric() && !"'’._".contains(letter));
            return self.any_of(
                parts
                    .filter(|part| part.contains(char::is_alphanumeric))
                    .map(str::to_owned),
            );
        }
        let sql = format!("SELECT term FROM {}_terms WHERE term GLOB ?", self.index.object());
        let pattern = Cell::Text(if is_wild { word } else { "*" }.to_owned());
        let is_near = |term: &str| {
            edits.is_none_or(|edits| {
                term.len().abs_diff(word.len()) <= 8
                    && term.len() < 256
                    && strsim::osa_distance(term, word) <= edits
            })
        };
        let terms = self.context.select_all(&sql, &[pattern], |row| {
            Some(text(&row[0]))
                .filter(|term| is_near(term))
                .map(str::to_owned)
        })?;
        Ok(self
            .any_of(terms.into_iter().flatten())?
            .or_else(|| Some(NOTHING.to_owned())))
    }

    fn any_of(&mut self, terms: impl IntoIterator<Item = String>) -> Result<Option<String>> {
        let quoted = Vec::from_iter(
            terms
                .into_iter()
                .map(|term| format!("\"{}\"", term.replace(['"', '\0'], " "))),
        );
        self.terms += quoted.len();
        if self.terms > TERMS_MAX {
            invalid(&format!("it has more than {TERMS_MAX} terms"))
        } else {
            Ok(joined(quoted, " OR "))
        }
    }
}
