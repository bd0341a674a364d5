//! Parses one file into a [`Migration`]: statements that can run inside the runner's transaction.

use crate::effect::{Effect, Tokens};
use crate::{FileError, FileName, lexer};
use aws_lc_rs::digest::{SHA256, digest};

/// Comments after which goose, sql-migrate and dbmate keep the statements that undo a file.
const UNDO_MARKERS: [&str; 3] = ["+goose down", "+migrate down", "migrate:down"];

#[derive(Debug)]
pub(crate) struct Migration {
    pub(crate) name: FileName,
    /// The SHA-256 of the text as UTF-8, with LF line endings and one LF at its end.
    pub(crate) checksum: String,
    /// INVARIANT: none of them ends the transaction. Tested by `a_file_cannot_end_the_transaction`.
    pub(crate) statements: Vec<Statement>,
    /// Whether the file has `PRAGMA foreign_keys=OFF`. SQLite cannot switch foreign keys within a
    /// transaction, so the pragma applies to the whole file.
    pub(crate) disables_foreign_keys: bool,
}

#[derive(Debug)]
pub(crate) struct Statement {
    pub(crate) sql: String,
    /// The line on which the statement begins, from 1.
    pub(crate) line: usize,
    pub(crate) effects: Vec<Effect>,
}

impl Migration {
    pub(crate) fn parse(name: &FileName, bytes: &[u8]) -> Result<Migration, FileError> {
        let text = orion_api::text::decode(bytes).map_err(|error| FileError::Encoding {
            file: name.clone(),
            error,
        })?;
        let mut migration = Migration {
            name: name.clone(),
            checksum: sha256(&format!("{}\n", text.trim_end())),
            statements: Vec::new(),
            disables_foreign_keys: false,
        };
        migration.add_statements(without_undo(&text))?;
        Ok(migration)
    }

    fn add_statements(&mut self, text: &str) -> Result<(), FileError> {
        let invalid = |line, reason| FileError::Script {
            file: self.name.clone(),
            line,
            reason,
        };
        if let Some(at) = text.lines().position(|line| line.contains('\0')) {
            return Err(invalid(
                at + 1,
                "the line has a zero byte, where SQLite stops reading",
            ));
        }
        let statements =
            lexer::statements(text).ok_or_else(|| invalid(1, "the file has too many statements"))?;
        let (mut line, mut counted, mut open_begin) = (1, 0, None);
        for sql in statements {
            let start = sql.as_ptr().addr() - text.as_ptr().addr();
            line += text[counted..start].matches('\n').count();
            counted = start;
            let mut tokens = Tokens::of(sql);
            let is_control = if tokens.eat(&["BEGIN"]) {
                open_begin = Some(line);
                tokens.eat(&["DEFERRED", "IMMEDIATE", "EXCLUSIVE", "CONCURRENT"]);
                true
            } else if tokens.eat(&["COMMIT", "END"]) {
                open_begin = None;
                true
            } else if tokens.eat(&["ROLLBACK"]) {
                return Err(invalid(
                    line,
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
                return Err(invalid(
                    line,
                    "unexpected text at the end of the statement; is a semicolon missing?",
                ));
            }
        }
        open_begin.map_or(Ok(()), |line| Err(invalid(line, "this BEGIN has no COMMIT")))
    }
}

fn without_undo(text: &str) -> &str {
    let is_marker = |line: &str| {
        let comment = line
            .trim()
            .strip_prefix("--")
            .unwrap_or_default()
            .trim()
            .to_ascii_lowercase();
        // The npm package `sqlite` uses the bare word.
        comment == "down" || UNDO_MARKERS.iter().any(|marker| comment.starts_with(marker))
    };
    let kept = text.split_inclusive('\n').take_while(|line| !is_marker(line));
    &text[..kept.map(str::len).sum()]
}

pub(crate) fn sha256(text: &str) -> String {
    let sum = digest(&SHA256, text.as_bytes());
    sum.as_ref().iter().map(|byte| format!("{byte:02x}")).collect()
}
