//! The part of `jsonpath` that libraries write for filters: one comparison, as in `$.a.b >= $value`.
//!
//! The working form is the text that PostgreSQL prints. The mode is always `lax`.

use crate::json::{self, Json, Kind};
use crate::{Error, Result, state};
use std::cmp::Ordering;
use std::fmt::{self, Display};

/// The operators, longest first, each with its name in the working form.
const OPERATORS: [(&str, &str); 7] = [
    ("==", "=="),
    ("!=", "!="),
    ("<>", "!="),
    ("<=", "<="),
    (">=", ">="),
    ("<", "<"),
    (">", ">"),
];

enum Operand {
    /// The document or a variable, and the keys that lead on from there.
    Path(Option<String>, Vec<String>),
    /// A scalar as JSON.
    Literal(String),
}

pub(crate) struct Comparison {
    left: Operand,
    operator: &'static str,
    right: Operand,
}

/// Takes a JSON string, or the characters of a name.
fn take_name(rest: &mut &str) -> Option<String> {
    if rest.starts_with('"') {
        let mut strings = serde_json::Deserializer::from_str(rest).into_iter::<String>();
        let name = strings.next()?.ok()?;
        *rest = &rest[strings.byte_offset()..];
        return Some(name);
    }
    let length = rest.find(|letter: char| !letter.is_alphanumeric() && letter != '_');
    let (name, after) = rest.split_at(length.unwrap_or(rest.len()));
    *rest = after;
    (!name.is_empty()).then(|| name.to_owned())
}

impl Operand {
    fn take(rest: &mut &str) -> Option<Operand> {
        *rest = rest.trim_ascii_start();
        if rest.starts_with('"') {
            return Some(Operand::Literal(json::quoted(&take_name(rest)?)));
        }
        let Some(after) = rest.strip_prefix('$') else {
            let length = rest.find(|letter: char| !letter.is_ascii_alphanumeric() && !".-".contains(letter));
            let (word, after) = rest.split_at(length.unwrap_or(rest.len()));
            *rest = after;
            return json::normalized(word).ok().map(Operand::Literal);
        };
        *rest = after;
        let variable = take_name(rest);
        let mut keys = Vec::new();
        while let Some(after) = rest.strip_prefix('.') {
            if after.starts_with(|first: char| first.is_ascii_digit()) {
                return None;
            }
            *rest = after;
            keys.push(take_name(rest)?);
        }
        Some(Operand::Path(variable, keys))
    }

    /// The items that it selects. Each step opens one level of arrays, and so does the comparison.
    fn items<'a>(&'a self, document: Json<'a>, variables: Json<'a>) -> Result<Vec<Json<'a>>> {
        let open = |item: Json<'a>| item.items().chain((item.kind() != Kind::Array).then_some(item));
        let (start, keys) = match self {
            Operand::Literal(text) => (Json::parse(text)?, &[][..]),
            Operand::Path(None, keys) => (document, &keys[..]),
            Operand::Path(Some(name), keys) => {
                let message = format_args!("could not find jsonpath variable \"{name}\"");
                let value = variables.member(name);
                (
                    value.ok_or_else(|| Error::new(state::UNDEFINED_OBJECT, message))?,
                    &keys[..],
                )
            }
        };
        let mut items = Vec::from_iter(open(start));
        for key in keys {
            items = items
                .iter()
                .filter_map(|item| item.member(key))
                .flat_map(open)
                .collect();
        }
        Ok(items)
    }
}

impl Comparison {
    pub fn parse(text: &str) -> Result<Comparison> {
        let read = || {
            let text = text.trim_ascii();
            let text = text.strip_prefix("lax ").unwrap_or(text);
            let inner = text.strip_prefix('(').and_then(|rest| rest.strip_suffix(')'));
            let mut rest = inner.unwrap_or(text);
            let left = Operand::take(&mut rest)?;
            let (mut rest, operator) = OPERATORS
                .iter()
                .find_map(|(symbol, name)| Some((rest.trim_ascii_start().strip_prefix(symbol)?, *name)))?;
            let right = Operand::take(&mut rest)?;
            rest.trim_ascii().is_empty().then_some(Comparison {
                left,
                operator,
                right,
            })
        };
        read().ok_or_else(|| Error::unsupported("a JSON path other than one comparison of keys and values"))
    }

    /// Whether it holds for any pair of items. Values of different kinds make the answer unknown.
    pub fn matches(&self, document: Json<'_>, variables: Json<'_>) -> Result<Option<bool>> {
        if variables.kind() != Kind::Object {
            return Err(Error::invalid_argument("\"vars\" argument is not an object"));
        }
        let lefts = self.left.items(document, variables)?;
        let rights = self.right.items(document, variables)?;
        let mut answer = Some(false);
        for (left, right) in lefts
            .iter()
            .flat_map(|left| rights.iter().map(move |right| (left, right)))
        {
            orion_heap::checkpoint(4);
            match self.holds(*left, *right) {
                Some(true) => return Ok(Some(true)),
                Some(false) => {}
                None => answer = None,
            }
        }
        Ok(answer)
    }

    fn holds(&self, left: Json<'_>, right: Json<'_>) -> Option<bool> {
        if left.kind() != right.kind() {
            return (left.kind().min(right.kind()) == Kind::Null).then_some(self.operator == "!=");
        }
        Some(match left.is_scalar().then(|| left.compare(right))? {
            Ordering::Less => matches!(self.operator, "<" | "<=" | "!="),
            Ordering::Equal => matches!(self.operator, "==" | "<=" | ">="),
            Ordering::Greater => matches!(self.operator, ">" | ">=" | "!="),
        })
    }
}

impl Display for Operand {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Operand::Literal(text) => out.write_str(text),
            Operand::Path(variable, keys) => {
                write!(
                    out,
                    "${}",
                    variable.as_deref().map(json::quoted).unwrap_or_default()
                )?;
                keys.iter()
                    .try_for_each(|key| write!(out, ".{}", json::quoted(key)))
            }
        }
    }
}

impl Display for Comparison {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "({} {} {})", self.left, self.operator, self.right)
    }
}
