//! Keys and checks.
//!
//! SQLite can replace the definition of a column in place, and can create and drop an index. So a check and a
//! foreign key of one column become clauses of a column, and a unique constraint becomes an index.
//!
//! Only SQLite's rowid numbers its rows. A numbered column is therefore always SQLite's primary key, and
//! another primary key of that table becomes an index.

use super::columns::require;
use super::{Change, Draft};
use crate::reader::{self, Reader};
use crate::schema::tokens::{note, words};
use crate::schema::{ACTIONS, Clause, Index, PRIVATE, Role, Rule, Table, new_name, no_column};
use crate::sql::{names, quoted};
use orion_sql_types::{Base, Error, Result, Type, state};
use sqlparser::ast::Expr;

pub(crate) struct Constraint {
    pub name: Option<String>,
    pub columns: Vec<String>,
    pub kind: Kind,
}

pub(crate) enum Kind {
    Primary,
    Unique,
    Check(Box<Expr>),
    /// The table, its columns, and the actions and the timing in SQLite's dialect.
    Foreign(Vec<String>, Vec<String>, String),
}

impl Constraint {
    pub fn starts(reader: &Reader) -> bool {
        [
            "CONSTRAINT",
            "PRIMARY KEY",
            "UNIQUE",
            "CHECK",
            "FOREIGN KEY",
            "EXCLUDE USING",
            "EXCLUDE (",
            "LIKE",
            "NOT NULL",
        ]
        .iter()
        .any(|it| reader.sees(it))
    }

    pub fn read_named(reader: &mut Reader) -> Result<Constraint> {
        let name = reader.take("CONSTRAINT").then(|| reader.name()).transpose()?;
        Constraint::read(reader, name, None)
    }

    /// Reads a constraint of a column, or of the table.
    pub fn read(reader: &mut Reader, name: Option<String>, column: Option<&str>) -> Result<Constraint> {
        let foreign = if column.is_some() {
            "REFERENCES"
        } else {
            "FOREIGN KEY"
        };
        let word = reader
            .take_any(&["PRIMARY KEY", "UNIQUE", "CHECK", foreign])
            .ok_or_else(|| reader.unexpected())?;
        reader.take("NULLS DISTINCT");
        let columns = match column {
            Some(column) => vec![column.to_owned()],
            None if word == "CHECK" => Vec::new(),
            None if reader.sees("(") => reader.names()?,
            None => return Err(reader.unexpected()),
        };
        let kind = match word {
            "PRIMARY KEY" => Kind::Primary,
            "UNIQUE" => Kind::Unique,
            "CHECK" => Kind::Check(Box::new(reader.parenthesized()?)),
            _ => {
                if column.is_none() {
                    reader.expect("REFERENCES")?;
                }
                let (table, columns, mut options) = (reader.path()?, reader.names()?, String::new());
                reader.take("MATCH SIMPLE");
                while let Some(event) = reader.take_any(&["ON DELETE", "ON UPDATE"]) {
                    let action = reader
                        .take_any(&ACTIONS.map(|it| it.0))
                        .ok_or_else(|| reader.unexpected())?;
                    options += &format!(" {event} {action}");
                }
                let is_deferrable = reader.take("DEFERRABLE");
                match reader.take("INITIALLY DEFERRED") {
                    true => options += " DEFERRABLE INITIALLY DEFERRED",
                    false if is_deferrable => options += " DEFERRABLE",
                    false => {}
                }
                Kind::Foreign(table, columns, options)
            }
        };
        while reader
            .take_any(&["NOT DEFERRABLE", "INITIALLY IMMEDIATE"])
            .is_some()
        {}
        if reader.sees("DEFERRABLE") {
            return Err(Error::unsupported(
                "DEFERRABLE for a constraint other than a foreign key",
            ));
        }
        Ok(Constraint { name, columns, kind })
    }

    /// A foreign key may refer to a key of the same statement, so it comes last.
    pub fn is_foreign(&self) -> bool {
        matches!(self.kind, Kind::Foreign(..))
    }
}

/// Whether SQLite compares stored values of these types as PostgreSQL does.
fn is_comparable(left: Type, right: Type) -> bool {
    let class = |ty: Type| match ty.base {
        base if base.is_integer() => Base::Int8,
        Base::Varchar | Base::Bpchar | Base::Citext => Base::Text,
        Base::Numeric => Base::Int8,
        base => base,
    };
    left.shape == right.shape
        && (left.base != Base::Enum || left == right)
        && (class(left) == class(right) || left.is(Base::Dynamic) || right.is(Base::Dynamic))
}

/// Adds a foreign key. `body` starts with REFERENCES.
pub(crate) fn add_reference(draft: &mut Draft, name: &str, columns: &[String], body: &str) {
    match (
        columns,
        columns.first().and_then(|name| draft.table.position(name)),
    ) {
        ([only], Some(position)) => {
            draft.table.columns[position]
                .clauses
                .push(Clause::parse(Some(name), body, Some(only)))
        }
        _ => draft.table.constraints.push(Clause::parse(
            Some(name),
            &format!("FOREIGN KEY ({}) {body}", names(columns)),
            None,
        )),
    }
}

/// The names as the table spells them.
pub(crate) fn spelled(table: &Table, names: &[String]) -> Result<Vec<String>> {
    let spelled = |name: &String| {
        Ok(
            table.columns[table.position(name).ok_or_else(|| no_column(table, name))?]
                .name
                .clone(),
        )
    };
    names.iter().map(spelled).collect()
}

impl Change<'_> {
    /// The names of a draft's constraints and indexes.
    fn taken_names(&self, draft: &Draft) -> Vec<String> {
        let indexes = draft
            .indexes
            .iter()
            .map(|index| self.schema.split(&index.name).1.to_owned());
        self.schema
            .constraints(&draft.table)
            .into_iter()
            .map(|it| it.name)
            .chain(indexes)
            .collect()
    }

    /// The given name, or the one that PostgreSQL would choose.
    pub(crate) fn name_for(
        &self,
        draft: &Draft,
        given: Option<String>,
        columns: &[String],
        suffix: &str,
    ) -> Result<String> {
        let (taken, table) = (self.taken_names(draft), &draft.table.name);
        let is_taken = |name: &str| {
            taken.iter().any(|it| it == name)
                || self.check_free(&self.schema.beside(table, name), false).is_err()
        };
        match given {
            Some(name) if taken.contains(&name) => Err(Error::new(
                state::DUPLICATE_OBJECT,
                format_args!("constraint \"{name}\" for relation \"{table}\" already exists"),
            )),
            Some(name) if name.starts_with(PRIVATE) => Err(Error::unsupported(format_args!(
                "a name that starts with {PRIVATE}"
            ))),
            Some(name) => Ok(name),
            None => Ok(new_name(self.schema.split(table).1, columns, suffix, &is_taken)),
        }
    }

    pub(crate) fn constrain(
        &self,
        draft: &mut Draft,
        Constraint { name, columns, kind }: Constraint,
    ) -> Result<()> {
        let columns = spelled(&draft.table, &columns)?;
        match kind {
            Kind::Check(expr) => {
                let sql = self.check_body(&draft.table, &expr)?;
                let used = draft
                    .table
                    .columns
                    .iter()
                    .filter(|column| words(&sql).contains(&column.name.to_ascii_lowercase()));
                let used: Vec<String> = used.map(|column| column.name.clone()).collect();
                let name = self.name_for(draft, name, if used.len() == 1 { &used } else { &[] }, "check")?;
                let position = used
                    .first()
                    .and_then(|name| draft.table.position(name))
                    .unwrap_or(0);
                let column = &mut draft.table.columns[position];
                column
                    .clauses
                    .push(Clause::parse(Some(&name), &sql, Some(&column.name)));
            }
            Kind::Unique => {
                check_keyed(&draft.table, &columns)?;
                let name = self
                    .schema
                    .beside(&draft.table.name, &self.name_for(draft, name, &columns, "key")?);
                draft
                    .indexes
                    .push(Index::of_key(&name, &draft.table.name, Role::Unique, &columns));
            }
            Kind::Primary => {
                if self.primary_of(draft).is_some() {
                    let message = format_args!(
                        "multiple primary keys for table \"{}\" are not allowed",
                        draft.table.name
                    );
                    return Err(Error::new(state::INVALID_TABLE_DEFINITION, message));
                }
                check_keyed(&draft.table, &columns)?;
                draft
                    .table
                    .columns
                    .iter_mut()
                    .filter(|column| columns.contains(&column.name))
                    .for_each(require);
                let name = self.name_for(draft, name, &[], "pkey")?;
                self.set_primary(draft, Some((name, columns)))?;
            }
            Kind::Foreign(path, referenced, options) => {
                let is_own = self.schema.name_of(&path)? == draft.table.name;
                let parent = if is_own {
                    draft.clone()
                } else {
                    self.draft(self.schema.table(&path)?)?
                };
                let referenced = self.referenced(&parent, &referenced, &draft.table, &columns)?;
                let name = self.name_for(draft, name, &columns, "fkey")?;
                let body = format!(
                    "REFERENCES {} ({}){options}",
                    quoted(&parent.table.name),
                    names(&referenced)
                );
                add_reference(draft, &name, &columns, &body);
            }
        }
        Ok(())
    }

    pub(crate) fn check_body(&self, table: &Table, expr: &Expr) -> Result<String> {
        Ok(format!(
            "CHECK {} ({})",
            note(&self.source(expr, Some(table))),
            self.analyzer(Some(table))?.condition(expr, "CHECK")?
        ))
    }

    /// Translates the checks, generated columns and indexes that use a column again, after its type has
    /// changed.
    pub(crate) fn translate_again(&self, draft: &mut Draft, name: &str) -> Result<()> {
        let table = draft.table.clone();
        let parse = |source: &str| reader::read(source, Reader::expr);
        for (position, column) in table.columns.iter().enumerate() {
            for (index, clause) in column
                .clauses
                .iter()
                .enumerate()
                .filter(|(_, clause)| clause.mentions(name))
            {
                match (&clause.rule, &clause.source) {
                    (Rule::Check, Some(source)) => {
                        let body = self.check_body(&table, &parse(source)?)?;
                        draft.table.columns[position].clauses[index] =
                            Clause::parse(clause.name.as_deref(), &body, Some(&column.name));
                    }
                    (Rule::Generated, _) => {
                        return Err(Error::unsupported(
                            "a new type for a column that a generated column uses",
                        ));
                    }
                    _ => {}
                }
            }
        }
        for index in draft.indexes.iter_mut().filter(|index| index.mentions(name)) {
            for part in index.parts.iter_mut().chain(&mut index.predicate) {
                if let Some(source) = &part.source {
                    part.sql = self.index_part(&table, &parse(source)?)?.sql;
                }
            }
        }
        Ok(())
    }

    /// Checks the columns that a foreign key refers to, and returns them.
    fn referenced(
        &self,
        parent: &Draft,
        given: &[String],
        child: &Table,
        columns: &[String],
    ) -> Result<Vec<String>> {
        let invalid = |state, why: &str| {
            Err(Error::new(
                state,
                format_args!("the foreign key to \"{}\" {why}", parent.table.name),
            ))
        };
        let referenced = match self.primary_of(parent) {
            Some((_, key)) if given.is_empty() => spelled(&parent.table, &key)?,
            _ => spelled(&parent.table, given)?,
        };
        let is_key = |clause: &Clause| {
            matches!(clause.rule, Rule::Primary | Rule::Unique)
                && Index::of_key("", "", Role::Unique, &clause.columns).is_key_of(&referenced)
        };
        if !parent.table.clauses().any(is_key)
            && !parent.indexes.iter().any(|index| index.is_key_of(&referenced))
        {
            return invalid(
                state::INVALID_FOREIGN_KEY,
                "does not refer to a primary key or a unique constraint",
            );
        }
        if referenced.len() != columns.len() {
            return invalid(state::INVALID_FOREIGN_KEY, "has the wrong number of columns");
        }
        let ty = |table: &Table, name: &String| {
            table
                .position(name)
                .map_or(Base::Dynamic.ty(), |at| table.columns[at].ty)
        };
        match columns
            .iter()
            .zip(&referenced)
            .all(|(own, other)| is_comparable(ty(child, own), ty(&parent.table, other)))
        {
            true => Ok(referenced),
            false => invalid(state::DATATYPE_MISMATCH, "has columns of other types"),
        }
    }

    pub(crate) fn primary_of(&self, draft: &Draft) -> Option<(String, Vec<String>)> {
        let index = draft.indexes.iter().find(|index| index.role == Role::Primary);
        let of_index =
            index.and_then(|index| Some((self.schema.split(&index.name).1.to_owned(), index.columns()?)));
        let own = self
            .schema
            .constraints(&draft.table)
            .into_iter()
            .find(|it| it.clause.rule == Rule::Primary);
        of_index.or(own.map(|it| (it.name, it.clause.columns.clone())))
    }

    /// Writes the primary key, and what a numbered column needs.
    pub(crate) fn set_primary(&self, draft: &mut Draft, key: Option<(String, Vec<String>)>) -> Result<()> {
        let table = &mut draft.table;
        table.retain_clauses(&|clause| clause.rule != Rule::Primary);
        draft.indexes.retain(|index| index.role != Role::Primary);
        let mut numbered = table
            .columns
            .iter()
            .filter(|column| column.numbering.is_some())
            .map(|column| column.name.clone());
        let (name, columns) = match (numbered.next(), key) {
            (None, None) => return Ok(()),
            (None, Some((name, columns))) => (name, names(&columns)),
            (Some(column), key) => {
                let name = match key {
                    Some((name, columns)) if columns == [column.clone()] => name,
                    other => {
                        let index = |(name, columns): (String, Vec<String>)| {
                            Index::of_key(
                                &self.schema.beside(&table.name, &name),
                                &table.name,
                                Role::Primary,
                                &columns,
                            )
                        };
                        draft.indexes.extend(other.map(index));
                        format!("{PRIVATE}: numbers")
                    }
                };
                (name, format!("{} AUTOINCREMENT", quoted(&column)))
            }
        };
        table.constraints.insert(
            0,
            Clause::parse(Some(&name), &format!("PRIMARY KEY ({columns})"), None),
        );
        Ok(())
    }
}

/// Fails unless equal values of these columns are stored alike.
pub(crate) fn check_keyed(table: &Table, columns: &[String]) -> Result<()> {
    let types = columns
        .iter()
        .filter_map(|name| Some(table.columns[table.position(name)?].ty));
    match types.into_iter().find(|ty| {
        matches!(ty.base, Base::Json | Base::Jsonb | Base::Interval)
            || (ty.is_array() && ty.base == Base::Numeric)
    }) {
        Some(ty) => Err(Error::unsupported(format_args!(
            "a unique key of type {}",
            ty.sql_name()
        ))),
        None => Ok(()),
    }
}
