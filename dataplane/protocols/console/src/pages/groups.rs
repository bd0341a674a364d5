//! The groups of this node, with their members, leader and replication lag.

use crate::error::Error;
use crate::extract::Admin;
use crate::layout::Page;
use crate::widgets::{Tone, badge, notice, optional, query, table};
use crate::{ROOT, format};
use futures::future::join_all;
use maud::{Markup, html};
use orion_api::admin::{Group, Member, RaftState, Role};
use orion_api::client::Client;

pub(crate) async fn show(admin: Admin) -> Result<Page, Error> {
    let groups = load(&admin).await?;
    Ok(Page::new("Groups", html! { @for group in &groups { (section(group)) } }).live())
}

/// Returns each group as its leader sees it, because only the leader knows the lag. If the leader does not
/// answer, this node's view stands in.
pub(super) async fn load(Admin(user): &Admin) -> Result<Vec<Group>, Error> {
    let peers = &user.peers();
    let mut groups = user.client.list_groups().await?.groups;
    groups.retain(|group| !group.ended);
    let from_leader = |local: Group| async move {
        let Some(leader) = local.leader.and_then(|id| peers.get(&id)) else {
            return local;
        };
        let Ok(mut group) = leader.get_group(&local.name).await else {
            return local;
        };
        group.troubles.retain(|problem| !local.troubles.contains(problem));
        group.troubles.extend(local.troubles);
        group
    };
    Ok(join_all(groups.into_iter().map(from_leader)).await)
}

/// The names that a form offers as a group.
pub(super) async fn names(client: &Client) -> Result<Vec<String>, Error> {
    let groups = client.list_groups().await?.groups.into_iter();
    Ok(groups
        .filter(|group| !group.ended)
        .map(|group| group.name.into())
        .collect())
}

/// The number of committed log entries that a member lacks.
pub(super) fn lag(group: &Group, member: &Member) -> Option<u64> {
    match group.state {
        RaftState::Leader if group.leader == Some(member.node) => Some(0),
        _ => Some(group.committed_index.0.saturating_sub(member.matched_index?.0)),
    }
}

pub(super) fn health(group: &Group) -> Markup {
    let lacks_member = group.members.iter().any(|member| member.reachable == Some(false));
    match group.leader {
        None => badge(Tone::Bad, "no leader"),
        Some(_) if group.state != RaftState::Leader => badge(Tone::Bad, "leader unreachable"),
        Some(_) if lacks_member || !group.troubles.is_empty() => badge(Tone::Warn, "degraded"),
        Some(_) if group.drain.is_some() => badge(Tone::Info, "draining"),
        Some(_) => badge(Tone::Good, "healthy"),
    }
}

fn section(group: &Group) -> Markup {
    let headings = [
        "Node",
        "Status",
        "Role",
        "Peer address",
        "Location",
        "#Lag (entries)",
    ];
    let members = html! { @for member in &group.members { (row(group, member)) } };
    html! {
        section.card aria-label=(group.name) {
            header {
                h2 { (group.name) " " (health(group)) }
                p.hint {
                    a href={ (ROOT) "/databases" (query(&[("group", group.name.as_str())])) } {
                        (format::counted(group.databases, "database"))
                    }
                    " · term " (group.term) " · committed index " (format::count(group.committed_index.0))
                }
            }
            @for problem in &group.troubles { (notice(Tone::Warn, &problem.message)) }
            @if let Some(drain) = &group.drain {
                (notice(Tone::Info, html! {
                    "Draining: " (drain.remaining) " left, " (drain.moving) " moving. "
                    (drain.waiting.as_deref().unwrap_or_default())
                }))
            }
            (table(&headings, members, "This node has not joined the group yet."))
        }
    }
}

fn row(group: &Group, member: &Member) -> Markup {
    let status = match member.reachable {
        _ if group.leader == Some(member.node) => badge(Tone::Info, "leader"),
        Some(true) => badge(Tone::Good, "following"),
        Some(false) => badge(Tone::Bad, "unreachable"),
        None => badge(Tone::Warn, "unknown"),
    };
    let role = match member.role {
        Role::Voter if member.votes => "voter",
        Role::Voter => "voter, catching up",
        Role::Learner => "learner",
        Role::ReadReplica => "read replica",
    };
    html! {
        tr {
            td { code { (member.node) } }
            td { (status) }
            td { (role) }
            td { (optional(member.address.as_ref())) }
            td { (format::location(&member.topology)) }
            td.number { (optional(lag(group, member).map(format::count))) }
        }
    }
}
