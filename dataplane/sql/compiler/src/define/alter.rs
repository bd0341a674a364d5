//! ALTER TABLE and ALTER INDEX.

use super::columns::{check_numbered, collation, identity, new_column, require};
use super::constraints::Constraint;
use super::{Change, Draft};
use crate::postgres::define::sequences::Options;
use crate::reader::{self, Reader};
use crate::schema::tokens::note;
use crate::schema::{Clause, Numbering, Role, Rule, no_column};
use crate::sql::quoted;
use orion_sql_types::{Error, Result, cast, state};
use sqlparser::ast::{Expr, Ident};

/// The words after SET STORAGE, with their letters in the catalog.
const STORAGES: [(&str, Option<char>); 5] = [
    ("PLAIN", Some('p')),
    ("MAIN", Some('m')),
    ("EXTERNAL", Some('e')),
    ("EXTENDED", Some('x')),
    ("DEFAULT", None),
];

impl Change<'_> {
    pub(crate) fn alter_table(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let is_optional = reader.take("IF EXISTS");
        reader.take("ONLY");
        let path = reader.path()?;
        if let Ok(counter) = self
            .schema
            .name_of(&path)
            .and_then(|name| self.schema.counter_named(&name))
        {
            return self
                .change_sequence(reader, &path, Ok(counter), false)
                .map(|()| "ALTER TABLE");
        }
        let name = match self.schema.table(&path) {
            // A token gives access to the whole database, whoever owns a table.
            Ok(table) if table.view.is_some() && reader.take("OWNER TO") => {
                return reader.name().map(|_| "ALTER TABLE");
            }
            Ok(table) if table.view.is_some() => return Err(Error::unsupported("this change of a view")),
            Err(_) if reader.sees("RENAME TO") && self.find_index(&path).is_ok() => {
                return self.rename_index(reader, &path, false).map(|()| "ALTER TABLE");
            }
            Err(error) if reader.sees("RENAME TO") && path[path.len() - 1].ends_with("_seq") => {
                return self
                    .change_sequence(reader, &path, Err(error), is_optional)
                    .map(|()| "ALTER TABLE");
            }
            // Its notes have sources in MySQL's dialect.
            Ok(table) if table.is_mysql() => {
                return Err(Error::unsupported("ALTER TABLE of a table from MySQL's dialect"));
            }
            Ok(table) => table.name.clone(),
            Err(error) => {
                self.excuse(is_optional, error)?;
                reader.rest();
                return Ok("ALTER TABLE");
            }
        };
        match reader.take("RENAME") {
            true => self.rename(reader, self.draft_of(&name)?)?,
            false => drop(reader.list(&mut |reader| self.action(reader, self.draft_of(&name)?))?),
        }
        Ok("ALTER TABLE")
    }

    fn action(&mut self, reader: &mut Reader, mut draft: Draft) -> Result<()> {
        if let Some(verb) = reader.take_any(&["ENABLE TRIGGER", "DISABLE TRIGGER"]) {
            self.detach_triggers(&draft.table.name);
            return self.switch_triggers(reader, &draft.table.name, verb.starts_with("DISABLE"));
        }
        if self.declare_storage(reader, &draft.table)? {
            return Ok(());
        }
        if reader.take("VALIDATE CONSTRAINT") {
            let name = reader.name()?;
            self.set_comment(&draft.table.name, format!("unvalidated {name}"), None);
            return self
                .clause_named(&draft, &name)
                .map(drop)
                .ok_or_else(|| no_constraint(&draft, &name));
        }
        let verb = reader
            .take_any(&["ADD", "DROP CONSTRAINT", "DROP", "ALTER", "OWNER TO"])
            .ok_or_else(|| reader.unexpected())?;
        if verb == "ADD" && Constraint::starts(reader) {
            let before = draft.table.clone();
            self.constrain(&mut draft, Constraint::read_named(reader)?)?;
            // The rows are checked all the same.
            if reader.take("NOT VALID") {
                let added = draft
                    .table
                    .clauses()
                    .find(|clause| before.clauses().all(|old| old != *clause));
                let key = format!(
                    "unvalidated {}",
                    added.and_then(|clause| clause.name.clone()).unwrap_or_default()
                );
                self.set_comment(&before.name, key, Some("NOT VALID".to_owned()));
            }
            return self.redefine(draft);
        }
        reader.take("COLUMN");
        let is_optional = reader.take(if verb == "ADD" {
            "IF NOT EXISTS"
        } else {
            "IF EXISTS"
        });
        if verb == "ADD" {
            return self.add_column(reader, draft, is_optional);
        }
        let name = reader.name()?;
        let position = draft
            .table
            .position(&name)
            .ok_or_else(|| no_column(&draft.table, &name));
        match (verb, position) {
            ("OWNER TO", _) => Ok(()),
            ("DROP CONSTRAINT", _) => self.drop_constraint(draft, &name, is_optional, reader.cascades()),
            ("DROP", Ok(position)) => self.drop_column(draft, position, reader.cascades()),
            ("DROP", Err(error)) => {
                reader.cascades();
                self.excuse(is_optional, error)
            }
            (_, position) => self.alter_column(reader, draft, position?),
        }
    }

    fn add_column(&mut self, reader: &mut Reader, mut draft: Draft, is_optional: bool) -> Result<()> {
        let (column, mut rest) = self.column(reader)?;
        if self
            .schema
            .domain(column.extras.domain)
            .is_some_and(|domain| domain.is_required || domain.default.is_some())
            && column.clause(&Rule::Default).is_none()
        {
            return Err(Error::unsupported(
                "a new column of a domain that has a default or is NOT NULL",
            ));
        }
        if let Err(error) = Change::push_column(&mut draft, column) {
            return self.excuse(is_optional, error);
        }
        let constraints = std::mem::take(&mut rest.constraints);
        self.complete(&mut draft, vec![rest], constraints)?;
        if draft.table.columns.last().is_some_and(|column| column.start != 1) {
            return Err(Error::unsupported("START for a new column of an existing table"));
        }
        self.redefine(draft)
    }

    fn alter_column(&mut self, reader: &mut Reader, mut draft: Draft, position: usize) -> Result<()> {
        let actions = [
            "SET DATA TYPE",
            "TYPE",
            "SET DEFAULT",
            "DROP DEFAULT",
            "SET NOT NULL",
            "DROP NOT NULL",
            "ADD GENERATED",
            "DROP IDENTITY",
            "SET GENERATED ALWAYS",
            "SET GENERATED BY DEFAULT",
            "SET STATISTICS",
            "SET STORAGE",
        ];
        let Some(action) = reader.take_any(&actions) else {
            return self.alter_identity(reader, &draft, position);
        };
        let primary = self.primary_of(&draft);
        let column = &mut draft.table.columns[position];
        let (name, numbering) = (column.name.clone(), column.numbering);
        let invalid = |what: &str| {
            Error::new(
                state::OBJECT_NOT_IN_PREREQUISITE_STATE,
                format_args!("column \"{name}\" {what}"),
            )
        };
        let is_identity =
            numbering.is_some_and(|it| it != Numbering::Serial) || column.extras.identity.is_some();
        match action {
            "SET DATA TYPE" | "TYPE" => return self.change_type(reader, draft, position),
            "SET DEFAULT" | "DROP DEFAULT" if is_identity => return Err(invalid("is an identity column")),
            "SET STATISTICS" => {
                column.extras.statistics = Some(reader.integer()?).filter(|target| *target >= 0)
            }
            "SET STORAGE" => {
                let word = reader
                    .take_any(&STORAGES.map(|(word, _)| word))
                    .ok_or_else(|| reader.unexpected())?;
                column.extras.storage = STORAGES
                    .into_iter()
                    .find(|(own, _)| *own == word)
                    .and_then(|(_, letter)| letter);
            }
            // The sequence outlives the default.
            "SET DEFAULT" | "DROP DEFAULT" if numbering.is_some() && column.is_own => {
                let (name, default) = (
                    draft.table.name.clone(),
                    (action == "SET DEFAULT").then(|| reader.expr()).transpose()?,
                );
                self.materialize(
                    &self
                        .schema
                        .counter_named(&self.schema.sequence_name(&draft.table).unwrap_or_default())?,
                )?;
                let mut draft = self.draft_of(&name)?;
                let column = &mut draft.table.columns[position];
                column.clauses.retain(|clause| clause.rule != Rule::Default);
                default.map(|expr| self.set_default(column, &expr)).transpose()?;
                return self.redefine(draft);
            }
            "SET DEFAULT" => {
                column.numbering = None;
                self.set_default(column, &reader.expr()?)?;
            }
            "DROP DEFAULT" => {
                column.numbering = None;
                column.clauses.retain(|clause| clause.rule != Rule::Default);
            }
            "SET NOT NULL" => require(column),
            "DROP NOT NULL" if numbering.is_some() || primary.iter().any(|(_, key)| key.contains(&name)) => {
                return Err(invalid("is numbered, or in a primary key"));
            }
            "DROP NOT NULL" => column.clauses.retain(|clause| clause.rule != Rule::NotNull),
            "ADD GENERATED" if numbering.is_some() || !column.is_required() => {
                return Err(invalid("is numbered already, or may be NULL"));
            }
            "ADD GENERATED" => {
                let (numbering, options) = identity(reader)?.ok_or_else(|| reader.unexpected())?;
                check_numbered(column)?;
                self.number_column(&mut draft, position, numbering, &options)?;
            }
            "DROP IDENTITY" if reader.take("IF EXISTS") && !is_identity => return Ok(()),
            _ if !is_identity => return Err(invalid("is not an identity column")),
            "DROP IDENTITY" if column.extras.identity.take().is_some() => {
                column.clauses.retain(|clause| clause.rule != Rule::Default);
                self.dropped_sequences
                    .push((column.extras.sequences.remove(0), false));
            }
            "DROP IDENTITY" => column.numbering = None,
            _ if column.extras.identity.is_some() => {
                column.extras.identity = Some(if action.ends_with("ALWAYS") { 'a' } else { 'd' })
            }
            "SET GENERATED ALWAYS" => column.numbering = Some(Numbering::Always),
            _ => column.numbering = Some(Numbering::ByDefault),
        }
        let column = &mut draft.table.columns[position];
        if column.numbering != numbering && !column.is_own {
            // Only a note can say how the column is numbered.
            (column.is_own, column.declared) = (true, "INTEGER".to_owned());
            require(column);
        }
        if column.numbering.is_some() != numbering.is_some() {
            self.set_primary(&mut draft, primary)?;
        }
        let table = draft.table.clone();
        self.redefine(draft)?;
        if action == "ADD GENERATED" && table.start() != 1 {
            self.restart(&table, None);
        }
        Ok(())
    }

    /// RESTART, or SET with an option of the column's sequence.
    fn alter_identity(&mut self, reader: &mut Reader, draft: &Draft, position: usize) -> Result<()> {
        let column = &draft.table.columns[position];
        let rowids = column
            .numbering
            .and_then(Numbering::letter)
            .and_then(|_| self.schema.sequence_name(&draft.table));
        let name = rowids.or(column
            .extras
            .identity
            .and(column.extras.sequences.first().cloned()));
        let is_known = reader.sees("RESTART")
            || [
                "INCREMENT",
                "START",
                "MINVALUE",
                "MAXVALUE",
                "CACHE",
                "CYCLE",
                "NO",
            ]
            .iter()
            .any(|word| reader.sees(&format!("SET {word}")));
        is_known.then_some(()).ok_or_else(|| reader.unexpected())?;
        let message = format_args!("column \"{}\" is not an identity column", column.name);
        let name = name.ok_or_else(|| Error::new(state::OBJECT_NOT_IN_PREREQUISITE_STATE, message))?;
        while reader.take("SET") || reader.sees("RESTART") {
            self.set_options(&self.schema.counter_named(&name)?, Options::read(reader)?)?;
        }
        Ok(())
    }

    fn change_type(&mut self, reader: &mut Reader, mut draft: Draft, position: usize) -> Result<()> {
        let old = draft.table.columns[position].clone();
        let (ty, domain) = reader.ty(&self.schema)?;
        let mut column = new_column(&old.name, ty)?;
        column.extras = crate::schema::Extras {
            domain,
            ..old.extras.clone()
        };
        column.extras.collation = collation(reader)?.unwrap_or_default();
        column.extras.storage = None;
        let using = reader.take("USING").then(|| reader.expr()).transpose()?;
        if let Some(view) = self.views_on(&draft.table.name, Some(&old.name)).first() {
            return Err(Error::unsupported(format_args!(
                "a new type for a column that the view \"{view}\" uses"
            )));
        }
        let sql = {
            let mut analyzer = self.analyzer(Some(&draft.table))?;
            let value =
                analyzer.expr(&using.unwrap_or(Expr::Identifier(Ident::with_quote('"', &old.name))))?;
            let is_unchanged = value.stored.as_ref().unwrap_or(&value.sql).to_string() == quoted(&old.name);
            let keeps_form = is_unchanged
                && old.is_own
                && domain.is_none()
                && old.ty.collation() == ty.collation()
                && cast::keeps_form(old.ty, column.ty, self.zone);
            (!keeps_form).then_some(analyzer.assign(value, &column)?)
        };
        let is_kept =
            |clause: &&Clause| !clause.is_private() && !matches!(clause.rule, Rule::Other | Rule::Default);
        column.clauses.extend(old.clauses.iter().filter(is_kept).cloned());
        match old.clause(&Rule::Default) {
            Some(Clause {
                source: Some(source), ..
            }) => {
                let mut expr = reader::read(source, Reader::expr)?;
                // The cast that we added for the catalog would be to the old type.
                if let Expr::Cast { expr: inner, .. } = &expr
                    && matches!(**inner, Expr::Value(_))
                {
                    expr = (**inner).clone();
                }
                self.set_default(&mut column, &expr)?;
            }
            other => column.clauses.extend(other.cloned()),
        }
        (column.numbering, column.start) = (old.numbering, old.start);
        if column.numbering.is_some() {
            check_numbered(&column)?;
        }
        draft.table.columns[position] = column;
        self.translate_again(&mut draft, &old.name)?;
        draft
            .conversions
            .extend(sql.map(|sql| (old.name, sql.to_string())));
        self.redefine(draft)
    }

    fn rename(&mut self, reader: &mut Reader, mut draft: Draft) -> Result<()> {
        let table = draft.table.name.clone();
        if reader.take("TO") {
            let name = self.schema.beside(&table, &reader.name()?);
            self.check_free(&name, draft.table.is_temporary)?;
            let (before, views) = (self.schema.clone(), self.views_on(&table, None));
            self.rename_table(&table, &name);
            self.rename_in_views(&before, &views, &table, &name);
            return Ok(());
        }
        let is_constraint = reader.take_any(&["CONSTRAINT", "COLUMN"]) == Some("CONSTRAINT");
        let old = reader.name()?;
        reader.expect("TO")?;
        let new = reader.name()?;
        if is_constraint {
            return self.rename_constraint(draft, &old, &new);
        }
        let position = draft
            .table
            .position(&old)
            .ok_or_else(|| no_column(&draft.table, &old))?;
        // SQLite renames the column in the expressions, but not in the notes with their sources.
        let renamed = |source: &str| reader::renamed(source, &old, &new);
        for column in &mut draft.table.columns {
            for clause in column.clauses.iter_mut().filter(|clause| {
                matches!(clause.rule, Rule::Check | Rule::Generated) && clause.mentions(&old)
            }) {
                if let Some(source) = &clause.source {
                    let body = clause.body.replacen(&note(source), &note(&renamed(source)), 1);
                    *clause = Clause::parse(clause.name.as_deref(), &body, Some(&column.name));
                }
            }
        }
        for part in draft
            .indexes
            .iter_mut()
            .flat_map(|index| index.parts.iter_mut().chain(&mut index.predicate))
        {
            part.source = part.source.as_deref().map(renamed);
        }
        let old = draft.table.columns[position].name.clone();
        let included = draft
            .indexes
            .iter_mut()
            .flat_map(|index| &mut index.options.included);
        included
            .filter(|name| **name == old)
            .for_each(|name| name.clone_from(&new));
        let (before, views) = (self.schema.clone(), self.views_on(&table, Some(&old)));
        self.redefine(draft)?;
        self.rename_column(&table, &old, &new);
        self.rename_in_views(&before, &views, &old, &new);
        Ok(())
    }

    fn rename_constraint(&mut self, mut draft: Draft, old: &str, new: &str) -> Result<()> {
        let new = self.name_for(&draft, Some(new.to_owned()), &[], "")?;
        for kind in ["index", "constraint", "unvalidated", "cluster", "replica"] {
            self.move_comment(&draft.table.name, kind, old, &new);
        }
        let (old_index, new_index) = (
            self.schema.beside(&draft.table.name, old),
            self.schema.beside(&draft.table.name, &new),
        );
        match (
            self.clause_named(&draft, old),
            draft.indexes.iter_mut().find(|index| index.name == old_index),
        ) {
            (_, Some(index)) => index.name = new_index,
            (Some(found), None) => {
                let table = &mut draft.table;
                let clauses = table
                    .columns
                    .iter_mut()
                    .flat_map(|column| &mut column.clauses)
                    .chain(&mut table.constraints);
                clauses
                    .filter(|clause| **clause == found)
                    .take(1)
                    .for_each(|clause| clause.name = Some(new.clone()));
            }
            (None, None) => return Err(no_constraint(&draft, old)),
        }
        self.redefine(draft)
    }

    pub(crate) fn clause_named(&self, draft: &Draft, name: &str) -> Option<Clause> {
        let found = self
            .schema
            .constraints(&draft.table)
            .into_iter()
            .find(|constraint| constraint.name == name);
        found.map(|constraint| constraint.clause.clone())
    }

    /// The table that has an index or a key of this name in SQLite, and the role of that index.
    pub(crate) fn find_index(&self, path: &[String]) -> Result<(Draft, String, Role)> {
        let names = self.schema.candidates(path);
        let keys = self
            .schema
            .tables
            .values()
            .flat_map(|table| self.schema.keys(table));
        let missing = || {
            Error::new(
                state::UNDEFINED_OBJECT,
                format_args!("index \"{}\" does not exist", path.join(".")),
            )
        };
        let place =
            |key: &crate::schema::Index| names.iter().position(|name| name.eq_ignore_ascii_case(&key.name));
        let key = keys
            .filter(|key| place(key).is_some())
            .min_by_key(place)
            .ok_or_else(missing)?;
        Ok((self.draft_of(&key.table)?, key.name, key.role))
    }

    pub(crate) fn alter_index(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, path) = (reader.take("IF EXISTS"), reader.path()?);
        self.rename_index(reader, &path, is_optional)
            .map(|()| "ALTER INDEX")
    }

    fn rename_index(&mut self, reader: &mut Reader, path: &[String], is_optional: bool) -> Result<()> {
        reader.expect("RENAME TO")?;
        let new = reader.name()?;
        match self.find_index(path) {
            Ok((draft, name, _)) => self.rename_constraint(draft, self.schema.split(&name).1, &new),
            Err(error) => self.excuse(is_optional, error),
        }
    }
}

pub(crate) fn no_constraint(draft: &Draft, name: &str) -> Error {
    let message = format_args!(
        "constraint \"{name}\" of relation \"{}\" does not exist",
        draft.table.name
    );
    Error::new(state::UNDEFINED_OBJECT, message)
}
