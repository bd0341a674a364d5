//! Splits MySQL's text into lexemes. It reads bytes, because clients put binary data into string literals.

use std::ops::Range;

/// A comment such as `/*!80016 … */` counts as text up to this version.
const VERSION: u32 = 80400;

/// These functions without arguments are variables of the connection.
const VARIABLES: [&str; 11] = [
    "connection_id",
    "current_user",
    "database",
    "found_rows",
    "last_insert_id",
    "row_count",
    "schema",
    "session_user",
    "system_user",
    "user",
    "version",
];

const SYMBOLS: [&str; 12] = [
    "<=>", "->>", "->", "<=", ">=", "<>", "!=", "<<", ">>", "||", "&&", ":=",
];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Kind {
    Word,
    /// A name in backticks.
    Quoted,
    Text,
    Number,
    /// `x'41'` or `0x41`.
    Hex,
    /// `b'01'` or `0b01`.
    Bits,
    /// `@name`, `@@name` or one of `VARIABLES`.
    Variable,
    /// `?`, or `?1` in the definition of a function.
    Mark,
    Symbol,
    /// A string, a name or a comment that does not end.
    Unclosed,
}

#[derive(Clone)]
pub(crate) struct Lexer<'a> {
    bytes: &'a [u8],
    at: usize,
    is_in_comment: bool,
    previous: (Kind, &'a [u8]),
}

fn is_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

fn run(bytes: &[u8], from: usize, test: impl Fn(u8) -> bool) -> usize {
    from + bytes[from..].iter().take_while(|it| test(**it)).count()
}

/// The length of a string or a name with its quotes.
fn quoted_length(bytes: &[u8]) -> Option<usize> {
    let (quote, mut at) = (bytes[0], 1);
    loop {
        at += match *bytes.get(at)? {
            b'\\' if quote != b'`' => 2,
            byte if byte != quote => 1,
            _ if bytes.get(at + 1) == Some(&quote) => 2,
            _ => return Some(at + 1),
        };
    }
}

/// The content of a string or of a name in backticks.
pub(crate) fn unquoted(lexeme: &[u8]) -> Vec<u8> {
    let (quote, mut content) = (lexeme[0], Vec::with_capacity(lexeme.len()));
    let mut bytes = lexeme[1..lexeme.len() - 1].iter().copied();
    while let Some(byte) = bytes.next() {
        let is_escape = byte == quote || (byte == b'\\' && quote != b'`');
        match is_escape.then(|| bytes.next()).flatten() {
            None => content.push(byte),
            Some(b'0') => content.push(0),
            Some(b'b') => content.push(8),
            Some(b'n') => content.push(b'\n'),
            Some(b'r') => content.push(b'\r'),
            Some(b't') => content.push(b'\t'),
            Some(b'Z') => content.push(26),
            Some(wildcard @ (b'%' | b'_')) => content.extend([b'\\', wildcard]),
            Some(other) => content.push(other),
        }
    }
    content
}

/// Writes a string literal.
pub fn string(text: &str) -> String {
    let text = text.replace('\\', r"\\").replace('\'', "''");
    format!(
        "'{}'",
        text.replace('\n', r"\n")
            .replace('\r', r"\r")
            .replace('\0', r"\0")
    )
}

pub(crate) fn quoted(name: &str) -> String {
    format!("`{}`", name.replace('`', "``"))
}

impl<'a> Lexer<'a> {
    pub fn new(bytes: &'a [u8]) -> Lexer<'a> {
        Lexer {
            bytes,
            at: 0,
            is_in_comment: false,
            previous: (Kind::Symbol, &[]),
        }
    }

    /// The length of the space or the comment that comes next.
    fn blank(&mut self, rest: &[u8]) -> Option<usize> {
        let end = || Some(rest.get(2..)?.windows(2).position(|it| it == b"*/")? + 4);
        match rest {
            [byte, ..] if byte.is_ascii_whitespace() => Some(1),
            [b'#', ..] | [b'-', b'-'] | [b'-', b'-', ..=b' ', ..] => Some(run(rest, 0, |it| it != b'\n')),
            [b'*', b'/', ..] if std::mem::take(&mut self.is_in_comment) => Some(2),
            [b'/', b'*', b'!', ..] if !self.is_in_comment => {
                let digits = run(rest, 3, |it| it.is_ascii_digit());
                let version = String::from_utf8_lossy(&rest[3..digits]).parse::<u32>();
                let length = end()?;
                self.is_in_comment = digits < 8 || version.is_ok_and(|it| it <= VERSION);
                Some(match digits {
                    _ if !self.is_in_comment => length,
                    8.. => digits,
                    _ => 3,
                })
            }
            [b'/', b'*', ..] => end(),
            _ => None,
        }
    }

    fn lexeme(&self, rest: &[u8]) -> Option<(Kind, usize)> {
        let follows_dot = self.previous.1 == b".";
        let follows_name = matches!(self.previous.0, Kind::Word | Kind::Quoted)
            && self.bytes[..self.at]
                .last()
                .is_some_and(|it| is_word(*it) || *it == b'`');
        let (word, digits) = (run(rest, 0, is_word), |from| {
            run(rest, from, |it| it.is_ascii_digit())
        });
        Some(match rest {
            [b'/', b'*', ..] => return None,
            [b'`', ..] => (Kind::Quoted, quoted_length(rest)?),
            [b'\'' | b'"', ..] => (Kind::Text, quoted_length(rest)?),
            [b'x' | b'X', b'\'', ..] => (Kind::Hex, 1 + quoted_length(&rest[1..])?),
            [b'b' | b'B', b'\'', ..] => (Kind::Bits, 1 + quoted_length(&rest[1..])?),
            [b'@', b'`' | b'\'' | b'"', ..] => (Kind::Variable, 1 + quoted_length(&rest[1..])?),
            [b'@', ..] => (
                Kind::Variable,
                run(rest, 0, |it| is_word(it) || matches!(it, b'@' | b'.')),
            ),
            [b'?', ..] => (Kind::Mark, digits(1)),
            _ if follows_dot && word > 0 => (Kind::Word, word),
            [b'0', b'x', ..] if word > 2 && rest[2..word].iter().all(u8::is_ascii_hexdigit) => {
                (Kind::Hex, word)
            }
            [b'0', b'b', ..] if word > 2 && run(rest, 2, |it| matches!(it, b'0' | b'1')) == word => {
                (Kind::Bits, word)
            }
            [b'0'..=b'9', ..] | [b'.', b'0'..=b'9', ..] if !follows_name => {
                let mut end = digits(0);
                if rest.get(end) == Some(&b'.') {
                    end = digits(end + 1);
                }
                match rest[end..] {
                    [b'e' | b'E', b'+' | b'-', b'0'..=b'9', ..] => (Kind::Number, digits(end + 2)),
                    [b'e' | b'E', b'0'..=b'9', ..] => (Kind::Number, digits(end + 1)),
                    _ if word > end => (Kind::Word, word),
                    _ => (Kind::Number, end),
                }
            }
            _ if word > 0 => {
                let call = rest[word..].trim_ascii_start().strip_prefix(b"(");
                let is_variable = || {
                    VARIABLES
                        .iter()
                        .any(|it| rest[..word].eq_ignore_ascii_case(it.as_bytes()))
                        && !self.previous.1.eq_ignore_ascii_case(b"into")
                };
                match call.and_then(|it| it.trim_ascii_start().strip_prefix(b")")) {
                    Some(after) if is_variable() => (Kind::Variable, rest.len() - after.len()),
                    None if rest[..word].eq_ignore_ascii_case(b"current_user") => (Kind::Variable, word),
                    _ => (Kind::Word, word),
                }
            }
            _ => {
                let long = SYMBOLS.iter().find(|it| rest.starts_with(it.as_bytes()));
                (Kind::Symbol, long.map_or(1, |it| it.len()))
            }
        })
    }
}

impl Iterator for Lexer<'_> {
    type Item = (Kind, Range<usize>);

    fn next(&mut self) -> Option<Self::Item> {
        let bytes = self.bytes;
        while let Some(length) = self.blank(&bytes[self.at..]) {
            self.at += length;
        }
        let rest = Some(&bytes[self.at..]).filter(|it| !it.is_empty())?;
        let (kind, length) = self.lexeme(rest).unwrap_or((Kind::Unclosed, rest.len()));
        self.at += length;
        self.previous = (kind, &rest[..length]);
        Some((kind, self.at - length..self.at))
    }
}

/// The lexemes of a text, without its spaces and comments.
pub fn lexemes(text: &[u8]) -> impl Iterator<Item = &[u8]> {
    Lexer::new(text).map(|(_, at)| &text[at])
}
