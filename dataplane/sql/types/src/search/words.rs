//! Splits a document into words, and reduces those to lexemes.
//!
//! INVARIANT: the lexemes of a text never change, because stored vectors and indexes have them.

use crate::{Error, Result, state};
use regex_automata::meta::Regex;
use rust_stemmers::{Algorithm, Stemmer};
use std::ops::Range;
use std::sync::LazyLock;

/// LIMIT: a longer word is ignored.
const WORD_BYTES_MAX: usize = 2046;

#[rustfmt::skip]
const LANGUAGES: [(&str, Option<Algorithm>); 19] = [
    ("simple", None), ("arabic", Some(Algorithm::Arabic)), ("danish", Some(Algorithm::Danish)),
    ("dutch", Some(Algorithm::Dutch)), ("english", Some(Algorithm::English)), ("finnish", Some(Algorithm::Finnish)),
    ("french", Some(Algorithm::French)), ("german", Some(Algorithm::German)), ("greek", Some(Algorithm::Greek)),
    ("hungarian", Some(Algorithm::Hungarian)), ("italian", Some(Algorithm::Italian)),
    ("norwegian", Some(Algorithm::Norwegian)), ("portuguese", Some(Algorithm::Portuguese)),
    ("romanian", Some(Algorithm::Romanian)), ("russian", Some(Algorithm::Russian)),
    ("spanish", Some(Algorithm::Spanish)), ("swedish", Some(Algorithm::Swedish)), ("tamil", Some(Algorithm::Tamil)),
    ("turkish", Some(Algorithm::Turkish)),
];

/// The names of the configurations of the text search.
pub fn search_configurations() -> impl Iterator<Item = &'static str> {
    LANGUAGES.iter().map(|(name, _)| *name)
}

/// The English stop words of the Snowball project.
const STOP_WORDS: &str = "a about above after again against all am an and any are as at be because been before being \
    below between both but by can did do does doing don down during each few for from further had has have having he \
    her here hers herself him himself his how i if in into is it its itself just me more most my myself no nor not now \
    of off on once only or other our ours ourselves out over own s same she should so some such t than that the their \
    theirs them themselves then there these they this those through to too under until up very was we were what when \
    where which while who whom why will with you your yours yourself yourselves";

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Markup,
    Url,
    /// An address, a path or a number, which is not stemmed.
    Verbatim,
    Compound,
    Word,
}

/// The first of these that matches counts.
static TOKENS: LazyLock<(Regex, Vec<Kind>)> = LazyLock::new(|| {
    let host = r"[a-zA-Z0-9]+(?:[-_.][a-zA-Z0-9]+)*\.[a-zA-Z]{2,}\b(?::[0-9]+)?";
    let (word, part) = (
        r"[\p{Alphabetic}\p{Mn}0-9]+",
        r"[0-9]*\p{Alphabetic}[\p{Alphabetic}\p{Mn}0-9]*",
    );
    let patterns = [
        (
            Kind::Markup,
            r"<!--.*?-->|</?[a-zA-Z][^<>]*>|&#?[a-zA-Z0-9]+;|[a-zA-Z]+://".to_owned(),
        ),
        (
            Kind::Verbatim,
            format!(r"[a-zA-Z0-9]+(?:[-_.][a-zA-Z0-9]+)*@{host}"),
        ),
        (Kind::Url, format!(r#"{host}/[!#-;=?-\[\]_a-z~]+"#)),
        (Kind::Verbatim, host.to_owned()),
        (
            Kind::Verbatim,
            r"[0-9]+(?:\.[0-9]+){2,}|[-+]?[0-9]+(?:\.[0-9]+)?[eE][-+]?[0-9]+|[-+]?[0-9]+\.[0-9]+|[-+][0-9]+"
                .to_owned(),
        ),
        (
            Kind::Verbatim,
            r"(?:[a-zA-Z0-9]+\.|[a-zA-Z0-9]*/)[a-zA-Z0-9_][-a-zA-Z0-9_]*(?:[./][a-zA-Z0-9_][-a-zA-Z0-9_]*)*"
                .to_owned(),
        ),
        (Kind::Compound, format!("{part}(?:-{part})+")),
        (Kind::Word, word.to_owned()),
    ];
    let texts = Vec::from_iter(patterns.iter().map(|(_, text)| text.replace(r"\b", r"(?-u:\b)")));
    let regex = orion_heap::for_nobody(|| Regex::new_many(&texts).expect("the patterns are valid"));
    (regex, patterns.iter().map(|(kind, _)| *kind).collect())
});

/// The words of a document, each with whether it is stemmed. A compound word or a URL comes before its parts.
pub(crate) fn tokens(text: &str) -> impl Iterator<Item = (Range<usize>, bool)> {
    let (regex, kinds) = &*TOKENS;
    let all = regex.find_iter(text).flat_map(move |found| {
        orion_heap::checkpoint(64 + found.len());
        let (whole, mut parts) = (found.range(), Vec::new());
        let kind = kinds[found.pattern().as_usize()];
        if kind == Kind::Compound {
            let mut start = whole.start;
            for part in text[whole.clone()].split('-') {
                parts.push(start..start + part.len());
                start += part.len() + 1;
            }
        } else if let (Kind::Url, Some(slash)) = (kind, text[whole.clone()].find('/')) {
            parts = vec![whole.start..whole.start + slash, whole.start + slash..whole.end];
        }
        let all = (kind != Kind::Markup).then_some(whole).into_iter().chain(parts);
        all.map(move |at| {
            (
                at.clone(),
                matches!(kind, Kind::Compound | Kind::Word)
                    && !text[at].contains(|letter: char| letter.is_ascii_digit()),
            )
        })
    });
    all.filter(|(at, _)| at.len() <= WORD_BYTES_MAX)
}

/// A configuration of the text search.
pub(crate) struct Language(&'static str, Option<Stemmer>);

impl Language {
    pub fn named(name: &str) -> Result<Language> {
        let lower = name.to_ascii_lowercase().replace('"', "");
        let found = LANGUAGES
            .iter()
            .find(|(known, _)| *known == lower.trim_start_matches("pg_catalog."));
        let message = format_args!("text search configuration \"{name}\" does not exist");
        let (name, algorithm) = found.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?;
        Ok(Language(name, algorithm.map(Stemmer::create)))
    }

    pub fn name(&self) -> &'static str {
        self.0
    }

    /// `None` for a stop word.
    pub fn lexeme(&self, word: &str, is_stemmed: bool) -> Option<String> {
        let lower = word.to_lowercase();
        match self.1.as_ref().filter(|_| is_stemmed) {
            Some(_) if self.0 == "english" && STOP_WORDS.split(' ').any(|stop| stop == lower) => None,
            Some(stemmer) => Some(stemmer.stem(&lower).into_owned()),
            None => Some(lower),
        }
    }

    /// The lexemes of a document, each after its place.
    pub fn lexemes(&self, text: &str) -> impl Iterator<Item = (usize, String)> {
        tokens(text)
            .zip(1..)
            .filter_map(|((at, is_stemmed), place)| Some((place, self.lexeme(&text[at], is_stemmed)?)))
    }
}
