//! CREATE, ALTER and DROP TRIGGER.

use crate::define::Change;
use crate::define::constraints::spelled;
use crate::reader::Reader;
use crate::schema::definitions::{Action, Returns, Trigger};
use orion_sql_types::{Error, Result, state};

impl Change<'_> {
    pub(super) fn create_trigger(&mut self, reader: &mut Reader, replaces: bool) -> Result<&'static str> {
        let mut trigger = Trigger {
            name: reader.name()?,
            ..Trigger::default()
        };
        trigger.is_before = reader
            .take_any(&["BEFORE", "AFTER"])
            .ok_or_else(|| reader.unexpected())?
            == "BEFORE";
        while trigger.events.is_empty() || reader.take("OR") {
            let event = reader
                .take_any(&["INSERT", "UPDATE", "DELETE", "TRUNCATE"])
                .ok_or_else(|| reader.unexpected())?;
            if event == "UPDATE" && reader.take("OF") {
                trigger.columns = reader.list(&mut Reader::name)?;
            }
            trigger.events.push(event.to_owned());
        }
        trigger.events.sort_by_key(|event| {
            ["INSERT", "DELETE", "UPDATE"]
                .iter()
                .position(|own| own == event)
                .unwrap_or(3)
        });
        trigger.events.dedup();
        reader.expect("ON")?;
        let table = self.schema.table(&reader.path()?)?;
        if table.view.is_some() {
            return Err(Error::unsupported("a trigger on a view"));
        }
        let table = self.draft(table)?.table;
        (trigger.columns, trigger.table) = (spelled(&table, &trigger.columns)?, table.name);
        let level = reader.take_any(&["FOR EACH ROW", "FOR ROW", "FOR EACH STATEMENT", "FOR STATEMENT"]);
        trigger.is_for_row = level.is_some_and(|level| level.ends_with("ROW"));
        trigger.condition = reader
            .take("WHEN")
            .then(|| reader.parenthesized())
            .transpose()?
            .map(|expr| expr.to_string());
        let is_selective = trigger.condition.is_some() || !trigger.columns.is_empty();
        if if trigger.is_for_row {
            trigger.events.iter().any(|event| event == "TRUNCATE")
        } else {
            is_selective
        } {
            return Err(Error::unsupported(
                "a trigger of TRUNCATE for each row, or one for statements with WHEN or OF,",
            ));
        }
        reader
            .take_any(&["EXECUTE FUNCTION", "EXECUTE PROCEDURE"])
            .ok_or_else(|| reader.unexpected())?;
        trigger.action = self.trigger_action(&reader.path()?)?;
        reader.expect("(")?;
        if !reader.sees(")") {
            trigger.arguments = reader.list(&mut Reader::constant)?;
        }
        reader.expect(")")?;
        if replaces {
            self.remove_trigger(&trigger.table, &trigger.name);
        }
        self.add_trigger(trigger).map(|()| "CREATE TRIGGER")
    }

    fn trigger_action(&self, path: &[String]) -> Result<Action> {
        let name = path.join(".");
        match self
            .schema
            .routines_named(path)
            .into_iter()
            .find(|routine| routine.inputs().next().is_none())
        {
            Some(routine) if routine.returns == Returns::Trigger => Ok(Action::Routine(routine.oid)),
            Some(_) => Err(Error::new(
                state::INVALID_OBJECT_DEFINITION,
                format_args!("function {name} must return type trigger"),
            )),
            None if name.trim_start_matches("pg_catalog.") == "tsvector_update_trigger" => {
                Ok(Action::UpdateVector)
            }
            None if name.ends_with("_updates_trigger") || name.ends_with("_update_trigger_column") => {
                Err(Error::unsupported(format_args!("the function {name}()")))
            }
            None => Err(Error::new(
                state::UNDEFINED_FUNCTION,
                format_args!("function {name}() does not exist"),
            )),
        }
    }

    pub(crate) fn add_trigger(&mut self, trigger: Trigger) -> Result<()> {
        if self
            .schema
            .triggers_of(&trigger.table)
            .iter()
            .any(|own| own.name.eq_ignore_ascii_case(&trigger.name))
        {
            let message = format_args!(
                "trigger \"{}\" for relation \"{}\" already exists",
                trigger.name, trigger.table
            );
            return Err(Error::new(state::DUPLICATE_OBJECT, message));
        }
        self.detach_triggers(&trigger.table);
        self.schema.own_triggers.push(Trigger {
            stored_names: Vec::new(),
            ..trigger
        });
        Ok(())
    }

    pub(crate) fn remove_trigger(&mut self, table: &str, name: &str) {
        self.detach_triggers(table);
        self.schema
            .own_triggers
            .retain(|own| own.table != table || own.name != name);
    }

    /// Reads `name ON table`.
    fn named_trigger(&self, reader: &mut Reader) -> Result<Trigger> {
        let name = reader.name()?;
        let path = reader.expect("ON").and_then(|()| reader.path())?;
        self.trigger_of(&self.schema.table(&path)?.name, &name)
    }

    fn trigger_of(&self, table: &str, name: &str) -> Result<Trigger> {
        let found = self
            .schema
            .triggers_of(table)
            .into_iter()
            .find(|own| own.name == name)
            .cloned();
        found.ok_or_else(|| {
            Error::new(
                state::UNDEFINED_OBJECT,
                format_args!("trigger \"{name}\" for table \"{table}\" does not exist"),
            )
        })
    }

    pub(super) fn drop_trigger(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let is_optional = reader.take("IF EXISTS");
        match self.named_trigger(reader) {
            Ok(trigger) => self.remove_trigger(&trigger.table, &trigger.name),
            Err(error) => self.excuse(is_optional && error.state != state::SYNTAX_ERROR, error)?,
        }
        reader.cascades();
        Ok("DROP TRIGGER")
    }

    pub(super) fn rename_trigger(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let trigger = self.named_trigger(reader)?;
        let name = reader.expect("RENAME TO").and_then(|()| reader.name())?;
        self.remove_trigger(&trigger.table, &trigger.name);
        self.move_comment(&trigger.table, "trigger", &trigger.name, &name);
        self.add_trigger(Trigger { name, ..trigger })
            .map(|()| "ALTER TRIGGER")
    }

    /// Reads what follows ENABLE TRIGGER or DISABLE TRIGGER.
    pub(crate) fn switch_triggers(
        &mut self,
        reader: &mut Reader,
        table: &str,
        is_disabled: bool,
    ) -> Result<()> {
        let all = reader.take_any(&["ALL", "USER"]);
        let has_keys = self.schema.references_to(table).next().is_some()
            || self
                .draft_of(table)?
                .table
                .clauses()
                .any(|clause| clause.reference().is_some());
        if all == Some("ALL") && is_disabled && has_keys {
            return Err(Error::unsupported(
                "DISABLE TRIGGER ALL for a table with foreign keys",
            ));
        }
        let name = all
            .is_none()
            .then(|| self.trigger_of(table, &reader.name()?))
            .transpose()?
            .map(|trigger| trigger.name);
        let named = self
            .schema
            .own_triggers
            .iter_mut()
            .filter(|own| own.table == table && name.as_ref().is_none_or(|name| *name == own.name));
        named.for_each(|trigger| trigger.is_disabled = is_disabled);
        Ok(())
    }
}
