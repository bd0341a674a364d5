//! `LIKE` and regular expressions.
//!
//! A regular expression is rewritten for the regex crates, and refused if it uses what they lack. Of two
//! matches at one place they prefer the first alternative, and PostgreSQL the longer match. A function that
//! returns a part of the text fails where these differ.

use super::{Call, Function, check_size, strict};
use crate::raw::IntoValue;
use crate::{Error, Result, Value, state};
use parking_lot::Mutex;
use regex_automata::meta::Regex;
use regex_automata::util::captures::Captures;
use regex_automata::{Anchored, Input, MatchKind};
use regex_syntax::hir::{Hir, HirKind};
use std::sync::Arc;

/// LIMIT: the size of a compiled expression.
const PROGRAM_BYTES_MAX: usize = 1 << 20;

/// LIMIT: the length of an expression. Compiling cannot be interrupted.
const PATTERN_BYTES_MAX: usize = 64 << 10;

/// LIMIT: the positions of an expression times the bytes of a text. A search cannot be interrupted either.
const STEPS_MAX: usize = 1 << 27;

pub(super) static FUNCTIONS: &[Function] = &[
    strict("_glob text text -> text", |call| {
        like_to_glob(call.text(0)?, call.text(1)?)?.into_value()
    }),
    strict("~ text text -> bool", |call| {
        compiled(call, "")?.first.is_match(call.text(0)?).into_value()
    }),
    strict("~* text text -> bool", |call| {
        compiled(call, "i")?.first.is_match(call.text(0)?).into_value()
    }),
    strict("substring text text -> text", |call| {
        let groups = groups(call.text(0)?, &*compiled(call, "")?)?;
        groups.and_then(|groups| groups[0]).into_value()
    }),
    strict("regexp_match text text -> text[]", first_match),
    strict("regexp_match text text text -> text[]", first_match),
    strict("regexp_replace text text text -> text", replace),
    strict("regexp_replace text text text text -> text", replace),
    strict("regexp_split_to_array text text -> text[]", |call| {
        let (text, mut parts, mut start) = (call.text(0)?, Vec::new(), 0);
        for found in compiled(call, "")?.matches(text, usize::MAX) {
            let range = found?.get_match().map_or(0..0, |found| found.range());
            if range.start < text.len() && range.end > start {
                parts.push(&text[start..range.start]);
                start = range.end;
            }
        }
        call.array_of(parts.into_iter().chain([&text[start..]]))
    }),
];

/// Each match is the text of an array of its groups.
pub(super) static RECENT: &[Function] = &[strict("_matches text text text -> text[]", |call| {
    let (text, flags) = (call.text(0)?, call.text(2)?);
    let regex = compiled(call, flags)?;
    let shown = |found: Result<Captures>| {
        let groups = call.array_of(groups_of(&found?, text))?;
        crate::text::output(crate::raw(&groups), call.result, &call.zone)?
            .into_owned()
            .into_value()
    };
    let count = if flags.contains('g') { usize::MAX } else { 1 };
    crate::array::write(regex.matches(text, count).map(shown), call.result)
})];

/// Converts a pattern of `LIKE` to one of SQLite's `GLOB`, which heeds case.
pub fn like_to_glob(pattern: &str, escape: &str) -> Result<String> {
    let invalid = |message| Error::new(state::INVALID_ESCAPE_SEQUENCE, message);
    if escape.chars().count() > 1 {
        return Err(invalid("the escape string must be empty or one character"));
    }
    let (mut letters, mut glob) = (pattern.chars(), String::with_capacity(pattern.len()));
    while let Some(letter) = letters.next() {
        let is_escape = escape.starts_with(letter);
        let letter = if is_escape { letters.next() } else { Some(letter) };
        match letter.ok_or_else(|| invalid("LIKE pattern must not end with escape character"))? {
            '%' if !is_escape => glob.push('*'),
            '_' if !is_escape => glob.push('?'),
            special @ ('*' | '?' | '[') => glob.extend(['[', special, ']']),
            letter => glob.push(letter),
        }
    }
    Ok(glob)
}

/// The expression that a call used last, with its pattern and flags.
#[derive(Default)]
pub(super) struct Cache(Mutex<Option<(String, String, Arc<Compiled>)>>);

struct Compiled {
    /// The characters and classes of the expression, with its counted repetitions written out.
    positions: usize,
    first: Regex,
    /// Finds the longest match. An expression whose first quantifier is lazy has none.
    longest: Option<Regex>,
}

fn compiled(call: &Call<'_>, flags: &str) -> Result<Arc<Compiled>> {
    let (pattern, cache) = (call.text(1)?, &mut *call.regex.0.lock());
    let text = call.text(0)?;
    if let Some((.., compiled)) = cache.as_ref().filter(|it| it.0 == pattern && it.1 == flags) {
        return compiled.admit(text).map(|()| Arc::clone(compiled));
    }
    if let Some(flag) = flags.chars().find(|flag| !matches!(flag, 'i' | 'g')) {
        return Err(Error::unsupported(format_args!(
            "the flag \"{flag}\" of a regular expression"
        )));
    }
    check_length(pattern)?;
    let (source, is_lazy) = rewrite(pattern, flags.contains('i'))?;
    let tree = parse(&source)?;
    let compiled = Arc::new(Compiled {
        positions: positions(&tree),
        first: build(&tree, MatchKind::LeftmostFirst)?,
        longest: (!is_lazy).then(|| build(&tree, MatchKind::All)).transpose()?,
    });
    *cache = Some((pattern.to_owned(), flags.to_owned(), Arc::clone(&compiled)));
    compiled.admit(text).map(|()| compiled)
}

fn invalid() -> Error {
    Error::new(
        state::INVALID_REGULAR_EXPRESSION,
        "the regular expression is invalid or too large",
    )
}

fn check_length(pattern: &str) -> Result<()> {
    (pattern.len() <= PATTERN_BYTES_MAX)
        .then_some(())
        .ok_or_else(invalid)
}

fn parse(source: &str) -> Result<Hir> {
    // A class of Unicode has hundreds of ranges.
    orion_heap::reserve(256 * source.len() + (8 << 10) * source.matches(['\\', '[']).count());
    regex_automata::util::syntax::parse(source).map_err(|_| invalid())
}

/// The parser limits the depth of the tree.
fn positions(tree: &Hir) -> usize {
    match tree.kind() {
        HirKind::Literal(literal) => literal.0.len(),
        HirKind::Repetition(repeated) => {
            positions(&repeated.sub).saturating_mul(repeated.max.unwrap_or(repeated.min).max(1) as usize)
        }
        other => other
            .subs()
            .iter()
            .map(positions)
            .fold(0, usize::saturating_add)
            .max(1),
    }
}

fn build(tree: &Hir, kind: MatchKind) -> Result<Regex> {
    let config = Regex::config()
        .match_kind(kind)
        .nfa_size_limit(Some(PROGRAM_BYTES_MAX));
    Regex::builder()
        .configure(config)
        .build_from_hir(tree)
        .map_err(|_| invalid())
}

/// Whether a text has a match of an expression that is in the syntax of the regex crates already.
pub(super) fn is_match(call: &Call<'_>, text: &str, source: String) -> Result<bool> {
    let cache = &mut *call.regex.0.lock();
    let compiled = match cache {
        Some((known, _, compiled)) if *known == source => compiled,
        _ => {
            check_length(&source)?;
            let tree = parse(&source)?;
            let compiled = Compiled {
                positions: positions(&tree),
                first: build(&tree, MatchKind::LeftmostFirst)?,
                longest: None,
            };
            &cache.insert((source, String::new(), Arc::new(compiled))).2
        }
    };
    compiled.admit(text).map(|()| compiled.first.is_match(text))
}

/// Returns the expression in the syntax of the regex crates, and whether its quantifiers are lazy.
fn rewrite(pattern: &str, ignores_case: bool) -> Result<(String, bool)> {
    let unsupported = |what: &str| Error::unsupported(format_args!("{what} in a regular expression"));
    let (pattern, ignores_case) = pattern
        .strip_prefix("(?i)")
        .map_or((pattern, ignores_case), |rest| (rest, true));
    if ignores_case && !pattern.is_ascii() {
        return Err(unsupported("ignoring the case of characters outside ASCII"));
    }
    let mut out = String::from(if ignores_case { "(?si)" } else { "(?s)" });
    let (mut letters, mut class_start, mut laziness) = (pattern.chars(), None, None);
    while let Some(letter) = letters.next() {
        let rest = letters.as_str();
        match (letter, class_start) {
            ('\\', _) => match letters.next().ok_or_else(|| unsupported("a last backslash"))? {
                class @ ('d' | 's' | 'w' | 'D' | 'S' | 'W') => {
                    let names = [('d', "digit"), ('s', "space"), ('w', "word")];
                    let name = names
                        .iter()
                        .find(|it| it.0.eq_ignore_ascii_case(&class))
                        .map_or("", |it| it.1);
                    out += &format!(
                        "[[:{}{name}:]]",
                        if class.is_ascii_uppercase() { "^" } else { "" }
                    );
                }
                'y' if class_start.is_none() => out += r"(?-u:\b)",
                'm' if class_start.is_none() => out += r"(?-u:\b{start})",
                'M' if class_start.is_none() => out += r"(?-u:\b{end})",
                'Z' => out += r"\z",
                control @ ('A' | 'n' | 'r' | 't' | 'f' | 'v') => out.extend(['\\', control]),
                other if other.is_ascii_alphanumeric() => return Err(unsupported(&format!("\\{other}"))),
                other => out += &format!("\\x{{{:x}}}", u32::from(other)),
            },
            ('[', None) => {
                out.push('[');
                if rest.starts_with('^') {
                    out.extend(letters.next());
                }
                class_start = Some(out.len());
            }
            ('[', Some(_)) if rest.starts_with([':', '.', '=']) => {
                let (name, after) = rest
                    .split_once(":]")
                    .ok_or_else(|| unsupported("a collating element"))?;
                out += &format!("[{name}:]");
                letters = after.chars();
            }
            (']', Some(start)) if start != out.len() => {
                out.push(']');
                class_start = None;
            }
            ('[' | ']' | '&' | '~', Some(_)) => out.extend(['\\', letter]),
            ('-', Some(_)) if rest.starts_with('-') => {
                return Err(unsupported("a range that ends with a hyphen"));
            }
            ('(', None) if rest.starts_with('?') => {
                letters = rest
                    .strip_prefix("?:")
                    .ok_or_else(|| unsupported("lookaround or an option"))?
                    .chars();
                out += "(?:";
            }
            ('{', None) if !rest.starts_with(|it: char| it.is_ascii_digit()) => out += r"\{",
            ('*' | '+' | '?' | '}', None) => {
                let is_lazy = rest.starts_with('?');
                out.push(letter);
                out.extend(is_lazy.then(|| letters.next()).flatten());
                if *laziness.get_or_insert(is_lazy) != is_lazy
                    || letters.as_str().starts_with(['*', '+', '?'])
                {
                    return Err(unsupported("mixing kinds of quantifiers"));
                }
            }
            _ => out.push(letter),
        }
    }
    match laziness == Some(true) && pattern.contains('|') {
        true => Err(unsupported("a lazy quantifier beside alternatives")),
        false => Ok((out, laziness == Some(true))),
    }
}

impl Compiled {
    /// Checks that one search in the text ends soon enough.
    fn admit(&self, text: &str) -> Result<()> {
        let steps = self.positions.saturating_mul(text.len());
        if steps > STEPS_MAX {
            let message = "the text is too long for this regular expression";
            return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        orion_heap::checkpoint(steps);
        Ok(())
    }

    /// The first `count` matches. An empty match may follow another match directly.
    fn matches<'a>(&'a self, text: &'a str, count: usize) -> impl Iterator<Item = Result<Captures>> + 'a {
        let mut start = 0;
        let next = move || {
            // Each search may read the rest of the text.
            orion_heap::checkpoint(text.len());
            let mut captures = self.first.create_captures();
            self.first.search_captures(
                &Input::new(text).range(Some(start).filter(|it| *it <= text.len())?..),
                &mut captures,
            );
            let found = captures.get_match()?;
            let following = text[found.end()..].chars().next().map_or(1, char::len_utf8);
            start = found.end() + if found.is_empty() { following } else { 0 };
            let here = Input::new(text).range(found.start()..).anchored(Anchored::Yes);
            let longest = self
                .longest
                .as_ref()
                .and_then(|longest| longest.search_half(&here));
            Some(
                match longest.is_some_and(|longest| longest.offset() != found.end()) {
                    true => Err(Error::unsupported(
                        "an alternative that is a prefix of a later one in a regular expression",
                    )),
                    false => Ok(captures),
                },
            )
        };
        std::iter::from_fn(next).take(count)
    }
}

/// The groups of the first match, or the match itself if the expression has none.
fn groups<'a>(text: &'a str, regex: &Compiled) -> Result<Option<Vec<Option<&'a str>>>> {
    let found = regex.matches(text, 1).next().transpose()?;
    Ok(found.map(|found| groups_of(&found, text)))
}

fn groups_of<'a>(found: &Captures, text: &'a str) -> Vec<Option<&'a str>> {
    let groups = found.iter().skip(usize::from(found.group_len() > 1));
    groups.map(|span| span.map(|span| &text[span.range()])).collect()
}

fn first_match(call: &Call<'_>) -> Result<Value> {
    let flags = call.text_or(2, "")?;
    if flags.contains('g') {
        return Err(Error::invalid_argument(
            "regexp_match() does not support the \"global\" option",
        ));
    }
    groups(call.text(0)?, &*compiled(call, flags)?)?.map_or(Ok(Value::Null), |groups| call.array_of(groups))
}

fn replace(call: &Call<'_>) -> Result<Value> {
    let (text, replacement, flags) = (call.text(0)?, call.text(2)?, call.text_or(3, "")?);
    let (mut out, mut copied) = (String::new(), 0);
    for found in compiled(call, flags)?.matches(text, if flags.contains('g') { usize::MAX } else { 1 }) {
        let found = found?;
        let group = |index| found.get_group(index).map_or(0..0, |span| span.range());
        out += &text[copied..group(0).start];
        let mut letters = replacement.chars();
        while let Some(letter) = letters.next() {
            match (letter == '\\').then(|| letters.next()).flatten() {
                Some('&') => out += &text[group(0)],
                Some(digit @ '1'..='9') => out += &text[group(digit as usize - '0' as usize)],
                Some('\\') | None => out.push(letter),
                Some(other) => out.extend([letter, other]),
            }
            orion_heap::checkpoint(1);
            if out.len() > super::RESULT_BYTES_MAX {
                check_size(out.len())?;
            }
        }
        copied = group(0).end;
    }
    (out + &text[copied..]).into_value()
}
