//! Parses a statement by recursive descent. Keywords are not reserved.

mod clauses;
mod expressions;
mod lexer;
mod patterns;
mod schema;

use crate::ast::Statement;
use lexer::{Token, error_at};
use orion_graph::{Kind, Name, Result};
use std::collections::{HashMap, HashSet};
use std::ops::Range;

/// LIMIT: the depth of the syntax tree, which later steps walk by recursion.
const DEPTH_MAX: usize = 250;

/// LIMIT: the size of a statement's text. Its tokens and its tree take about fifty times as much.
pub const TEXT_BYTES_MAX: usize = 1 << 20;

/// A statement, with what the parser has seen in it.
#[derive(Debug)]
pub(crate) struct Parsed {
    pub statement: Statement,
    pub is_explained: bool,
    pub writes: bool,
}

struct Parser<'a> {
    text: &'a str,
    tokens: Vec<(Token, Range<usize>)>,
    next: usize,
    /// For each opening bracket, the token that closes it. So the parser can look ahead without a retry.
    closers: HashMap<usize, usize>,
    /// The bars that begin the result of a comprehension.
    result_bars: HashSet<usize>,
    depth: usize,
    /// The depth of the deepest part so far.
    deepest: usize,
    writes: bool,
}

pub(crate) fn parse(text: &str) -> Result<Parsed> {
    if text.len() > TEXT_BYTES_MAX {
        return Kind::Unsupported.fail(format!(
            "a query may have at most {TEXT_BYTES_MAX} bytes; pass its data as parameters"
        ));
    }
    let (tokens, mut open, mut closers) = (lexer::tokens(text)?, Vec::new(), HashMap::new());
    for (index, (token, _)) in tokens.iter().enumerate() {
        match token {
            Token::Symbol("(" | "[" | "{") => open.push(index),
            Token::Symbol(")" | "]" | "}") => closers.extend(open.pop().map(|opener| (opener, index))),
            _ => {}
        }
    }
    Parser {
        text,
        tokens,
        next: 0,
        closers,
        result_bars: HashSet::new(),
        depth: 0,
        deepest: 0,
        writes: false,
    }
    .statement()
}

impl Parser<'_> {
    fn statement(mut self) -> Result<Parsed> {
        let mut is_explained = false;
        loop {
            if self.eat("EXPLAIN") {
                is_explained = true;
            } else if self.eat("CYPHER") {
                self.options()?;
            } else {
                break;
            }
        }
        self.refuse(&[
            "PROFILE",
            "ALTER",
            "GRANT",
            "DENY",
            "REVOKE",
            "RENAME",
            "START",
            "STOP",
            "TERMINATE",
        ])?;
        let statement = match self.schema_command()? {
            Some(command) => command,
            None => Statement::Query(self.query()?),
        };
        self.eat(";");
        match self.peek(0) {
            Token::End => Ok(Parsed {
                statement,
                is_explained,
                writes: self.writes && !is_explained,
            }),
            _ => self.expected("a clause, or the end of the one statement that a query may have"),
        }
    }

    /// The options choose a planner or a runtime, and do not change a result.
    fn options(&mut self) -> Result<()> {
        if let Token::Integer(version) = *self.peek(0) {
            if version != 5 {
                return unsupported(&format!("Cypher {version}"));
            }
            self.next += 1;
        }
        while *self.peek(0) == Token::Word && self.is_at(1, "=") && *self.peek(2) == Token::Word {
            self.next += 3;
        }
        Ok(())
    }

    fn token(&self, ahead: usize) -> &(Token, Range<usize>) {
        &self.tokens[(self.next + ahead).min(self.tokens.len() - 1)]
    }

    fn peek(&self, ahead: usize) -> &Token {
        &self.token(ahead).0
    }

    fn source(&self, ahead: usize) -> &str {
        &self.text[self.token(ahead).1.clone()]
    }

    /// How far ahead the token is that follows the bracket which opens `ahead`.
    fn after_bracket(&self, ahead: usize) -> Option<usize> {
        self.closers
            .get(&(self.next + ahead))
            .map(|closer| closer + 1 - self.next)
    }

    /// Whether the next tokens from `ahead` on are these keywords or symbols, which spaces separate.
    fn is_at(&self, ahead: usize, words: &str) -> bool {
        words.split(' ').zip(ahead..).all(|(word, ahead)| {
            matches!(self.peek(ahead), Token::Word | Token::Symbol(_))
                && self.source(ahead).eq_ignore_ascii_case(word)
        })
    }

    fn is_name(&self, ahead: usize) -> bool {
        matches!(self.peek(ahead), Token::Word | Token::Quoted(_))
    }

    fn eat(&mut self, words: &str) -> bool {
        let is_there = self.is_at(0, words);
        if is_there {
            self.next += words.split(' ').count();
        }
        is_there
    }

    fn eat_any(&mut self, all: &[&'static str]) -> Option<&'static str> {
        all.iter().copied().find(|words| self.eat(words))
    }

    fn expect(&mut self, words: &str) -> Result<()> {
        if self.eat(words) {
            Ok(())
        } else {
            self.expected(&format!("'{words}'"))
        }
    }

    fn expected<T>(&self, what: &str) -> Result<T> {
        match self.peek(0) {
            Token::End => self.invalid(&format!("the query ends, but expected {what}")),
            _ => self.invalid(&format!(
                "invalid input '{:.40}': expected {what}",
                self.source(0)
            )),
        }
    }

    fn invalid<T>(&self, message: &str) -> Result<T> {
        Err(error_at(self.text, self.token(0).1.start, message))
    }

    /// Fails if one of these follows. Each is valid Cypher.
    fn refuse(&self, all: &[&str]) -> Result<()> {
        all.iter()
            .find(|words| self.is_at(0, words))
            .map_or(Ok(()), |words| unsupported(words))
    }

    fn name(&mut self) -> Result<Name> {
        let name = match self.peek(0) {
            Token::Word => self.source(0).into(),
            Token::Quoted(name) if !name.is_empty() && !name.contains('\0') => name.clone(),
            _ => return self.expected("a name"),
        };
        self.next += 1;
        Ok(name)
    }

    /// A name with dots, in lower case.
    fn dotted_name(&mut self) -> Result<String> {
        Ok(self.separated(".", Parser::name)?.join(".").to_lowercase())
    }

    fn separated<T>(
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
    fn until<T>(&mut self, closer: &str, item: impl FnMut(&mut Self) -> Result<T>) -> Result<Vec<T>> {
        let all = if self.is_at(0, closer) {
            Vec::new()
        } else {
            self.separated(",", item)?
        };
        self.expect(closer).map(|()| all)
    }

    /// Parses what follows `words`, if they are next.
    fn after<T>(&mut self, words: &str, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<Option<T>> {
        self.eat(words).then(|| parse(self)).transpose()
    }

    fn reach(&mut self, depth: usize) -> Result<()> {
        self.deepest = self.deepest.max(depth);
        if depth > DEPTH_MAX {
            unsupported(&format!(
                "more than {DEPTH_MAX} levels of nesting or operators in a row"
            ))
        } else {
            Ok(())
        }
    }

    /// Parses one level deeper.
    fn nested<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        self.depth += 1;
        self.reach(self.depth)?;
        let parsed = stacker::maybe_grow(128 << 10, 1 << 20, || parse(self));
        self.depth -= 1;
        parsed
    }

    /// Parses operators that each go on top of all before them. `deepest` covers only these meanwhile.
    fn stacking<T>(&mut self, parse: impl FnOnce(&mut Self) -> Result<T>) -> Result<T> {
        let outer = std::mem::replace(&mut self.deepest, self.depth);
        let parsed = parse(self);
        self.deepest = self.deepest.max(outer);
        parsed
    }
}

pub(crate) fn unsupported<T>(what: &str) -> Result<T> {
    Kind::Unsupported.fail(format!("Orion does not support {what}"))
}
