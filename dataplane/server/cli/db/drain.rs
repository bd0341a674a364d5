//! `orion group drain`: starts or stops the drain of a group, and follows its progress.

use super::moves::{self, POLL, Target};
use super::tables::groups;
use crate::cli::output::Format;
use anyhow::{Context, bail};
use futures::{StreamExt, stream};
use orion_api::admin::{ChangePlacement, Database, DatabaseState, DrainStatus, Group, StartMove};
use orion_api::client::Client;
use orion_api::{Code, GroupName};
use std::io::{IsTerminal, Write};

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Options {
    /// The group to empty.
    name: GroupName,
    /// The groups to move the databases to, comma-separated and in order of preference. The group remembers
    /// them for later drains.
    #[arg(long, value_delimiter = ',', value_name = "GROUPS")]
    standby_targets: Option<Vec<GroupName>>,
    /// How many databases move at a time, from 1 to 64 [default: the group's current setting, initially 32].
    #[arg(long)]
    concurrent_moves: Option<u32>,
    /// Return as soon as the drain has started.
    #[arg(long, conflicts_with = "target_url")]
    no_wait: bool,
    /// Stop the drain, so that the group accepts databases again. Running moves finish.
    #[arg(long, conflicts_with = "target_url")]
    stop: bool,
    #[command(flatten)]
    target: Target,
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let remote = match options.standby_targets.as_deref() {
        _ if !options.target.is_remote() => None,
        Some([target]) => Some(options.target.connect(target)?),
        _ => bail!("--target-url needs exactly one group in --standby-targets"),
    };
    if let Some((request, target)) = &remote {
        options.target.check(client, target.as_ref(), request).await?;
    }
    let change = ChangePlacement {
        drain: Some(!options.stop),
        standby_targets: options.standby_targets.clone(),
        concurrent_moves: options.concurrent_moves,
        ..ChangePlacement::default()
    };
    let mut group = client.change_placement(&options.name, &change).await?;
    if let Some((request, Some(target))) = &remote
        && !is_within_reach(client, target, &request.target_group).await?
    {
        let mut databases = client.all_databases(false).await?;
        databases.retain(|database| database.group == options.name);
        let concurrency = group
            .placement
            .as_ref()
            .map_or(1, |it| it.concurrent_moves as usize);
        let results: Vec<_> = stream::iter(&databases)
            .map(|database| move_out(client, target, database, request))
            .buffer_unordered(concurrency)
            .collect()
            .await;
        let left = results.iter().filter(|result| result.is_err()).count();
        let all: anyhow::Result<()> = results.into_iter().collect();
        all.with_context(|| {
            format!(
                "{left} of {} databases did not move (repeat the command to retry them)",
                databases.len()
            )
        })?;
    }
    if !options.stop && !options.no_wait {
        group = wait(client, &group).await?;
    } else if let Some(waiting) = group.drain.as_ref().and_then(|status| status.waiting.as_ref()) {
        eprintln!("The drain waits: {waiting}.");
    }
    format.print(&group, |group| groups(std::slice::from_ref(group)), out)
}

/// Whether the source's servers move databases to the target by themselves, because it is one of their own groups or
/// is in their fleet. A group of that name with other members is a different one.
async fn is_within_reach(source: &Client, target: &Client, name: &GroupName) -> anyhow::Result<bool> {
    let Ok(known) = source.clone().fleet_wide().get_group(name).await else {
        return Ok(false);
    };
    let meant = target.get_group(name).await?;
    Ok(known.members.iter().any(|member| meant.node == Some(member.node)))
}

/// Moves a database of the listing. It is no failure if another request moves or drops it first.
async fn move_out(
    client: &Client,
    target: &Client,
    listed: &Database,
    request: &StartMove,
) -> anyhow::Result<()> {
    let name = &listed.name;
    let moved = async {
        let started = moves::start(client, Some(target), name, listed.operation, request).await?;
        moves::check_outcome(&moves::wait(client, started, |_| ()).await?)
    };
    let Err(failure) = moved.await else {
        return Ok(());
    };
    loop {
        let database = match moves::patiently(|| client.get_database(name)).await {
            Ok(database) => database,
            Err(error) if error.code() == Some(Code::DatabaseNotFound) => return Ok(()),
            Err(_) => return Err(failure),
        };
        let has_left = matches!(database.state, DatabaseState::Dropped | DatabaseState::Released);
        if has_left || (database.id, &database.group) != (listed.id, &listed.group) {
            return Ok(());
        }
        if database.operation.is_none() {
            return Err(failure);
        }
        tokio::time::sleep(POLL).await;
    }
}

async fn wait(client: &Client, started: &Group) -> anyhow::Result<Group> {
    let name = &started.name;
    let mut shown = DrainStatus::default();
    loop {
        tokio::time::sleep(POLL * 4).await;
        let group = moves::patiently(|| client.get_group(name)).await?;
        let Some(status) = group.drain.clone() else {
            if group.applied_index < started.last_log_index {
                // This member has not applied the start of the drain yet.
                continue;
            }
            bail!("the drain of group \"{name}\" was stopped by another request");
        };
        if status.remaining == 0 {
            return Ok(group);
        }
        match &status.waiting {
            Some(waiting) if status.waiting != shown.waiting => eprintln!("The drain waits: {waiting}."),
            _ if status.remaining != shown.remaining && std::io::stderr().is_terminal() => {
                eprintln!("{} databases left, {} moving", status.remaining, status.moving);
            }
            _ => {}
        }
        shown = status;
    }
}
