//! Parses one file into a [`Migration`]: statements that can run inside the runner's transaction.

use crate::effect::{Effect, Tokens};
use crate::flyway::{self, Flyway};
use crate::marker::{self, Tool};
use crate::sections::{Sections, UndoPlace};
use crate::{FileError, FileName, Refusal, lexer};
use aws_lc_rs::digest::{SHA256, digest};

pub(crate) const FOREIGN_KEYS_OFF: &str = "PRAGMA foreign_keys = OFF";

#[derive(Clone, Debug)]
pub(crate) struct Migration {
    pub(crate) name: FileName,
    /// The SHA-256 of the whole text as UTF-8, with LF line endings and one LF at its end.
    pub(crate) checksum: String,
    pub(crate) role: Role,
    /// The tool whose markers the file uses.
    pub(crate) tool: Option<Tool>,
    /// Whether a marker says that the file has SQL to run.
    pub(crate) has_up: bool,
    /// Why the file cannot run. The fields below may then be incomplete.
    pub(crate) refusal: Option<Refusal>,
    /// INVARIANT: none of them ends the transaction. Tested by `a_file_cannot_end_the_transaction`.
    pub(crate) statements: Vec<Statement>,
    /// Whether the file has `PRAGMA foreign_keys=OFF`. SQLite cannot switch foreign keys within a
    /// transaction, so the pragma applies to the whole file.
    pub(crate) disables_foreign_keys: bool,
    /// Whether the file asks for no transaction and has a VACUUM, which then follows the commit. No other
    /// statement needs to run outside the transaction.
    pub(crate) vacuums: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Role {
    /// Runs once.
    Versioned,
    /// Runs after the others, and again when it has changed.
    Repeatable,
    /// A baseline of Flyway or a checkpoint of Atlas. A new database starts with the last one, instead of
    /// the files before it. Other databases skip it.
    Baseline,
}

#[derive(Clone, Debug)]
pub(crate) struct Statement {
    pub(crate) sql: String,
    /// The line on which the statement begins, from 1.
    pub(crate) line: usize,
    pub(crate) effects: Vec<Effect>,
}

/// What the layout says about a file.
#[derive(Clone, Copy, Debug)]
pub(crate) struct Settings {
    pub(crate) undo_place: UndoPlace,
    pub(crate) disables_transaction: bool,
    /// Whether its tool would replace `${name}`.
    pub(crate) has_placeholders: bool,
}

impl Migration {
    pub(crate) fn parse(name: &FileName, bytes: &[u8], settings: Settings) -> Result<Migration, FileError> {
        let text = orion_api::text::decode(bytes).map_err(|error| FileError::Encoding {
            file: name.clone(),
            error,
        })?;
        let mut migration = Migration {
            name: name.clone(),
            checksum: sha256(&format!("{}\n", text.trim_end())),
            role: match name.flyway() {
                Some(Flyway::Repeatable(_)) => Role::Repeatable,
                Some(Flyway::Baseline(_)) => Role::Baseline,
                _ if marker::is_checkpoint(&text) => Role::Baseline,
                _ => Role::Versioned,
            },
            tool: None,
            has_up: false,
            refusal: None,
            statements: Vec::new(),
            disables_foreign_keys: false,
            vacuums: false,
        };
        migration.refusal = migration.read(&text, settings).err();
        Ok(migration)
    }

    /// Keeps the file from running, for a reason that lies outside its text.
    pub(crate) fn refuse(&mut self, reason: impl Into<String>) {
        self.refusal = Some(Refusal::new(&self.name, reason));
    }

    /// The statements that the runner sends for this file, apart from its own.
    pub(crate) fn sql(&self) -> Vec<&str> {
        let before = self.disables_foreign_keys.then_some(FOREIGN_KEYS_OFF);
        let statements = self.statements.iter().map(|statement| statement.sql.as_str());
        before
            .into_iter()
            .chain(statements)
            .chain(self.vacuums.then_some("VACUUM"))
            .collect()
    }

    fn read(&mut self, text: &str, settings: Settings) -> Result<(), Refusal> {
        let name = self.name.clone();
        let invalid = |at: usize, reason: &str| Refusal::new(&name, reason).after(&text[..at]);
        let sections = Sections::of(text, settings.undo_place).map_err(|it| {
            let words: Vec<&str> = text[it.comment.clone()].split_whitespace().take(12).collect();
            invalid(
                it.comment.start,
                &format!("\"{:.100}\" {}", words.join(" "), it.reason),
            )
        })?;
        (self.tool, self.has_up) = (sections.tool, sections.has_up);
        if let Some((at, placeholder)) = flyway::placeholder(text).filter(|_| settings.has_placeholders) {
            let reason = format!(
                "Orion does not replace Flyway's placeholder {placeholder}; write its value, or keep the text \
                 with placeholderReplacement=false in {name}.conf"
            );
            return Err(invalid(at, &reason));
        }
        let mut statements = Vec::new();
        for part in sections.forward {
            if let Some(at) = text[part.clone()].find('\0') {
                return Err(invalid(
                    part.start + at,
                    "the line has a zero byte, where SQLite stops reading",
                ));
            }
            let more = lexer::statements(&text[part])
                .filter(|it| it.len() + statements.len() <= lexer::STATEMENTS_MAX);
            statements.extend(more.ok_or_else(|| invalid(0, "the file has too many statements"))?);
        }
        if settings.disables_transaction || sections.disables_transaction {
            self.vacuums = statements.iter().any(|sql| is_vacuum(sql));
            statements.retain(|sql| !is_vacuum(sql));
        }
        self.add_statements(text, statements)
            .map_err(|(at, reason)| invalid(at, reason))
    }

    /// `statements` are slices of `text`. An error has the offset of its statement.
    fn add_statements(&mut self, text: &str, statements: Vec<&str>) -> Result<(), (usize, &'static str)> {
        let (mut line, mut counted, mut open_begin) = (1, 0, None);
        for sql in statements {
            let start = sql.as_ptr().addr() - text.as_ptr().addr();
            line += text[counted..start].matches('\n').count();
            counted = start;
            let mut tokens = Tokens::of(sql);
            let is_control = if tokens.eat(&["BEGIN"]) {
                open_begin = Some(start);
                tokens.eat(&["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT"]);
                true
            } else if tokens.eat(&["COMMIT", "END"]) {
                open_begin = None;
                true
            } else if tokens.eat(&["ROLLBACK"]) {
                return Err((
                    start,
                    "a migration cannot use ROLLBACK; it is rolled back if a statement fails",
                ));
            } else if tokens.eat(&["PRAGMA"]) && tokens.name() == "foreign_keys" && tokens.eat(&["=", "("]) {
                self.disables_foreign_keys |= ["off", "0", "no", "false"].contains(&tokens.name().as_str());
                true
            } else {
                false
            };
            if !is_control {
                self.statements.push(Statement {
                    sql: sql.to_owned(),
                    line,
                    effects: Effect::of(sql),
                });
                continue;
            }
            // The server never sees this statement, so it could not report one that is joined to it.
            tokens.eat(&["TRANSACTION", ")"]);
            if !tokens.is_at_end() {
                return Err((
                    start,
                    "unexpected text at the end of the statement; is a semicolon missing?",
                ));
            }
        }
        open_begin.map_or(Ok(()), |start| Err((start, "this BEGIN has no COMMIT")))
    }
}

fn is_vacuum(sql: &str) -> bool {
    let mut tokens = Tokens::of(sql);
    tokens.eat(&["VACUUM"]) && (tokens.is_at_end() || (tokens.name() == "main" && tokens.is_at_end()))
}

pub(crate) fn sha256(text: &str) -> String {
    let sum = digest(&SHA256, text.as_bytes());
    sum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
