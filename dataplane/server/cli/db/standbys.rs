//! `orion db standbys`, `refresh-standby`, `promote` and `standby-reconcile`.
//!
//! These commands address the standby's group, because the source may be gone. `--url` names a server of that
//! group, unless `--target-url` does. `--url` then names the source, as it does for a move.

use super::moves::{self, POLL, Target};
use crate::cli::output::{Format, Rows};
use anyhow::{Context, bail};
use k8s_openapi::jiff::Timestamp;
use orion_api::admin::{
    ChangePlacement, CopyOptions, DatabaseState, DeclareStandby, Group, Operation, OperationId,
    OperationStatus, Standby, StandbyState, StartMove, StartPromotion,
};
use orion_api::client::{Client, Error};
use orion_api::{Code, DatabaseName, GroupName, Kind};
use std::io::Write;
use std::time::{Duration, Instant};

/// How long a command waits for a standby to load its source's archive.
const SEEDING: Duration = Duration::from_secs(600);

/// How long a source may take to show that it is healthy.
const SOURCE_ANSWER: Duration = Duration::from_secs(5);

/// After this time, a waiting command says what it waits for.
const QUIET: Duration = Duration::from_secs(10);

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// List the standbys that the server's groups hold, with their lag and their last check.
    Standbys {
        /// The name of the database [default: all databases].
        name: Option<DatabaseName>,
    },
    /// Declare a standby of a database in another group, or make an existing one catch up.
    ///
    /// The standby keeps following the database from then on. Send the command to the source and pass
    /// --target-url. Within one object-store root, that also turns the source's heartbeats on, and you may
    /// instead send the command to a server of the target group. A standby in another root keeps a copy.
    RefreshStandby {
        /// The name of the database.
        name: DatabaseName,
        /// The group that holds the standby.
        #[arg(long)]
        target_group: GroupName,
        /// Whether the standby answers local and bounded_staleness reads [default: unchanged, at first
        /// false].
        #[arg(long, num_args = 0..=1, require_equals = true, default_missing_value = "true")]
        read_service: Option<bool>,
        /// For a standby in another root: the pause between two refreshes, in milliseconds [default: 10000].
        #[arg(long)]
        refresh_interval_ms: Option<u64>,
        /// Remove the standby instead.
        #[arg(long, conflicts_with = "read_service")]
        remove: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Make another group the owner of a database, even if its present group is lost.
    ///
    /// From a healthy source this is a move, which loses nothing. From a dead source the target takes all
    /// databases of that group, as far as its log archive has them. A standby in another root takes the
    /// databases that it has copies of, and needs --force. Send the command to a server of the target group,
    /// or pass --target-url.
    Promote {
        /// The name of the database.
        name: DatabaseName,
        /// The group that will own the database.
        #[arg(long)]
        target_group: GroupName,
        /// Refuse if more than this many milliseconds of acknowledged writes may be lost [default: the source
        /// group's setting].
        #[arg(long)]
        max_staleness_ms: Option<u64>,
        /// Accept that other databases go along, that the data is too stale, that the archive has a gap or
        /// damage, or that nothing stops a source in another root.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Make all standbys of the server catch up at once, and list them. They also catch up by themselves.
    StandbyReconcile,
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let standbys = match command {
        Command::Standbys { name: None } => client.all_standbys().await?.standbys,
        Command::Standbys { name: Some(name) } => client.list_standbys(name).await?.standbys,
        Command::StandbyReconcile => client.reconcile_standbys().await?.standbys,
        Command::RefreshStandby {
            name,
            target_group,
            read_service,
            refresh_interval_ms,
            remove,
            target,
        } => {
            let (start, remote) = target.connect(target_group)?;
            let holder = holder(client, remote.as_ref(), target_group).await?;
            let source = remote.as_ref().map(|_| (client, &start.copy));
            if *remove {
                remove_standby(holder, source.map(|_| client), name, target_group).await?
            } else {
                let request = DeclareStandby {
                    read_service: *read_service,
                    refresh_interval_ms: *refresh_interval_ms,
                    ..DeclareStandby::default()
                };
                let standby = refresh(holder, source, name, target_group, &request).await?;
                format.print(&standby, |it| table(std::slice::from_ref(it)), out)?;
                return match standby.error.filter(|_| standby.state == StandbyState::Failed) {
                    Some(error) => bail!("the standby is declared, but cannot be used: {error}"),
                    None => Ok(()),
                };
            }
        }
        Command::Promote {
            name,
            target_group,
            max_staleness_ms,
            force,
            target,
        } => {
            let (start, remote) = target.connect(target_group)?;
            let holder = holder(client, remote.as_ref(), target_group).await?;
            let request = StartPromotion {
                max_staleness_ms: *max_staleness_ms,
                force: *force,
                target_url: start.target_url.clone(),
                target_ca: start.target_ca.clone(),
                ..StartPromotion::to(target_group.clone())
            };
            let Some(operation) = promote(
                holder,
                remote.as_ref().map(|_| (client, &start)),
                target,
                name,
                &request,
            )
            .await?
            else {
                eprintln!("Database \"{name}\" is in group \"{target_group}\" already.");
                let database = holder.get_database(name).await?;
                return format.print(
                    &database,
                    |it| super::tables::databases(std::slice::from_ref(it)),
                    out,
                );
            };
            format.print(&operation, promotion_table, out)?;
            if operation.promotion.is_some() && operation.status == OperationStatus::Completed {
                show_losses(holder, &operation).await;
            }
            if operation.promotion.is_some_and(|it| it.separate)
                && operation.status == OperationStatus::Completed
            {
                eprintln!(
                    "Nothing has stopped group \"{}\". If it comes back, its \"{name}\" and this one are two separate \
                     databases: point all applications here, and drop the other one.",
                    operation.source_group
                );
            }
            if operation.promotion.is_some() && operation.status == OperationStatus::Failed {
                bail!(
                    "the promotion of database \"{name}\" failed: {}",
                    operation.reason.unwrap_or_default()
                );
            }
            return moves::check_outcome(&operation);
        }
    };
    if standbys.is_empty() && matches!(command, Command::Standbys { .. }) {
        eprintln!("This server holds no such standby. A standby is listed by the servers of its own group.");
    }
    format.print(&standbys, |all| table(all), out)
}

/// The client of the server that runs the standby's group.
async fn holder<'a>(
    client: &'a Client,
    remote: Option<&'a Client>,
    group: &GroupName,
) -> anyhow::Result<&'a Client> {
    moves::check_reachable(remote).await?;
    let holder = remote.unwrap_or(client);
    match holder.get_group(group).await {
        Err(error) if error.code() == Some(Code::NotFound) => bail!(
            "the server at {} has no group \"{group}\"\nhelp: name a server of that group with --target-url",
            holder.root()
        ),
        found => Ok(found.map(|_| holder)?),
    }
}

/// Removes a standby, and revokes its grant if it has one. Returns the remaining standbys.
async fn remove_standby(
    holder: &Client,
    source: Option<&Client>,
    name: &DatabaseName,
    group: &GroupName,
) -> anyhow::Result<Vec<Standby>> {
    let before = holder.list_standbys(name).await?.standbys;
    let remaining = holder.remove_standby(name, group).await?.standbys;
    match source {
        _ if !before.iter().any(|it| it.copies && it.target_group == *group) => {}
        Some(source) => match source.revoke_grant(name, group).await {
            // A grant opens nothing after its database has been dropped or has left.
            Err(error) if matches!(error.code(), Some(Code::DatabaseNotFound | Code::Moved)) => {}
            revoked => {
                revoked.context("the standby is removed, but the source could not revoke its grant")?
            }
        },
        None => {
            eprintln!("The source still has a grant for this standby. Pass --target-url to revoke it too.")
        }
    }
    Ok(remaining)
}

/// Declares a standby and waits until it has loaded.
async fn refresh(
    holder: &Client,
    source: Option<(&Client, &CopyOptions)>,
    name: &DatabaseName,
    group: &GroupName,
    request: &DeclareStandby,
) -> anyhow::Result<Standby> {
    let began = Instant::now();
    let mut standby = match source {
        Some((source, copy)) => {
            source
                .declare_standby_at(holder, (name, group), request, copy)
                .await?
        }
        None => holder.declare_standby(name, group, request).await?,
    };
    if let Some((source, _)) = source.filter(|_| !standby.copies) {
        let change = ChangePlacement {
            heartbeats: Some(true),
            ..ChangePlacement::default()
        };
        let changed = source.change_placement(&standby.source_group, &change).await;
        changed.context("the standby is declared, but the source's heartbeats could not be turned on")?;
    }
    let request = DeclareStandby {
        database_id: Some(standby.database_id),
        ..request.clone()
    };
    while standby.state == StandbyState::Seeding && began.elapsed() < SEEDING {
        tokio::time::sleep(POLL * 4).await;
        standby = holder.declare_standby(name, group, &request).await?;
    }
    Ok(standby)
}

/// Runs a promotion to its end. Returns `None` if the target has the database already.
async fn promote(
    target: &Client,
    source: Option<(&Client, &StartMove)>,
    options: &Target,
    name: &DatabaseName,
    request: &StartPromotion,
) -> anyhow::Result<Option<Operation>> {
    let is_there = async || {
        let found = target.get_database(name).await;
        found.is_ok_and(|it| it.group == request.target_group && it.state == DatabaseState::Active)
    };
    if is_there().await {
        return Ok(None);
    }
    // A source in another root may answer without its bucket, so only the target can tell what is possible.
    let standbys = target.list_standbys(name).await?.standbys;
    let copies = standbys
        .iter()
        .any(|it| it.copies && it.target_group == request.target_group);
    if let Some((source, start)) = source.filter(|_| !copies) {
        let planned = source
            .clone()
            .within(SOURCE_ANSWER)
            .plan_move(None, name, start)
            .await;
        match planned {
            Err(error) if matches!(error.kind(), Kind::Unauthenticated | Kind::Forbidden) => {
                return Err(error.into());
            }
            Err(_) => {}
            Ok(_) => {
                options.check(source, Some(target), start).await?;
                let running = source.get_database(name).await?.operation;
                let operation = moves::start(source, Some(target), name, running, start).await?;
                return moves::wait(source, operation, moves::show_phase).await.map(Some);
            }
        }
    }
    // Only a source that still answers will forward requests.
    if let Some((source, start)) = source.filter(|_| copies && options.has_forward_url())
        && source.clone().within(SOURCE_ANSWER).list_nodes().await.is_ok()
    {
        options.check(source, Some(target), start).await?;
    }
    match start_promotion(target, name, request).await {
        Ok(operation) => moves::wait(target, operation, moves::show_phase).await.map(Some),
        // Automatic failover, or another promotion, was faster.
        Err(_) if is_there().await => Ok(None),
        Err(error) => Err(error.into()),
    }
}

/// Says which covered writes a takeover may have lost, and which databases it has left out.
async fn show_losses(target: &Client, operation: &Operation) {
    let group = target.get_group(&operation.target_group).await;
    let takeovers = group.map(|it| it.takeovers).unwrap_or_default();
    for takeover in takeovers.iter().filter(|it| it.id == operation.id) {
        if let Some(writes) = &takeover.may_lose {
            eprintln!("Warning: the takeover was forced although {writes}.");
        }
        if let Some(reason) = &takeover.reason {
            eprintln!("Warning: {reason}.");
        }
    }
}

/// Repeats the request while the target is examining the source.
async fn start_promotion(
    target: &Client,
    name: &DatabaseName,
    request: &StartPromotion,
) -> Result<Operation, Error> {
    let (id, began, mut shown) = (OperationId::new_v4(), Instant::now(), String::new());
    loop {
        match target.start_promotion(name, id, request).await {
            Err(error) if error.code() == Some(Code::Unavailable) && began.elapsed() < SEEDING => {
                if began.elapsed() >= QUIET && error.to_string() != shown {
                    shown = error.to_string();
                    eprintln!("waiting: {shown}");
                }
                tokio::time::sleep(POLL).await;
            }
            result => return result,
        }
    }
}

fn or_dash(value: Option<impl ToString>) -> String {
    value.map_or_else(|| "-".to_owned(), |value| value.to_string())
}

fn time(at_ms: Option<u64>) -> String {
    or_dash(at_ms.and_then(|at_ms| Timestamp::from_millisecond(i64::try_from(at_ms).ok()?).ok()))
}

fn table(all: &[Standby]) -> Rows {
    let mut rows = Rows::new(&[
        "DATABASE", "FROM", "TO", "STATE", "VERSION", "LAG", "READS", "CHECKED", "ERROR",
    ]);
    for standby in all {
        rows.add(vec![
            standby.database.to_string(),
            standby.source_group.to_string(),
            standby.target_group.to_string(),
            standby.state.as_str().to_owned(),
            or_dash(standby.target_version),
            or_dash(standby.lag_ms.map(|ms| format!("{:.1} s", ms as f64 / 1000.0))),
            if standby.read_service { "yes" } else { "no" }.to_owned(),
            time(standby.checked_at_ms.map(|at_ms| at_ms / 1000 * 1000)),
            or_dash(standby.error.as_ref()),
        ]);
    }
    rows
}

/// Adds to `rows` the groups that a group follows, and its takeovers.
pub(super) fn with_failover(rows: Rows, group: &Group) -> Rows {
    let rows = match &group.remote_standby {
        None => rows,
        Some(standby) => {
            let mut remote = Rows::new(&["REMOTE STANDBY", "STATE", "AUTOMATIC FAILOVER", "ERROR"]);
            let state = match standby.connected {
                _ if group.replaced_by.is_some() => Some("has taken over"),
                connected => connected.map(|it| if it { "connected" } else { "not connected" }),
            };
            let automatic = if standby.witnessed { "yes" } else { "no" };
            remote.add(vec![
                standby.group.to_string(),
                or_dash(state),
                automatic.to_owned(),
                or_dash(standby.error.as_ref()),
            ]);
            rows.then(remote)
        }
    };
    if group.following.is_empty() && group.takeovers.is_empty() {
        return rows;
    }
    let mut sources = Rows::new(&[
        "SOURCE",
        "RELATION",
        "STATE",
        "DATABASES",
        "COMPLETE UNTIL",
        "ERROR",
    ]);
    let following = (group.following.iter()).map(|it| {
        (
            &it.source_group,
            "standby",
            it.state.as_str(),
            it.databases,
            it.complete_until_ms,
            &it.error,
        )
    });
    let takeovers = (group.takeovers.iter()).map(|it| {
        (
            &it.source_group,
            "takeover",
            it.status.as_str(),
            it.databases,
            it.complete_until_ms,
            &it.reason,
        )
    });
    for (source, relation, state, databases, until_ms, error) in following.chain(takeovers) {
        sources.add(vec![
            source.to_string(),
            relation.to_owned(),
            state.to_owned(),
            databases.to_string(),
            time(until_ms),
            or_dash(error.as_ref()),
        ]);
    }
    rows.then(sources)
}

fn promotion_table(operation: &Operation) -> Rows {
    let rows = moves::operations(std::slice::from_ref(operation));
    if operation.status != OperationStatus::Completed {
        return rows;
    }
    let mut data = Rows::new(&["LAST VERSION", "COMPLETE UNTIL"]);
    let until = match operation.promotion {
        Some(promotion) => time(promotion.complete_until_ms),
        None => "now: the source was healthy, and nothing was lost".to_owned(),
    };
    data.add(vec![or_dash(operation.fenced_version), until]);
    rows.then(data)
}
