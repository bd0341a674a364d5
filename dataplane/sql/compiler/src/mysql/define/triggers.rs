//! CREATE and DROP TRIGGER.

use crate::define::Change;
use crate::reader::Reader;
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
        let is_before = reader
            .take_any(&["BEFORE", "AFTER"])
            .ok_or_else(|| reader.unexpected())?
            == "BEFORE";
        let event = reader
            .take_any(&["INSERT", "UPDATE", "DELETE"])
            .ok_or_else(|| reader.unexpected())?;
        reader.expect("ON")?;
        let table = self.mysql_draft(&reader.path()?)?.table.name;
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
        let action = Action::Mysql(reader.remainder(), modes);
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
            is_before,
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
