//! The output of `orion db usage`, for one database or for all.

use crate::cli::output::{Rows, quantity};
use anyhow::Context;
use futures::{StreamExt, TryStreamExt, stream};
use orion_api::admin::{Database, DatabaseState, GetUsage, ListDatabases, Usage, UsagePeriod};
use orion_api::client::Client;
use orion_api::{DatabaseId, DatabaseName, Moment};
use std::collections::HashSet;

/// LIMIT: the databases that are asked at a time.
const AT_ONCE: usize = 16;

/// What one database has used in the whole period.
#[derive(serde::Serialize)]
pub(super) struct Sum {
    name: DatabaseName,
    database_id: DatabaseId,
    state: DatabaseState,
    total: UsagePeriod,
}

/// Fails if any database cannot be asked, so that a bill lacks none.
pub(super) async fn of_all(client: &Client, query: GetUsage) -> anyhow::Result<Vec<Sum>> {
    let mut listing = ListDatabases {
        include_deleted: true,
        ..ListDatabases::default()
    };
    let sum = |database: Database| async move {
        let id = Some(database.id);
        let usage = client.usage(&database.name, GetUsage { id, ..query }).await;
        anyhow::Ok(Sum {
            total: usage
                .with_context(|| format!("cannot read the usage of database \"{}\"", database.name))?
                .total,
            name: database.name,
            database_id: database.id,
            state: database.state,
        })
    };
    let mut sums = Vec::<Sum>::new();
    let mut continued = HashSet::new();
    loop {
        let page = client.list_databases(&listing).await?;
        continued.extend(
            page.databases
                .iter()
                .flat_map(|database| database.former_ids.clone()),
        );
        // A database takes its usage along when it moves to other servers.
        let here = page
            .databases
            .into_iter()
            .filter(|it| it.state != DatabaseState::Released);
        sums.extend(
            stream::iter(here)
                .map(sum)
                .buffered(AT_ONCE)
                .try_collect::<Vec<_>>()
                .await?,
        );
        listing.after = page.next;
        if listing.after.is_none() {
            // An undropped database has the usage of its tombstone too.
            sums.retain(|sum| !continued.contains(&sum.database_id));
            return Ok(sums);
        }
    }
}

/// A line for each database.
pub(super) fn sums(all: &[Sum]) -> Rows {
    let lines = all
        .iter()
        .map(|it| ([it.name.to_string(), it.state.as_str().to_owned()], &it.total));
    table(["NAME", "STATE"], lines.collect())
}

/// A line for each period, and one for their sum.
pub(super) fn periods(usage: &Usage) -> Rows {
    let named = usage
        .periods
        .iter()
        .map(|it| (Moment::TimeMs(it.from_ms).to_string(), it));
    let lines = named.chain([("total".to_owned(), &usage.total)]);
    let lines = lines.map(|(name, it)| ([name, ((it.to_ms - it.from_ms) / 3_600_000).to_string()], it));
    table(["FROM", "HOURS"], lines.collect())
}

fn table([first, second]: [&str; 2], lines: Vec<([String; 2], &UsagePeriod)>) -> Rows {
    let [cpu, stored] = ["cpu_us", "stored_bytes"].map(|name| quantity(name, 0).0.to_uppercase());
    let mut rows = Rows::new(&[
        first,
        second,
        "ROWS_READ",
        "ROWS_WRITTEN",
        "REQUESTS",
        &cpu,
        &stored,
    ]);
    for (start, it) in lines {
        let mut cells = Vec::from(start);
        cells.extend([it.rows_read, it.rows_written, it.requests].map(|count| count.to_string()));
        cells.extend([
            quantity("cpu_us", it.cpu_us).1,
            quantity("stored_bytes", it.stored_bytes).1,
        ]);
        rows.add(cells);
    }
    rows
}
