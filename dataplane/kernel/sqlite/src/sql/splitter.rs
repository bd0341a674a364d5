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
    /// What would close the comment or the quote that starts at `at`.
    lacks: Option<&'static str>,
}

impl Splitter {
    /// Takes a line, and gives the statements that end in it.
    pub fn line(&mut self, line: &str) -> Vec<String> {
        self.text.push_str(line);
        self.text.push('\n');
        if self.lacks.is_some_and(|end| !line.contains(end)) {
            return Vec::new();
        }
        let (mut statements, mut start) = (Vec::new(), 0);
        while let Some(next) = orion_lexer::first(&self.text.as_bytes()[self.at..]) {
            self.lacks = next.lacks;
            if self.lacks.is_some() {
                break;
            }
            let token = match &self.text.as_bytes()[self.at..][..next.length] {
                _ if next.is_blank() => Token::Space,
                b";" => Token::Semicolon,
                other => keyword(other),
            };
            self.at += next.length;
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
    let closed = orion_lexer::tokens(sql).take_while(|(_, token)| token.lacks.is_none());
    closed.map(|(at, _)| &sql[at]).filter(|word| *word != ";")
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
