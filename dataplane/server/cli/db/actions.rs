//! `orion db procedures`, `schedules` and `webhooks`.

use crate::cli::output::{Format, Rows};
use anyhow::{Context, ensure};
use http::Method;
use orion_api::actions::{Action, ActionKind};
use orion_api::client::Client;
use orion_api::{DatabaseName, Moment};
use serde_json::{Map, Value, json};
use std::io::Write;
use std::path::PathBuf;

#[derive(Debug, clap::Subcommand)]
pub(super) enum Command {
    /// Define and call a database's procedures, which are named transactions.
    #[command(subcommand)]
    Procedures(Procedures),
    /// Run a database's procedures at set times.
    #[command(subcommand)]
    Schedules(Schedules),
    /// Send a database's changes to a URL.
    #[command(subcommand)]
    Webhooks(Webhooks),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Procedures {
    #[command(flatten)]
    Common(Common),
    /// Define a procedure, or replace it.
    Set {
        #[command(flatten)]
        target: Target,
        /// Its statements, with parameters such as :id.
        #[arg(required_unless_present = "file", conflicts_with = "file")]
        sql: Option<String>,
        /// Read the statements from this file.
        #[arg(long, short)]
        file: Option<PathBuf>,
        /// Let call-only tokens call it.
        #[arg(long)]
        exposed: bool,
        /// Give a parameter a claim of the caller's token, as in user=sub. Repeat the option for several.
        #[arg(long, value_name = "PARAMETER=CLAIM", value_parser = pair)]
        claim: Vec<(String, String)>,
        /// What it does.
        #[arg(long)]
        description: Option<String>,
    },
    /// Call a procedure, and print its results as JSON.
    Call {
        #[command(flatten)]
        target: Target,
        #[command(flatten)]
        args: Arguments,
    },
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Schedules {
    #[command(flatten)]
    Common(Common),
    /// Define a schedule, or replace it.
    #[command(group(clap::ArgGroup::new("time").required(true)))]
    Set {
        #[command(flatten)]
        target: Target,
        /// The procedure to run.
        #[arg(long)]
        procedure: String,
        /// Run it at the times of this cron expression, such as '0 3 * * *'.
        #[arg(long, group = "time")]
        cron: Option<String>,
        /// The time zone of the expression, such as Europe/Paris [default: UTC].
        #[arg(long, conflicts_with = "at")]
        time_zone: Option<String>,
        /// Run it once, at this time, such as 2027-01-31T09:30:00Z.
        #[arg(long, group = "time")]
        at: Option<String>,
        #[command(flatten)]
        args: Arguments,
    },
    #[command(flatten)]
    Switch(Switch),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Webhooks {
    #[command(flatten)]
    Common(Common),
    /// Define a webhook, or replace it. The database's change feed must be on.
    Set {
        #[command(flatten)]
        target: Target,
        /// The URL that gets the changes. The server's `webhooks.urls` must cover it.
        receiver: String,
        /// Send only the changes of this table. Repeat the option for several.
        #[arg(long)]
        table: Vec<String>,
    },
    /// Print the secret with which a webhook's requests are signed.
    Secret(Target),
    #[command(flatten)]
    Switch(Switch),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Common {
    /// List them, with their states and last errors.
    List {
        /// The name of the database.
        database: DatabaseName,
    },
    /// Show one with its whole definition.
    #[command(visible_alias = "show")]
    Get(Target),
    /// Delete one.
    Delete(Target),
}

#[derive(Debug, clap::Subcommand)]
pub(super) enum Switch {
    /// Pause one.
    Pause(Target),
    /// Resume one that is paused or stopped.
    Resume(Target),
}

#[derive(Debug, clap::Args)]
pub(super) struct Target {
    /// The name of the database.
    database: DatabaseName,
    /// Its name within the database.
    name: String,
}

#[derive(Debug, clap::Args)]
pub(super) struct Arguments {
    /// The procedure's arguments as a JSON object, such as '{"id": 7}'.
    #[arg(long, value_name = "JSON", value_parser = object, default_value = "{}")]
    args: Map<String, Value>,
}

fn pair(text: &str) -> Result<(String, String), &'static str> {
    let (name, value) = text.split_once('=').ok_or("expected PARAMETER=CLAIM")?;
    Ok((name.to_owned(), value.to_owned()))
}

fn object(text: &str) -> Result<Map<String, Value>, String> {
    serde_json::from_str(text).map_err(|why| format!("expected a JSON object: {why}"))
}

/// A request about one definition: its method, its subject, the end of its route and its body.
struct Call<'a>(Method, &'a Target, &'static str, Option<Value>);

impl<'a> Call<'a> {
    /// Leaves out the fields that are not set.
    fn define(target: &'a Target, mut definition: Value) -> Call<'a> {
        if let Some(fields) = definition.as_object_mut() {
            fields.retain(|_, value| !value.is_null());
        }
        Call(Method::PUT, target, "", Some(definition))
    }
}

pub(super) async fn ask(
    client: &Client,
    command: &Command,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    use Command::{Procedures as P, Schedules as S, Webhooks as W};
    let kind = match command {
        P(_) => ActionKind::Procedures,
        S(_) => ActionKind::Schedules,
        W(_) => ActionKind::Webhooks,
    };
    let Call(method, target, rest, body) = match command {
        P(Procedures::Common(common)) | S(Schedules::Common(common)) | W(Webhooks::Common(common)) => {
            match common {
                Common::List { database } => {
                    let all = client.with_database(database.as_str()).list_actions(kind).await?;
                    return format.print(&all, |all| table(kind, all), out);
                }
                Common::Get(target) => Call(Method::GET, target, "", None),
                Common::Delete(target) => Call(Method::DELETE, target, "", None),
            }
        }
        S(Schedules::Switch(switch)) | W(Webhooks::Switch(switch)) => match switch {
            Switch::Pause(target) => Call(Method::POST, target, "/pause", None),
            Switch::Resume(target) => Call(Method::POST, target, "/resume", None),
        },
        P(Procedures::Set {
            target,
            sql,
            file,
            exposed,
            claim,
            description,
        }) => {
            let read = |file: &PathBuf| {
                orion_api::text::read(file).with_context(|| format!("--file {}", file.display()))
            };
            let sql = file
                .as_ref()
                .map(read)
                .transpose()?
                .or_else(|| sql.clone())
                .unwrap_or_default();
            let statements =
                orion_migrate::lexer::statements(&sql).context("the procedure has too many statements")?;
            let claims = Map::from_iter(claim.iter().map(|(name, claim)| (name.clone(), json!(claim))));
            let definition = json!({"statements": statements, "exposed": exposed, "claims": claims, "description": description});
            Call::define(target, definition)
        }
        P(Procedures::Call { target, args }) => {
            Call(Method::POST, target, "", Some(json!({"args": args.args})))
        }
        S(Schedules::Set {
            target,
            procedure,
            cron,
            time_zone,
            at,
            args,
        }) => {
            let definition = json!({"procedure": procedure, "args": args.args, "cron": cron, "time_zone": time_zone, "at": at});
            Call::define(target, definition)
        }
        W(Webhooks::Set {
            target,
            receiver,
            table,
        }) => Call::define(target, json!({"url": receiver, "tables": table})),
        W(Webhooks::Secret(target)) => Call(Method::GET, target, "/secret", None),
    };
    let Target { database, name } = target;
    // A URL would resolve these names to another route.
    ensure!(
        !matches!(name.as_str(), "" | "." | ".."),
        "{name:?} is not a name"
    );
    let reply = client
        .with_database(database.as_str())
        .action(method.clone(), kind, name, rest, body.as_ref())
        .await?;
    if format != Format::Table {
        return format.print(&reply, |_| Rows::new(&[]), out);
    }
    match serde_json::from_value::<Action>(reply.clone()) {
        Ok(action) if method != Method::GET => table(kind, &[action]).print(out)?,
        _ if reply["deleted"] == true => writeln!(out, "Deleted {name:?}.")?,
        _ if reply["deleted"] == false => writeln!(out, "There was no {name:?}.")?,
        _ if let Some(secret) = reply["secret"].as_str() => writeln!(out, "{secret}")?,
        _ => writeln!(out, "{reply:#}")?,
    }
    Ok(())
}

fn table(kind: ActionKind, all: &[Action]) -> Rows {
    let mut rows = Rows::new(match kind {
        ActionKind::Schedules => &["NAME", "RUNS", "STATE", "NEXT", "LAST ERROR"],
        ActionKind::Webhooks => &["NAME", "URL", "STATE", "BACKLOG", "LAST ERROR"],
        _ => &["NAME", "DEFINITION", "DESCRIPTION"],
    });
    for action in all {
        let due = action.number("due_ms").map(|ms| Moment::TimeMs(ms).to_string());
        let rest = match kind {
            ActionKind::Procedures => vec![action.definition["description"].as_str().map(str::to_owned)],
            _ => vec![
                action.state.clone(),
                due.or(action.number("backlog").map(|it| it.to_string())),
                action.error.clone(),
            ],
        };
        let rest = rest
            .into_iter()
            .map(|cell| cell.unwrap_or_else(|| "-".to_owned()));
        rows.add(
            [action.name.clone(), action.summary(kind)]
                .into_iter()
                .chain(rest)
                .collect(),
        );
    }
    rows
}
