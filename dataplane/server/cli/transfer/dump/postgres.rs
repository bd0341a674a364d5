//! Reads a dump as psql does, and runs it in PostgreSQL's dialect.

use super::lines::{Decoder, Lines};
use super::statement::{Kind, Statement, Words};
use super::{Outcome, Scan, Shell, failure};
use anyhow::{Context, bail};
use encoding_rs::Encoding;
use orion_lexer::postgres::tokens;
use orion_postgres::{LocalConnection, Server};

const NOT_UTF8: &str = "the text is not UTF-8\nhelp: make the dump with `pg_dump --encoding UTF8`";

pub(super) struct Psql {
    connection: LocalConnection,
    progress: Progress,
}

/// How far the scan of a statement has come.
#[derive(Default)]
struct Progress {
    /// The end of the last complete token.
    scanned: usize,
    /// The length of the text at the last call.
    seen: usize,
    words: usize,
    is_routine: bool,
    follows_begin: bool,
    /// The open parentheses, and the open blocks of a routine with BEGIN ATOMIC.
    depth: usize,
}

impl Psql {
    pub(super) async fn open(server: &Server, database: &str) -> anyhow::Result<Psql> {
        Ok(Psql {
            connection: LocalConnection::open(server, database).await.map_err(failure)?,
            progress: Progress::default(),
        })
    }
}

impl Progress {
    fn follow(&mut self, token: &str) {
        let is_any = |words: &[&str]| words.iter().any(|word| token.eq_ignore_ascii_case(word));
        self.words += 1;
        self.is_routine |= matches!(self.words, 2 | 4) && is_any(&["FUNCTION", "PROCEDURE"]);
        let follows_begin = std::mem::replace(&mut self.follows_begin, is_any(&["BEGIN"]));
        let opens_block = (follows_begin && is_any(&["ATOMIC"])) || is_any(&["CASE"]);
        if token == "(" || (self.is_routine && opens_block) {
            self.depth += 1;
        } else if token == ")" || (self.is_routine && is_any(&["END"])) {
            self.depth = self.depth.saturating_sub(1);
        }
    }
}

/// Reads the encodings of Western and of Windows' code pages. The front end refuses the others.
fn decoder(encoding: &str) -> Option<Decoder> {
    let label = match encoding.trim_matches('\'') {
        // The library takes this name for windows-1252, as browsers do.
        "LATIN1" => {
            return Some(Box::new(|line| {
                encoding_rs::mem::decode_latin1(line).into_owned().into()
            }));
        }
        "LATIN9" => "iso-8859-15".to_owned(),
        other => format!("windows-{}", other.strip_prefix("WIN")?),
    };
    let encoding = Encoding::for_label(label.as_bytes())?;
    Some(Box::new(move |line| {
        encoding.decode_without_bom_handling(line).0.into_owned().into()
    }))
}

impl Shell for Psql {
    fn command(&mut self, line: &[u8]) -> anyhow::Result<Option<Statement>> {
        let Some(line) = line.trim_ascii().strip_prefix(b"\\") else {
            return Ok(None);
        };
        let line = String::from_utf8_lossy(line);
        let (name, argument) = line.split_once(' ').unwrap_or((&line, ""));
        let kind = match name {
            "c" | "connect" => Kind::Database,
            "restrict" | "unrestrict" | "encoding" | "set" | "unset" | "echo" => Kind::Needless,
            _ => bail!("psql's command \\{name} is not supported"),
        };
        Ok(Some(Statement::command(kind, argument)))
    }

    fn scan(&mut self, text: &[u8]) -> anyhow::Result<Scan> {
        let progress = &mut self.progress;
        let added = &text[std::mem::replace(&mut progress.seen, text.len())..];
        // An open string is scanned from its start each time.
        if progress.words > 0 && !added.contains(&b';') {
            return Ok(Scan::Open);
        }
        let start = progress.scanned;
        let rest = str::from_utf8(&text[start..]).ok().context(NOT_UTF8)?;
        for (at, is_blank) in tokens(rest) {
            match &rest[at.clone()] {
                _ if is_blank => {}
                // The text ends with an LF, so this token is not closed.
                _ if at.end == rest.len() => return Ok(Scan::Open),
                ";" if progress.depth == 0 => {
                    *progress = Progress::default();
                    return Ok(Scan::Ends(start + at.start..start + at.end));
                }
                token => progress.follow(token),
            }
            progress.scanned = start + at.end;
        }
        if progress.words > 0 {
            return Ok(Scan::Open);
        }
        *progress = Progress::default();
        Ok(Scan::Blank)
    }

    fn statement(&self, text: Vec<u8>, lines: &mut Lines) -> Statement {
        let source = String::from_utf8_lossy(&text);
        let words = Words::new(
            tokens(&source)
                .filter(|(_, is_blank)| !is_blank)
                .map(|(at, _)| &source[at]),
        );
        if words.has_at(0, "SET client_encoding") {
            lines.decoder = decoder(words.get(3));
            if lines.decoder.is_some() {
                return Statement::default();
            }
        }
        Statement {
            has_rows: words.is_any(0, "COPY") && words.has("FROM stdin"),
            ..Statement::new(text, &words)
        }
    }

    async fn run(&mut self, text: &[u8], lines: &mut Lines) -> anyhow::Result<Outcome> {
        let mut unreadable = None;
        let rows = std::iter::from_fn(|| lines.next_row().map_err(|error| unreadable = Some(error)).ok()?);
        let outcome = self.connection.run(str::from_utf8(text)?, rows).await;
        unreadable.map_or(Ok(outcome), Err)
    }
}
