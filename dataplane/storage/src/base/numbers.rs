//! The numbers in the paths of a database's bases.
//!
//! A database's first base, and each one that a recovery clones, has the number of its epoch. A rebuild and a
//! copy from another root may need several attempts in one epoch. Each attempt takes a random number, so that
//! it never meets the objects of another.

use super::{Bases, Error};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use uuid::Uuid;

/// The number of a rebuilt base has its epoch above this many random bits.
const RANDOM_BITS: u32 = 32;

/// This bit marks the base of a copy from another root.
const COPY: u64 = 1 << 62;

fn random(bits: u32) -> u64 {
    // The last 62 bits of a version 4 UUID are random.
    Uuid::new_v4().as_u64_pair().1 & ((1 << bits) - 1)
}

impl Bases {
    /// A new number for a base that is rebuilt in `epoch`.
    pub fn number_for_rebuild(epoch: Epoch) -> Epoch {
        Epoch(epoch.0 << RANDOM_BITS | random(RANDOM_BITS))
    }

    /// A new number for a base that is copied from another root.
    pub fn number_for_copy() -> Epoch {
        Epoch(COPY | random(62))
    }

    /// The epoch in which a base was created. `None` for a copy, which belongs to no epoch until the owner
    /// chain names it.
    pub fn created_in(base: Epoch) -> Option<Epoch> {
        match base.0 >> RANDOM_BITS {
            _ if base.0 & COPY != 0 => None,
            0 => Some(base),
            epoch => Some(Epoch(epoch)),
        }
    }

    /// Lists the numbers of a database's bases. One request.
    pub async fn numbers(&self, database: DatabaseId) -> Result<Vec<Epoch>, Error> {
        let folders = self
            .store()
            .folders(&Path::from(format!("db/{database}")))
            .await?;
        let number = |folder: &Path| folder.filename()?.parse().ok().map(Epoch);
        Ok(folders.iter().filter_map(number).collect())
    }

    /// Deletes all objects of one base, which nothing may use. This may be repeated.
    pub async fn delete_base(&self, database: DatabaseId, base: Epoch) -> Result<(), Error> {
        let path = Bases::path(database, base);
        self.store().delete_below(&path, |_| true).await?;
        Ok(())
    }
}
