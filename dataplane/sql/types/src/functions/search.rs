//! The functions and operators of the text search, and those of `pg_trgm`.

use super::{Call, Function, strict};
use crate::raw::{self, IntoValue, raw};
use crate::search::{Language, Operator, Query, Vector, Weights, cover_density, rank, tokens, weight_of};
use crate::{Error, Result, Value};
use std::collections::BTreeSet;

pub(super) static FUNCTIONS: &[Function] = &[
    strict("to_tsvector regconfig text -> tsvector", |call| {
        Vector::of_document(call.text(1)?, &language(call)?)?
            .to_string()
            .into_value()
    }),
    // Each text of a JSON document is one place apart from the one before it.
    strict("to_tsvector regconfig J -> tsvector", |call| {
        let (mut vector, language, mut rest) = (
            Vector::default(),
            language(call)?,
            vec![serde_json::from_str(call.text(1)?).map_err(Error::invalid_argument)?],
        );
        let mut offset = 0;
        while let Some(json) = rest.pop() {
            match json {
                serde_json::Value::String(text) => {
                    vector.append(Vector::of_document(&text, &language)?, offset);
                    offset += tokens(&text).count() + 1;
                }
                serde_json::Value::Array(items) => rest.extend(items.into_iter().rev()),
                serde_json::Value::Object(members) => {
                    let mut members = Vec::from_iter(members);
                    members.sort_by(|a, b| (b.0.len(), &b.0).cmp(&(a.0.len(), &a.0)));
                    rest.extend(members.into_iter().map(|(_, value)| value));
                }
                _ => {}
            }
        }
        vector.to_string().into_value()
    }),
    strict("to_tsquery regconfig text -> tsquery", |call| {
        Query::parse(call.text(1)?)?
            .normalized(&language(call)?)?
            .0
            .to_string()
            .into_value()
    }),
    strict("plainto_tsquery regconfig text -> tsquery", |call| {
        of_words(call, false)
    }),
    strict("phraseto_tsquery regconfig text -> tsquery", |call| {
        of_words(call, true)
    }),
    strict("websearch_to_tsquery regconfig text -> tsquery", |call| {
        Query::of_web_search(call.text(1)?, &language(call)?)?
            .to_string()
            .into_value()
    }),
    strict("@@ tsvector tsquery -> bool", |call| {
        query(call, 1)?.matches(&vector(call, 0)?, &|_| true).into_value()
    }),
    strict("|| tsvector tsvector -> tsvector", |call| {
        let mut both = vector(call, 0)?;
        both.append(vector(call, 1)?, both.last_place());
        both.to_string().into_value()
    }),
    strict("setweight tsvector \"char\" -> tsvector", |call| {
        let (mut vector, letter) = (vector(call, 0)?, call.text(1)?);
        let weight = letter.chars().next().and_then(weight_of);
        let weight = weight
            .ok_or_else(|| Error::invalid_argument(format_args!("unrecognized weight: \"{letter}\"")))?;
        vector
            .0
            .values_mut()
            .flatten()
            .for_each(|position| position.weight = weight);
        vector.to_string().into_value()
    }),
    strict("strip tsvector -> tsvector", |call| {
        let mut vector = vector(call, 0)?;
        vector.0.values_mut().for_each(Vec::clear);
        vector.to_string().into_value()
    }),
    strict("ts_delete tsvector text -> tsvector", |call| {
        let mut vector = vector(call, 0)?;
        vector.0.remove(call.text(1)?);
        vector.to_string().into_value()
    }),
    strict("length tsvector -> int4", |call| {
        vector(call, 0)?.0.len().into_value()
    }),
    strict("tsvector_to_array tsvector -> text[]", |call| {
        call.array_of(vector(call, 0)?.0.into_keys())
    }),
    strict("array_to_tsvector text[] -> tsvector", |call| {
        let lexeme = |element: Result<Value>| Ok((raw::string(raw(&element?))?.to_owned(), Vec::new()));
        Vector(call.elements(0)?.map(lexeme).collect::<Result<_>>()?)
            .to_string()
            .into_value()
    }),
    strict("&& tsquery tsquery -> tsquery", |call| {
        joined(call, Operator::And)
    }),
    strict("|| tsquery tsquery -> tsquery", |call| joined(call, Operator::Or)),
    strict("tsquery_phrase tsquery tsquery int4 -> tsquery", |call| {
        let distance = usize::try_from(call.integer(2)?)
            .ok()
            .filter(|distance| *distance <= 1 << 14);
        joined(
            call,
            Operator::Phrase(
                distance.ok_or_else(|| Error::invalid_argument("the distance must be from 0 to 16384"))?,
            ),
        )
    }),
    strict("!! tsquery -> tsquery", |call| {
        query(call, 0)?.negated().to_string().into_value()
    }),
    strict("numnode tsquery -> int4", |call| {
        query(call, 0)?.terms().1.into_value()
    }),
    strict("ts_rank float4[] tsvector tsquery int4 -> float4", |call| {
        ranked(call, rank)
    }),
    strict("ts_rank_cd float4[] tsvector tsquery int4 -> float4", |call| {
        ranked(call, cover_density)
    }),
    strict("ts_headline regconfig text tsquery text -> text", headline),
    strict("similarity text text -> float4", |call| {
        let (left, right) = (trigrams(call.text(0)?), trigrams(call.text(1)?));
        f64::from(left.intersection(&right).count() as f32 / left.union(&right).count().max(1) as f32)
            .into_value()
    }),
];

fn language(call: &Call<'_>) -> Result<Language> {
    Language::named(call.text(0)?)
}

fn vector(call: &Call<'_>, index: usize) -> Result<Vector> {
    Vector::parse(call.text(index)?)
}

fn query(call: &Call<'_>, index: usize) -> Result<Query> {
    Query::parse(call.text(index)?)
}

fn of_words(call: &Call<'_>, is_phrase: bool) -> Result<Value> {
    Query::of_words(call.text(1)?, &language(call)?, is_phrase, &Default::default())?
        .to_string()
        .into_value()
}

fn joined(call: &Call<'_>, operator: Operator) -> Result<Value> {
    query(call, 0)?
        .with(operator, query(call, 1)?)
        .to_string()
        .into_value()
}

fn ranked(call: &Call<'_>, rank: fn(&Vector, &Query, Weights, i64) -> f32) -> Result<Value> {
    let (mut weights, mut given) = ([0.1, 0.2, 0.4, 1.0], call.elements(0)?);
    for weight in &mut weights {
        match given.next().transpose()? {
            Some(Value::Real(real)) if real < 0.0 => {}
            Some(Value::Real(real)) if real <= 1.0 => *weight = real as f32,
            _ => {
                return Err(Error::invalid_argument(
                    "the weights must be four numbers up to 1",
                ));
            }
        }
    }
    f64::from(rank(
        &vector(call, 1)?,
        &query(call, 2)?,
        weights,
        call.integer(3)?,
    ))
    .into_value()
}

/// Marks the words of the query. A long document is cut to a stretch that starts at the first of them.
fn headline(call: &Call<'_>) -> Result<Value> {
    let (language, text, query) = (language(call)?, call.text(1)?, query(call, 2)?);
    let (mut marks, mut least, mut most, mut is_whole) = (["<b>", "</b>"], 15, 35, false);
    let mut rest = call.text(3)?;
    while let Some((name, after)) = rest.split_once('=') {
        let value;
        (value, rest) = match after.trim_start() {
            quoted if quoted.starts_with(['"', '\'']) => {
                quoted[1..].split_once(&quoted[..1]).unwrap_or_default()
            }
            plain => plain.split_once([',', ' ']).unwrap_or((plain, "")),
        };
        let count = || value.parse::<usize>().map_err(Error::invalid_argument);
        match name.trim_matches([',', ' ']).to_ascii_lowercase().as_str() {
            "startsel" => marks[0] = value,
            "stopsel" => marks[1] = value,
            "minwords" => least = count()?,
            "maxwords" => most = count()?,
            "highlightall" => is_whole = crate::text::boolean(value) == Some(true),
            "shortword" | "maxfragments" | "fragmentdelimiter" => {}
            other => {
                return Err(Error::invalid_argument(format_args!(
                    "unrecognized headline parameter: \"{other}\""
                )));
            }
        }
    }
    let (terms, mut words) = (query.terms().0, Vec::<(std::ops::Range<usize>, bool)>::new());
    for (at, is_stemmed) in tokens(text) {
        let lexeme = language.lexeme(&text[at.clone()], is_stemmed);
        // The parts of a compound word take its place.
        words.pop_if(|(whole, _)| whole.end > at.start);
        words.push((
            at,
            lexeme.is_some_and(|lexeme| terms.iter().any(|term| term.is_for(&lexeme))),
        ));
    }
    let mut shown = 0..words.len();
    if !is_whole && words.len() > least {
        let first = words
            .iter()
            .position(|word| word.1)
            .unwrap_or(0)
            .min(words.len() - least);
        let last = words
            .iter()
            .take(first.saturating_add(most))
            .rposition(|word| word.1)
            .map_or(0, |last| last + 1);
        shown = first..last.max(first + least);
    }
    let mut copied = if shown.start == 0 {
        0
    } else {
        words.get(shown.start).map_or(0, |word| word.0.start)
    };
    let end = if shown.end == words.len() {
        text.len()
    } else {
        words[shown.end.saturating_sub(1)].0.end
    };
    let mut headline = String::new();
    for (at, _) in words[shown].iter().filter(|word| word.1) {
        for part in [
            &text[std::mem::replace(&mut copied, at.end)..at.start],
            marks[0],
            &text[at.clone()],
            marks[1],
        ] {
            crate::text::append(&mut headline, part);
        }
    }
    (headline + text.get(copied..end).unwrap_or_default()).into_value()
}

fn trigrams(text: &str) -> BTreeSet<[char; 3]> {
    let mut all = BTreeSet::new();
    for word in text
        .to_lowercase()
        .split(|letter: char| !letter.is_alphanumeric())
        .filter(|word| !word.is_empty())
    {
        orion_heap::checkpoint(16 * word.len());
        all.extend(Vec::from_iter(format!("  {word} ").chars()).array_windows());
    }
    all
}
