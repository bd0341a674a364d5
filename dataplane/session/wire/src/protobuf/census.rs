//! Counts the parts of a Protobuf message before it is decoded.
//!
//! An empty element of a list takes two bytes on the wire and up to 200 in memory, and prost has no limit on
//! the length of a list. [`check`] therefore walks the fields that can lead to a list, and allocates nothing.
//!
//! INVARIANT: every list in `requests` is counted here. Tested by `protobuf_lists_are_limited`.

use crate::Malformed;
use orion_api::hrana::{ARGUMENTS_MAX, REQUESTS_MAX};

/// The deepest nesting of messages. prost has the same limit.
const DEPTH_MAX: usize = 100;

/// A type of message that is a list's element, or that can contain a list.
#[derive(Clone, Copy)]
pub(super) enum Shape {
    Pipeline,
    Cursor,
    ClientMessage,
    StreamRequest,
    SocketRequest,
    /// A request with a statement in this field.
    WithStatement(usize),
    /// A request with a batch in this field.
    WithBatch(usize),
    Statement,
    Argument,
    Batch,
    Step,
    Condition,
    Conditions,
}

impl Shape {
    /// The shape of the message in field `number`, if it matters.
    fn field(self, number: usize) -> Option<Shape> {
        Some(match (self, number) {
            (Shape::Pipeline, 2) => Shape::StreamRequest,
            (Shape::Cursor, 2) => Shape::Batch,
            (Shape::ClientMessage, 2) => Shape::SocketRequest,
            (Shape::StreamRequest, 2) => Shape::WithStatement(1),
            (Shape::StreamRequest, 3) => Shape::WithBatch(1),
            (Shape::SocketRequest, 4) => Shape::WithStatement(2),
            (Shape::SocketRequest, 5) => Shape::WithBatch(2),
            (Shape::SocketRequest, 6) => Shape::WithBatch(3),
            (Shape::WithStatement(field), _) if field == number => Shape::Statement,
            (Shape::WithBatch(field), _) if field == number => Shape::Batch,
            (Shape::Statement, 3 | 4) => Shape::Argument,
            (Shape::Batch, 1) => Shape::Step,
            (Shape::Step, 2) => Shape::Statement,
            (Shape::Step | Shape::Conditions, 1) | (Shape::Condition, 3) => Shape::Condition,
            (Shape::Condition, 4 | 5) => Shape::Conditions,
            _ => return None,
        })
    }
}

/// Fails if a message of this shape is cut short, is nested too deeply or has too many parts.
pub(super) fn check(bytes: &[u8], shape: Shape) -> Result<(), Malformed> {
    Census::default().walk(bytes, shape, 0)
}

#[derive(Default)]
struct Census {
    requests: usize,
    /// Arguments and conditions, which have about the same size.
    arguments: usize,
}

impl Census {
    fn walk(&mut self, mut bytes: &[u8], shape: Shape, depth: usize) -> Result<(), Malformed> {
        self.count(shape, depth)?;
        while !bytes.is_empty() {
            let key = varint(&mut bytes)?;
            let length = match key & 7 {
                0 => varint(&mut bytes).map(|_| 0)?,
                1 => 8,
                2 => varint(&mut bytes)?,
                5 => 4,
                other => {
                    return Err(Malformed(format!(
                        "a field has the unsupported wire type {other}"
                    )));
                }
            };
            let field = bytes.split_off(..length);
            let field = field.ok_or_else(|| Malformed::new("the message is cut short"))?;
            if let Some(inner) = shape.field(key >> 3).filter(|_| key & 7 == 2) {
                self.walk(field, inner, depth + 1)?;
            }
        }
        Ok(())
    }

    fn count(&mut self, shape: Shape, depth: usize) -> Result<(), Malformed> {
        match shape {
            Shape::StreamRequest | Shape::Step => self.requests += 1,
            Shape::Argument | Shape::Condition => self.arguments += 1,
            _ => {}
        }
        let excess = if depth >= DEPTH_MAX {
            format!("{DEPTH_MAX} levels of nesting")
        } else if self.requests > REQUESTS_MAX {
            format!("{REQUESTS_MAX} requests and steps")
        } else if self.arguments > ARGUMENTS_MAX {
            format!("{ARGUMENTS_MAX} arguments and conditions")
        } else {
            return Ok(());
        };
        Err(Malformed(format!("the message has more than {excess}")))
    }
}

fn varint(bytes: &mut &[u8]) -> Result<usize, Malformed> {
    prost::decode_length_delimiter(bytes).map_err(Malformed::new)
}
