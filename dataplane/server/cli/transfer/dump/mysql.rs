//! Reads a dump as MySQL's shell does, and runs it in MySQL's dialect.

use super::lines::Lines;
use super::statement::{Kind, Statement, Words};
use super::{Outcome, Scan, Shell, failure};
use crate::cli::transfer::origin::WARNING_OF_MYSQLDUMP;
use anyhow::Context;
use orion_mysql::{LocalConnection, Server};
use orion_sql_compiler::mysql::lexemes;

/// With `--compact`, a dump lacks this setting, although its tables are in the order of their names.
const FIRST_SETTING: &[u8] = b"SET foreign_key_checks = 0";

/// How older dumps begin the table that stands in for a view.
const STAND_IN_TABLE: &[u8] = b"/*!50001 CREATE TABLE";

/// How `--replace` begins the statements for rows.
const REPLACE: &[u8] = b"REPLACE ";

/// The digits of a version of MySQL in a conditional comment. MariaDB's versions have more.
const VERSION_DIGITS: usize = 5;

pub(super) struct Mysql<'a> {
    connection: LocalConnection<'a>,
    delimiter: Vec<u8>,
    progress: Progress,
}

/// How far the scan of a statement has come.
#[derive(Default)]
struct Progress {
    scanned: usize,
    within: Within,
    has_code: bool,
}

#[derive(Clone, Copy, Default, PartialEq, Eq)]
enum Within {
    #[default]
    Code,
    Quotes(u8),
    Comment,
    LineComment,
}

impl<'a> Mysql<'a> {
    pub(super) async fn open(server: &'a Server, database: &str) -> anyhow::Result<Mysql<'a>> {
        let mut connection = LocalConnection::open(server, database).await.map_err(failure)?;
        connection.run(FIRST_SETTING).await.map_err(failure)?;
        Ok(Mysql {
            connection,
            delimiter: b";".to_vec(),
            progress: Progress::default(),
        })
    }
}

/// Whether the text of a comment is a part of its statement.
fn is_conditional(comment: &[u8]) -> bool {
    let digits = |version: &[u8]| version.iter().take_while(|byte| byte.is_ascii_digit()).count();
    comment
        .strip_prefix(b"!")
        .is_some_and(|version| digits(version) <= VERSION_DIGITS)
}

impl Shell for Mysql<'_> {
    fn command(&mut self, line: &[u8]) -> anyhow::Result<Option<Statement>> {
        let mut words = line
            .split(u8::is_ascii_whitespace)
            .filter(|word| !word.is_empty());
        if words
            .next()
            .is_some_and(|word| word.eq_ignore_ascii_case(b"DELIMITER"))
        {
            self.delimiter = words.next().context("DELIMITER lacks its argument")?.to_vec();
            return Ok(Some(Statement::default()));
        }
        Ok(line
            .starts_with(WARNING_OF_MYSQLDUMP.as_bytes())
            .then(Statement::default))
    }

    fn scan(&mut self, text: &[u8]) -> anyhow::Result<Scan> {
        let Progress {
            scanned: mut at,
            mut within,
            mut has_code,
        } = std::mem::take(&mut self.progress);
        while at < text.len() {
            let (next, length) = match (within, &text[at..]) {
                (Within::Code, rest) if rest.starts_with(&self.delimiter) => {
                    return Ok(Scan::Ends(at..at + self.delimiter.len()));
                }
                (Within::Code, [b'#', ..] | [b'-', b'-', ..=b' ', ..]) => (Within::LineComment, 1),
                (Within::Code, [b'-', b'-', ..]) if !has_code => (Within::LineComment, 1),
                (Within::Code, [b'/', b'*', rest @ ..]) if !is_conditional(rest) => (Within::Comment, 2),
                (Within::Code, [byte, ..]) => {
                    has_code |= !byte.is_ascii_whitespace();
                    (
                        if b"'\"`".contains(byte) {
                            Within::Quotes(*byte)
                        } else {
                            within
                        },
                        1,
                    )
                }
                (Within::Quotes(b'\'' | b'"'), [b'\\', ..]) => (within, 2),
                (Within::Quotes(quote), [byte, ..]) if *byte == quote => (Within::Code, 1),
                (Within::Comment, [b'*', b'/', ..]) => (Within::Code, 2),
                (Within::LineComment, [b'\n', ..]) => (Within::Code, 1),
                _ => (within, 1),
            };
            (within, at) = (next, at + length);
        }
        if !has_code && within == Within::Code {
            return Ok(Scan::Blank);
        }
        self.progress = Progress {
            scanned: at,
            within,
            has_code,
        };
        Ok(Scan::Open)
    }

    fn statement(&self, mut text: Vec<u8>, _: &mut Lines) -> Statement {
        // A new table has no row to replace, and the dialect refuses REPLACE in some tables.
        if text.starts_with(REPLACE) {
            text.splice(..REPLACE.len(), *b"INSERT ");
        }
        let words = Words::new(lexemes(&text).map(String::from_utf8_lossy));
        let is_stand_in = text.trim_ascii_start().starts_with(STAND_IN_TABLE);
        match Statement::new(text, &words) {
            statement if is_stand_in => Statement {
                kind: Kind::StandIn,
                ..statement
            },
            // SCHEMA is another word for DATABASE.
            _ if words.is_any(0, "CREATE DROP") && words.is_any(1, "SCHEMA") => Statement::default(),
            statement => statement,
        }
    }

    async fn run(&mut self, text: &[u8], _: &mut Lines) -> anyhow::Result<Outcome> {
        Ok(self.connection.run(text).await)
    }
}
