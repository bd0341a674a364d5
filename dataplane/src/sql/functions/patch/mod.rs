//! `json_patch(T, P)` and `jsonb_patch(T, P)`: the merge patch of RFC 7396.
//!
//! For each member of the patch SQLite looks through all members of the target and moves what stands behind the one
//! that it changes: the product of their sizes. Where that is little, its own function answers ([`own`]). Else SQLite
//! makes JSONB of both texts and a text of the result, and the merge between is ours: the patch's labels are in a
//! table, the target is read once, and the result is written once for each object that the patch goes into.
//!
//! The result is SQLite's, byte for byte, also as JSONB. What this needs:
//! - Of equal labels the first member counts, in the target and in the patch, whose members come one after the other.
//! - Labels are equal as `jsonLabelCompare` says ([`label`]).
//! - A length is written as short as possible, but stays as it was where the size of an object did not change, and is
//!   written longer where a new value is up to 8 bytes shorter than the old one ([`in_place_of`]).
//!
//! Two differences: a damaged JSONB is refused also where SQLite does not come to the damage, and in a database in UTF-16
//! a blob that holds a text of JSON is read as UTF-8.

mod label;
mod node;

use super::own::{self, Question};
use super::{Steps, hold};
use crate::vfs::{Answer, Answers, Argument, Buffer, Call, Failure, Function, Held, Reads};
use label::Key;
use node::{Kind, Node};
use std::collections::HashMap;

pub(super) static JSON_PATCH: Function = Function {
    name: c"json_patch",
    arguments: 2,
    reads: Reads::Kinds,
    answers: Answers::Json,
    run: |call| {
        let text = patch(call, own::JSON_PATCH, |merged| {
            own::ask(call, own::JSON, &[Argument::Blob(merged)], |row| {
                own::copy(row, 0)
            })
        })?;
        Ok(text.map_or(Answer::Null, Answer::Json))
    },
};

pub(super) static JSONB_PATCH: Function = Function {
    name: c"jsonb_patch",
    arguments: 2,
    reads: Reads::Kinds,
    answers: Answers::Values,
    run: |call| {
        let blob = patch(call, own::JSONB_PATCH, |merged| {
            let mut copy = Buffer::with_room(merged.len())?;
            copy.push(merged)?;
            Ok(Some(copy))
        })?;
        Ok(blob.map_or(Answer::Null, Answer::Blob))
    },
};

/// Up to this product of their bytes SQLite's own function takes less than a millisecond.
const LITTLE: usize = 1 << 20;

fn patch(
    call: &Call<'_>,
    own: Question,
    answer: impl FnOnce(&[u8]) -> Result<Option<Buffer>, Failure>,
) -> Result<Option<Buffer>, Failure> {
    if call.arguments.iter().map(Argument::length).product::<usize>() <= LITTLE {
        return own::ask(call, own, call.arguments, |row| own::copy(row, 0));
    }
    own::ask(call, own::BOTH_AS_JSONB, call.arguments, |row| {
        let (Some(target), Some(patch)) = (own::bytes(row, 0)?, own::bytes(row, 1)?) else {
            return Ok(None);
        };
        let mut merge = Merge {
            steps: Steps::of(call),
            held: Held::default(),
        };
        let merged = merge.merge(Node::whole(target)?, Node::whole(patch)?)?;
        answer(merged.bytes())
    })
}

/// Objects in objects, as many as SQLite goes into (`JSON_MAX_DEPTH`).
const DEPTH_MAX: usize = 1000;

/// What a merge takes from the connection: time and memory.
struct Merge<'c> {
    steps: Steps<'c>,
    held: Held,
}

impl Merge<'_> {
    /// The target, changed by the patch.
    fn merge<'p>(&mut self, target: Node<'_>, patch: Node<'p>) -> Result<Value<'p>, Failure> {
        match patch.kind() {
            Kind::Object => self.merge_object(target, patch, 0).map(Value::Made),
            _ => in_place_of(target, patch),
        }
    }

    /// The same with an object as the patch. It goes as deep as the patch does, so it has little on the stack.
    fn merge_object(&mut self, target: Node<'_>, patch: Node<'_>, depth: usize) -> Result<Buffer, Failure> {
        let mut object = Object::of(target, patch, self)?;
        let mut rest = patch.payload();
        while let Some((label, value)) = self.member(&mut rest)? {
            if let Some(at) = object.change(label, value, self, depth)? {
                let merged = self.merge_object(object.value(at)?, value, depth + 1)?;
                object.set(at, Value::Made(merged));
            }
        }
        object.encoded(target, self)
    }

    /// Takes the next member off an object's payload: its label and its value.
    fn member<'a>(&mut self, rest: &mut &'a [u8]) -> Result<Option<(Node<'a>, Node<'a>)>, Failure> {
        if rest.is_empty() {
            return Ok(None);
        }
        let (label, after) = Node::first(rest)?;
        let (value, after) = Node::first(after)?;
        if !label.is_text() {
            return Err(node::malformed());
        }
        self.steps.take(4 + label.payload().len() / 4)?;
        *rest = after;
        Ok(Some((label, value)))
    }
}

/// A value in JSONB.
enum Value<'a> {
    Kept(&'a [u8]),
    Made(Buffer),
    Gone,
}

impl Value<'_> {
    fn bytes(&self) -> &[u8] {
        match self {
            Value::Kept(bytes) => bytes,
            Value::Made(bytes) => bytes,
            Value::Gone => &[],
        }
    }
}

/// The new value in place of an old one. Where it is shorter by a few bytes, its length is written with as many more.
fn in_place_of<'p>(old: Node<'_>, new: Node<'p>) -> Result<Value<'p>, Failure> {
    match old.size().checked_sub(new.size()) {
        Some(spare @ 1..=8) if new.may_have_payload() => {
            let Some(head) = node::head(new.kind(), new.payload().len(), new.head_size() + spare) else {
                return Ok(Value::Kept(new.bytes()));
            };
            let mut bytes = Buffer::with_room(old.size())?;
            bytes.push(head.bytes())?;
            bytes.push(new.payload())?;
            Ok(Value::Made(bytes))
        }
        _ => Ok(Value::Kept(new.bytes())),
    }
}

/// An object while it is patched: of the target's members those whose labels are in the patch too, then new ones.
struct Object<'a> {
    /// The target's members.
    before: &'a [u8],
    members: Vec<Member<'a>>,
    chains: HashMap<Key<'a>, Chain>,
}

struct Member<'a> {
    label: Node<'a>,
    value: Value<'a>,
    /// Where it stands in `before`; at its end if it is new.
    start: usize,
    end: usize,
    /// The next one with the same key.
    next: usize,
}

/// Members with the same key, in their order.
#[derive(Clone, Copy)]
struct Chain {
    first: usize,
    last: usize,
}

/// No member.
const NONE: usize = usize::MAX;

impl<'a> Object<'a> {
    fn of(target: Node<'a>, patch: Node<'a>, merge: &mut Merge<'_>) -> Result<Box<Object<'a>>, Failure> {
        let mut object = Box::new(Object {
            before: match target.kind() {
                Kind::Object => target.payload(),
                _ => &[],
            },
            members: Vec::new(),
            chains: HashMap::new(),
        });
        let mut rest = patch.payload();
        while let Some((label, _)) = merge.member(&mut rest)? {
            let key = label::key(label);
            // A table is up to twice as large as what is in it.
            hold(
                &mut merge.held,
                2 * size_of::<(Key<'_>, Chain)>() + label::owned_bytes(&key),
            )?;
            object.chains.entry(key).or_insert(Chain {
                first: NONE,
                last: NONE,
            });
        }
        let mut rest = object.before;
        while !rest.is_empty() {
            let start = object.before.len() - rest.len();
            let Some((label, value)) = merge.member(&mut rest)? else {
                break;
            };
            let end = object.before.len() - rest.len();
            object.add(label, Value::Kept(value.bytes()), start..end, merge)?;
        }
        Ok(object)
    }

    /// Adds a member, if its label is in the patch.
    fn add(
        &mut self,
        label: Node<'a>,
        value: Value<'a>,
        place: std::ops::Range<usize>,
        merge: &mut Merge<'_>,
    ) -> Result<(), Failure> {
        let Some(chain) = self.chains.get_mut(&label::key(label)) else {
            return Ok(());
        };
        hold(&mut merge.held, 2 * size_of::<Member<'_>>())?;
        let new = self.members.len();
        match self.members.get_mut(chain.last) {
            Some(last) if chain.first != NONE => last.next = new,
            _ => chain.first = new,
        }
        chain.last = new;
        self.members.push(Member {
            label,
            value,
            start: place.start,
            end: place.end,
            next: NONE,
        });
        Ok(())
    }

    /// One member of the patch. If its value is an object too, the member that it is to be merged into.
    fn change(
        &mut self,
        label: Node<'a>,
        value: Node<'a>,
        merge: &mut Merge<'_>,
        depth: usize,
    ) -> Result<Option<usize>, Failure> {
        let found = self.find(label, merge)?;
        let is_object = value.kind() == Kind::Object;
        if value.kind() == Kind::Null {
            if let Some(at) = found {
                self.set(at, Value::Gone);
            }
            return Ok(None);
        }
        if depth == DEPTH_MAX && (is_object || found.is_some()) {
            return Err(Failure::Refused("JSON nested too deep".to_owned()));
        }
        match found {
            Some(at) if is_object => return Ok(Some(at)),
            Some(at) => self.set(at, in_place_of(self.value(at)?, value)?),
            None if is_object => return self.add_new(label, Node::NULL, merge).map(Some),
            None => {
                self.add_new(label, value, merge)?;
            }
        }
        Ok(None)
    }

    fn add_new(&mut self, label: Node<'a>, value: Node<'a>, merge: &mut Merge<'_>) -> Result<usize, Failure> {
        let end = self.before.len();
        self.add(label, Value::Kept(value.bytes()), end..end, merge)?;
        Ok(self.members.len() - 1)
    }

    fn value(&self, at: usize) -> Result<Node<'_>, Failure> {
        Node::whole(self.members[at].value.bytes())
    }

    fn set(&mut self, at: usize, value: Value<'a>) {
        self.members[at].value = value;
    }

    /// The first member with this label.
    fn find(&mut self, label: Node<'a>, merge: &mut Merge<'_>) -> Result<Option<usize>, Failure> {
        let Some(chain) = self.chains.get_mut(&label::key(label)) else {
            return Ok(None);
        };
        let mut at = chain.first;
        while let Some(member) = self.members.get(at) {
            merge.steps.take(1)?;
            match member.value {
                // INVARIANT: those that are gone are passed once, or thousands of equal labels would take their square.
                Value::Gone if at == chain.first => chain.first = member.next,
                Value::Gone => {}
                _ if label::are_equal(member.label, label) => return Ok(Some(at)),
                _ => {}
            }
            at = member.next;
        }
        Ok(None)
    }

    /// The object in the place of `target`.
    fn encoded(&self, target: Node<'_>, merge: &mut Merge<'_>) -> Result<Buffer, Failure> {
        let mut size = self.before.len();
        for member in &self.members {
            size -= member.end - member.start;
            if !matches!(member.value, Value::Gone) {
                size += member.label.size() + member.value.bytes().len();
            }
        }
        let head = match size == target.payload().len() {
            true => node::head(Kind::Object, size, target.head_size()),
            false => None,
        };
        let head = head.unwrap_or_else(|| node::shortest_head(Kind::Object, size));
        // An object in an object is written once more with each that is around it.
        merge.steps.take(size / 64)?;
        let mut bytes = Buffer::with_room(head.bytes().len() + size)?;
        bytes.push(head.bytes())?;
        let mut done = 0;
        for member in &self.members {
            bytes.push(&self.before[done..member.start])?;
            done = member.end;
            if !matches!(member.value, Value::Gone) {
                bytes.push(member.label.bytes())?;
                bytes.push(member.value.bytes())?;
            }
        }
        bytes.push(&self.before[done..])?;
        Ok(bytes)
    }
}
