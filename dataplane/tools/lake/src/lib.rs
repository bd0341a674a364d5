//! Exports the tables of many SQLite databases as datasets in Parquet or Iceberg.
//!
//! A [`Lake`] is a directory or a prefix with one dataset for each name of a table. A dataset has one Parquet file
//! for each database (`table`), whose `columns` follow from the values. The lake's `state` records which version of
//! each database the files hold.
//!
//! An export writes its data files, and then commits by creating the next state. The metadata of `iceberg` follows
//! from the state alone, and is written afterwards.
//!
//! CRASH: before the commit, the next export writes the same databases again. After it, the next export writes the
//! missing metadata. Tested by `an_export_that_is_cut_off_is_completed_by_the_next`.

mod avro;
mod chunk;
mod columns;
mod iceberg;
mod logical;
mod objects;
mod state;
mod table;
#[cfg(test)]
mod tests;

use futures::FutureExt;
use futures::future::BoxFuture;
use object_store::ObjectStore;
use objects::Objects;
use orion_libsqlite as _;
use parking_lot::Mutex;
use rusqlite::Connection;
use serde::{Deserialize, Serialize};
use state::{DataFile, State};
use std::collections::BTreeSet;
use std::num::NonZeroUsize;
use std::path::Path;
use std::sync::Arc;

/// What readers see.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Format {
    /// `<table>/<database>.parquet`, which an export replaces.
    Parquet,
    /// An Iceberg table in `<table>`, to which an export adds a snapshot.
    Iceberg,
}

/// Why an export failed.
#[derive(Debug, thiserror::Error)]
#[allow(missing_docs, reason = "the messages describe them")]
pub enum Error {
    #[error("{0}")]
    Refused(String),
    #[error("the table \"{0}\" cannot be exported")]
    Table(String, #[source] Box<Error>),
    #[error(transparent)]
    Store(#[from] object_store::Error),
    #[error(transparent)]
    Sqlite(#[from] rusqlite::Error),
    #[error(transparent)]
    Parquet(#[from] parquet::errors::ParquetError),
    #[error(transparent)]
    Io(#[from] std::io::Error),
    #[error("the state of the earlier export cannot be read")]
    State(#[from] serde_json::Error),
}

/// The result of an operation.
pub type Result<T> = std::result::Result<T, Error>;

/// The datasets at one place, during one export.
pub struct Lake {
    objects: Objects,
    /// The state that the export started from.
    before: State,
    state: Arc<Mutex<State>>,
}

impl Lake {
    /// Reads what earlier exports have written. `location` is the URL of `store` for readers. Without `tables`, all
    /// are exported.
    pub fn open(
        store: Arc<dyn ObjectStore>,
        location: String,
        format: Format,
        tables: &[String],
    ) -> BoxFuture<'static, Result<Lake>> {
        let (objects, new) = (Objects(store), State::new(location, format, tables));
        async move {
            let before = new.or_stored(&objects).await?;
            let state = Arc::new(Mutex::new(before.clone()));
            Ok(Lake {
                objects,
                before,
                state,
            })
        }
        .boxed()
    }

    /// Whether the datasets hold this version of a database.
    pub fn has(&self, database: &str, version: &str) -> bool {
        self.before
            .databases
            .get(database)
            .is_some_and(|it| it == version)
    }

    /// Replaces the rows of a database with those of a snapshot.
    pub fn add<'a>(
        &'a self,
        database: &'a str,
        version: String,
        snapshot: Connection,
    ) -> BoxFuture<'a, Result<()>> {
        async move {
            // The rows of a view can change with the time alone, so no version stands for them.
            let version = match table::has_view(&snapshot, &self.before.tables)? {
                true => String::new(),
                false => version,
            };
            let (name, state) = (database.to_owned(), Arc::clone(&self.state));
            let converted = tokio::task::spawn_blocking(move || {
                let folder = tempfile::tempdir()?;
                convert(&snapshot, &name, &state, folder.path()).map(|files| (folder, files))
            });
            let (folder, files) = converted.await.map_err(std::io::Error::other)??;
            for (number, (_, file)) in files.iter().enumerate() {
                self.objects
                    .upload(&file.path, &folder.path().join(number.to_string()))
                    .await?;
            }
            self.replace(database, files).await?;
            self.state.lock().databases.insert(database.to_owned(), version);
            Ok(())
        }
        .boxed()
    }

    /// Removes the rows of all other databases.
    pub fn retain<'a>(&'a self, databases: &BTreeSet<&str>) -> BoxFuture<'a, Result<()>> {
        let others = Vec::from_iter(
            self.before
                .databases
                .keys()
                .filter(|it| !databases.contains(it.as_str())),
        );
        async move {
            for database in others {
                self.replace(database, Vec::new()).await?;
                self.state.lock().databases.remove(database);
            }
            Ok(())
        }
        .boxed()
    }

    /// Makes these the only files of a database. Each comes with the key of its dataset.
    async fn replace(&self, database: &str, files: Vec<(String, DataFile)>) -> Result<()> {
        // Iceberg's earlier snapshots still need their files.
        if self.before.format == Format::Parquet {
            let gone = self
                .before
                .datasets
                .iter()
                .filter(|(key, _)| files.iter().all(|(kept, _)| kept != *key));
            let paths = gone.filter_map(|(_, dataset)| Some(dataset.files.get(database)?.path.clone()));
            self.objects.delete(paths.collect()).await?;
        }
        let datasets = &mut self.state.lock().datasets;
        for dataset in datasets.values_mut() {
            dataset.files.remove(database);
        }
        for (key, file) in files {
            datasets
                .entry(key)
                .and_modify(|it| drop(it.files.insert(database.to_owned(), file)));
        }
        Ok(())
    }

    /// Ends the export, and keeps at most so many snapshots. Returns warnings about columns of several types.
    pub fn commit(&self, keep: Option<NonZeroUsize>) -> BoxFuture<'_, Result<Vec<String>>> {
        let mut state = self.state.lock().clone();
        async move {
            let mut expired = Vec::new();
            if state.format == Format::Iceberg {
                for (key, dataset) in &mut state.datasets {
                    iceberg::add_snapshot(
                        dataset,
                        self.before.datasets.get(key),
                        &state.location,
                        &self.objects,
                    )
                    .await?;
                    expired.extend(iceberg::expire(dataset, keep, &self.objects).await?);
                }
            }
            if state != self.before {
                state.store(&self.objects).await?;
            }
            for dataset in state
                .datasets
                .values()
                .filter(|_| state.format == Format::Iceberg)
            {
                iceberg::publish(dataset, &state.location, &self.objects).await?;
            }
            self.objects.delete(expired).await?;
            Ok(state
                .datasets
                .values()
                .flat_map(|it| it.columns.warnings(&it.name))
                .collect())
        }
        .boxed()
    }
}

/// Writes the tables to files in `folder`, which are named by their positions in the result.
fn convert(
    snapshot: &Connection,
    database: &str,
    state: &Mutex<State>,
    folder: &Path,
) -> Result<Vec<(String, DataFile)>> {
    let (format, wanted) = {
        let state = state.lock();
        (state.format, state.tables.clone())
    };
    let mut files = Vec::new();
    for name in table::names(snapshot, &wanted)? {
        let (key, local) = (name.to_ascii_lowercase(), folder.join(files.len().to_string()));
        let export = || {
            let surveys = table::survey(snapshot, &name)?;
            let (directory, layout) = {
                let mut state = state.lock();
                let dataset = state.dataset(&name);
                (dataset.directory(), dataset.columns.layout(&surveys))
            };
            let (rows, statistics) = table::write(snapshot, &name, database, &layout, &local)?;
            let path = match format {
                Format::Parquet => format!("{directory}/{database}.parquet"),
                Format::Iceberg => format!("{directory}/data/{database}-{}.parquet", uuid::Uuid::new_v4()),
            };
            let bytes = local.metadata()?.len();
            Ok(DataFile {
                path,
                rows,
                bytes,
                added_by: None,
                statistics: if format == Format::Iceberg {
                    statistics
                } else {
                    Vec::new()
                },
            })
        };
        let file = export().map_err(|error| Error::Table(name.clone(), Box::new(error)))?;
        // In Parquet, a file without rows still tells readers the columns.
        files.extend((file.rows > 0 || format == Format::Parquet).then_some((key, file)));
    }
    Ok(files)
}
