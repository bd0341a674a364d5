//! The record `db/<database id>/branched` names the bases of a database whose tables other databases may use.
//! A purge finds these bases even if a listing lacks them. The record stays until they are all gone.
//!
//! The record is JSON. Earlier releases write an empty object there, and only ask whether it exists.
//!
//! LIMIT: the record may lack a base after such a release has overwritten it, or after two bases were added
//! at the same moment. The readers therefore list the bases too.

use super::{Bases, Error};
use object_store::path::Path;
use orion_api::{DatabaseId, Epoch};
use serde::{Deserialize, Serialize};
use std::collections::BTreeSet;

const FORMAT: u32 = 1;

#[derive(Serialize, Deserialize)]
struct Record {
    format: u32,
    bases: BTreeSet<Epoch>,
}

impl Bases {
    pub(super) fn shared_path(database: DatabaseId) -> Path {
        Path::from(format!("db/{database}/branched"))
    }

    /// The recorded bases, or `None` if the database has no record. An empty or damaged record names no base.
    pub(super) async fn shared(&self, database: DatabaseId) -> Result<Option<BTreeSet<Epoch>>, Error> {
        let Some(found) = self.store().get(&Bases::shared_path(database)).await? else {
            return Ok(None);
        };
        match serde_json::from_slice(&found) {
            Ok(Record {
                format: FORMAT,
                bases,
            }) => Ok(Some(bases)),
            Ok(Record { format, .. }) => Err(Error::Format {
                database,
                what: "record of its branches",
                format,
            }),
            Err(_) => Ok(Some(BTreeSet::new())),
        }
    }

    /// Adds bases to the record, and creates it if necessary. This writes nothing if the record has them.
    pub(super) async fn note_shared(
        &self,
        database: DatabaseId,
        mut bases: BTreeSet<Epoch>,
    ) -> Result<(), Error> {
        let before = self.shared(database).await?;
        bases.extend(before.iter().flatten());
        if before.as_ref() != Some(&bases) {
            let record = Record {
                format: FORMAT,
                bases,
            };
            let json = serde_json::to_vec(&record).expect("a record consists of numbers");
            self.store()
                .put(&Bases::shared_path(database), json.into())
                .await?;
        }
        Ok(())
    }
}
