//! Runs a sequence of operators that each crash after one write.
//!
//! The next operator repeats some unfinished steps: a member number is used only by the operator that
//! reserved it, and a database is requested until its id is in the status. So after an operator has made no
//! progress, the next one is allowed one more write.

use crate::stage::{Stage, until};
use futures::future::join_all;
use kube::ResourceExt;
use kube::api::ListParams;
use orion_operator::effects::Writes;
use std::collections::BTreeMap;

const RESTARTS_MAX: usize = 250;

const KINDS: [&str; 12] = [
    "ConfigMap",
    "Database",
    "Fleet",
    "NetworkPolicy",
    "PersistentVolumeClaim",
    "Pod",
    "PodDisruptionBudget",
    "ReplicationGroup",
    "Secret",
    "Service",
    "ServiceAccount",
    "StatefulSet",
];

/// What a life leaves behind.
#[derive(PartialEq)]
struct Left {
    /// Of all objects, by kind.
    versions: BTreeMap<&'static str, Vec<Option<String>>>,
    next_member: Option<u32>,
    voters: usize,
}

impl Left {
    async fn on(stage: &Stage) -> Left {
        let versions = KINDS.map(|kind| async move {
            let all = stage.api(kind).list_metadata(&ListParams::default()).await;
            let all = all.expect("the server answers");
            (kind, all.iter().map(ResourceExt::resource_version).collect())
        });
        let group = stage.groups().get_opt("main").await.expect("the server answers");
        Left {
            versions: join_all(versions).await.into_iter().collect(),
            next_member: group.and_then(|group| group.status?.next_member),
            voters: stage.cluster.lock().expect("no panic").voters().len(),
        }
    }

    fn was_in_vain(&self, before: &Left) -> bool {
        let members = |left: &Left| left.versions["StatefulSet"].len();
        self == before || (self.next_member != before.next_member && members(self) == members(before))
    }
}

impl Stage {
    /// One after the other, until all is done.
    pub async fn until_done_with_crashes(&self, is_done: impl AsyncFn() -> bool) {
        let (mut writes, mut before) = (1, Left::on(self).await);
        for life in 0..RESTARTS_MAX {
            tracing::info!(life, writes, "an operator begins");
            let operator = self.operator(Writes::limited(writes));
            let done = until("a life is over", || async {
                let done = is_done().await;
                if done || operator.writes.is_over() {
                    Ok(done)
                } else {
                    Err(operator.reconciles())
                }
            })
            .await;
            operator.stop.cancel();
            operator.task.await.expect("it ends by itself");
            if done {
                return;
            }
            let left = Left::on(self).await;
            writes = if left.was_in_vain(&before) { writes + 1 } else { 1 };
            before = left;
        }
        panic!("{RESTARTS_MAX} lives were not enough");
    }
}
