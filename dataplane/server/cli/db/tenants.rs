//! The commands for a database's tokens, usage, quotas, block, protection and labels.

use super::tables::fields;
use crate::cli::output::Format;
use crate::cli::token::{Lifetime, parse_lifetime};
use orion_api::admin::{Block, BlockScope, ChangeDatabase, CreateToken, GetUsage, QuotasChange};
use orion_api::client::Client;
use orion_api::permissions::{Permission, Permissions};
use orion_api::{DatabaseId, DatabaseName, Moment};
use std::io::Write;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Have the server sign a token for a database, or revoke its tokens.
    #[command(subcommand)]
    Tokens(Tokens),
    /// Show what a database's clients have used, by hour. Hours older than a week are merged into days.
    Usage {
        /// The name of the database. It may have been dropped.
        #[arg(required_unless_present = "all")]
        name: Option<DatabaseName>,
        /// Show the sum for each database that you manage, in all groups of a fleet, also for dropped ones.
        #[arg(long, conflicts_with_all = ["name", "id"])]
        all: bool,
        /// The start, such as 2027-01-01T00:00:00Z or -24h [default: the start of this month in UTC].
        #[arg(long, allow_hyphen_values = true, value_name = "TIME", value_parser = parse_time)]
        from: Option<u64>,
        /// The end. Both times are rounded down to the hour [default: up to now].
        #[arg(long, allow_hyphen_values = true, value_name = "TIME", value_parser = parse_time)]
        to: Option<u64>,
        /// The id of an earlier database of this name, from `orion db list --include-deleted`.
        #[arg(long)]
        id: Option<DatabaseId>,
    },
    /// Set a database's monthly quotas on rows, and its limit on requests. The value `none` removes one.
    #[command(group(clap::ArgGroup::new("quota").required(true).multiple(true)))]
    SetQuotas {
        /// The name of the database.
        name: DatabaseName,
        /// After this many rows read in a calendar month, all requests fail.
        #[arg(long, group = "quota", value_name = "ROWS", value_parser = parse_quota)]
        rows_read_per_month: Option<Quota>,
        /// After this many rows written in a calendar month, writes fail.
        #[arg(long, group = "quota", value_name = "ROWS", value_parser = parse_quota)]
        rows_written_per_month: Option<Quota>,
        /// Requests beyond this rate fail.
        #[arg(long, group = "quota", value_name = "REQUESTS", value_parser = parse_quota)]
        requests_per_second: Option<Quota>,
    },
    /// Make the requests of a database's clients fail. An admin can still export, restore and migrate it.
    Block {
        /// The name of the database.
        name: DatabaseName,
        /// Block only writes.
        #[arg(long)]
        writes: bool,
        /// The text that clients get with the error.
        #[arg(long, default_value = "", hide_default_value = true)]
        reason: String,
    },
    /// End the block of a database.
    Unblock {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Make a drop of a database fail, and a reset or a restore in place too.
    Protect {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Allow a drop of a database again.
    Unprotect {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Set or remove labels of a database.
    Label {
        /// The name of the database.
        name: DatabaseName,
        /// KEY=VALUE sets a label, and KEY- removes it.
        #[arg(required = true, value_parser = parse_label_change)]
        labels: Vec<(String, Option<String>)>,
    },
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Tokens {
    /// Print a new token for a database. The server needs `auth.signing_key_file`.
    Create {
        /// The name of the database.
        name: DatabaseName,
        /// The token may only read.
        #[arg(long, short)]
        read_only: bool,
        /// The token may also read the database's past.
        #[arg(long)]
        history: bool,
        /// Allow only these actions, as in notes:data_read,data_add or all:data_read. Repeat the option for several
        /// tables.
        #[arg(long, short, value_name = "TABLE:ACTIONS")]
        permissions: Vec<Permission>,
        /// The token may only call exposed procedures.
        #[arg(long, conflicts_with_all = ["read_only", "history"])]
        call_only: bool,
        /// Allow only this procedure. Repeat the option for several.
        #[arg(long, value_name = "NAME", requires = "call_only")]
        procedure: Vec<String>,
        /// The user that the token is for, which procedures get as the claim `sub`.
        #[arg(long, requires = "call_only")]
        subject: Option<String>,
        /// How long the token is valid, such as 15m or 30d, or "never".
        #[arg(long, short, alias = "expiration", default_value = "never", value_parser = parse_lifetime)]
        expires: Lifetime,
    },
    /// Revoke every token that names a database, whichever key has signed it.
    #[command(visible_aliases = ["invalidate", "rotate"])]
    Revoke {
        /// The name of the database.
        name: DatabaseName,
    },
}

/// A number, or none.
#[derive(Clone, Copy, Debug)]
pub(super) struct Quota(Option<u64>);

fn parse_quota(text: &str) -> Result<Quota, &'static str> {
    let number = (text != "none").then(|| text.replace('_', "").parse());
    number
        .transpose()
        .map(Quota)
        .map_err(|_| "write a whole number, or none")
}

fn parse_time(text: &str) -> Result<u64, &'static str> {
    let time_ms = Moment::parse_relative(text).ok().and_then(Moment::time_ms);
    time_ms
        .ok_or("write a time with its zone, such as 2027-01-31T09:30:00Z, or a time before now, such as -24h")
}

pub(super) fn parse_label(text: &str) -> Result<(String, String), &'static str> {
    let (key, value) = text.split_once('=').ok_or("write KEY=VALUE")?;
    Ok((key.to_owned(), value.to_owned()))
}

fn parse_label_change(text: &str) -> Result<(String, Option<String>), &'static str> {
    match (parse_label(text), text.strip_suffix('-')) {
        (Ok((key, value)), _) => Ok((key, Some(value))),
        (_, Some(key)) => Ok((key.to_owned(), None)),
        _ => Err("write KEY=VALUE, or KEY- to remove a label"),
    }
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let mut change = ChangeDatabase::default();
    let name = match command {
        Command::Tokens(Tokens::Create {
            name,
            read_only,
            history,
            permissions,
            call_only,
            procedure,
            subject,
            expires,
        }) => {
            let ttl_ms = expires.0.map(|time| time.as_millis() as u64);
            let request = CreateToken {
                read_only: *read_only,
                history: *history,
                permissions: (!permissions.is_empty()).then(|| Permissions(permissions.clone())),
                call_only: *call_only,
                procedures: (!procedure.is_empty()).then(|| procedure.clone()),
                subject: subject.clone(),
                ttl_ms,
            };
            let token = client.create_token(Some(name), &request).await?;
            return match format {
                Format::Table => Ok(writeln!(out, "{}", token.token)?),
                _ => format.print(&token, fields, out),
            };
        }
        Command::Tokens(Tokens::Revoke { name }) => {
            return format.print(&client.revoke_tokens(name).await?, fields, out);
        }
        Command::Usage {
            name, from, to, id, ..
        } => {
            let query = GetUsage {
                from_ms: *from,
                to_ms: *to,
                id: *id,
            };
            return match name {
                Some(name) => format.print(&client.usage(name, query).await?, super::usage::periods, out),
                None => format.print(
                    &super::usage::of_all(client, query).await?,
                    |all| super::usage::sums(all),
                    out,
                ),
            };
        }
        Command::SetQuotas {
            name,
            rows_read_per_month,
            rows_written_per_month,
            requests_per_second,
        } => {
            change.quotas = QuotasChange {
                rows_read_per_month: rows_read_per_month.map(|it| it.0),
                rows_written_per_month: rows_written_per_month.map(|it| it.0),
                requests_per_second: requests_per_second.map(|it| it.0),
            };
            name
        }
        Command::Block { name, writes, reason } => {
            let scope = if *writes {
                BlockScope::Writes
            } else {
                BlockScope::All
            };
            change.block = Some(Some(Block {
                keeps_writes: false,
                scope,
                reason: reason.clone(),
            }));
            name
        }
        Command::Unblock { name } => {
            change.block = Some(None);
            name
        }
        Command::Protect { name } | Command::Unprotect { name } => {
            change.delete_protection = Some(matches!(command, Command::Protect { .. }));
            name
        }
        Command::Label { name, labels } => {
            change.labels.extend(labels.iter().cloned());
            name
        }
    };
    format.print(&client.change_database(name, &change).await?, fields, out)
}
