//! `orion db`: the admin API from the command line.

mod actions;
mod diff;
mod drain;
mod drop;
mod fleet;
mod groups;
mod history;
mod limits;
mod long_writes;
mod migrate;
mod moves;
mod observe;
mod pairs;
mod query;
mod rollouts;
mod sections;
mod settings;
mod standbys;
mod status;
pub(super) mod tables;
mod tenants;
#[cfg(test)]
mod tests;
mod usage;

pub(super) use sections::with_sections;

use super::output::Format;
use super::remote::Remote;
use super::{shell, transfer};
use anyhow::Context;
use limits::{LimitName, LimitOptions};
use orion_api::admin::{ChangeDatabase, CreateDatabase, DatabaseState, ListDatabases, TokenKeys};
use orion_api::client::Client;
use orion_api::hrana::ReadPolicy;
use orion_api::{DatabaseName, GroupName};
use orion_session::auth::PublicKey;
use std::io::Write;
use tables::{Placement, databases, fields, metrics, nodes, placement};

/// Options of `orion db`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(subcommand)]
    command: Command,
    #[command(flatten)]
    server: Server,
}

/// The commands for more than one database, which stand beside `orion db`.
#[derive(Debug, clap::Subcommand)]
pub(super) enum FleetCommand {
    /// Show the health of the whole fleet: its groups, problems, moves and rollouts.
    ///
    /// The exit status is 1 if a group has no leader or does not answer.
    Status(Server),
    /// Manage replication groups and their members.
    #[command(alias = "groups")]
    Group {
        #[command(subcommand)]
        command: groups::Command,
        #[command(flatten)]
        server: Server,
    },
    /// Show the load of each group of the fleet, the rebalancer's plan, and when the fleet will be full.
    Fleet {
        #[command(flatten)]
        options: fleet::Options,
        #[command(flatten)]
        server: Server,
    },
    /// Watch, pause and resume the rollouts and rehearsals that `orion db migrate` has started.
    #[command(alias = "rollouts")]
    Rollout {
        #[command(subcommand)]
        command: rollouts::Command,
        #[command(flatten)]
        server: Server,
    },
}

/// Which server a command asks, and how it prints the answer.
#[derive(Debug, clap::Args)]
pub(super) struct Server {
    /// The URL of the server [env: ORION_URL, LIBSQL_URL] [default: http://127.0.0.1:8091].
    #[arg(long, alias = "orion-url", global = true)]
    url: Option<String>,
    #[command(flatten)]
    remote: Remote,
    /// The output format.
    #[arg(long, short, global = true, value_enum, default_value_t)]
    output: Format,
}

#[derive(Debug, clap::Subcommand)]
enum Command {
    /// List databases.
    List {
        /// Also list databases that have moved to other servers, and dropped databases until a week after
        /// their data was purged.
        #[arg(long)]
        include_deleted: bool,
        /// List only the databases whose names start with this text.
        #[arg(long)]
        prefix: Option<String>,
        /// List only the databases whose labels meet this condition: KEY, KEY=VALUE or KEY!=VALUE. Repeat the
        /// option for several.
        #[arg(long, short, value_name = "CONDITION")]
        label: Vec<String>,
    },
    /// Create a database, empty or from a template.
    ///
    /// If the database already exists with the same limits, the command shows it and succeeds. Limits that
    /// are not given follow the `limits` section of the server's configuration.
    Create {
        /// The name of the new database. It may contain a-z, 0-9, '-', '_' and '.'.
        name: DatabaseName,
        /// A key that makes a retry safe, even if the database has been dropped in the meantime.
        #[arg(long)]
        idempotency_key: Option<String>,
        /// The group to create the database in [default: the placer's choice in a fleet, else the server's
        /// home group].
        #[arg(long)]
        group: Option<GroupName>,
        /// In a fleet: the region in which the placer chooses a group.
        #[arg(long, conflicts_with = "group")]
        region: Option<String>,
        /// Start as a branch of this database, with its limits, labels and quotas.
        #[arg(long, alias = "from-db", value_name = "NAME")]
        template: Option<DatabaseName>,
        /// A label. Repeat the option for several.
        #[arg(long, short, value_name = "KEY=VALUE", value_parser = tenants::parse_label)]
        label: Vec<(String, String)>,
        #[command(flatten)]
        limits: LimitOptions,
    },
    /// Show a database's state, size, limits, endpoint, parent and earliest restorable time.
    #[command(visible_alias = "show")]
    Get {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Open a SQL shell on a database, as `orion cli` does.
    Shell {
        /// The name of the database, or of a view of its past, such as shop@v12.
        name: String,
        /// Run this SQL and exit.
        #[arg(conflicts_with = "execute")]
        sql: Option<String>,
        #[command(flatten)]
        session: shell::SessionOptions,
    },
    /// Run one query on many databases, and print each row with the name of its database.
    ///
    /// Each database is read at its own newest state. A database that fails is named on standard error, the others
    /// go on, and the exit status is 1. This needs a token that may list and read the databases.
    Query(query::Options),
    #[command(flatten)]
    Tenants(tenants::Command),
    /// Show the group that holds a database, and the members of that group.
    Placement {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Create a database from an SQLite file, a dump of SQLite, PostgreSQL or MySQL, or a CSV file.
    ///
    /// An SQLite file is uploaded page by page. A dump or a CSV file is first converted to a temporary SQLite
    /// file on this machine. An object is first downloaded, with the credentials, region and endpoint from
    /// the provider's environment variables. A failed import leaves no database behind.
    Import {
        /// The name of the new database.
        name: DatabaseName,
        #[command(flatten)]
        source: transfer::Source,
        /// The group to create the database in [default: as for `create`].
        #[arg(long)]
        group: Option<GroupName>,
        #[command(flatten)]
        limits: LimitOptions,
    },
    /// Write a consistent snapshot of a database to an SQLite file, to Parquet or to Iceberg.
    ///
    /// Writes continue meanwhile. In Parquet and Iceberg, each table becomes one dataset for all databases, and a
    /// repeated export rewrites only the databases that have changed.
    ///
    /// For a URL, the credentials, region and endpoint come from the provider's environment variables, and
    /// the snapshot passes through a temporary file on this machine.
    Export(transfer::Export),
    /// Apply a folder of SQL migrations to one database, or to many.
    ///
    /// Files apply in the order of their numbers, each once and in its own transaction. Each subfolder is a
    /// feature that owns the tables it creates. The layouts of Prisma, Drizzle, Diesel, sqlx, golang-migrate,
    /// goose, dbmate, Flyway, Atlas and node-pg-migrate work too, and their undo scripts never run. Without
    /// --keep-going, the command stops at the first failure. It resumes when it is run again. With an admin
    /// token, there is no limit on the time or the size of a file's transaction.
    ///
    /// With --rehearse, the files run on temporary branches, and no database changes. With --rollout, the
    /// server applies them, in waves and at a limited rate if you ask for that.
    Migrate(migrate::Options),
    /// Compare the schemas of two databases, or of a branch and its parent, or of all databases.
    ///
    /// With --all or a condition, the command groups the databases by schema, and shows how each group
    /// differs from the largest one. That needs an admin's or a provisioner's token.
    Diff(diff::Options),
    #[command(flatten)]
    Actions(actions::Command),
    #[command(flatten)]
    LongWrites(long_writes::Command),
    /// Read every page of a database on the node and show the checksum. All members show the same checksum
    /// for the same version.
    Checksum {
        /// The name of the database.
        name: DatabaseName,
    },
    /// Change a database's limits. The change takes effect at once.
    SetLimits {
        /// The name of the database.
        name: DatabaseName,
        #[command(flatten)]
        limits: LimitOptions,
        /// The longest time that one request can ask for, in milliseconds.
        #[arg(long)]
        statement_time_max_ms: Option<u64>,
        /// The limits to reset to the server's defaults, comma-separated.
        #[arg(long, value_delimiter = ',', value_name = "LIMIT")]
        reset: Vec<LimitName>,
    },
    /// Set the public keys that may sign tokens for a database. Tokens signed by other keys are rejected at
    /// once.
    SetTokenKeys {
        /// The name of the database.
        name: DatabaseName,
        /// The database's own public keys: .pub files from `orion token keys`, or URL-safe base64. Put base64
        /// keys after `--`, because they may begin with `-`.
        #[arg(required_unless_present = "reset")]
        keys: Vec<String>,
        /// Also accept tokens that are signed by the group's keys.
        #[arg(long)]
        with_group: bool,
        /// Remove the database's own keys, so that only the group's keys are accepted.
        #[arg(long, conflicts_with_all = ["keys", "with_group"])]
        reset: bool,
    },
    /// Set a database's default read policy, its durability, its time to live, and how long its data is kept
    /// after it is dropped.
    #[command(group(clap::ArgGroup::new("policy").required(true).multiple(true)))]
    SetPolicy {
        /// The name of the database.
        name: DatabaseName,
        /// The read policy for requests that do not name one: strong, revocation_safe, session,
        /// bounded_staleness or local.
        #[arg(long, group = "policy", value_parser = read_policy)]
        read_policy: Option<ReadPolicy>,
        /// How long the database's objects are kept after it is dropped, in milliseconds.
        #[arg(long, group = "policy")]
        dropped_retention_ms: Option<u64>,
        /// Reset the retention to the server's `materialize.dropped_retention_seconds`.
        #[arg(long, group = "policy", conflicts_with = "dropped_retention_ms")]
        reset_dropped_retention: bool,
        /// Drop the database after this time from now, such as 30m, 12h or 7d.
        #[arg(long, group = "policy", value_name = "DURATION", value_parser = orion_api::parse_duration_ms)]
        ttl: Option<u64>,
        /// Remove the database's time to live.
        #[arg(long, group = "policy", conflicts_with = "ttl")]
        no_ttl: bool,
        /// Where a write must be before it is acknowledged: quorum, archive or standby.
        #[arg(long, group = "policy", value_parser = settings::durability)]
        durability: Option<orion_api::admin::Durability>,
        /// Use the durability of the database's group again.
        #[arg(long, group = "policy", conflicts_with = "durability")]
        reset_durability: bool,
    },
    /// Drop a database. `orion db undrop` can bring it back until its retention period ends.
    #[command(visible_alias = "destroy")]
    Drop(drop::Options),
    #[command(flatten)]
    History(history::Command),
    #[command(flatten)]
    Moves(moves::Command),
    #[command(flatten)]
    Fleet(fleet::Command),
    #[command(flatten)]
    Standbys(standbys::Command),
    #[command(flatten)]
    Observe(observe::Command),
    /// The former name of `orion group`.
    #[command(subcommand, hide = true)]
    Groups(groups::Command),
    /// Show the node that serves the request. `orion group members` lists the other nodes.
    Nodes,
    /// Show the node's Raft, storage and object-store metrics.
    Metrics,
}

fn read_policy(text: &str) -> Result<ReadPolicy, String> {
    text.parse().map_err(|()| {
        "the read policies are strong, revocation_safe, session, bounded_staleness and local".to_owned()
    })
}

impl Server {
    fn connect(&self) -> anyhow::Result<(tokio::runtime::Runtime, Client)> {
        self.remote.connect(self.url.as_deref())
    }
}

impl FleetCommand {
    pub(super) fn run(&self, out: &mut impl Write) -> anyhow::Result<()> {
        use FleetCommand::{Fleet, Group, Rollout, Status};
        let (Status(server) | Group { server, .. } | Fleet { server, .. } | Rollout { server, .. }) = self;
        let (runtime, client) = server.connect()?;
        runtime.block_on(async {
            match self {
                Status(_) => status::show(&client, server.output, out).await,
                Group { command, .. } => groups::ask(&client, command, server.output, out).await,
                Fleet { options, .. } => fleet::run(&client, options, server.output, out).await,
                Rollout { command, .. } => rollouts::ask(&client, command, server.output, out).await,
            }
        })
    }
}

/// Runs one command.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let (runtime, client) = options.server.connect()?;
    if let Command::Shell { name, sql, session } = &options.command {
        orion_api::Moment::split(name)
            .0
            .parse::<DatabaseName>()
            .or_else(|why| match name.as_str() {
                "_orion" => Ok(DatabaseName::of_views()),
                _ => Err(why),
            })?;
        return shell::run_with(
            &runtime,
            client.with_database(name),
            &session.executing(sql.clone()),
            out,
        );
    }
    let result = runtime.block_on(ask(&client, &options.command, options.server.output, out));
    // An import that was interrupted may still be reading its file.
    runtime.shutdown_background();
    result
}

/// Lists what there is to list, and then fails if groups of a fleet are missing.
async fn list(
    client: &Client,
    query: ListDatabases,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let error = match client.all_pages(query.clone()).await {
        Ok(all) => return format.print(&all.databases, |all| databases(all), out),
        Err(error) => error,
    };
    // A server of an earlier release refuses the parameter, so only the second attempt has it.
    if error.code() == Some(orion_api::Code::Unavailable)
        && let Ok(some) = client
            .all_pages(ListDatabases {
                partial: true,
                ..query
            })
            .await
    {
        format.print(&some.databases, |all| databases(all), out)?;
        if some.missing_groups.is_empty() {
            return Ok(());
        }
    }
    Err(error.into())
}

async fn ask(client: &Client, command: &Command, format: Format, out: &mut impl Write) -> anyhow::Result<()> {
    match command {
        Command::List {
            include_deleted,
            prefix,
            label,
        } => {
            let query = ListDatabases {
                include_deleted: *include_deleted,
                prefix: prefix.clone(),
                labels: (!label.is_empty()).then(|| label.join(",")),
                ..ListDatabases::default()
            };
            list(client, query, format, out).await
        }
        Command::Create {
            name,
            idempotency_key,
            group,
            region,
            template,
            label,
            limits,
        } => {
            let requested = CreateDatabase {
                template: template.clone(),
                labels: label.iter().cloned().collect(),
                region: region.clone(),
                idempotency_key: idempotency_key.clone(),
                limits: limits.into(),
                group: group.clone(),
                ..CreateDatabase::named(name.clone())
            };
            format.print(&client.create_database(&requested).await?, fields, out)
        }
        Command::Get { name } => format.print(&history::describe(client, name).await?, fields, out),
        Command::Placement { name } => {
            let database = client.get_database(name).await?;
            anyhow::ensure!(
                database.state != DatabaseState::Released,
                "database \"{name}\" has moved to group \"{}\"\nhelp: send the command to a server \
                 of that group",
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
            let requested = CreateDatabase {
                limits: limits.into(),
                group: group.clone(),
                ..CreateDatabase::named(name.clone())
            };
            format.print(&transfer::import(client, requested, source).await?, fields, out)
        }
        Command::Query(options) => query::run(client, options, format, out).await,
        Command::Export(export) => transfer::export(client, export).await,
        Command::Migrate(options) => migrate::run(client, options, format, out).await,
        Command::Diff(options) => diff::run(client, options, format, out).await,
        Command::Actions(command) => actions::ask(client, command, format, out).await,
        Command::LongWrites(command) => long_writes::ask(client, command, format, out).await,
        Command::Checksum { name } => format.print(&client.checksum(name).await?, fields, out),
        Command::SetLimits {
            name,
            limits,
            statement_time_max_ms,
            reset,
        } => {
            let change = ChangeDatabase {
                limits: limits.change(reset)?,
                statement_time_max_ms: limits::change(
                    *statement_time_max_ms,
                    LimitName::StatementTimeMaxMs,
                    reset,
                )?,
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
            ttl,
            no_ttl,
            durability,
            reset_durability,
        } => {
            let change = ChangeDatabase {
                ttl_ms: (ttl.is_some() || *no_ttl).then_some(*ttl),
                read_policy: *read_policy,
                durability: (durability.is_some() || *reset_durability).then_some(*durability),
                dropped_retention_ms: match (dropped_retention_ms, reset_dropped_retention) {
                    (None, false) => None,
                    (requested, _) => Some(*requested),
                },
                ..ChangeDatabase::default()
            };
            format.print(&client.change_database(name, &change).await?, fields, out)
        }
        Command::Drop(options) => drop::run(client, options, format, out).await,
        Command::Shell { .. } => anyhow::bail!("the shell needs the runtime for itself"),
        Command::Tenants(command) => tenants::ask(client, command, format, out).await,
        Command::History(command) => history::ask(client, command, format, out).await,
        Command::Moves(command) => moves::ask(client, command, format, out).await,
        Command::Fleet(command) => fleet::ask(client, command, format, out).await,
        Command::Standbys(command) => standbys::ask(client, command, format, out).await,
        Command::Observe(command) => observe::ask(client, command, format, out).await,
        Command::Groups(command) => groups::ask(client, command, format, out).await,
        Command::Nodes => format.print(&client.list_nodes().await?, nodes, out),
        Command::Metrics => format.print(&client.metrics().await?, metrics, out),
    }
}

/// Parses `text` as a public key, or else reads the public keys from the file that it names. Only parsed
/// public keys are sent, because the file may be the private key by mistake.
fn public_keys(text: &str) -> anyhow::Result<Vec<String>> {
    if let Ok(key) = PublicKey::parse(text) {
        return Ok(vec![key.to_base64()]);
    }
    let file = orion_api::text::read(text)
        .with_context(|| format!("{text:?} is neither a public key nor a readable file"))?;
    let keys = PublicKey::parse_all(&file).with_context(|| {
        format!("{text:?} has no public key (use the .pub file that `orion token keys` writes)")
    })?;
    Ok(keys.iter().map(PublicKey::to_base64).collect())
}
