//! The numbers in the paths of a database's bases.
//!
//! A database's first base, and each one that a recovery clones, has the number of its epoch. A rebuild, a
//! large commit and a copy from another root may need several attempts in one epoch. Each attempt takes a
//! random number, so that it never meets the objects of another.
//!
//! The base of a large commit has a version that may never be committed. So it is part of the database's
//! history only once it is *confirmed* by an empty object `committed`.

use super::{Bases, Error};
use bytes::Bytes;
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use uuid::Uuid;

/// The number of a rebuilt base has its epoch above this many random bits.
const RANDOM_BITS: u32 = 32;

/// This bit marks the base of a copy from another root.
const COPY: u64 = 1 << 62;

/// This bit marks the base of a large commit.
const COMMIT: u64 = 1 << 61;

/// This bit marks the number of a [pack](super::pack).
const PACK: u64 = 1 << 63;

fn random(bits: u32) -> u64 {
    // The last 62 bits of a version 4 UUID are random.
    Uuid::new_v4().as_u64_pair().1 & ((1 << bits) - 1)
}

fn confirmation(database: DatabaseId, base: Epoch) -> Path {
    Bases::path(database, base).join("committed")
}

impl Bases {
    /// A new number for a base that is rebuilt in `epoch`.
    pub fn number_for_rebuild(epoch: Epoch) -> Epoch {
        Epoch(epoch.0 << RANDOM_BITS | random(RANDOM_BITS))
    }

    /// A new number for the base of a large commit in `epoch`.
    pub fn number_for_commit(epoch: Epoch) -> Epoch {
        Epoch(COMMIT | Bases::number_for_rebuild(epoch).0)
    }

    /// Whether a large commit has created the base.
    pub fn is_of_commit(base: Epoch) -> bool {
        base.0 & (PACK | COPY | COMMIT) == COMMIT
    }

    /// Records that the log has made `base` the database's base. Only that of a large commit needs this.
    pub async fn confirm(&self, database: DatabaseId, base: Epoch) -> Result<(), Error> {
        if Bases::is_of_commit(base) {
            self.store()
                .put(&confirmation(database, base), Bytes::new())
                .await?;
        }
        Ok(())
    }

    /// Whether the base is known to have only committed versions.
    pub async fn is_confirmed(&self, database: DatabaseId, base: Epoch) -> Result<bool, Error> {
        Ok(!Bases::is_of_commit(base) || self.store().get(&confirmation(database, base)).await?.is_some())
    }

    /// A new number for a base that is copied from another root.
    pub fn number_for_copy() -> Epoch {
        Epoch(COPY | random(62))
    }

    pub(super) fn number_for_pack() -> Epoch {
        Epoch(PACK | random(62))
    }

    /// Whether a base number is that of a pack.
    pub fn is_pack(base: Epoch) -> bool {
        base.0 & PACK != 0
    }

    /// The epoch in which a base was created. `None` for a copy, which belongs to no epoch until the owner
    /// chain names it.
    pub fn created_in(base: Epoch) -> Option<Epoch> {
        match (base.0 & !COMMIT) >> RANDOM_BITS {
            _ if base.0 & (PACK | COPY) != 0 => None,
            0 => Some(base),
            epoch => Some(Epoch(epoch)),
        }
    }

    /// Lists the numbers of a database's bases. One request.
    pub async fn numbers(&self, database: DatabaseId) -> Result<Vec<Epoch>, Error> {
        Ok(self.list_folder(database).await?.0)
    }

    /// Lists the numbers of a database's bases, and the objects beside them.
    pub(super) async fn list_folder(&self, database: DatabaseId) -> Result<(Vec<Epoch>, Vec<Path>), Error> {
        let listed = self
            .store()
            .children(&Path::from(format!("db/{database}")))
            .await?;
        let number = |folder: &Path| folder.filename()?.parse().ok().map(Epoch);
        let bases = listed.common_prefixes.iter().filter_map(number).collect();
        Ok((bases, listed.objects.into_iter().map(|it| it.location).collect()))
    }

    /// Whether a clone has a checkpoint in the base, and so may use its tables.
    pub async fn has_clones(&self, database: DatabaseId, base: Epoch) -> Result<bool, Error> {
        let newest = super::garbage::proven_manifest(self, (database, base)).await?;
        Ok(newest.iter().flat_map(super::garbage::pins).next().is_some())
    }
}
