//! The admin API's operations for moves, drains, standbys and group creation.

use super::{NodeAdmin, error};
use async_trait::async_trait;
use bytes::Bytes;
use orion_api::admin::{
    Arrival, ArrivalCheck, CancelOperation, ChangeMembers, ChangePlacement, CreateGroup, DeclareStandby,
    FollowSource, Grant, Group, MOVE_FORMAT, MemberSettings, MovePlan, NameStandby, Operation, OperationId,
    OperationList, OperationStatus, Pairing, ProbeForwarding, Probed, RepairOperation, RequestGrant, Standby,
    StandbyList, StartMove, StartPromotion, TransferRequest,
};
use orion_api::{Code, DatabaseId, DatabaseName, GroupName, NodeId};
use orion_engine::database::Databases;
use orion_engine::node::{Hosted, LifecycleError};
use orion_placement::{no_operation, probe_forwarding};
use orion_web::admin::{Admin, Error, PlacementAdmin};
use std::time::Duration;

/// How long the answer to a create waits until the new group can take databases.
const GROUP_START: Duration = Duration::from_secs(15);

/// How long it then waits for further nodes to join. One that is down joins when it is back.
const MEMBERS_JOIN: Duration = Duration::from_secs(3);

impl NodeAdmin {
    /// Makes sure that a move is not taken for missing, or shown by its target's record, only because this
    /// node lags.
    async fn catch_up_with_move(&self, name: &DatabaseName, id: OperationId) -> Result<(), Error> {
        match self.placement.operation(name, id) {
            Some(found) if found.recorded_by == found.source_group || found.promotion.is_some() => Ok(()),
            Some(found) if self.node.groups.get(&found.source_group).is_none() => Ok(()),
            _ => Ok(self.node.databases.catch_up().await?),
        }
    }

    fn has_all_members(&self, hosted: &Hosted) -> bool {
        let (new, home) = (self.group(hosted), self.group(&self.node.home));
        let has_role = |member: &orion_api::admin::Member| member.votes || member.role != Default::default();
        new.members.len() >= home.members.len() && new.members.iter().all(has_role)
    }
}

#[async_trait]
impl PlacementAdmin for NodeAdmin {
    async fn plan_move(&self, name: DatabaseName, request: StartMove) -> Result<MovePlan, Error> {
        self.find_in_all_groups(&name).await?;
        self.placement.plan(&name, &request).await
    }

    async fn probe_forwarding(&self, request: ProbeForwarding) -> Result<Probed, Error> {
        probe_forwarding(&request).await
    }

    async fn start_move(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: StartMove,
    ) -> Result<Operation, Error> {
        if self.placement.operation(&name, id).is_none() {
            self.find_in_all_groups(&name).await?;
        }
        self.placement.start(&name, id, &request).await
    }

    async fn list_operations(&self, name: DatabaseName) -> Result<OperationList, Error> {
        // A node that is cut off shows what it has.
        let caught_up = self.node.databases.catch_up().await;
        let mut operations = self.node.operations();
        operations.retain(|operation| operation.database == name);
        if operations.is_empty() && self.node.named(name.as_str()).is_empty() {
            caught_up?;
            return Err(self.error(&name, LifecycleError::NotFound(name.to_string())));
        }
        Ok(OperationList { operations })
    }

    async fn get_operation(&self, name: DatabaseName, id: OperationId) -> Result<Operation, Error> {
        self.catch_up_with_move(&name, id).await?;
        self.placement
            .operation(&name, id)
            .ok_or_else(|| no_operation(&name, id))
    }

    async fn cancel_operation(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: CancelOperation,
    ) -> Result<Operation, Error> {
        self.catch_up_with_move(&name, id).await?;
        self.placement.cancel(&name, id, request.reason).await
    }

    async fn repair_operation(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: RepairOperation,
    ) -> Result<Operation, Error> {
        self.catch_up_with_move(&name, id).await?;
        self.placement.repair(&name, id, &request).await
    }

    async fn reconcile(&self) -> Result<OperationList, Error> {
        self.placement.reconcile();
        let mut operations = self.node.operations();
        operations.retain(|operation| operation.status == OperationStatus::Running);
        Ok(OperationList { operations })
    }

    async fn check_arrival(&self, group: GroupName, arrival: Arrival) -> Result<ArrivalCheck, Error> {
        // A group without a leader could not take the database, and a lagging member may be wrong about the
        // group's capacity.
        if let Some(group) = self.node.groups.get(&group) {
            Databases::catch_up_with(&group).await?;
        }
        self.placement.check_arrival(&group, &arrival).await
    }

    async fn expect_arrival(
        &self,
        group: GroupName,
        id: OperationId,
        arrival: Arrival,
    ) -> Result<Operation, Error> {
        self.placement.expect(&group, id, &arrival).await
    }

    async fn create_group(&self, request: CreateGroup) -> Result<Group, Error> {
        let created = self.node.create_group(&request).await;
        created.map_err(|why| error(&self.node.home.group.name, why))?;
        let name = &request.name;
        let is_usable = || {
            self.node.hosted_named(name).is_some_and(|hosted| {
                self.node.is_ready_for(&hosted.group) && hosted.group.catalog.format_level() >= MOVE_FORMAT
            })
        };
        if !wait_until(GROUP_START, is_usable).await {
            let message = format!(
                "group \"{name}\" is recorded but has not started yet; check that its voters run and reach \
                 the object store"
            );
            return Err(Error::new(Code::Unavailable, message));
        }
        let hosted = self.hosted(name)?;
        wait_until(MEMBERS_JOIN, || self.has_all_members(&hosted)).await;
        Ok(self.group(&hosted))
    }

    async fn set_member(
        &self,
        group: GroupName,
        node: NodeId,
        settings: MemberSettings,
    ) -> Result<Group, Error> {
        let hosted = self.hosted(&group)?;
        hosted
            .group
            .check_leads()
            .map_err(|why| error(&group, why.into()))?;
        if !hosted.group.is_member(node) {
            let message = format!(
                "node {node} has not joined group \"{group}\"; start it with this cluster's `cluster.peers`, \
                 and with the group in `more_groups` unless the group was created at run time"
            );
            return Err(Error::new(Code::MembershipConflict, message));
        }
        let roles = [(node, settings.role)].into();
        self.change_members(group.clone(), ChangeMembers { roles })
            .await?;
        if let Some(priority) = settings.priority {
            let changed = hosted.change_placement(|placement| {
                placement.priorities.insert(node, priority);
            });
            changed.await.map_err(|why| error(&group, why))?;
        }
        Ok(self.group(&hosted))
    }

    async fn change_placement(&self, group: GroupName, change: ChangePlacement) -> Result<Group, Error> {
        self.placement.change_placement(&group, &change).await?;
        Ok(self.group(&*self.hosted(&group)?))
    }

    async fn all_standbys(&self) -> Result<StandbyList, Error> {
        let standbys = self.placement.current_standbys(None).await;
        Ok(StandbyList { standbys })
    }

    async fn list_standbys(&self, name: DatabaseName) -> Result<StandbyList, Error> {
        let standbys = self.placement.current_standbys(Some(name.as_str())).await;
        Ok(StandbyList { standbys })
    }

    async fn declare_standby(
        &self,
        name: DatabaseName,
        group: GroupName,
        request: DeclareStandby,
    ) -> Result<Standby, Error> {
        self.placement.declare_standby(&name, &group, &request).await
    }

    async fn remove_standby(&self, name: DatabaseName, group: GroupName) -> Result<StandbyList, Error> {
        self.placement.remove_standby(&name, &group).await?;
        self.list_standbys(name).await
    }

    async fn reconcile_standbys(&self) -> Result<StandbyList, Error> {
        self.placement.refresh_standbys().await;
        self.all_standbys().await
    }

    async fn start_promotion(
        &self,
        name: DatabaseName,
        id: OperationId,
        request: StartPromotion,
    ) -> Result<Operation, Error> {
        self.placement.promote(&name, id, &request).await
    }

    async fn grant(
        &self,
        name: DatabaseName,
        group: GroupName,
        request: RequestGrant,
    ) -> Result<Grant, Error> {
        self.find_in_all_groups(&name).await?;
        self.placement.grant(&name, &group, request).await
    }

    async fn revoke_grant(&self, name: DatabaseName, group: GroupName) -> Result<(), Error> {
        self.find_in_all_groups(&name).await?;
        self.placement.revoke_grant(&name, &group).await
    }

    async fn name_remote_standby(&self, group: GroupName, request: NameStandby) -> Result<Pairing, Error> {
        self.placement.name_remote_standby(&group, request.group).await
    }

    async fn remove_remote_standby(&self, group: GroupName, force: bool) -> Result<Group, Error> {
        self.placement.remove_remote_standby(&group, force).await?;
        Ok(self.group(&*self.hosted(&group)?))
    }

    async fn set_source(&self, group: GroupName, request: Option<FollowSource>) -> Result<Group, Error> {
        match request {
            Some(request) => self.placement.follow_source(&group, &request).await?,
            None => self.placement.remove_source(&group).await?,
        }
        Ok(self.group(&*self.hosted(&group)?))
    }

    async fn transfer(
        &self,
        (database, group): (DatabaseId, GroupName),
        token: &str,
        request: TransferRequest,
    ) -> Result<Bytes, Error> {
        self.placement.transfer((database, &group), token, request).await
    }
}

/// Returns whether `condition` came to hold in time.
async fn wait_until(most: Duration, condition: impl Fn() -> bool) -> bool {
    let waits = async {
        while !condition() {
            tokio::time::sleep(Duration::from_millis(20)).await;
        }
    };
    tokio::time::timeout(most, waits).await.is_ok()
}
