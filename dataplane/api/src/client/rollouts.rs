//! Calls of the admin API for rollouts and rehearsals.

use super::{Client, Error};
use crate::RolloutName;
use crate::admin::{Rollout, RolloutEntry, RolloutOutcome, RolloutReport, StartRollout};
use http::Method;

impl Client {
    /// Starts a rollout or a rehearsal. If one of that name has the same files and databases, it is returned.
    pub async fn start_rollout(&self, name: &RolloutName, request: &StartRollout) -> Result<Rollout, Error> {
        self.call(Method::PUT, &format!("/rollouts/{name}"), request)
            .await
    }

    /// The whole report of a rollout, with one entry for each database, by name.
    pub async fn rollout_report(&self, name: &RolloutName) -> Result<Vec<RolloutEntry>, Error> {
        let mut page: RolloutReport = self.get(&format!("/rollouts/{name}/report")).await?;
        let mut entries = page.entries;
        while let Some(next) = page.next {
            page = self.get(&format!("/rollouts/{name}/report?after={next}")).await?;
            entries.extend(page.entries);
        }
        entries.sort_by(|a, b| (&a.database, a.id, a.at_ms).cmp(&(&b.database, b.id, b.at_ms)));
        entries.dedup_by(|later, kept| {
            let is_same = later.id == kept.id;
            // The next group of a database that has moved knows nothing of its earlier changes.
            if is_same
                && (later.outcome, kept.outcome) != (RolloutOutcome::UpToDate, RolloutOutcome::Migrated)
            {
                if kept.outcome == RolloutOutcome::Failed {
                    later.version_before = kept.version_before.or(later.version_before);
                }
                std::mem::swap(later, kept);
            }
            is_same
        });
        Ok(entries)
    }
}
