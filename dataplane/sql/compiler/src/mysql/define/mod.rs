//! Changes of the schema in MySQL's dialect. They make the same drafts as PostgreSQL's.

mod alter;
mod columns;
mod keys;
mod triggers;

pub(crate) use columns::{collated, read_type};

use crate::analyze::{Analyzer, Rows};
use crate::analyze::{Origin, Typed};
use crate::define::drop::depends;
use crate::define::{Change, Draft, Handler};
use crate::mysql::DEFINITION as TAG;
use crate::mysql::definitions::key_name;
use crate::reader;
use crate::reader::Reader;
use crate::schema::tokens::note;
use crate::schema::{Clause, Column, Rule};
use crate::schema::{Extras, Table};
use crate::sql::{list, quoted};
use crate::{Counting, Effect};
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
    ("CREATE FULLTEXT INDEX", |change, reader, _| {
        change.mysql_create_index(reader, "FULLTEXT").map(|()| TAG)
    }),
    ("CREATE", |change, reader, _| {
        change.mysql_create_other(reader).map(|()| TAG)
    }),
    ("DROP TRIGGER", |change, reader, _| {
        change.mysql_drop_trigger(reader).map(|()| TAG)
    }),
    ("ALTER TABLE", |it, reader, _| it.mysql_alter(reader)),
    ("RENAME TABLE", |it, reader, _| {
        reader.list(&mut |reader| it.mysql_rename_to(reader)).map(|_| TAG)
    }),
    ("DROP TABLE", |it, reader, _| {
        it.mysql_drop_tables(reader).map(|()| TAG)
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
        "CHARACTER SET" | "CHARSET" => {
            columns::check_character_set(&value)?;
            extras.collation = columns::declared_collation(&value);
        }
        "COLLATE" => {
            extras.collation = columns::declared_collation(&value);
            extras.is_caseless =
                extras.collation != columns::BYTES && collated(Class::Text.ty(), &value)?.traits.is_caseless;
        }
        "COMMENT" => extras.comment = value,
        "AUTO_INCREMENT" => {
            options.first_number = value.parse().ok().filter(|it| (1..=i64::MAX as u64).contains(it))
        }
        _ => {}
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

/// Gives a draft the columns of a query.
fn add_columns(schema: &crate::Schema, draft: &mut Draft, rows: &Rows, names: &[String]) -> Result<()> {
    if !names.is_empty() && names.len() != rows.items.len() {
        return Err(Error::new(
            state::SYNTAX_ERROR,
            "the list of names does not fit the columns of the query",
        ));
    }
    for (index, item) in rows.items.iter().enumerate() {
        let own_name = names.get(index).unwrap_or(&item.name);
        if let (None, Some(source)) = (&draft.table.view, source_of(schema, &item.value)) {
            let mut column = Column {
                extras: source.extras.clone(),
                ..columns::new_column(own_name, source.ty)?
            };
            let default = source.clause(&Rule::Default).map(|clause| clause.body.as_str());
            let clauses = default
                .or(source.numbering.map(|_| "DEFAULT /*pg '0'*/ (0)"))
                .into_iter()
                .chain(item.value.is_never_null.then_some("NOT NULL"));
            column
                .clauses
                .extend(clauses.map(|body| Clause::parse(None, body, Some(own_name))));
            Change::push_column(draft, column)?;
            continue;
        }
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
        if let (Some(Value::Text(text)), None) = (
            item.value.value().filter(|_| ty.class() == Class::Text),
            &draft.table.view,
        ) && let Ok(width) = text.chars().count().try_into()
        {
            (ty.traits.name, ty.traits.width) = (Some(Name::Varchar), width);
        }
        let mut column = columns::new_column(own_name, ty)?;
        if item.value.is_never_null && draft.table.view.is_none() {
            crate::define::columns::require(&mut column);
        }
        Change::push_column(draft, column)?;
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
            add_columns(&self.schema, &mut draft, &rows, &[])?;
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
        self.translate_views_on(&table.name, 0)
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

    /// CREATE VIEW or CREATE TRIGGER.
    fn mysql_create_other(&mut self, reader: &mut Reader) -> Result<()> {
        let replaces = reader.take("OR REPLACE");
        // The token decides what a client may read, so a view's definer is ignored.
        while let Some(words) = reader.take_any(&["ALGORITHM =", "DEFINER =", "SQL SECURITY"]) {
            reader.skip()?;
            if words == "DEFINER =" && !reader.sees("SQL") && !reader.sees("VIEW") && !reader.sees("TRIGGER")
            {
                reader.skip()?;
            }
        }
        if reader.take("TRIGGER") {
            return self.mysql_create_trigger(reader);
        }
        if !reader.take("VIEW") {
            return Err(Error::unsupported(format_args!(
                "CREATE {}",
                reader.name()?.to_ascii_uppercase()
            )));
        }
        let (name, names) = (self.schema.name_of(&reader.path()?)?, reader.names()?);
        reader.expect("AS")?;
        let text = reader.spelled(Reader::query)?.1;
        if self
            .schema
            .get(&name)
            .is_none_or(|old| !replaces || old.view.is_none())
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
        add_columns(&self.schema, &mut draft, &rows, names)?;
        let sql = analyzer.statement_of(rows);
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
                    put => put?,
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
        self.empty(&table);
        if table.has_sequence() {
            self.restart(&table, None);
        }
        Ok(())
    }
}
