//! Finds the [`Effect`]s of a statement: the tables that it creates, changes or writes.
//!
//! In SQLite's grammar these names follow fixed keywords, so tokens are enough. A full parser would reject
//! syntax that is newer than itself. The result for an invalid statement does not matter, because the server
//! then rolls the file back.

use crate::lexer::lexemes;

/// What a statement does to a table or view. All names are unquoted and in lower case.
#[derive(Clone, Debug)]
pub(crate) enum Effect {
    Create(String, TableKind),
    Drop(String),
    Rename {
        from: String,
        to: String,
    },
    /// Changes the table's columns or rows, or creates a trigger that writes its rows.
    Change(String),
    CreateDependent {
        dependent: Dependent,
        table: String,
    },
    DropDependent(Dependent),
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum TableKind {
    /// A table or a view.
    Ordinary,
    Virtual,
    Temporary,
}

/// An index or a trigger, by name. It belongs to the owner of its table.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(crate) enum Dependent {
    Index(String),
    Trigger(String),
}

impl Effect {
    pub(crate) fn of(sql: &str) -> Vec<Effect> {
        let mut tokens = Tokens::of(sql);
        if tokens.eat(&["CREATE"]) {
            of_create(tokens)
        } else if tokens.eat(&["DROP"]) {
            vec![of_drop(tokens)]
        } else if tokens.eat(&["ALTER"]) {
            vec![of_alter(tokens)]
        } else {
            writes(tokens)
        }
    }
}

fn of_create(mut tokens: Tokens<'_>) -> Vec<Effect> {
    let is_temporary = tokens.eat(&["TEMP", "TEMPORARY"]);
    let is_virtual = tokens.eat(&["VIRTUAL"]);
    tokens.eat(&["UNIQUE"]);
    let object = tokens.identifier();
    tokens.skip_if_exists();
    let (schema, name) = tokens.qualified_name();
    let dependent = match object.as_str() {
        "index" => Dependent::Index(name),
        "trigger" => Dependent::Trigger(name),
        _ if is_temporary || schema == "temp" => return vec![Effect::Create(name, TableKind::Temporary)],
        _ if is_virtual => return vec![Effect::Create(name, TableKind::Virtual)],
        _ => return vec![Effect::Create(name, TableKind::Ordinary)],
    };
    while !tokens.is_at_end() && !tokens.eat(&["ON"]) {
        tokens.skip();
    }
    let table = tokens.name();
    let mut effects = vec![Effect::CreateDependent { dependent, table }];
    effects.extend(writes(tokens));
    effects
}

fn of_drop(mut tokens: Tokens<'_>) -> Effect {
    let object = tokens.identifier();
    tokens.skip_if_exists();
    match object.as_str() {
        "index" => Effect::DropDependent(Dependent::Index(tokens.name())),
        "trigger" => Effect::DropDependent(Dependent::Trigger(tokens.name())),
        _ => Effect::Drop(tokens.name()),
    }
}

fn of_alter(mut tokens: Tokens<'_>) -> Effect {
    tokens.eat(&["TABLE"]);
    let table = tokens.name();
    match tokens.eat(&["RENAME"]) && tokens.eat(&["TO"]) {
        true => Effect::Rename {
            from: table,
            to: tokens.name(),
        },
        false => Effect::Change(table),
    }
}

/// The targets of all writes, also after a WITH clause and in the body of a trigger. INTO, UPDATE and DELETE
/// are reserved words, so they are never unquoted names.
fn writes(mut tokens: Tokens<'_>) -> Vec<Effect> {
    let mut effects = Vec::new();
    while !tokens.is_at_end() {
        if !tokens.eat(&["INTO", "UPDATE", "DELETE"]) {
            tokens.skip();
            continue;
        }
        if tokens.eat(&["OR"]) {
            tokens.skip();
        }
        tokens.eat(&["FROM"]);
        // The DO UPDATE of an upsert names no table.
        if !tokens.eat(&["SET"]) {
            effects.push(Effect::Change(tokens.name()));
        }
    }
    effects
}

/// A cursor over the tokens of a statement.
pub(crate) struct Tokens<'a>(std::iter::Peekable<Box<dyn Iterator<Item = &'a str> + 'a>>);

impl<'a> Tokens<'a> {
    pub(crate) fn of(sql: &'a str) -> Tokens<'a> {
        let all: Box<dyn Iterator<Item = &'a str>> = Box::new(lexemes(sql));
        Tokens(all.peekable())
    }

    pub(crate) fn is_at_end(&mut self) -> bool {
        self.0.peek().is_none()
    }

    /// Consumes the next token if it is one of these keywords or signs.
    pub(crate) fn eat(&mut self, any: &[&str]) -> bool {
        self.0
            .next_if(|token| any.iter().any(|word| token.eq_ignore_ascii_case(word)))
            .is_some()
    }

    /// Consumes a name, and returns it without its schema.
    pub(crate) fn name(&mut self) -> String {
        self.qualified_name().1
    }

    fn qualified_name(&mut self) -> (String, String) {
        let first = self.identifier();
        match self.eat(&["."]) {
            true => (first, self.identifier()),
            false => (String::new(), first),
        }
    }

    pub(crate) fn identifier(&mut self) -> String {
        let token = self.0.next().unwrap_or_default().to_ascii_lowercase();
        for (open, close) in [("\"", "\""), ("'", "'"), ("`", "`"), ("[", "]")] {
            if let Some(inner) = token.strip_prefix(open).and_then(|rest| rest.strip_suffix(close)) {
                return inner.replace(&close.repeat(2), close);
            }
        }
        token
    }

    fn skip(&mut self) {
        self.0.next();
    }

    fn skip_if_exists(&mut self) {
        if self.eat(&["IF"]) {
            self.eat(&["NOT"]);
            self.eat(&["EXISTS"]);
        }
    }
}
