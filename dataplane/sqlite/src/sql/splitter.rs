//! Splits the shell's input into statements.
//!
//! [`Splitter`] follows SQLite's `sqlite3_complete()` (src/complete.c). It recognizes strings and comments,
//! and that a CREATE TRIGGER ends with `; END;`. Everything else is left to the server's SQLite.

#[derive(Clone, Copy, PartialEq, Eq)]
enum Token {
    Semicolon = 0,
    Space = 1,
    Other = 2,
    Explain = 3,
    Create = 4,
    Temp = 5,
    Trigger = 6,
    End = 7,
}

const START: u8 = 1;

const BOM: &[u8] = "\u{feff}".as_bytes();

/// Next state by state and token; the rows are complete.c's INVALID, START, NORMAL, EXPLAIN, CREATE, TRIGGER,
/// SEMI and END.
const NEXT: [[u8; 8]; 8] = [
    [1, 0, 2, 3, 4, 2, 2, 2],
    [1, 1, 2, 3, 4, 2, 2, 2],
    [1, 2, 2, 2, 2, 2, 2, 2],
    [1, 3, 3, 2, 4, 2, 2, 2],
    [1, 4, 2, 2, 2, 4, 5, 2],
    [6, 5, 5, 5, 5, 5, 5, 5],
    [6, 6, 5, 5, 5, 5, 5, 7],
    [1, 7, 5, 5, 5, 5, 5, 5],
];

/// Lines of a statement that has not ended, and how far they are read: no line is read twice.
#[derive(Default)]
pub struct Splitter {
    text: String,
    /// Where the next token begins.
    at: usize,
    state: u8,
    /// There is more before `at` than space, comments and semicolons.
    has_words: bool,
}

impl Splitter {
    /// Takes a line, and gives the statements that end in it.
    pub fn line(&mut self, line: &str) -> Vec<String> {
        let open = enclosed(&self.text.as_bytes()[self.at..]);
        self.text.push_str(line);
        self.text.push('\n');
        if open.is_some_and(|(_, _, end)| !line.contains(end)) {
            return Vec::new();
        }
        let (mut statements, mut start) = (Vec::new(), 0);
        while let Some((token, length)) = token(&self.text.as_bytes()[self.at..]) {
            self.at += length;
            self.has_words |= !matches!(token, Token::Space | Token::Semicolon);
            self.state = NEXT[self.state as usize][token as usize];
            if token == Token::Semicolon && self.state == START {
                if std::mem::take(&mut self.has_words) {
                    statements.push(self.text[start..self.at].trim().to_owned());
                }
                start = self.at;
            }
        }
        self.text.drain(..start);
        self.at -= start;
        statements
    }

    /// Whether no statement has begun.
    pub fn is_blank(&self) -> bool {
        !self.has_words && self.at == self.text.len()
    }

    /// The statement that has begun, if one has. Nothing is left.
    pub fn take_rest(&mut self) -> Option<String> {
        let rest = std::mem::take(self);
        (!rest.is_blank()).then(|| rest.text.trim().to_owned())
    }
}

/// The tokens of a statement, without space, comments and semicolons.
pub fn words(sql: &str) -> impl Iterator<Item = &str> {
    let mut rest = sql;
    let tokens = std::iter::from_fn(move || {
        let (token, length) = token(rest.as_bytes())?;
        let word;
        (word, rest) = rest.split_at(length);
        Some((token, word))
    });
    tokens.filter_map(|(token, word)| (!matches!(token, Token::Space | Token::Semicolon)).then_some(word))
}

/// The tokens of a text with their offsets, without space and comments. A quote that is never closed makes
/// the rest of the text one token.
pub(super) fn spans(sql: &str) -> impl Iterator<Item = (usize, &str)> {
    let mut end = 0;
    std::iter::from_fn(move || {
        loop {
            let (start, rest) = (end, &sql.as_bytes()[end..]);
            let unclosed = || enclosed(rest).map(|(token, ..)| (token, rest.len()));
            let (token, length) = token(rest).or_else(unclosed)?;
            end += length;
            if token != Token::Space {
                return Some((start, &sql[start..end]));
            }
        }
    })
}

/// The first token and its length; none at the end, or if the token does not end yet.
fn token(text: &[u8]) -> Option<(Token, usize)> {
    if let Some((token, from, end)) = enclosed(text) {
        let found = memchr::memmem::find(&text[from..], end.as_bytes())?;
        return Some((token, from + found + end.len()));
    }
    Some(match *text.first()? {
        b';' => (Token::Semicolon, 1),
        b' ' | b'\t' | b'\r' | b'\n' | 0x0b | 0x0c => (Token::Space, 1),
        // As SQLite's tokenizer has it.
        _ if text.starts_with(BOM) => (Token::Space, BOM.len()),
        byte if is_identifier(byte) => {
            let length = text.iter().take_while(|&&byte| is_identifier(byte)).count();
            (keyword(&text[..length]), length)
        }
        _ => (Token::Other, 1),
    })
}

/// If a comment, a string or a quoted name begins here: its token, how long its beginning is, and what ends
/// it.
fn enclosed(text: &[u8]) -> Option<(Token, usize, &'static str)> {
    Some(match text {
        [b'/', b'*', ..] => (Token::Space, 2, "*/"),
        [b'-', b'-', ..] => (Token::Space, 2, "\n"),
        [b'[', ..] => (Token::Other, 1, "]"),
        [b'"', ..] => (Token::Other, 1, "\""),
        [b'\'', ..] => (Token::Other, 1, "'"),
        [b'`', ..] => (Token::Other, 1, "`"),
        _ => return None,
    })
}

fn is_identifier(byte: u8) -> bool {
    byte.is_ascii_alphanumeric() || byte == b'_' || byte == b'$' || byte >= 0x80
}

fn keyword(word: &[u8]) -> Token {
    let words: [(&[u8], Token); 6] = [
        (b"create", Token::Create),
        (b"trigger", Token::Trigger),
        (b"temp", Token::Temp),
        (b"temporary", Token::Temp),
        (b"end", Token::End),
        (b"explain", Token::Explain),
    ];
    let found = words.iter().find(|(name, _)| word.eq_ignore_ascii_case(name));
    found.map_or(Token::Other, |(_, token)| *token)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn split(text: &str) -> (Vec<String>, String) {
        let mut splitter = Splitter::default();
        let statements = text.lines().flat_map(|line| splitter.line(line)).collect();
        (statements, splitter.take_rest().unwrap_or_default())
    }

    #[test]
    fn statements_end_at_semicolons_outside_strings_and_comments() {
        let (statements, rest) = split("SELECT ';', \"a;b\", [c;d] -- x;\n/* ; */; ;\nSELECT 'it''s;é'; SEL");
        assert_eq!(
            statements,
            ["SELECT ';', \"a;b\", [c;d] -- x;\n/* ; */;", "SELECT 'it''s;é';"]
        );
        assert_eq!(rest.trim(), "SEL");
    }

    #[test]
    fn a_trigger_ends_with_its_end() {
        let trigger = "CREATE TEMP TRIGGER t AFTER INSERT ON a BEGIN SELECT 1; SELECT 2; END;";
        assert_eq!(split(&format!("{trigger} SELECT 3;")).0, [trigger, "SELECT 3;"]);
        assert!(
            split("CREATE TRIGGER t AFTER INSERT ON a BEGIN SELECT 1;")
                .0
                .is_empty()
        );
        assert_eq!(split("CREATE TABLE trigger_log(x); SELECT 1;").0.len(), 2);
    }

    #[test]
    fn an_incomplete_statement_waits_for_more_input() {
        for text in ["SELECT 'a", "SELECT 1 /* ;", "SELECT 1", "/* x"] {
            assert_eq!(split(text), (vec![], text.to_owned()));
        }
        assert_eq!(split(" ;\n/* x */ -- ;\n"), (vec![], String::new()));
    }

    #[test]
    fn no_line_is_read_twice() {
        let mut splitter = Splitter::default();
        for line in ["INSERT INTO t VALUES", "(1, 'a;'),", "(2, 'b')"] {
            assert!(splitter.line(line).is_empty());
            assert_eq!(splitter.at, splitter.text.len());
        }
        assert_eq!(splitter.line(";").len(), 1);
    }

    /// Searched from its beginning for each line, it would be terabytes.
    #[test]
    fn a_text_of_many_lines_is_searched_once() {
        let long = format!("SELECT '{}' /*\n*/;", "a line; of a text\n".repeat(1_000_000));
        assert!(split(&long) == (vec![long], String::new()));
    }
}
