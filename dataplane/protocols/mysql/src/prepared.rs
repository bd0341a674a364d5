//! A prepared statement, and the parameters of its executions.
//!
//! A statement is translated for the types of the values that it gets, as if they were literals.

use crate::rows::code;
use crate::variables::Typed;
use crate::wire::Fields;
use bytes::Bytes;
use orion_api::Value;
use orion_sql_compiler::mysql::{Command, Script, Slot, Statement};
use orion_sql_executor::{Charge, Error, Memory, state};
use orion_sql_types::Raw;
use orion_sql_types::mysql::{Class, Strictness, convert};
use std::collections::BTreeMap;

/// The approximate size of a statement or of a piece of long data, without its text.
const OVERHEAD_BYTES: usize = 512;

const UNSIGNED: u8 = 0x80;

type LongData = (Vec<u8>, Vec<Charge>);

pub(crate) struct Prepared {
    pub statement: Statement,
    pub command: Command,
    pub parameters: u16,
    /// The code and the flags of each parameter's type. A client sends them only when they change.
    types: Bytes,
    /// The values that have come before the execution, or why they could not be kept.
    long_data: Result<BTreeMap<usize, LongData>, Error>,
    _charge: Charge,
}

impl Prepared {
    pub fn new(statement: Statement, command: Command, memory: &Memory) -> Result<Prepared, Error> {
        let (count, too_many) = (
            statement
                .slots
                .iter()
                .filter(|it| **it == Slot::Parameter)
                .count(),
            |_| {
                Error::new(
                    state::PROGRAM_LIMIT_EXCEEDED,
                    "Prepared statement contains too many placeholders",
                )
            },
        );
        Ok(Prepared {
            _charge: memory
                .charge(OVERHEAD_BYTES + 2 * statement.text.len() + size_of_val(&statement.slots[..]))?,
            command,
            parameters: count.try_into().map_err(too_many)?,
            statement,
            types: Bytes::new(),
            long_data: Ok(BTreeMap::new()),
        })
    }

    pub fn reset(&mut self) {
        self.long_data = Ok(BTreeMap::new());
    }

    /// Handles COM_STMT_SEND_LONG_DATA. It has no reply, so the next execution reports a lack of memory.
    pub fn append(&mut self, mut message: Fields, memory: &Memory) -> Result<(), Error> {
        let index = message.integer(2)? as usize;
        match (
            &mut self.long_data,
            memory.charge(OVERHEAD_BYTES + message.0.len()),
        ) {
            (Ok(values), Ok(charge)) => {
                let (bytes, charges) = values.entry(index).or_default();
                bytes.extend_from_slice(&message.0);
                charges.push(charge);
            }
            (long_data, Err(error)) => *long_data = Err(error),
            (Err(_), Ok(_)) => {}
        }
        Ok(())
    }

    /// Reads COM_STMT_EXECUTE after the statement's id. A request for a cursor gets all rows at once, as
    /// MySQL may.
    pub fn bind(&mut self, mut message: Fields) -> Result<Vec<Typed>, Error> {
        let (mut long_data, count) = (
            std::mem::replace(&mut self.long_data, Ok(BTreeMap::new()))?,
            u64::from(self.parameters),
        );
        message.bytes(5)?;
        let nulls = message.bytes(count.div_ceil(8))?;
        if count > 0 && message.integer(1)? != 0 {
            self.types = Bytes::copy_from_slice(&message.bytes(2 * count)?);
        }
        if self.types.len() as u64 != 2 * count {
            return Err(Error::protocol(
                "Malformed communication packet: the parameters have no types",
            ));
        }
        let parameter = |(index, &[code, flags]): (usize, &[u8; 2])| match long_data.remove(&index) {
            Some((bytes, _)) => Ok(string(bytes.into(), code)),
            None if nulls[index / 8] >> (index % 8) & 1 == 1 => Ok(Typed::NULL),
            None => value(&mut message, code, flags),
        };
        self.types
            .as_chunks()
            .0
            .iter()
            .enumerate()
            .map(parameter)
            .collect()
    }
}

pub(crate) fn several_statements() -> Error {
    Error::syntax(
        "the text has several statements, which this connection or command does not allow; nothing was run",
    )
}

/// Returns the next statement, its class, and the rest of the script.
pub(crate) fn parse(
    mut script: Script<'_>,
) -> Result<(Statement, Result<Command, Error>, Script<'_>), Error> {
    let statement = script.take()?;
    let command = Command::parse(&statement.text).map_err(Error::from);
    Ok((statement, command, script))
}

/// Some drivers send binary data as a string.
fn string(bytes: Bytes, code: u8) -> Typed {
    match std::str::from_utf8(&bytes) {
        Ok(text) if !(code::TINY_BLOB..=code::BLOB).contains(&code) && !text.contains('\0') => {
            Typed::of(Value::Text(text.to_owned()))
        }
        _ => Typed::of(Value::Blob(bytes.to_vec().into())),
    }
}

fn parsed(text: &[u8], class: Class) -> Result<Typed, Error> {
    let places = text.iter().skip_while(|it| **it != b'.').skip(1).count();
    let is_plain = !text.iter().any(u8::is_ascii_alphabetic);
    let ty = class.ty().with_places(is_plain.then_some(places as u32));
    let value = convert(Raw::Text(text), Class::Text.ty(), ty, Strictness::Strict)?;
    Ok(Typed { value, ty })
}

fn value(message: &mut Fields, code: u8, flags: u8) -> Result<Typed, Error> {
    let real = |real: f64| match real.is_finite() {
        true => Ok(Typed::of(Value::Real(real))),
        false => Err(Error::unsupported("NaN and infinity are not supported")),
    };
    match code {
        _ if let Some(bytes) = code::integer_bytes(code) => {
            let (bits, unused) = (message.integer(bytes as u64)?, 64 - 8 * bytes);
            match (flags & UNSIGNED, i64::try_from(bits)) {
                (0, _) => Ok(Typed::of(Value::Integer(
                    (bits << unused).cast_signed() >> unused,
                ))),
                (_, Ok(integer)) => Ok(Typed::of(Value::Integer(integer))),
                (_, Err(_)) => parsed(bits.to_string().as_bytes(), Class::Decimal),
            }
        }
        code::NULL => Ok(Typed::NULL),
        code::FLOAT => real(f32::from_bits(message.integer(4)? as u32).into()),
        code::DOUBLE => real(f64::from_bits(message.integer(8)?)),
        code::OLD_DECIMAL | code::DECIMAL => parsed(&message.counted()?, Class::Decimal),
        code::DATE | code::DATETIME | code::TIMESTAMP | code::TIME => {
            // The parts that are zero at the end are left out.
            let mut parts = Fields(message.counted()?);
            if code != code::TIME && parts.0.iter().all(|byte| *byte == 0) {
                return Ok(Typed::of(Value::Text("0000-00-00 00:00:00".to_owned())));
            }
            let mut next = |bytes| parts.integer(bytes).unwrap_or(0);
            let (start, class) = match code {
                code::TIME if next(1) + next(4) > 0 => {
                    return Err(Error::unsupported("a time outside one day is not supported"));
                }
                code::TIME => (String::new(), Class::Time),
                _ => (
                    format!("{:04}-{}-{} ", next(2), next(1), next(1)),
                    if code == code::DATE {
                        Class::Date
                    } else {
                        Class::Datetime
                    },
                ),
            };
            let clock = format!("{start}{}:{}:{}", next(1), next(1), next(1));
            let fraction = Some(next(4)).filter(|it| *it > 0).map(|it| format!(".{it:06}"));
            parsed((clock + &fraction.unwrap_or_default()).as_bytes(), class)
        }
        code::VARCHAR | code::BIT | code::JSON.. => Ok(string(message.counted()?, code)),
        _ => Err(Error::protocol(format!(
            "Malformed communication packet: a parameter has the type {code}"
        ))),
    }
}
