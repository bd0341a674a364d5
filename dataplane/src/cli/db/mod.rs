//! `orion db`: the admin API from the command line.

mod drain;
mod groups;
mod limits;
mod moves;
pub(super) mod tables;
#[cfg(test)]
mod tests;

use super::output::Format;
use super::remote::Remote;
use super::transfer;
use anyhow::Context;
use limits::{LimitName, LimitOptions};
use orion_api::admin::{ChangeDatabase, CreateDatabase, Database, DatabaseState, TokenKeys};
use orion_api::client::Client;
use orion_api::hrana::ReadPolicy;
use orion_api::{DatabaseName, GroupName};
use orion_http::auth::PublicKey;
use std::io::Write;
use std::path::PathBuf;
use tables::{Placement, databases, fields, metrics, nodes, placement};

/// Options of `orion db`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(subcommand)]
    command: Command,
    /// The server [env: ORION_URL, LIBSQL_URL] [default: http://127.0.0.1:8091].
    #[arg(long, alias = "orion-url", global = true)]
    url: Option<String>,
    #[command(flatten)]
    remote: Remote,
    /// Format of the result.
    #[arg(long, short, global = true, value_enum, default_value_t)]
    output: Format,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// List databases.
    List {
        /// Also list databases that have moved to other servers, and dropped ones until a week after their
        /// purge.
        #[arg(long)]
        include_deleted: bool,
    },
    /// Create a database, or show it if it is there with the same limits.
    Create {
        /// a-z, 0-9, '-', '_' and '.'.
        name: DatabaseName,
        /// Makes a retry safe also after the database was dropped.
        #[arg(long)]
        idempotency_key: Option<String>,
        /// The group to own it.
        #[arg(long)]
        group: Option<GroupName>,
        #[command(flatten)]
        limits: LimitOptions,
    },
    /// Show a database.
    Get {
        /// Its name.
        name: DatabaseName,
    },
    /// Show where a database lives: its group, and that one's members.
    Placement {
        /// Its name.
        name: DatabaseName,
    },
    /// Create a database from an SQLite file, an SQL dump or a CSV file.
    Import {
        /// The new database's name.
        name: DatabaseName,
        #[command(flatten)]
        source: transfer::Source,
        /// The group to own it.
        #[arg(long)]
        group: Option<GroupName>,
        #[command(flatten)]
        limits: LimitOptions,
    },
    /// Write a database to a new SQLite file: all of one moment, while others write.
    Export {
        /// Its name.
        name: DatabaseName,
        /// The file.
        file: PathBuf,
    },
    /// Read all pages of a database on the node that is asked, and show their checksum: equal on all members.
    Checksum {
        /// Its name.
        name: DatabaseName,
    },
    /// Change a database's limits, at once.
    SetLimits {
        /// Its name.
        name: DatabaseName,
        #[command(flatten)]
        limits: LimitOptions,
        /// Limits that become the node's defaults again.
        #[arg(long, value_delimiter = ',', value_name = "LIMIT")]
        reset: Vec<LimitName>,
    },
    /// Say whose signature counts under tokens that name a database. Tokens that others signed are refused at once.
    SetTokenKeys {
        /// Its name.
        name: DatabaseName,
        /// Public keys of its own: files of `orion token keys`, or url-safe base64 (after `--`, since that may begin with `-`).
        #[arg(required_unless_present = "reset")]
        keys: Vec<String>,
        /// The group's keys count beside them.
        #[arg(long)]
        with_group: bool,
        /// The group's keys count again, and no others.
        #[arg(long, conflicts_with_all = ["keys", "with_group"])]
        reset: bool,
    },
    /// Say how fresh a database's reads are, and how long its objects stay after it is dropped.
    #[command(group(clap::ArgGroup::new("policy").required(true).multiple(true)))]
    SetPolicy {
        /// Its name.
        name: DatabaseName,
        /// strong, revocation_safe, session, bounded_staleness or local: for requests that do not say it.
        #[arg(long, group = "policy", value_parser = read_policy)]
        read_policy: Option<ReadPolicy>,
        /// Milliseconds that its objects stay after it is dropped.
        #[arg(long, group = "policy")]
        dropped_retention_ms: Option<u64>,
        /// They stay as long as the node says.
        #[arg(long, group = "policy", conflicts_with = "dropped_retention_ms")]
        reset_dropped_retention: bool,
    },
    /// Drop a database: it cannot be brought back. Its objects are deleted after the server's retention.
    Drop {
        /// Its name.
        name: DatabaseName,
    },
    #[command(flatten)]
    Moves(moves::Command),
    /// Show, create and drain replication groups.
    #[command(subcommand)]
    Groups(groups::Command),
    /// Show the node that is asked; `groups members` shows the others.
    Nodes,
    /// Show the node's numbers.
    Metrics,
}

fn read_policy(text: &str) -> Result<ReadPolicy, String> {
    text.parse().map_err(|()| {
        "it is none of strong, revocation_safe, session, bounded_staleness and local".to_owned()
    })
}

/// Runs one command.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let (runtime, client) = options.remote.connect(options.url.as_deref())?;
    let result = runtime.block_on(ask(&client, &options.command, options.output, out));
    // An import that was interrupted may still be reading its file.
    runtime.shutdown_background();
    result
}

/// By its id: a proxy may send the request again, when the name is another database's.
async fn drop_database(client: &Client, name: &DatabaseName) -> anyhow::Result<Database> {
    if let Some(of_url) = client.database().and_then(|name| name.parse().ok()) {
        let why = "the URL ends with neither a database nor the path of a server; nothing was dropped";
        client.get_database(&of_url).await.context(why)?;
    }
    // A change of nothing is answered by the leader; another member may still know the database before this one.
    let found = match client.change_database(name, &ChangeDatabase::default()).await {
        Err(error) if error.code() == Some(orion_api::Code::DatabaseNotFound) => {
            client.get_database(name).await
        }
        found => found,
    };
    Ok(client.drop_database_by_id(name, found?.id).await?)
}

async fn ask(client: &Client, command: &Command, format: Format, out: &mut impl Write) -> anyhow::Result<()> {
    match command {
        Command::List { include_deleted } => {
            let all = client.all_databases(*include_deleted).await?;
            format.print(&all, |all| databases(all), out)
        }
        Command::Create {
            name,
            idempotency_key,
            group,
            limits,
        } => {
            let wish = CreateDatabase {
                name: name.clone(),
                idempotency_key: idempotency_key.clone(),
                limits: limits.into(),
                group: group.clone(),
            };
            format.print(&client.create_database(&wish).await?, fields, out)
        }
        Command::Get { name } => format.print(&client.get_database(name).await?, fields, out),
        Command::Placement { name } => {
            let database = client.get_database(name).await?;
            anyhow::ensure!(
                database.state != DatabaseState::Released,
                "database \"{name}\" has moved to group \"{}\"; ask a server of that group",
                database.group
            );
            let group = client.get_group(&database.group).await?;
            format.print(&Placement { database, group }, placement, out)
        }
        Command::Import {
            name,
            source,
            group,
            limits,
        } => {
            let wish = CreateDatabase {
                limits: limits.into(),
                group: group.clone(),
                ..CreateDatabase::named(name.clone())
            };
            format.print(&transfer::import(client, wish, source).await?, fields, out)
        }
        Command::Export { name, file } => transfer::export(client, name, file).await,
        Command::Checksum { name } => format.print(&client.checksum(name).await?, fields, out),
        Command::SetLimits { name, limits, reset } => {
            let change = ChangeDatabase {
                limits: limits.change(reset)?,
                ..ChangeDatabase::default()
            };
            format.print(&client.change_database(name, &change).await?, fields, out)
        }
        Command::SetTokenKeys {
            name,
            keys,
            with_group,
            reset: _,
        } => {
            let own = keys.iter().map(|key| public_keys(key));
            let change = ChangeDatabase {
                token_keys: Some(TokenKeys {
                    own: own.collect::<anyhow::Result<Vec<_>>>()?.concat(),
                    with_group: *with_group,
                }),
                ..ChangeDatabase::default()
            };
            format.print(&client.change_database(name, &change).await?, fields, out)
        }
        Command::SetPolicy {
            name,
            read_policy,
            dropped_retention_ms,
            reset_dropped_retention,
        } => {
            let change = ChangeDatabase {
                read_policy: *read_policy,
                dropped_retention_ms: match (dropped_retention_ms, reset_dropped_retention) {
                    (None, false) => None,
                    (wish, _) => Some(*wish),
                },
                ..ChangeDatabase::default()
            };
            format.print(&client.change_database(name, &change).await?, fields, out)
        }
        Command::Drop { name } => format.print(&drop_database(client, name).await?, fields, out),
        Command::Moves(command) => moves::ask(client, command, format, out).await,
        Command::Groups(command) => groups::ask(client, command, format, out).await,
        Command::Nodes => format.print(&client.list_nodes().await?, nodes, out),
        Command::Metrics => format.print(&client.metrics().await?, metrics, out),
    }
}

/// A key as it stands, or the keys of a file. Nothing else of the file leaves this machine: it may be the private one.
fn public_keys(text: &str) -> anyhow::Result<Vec<String>> {
    if let Ok(key) = PublicKey::parse(text) {
        return Ok(vec![key.to_base64()]);
    }
    let file = orion_api::text::read(text)
        .with_context(|| format!("{text:?} is neither a key nor a file that can be read"))?;
    let keys = PublicKey::parse_all(&file).with_context(|| {
        format!("{text:?} has no public key in it; `orion token keys` writes that to a file .pub")
    })?;
    Ok(keys.iter().map(PublicKey::to_base64).collect())
}
