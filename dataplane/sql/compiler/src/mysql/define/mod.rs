//! Changes of the schema in MySQL's dialect. They make the same drafts as PostgreSQL's.

mod alter;
mod columns;
mod keys;

pub(crate) use columns::collated;

use crate::analyze::{Analyzer, Rows};
use crate::define::drop::depends;
use crate::define::{Change, Draft, Handler};
use crate::mysql::DEFINITION as TAG;
use crate::mysql::definitions::key_name;
use crate::reader::Reader;
use crate::schema::tokens::note;
use crate::schema::{Extras, Table};
use crate::sql::{list, quoted};
use crate::{Counting, Effect};
use orion_sql_types::mysql::{Class, Name};
use orion_sql_types::{Error, Result, state};

/// The options of a table that concern only MySQL's storage.
#[rustfmt::skip]
const STORAGE_OPTIONS: [&str; 12] = [
    "ENGINE", "ROW_FORMAT", "KEY_BLOCK_SIZE", "AVG_ROW_LENGTH", "MAX_ROWS", "MIN_ROWS", "CHECKSUM", "PAGE_CHECKSUM",
    "PACK_KEYS", "DELAY_KEY_WRITE", "STATS_PERSISTENT", "STATS_AUTO_RECALC",
];

pub(crate) const HANDLERS: &[(&str, Handler)] = &[
    ("CREATE TABLE", |it, reader, analyzer| {
        it.mysql_create(reader, analyzer).map(|()| TAG)
    }),
    ("CREATE INDEX", |it, reader, _| {
        it.mysql_create_index(reader, "KEY").map(|()| TAG)
    }),
    ("CREATE UNIQUE INDEX", |it, reader, _| {
        it.mysql_create_index(reader, "UNIQUE").map(|()| TAG)
    }),
    ("CREATE TEMPORARY", |_, _, _| {
        Err(Error::unsupported("a temporary table"))
    }),
    ("CREATE", |it, reader, analyzer| {
        it.mysql_create_view(reader, analyzer.source).map(|()| TAG)
    }),
    ("ALTER TABLE", |it, reader, _| it.mysql_alter(reader)),
    ("RENAME TABLE", |it, reader, _| {
        reader.list(&mut |reader| it.mysql_rename_to(reader)).map(|_| TAG)
    }),
    ("DROP TABLE", |it, reader, _| {
        it.mysql_drop_tables(reader).map(|()| TAG)
    }),
    ("DROP VIEW", |it, reader, _| {
        it.drop_tables(reader, true).map(|_| TAG)
    }),
    ("DROP INDEX", |it, reader, _| {
        it.mysql_drop_index_on(reader).map(|()| TAG)
    }),
    ("TRUNCATE", |it, reader, _| {
        it.mysql_truncate(reader).map(|()| TAG)
    }),
];

/// What follows the columns of a table.
#[derive(Default)]
struct Options {
    first_number: Option<u64>,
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
        "CHARACTER SET" | "CHARSET" => columns::check_character_set(&value)?,
        "COLLATE" => extras.is_caseless = collated(Class::Text.ty(), &value)?.traits.is_caseless,
        "COMMENT" => extras.comment = value,
        "AUTO_INCREMENT" => {
            options.first_number = value.parse().ok().filter(|it| (1..=i64::MAX as u64).contains(it))
        }
        _ => {}
    }
    Ok(true)
}

/// Gives a draft the columns of a query.
fn add_columns(draft: &mut Draft, rows: &Rows, names: &[String]) -> Result<()> {
    if !names.is_empty() && names.len() != rows.items.len() {
        return Err(Error::new(
            state::SYNTAX_ERROR,
            "the list of names does not fit the columns of the query",
        ));
    }
    for (index, item) in rows.items.iter().enumerate() {
        let mut ty = item.value.ty;
        let name = Some(ty.mysql_name())
            .filter(|it| *it != Name::Enum)
            .unwrap_or(Name::LongText);
        if ty.class() == Class::Other || (name == Name::Decimal && ty.places().is_none()) {
            return Err(Error::unsupported(format_args!(
                "the column '{}' without a CAST",
                item.name
            )));
        }
        // The members of an `enum` are not known here, and only a view can do without them.
        ty.traits.name = Some(if draft.table.view.is_some() {
            ty.mysql_name()
        } else {
            name
        });
        (ty.base, ty.traits.is_collated) = (name.ty().base, false);
        ty.traits.is_coercible &= draft.table.view.is_some();
        Change::push_column(
            draft,
            columns::new_column(names.get(index).unwrap_or(&item.name), ty)?,
        )?;
    }
    Ok(())
}

impl Change<'_> {
    fn mysql_create(&mut self, reader: &mut Reader, analyzer: &mut Analyzer<'_>) -> Result<()> {
        let is_optional = reader.take("IF NOT EXISTS");
        let mut draft = Draft::default();
        draft.table.name = self.schema.name_of(&reader.path()?)?;
        draft.table.extras.is_caseless = true;
        if self.check_free(&draft.table.name, false).is_err() {
            reader.rest();
            let message = format_args!("Table '{}' already exists", draft.table.name);
            return self.excuse(is_optional, Error::new(state::DUPLICATE_TABLE, message));
        }
        if reader.take("LIKE") {
            return self.mysql_create_like(reader, draft.table.name);
        }
        if reader.take("AS") || reader.sees("SELECT") {
            analyzer.note_effect(Effect::Writes);
            let rows = analyzer.query(&*reader.query()?)?;
            add_columns(&mut draft, &rows, &[])?;
            let (table, source) = (
                draft.table.clone(),
                analyzer.inserted_rows(&draft.table, &mut Vec::new(), rows, true)?,
            );
            self.create(draft)?;
            self.steps.push(format!(
                "{}INSERT INTO {} {source}",
                analyzer.catalog_clause(),
                quoted(&table.name)
            ));
            analyzer.plan.counting = Counting::Rows;
            return Ok(());
        }
        let (mut columns, mut keys, mut options) = (Vec::new(), Vec::new(), Options::default());
        reader.expect("(")?;
        reader.list(&mut |reader| match keys::Key::starts(reader) {
            true => keys::Key::read(reader, None).map(|key| keys.push(key)),
            false => columns::Definition::read(reader, &mut keys).map(|column| columns.push(column)),
        })?;
        reader.expect(")")?;
        while option(reader, &mut draft.table.extras, &mut options)? || reader.take(",") {}
        for definition in &columns {
            let column = self.mysql_column(&draft.table, definition)?;
            Change::push_column(&mut draft, column)?;
        }
        self.mysql_complete(&mut draft, &columns, keys)?;
        let table = draft.table.clone();
        self.create(draft)?;
        if options.first_number.is_some() && table.has_sequence() {
            self.restart(&table, options.first_number);
        }
        Ok(())
    }

    fn mysql_create_like(&mut self, reader: &mut Reader, name: String) -> Result<()> {
        let mut draft = self.mysql_draft(&reader.path()?)?;
        draft.table.name = name;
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

    fn mysql_create_view(&mut self, reader: &mut Reader, source: &str) -> Result<()> {
        let replaces = reader.take("OR REPLACE");
        // The token decides what a client may read, so a view's definer is ignored.
        while let Some(words) = reader.take_any(&["ALGORITHM =", "DEFINER =", "SQL SECURITY"]) {
            reader.skip()?;
            if words == "DEFINER =" && !reader.sees("SQL") && !reader.sees("VIEW") {
                reader.skip()?;
            }
        }
        if !reader.take("VIEW") {
            return Err(Error::unsupported(format_args!(
                "CREATE {}",
                reader.name()?.to_ascii_uppercase()
            )));
        }
        let (name, names) = (self.schema.name_of(&reader.path()?)?, reader.names()?);
        reader.expect("AS")?;
        let ((query, text), mut analyzer) = (reader.spelled(Reader::query)?, self.analyzer(None)?);
        analyzer.source = source;
        let (rows, mut draft) = (analyzer.query(&query)?, Draft::default());
        draft.table.view = Some(Default::default());
        add_columns(&mut draft, &rows, &names)?;
        let sql = analyzer.statement_of(rows);
        match self
            .schema
            .get(&name)
            .filter(|old| replaces && old.view.is_some())
        {
            None => self.check_free(&name, false)?,
            Some(old) if let Some(view) = self.views_on(&old.name, None).first() => {
                return Err(depends(&self.schema, &name, view));
            }
            Some(old) if sql.reads(&old.name) => {
                return Err(depends(&self.schema, &name, &name));
            }
            Some(_) => self.step("DROP VIEW", &name, ""),
        }
        let columns = draft
            .table
            .columns
            .iter()
            .map(|it| format!("{} {}", note(&it.ty.to_string()), quoted(&it.name)));
        let coercible = draft.table.coercible_note();
        self.step(
            "CREATE VIEW",
            &name,
            &format!("{coercible}({}) AS {} {sql}", list(columns), note(&text)),
        );
        Ok(())
    }

    fn mysql_drop_tables(&mut self, reader: &mut Reader) -> Result<()> {
        let (is_optional, paths) = (reader.take("IF EXISTS"), reader.list(&mut Reader::path)?);
        reader.cascades();
        let mut names = Vec::new();
        for path in paths {
            let name = self.schema.name_of(&path)?;
            match self.schema.get(&name).filter(|it| it.view.is_none()) {
                Some(table) => names.push(table.name.clone()),
                None => {
                    let message = format!("Unknown table '{}.{name}'", self.schema.database());
                    self.excuse(is_optional, Error::new(state::UNKNOWN_TABLE, message))?;
                }
            }
        }
        for name in &names {
            let children = self.schema.references_to(name).map(|it| it.0.name.clone());
            let mut dependents = children
                .chain(self.views_on(name, None))
                .filter(|it| !names.contains(it));
            if let Some(dependent) = dependents.next().filter(|_| !self.modes.ignores_references) {
                return Err(depends(&self.schema, name, &dependent));
            }
        }
        names.iter().for_each(|name| self.drop_sparing_references(name));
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
        self.step("DELETE FROM", &table.name, "");
        if table.has_sequence() {
            self.restart(&table, None);
        }
        Ok(())
    }
}
