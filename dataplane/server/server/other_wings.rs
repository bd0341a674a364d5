//! Reports the members of this node's groups whose builds have other wings.
//!
//! Such a group loses no data. But what a wing does on the leader stops while a member without that wing leads.

use orion_api::NodeId;
use orion_session::Members;
use prometheus_client::metrics::gauge::Gauge;
use std::collections::BTreeMap;
use std::time::Duration;

/// The time between two looks. The first ones come sooner, while the group forms.
const INTERVAL_MAX: Duration = Duration::from_secs(60);
const TIMEOUT: Duration = Duration::from_secs(2);

/// The reply of `/version`. Earlier releases name no wings.
#[derive(serde::Deserialize)]
struct Version {
    wings: Vec<String>,
}

/// Keeps the number of such members in `gauge`, and logs each one. Never returns.
pub(super) async fn watch(members: Members, gauge: Gauge) {
    let (own, mut known) = (crate::wings::built(), BTreeMap::new());
    let mut interval = Duration::from_secs(1);
    loop {
        tokio::time::sleep(interval).await;
        interval = INTERVAL_MAX.min(interval * 2);
        let others = members.others();
        known.retain(|member, _| others.contains(member));
        for member in others {
            if let Some(wings) = wings_of(&members, member).await
                && known.insert(member, wings.clone()).as_ref() != Some(&wings)
                && wings != own
            {
                tracing::warn!(%member, ?wings, ?own, "a member's build has other wings than this node's");
            }
        }
        gauge.set(known.values().filter(|wings| **wings != own).count() as i64);
    }
}

async fn wings_of(members: &Members, member: NodeId) -> Option<Vec<String>> {
    let text = tokio::time::timeout(TIMEOUT, members.client(member)?.text("/version")).await;
    Some(serde_json::from_str::<Version>(&text.ok()?.ok()?).ok()?.wings)
}
