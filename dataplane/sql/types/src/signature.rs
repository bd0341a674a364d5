//! The signatures of functions and operators, as in `substr text int4 -> text`.
//!
//! `element` and `array` stand for one common type and its array, `any` for a type of its own, and a last
//! `...` repeats the parameter before it. A capital letter stands for each type of a family in turn.

use crate::{Base, Type};

const FAMILIES: [(char, &[&str]); 7] = [
    ('I', &["int2", "int4", "int8"]),
    ('F', &["float4", "float8"]),
    ('S', &["timestamp", "timestamptz"]),
    ('J', &["json", "jsonb"]),
    ('G', &["geometry", "geography"]),
    ('V', &["vector", "halfvec"]),
    ('W', &["vector", "halfvec", "sparsevec"]),
];

/// The type of a parameter or a result.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Pattern {
    /// This type.
    Exact(Type),
    /// The type that all such parameters have in common.
    Element,
    /// The array of that type.
    Array,
    /// Any type.
    Any,
}

/// The name, the parameters and the result of a function.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Signature {
    /// The name of the function, or the symbol of the operator.
    pub name: String,
    parameters: Vec<Pattern>,
    repeats: bool,
    /// The result.
    pub result: Pattern,
}

/// Returns `text` once for each type of the family that `signature` names, with `$I` and the like replaced.
pub fn expand(signature: &str, text: &str) -> Vec<(Signature, String)> {
    let parse = |text: &str| Signature::parse(text).unwrap_or_else(|| panic!("invalid signature: {text}"));
    match FAMILIES.iter().find(|(letter, _)| signature.contains(*letter)) {
        Some((letter, names)) => {
            let one = |name: &&str| {
                (
                    parse(&signature.replace(*letter, name)),
                    text.replace(&format!("${letter}"), name),
                )
            };
            names.iter().map(one).collect()
        }
        None => vec![(parse(signature), text.to_owned())],
    }
}

impl Signature {
    fn parse(text: &str) -> Option<Signature> {
        let pattern = |word: &str| match word {
            "element" => Some(Pattern::Element),
            "array" => Some(Pattern::Array),
            "any" => Some(Pattern::Any),
            name => Type::parse(name).map(Pattern::Exact),
        };
        let (call, result) = text.rsplit_once(" -> ")?;
        let mut words = call.trim_end_matches(" ...").split(' ');
        Some(Signature {
            name: words.next()?.to_owned(),
            parameters: words.map(pattern).collect::<Option<_>>()?,
            repeats: call.ends_with(" ..."),
            result: pattern(result)?,
        })
    }

    /// The patterns for this many arguments, if the function takes so many.
    pub fn parameters(&self, count: usize) -> Option<impl Iterator<Item = Pattern>> {
        let fits = count == self.parameters.len() || (self.repeats && count > self.parameters.len());
        let last = self.parameters.last().into_iter().cycle();
        fits.then(|| self.parameters.iter().chain(last).copied().take(count))
    }

    /// Whether it takes arguments of these types without a conversion.
    pub(crate) fn takes(&self, types: &[Type]) -> bool {
        let fits = |(pattern, ty): (Pattern, &Type)| match pattern {
            Pattern::Exact(exact) => exact == ty.plain(),
            Pattern::Array => ty.is_array(),
            Pattern::Element => !ty.is_array(),
            Pattern::Any => ty.base != Base::Record,
        };
        self.parameters(types.len())
            .is_some_and(|patterns| patterns.zip(types).all(fits))
    }
}
