//! Splits what a client has sent into statements.

use super::lexer::{Kind, Lexer, unquoted};
use orion_sql_types::Value;
use orion_sql_types::{Error, Result, state, text};

/// The statements of one message.
#[derive(Clone, Copy)]
pub struct Script<'a>(&'a [u8]);

/// One statement.
#[derive(Debug, Default)]
pub struct Statement {
    /// Its text. A string that is not UTF-8 has become a hexadecimal literal.
    pub text: String,
    /// The places in it that need a value, in their order.
    pub slots: Vec<Slot>,
}

/// Where a value of a statement comes from.
#[derive(Debug, PartialEq)]
pub enum Slot {
    /// A `?`.
    Parameter,
    /// A variable in lower case, as `@name`, `@@name`, `@@global.name` or `database()`.
    Variable(String),
    /// A literal that was taken out of the text.
    Literal(Value),
}

/// The name of a variable as [`Slot::Variable`] has it.
pub(crate) fn variable(lexeme: &[u8]) -> String {
    let name = match lexeme {
        [b'@', b'`' | b'\'' | b'"', ..] => [b"@".to_vec(), unquoted(&lexeme[1..])].concat(),
        _ => lexeme
            .iter()
            .copied()
            .filter(|it| !it.is_ascii_whitespace())
            .collect(),
    };
    let name = String::from_utf8_lossy(&name).to_lowercase();
    match name.strip_prefix("@@session.").or(name.strip_prefix("@@local.")) {
        Some(rest) => format!("@@{rest}"),
        None if name == "current_user" => name + "()",
        None => name,
    }
}

/// Fails if the comments between two lexemes set a variable for the statement. Other hints only concern the
/// plan.
fn check_hints(blank: &[u8]) -> Result<()> {
    let hints = blank.windows(3).position(|it| it == b"/*+");
    match hints.is_some_and(|at| {
        blank[at..]
            .windows(7)
            .any(|it| it.eq_ignore_ascii_case(b"SET_VAR"))
    }) {
        true => Err(Error::unsupported("the hint SET_VAR (run SET instead)")),
        false => Ok(()),
    }
}

/// Finds the end of a statement, which in CREATE TRIGGER comes after the semicolons of its body.
#[derive(Default)]
struct Blocks<'a> {
    count: usize,
    has_body: bool,
    depth: usize,
    previous: &'a [u8],
}

impl<'a> Blocks<'a> {
    /// Returns whether this lexeme ends the statement.
    fn follow(&mut self, lexeme: &'a [u8]) -> bool {
        let previous = std::mem::replace(&mut self.previous, lexeme);
        let is = |word: &[u8], words: &str| {
            words
                .split(' ')
                .any(|own| own.as_bytes().eq_ignore_ascii_case(word))
        };
        self.count += usize::from(self.count > 0 || is(lexeme, "CREATE"));
        self.has_body |= (2..10).contains(&self.count)
            && is(lexeme, "TRIGGER PROCEDURE FUNCTION")
            && !is(previous, "TABLE ( ,");
        if self.has_body && previous != b"." {
            // IF and REPEAT are functions too, unless they start a statement.
            let starts = is(previous, "; : ROW BEGIN DO LOOP REPEAT THEN ELSE");
            if !is(previous, "END")
                && (is(lexeme, "BEGIN CASE LOOP WHILE") || (starts && is(lexeme, "IF REPEAT")))
            {
                self.depth += 1;
            }
            self.depth = self.depth.saturating_sub(usize::from(is(lexeme, "END")));
        }
        lexeme == b";" && self.depth == 0
    }
}

impl<'a> Script<'a> {
    /// Starts at the first statement.
    pub fn new(bytes: &'a [u8]) -> Script<'a> {
        Script(bytes)
    }

    /// The bytes that are left.
    pub fn bytes_left(&self) -> usize {
        self.0.len()
    }

    /// Whether only semicolons and comments are left.
    pub fn is_done(&self) -> bool {
        Lexer::new(self.0).all(|(_, at)| self.0[at] == *b";")
    }

    /// Takes the next statement, which may be empty.
    pub fn take(&mut self) -> Result<Statement> {
        let bytes = std::mem::take(&mut self.0);
        let (mut text, mut slots, mut copied, mut end) = (Vec::new(), Vec::new(), 0, bytes.len());
        let (mut blank_start, mut blocks) = (0, Blocks::default());
        for (kind, at) in Lexer::new(bytes) {
            check_hints(&bytes[std::mem::replace(&mut blank_start, at.end)..at.start])?;
            orion_heap::checkpoint(16);
            let lexeme = &bytes[at.clone()];
            let previous = blocks.previous;
            match kind {
                _ if blocks.follow(lexeme) => {
                    (end, self.0) = (at.start, &bytes[at.end..]);
                    break;
                }
                Kind::Mark => slots.push(Slot::Parameter),
                Kind::Variable => slots.push(Slot::Variable(variable(lexeme))),
                Kind::Text if std::str::from_utf8(lexeme).is_err() => {
                    let introducer = if previous.starts_with(b"_") {
                        ""
                    } else {
                        " _binary"
                    };
                    text.extend(&bytes[std::mem::replace(&mut copied, at.end)..at.start]);
                    text.extend(format!("{introducer} x'{}'", text::hex(&unquoted(lexeme))).bytes());
                }
                _ => {}
            }
        }
        text.extend(&bytes[copied..end]);
        let text = String::from_utf8(text).map_err(|error| {
            let message = format_args!("the statement is not valid UTF-8: {}", error.utf8_error());
            Error::new(state::CHARACTER_NOT_IN_REPERTOIRE, message)
        })?;
        Ok(Statement { text, slots })
    }
}

impl Statement {
    /// The name for which it searches the list of databases, if that is all it does. `parameter` is its first one.
    pub fn asked_database(&self, parameter: Option<&Value>) -> Option<String> {
        let mut words =
            Lexer::new(self.text.as_bytes()).map(|(kind, at)| (kind, self.text[at].trim_matches('`')));
        let form = match words.next()?.1 {
            first if first.eq_ignore_ascii_case("SHOW") => "DATABASES LIKE",
            first if first.eq_ignore_ascii_case("SELECT") && self.text.len() < 1 << 10 => {
                words.find(|(_, word)| word.eq_ignore_ascii_case("FROM"))?;
                "information_schema . schemata WHERE schema_name ="
            }
            _ => return None,
        };
        form.split(' ')
            .all(|own| {
                words
                    .next()
                    .is_some_and(|(_, word)| word.eq_ignore_ascii_case(own))
            })
            .then_some(())?;
        let name = match (words.next()?, parameter) {
            ((Kind::Text, text), _) => String::from_utf8(unquoted(text.as_bytes()))
                .ok()?
                .replace("\\_", "_"),
            ((Kind::Mark, _), Some(Value::Text(name))) => name.clone(),
            _ => return None,
        };
        let is_all = words
            .next()
            .is_none_or(|(_, word)| word.eq_ignore_ascii_case("LIMIT"));
        (is_all && !name.is_empty() && !name.contains('%') && name != "information_schema").then_some(name)
    }

    /// The moment of its `FOR SYSTEM_TIME AS OF`, and the same statement without that.
    pub fn as_of(&self) -> Result<Option<(String, Statement)>> {
        let lexemes = Lexer::new(self.text.as_bytes()).map(|(_, at)| at);
        let past = orion_lexer::past::as_of(&self.text, lexemes)
            .map_err(|why| Error::new(state::SYNTAX_ERROR, why))?;
        past.map(|past| Ok((past.moment, Script::new(past.query.as_bytes()).take()?)))
            .transpose()
    }

    /// The same statement with a slot for each of its [plain literals](crate::literals), if it has any.
    pub fn lifted(&self) -> Option<Statement> {
        let lexemes = Lexer::new(self.text.as_bytes()).map(|(_, at)| at);
        let (text, literals) =
            crate::literals::lift(&self.text, lexemes.filter(|_| self.slots.is_empty()), &|_| {
                "?".to_owned()
            })?;
        let slot = |literal: &str| match literal.parse() {
            Ok(integer) => Some(Slot::Literal(Value::Integer(integer))),
            Err(_) => String::from_utf8(unquoted(literal.as_bytes()))
                .ok()
                .filter(|text| !text.contains('\0'))
                .map(|text| Slot::Literal(Value::Text(text))),
        };
        Some(Statement {
            text,
            slots: literals.into_iter().map(slot).collect::<Option<_>>()?,
        })
    }
}
