//! `orion group`: replication groups and their members.

use super::tables::{groups, members, runtime};
use super::{drain, pairs, settings, standbys};
use crate::cli::output::Format;
use orion_api::admin::{
    ChangeMembers, CreateGroup, Database, EndGroup, Group, MemberSettings, PlacementMode, Role,
};
use orion_api::client::Client;
use orion_api::{GroupName, NodeId};
use std::collections::{BTreeMap, HashSet};
use std::io::Write;

#[derive(Debug, clap::Subcommand)]
pub(in crate::cli) enum Command {
    /// List the groups of which the node is a member.
    List,
    /// Show the node's log positions and current problems in each of its groups.
    Runtime,
    /// Show a group's Raft state, leader and number of databases, and the groups that it is a standby for.
    Get {
        /// The name of the group.
        name: GroupName,
    },
    /// Create a group on the nodes of this cluster, without a restart.
    Create {
        /// The name of the new group, which must be unique in the object store.
        name: GroupName,
        /// The intended layout, which the view database_placement shows: single_region, regional_primary,
        /// dual_cloud_quorum, follow_the_tenant, read_global_write_home or manual.
        #[arg(long, value_parser = mode, default_value = "manual")]
        mode: PlacementMode,
        /// A node id with its role (voter, learner or read_replica) and leader priority. May be repeated.
        /// Nodes that are not named become read replicas. By default each node has the role from its
        /// configuration.
        #[arg(long = "member", value_parser = member, value_name = "NODE[:ROLE[:PRIORITY]]")]
        members: Vec<(NodeId, MemberSettings)>,
        /// The groups that are its standbys and that a drain moves the databases to, comma-separated and in
        /// order of preference.
        #[arg(long, value_delimiter = ',', value_name = "GROUPS")]
        standby_targets: Vec<GroupName>,
    },
    /// Set the role and the leader priority of a node in a group. The node must have joined the group.
    AddMember {
        /// The name of the group.
        name: GroupName,
        /// The id of the node.
        node: NodeId,
        /// The node's role: voter, learner or read_replica.
        #[arg(long, value_parser = role, default_value = "voter")]
        role: Role,
        /// The leader priority. Of the voters that have caught up, the one with the lowest number leads.
        #[arg(long)]
        priority: Option<u32>,
    },
    /// Move all databases out of a group, and keep new ones out.
    Drain(drain::Options),
    #[command(flatten)]
    Settings(settings::Command),
    #[command(flatten)]
    Pairs(pairs::Command),
    /// List a group's members with their roles, reachability and replication lag.
    Members {
        /// The name of the group.
        name: GroupName,
    },
    /// Change the roles of several members in one step.
    SetMembers {
        /// The name of the group.
        name: GroupName,
        /// The new roles, each as NODE=ROLE, where ROLE is voter, learner or read_replica.
        #[arg(required = true, value_parser = member_role)]
        roles: Vec<(NodeId, Role)>,
    },
    /// Remove a member permanently. Its node id can never join the group again.
    RemoveMember {
        /// The name of the group.
        name: GroupName,
        /// The node id of the member to remove.
        node: NodeId,
    },
    /// Transfer leadership to another member.
    SetLeader {
        /// The name of the group.
        name: GroupName,
        /// The node id of the new leader. It must be a voter that has caught up.
        node: NodeId,
    },
    /// Delete a group that holds no databases, with its data in the object store. This cannot be undone.
    ///
    /// Databases that have moved away keep their history. Dropped databases pass to another group of this
    /// server. Without such a group, the command fails while one of them can be undropped.
    End {
        /// The name of the group.
        name: GroupName,
        /// Purge the dropped databases, unless this server has a standby target of the group, or a group that
        /// one of its databases has moved to.
        #[arg(long)]
        purge_dropped: bool,
    },
    /// Raise the format level that a group writes. Older releases that cannot read that level no longer
    /// start.
    SetFormatLevel {
        /// The name of the group.
        name: GroupName,
        /// The new level. Every member must be able to read it.
        level: u32,
    },
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    match command {
        Command::List => {
            let all = client.list_groups().await?.groups;
            format.print(&all, |all| groups(all), out)
        }
        Command::Runtime => {
            let all = client.list_groups().await?.groups;
            format.print(&all, |all| runtime(all), out)
        }
        Command::Get { name } => {
            let group = client.get_group(name).await?;
            format.print(
                &group,
                |group| standbys::with_failover(groups(std::slice::from_ref(group)), group),
                out,
            )
        }
        Command::Create {
            name,
            mode,
            members: chosen,
            standby_targets,
        } => {
            let request = CreateGroup {
                name: name.clone(),
                mode: *mode,
                members: once_each(chosen)?,
                standby_targets: standby_targets.clone(),
            };
            format.print(&client.create_group(&request).await?, members, out)
        }
        Command::AddMember {
            name,
            node,
            role,
            priority,
        } => {
            let (role, priority) = (*role, *priority);
            let group = client
                .set_member(name, *node, &MemberSettings { role, priority })
                .await?;
            format.print(&group, members, out)
        }
        Command::Drain(options) => drain::run(client, options, format, out).await,
        Command::Settings(command) => settings::ask(client, command, format, out).await,
        Command::Pairs(command) => pairs::ask(client, command, format, out).await,
        Command::Members { name } => format.print(&client.get_group(name).await?, members, out),
        Command::SetMembers { name, roles } => {
            let change = change_of_members(roles)?;
            format.print(&client.change_members(name, &change).await?, members, out)
        }
        Command::RemoveMember { name, node } => {
            format.print(&client.remove_member(name, *node).await?, members, out)
        }
        Command::SetLeader { name, node } => {
            format.print(&client.change_leader(name, *node).await?, members, out)
        }
        Command::End { name, purge_dropped } => {
            let request = EndGroup {
                purge_dropped: *purge_dropped,
            };
            let group = end(client, name, request).await?;
            format.print(&group, |group| groups(std::slice::from_ref(group)), out)
        }
        Command::SetFormatLevel { name, level } => {
            format.print(&client.change_format_level(name, *level).await?, members, out)
        }
    }
}

/// Ends a group, and says what has become of its dropped databases.
async fn end(client: &Client, name: &GroupName, request: EndGroup) -> anyhow::Result<Group> {
    let can_be_undropped = |it: &Database| it.deleted_at_ms.is_some() && it.purged_at_ms.is_none();
    // The list only serves the message, so another group that is down does not prevent the end.
    let mut dropped = client.all_databases(true).await.unwrap_or_default();
    dropped.retain(|it| it.group == *name && can_be_undropped(it));
    // Each request makes progress for a few seconds and then returns.
    let mut group = client.end_group_with(name, request).await?;
    while !group.ended {
        group = client.end_group_with(name, request).await?;
    }
    if !dropped.is_empty()
        && let Ok(all) = client.all_databases(true).await
    {
        let ids = HashSet::<_>::from_iter(dropped.iter().map(|it| it.id));
        let count = ids.len();
        match all.iter().find(|it| ids.contains(&it.id) && can_be_undropped(it)) {
            Some(it) => eprintln!(
                "Group \"{}\" has taken over the dropped databases ({count}).",
                it.group
            ),
            None => eprintln!("The dropped databases ({count}) were purged, and can no longer be restored."),
        }
    }
    Ok(group)
}

fn member_role(text: &str) -> Result<(NodeId, Role), String> {
    let (id, name) = text.split_once('=').ok_or("expected <node id>=<role>")?;
    Ok((node(id)?, role(name)?))
}

fn member(text: &str) -> Result<(NodeId, MemberSettings), String> {
    let mut parts = text.splitn(3, ':');
    let node = node(parts.next().unwrap_or_default())?;
    let role = parts.next().map_or(Ok(Role::Voter), role)?;
    let priority = |text: &str| {
        text.parse()
            .map_err(|_| format!("the priority {text:?} is not a whole number"))
    };
    let priority = parts.next().map(priority).transpose()?;
    Ok((node, MemberSettings { role, priority }))
}

fn node(text: &str) -> Result<NodeId, String> {
    text.parse()
        .map_err(|error: orion_api::InvalidNodeId| error.to_string())
}

fn role(text: &str) -> Result<Role, String> {
    match text {
        "voter" => Ok(Role::Voter),
        "learner" => Ok(Role::Learner),
        "read_replica" => Ok(Role::ReadReplica),
        other => Err(format!(
            "unknown role {other:?}; the roles are voter, learner and read_replica"
        )),
    }
}

pub(super) fn mode(text: &str) -> Result<PlacementMode, String> {
    let found = PlacementMode::ALL.into_iter().find(|mode| mode.as_str() == text);
    found.ok_or_else(|| {
        format!(
            "the modes are {}",
            PlacementMode::ALL.map(PlacementMode::as_str).join(", ")
        )
    })
}

pub(super) fn change_of_members(roles: &[(NodeId, Role)]) -> anyhow::Result<ChangeMembers> {
    once_each(roles).map(|roles| ChangeMembers { roles })
}

fn once_each<T: Copy>(pairs: &[(NodeId, T)]) -> anyhow::Result<BTreeMap<NodeId, T>> {
    let mut by_node = BTreeMap::new();
    for &(node, value) in pairs {
        anyhow::ensure!(
            by_node.insert(node, value).is_none(),
            "node {node} is named twice"
        );
    }
    Ok(by_node)
}
