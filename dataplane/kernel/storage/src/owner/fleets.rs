//! The reports through which the groups of a fleet find each other, at `fleets/<fleet>/<group>`.
//!
//! A group's leader overwrites its report. No report decides who owns a database, so a stale one only
//! misdirects a request.

use super::{Chains, Error, record};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::GroupName;
use orion_api::admin::FleetGroup;

/// Reports that are read concurrently.
const READS: usize = 32;

/// The reports of one fleet.
#[derive(Clone, Debug)]
pub struct Reports {
    chains: Chains,
    folder: Path,
}

impl Chains {
    /// The reports of the fleet with this name.
    pub fn reports(&self, fleet: &str) -> Reports {
        Reports {
            chains: self.clone(),
            folder: Path::from("fleets").join(fleet),
        }
    }
}

impl Reports {
    /// Replaces a group's report. One request.
    pub async fn put(&self, report: &FleetGroup) -> Result<(), Error> {
        let path = self.path(&report.name);
        Ok(self
            .chains
            .store()
            .put(&path, record::encode(&path, report))
            .await?)
    }

    /// A group's report, if it is in the fleet. One request.
    pub async fn get(&self, group: &GroupName) -> Result<Option<FleetGroup>, Error> {
        self.read(self.path(group)).await
    }

    /// All reports, by name. One request, and one for each group.
    pub async fn all(&self) -> Result<Vec<FleetGroup>, Error> {
        let paths = self.chains.store().list(&self.folder).await?;
        let reports = stream::iter(paths).map(|path| self.read(path)).buffered(READS);
        Ok(reports
            .try_collect::<Vec<_>>()
            .await?
            .into_iter()
            .flatten()
            .collect())
    }

    /// Removes a group from the fleet.
    pub async fn delete(&self, group: &GroupName) -> Result<(), Error> {
        Ok(self.chains.store().delete_all(vec![self.path(group)]).await?)
    }

    async fn read(&self, path: Path) -> Result<Option<FleetGroup>, Error> {
        let found = self.chains.store().get(&path).await?;
        found.map(|found| record::decode(&path, &found)).transpose()
    }

    fn path(&self, group: &GroupName) -> Path {
        self.folder.clone().join(group.as_str())
    }
}
