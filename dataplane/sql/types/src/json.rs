//! `json`, which keeps its text, and `jsonb`, which has one text for each value.
//!
//! Both are read in place, one level at a time. A tree would take up to fifty times the size of the text.

use crate::numeric::Numeric;
use crate::raw::{self, IntoValue};
use crate::{Base, Error, Raw, Result, Type, Value, Zone, array, state, text};
use orion_heap::checkpoint;
use serde_json::value::RawValue;
use std::borrow::Cow;
use std::cmp::Ordering;
use std::fmt::Display;

/// LIMIT: the depth of a `jsonb`, which bounds all recursion over it.
const DEPTH_MAX: usize = 100;

/// The text of a valid JSON value, without white space around it.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Json<'a>(&'a str);

/// The kinds of values, in PostgreSQL's order.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Kind {
    Null,
    String,
    Number,
    Bool,
    Array,
    Object,
}

/// The key of a member, which is a string, and its value.
pub(crate) type Member<'a> = (Json<'a>, Json<'a>);

/// Changes a number while a text is normalized.
pub(crate) type Numbers = fn(Numeric) -> Result<Numeric>;

fn invalid(error: impl Display) -> Error {
    let message = format_args!("invalid input syntax for type json: {error}");
    Error::new(state::INVALID_TEXT_REPRESENTATION, message)
}

/// The values in a valid text that commas or colons separate.
fn values_in(mut rest: &str) -> impl Iterator<Item = Json<'_>> {
    std::iter::from_fn(move || {
        let mut values = serde_json::Deserializer::from_str(rest).into_iter::<&RawValue>();
        let value = values.next()?.ok()?.get();
        rest = rest[values.byte_offset()..]
            .trim_ascii_start()
            .get(1..)
            .unwrap_or_default();
        checkpoint(value.len() + 8);
        Some(Json(value))
    })
}

/// The first member in a text that starts with one.
fn first_member(text: &str) -> Option<Member<'_>> {
    let mut values = values_in(text);
    values.next().zip(values.next())
}

impl<'a> Json<'a> {
    /// Checks the syntax, which is all that a `json` needs.
    pub fn parse(text: &'a str) -> Result<Json<'a>> {
        checkpoint(text.len());
        Ok(Json(
            serde_json::from_str::<&RawValue>(text).map_err(invalid)?.get(),
        ))
    }

    /// Also checks what a `jsonb` needs: its depth, its numbers and its strings.
    pub fn parse_jsonb(text: &'a str) -> Result<Json<'a>> {
        let json = Json::parse(text)?;
        json.write(0, Ok, &mut |_| {}).map(|()| json)
    }

    pub fn text(self) -> &'a str {
        self.0
    }

    pub fn kind(self) -> Kind {
        match self.0.as_bytes()[0] {
            b'n' => Kind::Null,
            b'"' => Kind::String,
            b't' | b'f' => Kind::Bool,
            b'[' => Kind::Array,
            b'{' => Kind::Object,
            _ => Kind::Number,
        }
    }

    pub fn is_scalar(self) -> bool {
        self.kind() < Kind::Array
    }

    /// The text between the brackets, if the value is of this kind.
    fn inner(self, kind: Kind) -> &'a str {
        if self.kind() == kind {
            &self.0[1..self.0.len() - 1]
        } else {
            ""
        }
    }

    /// The elements of an array. Other values have none.
    pub fn items(self) -> impl Iterator<Item = Json<'a>> {
        values_in(self.inner(Kind::Array))
    }

    /// The members of an object as they are written. Other values have none.
    pub fn written_members(self) -> impl Iterator<Item = Member<'a>> {
        let mut values = values_in(self.inner(Kind::Object));
        std::iter::from_fn(move || values.next().zip(values.next()))
    }

    /// The members as a `jsonb` has them: sorted by the length and the bytes of their keys, and of equal keys the
    /// last.
    pub fn members(self) -> impl ExactSizeIterator<Item = Member<'a>> {
        let key_at = move |start: u32| {
            let key = values_in(&self.0[start as usize..])
                .next()
                .map(Json::lossy)
                .unwrap_or_default();
            (key.len(), key)
        };
        let mut starts = Vec::from_iter(self.written_members().map(|(key, _)| self.start_of(key) as u32));
        starts.sort_unstable_by(|a, b| key_at(*a).cmp(&key_at(*b)).then(b.cmp(a)));
        starts.dedup_by(|a, b| key_at(*a) == key_at(*b));
        let member_at =
            move |start: u32| first_member(&self.0[start as usize..]).expect("a member starts here");
        starts.into_iter().map(member_at)
    }

    /// The value of the last member with this key.
    pub fn member(self, name: &str) -> Option<Json<'a>> {
        let named = self.written_members().filter(|(key, _)| key.is_string(name));
        named.last().map(|(_, value)| value)
    }

    pub fn is_string(self, content: &str) -> bool {
        self.kind() == Kind::String && self.lossy() == content
    }

    /// The content of a string. It is empty if it has half of a surrogate pair, which no `jsonb` has.
    fn lossy(self) -> Cow<'a, str> {
        self.content().unwrap_or_default()
    }

    /// The content of a string.
    pub fn content(self) -> Result<Cow<'a, str>> {
        match self.inner(Kind::String) {
            plain if !plain.contains('\\') => Ok(plain.into()),
            _ => serde_json::from_str::<String>(self.0)
                .map(Cow::Owned)
                .map_err(invalid),
        }
    }

    /// The content of a string, nothing for `null`, and the text of any other value.
    pub fn unquoted(self) -> Result<Option<Cow<'a, str>>> {
        match self.kind() {
            Kind::Null => Ok(None),
            Kind::String => match self.content()? {
                content if content.contains('\0') => Err(invalid("\\u0000 cannot be converted to text")),
                content => Ok(Some(content)),
            },
            _ => Ok(Some(self.0.into())),
        }
    }

    pub fn number(self) -> Result<Numeric> {
        Numeric::parse(self.0)
    }

    fn start_of(self, part: Json<'a>) -> usize {
        part.0.as_ptr().addr() - self.0.as_ptr().addr()
    }

    /// The `jsonb` that has `new` in the place of one of its parts.
    pub fn replacing(self, part: Json<'a>, new: &str) -> Result<String> {
        let (before, rest) = self.0.split_at(self.start_of(part));
        normalized(&[before, new, &rest[part.0.len()..]].concat())
    }

    /// The text of the value as a `jsonb`.
    pub fn normalized(self, numbers: Numbers) -> Result<String> {
        orion_heap::reserve(self.0.len());
        let mut text = String::with_capacity(self.0.len());
        self.write(0, numbers, &mut |part| text::append(&mut text, part))?;
        Ok(text)
    }

    fn write(self, depth: usize, numbers: Numbers, out: &mut dyn FnMut(&str)) -> Result<()> {
        if depth > DEPTH_MAX {
            let message = format_args!("a jsonb value is nested more than {DEPTH_MAX} deep");
            return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
        }
        let comma = |index: usize| if index == 0 { "" } else { ", " };
        match self.kind() {
            Kind::Number if self.0.len() > 100 || !self.0.bytes().all(|byte| byte.is_ascii_digit()) => {
                out(&numbers(self.number()?)?.to_string())
            }
            Kind::String if self.0.contains('\\') => out(&quoted(&self.unquoted()?.unwrap_or_default())),
            Kind::Null | Kind::Bool | Kind::Number | Kind::String => out(self.0),
            Kind::Array => {
                out("[");
                for (index, item) in self.items().enumerate() {
                    out(comma(index));
                    item.write(depth + 1, numbers, out)?;
                }
                out("]");
            }
            Kind::Object => {
                out("{");
                for (index, (key, value)) in self.members().enumerate() {
                    out(comma(index));
                    key.write(depth, numbers, out)?;
                    out(": ");
                    value.write(depth + 1, numbers, out)?;
                }
                out("}");
            }
        }
        Ok(())
    }

    /// The order of two whole `jsonb` values, in which an empty array comes first.
    pub fn compare(self, other: Json<'_>) -> Ordering {
        let is_filled = |json: Json<'_>| json.kind() != Kind::Array || json.items().next().is_some();
        (is_filled(self).cmp(&is_filled(other))).then_with(|| self.compare_nested(other))
    }

    fn compare_nested(self, other: Json<'_>) -> Ordering {
        fn first(mut orders: impl Iterator<Item = Ordering>) -> Ordering {
            orders.find(|order| order.is_ne()).unwrap_or(Ordering::Equal)
        }
        self.kind().cmp(&other.kind()).then_with(|| match self.kind() {
            _ if self.0 == other.0 => Ordering::Equal,
            Kind::String => self.lossy().cmp(&other.lossy()),
            Kind::Number if let (Ok(left), Ok(right)) = (self.number(), other.number()) => {
                left.compare(&right)
            }
            Kind::Null | Kind::Bool | Kind::Number => self.0.cmp(other.0),
            Kind::Array => (self.items().count().cmp(&other.items().count()))
                .then_with(|| first(self.items().zip(other.items()).map(|(a, b)| a.compare_nested(b)))),
            Kind::Object => {
                let (left, right) = (self.members(), other.members());
                let order = |(a, b): (Member<'_>, Member<'_>)| {
                    a.0.compare_nested(b.0).then_with(|| a.1.compare_nested(b.1))
                };
                (left.len().cmp(&right.len())).then_with(|| first(left.zip(right).map(order)))
            }
        })
    }

    /// The operator `@>` of `jsonb` below the outermost level.
    pub fn contains(self, other: Json<'_>) -> bool {
        match (self.kind(), other.kind()) {
            (Kind::Array, Kind::Array) => other
                .items()
                .all(|item| self.items().any(|own| own.contains(item))),
            (Kind::Object, Kind::Object) => self.has_members_of(other, |own, value| own.contains(value)),
            _ => self.compare_nested(other).is_eq(),
        }
    }

    /// Whether this object has each key of the other, with a value that `fits` the other's.
    pub fn has_members_of(self, other: Json<'_>, fits: fn(Json<'_>, Json<'_>) -> bool) -> bool {
        let mut own = self.members();
        other.members().all(|(key, value)| {
            let name = key.lossy();
            (own.find(|(key, _)| key.is_string(&name))).is_some_and(|(_, own)| fits(own, value))
        })
    }
}

/// A value as a `jsonb`.
impl IntoValue for Json<'_> {
    fn into_value(self) -> Result<Value> {
        self.normalized(Ok).map(Value::Text)
    }
}

/// The text of a `jsonb`.
pub(crate) fn normalized(text: &str) -> Result<String> {
    Json::parse(text)?.normalized(Ok)
}

/// The text of an array of these values.
pub(crate) fn array_of<T: AsRef<str>>(items: impl IntoIterator<Item = T>) -> String {
    let mut array = String::from("[");
    for (index, item) in items.into_iter().enumerate() {
        array.push_str(if index == 0 { "" } else { "," });
        text::append(&mut array, item.as_ref());
    }
    array + "]"
}

/// The text of an object of these keys and values.
pub(crate) fn object_of<T: AsRef<str>>(members: impl IntoIterator<Item = (T, T)>) -> String {
    let mut object = String::from("{");
    for (index, (key, value)) in members.into_iter().enumerate() {
        for part in [
            if index == 0 { "" } else { "," },
            key.as_ref(),
            ":",
            value.as_ref(),
        ] {
            text::append(&mut object, part);
        }
    }
    object + "}"
}

impl AsRef<str> for Json<'_> {
    fn as_ref(&self) -> &str {
        self.0
    }
}

/// The text of an object that has one more member. That replaces an earlier one once the text is normalized.
pub(crate) fn with_member(object: Json<'_>, name: &str, value: &str) -> String {
    let key = quoted(name);
    let members = object.written_members().map(|(key, value)| (key.0, value.0));
    object_of(members.chain([(&*key, value)]))
}

/// The text of an array without one of its elements.
pub(crate) fn without_item(array: Json<'_>, index: usize) -> String {
    array_of(array.items().take(index).chain(array.items().skip(index + 1)))
}

pub(crate) fn quoted(text: &str) -> String {
    // A control character takes six bytes.
    orion_heap::reserve(text.len() + 5 * text.bytes().filter(u8::is_ascii_control).count());
    serde_json::to_string(text).expect("each text has a JSON form")
}

/// Converts a value as `to_json` does.
pub(crate) fn of_value(value: Raw<'_>, ty: Type, zone: &Zone) -> Result<String> {
    let text = || text::output(value, ty, zone);
    Ok(match ty.scalar() {
        _ if value == Raw::Null => "null".to_owned(),
        None => {
            let item = |element: Result<Value>| of_value(raw::raw(&element?), ty.element(), zone);
            text::enclosed("[", array::read(value, ty)?.map(item), ",", "]")?
        }
        Some(Base::Bool) => raw::boolean(value)?.to_string(),
        Some(Base::Json | Base::Jsonb) => text()?.into_owned(),
        Some(Base::Geometry) => crate::shapes::read(value)?.to_json(),
        Some(base) if base.is_number() && !text()?.ends_with("Infinity") => text()?.into_owned(),
        Some(base @ (Base::Timestamp | Base::Timestamptz)) => {
            let text = text()?.replacen(' ', "T", 1);
            let lacks_minutes = base == Base::Timestamptz && text[text.len() - 3..].starts_with(['+', '-']);
            format!("\"{text}{}\"", if lacks_minutes { ":00" } else { "" })
        }
        Some(_) => quoted(&text()?),
    })
}
