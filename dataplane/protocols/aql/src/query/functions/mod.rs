//! The operators and functions. As in ArangoDB, most convert their arguments. The others give null and a
//! warning for an argument of a wrong type.

mod arrays;
mod dates;
mod objects;
mod operators;
mod strings;

pub(super) use objects::document;

use crate::error::{ARGUMENT_TYPE, NO_FUNCTION, fail};
use orion_graph::{Context, Function, Result, Value};
use std::collections::HashMap;
use std::ops::RangeInclusive;
use std::sync::LazyLock;

/// As in ArangoDB, later warnings are dropped.
const WARNINGS_MAX: usize = 10;

const MANY: usize = usize::MAX;

/// The numbers of arguments that a function takes, and its code.
type Builtin = (RangeInclusive<usize>, Function);

/// Makes a table of functions. Each has patterns for the arguments that it takes. The compiler's own helpers
/// have names that start with `#`.
macro_rules! functions {
    ($context:ident; $($($name:literal)|+ ($counts:expr) { $($pattern:pat $(if $guard:expr)? => $result:expr),+ $(,)? })*) => {
        pub(super) const ALL: &[(&[&str], super::Builtin)] = &[$((&[$($name),+], ($counts, |$context, args| {
            #[allow(unreachable_patterns, reason = "some functions take all arguments")]
            match args {
                $($pattern $(if $guard)? => Ok(orion_graph::Value::from($result)),)+
                _ => Ok(super::mismatch($context, [$($name),+][0])),
            }
        }))),*];
    };
}
use functions;

pub(super) fn named(name: &str) -> Result<&'static Builtin> {
    static BY_NAME: LazyLock<HashMap<&str, &Builtin>> = LazyLock::new(|| {
        let all = [
            arrays::ALL,
            dates::ALL,
            objects::ALL,
            operators::ALL,
            strings::ALL,
        ]
        .into_iter()
        .flatten();
        all.flat_map(|(names, builtin)| names.iter().map(move |name| (*name, builtin)))
            .collect()
    });
    BY_NAME.get(name).map_or_else(
        || {
            fail(
                NO_FUNCTION,
                format!("usage of unknown function '{name}()'; Orion has only the common ones"),
            )
        },
        |builtin| Ok(*builtin),
    )
}

/// Returns null.
pub(super) fn warn(context: &mut Context<'_>, number: u16, message: &str) -> Value {
    context
        .warnings
        .extend((context.warnings.len() < WARNINGS_MAX).then(|| (number, message.to_owned())));
    Value::Null
}

fn mismatch(context: &mut Context<'_>, name: &str) -> Value {
    warn(
        context,
        ARGUMENT_TYPE,
        &format!("invalid argument type in call to function '{name}()'"),
    )
}

/// Whether an optional first argument is there and true.
fn flag(rest: &[Value]) -> bool {
    rest.first().is_some_and(crate::value::truth)
}
