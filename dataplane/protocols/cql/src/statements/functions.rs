//! The scalar functions. The result of all but `toJson` is null if an argument is.

use crate::error::{invalid, unsupported};
use crate::row::partition_bytes;
use crate::syntax::Term;
use crate::table::Table;
use crate::types::times::{DAY_MILLIS, EPOCH_DAY, millis_of_uuid, timeuuid};
use crate::types::{Type, from_json, integer, to_json, token};
use jiff::Timestamp;
use orion_graph::Result;
use std::sync::atomic::{AtomicI64, Ordering};

pub(super) struct Function {
    kind: Kind,
    pub takes: Vec<Type>,
    pub gives: Type,
}

#[derive(Clone, Copy, PartialEq)]
enum Kind {
    Token,
    Uuid,
    /// Converts a time, or the present one, to another type.
    Time,
    /// The least or the greatest UUID of a millisecond: its ticks within that, and its last bytes.
    Timeuuid(i64, u8),
    Reinterpret,
    ToJson,
    FromJson,
}

/// The type that a term has wherever it stands, if it has one.
pub(super) fn own_type(term: &Term, table: &Table) -> Result<Option<Type>> {
    Ok(match term {
        Term::Column(name) => Some(table.columns[table.position(name)?].type_.clone()),
        Term::Hint(type_, _) => Some(type_.clone()),
        Term::Call(name, args) => match (name.as_str(), &args[..]) {
            ("count" | "writetime", _) => Some(Type::Bigint),
            ("ttl", _) => Some(Type::Int),
            ("min" | "max" | "sum" | "avg", [only]) => own_type(only, table)?,
            _ => Some(Function::resolve(name, args, None, table)?.gives),
        },
        _ => None,
    })
}

/// Each UUID of this process is later than the one before.
fn unique_ticks(now: Timestamp) -> i64 {
    static LAST: AtomicI64 = AtomicI64::new(0);
    let next = |last: i64| {
        Some(last + 1)
            .filter(|next| (0..10_000_000).contains(&(next - now.as_microsecond() * 10)))
            .unwrap_or(now.as_microsecond() * 10)
    };
    next(LAST.update(Ordering::Relaxed, Ordering::Relaxed, next))
}

impl Function {
    /// `wanted` is the type of the column that receives the result.
    pub fn resolve(name: &str, args: &[Term], wanted: Option<&Type>, table: &Table) -> Result<Function> {
        use Type::{Bigint, Blob, Date, Text, Time, Timestamp, Timeuuid, Uuid};
        let plain = name.replace('_', "");
        let first = || args.first().map_or(Ok(None), |arg| own_type(arg, table));
        let time = || match first()? {
            Some(type_ @ (Timeuuid | Timestamp | Date)) => Ok(vec![type_]),
            _ => invalid(format!(
                "{name}() takes a timeuuid, a timestamp or a date; give a literal or a marker its type, as in (date) ?"
            )),
        };
        let (kind, takes, gives) = match plain.as_str() {
            "token" => (
                Kind::Token,
                table.columns[..table.partition_keys()]
                    .iter()
                    .map(|column| column.type_.clone())
                    .collect(),
                Bigint,
            ),
            "uuid" => (Kind::Uuid, vec![], Uuid),
            "now" | "currenttimeuuid" => (Kind::Time, vec![], Timeuuid),
            "currenttimestamp" => (Kind::Time, vec![], Timestamp),
            "currentdate" => (Kind::Time, vec![], Date),
            "currenttime" => (Kind::Time, vec![], Time),
            "totimestamp" => (Kind::Time, time()?, Timestamp),
            "todate" => (Kind::Time, time()?, Date),
            "tounixtimestamp" => (Kind::Time, time()?, Bigint),
            "mintimeuuid" => (Kind::Timeuuid(0, 0x80), vec![Timestamp], Timeuuid),
            "maxtimeuuid" => (Kind::Timeuuid(9999, 0x7f), vec![Timestamp], Timeuuid),
            "tojson" if let (None, Some(type_)) = (wanted, first()?) => (Kind::ToJson, vec![type_], Text),
            "fromjson" if let Some(type_) = wanted => (Kind::FromJson, vec![Text], type_.clone()),
            _ if let Some(type_) = plain.strip_prefix("blobas").and_then(Type::named) => {
                (Kind::Reinterpret, vec![Blob], type_)
            }
            _ if let Some(type_) = plain.strip_suffix("asblob").and_then(Type::named) => {
                (Kind::Reinterpret, vec![type_], Blob)
            }
            _ => return unsupported(&format!("a function {name}() here")),
        };
        if takes.len() != args.len() {
            return invalid(format!(
                "Invalid number of arguments in call to function {name}: {} required but {} provided",
                takes.len(),
                args.len()
            ));
        }
        Ok(Function { kind, takes, gives })
    }

    pub fn call(&self, args: &[Option<Vec<u8>>], now: Timestamp) -> Result<Option<Vec<u8>>> {
        if self.kind == Kind::ToJson {
            return to_json(&self.takes[0], args[0].as_deref()).map(|json| Some(json.into()));
        }
        let Some(args) = args.iter().map(Option::as_deref).collect::<Option<Vec<_>>>() else {
            return Ok(None);
        };
        let millis = || match self.takes.first() {
            None => now.as_millisecond(),
            Some(Type::Timeuuid) => millis_of_uuid(args[0]),
            Some(Type::Date) => (i64::from(integer(args[0]) as u32) - EPOCH_DAY) * DAY_MILLIS,
            Some(_) => integer(args[0]),
        };
        Ok(Some(match (self.kind, &self.gives) {
            (Kind::Token, _) if partition_bytes(&args).is_empty() => i64::MIN.to_be_bytes().into(),
            (Kind::Token, _) => token(&partition_bytes(&args)).to_be_bytes().into(),
            (Kind::Uuid, _) => uuid::Uuid::new_v4().into_bytes().into(),
            (Kind::Reinterpret, type_) => type_.check(args[0])?,
            (Kind::FromJson | Kind::ToJson, type_) => {
                return from_json(type_, &String::from_utf8_lossy(args[0]));
            }
            _ if args.iter().any(|arg| arg.is_empty()) => return Ok(None),
            (Kind::Timeuuid(ticks, low), _) => {
                timeuuid(millis().wrapping_mul(10_000).wrapping_add(ticks), [low; 8])
            }
            (Kind::Time, Type::Timeuuid) => timeuuid(
                unique_ticks(now),
                (rand::random::<u64>() >> 2 | 1 << 63).to_be_bytes(),
            ),
            (Kind::Time, Type::Date) => ((millis() / DAY_MILLIS + EPOCH_DAY) as u32).to_be_bytes().into(),
            (Kind::Time, Type::Time) => (millis().rem_euclid(DAY_MILLIS) * 1_000_000).to_be_bytes().into(),
            (Kind::Time, _) => millis().to_be_bytes().into(),
        }))
    }
}
