//! Reads a statement with the `sqlparser` crate.
//!
//! Queries and writes of rows come as its syntax tree. Other statements are read word by word with its
//! parser, so that an option which we do not know is refused and cannot be overlooked.

use crate::{Dialect, depth};
use orion_sql_types::text::NAME_BYTES_MAX;
use orion_sql_types::{Error, Result, Type, state};
use sqlparser::ast::{DataType, Expr, Ident, ObjectName, Query};
use sqlparser::dialect::PostgreSqlDialect;
use sqlparser::keywords::Keyword;
use sqlparser::parser::{Parser, ParserError};
use sqlparser::tokenizer::{Token, Tokenizer};
use std::fmt::Display;

/// LIMIT: the tokens of one statement, with the spaces between them.
const TOKENS_MAX: usize = 1_000_000;

/// LIMIT: the nesting of expressions and subqueries.
const DEPTH_MAX: usize = 100;

/// A chain of operators makes a tree as deep as the chain is long, and dropping or printing it recurses.
const STACK_BYTES_PER_TOKEN: usize = 2 << 10;
const STACK_BYTES: usize = 256 << 10;

pub(crate) struct Reader {
    pub parser: Parser<'static>,
    /// The highest number of a parameter.
    pub parameters: usize,
    pub dialect: Dialect,
    /// The text to which the spans of the tokens refer.
    source: String,
}

pub(crate) fn syntax(error: ParserError) -> Error {
    match error {
        ParserError::RecursionLimitExceeded => too_complex("is nested too deeply"),
        ParserError::ParserError(message) | ParserError::TokenizerError(message) => {
            Error::new(state::SYNTAX_ERROR, format_args!("syntax error: {message}"))
        }
    }
}

pub(crate) fn too_complex(how: &str) -> Error {
    Error::new(state::STATEMENT_TOO_COMPLEX, format_args!("the statement {how}"))
}

/// The error for a part of a statement, which it quotes.
pub(crate) fn unsupported(what: &str, part: &dyn Display) -> Error {
    let text = part.to_string();
    Error::unsupported(format_args!("{what} {}", &text[..text.floor_char_boundary(100)]))
}

/// Lets `read` read all of `text`, on a stack that is large enough.
pub(crate) fn read<T>(text: &str, read: impl FnOnce(&mut Reader) -> Result<T>) -> Result<T> {
    read_in(&crate::Postgres, text, read)
}

pub(crate) fn read_in<T>(
    dialect: Dialect,
    text: &str,
    read: impl FnOnce(&mut Reader) -> Result<T>,
) -> Result<T> {
    let tokens = dialect.tokens(text, TOKENS_MAX)?;
    if tokens.len() > TOKENS_MAX {
        return Err(too_complex("is too long; split it"));
    }
    depth::check(&tokens)?;
    let numbers = tokens.iter().filter_map(|token| match &token.token {
        Token::Placeholder(name) => parameter_index(name),
        _ => None,
    });
    let (parameters, stack) = (
        numbers.max().map_or(0, |last| last + 1),
        STACK_BYTES + tokens.len() * STACK_BYTES_PER_TOKEN,
    );
    stacker::maybe_grow(stack, stack, || {
        let parser = Parser::new(dialect.grammar()).with_recursion_limit(DEPTH_MAX);
        let mut reader = Reader {
            parser: parser.with_tokens_with_locations(tokens),
            parameters,
            dialect,
            source: text.to_owned(),
        };
        let result = read(&mut reader)?;
        reader.end().map(|()| result)
    })
}

/// The index of `$1`, `$2` and so on, from zero.
pub(crate) fn parameter_index(name: &str) -> Option<usize> {
    usize::from(name.strip_prefix('$')?.parse::<u16>().ok()?).checked_sub(1)
}

/// A name as PostgreSQL folds and shortens it. The case of a name in MySQL's backticks never counts.
pub(crate) fn name_of(ident: &Ident) -> String {
    if ident.quote_style == Some('`') {
        return ident.value.to_ascii_lowercase();
    }
    let name = &ident.value[..ident.value.floor_char_boundary(NAME_BYTES_MAX)];
    if ident.quote_style.is_some() {
        name.to_owned()
    } else {
        name.to_ascii_lowercase()
    }
}

/// Returns an expression with another name for a column. Functions and types keep theirs.
pub(crate) fn renamed(source: &str, old: &str, new: &str) -> String {
    let tokens = Tokenizer::new(&PostgreSqlDialect {}, source)
        .with_unescape(false)
        .tokenize()
        .unwrap_or_default();
    let text = |(index, token): (usize, &Token)| {
        let is_column = tokens.get(index + 1) != Some(&Token::LParen)
            && (index == 0 || tokens[index - 1] != Token::DoubleColon);
        match token {
            Token::Word(word)
                if is_column && name_of(&word.to_ident(sqlparser::tokenizer::Span::empty())) == old =>
            {
                orion_sql_types::functions::quote_identifier(new).into_owned()
            }
            other => other.to_string(),
        }
    };
    tokens.iter().enumerate().map(text).collect()
}

/// The name that a definition or an alias gives.
pub(crate) fn given_name(ident: &Ident, dialect: Dialect) -> String {
    match dialect.rules().ignores_case {
        true => ident.value.clone(),
        false => name_of(ident),
    }
}

pub(crate) fn parts_of(name: &ObjectName) -> Vec<String> {
    name.0
        .iter()
        .map(|part| part.as_ident().map(name_of).unwrap_or_default())
        .collect()
}

pub(crate) fn type_of(data_type: &DataType) -> Result<Type> {
    let name = data_type.to_string();
    Type::parse(&name).ok_or_else(|| unsupported("the type", &name.to_lowercase()))
}

impl Reader {
    /// Whether these words or symbols come next.
    pub fn sees(&self, words: &str) -> bool {
        words.split(' ').enumerate().all(
            |(index, word)| match &self.parser.peek_nth_token_ref(index).token {
                Token::Word(found) => found.quote_style.is_none() && found.value.eq_ignore_ascii_case(word),
                Token::LParen => word == "(",
                Token::RParen => word == ")",
                Token::Comma => word == ",",
                Token::Mul => word == "*",
                Token::Eq => word == "=",
                Token::SemiColon => word == ";",
                Token::Mod => word == "%",
                _ => false,
            },
        )
    }

    /// Removes these words or symbols, if all of them come next.
    pub fn take(&mut self, words: &str) -> bool {
        let is_there = self.sees(words);
        if is_there {
            words.split(' ').for_each(|_| self.parser.advance_token());
        }
        is_there
    }

    /// Removes the first of the phrases that comes next.
    pub fn take_any(&mut self, phrases: &[&'static str]) -> Option<&'static str> {
        phrases.iter().copied().find(|phrase| self.take(phrase))
    }

    pub fn expect(&mut self, words: &str) -> Result<()> {
        if self.take(words) {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    /// A word may start a clause that PostgreSQL has, so it is reported as unsupported.
    pub fn unexpected(&self) -> Error {
        match &self.parser.peek_token_ref().token {
            Token::EOF => Error::new(state::SYNTAX_ERROR, "syntax error at end of input"),
            Token::Word(word) if word.keyword != Keyword::NoKeyword => {
                let words = (0..4).map_while(|index| match &self.parser.peek_nth_token_ref(index).token {
                    Token::Word(word) => Some(word.to_string()),
                    _ => None,
                });
                Error::unsupported(format_args!(
                    "\"{}\" in this place",
                    Vec::from_iter(words).join(" ")
                ))
            }
            other => Error::new(
                state::SYNTAX_ERROR,
                format_args!("syntax error at or near \"{other}\""),
            ),
        }
    }

    pub fn is_at_end(&self) -> bool {
        self.parser.peek_token_ref().token == Token::EOF || self.sees(";")
    }

    pub fn end(&mut self) -> Result<()> {
        while self.take(";") {}
        if self.is_at_end() {
            Ok(())
        } else {
            Err(self.unexpected())
        }
    }

    pub fn name(&mut self) -> Result<String> {
        match self.parser.peek_token_ref().token {
            Token::Word(_) => Ok(given_name(
                &self.parser.parse_identifier().map_err(syntax)?,
                self.dialect,
            )),
            _ => Err(self.unexpected()),
        }
    }

    /// Reads a name that may have a schema.
    pub fn path(&mut self) -> Result<Vec<String>> {
        let name = self.parser.parse_object_name(false).map_err(syntax)?;
        let parts = name
            .0
            .iter()
            .map(|part| part.as_ident().map(|it| given_name(it, self.dialect)));
        Ok(parts.map(Option::unwrap_or_default).collect())
    }

    /// In MySQL's dialect, returns what `read` reads together with its text.
    pub fn spelled<T>(&mut self, read: impl FnOnce(&mut Reader) -> Result<T>) -> Result<(T, String)> {
        let start = self.parser.peek_token_ref().span.start.column as usize;
        let result = read(self)?;
        let end = self.parser.get_current_token().span.end.column as usize;
        Ok((result, self.source.get(start..end).unwrap_or_default().to_owned()))
    }

    /// In MySQL's dialect, removes all that is left, and returns its text without the marks of comments that count as text.
    pub fn remainder(&mut self) -> String {
        let (mut text, mut end) = (String::new(), None);
        while self.parser.peek_token_ref().token != Token::EOF {
            let span = self.parser.next_token().span;
            let (start, stop) = (span.start.column as usize, span.end.column as usize);
            let blank = self
                .source
                .get(end.replace(stop).unwrap_or(start)..start)
                .unwrap_or_default();
            text += if blank.contains("*/") || blank.contains("/*") {
                " "
            } else {
                blank
            };
            text += self.source.get(start..stop).unwrap_or_default();
        }
        text
    }

    /// Removes any one token.
    pub fn skip(&mut self) -> Result<()> {
        match self.is_at_end() {
            true => Err(self.unexpected()),
            false => {
                self.parser.advance_token();
                Ok(())
            }
        }
    }

    /// Removes the rest of the statement.
    pub fn rest(&mut self) {
        while self.skip().is_ok() {}
    }

    pub fn list<T>(&mut self, item: &mut dyn FnMut(&mut Reader) -> Result<T>) -> Result<Vec<T>> {
        let mut items = vec![item(self)?];
        while self.take(",") {
            items.push(item(self)?);
        }
        Ok(items)
    }

    /// Reads names in parentheses, if there are any.
    pub fn names(&mut self) -> Result<Vec<String>> {
        if !self.take("(") {
            return Ok(Vec::new());
        }
        let names = self.list(&mut Reader::name)?;
        self.expect(")").map(|()| names)
    }

    pub fn expr(&mut self) -> Result<Expr> {
        self.parser.parse_expr().map_err(syntax)
    }

    pub fn parenthesized(&mut self) -> Result<Expr> {
        self.expect("(")?;
        let expr = self.expr()?;
        self.expect(")").map(|()| expr)
    }

    pub fn query(&mut self) -> Result<Box<Query>> {
        self.parser.parse_query().map_err(syntax)
    }

    /// Reads a type, and returns it with the oid of its domain.
    pub fn ty(&mut self, schema: &crate::Schema) -> Result<(Type, Option<u32>)> {
        schema.type_of(&self.parser.parse_data_type().map_err(syntax)?)
    }

    /// Goes back to an earlier index of the parser.
    pub fn return_to(&mut self, index: usize) {
        while self.parser.index() > index {
            self.parser.prev_token();
        }
        // The parser steps back to a token other than a space.
        while self.parser.index() < index {
            self.parser.next_token_no_skip();
        }
    }

    pub fn sees_number(&self) -> bool {
        matches!(
            self.parser.peek_token_ref().token,
            Token::Minus | Token::Number(..)
        )
    }

    /// Reads a whole number with its sign.
    pub fn integer(&mut self) -> Result<i64> {
        let sign = if self.parser.consume_token(&Token::Minus) {
            "-"
        } else {
            ""
        };
        let text = format!("{sign}{}", self.constant()?);
        text.parse().map_err(|_| {
            Error::new(
                state::NUMERIC_VALUE_OUT_OF_RANGE,
                format_args!("value \"{text}\" is out of range for type bigint"),
            )
        })
    }

    /// Reads a string, a number or a word.
    pub fn constant(&mut self) -> Result<String> {
        let text = match &self.parser.peek_token_ref().token {
            Token::SingleQuotedString(text) | Token::EscapedStringLiteral(text) | Token::Number(text, _) => {
                text.clone()
            }
            Token::DollarQuotedString(text) => text.value.clone(),
            _ => return self.name(),
        };
        self.parser.advance_token();
        Ok(text)
    }

    /// Removes a final `CASCADE` or `RESTRICT`, and returns whether it was the first.
    pub fn cascades(&mut self) -> bool {
        self.take_any(&["CASCADE", "RESTRICT"]) == Some("CASCADE")
    }
}
