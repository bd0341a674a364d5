//! Serves replicas that keep their own position, as a [`Revision`].
//!
//! A revision is signed. Otherwise a client could name any past version, and read rows that were deleted before it
//! had a token.

use super::transfer::{Format, PagePrefix};
use super::{Transfer, content_of};
use crate::database::{Database, Databases, Error, RequestOptions};
use orion_api::{Code, Epoch, Moment, Version};
use orion_core::page::PageNo;
use orion_core::replica::Content;
use orion_storage::overlay::{Changes, Snapshot};
use std::sync::Arc;

/// A version that a replica has. Clients store its text, so that is a format.
#[derive(Clone, Copy)]
pub struct Revision {
    epoch: Epoch,
    content: Content,
}

impl Revision {
    fn of(snapshot: &Snapshot) -> Revision {
        Revision {
            epoch: snapshot.epoch,
            content: content_of(snapshot),
        }
    }

    /// The pages of the database at this version.
    pub fn page_count(&self) -> u32 {
        self.content.page_count
    }

    /// Its text for a client of `database`.
    pub fn text(&self, database: &Database) -> String {
        let Content { version, page_count } = self.content;
        let fields = format!("{}.{version}.{page_count}", self.epoch.0);
        let mac = (database.secret()).mac(&[b"revision 1", database.id().as_bytes(), fields.as_bytes()]);
        format!(
            "{fields}.{}",
            String::from_iter(mac.map(|byte| format!("{byte:02x}")))
        )
    }

    /// `None` unless the text names a version in this database's history.
    fn parse(text: &str, database: &Database) -> Option<Revision> {
        let (fields, mac) = text.rsplit_once('.')?;
        let byte = |at| u8::from_str_radix(mac.get(at..at + 2)?, 16).ok();
        let mac = Option::<Vec<u8>>::from_iter((0..mac.len()).step_by(2).map(byte))?;
        let id = database.id();
        let is_signed = (database.secret()).verify(&[b"revision 1", id.as_bytes(), fields.as_bytes()], &mac);
        let mut numbers = fields.split('.').map(|it| it.parse::<u64>().ok());
        let (epoch, version) = (Epoch(numbers.next()??), numbers.next()??);
        let page_count = numbers.next()??.try_into().ok()?;
        let content = Content { version, page_count };
        (is_signed && database.entry.has(epoch, Version(version))).then_some(Revision { epoch, content })
    }
}

impl Database {
    /// Returns the newest revision, and the pages in which it differs from `since`. Those are all pages if that text
    /// is unknown.
    pub async fn pages_since(
        self: &Arc<Self>,
        since: &str,
        prefix: PagePrefix,
        options: &RequestOptions,
    ) -> Result<(Revision, Transfer), Error> {
        let snapshot = self.snapshot_for_replica(options).await?;
        let known = self.known_revision(since, &snapshot)?;
        if known.is_none() && !since.is_empty() && snapshot.extent.page_count == 0 {
            let message = "the database is empty, and is not the one that this replica has copied; delete the replica's files";
            return Err(Error::new(Code::PositionGone, message));
        }
        let since = known.map(|it| it.content).unwrap_or_default();
        let transfer = Transfer::since(self, &snapshot, since, Format::Prefixed(prefix)).await?;
        Ok((Revision::of(&snapshot), transfer))
    }

    fn known_revision(&self, text: &str, newest: &Snapshot) -> Result<Option<Revision>, Error> {
        match Revision::parse(text, self) {
            Some(it) if it.epoch > newest.epoch || it.content.version > newest.version.0 => Err(Error::new(
                Code::Unavailable,
                "this server has an earlier state of the database than the replica; try again",
            )),
            known => Ok(known),
        }
    }
}

impl Databases {
    /// Returns some pages as they were at a revision, or at the newest one if `at` is empty. `wanted` must rise.
    pub async fn pages_at(
        self: &Arc<Self>,
        database: &Arc<Database>,
        at: &str,
        wanted: impl Iterator<Item = PageNo>,
        prefix: PagePrefix,
        options: &RequestOptions,
    ) -> Result<(Revision, Transfer), Error> {
        let mut snapshot = database.snapshot_for_replica(options).await?;
        let gone = |why: &str| {
            let message = format!(
                "the revision of this partial replica cannot be read: {why}; delete the replica's files"
            );
            Error::new(Code::PositionGone, message)
        };
        let revision = match at {
            "" => Revision::of(&snapshot),
            at => (database.known_revision(at, &snapshot)?)
                .ok_or_else(|| gone("it is not in the database's history"))?,
        };
        let wanted = Vec::from_iter(wanted.take_while(|no| no.get() <= revision.page_count()));
        let version = Version(revision.content.version);
        let has_changed =
            |no: &PageNo| no.get() > snapshot.extent.page_count || snapshot.may_differ(*no, version);
        if version < snapshot.version
            && (version < database.entry.policy().restored() || wanted.iter().any(has_changed))
        {
            let view = self.view(database, Moment::Version(version)).await;
            let view = view.map_err(|error| match error.kind() {
                orion_api::Kind::Invalid | orion_api::Kind::NotFound => gone(&error.message),
                _ => error,
            })?;
            snapshot = view.entry.published.load_full();
        }
        let pages = Changes::of_pages(&database.group.pages, &snapshot, wanted);
        let transfer = Transfer::start(database, &snapshot, pages, Format::Prefixed(prefix)).await?;
        Ok((revision, transfer))
    }
}
