//! `orion db groups`: replication groups and their members.

use super::tables::{groups, members, runtime};
use crate::cli::output::Format;
use orion_api::admin::{ChangeMembers, Role};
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
    let (node, role) = text.split_once('=').ok_or("write <node id>=<role>")?;
    let node = node
        .parse()
        .map_err(|error: orion_api::InvalidNodeId| error.to_string())?;
    let role = match role {
        "voter" => Role::Voter,
        "learner" => Role::Learner,
        "read_replica" => Role::ReadReplica,
        other => return Err(format!("{other:?} is none of voter, learner, read_replica")),
    };
    Ok((node, role))
}

pub(super) fn change_of_members(wishes: &[(NodeId, Role)]) -> anyhow::Result<ChangeMembers> {
    let mut roles = BTreeMap::new();
    for &(node, role) in wishes {
        anyhow::ensure!(roles.insert(node, role).is_none(), "node {node} is named twice");
    }
    Ok(ChangeMembers { roles })
}
