//! The groups of the server or the fleet, with their members, leader and replication lag.

use crate::error::Error;
use crate::extract::Admin;
use crate::layout::Page;
use crate::session::Scope;
use crate::user::User;
use crate::widgets::{Tone, badge, notice, optional, query, table};
use crate::{ROOT, format};
use maud::{Markup, html};
use orion_api::GroupName;
use orion_api::admin::{Group, Member, RaftState, Role};

pub(crate) async fn show(Admin(user): Admin) -> Result<Page, Error> {
    let status = user.client.status().await?;
    let content =
        html! { (missing(&status.missing_groups)) @for group in &status.groups { (section(group)) } };
    Ok(Page::new("Groups", content).live())
}

/// Says that a page lacks some groups of the fleet.
pub(super) fn missing(groups: &[GroupName]) -> Markup {
    html! {
        @for group in groups {
            (notice(Tone::Warn, format!("The group {group} does not answer, so this page lacks its part.")))
        }
    }
}

/// The names that a form offers as a group.
pub(super) async fn names(user: &User) -> Result<Vec<String>, Error> {
    Ok(match user.scope {
        Scope::Admin if user.is_in_fleet() => user
            .client
            .fleet()
            .await?
            .groups
            .into_iter()
            .map(|it| it.name.into())
            .collect(),
        Scope::Admin => {
            let groups = user.client.list_groups().await?.groups.into_iter();
            groups
                .filter(|group| !group.ended)
                .map(|group| group.name.into())
                .collect()
        }
        _ => Vec::new(),
    })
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
