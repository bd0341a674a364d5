//! The paths of MySQL's JSON.

use crate::json::{Json, Kind};
use crate::{Error, Result, state};

/// A place in an array.
#[derive(Clone, Copy)]
pub(super) enum Place {
    FromFirst(usize),
    FromLast(usize),
}

pub(super) enum Step {
    Key(String),
    Index(Place),
    AnyKey,
    AnyIndex,
    Range(Place, Place),
    /// `**`, which stands for any steps or none.
    Descendants,
}

impl Place {
    fn read(text: &str) -> Option<Place> {
        match text.trim_ascii().strip_prefix("last").map(str::trim_ascii_start) {
            None => text.trim_ascii().parse().ok().map(Place::FromFirst),
            Some("") => Some(Place::FromLast(0)),
            Some(rest) => rest
                .strip_prefix('-')?
                .trim_ascii_start()
                .parse()
                .ok()
                .map(Place::FromLast),
        }
    }

    /// Its index in a value, unless it is before the start. A value that is no array counts as an array of itself.
    pub fn index_in(self, json: Json<'_>) -> Option<usize> {
        match self {
            Place::FromFirst(index) => Some(index),
            Place::FromLast(count) => as_items(json).count().checked_sub(count.checked_add(1)?),
        }
    }
}

/// The items of an array, or else the value itself.
pub(super) fn as_items(json: Json<'_>) -> impl Iterator<Item = Json<'_>> {
    let is_array = json.kind() == Kind::Array;
    is_array
        .then(|| json.items())
        .into_iter()
        .flatten()
        .chain((!is_array).then_some(json))
}

/// The items of an array, or the values of an object.
pub(super) fn children(json: Json<'_>) -> Vec<Json<'_>> {
    orion_heap::checkpoint(json.text().len());
    match json.kind() {
        Kind::Array => json.items().collect(),
        Kind::Object => json.members().map(|(_, value)| value).collect(),
        _ => Vec::new(),
    }
}

pub(super) fn bad_path(text: &str) -> Error {
    let text = crate::error::excerpt(text);
    Error::new(
        state::INVALID_JSON_PATH,
        format_args!("Invalid JSON path expression '{text}'"),
    )
}

/// The first step of a text, and its length.
fn step(text: &str) -> Option<(Step, usize)> {
    let (mark, rest) = text.split_at_checked(1)?;
    let (step, length) = match (mark, rest) {
        ("*", _) if rest.starts_with("*.") || rest.starts_with("*[") => (Step::Descendants, 1),
        (".", _) if rest.starts_with('*') => (Step::AnyKey, 1),
        ("[", _) => {
            let (inner, _) = rest.split_once(']')?;
            let step = match inner.split_once(" to ") {
                Some((first, last)) => Step::Range(Place::read(first)?, Place::read(last)?),
                None if inner.trim_ascii() == "*" => Step::AnyIndex,
                None => Step::Index(Place::read(inner)?),
            };
            (step, inner.len() + 1)
        }
        (".", _) if rest.starts_with('"') => {
            let mut strings = serde_json::Deserializer::from_str(rest).into_iter();
            (Step::Key(strings.next()?.ok()?), strings.byte_offset())
        }
        (".", _) if !rest.starts_with(|first: char| first.is_ascii_digit()) => {
            let name = rest
                .split(|letter: char| !letter.is_alphanumeric() && !matches!(letter, '_' | '$'))
                .next()
                .filter(|name| !name.is_empty())?;
            (Step::Key(name.to_owned()), name.len())
        }
        _ => return None,
    };
    Some((step, 1 + length))
}

/// Reads a path that may name several values.
pub(super) fn pattern(text: &str) -> Result<Vec<Step>> {
    let (mut rest, mut steps) = (
        text.trim_ascii()
            .strip_prefix('$')
            .ok_or_else(|| bad_path(text))?,
        Vec::new(),
    );
    while !rest.is_empty() {
        rest = rest.trim_ascii_start();
        let (step, length) = step(rest).ok_or_else(|| bad_path(text))?;
        orion_heap::checkpoint(length);
        steps.push(step);
        rest = &rest[length..];
    }
    Ok(steps)
}

pub(super) fn names_one(steps: &[Step]) -> bool {
    steps
        .iter()
        .all(|step| matches!(step, Step::Key(_) | Step::Index(_)))
}

/// Reads a path that must name one value.
pub(super) fn path(text: &str) -> Result<Vec<Step>> {
    let message =
        "In this situation, path expressions may not contain the * and ** tokens or an array range.";
    Some(pattern(text)?)
        .filter(|steps| names_one(steps))
        .ok_or_else(|| Error::new(state::JSON_PATH_WILDCARD, message))
}

pub(super) fn find<'j>(json: Json<'j>, steps: &[Step]) -> Option<Json<'j>> {
    find_all(json, steps).pop()
}

/// The values that a path names, each once.
pub(super) fn find_all<'j>(json: Json<'j>, steps: &[Step]) -> Vec<Json<'j>> {
    steps.iter().fold(vec![json], |found, step| {
        let mut seen = std::collections::HashSet::new();
        found
            .into_iter()
            .flat_map(|json| follow(json, step))
            .filter(|json| seen.insert(json.text().as_ptr()))
            .collect()
    })
}

fn follow<'j>(json: Json<'j>, step: &Step) -> Vec<Json<'j>> {
    orion_heap::checkpoint(json.text().len());
    match (step, json.kind()) {
        (Step::Key(key), _) => Vec::from_iter(json.member(key)),
        (Step::Index(place), _) => {
            Vec::from_iter(place.index_in(json).and_then(|index| as_items(json).nth(index)))
        }
        (Step::AnyKey, Kind::Object) | (Step::AnyIndex, Kind::Array) => children(json),
        (Step::AnyKey | Step::AnyIndex, _) => Vec::new(),
        (Step::Range(first, last), _) => {
            let end = last.index_in(json).map_or(0, |index| index.saturating_add(1));
            as_items(json)
                .take(end)
                .skip(first.index_in(json).unwrap_or(0))
                .collect()
        }
        (Step::Descendants, _) => {
            let (mut all, mut rest) = (Vec::new(), vec![json]);
            while let Some(next) = rest.pop() {
                all.push(next);
                rest.extend(children(next).into_iter().rev());
            }
            all
        }
    }
}
