//! The functions of strings.

use super::{MANY, flag, functions, warn};
use crate::error::{ARGUMENT_TYPE, unsupported};
use crate::json;
use crate::value::{integer, text};
use data_encoding::{BASE64, HEXLOWER};
use orion_graph::Value::{self, List, Map, Null};
use orion_graph::{Context, Kind, Name, Result};
use regex::{Regex, RegexBuilder};
use sha2::Digest;
use std::cell::RefCell;

const SPACES: &str = "\r\n\t ";

functions! { context;
    "TO_STRING" (1..=1) { [a] => shown(context, a)? }
    "CHAR_LENGTH" (1..=1) { [a] => shown(context, a)?.chars().count() as i64 }
    "CONCAT" (1..=MANY) { [List(all)] => joined(context, "", all)?, all => joined(context, "", all)? }
    "CONCAT_SEPARATOR" (2..=MANY) { [separator, List(all)] => joined(context, &text(separator), all)?, [separator, all @ ..] => joined(context, &text(separator), all)? }
    "LOWER" (1..=1) { [a] => shown(context, a)?.to_lowercase() }
    "UPPER" (1..=1) { [a] => shown(context, a)?.to_uppercase() }
    "LEFT" (2..=2) { [a, count] => String::from_iter(shown(context, a)?.chars().take(integer(count).max(0) as usize)) }
    "RIGHT" (2..=2) { [a, count] => if integer(count) > 0 { part(&shown(context, a)?, -integer(count), i64::MAX) } else { String::new() } }
    "SUBSTRING" (2..=3) { [a, start, length @ ..] => part(&shown(context, a)?, integer(start), length.first().map_or(i64::MAX, integer)) }
    "TRIM" (1..=2) { [a, Value::String(set)] => trimmed(a, set, 0), [a, side @ ..] => trimmed(a, SPACES, side.first().map_or(0, integer)) }
    "LTRIM" (1..=2) { [a, set @ ..] => trimmed(a, &set.first().map_or(SPACES.into(), text), 1) }
    "RTRIM" (1..=2) { [a, set @ ..] => trimmed(a, &set.first().map_or(SPACES.into(), text), 2) }
    "CONTAINS" (2..=3) { [a, sought, wants_index @ ..] => {
        let (all, sought) = (shown(context, a)?, text(sought));
        let position = all.find(&*sought).map(|at| all[..at].chars().count() as i64);
        if flag(wants_index) { Value::from(position.unwrap_or(-1)) } else { position.is_some().into() }
    } }
    "STARTS_WITH" (2..=2) { [Value::String(all), starts @ (Value::String(_) | List(_))] => starts.elements().iter().any(|start| all.starts_with(&*text(start))) }
    "FIND_FIRST" (2..=4) { [a, sought, window @ ..] => found(context, a, sought, window, |all, sought| all.find(sought))? }
    "FIND_LAST" (2..=4) { [a, sought, window @ ..] => found(context, a, sought, window, |all, sought| all.rfind(sought))? }
    "REPEAT" (2..=3) { [a, count, separator @ ..] if integer(count) >= 0 => {
        context.reserve((integer(count) as usize).saturating_mul(size_of::<Value>()))?;
        joined(context, &separator.first().map_or("".into(), text), &vec![text(a).into(); integer(count) as usize])?
    } }
    "SPLIT" (1..=3) { [a] => vec![text(a).into()], [a, separators, limit @ ..] => {
        let (all, limit) = (shown(context, a)?, limit.first().map(integer).and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX));
        let separators = Vec::from_iter(separators.elements().iter().map(|separator| regex::escape(&text(separator)))).join("|");
        let pattern = regex(context, a, &separators, false)?;
        context.reserve(pattern.find_iter(&all).count() * 2 * size_of::<Value>())?;
        Value::from_iter(pattern.split(&all).filter(|part| !separators.is_empty() || !part.is_empty()).take(limit))
    } }
    "SUBSTITUTE" (2..=4) {
        [a, Map(map), limit @ ..] => substituted(context, a, Vec::from_iter(map.iter().map(|(old, new)| (old.clone(), text(new)))), limit)?,
        [a, old, rest @ ..] => {
            let new = |index: usize| rest.first().map_or(Null, |new| if let List(all) = new { all.get(index).cloned().into() } else { new.clone() });
            substituted(context, a, old.elements().iter().enumerate().map(|(index, old)| (text(old), text(&new(index)))).collect(), rest.get(1..).unwrap_or_default())?
        },
    }
    "LIKE" (2..=3) { [a, pattern, ignores_case @ ..] => is_like(context, a, pattern, flag(ignores_case))? }
    "REGEX_TEST" | "=~" (2..=3) { [a, pattern, ignores_case @ ..] => regex(context, a, &text(pattern), flag(ignores_case))?.is_match(&text(a)) }
    "REGEX_MATCHES" (2..=3) { [a, pattern, ignores_case @ ..] => {
        let (pattern, all) = (regex(context, a, &text(pattern), flag(ignores_case))?, text(a));
        context.reserve(pattern.captures_len() * all.len())?;
        pattern.captures(&all).map(|groups| Value::from_iter(groups.iter().map(|group| group.map_or("", |group| group.as_str()))))
    } }
    "REGEX_REPLACE" (3..=4) { [a, pattern, new, ignores_case @ ..] => {
        let (pattern, all, new) = (regex(context, a, &text(pattern), flag(ignores_case))?, text(a), text(new));
        context.reserve((pattern.find_iter(&all).count() * new.len()).saturating_add(new.matches('$').count() * all.len()))?;
        pattern.replace_all(&all, replacement(&new)?).into_owned()
    } }
    "JSON_STRINGIFY" (1..=1) { [a] => json::write_within(a, context)? }
    "JSON_PARSE" (1..=1) { [Value::String(text)] => match json::read(text.as_bytes(), context) {
        Err(error) if matches!(error.kind, Kind::Numbered(_)) => warn(context, ARGUMENT_TYPE, &error.message),
        read => read?,
    } }
    "TO_BASE64" (1..=1) { [a] => BASE64.encode(shown(context, a)?.as_bytes()) }
    "TO_HEX" (1..=1) { [a] => HEXLOWER.encode(shown(context, a)?.as_bytes()) }
    "MD5" (1..=1) { [a] => HEXLOWER.encode(&md5::Md5::digest(shown(context, a)?.as_bytes())) }
    "SHA1" (1..=1) { [a] => HEXLOWER.encode(&sha1::Sha1::digest(shown(context, a)?.as_bytes())) }
    "SHA256" (1..=1) { [a] => HEXLOWER.encode(&sha2::Sha256::digest(shown(context, a)?.as_bytes())) }
    "SHA512" (1..=1) { [a] => HEXLOWER.encode(&sha2::Sha512::digest(shown(context, a)?.as_bytes())) }
    "UUID" (0..=0) { [] => uuid::Uuid::new_v4().to_string() }
}

/// The text of a value, after checking that the query has the memory for it and for a result like it.
fn shown(context: &mut Context<'_>, value: &Value) -> Result<Name> {
    context.reserve(3 * json::size(value)).map(|()| text(value))
}

/// Nulls are left out.
fn joined(context: &mut Context<'_>, separator: &str, all: &[Value]) -> Result<String> {
    context.reserve(
        all.iter()
            .map(|value| 2 * (separator.len() + json::size(value)))
            .sum(),
    )?;
    Ok(Vec::from_iter(all.iter().filter(|value| !value.is_null()).map(text)).join(separator))
}

/// A negative start counts from the end.
fn part(all: &str, start: i64, length: i64) -> String {
    let start = if start < 0 {
        start.saturating_add(all.chars().count() as i64)
    } else {
        start
    };
    all.chars()
        .skip(start.max(0) as usize)
        .take(length.max(0) as usize)
        .collect()
}

/// The side 1 is the start, and 2 the end.
fn trimmed(value: &Value, set: &str, side: i64) -> String {
    let (all, set) = (text(value), std::collections::BTreeSet::from_iter(set.chars()));
    all.trim_start_matches(|letter| side != 2 && set.contains(&letter))
        .trim_end_matches(|letter| side != 1 && set.contains(&letter))
        .to_owned()
}

/// The window has the first and the last position that a match may cover.
fn found(
    context: &mut Context<'_>,
    value: &Value,
    sought: &Value,
    window: &[Value],
    find: fn(&str, &str) -> Option<usize>,
) -> Result<i64> {
    let (start, last) = (
        window.first().map_or(0, integer),
        window
            .get(1)
            .filter(|last| !last.is_null())
            .map_or(i64::MAX, integer),
    );
    let within = part(
        &shown(context, value)?,
        start,
        last.saturating_sub(start).saturating_add(1),
    );
    Ok(find(&within, &text(sought))
        .filter(|_| start >= 0)
        .map_or(-1, |at| start + within[..at].chars().count() as i64))
}

fn substituted(
    context: &mut Context<'_>,
    value: &Value,
    mut pairs: Vec<(Name, Name)>,
    limit: &[Value],
) -> Result<Name> {
    pairs.retain(|(old, _)| !old.is_empty());
    let (all, limit) = (
        shown(context, value)?,
        limit
            .first()
            .map(integer)
            .and_then(|limit| usize::try_from(limit).ok())
            .unwrap_or(usize::MAX),
    );
    if pairs.is_empty() || limit == 0 {
        return Ok(all);
    }
    let pattern = regex(
        context,
        value,
        &Vec::from_iter(pairs.iter().map(|(old, _)| regex::escape(old))).join("|"),
        false,
    )?;
    let pairs = std::collections::BTreeMap::from_iter(pairs.into_iter().rev());
    context.reserve(
        pattern
            .find_iter(&all)
            .map(|old| 2 * pairs[old.as_str()].len())
            .sum(),
    )?;
    Ok(pattern
        .replacen(&all, limit, |old: &regex::Captures<'_>| &*pairs[&old[0]])
        .into())
}

/// Rewrites ICU's `$1` so that a letter can follow it.
fn replacement(new: &str) -> Result<String> {
    let mut parts = new.split('$');
    let first = parts.next().unwrap_or_default().to_owned();
    parts
        .try_fold(first, |all, part| match part.as_bytes() {
            [b'0'..=b'9', rest @ ..] if !rest.first().is_some_and(u8::is_ascii_digit) => {
                Ok(format!("{all}${{{}}}{}", &part[..1], &part[1..]))
            }
            [b'{', ..] => Ok(format!("{all}${part}")),
            _ => unsupported("this $ in a replacement"),
        })
        .and_then(|all| {
            if all.contains('\\') {
                unsupported("a backslash in a replacement")
            } else {
                Ok(all)
            }
        })
}

/// Compiles a pattern, and counts the work of matching it with `subject`.
pub(super) fn regex(
    context: &mut Context<'_>,
    subject: &Value,
    pattern: &str,
    ignores_case: bool,
) -> Result<Regex> {
    thread_local! {
        static LAST: RefCell<Option<(Regex, bool)>> = const { RefCell::new(None) };
    }
    context.reserve(json::size(subject))?;
    context.tick(subject.weight() * pattern.len())?;
    let last = LAST
        .take()
        .filter(|(last, own)| last.as_str() == pattern && *own == ignores_case)
        .map(|(last, _)| Ok(last));
    match last.unwrap_or_else(|| {
        RegexBuilder::new(pattern)
            .case_insensitive(ignores_case)
            .size_limit(4 << 20)
            .build()
    }) {
        Ok(regex) => {
            LAST.set(Some((regex.clone(), ignores_case)));
            Ok(regex)
        }
        Err(error) => unsupported(&format!(
            "this regular expression: {}",
            error.to_string().lines().last().unwrap_or_default()
        )),
    }
}

pub(super) fn is_like(
    context: &mut Context<'_>,
    value: &Value,
    pattern: &Value,
    ignores_case: bool,
) -> Result<bool> {
    let (pattern, mut own) = (shown(context, pattern)?, String::from("(?s)\\A"));
    let mut letters = pattern.chars().peekable();
    while let Some(letter) = letters.next() {
        match letter {
            '%' => own += ".*",
            '_' => own += ".",
            '\\' => {
                own += &regex::escape(
                    &letters
                        .next_if(|next| "%_\\".contains(*next))
                        .unwrap_or('\\')
                        .to_string(),
                )
            }
            _ => own += &regex::escape(&letter.to_string()),
        }
    }
    Ok(regex(context, value, &(own + "\\z"), ignores_case)?.is_match(&text(value)))
}
