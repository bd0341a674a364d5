//! `orion db`: the admin API from the command line.

use std::collections::BTreeMap;
use std::io::Write;
use std::path::PathBuf;

use anyhow::Context;
use orion_api::admin::{
    ChangeDatabase, ChangeMembers, CreateDatabase, Database, Group, Limits, LimitsChange, Metrics, NodeList,
    Role, TokenKeys,
};
use orion_api::client::Client;
use orion_api::hrana::ReadPolicy;
use orion_api::{DatabaseName, GroupName, NodeId};

use crate::auth::PublicKey;

use super::output::{Format, Rows, size};
use super::remote::Remote;
use super::transfer;

/// Options of `orion db`.
#[derive(Debug, clap::Args)]
pub(super) struct Options {
    #[command(subcommand)]
    command: Command,
    /// The server [env: ORION_URL, LIBSQL_URL] [default: http://127.0.0.1:8091].
    #[arg(long, global = true)]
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
        /// Also those that are dropped, until a week after their purge.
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
    /// Make a new database from an SQLite file, which may be in use.
    Import {
        /// The new database's name.
        name: DatabaseName,
        /// The file.
        file: PathBuf,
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
    /// Show replication groups.
    #[command(subcommand)]
    Groups(GroupCommand),
    /// Show the node that is asked; `groups members` shows the others.
    Nodes,
    /// Show the node's numbers.
    Metrics,
}

#[derive(Debug, clap::Subcommand)]
enum GroupCommand {
    /// List groups with a member on the node.
    List,
    /// Show a group.
    Get {
        /// Its name.
        name: GroupName,
    },
    /// Show a group's members.
    Members {
        /// The group.
        name: GroupName,
    },
    /// Change what members are, all at once: who votes, who only learns.
    SetMembers {
        /// The group.
        name: GroupName,
        /// `<node id>=voter`, `=learner` or `=read_replica`.
        #[arg(required = true, value_parser = member_role)]
        roles: Vec<(NodeId, Role)>,
    },
    /// Remove a member, for good: its id never comes back.
    RemoveMember {
        /// The group.
        name: GroupName,
        /// The member.
        node: NodeId,
    },
    /// Let another member lead.
    SetLeader {
        /// The group.
        name: GroupName,
        /// Who is to lead; it must vote, and have caught up.
        node: NodeId,
    },
    /// End a group that holds no databases, and delete all that it has in the object store. Nothing brings it back.
    End {
        /// The group.
        name: GroupName,
    },
    /// Let a group write newer formats: an older release cannot be started again afterwards.
    SetFormatLevel {
        /// The group.
        name: GroupName,
        /// The level; all members must read it.
        level: u32,
    },
}

fn read_policy(text: &str) -> Result<ReadPolicy, String> {
    text.parse().map_err(|()| {
        "it is none of strong, revocation_safe, session, bounded_staleness and local".to_owned()
    })
}

fn member_role(text: &str) -> Result<(NodeId, Role), String> {
    let (node, role) = text.split_once('=').ok_or("write <node id>=<role>")?;
    let node = node
        .parse()
        .map_err(|error: orion_api::InvalidNodeId| error.to_string())?;
    let role = match role {
        "voter" => Role::Voter,
        "learner" => Role::Learner,
        "read_replica" => Role::ReadReplica,
        other => return Err(format!("{other:?} is none of voter, learner, read_replica")),
    };
    Ok((node, role))
}

fn change_of_members(wishes: &[(NodeId, Role)]) -> anyhow::Result<ChangeMembers> {
    let mut roles = BTreeMap::new();
    for &(node, role) in wishes {
        anyhow::ensure!(roles.insert(node, role).is_none(), "node {node} is named twice");
    }
    Ok(ChangeMembers { roles })
}

/// A limit, as its option is called.
#[derive(Clone, Copy, Debug, PartialEq, Eq, clap::ValueEnum)]
enum LimitName {
    SizeBytes,
    TransactionBytes,
    StatementTimeMs,
    ResultBytes,
    Streams,
}

#[derive(Debug, clap::Args)]
struct LimitOptions {
    /// Largest size.
    #[arg(long)]
    size_bytes: Option<u64>,
    /// Changed pages of one transaction.
    #[arg(long)]
    transaction_bytes: Option<u64>,
    /// Time of all statements of one request.
    #[arg(long)]
    statement_time_ms: Option<u64>,
    /// Result of one request.
    #[arg(long)]
    result_bytes: Option<u64>,
    /// Open streams.
    #[arg(long)]
    streams: Option<u64>,
}

impl LimitOptions {
    fn change(&self, reset: &[LimitName]) -> anyhow::Result<LimitsChange> {
        let of = |wish: Option<u64>, name| match (wish, reset.contains(&name)) {
            (Some(_), true) => Err(anyhow::anyhow!(
                "a limit is both set and reset; say one of the two"
            )),
            (None, false) => Ok(None),
            (wish, _) => Ok(Some(wish)),
        };
        Ok(LimitsChange {
            size_bytes: of(self.size_bytes, LimitName::SizeBytes)?,
            transaction_bytes: of(self.transaction_bytes, LimitName::TransactionBytes)?,
            statement_time_ms: of(self.statement_time_ms, LimitName::StatementTimeMs)?,
            result_bytes: of(self.result_bytes, LimitName::ResultBytes)?,
            streams: of(self.streams, LimitName::Streams)?,
        })
    }
}

impl From<&LimitOptions> for Limits {
    fn from(options: &LimitOptions) -> Limits {
        Limits {
            size_bytes: options.size_bytes,
            transaction_bytes: options.transaction_bytes,
            statement_time_ms: options.statement_time_ms,
            result_bytes: options.result_bytes,
            streams: options.streams,
        }
    }
}

/// Runs one command.
pub(super) fn run(options: &Options, out: &mut impl Write) -> anyhow::Result<()> {
    let (runtime, client) = options.remote.connect(options.url.as_deref())?;
    runtime.block_on(ask(&client, &options.command, options.output, out))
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
        Command::Import {
            name,
            file,
            group,
            limits,
        } => {
            let wish = CreateDatabase {
                limits: limits.into(),
                group: group.clone(),
                ..CreateDatabase::named(name.clone())
            };
            format.print(&transfer::import(client, wish, file).await?, fields, out)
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
            let own = keys.iter().map(|key| public_key(key));
            let change = ChangeDatabase {
                token_keys: Some(TokenKeys {
                    own: own.collect::<anyhow::Result<_>>()?,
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
        Command::Groups(GroupCommand::List) => {
            let all = client.list_groups().await?.groups;
            format.print(&all, |all| groups(all), out)
        }
        Command::Groups(GroupCommand::Get { name }) => {
            let group = client.get_group(name).await?;
            format.print(&group, |group| groups(std::slice::from_ref(group)), out)
        }
        Command::Groups(GroupCommand::Members { name }) => {
            format.print(&client.get_group(name).await?, members, out)
        }
        Command::Groups(GroupCommand::SetMembers { name, roles }) => {
            let change = change_of_members(roles)?;
            format.print(&client.change_members(name, &change).await?, members, out)
        }
        Command::Groups(GroupCommand::RemoveMember { name, node }) => {
            format.print(&client.remove_member(name, *node).await?, members, out)
        }
        Command::Groups(GroupCommand::SetLeader { name, node }) => {
            format.print(&client.change_leader(name, *node).await?, members, out)
        }
        Command::Groups(GroupCommand::End { name }) => loop {
            // Each request works at it for some seconds.
            let group = client.end_group(name).await?;
            if group.ended {
                return format.print(&group, |group| groups(std::slice::from_ref(group)), out);
            }
        },
        Command::Groups(GroupCommand::SetFormatLevel { name, level }) => {
            format.print(&client.change_format_level(name, *level).await?, members, out)
        }
        Command::Nodes => format.print(&client.list_nodes().await?, nodes, out),
        Command::Metrics => format.print(&client.metrics().await?, metrics, out),
    }
}

/// A key as it stands, or in a file. Nothing else of the file leaves this machine: it may be the private one.
fn public_key(text: &str) -> anyhow::Result<String> {
    if let Ok(key) = PublicKey::parse(text) {
        return Ok(key.to_base64());
    }
    let file = std::fs::read_to_string(text)
        .with_context(|| format!("{text:?} is neither a key nor a file that can be read"))?;
    let key = PublicKey::parse(&file).with_context(|| {
        format!("{text:?} has no public key in it; `orion token keys` writes that to a file .pub")
    })?;
    Ok(key.to_base64())
}

/// A line for each database.
pub(super) fn databases(all: &[Database]) -> Rows {
    let mut rows = Rows::new(&["NAME", "STATE", "GROUP", "VERSION", "SIZE", "ID"]);
    for database in all {
        rows.add(vec![
            database.name.to_string(),
            database.state.as_str().to_owned(),
            database.group.to_string(),
            format!("{}.{}", database.epoch, database.version),
            size(database.size_bytes),
            database.id.to_string(),
        ]);
    }
    rows
}

/// A line for each field: one object has room.
fn fields(object: &impl serde::Serialize) -> Rows {
    let mut rows = Rows::new(&["FIELD", "VALUE"]);
    flatten(
        String::new(),
        &serde_json::to_value(object).unwrap_or_default(),
        &mut rows,
    );
    rows
}

/// A line for each group.
pub(super) fn groups(all: &[Group]) -> Rows {
    let mut rows = Rows::new(&[
        "GROUP",
        "STATE",
        "TERM",
        "LEADER",
        "MEMBERS",
        "APPLIED",
        "COMMITTED",
        "DATABASES",
    ]);
    for group in all {
        rows.add(vec![
            group.name.to_string(),
            match group.ended {
                true => "ended".to_owned(),
                false => format!("{:?}", group.state).to_lowercase(),
            },
            group.term.to_string(),
            group
                .leader
                .map_or_else(|| "-".into(), |leader| leader.to_string()),
            group.members.len().to_string(),
            group.applied_index.to_string(),
            group.committed_index.to_string(),
            group.databases.to_string(),
        ]);
    }
    rows
}

/// A line for each member.
fn members(group: &Group) -> Rows {
    let mut rows = Rows::new(&[
        "NODE", "ROLE", "VOTES", "LEADS", "ANSWERS", "LACKS", "FORMAT", "ADDRESS",
    ]);
    let yes = |flag: bool| if flag { "yes" } else { "-" }.to_owned();
    for member in &group.members {
        let role = serde_json::to_value(member.role).unwrap_or_default();
        rows.add(vec![
            member.node.to_string(),
            role.as_str().unwrap_or_default().to_owned(),
            yes(member.votes),
            yes(group.leader == Some(member.node)),
            // Only the leader knows.
            member
                .reachable
                .map_or("?", |answers| if answers { "yes" } else { "NO" })
                .to_owned(),
            member.matched_index.map_or_else(
                || "-".into(),
                |matched| group.last_log_index.0.saturating_sub(matched.0).to_string(),
            ),
            member.format_level.to_string(),
            member.address.clone().unwrap_or_else(|| "-".into()),
        ]);
    }
    rows
}

/// A line for each node.
pub(super) fn nodes(list: &NodeList) -> Rows {
    let mut rows = Rows::new(&["NODE", "VERSION", "URL", "GROUPS"]);
    for node in &list.nodes {
        let groups: Vec<&str> = node.groups.iter().map(GroupName::as_str).collect();
        rows.add(vec![
            node.id.to_string(),
            node.version.clone(),
            node.url.clone(),
            groups.join(","),
        ]);
    }
    rows
}

/// A line for each number, named as in JSON.
pub(super) fn metrics(metrics: &Metrics) -> Rows {
    let mut rows = Rows::new(&["METRIC", "VALUE"]);
    let tree = serde_json::to_value(metrics).unwrap_or_default();
    flatten(String::new(), &tree, &mut rows);
    rows
}

fn flatten(path: String, value: &serde_json::Value, rows: &mut Rows) {
    let below = |key: &str| {
        if path.is_empty() {
            key.to_owned()
        } else {
            format!("{path}.{key}")
        }
    };
    match value {
        serde_json::Value::Object(fields) => {
            for (key, value) in fields {
                flatten(below(key), value, rows);
            }
        }
        serde_json::Value::Array(items) => {
            for (index, value) in items.iter().enumerate() {
                flatten(below(&index.to_string()), value, rows);
            }
        }
        serde_json::Value::String(text) => rows.add(vec![path, text.clone()]),
        other => rows.add(vec![path, other.to_string()]),
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::auth::SigningKey;
    use orion_api::admin::DatabaseState;
    use orion_api::{Epoch, Version};

    fn sample() -> Database {
        Database {
            id: "67e55044-10b1-426f-9247-bb680e5fe0c8".parse().expect("an id"),
            name: "appdb".parse().expect("a name"),
            state: DatabaseState::Active,
            group: "default".parse().expect("a name"),
            epoch: Epoch(1),
            version: Version(7),
            size_bytes: 8192,
            created_at_ms: 5,
            deleted_at_ms: None,
            purged_at_ms: None,
            limits: Limits::default(),
            token_keys: TokenKeys::default(),
            read_policy: ReadPolicy::Strong,
            dropped_retention_ms: None,
            endpoint: Some("http://h/appdb/".into()),
        }
    }

    fn printed(format: Format) -> String {
        let mut out = Vec::new();
        format
            .print(&vec![sample()], |all| databases(all), &mut out)
            .expect("memory");
        String::from_utf8(out).expect("UTF-8")
    }

    #[test]
    fn of_a_keys_file_only_the_public_key_is_sent() {
        let dir = tempfile::tempdir().expect("a folder");
        let key = SigningKey::generate().expect("randomness");
        let public = key.public().to_base64();
        let file = |name: &str, text: String| {
            let path = dir.path().join(name);
            std::fs::write(&path, text).expect("written");
            path.to_str().expect("UTF-8").to_owned()
        };
        let pem = file("own.pub", key.public().to_pem());
        assert_eq!(public_key(&pem).expect("its file"), public);
        assert_eq!(public_key(&public).expect("as it stands"), public);
        let private = public_key(&file("own.key", key.to_pem())).expect_err("it is nobody else's business");
        assert!(private.to_string().contains("has no public key"), "{private}");
    }

    #[test]
    fn wishes_that_contradict_each_other_are_refused() {
        let limits = LimitOptions {
            size_bytes: Some(1),
            transaction_bytes: None,
            statement_time_ms: None,
            result_bytes: None,
            streams: None,
        };
        let change = limits.change(&[LimitName::Streams]).expect("another one");
        assert_eq!(
            (change.size_bytes, change.streams, change.result_bytes),
            (Some(Some(1)), Some(None), None)
        );
        assert!(limits.change(&[LimitName::SizeBytes]).is_err());
        assert!(change_of_members(&[(NodeId(1), Role::Voter), (NodeId(1), Role::Learner)]).is_err());
    }

    #[test]
    fn lists_are_tables_json_or_yaml() {
        assert_eq!(
            printed(Format::Table),
            "NAME   STATE   GROUP    VERSION  SIZE     ID\n\
             appdb  active  default  1.7      8.0 KiB  67e55044-10b1-426f-9247-bb680e5fe0c8\n"
        );
        let json: Vec<Database> = serde_json::from_str(&printed(Format::Json)).expect("JSON");
        let yaml: Vec<Database> = serde_saphyr::from_str(&printed(Format::Yaml)).expect("YAML");
        assert_eq!((json, yaml), (vec![sample()], vec![sample()]));
    }

    #[test]
    fn one_database_shows_every_field() {
        let mut out = Vec::new();
        fields(&sample()).print(&mut out).expect("memory");
        let text = String::from_utf8(out).expect("UTF-8");
        for part in ["size_bytes", "8192", "http://h/appdb/", "epoch"] {
            assert!(text.contains(part), "{text}");
        }
    }
}
