//! The standbys that Database and ReplicationGroup objects ask for, in the other groups of this node.
//!
//! The leader of a database's group writes the status, which marks each standby of the spec as `declared`.
//! Only the leader of the standby's group can declare it, and that may be another node. That node is also a
//! member of the database's group, so it reads the object from its own replica.

use super::reconcile::{Reconciler, read};
use super::value;
use orion_api::admin::{ChangePlacement, MOVE_FORMAT};
use orion_api::{DatabaseName, GroupName};
use orion_crds::database::Phase;
use orion_crds::reference::GroupRef;
use orion_crds::{Database, ReplicationGroup, group, placement_move};
use orion_engine::node::Hosted;
use orion_group::group::Object;
use orion_plan::{
    Follower, Obstacle, StandbyAction, StandbySeen, Surroundings, name_in_group, recorded_id, seeding,
    standby_groups,
};
use orion_web::admin::Error;
use std::sync::Arc;

/// What a user must do for the spec's standby in another root, whose servers this node cannot administer.
pub(super) fn unpaired(object: &ReplicationGroup, around: &Surroundings) -> Option<String> {
    let failover = &object.spec.failover;
    let remedy = if failover.witness.is_some() && !around.has_witness {
        "failover.witness needs the key `witness` in the servers' configuration"
    } else if failover.remote_standby.is_some() && !around.has_remote_standby {
        "failover.remoteStandby needs `orion group set-standby`"
    } else {
        return None;
    };
    Some(remedy.to_owned())
}

impl Reconciler {
    /// The group with this name, if this node is a member of it.
    pub(super) fn hosted_named(&self, name: &str) -> Option<Arc<Hosted>> {
        self.manifests.node.hosted_named(&name.parse().ok()?)
    }

    /// What the standby groups in the spec report about `source`.
    pub(super) fn followers(&self, source: &Hosted, object: &ReplicationGroup) -> Vec<Follower> {
        let (own, named) = (&source.group.name, &object.spec.failover.standby_groups);
        let names = named
            .iter()
            .map(|standby| standby.name.clone())
            .filter(|name| name != own.as_str());
        let followers = names.map(|name| {
            let seen = match self.hosted_named(&name) {
                Some(target) => {
                    let mut following = self.placement.following(&target).into_iter();
                    following
                        .find(|it| it.source_group == *own)
                        .ok_or_else(|| seeding(&name))
                }
                None => {
                    let message = format!(
                        "{name} does not run on this server; ask its servers with `orion db standbys`"
                    );
                    Err(Obstacle::passing(group::reason::UNKNOWN, message))
                }
            };
            Follower { name, seen }
        });
        followers.collect()
    }

    /// The standbys of a database whose group has the standby targets `inherited`. Removes the namespaces
    /// from `spec.standbys`, which mean nothing here.
    pub(super) fn see_standbys(&self, database: &mut Database, inherited: &[GroupName]) -> Vec<StandbySeen> {
        for standby in &mut database.spec.standbys {
            standby.group_ref.namespace = None;
        }
        let local = inherited
            .iter()
            .filter(|name| self.hosted_named(name.as_str()).is_some());
        let inherited = local.map(|name| GroupRef {
            name: name.to_string(),
            namespace: None,
        });
        let inherited: Vec<GroupRef> = inherited.collect();
        let groups = standby_groups(database, &inherited);
        if groups.is_empty() {
            return Vec::new();
        }
        let mut all = self.manifests.node.standbys(Some(&name_in_group(database)));
        all.retain(|standby| Some(standby.database_id) == recorded_id(database));
        let standbys = groups.into_iter().map(|group| {
            let name = &group.name;
            let found = match self.hosted_named(name) {
                Some(_) => Ok(all.iter().find(|it| it.target_group.as_str() == name).cloned()),
                None => {
                    let message = format!("{name} does not run on this server; declare the standby at its servers with `orion db refresh-standby`");
                    Err(Obstacle::passing(placement_move::reason::GROUP_MISSING, message))
                }
            };
            StandbySeen {
                is_inherited: inherited.contains(&group),
                is_other_root: false,
                group,
                found,
                read_endpoint: None,
            }
        });
        standbys.collect()
    }

    /// Turns the group's heartbeats on if the database has standbys. They are never turned off from here,
    /// because a standby that the CLI declared may need them.
    pub(super) async fn start_heartbeats(&self, hosted: &Hosted, database: &Database) -> Result<(), Error> {
        let is_needed = !database.spec.standbys.is_empty() && !hosted.placement().heartbeats;
        if !is_needed || hosted.check_format("a standby", MOVE_FORMAT).is_err() {
            return Ok(());
        }
        let change = ChangePlacement {
            heartbeats: Some(true),
            ..ChangePlacement::default()
        };
        self.placement.change_placement(&hosted.group.name, &change).await
    }

    /// Declares and removes the standbys of a Database in the groups that this node leads. Returns whether
    /// the leader of another group has yet to do so.
    pub(super) async fn declare_standbys(&self, object: &Object) -> Result<bool, Error> {
        let mut database: Database = read(&value(object))?;
        let (Some(id), Ok(name)) = (
            recorded_id(&database),
            name_in_group(&database).parse::<DatabaseName>(),
        ) else {
            return Ok(false);
        };
        let is_ready =
            database.status.as_ref().and_then(|status| status.serving_phase()) == Some(Phase::Ready);
        if !is_ready {
            return Ok(false);
        }
        let mut is_open = false;
        for seen in self.see_standbys(&mut database, &[]) {
            let Some((action, target)) = seen
                .action(&database, &name, id)
                .zip(self.hosted_named(&seen.group.name))
            else {
                continue;
            };
            let group = &target.group.name;
            match action {
                _ if !target.group.serves() => is_open = true,
                StandbyAction::Declare(name, request) => {
                    _ = self.placement.declare_standby(&name, group, &request).await?
                }
                StandbyAction::Remove(name) => self.placement.remove_standby(&name, group).await?,
            }
        }
        Ok(is_open)
    }
}
