//! Groups that are created at run time. The home group's log records them, and every member of the home
//! group starts each one, also after a restart.
//!
//! Nodes join a group through their own configuration, because a node's id is created with its disk and
//! cannot be named in advance. `groups create` and `add-member` only assign roles to nodes that have joined.

use super::{Hosted, LifecycleError, Node, Options};
use futures::future::BoxFuture;
use orion_api::admin::{CreateGroup, GroupPlacement, MOVE_FORMAT, MemberSettings, Role};
use orion_core::error_chain;
use orion_storage::owner::Incarnation;
use std::sync::{Arc, Weak};
use std::time::Duration;
use tokio_util::sync::CancellationToken;

/// The pause before a group that did not start is tried again.
const RETRY_AFTER: Duration = Duration::from_secs(5);

impl Node {
    /// Records a new group in the home group, whose leader this node must be. Repeating it changes nothing.
    pub fn create_group<'a>(&'a self, request: &'a CreateGroup) -> BoxFuture<'a, Result<(), LifecycleError>> {
        Box::pin(async move {
            let (home, name) = (&self.home, &request.name);
            home.group.check_leads()?;
            let change = home.changing_settings.begin().await;
            home.group.catch_up(false).await?;
            let created = home.group.catalog.created_groups();
            let refuse = |why: &str| Err(LifecycleError::GroupRefused(name.clone(), why.to_owned()));
            let hosted = self.hosted_named(name);
            if hosted.as_ref().is_some_and(|it| it.group.catalog.has_ended()) {
                return refuse("a group of this name has ended on these nodes; choose another name");
            }
            match created.iter().find(|group| group.name == *name) {
                Some(earlier) if earlier == request => return Ok(()),
                Some(_) => return refuse("it exists with different settings"),
                None if hosted.is_some() => return refuse("it exists in the configuration"),
                None => {}
            }
            home.check_format("a group that is created at run time", MOVE_FORMAT)?;
            if 1 + self.options().more_groups.len() + created.len() >= Options::GROUPS_MAX {
                return refuse(&format!("a node has at most {} groups", Options::GROUPS_MAX));
            }
            if let Some(node) = request.members.keys().find(|node| !home.group.is_member(**node)) {
                let home = &home.group.name;
                return refuse(&format!(
                    "node {node} is not a member of the home group \"{home}\""
                ));
            }
            let mut roles = request.members.values().map(|member| member.role);
            if !request.members.is_empty() && !roles.any(|role| role == Role::Voter) {
                return refuse("none of its members is a voter");
            }
            // A group that cannot elect a leader makes every node unready, and cannot be ended.
            let reachable = home.group.reachable();
            let is_missing =
                |(node, it): &(&_, &MemberSettings)| it.role == Role::Voter && !reachable.contains(*node);
            if let Some((node, _)) = request.members.iter().find(is_missing) {
                return refuse(&format!("its voter {node} does not answer"));
            }
            if request.standby_targets.contains(name) {
                return refuse("it cannot be its own standby target");
            }
            if home.chains.founder(name, Incarnation(1)).await?.is_some() {
                return refuse("the object store has a group of this name; choose another name");
            }
            Ok(home.group.record_created(change, request).await?)
        })
    }

    /// Starts the recorded groups that do not run yet. Returns whether all of them run now.
    pub(super) async fn start_created_groups(&self) -> bool {
        let mut all_run = true;
        for created in self.home.group.catalog.created_groups() {
            if self.hosted_named(&created.name).is_some() {
                continue;
            }
            match self.shared.host(&created.name, Some(&created)).await {
                Ok(hosted) => self.add_hosted(hosted),
                Err(error) => {
                    let error = error_chain::text(&error);
                    tracing::error!(group = %created.name, error, "the group did not start; retrying");
                    all_run = false;
                }
            }
        }
        all_run
    }

    fn add_hosted(&self, hosted: Arc<Hosted>) {
        let limit = self.home.databases_max.load(std::sync::atomic::Ordering::Relaxed);
        hosted
            .databases_max
            .store(limit, std::sync::atomic::Ordering::Relaxed);
        self.hosted.send_modify(|all| all.push(hosted));
    }
}

/// Starts each group as soon as the home group has recorded it, until `stop`.
pub(super) async fn follow(node: Weak<Node>, stop: CancellationToken) {
    let Some(mut changes) = node
        .upgrade()
        .map(|node| node.home.group.catalog.placement_changes())
    else {
        return;
    };
    let follows = async {
        while let Some(node) = node.upgrade() {
            let all_run = node.start_created_groups().await;
            drop(node);
            if !all_run {
                tokio::time::sleep(RETRY_AFTER).await;
            } else if changes.changed().await.is_err() {
                return;
            }
        }
    };
    stop.run_until_cancelled(follows).await;
}

/// The placement settings that a group starts with.
pub(super) fn initial_placement(created: &CreateGroup) -> GroupPlacement {
    let members = created.members.iter();
    GroupPlacement {
        mode: created.mode,
        standby_targets: created.standby_targets.clone(),
        priorities: members
            .filter_map(|(node, it)| Some((*node, it.priority?)))
            .collect(),
        ..GroupPlacement::default()
    }
}
