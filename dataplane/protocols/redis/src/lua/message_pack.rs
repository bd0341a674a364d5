//! `cmsgpack.pack` and `cmsgpack.unpack`. Each side of them is a table of values, whose field `n` is their
//! number.

use super::{DEPTH_MAX, check_size, indexes};
use mlua::{Error, ExternalResult, Lua, LuaString, Table, Value};
use rmp::{Marker, encode};

/// As in Redis, a table that is nested deeper becomes nil.
const PACKED_DEPTH_MAX: usize = 16;

pub(super) fn pack(lua: &Lua, values: Table) -> mlua::Result<LuaString> {
    let mut packed = Vec::new();
    for index in 1..=values.raw_get::<i64>("n")? {
        put(&mut packed, values.raw_get(index)?, 0)?;
    }
    lua.create_string(packed)
}

fn put(packed: &mut Vec<u8>, value: Value, depth: usize) -> mlua::Result<()> {
    match value {
        Value::Boolean(flag) => encode::write_bool(packed, flag).into_lua_err()?,
        Value::Integer(integer) => drop(encode::write_sint(packed, integer).into_lua_err()?),
        // This is a negative zero.
        Value::Number(0.0) => packed.push(0),
        Value::Number(number) if f64::from(number as f32) == number => {
            encode::write_f32(packed, number as f32).into_lua_err()?;
        }
        Value::Number(number) => encode::write_f64(packed, number).into_lua_err()?,
        Value::String(text) => {
            let bytes = text.as_bytes();
            encode::write_str_len(packed, bytes.len() as u32).into_lua_err()?;
            packed.extend_from_slice(&bytes);
        }
        Value::Table(table) if depth < PACKED_DEPTH_MAX => match indexes(&table)? {
            Some((count, length)) if count == length => {
                encode::write_array_len(packed, length as u32).into_lua_err()?;
                (1..=length).try_for_each(|index| put(packed, table.raw_get(index)?, depth + 1))?;
            }
            _ => {
                encode::write_map_len(packed, table.pairs::<Value, Value>().count() as u32).into_lua_err()?;
                for pair in table.pairs() {
                    let (key, value) = pair?;
                    put(packed, key, depth + 1)?;
                    put(packed, value, depth + 1)?;
                }
            }
        },
        _ => encode::write_nil(packed).into_lua_err()?,
    }
    check_size(packed)
}

pub(super) fn unpack(lua: &Lua, packed: LuaString) -> mlua::Result<Table> {
    let (bytes, values, mut count) = (packed.as_bytes(), lua.create_table()?, 0);
    let mut reader = Reader(lua, &bytes);
    while !reader.1.is_empty() {
        count += 1;
        values.raw_seti(count, reader.value(0)?)?;
    }
    values.raw_set("n", count)?;
    Ok(values)
}

struct Reader<'a>(&'a Lua, &'a [u8]);

impl<'a> Reader<'a> {
    fn take(&mut self, bytes: u64) -> mlua::Result<&'a [u8]> {
        let taken = self.1.split_off(..bytes as usize);
        taken.ok_or_else(|| Error::runtime("the MessagePack data is cut short"))
    }

    fn unsigned(&mut self, bytes: u64) -> mlua::Result<u64> {
        Ok(self
            .take(bytes)?
            .iter()
            .fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn value(&mut self, depth: usize) -> mlua::Result<Value> {
        use Marker::*;
        let marker = Marker::from_u8(self.unsigned(1)? as u8);
        // A number, or the length of what follows.
        let head = match marker {
            FixPos(head) | FixStr(head) | FixArray(head) | FixMap(head) => head.into(),
            U8 | I8 | Str8 => self.unsigned(1)?,
            U16 | I16 | Str16 | Array16 | Map16 => self.unsigned(2)?,
            U32 | I32 | F32 | Str32 | Array32 | Map32 => self.unsigned(4)?,
            U64 | I64 | F64 => self.unsigned(8)?,
            _ => 0,
        };
        Ok(match marker {
            Null => Value::Nil,
            True | False => Value::Boolean(marker == True),
            FixPos(_) | U8 | U16 | U32 | U64 => Value::Number(head as f64),
            FixNeg(number) => Value::Number(number.into()),
            I8 => Value::Number((head as i8).into()),
            I16 => Value::Number((head as i16).into()),
            I32 => Value::Number((head as i32).into()),
            I64 => Value::Number(head as i64 as f64),
            F32 => Value::Number(f32::from_bits(head as u32).into()),
            F64 => Value::Number(f64::from_bits(head)),
            FixStr(_) | Str8 | Str16 | Str32 => Value::String(self.0.create_string(self.take(head)?)?),
            FixArray(_) | Array16 | Array32 | FixMap(_) | Map16 | Map32 if depth < DEPTH_MAX => {
                let table = self.0.create_table()?;
                for index in 1..=head {
                    let key = match marker {
                        FixMap(_) | Map16 | Map32 => self.value(depth + 1)?,
                        _ => Value::Number(index as f64),
                    };
                    table.raw_set(key, self.value(depth + 1)?)?;
                }
                Value::Table(table)
            }
            _ => {
                return Err(Error::runtime(
                    "the MessagePack data has an unsupported type or depth",
                ));
            }
        })
    }
}
