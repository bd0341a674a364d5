//! The messages in which a source sends a database to a group in another object-store root.
//!
//! A *pass* goes through the database once, in [`Batch`]es, and sends the pages and records that changed since
//! the start of the previous pass. The target stores each batch and returns its cursor. A pass whose batches
//! all come from one version is *exact*: after it, the copy equals that version.
//!
//! ```text
//! reply    protobuf `Batch` · XXH3-64 of it, little-endian
//! ```

use crate::entry::{Offer, Record};
use base64::Engine;
use base64::engine::general_purpose::STANDARD;
use bytes::Bytes;
use prost::Message;
use xxhash_rust::xxh3::xxh3_64;

/// One reply of the source.
#[derive(Clone, PartialEq, Message)]
pub struct Batch {
    /// The database's settings, and the version that this batch comes from.
    #[prost(message, required, tag = "1")]
    pub offer: Offer,
    /// That version has every write that was acknowledged before this time, in Unix milliseconds.
    #[prost(uint64, tag = "2")]
    pub complete_until_ms: u64,
    /// The changed pages.
    #[prost(message, repeated, tag = "3")]
    pub pages: Vec<Page>,
    /// The changed idempotency records.
    #[prost(message, repeated, tag = "4")]
    pub records: Vec<Record>,
    /// The text to send with the next request.
    #[prost(string, tag = "5")]
    pub cursor: String,
    /// Whether this batch ends a pass.
    #[prost(bool, tag = "6")]
    pub ends_pass: bool,
    /// Whether it ends an exact pass.
    #[prost(bool, tag = "7")]
    pub is_exact: bool,
    /// The state of the move that the request named, if the source has recorded it.
    #[prost(oneof = "MoveState", tags = "8, 9, 10, 11")]
    pub state: Option<MoveState>,
    /// The public keys that the source's group verifies tokens with.
    #[prost(string, repeated, tag = "12")]
    pub token_keys: Vec<String>,
    /// Whether the source encrypts what it stores. A target that does not must not store the batch.
    #[prost(bool, tag = "13")]
    pub is_encrypted: bool,
}

/// One page of a [`Batch`].
#[derive(Clone, PartialEq, Message)]
pub struct Page {
    /// The page number, from 1.
    #[prost(uint32, tag = "1")]
    pub number: u32,
    /// The whole page.
    #[prost(bytes = "bytes", tag = "2")]
    pub image: Bytes,
}

/// How far the source is with a move.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum MoveState {
    /// It still takes writes.
    #[prost(message, tag = "8")]
    Planned(()),
    /// It has stopped the writes.
    #[prost(message, tag = "9")]
    Fenced(()),
    /// It has released the database with this offer.
    #[prost(message, boxed, tag = "10")]
    Released(Box<Offer>),
    /// It has given the move up, for this reason.
    #[prost(string, tag = "11")]
    Aborted(String),
}

/// Encodes a message with its checksum.
pub fn to_reply(message: &impl Message) -> Bytes {
    let mut reply = Vec::with_capacity(message.encoded_len() + 8);
    message.encode(&mut reply).expect("a vector grows as needed");
    let sum = xxh3_64(&reply);
    reply.extend(sum.to_le_bytes());
    reply.into()
}

/// Decodes a reply. Returns `None` if it is damaged or cut short.
pub fn from_reply<M: Message + Default>(reply: &Bytes) -> Option<M> {
    let (content, sum) = reply.split_last_chunk::<8>()?;
    (xxh3_64(content).to_le_bytes() == *sum).then(|| M::decode(reply.slice_ref(content)).ok())?
}

impl Batch {
    /// See [`to_reply`].
    pub fn to_reply(&self) -> Bytes {
        to_reply(self)
    }

    /// See [`from_reply`].
    pub fn from_reply(reply: &Bytes) -> Option<Batch> {
        from_reply(reply)
    }

    /// The size of its pages and records.
    pub fn bytes(&self) -> u64 {
        let pages = self.pages.iter().map(|page| page.image.len());
        let records = self.records.iter().map(|it| it.key.len() + it.value.len());
        pages.chain(records).sum::<usize>() as u64
    }
}

/// Encodes a message as text, for a JSON field.
pub fn to_text(message: &impl Message) -> String {
    STANDARD.encode(message.encode_to_vec())
}

/// The inverse of [`to_text`].
pub fn from_text<M: Message + Default>(text: &str) -> Option<M> {
    M::decode(STANDARD.decode(text).ok()?.as_slice()).ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_damaged_or_short_reply_is_refused() {
        let image = Bytes::from_static(b"a page");
        let batch = Batch {
            pages: vec![Page { number: 7, image }],
            state: Some(MoveState::Fenced(())),
            ..Batch::default()
        };
        let reply = batch.to_reply();
        assert_eq!(Batch::from_reply(&reply), Some(batch));
        for at in 0..reply.len() {
            let mut damaged = reply.to_vec();
            damaged[at] ^= 1;
            assert_eq!(Batch::from_reply(&damaged.into()), None);
            assert_eq!(Batch::from_reply(&reply.slice(..at)), None);
        }
    }
}
