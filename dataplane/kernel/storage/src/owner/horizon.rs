//! Records how far a group has let the past expire, so that a longer retention does not offer it again.
//!
//! ```text
//! archive/<group>/horizon    the latest horizon by which the group has deleted a pack or a restore point
//! ```
//! The object is in the archive's folder, so it is copied and deleted with the archive of an ended group.

use super::{Chains, Error, record};
use object_store::path::Path;
use orion_api::GroupName;

fn path(group: &GroupName) -> Path {
    Path::from_iter(["archive", group.as_str(), "horizon"])
}

impl Chains {
    /// The time before which the group may have deleted what a restore needs, or 0. One request.
    ///
    /// A record that is damaged, or that a wrong clock has put into the future, counts as none. It would
    /// otherwise refuse the restores of times that are whole.
    pub async fn recorded_horizon_ms(&self, group: &GroupName) -> Result<u64, Error> {
        let recorded = match record::get::<u64>(self.store(), &path(group)).await {
            Err(Error::Damaged { .. }) => None,
            recorded => recorded?,
        };
        let now_ms = self.store().clock().latest_ms();
        Ok(recorded.filter(|at_ms| *at_ms <= now_ms).unwrap_or(0))
    }

    /// Records a horizon, unless a later one is recorded.
    pub async fn record_horizon(&self, group: &GroupName, horizon_ms: u64) -> Result<(), Error> {
        if self.recorded_horizon_ms(group).await? < horizon_ms {
            let path = path(group);
            self.store()
                .put(&path, record::encode(&path, &horizon_ms))
                .await?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::store::Store;

    #[tokio::test]
    async fn a_horizon_only_advances_unless_it_is_in_the_future() {
        let chains = Chains::new(Store::memory());
        let group = "us".parse().expect("a name");
        for (horizon_ms, recorded_ms) in [(5, 5), (3, 5), (u64::MAX, 0), (7, 7)] {
            chains.record_horizon(&group, horizon_ms).await.expect("written");
            assert_eq!(
                chains.recorded_horizon_ms(&group).await.expect("read"),
                recorded_ms
            );
        }
    }
}
