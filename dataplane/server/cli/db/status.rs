//! `orion status`: the health of a server or of its whole fleet.

use super::{moves, rollouts};
use crate::cli::output::{Format, Rows};
use anyhow::ensure;
use orion_api::admin::{Group, OperationStatus, RaftState, Rollout, StandbyState, Status};
use orion_api::client::Client;
use std::io::Write;

#[derive(serde::Serialize)]
struct Shown {
    #[serde(flatten)]
    status: Status,
    /// Those that have not ended.
    rollouts: Vec<Rollout>,
    problems: Vec<String>,
}

pub(super) async fn show(client: &Client, format: Format, out: &mut impl Write) -> anyhow::Result<()> {
    let status = client.status().await?;
    let mut problems = problems(&status);
    // The status must also work while the object store is out.
    let listed = client
        .clone()
        .within(std::time::Duration::from_secs(5))
        .list_rollouts()
        .await;
    let listed = listed.inspect_err(|error| problems.push(format!("the rollouts are unknown: {error}")));
    let mut rollouts = listed.unwrap_or_default().rollouts;
    rollouts.retain(|rollout| rollout.ended_at_ms.is_none());
    let down = status.missing_groups.len() + status.groups.iter().filter(|group| !serves(group)).count();
    let shown = Shown {
        status,
        rollouts,
        problems,
    };
    format.print(&shown, tables, out)?;
    if format == Format::Table {
        let databases: u64 = shown.status.groups.iter().map(|group| group.databases).sum();
        writeln!(
            out,
            "\nDatabases: {databases}. Standbys: {}. Problems: {}.",
            shown.status.standbys_total,
            shown.problems.len()
        )?;
        shown
            .problems
            .iter()
            .try_for_each(|problem| writeln!(out, "- {problem}"))?;
    }
    ensure!(
        down == 0,
        "{down} of the groups cannot serve, or cannot be reached"
    );
    Ok(())
}

/// The status has the leader's own view, unless the leader does not answer.
fn serves(group: &Group) -> bool {
    group.state == RaftState::Leader || group.replaced_by.is_some()
}

fn problems(status: &Status) -> Vec<String> {
    let mut problems = Vec::from_iter(
        status
            .missing_groups
            .iter()
            .map(|group| format!("group {group} does not answer")),
    );
    for group in &status.groups {
        let name = &group.name;
        problems.extend((!serves(group)).then(|| format!("group {name} has no leader that answers")));
        let down = group
            .members
            .iter()
            .filter(|member| member.reachable == Some(false));
        problems.extend(down.map(|member| format!("group {name} cannot reach its member {}", member.node)));
        problems.extend(
            group
                .troubles
                .iter()
                .map(|problem| format!("group {name}: {}", problem.message)),
        );
    }
    match status
        .standbys
        .iter()
        .filter(|standby| standby.state != StandbyState::Fresh)
        .count()
    {
        0 => {}
        count => problems.push(format!(
            "{count} of the standbys are not fresh; `orion db standbys` lists them"
        )),
    }
    problems
}

fn tables(shown: &Shown) -> Rows {
    let mut rows = Rows::new(&[
        "GROUP",
        "HEALTH",
        "LEADER",
        "MEMBERS",
        "DATABASES",
        "FORMAT LEVEL",
    ]);
    for group in &shown.status.groups {
        let up = group
            .members
            .iter()
            .filter(|member| member.reachable != Some(false))
            .count();
        let health = match () {
            () if group.replaced_by.is_some() => "replaced",
            () if !serves(group) => "no leader",
            () if up < group.members.len() || !group.troubles.is_empty() => "degraded",
            () if group.drain.is_some() => "draining",
            () => "healthy",
        };
        rows.add(vec![
            group.name.to_string(),
            health.to_owned(),
            group
                .leader
                .map_or_else(|| "-".to_owned(), |leader| leader.to_string()),
            format!("{up} of {}", group.members.len()),
            group.databases.to_string(),
            group.format_level.to_string(),
        ]);
    }
    for group in &shown.status.missing_groups {
        rows.add(vec![group.to_string(), "unreachable".to_owned()]);
    }
    let running = Vec::from_iter(
        shown
            .status
            .moves
            .iter()
            .filter(|it| it.status == OperationStatus::Running)
            .cloned(),
    );
    if !running.is_empty() {
        rows = rows.then(moves::operations(&running));
    }
    if !shown.rollouts.is_empty() {
        rows = rows.then(rollouts::list(&shown.rollouts));
    }
    rows
}
