//! `PRAGMA change_feed`, which creates or drops the feed's table.

use crate::sql::Error;
use crate::sql::dialect::tokens::{Token, unquoted};
use crate::sql::error::refusal;
use crate::sql::facts::written_by;
use orion_core::clock::now_ms;
use rusqlite::Connection;
use rusqlite::hooks::{AuthAction, AuthContext};

pub(in crate::sql) const TABLE: &str = orion_lexer::names::CHANGE_FEED;

macro_rules! definition {
    () => {
        "CREATE TABLE _orion_changes (id INTEGER PRIMARY KEY, tag INTEGER NOT NULL, txn INTEGER NOT NULL, \
         time_ms INTEGER NOT NULL, events BLOB NOT NULL)"
    };
}

/// The feed's table; see `log`. This text is part of format level 5. A table of the same name with another
/// definition belongs to the application.
pub(in crate::sql) const DEFINITION: &str = definition!();

/// Returns 1 if the feed is on, and 0 otherwise.
pub(in crate::sql) const QUERY: &str = concat!(
    "SELECT EXISTS (SELECT 1 FROM main.sqlite_schema WHERE name = '_orion_changes' AND sql = '",
    definition!(),
    "') AS change_feed"
);

/// The value that the pragma sets.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(in crate::sql) enum Switch {
    On,
    Off,
}

impl Switch {
    /// Reads the tokens after a pragma's name. `None` if the pragma has no value.
    pub(in crate::sql) fn parse<'a>(
        name: Token<'_>,
        rest: impl Iterator<Item = Token<'a>>,
    ) -> Result<Option<Switch>, Error> {
        let value = match Vec::from_iter(rest.take(4).map(|token| token.text))[..] {
            [] => return Ok(None),
            ["=", value] | ["(", value, ")"] => unquoted(value).to_ascii_lowercase(),
            _ => String::new(),
        };
        match value.as_str() {
            "on" | "true" | "yes" | "1" => Ok(Some(Switch::On)),
            "off" | "false" | "no" | "0" => Ok(Some(Switch::Off)),
            _ => Err(Error::syntax(format!(
                "PRAGMA {} must be set to on or off",
                name.text
            ))),
        }
    }

    /// Turns the feed on or off, unless it already is. The caller provides the transaction.
    pub(in crate::sql) fn apply(self, sqlite: &Connection) -> rusqlite::Result<()> {
        match (self, is_on(sqlite)?) {
            (Switch::On, true) | (Switch::Off, false) => Ok(()),
            (Switch::Off, true) => sqlite.execute_batch("DROP TABLE main._orion_changes"),
            (Switch::On, false) if sqlite.table_exists(Some("main"), TABLE)? => Err(refusal(
                "the change feed needs the name _orion_changes, which another table has; rename that table",
            )),
            // The empty first row is the position before all events.
            (Switch::On, false) => sqlite.execute_batch(&format!(
                "{DEFINITION}; INSERT INTO main._orion_changes VALUES (0, {}, 0, {}, x'')",
                super::log::new_tag(),
                now_ms()
            )),
        }
    }
}

pub(super) fn is_on(sqlite: &Connection) -> rusqlite::Result<bool> {
    sqlite.query_row(QUERY, [], |row| row.get(0))
}

/// Whether an action would change the feed's table, or attach something to it.
pub(in crate::sql) fn changes_the_log(context: &AuthContext<'_>) -> bool {
    let table = match context.action {
        AuthAction::AlterTable { table_name, .. }
        | AuthAction::CreateTrigger { table_name, .. }
        | AuthAction::CreateTempTrigger { table_name, .. } => Some(table_name),
        // VACUUM copies the table into another schema.
        _ if context.database_name != Some("main") => None,
        AuthAction::CreateIndex { table_name, .. } | AuthAction::DropTable { table_name } => Some(table_name),
        ref action => written_by(action),
    };
    table == Some(TABLE)
}
