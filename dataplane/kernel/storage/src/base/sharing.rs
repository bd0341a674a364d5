//! Lets a new base use the tables of a checkpoint, also of another database: a branch or a restore in place.
//!
//! The new base is a [clone](super::clone) without the source's idempotency records. Its *pin*, a checkpoint
//! without a name, keeps the tables in each base that it uses. [`deletion`](super::deletion) respects pins.
//! Before the clone, the source's bases are [recorded](super::shared) as shared.
//!
//! A page's checksum covers the id of the database that wrote it. So the new base lists its *ancestors*, and
//! a reader accepts their checksums too.
//!
//! INVARIANT: a clone is used only if its pin has won the race with the deletion of its source. Tested by
//! `a_closed_base_gets_no_branch` and `no_needed_table_is_deleted_and_none_stays`.

use super::bases::Bases;
use super::{Checkpoint, Error, Writer, clone, deletion, garbage};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};

/// LIMIT: the ancestors of a base. A page may be checked against each, and each gets a pin from every clone.
pub const DEPTH_MAX: usize = 8;

/// LIMIT: the pins in one base. Every version of its manifest lists all of them.
const PINS_MAX: usize = 1000;

/// The stored size of a checkpoint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct StoredBytes {
    /// In the tables of other databases.
    pub shared: u64,
    /// In its own database's tables.
    pub own: u64,
}

impl Bases {
    /// Whether another database can share the tables of `at` within the limits.
    pub async fn can_share(&self, at: &Checkpoint) -> Result<bool, Error> {
        if at.is_packed() {
            return self.image(at).await.map(|_| true);
        }
        let depth = async { Ok(self.reader(at).await?.ancestors().await?.len()) };
        let (depth, newest) = tokio::try_join!(depth, garbage::newest_manifest(self, at.database, at.epoch))?;
        Ok(depth < DEPTH_MAX && newest.is_none_or(|it| garbage::pins(&it).count() < PINS_MAX))
    }

    /// Creates a base of `database` with the pages of `at`, and opens it. Fails with
    /// [`Error::CheckpointGone`] if `at` has been deleted. After any failure the caller must delete the new
    /// base.
    pub async fn share(&self, at: &Checkpoint, database: DatabaseId, base: Epoch) -> Result<Writer, Error> {
        if at.is_packed() {
            let mut writer = self.writer(database, base).await?;
            // Another database's versions mean nothing in this one.
            let version = (at.database != database).then_some(orion_api::Version(0));
            self.unpack_pages(at, &mut writer, version).await?;
            return Ok(writer);
        }
        let mut ancestors = Vec::new();
        if at.database != database {
            let reader = self.reader(at).await?;
            let owners = reader
                .tables()
                .into_iter()
                .filter_map(|(path, _)| Bases::of_object(&path));
            let own = owners.filter_map(|(id, base)| (id == at.database).then_some(base));
            let record = self.note_shared(at.database, own.chain([at.epoch]).collect());
            ancestors = tokio::try_join!(reader.ancestors(), record)?.0.to_vec();
            ancestors.insert(0, at.database);
        }
        let cloned = clone::clone_pages(self, at, (database, base)).await;
        self.or_gone(at, cloned).await?;
        let (mut writer, ()) = tokio::try_join!(self.writer(database, base), self.check_pin(at))?;
        if !ancestors.is_empty() {
            writer.put_ancestors(&ancestors).await?;
        }
        Ok(writer)
    }

    /// A slow clone can write its pin as the only manifest of a base that was deleted meanwhile. The manifest
    /// that the pin refers to is gone then, because a deletion removes the newest one last.
    async fn check_pin(&self, at: &Checkpoint) -> Result<(), Error> {
        let newest = garbage::proven_manifest(self, (at.database, at.epoch)).await?;
        let open = newest.iter().filter(|it| !deletion::is_closed(it));
        let source = open.flat_map(|it| it.checkpoints()).find(|it| it.id == at.id);
        let number = source.ok_or(Error::CheckpointGone(*at))?.manifest_id;
        let pinned = garbage::manifest(self, (at.database, at.epoch), number).await?;
        pinned.map(drop).ok_or(Error::CheckpointGone(*at))
    }

    /// The approximate size of the tables of `at`.
    pub async fn stored_bytes(&self, at: &Checkpoint) -> Result<StoredBytes, Error> {
        if at.is_packed() {
            return Ok(StoredBytes {
                shared: 0,
                own: at.packed_bytes(),
            });
        }
        let (own, mut bytes) = (Path::from(format!("db/{}", at.database)), StoredBytes::default());
        for (path, size) in self.reader(at).await?.tables() {
            match path.prefix_matches(&own) {
                true => bytes.own += size,
                false => bytes.shared += size,
            }
        }
        Ok(bytes)
    }
}
