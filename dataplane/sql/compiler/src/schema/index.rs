//! An index, as its definition in SQLite says.

use super::tokens::{Token, items, note, span, tokens};
use crate::sql::{list, quoted};
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;

#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Index {
    pub name: String,
    pub table: String,
    pub oid: u32,
    pub role: Role,
    pub is_unique: bool,
    pub parts: Vec<Part>,
    pub predicate: Option<Part>,
    pub options: Options,
}

/// What a definition declares without changing any result. A note has it as JSON.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub(crate) struct Options {
    /// Empty for a B-tree.
    pub method: String,
    /// The parser of MySQL's FULLTEXT index, unless it is the default one.
    #[serde(skip_serializing_if = "String::is_empty")]
    pub parser: String,
    pub included: Vec<String>,
    /// What follows the parts, by their positions: an operator class, or in MySQL's dialect the length of a prefix.
    pub classes: BTreeMap<usize, String>,
    /// The collations that parts name, by their positions.
    #[serde(skip_serializing_if = "BTreeMap::is_empty")]
    pub collations: BTreeMap<usize, String>,
    /// The positions of the parts whose NULLs are at the unusual end.
    pub reversed_nulls: Vec<usize>,
    /// The parameters of storage, or in MySQL's dialect the comment.
    pub remark: String,
    /// Whether SQLite's index has no entries, because no query could use them.
    pub is_empty: bool,
}

/// What PostgreSQL would call an index. SQLite can add and drop an index, but not a constraint.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) enum Role {
    #[default]
    Index,
    Unique,
    Primary,
}

const ROLES: [(Role, &str); 2] = [
    (Role::Unique, "unique constraint"),
    (Role::Primary, "primary key"),
];

/// A column or an expression.
#[derive(Clone, Debug, Default, PartialEq)]
pub(crate) struct Part {
    pub sql: String,
    /// The text from which an expression was translated.
    pub source: Option<String>,
    pub is_descending: bool,
}

impl Part {
    pub fn of_column(name: &str) -> Part {
        Part {
            sql: quoted(name),
            ..Part::default()
        }
    }

    fn parse(tokens: &[Token<'_>]) -> Part {
        let direction = tokens
            .last()
            .filter(|last| tokens.len() > 1 && last.is_any(&["ASC", "DESC"]));
        Part {
            sql: span(&tokens[..tokens.len() - usize::from(direction.is_some())]).to_owned(),
            source: tokens.first().and_then(|first| first.note.clone()),
            is_descending: direction.is_some_and(|direction| direction.is("DESC")),
        }
    }

    pub fn column(&self) -> Option<String> {
        match &tokens(&self.sql)[..] {
            [name] if !name.is_group() && self.source.is_none() => Some(name.name()),
            _ => None,
        }
    }

    fn to_sql(&self) -> String {
        let note = self
            .source
            .as_ref()
            .map(|source| note(source) + " ")
            .unwrap_or_default();
        format!(
            "{note}{}{}",
            self.sql,
            if self.is_descending { " DESC" } else { "" }
        )
    }
}

impl Index {
    pub fn parse(name: &str, table: &str, sql: &str) -> Index {
        let outer = tokens(sql);
        let noted = outer
            .iter()
            .find_map(|token| token.note.as_deref().filter(|_| token.is("ON")));
        let predicate = outer
            .iter()
            .position(|token| token.is("WHERE"))
            .map(|at| Part::parse(&outer[at + 1..]));
        let parts = outer
            .iter()
            .find(|token| token.is_group())
            .map(Token::inner)
            .unwrap_or_default();
        let group = outer.iter().find(|token| token.is_group());
        let options: Options = group
            .and_then(|group| serde_json::from_str(group.note.as_ref()?).ok())
            .unwrap_or_default();
        Index {
            name: name.to_owned(),
            table: table.to_owned(),
            oid: 0,
            role: ROLES
                .iter()
                .find(|it| Some(it.1) == noted)
                .map_or(Role::Index, |it| it.0),
            is_unique: outer.get(1).is_some_and(|token| token.is("UNIQUE")),
            parts: items(&parts).map(Part::parse).collect(),
            predicate: predicate.filter(|_| !options.is_empty),
            options,
        }
    }

    /// The index of a primary key or of a unique constraint.
    pub fn of_key(name: &str, table: &str, role: Role, columns: &[String]) -> Index {
        Index {
            name: name.to_owned(),
            table: table.to_owned(),
            role,
            is_unique: true,
            parts: columns.iter().map(|column| Part::of_column(column)).collect(),
            ..Index::default()
        }
    }

    pub fn to_sql(&self) -> String {
        format!(
            "CREATE {}INDEX {} {}ON {} {}({}){}{}",
            if self.is_unique { "UNIQUE " } else { "" },
            quoted(&self.name),
            ROLES
                .iter()
                .find(|it| it.0 == self.role)
                .map(|it| note(it.1) + " ")
                .unwrap_or_default(),
            quoted(&self.table),
            if self.options == Options::default() {
                String::new()
            } else {
                super::definitions::noted(&self.options) + " "
            },
            list(self.parts.iter().map(Part::to_sql)),
            self.predicate
                .as_ref()
                .map(|it| format!(" WHERE {}", it.to_sql()))
                .unwrap_or_default(),
            if self.options.is_empty { " WHERE 0" } else { "" }
        )
    }

    /// Its columns, unless it has an expression.
    pub fn columns(&self) -> Option<Vec<String>> {
        self.parts.iter().map(Part::column).collect()
    }

    pub fn mentions(&self, column: &str) -> bool {
        let mut words = self
            .parts
            .iter()
            .chain(&self.predicate)
            .flat_map(|part| super::tokens::words(&part.sql));
        words.any(|word| word.eq_ignore_ascii_case(column))
    }

    /// Whether it makes exactly these columns unique, in any order.
    pub fn is_key_of(&self, columns: &[String]) -> bool {
        let has_all = |own: Vec<String>| {
            own.len() == columns.len() && columns.iter().all(|column| self.mentions(column))
        };
        self.is_unique && self.predicate.is_none() && self.columns().is_some_and(has_all)
    }
}
