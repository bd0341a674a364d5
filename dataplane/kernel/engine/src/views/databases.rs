//! `database_catalog` and `database_placement`: the node's databases and the members that serve them.

use super::{integer, location, maybe, text};
use crate::node::{DatabaseInfo, Hosted, Node};
use orion_api::NodeId;
use orion_api::admin::Role;
use orion_group::group::Database;
use rusqlite::types::Value;

pub(super) const CATALOG: &str = "database_id TEXT, name TEXT, state TEXT, \"group\" TEXT, epoch INTEGER, \
    created_at_ms INTEGER, updated_at_ms INTEGER, deleted_at_ms INTEGER, purged_at_ms INTEGER, error TEXT, \
    size_bytes INTEGER, block TEXT";

pub(super) const PLACEMENT: &str = "database_id TEXT, database_name TEXT, group_id TEXT, group_state TEXT, \
    placement_mode TEXT, member_node_id TEXT, member_role TEXT, cloud TEXT, region TEXT, zone TEXT, \
    failover_automatic INTEGER, failover_promote_after_ms INTEGER";

pub(super) fn catalog(node: &Node) -> Vec<Vec<Value>> {
    let rows = node.list(true).into_iter().map(|info| {
        let state = info.purged_at_ms.map_or(info.state().as_str(), |_| "purged");
        let updated = info.purged_at_ms.or(info.left_at_ms());
        let unmergeable = info.is_unmergeable.then_some(Database::UNMERGEABLE);
        let error = info.is_stuck.then_some(Database::CORRUPT).or(unmergeable);
        vec![
            text(info.id),
            text(&info.name),
            text(state),
            text(&info.group),
            integer(info.epoch.0),
            integer(info.created_at_ms),
            integer(updated.unwrap_or(info.created_at_ms)),
            maybe(info.dropped_at_ms),
            maybe(info.purged_at_ms),
            error.map_or(Value::Null, text),
            integer(info.size_bytes),
            (info.controls.block.as_ref()).map_or(Value::Null, |block| text(block.label())),
        ]
    });
    rows.collect()
}

/// A row for each database and member of its group.
pub(super) fn placement(node: &Node) -> Vec<Vec<Value>> {
    let (hosted, all) = (node.hosted(), node.list(false));
    hosted
        .iter()
        .flat_map(|hosted| of_group(node, hosted, &all))
        .collect()
}

fn of_group(node: &Node, hosted: &Hosted, all: &[DatabaseInfo]) -> Vec<Vec<Value>> {
    let group = &hosted.group;
    let metrics = group.metrics();
    let members = metrics.membership_config.membership();
    let voters: Vec<u64> = members.voter_ids().collect();
    let state = if node.is_ready_for(group) {
        "active"
    } else {
        "unavailable"
    };
    let (mode, topologies) = (hosted.placement().mode, node.topologies());
    let own = all.iter().filter(|info| info.group == group.name);
    let rows = own.flat_map(|info| {
        let (voters, topologies) = (&voters, &topologies);
        members.nodes().map(move |(id, member)| {
            let role = match member.role {
                _ if voters.contains(id) => "voter",
                Role::ReadReplica => "read_replica",
                Role::Voter | Role::Learner => "learner",
            };
            let mut row = vec![
                text(info.id),
                text(&info.name),
                text(&group.name),
                text(state),
                text(mode.as_str()),
                text(NodeId(*id)),
                text(role),
            ];
            row.extend(location(topologies.get(&NodeId(*id))));
            // A node has no failover settings.
            row.resize(12, Value::Null);
            row
        })
    });
    rows.collect()
}
