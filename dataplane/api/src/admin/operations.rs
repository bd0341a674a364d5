//! The table of the admin API's operations. The client's methods, the server's routes and handlers, and the OpenAPI
//! document are made from it.
//!
//! A row has these parts:
//!
//! - The name, the method, the path below [`ROOT`](super::ROOT), and the section of the document.
//! - The names in the path, then the query after `?` and the JSON body after `+`, and the reply.
//! - After `by`, the call of the server's trait that does the work.
//! - The meaning of each status.
//! - In brackets, the client's method, which sends no query.
//!
//! The few operations that carry files or tokens, or that have several successful statuses, are written by hand.

/// Passes all rows to the macro `$make`.
#[doc(hidden)]
#[macro_export]
macro_rules! admin_operations {
($make:ident) => { $make! {
    /// List databases, ordered by name and paginated.
    list_databases: get "/databases" in "databases"
        () ? query: ListDatabases, -> DatabaseList by core.list_databases(query);
        200 "one page of databases", 400 "a parameter is invalid"; []

    /// Show a database. A dropped database is shown until a week after its data is purged.
    get_database: get "/databases/{name}" in "databases"
        (name: &DatabaseName) -> Database by core.get_database(name);
        200 "the database", 404 "no such database"; [pub fn get_database]

    /// Compute a checksum of this node's copy of a database, to compare members. This reads every page.
    checksum: get "/databases/{name}/checksum" in "databases"
        (name: &DatabaseName) -> DatabaseChecksum by core.checksum(name);
        200 "the checksum and the version that it covers",
        404 "no such database",
        500 "a page is damaged, or cannot be read"; [pub fn checksum]

    /// Show the write that a database is busy with, and its progress.
    running_write: get "/databases/{name}/running-write" in "databases"
        (name: &DatabaseName) -> WriteActivity by core.running_write(name, false);
        200 "the write, if there is one", 404 "no such database"; [pub fn running_write]

    /// Cancel the statement or the large commit that a database is busy with. Its transaction is rolled back,
    /// unless its commit has already been proposed.
    cancel_write: delete "/databases/{name}/running-write" in "databases"
        (name: &DatabaseName) -> WriteActivity by core.running_write(name, true);
        200 "the write that was running, if there was one", 404 "no such database"; [pub fn cancel_write]

    /// Change a database's limits, policies, labels, quotas, block, protection or token keys. Only what is in the
    /// request changes, and `null` resets it.
    change_database: patch "/databases/{name}" in "databases"
        (name: &DatabaseName) ? query: Precondition, + request: ChangeDatabase,
        -> Database by core.change_database(name, query.id, request);
        200 "the updated database",
        400 "the change is invalid",
        404 "no such database",
        409 "the group's format level does not support per-database keys"; [pub fn change_database]

    /// Drop a database. Its name can be reused at once. Its data is kept until the retention period ends.
    drop_database: delete "/databases/{name}" in "databases"
        (name: &DatabaseName) ? query: Precondition, -> Database by core.drop_database(name, query.id);
        200 "the tombstone, even if the database was already dropped",
        409 "the database is protected against a drop",
        404 "no such database";
        [
            /// A retry may drop a newer database that has reused the name.
            pub fn drop_database
        ]

    /// Show what the clients of a database have used, on all members, up to now.
    usage: get "/databases/{name}/usage" in "databases"
        (name: &DatabaseName) ? query: GetUsage, -> Usage by tenants.usage(name, query);
        200 "the usage, also of a dropped database", 404 "no such database"; []

    /// Revoke every token that names this database, whichever key has signed it. Tokens for many databases stay
    /// valid.
    revoke_tokens: delete "/databases/{name}/tokens" in "tokens"
        (name: &DatabaseName) -> Database by tenants.revoke_tokens(name);
        200 "the database", 404 "no such database"; [pub fn revoke_tokens]

    /// Show an import, until two minutes after it has finished. The request waits up to 250 ms for it to finish.
    get_import: get "/groups/{name}/imports/{id}" in "databases"
        (name: &GroupName, id: DatabaseId) -> Import by imports.get(name, id);
        200 "the import", 404 "the leader has no such import"; [pub(super) fn import_by_id]

    /// Cancel an import. An import that has stored all its pages may still complete.
    cancel_import: delete "/groups/{name}/imports/{id}" in "databases"
        (name: &GroupName, id: DatabaseId) -> Import by imports.cancel(name, id);
        200 "the import", 404 "the leader has no such import"; [pub(super) fn cancel_import_by_id]

    /// Show the period to which a database can be restored.
    get_history: get "/databases/{name}/history" in "history"
        (name: &DatabaseName) ? query: GetHistory, -> History by history.history(name, query);
        200 "the period", 404 "no such database"; []

    /// Restore, branch or undrop a database as a new one. Repeat the request until the job has ended.
    restore: post "/restores" in "history"
        () + request: StartRestore, -> Job by history.restore(request);
        200 "the job",
        400 "the request is invalid",
        404 "no such source or group",
        409 "the name is taken, or the group's format level is too old";
        [
            /// The new id satisfies [`DatabaseId::is_of_key`](crate::DatabaseId::is_of_key).
            pub fn restore
        ]

    /// Restore a database or one of its tables in place, or reset a branch to its parent, as a job with an id (a
    /// UUID) of your choice. Repeat the request until the job has ended. An id is applied only once.
    restore_in_place: put "/databases/{name}/restores/{job}" in "history"
        (name: &DatabaseName, job: OperationId) + request: RestoreInPlace,
        -> Job by history.restore_in_place(name, job, request);
        200 "the job",
        400 "the request is invalid",
        404 "no such database",
        409 "the database is protected, or the group's format level is too old"; [pub fn restore_in_place]

    /// Read every page of a database from the object store and run SQLite's integrity check, as a job with an id
    /// (a UUID) of your choice. Repeat the request until the job has ended.
    verify: put "/databases/{name}/verifications/{job}" in "history"
        (name: &DatabaseName, job: OperationId) -> Job by history.verify(name, job);
        200 "the job; a completed one lists any damage under `findings`", 404 "no such database";
        [pub fn verify]

    /// Rebuild a database's objects from a sound checkpoint and the log archive, as a job with an id (a UUID) of
    /// your choice. Repeat the request until the job has ended.
    rebuild: put "/databases/{name}/rebuilds/{job}" in "history"
        (name: &DatabaseName, job: OperationId) -> Job by history.rebuild(name, job);
        200 "the job", 404 "no such database"; [pub fn rebuild]

    /// List the groups that have a member on this node.
    list_groups: get "/groups" in "groups"
        () -> GroupList by core.list_groups();
        200 "the groups"; [pub fn list_groups]

    /// Show a group.
    get_group: get "/groups/{name}" in "groups"
        (name: &GroupName) -> Group by core.get_group(name);
        200 "the group", 404 "no such group on this node"; [pub fn get_group]

    /// Create a group on the nodes of the home group.
    create_group: post "/groups" in "groups"
        () + request: CreateGroup, -> Group by placement.create_group(request);
        200 "the group, even if it already existed with the same settings",
        409 "the group cannot be created; the error gives the reason"; [pub fn create_group]

    /// End a group that holds no databases, and delete its data in the object store. Its dropped databases
    /// pass to another group of the server. The group accepts no new databases. Repeat the request until the
    /// response says `ended`.
    end_group: delete "/groups/{name}" in "groups"
        (name: &GroupName) ? query: EndGroup, -> Group by core.end_group(name, query);
        200 "the group; `ended` once nothing of it is left in the object store",
        404 "no such group on this node",
        409 "the group still holds databases, or dropped ones that no other group can take over";
        [
            /// Repeat the call until the result has `ended` set.
            pub fn end_group
        ]

    /// Change which members of a group are voters and which are learners. All changes apply at once. A new voter
    /// must have caught up.
    change_members: put "/groups/{name}/members" in "groups"
        (name: &GroupName) + request: ChangeMembers, -> Group by core.change_members(name, request);
        200 "the updated group",
        404 "no such group on this node",
        409 "the change is not possible now; the error gives the reason"; [pub fn change_members]

    /// Set the role and the leader priority of a node in a group.
    set_member: put "/groups/{name}/members/{node}" in "groups"
        (name: &GroupName, node: NodeId) + request: MemberSettings,
        -> Group by placement.set_member(name, node, request);
        200 "the updated group",
        404 "no such group on this node",
        409 "the change is not possible now; the error gives the reason"; [pub fn set_member]

    /// Remove a member from a group permanently. Its node id cannot join again.
    remove_member: delete "/groups/{name}/members/{node}" in "groups"
        (name: &GroupName, node: NodeId) -> Group by core.remove_member(name, node);
        200 "the updated group, even if the node was not a member",
        404 "no such group on this node",
        409 "the group would have no voter left"; [pub fn remove_member]

    /// Transfer the leadership of a group to another member.
    change_leader: put "/groups/{name}/leader" in "groups"
        (name: &GroupName) + request: ChangeLeader, -> Group by core.change_leader(name, request);
        200 "the group with its new leader",
        404 "no such group on this node",
        409 "the member is not a voter",
        503 "the member did not become the leader"; [pub(super) fn put_leader]

    /// Raise the format level of a group. Releases that cannot read the new formats can no longer run in it.
    change_format_level: put "/groups/{name}/format-level" in "groups"
        (name: &GroupName) + request: ChangeFormatLevel, -> Group by core.change_format_level(name, request);
        200 "the group, at that level or a newer one",
        404 "no such group on this node",
        409 "a member cannot read that format level"; [pub(super) fn put_format_level]

    /// List the nodes that this node knows.
    list_nodes: get "/nodes" in "nodes"
        () -> NodeList by core.list_nodes();
        200 "the nodes"; [pub fn list_nodes]

    /// Show this node's metrics.
    metrics: get "/metrics" in "nodes"
        () -> Metrics by core.metrics();
        200 "the metrics"; [pub fn metrics]

    /// Plan a move: show what it would do, or why it cannot start. Nothing is changed.
    plan_move: post "/databases/{name}/plan" in "placement"
        (name: &DatabaseName) + request: StartMove, -> MovePlan by placement.plan_move(name, request);
        200 "the plan; the move can start if it has no refusals",
        404 "no such database",
        409 "the database has moved to other servers"; [pub(super) fn plan_at_source]

    /// Find out which node this server reaches at a URL. Before a move to other servers, check that it is a
    /// member of the target group.
    probe_forwarding: post "/forwarding/probe" in "placement"
        () + request: ProbeForwarding, -> Probed by placement.probe_forwarding(request);
        200 "the node that answered, or why none did"; [pub fn probe_forwarding]

    /// Start a move with an operation id (a UUID) of your choice. If the target group is on other servers,
    /// announce the move through its `arrivals` route first.
    start_move: put "/databases/{name}/operations/{operation}" in "placement"
        (name: &DatabaseName, operation: OperationId) + request: StartMove,
        -> Operation by placement.start_move(name, operation, request);
        200 "the move, even if it was already started",
        404 "no such database",
        409 "the move is not possible; the error gives the reason"; [pub(super) fn start_at_source]

    /// List the recorded moves of a database, oldest first.
    list_operations: get "/databases/{name}/operations" in "placement"
        (name: &DatabaseName) -> OperationList by placement.list_operations(name);
        200 "the moves", 404 "no such database"; [pub fn list_operations]

    /// Show one move.
    get_operation: get "/databases/{name}/operations/{operation}" in "placement"
        (name: &DatabaseName, operation: OperationId)
        -> Operation by placement.get_operation(name, operation);
        200 "the move", 404 "no such move"; [pub fn get_operation]

    /// Cancel a move. In the phase `switching` it may still complete.
    cancel_operation: post "/databases/{name}/operations/{operation}/cancel" in "placement"
        (name: &DatabaseName, operation: OperationId) + request: CancelOperation,
        -> Operation by placement.cancel_operation(name, operation, request);
        200 "the current state of the move", 404 "no such move", 409 "it is too late to cancel the move";
        [pub fn cancel_operation]

    /// Resume a move at once from its recorded state.
    repair_operation: post "/databases/{name}/operations/{operation}/repair" in "placement"
        (name: &DatabaseName, operation: OperationId) + request: RepairOperation,
        -> Operation by placement.repair_operation(name, operation, request);
        200 "the current state of the move",
        404 "no such move",
        409 "the move is not in the phase that the request specifies"; [pub fn repair_operation]

    /// Resume all moves and drains of the groups that this node leads. They also continue without this call.
    reconcile: post "/reconcile" in "placement"
        () -> OperationList by placement.reconcile();
        200 "the running moves"; [pub fn reconcile]

    /// Check whether this group can accept a database from a group on other servers. Nothing is changed.
    check_arrival: post "/groups/{name}/arrivals/check" in "placement"
        (name: &GroupName) + request: Arrival, -> ArrivalCheck by placement.check_arrival(name, request);
        200 "the refusals, if there are any"; [pub(super) fn check_at_target]

    /// Announce a database that is moving to this group from a group on other servers. The body is the `arrival`
    /// of the source's plan.
    expect_arrival: put "/groups/{name}/arrivals/{operation}" in "placement"
        (name: &GroupName, operation: OperationId) + request: Arrival,
        -> Operation by placement.expect_arrival(name, operation, request);
        200 "the target's record of the move",
        404 "no such group on this node",
        409 "the group cannot accept the database; the error gives the reason";
        [pub(super) fn announce_at_target]

    /// Change the placement settings of a group. This also starts or stops its drain.
    change_placement: patch "/groups/{name}/placement" in "placement"
        (name: &GroupName) + request: ChangePlacement, -> Group by placement.change_placement(name, request);
        200 "the updated group",
        404 "no such group on this node",
        409 "the group's format level does not support moves"; [pub fn change_placement]

    /// Permit a group in another object-store root to copy a database. A repeated request returns the same token.
    grant: put "/databases/{name}/grants/{group}" in "placement"
        (name: &DatabaseName, group: &GroupName) + request: RequestGrant,
        -> Grant by placement.grant(name, group, request);
        200 "the grant", 404 "no such database"; [pub fn grant]

    /// Name the standby of a whole group in another object-store root. A repeated request returns the same token.
    name_remote_standby: put "/groups/{name}/remote-standby" in "placement"
        (name: &GroupName) + request: NameStandby, -> Pairing by placement.name_remote_standby(name, request);
        200 "what the standby needs to follow the group",
        409 "the group has another standby, or was replaced"; [pub(super) fn put_remote_standby]

    /// Revoke a group's pairing with its standby in another root. Its token stops working at once.
    remove_remote_standby: delete "/groups/{name}/remote-standby" in "placement"
        (name: &GroupName) ? query: RemoveStandby,
        -> Group by placement.remove_remote_standby(name, query.force);
        200 "the group has no such standby any more",
        409 "automatic failover or the group's durability needs the standby"; []

    /// Make a group the standby of all databases of a group in another object-store root.
    follow_source: put "/groups/{name}/source" in "placement"
        (name: &GroupName) + request: FollowSource, -> Group by placement.set_source(name, Some(request));
        200 "the group follows the source from now on",
        409 "the source is unreachable or does not match this group"; [pub fn follow_source]

    /// Make a group stop following its source in another root. It deletes its copies in the background.
    remove_source: delete "/groups/{name}/source" in "placement"
        (name: &GroupName) -> Group by placement.set_source(name, None);
        200 "the group no longer follows the source", 409 "the group is taking over from the source";
        [pub fn remove_source]

    /// Show the groups of this server's fleet, their load, and the rebalancer's plan.
    get_fleet: get "/fleet" in "fleet"
        () -> Fleet by fleet.describe_fleet();
        200 "the fleet", 400 "the server is in no fleet"; [pub fn fleet]

    /// Remove a group that is gone for good from the fleet. A group that still runs joins again by itself.
    forget_group: delete "/fleet/groups/{name}" in "fleet"
        (name: &GroupName) -> Fleet by fleet.forget_group(name);
        200 "the fleet without that group", 404 "no such group"; [pub fn forget_group]

    /// Show why a database is in its group.
    explain: get "/databases/{name}/explanation" in "fleet"
        (name: &DatabaseName) -> Explanation by fleet.explanation(name, None);
        200 "the explanation", 404 "no such database"; [pub fn explain]

    /// Keep the rebalancer from moving a database, or allow it. A database with a manifest is always pinned.
    change_pin: put "/databases/{name}/pin" in "fleet"
        (name: &DatabaseName) + request: ChangePin,
        -> Explanation by fleet.explanation(name, Some(request.pinned));
        200 "the explanation after the change", 404 "no such database"; [pub(super) fn put_pin]

    /// List the rollouts and rehearsals of the server or the fleet.
    list_rollouts: get "/rollouts" in "rollouts"
        () -> RolloutList by rollouts.list_rollouts();
        200 "the rollouts, the newest first"; [pub fn list_rollouts]

    /// Show a rollout or a rehearsal, and its progress.
    get_rollout: get "/rollouts/{name}" in "rollouts"
        (name: &RolloutName) -> Rollout by rollouts.get_rollout(name);
        200 "the rollout", 404 "no such rollout"; [pub fn get_rollout]

    /// Pause, resume or cancel a rollout, or change its limits.
    change_rollout: patch "/rollouts/{name}" in "rollouts"
        (name: &RolloutName) + request: ChangeRollout, -> Rollout by rollouts.change_rollout(name, request);
        200 "the rollout after the change", 404 "no such rollout", 409 "the rollout has ended";
        [pub fn change_rollout]

    /// Show what a rollout has done with each database, and the version that the database had before.
    rollout_report: get "/rollouts/{name}/report" in "rollouts"
        (name: &RolloutName) ? query: GetRolloutReport, -> RolloutReport by rollouts.rollout_report(name, query);
        200 "one page of the report", 404 "no such rollout"; []

    /// List the standbys that this node's groups hold.
    all_standbys: get "/standbys" in "standbys"
        () -> StandbyList by placement.all_standbys();
        200 "the standbys"; [pub fn all_standbys]

    /// List the standbys of one database that this node's groups hold.
    list_standbys: get "/databases/{name}/standbys" in "standbys"
        (name: &DatabaseName) -> StandbyList by placement.list_standbys(name);
        200 "the standbys; the list is empty if there are none"; [pub fn list_standbys]

    /// Declare or refresh the standby of a database in a group of this node.
    declare_standby: put "/databases/{name}/standbys/{group}" in "standbys"
        (name: &DatabaseName, group: &GroupName) + request: DeclareStandby,
        -> Standby by placement.declare_standby(name, group, request);
        200 "the standby",
        404 "no such group on this node, or no such database in its object store",
        409 "the group owns the database";
        [
            /// The server waits up to two seconds for the standby to catch up. The standby follows its database
            /// through moves.
            pub fn declare_standby
        ]

    /// Remove the declaration of a standby. A standby of the database's whole group stays.
    remove_standby: delete "/databases/{name}/standbys/{group}" in "standbys"
        (name: &DatabaseName, group: &GroupName) -> StandbyList by placement.remove_standby(name, group);
        200 "the remaining standbys of the database", 404 "no such group on this node";
        [pub fn remove_standby]

    /// Make this node's standbys catch up at once. They also do that without this call.
    reconcile_standbys: post "/standbys/reconcile" in "standbys"
        () -> StandbyList by placement.reconcile_standbys();
        200 "the standbys"; [pub fn reconcile_standbys]

    /// Promote a database in a group of this node, with an operation id (a UUID) of your choice. From a healthy
    /// source this is a move. From a dead one it takes all databases of that group.
    start_promotion: put "/databases/{name}/promotions/{operation}" in "standbys"
        (name: &DatabaseName, operation: OperationId) + request: StartPromotion,
        -> Operation by placement.start_promotion(name, operation, request);
        200 "the promotion, even if it was already started",
        404 "no such group on this node, or no such database in its object store",
        409 "the promotion is refused; the error gives the reason",
        503 "the server is still examining the source; repeat the request";
        [
            /// [`Client::get_operation`] on the same server shows the progress. The server answers within three
            /// seconds: repeat the call after `ORION_UNAVAILABLE`. A refusal has the code of a refused move,
            /// and changes nothing.
            pub fn start_promotion
        ]
}};
}
