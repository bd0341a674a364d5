//! The options that choose the format of an export.

use anyhow::ensure;
use std::num::NonZeroUsize;

/// The options for datasets.
#[derive(Clone, Debug, clap::Args)]
#[group(skip)]
pub(super) struct Options {
    /// What to write [default: sqlite].
    #[arg(long, value_enum)]
    format: Option<Kind>,
    /// Parquet and Iceberg: export only this table or view. Repeat the option for several. A database that
    /// lacks one fails.
    #[arg(long, value_name = "NAME")]
    pub(super) table: Vec<String>,
    /// Parquet and Iceberg, with --all: remove the rows of every database that this run does not select, such as
    /// a dropped one.
    #[arg(long)]
    pub(super) prune: bool,
    /// Iceberg: keep this many snapshots of each table, and delete the files of earlier ones [default: all].
    #[arg(long, value_name = "COUNT")]
    pub(super) keep_snapshots: Option<NonZeroUsize>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, clap::ValueEnum)]
pub(super) enum Kind {
    /// One SQLite file for each database.
    #[default]
    Sqlite,
    /// A directory for each table, with one Parquet file for each database.
    Parquet,
    /// An Iceberg table for each table.
    Iceberg,
}

impl Options {
    pub(super) fn names_format(&self) -> bool {
        self.format.is_some()
    }

    /// `None` for SQLite files.
    pub(super) fn format(&self) -> anyhow::Result<Option<Kind>> {
        let kind = self.format.unwrap_or_default();
        ensure!(
            kind == Kind::Iceberg || self.keep_snapshots.is_none(),
            "--keep-snapshots needs --format iceberg"
        );
        ensure!(
            kind != Kind::Sqlite || (self.table.is_empty() && !self.prune),
            "--table and --prune need --format parquet or iceberg"
        );
        Ok(Some(kind).filter(|it| *it != Kind::Sqlite))
    }
}
