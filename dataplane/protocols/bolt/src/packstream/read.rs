//! Reads values, or skips them without allocating.

use super::{FALSE, FLOAT, NULL, TRUE, times};
use orion_graph::value::Properties;
use orion_graph::{Error, Kind, Result, Value};

/// LIMIT: the memory for the fields of a message, apart from a query and its parameters.
const SMALL_BYTES_MAX: usize = 1 << 20;

/// The memory of a value in a list or a map, without its text.
const VALUE_BYTES: usize = 32;

/// The memory of an empty list or map, and of a time.
const BOX_BYTES: usize = 64;

/// Is told of memory before it is allocated.
type Reserve<'a> = dyn FnMut(usize) -> Result<()> + 'a;

/// A value, or the head of one that has parts.
enum Item<'a> {
    Plain(Value),
    Bytes(&'a [u8]),
    String(&'a [u8]),
    List(usize),
    Map(usize),
    Structure(u8, usize),
}

pub(crate) struct Reader<'a> {
    pub rest: &'a [u8],
}

fn malformed(cause: &str) -> Error {
    Kind::Request.error(format!("the message is malformed: {cause}"))
}

fn text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).map_err(|_| malformed("a string is not UTF-8"))
}

/// Reads one small value of PackStream.
pub fn decode(bytes: &[u8]) -> Result<Value> {
    Reader::new(bytes).small()
}

impl<'a> Reader<'a> {
    pub fn new(rest: &'a [u8]) -> Reader<'a> {
        Reader { rest }
    }

    fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.rest
            .split_off(..length)
            .ok_or_else(|| malformed("it ends too early"))
    }

    /// An unsigned number of `2 ^ size` bytes.
    fn number(&mut self, size: u8) -> Result<u64> {
        Ok(self
            .take(1 << size)?
            .iter()
            .fold(0, |number, byte| number << 8 | u64::from(*byte)))
    }

    fn item(&mut self) -> Result<Item<'a>> {
        let marker = self.take(1)?[0];
        let length = match marker {
            0xcc..=0xda if marker & 3 < 3 => self.number(marker & 3)? as usize,
            _ => usize::from(marker & 15),
        };
        Ok(match marker {
            0..=0x7f | 0xf0.. => Item::Plain(i64::from(marker.cast_signed()).into()),
            0x80..=0x8f | 0xd0..=0xd2 => Item::String(self.take(length)?),
            0x90..=0x9f | 0xd4..=0xd6 => Item::List(length),
            0xa0..=0xaf | 0xd8..=0xda => Item::Map(length),
            0xb0..=0xbf => Item::Structure(self.take(1)?[0], length),
            NULL => Item::Plain(Value::Null),
            FLOAT => Item::Plain(f64::from_bits(self.number(3)?).into()),
            FALSE | TRUE => Item::Plain((marker == TRUE).into()),
            0xc8..=0xcb => {
                let unused = 64 - (8 << (marker & 3));
                Item::Plain(((self.number(marker & 3)? << unused).cast_signed() >> unused).into())
            }
            0xcc..=0xce => Item::Bytes(self.take(length)?),
            _ => return Err(malformed(&format!("no value starts with {marker:#x}"))),
        })
    }

    /// The tag of a message, and the number of its fields.
    pub fn message(&mut self) -> Result<(u8, usize)> {
        match self.item()? {
            Item::Structure(tag, fields) => Ok((tag, fields)),
            _ => Err(malformed("it is no structure")),
        }
    }

    pub fn text(&mut self) -> Result<&'a str> {
        match self.item()? {
            Item::String(bytes) => text(bytes),
            _ => Err(malformed("expected a string")),
        }
    }

    /// Skips a value, and returns its bytes.
    pub fn raw(&mut self) -> Result<&'a [u8]> {
        let (all, mut left) = (self.rest, 1usize);
        while left > 0 {
            left = (left - 1).saturating_add(match self.item()? {
                Item::List(length) | Item::Structure(_, length) => length,
                Item::Map(length) => length.saturating_mul(2),
                _ => 0,
            });
        }
        Ok(&all[..all.len() - self.rest.len()])
    }

    /// Reads a value whose memory nobody is charged for.
    pub fn small(&mut self) -> Result<Value> {
        let mut left = SMALL_BYTES_MAX;
        self.value(&mut |bytes| {
            left = left
                .checked_sub(bytes)
                .ok_or_else(|| malformed("a field is too large"))?;
            Ok(())
        })
    }

    pub fn value(&mut self, reserve: &mut Reserve<'_>) -> Result<Value> {
        self.nested(Value::DEPTH_MAX, reserve)
    }

    fn nested(&mut self, levels: usize, reserve: &mut Reserve<'_>) -> Result<Value> {
        let item = self.item()?;
        match item {
            Item::Plain(_) => {}
            Item::Bytes(bytes) | Item::String(bytes) => reserve(bytes.len())?,
            Item::List(length) | Item::Map(length) | Item::Structure(_, length) => {
                match (levels, length <= self.rest.len()) {
                    (0, _) => {
                        return Kind::Request.fail(format!(
                            "a value may have {} levels of lists and maps",
                            Value::DEPTH_MAX
                        ));
                    }
                    (_, false) => return Err(malformed("it ends too early")),
                    _ => reserve(BOX_BYTES + length * VALUE_BYTES)?,
                }
            }
        }
        let mut list = |length| {
            let mut all = Vec::with_capacity(length);
            (0..length)
                .try_for_each(|_| self.nested(levels - 1, reserve).map(|value| all.push(value)))
                .map(|()| all)
        };
        Ok(match item {
            Item::Plain(value) => value,
            Item::Bytes(bytes) => Value::Bytes(bytes.into()),
            Item::String(bytes) => text(bytes)?.into(),
            Item::List(length) => list(length)?.into(),
            Item::Structure(tag, length) => times::read(tag, &list(length)?)?,
            Item::Map(length) => {
                let entries = (0..length).map(|_| {
                    let key = self.text()?;
                    reserve(BOX_BYTES + key.len())?;
                    Ok((key.into(), self.nested(levels - 1, reserve)?))
                });
                entries.collect::<Result<Properties>>()?.into()
            }
        })
    }
}
