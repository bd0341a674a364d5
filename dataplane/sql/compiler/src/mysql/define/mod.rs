//! Changes of the schema in MySQL's dialect. They make the same drafts as PostgreSQL's.

mod alter;
mod columns;
mod keys;
mod triggers;

pub(crate) use columns::read_type;

use super::collations::{self, BYTES, collated};
use super::syntax::is_among;
use crate::analyze::Analyzer;
use crate::analyze::{Origin, Typed};
use crate::define::drop::depends;
use crate::define::{Change, Draft, Handler, Persistence};
use crate::mysql::definitions::key_name;
use crate::mysql::{DEFINITION as TAG, TEMPORARY_DEFINITION};
use crate::reader;
use crate::reader::Reader;
use crate::schema::tokens::note;
use crate::schema::{Clause, Column, Rule};
use crate::schema::{Extras, Table};
use crate::sql::{list, quoted};
use crate::{Counting, Effect};
use orion_sql_types::Base;
use orion_sql_types::Value;
use orion_sql_types::mysql::{Class, Name};
use orion_sql_types::{Error, Result, state};

/// LIMIT: the views that read one another.
const VIEWS_DEEP_MAX: usize = 61;

/// The options of a table that concern only MySQL's storage.
#[rustfmt::skip]
const STORAGE_OPTIONS: [&str; 12] = [
    "ENGINE", "ROW_FORMAT", "KEY_BLOCK_SIZE", "AVG_ROW_LENGTH", "MAX_ROWS", "MIN_ROWS", "CHECKSUM", "PAGE_CHECKSUM",
    "PACK_KEYS", "DELAY_KEY_WRITE", "STATS_PERSISTENT", "STATS_AUTO_RECALC",
];

pub(crate) const HANDLERS: &[(&str, Handler)] = &[
    ("CREATE TABLE", |it, reader, analyzer| {
        it.mysql_create(reader, analyzer, Persistence::Permanent)
            .map(|()| TAG)
    }),
    ("CREATE INDEX", |it, reader, _| {
        it.mysql_create_index(reader, "KEY").map(|()| TAG)
    }),
    ("CREATE UNIQUE INDEX", |it, reader, _| {
        it.mysql_create_index(reader, "UNIQUE").map(|()| TAG)
    }),
    ("CREATE TEMPORARY TABLE", |change, reader, analyzer| {
        change
            .mysql_create(reader, analyzer, Persistence::Temporary)
            .map(|()| TEMPORARY_DEFINITION)
    }),
    ("DROP TEMPORARY TABLE", |change, reader, _| {
        change
            .mysql_drop_tables(reader, |table| table.is_temporary)
            .map(|()| TEMPORARY_DEFINITION)
    }),
    ("CREATE FULLTEXT INDEX", |change, reader, _| {
        change.mysql_create_index(reader, "FULLTEXT").map(|()| TAG)
    }),
    ("CREATE", |change, reader, _| {
        let replaces = reader.take("OR REPLACE");
        change
            .mysql_create_other(
                reader,
                if replaces {
                    Existing::Replaced
                } else {
                    Existing::Refused
                },
            )
            .map(|()| TAG)
    }),
    ("DROP TRIGGER", |change, reader, _| {
        change.mysql_drop_trigger(reader).map(|()| TAG)
    }),
    ("ALTER TABLE", |it, reader, _| it.mysql_alter(reader)),
    ("ALTER", |change, reader, _| {
        change
            .mysql_create_other(reader, Existing::Required)
            .map(|()| TAG)
    }),
    ("RENAME TABLE", |it, reader, _| {
        reader.list(&mut |reader| it.mysql_rename_to(reader)).map(|_| TAG)
    }),
    ("DROP TABLE", |it, reader, _| {
        it.mysql_drop_tables(reader, |table| table.view.is_none())
            .map(|()| TAG)
    }),
    ("DROP TABLES", |change, reader, _| {
        change
            .mysql_drop_tables(reader, |table| table.view.is_none())
            .map(|()| TAG)
    }),
    ("DROP VIEW", |it, reader, _| {
        it.mysql_drop_views(reader).map(|()| TAG)
    }),
    ("DROP INDEX", |it, reader, _| {
        it.mysql_drop_index_on(reader).map(|()| TAG)
    }),
    ("TRUNCATE", |it, reader, _| {
        it.mysql_truncate(reader).map(|()| TAG)
    }),
];

/// What a statement makes of a view that has its name already.
#[derive(Clone, Copy, PartialEq)]
enum Existing {
    Refused,
    Replaced,
    Required,
}

/// What follows the columns of a table.
#[derive(Default)]
struct Options {
    first_number: Option<u64>,
    has_collation: bool,
}

/// Reads one option of a table, if one comes next.
fn option(reader: &mut Reader, extras: &mut Extras, options: &mut Options) -> Result<bool> {
    #[rustfmt::skip]
    let own = [
        "DEFAULT CHARACTER SET", "DEFAULT CHARSET", "DEFAULT COLLATE", "CHARACTER SET", "CHARSET", "COLLATE", "COMMENT",
        "AUTO_INCREMENT",
    ];
    let Some(name) = reader
        .take_any(&own)
        .or_else(|| reader.take_any(&STORAGE_OPTIONS))
    else {
        return Ok(false);
    };
    reader.take("=");
    let value = reader.constant()?;
    match name.trim_start_matches("DEFAULT ") {
        "CHARACTER SET" | "CHARSET" if options.has_collation => drop(collations::declared_by_set(&value)?),
        "CHARACTER SET" | "CHARSET" => {
            (extras.collation, extras.is_caseless) = (collations::declared_by_set(&value)?, true)
        }
        "COLLATE" => {
            (extras.collation, options.has_collation) = (collations::declared(&value), true);
            extras.is_caseless =
                extras.collation != BYTES && collated(Class::Text.ty(), &value)?.traits.is_caseless;
        }
        "COMMENT" => extras.comment = value,
        "AUTO_INCREMENT" => {
            options.first_number = value.parse().ok().filter(|it| (1..=i64::MAX as u64).contains(it))
        }
        "ENGINE" | "PAGE_CHECKSUM" => {}
        _ => {
            extras.table_options.retain(|(own, _)| own != name);
            let is_default =
                is_among(&value, "DEFAULT") || !value.bytes().all(|byte| byte.is_ascii_alphanumeric());
            extras
                .table_options
                .extend((!is_default).then(|| (name.to_owned(), value.to_ascii_uppercase())));
        }
    }
    Ok(true)
}

/// The column of a table of this dialect that a value is.
fn source_of<'s>(schema: &'s crate::Schema, value: &Typed) -> Option<&'s Column> {
    let Origin::Column(oid, position) = value.origin else {
        return None;
    };
    let table = schema
        .tables
        .values()
        .find(|table| table.oid == oid && table.view.is_none())?;
    table
        .columns
        .get(position)
        .filter(|column| column.is_mysql() && column.ty == value.ty)
}

/// The column that a table or a view gets for an item of its query.
fn column_for(schema: &crate::Schema, table: &Table, name: &str, value: &Typed) -> Result<Column> {
    let is_view = table.view.is_some();
    if let Some(source) = source_of(schema, value).filter(|_| !is_view) {
        let mut column = Column {
            extras: Extras {
                is_virtual: false,
                ..source.extras.clone()
            },
            ..columns::new_column(name, source.ty)?
        };
        let default = source.clause(&Rule::Default).map(|clause| clause.body.as_str());
        let default = default.or(source.numbering.map(|_| "DEFAULT /*pg '0'*/ (0)"));
        let clauses = default
            .into_iter()
            .chain(value.is_never_null.then_some("NOT NULL"));
        column
            .clauses
            .extend(clauses.map(|body| Clause::parse(None, body, Some(name))));
        return Ok(column);
    }
    let mut ty = value.ty;
    if ty.class() == Class::Other || (ty.class() == Class::Decimal && ty.places().is_none()) {
        return Err(Error::unsupported(format_args!(
            "the column '{name}' without a CAST"
        )));
    }
    // The members of an `enum` are not known here, and only a view can do without them.
    let own = Some(ty.mysql_name())
        .filter(|own| is_view || !own.has_members())
        .unwrap_or(Name::LongText);
    (ty.base, ty.traits.name, ty.traits.is_collated) = (own.ty().base, Some(own), false);
    ty.traits.is_coercible &= is_view;
    match value.value().filter(|_| !is_view) {
        Some(Value::Text(text))
            if ty.class() == Class::Text
                && let Ok(width) = text.chars().count().try_into() =>
        {
            (ty.traits.name, ty.traits.width) = (Some(Name::Varchar), width);
        }
        Some(Value::Integer(-99_999_999..=99_999_999))
            if own == Name::BigInt || value.ty.base == Base::Bool =>
        {
            ty.traits.name = Some(Name::Int)
        }
        _ => {}
    }
    let mut column = columns::new_column(name, ty)?;
    if value.is_never_null && !is_view {
        let empty = crate::mysql::analyze::empty_value(&column).filter(|_| {
            !ty.mysql_name().is_long() && (ty.class() == Class::Text || ty.class() == Class::Integer)
        });
        let default = empty.map(|sql| {
            format!(
                "DEFAULT {} ({sql})",
                note(&format!("'{}'", sql.trim_matches('\'')))
            )
        });
        column
            .clauses
            .extend(default.map(|body| Clause::parse(None, &body, Some(name))));
        crate::define::columns::require(&mut column);
    }
    Ok(column)
}

impl Change<'_> {
    fn mysql_create(
        &mut self,
        reader: &mut Reader,
        analyzer: &mut Analyzer<'_>,
        persistence: Persistence,
    ) -> Result<()> {
        let is_optional = reader.take("IF NOT EXISTS");
        let mut draft = Draft::default();
        draft.table.name = self.schema.name_of(&reader.path()?)?;
        draft.table.extras.is_caseless = true;
        draft.table.is_temporary = persistence == Persistence::Temporary;
        // A rollback undoes CREATE here, so later statements would reach the hidden table.
        if (self.schema.get(&draft.table.name))
            .is_some_and(|old| old.is_temporary != draft.table.is_temporary)
        {
            return Err(Error::unsupported(
                "a temporary table with the name of a permanent one",
            ));
        }
        if self.check_free(&draft.table.name, false).is_err() {
            reader.rest();
            let message = format_args!("Table '{}' already exists", draft.table.name);
            return self.excuse(is_optional, Error::new(state::DUPLICATE_TABLE, message));
        }
        if let Some(words) = reader.take_any(&["LIKE", "( LIKE"]) {
            self.mysql_create_like(reader, draft.table)?;
            return if words == "LIKE" {
                Ok(())
            } else {
                reader.expect(")")
            };
        }
        let sees_query = |reader: &Reader| {
            ["SELECT", "WITH", "( SELECT", "( WITH", "( ("]
                .iter()
                .any(|words| reader.sees(words))
        };
        let (mut columns, mut keys, mut options) = (Vec::new(), Vec::new(), Options::default());
        if !sees_query(reader) && reader.take("(") {
            reader.list(&mut |reader| match keys::Key::starts(reader) {
                true => keys::Key::read(reader, None).map(|key| keys.push(key)),
                false => columns::Definition::read(reader, &mut keys).map(|column| columns.push(column)),
            })?;
            reader.expect(")")?;
        }
        while option(reader, &mut draft.table.extras, &mut options)? || reader.take(",") {}
        analyzer.note_effect(Effect::Writes);
        let query = (reader.take("AS") || sees_query(reader))
            .then(|| reader.query())
            .transpose()?;
        let rows = query.map(|query| analyzer.query(&query)).transpose()?;
        let items = rows.as_ref().map_or(&[][..], |rows| &rows.items);
        // The columns of the query come last, also if the statement declares them.
        for definition in columns.iter().filter(|column| {
            !items
                .iter()
                .any(|item| item.name.eq_ignore_ascii_case(&column.name))
        }) {
            let column = self.mysql_column(&draft.table, definition)?;
            Change::push_column(&mut draft, column)?;
        }
        for item in items {
            let column = match columns
                .iter()
                .find(|column| column.name.eq_ignore_ascii_case(&item.name))
            {
                Some(definition) => self.mysql_column(&draft.table, definition)?,
                None => column_for(&self.schema, &draft.table, &item.name, &item.value)?,
            };
            Change::push_column(&mut draft, column)?;
        }
        if draft.table.columns.is_empty() {
            return Err(reader.unexpected());
        }
        let mut positions =
            Vec::from_iter(draft.table.columns.len() - items.len()..draft.table.columns.len());
        self.mysql_complete(&mut draft, &columns, keys)?;
        if draft
            .table
            .columns
            .iter()
            .all(|column| column.clause(&Rule::Generated).is_some())
        {
            return Err(Error::unsupported("a table of only generated columns"));
        }
        let table = draft.table.clone();
        self.create(draft)?;
        if options.first_number.is_some() && table.has_sequence() {
            self.restart(&table, options.first_number);
        }
        if let Some(rows) = rows {
            let source = analyzer.inserted_rows(&table, &mut positions, rows, true)?;
            let names = list(positions.iter().map(|at| quoted(&table.columns[*at].name)));
            self.steps.push(format!(
                "{}INSERT INTO {} ({names}) {source}",
                analyzer.catalog_clause(),
                quoted(&table.name)
            ));
            analyzer.plan.counting = Counting::Rows;
        }
        self.translate_views_on(&table.name, 0)
    }

    fn mysql_create_like(&mut self, reader: &mut Reader, new: Table) -> Result<()> {
        let mut draft = self.mysql_draft(&reader.path()?)?;
        (draft.table.name, draft.table.is_temporary) = (new.name, new.is_temporary);
        draft.table.retain_clauses(&|clause| clause.reference().is_none());
        for mut index in std::mem::take(&mut draft.indexes) {
            (index.name, index.table) = (
                self.stored_key_name(&draft, "", key_name(&index)),
                draft.table.name.clone(),
            );
            draft.indexes.push(index);
        }
        self.create(draft)
    }

    /// The draft of a table whose notes are in MySQL's dialect.
    fn mysql_draft(&self, path: &[String]) -> Result<Draft> {
        match self.draft(self.schema.table(path)?)? {
            draft if draft.table.is_mysql() => Ok(draft),
            _ => Err(Error::unsupported(
                "this statement on a table from another dialect",
            )),
        }
    }

    /// CREATE VIEW, ALTER VIEW or CREATE TRIGGER.
    fn mysql_create_other(&mut self, reader: &mut Reader, existing: Existing) -> Result<()> {
        let verb = if existing == Existing::Required {
            "ALTER"
        } else {
            "CREATE"
        };
        // The token decides what a client may read, so a view's definer is ignored.
        while let Some(words) = reader.take_any(&["ALGORITHM =", "DEFINER =", "SQL SECURITY"]) {
            reader.skip()?;
            if words == "DEFINER =" && !reader.sees("SQL") && !reader.sees("VIEW") && !reader.sees("TRIGGER")
            {
                reader.skip()?;
            }
        }
        if existing == Existing::Refused && reader.take("TRIGGER") {
            return self.mysql_create_trigger(reader);
        }
        if !reader.take("VIEW") {
            return Err(Error::unsupported(format_args!(
                "{verb} {}",
                reader.name()?.to_ascii_uppercase()
            )));
        }
        let (name, names) = (self.schema.name_of(&reader.path()?)?, reader.names()?);
        reader.expect("AS")?;
        let text = reader.spelled(Reader::query)?.1;
        if existing == Existing::Required {
            self.schema.table(std::slice::from_ref(&name))?;
        }
        if self
            .schema
            .get(&name)
            .is_none_or(|old| existing == Existing::Refused || old.view.is_none())
        {
            self.check_free(&name, false)?;
        }
        self.put_view(&name, &names, &text, 0)
    }

    fn put_view(&mut self, name: &str, names: &[String], text: &str, depth: usize) -> Result<()> {
        let (mut analyzer, mut draft) = (self.analyzer(None)?, Draft::default());
        analyzer.source = text;
        let rows = reader::read_in(&crate::Mysql, text, |reader| analyzer.query(&*reader.query()?))?;
        draft.table.view = Some(Default::default());
        if !names.is_empty() && names.len() != rows.items.len() {
            return Err(Error::new(
                state::SYNTAX_ERROR,
                "the list of names does not fit the columns of the query",
            ));
        }
        for (index, item) in rows.items.iter().enumerate() {
            let column = column_for(
                &self.schema,
                &draft.table,
                names.get(index).unwrap_or(&item.name),
                &item.value,
            )?;
            Change::push_column(&mut draft, column)?;
        }
        let sql = analyzer.statement_of(rows);
        if (self.schema.tables.values()).any(|table| table.is_temporary && sql.reads(&table.name)) {
            return Err(Error::unsupported("a view of a temporary table"));
        }
        if sql.reads(name) || depth == VIEWS_DEEP_MAX {
            return Err(depends(&self.schema, name, name));
        }
        if self.schema.get(name).is_some() {
            self.step("DROP VIEW", name, "");
        }
        let columns = list(
            draft
                .table
                .columns
                .iter()
                .map(|column| format!("{} {}", note(&column.ty.to_string()), quoted(&column.name))),
        );
        self.step(
            "CREATE VIEW",
            name,
            &format!(
                "{}({columns}) AS {} {sql}",
                draft.table.coercible_note(),
                note(text)
            ),
        );
        let view = Table::parse_view(name, &self.steps[self.steps.len() - 1], Vec::new());
        self.schema.insert(view);
        self.translate_views_on(name, depth + 1)
    }

    /// MySQL lets a view outlive what it reads, and a dump relies on that. Its translation depends on the columns of the
    /// successor.
    fn translate_views_on(&mut self, table: &str, depth: usize) -> Result<()> {
        for name in self.views_on(table, None) {
            let view = self.schema.get(&name).filter(|view| view.is_mysql());
            if let Some((view, Some(text))) =
                view.map(|view| (view, view.view.as_ref().and_then(|own| own.source.clone())))
            {
                let names = Vec::from_iter(view.columns.iter().map(|column| column.name.clone()));
                match self.put_view(&name, &names, &text, depth) {
                    // It waits for another one.
                    Err(error) if error.state == state::UNDEFINED_TABLE => {}
                    Err(error) => {
                        return Err(Error::unsupported(format_args!(
                            "a definition that makes the view '{name}' invalid ({})",
                            error.message
                        )));
                    }
                    Ok(()) => {}
                }
            }
        }
        Ok(())
    }

    fn mysql_drop_views(&mut self, reader: &mut Reader) -> Result<()> {
        let is_optional = reader.take("IF EXISTS");
        for path in reader.list(&mut Reader::path)? {
            let name = self.schema.name_of(&path)?;
            let is_foreign = |view: &String| self.schema.get(view).is_some_and(|view| !view.is_mysql());
            match self.schema.get(&name).map(|view| view.view.is_some()) {
                Some(true) if let Some(view) = self.views_on(&name, None).into_iter().find(is_foreign) => {
                    return Err(depends(&self.schema, &name, &view));
                }
                Some(true) => {
                    self.schema.tables.remove(&name.to_ascii_lowercase());
                    self.step("DROP VIEW", &name, "");
                }
                Some(false) => {
                    return Err(Error::new(
                        state::WRONG_OBJECT_TYPE,
                        format_args!("'{name}' is not VIEW"),
                    ));
                }
                None => self.excuse(
                    is_optional,
                    Error::new(
                        state::UNKNOWN_TABLE,
                        format_args!("Unknown table '{}.{name}'", self.schema.database()),
                    ),
                )?,
            }
        }
        reader.cascades();
        Ok(())
    }

    fn mysql_drop_tables(&mut self, reader: &mut Reader, may_drop: fn(&Table) -> bool) -> Result<()> {
        let (is_optional, paths) = (reader.take("IF EXISTS"), reader.list(&mut Reader::path)?);
        reader.cascades();
        let mut names = Vec::new();
        for path in paths {
            let name = self.schema.name_of(&path)?;
            match self.schema.get(&name).filter(|table| may_drop(table)) {
                Some(table) => names.push(table.name.clone()),
                None => {
                    let message = format!("Unknown table '{}.{name}'", self.schema.database());
                    self.excuse(is_optional, Error::new(state::UNKNOWN_TABLE, message))?;
                }
            }
        }
        for name in &names {
            let mut children = self.schema.references_to(name).map(|(child, _)| &child.name);
            if let Some(child) =
                children.find(|child| !names.contains(child) && !self.modes.ignores_references)
            {
                return Err(depends(&self.schema, name, child));
            }
            if let Some(view) = self
                .views_on(name, None)
                .first()
                .filter(|_| !self.modes.ignores_references)
            {
                return Err(Error::unsupported(format_args!(
                    "dropping '{name}' before the view '{view}' that reads it"
                )));
            }
        }
        names.iter().for_each(|name| self.drop_sparing_references(name));
        self.schema
            .tables
            .retain(|_, table| !table.is_temporary || !names.contains(&table.name));
        Ok(())
    }

    fn mysql_truncate(&mut self, reader: &mut Reader) -> Result<()> {
        reader.take("TABLE");
        let table: Table = self.draft(self.schema.table(&reader.path()?)?)?.table;
        let child = self
            .schema
            .references_to(&table.name)
            .find(|it| it.0.name != table.name);
        if let Some((child, _)) = child.filter(|_| !self.modes.ignores_references) {
            let message = format_args!(
                "Cannot truncate a table referenced in a foreign key constraint of '{}'",
                child.name
            );
            return Err(Error::new(state::TRUNCATE_REFERENCED, message));
        }
        self.empty(&table);
        if table.has_sequence() {
            self.restart(&table, None);
        }
        Ok(())
    }
}
