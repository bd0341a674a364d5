//! A [`Transfer`] encodes the pages of one version for a replica, as a file, as the frames of a
//! transaction, or in a protocol's own messages.

use super::{content_of, not_recorded};
use crate::database::{Database, Error};
use orion_api::{Code, Version};
use orion_core::error_chain;
use orion_core::page::{Image, PageNo};
use orion_core::replica::{Content, Position, Replica};
use orion_storage::overlay::{Changes, Snapshot};
use std::sync::Arc;

/// A chunk ends when it has this many pages, or more.
const CHUNK_PAGES: usize = 256;

/// The bytes of a WAL frame before its page. Clients read the first eight, and compute their own checksums.
const FRAME_HEADER_BYTES: usize = 24;

/// The bytes of page 1 that select the journal mode, and their value for WAL. With another value, the client
/// would change its own copy when it opens it.
const JOURNAL_MODE: std::ops::Range<usize> = 18..20;
const WAL: u8 = 2;

/// The bytes of page 1 that tell an open connection whether its cached schema is still valid.
const SCHEMA_COOKIE: std::ops::Range<usize> = 40..44;

/// Writes what a protocol puts before the image of a page.
pub type PagePrefix = fn(&mut Vec<u8>, PageNo);

pub(super) enum Format {
    File,
    /// For a client that maintains its own schema cookie.
    Prefixed(PagePrefix),
    /// Frames for the client at a position, of which so many have been encoded.
    Frames(Position, u32),
}

/// The body of a reply, in chunks.
pub struct Transfer {
    database: Arc<Database>,
    changes: Changes,
    content: Content,
    format: Format,
    /// The last page that was read. It is held back, because the last frame commits the transaction.
    last: Option<(PageNo, Image)>,
    /// The chunk that was read to find out whether the transfer can start.
    first: Option<Vec<u8>>,
}

impl Transfer {
    pub(super) async fn of_file(
        database: &Arc<Database>,
        snapshot: &Arc<Snapshot>,
    ) -> Result<Transfer, Error> {
        Transfer::since(database, snapshot, Content::default(), Format::File).await
    }

    /// Returns `None` if no page has changed.
    pub(super) async fn of_frames(
        database: &Arc<Database>,
        snapshot: &Arc<Snapshot>,
        at: Position,
        since: Content,
    ) -> Result<Option<Transfer>, Error> {
        let transfer = Transfer::since(database, snapshot, since, Format::Frames(at, 0)).await?;
        Ok(Some(transfer).filter(|it| !it.is_empty()))
    }

    pub(super) async fn since(
        database: &Arc<Database>,
        snapshot: &Arc<Snapshot>,
        since: Content,
        format: Format,
    ) -> Result<Transfer, Error> {
        let is_restored = since.version < database.entry.policy().restored().0;
        let since = if is_restored { Content::default() } else { since };
        let changes = Changes::new(
            &database.group.pages,
            snapshot,
            Version(since.version),
            since.page_count,
        );
        Transfer::start(database, snapshot, changes, format).await
    }

    pub(super) async fn start(
        database: &Arc<Database>,
        snapshot: &Arc<Snapshot>,
        changes: Changes,
        format: Format,
    ) -> Result<Transfer, Error> {
        let mut transfer = Transfer {
            changes,
            database: Arc::clone(database),
            content: content_of(snapshot),
            format,
            last: None,
            first: None,
        };
        transfer.first = transfer.next_chunk().await?;
        Ok(transfer)
    }

    /// Whether a transfer that has not begun has no page.
    pub fn is_empty(&self) -> bool {
        self.first.is_none()
    }

    /// Puts bytes before the first page.
    pub fn prepend(&mut self, mut head: Vec<u8>) {
        head.extend(self.first.take().unwrap_or_default());
        self.first = Some(head);
    }

    /// Whether no page is left to read. A short transfer is in that state from the start.
    pub fn is_read(&self) -> bool {
        self.changes.is_done()
    }

    /// Returns the next chunk, or `None` after the last one. After an error, the reply must be cut short.
    pub async fn next_chunk(&mut self) -> Result<Option<Vec<u8>>, Error> {
        if let Some(first) = self.first.take() {
            return Ok(Some(first));
        }
        let (mut chunk, mut pages) = (Vec::new(), 0);
        while pages < CHUNK_PAGES && !self.changes.is_done() {
            let found = self.changes.advance().await.map_err(|why| {
                let code = if why.is_damage() {
                    Code::Corrupt
                } else {
                    Code::Unavailable
                };
                Error::new(code, error_chain::text(&why))
            })?;
            for page in found {
                if let Some(earlier) = self.last.replace(page) {
                    self.encode(&mut chunk, &earlier, 0);
                    pages += 1;
                }
            }
        }
        if let Some(last) = self.last.take_if(|_| self.changes.is_done()) {
            self.finish(&mut chunk, &last).await?;
        }
        self.database.pay_for(chunk.len() as u64).await;
        Ok(Some(chunk).filter(|chunk| !chunk.is_empty()))
    }

    /// Adds the last page. For a transaction, it first records the position that the client will reach.
    async fn finish(&mut self, chunk: &mut Vec<u8>, last: &(PageNo, Image)) -> Result<(), Error> {
        if let Format::Frames(at, encoded) = self.format {
            let land = |replica: &mut Replica| replica.land(at, encoded + 1, self.content);
            let landed = self.database.change_replica(at, land).await?;
            let landed = landed.ok_or_else(|| not_recorded("a copy of the replica has pulled meanwhile"))?;
            self.database.landings.note(landed);
            for _ in at.frames + encoded + 1..landed.frames {
                self.encode(chunk, last, 0);
            }
        }
        self.encode(chunk, last, self.content.page_count);
        Ok(())
    }

    /// `commits_with` is the database's page count for the last frame, and 0 for the others.
    fn encode(&mut self, chunk: &mut Vec<u8>, (no, image): &(PageNo, Image), commits_with: u32) {
        if let Format::Frames(_, encoded) = &mut self.format {
            let mut header = [0; FRAME_HEADER_BYTES];
            header[..4].copy_from_slice(&no.get().to_be_bytes());
            header[4..8].copy_from_slice(&commits_with.to_be_bytes());
            chunk.extend_from_slice(&header);
            *encoded += 1;
        }
        if let Format::Prefixed(prefix) = self.format {
            prefix(chunk, *no);
        }
        let start = chunk.len();
        chunk.extend_from_slice(image);
        if *no == PageNo::FIRST {
            chunk[start..][JOURNAL_MODE].fill(WAL);
        }
        if *no == PageNo::FIRST && !matches!(self.format, Format::Prefixed(_)) {
            let cookie = chunk[start..][SCHEMA_COOKIE].iter_mut();
            cookie
                .zip(self.history_hash())
                .for_each(|(byte, hash)| *byte ^= hash);
        }
    }

    /// INVARIANT: two histories with equally many schema changes have different cookies. Otherwise an open
    /// client would read the pages of the new history with the schema of the old one. Tested by
    /// `a_replica_of_another_history_gets_every_page`.
    fn history_hash(&self) -> [u8; 8] {
        let entry = &self.database.entry;
        xxhash_rust::xxh3::xxh3_64_with_seed(entry.id.as_bytes(), entry.epoch.0).to_be_bytes()
    }
}
