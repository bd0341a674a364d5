//! Reads a database's [`History`] from `_orion_migrations`, and compares it with the files.

use crate::migration::Migration;
use crate::schema::Schema;
use crate::transaction::{Chain, first_error, rows};
use crate::{Error, FileName, Migrations};
use orion_api::Value::{self, Integer, Text};
use orion_api::client::Client;
use orion_api::hrana::Statement;
use std::collections::{HashMap, HashSet};

/// `owned_tables` is a JSON array of all tables that the file's feature owned after the file.
///
/// No column is called `id` or `name`. The server would take a table with such keys for the copy that a table
/// rebuild makes, and DROP TABLE would stop cascading.
pub(crate) const CREATE: &str = "CREATE TABLE IF NOT EXISTS _orion_migrations (
  applied_order INTEGER PRIMARY KEY,
  file TEXT NOT NULL UNIQUE,
  checksum TEXT NOT NULL,
  applied_at TEXT NOT NULL,
  owned_tables TEXT NOT NULL
)";

const SELECT_SCHEMA: &str =
    "SELECT iif(type = 'table' AND rootpage = 0, 'virtual', type), name, tbl_name FROM sqlite_schema";

/// Only the last row of each feature has its current tables.
const SELECT_HISTORY: &str = "SELECT applied_order, file, checksum, iif(applied_order IN \
    (SELECT max(applied_order) FROM _orion_migrations GROUP BY substr(file, 1, instr(file, '/'))), \
    owned_tables, '[]') FROM _orion_migrations ORDER BY applied_order";

/// The applied files and the schema, from one snapshot.
#[derive(Debug, Default)]
pub(crate) struct History {
    /// Names and checksums, in the order in which they were applied.
    applied: Vec<(FileName, String)>,
    /// The highest `applied_order`, or 0.
    pub(crate) last: i64,
    pub(crate) schema: Schema,
}

impl History {
    pub(crate) async fn read(client: &Client) -> Result<History, Error> {
        let mut chain = Chain::default();
        let [_, schema, applied, _] =
            ["BEGIN", SELECT_SCHEMA, SELECT_HISTORY, "COMMIT"].map(|sql| chain.then(Statement::new(sql)));
        let result = chain.send(client).await.map_err(Error::History)?;
        let mut history = History::default();
        for row in rows(&result, schema) {
            if let [Text(type_), Text(name), Text(table)] = &row[..] {
                history.schema.add(type_, name, table);
            }
        }
        if let Some((step, error)) = first_error(&result)
            && (step != applied || history.schema.has_table("_orion_migrations"))
        {
            return Err(Error::History(error.clone().into()));
        }
        rows(&result, applied)
            .iter()
            .try_for_each(|row| history.add(row))?;
        Ok(history)
    }

    fn add(&mut self, row: &[Value]) -> Result<(), Error> {
        let [Integer(order), Text(file), Text(checksum), Text(tables)] = row else {
            return Err(Error::Malformed);
        };
        let file = FileName(file.clone());
        for table in serde_json::from_str::<Vec<String>>(tables).map_err(|_| Error::Malformed)? {
            self.schema.set_owner(&table, file.feature());
        }
        self.applied.push((file, checksum.clone()));
        self.last = *order;
        Ok(())
    }

    pub(crate) fn has(&self, file: &FileName) -> bool {
        self.applied.iter().any(|(name, _)| name == file)
    }

    /// The files that are not applied yet, in order. Fails if the files contradict the history.
    pub(crate) fn pending<'a>(&self, migrations: &'a Migrations) -> Result<Vec<&'a Migration>, Error> {
        let checksums: HashMap<_, _> = migrations
            .0
            .iter()
            .map(|file| (&file.name, &file.checksum))
            .collect();
        for (name, checksum) in &self.applied {
            match checksums.get(name) {
                // It may have been renamed, and would then run a second time.
                None => return Err(Error::Missing(name.clone())),
                Some(&now) if now != checksum => return Err(Error::Changed(name.clone())),
                Some(_) => {}
            }
        }
        let applied: HashSet<_> = self.applied.iter().map(|(name, _)| name).collect();
        let (mut pending, mut first_pending) = (Vec::new(), HashMap::new());
        for migration in &migrations.0 {
            let name = &migration.name;
            if !applied.contains(name) {
                first_pending.entry(name.feature()).or_insert(name);
                pending.push(migration);
            } else if let Some(&file) = first_pending.get(&name.feature()) {
                return Err(Error::OutOfOrder {
                    file: file.clone(),
                    applied: name.clone(),
                });
            }
        }
        Ok(pending)
    }
}
