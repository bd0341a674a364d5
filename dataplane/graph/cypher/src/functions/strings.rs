//! The functions of strings, and the conversions between types.

use super::{builtins, cases, otherwise};
use crate::Type as T;
use crate::parser::unsupported;
use orion_graph::Value::{self, Boolean, Float, Integer, List, Null, String as Text};
use orion_graph::{Context, Function, Kind, Name, Result};
use regex::{Regex, RegexBuilder};
use std::cell::RefCell;

const SIMPLE: T = T::STRING.or(T::NUMBER).or(T::BOOLEAN);

builtins! {
    "STARTS WITH"(T::ANY, T::ANY) -> T::BOOLEAN => |_, args| test(args, |text, part| text.starts_with(part));
    "ENDS WITH"(T::ANY, T::ANY) -> T::BOOLEAN => |_, args| test(args, |text, part| text.ends_with(part));
    "CONTAINS"(T::ANY, T::ANY) -> T::BOOLEAN => |context, args| context.tick(args[0].weight()).and(test(args, |text, part| text.contains(part)));
    "=~"(T::ANY, T::STRING) -> T::BOOLEAN => matches;
    "tolower" | "lower"(T::STRING) -> T::STRING => cases!([Text(text)] => text.to_lowercase());
    "toupper" | "upper"(T::STRING) -> T::STRING => cases!([Text(text)] => text.to_uppercase());
    "char_length" | "character_length"(T::STRING) -> T::INTEGER => cases!([Text(text)] => text.chars().count() as i64);
    "trim"(T::STRING) -> T::STRING => cases!([Text(text)] => text.trim_matches(is_space));
    "btrim"(T::STRING; T::STRING) -> T::STRING => cases!(
        [Text(text)] => text.trim_matches(is_space),
        [Text(text), Text(set)] => text.trim_matches(one_of(set)),
    );
    "ltrim"(T::STRING; T::STRING) -> T::STRING => cases!(
        [Text(text)] => text.trim_start_matches(is_space),
        [Text(text), Text(set)] => text.trim_start_matches(one_of(set)),
    );
    "rtrim"(T::STRING; T::STRING) -> T::STRING => cases!(
        [Text(text)] => text.trim_end_matches(is_space),
        [Text(text), Text(set)] => text.trim_end_matches(one_of(set)),
    );
    "left"(T::STRING, T::INTEGER) -> T::STRING => cases!([Text(text), length] => String::from_iter(text.chars().take(count(length)?)));
    "right"(T::STRING, T::INTEGER) -> T::STRING => cases!(
        [Text(text), length] => String::from_iter(text.chars().skip(text.chars().count().saturating_sub(count(length)?)))
    );
    "substring"(T::STRING, T::INTEGER; T::INTEGER) -> T::STRING => cases!(
        [Text(text), start] => String::from_iter(text.chars().skip(count(start)?)),
        [Text(text), start, length] => String::from_iter(text.chars().skip(count(start)?).take(count(length)?)),
    );
    "replace"(T::STRING, T::STRING, T::STRING) -> T::STRING => cases!(context: [Text(text), Text(old), Text(new)] => {
        context.reserve(text.matches(&**old).count().saturating_mul(2 * new.len()))?;
        text.replace(&**old, new)
    });
    "split"(T::STRING, T::STRING.or(T::LIST)) -> T::STRING.list() => split;
    "randomuuid"() -> T::STRING => cases!([] => uuid::Uuid::new_v4().to_string());
    "tostring"(SIMPLE.or(T::TEMPORAL)) -> T::STRING => to_string;
    "tointeger"(SIMPLE) -> T::INTEGER => to_integer;
    "tofloat"(T::STRING.or(T::NUMBER)) -> T::FLOAT => to_float;
    "toboolean"(SIMPLE.without(T::FLOAT)) -> T::BOOLEAN => to_boolean;
    "tostringornull"(T::ANY) -> T::STRING => |context, args| Ok(to_string(context, args).unwrap_or_default());
    "tointegerornull"(T::ANY) -> T::INTEGER => |context, args| Ok(to_integer(context, args).unwrap_or_default());
    "tofloatornull"(T::ANY) -> T::FLOAT => |context, args| Ok(to_float(context, args).unwrap_or_default());
    "tobooleanornull"(T::ANY) -> T::BOOLEAN => |context, args| Ok(to_boolean(context, args).unwrap_or_default());
    "tostringlist"(T::LIST) -> T::STRING.list() => |context, args| each(context, args, to_string);
    "tointegerlist"(T::LIST) -> T::INTEGER.list() => |context, args| each(context, args, to_integer);
    "tofloatlist"(T::LIST) -> T::FLOAT.list() => |context, args| each(context, args, to_float);
    "tobooleanlist"(T::LIST) -> T::BOOLEAN.list() => |context, args| each(context, args, to_boolean);
}

fn test(args: &[Value], test: fn(&str, &str) -> bool) -> Result<Value> {
    Ok(args[0]
        .as_str()
        .zip(args[1].as_str())
        .map(|(text, part)| test(text, part))
        .into())
}

/// As in Java, a space that does not break a line is no white space.
fn is_space(letter: char) -> bool {
    matches!(letter, '\u{1c}'..='\u{1f}')
        || (letter.is_whitespace() && !matches!(letter, '\u{85}' | '\u{a0}' | '\u{2007}' | '\u{202f}'))
}

fn one_of(set: &str) -> impl Fn(char) -> bool {
    let set = std::collections::BTreeSet::from_iter(set.chars());
    move |letter| set.contains(&letter)
}

fn count(value: &Value) -> Result<usize> {
    match *value {
        Integer(count) => usize::try_from(count)
            .map_err(|_| Kind::Argument.error("a position or a length must not be negative")),
        _ => value.mismatch("an integer"),
    }
}

fn split(context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    let (text, separator) = match args {
        [Text(text), Text(_)] if text.is_empty() => return Ok(Value::from_iter([""])),
        [Text(text), Text(separator)] => (text, &**separator),
        [Text(_), List(_)] => return unsupported("split() with a list of separators"),
        _ => return otherwise(args),
    };
    context.reserve(text.split(separator).count() * 2 * size_of::<Value>())?;
    Ok(text
        .split(separator)
        .filter(|part| !separator.is_empty() || !part.is_empty())
        .collect())
}

/// The text of a simple value. A float is written as Java does it.
pub(super) fn text_of(value: &Value) -> Option<Name> {
    Some(Name::from(match value {
        Text(text) => return Some(text.clone()),
        Boolean(truth) => truth.to_string(),
        Integer(integer) => integer.to_string(),
        Float(float) if float.is_infinite() => float.to_string().replace("inf", "Infinity"),
        Float(float) if float.is_nan() || *float == 0.0 || (1e-3..1e7).contains(&float.abs()) => {
            format!("{float:?}")
        }
        Float(float) => Some(format!("{float:E}"))
            .filter(|text| text.contains('.'))
            .unwrap_or_else(|| format!("{float:.1E}")),
        Value::Moment(moment) => moment.to_string(),
        Value::Duration(duration) => duration.to_string(),
        _ => return None,
    }))
}

fn to_string(_: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    text_of(&args[0]).map_or_else(|| otherwise(args), |text| Ok(text.into()))
}

fn to_integer(_: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    Ok(match &args[0] {
        &Integer(integer) => Integer(integer),
        &Float(float) => Integer(float as i64),
        &Boolean(truth) => Integer(truth.into()),
        Text(text) if let Ok(integer) = text.parse() => Integer(integer),
        Text(text) => match text
            .parse::<f64>()
            .ok()
            .filter(|_| text.contains(|letter: char| letter.is_ascii_digit()))
        {
            Some(float) if float.abs() >= 2f64.powi(53) => {
                return unsupported(&format!("toInteger() of the large number {text:.40}"));
            }
            float => float.map(|float| float as i64).into(),
        },
        _ => return otherwise(args),
    })
}

fn to_float(_: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    let Text(text) = &args[0] else {
        return args[0]
            .as_float()
            .map_or_else(|| otherwise(args), |float| Ok(Float(float)));
    };
    // Java's parser takes a suffix for the type, and only these two words.
    let text = text.trim_matches(|letter| letter <= ' ');
    let is_word = matches!(text.trim_start_matches(['+', '-']), "NaN" | "Infinity");
    let digits = text.strip_suffix(['d', 'D', 'f', 'F']).unwrap_or(text);
    Ok(digits
        .parse::<f64>()
        .ok()
        .filter(|_| is_word || text.contains(|letter: char| letter.is_ascii_digit()))
        .into())
}

fn to_boolean(_: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    Ok(match &args[0] {
        &Boolean(truth) => Boolean(truth),
        &Integer(integer) => Boolean(integer != 0),
        Text(text) => text.trim().to_ascii_lowercase().parse::<bool>().ok().into(),
        _ => return otherwise(args),
    })
}

fn each(context: &mut Context<'_>, args: &[Value], convert: Function) -> Result<Value> {
    let List(list) = &args[0] else {
        return otherwise(args);
    };
    context.reserve(list.len() * 2 * size_of::<Value>())?;
    Ok(list
        .chunks(1)
        .map(|element| convert(context, element).unwrap_or_default())
        .collect())
}

fn matches(context: &mut Context<'_>, args: &[Value]) -> Result<Value> {
    thread_local! {
        static LAST: RefCell<Option<(Name, Regex)>> = const { RefCell::new(None) };
    }
    let [Text(text), Text(pattern)] = args else {
        return if args[0].as_str().is_some() {
            otherwise(args)
        } else {
            Ok(Null)
        };
    };
    context.tick(text.len() + pattern.len())?;
    let regex = LAST
        .take()
        .filter(|(last, _)| last == pattern)
        .map_or_else(|| compile(pattern), |(_, regex)| Ok(regex))?;
    let is_match = regex.is_match(text);
    LAST.set(Some((pattern.clone(), regex)));
    Ok(is_match.into())
}

/// Translates a regular expression of Java, whose classes such as `\d` cover only ASCII.
fn compile(pattern: &str) -> Result<Regex> {
    let flags = Vec::from_iter(
        pattern
            .split("(?")
            .skip(1)
            .flat_map(|rest| rest.chars().take_while(char::is_ascii_alphabetic)),
    );
    if flags.contains(&'U') || (flags.contains(&'i') && !flags.contains(&'u') && !pattern.is_ascii()) {
        return unsupported("the flag U, or the flag i without u for letters beyond ASCII");
    }
    let (mut own, mut letters) = (String::new(), pattern.chars());
    while let Some(letter) = letters.next() {
        match (letter, (letter == '\\').then(|| letters.next()).flatten()) {
            ('+', _) if own.ends_with(['*', '+', '?', '}']) && !own[..own.len() - 1].ends_with('\\') => {
                return unsupported("possessive quantifiers");
            }
            (_, None) => own.push(letter),
            (_, Some(class @ ('d' | 'w' | 's' | 'D' | 'W' | 'S'))) => {
                let name =
                    ["digit", "word", "space"]["dws".find(class.to_ascii_lowercase()).unwrap_or_default()];
                own += &format!("[[:{}{name}:]]", if class.is_uppercase() { "^" } else { "" });
            }
            (_, Some(boundary @ ('b' | 'B'))) => own += &format!("(?-u:\\{boundary})"),
            (_, Some(plain @ ('<' | '>'))) => own.push(plain),
            (_, Some(other)) => own.extend(['\\', other]),
        }
    }
    let build = |text: &str| RegexBuilder::new(text).crlf(true).size_limit(1 << 20).build();
    // An unbalanced pattern could close the group that anchors it.
    build(&own)
        .and_then(|_| build(&format!("\\A(?:{own})\\z")))
        .or_else(|error| {
            unsupported(&format!(
                "this regular expression: {}",
                error.to_string().lines().last().unwrap_or_default()
            ))
        })
}
