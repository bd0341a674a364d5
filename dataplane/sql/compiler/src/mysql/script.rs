//! Splits what a client has sent into statements.

use super::lexer::{Kind, Lexer, unquoted};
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
#[derive(Debug, PartialEq, Eq)]
pub enum Slot {
    /// A `?`.
    Parameter,
    /// A variable in lower case, as `@name`, `@@name`, `@@global.name` or `database()`.
    Variable(String),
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
        let mut blank_start = 0;
        for (kind, at) in Lexer::new(bytes) {
            check_hints(&bytes[std::mem::replace(&mut blank_start, at.end)..at.start])?;
            orion_heap::checkpoint(16);
            let lexeme = &bytes[at.clone()];
            match kind {
                Kind::Symbol if lexeme == b";" => {
                    (end, self.0) = (at.start, &bytes[at.end..]);
                    break;
                }
                Kind::Mark => slots.push(Slot::Parameter),
                Kind::Variable => slots.push(Slot::Variable(variable(lexeme))),
                Kind::Text if std::str::from_utf8(lexeme).is_err() => {
                    text.extend(&bytes[std::mem::replace(&mut copied, at.end)..at.start]);
                    text.extend(format!(" x'{}'", text::hex(&unquoted(lexeme))).bytes());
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
