//! The commit entry: pages and records that become visible together, as one version of a database.
//!
//! ```text
//! Commit      body, chain, [time], [checkpoint]
//! CommitBody  database, epoch, base_version, page_count, page_size, pages*, records*, [transaction, parts],
//!             [new_base]
//! PageChange  number, checksum of the resulting image, image | delta | sealed image | sealed delta
//! ```
//!
//! `chain` is [`Chain::next`] of the previous chain and the encoded body, so one hash checks both content and
//! position. A delta is relative to the page at `base_version`, or to zeros if the page did not exist then. A
//! body with `parts` > 0 is a chunked commit: it also covers the pages of the transaction's
//! [`Pages`](super::Pages) entries. A body with a [`NewBase`] is a large commit, whose pages are not in the
//! log.
//!
//! INVARIANT: a commit is applied only if `epoch` is the database's epoch, `base_version` is its version, and
//! `chain` is the next link. Otherwise every member refuses it in the same way, so the pages of two writers
//! never mix.

use crate::page::{Chain, Checksum, PageNo};
use bytes::Bytes;
use orion_api::{DatabaseId, Epoch, Version};
use prost::Message;

/// A commit as it stands in the log.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Commit {
    /// Encoded [`CommitBody`].
    #[prost(bytes = "bytes", tag = "1")]
    pub body: Bytes,
    /// 16 bytes.
    #[prost(bytes = "bytes", tag = "2")]
    pub chain: Bytes,
    /// When the leader proposed the commit, in Unix milliseconds. A restore stops at the first commit after
    /// its time. This is 0 below level 5, because earlier releases drop the field when they pass an entry on.
    #[prost(uint64, tag = "3")]
    pub at_ms: u64,
    /// For a large commit, the id of the checkpoint in its new base, 16 bytes. It is not part of the body,
    /// because the checkpoint contains `chain`.
    #[prost(bytes = "bytes", tag = "4")]
    pub checkpoint: Bytes,
}

impl Commit {
    /// Links `body` to the version before.
    pub fn link(before: Chain, body: &CommitBody) -> (Commit, Chain) {
        let body = Bytes::from(body.encode_to_vec());
        let chain = before.next(&body);
        (
            Commit {
                body,
                chain: Bytes::copy_from_slice(chain.as_bytes()),
                at_ms: 0,
                checkpoint: Bytes::new(),
            },
            chain,
        )
    }

    /// Decodes the body.
    pub fn body(&self) -> Result<CommitBody, prost::DecodeError> {
        CommitBody::decode(self.body.clone())
    }
}

/// What a commit changes.
#[derive(Clone, PartialEq, prost::Message)]
pub struct CommitBody {
    /// Database id, 16 bytes.
    #[prost(bytes = "bytes", tag = "1")]
    pub database: Bytes,
    /// The writer's epoch.
    #[prost(uint64, tag = "2")]
    pub epoch: u64,
    /// The version that this is on top of.
    #[prost(uint64, tag = "3")]
    pub base_version: u64,
    /// Pages in the database afterwards.
    #[prost(uint32, tag = "4")]
    pub page_count: u32,
    /// Bytes of a page; never changes once set.
    #[prost(uint32, tag = "5")]
    pub page_size: u32,
    /// Changed pages, each once.
    #[prost(message, repeated, tag = "6")]
    pub pages: Vec<PageChange>,
    /// Records that are committed atomically with the pages.
    #[prost(message, repeated, tag = "7")]
    pub records: Vec<Record>,
    /// Number of the transaction whose parts belong to this commit.
    #[prost(uint64, tag = "8")]
    pub transaction: u64,
    /// How many parts it has; 0 for a commit that is complete in itself.
    #[prost(uint32, tag = "9")]
    pub parts: u32,
    /// BLAKE3-128 over the encoded parts in order; empty without parts.
    #[prost(bytes = "bytes", tag = "10")]
    pub parts_hash: Bytes,
    /// The base that has the whole database as of this commit, with its records. Since level 6.
    #[prost(message, optional, boxed, tag = "11")]
    pub new_base: Option<Box<NewBase>>,
}

/// The base that replaces a database's base and overlay at a large commit.
///
/// INVARIANT: the commit is refused unless a marker names the base, and it removes the marker.
#[derive(Clone, PartialEq, prost::Message)]
pub struct NewBase {
    /// Its number.
    #[prost(uint64, tag = "1")]
    pub number: u64,
    /// Of this many pages from the start, the commit has changed only those in `rewritten`. Members keep the
    /// others in their disk caches.
    #[prost(uint32, tag = "2")]
    pub kept_pages: u32,
    /// Page numbers in rising order.
    #[prost(uint32, repeated, tag = "3")]
    pub rewritten: Vec<u32>,
    /// Whether the commit is a restore in place; see [`Policy::restored`](super::Policy::restored).
    #[prost(bool, tag = "4")]
    pub is_restore: bool,
}

impl CommitBody {
    /// The database, if the field is one.
    pub fn database(&self) -> Option<DatabaseId> {
        self.database.as_ref().try_into().ok().map(DatabaseId::from_bytes)
    }

    /// The writer's epoch.
    pub fn epoch(&self) -> Epoch {
        Epoch(self.epoch)
    }

    /// The version before this commit.
    pub fn base_version(&self) -> Version {
        Version(self.base_version)
    }
}

/// One changed page.
#[derive(Clone, PartialEq, prost::Message)]
pub struct PageChange {
    /// Page number, from 1.
    #[prost(uint32, tag = "1")]
    pub number: u32,
    /// [`page::checksum`](crate::page::checksum) of the image that results. It is 0 if the content is sealed.
    #[prost(fixed64, tag = "2")]
    pub checksum: u64,
    /// How the image is given.
    #[prost(oneof = "PageContent", tags = "3, 4, 5, 6")]
    pub content: Option<PageContent>,
}

impl PageChange {
    /// The page number, unless it is 0.
    pub fn number(&self) -> Option<PageNo> {
        PageNo::new(self.number)
    }

    /// The checksum of the resulting image.
    pub fn checksum(&self) -> Checksum {
        Checksum(self.checksum)
    }
}

/// The bytes of a changed page.
#[derive(Clone, PartialEq, prost::Oneof)]
pub enum PageContent {
    /// All of it.
    #[prost(bytes = "bytes", tag = "3")]
    Image(Bytes),
    /// A [`Delta`](crate::page::Delta) against the version before.
    #[prost(bytes = "bytes", tag = "4")]
    Delta(Bytes),
    /// An image with its checksum, [encrypted](crate::encryption) with the database's key. Since level 6.
    #[prost(bytes = "bytes", tag = "5")]
    SealedImage(Bytes),
    /// A delta with its checksum, encrypted in the same way. Since level 6.
    #[prost(bytes = "bytes", tag = "6")]
    SealedDelta(Bytes),
}

impl PageContent {
    /// Bytes that it takes.
    pub fn len(&self) -> usize {
        match self {
            PageContent::Image(bytes) | PageContent::Delta(bytes) => bytes.len(),
            PageContent::SealedImage(bytes) | PageContent::SealedDelta(bytes) => bytes.len(),
        }
    }

    /// A delta of no bytes: the page was written, unchanged.
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
}

/// A key with a value that is stored beside the pages, for instance the reply of an idempotent request.
#[derive(Clone, PartialEq, prost::Message)]
pub struct Record {
    /// Key, at most 1 KiB.
    #[prost(bytes = "bytes", tag = "1")]
    pub key: Bytes,
    /// Value; empty deletes the record.
    #[prost(bytes = "bytes", tag = "2")]
    pub value: Bytes,
    /// When the record expires by the leader's wall clock, in milliseconds since 1970. 0 means never.
    #[prost(uint64, tag = "3")]
    pub expires_at_ms: u64,
}
