//! ALTER TABLE and RENAME TABLE.
//!
//! The actions run one after the other, and the new names last. So an action knows a renamed column by its
//! old name.

use super::columns::Definition;
use super::keys::{Key, cannot_drop};
use super::{Options, TAG, option};
use crate::Effect;
use crate::define::columns::require;
use crate::define::{Change, Draft};
use crate::mysql::collations::BYTES;
use crate::mysql::definitions::{column_of, key_name};
use crate::reader::{self, Reader, syntax};
use crate::schema::tokens::words;
use crate::schema::{Clause, Column, Rule, Table, no_column};
use orion_sql_types::mysql::{Class, Name};
use orion_sql_types::{Error, Result};
use sqlparser::ast::{Expr, Ident};

/// The old and the new name of each column, and of the table.
#[derive(Default)]
struct Renames {
    columns: Vec<(String, String)>,
    table: Option<String>,
}

fn position(draft: &Draft, name: &str) -> Result<usize> {
    draft
        .table
        .position(name)
        .ok_or_else(|| no_column(&draft.table, name))
}

/// Reads FIRST or AFTER, and moves the column there.
fn place(reader: &mut Reader, draft: &mut Draft, at: usize) -> Result<()> {
    let Some(word) = reader.take_any(&["FIRST", "AFTER"]) else {
        return Ok(());
    };
    let column = draft.table.columns.remove(at);
    let at = if word == "FIRST" {
        0
    } else {
        position(draft, &reader.name()?)? + 1
    };
    draft.table.columns.insert(at, column);
    Ok(())
}

/// Fails if the expression of an index uses a column that is to change.
fn check_unindexed(draft: &Draft, name: &str) -> Result<()> {
    let parts = draft.indexes.iter().flat_map(|index| &index.parts);
    let mut computed =
        parts.filter(|part| part.source.as_ref().is_some_and(|source| source.starts_with('(')));
    match computed.any(|part| {
        words(&part.sql)
            .iter()
            .any(|word| word.eq_ignore_ascii_case(name))
    }) {
        true => Err(Error::unsupported(
            "this change of a column that the expression of an index uses",
        )),
        false => Ok(()),
    }
}

/// Gives each column of text the collation of its table.
fn convert_columns(table: &mut Table) -> Result<()> {
    for column in table
        .columns
        .iter_mut()
        .filter(|column| column.ty.class() == Class::Text)
    {
        if column.ty.traits.is_caseless != table.extras.is_caseless || table.extras.collation == BYTES {
            return Err(Error::unsupported(
                "CONVERT TO that changes how a column compares (use MODIFY)",
            ));
        }
        column.extras.collation.clone_from(&table.extras.collation);
    }
    Ok(())
}

/// Whether every stored value of one column is a value of the other as it is.
fn holds_values(old: &Column, new: &Column) -> bool {
    let mut widened = old.ty;
    if old.ty.traits.name == Some(Name::Varchar) {
        widened.traits.width = old.ty.traits.width.max(new.ty.traits.width);
    }
    widened == new.ty && new.extras.members.starts_with(&old.extras.members)
}

impl Change<'_> {
    pub(crate) fn mysql_alter(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let path = reader.path()?;
        // A dump has these around its rows.
        let has_more = reader.take_any(&["DISABLE KEYS", "ENABLE KEYS"]).is_some() && reader.take(",");
        if !has_more && reader.is_at_end() {
            self.effect = Effect::Reads;
            return self.schema.table(&path).map(|_| TAG);
        }
        let (name, mut renames) = (self.mysql_draft(&path)?.table.name, Renames::default());
        reader.list(&mut |reader| self.mysql_action(reader, self.draft_of(&name)?, &mut renames))?;
        let table = self.draft_of(&name)?.table;
        for (old, new) in renames.columns.iter().filter(|it| it.0 != it.1) {
            let has_source =
                |it: &&Clause| matches!(it.rule, Rule::Check | Rule::Generated) && !it.is_private();
            if table.clauses().filter(has_source).any(|it| it.mentions(old))
                || !self.views_on(&name, Some(old)).is_empty()
            {
                return Err(Error::unsupported(
                    "a new name for a column that a check, a view or another column uses",
                ));
            }
            check_unindexed(&self.draft_of(&name)?, old)?;
            self.rename_column(&name, old, new);
        }
        renames
            .table
            .map(|new| self.mysql_rename(&name, new))
            .transpose()
            .map(|_| TAG)
    }

    fn mysql_action(&mut self, reader: &mut Reader, mut draft: Draft, renames: &mut Renames) -> Result<()> {
        let mut options = Options::default();
        let converts = reader.take("CONVERT TO");
        if option(reader, &mut draft.table.extras, &mut options)? {
            while option(reader, &mut draft.table.extras, &mut options)? {}
            if converts {
                convert_columns(&mut draft.table)?;
            }
            let table = draft.table.clone();
            self.redefine(draft)?;
            if options.first_number.is_some() && table.has_sequence() {
                self.restart(&table, options.first_number);
            }
            return Ok(());
        }
        #[rustfmt::skip]
        let verbs = [
            "ADD", "MODIFY", "CHANGE", "DROP PRIMARY KEY", "DROP INDEX", "DROP KEY", "DROP FOREIGN KEY", "DROP CHECK",
            "DROP CONSTRAINT", "DROP", "ALTER", "RENAME COLUMN", "RENAME INDEX", "RENAME KEY", "RENAME", "ALGORITHM", "LOCK",
        ];
        let verb = reader.take_any(&verbs).ok_or_else(|| reader.unexpected())?;
        if verb == "ADD" && Key::starts(reader) {
            self.mysql_keys(&mut draft, vec![Key::read(reader, None)?])?;
            return self.redefine(draft);
        }
        reader.take("COLUMN");
        let table = draft.table.clone();
        match verb {
            "ADD" if reader.take("(") => {
                reader.list(&mut |reader| self.mysql_add_column(reader, self.draft_of(&table.name)?))?;
                reader.expect(")")
            }
            "ADD" => self.mysql_add_column(reader, draft),
            "MODIFY" => self.mysql_modify(reader, draft, None, renames),
            "CHANGE" => {
                let old = reader.name()?;
                self.mysql_modify(reader, draft, Some(old), renames)
            }
            "DROP PRIMARY KEY" => self.drop_key(&table.name, &self.key_named(&table, "PRIMARY")?.name, false),
            "DROP INDEX" | "DROP KEY" => {
                self.drop_key(&table.name, &self.key_named(&table, &reader.name()?)?.name, false)
            }
            "DROP FOREIGN KEY" | "DROP CHECK" | "DROP CONSTRAINT" => match reader.name()? {
                name if self.clause_named(&draft, &name).is_some() => {
                    self.drop_constraint(draft, &name, false, false)
                }
                name if verb == "DROP CONSTRAINT" => {
                    self.drop_key(&table.name, &self.key_named(&table, &name)?.name, false)
                }
                name => Err(cannot_drop(&name)),
            },
            "DROP" => self.mysql_drop_column(draft, &reader.name()?),
            "ALTER" => {
                let at = position(&draft, &reader.name()?)?;
                let column = &mut draft.table.columns[at];
                column.clauses.retain(|clause| clause.rule != Rule::Default);
                if !reader.take("DROP DEFAULT") {
                    reader.expect("SET DEFAULT")?;
                    let (expr, text) = reader.spelled(|it| it.parser.parse_prefix().map_err(syntax))?;
                    let clause = self.mysql_default(column, &expr, &text)?;
                    column.clauses.extend(clause);
                }
                self.redefine(draft)
            }
            "RENAME" => {
                reader.take_any(&["TO", "AS"]);
                self.schema
                    .name_of(&reader.path()?)
                    .map(|new| renames.table = Some(new))
            }
            "ALGORITHM" | "LOCK" => {
                reader.take("=");
                reader.skip()
            }
            _ => {
                let (old, (), new) = (reader.name()?, reader.expect("TO")?, reader.name()?);
                if verb == "RENAME COLUMN" {
                    return position(&draft, &old)
                        .map(|at| renames.columns.push((table.columns[at].name.clone(), new)));
                }
                let (old, name) = (
                    self.key_named(&table, &old)?,
                    self.stored_key_name(&draft, "", &new),
                );
                if draft
                    .indexes
                    .iter()
                    .any(|it| key_name(it).eq_ignore_ascii_case(&new))
                    || !draft.indexes.contains(&old)
                {
                    return Err(Error::unsupported(format_args!("the name '{new}' for this key")));
                }
                draft
                    .indexes
                    .iter_mut()
                    .filter(|it| **it == old)
                    .for_each(|it| it.name.clone_from(&name));
                self.redefine(draft)
            }
        }
    }

    fn mysql_add_column(&mut self, reader: &mut Reader, mut draft: Draft) -> Result<()> {
        let mut keys = Vec::new();
        let definition = Definition::read(reader, &mut keys)?;
        let (column, at) = (
            self.mysql_column(&draft.table, &definition)?,
            draft.table.columns.len(),
        );
        Change::push_column(&mut draft, column)?;
        self.mysql_complete(&mut draft, &[definition], keys)?;
        let column = &draft.table.columns[at];
        let has_value = column.numbering.is_some()
            || column
                .clause(&Rule::Default)
                .or(column.clause(&Rule::Generated))
                .is_some();
        // The rows that exist get the type's own default.
        let is_allowed =
            self.modes.takes_zero_dates || !matches!(column.ty.class(), Class::Date | Class::Datetime);
        let implicit = crate::mysql::analyze::empty_value(column)
            .filter(|_| !has_value && column.is_required() && is_allowed);
        draft
            .conversions
            .extend(implicit.map(|sql| (column.name.clone(), sql)));
        place(reader, &mut draft, at)?;
        self.redefine(draft)
    }

    /// MODIFY, or CHANGE of the column `old`.
    fn mysql_modify(
        &mut self,
        reader: &mut Reader,
        mut draft: Draft,
        old: Option<String>,
        renames: &mut Renames,
    ) -> Result<()> {
        let mut keys = Vec::new();
        let mut definition = Definition::read(reader, &mut keys)?;
        let at = position(&draft, old.as_ref().unwrap_or(&definition.name))?;
        let old = draft.table.columns[at].clone();
        renames.columns.push((
            old.name.clone(),
            std::mem::replace(&mut definition.name, old.name.clone()),
        ));
        let mut column = self.mysql_column(&draft.table, &definition)?;
        if !holds_values(&old, &column) {
            check_unindexed(&draft, &old.name)?;
            let is_used = draft
                .table
                .clauses()
                .any(|it| it.rule == Rule::Generated && it.mentions(&old.name));
            if is_used || !self.views_on(&draft.table.name, Some(&old.name)).is_empty() {
                return Err(Error::unsupported(
                    "a new type for a column that a view or another column uses",
                ));
            }
            let mut analyzer = self.analyzer(Some(&draft.table))?;
            let value = analyzer.expr(&Expr::Identifier(Ident::with_quote('`', &old.name)))?;
            draft
                .conversions
                .push((old.name.clone(), analyzer.assign(value, &column)?.to_string()));
        }
        let is_kept = |it: &&Clause| !it.is_private() && matches!(it.rule, Rule::Check | Rule::Foreign(_));
        column.clauses.extend(old.clauses.iter().filter(is_kept).cloned());
        if self.primary_of(&draft).is_some_and(|it| it.1.contains(&old.name)) {
            require(&mut column);
        }
        draft.table.columns[at] = column;
        let table = draft.table.clone();
        let clauses = draft.table.columns.iter_mut().flat_map(|it| &mut it.clauses);
        for clause in clauses.filter(|it| it.rule == Rule::Check && it.mentions(&old.name)) {
            if let Some(text) = &clause.source {
                let expr = reader::read_in(&crate::Mysql, text, Reader::expr)?;
                *clause = self.mysql_check(&table, clause.name.as_deref(), &expr, text)?;
            }
        }
        self.mysql_complete(&mut draft, &[definition], keys)?;
        place(reader, &mut draft, at)?;
        self.redefine(draft)
    }

    /// A key of several columns loses only this one.
    fn mysql_drop_column(&mut self, mut draft: Draft, name: &str) -> Result<()> {
        let at = draft.table.position(name).ok_or_else(|| cannot_drop(name))?;
        check_unindexed(&draft, name)?;
        let (table, name) = (draft.table.name.clone(), draft.table.columns[at].name.clone());
        let others = Vec::from_iter(
            draft
                .table
                .columns
                .iter()
                .map(|it| &it.name)
                .filter(|it| **it != name),
        );
        let is_shared = |it: &Clause| it.rule == Rule::Check && others.iter().any(|other| it.mentions(other));
        if draft
            .table
            .clauses()
            .any(|it| it.mentions(&name) && (it.reference().is_some() || is_shared(it)))
        {
            return Err(Error::unsupported(
                "dropping a column that a foreign key or a check of several columns uses",
            ));
        }
        if let Some((key, mut columns)) = self
            .primary_of(&draft)
            .filter(|it| it.1.len() > 1 && it.1.contains(&name))
        {
            columns.retain(|it| *it != name);
            self.set_primary(&mut draft, Some((key, columns)))?;
        }
        for index in draft.indexes.iter_mut().filter(|it| it.parts.len() > 1) {
            let Some(dropped) =
                (0..index.parts.len()).find(|at| column_of(index, *at).as_ref() == Some(&name))
            else {
                continue;
            };
            index.parts.remove(dropped);
            let prefixes = std::mem::take(&mut index.options.classes)
                .into_iter()
                .filter(|(at, _)| *at != dropped);
            index.options.classes = prefixes
                .map(|(at, length)| (at - usize::from(at > dropped), length))
                .collect();
        }
        self.redefine(draft)?;
        self.drop_column(self.draft_of(&table)?, at, false)
    }

    pub(crate) fn mysql_rename_to(&mut self, reader: &mut Reader) -> Result<()> {
        let old = match self.schema.table(&reader.path()?)? {
            view if view.view.is_some() => return Err(Error::unsupported("a new name for a view")),
            table => self.draft(table)?.table.name,
        };
        reader.expect("TO")?;
        self.mysql_rename(&old, self.schema.name_of(&reader.path()?)?)
    }

    fn mysql_rename(&mut self, old: &str, new: String) -> Result<()> {
        self.check_free(&new, false)?;
        if !self.views_on(old, None).is_empty() {
            return Err(Error::unsupported("a new name for a table that a view uses"));
        }
        self.rename_table(old, &new);
        Ok(())
    }
}
