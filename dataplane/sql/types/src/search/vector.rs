//! A `tsvector`: lexemes, each with its positions.

use super::{Language, WEIGHTS, check_length, lexeme, number, quoted, skip_spaces, syntax, weight_of};
use crate::Result;
use std::collections::BTreeMap;
use std::fmt::{self, Display};

/// LIMIT: these two are PostgreSQL's.
pub(super) const PLACE_MAX: usize = 16_383;
const POSITIONS_MAX: usize = 255;

#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Position {
    pub place: usize,
    pub weight: u8,
}

#[derive(Default)]
pub(crate) struct Vector(pub BTreeMap<String, Vec<Position>>);

impl Vector {
    pub fn parse(text: &str) -> Result<Vector> {
        let (mut vector, mut letters) = (Vector::default(), text.chars().peekable());
        let mut read = || loop {
            skip_spaces(&mut letters);
            if letters.peek().is_none() {
                return Some(());
            }
            let (lexeme, mut mark) = (lexeme(&mut letters, ":")?, ':');
            vector.0.entry(lexeme.clone()).or_default();
            while letters.next_if_eq(&mark).is_some() {
                let place = number(&mut letters).filter(|place| *place > 0)?;
                let mut weight = 0;
                while let Some(letter) =
                    letters.next_if(|letter| *letter == '*' || letter.is_ascii_alphabetic())
                {
                    weight = weight_of(if letter == '*' { 'a' } else { letter }).filter(|_| weight == 0)?;
                }
                vector.add(&lexeme, Position { place, weight });
                mark = ',';
            }
        };
        read().ok_or_else(|| syntax("tsvector", text))?;
        Ok(vector)
    }

    pub fn of_document(text: &str, language: &Language) -> Result<Vector> {
        let mut vector = Vector::default();
        for (place, lexeme) in language.lexemes(text) {
            vector.add(&lexeme, Position { place, weight: 0 });
        }
        check_length(vector.0.keys().map(String::len).sum()).map(|()| vector)
    }

    fn add(&mut self, lexeme: &str, Position { place, weight }: Position) {
        let (positions, place) = (self.0.entry(lexeme.to_owned()).or_default(), place.min(PLACE_MAX));
        match positions.binary_search_by_key(&place, |position| position.place) {
            Ok(index) => positions[index].weight = positions[index].weight.max(weight),
            Err(index) if positions.len() < POSITIONS_MAX => {
                positions.insert(index, Position { place, weight })
            }
            Err(_) => {}
        }
    }

    pub fn last_place(&self) -> usize {
        self.0
            .values()
            .flatten()
            .map(|position| position.place)
            .max()
            .unwrap_or(0)
    }

    /// Adds the lexemes of another vector, at positions after `offset`.
    pub fn append(&mut self, other: Vector, offset: usize) {
        for (lexeme, positions) in other.0 {
            for position in positions {
                self.add(
                    &lexeme,
                    Position {
                        place: position.place + offset,
                        ..position
                    },
                );
            }
            self.0.entry(lexeme).or_default();
        }
    }

    /// The positions of each lexeme that is `word`, or that starts with it.
    pub(super) fn find<'v>(&'v self, word: &'v str, is_prefix: bool) -> impl Iterator<Item = &'v [Position]> {
        let later = self
            .0
            .range::<str, _>((std::ops::Bound::Included(word), std::ops::Bound::Unbounded));
        let found = later.take_while(move |(lexeme, _)| {
            if is_prefix {
                lexeme.starts_with(word)
            } else {
                *lexeme == word
            }
        });
        found.map(|(_, positions)| &positions[..])
    }

    pub fn to_binary(&self, out: &mut Vec<u8>) {
        out.extend((self.0.len() as u32).to_be_bytes());
        for (lexeme, positions) in &self.0 {
            out.extend(
                lexeme
                    .bytes()
                    .chain([0])
                    .chain((positions.len() as u16).to_be_bytes()),
            );
            out.extend(
                positions
                    .iter()
                    .flat_map(|at| (u16::from(at.weight) << 14 | at.place as u16).to_be_bytes()),
            );
        }
    }
}

impl Display for Vector {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        for (index, (lexeme, positions)) in self.0.iter().enumerate() {
            write!(f, "{}{}", if index == 0 { "" } else { " " }, quoted(lexeme))?;
            for (index, position) in positions.iter().enumerate() {
                write!(f, "{}{}", if index == 0 { ':' } else { ',' }, position.place)?;
                if position.weight > 0 {
                    write!(f, "{}", WEIGHTS[usize::from(position.weight)])?;
                }
            }
        }
        Ok(())
    }
}
