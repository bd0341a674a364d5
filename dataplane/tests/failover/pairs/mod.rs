//! The standby of a whole group in another root, with an S3 server for each group and one for the witness.

mod copies;
mod durability;
mod failover;
mod following;
mod readers;
mod scale;

use crate::partition::PROMOTE_AFTER_MS;
use crate::roots::to;
use crate::s3::BUCKET;
use crate::site::{Root, Site, eventually};
use orion_api::admin::StandbyState;
use orion_core::clock::now_ms;

/// Two clouds and a witness.
struct Pair {
    us: Site,
    dr: Site,
    /// The buckets of `us`, of `dr` and of the witness.
    roots: [Root; 3],
}

impl Pair {
    /// Starts two groups of so many nodes, with `more` lines of configuration. They are not paired yet.
    async fn start(nodes: (usize, usize), more: impl Fn(&Root) -> String) -> Pair {
        let roots = [Root::new().await, Root::new().await, Root::new().await];
        let witness = format!(
            "witness: {{url: 's3://{BUCKET}/root', endpoint: '{}', path_style: true, allow_http: true}}\n",
            roots[2].store.endpoint()
        );
        let [of_us, of_dr] = [0, 1].map(|it| witness.clone() + &more(&roots[it]));
        let (us, dr) = tokio::join!(
            roots[0].site_with("us", nodes.0, &of_us, None),
            roots[1].site_with("dr", nodes.1, &of_dr, None)
        );
        Pair { us, dr, roots }
    }

    /// `dr` is the standby of `us` with automatic failover, and has its database `app` with ten rows.
    async fn witnessed(nodes: (usize, usize)) -> Pair {
        let pair = Pair::start(nodes, |_| "materialize: {age_seconds: 1}\n".to_owned()).await;
        pair.us.create("app", 10).await;
        let create = "CREATE TABLE lists (at INTEGER PRIMARY KEY, list INTEGER, element INTEGER)";
        pair.us.sql("app", create).await.expect("a table");
        follow(&pair.us, &pair.dr, "").await;
        fail_over(&pair.us, &pair.dr).await;
        pair
    }
}

pub async fn follow(source: &Site, standby: &Site, more: &str) {
    let set = format!("groups set-standby {} {}{more}", source.group, to(standby));
    source.db(&set).await.expect("paired");
    caught_up(standby).await;
}

pub async fn fail_over(source: &Site, standby: &Site) {
    let set = format!(
        "groups set-failover {} --automatic --promote-after-ms {PROMOTE_AFTER_MS}",
        source.group
    );
    eventually("automatic failover begins", async || source.db(&set).await).await;
    let is_witnessed =
        |it: &orion_api::admin::Group| it.remote_standby.as_ref().is_some_and(|it| it.witnessed);
    source.until("the source has a lease", is_witnessed).await;
    caught_up(standby).await;
}

/// Waits until the standby has everything that its source has done so far.
pub async fn caught_up(standby: &Site) {
    let now = Some(now_ms());
    let is_current = |it: &orion_api::admin::Group| {
        // A time in the future is left from a source whose clock was wrong.
        let mut sources = it
            .following
            .iter()
            .filter(|it| it.complete_until_ms < Some(now_ms() + 3_600_000));
        sources.any(|it| it.pair.is_some() && it.state == StandbyState::Fresh && it.complete_until_ms > now)
    };
    standby.until("the standby catches up", is_current).await;
}
