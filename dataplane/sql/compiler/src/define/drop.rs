//! DROP, and what depends on the dropped object.

use super::alter::no_constraint;
use super::{Change, Draft};
use crate::reader::Reader;
use crate::schema::definitions::Definition;
use crate::schema::definitions::Trigger;
use crate::schema::tokens::words;
use crate::schema::{Clause, Index, PUBLIC, Role, Rule, Schema, Table};
use crate::sql::quoted;
use orion_sql_types::{Error, Result, state};

pub(crate) fn depends(schema: &Schema, what: &str, dependent: &str) -> Error {
    let advice = schema.dialect().drop_advice();
    let message = format_args!("cannot drop {what} because \"{dependent}\" depends on it; {advice}");
    Error::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message)
}

/// Whether a view reads a table, or one of its columns. For a view in SQLite's dialect this is a guess that
/// errs toward yes, so such a view is never dropped with CASCADE.
fn reads(view: &Table, table: &str, column: Option<&str>) -> bool {
    let words = view
        .view
        .as_ref()
        .map(|view| words(&view.query))
        .unwrap_or_default();
    let (table, column) = (table.to_ascii_lowercase(), column.map(str::to_ascii_lowercase));
    if !view.is_own() {
        return words.contains(&table)
            && column.is_none_or(|column| words.iter().any(|word| *word == column || word == "*"));
    }
    let mut aliases = words
        .windows(3)
        .filter(|it| it[0] == table && it[1] == "as" && it[2].starts_with('_'))
        .map(|it| &it[2]);
    aliases.any(|alias| {
        column.as_ref().is_none_or(|column| {
            words
                .windows(3)
                .any(|it| it[0] == *alias && it[1] == "." && it[2] == *column)
        })
    })
}

impl Change<'_> {
    /// The names of the views that read a table, or one of its columns.
    pub(crate) fn views_on(&self, table: &str, column: Option<&str>) -> Vec<String> {
        let views = self
            .schema
            .tables
            .values()
            .filter(|view| view.view.is_some() && view.name != table && reads(view, table, column));
        views.map(|view| view.name.clone()).collect()
    }

    /// Drops the views on a table or a column, but for those in `others`, which the statement drops anyway.
    fn drop_views_on(
        &mut self,
        table: &str,
        column: Option<&str>,
        others: &[String],
        cascades: bool,
    ) -> Result<()> {
        for name in self
            .views_on(table, column)
            .iter()
            .filter(|name| !others.contains(name))
        {
            match self.schema.get(name).map(Table::is_own) {
                Some(true) if cascades => {
                    self.notices.push(format!("drop cascades to view {name}"));
                    self.drop_relation(name, others, true)?;
                }
                Some(false) if cascades => {
                    return Err(Error::unsupported(format_args!(
                        "CASCADE to \"{name}\", a view in SQLite's dialect,"
                    )));
                }
                Some(_) => return Err(depends(&self.schema, column.unwrap_or(table), name)),
                None => {}
            }
        }
        Ok(())
    }

    /// Drops the foreign keys of other tables that `uses` selects among those that refer to a table.
    fn drop_references(
        &mut self,
        table: &str,
        uses: &dyn Fn(&[String]) -> bool,
        others: &[String],
        cascades: bool,
    ) -> Result<()> {
        let found = self.schema.references_to(table).filter(|(child, clause)| {
            !others.contains(&child.name) && uses(&self.schema.referenced_columns(clause))
        });
        let found: Vec<(String, Clause)> = found
            .map(|(child, clause)| (child.name.clone(), clause.clone()))
            .collect();
        for (child, clause) in found {
            if !cascades {
                return Err(depends(&self.schema, table, &child));
            }
            self.notices
                .push(format!("drop cascades to a foreign key of table {child}"));
            let mut draft = self.draft_of(&child)?;
            draft.table.retain_clauses(&|other| *other != clause);
            self.redefine(draft)?;
        }
        Ok(())
    }

    pub(crate) fn drop_relation(&mut self, name: &str, others: &[String], cascades: bool) -> Result<()> {
        let Some(table) = self.schema.tables.remove(&name.to_ascii_lowercase()) else {
            return Ok(());
        };
        self.drop_views_on(name, None, others, cascades)?;
        self.drop_references(name, &|_| true, others, cascades)?;
        match table.view {
            Some(_) => self.step("DROP VIEW", name, ""),
            None if self.schema.references_to(name).next().is_some() => self.drop_sparing_references(name),
            None => self.step("DROP TABLE", name, ""),
        }
        self.schema
            .indexes
            .retain(|index| !index.table.eq_ignore_ascii_case(name));
        self.schema
            .own_triggers
            .retain(|trigger| !trigger.table.eq_ignore_ascii_case(name));
        self.dropped_sequences.extend(
            table
                .columns
                .iter()
                .flat_map(|column| &column.extras.sequences)
                .map(|sequence| (sequence.clone(), cascades)),
        );
        Ok(())
    }

    pub(crate) fn drop_tables(&mut self, reader: &mut Reader, are_views: bool) -> Result<&'static str> {
        let (is_optional, paths, cascades) = (
            reader.take("IF EXISTS"),
            reader.list(&mut Reader::path)?,
            reader.cascades(),
        );
        let (tag, kind) = if are_views {
            ("DROP VIEW", "view")
        } else {
            ("DROP TABLE", "table")
        };
        let mut names = Vec::new();
        for path in paths {
            match self.schema.find(&path) {
                Some(table) if table.view.is_some() == are_views && table.extras.sequence.is_none() => {
                    names.push(table.name.clone())
                }
                Some(table) => {
                    return Err(Error::new(
                        state::WRONG_OBJECT_TYPE,
                        format_args!("\"{}\" is not a {kind}", table.name),
                    ));
                }
                None => self.excuse(
                    is_optional,
                    Error::new(
                        state::UNDEFINED_TABLE,
                        format_args!("{kind} \"{}\" does not exist", path.join(".")),
                    ),
                )?,
            }
        }
        names
            .iter()
            .try_for_each(|name| self.drop_relation(name, &names, cascades))
            .map(|()| tag)
    }

    pub(crate) fn drop_schemas(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, schemas, cascades) = (
            reader.take("IF EXISTS"),
            reader.list(&mut Reader::name)?,
            reader.cascades(),
        );
        for schema in schemas {
            if let Err(error) = self.schema.name_of(&[schema.clone(), String::new()]) {
                self.excuse(is_optional, error)?;
                continue;
            }
            let tables = self.schema.tables.values().filter(|it| {
                self.schema.split(&it.name).0 == schema && !it.is_temporary && !self.schema.is_shadow(it)
            });
            let (sequences, tables): (Vec<&Table>, Vec<&Table>) =
                tables.partition(|table| table.extras.sequence.is_some());
            let names: Vec<String> = tables.iter().map(|table| table.name.clone()).collect();
            let sequences = Vec::from_iter(sequences.iter().map(|table| table.name.clone()));
            let is_within = |definition: &&Definition| {
                definition
                    .identity()
                    .is_some_and(|(_, name)| self.schema.split(name).0 == schema)
            };
            let definitions = Vec::from_iter(self.schema.definitions.values().filter(is_within).cloned());
            let others = definitions
                .iter()
                .filter_map(|definition| Some(definition.identity()?.1));
            if let Some(first) = names
                .iter()
                .chain(&sequences)
                .map(String::as_str)
                .chain(others)
                .next()
                .filter(|_| !cascades)
            {
                return Err(depends(&self.schema, &schema, first));
            }
            names
                .iter()
                .try_for_each(|name| self.drop_relation(name, &names, true))?;
            sequences
                .iter()
                .try_for_each(|name| self.drop_sequence(name, true))?;
            for definition in &definitions {
                match definition {
                    Definition::Routine(routine) => self.drop_routine(routine, true)?,
                    other => self.drop_type(other, true)?,
                }
            }
            self.schema.definitions.retain(
                |_, own| !matches!(own, Definition::Extension(extension) if extension.schema == schema),
            );
            if schema != PUBLIC {
                self.schema.namespaces.remove(&schema);
                self.step("DROP VIEW", &format!("{schema}."), "");
            }
        }
        Ok("DROP SCHEMA")
    }

    pub(crate) fn drop_indexes(&mut self, reader: &mut Reader) -> Result<&'static str> {
        reader.take("CONCURRENTLY");
        let (is_optional, paths, cascades) = (
            reader.take("IF EXISTS"),
            reader.list(&mut Reader::path)?,
            reader.cascades(),
        );
        for path in paths {
            match self.find_index(&path) {
                Ok((draft, name, Role::Index)) => self.drop_key(&draft.table.name, &name, cascades)?,
                Ok((_, name, _)) => {
                    let message = format_args!(
                        "cannot drop index {name} because it belongs to a constraint; drop that instead"
                    );
                    return Err(Error::new(state::DEPENDENT_OBJECTS_STILL_EXIST, message));
                }
                Err(error) => self.excuse(is_optional, error)?,
            }
        }
        Ok("DROP INDEX")
    }

    /// Drops an index or a key by its name in SQLite, with the foreign keys that need it.
    pub(crate) fn drop_key(&mut self, table: &str, name: &str, cascades: bool) -> Result<()> {
        let (keys, others): (Vec<Index>, Vec<Index>) = self
            .schema
            .keys(&self.draft_of(table)?.table)
            .into_iter()
            .partition(|key| key.name == name);
        let is_needed = |columns: &[String]| {
            keys.iter().any(|key| key.is_key_of(columns)) && !others.iter().any(|key| key.is_key_of(columns))
        };
        self.drop_references(table, &is_needed, &[], cascades)?;
        let mut draft = self.draft_of(table)?;
        let clause = self.clause_named(&draft, self.schema.split(name).1);
        match keys.iter().any(|key| key.role == Role::Primary) {
            true => self.set_primary(&mut draft, None)?,
            false => draft
                .table
                .retain_clauses(&|other| Some(other) != clause.as_ref()),
        }
        draft.indexes.retain(|index| index.name != name);
        self.redefine(draft)
    }

    pub(crate) fn drop_constraint(
        &mut self,
        mut draft: Draft,
        name: &str,
        is_optional: bool,
        cascades: bool,
    ) -> Result<()> {
        let key_name = self.schema.beside(&draft.table.name, name);
        if self
            .schema
            .keys(&draft.table)
            .iter()
            .any(|key| key.name == key_name && key.role != Role::Index)
        {
            return self.drop_key(&draft.table.name, &key_name, cascades);
        }
        let Some(clause) = self.clause_named(&draft, name) else {
            return self.excuse(is_optional, no_constraint(&draft, name));
        };
        draft.table.retain_clauses(&|other| *other != clause);
        self.redefine(draft)
    }

    pub(crate) fn drop_column(&mut self, draft: Draft, position: usize, cascades: bool) -> Result<()> {
        let (table, name) = (
            draft.table.name.clone(),
            draft.table.columns[position].name.clone(),
        );
        let is_among = |columns: &[String]| columns.iter().any(|column| column.eq_ignore_ascii_case(&name));
        let is_generated_from_it = |clause: &Clause| clause.rule == Rule::Generated && clause.mentions(&name);
        if draft.table.columns.len() == 1 || draft.table.clauses().any(is_generated_from_it) {
            return Err(Error::unsupported(
                "dropping the last column, or one that a generated column uses,",
            ));
        }
        let uses_it = |trigger: &&Trigger| {
            trigger.columns.contains(&name)
                || trigger
                    .condition
                    .iter()
                    .any(|text| words(text).contains(&name.to_ascii_lowercase()))
        };
        for trigger in Vec::from_iter(
            self.schema
                .triggers_of(&table)
                .into_iter()
                .filter(uses_it)
                .cloned(),
        ) {
            cascades
                .then(|| self.remove_trigger(&table, &trigger.name))
                .ok_or_else(|| depends(&self.schema, &name, &trigger.name))?;
        }
        self.detach_triggers(&table);
        self.dropped_sequences.extend(
            draft.table.columns[position]
                .extras
                .sequences
                .iter()
                .map(|sequence| (sequence.clone(), cascades)),
        );
        self.drop_views_on(&table, Some(&name), &[], cascades)?;
        self.drop_references(&table, &is_among, &[], cascades)?;
        let mut draft = self.draft_of(&table)?;
        let primary = self.primary_of(&draft);
        let was_numbered = draft.table.columns[position].numbering.take().is_some();
        if was_numbered || primary.iter().any(|(_, key)| is_among(key)) {
            self.set_primary(&mut draft, primary.filter(|(_, key)| !is_among(key)))?;
        }
        draft
            .indexes
            .retain(|index| !index.mentions(&name) && !index.options.included.contains(&name));
        // A check that does not use the column may be written in its definition.
        let own = draft.table.columns[position].clauses.clone();
        let strays = own
            .into_iter()
            .filter(|clause| clause.rule == Rule::Check && !clause.mentions(&name));
        draft.table.columns[usize::from(position == 0)]
            .clauses
            .extend(strays);
        let is_constraint =
            |clause: &Clause| matches!(clause.rule, Rule::Check | Rule::Unique | Rule::Foreign(_));
        draft
            .table
            .retain_clauses(&|clause| !(is_constraint(clause) && clause.mentions(&name)));
        self.redefine(draft.clone())?;
        self.step("ALTER TABLE", &table, &format!("DROP COLUMN {}", quoted(&name)));
        draft.table.columns.remove(position);
        self.schema.insert(draft.table);
        Ok(())
    }
}
