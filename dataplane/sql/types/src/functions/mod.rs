//! The functions and operators that SQLite lacks, or defines differently.
//!
//! A name that starts with an underscore is a helper of the translator. Those that start with `_my_` serve
//! MySQL's dialect.

mod arrays;
mod clocks;
mod crypto;
mod formatting;
mod jsons;
mod mysql;
mod networks;
mod numbers;
mod patterns;
mod search;
mod strings;
mod times;
mod vectors;

pub use patterns::like_to_glob;
pub use strings::quote_identifier;

use crate::cast::{self, Context};
use crate::json::Json;
use crate::mysql::Strictness;
use crate::numeric::Numeric;
use crate::raw::{self, IntoValue};
use crate::signature::{self, Signature};
use crate::time::{Interval, Local};
use crate::{Error, Raw, Result, Type, Value, Zone, array, state, text};
use std::borrow::Cow;
use std::collections::BTreeMap;
use std::sync::LazyLock;

/// LIMIT: the size of a result that can be much larger than the arguments. SQLite's limit applies only later.
const RESULT_BYTES_MAX: usize = 32 << 20;

type Run = fn(&Call<'_>) -> Result<Value>;

#[derive(Clone, Copy)]
struct Function {
    signature: &'static str,
    /// Whether a NULL among the arguments makes the result NULL.
    is_strict: bool,
    run: Run,
}

const fn strict(signature: &'static str, run: Run) -> Function {
    Function {
        signature,
        is_strict: true,
        run,
    }
}

const fn lax(signature: &'static str, run: Run) -> Function {
    Function {
        is_strict: false,
        ..strict(signature, run)
    }
}

static HELPERS: &[Function] = &[
    strict("_cast any -> any", |call| call.converted(Context::Explicit)),
    strict("_assign any -> any", |call| call.converted(Context::Assignment)),
    strict("_load any -> any", |call| {
        cast::load(call.arguments[0], call.types[0])
    }),
    strict("_store numeric -> numeric", |call| {
        cast::store(call.arguments[0], call.result)
    }),
    strict("_nearest numeric -> numeric", |call| {
        Ok(call.numeric(0)?.stored().0)
    }),
    lax("_required text any -> any", |call| match call.arguments[1] {
        Raw::Null => Err(Error::new(state::NOT_NULL_VIOLATION, call.text(0)?)),
        value => raw::owned(value),
    }),
    // Returns its last argument, unless the first one is true. The second one is a message with its code.
    lax("_unless bool text any -> any", |call| match call.arguments[0] {
        Raw::Integer(1) => {
            Err(Error::from_sqlite(call.text(1)?).unwrap_or_else(|| Error::invalid_argument("refused")))
        }
        _ => raw::owned(call.arguments[2]),
    }),
    strict("_type_name oid int4 -> text", |call| {
        let ty = u32::try_from(call.integer(0)?).ok().and_then(Type::of_oid);
        let modifier = i32::try_from(call.integer(1)?).unwrap_or(-1).max(-1);
        ty.map_or("???".to_owned(), |ty| Type { modifier, ..ty }.sql_name())
            .into_value()
    }),
    strict("to_regtype text -> regtype", |call| {
        Type::parse(call.text(0)?)
            .map(|ty| i64::from(ty.oid()))
            .into_value()
    }),
];

static RECENT: [&[Function]; 14] = [
    arrays::RECENT,
    jsons::RECENT,
    clocks::FUNCTIONS,
    patterns::RECENT,
    strings::RECENT,
    crypto::FUNCTIONS,
    networks::FUNCTIONS,
    search::FUNCTIONS,
    vectors::FUNCTIONS,
    mysql::calendar::FUNCTIONS,
    mysql::documents::FUNCTIONS,
    mysql::encodings::FUNCTIONS,
    mysql::lists::FUNCTIONS,
    mysql::search::FUNCTIONS,
];

/// Whether a definition can use a function only from format level 7 on.
pub fn is_recent(name: &str, types: &[Type]) -> bool {
    let is_it = |(signature, function): &(Signature, Function)| {
        signature.takes(types)
            && RECENT
                .iter()
                .copied()
                .flatten()
                .any(|recent| recent.signature == function.signature)
    };
    FUNCTIONS.get(name).is_some_and(|all| all.iter().any(is_it))
}

static FUNCTIONS: LazyLock<BTreeMap<String, Vec<(Signature, Function)>>> = LazyLock::new(|| {
    let tables = [
        HELPERS,
        numbers::FUNCTIONS,
        strings::FUNCTIONS,
        patterns::FUNCTIONS,
        times::FUNCTIONS,
        formatting::FUNCTIONS,
        jsons::FUNCTIONS,
        arrays::FUNCTIONS,
        mysql::numbers::FUNCTIONS,
        mysql::strings::FUNCTIONS,
        mysql::times::FUNCTIONS,
        mysql::jsons::FUNCTIONS,
    ];
    let mut functions = BTreeMap::<_, Vec<_>>::new();
    for function in tables.into_iter().chain(RECENT).flatten() {
        for (signature, _) in signature::expand(function.signature, "") {
            functions
                .entry(signature.name.clone())
                .or_default()
                .push((signature, *function));
        }
    }
    functions
});

/// The signatures of all functions.
pub fn signatures() -> impl Iterator<Item = &'static Signature> {
    FUNCTIONS.values().flatten().map(|(signature, _)| signature)
}

/// A function with the types of one call.
pub(crate) struct Bound {
    function: Function,
    types: Vec<Type>,
    result: Type,
    zone: Zone,
    strictness: Strictness,
    regex: patterns::Cache,
}

impl Bound {
    /// Reads a text such as `date_trunc text timestamptz timestamptz @Europe/Berlin`. A last `!` stands for
    /// MySQL's strict mode.
    pub fn new(text: &str) -> Result<Bound> {
        let (text, strictness) = match text.strip_suffix(" !") {
            Some(text) => (text, Strictness::Strict),
            None => (text, Strictness::Lenient),
        };
        let (call, zone) = match text.rsplit_once(" @") {
            Some((call, zone)) => (call, Zone::of_setting(zone)?),
            None => (text, Zone::default()),
        };
        let find = || {
            let mut words = call.split(' ');
            let candidates = FUNCTIONS.get(words.next()?)?;
            let mut types = words.map(Type::parse).collect::<Option<Vec<_>>>()?;
            let result = types.pop()?;
            let (_, function) = candidates.iter().find(|(signature, _)| signature.takes(&types))?;
            Some(Bound {
                function: *function,
                types,
                result,
                zone,
                strictness,
                regex: patterns::Cache::default(),
            })
        };
        let unknown = || format!("pg() has no function \"{}\"", crate::error::excerpt(text));
        find().ok_or_else(|| Error::new(state::UNDEFINED_FUNCTION, unknown()))
    }

    pub fn call(&self, arguments: &[Raw<'_>]) -> Result<Value> {
        if arguments.len() != self.types.len() {
            return Err(Error::new(
                state::UNDEFINED_FUNCTION,
                "pg() has the wrong number of arguments",
            ));
        }
        if self.function.is_strict && arguments.contains(&Raw::Null) {
            return Ok(Value::Null);
        }
        // SQLite passes one value any number of times without a copy.
        let length = |argument: &Raw<'_>| argument.as_bytes().map_or(0, <[u8]>::len);
        orion_heap::reserve(arguments.iter().map(length).sum());
        (self.function.run)(&Call {
            bound: self,
            arguments,
        })
    }
}

/// The arguments of one call.
struct Call<'a> {
    bound: &'a Bound,
    arguments: &'a [Raw<'a>],
}

impl std::ops::Deref for Call<'_> {
    type Target = Bound;

    fn deref(&self) -> &Bound {
        self.bound
    }
}

impl<'a> Call<'a> {
    /// Whether the call has this argument, and it is not NULL.
    fn has(&self, index: usize) -> bool {
        self.arguments.get(index).is_some_and(|value| *value != Raw::Null)
    }

    fn integer(&self, index: usize) -> Result<i64> {
        cast::in_range(raw::integer(self.arguments[index])?, self.types[index].base)
    }

    fn boolean(&self, index: usize) -> Result<bool> {
        raw::boolean(self.arguments[index])
    }

    fn float(&self, index: usize) -> Result<f64> {
        raw::float(self.arguments[index])
    }

    fn numeric(&self, index: usize) -> Result<Numeric> {
        Numeric::read(self.arguments[index])
    }

    fn text(&self, index: usize) -> Result<&'a str> {
        raw::string(self.arguments[index])
    }

    /// An argument that may be absent.
    fn text_or(&self, index: usize, default: &'a str) -> Result<&'a str> {
        if self.has(index) {
            self.text(index)
        } else {
            Ok(default)
        }
    }

    fn bytes(&self, index: usize) -> Result<&'a [u8]> {
        raw::bytes(self.arguments[index])
    }

    fn time(&self, index: usize) -> Result<Local> {
        Local::read(self.arguments[index], self.types[index].base)
    }

    fn interval(&self, index: usize) -> Result<Interval> {
        Interval::read(self.arguments[index])
    }

    fn json(&self, index: usize) -> Result<Json<'a>> {
        Json::parse(self.text(index)?)
    }

    fn jsonb(&self, index: usize) -> Result<Json<'a>> {
        Json::parse_jsonb(self.text(index)?)
    }

    /// The elements of an array. NULL has none.
    fn elements(&self, index: usize) -> Result<impl Iterator<Item = Result<Value>> + use<'a>> {
        let (array, ty) = (self.arguments[index], self.types[index]);
        let elements = self.has(index).then(|| array::read(array, ty)).transpose()?;
        Ok(elements.into_iter().flatten())
    }

    /// An argument in its text format.
    fn output(&self, index: usize) -> Result<Option<Cow<'a, str>>> {
        let output = || text::output(self.arguments[index], self.types[index], &self.zone);
        self.has(index).then(output).transpose()
    }

    fn converted(&self, context: Context) -> Result<Value> {
        cast::convert(self.arguments[0], self.types[0], self.result, context, &self.zone)
    }

    /// Returns an array of the result's type.
    fn array_of<T: IntoValue>(&self, elements: impl IntoIterator<Item = T>) -> Result<Value> {
        array::write(elements.into_iter().map(T::into_value), self.result)
    }
}

/// Checks that a result may have this size, before it is made.
fn check_size(bytes: usize) -> Result<()> {
    if bytes > RESULT_BYTES_MAX {
        let message = "the result of a function is too large";
        return Err(Error::new(state::PROGRAM_LIMIT_EXCEEDED, message));
    }
    orion_heap::reserve(bytes);
    Ok(())
}
