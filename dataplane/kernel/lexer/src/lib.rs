//! Splits SQL into tokens by SQLite's rules, without linking SQLite.
//!
//! The tokens are coarse: enough to find the ends of statements, keywords and names. A number or an operator
//! of several characters is several tokens. A dialect adds its own forms by checking for them before
//! [`first`].

pub mod names;
pub mod past;
pub mod postgres;

use std::ops::Range;

const BYTE_ORDER_MARK: &[u8] = "\u{feff}".as_bytes();

/// The class of a token.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Kind {
    /// One character of white space. A byte order mark counts as one.
    Space,
    /// A comment. One that starts with `--` includes its line break.
    Comment,
    /// A string in single quotes, with its doubled ones.
    String,
    /// A name in double quotes, backticks or square brackets.
    Quoted,
    /// A keyword, a bare name or a run of digits.
    Word,
    /// Any other single character.
    Symbol,
}

/// The token at the start of a text.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Token {
    /// Its class.
    pub kind: Kind,
    /// Its length in bytes.
    pub length: usize,
    /// What would close it, if the text ends inside it.
    pub lacks: Option<&'static str>,
}

impl Token {
    /// Whether it is white space or a comment.
    pub fn is_blank(&self) -> bool {
        matches!(self.kind, Kind::Space | Kind::Comment)
    }
}

/// The first token of `text`, unless that is empty.
pub fn first(text: &[u8]) -> Option<Token> {
    let whole = |kind, length| Token {
        kind,
        length,
        lacks: None,
    };
    Some(match (opening(text), *text.first()?) {
        (Some((kind, opening, closing)), _) => enclosed(text, kind, opening, closing),
        (None, b' ' | b'\t' | b'\r' | b'\n' | 0x0b | 0x0c) => whole(Kind::Space, 1),
        _ if text.starts_with(BYTE_ORDER_MARK) => whole(Kind::Space, BYTE_ORDER_MARK.len()),
        (None, byte) if is_of_word(byte) => whole(
            Kind::Word,
            text.iter().take_while(|byte| is_of_word(**byte)).count(),
        ),
        _ => whole(Kind::Symbol, 1),
    })
}

/// The tokens of `sql` with their byte ranges, without white space and comments.
pub fn tokens(sql: &str) -> impl Iterator<Item = (Range<usize>, Token)> {
    let mut end = 0;
    let all = std::iter::from_fn(move || {
        let token = first(&sql.as_bytes()[end..])?;
        end += token.length;
        Some((end - token.length..end, token))
    });
    all.filter(|(_, token)| !token.is_blank())
}

/// Whether a byte can be part of a bare name.
pub fn is_of_word(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || matches!(byte, b'_' | b'$' | 0x80..)
}

/// If a comment, a string or a quoted name starts here: its kind, the length of its opening, and its closing.
fn opening(text: &[u8]) -> Option<(Kind, usize, &'static str)> {
    Some(match text {
        [b'/', b'*', ..] => (Kind::Comment, 2, "*/"),
        [b'-', b'-', ..] => (Kind::Comment, 2, "\n"),
        [b'[', ..] => (Kind::Quoted, 1, "]"),
        [b'"', ..] => (Kind::Quoted, 1, "\""),
        [b'`', ..] => (Kind::Quoted, 1, "`"),
        [b'\'', ..] => (Kind::String, 1, "'"),
        _ => return None,
    })
}

fn enclosed(text: &[u8], kind: Kind, opening: usize, closing: &'static str) -> Token {
    let (mut length, is_quote) = (opening, text.starts_with(closing.as_bytes()));
    while let Some(found) = memchr::memmem::find(&text[length..], closing.as_bytes()) {
        length += found + closing.len();
        // A doubled quote stands for one.
        if !is_quote || text.get(length) != text.first() {
            return Token {
                kind,
                length,
                lacks: None,
            };
        }
        length += 1;
    }
    Token {
        kind,
        length: text.len(),
        lacks: Some(closing),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn texts(sql: &str) -> Vec<&str> {
        tokens(sql).map(|(at, _)| &sql[at]).collect()
    }

    #[test]
    fn quotes_and_comments_hide_what_is_in_them() {
        let sql = "\u{feff}SELECT 'it''s;', \"a\"\"b\", `c;`, [d]] -- e;\n/*/ ; */ é1$;";
        let expected = [
            "SELECT",
            "'it''s;'",
            ",",
            "\"a\"\"b\"",
            ",",
            "`c;`",
            ",",
            "[d]",
            "]",
            "é1$",
            ";",
        ];
        assert_eq!(texts(sql), expected);
    }

    #[test]
    fn a_token_that_is_not_closed_takes_the_rest_and_says_what_it_lacks() {
        for (text, lacks) in [("'a''", "'"), ("[a", "]"), ("/* a *", "*/"), ("-- a", "\n")] {
            let token = first(text.as_bytes()).expect("a token");
            assert_eq!((token.length, token.lacks), (text.len(), Some(lacks)), "{text}");
        }
        assert_eq!(first(b"''").map(|token| token.lacks), Some(None));
        assert_eq!(first(b""), None);
    }
}
