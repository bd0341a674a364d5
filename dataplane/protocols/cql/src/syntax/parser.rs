//! Parses a statement by recursive descent. This file has the names, the terms and the types.

use super::lexer::{self, Literal, Token, error_at, is_reserved};
use super::{Parsed, Statement, Term};
use crate::error::{invalid, unsupported};
use crate::types::Type;
use crate::types::times::parse_duration;
use orion_graph::Result;

/// LIMIT: the size of a statement's text. Its tokens and its tree take about fifty times as much.
const TEXT_BYTES_MAX: usize = 1 << 20;

/// LIMIT: the nesting of terms and of types, which later steps walk by recursion.
const DEPTH_MAX: usize = 24;

pub(super) struct Parser<'a> {
    text: &'a str,
    tokens: Vec<(Token, &'a str)>,
    next: usize,
    depth: usize,
    variables: usize,
    /// The keyspace of each table so far.
    pub keyspaces: Vec<Option<String>>,
}

pub(crate) fn parse(text: &str) -> Result<Parsed> {
    if text.len() > TEXT_BYTES_MAX {
        return invalid(format!(
            "a statement may have at most {TEXT_BYTES_MAX} bytes; bind its values to markers"
        ));
    }
    let mut parser = Parser {
        text,
        tokens: lexer::tokens(text)?,
        next: 0,
        depth: 0,
        variables: 0,
        keyspaces: Vec::new(),
    };
    let statement = parser.statement()?;
    while parser.eat(";") {}
    if *parser.peek(0) != Token::End {
        return parser.expected("the end of the statement");
    }
    parser.keyspaces.dedup();
    if parser.keyspaces.len() > 1 || parser.variables > u16::MAX.into() {
        return unsupported(
            "more than 65535 markers, or a batch whose statements do not name their keyspace alike",
        );
    }
    Ok(Parsed {
        text: text.to_owned(),
        keyspace: parser.keyspaces.pop().flatten(),
        variables: parser.variables,
        statement,
    })
}

impl Parser<'_> {
    fn statement(&mut self) -> Result<Statement> {
        self.refuse(&["GRANT", "REVOKE", "LIST", "ADD IDENTITY"])?;
        Ok(
            match self.eat_any(&["SELECT", "BEGIN", "USE", "DESCRIBE", "DESC"]) {
                Some("SELECT") => Statement::Select(Box::new(self.select()?)),
                Some("BEGIN") => self.batch()?,
                Some("USE") => self.keyspace().map(|()| Statement::Use)?,
                Some(_) => self.describe()?,
                None if ["INSERT", "UPDATE", "DELETE"]
                    .iter()
                    .any(|word| self.is_at(0, word)) =>
                {
                    Statement::Write(Box::new(self.write()?))
                }
                None => self.definition()?,
            },
        )
    }

    fn token(&self, ahead: usize) -> &(Token, &str) {
        &self.tokens[(self.next + ahead).min(self.tokens.len() - 1)]
    }

    pub fn peek(&self, ahead: usize) -> &Token {
        &self.token(ahead).0
    }

    /// Whether the next tokens from `ahead` on are these keywords or symbols, which spaces separate.
    pub fn is_at(&self, ahead: usize, words: &str) -> bool {
        let fits = |(word, ahead): (&str, usize)| matches!(self.token(ahead), (Token::Word | Token::Symbol, text) if text.eq_ignore_ascii_case(word));
        words.split(' ').zip(ahead..).all(fits)
    }

    pub fn eat(&mut self, words: &str) -> bool {
        let is_there = self.is_at(0, words);
        self.next += if is_there { words.split(' ').count() } else { 0 };
        is_there
    }

    pub fn eat_any(&mut self, all: &[&'static str]) -> Option<&'static str> {
        all.iter().copied().find(|words| self.eat(words))
    }

    pub fn expect(&mut self, words: &str) -> Result<()> {
        if self.eat(words) {
            Ok(())
        } else {
            self.expected(&format!("'{words}'"))
        }
    }

    pub fn expected<T>(&self, what: &str) -> Result<T> {
        let found = self.token(0).1;
        let rest = self.text.len() - (found.as_ptr().addr() - self.text.as_ptr().addr());
        Err(error_at(
            self.text,
            rest,
            &format!("invalid input '{found:.40}': expected {what}"),
        ))
    }

    /// Fails if one of these follows. Each is valid CQL.
    pub fn refuse(&self, all: &[&str]) -> Result<()> {
        all.iter()
            .find(|words| self.is_at(0, words))
            .map_or(Ok(()), |words| unsupported(words))
    }

    pub fn is_name(&self, ahead: usize) -> bool {
        match self.token(ahead) {
            (Token::Word, word) => !is_reserved(word),
            (Token::Quoted(name), _) => !name.is_empty() && !name.contains('\0'),
            _ => false,
        }
    }

    pub fn name(&mut self) -> Result<String> {
        if !self.is_name(0) {
            return self.expected("a name");
        }
        Ok(self.word())
    }

    fn word(&mut self) -> String {
        let name = match self.token(0) {
            (Token::Quoted(name), _) => name.clone(),
            (_, word) => word.to_lowercase(),
        };
        self.next += 1;
        name
    }

    pub fn keyspace(&mut self) -> Result<()> {
        self.name().map(|name| self.keyspaces.push(Some(name)))
    }

    /// The name of a table or an index, after its keyspace if it has one.
    pub fn qualified(&mut self) -> Result<String> {
        if self.is_at(1, ".") {
            self.keyspace()?;
            self.next += 1;
        } else {
            self.keyspaces.push(None);
        }
        self.name()
    }

    pub fn separated<T>(
        &mut self,
        separator: &str,
        mut item: impl FnMut(&mut Self) -> Result<T>,
    ) -> Result<Vec<T>> {
        let mut all = vec![item(self)?];
        while self.eat(separator) {
            all.push(item(self)?);
        }
        Ok(all)
    }

    /// Any number of items with commas, and then `closer`.
    pub fn until<T>(&mut self, closer: &str, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let all = if self.is_at(0, closer) {
            Vec::new()
        } else {
            self.separated(",", item)?
        };
        self.expect(closer).map(|()| all)
    }

    /// At least one name in parentheses.
    pub fn names(&mut self) -> Result<Vec<String>> {
        self.expect("(")?;
        let all = self.separated(",", Parser::name)?;
        self.expect(")").map(|()| all)
    }

    /// Parses what follows `words`, if they are next.
    pub fn after<T>(&mut self, words: &str, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.eat(words).then(|| parse(self)).transpose()
    }

    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        let parsed = if self.depth > DEPTH_MAX {
            unsupported(&format!("more than {DEPTH_MAX} levels of nesting"))
        } else {
            parse(self)
        };
        self.depth -= 1;
        parsed
    }

    pub fn term(&mut self) -> Result<Term> {
        let term = self.operand()?;
        let is_negative = matches!(self.peek(0), Token::Constant(Literal::Integer | Literal::Float, text) if text.starts_with('-'));
        if is_negative || ["+", "-", "*", "/", "%"].iter().any(|sign| self.is_at(0, sign)) {
            unsupported("arithmetic")
        } else {
            Ok(term)
        }
    }

    /// A term that an operator may follow.
    pub fn operand(&mut self) -> Result<Term> {
        self.nested(|parser| {
            if let Token::Constant(literal, text) = parser.peek(0).clone() {
                parser.next += 1;
                return Ok(Term::Constant(literal, text));
            }
            let float = |text: &str| Term::Constant(Literal::Float, text.to_owned());
            Ok(
                match parser.eat_any(&[
                    "NULL",
                    "NaN",
                    "- NaN",
                    "Infinity",
                    "- Infinity",
                    "?",
                    ":",
                    "[",
                    "{",
                    "(",
                ]) {
                    Some("NULL") => Term::Null,
                    Some("NaN" | "- NaN") => float("NaN"),
                    Some(infinity @ ("Infinity" | "- Infinity")) => float(&infinity.replace(' ', "")),
                    Some(sign @ ("?" | ":")) => {
                        parser.variables += 1;
                        Term::Marker(
                            parser.variables - 1,
                            (sign == ":").then(|| parser.name()).transpose()?,
                        )
                    }
                    Some("[") => Term::List(parser.until("]", Parser::term)?),
                    Some("{") => parser.braced()?,
                    Some(_) => parser.parenthesized()?,
                    None => parser.named()?,
                },
            )
        })
    }

    fn braced(&mut self) -> Result<Term> {
        if self.is_name(0) && self.is_at(1, ":") {
            return unsupported("user-defined types");
        }
        let entries = self.until("}", |parser| {
            Ok((parser.term()?, parser.after(":", Parser::term)?))
        })?;
        match entries.iter().filter(|(_, value)| value.is_some()).count() {
            0 => Ok(Term::Set(
                entries.into_iter().map(|(element, _)| element).collect(),
            )),
            all if all == entries.len() => Ok(Term::Map(
                entries
                    .into_iter()
                    .flat_map(|(key, value)| [Some(key), value])
                    .flatten()
                    .collect(),
            )),
            _ => self.expected("a value for each key of the map"),
        }
    }

    fn parenthesized(&mut self) -> Result<Term> {
        let is_simple_type = *self.peek(0) == Token::Word
            && Type::named(&self.token(0).1.to_lowercase()).is_some()
            && self.is_at(1, ")");
        if !is_simple_type && !self.is_at(1, "<") {
            return self.until(")", Parser::term).map(Term::Tuple);
        }
        let (type_, _) = self.type_()?;
        self.expect(")")?;
        Ok(Term::Hint(type_, Box::new(self.operand()?)))
    }

    fn named(&mut self) -> Result<Term> {
        self.refuse(&["CAST (", "-"])?;
        self.next += if self.is_at(0, "system .") && self.is_at(3, "(") {
            2
        } else {
            0
        };
        if self.is_at(0, "token (") || (self.is_name(0) && self.is_at(1, "(")) {
            let name = self.word();
            self.next += 1;
            let args = if name == "count" && self.eat("* )") {
                vec![Term::Constant(Literal::Integer, "1".into())]
            } else {
                self.until(")", Parser::term)?
            };
            return Ok(Term::Call(name, args));
        }
        let word = self.token(0).1.to_owned();
        let name = self.name().or_else(|_| self.expected("a value"))?;
        Ok(if word.starts_with('P') && parse_duration(&word).is_some() {
            Term::Constant(Literal::Duration, word)
        } else {
            Term::Column(name)
        })
    }

    /// Also returns whether the type is frozen, or has no parts.
    pub fn type_(&mut self) -> Result<(Type, bool)> {
        self.nested(|parser| parser.type_within(false))
    }

    fn type_within(&mut self, is_frozen: bool) -> Result<(Type, bool)> {
        self.refuse(&["vector <"])?;
        let Some(opener) = self.eat_any(&["frozen <", "list <", "set <", "map <", "tuple <"]) else {
            let name = self.name()?;
            return Type::named(&name).map_or_else(
                || invalid(format!("unknown type {name}; Orion has no user-defined types")),
                |type_| Ok((type_, true)),
            );
        };
        let is_frozen = is_frozen || matches!(opener, "frozen <" | "tuple <");
        let parts = self.separated(",", |parser| {
            parser.nested(|parser| parser.type_within(is_frozen))
        })?;
        self.expect(">")?;
        if parts
            .iter()
            .any(|(part, is_frozen)| !is_frozen || *part == Type::Counter)
        {
            return invalid(
                "a collection within a collection must be frozen, and neither can hold a counter",
            );
        }
        let parts = Vec::from_iter(parts.into_iter().map(|(part, _)| part));
        let type_ = match (opener, &parts[..]) {
            ("set <", [key]) | ("map <", [key, _]) if key.contains(&Type::Duration) => {
                return invalid("a duration cannot be in a set, or be a map's key");
            }
            ("frozen <", [inner]) if inner.parts().is_empty() => {
                return invalid("frozen<> is only allowed on collections and tuples");
            }
            ("frozen <", [inner]) => inner.clone(),
            ("list <", [element]) => Type::List(Box::new(element.clone())),
            ("set <", [element]) => Type::Set(Box::new(element.clone())),
            ("map <", [key, value]) => Type::Map(Box::new([key.clone(), value.clone()])),
            ("tuple <", _) if parts.len() <= u16::MAX.into() => Type::Tuple(parts),
            _ => return self.expected("another number of types"),
        };
        Ok((type_, is_frozen))
    }
}
