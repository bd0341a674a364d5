//! `cjson.encode` and `cjson.decode`, with the default settings of Lua CJSON.

use super::{DEPTH_MAX, check_size, indexes};
use mlua::{Error, Lua, LuaString, Table, Value};
use serde::de::{self, DeserializeSeed, Deserializer, MapAccess, SeqAccess, Visitor};
use std::fmt;

pub(super) fn encode(lua: &Lua, value: Value) -> mlua::Result<LuaString> {
    let mut json = Vec::new();
    put(lua, &mut json, value, 0)?;
    lua.create_string(json)
}

fn refusal(what: &str) -> Error {
    Error::runtime(format!("JSON cannot represent {what}"))
}

fn put(lua: &Lua, json: &mut Vec<u8>, value: Value, depth: usize) -> mlua::Result<()> {
    match value {
        Value::Boolean(flag) => json.extend(flag.to_string().bytes()),
        Value::Number(number) if !number.is_finite() => return Err(refusal("NaN or infinity")),
        // Lua formats a number with the same 14 digits as CJSON.
        Value::Integer(_) | Value::Number(_) => {
            json.extend(lua.unpack::<LuaString>(value)?.as_bytes().iter())
        }
        Value::String(text) => put_string(json, &text.as_bytes())?,
        Value::Table(_) if depth == DEPTH_MAX => return Err(refusal("tables that are nested this deeply")),
        Value::Table(table) => put_table(lua, json, &table, depth + 1)?,
        _ if value.is_nil() || value.is_null() => json.extend(b"null"),
        _ => return Err(refusal(value.type_name())),
    }
    check_size(json)
}

/// An empty table is an object.
fn put_table(lua: &Lua, json: &mut Vec<u8>, table: &Table, depth: usize) -> mlua::Result<()> {
    if let Some((count @ 1.., length)) = indexes(table)? {
        if length > 10 && length > 2 * count {
            return Err(refusal("an excessively sparse array"));
        }
        for index in 1..=length {
            json.push(if index == 1 { b'[' } else { b',' });
            put(lua, json, table.raw_get(index)?, depth)?;
        }
        json.push(b']');
        return Ok(());
    }
    json.push(b'{');
    for (index, pair) in table.pairs::<Value, Value>().enumerate() {
        let (key, value) = pair?;
        json.extend((index > 0).then_some(b','));
        let key = lua.coerce_string(key)?;
        put_string(
            json,
            &key.ok_or_else(|| refusal("a key that is no string or number"))?
                .as_bytes(),
        )?;
        json.push(b':');
        put(lua, json, value, depth)?;
    }
    json.push(b'}');
    Ok(())
}

fn put_string(json: &mut Vec<u8>, text: &[u8]) -> mlua::Result<()> {
    json.push(b'"');
    for &byte in text {
        match byte {
            b'"' | b'\\' | b'/' => json.extend([b'\\', byte]),
            8..=10 | 12 | 13 => json.extend([b'\\', b"btn fr"[usize::from(byte - 8)]]),
            ..0x20 | 0x7f => json.extend(format!("\\u{byte:04x}").bytes()),
            _ => json.push(byte),
        }
        check_size(json)?;
    }
    json.push(b'"');
    Ok(())
}

pub(super) fn decode(lua: &Lua, text: LuaString) -> mlua::Result<Value> {
    let bytes = text.as_bytes();
    let mut parser = serde_json::Deserializer::from_slice(&bytes);
    let value = Builder(lua).deserialize(&mut parser);
    let whole = value.and_then(|value| parser.end().map(|()| value));
    whole.map_err(|error| match error.is_data() {
        // The builder takes any value, so it fails only for lack of memory.
        true => Error::MemoryError(error.to_string()),
        false => Error::runtime(format!("cannot decode JSON: {error}")),
    })
}

/// Builds values directly in the interpreter, where its memory limit applies.
#[derive(Clone, Copy)]
struct Builder<'a>(&'a Lua);

impl<'de> DeserializeSeed<'de> for Builder<'_> {
    type Value = Value;

    fn deserialize<D: Deserializer<'de>>(self, parser: D) -> Result<Value, D::Error> {
        parser.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for Builder<'_> {
    type Value = Value;

    fn expecting(&self, f: &mut fmt::Formatter) -> fmt::Result {
        f.write_str("a value")
    }

    fn visit_unit<E>(self) -> Result<Value, E> {
        Ok(Value::NULL)
    }

    fn visit_bool<E>(self, flag: bool) -> Result<Value, E> {
        Ok(Value::Boolean(flag))
    }

    fn visit_i64<E>(self, number: i64) -> Result<Value, E> {
        Ok(Value::Number(number as f64))
    }

    fn visit_u64<E>(self, number: u64) -> Result<Value, E> {
        Ok(Value::Number(number as f64))
    }

    fn visit_f64<E>(self, number: f64) -> Result<Value, E> {
        Ok(Value::Number(number))
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Value, E> {
        self.0.create_string(text).map(Value::String).map_err(E::custom)
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<Value, A::Error> {
        let table = self.0.create_table().map_err(de::Error::custom)?;
        while let Some(item) = items.next_element_seed(self)? {
            table.raw_push(item).map_err(de::Error::custom)?;
        }
        Ok(Value::Table(table))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut fields: A) -> Result<Value, A::Error> {
        let table = self.0.create_table().map_err(de::Error::custom)?;
        while let Some((key, value)) = fields.next_entry_seed(self, self)? {
            table.raw_set(key, value).map_err(de::Error::custom)?;
        }
        Ok(Value::Table(table))
    }
}
