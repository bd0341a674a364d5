//! `orion fleet`, and `orion db explain`, `pin` and `unpin`.

use super::tables::fields;
use crate::cli::output::{Format, Rows, size};
use orion_api::admin::{Fleet, FleetGroup, PlannedMove};
use orion_api::client::Client;
use orion_api::{DatabaseName, GroupName};
use orion_core::clock::now_ms;
use std::io::Write;

/// Options of `orion fleet`.
#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Options {
    /// First remove this group from the fleet, because it is gone for good or has left.
    #[arg(long, value_name = "GROUP")]
    forget: Option<GroupName>,
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// The former name of `orion fleet`.
    #[command(hide = true)]
    Fleet(Options),
    /// Show why a database is in its group.
    Explain {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Keep the rebalancer from moving a database.
    Pin {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Let the rebalancer move a database that a person has placed.
    Unpin {
        /// The name of the database.
        name: DatabaseName,
    },
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let explanation = match command {
        Command::Fleet(options) => return run(client, options, format, out).await,
        Command::Explain { name } => client.explain(name).await?,
        Command::Pin { name } => client.change_pin(name, true).await?,
        Command::Unpin { name } => client.change_pin(name, false).await?,
    };
    format.print(&explanation, fields, out)
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let fleet = client.fleet().await?;
    let Some(group) = &options.forget else {
        return show(&fleet, format, out);
    };
    let after = client.forget_group(group).await?;
    if let Some(count @ 1..) = fleet
        .groups
        .iter()
        .find(|it| it.name == *group)
        .map(|it| it.databases)
    {
        eprintln!(
            "orion: group \"{group}\" had {count} databases, which are now missing from the fleet; \
             `orion db promote` or `orion recover` brings them back"
        );
    }
    show(&after, format, out)
}

fn show(fleet: &Fleet, format: Format, out: &mut impl Write) -> anyhow::Result<()> {
    format.print(fleet, |fleet| groups(&fleet.groups), out)?;
    if format != Format::default() {
        return Ok(());
    }
    match fleet.full_in_days {
        Some(days) => writeln!(
            out,
            "\nAt its present growth, the fleet is full in {days:.1} days."
        )?,
        None => writeln!(out, "\nThe fleet is not growing.")?,
    }
    if fleet.plan.is_empty() {
        return Ok(writeln!(out, "The rebalancer plans no move.")?);
    }
    match &fleet.waiting {
        Some(why) => writeln!(out, "The rebalancer's plan waits, because {why}:\n")?,
        None => writeln!(out, "The rebalancer's plan:\n")?,
    }
    format.print(&fleet.plan, |plan| moves(plan), out)
}

fn groups(all: &[FleetGroup]) -> Rows {
    let mut rows = Rows::new(&[
        "GROUP",
        "REGION",
        "DATABASES",
        "SIZE",
        "REQUESTS/S",
        "CORES",
        "REBALANCE",
        "REPORTED",
        "NOTE",
    ]);
    for group in all {
        let note = group
            .closed
            .clone()
            .or_else(|| Some(format!("it {}", group.unsettled.as_ref()?)));
        rows.add(vec![
            group.name.to_string(),
            group.region.clone().unwrap_or_default(),
            format!("{} of {}", group.databases, group.databases_max),
            size(group.size_bytes),
            format!("{:.0}", group.requests_per_second),
            format!("{:.2} of {:.1}", group.load, group.cores),
            format!("{:?}", group.rebalance).to_lowercase(),
            format!("{} s ago", now_ms().saturating_sub(group.reported_at_ms) / 1000),
            note.unwrap_or_default(),
        ]);
    }
    rows
}

fn moves(plan: &[PlannedMove]) -> Rows {
    let mut rows = Rows::new(&["DATABASE", "FROM", "TO", "REASON"]);
    for planned in plan {
        rows.add(vec![
            planned.database.to_string(),
            planned.source_group.to_string(),
            planned.target_group.to_string(),
            planned.reason.clone(),
        ]);
    }
    rows
}
