//! `orion db drop`, and its erasure.

use super::tables::fields;
use crate::cli::output::{Format, Rows, size};
use anyhow::Context;
use orion_api::admin::{ChangeDatabase, Database, DatabaseState, Erasure, ListDatabases};
use orion_api::client::Client;
use orion_api::{DatabaseId, DatabaseName, Moment};
use std::io::{IsTerminal, Write};

#[derive(Debug, clap::Args)]
pub(in crate::cli) struct Options {
    /// The name of the database.
    name: DatabaseName,
    /// Also delete its objects now and destroy its encryption key, so that nothing can bring it back. This
    /// works for a dropped database too. The command reports where data of it remains.
    #[arg(long)]
    erase: bool,
    /// The id of the database to erase, which is required if several have had the name.
    #[arg(long, requires = "erase")]
    id: Option<DatabaseId>,
    /// Do not ask. The command asks only in a terminal.
    #[arg(long, short)]
    yes: bool,
}

pub(super) async fn run(
    client: &Client,
    options: &Options,
    format: Format,
    out: &mut impl Write,
) -> anyhow::Result<()> {
    let Options { name, erase, id, yes } = options;
    let found = find(client, name).await?;
    if *erase && id.is_none() {
        check_is_the_only_one(client, name).await?;
    }
    let (id, place) = (id.unwrap_or(found.id), client.root());
    let is_refused = id == found.id && found.controls.delete_protection;
    if !yes && !is_refused && std::io::stdin().is_terminal() && std::io::stderr().is_terminal() {
        if *erase {
            confirm(&format!(
                "Erase the database {name} (id {id}) at {place}? This cannot be undone."
            ))?;
        } else if found.state != DatabaseState::Dropped {
            confirm(&format!(
                "Drop the database {name} ({}) at {place}?",
                size(found.size_bytes)
            ))?;
        }
    }
    match erase {
        true => format.print(&client.erase_database(name, id).await?, report, out),
        false => format.print(&client.drop_database_by_id(name, id).await?, fields, out),
    }
}

/// Drops a database by its id, because a proxy may repeat the request after another database has taken the
/// name.
async fn find(client: &Client, name: &DatabaseName) -> anyhow::Result<Database> {
    if let Some(of_url) = client.database().and_then(|name| name.parse().ok()) {
        let why = "nothing was dropped, because the URL's path names neither a database nor a server";
        client.get_database(&of_url).await.context(why)?;
    }
    // An empty change goes to the leader. Another member may lag and return an earlier database of this name.
    match client.change_database(name, &ChangeDatabase::default()).await {
        Err(error) if error.code() == Some(orion_api::Code::DatabaseNotFound) => {
            Ok(client.get_database(name).await?)
        }
        found => Ok(found?),
    }
}

/// The databases that have or had a name, oldest first.
pub(super) async fn namesakes(client: &Client, name: &DatabaseName) -> anyhow::Result<Vec<Database>> {
    let query = ListDatabases {
        include_deleted: true,
        prefix: Some(name.to_string()),
        ..ListDatabases::default()
    };
    let mut all = client.all_pages(query).await?.databases;
    all.retain(|it| it.name == *name);
    all.sort_by_key(|it| (it.created_at_ms, it.id, std::cmp::Reverse(it.epoch)));
    all.dedup_by_key(|it| it.id);
    Ok(all)
}

/// A repeated erasure must not reach a later database of the same name.
async fn check_is_the_only_one(client: &Client, name: &DatabaseName) -> anyhow::Result<()> {
    let all = namesakes(client, name).await?;
    let line = |it: &Database| {
        let state = match (it.purged_at_ms, it.deleted_at_ms) {
            (Some(_), _) => "purged",
            (None, Some(_)) => "dropped",
            (None, None) => "in use",
        };
        format!(
            "\n  --id {}   created {}, {state}",
            it.id,
            Moment::TimeMs(it.created_at_ms)
        )
    };
    anyhow::ensure!(
        all.len() <= 1,
        "nothing was erased, because several databases have had the name \"{name}\"; choose one:{}",
        String::from_iter(all.iter().map(line))
    );
    Ok(())
}

fn confirm(question: &str) -> anyhow::Result<()> {
    eprint!("{question} [y/N] ");
    let mut answer = String::new();
    std::io::stdin().read_line(&mut answer)?;
    let is_yes = matches!(answer.trim().to_lowercase().as_str(), "y" | "yes");
    anyhow::ensure!(is_yes, "nothing was dropped");
    Ok(())
}

fn report(erasure: &Erasure) -> Rows {
    let mut rows = Rows::new(&["erased", erasure.database.as_str()]);
    rows.add(vec!["id".to_owned(), erasure.database_id.to_string()]);
    let key = if erasure.key_destroyed {
        "destroyed"
    } else {
        "none"
    };
    rows.add(vec!["key".to_owned(), key.to_owned()]);
    for remainder in &erasure.remains {
        let until = remainder
            .until_ms
            .map(|at_ms| Moment::TimeMs(at_ms.next_multiple_of(1000)));
        let until = until.map(|time| format!(" They will be gone by {time}."));
        rows.add(vec![
            "remains".to_owned(),
            remainder.message.clone() + &until.unwrap_or_default(),
        ]);
    }
    rows
}
