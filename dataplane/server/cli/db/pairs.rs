//! `orion group set-standby`, `remove-standby` and `remove-source`: the standby of a whole group in another
//! object-store root.

use super::moves::{self, POLL, Target};
use super::standbys::with_failover;
use super::tables::groups;
use crate::cli::output::Format;
use anyhow::{Context, bail};
use orion_api::GroupName;
use orion_api::admin::{FollowSource, Group, RemoteSource, StandbyState};
use orion_api::client::Client;
use std::io::Write;
use std::time::{Duration, Instant};

/// How long `set-standby` waits for the first copy of all databases.
const SEEDING: Duration = Duration::from_secs(20);

/// An idle source answers its standby more often than this.
const HEARD_WITHIN: Duration = Duration::from_millis(1500);

#[derive(Debug, clap::Subcommand)]
pub(in crate::cli) enum Command {
    /// Make a group in another object-store root the standby of all databases of a group.
    ///
    /// Send the command to the source, and name the standby's servers with --target-url. The standby follows
    /// creates and drops, and answers reads. `set-failover --automatic` then lets it take over by itself.
    ///
    /// If no one URL leads to every member of the source, list the members in --source-url, with commas.
    SetStandby {
        /// The name of the source group.
        name: GroupName,
        /// The name of the standby group.
        #[arg(long, requires = "target_url")]
        target_group: GroupName,
        /// If the standby is a group that the source has replaced: give up its old databases, with any writes
        /// that the source lacks.
        #[arg(long)]
        discard: bool,
        #[command(flatten)]
        target: Target,
    },
    /// End the pairing of a source with its standby in another root. With --target-url, the standby deletes
    /// its copies too.
    RemoveStandby {
        /// The name of the source group.
        name: GroupName,
        /// Also end automatic failover without the standby's consent. This is safe only if the standby is gone
        /// for good.
        #[arg(long)]
        force: bool,
        #[command(flatten)]
        target: Target,
    },
    /// Make a standby stop following its source in another root, and delete its copies.
    RemoveSource {
        /// The name of the standby group.
        name: GroupName,
        /// Also if the standby is following a live source.
        #[arg(long)]
        force: bool,
    },
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let group = match command {
        Command::SetStandby {
            name,
            target_group,
            discard,
            target,
        } => set_standby(client, name, (target_group, target), *discard).await?,
        Command::RemoveStandby { name, force, target } => {
            let standby = client.get_group(name).await?.remote_standby;
            let group = client.remove_remote_standby(name, *force).await?;
            if let Some(standby) = standby.map(|it| it.group) {
                match target.connect(&standby)?.1 {
                    Some(holder) => drop(holder.remove_source(&standby).await.with_context(|| {
                        format!("the pairing has ended, but the standby keeps its copies until you run `orion group remove-source {standby}` there")
                    })?),
                    None => eprintln!("The standby keeps its copies until you run this there:\n  orion group remove-source {standby}"),
                }
            }
            group
        }
        Command::RemoveSource { name, force } => {
            if !force {
                check_source_is_gone(client, name).await?;
            }
            client.remove_source(name).await?
        }
    };
    format.print(
        &group,
        |it| with_failover(groups(std::slice::from_ref(it)), it),
        out,
    )
}

/// Fails if the standby keeps hearing from its source.
async fn check_source_is_gone(standby: &Client, name: &GroupName) -> anyhow::Result<()> {
    let followed = async || {
        let following = standby.get_group(name).await?.following;
        anyhow::Ok(following.into_iter().find(|it| it.pair.is_some()))
    };
    // The first look may still see a reply that was under way when the source ended.
    tokio::time::sleep(HEARD_WITHIN / 4).await;
    let before = followed().await?.and_then(|it| it.complete_until_ms);
    tokio::time::sleep(HEARD_WITHIN).await;
    if let Some(now) = followed().await?.filter(|it| it.complete_until_ms > before) {
        bail!(
            "group \"{name}\" is following the live group \"{0}\"; run `orion group remove-standby {0}` there, \
             or pass --force",
            now.source_group
        );
    }
    Ok(())
}

/// Pairs the groups, and returns the standby once it has copied the source, or after a while.
async fn set_standby(
    source: &Client,
    name: &GroupName,
    (standby, target): (&GroupName, &Target),
    discard: bool,
) -> anyhow::Result<Group> {
    let (start, holder) = target.connect(standby)?;
    moves::check_reachable(holder.as_ref()).await?;
    let holder = holder.context("name the standby's servers with --target-url")?;
    let at = |client: &Client| format!("the server at {} cannot be used", client.root());
    let before = holder.get_group(standby).await.with_context(|| at(&holder))?;
    let own = source.get_group(name).await.with_context(|| at(source))?;
    let was_paired = own.remote_standby.is_some();
    let urls = start.copy.source_url.as_deref().unwrap_or(source.root());
    let mut urls = urls.split(',').map(|url| url.trim().to_owned());
    let pairing = source.name_remote_standby(name, standby).await?;
    let request = FollowSource {
        pair: pairing.pair,
        source: RemoteSource {
            url: urls.next().unwrap_or_default(),
            ca: start.copy.source_ca,
            token: pairing.token,
            bandwidth: start.copy.bandwidth,
        },
        other_source_urls: urls.collect(),
        url: start.target_url,
        ca: start.target_ca,
        discard,
    };
    let mut group = match holder.follow_source(standby, &request).await {
        Ok(group) => group,
        Err(error) => {
            if !was_paired && error.kind() != orion_api::Kind::Unavailable {
                // If this fails too, the next attempt uses the pairing.
                let _ = source.remove_remote_standby(name, false).await;
            }
            return Err(error.into());
        }
    };
    if own.members.len() > 1 && start.copy.source_url.is_none() {
        eprintln!(
            "The standby reaches the source only at {}. If that is a single member, repeat this command with\n\
             all members in --source-url, separated by commas.",
            source.root()
        );
    }
    if before.replaced_by.is_some() {
        eprintln!(
            "Group \"{standby}\" no longer has automatic failover or the durability `standby`. Set them again before you fail back."
        );
    }
    let began = Instant::now();
    loop {
        match group.following.iter().find(|it| it.pair.is_some()) {
            Some(it) if it.state == StandbyState::Fresh => return Ok(group),
            found if began.elapsed() >= SEEDING => {
                if let Some(error) = found.and_then(|it| it.error.as_ref()) {
                    bail!("the standby is set and keeps trying, but: {error}");
                }
                eprintln!(
                    "The standby is still copying. `orion group get {standby}` on its servers shows how far it is."
                );
                return Ok(group);
            }
            _ => tokio::time::sleep(POLL).await,
        }
        group = holder.get_group(standby).await?;
    }
}
