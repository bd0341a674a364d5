//! The functions and operators, and the choice among those of one name by the rules in chapter 10 of
//! PostgreSQL's manual.

use crate::postgres::coerce::common_type;
use orion_sql_types::cast::{self, Context};
use orion_sql_types::signature::{self, Pattern, Signature};
use orion_sql_types::{Base, Category, Error, Result, Type, functions, state};
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// What the body of a definition is. `functions.txt` describes each kind.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    /// A function of `orion-sql-types`, which has no body here.
    Runtime,
    Sqlite,
    Macro,
    Aggregate,
    Summary,
    Window,
    Rows,
    Table,
    Refused,
}

pub(crate) struct Definition {
    pub signature: Signature,
    pub kind: Kind,
    pub is_volatile: bool,
    pub body: String,
}

pub(crate) static DEFINITIONS: LazyLock<BTreeMap<String, Vec<Definition>>> = LazyLock::new(|| {
    let kinds = [
        ("sqlite", Kind::Sqlite),
        ("volatile", Kind::Sqlite),
        ("macro", Kind::Macro),
        ("aggregate", Kind::Aggregate),
        ("summary", Kind::Summary),
        ("window", Kind::Window),
        ("rows", Kind::Rows),
        ("table", Kind::Table),
        ("refused", Kind::Refused),
    ];
    let mut all: Vec<_> = functions::signatures()
        .map(|it| (it.clone(), Kind::Runtime, false, String::new()))
        .collect();
    let text = [
        include_str!("../postgres/functions.txt"),
        include_str!("../postgres/extensions.txt"),
        include_str!("../mysql/analyze/functions.txt"),
        include_str!("../mysql/analyze/extensions.txt"),
        include_str!("../postgres/catalog/functions.txt"),
    ]
    .concat()
    .replace("\n  ", " ");
    for line in text
        .lines()
        .filter(|line| !line.is_empty() && !line.starts_with('#'))
    {
        let (head, body) = line.split_once(" = ").unwrap_or((line, ""));
        let (word, signature) = head.split_once(' ').expect("a definition starts with its kind");
        let (_, kind) = kinds
            .iter()
            .find(|(name, _)| *name == word)
            .expect("the kind is known");
        all.extend(
            signature::expand(signature, body)
                .into_iter()
                .map(|(signature, body)| (signature, *kind, word == "volatile", body)),
        );
    }
    let mut definitions = BTreeMap::<_, Vec<_>>::new();
    for (signature, kind, is_volatile, body) in all {
        let named = definitions.entry(signature.name.clone()).or_default();
        // Stored views may still call the function that a definition here replaces.
        named.retain(|own: &Definition| own.kind != Kind::Runtime || own.signature != signature);
        named.push(Definition {
            signature,
            kind,
            is_volatile,
            body,
        });
    }
    definitions
});

/// A definition with the types that it has for one call.
pub(crate) struct Choice {
    pub definition: &'static Definition,
    pub parameters: Vec<Type>,
    pub result: Type,
    patterns: Vec<Pattern>,
}

impl Choice {
    fn new(definition: &'static Definition, types: &[Type]) -> Option<Choice> {
        let patterns: Vec<Pattern> = definition.signature.parameters(types.len())?.collect();
        let mut elements = Vec::new();
        for (pattern, ty) in patterns.iter().zip(types).filter(|(_, ty)| !ty.is(Base::Unknown)) {
            match pattern {
                Pattern::Array if ty.is_array() => elements.push(ty.element().plain()),
                Pattern::Array => return None,
                Pattern::Element => elements.push(ty.plain()),
                Pattern::Exact(_) | Pattern::Any => {}
            }
        }
        let element = common_type(&elements, "").ok()?;
        let resolve = |pattern: Pattern, given: Type| match pattern {
            Pattern::Exact(ty) => Some(ty),
            Pattern::Element => Some(element),
            Pattern::Array if given.is_array() && given.base == element.base => Some(given.plain()),
            Pattern::Array => element.array(),
            Pattern::Any => Some(if given.is(Base::Unknown) {
                Base::Text.ty()
            } else {
                given
            }),
        };
        let convertible = |(pattern, given): (&Pattern, &Type)| {
            resolve(*pattern, *given)
                .filter(|to| to == given || cast::context(*given, *to) == Some(Context::Implicit))
        };
        Some(Choice {
            definition,
            parameters: patterns
                .iter()
                .zip(types)
                .map(convertible)
                .collect::<Option<_>>()?,
            result: resolve(definition.signature.result, Base::Unknown.ty())?,
            patterns,
        })
    }

    fn exact(&self, index: usize) -> Option<Type> {
        match self.patterns[index] {
            Pattern::Exact(ty) => Some(ty),
            _ => None,
        }
    }

    /// How many of the known types it takes as they are or, if `or_preferred`, as their preferred type.
    fn matches(&self, types: &[Type], or_preferred: bool) -> usize {
        let is_match = |(index, ty): &(usize, &Type)| {
            let is_preferred = |to: Type| or_preferred && to.is_preferred() && to.category() == ty.category();
            self.exact(*index)
                .is_some_and(|to| to == ty.plain() || is_preferred(to))
        };
        types.iter().enumerate().filter(is_match).count()
    }
}

fn keep_best(choices: &mut Vec<Choice>, score: &dyn Fn(&Choice) -> usize) {
    let best = choices.iter().map(score).max();
    choices.retain(|choice| Some(score(choice)) == best);
}

pub(crate) fn choose(name: &str, types: &[Type]) -> Result<Choice> {
    let is_operator = !name.starts_with(|it: char| it.is_alphabetic() || it == '_');
    let described = || match &types.iter().map(|ty| ty.plain().sql_name()).collect::<Vec<_>>()[..] {
        [left, right] if is_operator => format!("the operator {left} {name} {right}"),
        names => format!(
            "the {} {name}({})",
            if is_operator { "operator" } else { "function" },
            names.join(", ")
        ),
    };
    let Some(definitions) = DEFINITIONS.get(name) else {
        return Err(Error::unsupported(
            match crate::postgres::session::signature(name, types.len()) {
                Some(_) => format!("{name}() other than as a whole item of a SELECT without FROM"),
                None => described(),
            },
        ));
    };
    let mut choices: Vec<Choice> = definitions
        .iter()
        .filter_map(|it| Choice::new(it, types))
        .collect();
    let known: Vec<Type> = types
        .iter()
        .filter(|ty| !ty.is(Base::Unknown))
        .map(|ty| ty.plain())
        .collect();
    if let ([other], 2, true) = (&known[..], types.len(), is_operator) {
        keep_best(&mut choices, &|choice| {
            usize::from(choice.matches(&[*other, *other], false) == 2)
        });
    }
    keep_best(&mut choices, &|choice| choice.matches(types, false));
    keep_best(&mut choices, &|choice| choice.matches(types, true));
    for index in (0..types.len()).filter(|index| types[*index].is(Base::Unknown)) {
        let category = |choice: &Choice| choice.exact(index).map_or(Category::Pseudo, Type::category);
        keep_best(&mut choices, &|choice| {
            usize::from(category(choice) == Category::String)
        });
        if choices
            .windows(2)
            .all(|pair| category(&pair[0]) == category(&pair[1]))
        {
            keep_best(&mut choices, &|choice| {
                usize::from(choice.exact(index).is_some_and(Type::is_preferred))
            });
        }
    }
    if let Some(only) = known.first().filter(|first| known.iter().all(|ty| ty == *first)) {
        keep_best(&mut choices, &|choice| {
            usize::from(Choice::new(choice.definition, &vec![*only; types.len()]).is_some())
        });
    }
    match (choices.pop(), choices.is_empty()) {
        (Some(choice), true) if choice.definition.kind == Kind::Refused => {
            Err(Error::unsupported(described()))
        }
        (Some(choice), true) => Ok(choice),
        (Some(_), false) => Err(Error::new(
            state::AMBIGUOUS_FUNCTION,
            format_args!("{} is not unique; add a cast", described()),
        )),
        (None, _) if types.iter().any(|ty| ty.is(Base::Dynamic)) => Err(super::compare::untyped()),
        (None, _) => Err(Error::new(
            state::UNDEFINED_FUNCTION,
            format_args!("{} does not exist, or is not supported", described()),
        )),
    }
}

/// The signatures that are not refused, each with whether it needs OVER. Those of table functions are left
/// out.
#[cfg(test)]
pub(crate) fn signatures() -> impl Iterator<Item = (&'static Signature, bool)> {
    let definitions = DEFINITIONS
        .values()
        .flatten()
        .filter(|it| !matches!(it.kind, Kind::Refused | Kind::Table));
    definitions.map(|it| (&it.signature, it.kind == Kind::Window))
}
