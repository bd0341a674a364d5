//! The reports through which the groups of a fleet find each other, at `fleets/<fleet>/<group>`.
//!
//! A group's leader overwrites its report. No report decides who owns a database, so a stale one only
//! misdirects a request.
//!
//! The *digest* at `fleets/<fleet>.digest` is a copy of all reports. A reader that finds it too old reads the
//! reports and replaces it. So the fleet reads each report about once in an interval, however many nodes ask.

use super::{Chains, Error, record};
use futures::{StreamExt, TryStreamExt, stream};
use object_store::path::Path;
use orion_api::GroupName;
use orion_api::admin::FleetGroup;
use orion_core::clock::now_ms;
use serde::{Deserialize, Serialize};
use std::time::Duration;

/// Reports that are read concurrently.
const READS: usize = 32;

/// A reader gives up on writing the digest after this time. Some stores allow one write a second to a name.
const DIGEST_WRITE_TIME: Duration = Duration::from_secs(1);

#[derive(Serialize, Deserialize)]
struct Digest {
    /// When its writer began to read the reports.
    read_at_ms: u64,
    groups: Vec<FleetGroup>,
}

/// The reports of one fleet.
#[derive(Clone, Debug)]
pub struct Reports {
    chains: Chains,
    folder: Path,
    /// Outside the folder, where older releases take every object for a report.
    digest: Path,
}

impl Chains {
    /// The reports of the fleet with this name.
    pub fn reports(&self, fleet: &str) -> Reports {
        Reports {
            chains: self.clone(),
            folder: Path::from("fleets").join(fleet),
            digest: Path::from("fleets").join(format!("{fleet}.digest")),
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

    /// All reports as they were at most `age` ago, and the time since then. Usually one request.
    pub async fn recent(&self, age: Duration) -> Result<(Vec<FleetGroup>, Duration), Error> {
        let store = self.chains.store();
        // A digest that cannot be decoded, or whose writer's clock is ahead, is replaced like an old one.
        if let Some(found) = store.get(&self.digest).await?
            && let Ok(digest) = record::decode::<Digest>(&self.digest, &found)
            && let Some(elapsed) = now_ms().checked_sub(digest.read_at_ms).map(Duration::from_millis)
            && elapsed <= age
        {
            return Ok((digest.groups, elapsed));
        }
        let digest = Digest {
            read_at_ms: now_ms(),
            groups: self.all().await?,
        };
        let write = store.put(&self.digest, record::encode(&self.digest, &digest));
        // After a failure, the next reader writes it.
        let _ = tokio::time::timeout(DIGEST_WRITE_TIME, write).await;
        Ok((digest.groups, Duration::ZERO))
    }

    /// Removes a group from the fleet.
    pub async fn delete(&self, group: &GroupName) -> Result<(), Error> {
        let paths = vec![self.path(group), self.digest.clone()];
        Ok(self.chains.store().delete_all(paths).await?)
    }

    async fn read(&self, path: Path) -> Result<Option<FleetGroup>, Error> {
        let found = self.chains.store().get(&path).await?;
        found.map(|found| record::decode(&path, &found)).transpose()
    }

    fn path(&self, group: &GroupName) -> Path {
        self.folder.clone().join(group.as_str())
    }
}
