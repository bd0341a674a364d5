//! What only nodes know, and no watch tells: who leads, who is missed, what troubles them.
//!
//! A look renders and compares all objects of a group and lists its databases, so it is rare. Between two looks at a group its
//! nodes are asked for this alone, and any change brings the next look forward.

use super::nodes::Nodes;
use crate::cache::{ObjectKey, Target, Wake};
use orion_api::NodeId;
use orion_api::admin::{Group, TroubleKind};
use std::collections::HashMap;
use std::sync::{Mutex, PoisonError};
use std::time::Duration;
use tokio::time::{sleep, timeout};
use tokio_util::task::AbortOnDropHandle;

/// An idle node probes its object store when it is asked, and takes 5 s to notice a silent one: this says it within ten.
const BEAT: Duration = Duration::from_secs(2);

/// Of the nodes that answer, in their members' order.
#[derive(Debug, Default, PartialEq)]
pub(super) struct Pulse(Vec<Signs>);

#[derive(Debug, PartialEq)]
struct Signs {
    leader: Option<NodeId>,
    reached: Vec<Option<bool>>,
    troubles: Vec<TroubleKind>,
    databases: u64,
    is_draining: bool,
}

impl Pulse {
    pub(super) fn of<'a>(answers: impl Iterator<Item = &'a Group>) -> Pulse {
        let signs = answers.map(|group| Signs {
            leader: group.leader,
            reached: group.members.iter().map(|member| member.reachable).collect(),
            troubles: group.troubles.iter().map(|trouble| trouble.kind).collect(),
            databases: group.databases,
            is_draining: group.drain.is_some(),
        });
        Pulse(signs.collect())
    }
}

/// A task for each group.
#[derive(Default)]
pub(super) struct Pulses {
    tasks: Mutex<HashMap<ObjectKey, AbortOnDropHandle<()>>>,
}

impl Pulses {
    /// Wakes the group when its nodes say anything but `seen`. It ends by itself when the next look is due, after `time`.
    pub(super) fn watch(&self, group: ObjectKey, (nodes, seen): (Nodes, Pulse), time: Duration, wake: Wake) {
        if time <= BEAT {
            return;
        }
        let target = Target::Group(group.clone());
        let changes = async move {
            loop {
                sleep(BEAT).await;
                if nodes.pulse().await != seen {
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
