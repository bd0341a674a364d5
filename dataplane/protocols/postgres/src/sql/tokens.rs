//! Splits SQL into statements, and a statement into tokens with nested parentheses.
//!
//! The rules are SQLite's, plus `::`, `E'…'` and PostgreSQL's operators for regular expressions.

use crate::error::{Error, state};
use orion_lexer::postgres::escaped_length;
use orion_lexer::{Kind, is_of_word};
use std::borrow::Cow;

/// LIMIT: the tokens of one statement. Each needs about 64 bytes.
const TOKENS_MAX: usize = 500_000;

/// LIMIT: the depth of parentheses, which bounds all recursion over a statement.
const DEPTH_MAX: usize = 100;

/// An operator comes before the ones that it starts with.
const OPERATORS: [&str; 14] = [
    "->>", "!~*", "::", "||", "<=", ">=", "<>", "!=", "==", "<<", ">>", "->", "!~", "~*",
];

/// The keywords that end an expression or a table, and begin the next part of a statement.
const CLAUSES: [&str; 29] = [
    "SELECT",
    "FROM",
    "WHERE",
    "GROUP",
    "HAVING",
    "WINDOW",
    "ORDER",
    "BY",
    "LIMIT",
    "OFFSET",
    "UNION",
    "INTERSECT",
    "EXCEPT",
    "JOIN",
    "LEFT",
    "RIGHT",
    "FULL",
    "INNER",
    "CROSS",
    "NATURAL",
    "ON",
    "USING",
    "SET",
    "VALUES",
    "RETURNING",
    "DO",
    "FOR",
    "DEFAULT",
    "INTO",
];

/// The keywords that an operand follows.
const PREFIXES: [&str; 20] = [
    "AND", "OR", "NOT", "IS", "IN", "LIKE", "GLOB", "REGEXP", "MATCH", "BETWEEN", "ESCAPE", "CASE", "WHEN",
    "THEN", "ELSE", "DISTINCT", "ALL", "AS", "COLLATE", "OVER",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Token {
    Word,
    /// A quoted name. SQLite also quotes with square brackets.
    Quoted,
    String,
    /// A string with backslash escapes.
    Escaped,
    Blob,
    Number,
    /// `$1`, or a variable in another of SQLite's forms.
    Parameter,
    Symbol,
    /// Parentheses with their content.
    Group,
}

#[derive(Debug)]
pub(crate) struct Node<'a> {
    pub token: Token,
    /// The space and the comments before it.
    pub space: &'a str,
    /// For a group, the closing parenthesis with the space before it.
    pub text: &'a str,
    pub inner: Vec<Node<'a>>,
}

impl<'a> Node<'a> {
    /// Whether it is this keyword or symbol.
    pub fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub fn is_group(&self) -> bool {
        self.token == Token::Group
    }

    pub fn is_clause(&self) -> bool {
        self.token == Token::Word && self.is_any(&CLAUSES)
    }

    /// Whether it can be the name of a table, a column or a function.
    pub fn is_name(&self) -> bool {
        self.token == Token::Quoted
            || (self.token == Token::Word && !self.is_clause() && !self.is_any(&PREFIXES))
    }

    /// Whether an operand can end with it.
    pub fn ends_operand(&self) -> bool {
        !matches!(self.token, Token::Symbol | Token::Word) || self.is_name()
    }

    /// The content of a string or a quoted name, and otherwise the text.
    pub fn unquoted(&self) -> Cow<'a, str> {
        if !matches!(self.token, Token::Quoted | Token::String) {
            return self.text.into();
        }
        let (content, quote) = self.text[1..].split_at(self.text.len() - 2);
        match content.contains(quote) {
            true => content.replace(&quote.repeat(2), quote).into(),
            false => content.into(),
        }
    }

    /// The name in lower case. SQLite ignores case in quoted names too.
    pub fn name(&self) -> Cow<'a, str> {
        match self.unquoted() {
            name if name.bytes().any(|byte| byte.is_ascii_uppercase()) => name.to_ascii_lowercase().into(),
            name => name,
        }
    }

    /// The index of the parameter `$1`, `$2` and so on, from zero.
    pub fn parameter(&self) -> Option<usize> {
        usize::from(self.text.strip_prefix('$')?.parse::<u16>().ok()?).checked_sub(1)
    }
}

/// Removes `words` from the front of `nodes`, if all of them are there.
pub(crate) fn take(nodes: &mut &[Node<'_>], words: &[&str]) -> bool {
    let is_there = nodes.len() >= words.len() && nodes.iter().zip(words).all(|(node, word)| node.is(word));
    if is_there {
        *nodes = &nodes[words.len()..];
    }
    is_there
}

/// The items of a comma-separated list.
pub(crate) fn items<'n, 'a>(nodes: &'n [Node<'a>]) -> impl Iterator<Item = &'n [Node<'a>]> + Clone {
    nodes.split(|node| node.is(",")).filter(|item| !item.is_empty())
}

/// Calls `visit` with the content of each group, innermost first, and then with `nodes`.
pub(crate) fn walk<'n, 'a>(nodes: &'n [Node<'a>], visit: &mut impl FnMut(&'n [Node<'a>])) {
    nodes
        .iter()
        .filter(|node| node.is_group())
        .for_each(|group| walk(&group.inner, visit));
    visit(nodes);
}

/// The statements of a text that are not empty.
pub(crate) struct Statements<'a>(&'a str);

impl<'a> Statements<'a> {
    pub fn new(text: &'a str) -> Statements<'a> {
        Statements(text)
    }

    pub fn rest(&self) -> &'a str {
        self.0
    }

    fn statement(&mut self) -> Result<Vec<Node<'a>>, Error> {
        let (mut nodes, mut outer) = (Vec::new(), Vec::new());
        let too_complex = |message| Err(Error::new(state::STATEMENT_TOO_COMPLEX, message));
        for _ in 0..TOKENS_MAX {
            let (start, (space, rest)) = (self.0, self.0.split_at(space_length(self.0)));
            let (token, length) =
                token(rest.as_bytes()).ok_or_else(|| Error::syntax("a quote is not closed"))?;
            let text;
            (text, self.0) = rest.split_at(length);
            match text {
                "" | ";" if !outer.is_empty() => return Err(Error::syntax("a parenthesis is not closed")),
                "" => return Ok(nodes),
                ";" if nodes.is_empty() => {}
                ";" if !is_within_trigger(&nodes) => return Ok(nodes),
                "(" if outer.len() == DEPTH_MAX => {
                    return too_complex(format!("parentheses are nested more than {DEPTH_MAX} deep"));
                }
                "(" => outer.push((space, std::mem::take(&mut nodes))),
                ")" => {
                    let text = &start[..=space.len()];
                    let (space, before) = outer
                        .pop()
                        .ok_or_else(|| Error::syntax("near \")\": syntax error"))?;
                    let inner = std::mem::replace(&mut nodes, before);
                    nodes.push(Node {
                        token: Token::Group,
                        space,
                        text,
                        inner,
                    });
                }
                _ => nodes.push(Node {
                    token,
                    space,
                    text,
                    inner: Vec::new(),
                }),
            }
        }
        too_complex(format!(
            "the statement has more than {TOKENS_MAX} tokens; split it"
        ))
    }
}

impl<'a> Iterator for Statements<'a> {
    type Item = Result<Vec<Node<'a>>, Error>;

    fn next(&mut self) -> Option<Self::Item> {
        let nodes = self.statement().inspect_err(|_| self.0 = "");
        nodes
            .map(|nodes| (!nodes.is_empty()).then_some(nodes))
            .transpose()
    }
}

/// A CREATE TRIGGER continues until `; END`.
fn is_within_trigger(nodes: &[Node<'_>]) -> bool {
    let mut words = nodes
        .iter()
        .take(4)
        .filter(|node| !node.is_any(&["EXPLAIN", "TEMP", "TEMPORARY"]));
    let is_trigger = ["CREATE", "TRIGGER"]
        .iter()
        .all(|word| words.next().is_some_and(|node| node.is(word)));
    is_trigger && !matches!(nodes, [.., semicolon, end] if semicolon.is(";") && end.is("END"))
}

fn space_length(text: &str) -> usize {
    orion_lexer::tokens(text)
        .next()
        .map_or(text.len(), |(at, _)| at.start)
}

/// Returns the first token and its length, which is zero at the end. Returns `None` for an open quote.
fn token(text: &[u8]) -> Option<(Token, usize)> {
    let word = |from: usize| from + text[from..].iter().take_while(|byte| is_of_word(**byte)).count();
    Some(match text {
        [] => (Token::Symbol, 0),
        [b'e' | b'E', b'\'', ..] => (Token::Escaped, 1 + escaped_length(&text[1..])?),
        [b'x' | b'X', b'\'', ..] => (Token::Blob, 1 + token(&text[1..])?.1),
        [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] => {
            let continues =
                |pair: &&[u8]| is_of_word(pair[1]) || matches!(pair, [_, b'.'] | [b'e' | b'E', b'+' | b'-']);
            (Token::Number, 1 + text.windows(2).take_while(continues).count())
        }
        [b'$' | b'?', ..] => (Token::Parameter, word(1)),
        [b':' | b'@', next, ..] if is_of_word(*next) => (Token::Parameter, word(1)),
        _ => {
            let first = orion_lexer::first(text).filter(|token| token.lacks.is_none())?;
            match first.kind {
                Kind::String => (Token::String, first.length),
                Kind::Quoted => (Token::Quoted, first.length),
                Kind::Word => (Token::Word, first.length),
                Kind::Symbol | Kind::Space | Kind::Comment => {
                    let operator = OPERATORS.iter().find(|it| text.starts_with(it.as_bytes()));
                    (Token::Symbol, operator.map_or(first.length, |it| it.len()))
                }
            }
        }
    })
}

/// Returns the content of a string, with or without escapes.
pub(crate) fn string<'a>(node: &Node<'a>) -> Result<Cow<'a, str>, Error> {
    if node.token != Token::Escaped {
        return Ok(node.unquoted());
    }
    let text = unescape(&node.text.as_bytes()[2..node.text.len() - 1]).filter(|text| !text.contains('\0'));
    let invalid = || {
        Error::new(
            state::CHARACTER_NOT_IN_REPERTOIRE,
            "an escape in a string is not a valid character",
        )
    };
    text.map(Cow::Owned).ok_or_else(invalid)
}

fn unescape(mut rest: &[u8]) -> Option<String> {
    fn number(rest: &mut &[u8], radix: u32, digits_max: usize) -> Option<u32> {
        let digits = rest
            .iter()
            .take(digits_max)
            .take_while(|byte| char::from(**byte).is_digit(radix))
            .count();
        u32::from_str_radix(std::str::from_utf8(rest.split_off(..digits)?).ok()?, radix).ok()
    }
    let mut bytes = Vec::with_capacity(rest.len());
    while let Some(&byte) = rest.split_off_first() {
        let byte = match byte {
            b'\'' => *rest.split_off_first()?,
            b'\\' if matches!(rest, [b'0'..=b'7', ..]) => number(&mut rest, 8, 3)?.try_into().ok()?,
            b'\\' => match *rest.split_off_first()? {
                b'b' => 0x08,
                b'f' => 0x0c,
                b'n' => b'\n',
                b'r' => b'\r',
                b't' => b'\t',
                b'x' => number(&mut rest, 16, 2).map_or(b'x', |code| code as u8),
                letter @ (b'u' | b'U') => {
                    let code = number(&mut rest, 16, if letter == b'u' { 4 } else { 8 })?;
                    bytes.extend(char::from_u32(code)?.encode_utf8(&mut [0; 4]).bytes());
                    continue;
                }
                other => other,
            },
            other => other,
        };
        bytes.push(byte);
    }
    String::from_utf8(bytes).ok()
}
