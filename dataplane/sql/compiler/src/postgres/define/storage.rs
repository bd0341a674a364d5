//! The declarations about PostgreSQL's storage and replication. They change only what the catalog shows.

use crate::define::Change;
use crate::define::create::parameters;
use crate::reader::Reader;
use crate::schema::{Index, Schema, Table};
use orion_sql_types::{Error, Result, state};

impl Schema {
    /// The parameters of a table or a view, as in `fillfactor=70,autovacuum_enabled=false`.
    pub(crate) fn parameters<'s>(&'s self, table: &'s Table) -> &'s str {
        self.comment(&table.name, "parameters")
            .unwrap_or(&table.extras.parameters)
    }

    /// Whether CLUSTER ON or REPLICA IDENTITY names an index. `kind` is `cluster` or `replica`.
    pub(crate) fn is_marked(&self, index: &Index, kind: &str) -> bool {
        self.comment(&index.table, &format!("{kind} {}", self.split(&index.name).1))
            .is_some()
    }
}

impl Change<'_> {
    /// Reads such an action of ALTER TABLE, and returns whether one came next.
    pub(crate) fn declare_storage(&mut self, reader: &mut Reader, table: &Table) -> Result<bool> {
        if let Some(verb) = ["SET (", "RESET ("].into_iter().find(|words| reader.sees(words)) {
            let given = parameters(reader, verb)?;
            let name = |parameter: &str| parameter.split('=').next().map(str::to_owned);
            let old = self.schema.parameters(table).split(',');
            let kept = old.filter(|old| given.split(',').all(|new| name(new) != name(old)));
            let all = kept
                .chain(given.split(',').filter(|_| verb == "SET ("))
                .filter(|own| !own.is_empty());
            // The comma keeps an empty list from meaning that of CREATE TABLE.
            let text = Vec::from_iter(all).join(",") + ",";
            self.set_comment(&table.name, "parameters".to_owned(), Some(text));
        } else if reader.take("REPLICA IDENTITY") {
            let word = reader
                .take_any(&["DEFAULT", "FULL", "NOTHING", "USING INDEX"])
                .ok_or_else(|| reader.unexpected())?;
            let letter = matches!(word, "FULL" | "NOTHING").then(|| word[..1].to_ascii_lowercase());
            self.set_comment(&table.name, "identity".to_owned(), letter);
            self.mark(
                table,
                "replica",
                (word == "USING INDEX").then(|| reader.name()).transpose()?,
            )?;
        } else if let Some(words) = reader.take_any(&["CLUSTER ON", "SET WITHOUT CLUSTER"]) {
            self.mark(
                table,
                "cluster",
                (words == "CLUSTER ON").then(|| reader.name()).transpose()?,
            )?;
        } else {
            return Ok(false);
        }
        Ok(true)
    }

    /// Marks at most one index of a table.
    fn mark(&mut self, table: &Table, kind: &str, index: Option<String>) -> Result<()> {
        let keys = self.schema.keys(table);
        let names = Vec::from_iter(keys.iter().map(|key| self.schema.split(&key.name).1));
        if let Some(name) = index.as_ref().filter(|name| !names.contains(&name.as_str())) {
            let message = format_args!("index \"{name}\" for table \"{}\" does not exist", table.name);
            return Err(Error::new(state::UNDEFINED_OBJECT, message));
        }
        for name in names {
            let text = (index.as_deref() == Some(name)).then(|| kind.to_owned());
            self.set_comment(&table.name, format!("{kind} {name}"), text);
        }
        Ok(())
    }
}
