//! A `tsquery`, and whether it matches a vector.

use super::{Language, Position, Vector, WEIGHTS, lexeme, number, quoted, skip_spaces, syntax, weight_of};
use crate::{Error, Result, state};
use std::collections::BTreeSet;
use std::fmt::{self, Display};
use std::iter::Peekable;
use std::str::Chars;

/// LIMIT: the parts of a query, whose tree can be as deep.
const PARTS_MAX: usize = 1000;

#[derive(Clone, Copy, PartialEq, Eq)]
pub(crate) enum Operator {
    Or,
    And,
    /// The right side follows at this distance.
    Phrase(usize),
}

#[derive(Clone, Default)]
pub(crate) struct Term {
    pub word: String,
    pub is_prefix: bool,
    /// One bit for each weight that it asks for, or none for all.
    weights: u8,
}

#[derive(Clone)]
pub(crate) enum Query {
    /// No lexeme at all, or a stop word.
    Empty,
    Term(Term),
    Not(Box<Query>),
    Both(Operator, Box<Query>, Box<Query>),
}

struct Parser<'t> {
    letters: Peekable<Chars<'t>>,
    parts: usize,
}

impl Operator {
    fn priority(self) -> u8 {
        match self {
            Operator::Or => 1,
            Operator::And => 2,
            Operator::Phrase(_) => 3,
        }
    }
}

impl Parser<'_> {
    fn take(&mut self, letter: char) -> bool {
        skip_spaces(&mut self.letters);
        self.letters.next_if_eq(&letter).is_some()
    }

    fn query(&mut self, priority: u8) -> Option<Query> {
        if priority > 3 {
            return self.operand();
        }
        let mut query = self.query(priority + 1)?;
        while self.take(['|', '&', '<'][usize::from(priority) - 1]) {
            let operator = match priority {
                1 => Operator::Or,
                2 => Operator::And,
                _ => {
                    let distance = self
                        .letters
                        .next_if_eq(&'-')
                        .map(|_| 1)
                        .or_else(|| number(&mut self.letters));
                    self.letters
                        .next_if_eq(&'>')
                        .and(distance)
                        .filter(|distance| *distance <= 1 << 14)
                        .map(Operator::Phrase)?
                }
            };
            query = query.joined(operator, self.query(priority + 1)?);
        }
        Some(query)
    }

    fn operand(&mut self) -> Option<Query> {
        self.parts += 1;
        (self.parts <= PARTS_MAX).then_some(())?;
        if self.take('!') {
            return Some(Query::Not(Box::new(self.operand()?)));
        }
        if self.take('(') {
            // Each level takes five frames of the stack.
            self.parts += 4;
            return self.query(1).filter(|_| self.take(')'));
        }
        let mut term = Term {
            word: lexeme(&mut self.letters, ":!&|()<")?,
            ..Term::default()
        };
        if self.letters.next_if_eq(&':').is_some() {
            while let Some(letter) = self
                .letters
                .next_if(|letter| *letter == '*' || weight_of(*letter).is_some())
            {
                term.is_prefix |= letter == '*';
                term.weights |= weight_of(letter).map_or(0, |weight| 1 << weight);
            }
        }
        Some(Query::Term(term))
    }
}

impl Term {
    pub(super) fn accepts(&self, position: &Position) -> bool {
        self.weights == 0 || self.weights >> position.weight & 1 == 1
    }

    pub fn is_for(&self, lexeme: &str) -> bool {
        if self.is_prefix {
            lexeme.starts_with(&self.word)
        } else {
            lexeme == self.word
        }
    }
}

/// The places at which a part of a phrase ends.
struct Ends {
    places: BTreeSet<usize>,
    /// Whether it ends at all other places instead.
    is_negated: bool,
    width: usize,
}

impl Query {
    pub fn parse(text: &str) -> Result<Query> {
        if text.trim_ascii().is_empty() {
            return Ok(Query::Empty);
        }
        let mut parser = Parser {
            letters: text.chars().peekable(),
            parts: 0,
        };
        let query = parser.query(1);
        skip_spaces(&mut parser.letters);
        if parser.parts > PARTS_MAX {
            return Err(too_long());
        }
        query
            .filter(|_| parser.letters.peek().is_none())
            .ok_or_else(|| syntax("tsquery", text))
    }

    fn joined(self, operator: Operator, right: Query) -> Query {
        Query::Both(operator, Box::new(self), Box::new(right))
    }

    /// Joins two queries, of which either may be empty.
    pub fn with(self, operator: Operator, right: Query) -> Query {
        match (self, right) {
            (Query::Empty, only) | (only, Query::Empty) => only,
            (left, right) => left.joined(operator, right),
        }
    }

    pub fn negated(self) -> Query {
        match self {
            Query::Empty => Query::Empty,
            query => Query::Not(Box::new(query)),
        }
    }

    /// The lexemes of a text as a phrase, or else all of them.
    pub fn of_words(text: &str, language: &Language, is_phrase: bool, like: &Term) -> Result<Query> {
        let (mut query, mut last) = (Query::Empty, 0);
        for (count, (place, word)) in language.lexemes(text).enumerate() {
            if count == PARTS_MAX {
                return Err(too_long());
            }
            let distance = place - std::mem::replace(&mut last, place);
            let operator = if is_phrase {
                Operator::Phrase(distance)
            } else {
                Operator::And
            };
            query = query.with(operator, Query::Term(Term { word, ..like.clone() }));
        }
        Ok(query)
    }

    /// Reads the syntax of search engines: quotes, `or` and `-`.
    pub fn of_web_search(text: &str, language: &Language) -> Result<Query> {
        let (mut any, mut all, mut rest, mut is_negated) = (Query::Empty, Query::Empty, text, false);
        let mut has_operand = false;
        for _ in 0..PARTS_MAX {
            rest = rest.trim_start_matches(|letter: char| {
                letter.is_ascii_whitespace() || "!&|()<:".contains(letter)
            });
            let words;
            (words, rest) = match rest.as_bytes().first() {
                None => return Ok(any.with(Operator::Or, all)),
                Some(b'-') => {
                    (is_negated, rest) = (!is_negated, &rest[1..]);
                    continue;
                }
                Some(b'"') => rest[1..].split_once('"').unwrap_or((&rest[1..], "")),
                Some(_) => match rest.split_at(
                    rest.find(|letter: char| letter.is_ascii_whitespace() || "\"!&|()<:".contains(letter))
                        .unwrap_or(rest.len()),
                ) {
                    (word, after)
                        if word.eq_ignore_ascii_case("or") && has_operand && !after.trim().is_empty() =>
                    {
                        (any, all, rest, has_operand) =
                            (any.with(Operator::Or, all), Query::Empty, after, false);
                        continue;
                    }
                    split => split,
                },
            };
            let operand = Query::of_words(words, language, true, &Term::default())?;
            all = all.with(
                Operator::And,
                if std::mem::take(&mut is_negated) {
                    operand.negated()
                } else {
                    operand
                },
            );
            has_operand = true;
        }
        Err(too_long())
    }

    /// Turns each word into its lexemes. Also returns how many stop words have left its start and its end.
    pub fn normalized(self, language: &Language) -> Result<(Query, usize, usize)> {
        Ok(match self {
            Query::Empty => (Query::Empty, 0, 0),
            Query::Term(term) => (Query::of_words(&term.word, language, true, &term)?, 0, 0),
            Query::Not(inner) => {
                let (inner, before, after) = inner.normalized(language)?;
                (inner.negated(), before, after)
            }
            Query::Both(operator, left, right) => {
                let (left, right) = (left.normalized(language)?, right.normalized(language)?);
                let Operator::Phrase(distance) = operator else {
                    return Ok(match (left, right) {
                        ((Query::Empty, ..), only) | (only, (Query::Empty, ..)) => only,
                        (left, right) => (left.0.joined(operator, right.0), 0, 0),
                    });
                };
                let gap = left.2 + distance + right.1;
                match (left.0, right.0) {
                    (Query::Empty, Query::Empty) => (Query::Empty, gap, gap),
                    (Query::Empty, only) => (only, gap, right.2),
                    (only, Query::Empty) => (only, left.1, gap),
                    (first, second) => (first.joined(Operator::Phrase(gap), second), left.1, right.2),
                }
            }
        })
    }

    /// Its terms, and the number of all its nodes.
    pub fn terms(&self) -> (Vec<&Term>, usize) {
        let (mut terms, mut rest, mut count) = (Vec::new(), vec![self], 0);
        while let Some(query) = rest.pop() {
            match query {
                Query::Empty => continue,
                Query::Term(term) => terms.push(term),
                Query::Not(inner) => rest.push(inner),
                Query::Both(_, left, right) => rest.extend([&**left, right]),
            }
            count += 1;
        }
        (terms, count)
    }

    /// Whether it matches the positions that `sees` accepts.
    pub fn matches(&self, vector: &Vector, sees: &dyn Fn(&Position) -> bool) -> bool {
        orion_heap::checkpoint(32);
        match self {
            Query::Empty => false,
            Query::Term(term) => vector.find(&term.word, term.is_prefix).any(|positions| {
                positions.is_empty()
                    || positions
                        .iter()
                        .any(|position| sees(position) && term.accepts(position))
            }),
            Query::Not(inner) => !inner.matches(vector, sees),
            Query::Both(Operator::Or, left, right) => {
                left.matches(vector, sees) || right.matches(vector, sees)
            }
            Query::Both(Operator::And, left, right) => {
                left.matches(vector, sees) && right.matches(vector, sees)
            }
            Query::Both(..) => self
                .ends(vector, sees)
                .is_some_and(|ends| ends.is_negated || !ends.places.is_empty()),
        }
    }

    /// `None` if it needs a lexeme that has no positions.
    fn ends(&self, vector: &Vector, sees: &dyn Fn(&Position) -> bool) -> Option<Ends> {
        let mut ends = Ends {
            places: BTreeSet::new(),
            is_negated: false,
            width: 0,
        };
        match self {
            Query::Empty => {}
            Query::Term(term) => {
                for positions in vector.find(&term.word, term.is_prefix) {
                    orion_heap::checkpoint(positions.first().map(|_| 8 * positions.len())?);
                    ends.places.extend(
                        positions
                            .iter()
                            .filter(|at| sees(at) && term.accepts(at))
                            .map(|at| at.place),
                    );
                }
            }
            Query::Not(inner) => {
                ends = inner.ends(vector, sees)?;
                ends.is_negated = !ends.is_negated;
            }
            Query::Both(operator, left, right) => {
                let (left, right) = (left.ends(vector, sees)?, right.ends(vector, sees)?);
                let width_of = |side: &Ends| {
                    if side.is_negated || !side.places.is_empty() {
                        side.width
                    } else {
                        0
                    }
                };
                ends.width = match operator {
                    Operator::Phrase(distance) => distance + left.width + right.width,
                    _ => width_of(&left).max(width_of(&right)),
                };
                let shifted =
                    |side: &Ends, by: usize| BTreeSet::from_iter(side.places.iter().map(|place| place + by));
                let first = shifted(&left, ends.width.saturating_sub(left.width));
                let second = shifted(
                    &right,
                    if matches!(operator, Operator::Phrase(_)) {
                        0
                    } else {
                        ends.width.saturating_sub(right.width)
                    },
                );
                let holds = |is_first: bool, is_second: bool| match (
                    is_first != left.is_negated,
                    is_second != right.is_negated,
                ) {
                    (first, second) if *operator == Operator::Or => first || second,
                    (first, second) => first && second,
                };
                ends.is_negated = holds(false, false);
                let differs =
                    |place: &&usize| holds(first.contains(place), second.contains(place)) != ends.is_negated;
                ends.places = first.union(&second).filter(differs).copied().collect();
            }
        }
        Some(ends)
    }

    fn write(&self, f: &mut fmt::Formatter<'_>, outer: u8) -> fmt::Result {
        match self {
            Query::Empty => Ok(()),
            Query::Term(term) => {
                let weights = (0..4)
                    .rev()
                    .filter(|weight| term.weights >> weight & 1 == 1)
                    .map(|weight| WEIGHTS[weight]);
                let marks = String::from_iter(term.is_prefix.then_some('*').into_iter().chain(weights));
                write!(
                    f,
                    "{}{}{marks}",
                    quoted(&term.word),
                    if marks.is_empty() { "" } else { ":" }
                )
            }
            Query::Not(inner) => f.write_str("!").and_then(|()| inner.write(f, 4)),
            Query::Both(operator, left, right) => {
                let priority = operator.priority();
                let [open, close] = if priority < outer { ["( ", " )"] } else { ["", ""] };
                f.write_str(open)?;
                left.write(f, priority)?;
                match operator {
                    Operator::Or => f.write_str(" | "),
                    Operator::And => f.write_str(" & "),
                    Operator::Phrase(1) => f.write_str(" <-> "),
                    Operator::Phrase(distance) => write!(f, " <{distance}> "),
                }?;
                // Only a phrase depends on its grouping.
                right.write(f, priority + u8::from(priority == 3))?;
                f.write_str(close)
            }
        }
    }
}

fn too_long() -> Error {
    Error::new(
        state::PROGRAM_LIMIT_EXCEEDED,
        format_args!("a tsquery can have {PARTS_MAX} parts"),
    )
}

impl Display for Query {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.write(f, 0)
    }
}
