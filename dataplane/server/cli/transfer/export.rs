//! `orion db export`: downloads a snapshot of a database into an SQLite file or an object.

use super::formats;
use super::object::Object;
use super::{Interrupted, byte_progress, show_total, unless_interrupted};
use crate::cli::selection::{Selection, was_dropped};
use anyhow::{Context, bail, ensure};
use indicatif::ProgressBar;
use k8s_openapi::jiff::Timestamp;
use orion_api::Moment;
use orion_api::client::Client;
use orion_api::{DatabaseName, Kind};
use orion_core::durable::{folder_of, sync_name};
use orion_core::signals::Signals;
use std::fs::File;
use std::io::{Write, stderr};
use std::path::{Path, PathBuf};

/// What to export, and where to.
#[derive(Clone, Debug, clap::Args)]
pub(in crate::cli) struct Export {
    /// The name of the database. For an earlier state as an SQLite file, add @ and a time or a version, as in
    /// shop@-10m.
    #[arg(required_unless_present = "all", value_parser = State::parse)]
    name: Option<State>,
    /// The file to create, or the s3://, gs:// or az:// URL of the object to create. It must not exist. For Parquet and
    /// Iceberg, this is the directory or the prefix of the datasets.
    #[arg(required_unless_present = "all")]
    file: Option<PathBuf>,
    /// Export every database of the server or the fleet into this directory, or below this URL. An SQLite
    /// file is named NAME.db. {date} and {time} in it become the date and the time in UTC, such as 2027-01-31
    /// and 093000.
    #[arg(long, value_name = "PREFIX", conflicts_with_all = ["name", "file"])]
    all: Option<String>,
    /// With --all: skip the databases whose export exists, so that a repeated command completes the set.
    #[arg(long, requires = "all", conflicts_with_all = ["name", "file"])]
    skip_existing: bool,
    #[command(flatten)]
    selection: Selection,
    #[command(flatten)]
    datasets: formats::Options,
}

/// A database at present, or at an earlier moment.
#[derive(Clone, Debug)]
pub(super) struct State {
    name: DatabaseName,
    moment: Option<Moment>,
}

impl State {
    fn parse(text: &str) -> anyhow::Result<State> {
        let (name, moment) = Moment::split(text);
        Ok(State {
            name: name.parse()?,
            moment: moment.map(Moment::parse_relative).transpose()?,
        })
    }

    pub(super) fn present(name: &DatabaseName) -> State {
        State {
            name: name.clone(),
            moment: None,
        }
    }
}

/// The target of an export exists.
#[derive(Debug, thiserror::Error)]
#[error("{0} already exists")]
struct Exists(String);

/// Exports one database or all of them.
pub(in crate::cli) async fn export(client: &Client, options: &Export) -> anyhow::Result<()> {
    let signals = &mut Signals::catch_with_hangup()?;
    ensure!(
        options.all.is_some() || !options.selection.is_narrow(),
        "--group, --prefix and --label need --all"
    );
    #[cfg(not(feature = "lake"))]
    ensure!(
        options.datasets.format()?.is_none(),
        crate::wings::lack_of("lake")
    );
    #[cfg(feature = "lake")]
    if let Some(format) = options.datasets.format()? {
        ensure!(
            !options.skip_existing,
            "--skip-existing is for SQLite files; a dataset always skips unchanged databases"
        );
        ensure!(
            options.all.is_some() || !options.datasets.prune,
            "--prune needs --all"
        );
        let (place, databases) = match (&options.all, &options.name, &options.file) {
            (Some(prefix), ..) => (
                dated(prefix, Timestamp::now())?.into(),
                unless_interrupted(signals, options.selection.list(client)).await?,
            ),
            (None, Some(State { name, moment: None }), Some(path)) => {
                (path.clone(), vec![client.get_database(name).await?])
            }
            (None, Some(_), Some(_)) => {
                bail!("a dataset mirrors the present\nhelp: export a branch of the earlier state")
            }
            _ => bail!("name a database and a directory, or pass --all"),
        };
        return super::datasets::export(client, &databases, &place, (format, &options.datasets), signals)
            .await;
    }
    if let Some(path) = options
        .file
        .as_deref()
        .filter(|_| !options.datasets.names_format())
    {
        check_extension(path)?;
    }
    match (&options.all, &options.name, &options.file) {
        (Some(prefix), ..) => export_all(client, prefix, options, signals).await,
        (None, Some(name), Some(path)) => match Object::at(path)? {
            Some(_) if path.to_string_lossy().contains(['{', '}']) => {
                bail!(
                    "{} has a placeholder\nhelp: {{date}} and {{time}} work only with --all",
                    path.display()
                )
            }
            Some(object) => to_object(client, name, &object, signals).await,
            None => to_file(client, name, path, signals).await,
        },
        _ => bail!("name a database and a file, or pass --all"),
    }
}

/// Refuses a name that promises something else than an SQLite file.
fn check_extension(path: &Path) -> anyhow::Result<()> {
    let extension = path
        .extension()
        .unwrap_or_default()
        .to_string_lossy()
        .to_lowercase();
    let help = match extension.as_str() {
        "sql" | "dump" | "txt" => "for SQL, run `orion db shell <name> .dump` and redirect its output",
        "csv" | "tsv" | "json" | "jsonl" | "ndjson" | "xlsx" => {
            "for the rows of a table, run a SELECT with `orion db shell <name> --output csv`"
        }
        "parquet" => "pass --format parquet and a directory",
        "gz" | "bz2" | "xz" | "zst" | "zip" | "tgz" | "tar" => "compress the file after the export",
        _ => return Ok(()),
    };
    bail!(
        "an export is an SQLite file, and the name ends with .{extension}\nhelp: {help}; --format sqlite keeps this name"
    )
}

/// A database that fails does not keep the others from being exported.
async fn export_all(
    client: &Client,
    prefix: &str,
    options: &Export,
    signals: &mut Signals,
) -> anyhow::Result<()> {
    let prefix = dated(prefix, Timestamp::now())?;
    let folder = Path::new(&prefix);
    let objects = Object::prefix_at(folder)?;
    let all = unless_interrupted(signals, options.selection.list(client)).await?;
    if objects.is_none() {
        std::fs::create_dir_all(folder).with_context(|| format!("{prefix} cannot be created"))?;
    }
    let (mut exported, mut failed) = (0, 0);
    for name in all.iter().map(|database| &database.name) {
        let file = format!("{name}.db");
        let outcome = match &objects {
            Some(objects) => to_object(client, &State::present(name), &objects.child(&file), signals).await,
            None => to_file(client, &State::present(name), &folder.join(&file), signals).await,
        };
        match outcome {
            Ok(()) => exported += 1,
            Err(error) if error.is::<Interrupted>() => return Err(error),
            Err(error)
                if was_dropped(client, name, error.downcast_ref()).await
                    || (options.skip_existing && error.is::<Exists>()) =>
            {
                writeln!(stderr(), "orion: skipped database \"{name}\": {error}")?
            }
            Err(error) => {
                failed += 1;
                let why = orion_core::error_chain::text(&*error);
                writeln!(stderr(), "orion: database \"{name}\" was not exported: {why}")?
            }
        }
    }
    let total = all.len();
    ensure!(failed == 0, "{failed} of {total} databases were not exported");
    Ok(writeln!(
        stderr(),
        "Exported {exported} of {total} databases to {prefix}."
    )?)
}

/// Fills in the placeholders. A misspelled one is refused, because every run would then use the same prefix.
fn dated(prefix: &str, now: Timestamp) -> anyhow::Result<String> {
    let prefix = prefix
        .replace("{date}", &now.strftime("%Y-%m-%d").to_string())
        .replace("{time}", &now.strftime("%H%M%S").to_string());
    ensure!(!prefix.is_empty(), "--all needs a directory or a URL");
    ensure!(
        !prefix.contains(['{', '}']),
        "{prefix} has an unknown placeholder\nhelp: the placeholders are {{date}} and {{time}}"
    );
    Ok(prefix)
}

/// The snapshot goes through a temporary file, so that a slow upload does not keep it open on the server.
async fn to_object(
    client: &Client,
    name: &State,
    object: &Object,
    signals: &mut Signals,
) -> anyhow::Result<()> {
    let unwritable = || format!("{object} cannot be written");
    let exists = unless_interrupted(signals, object.exists()).await;
    ensure!(!exists.with_context(unwritable)?, Exists(object.to_string()));
    let file = tempfile::tempfile();
    let file = file.with_context(|| {
        format!(
            "no temporary file can be created in {}",
            std::env::temp_dir().display()
        )
    })?;
    unless_interrupted(signals, download(client, name, &file)).await?;
    object.create(&file, signals).await.with_context(unwritable)
}

/// Writes one version of a database to a new file. The file gets its name only when it is complete.
async fn to_file(client: &Client, name: &State, path: &Path, signals: &mut Signals) -> anyhow::Result<()> {
    ensure!(!path.exists(), Exists(path.display().to_string()));
    // INVARIANT: no stale journal is next to the new file. SQLite would apply it, and so write pages of an
    // old database into the export. Tested by `nothing_is_exported_beside_the_journal_of_another_file`.
    for ending in ["-wal", "-journal"] {
        let mut left = path.to_owned();
        left.as_mut_os_string().push(ending);
        ensure!(
            !left.exists(),
            "{} is left over from another database\nhelp: remove it, or export to another file name",
            left.display()
        );
    }
    let part = tempfile::Builder::new()
        .prefix(".orion-export-")
        .tempfile_in(folder_of(path));
    let part = part.with_context(|| format!("{} cannot be written", path.display()))?;
    unless_interrupted(signals, download(client, name, part.as_file())).await?;
    part.as_file().sync_all()?;
    part.persist_noclobber(path)?;
    sync_name(path)?;
    Ok(())
}

async fn download(client: &Client, name: &State, file: &File) -> anyhow::Result<()> {
    download_with(client, name, file, byte_progress("exporting", None)).await
}

pub(super) async fn download_with(
    client: &Client,
    State { name, moment }: &State,
    file: &File,
    progress: ProgressBar,
) -> anyhow::Result<()> {
    if !progress.is_hidden() && moment.is_none() {
        show_total(&progress, client.get_database(name).await?.size_bytes);
    }
    let mut file = progress.wrap_write(file);
    let take = |piece: bytes::Bytes| file.write_all(&piece);
    let copied = match moment {
        Some(moment) => client.copy_earlier_state(name, *moment, take).await,
        None => client.copy_database(name, take).await,
    };
    match copied {
        // The usual hint about an unknown outcome makes no sense for a read.
        Err(error) if error.kind() == Kind::CommitUnknown => {
            bail!(
                "the export failed, and no file was created: {}\nhelp: run it again; if it fails \
                     again, check the database with `orion db verify {name}`, and see the server's log",
                orion_core::error_chain::text(&error)
            )
        }
        copied => Ok(copied?),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_prefix_gets_the_date_and_the_time_in_utc() {
        let now = "2027-02-01T01:30:05+02:00".parse().unwrap();
        assert_eq!(
            dated("s3://b/{date}/{time}", now).unwrap(),
            "s3://b/2027-01-31/233005"
        );
        assert!(
            dated("s3://b/{day}", now)
                .unwrap_err()
                .to_string()
                .contains("unknown placeholder")
        );
    }
}
