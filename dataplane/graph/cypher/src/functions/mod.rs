//! The operators and functions. Unless one says otherwise, its result is null if an argument is.

mod collections;
mod numbers;
mod operators;
mod strings;
mod temporal;

pub use collections::element_id;
pub(crate) use collections::property;
pub(crate) use numbers::vector;

use crate::Type;
use crate::parser::unsupported;
use orion_graph::{Function, Kind, Result, Value};
use std::collections::HashMap;
use std::sync::LazyLock;

/// Neo4j has the functions whose names start so.
const MISSING: [&str; 8] = [
    "point",
    "apoc.",
    "gds.",
    "genai.",
    "graph.",
    "db.",
    "normalize",
    "valuetype",
];

/// An operator or a function. The compiler's own helpers have names that start with `#`.
#[derive(Clone, Copy)]
pub(crate) struct Builtin {
    pub name: &'static str,
    /// The types of its arguments.
    pub takes: &'static [Type],
    /// How many of them it needs.
    pub least: usize,
    pub gives: Type,
    pub run: Function,
}

/// Makes a table of [`Builtin`]s. The optional arguments follow a semicolon.
macro_rules! builtins {
    ($($($name:literal)|+ ($($needed:expr),* $(; $($optional:expr),*)?) -> $gives:expr => $run:expr;)*) => {
        pub(super) const ALL: &[(&[&str], super::Builtin)] = &[$((
            &[$($name),+],
            super::Builtin {
                name: [$($name),+][0],
                takes: &[$($needed,)* $($($optional,)*)?],
                least: <[crate::Type]>::len(&[$($needed),*]),
                gives: $gives,
                run: $run,
            },
        )),*];
    };
}
use builtins;

/// The operator with this text, or the function with this name in lower case.
pub(crate) fn named(name: &str) -> Result<&'static Builtin> {
    static BY_NAME: LazyLock<HashMap<&str, &Builtin>> = LazyLock::new(|| {
        let all = [
            collections::ALL,
            numbers::ALL,
            operators::ALL,
            strings::ALL,
            temporal::ALL,
        ]
        .into_iter()
        .flatten();
        all.flat_map(|(names, builtin)| names.iter().map(move |name| (*name, builtin)))
            .collect()
    });
    match BY_NAME.get(name) {
        Some(builtin) => Ok(builtin),
        None if MISSING.iter().any(|start| name.starts_with(start)) || name.ends_with(".realtime") => {
            unsupported(&format!("the function {name}()"))
        }
        None => Kind::Syntax.fail(format!("there is no function {name}()")),
    }
}

/// The result for arguments that a function has no case for.
fn otherwise(args: &[Value]) -> Result<Value> {
    if args.iter().any(Value::is_null) {
        return Ok(Value::Null);
    }
    let types = Vec::from_iter(args.iter().map(Value::type_name)).join(" and ");
    Kind::Type.fail(format!("a function or an operator cannot take {types}"))
}

/// A function of the arguments that fit one of these patterns.
macro_rules! cases {
    ($($context:ident:)? $([$($pattern:tt)*] $(if $guard:expr)? => $result:expr),+ $(,)?) => {
        |_context, args| {
            $(let $context = _context;)?
            match args {
                $([$($pattern)*] $(if $guard)? => Ok(orion_graph::Value::from($result)),)+
                _ => super::otherwise(args),
            }
        }
    };
}
use cases;
