//! CREATE and DROP TRIGGER.

use crate::define::Change;
use crate::mysql::lexer::Lexer;
use crate::mysql::syntax::is_among;
use crate::reader::Reader;
use crate::schema::Table;
use crate::schema::definitions::{Action, Trigger};
use orion_sql_types::{Error, Result, state};

impl Change<'_> {
    /// A trigger's name is unique in its database.
    fn mysql_trigger(&self, name: &str) -> Option<Trigger> {
        self.schema
            .own_triggers
            .iter()
            .find(|trigger| trigger.name.eq_ignore_ascii_case(name))
            .cloned()
    }

    pub(super) fn mysql_create_trigger(&mut self, reader: &mut Reader) -> Result<()> {
        let (is_optional, name) = (
            reader.take("IF NOT EXISTS"),
            self.schema.name_of(&reader.path()?)?,
        );
        let timing = reader
            .take_any(&["BEFORE", "AFTER"])
            .ok_or_else(|| reader.unexpected())?;
        let event = reader
            .take_any(&["INSERT", "UPDATE", "DELETE"])
            .ok_or_else(|| reader.unexpected())?;
        reader.expect("ON")?;
        let draft = self.mysql_draft(&reader.path()?)?;
        if draft.table.is_temporary {
            return Err(Error::unsupported("a trigger on a temporary table"));
        }
        let table = draft.table.name.clone();
        reader.expect("FOR EACH ROW")?;
        let place = match reader.take_any(&["FOLLOWS", "PRECEDES"]) {
            Some(side) => {
                self.mysql_trigger(&reader.name()?).ok_or_else(missing)?.place + u32::from(side == "FOLLOWS")
            }
            None => self
                .schema
                .triggers_of(&table)
                .last()
                .map_or(1, |last| last.place + 1),
        };
        let modes = crate::mysql::Modes {
            select_limit: None,
            ignores_references: false,
            ..self.modes
        };
        let body = reader.remainder();
        check_rows(&body, &draft.table, event, timing)?;
        let action = Action::Mysql(body, modes);
        if self.mysql_trigger(&name).is_some() {
            return self.excuse(
                is_optional,
                Error::new(state::TRIGGER_EXISTS, "Trigger already exists"),
            );
        }
        let later = self
            .schema
            .own_triggers
            .iter_mut()
            .filter(|other| other.table == table && other.place >= place);
        later.for_each(|other| other.place += 1);
        self.add_trigger(Trigger {
            name,
            table,
            is_before: timing == "BEFORE",
            is_for_row: true,
            events: vec![event.to_owned()],
            action,
            place,
            ..Trigger::default()
        })
    }

    pub(super) fn mysql_drop_trigger(&mut self, reader: &mut Reader) -> Result<()> {
        let (is_optional, name) = (reader.take("IF EXISTS"), self.schema.name_of(&reader.path()?)?);
        match self.mysql_trigger(&name) {
            Some(trigger) => self.remove_trigger(&trigger.table, &trigger.name),
            None => self.excuse(is_optional, missing())?,
        }
        Ok(())
    }
}

fn missing() -> Error {
    Error::new(state::NO_TRIGGER, "Trigger does not exist")
}

/// Checks the uses of OLD and NEW, as MySQL does when it creates a trigger.
fn check_rows(body: &str, table: &Table, event: &str, timing: &str) -> Result<()> {
    let words = Vec::from_iter(Lexer::new(body.as_bytes()).map(|(_, at)| &body[at]));
    for [previous, row, dot, column] in words.array_windows() {
        if *dot != "." || *previous == "." || !is_among(row, "OLD NEW") {
            continue;
        }
        let row = row.to_ascii_uppercase();
        if matches!((row.as_str(), event), ("OLD", "INSERT") | ("NEW", "DELETE")) {
            return Err(Error::new(
                state::NO_SUCH_ROW,
                format_args!("There is no {row} row in on {event} trigger"),
            ));
        }
        if is_among(previous, "SET") && (row == "OLD" || timing == "AFTER") {
            return Err(Error::new(
                state::ROW_IS_FIXED,
                format_args!("Updating of {row} row is not allowed in this trigger"),
            ));
        }
        if *column != "*" && table.position(column.trim_matches('`')).is_none() {
            return Err(Error::new(
                state::UNDEFINED_COLUMN,
                format_args!("Unknown column '{column}' in '{row}'"),
            ));
        }
    }
    Ok(())
}
