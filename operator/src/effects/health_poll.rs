//! Polls a group's nodes for changes that no watch reports: the leader, unreachable members, node
//! problems, standbys and takeovers.
//!
//! A reconcile renders and compares all objects of a group and lists its databases, so it runs rarely.
//! Between two reconciles [`HealthPollers`] fetches only a [`HealthSnapshot`], and triggers a reconcile when
//! that changes.

use super::nodes::Nodes;
use crate::cache::{ObjectKey, Target, Wake};
use orion_api::NodeId;
use orion_api::admin::{Group, ProblemKind, StandbyState, Takeover};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// An idle node probes its object store when it is asked, and takes 5 s to notice a silent one: this says it
/// within ten.
const POLL_INTERVAL: Duration = Duration::from_secs(2);

/// Of the nodes that answer, in their members' order.
#[derive(Debug, Default, PartialEq)]
pub(super) struct HealthSnapshot(Vec<NodeHealth>);

#[derive(Debug, PartialEq)]
struct NodeHealth {
    leader: Option<NodeId>,
    reached: Vec<Option<bool>>,
    problems: Vec<ProblemKind>,
    databases: u64,
    is_draining: bool,
    following: Vec<StandbyState>,
    takeovers: Vec<Takeover>,
}

impl HealthSnapshot {
    pub(super) fn of<'a>(answers: impl Iterator<Item = &'a Group>) -> HealthSnapshot {
        let signs = answers.map(|group| NodeHealth {
            leader: group.leader,
            reached: group.members.iter().map(|member| member.reachable).collect(),
            problems: group.troubles.iter().map(|problem| problem.kind).collect(),
            databases: group.databases,
            is_draining: group.drain.is_some(),
            following: group.following.iter().map(|source| source.state).collect(),
            takeovers: group.takeovers.clone(),
        });
        HealthSnapshot(signs.collect())
    }
}

/// A task for each group.
#[derive(Default)]
pub(super) struct HealthPollers {
    tasks: Mutex<HashMap<ObjectKey, AbortOnDropHandle<()>>>,
}

impl HealthPollers {
    /// Queues the group when its nodes report anything other than `seen`. The task ends after `time`, when
    /// the next reconcile is due.
    pub(super) fn watch(
        &self,
        group: ObjectKey,
        (nodes, seen): (Nodes, HealthSnapshot),
        time: Duration,
        wake: Wake,
    ) {
        if time <= POLL_INTERVAL {
            return;
        }
        let target = Target::Group(group.clone());
        let changes = async move {
            loop {
                sleep(POLL_INTERVAL).await;
                if nodes.snapshot().await != seen {
                    return;
                }
            }
        };
        let task = tokio::spawn(async move {
            if timeout(time, changes).await.is_ok() {
                wake(target);
            }
        });
        let mut tasks = self.tasks.lock().unwrap_or_else(PoisonError::into_inner);
        tasks.retain(|_, task| !task.is_finished());
        tasks.insert(group, AbortOnDropHandle::new(task));
    }
}
