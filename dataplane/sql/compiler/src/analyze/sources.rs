//! The text of a view, a default or a check, with the schemas of the objects that it names.
//!
//! A stored text is read under the search path `public`. One that was written under another path gets its
//! schemas when it is stored, and a client with another path sees those that it needs.

use super::scope::Scope;
use super::{Analyzer, Destination, Typed};
use crate::postgres::extensions::{self, Extension};
use crate::reader::{self, Reader};
use crate::schema::{Schema, Table};
use crate::sql::string;
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Result, Zone};
use sqlparser::ast::{ArrayElemTypeDef, DataType, ObjectName};
use sqlparser::tokenizer::{Location, Span};

/// An object that a text names.
pub(super) struct Named {
    /// Where the name stands, unless it has its schema already.
    span: Option<Span>,
    object: Object,
    is_literal: bool,
}

enum Object {
    /// The oid and the name in SQLite of a relation, a type or a routine.
    Defined(u32, String),
    /// A function or a type of this extension.
    Extended(&'static Extension),
}

impl Analyzer<'_> {
    fn note(&mut self, span: Option<Span>, object: Object, is_literal: bool) {
        if self.expansion.is_none() && self.destination == Destination::Schema {
            let span = span.filter(|span| span.start.line > 0);
            self.named.push(Named {
                span,
                object,
                is_literal,
            });
        }
    }

    fn note_written(&mut self, written: &ObjectName, object: Object) {
        let only = written.0.first().filter(|_| written.0.len() == 1);
        self.note(only.and_then(|only| Some(only.as_ident()?.span)), object, false);
    }

    pub(crate) fn note_name(&mut self, written: &ObjectName, oid: u32, name: &str) {
        self.note_written(written, Object::Defined(oid, name.to_owned()));
    }

    pub(crate) fn note_extension(&mut self, written: &ObjectName, extension: &'static Extension) {
        self.note_written(written, Object::Extended(extension));
    }

    pub(crate) fn note_literal(&mut self, span: Span, oid: u32, name: &str) {
        self.note(Some(span), Object::Defined(oid, name.to_owned()), true);
    }

    pub(crate) fn note_type(&mut self, data_type: &DataType) {
        match data_type {
            DataType::Array(
                ArrayElemTypeDef::SquareBracket(element, _) | ArrayElemTypeDef::Qualified(element, _),
            ) => self.note_type(element),
            DataType::Custom(written, _) => {
                let schema = self.schema;
                if let Some((oid, name)) = schema
                    .user_type(&reader::parts_of(written))
                    .and_then(|ty| ty.identity())
                {
                    self.note_name(written, oid, name);
                } else if let Some(extension) = schema
                    .type_of(data_type)
                    .ok()
                    .and_then(|(ty, _)| extensions::of_type(ty.base))
                {
                    self.note_extension(written, extension);
                }
            }
            _ => {}
        }
    }

    /// The oids of the objects that the analyzed definitions name.
    pub(crate) fn used_oids(&self) -> Vec<u32> {
        let oid = |named: &Named| match named.object {
            Object::Defined(oid, _) => Some(oid),
            Object::Extended(_) => None,
        };
        self.named.iter().filter_map(oid).collect()
    }

    /// The extensions whose functions and types they name.
    pub(crate) fn used_extensions(&self) -> Vec<&'static str> {
        let name = |named: &Named| match named.object {
            Object::Defined(..) => None,
            Object::Extended(extension) => Some(extension.name),
        };
        self.named.iter().filter_map(name).collect()
    }

    /// Runs `work` on a stored text, which sees nothing of the statement.
    pub(crate) fn isolated<T>(&mut self, work: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        // The aliases must differ from those of the queries around it all the same.
        let blank = self.scopes.iter().map(|_| Scope::default()).collect();
        let (scopes, shared) = (
            std::mem::replace(&mut self.scopes, blank),
            std::mem::take(&mut self.shared),
        );
        let (expansion, environment, named) =
            (self.expansion.take(), self.environment.take(), self.named.len());
        let (dialect, schema) = (
            std::mem::replace(&mut self.dialect, &crate::Postgres),
            self.schema,
        );
        self.schema = schema.without_path();
        let result = self.deeper(work);
        (self.scopes, self.shared, self.expansion, self.environment) =
            (scopes, shared, expansion, environment);
        (self.dialect, self.schema) = (dialect, schema);
        self.named.truncate(named);
        result
    }

    /// Analyzes a stored expression, in which VALUE may have a meaning.
    pub(crate) fn apart_expr(&mut self, source: &str, value: Option<Typed>) -> Result<Typed> {
        let outer = std::mem::replace(&mut self.domain_value, value);
        let typed = self.isolated(|this| reader::read(source, |reader| this.expr(&reader.expr()?)));
        self.domain_value = outer;
        typed
    }
}

/// Returns a query or an expression that was written under the search path of `writer`, for a `reader` with
/// another. `enter` declares what an expression sees besides the columns of `table`.
pub(crate) fn qualified(
    source: &str,
    table: Option<&Table>,
    writer: &Schema,
    reader: &Schema,
    enter: &dyn Fn(&mut Analyzer<'_>),
) -> String {
    if !writer.has_own_path() && !reader.has_own_path() {
        return source.to_owned();
    }
    let zone = Zone::default();
    let mut analyzer = Analyzer::new(writer, &zone, Destination::Schema, Vec::new());
    table.map(|table| analyzer.enter_table(table));
    enter(&mut analyzer);
    // A text that is not valid here has at least those names that were found.
    let _ = reader::read(source, |text: &mut Reader| {
        match ["SELECT", "WITH", "VALUES", "( SELECT"]
            .iter()
            .any(|word| text.sees(word))
            && table.is_none()
        {
            true => analyzer.query(&*text.query()?).map(drop),
            false => analyzer.expr(&text.expr()?).map(drop),
        }
    });
    let mut named = Vec::from_iter(
        analyzer
            .named
            .iter()
            .filter_map(|named| Some((named.span?, named))),
    );
    named.sort_by_key(|(span, _)| std::cmp::Reverse(span.start));
    named.dedup_by_key(|(span, _)| span.start);
    let mut text = source.to_owned();
    for (
        span,
        Named {
            object, is_literal, ..
        },
    ) in named
    {
        let start = offset(source, span.start);
        let hidden = match object {
            Object::Defined(_, name) if *is_literal => {
                text.replace_range(start..offset(source, span.end), &string(&reader.shown_path(name)));
                None
            }
            Object::Defined(_, name) => Some(writer.split(name).0).filter(|schema| !reader.shows(schema)),
            Object::Extended(extension) => reader.hidden_schema(extension),
        };
        if let Some(schema) = hidden {
            text.insert_str(start, &format!("{}.", quote_identifier(schema)));
        }
    }
    text
}

fn offset(text: &str, at: Location) -> usize {
    let line: usize = text
        .split_inclusive('\n')
        .take(at.line as usize - 1)
        .map(str::len)
        .sum();
    line + text[line..]
        .chars()
        .take(at.column as usize - 1)
        .map(char::len_utf8)
        .sum::<usize>()
}
