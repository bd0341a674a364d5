//! Lets the stored sources of expressions follow a new name of a type. Their SQL knows a type by its oid.

use crate::define::Change;
use crate::reader::name_of;
use crate::schema::definitions::Definition;
use crate::schema::tokens::note;
use crate::schema::{Clause, PUBLIC, Schema};
use orion_sql_types::Result;
use orion_sql_types::functions::quote_identifier;
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::tokenizer::{Span, Token, Tokenizer};

/// Returns an expression whose casts have a new name for a type of `schema`.
fn with_type_name(source: &str, (schema, old): (&str, &str), new: &str) -> String {
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, source)
        .with_unescape(false)
        .tokenize()
        .unwrap_or_default();
    let name = |token: &Token| match token {
        Token::Word(word) => name_of(&word.to_ident(Span::empty())),
        other => other.to_string(),
    };
    let starts_type = |word: &String| word == "::" || word == "as";
    let (mut text, mut before) = (String::new(), Vec::new());
    for token in &tokens {
        let is_type = match &before[..] {
            [.., start, own, dot] if dot == "." => own == schema && starts_type(start),
            [.., start] => schema == PUBLIC && starts_type(start),
            [] => false,
        };
        text += &if is_type && name(token) == old {
            quote_identifier(new).into_owned()
        } else {
            token.to_string()
        };
        before.extend((!matches!(token, Token::Whitespace(_))).then(|| name(token)));
    }
    text
}

impl Change<'_> {
    /// `before` has the definitions with the old name.
    pub(super) fn rename_type_in_sources(&mut self, before: &Schema, old: &str, new: &str) -> Result<()> {
        let renamed = |source: &String| with_type_name(source, before.split(old), before.split(new).1);
        let rename = |source: &mut String| *source = renamed(source);
        for table in before
            .tables
            .values()
            .filter(|table| table.is_own() && table.view.is_none())
        {
            let mut draft = self.draft(table)?;
            let indexes = draft.indexes.clone();
            for column in &mut draft.table.columns {
                for clause in &mut column.clauses {
                    if let Some(source) = &clause.source {
                        let body = clause.body.replacen(&note(source), &note(&renamed(source)), 1);
                        *clause = Clause::parse(clause.name.as_deref(), &body, Some(&column.name));
                    }
                }
            }
            let parts = draft
                .indexes
                .iter_mut()
                .flat_map(|index| index.parts.iter_mut().chain(&mut index.predicate));
            parts.filter_map(|part| part.source.as_mut()).for_each(rename);
            if draft.table.columns != table.columns || draft.indexes != indexes {
                self.redefine(draft)?;
            }
        }
        for definition in self.schema.definitions.values_mut() {
            match definition {
                Definition::Domain(domain) => domain
                    .checks
                    .iter_mut()
                    .map(|(_, source)| source)
                    .chain(&mut domain.default)
                    .for_each(rename),
                Definition::Routine(routine) => routine
                    .parameters
                    .iter_mut()
                    .filter_map(|parameter| parameter.default.as_mut())
                    .for_each(rename),
                _ => {}
            }
        }
        for trigger in &before.own_triggers {
            let condition = trigger.condition.as_ref().map(renamed);
            if condition != trigger.condition {
                self.remove_trigger(&trigger.table, &trigger.name);
                self.add_trigger(crate::Trigger {
                    condition,
                    ..trigger.clone()
                })?;
            }
        }
        let views = before.tables.values().filter(|table| table.view.is_some());
        self.rename_in_views(
            before,
            &Vec::from_iter(views.map(|view| view.name.clone())),
            old,
            new,
        );
        Ok(())
    }
}
