//! The [`State`] of a lake: its databases, datasets and files. It is a stored format, in JSON.

use crate::chunk::Statistics;
use crate::columns::Columns;
use crate::iceberg::History;
use crate::objects::Objects;
use crate::{Error, Format, Result};
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};

/// No dataset has this directory, because tables whose names start with `_orion_` are left out.
pub(crate) const DIRECTORY: &str = "_orion_export";

/// Version 2 has added the logical types and the statistics.
const VERSION: u32 = 2;

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct State {
    version: u32,
    /// Counts the commits, and names the object.
    number: u64,
    pub(crate) format: Format,
    pub(crate) location: String,
    /// The names of the tables to export in lower case, or none for all.
    pub(crate) tables: BTreeSet<String>,
    /// The version of each database.
    pub(crate) databases: BTreeMap<String, String>,
    /// By the name of the table in lower case, because SQLite ignores case.
    pub(crate) datasets: BTreeMap<String, Dataset>,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct Dataset {
    pub(crate) name: String,
    pub(crate) columns: Columns,
    /// By database.
    pub(crate) files: BTreeMap<String, DataFile>,
    pub(crate) history: History,
}

#[derive(Clone, PartialEq, Serialize, Deserialize)]
pub(crate) struct DataFile {
    pub(crate) path: String,
    pub(crate) rows: u64,
    pub(crate) bytes: u64,
    /// The id and the sequence number of the Iceberg snapshot that first had it.
    pub(crate) added_by: Option<(i64, i64)>,
    /// For Iceberg, by the position of each field.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub(crate) statistics: Vec<Option<Statistics>>,
}

fn path(number: u64) -> String {
    format!("{DIRECTORY}/state-{number}.json")
}

impl State {
    pub(crate) fn new(location: String, format: Format, tables: &[String]) -> State {
        State {
            version: VERSION,
            number: 0,
            format,
            location,
            tables: tables.iter().map(|it| it.to_ascii_lowercase()).collect(),
            databases: BTreeMap::new(),
            datasets: BTreeMap::new(),
        }
    }

    /// The newest stored state, which must fit this one. In an empty place, this one is stored.
    pub(crate) async fn or_stored(mut self, objects: &Objects) -> Result<State> {
        #[derive(Deserialize)]
        struct Head {
            version: u32,
        }
        let refused = |reason: &str| {
            Err(Error::Refused(format!(
                "{reason}\nhelp: export to a new directory or prefix"
            )))
        };
        let names = objects.list(DIRECTORY).await?;
        let numbers = names
            .iter()
            .filter_map(|it| it.strip_prefix("state-")?.strip_suffix(".json")?.parse().ok());
        let Some(newest) = numbers.max() else {
            return match objects.is_empty().await? {
                true => self.store(objects).await.map(|()| self),
                false => refused("it has files that no such export has written"),
            };
        };
        let json = objects.get(&path(newest)).await?.ok_or_else(overtaken)?;
        let Head { version } = serde_json::from_slice(&json)?;
        if version > VERSION {
            return refused(&format!(
                "a later release has written it, in version {version} of the export's state"
            ));
        }
        let stored: State = serde_json::from_slice(&json)?;
        match stored {
            _ if stored.datasets.is_empty()
                && (stored.format, &stored.tables) != (self.format, &self.tables) =>
            {
                Ok(State {
                    number: newest,
                    ..self
                })
            }
            _ if stored.format != self.format => refused("it has an export in the other format"),
            _ if stored.tables != self.tables => refused("it has an export with other --table options"),
            _ if stored.format == Format::Iceberg && stored.location != self.location => refused(&format!(
                "its Iceberg tables were written at {}, and cannot move",
                stored.location
            )),
            _ => Ok(stored),
        }
    }

    /// Stores it as the next state. This fails if another export has stored one since.
    pub(crate) async fn store(&mut self, objects: &Objects) -> Result<()> {
        self.number += 1;
        self.version = VERSION;
        if !objects
            .create(&path(self.number), serde_json::to_vec(self)?)
            .await?
        {
            return Err(overtaken());
        }
        // The latest few stay, so that a slow export still meets the state that has overtaken it.
        objects
            .delete(Vec::from_iter(self.number.checked_sub(10).map(path)))
            .await
    }

    pub(crate) fn dataset(&mut self, table: &str) -> &mut Dataset {
        self.datasets
            .entry(table.to_ascii_lowercase())
            .or_insert_with(|| Dataset {
                name: table.to_owned(),
                columns: Columns::default(),
                files: BTreeMap::new(),
                history: History::default(),
            })
    }
}

fn overtaken() -> Error {
    Error::Refused("another export has written to it meanwhile\nhelp: run one export at a time".to_owned())
}

impl Dataset {
    /// The name of the table. Each byte that is no letter, digit, `_` or `-` becomes a dot and two digits.
    pub(crate) fn directory(&self) -> String {
        let escaped =
            self.name.bytes().map(
                |byte| match byte.is_ascii_alphanumeric() || b"_-".contains(&byte) {
                    true => char::from(byte).to_string(),
                    false => format!(".{byte:02x}"),
                },
            );
        Some(String::from_iter(escaped))
            .filter(|it| !it.is_empty())
            .unwrap_or_else(|| ".00".to_owned())
    }
}
