//! The text of a view, a default or a check, with the schemas of the objects that it names.
//!
//! A stored text is read under the search path `public`. One that was written under another path gets its
//! schemas when it is stored, and a client with another path sees those that it needs.

use super::scope::Scope;
use super::{Analyzer, Destination, Typed};
use crate::reader::{self, Reader};
use crate::schema::{PUBLIC, Schema, Table};
use crate::sql::string;
use orion_sql_types::functions::quote_identifier;
use orion_sql_types::{Result, Zone};
use sqlparser::ast::{DataType, ObjectName};
use sqlparser::tokenizer::{Location, Span};

pub(super) struct Named {
    span: Span,
    name: String,
    is_literal: bool,
}

impl Analyzer<'_> {
    fn note(&mut self, span: Span, name: &str, is_literal: bool) {
        if self.expansion.is_none() && span.start.line > 0 {
            self.named.push(Named {
                span,
                name: name.to_owned(),
                is_literal,
            });
        }
    }

    pub(crate) fn note_name(&mut self, written: &ObjectName, name: &str) {
        if let [only] = &written.0[..]
            && let Some(ident) = only.as_ident()
        {
            self.note(ident.span, name, false);
        }
    }

    pub(crate) fn note_literal(&mut self, span: Span, name: &str) {
        self.note(span, name, true);
    }

    pub(crate) fn note_type(&mut self, data_type: &DataType) {
        match data_type {
            DataType::Array(sqlparser::ast::ArrayElemTypeDef::SquareBracket(element, _)) => {
                self.note_type(element)
            }
            DataType::Custom(written, _) => {
                let defined = self
                    .schema
                    .user_type(&reader::parts_of(written))
                    .and_then(|ty| ty.identity());
                let is_extended = matches!(reader::type_of(data_type), Ok(ty) if ty.base.is_shape() || ty.base == orion_sql_types::Base::Citext);
                if let Some(name) = defined.map(|(_, name)| name).or(is_extended.then_some("")) {
                    self.note_name(written, name);
                }
            }
            _ => {}
        }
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
    let mut named = std::mem::take(&mut analyzer.named);
    named.sort_by_key(|name| std::cmp::Reverse(name.span.start));
    named.dedup_by_key(|name| name.span.start);
    let mut text = source.to_owned();
    for Named {
        span,
        name,
        is_literal,
    } in named
    {
        let (start, schema) = (
            offset(source, span.start),
            if name.is_empty() {
                PUBLIC
            } else {
                writer.split(&name).0
            },
        );
        if is_literal {
            text.replace_range(
                start..offset(source, span.end),
                &string(&reader.shown_path(&name)),
            );
        } else if !reader.shows(schema) {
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
