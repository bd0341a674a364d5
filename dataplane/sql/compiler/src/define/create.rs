//! CREATE TABLE, INDEX, VIEW and SCHEMA.

use super::Persistence;
use super::columns::{Rest, collation, new_column};
use super::constraints::{Constraint, check_keyed};
use super::{Change, Draft};
use crate::analyze::{Analyzer, Rows};
use crate::postgres::define::views::without_stars;
use crate::postgres::labels::label;
use crate::reader::{Reader, name_of, parts_of};
use crate::schema::Options;
use crate::schema::View;
use crate::schema::tokens::note;
use crate::schema::{Index, PUBLIC, Part, SearchKey, Table, no_column};
use crate::sql::quoted;
use orion_sql_types::{Base, Error, Result, state};
use sqlparser::ast::Expr;

/// Each is a B-tree, except a `gist` index on one geometry and those of pgvector. The method and the operator
/// class of any other index change no result.
const METHODS: [&str; 8] = [
    "btree", "hash", "gin", "gist", "spgist", "brin", "hnsw", "ivfflat",
];

fn name_columns(rows: &mut Rows, names: &[String]) -> Result<()> {
    if names.len() > rows.items.len() || rows.items.is_empty() {
        return Err(Error::new(
            state::SYNTAX_ERROR,
            "the list of names does not fit the columns of the query",
        ));
    }
    rows.items
        .iter_mut()
        .zip(names)
        .for_each(|(item, name)| item.name.clone_from(name));
    Ok(())
}

/// Gives each repeated label of an index a number, as in `expr1`.
fn numbered(labels: &[String]) -> Vec<String> {
    let label =
        |(at, label): (usize, &String)| match labels[..at].iter().filter(|other| *other == label).count() {
            0 => label.clone(),
            count => format!("{label}{count}"),
        };
    labels.iter().enumerate().map(label).collect()
}

/// Reads the parameters of storage, such as a fill factor, if the words of `start` come next.
pub(crate) fn parameters(reader: &mut Reader, start: &str) -> Result<String> {
    if !reader.take(start) {
        return Ok(String::new());
    }
    let all = reader.list(&mut |reader| {
        let name = reader.path()?.join(".");
        Ok(format!(
            "{name}={}",
            reader
                .take("=")
                .then(|| reader.constant())
                .transpose()?
                .unwrap_or("true".to_owned())
        ))
    })?;
    reader.expect(")").map(|()| all.join(","))
}

impl Change<'_> {
    pub(crate) fn create_table(
        &mut self,
        reader: &mut Reader,
        analyzer: &mut Analyzer<'_>,
        persistence: Persistence,
    ) -> Result<&'static str> {
        let is_temporary = persistence == Persistence::Temporary;
        let is_optional = reader.take("IF NOT EXISTS");
        let name = match reader.path()? {
            path if is_temporary && path.len() == 1 => path[0].clone(),
            path => self.schema.new_name_of(&path)?,
        };
        if let Err(error) = self.check_free(&name, is_temporary) {
            self.excuse(is_optional, error)?;
            let tag = if reader.sees("AS") {
                "CREATE TABLE AS"
            } else {
                "CREATE TABLE"
            };
            reader.rest();
            return Ok(tag);
        }
        let mut draft = Draft {
            table: Table {
                name,
                is_temporary,
                ..Table::default()
            },
            ..Draft::default()
        };
        draft.table.extras.is_unlogged = persistence == Persistence::Unlogged;
        let start = reader.parser.index();
        if let Ok(names) = reader.names()
            && reader.take("AS")
        {
            return self.create_from_query(reader, analyzer, draft, &names);
        }
        reader.return_to(start);
        if reader.sees("( )") {
            return Err(Error::unsupported("a table without columns"));
        }
        let (mut rests, mut constraints) = (Vec::new(), Vec::new());
        reader.expect("(")?;
        reader.list(&mut |reader| {
            if Constraint::starts(reader) {
                constraints.push(Constraint::read_named(reader)?);
                return Ok(());
            }
            let (column, mut rest) = self.column(reader)?;
            constraints.append(&mut rest.constraints);
            rests.push(rest);
            Change::push_column(&mut draft, column)
        })?;
        reader.expect(")")?;
        draft.table.extras.parameters = parameters(reader, "WITH (")?;
        reader.take("ON COMMIT PRESERVE ROWS");
        if rests.is_empty() {
            return Err(Error::unsupported("a table without columns"));
        }
        self.complete(&mut draft, rests, constraints)?;
        let table = draft.table.clone();
        self.create(draft)?;
        if table.start() != 1 {
            self.restart(&table, None);
        }
        Ok("CREATE TABLE")
    }

    /// Applies what the last columns of a draft have beyond their own clauses.
    pub(crate) fn complete(
        &mut self,
        draft: &mut Draft,
        rests: Vec<Rest>,
        mut constraints: Vec<Constraint>,
    ) -> Result<()> {
        let first = draft.table.columns.len() - rests.len();
        for (position, rest) in (first..).zip(&rests) {
            if let Some((numbering, options)) = &rest.numbering {
                self.number_column(draft, position, *numbering, options)?;
            }
        }
        if draft.table.columns[first..]
            .iter()
            .any(|column| column.numbering.is_some())
        {
            self.set_primary(draft, self.primary_of(draft))?;
        }
        for (position, rest) in (first..).zip(&rests) {
            rest.generated
                .as_ref()
                .map(|expr| self.set_generated(draft, position, expr))
                .transpose()?;
        }
        constraints.sort_by_key(Constraint::is_foreign);
        constraints
            .into_iter()
            .try_for_each(|constraint| self.constrain(draft, constraint))
    }

    fn create_from_query(
        &mut self,
        reader: &mut Reader,
        analyzer: &mut Analyzer<'_>,
        mut draft: Draft,
        names: &[String],
    ) -> Result<&'static str> {
        let rows = analyzer.query(&*reader.query()?)?;
        let mut rows = analyzer.settle_rows(rows)?;
        name_columns(&mut rows, names)?;
        for item in &rows.items {
            Change::push_column(&mut draft, new_column(&item.name, item.value.ty)?)?;
        }
        let table = draft.table.clone();
        self.create(draft)?;
        if reader.take_any(&["WITH NO DATA", "WITH DATA"]) == Some("WITH NO DATA") {
            return Ok("CREATE TABLE AS");
        }
        if self.schema.get(&table.name).is_some_and(|it| it.is_temporary) && rows.to_sql().reads(&table.name)
        {
            return Err(Error::unsupported(
                "a temporary copy of a table under its own name",
            ));
        }
        let source = analyzer.inserted_rows(&table, &mut Vec::new(), rows, false)?;
        self.steps.push(format!(
            "{}INSERT INTO {} {source}",
            analyzer.catalog_clause(),
            quoted(&table.name)
        ));
        Ok("SELECT")
    }

    pub(crate) fn create_index(&mut self, reader: &mut Reader, is_unique: bool) -> Result<&'static str> {
        reader.take("CONCURRENTLY");
        let is_optional = reader.take("IF NOT EXISTS");
        let name = (!reader.sees("ON")).then(|| reader.name()).transpose()?;
        reader.expect("ON")?;
        reader.take("ONLY");
        let mut draft = self.draft(self.schema.table(&reader.path()?)?)?;
        let name_of_method = reader.take("USING").then(|| reader.name()).transpose()?;
        let method = (name_of_method.as_ref()).map(|name| METHODS.into_iter().find(|method| method == name));
        if let (Some(None), Some(name)) = (method, &name_of_method) {
            return Err(Error::unsupported(format_args!("the index method {name}")));
        }
        reader.expect("(")?;
        let mut options = Options {
            method: method
                .flatten()
                .filter(|method| *method != "btree")
                .unwrap_or_default()
                .to_owned(),
            ..Options::default()
        };
        let mut positions = 0..;
        let (mut parts, labels): (Vec<Part>, Vec<String>) = reader
            .list(&mut |reader| {
                self.index_item(reader, &draft.table, &mut options, positions.next().unwrap_or(0))
            })?
            .into_iter()
            .unzip();
        reader.expect(")")?;
        if let (Some(Some("gist" | "spgist")), [only]) = (method, &mut parts[..])
            && let Some(position) = only.column().and_then(|name| draft.table.position(&name))
            && draft.table.columns[position]
                .ty
                .scalar()
                .is_some_and(Base::is_shape)
        {
            let key = crate::reader::read(&format!("spatial_idx({})", only.sql), Reader::expr)?;
            *only = self.index_part(&draft.table, &key)?;
        } else {
            // These serve operators that a B-tree cannot.
            options.is_empty = matches!(
                options.method.as_str(),
                "gin" | "gist" | "spgist" | "hnsw" | "ivfflat"
            ) && !is_unique;
        }
        if reader.take("INCLUDE") {
            options.included = super::constraints::spelled(&draft.table, &reader.names()?)?;
        }
        reader.take("NULLS DISTINCT");
        options.remark = parameters(reader, "WITH (")?;
        if matches!(method, Some(Some("hnsw" | "ivfflat")))
            && let Some(key) = self.vector_key(&draft.table, &parts, &options, is_unique)?
        {
            (parts, options) = (vec![key], Options::default());
        }
        let predicate = reader.take("WHERE").then(|| reader.expr()).transpose()?;
        let predicate = predicate.map(|expr| {
            let sql = self.analyzer(Some(&draft.table))?.condition(&expr, "WHERE")?;
            Ok(Part {
                sql: sql.to_string(),
                source: Some(self.source(&expr, Some(&draft.table))),
                is_descending: false,
            })
        });
        let predicate: Option<Result<Part>> = predicate;
        if is_unique {
            check_keyed(
                &draft.table,
                &parts.iter().filter_map(Part::column).collect::<Vec<_>>(),
            )?;
        }
        let table = draft.table.name.clone();
        let name = self.schema.beside(
            &table,
            &name.map_or_else(|| self.name_for(&draft, None, &numbered(&labels), "idx"), Ok)?,
        );
        let index = Index {
            name,
            table,
            is_unique,
            parts,
            options: Options {
                is_empty: options.is_empty && predicate.is_none(),
                ..options
            },
            predicate: predicate.transpose()?,
            ..Index::default()
        };
        match self.check_free(&index.name, false) {
            Err(error) => self.excuse(is_optional, error)?,
            Ok(()) => {
                draft.indexes.push(index);
                self.redefine(draft)?;
            }
        }
        Ok("CREATE INDEX")
    }

    /// Checks an index of pgvector, and returns its key. An index without one only appears in the catalog, and
    /// its searches are exact.
    fn vector_key(
        &self,
        table: &Table,
        parts: &[Part],
        options: &Options,
        is_unique: bool,
    ) -> Result<Option<Part>> {
        let method = &options.method;
        let ([part], false, []) = (parts, is_unique, &options.included[..]) else {
            return Err(Error::unsupported(format_args!(
                "a unique {method} index, or one with several columns,"
            )));
        };
        self.is_recent.set(true);
        let column = part.column().and_then(|name| table.position(&name));
        let Some(column) = column.map(|position| &table.columns[position]) else {
            return Ok(None);
        };
        let mut options = options.clone();
        if method == "ivfflat" && column.ty.is(Base::Vector) {
            options.classes.entry(0).or_insert("vector_l2_ops".to_owned());
        }
        let distances: &[&str] = match column.ty.scalar() {
            Some(Base::Bit) => &["hamming", "jaccard"],
            Some(base) if base.is_vector() => &["l2", "ip", "cosine", "l1"],
            _ => &[],
        };
        let name = column.ty.catalog_name();
        let classes = Vec::from_iter(distances.iter().map(|distance| format!("{name}_{distance}_ops")));
        if !options
            .classes
            .get(&0)
            .is_some_and(|class| classes.contains(class))
        {
            let message = format_args!(
                "a {method} index needs a column of vectors and an operator class for its type, such as vector_cosine_ops"
            );
            return Err(Error::new(state::UNDEFINED_OBJECT, message));
        }
        if column.ty.modifier < 0 {
            return Err(Error::new(
                state::INVALID_PARAMETER_VALUE,
                "column does not have dimensions",
            ));
        }
        Ok(SearchKey::vector_part(&column.name, column.ty, &options).filter(|_| !table.is_temporary))
    }

    /// Reads a column or an expression of an index, and returns it with its part of a default name.
    fn index_item(
        &self,
        reader: &mut Reader,
        table: &Table,
        options: &mut Options,
        position: usize,
    ) -> Result<(Part, String)> {
        let mut expr = reader.expr()?;
        let mut named = collation(reader)?;
        if let Expr::Collate {
            expr: inner,
            collation,
        } = &expr
            && let Some(name @ ("C" | "POSIX")) = parts_of(collation).last().map(String::as_str)
        {
            named = Some(name.to_owned());
            expr = (**inner).clone();
        }
        options.collations.extend(named.map(|name| (position, name)));
        while let Expr::Nested(inner) = expr {
            expr = *inner;
        }
        if !["ASC", "DESC", "NULLS", ",", ")"]
            .iter()
            .any(|word| reader.sees(word))
        {
            options
                .classes
                .insert(position, reader.path()?.pop().unwrap_or_default());
        }
        let is_descending = reader.take_any(&["ASC", "DESC"]) == Some("DESC");
        if reader
            .take_any(&["NULLS FIRST", "NULLS LAST"])
            .is_some_and(|nulls| nulls.ends_with("FIRST") != is_descending)
        {
            options.reversed_nulls.push(position);
        }
        let (part, label) = match &expr {
            Expr::Identifier(name) => {
                let name = name_of(name);
                (
                    Part::of_column(
                        &table.columns[table.position(&name).ok_or_else(|| no_column(table, &name))?].name,
                    ),
                    name,
                )
            }
            _ => (
                self.index_part(table, &expr)?,
                label(&expr).replace("?column?", "expr"),
            ),
        };
        Ok((
            Part {
                is_descending,
                ..part
            },
            label,
        ))
    }

    pub(crate) fn index_part(&self, table: &Table, expr: &Expr) -> Result<Part> {
        let sql = self.analyzer(Some(table))?.index_key(expr)?;
        Ok(Part {
            sql: sql.to_string(),
            source: Some(self.source(expr, Some(table))),
            is_descending: false,
        })
    }

    pub(crate) fn create_view(&mut self, reader: &mut Reader, replaces: bool) -> Result<&'static str> {
        let (name, names) = (self.schema.new_name_of(&reader.path()?)?, reader.names()?);
        let options = parameters(reader, "WITH (")?;
        reader.expect("AS")?;
        let (query, mut analyzer) = (reader.query()?, self.analyzer(None)?);
        let rows = analyzer.query(&query)?;
        let mut rows = analyzer.settle_rows(rows)?;
        name_columns(&mut rows, &names)?;
        let mut draft = Draft {
            table: Table {
                name: name.clone(),
                ..Table::default()
            },
            ..Draft::default()
        };
        for item in &rows.items {
            Change::push_column(&mut draft, new_column(&item.name, item.value.ty)?)?;
            self.is_recent.update(|is| is || item.value.ty.is_recent());
        }
        let zone = analyzer.uses_zone.then(|| self.zone.name().to_owned());
        let sql = analyzer.statement_of(rows);
        let source = self.source(&without_stars(&self.schema, &query), None);
        match self
            .schema
            .get(&name)
            .filter(|old| replaces && old.view.is_some())
        {
            None => self.check_free(&name, false)?,
            Some(old) => {
                let kept = draft
                    .table
                    .columns
                    .iter()
                    .zip(&old.columns)
                    .filter(|(new, old)| new.name == old.name && (new.ty == old.ty || !old.is_own));
                if kept.count() < old.columns.len()
                    || self.views_on(&name, None).iter().any(|view| sql.reads(view))
                {
                    let message = "a view can only gain columns at its end, and cannot use itself";
                    return Err(Error::new(state::INVALID_TABLE_DEFINITION, message));
                }
                self.step("DROP VIEW", &name, "");
            }
        }
        draft.table.view = Some(View {
            query: sql.to_string(),
            source: Some(source),
            zone,
            ..View::default()
        });
        self.steps.push(draft.table.view_sql());
        // Without the view in the copy, its comments would count as those of a dropped one.
        self.schema.insert(draft.table);
        self.set_comment(&name, "parameters".to_owned(), Some(options));
        Ok("CREATE VIEW")
    }

    pub(crate) fn create_schema(&mut self, reader: &mut Reader) -> Result<&'static str> {
        let (is_optional, name) = (reader.take("IF NOT EXISTS"), reader.name()?);
        reader.take("AUTHORIZATION").then(|| reader.name()).transpose()?;
        let prefix = format!("{name}.");
        if name.contains('.') || name.starts_with("pg_") || name == "information_schema" {
            return Err(Error::unsupported(format_args!(
                "the name \"{name}\" for a schema"
            )));
        }
        match self.schema.namespaces.contains_key(&name) {
            true => self.excuse(
                is_optional,
                Error::new(
                    state::DUPLICATE_SCHEMA,
                    format_args!("schema \"{name}\" already exists"),
                ),
            )?,
            // DROP SCHEMA only empties this one.
            false if name == PUBLIC => {}
            false => self.step(
                "CREATE VIEW",
                &prefix,
                &format!("({} c1) AS {} SELECT NULL", note("text"), note("a schema")),
            ),
        }
        Ok("CREATE SCHEMA")
    }
}
