//! `orion db groups`: replication groups and their members.

use super::drain;
use super::tables::{groups, members, runtime};
use crate::cli::output::Format;
use orion_api::admin::{ChangeMembers, CreateGroup, MemberSettings, PlacementMode, Role};
use orion_api::client::Client;
use orion_api::{GroupName, NodeId};
use std::collections::BTreeMap;
use std::io::Write;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// List groups with a member on the node.
    List,
    /// Show how far the node's log is in each of its groups, and what keeps it from doing its part.
    Runtime,
    /// Show a group.
    Get {
        /// Its name.
        name: GroupName,
    },
    /// Create a group on the nodes of this cluster, without a restart.
    Create {
        /// Its name, which must be unique in the object store.
        name: GroupName,
        /// The layout that it is meant to have; the view database_placement shows it.
        #[arg(long, value_parser = mode, default_value = "manual")]
        mode: PlacementMode,
        /// A node with its role and leader priority; the other nodes become read replicas. Without this
        /// option each node has the role of its configuration.
        #[arg(long = "member", value_parser = member, value_name = "NODE[:ROLE[:PRIORITY]]")]
        members: Vec<(NodeId, MemberSettings)>,
        /// The groups that a drain moves its databases to, in order of preference.
        #[arg(long, value_delimiter = ',', value_name = "GROUPS")]
        standby_targets: Vec<GroupName>,
    },
    /// Give a node of this cluster a role and a leader priority in a group.
    AddMember {
        /// The group.
        name: GroupName,
        /// The node.
        node: NodeId,
        /// voter, learner or read_replica.
        #[arg(long, value_parser = role, default_value = "voter")]
        role: Role,
        /// The caught-up voter with the lowest priority leads.
        #[arg(long)]
        priority: Option<u32>,
    },
    /// Move all databases out of a group, and keep new ones out.
    Drain(drain::Options),
    /// Show a group's members.
    Members {
        /// The group.
        name: GroupName,
    },
    /// Change what members are, all at once: who votes, who only learns.
    SetMembers {
        /// The group.
        name: GroupName,
        /// `<node id>=voter`, `=learner` or `=read_replica`.
        #[arg(required = true, value_parser = member_role)]
        roles: Vec<(NodeId, Role)>,
    },
    /// Remove a member, for good: its id never comes back.
    RemoveMember {
        /// The group.
        name: GroupName,
        /// The member.
        node: NodeId,
    },
    /// Let another member lead.
    SetLeader {
        /// The group.
        name: GroupName,
        /// Who is to lead; it must vote, and have caught up.
        node: NodeId,
    },
    /// End a group that holds no databases, and delete all that it has in the object store. Nothing brings it back.
    End {
        /// The group.
        name: GroupName,
    },
    /// Let a group write newer formats: an older release cannot be started again afterwards.
    SetFormatLevel {
        /// The group.
        name: GroupName,
        /// The level; all members must read it.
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
            format.print(&group, |group| groups(std::slice::from_ref(group)), out)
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
        Command::End { name } => loop {
            // Each request works at it for some seconds.
            let group = client.end_group(name).await?;
            if group.ended {
                return format.print(&group, |group| groups(std::slice::from_ref(group)), out);
            }
        },
        Command::SetFormatLevel { name, level } => {
            format.print(&client.change_format_level(name, *level).await?, members, out)
        }
    }
}

fn member_role(text: &str) -> Result<(NodeId, Role), String> {
    let (id, name) = text.split_once('=').ok_or("write <node id>=<role>")?;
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
        other => Err(format!("{other:?} is none of voter, learner, read_replica")),
    }
}

fn mode(text: &str) -> Result<PlacementMode, String> {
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
