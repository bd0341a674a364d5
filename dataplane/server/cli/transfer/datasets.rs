//! `orion db export --format parquet` and `iceberg`: passes the snapshots of the changed databases to a [`Lake`].

use super::Interrupted;
use super::export::{State, download_with};
use super::formats::{Kind, Options};
use super::object::Object;
use crate::cli::output::warn;
use crate::cli::selection::was_dropped;
use anyhow::{Context, anyhow, ensure};
use futures::StreamExt;
use indicatif::ProgressBar;
use orion_api::admin::Database;
use orion_api::client::Client;
use orion_core::signals::Signals;
use orion_lake::{Format, Lake};
use orion_storage::store::{Config, Store};
use std::fs::File;
use std::io::{Write, stderr};
use std::path::Path;
use url::Url;

/// The databases that are in temporary files at a time.
const AT_ONCE: usize = 4;

/// A database that fails keeps its earlier rows. After a signal, the finished databases are committed.
pub(super) async fn export(
    client: &Client,
    databases: &[Database],
    place: &Path,
    (kind, options): (Kind, &Options),
    signals: &mut Signals,
) -> anyhow::Result<()> {
    let format = if kind == Kind::Iceberg {
        Format::Iceberg
    } else {
        Format::Parquet
    };
    let unwritable = || format!("{} cannot be written", place.display());
    let (store, location) = open(place, format).with_context(unwritable)?;
    let lake = &Lake::open(store.objects(), location, format, &options.table)
        .await
        .with_context(unwritable)?;
    let mut changed = Vec::from_iter(
        databases
            .iter()
            .filter(|it| !lake.has(it.name.as_str(), &version(it))),
    );
    // The largest goes first and alone, so that no empty database decides the types of new columns.
    changed.sort_by_key(|it| std::cmp::Reverse(it.size_bytes));
    let (first, others) = changed.split_at(changed.len().min(1));
    let exports = [first, others].map(|part| {
        let exports = futures::stream::iter(part).map(|it| async move {
            let added = add(client, it, lake).await;
            let failure = added.as_ref().err().and_then(anyhow::Error::downcast_ref);
            let is_gone = was_dropped(client, &it.name, failure).await;
            (&it.name, added, is_gone)
        });
        exports.buffer_unordered(AT_ONCE)
    });
    let (mut exports, mut exported, mut failed) = (futures::stream::iter(exports).flatten(), 0, 0);
    let signal = loop {
        let next = tokio::select! {
            biased;
            signal = signals.first() => break Some(signal),
            next = exports.next() => next,
        };
        match next {
            None => break None,
            Some((_, Ok(()), _)) => exported += 1,
            Some((name, Err(error), true)) => {
                writeln!(stderr(), "orion: skipped database \"{name}\": {error}")?
            }
            Some((name, Err(error), false)) => {
                failed += 1;
                writeln!(
                    stderr(),
                    "orion: database \"{name}\" was not exported: {}",
                    orion_core::error_chain::text(&*error)
                )?
            }
        }
    };
    drop(exports);
    if options.prune && signal.is_none() {
        lake.retain(&databases.iter().map(|it| it.name.as_str()).collect())
            .await
            .with_context(unwritable)?;
    }
    let warnings = lake
        .commit(options.keep_snapshots)
        .await
        .with_context(unwritable)?;
    warnings.iter().for_each(|warning| warn(warning));
    let (total, unchanged) = (databases.len(), databases.len() - changed.len());
    signal.map_or(Ok(()), |signal| Err(Interrupted(signal)))?;
    ensure!(failed == 0, "{failed} of {total} databases were not exported");
    Ok(writeln!(
        stderr(),
        "Exported {exported} of {total} databases to {}; {unchanged} had not changed.",
        place.display()
    )?)
}

/// Changes with each commit. The snapshot may be newer, and is then exported once more by the next run.
fn version(database: &Database) -> String {
    format!("{} {} {}", database.id, database.epoch, database.version)
}

async fn add(client: &Client, database: &Database, lake: &Lake) -> anyhow::Result<()> {
    let folder = tempfile::tempdir().context("no temporary directory can be created")?;
    let path = folder.path().join("snapshot.db");
    download_with(
        client,
        &State::present(&database.name),
        &File::create_new(&path)?,
        ProgressBar::hidden(),
    )
    .await?;
    let snapshot = orion_sqlite::sql::open_file(&path)?;
    Ok(lake
        .add(database.name.as_str(), version(database), snapshot)
        .await?)
}

/// The objects below a directory or a URL, and the URL by which readers know them.
fn open(place: &Path, format: Format) -> anyhow::Result<(Store, String)> {
    let Some(prefix) = Object::prefix_at(place)? else {
        std::fs::create_dir_all(place)?;
        let folder = place.canonicalize()?;
        let url = Url::from_file_path(&folder).map_err(|()| anyhow!("it is not a valid path"))?;
        return Ok((
            Store::open(&Config::new(url))?,
            format!("file://{}", folder.display()),
        ));
    };
    let url = prefix.to_string().trim_end_matches('/').to_owned();
    let Some(rest) = url.strip_prefix("az://").filter(|_| format == Format::Iceberg) else {
        return Ok((prefix.below(), url));
    };
    let account = std::env::var("AZURE_STORAGE_ACCOUNT_NAME")
        .context("Iceberg on Azure needs AZURE_STORAGE_ACCOUNT_NAME")?;
    let (container, path) = rest.split_at(rest.find('/').unwrap_or(rest.len()));
    Ok((
        prefix.below(),
        format!("abfss://{container}@{account}.dfs.core.windows.net{path}"),
    ))
}
