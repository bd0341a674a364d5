//! Keys, indexes and checks.
//!
//! The index `k` of the table `t` is SQLite's `t/k`. One that was only made for a foreign key is `t~/k`, and
//! goes when another can serve that key.

use crate::define::constraints::{Constraint, Kind, add_reference, spelled};
use crate::define::{Change, Draft};
use crate::mysql::definitions::{FULLTEXT, NGRAM};
use crate::mysql::definitions::{key_name, keys};
use crate::reader::Reader;
use crate::schema::Options;
use crate::schema::tokens::note;
use crate::schema::{ACTIONS, Clause, Index, Part, Role, Table};
use crate::sql::{names, quoted};
use crate::tree::Volatility;
use orion_sql_types::mysql::Class;
use orion_sql_types::{Error, Result, state};
use sqlparser::ast::Expr;

const IMPLICIT: &str = "~";

pub(crate) struct Key {
    name: Option<String>,
    parts: Vec<KeyPart>,
    rule: Rule,
    options: Options,
}

struct KeyPart {
    /// The name of a column, or the text of the expression.
    column: String,
    expr: Option<Expr>,
    prefix: Option<u32>,
    is_descending: bool,
}

enum Rule {
    Primary,
    Unique,
    Index,
    Fulltext,
    Check(Box<Expr>, String),
    /// The table, its columns, and the actions.
    Foreign(Vec<String>, Vec<String>, String),
}

impl KeyPart {
    fn of(column: &str) -> KeyPart {
        KeyPart {
            column: column.to_owned(),
            expr: None,
            prefix: None,
            is_descending: false,
        }
    }

    fn is_whole(&self, ty: orion_sql_types::Type) -> bool {
        self.prefix
            .is_none_or(|length| ty.traits.width > 0 && length >= ty.traits.width.into())
    }

    fn read(reader: &mut Reader) -> Result<KeyPart> {
        let (expr, column) = match reader.sees("(") {
            true => reader
                .spelled(Reader::parenthesized)
                .map(|(expr, text)| (Some(expr), text))?,
            false => (None, reader.name()?),
        };
        Ok(KeyPart {
            column,
            expr,
            prefix: reader
                .sees("(")
                .then(|| reader.parenthesized())
                .transpose()?
                .and_then(|length| length.to_string().parse().ok()),
            is_descending: reader.take_any(&["ASC", "DESC"]) == Some("DESC"),
        })
    }
}

/// Reads the options of an index, and returns its comment and its parser.
fn options(reader: &mut Reader) -> Result<Options> {
    let mut options = Options::default();
    while let Some(option) =
        reader.take_any(&["USING", "COMMENT", "KEY_BLOCK_SIZE =", "VISIBLE", "WITH PARSER"])
    {
        match option {
            "COMMENT" => options.remark = reader.constant()?,
            "WITH PARSER" => match reader.name()?.to_ascii_lowercase() {
                name if name == NGRAM => options.parser = name,
                name => return Err(Error::unsupported(format_args!("the parser '{name}'"))),
            },
            "VISIBLE" => {}
            _ => reader.skip()?,
        }
    }
    Ok(options)
}

fn parts(reader: &mut Reader) -> Result<Vec<KeyPart>> {
    options(reader)?;
    reader.expect("(")?;
    let parts = reader.list(&mut KeyPart::read)?;
    reader.expect(")").map(|()| parts)
}

impl Key {
    pub fn starts(reader: &Reader) -> bool {
        let words = [
            "CONSTRAINT",
            "PRIMARY",
            "UNIQUE",
            "KEY",
            "INDEX",
            "FOREIGN",
            "CHECK",
            "FULLTEXT",
            "SPATIAL",
        ];
        words.iter().any(|it| reader.sees(it))
    }

    pub fn unique(column: &str) -> Key {
        Key {
            name: None,
            parts: vec![KeyPart::of(column)],
            rule: Rule::Unique,
            options: Options::default(),
        }
    }

    /// Reads a key of the table, or one in the definition of `column`.
    pub fn read(reader: &mut Reader, column: Option<&str>) -> Result<Key> {
        let has_name = reader.take("CONSTRAINT") && !Key::starts(reader);
        let mut name = has_name.then(|| reader.name()).transpose()?;
        let foreign = if column.is_some() {
            "REFERENCES"
        } else {
            "FOREIGN KEY"
        };
        let words = [
            "PRIMARY KEY",
            "FULLTEXT KEY",
            "FULLTEXT INDEX",
            "FULLTEXT",
            "UNIQUE KEY",
            "UNIQUE INDEX",
            "UNIQUE",
            "KEY",
            "INDEX",
            "CHECK",
            foreign,
        ];
        let word = reader.take_any(&words).ok_or_else(|| reader.unexpected())?;
        let parts = match column {
            _ if word == "CHECK" => Vec::new(),
            Some(column) => vec![KeyPart::of(column)],
            None => {
                let own = (!reader.sees("(") && !reader.sees("USING"))
                    .then(|| reader.name())
                    .transpose()?;
                name = if word == foreign { name } else { own.or(name) };
                parts(reader)?
            }
        };
        let options = if column.is_none() {
            options(reader)?
        } else {
            Options::default()
        };
        let rule = match word {
            _ if word.starts_with("FULLTEXT") => Rule::Fulltext,
            "PRIMARY KEY" => Rule::Primary,
            "KEY" if column.is_some() => Rule::Primary,
            "KEY" | "INDEX" => Rule::Index,
            "CHECK" => {
                reader.expect("(")?;
                let (expr, text) = reader.spelled(Reader::expr)?;
                reader.expect(")")?;
                reader.take("ENFORCED");
                Rule::Check(Box::new(expr), text)
            }
            _ if word == foreign => {
                reader.take("REFERENCES");
                let (table, columns, mut actions) = (reader.path()?, reader.names()?, String::new());
                while let Some(event) = reader.take_any(&["ON DELETE", "ON UPDATE"]) {
                    let action = reader
                        .take_any(&ACTIONS.map(|it| it.0))
                        .ok_or_else(|| reader.unexpected())?;
                    actions += &format!(" {event} {action}");
                }
                Rule::Foreign(table, columns, actions)
            }
            _ => Rule::Unique,
        };
        Ok(Key {
            name,
            parts,
            rule,
            options,
        })
    }

    /// The names of its columns as the table spells them.
    fn columns(&self, table: &Table) -> Result<Vec<String>> {
        let columns = Vec::from_iter(self.parts.iter().filter(|part| part.expr.is_none()));
        if columns.len() < self.parts.len() && !matches!(self.rule, Rule::Index | Rule::Unique) {
            return Err(Error::unsupported("an expression in this kind of key"));
        }
        for part in &columns {
            let name = &part.column;
            let missing = || {
                Error::new(
                    state::KEY_COLUMN_MISSING,
                    format_args!("Key column '{name}' doesn't exist in table"),
                )
            };
            let ty = table.columns[table.position(name).ok_or_else(missing)?].ty;
            if matches!(self.rule, Rule::Fulltext) {
                (ty.class() == Class::Text).then_some(()).ok_or_else(|| {
                    Error::unsupported(format_args!("a FULLTEXT index on the column '{name}'"))
                })?;
                continue;
            }
            if ty.class() == Class::Json
                || (ty.traits.name.is_some_and(|it| it.is_long()) && part.prefix.is_none())
            {
                let message =
                    format_args!("BLOB/TEXT column '{name}' used in key specification without a key length");
                return Err(Error::new(state::KEY_WITHOUT_LENGTH, message));
            }
            if part.prefix.is_some() && matches!(self.rule, Rule::Primary) && !part.is_whole(ty) {
                return Err(Error::unsupported("a primary key on a prefix of a column"));
            }
        }
        spelled(
            table,
            &Vec::from_iter(columns.iter().map(|part| part.column.clone())),
        )
    }
}

fn starts_with(index: &Index, columns: &[String]) -> bool {
    !index.options.is_empty && index.columns().is_some_and(|own| own.starts_with(columns))
}

impl Change<'_> {
    /// A name in SQLite for an index. A renamed table keeps the names of its indexes, so a prefix may be
    /// taken.
    pub(crate) fn stored_key_name(&self, draft: &Draft, mark: &str, name: &str) -> String {
        let table = draft.table.name.replace(['/', '~'], "_");
        let mut names = (0..).map(|count| format!("{table}{}{mark}/{name}", "'".repeat(count)));
        names
            .find(|it| self.check_free(it, false).is_ok())
            .unwrap_or_default()
    }

    pub(crate) fn mysql_keys(&self, draft: &mut Draft, mut keys: Vec<Key>) -> Result<()> {
        // A foreign key may use the others.
        keys.sort_by_key(|key| matches!(key.rule, Rule::Foreign(..)));
        keys.into_iter().try_for_each(|key| self.mysql_key(draft, key))
    }

    fn mysql_key(&self, draft: &mut Draft, key: Key) -> Result<()> {
        let columns = key.columns(&draft.table)?;
        let taken = Vec::from_iter(
            self.schema
                .constraints(&draft.table)
                .into_iter()
                .map(|it| it.name),
        );
        let numbered = |kind: &str| {
            let prefix = format!("{}_{kind}_", draft.table.name);
            let numbers = taken
                .iter()
                .filter_map(|it| it.strip_prefix(&prefix)?.parse::<u32>().ok());
            key.name
                .clone()
                .unwrap_or(format!("{prefix}{}", numbers.max().unwrap_or(0) + 1))
        };
        match &key.rule {
            Rule::Unique | Rule::Index | Rule::Fulltext => self.mysql_index(draft, &key, ""),
            Rule::Primary => {
                let (name, kind) = (Some(self.stored_key_name(draft, "", "PRIMARY")), Kind::Primary);
                self.constrain(draft, Constraint { name, columns, kind })
            }
            Rule::Check(expr, text) => {
                let name = self.name_for(draft, Some(numbered("chk")), &[], "")?;
                let clause = self.mysql_check(&draft.table, Some(&name), expr, text)?;
                let position = draft
                    .table
                    .columns
                    .iter()
                    .position(|it| clause.mentions(&it.name));
                draft.table.columns[position.unwrap_or(0)].clauses.push(clause);
                Ok(())
            }
            Rule::Foreign(path, referenced, actions) => {
                let (name, parent) = (numbered("ibfk"), self.schema.name_of(path)?);
                if draft.table.is_temporary
                    || self.schema.get(&parent).is_some_and(|table| table.is_temporary)
                {
                    return Err(Error::unsupported("a foreign key from or to a temporary table"));
                }
                let primary = self
                    .primary_of(draft)
                    .is_some_and(|it| it.1.starts_with(&columns));
                if !primary && !draft.indexes.iter().any(|it| starts_with(it, &columns)) {
                    self.mysql_index(draft, &key, IMPLICIT)?;
                }
                if self.modes.ignores_references
                    && self.schema.get(&parent).is_none()
                    && !referenced.is_empty()
                {
                    let body = format!("REFERENCES {} ({}){actions}", quoted(&parent), names(referenced));
                    add_reference(draft, &name, &columns, &body);
                    return Ok(());
                }
                let (name, kind) = (
                    Some(name),
                    Kind::Foreign(path.clone(), referenced.clone(), actions.clone()),
                );
                self.constrain(draft, Constraint { name, columns, kind })
            }
        }
    }

    pub(crate) fn mysql_check(
        &self,
        table: &Table,
        name: Option<&str>,
        expr: &Expr,
        text: &str,
    ) -> Result<Clause> {
        let sql = self.analyzer(Some(table))?.condition(expr, "CHECK")?;
        Ok(Clause::parse(
            name,
            &format!("CHECK {} ({sql})", note(text)),
            None,
        ))
    }

    fn mysql_index(&self, draft: &mut Draft, key: &Key, mark: &str) -> Result<()> {
        let columns = key.columns(&draft.table)?;
        let has_expr = key.parts.iter().any(|part| part.expr.is_some());
        let is_replaced = |it: &Index| {
            !has_expr
                && it.name.contains("~/")
                && !matches!(key.rule, Rule::Fulltext)
                && it.columns().is_some_and(|own| columns.starts_with(&own))
        };
        draft.indexes.retain(|it| !is_replaced(it));
        let is_taken = |name: &str| {
            draft
                .indexes
                .iter()
                .any(|it| key_name(it).eq_ignore_ascii_case(name))
        };
        let name = match &key.name {
            Some(name) if is_taken(name) => {
                return Err(Error::new(
                    state::DUPLICATE_KEY_NAME,
                    format_args!("Duplicate key name '{name}'"),
                ));
            }
            Some(name) => name.clone(),
            None => {
                let first = if key.parts[0].expr.is_some() {
                    "functional_index"
                } else {
                    &columns[0]
                };
                let mut names = (2..).map(|number| format!("{first}_{number}"));
                Some(first.to_owned())
                    .filter(|it| !is_taken(it))
                    .or_else(|| names.find(|it| !is_taken(it)))
                    .unwrap_or_default()
            }
        };
        let (is_unique, is_empty) = (
            matches!(key.rule, Rule::Unique),
            matches!(key.rule, Rule::Fulltext),
        );
        let mut options = Options {
            method: if is_empty { FULLTEXT } else { "" }.to_owned(),
            is_empty,
            ..key.options.clone()
        };
        if !is_empty && !options.parser.is_empty() {
            return Err(Error::new(
                state::SYNTAX_ERROR,
                "only a FULLTEXT index has a parser",
            ));
        }
        let (mut parts, mut columns) = (Vec::new(), columns.iter());
        for (position, part) in key.parts.iter().enumerate() {
            let mut own = match &part.expr {
                Some(expr) => self.computed_part(&draft.table, expr, &part.column)?,
                None => Part::of_column(columns.next().unwrap_or(&part.column)),
            };
            let ty = draft
                .table
                .position(&part.column)
                .map(|at| draft.table.columns[at].ty);
            if let Some((length, ty)) = part.prefix.zip(ty).filter(|(_, ty)| !part.is_whole(*ty)) {
                options.classes.insert(position, length.to_string());
                // Only a unique key needs the prefix itself. Queries can use an index of the whole column.
                if is_unique {
                    let prefix = format!(
                        "substr({}, 1, {length}) COLLATE {}",
                        own.sql,
                        ty.collation().unwrap_or("BINARY")
                    );
                    own.source = Some(std::mem::replace(&mut own.sql, prefix));
                }
            }
            own.is_descending = part.is_descending;
            parts.push(own);
        }
        // Earlier releases would take these for other keys.
        self.is_recent
            .update(|is| is || is_empty || parts.iter().any(|part| part.source.is_some()));
        draft.indexes.push(Index {
            name: self.stored_key_name(draft, mark, &name),
            table: draft.table.name.clone(),
            role: if is_unique { Role::Unique } else { Role::Index },
            is_unique,
            parts,
            options,
            ..Index::default()
        });
        Ok(())
    }

    fn computed_part(&self, table: &Table, expr: &Expr, text: &str) -> Result<Part> {
        let value = self.analyzer(Some(table))?.expr(expr)?;
        let facts = value.sql.facts();
        if facts.volatility != Volatility::Immutable || facts.has_query || facts.scopes == 0 {
            return Err(Error::unsupported("an index on this expression"));
        }
        Ok(Part {
            sql: crate::analyze::key(&value)?.to_string(),
            source: Some(text.to_owned()),
            ..Part::default()
        })
    }

    /// `word` is KEY, UNIQUE or FULLTEXT.
    pub(crate) fn mysql_create_index(&mut self, reader: &mut Reader, word: &str) -> Result<()> {
        let name = Some(reader.name()?);
        options(reader)?;
        reader.expect("ON")?;
        let mut draft = self.draft(self.schema.table(&reader.path()?)?)?;
        let (parts, rule) = (
            parts(reader)?,
            match word {
                "KEY" => Rule::Index,
                "UNIQUE" => Rule::Unique,
                _ => Rule::Fulltext,
            },
        );
        let options = options(reader)?;
        while reader
            .take_any(&["ALGORITHM =", "ALGORITHM", "LOCK =", "LOCK"])
            .is_some()
        {
            reader.skip()?;
        }
        self.mysql_index(
            &mut draft,
            &Key {
                name,
                parts,
                rule,
                options,
            },
            "",
        )?;
        self.redefine(draft)
    }

    pub(crate) fn mysql_drop_index_on(&mut self, reader: &mut Reader) -> Result<()> {
        let name = reader.name()?;
        reader.expect("ON")?;
        let table = self.schema.table(&reader.path()?)?.clone();
        let key = self.key_named(&table, &name)?;
        self.drop_key(&table.name, &key.name, false)
    }

    pub(crate) fn key_named(&self, table: &Table, name: &str) -> Result<Index> {
        let mut keys = keys(&self.schema, table).into_iter();
        keys.find(|it| key_name(it).eq_ignore_ascii_case(name))
            .ok_or_else(|| cannot_drop(name))
    }
}

pub(crate) fn cannot_drop(name: &str) -> Error {
    Error::new(
        state::CANNOT_DROP,
        format_args!("Can't DROP '{name}'; check that column/key exists"),
    )
}
