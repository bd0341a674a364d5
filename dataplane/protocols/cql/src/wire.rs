//! The primitives of the native protocol, and the bodies of its results.

use crate::error::{PROTOCOL, error};
use crate::types::Type;
use orion_graph::Result;

pub(crate) const ERROR: u8 = 0x00;
pub(crate) const QUERY: u8 = 0x07;
pub(crate) const RESULT: u8 = 0x08;
pub(crate) const PREPARE: u8 = 0x09;
pub(crate) const EXECUTE: u8 = 0x0a;
pub(crate) const BATCH: u8 = 0x0d;

/// The bytes that are left of a body or of a value.
#[derive(Clone, Copy)]
pub(crate) struct Reader<'a>(pub &'a [u8]);

impl<'a> Reader<'a> {
    pub fn take(&mut self, length: usize) -> Result<&'a [u8]> {
        self.0
            .split_off(..length)
            .ok_or_else(|| error(PROTOCOL, "the message is malformed: it ends too early"))
    }

    pub fn array<const N: usize>(&mut self) -> Result<[u8; N]> {
        self.take(N)
            .map(|bytes| std::array::from_fn(|index| bytes[index]))
    }

    pub fn short(&mut self) -> Result<u16> {
        self.array().map(u16::from_be_bytes)
    }

    pub fn int(&mut self) -> Result<i32> {
        self.array().map(i32::from_be_bytes)
    }

    pub fn short_bytes(&mut self) -> Result<&'a [u8]> {
        self.short().and_then(|length| self.take(length.into()))
    }

    /// `None` for a negative length, which stands for null.
    pub fn bytes(&mut self) -> Result<Option<&'a [u8]>> {
        usize::try_from(self.int()?)
            .ok()
            .map(|length| self.take(length))
            .transpose()
    }

    pub fn string(&mut self) -> Result<&'a str> {
        self.short_bytes().and_then(text)
    }

    pub fn long_string(&mut self) -> Result<&'a str> {
        text(self.bytes()?.unwrap_or_default())
    }
}

fn text(bytes: &[u8]) -> Result<&str> {
    str::from_utf8(bytes).map_err(|_| error(PROTOCOL, "the message is malformed: a string is not UTF-8"))
}

/// Appends primitives.
pub(crate) trait Put {
    fn short(&mut self, number: u16);
    fn int(&mut self, number: i32);
    fn short_bytes(&mut self, bytes: &[u8]);
    fn bytes(&mut self, bytes: Option<&[u8]>);
    fn string(&mut self, text: &str);
}

impl Put for Vec<u8> {
    fn short(&mut self, number: u16) {
        self.extend(number.to_be_bytes());
    }

    fn int(&mut self, number: i32) {
        self.extend(number.to_be_bytes());
    }

    fn short_bytes(&mut self, bytes: &[u8]) {
        self.short(bytes.len() as u16);
        self.extend_from_slice(bytes);
    }

    fn bytes(&mut self, bytes: Option<&[u8]>) {
        self.int(bytes.map_or(-1, |bytes| bytes.len() as i32));
        self.extend_from_slice(bytes.unwrap_or_default());
    }

    fn string(&mut self, text: &str) {
        self.short_bytes(&text.as_bytes()[..text.floor_char_boundary(u16::MAX.into())]);
    }
}

/// The names and types of a result's columns, or of a statement's variables.
#[derive(Clone, Debug, Default)]
pub(crate) struct Metadata {
    pub keyspace: String,
    pub table: String,
    pub columns: Vec<(String, Type)>,
}

const ONE_TABLE: i32 = 1;
const HAS_MORE_PAGES: i32 = 2;
const NO_METADATA: i32 = 4;

impl Metadata {
    fn put_columns(&self, body: &mut Vec<u8>) {
        body.string(&self.keyspace);
        body.string(&self.table);
        for (name, type_) in &self.columns {
            body.string(name);
            type_.put(body);
        }
    }

    /// The metadata is sent even if the client has it, because a table can change after a statement is
    /// prepared.
    pub fn rows(&self, count: usize, values: &[u8], paging_state: Option<&[u8]>) -> Vec<u8> {
        let mut body = Vec::with_capacity(128 + values.len());
        body.int(2);
        body.int(ONE_TABLE | paging_state.map_or(0, |_| HAS_MORE_PAGES));
        body.int(self.columns.len() as i32);
        paging_state.inspect(|state| body.bytes(Some(state)));
        self.put_columns(&mut body);
        body.int(count as i32);
        body.extend_from_slice(values);
        body
    }

    /// The types of the variables for `Prepared::add`, and then what follows the id in the result of
    /// `PREPARE`. No variable is named as a partition key, because a driver has only one node to choose.
    pub fn prepared(&self, result: Option<&Metadata>) -> Vec<u8> {
        let mut body = Vec::new();
        let mut types = Vec::new();
        for (_, type_) in &self.columns {
            types.bytes(Some(&type_.encoded()));
        }
        body.bytes(Some(&types));
        [i32::from(!self.columns.is_empty()), self.columns.len() as i32, 0]
            .into_iter()
            .for_each(|number| body.int(number));
        if !self.columns.is_empty() {
            self.put_columns(&mut body);
        }
        body.int(if result.is_some() { ONE_TABLE } else { NO_METADATA });
        body.int(result.map_or(0, |result| result.columns.len() as i32));
        result.inspect(|result| result.put_columns(&mut body));
        body
    }
}

pub(crate) fn void() -> Vec<u8> {
    1i32.to_be_bytes().into()
}

/// `change` is `CREATED`, `UPDATED` or `DROPPED`.
pub(crate) fn schema_change(change: &str, keyspace: &str, table: Option<&str>) -> Vec<u8> {
    let mut body = 5i32.to_be_bytes().to_vec();
    let target = if table.is_some() { "TABLE" } else { "KEYSPACE" };
    [change, target, keyspace]
        .into_iter()
        .chain(table)
        .for_each(|word| body.string(word));
    body
}
