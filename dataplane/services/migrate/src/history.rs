//! Reads a database's [`History`] from `_orion_migrations`, and compares it with the files.

use crate::Executor;
use crate::marker::Tool;
use crate::migration::{Migration, Role};
use crate::schema::Schema;
use crate::transaction::{Chain, first_error, rows};
use crate::{Error, FileName, Migrations, Refusal};
use orion_api::Value::{self, Integer, Text};
use orion_api::hrana::Statement;
use std::collections::HashMap;

/// `owned_tables` is a JSON array of all tables that the file's feature owned after the file.
pub(crate) const CREATE: &str = "CREATE TABLE IF NOT EXISTS _orion_migrations (
  applied_order INTEGER PRIMARY KEY,
  file TEXT NOT NULL UNIQUE,
  checksum TEXT NOT NULL,
  applied_at TEXT NOT NULL,
  owned_tables TEXT NOT NULL
)";

const SELECT_SCHEMA: &str =
    "SELECT iif(type = 'table' AND rootpage = 0, 'virtual', type), name, tbl_name FROM sqlite_schema";

/// Only the last row of each feature has its current tables. The folder of one migration is no feature.
const SELECT_HISTORY: &str = "SELECT applied_order, file, checksum, iif(applied_order IN \
    (SELECT max(applied_order) FROM _orion_migrations GROUP BY \
    iif(substr(file, instr(file, '/')) IN ('/migration.sql', '/up.sql'), '', substr(file, 1, instr(file, '/')))), \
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
    pub(crate) async fn read(client: &dyn Executor) -> Result<History, Error> {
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

    /// The files to run, in order. Fails if the files contradict the history, or if one to run is refused.
    ///
    /// INVARIANT: how a file is read does not matter once it is applied, so stricter rules invalidate no
    /// history. Tested by `histories_of_the_earlier_release_stay_valid`.
    pub(crate) fn pending<'a>(&self, migrations: &'a Migrations) -> Result<Vec<&'a Migration>, Error> {
        self.check_applied(migrations)?;
        let applied: HashMap<_, _> = self
            .applied
            .iter()
            .map(|(name, checksum)| (name, checksum))
            .collect();
        let start = self.baseline(migrations);
        let (mut pending, mut first_pending, mut out_of_order) = (Vec::new(), HashMap::new(), None);
        for (at, migration) in migrations.files.iter().enumerate().skip(start.unwrap_or(0)) {
            let name = &migration.name;
            match (migration.role, applied.get(name)) {
                (Role::Repeatable, checksum) if checksum == Some(&&migration.checksum) => {}
                (Role::Repeatable, _) => pending.push(migration),
                (Role::Baseline, None) if start != Some(at) => {}
                (_, None) => {
                    first_pending.entry(name.feature()).or_insert(name);
                    pending.push(migration);
                }
                (_, Some(_)) => {
                    out_of_order =
                        out_of_order.or(first_pending.get(&name.feature()).map(|&file| (file, name)));
                }
            }
        }
        if let Some(refusal) = refusal(migrations, &pending) {
            return Err(refusal.into());
        }
        out_of_order.map_or(Ok(pending), |(file, applied)| {
            Err(Error::OutOfOrder {
                file: file.clone(),
                applied: applied.clone(),
            })
        })
    }

    fn check_applied(&self, migrations: &Migrations) -> Result<(), Error> {
        let files: HashMap<_, _> = migrations.files.iter().map(|file| (&file.name, file)).collect();
        for (name, checksum) in &self.applied {
            match files.get(name) {
                None if migrations.skipped.contains(name) => {}
                // It may have been renamed, and would then run a second time.
                None => return Err(Error::Missing(name.clone())),
                Some(file) if file.checksum != *checksum && file.role != Role::Repeatable => {
                    return Err(Error::Changed(name.clone()));
                }
                Some(_) => {}
            }
        }
        Ok(())
    }

    /// The position of the baseline with which this database has started, or will start.
    fn baseline(&self, migrations: &Migrations) -> Option<usize> {
        let is_first = |file: &Migration| self.applied.first().is_none_or(|(name, _)| *name == file.name);
        migrations
            .files
            .iter()
            .rposition(|file| file.role == Role::Baseline && is_first(file))
    }
}

/// Why these files cannot run.
fn refusal(migrations: &Migrations, pending: &[&Migration]) -> Option<Refusal> {
    pending.first()?;
    let mut refusals = migrations
        .refusal
        .iter()
        .chain(pending.iter().flat_map(|file| &file.refusal));
    refusals.next().cloned().or_else(|| {
        // dbmate sorts its pending files as text. It never has subfolders.
        let is_of_dbmate =
            |file: &Migration| file.tool == Some(Tool::Dbmate) && file.name.folder().is_empty();
        let pair = pending.windows(2).find(|pair| pair[0].name > pair[1].name)?;
        let reason = format!(
            "dbmate would run it before {}, which has a lower number; pad the numbers with zeros",
            pair[0].name
        );
        migrations
            .files
            .iter()
            .all(is_of_dbmate)
            .then(|| Refusal::new(&pair[1].name, reason))
    })
}
