//! Finds the [`Sections`] of a file that migrate forward.
//!
//! INVARIANT: SQL is left out only after a known marker, and SQL after a comment that only resembles one is
//! neither run nor left out: the file is refused. Tested by `sections_are_read_as_their_tools_read_them` and
//! `ambiguous_sections_are_refused`.

use crate::lexer::{self, Token};
use crate::marker::{self, Marker, Tool};
use crate::undo::{self, Resemblance};
use std::ops::Range;

/// Drizzle splits a file here, wherever the text stands on its line.
const BREAKPOINT: &str = "--> statement-breakpoint";

/// Words that show that a statement begins, although the previous one has no semicolon.
const STATEMENT_WORDS: [&str; 9] = [
    "ALTER", "BEGIN", "CREATE", "DELETE", "DROP", "INSERT", "PRAGMA", "REPLACE", "UPDATE",
];

const UNKNOWN: &str = "looks like the start of an undo section, but is not a known marker for this file; \
    remove the section, or reword the comment if the SQL after it must run";
const HIDDEN: &str = "is within a comment or a string, where the file's tool would still take it for a marker; \
    remove it";
const SQL_BEFORE: &str = "has SQL before it, which the file's tool would not run; move that SQL below it";
const SECOND_UP: &str = "follows an undo section, and the file's tool would not run the SQL after it; \
    move that SQL into a new file";
const ONLY_DOWN: &str = "makes the whole file an undo section; remove the file, or add its up section";

/// The parts of a file to run.
#[derive(Debug, Default)]
pub(crate) struct Sections {
    /// Byte ranges, in order. No statement spans two of them.
    pub(crate) forward: Vec<Range<usize>>,
    /// The tool whose markers the file uses.
    pub(crate) tool: Option<Tool>,
    /// Whether a marker says that the file has SQL to run.
    pub(crate) has_up: bool,
    pub(crate) disables_transaction: bool,
}

/// Where a file's layout keeps the SQL that undoes it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum UndoPlace {
    /// Possibly in the file.
    Anywhere,
    /// In another file, so its tool would run the SQL after a comment `-- Down`.
    Elsewhere,
}

/// The comment that makes a file unusable, and the reason.
#[derive(Debug)]
pub(crate) struct Ambiguity {
    pub(crate) comment: Range<usize>,
    pub(crate) reason: &'static str,
}

/// A comment whose meaning depends on the SQL after it.
enum Hint {
    BareDown,
    Resembles(Resemblance),
    /// Any SQL after it is refused for this reason.
    Forbids(&'static str),
}

struct Reader<'a> {
    text: &'a str,
    undo_place: UndoPlace,
    sections: Sections,
    /// The start of the current forward section. None within an undo section.
    start: Option<usize>,
    /// Whether a forward section has had SQL.
    has_sql: bool,
    is_in_statement: bool,
    is_at_line_start: bool,
    /// The hints since the last token or marker.
    hints: Vec<(Range<usize>, Hint)>,
    /// A comment that is refused, unless the file's own marker shows that the undo section starts later.
    doubt: Option<Ambiguity>,
    /// An undo section that no forward section precedes.
    leading_down: Option<Range<usize>>,
}

impl Sections {
    pub(crate) fn of(text: &str, undo_place: UndoPlace) -> Result<Sections, Ambiguity> {
        let mut reader = Reader {
            text,
            undo_place,
            sections: Sections::default(),
            start: Some(0),
            has_sql: false,
            is_in_statement: false,
            is_at_line_start: true,
            hints: Vec::new(),
            doubt: None,
            leading_down: None,
        };
        let mut at = 0;
        loop {
            if text[at..].starts_with(BREAKPOINT) {
                reader.split(at..at + BREAKPOINT.len());
                at += BREAKPOINT.len();
            } else if let Some((length, token)) = lexer::first(&text[at..]) {
                reader.read(at..at + length, &token)?;
                at += length;
            } else {
                return reader.finish();
            }
        }
    }
}

impl Reader<'_> {
    fn read(&mut self, at: Range<usize>, token: &Token<'_>) -> Result<(), Ambiguity> {
        let piece = &self.text[at.clone()];
        match token {
            Token::Space => {
                self.is_at_line_start |= piece == "\n";
                return Ok(());
            }
            Token::Comment if piece.starts_with("--") => self.line_comment(at)?,
            Token::Comment => self.block_comment(at)?,
            Token::Semicolon => self.is_in_statement = false,
            Token::Word(_) | Token::Other => self.sql(at)?,
        }
        self.is_at_line_start = piece.ends_with('\n');
        Ok(())
    }

    fn line_comment(&mut self, at: Range<usize>) -> Result<(), Ambiguity> {
        let comment = &self.text[at.clone()];
        self.sections.disables_transaction |= marker::disables_transaction(comment);
        let hint = match Marker::of(comment, self.sections.tool) {
            Some(Marker::Up(tool)) if self.is_at_line_start => return self.up(at, tool),
            Some(Marker::Unsupported(reason))
                if self.start.is_some() || self.sections.tool == Some(Tool::Atlas) =>
            {
                return Err(Ambiguity { comment: at, reason });
            }
            _ if self.start.is_none() => None,
            Some(Marker::StatementEnd) => {
                self.split(at);
                return Ok(());
            }
            Some(Marker::Down(Tool::Bare)) if self.is_at_line_start => Some(Hint::BareDown),
            Some(Marker::Down(tool)) if self.is_at_line_start && self.follows_markers_of(tool) => {
                self.down(at, tool);
                return Ok(());
            }
            Some(Marker::Down(tool)) if !tool.has_plain_words() => Some(Hint::Forbids(UNKNOWN)),
            _ => undo::in_comment(&comment[2..]).map(|resemblance| match resemblance {
                // After SQL on the same line, it more likely describes that SQL.
                Resemblance::Heading if !self.is_at_line_start => Hint::Resembles(Resemblance::Prose),
                other => Hint::Resembles(other),
            }),
        };
        self.hints.extend(hint.map(|hint| (at, hint)));
        Ok(())
    }

    fn follows_markers_of(&self, tool: Tool) -> bool {
        match self.sections.tool {
            // The file's tool would run it, and there is nothing above that it could undo.
            _ if tool.has_plain_words() && self.undo_place == UndoPlace::Elsewhere && !self.has_sql => false,
            // Without its up marker, node-pg-migrate runs the whole file.
            None => tool != Tool::NodePgMigrate || !self.has_sql,
            Some(own) => own == tool || own == Tool::Bare,
        }
    }

    fn block_comment(&mut self, at: Range<usize>) -> Result<(), Ambiguity> {
        if self.start.is_none() {
            return self.refuse_hidden_up(at);
        }
        let body = self.text[at.clone()].trim_matches(['/', '*']);
        if let Some(line) = self.hidden(at.clone(), Marker::Down) {
            self.hints.push((line, Hint::Forbids(HIDDEN)));
        } else if !body.trim_start().starts_with("--") {
            self.hints
                .extend(undo::in_comment(body).map(|it| (at, Hint::Resembles(it))));
        }
        Ok(())
    }

    /// The line within a comment or a string that has this marker of the file's tool. The tools read lines,
    /// and know nothing of SQL.
    fn hidden(&self, at: Range<usize>, marker: fn(Tool) -> Marker) -> Option<Range<usize>> {
        let tool = self.sections.tool.filter(|tool| *tool != Tool::Bare)?;
        let mut lines = self.text[at].lines();
        let line = lines.find(|line| Marker::of(line, Some(tool)) == Some(marker(tool)))?;
        let start = line.as_ptr().addr() - self.text.as_ptr().addr();
        Some(start..start + line.len())
    }

    fn refuse_hidden_up(&self, at: Range<usize>) -> Result<(), Ambiguity> {
        let reason = HIDDEN;
        self.hidden(at, Marker::Up)
            .map_or(Ok(()), |comment| Err(Ambiguity { comment, reason }))
    }

    fn up(&mut self, at: Range<usize>, tool: Tool) -> Result<(), Ambiguity> {
        let own = self.sections.tool;
        if tool.has_plain_words() && own.is_some_and(|own| own != tool && own != Tool::Bare) {
            return Ok(());
        }
        if self.start.is_none() {
            let is_next_block = tool == Tool::Dbmate && own == Some(tool);
            let is_first = !self.has_sql && (!self.sections.has_up || tool == Tool::Atlas);
            if !is_next_block && !is_first {
                self.hints.push((at, Hint::Forbids(SECOND_UP)));
                return Ok(());
            }
        } else if self.has_sql && (tool == Tool::Bare || (own == Some(tool) && tool.has_plain_words())) {
            return Ok(());
        } else if self.has_sql && own != Some(tool) {
            let reason = SQL_BEFORE;
            return Err(Ambiguity { comment: at, reason });
        }
        self.hints.clear();
        self.split(at.clone());
        self.start = Some(at.end);
        self.sections.tool = Some(tool);
        self.sections.has_up = true;
        Ok(())
    }

    fn down(&mut self, at: Range<usize>, tool: Tool) {
        if self.sections.tool == Some(tool) && tool != Tool::Bare {
            self.doubt = None;
        }
        if !self.has_sql {
            self.leading_down = Some(at.clone());
        }
        self.hints.clear();
        self.split(at);
        self.start = None;
        self.sections.tool = Some(tool);
    }

    /// Ends the current statement before a marker.
    fn split(&mut self, marker: Range<usize>) {
        if let Some(start) = &mut self.start {
            self.sections.forward.push(*start..marker.start.max(*start));
            *start = marker.end;
        }
        self.is_in_statement = false;
    }

    fn sql(&mut self, at: Range<usize>) -> Result<(), Ambiguity> {
        let hints = std::mem::take(&mut self.hints);
        if !hints.is_empty() {
            self.judge(hints, at.start)?;
        }
        if self.start.is_none() {
            return self.refuse_hidden_up(at);
        }
        (self.has_sql, self.is_in_statement) = (true, true);
        Ok(())
    }

    /// Decides what the comments before the SQL at `next` mean.
    fn judge(&mut self, hints: Vec<(Range<usize>, Hint)>, next: usize) -> Result<(), Ambiguity> {
        let words: Vec<String> = lexer::lexemes(&self.text[next..])
            .take(6)
            .map(str::to_ascii_uppercase)
            .collect();
        let first = words.first().map_or("", String::as_str);
        let begins_statement = !self.is_in_statement || STATEMENT_WORDS.contains(&first);
        let destroys = ["DROP", "DELETE", "UPDATE"].contains(&first)
            || (first == "ALTER" && words.iter().any(|word| word == "DROP" || word == "RENAME"));
        let may_have_bare_down = match self.sections.tool {
            // Without `-- Up`, the comment may as well be the title of a table "down".
            None => self.undo_place == UndoPlace::Anywhere && !["CREATE", "INSERT"].contains(&first),
            Some(tool) => tool == Tool::Bare,
        };
        let mut doubt = None;
        for (comment, hint) in hints {
            let is_doubtful = match hint {
                Hint::Forbids(reason) => return Err(Ambiguity { comment, reason }),
                Hint::Resembles(Resemblance::Directive) => {
                    let reason = UNKNOWN;
                    return Err(Ambiguity { comment, reason });
                }
                _ if !begins_statement => false,
                Hint::BareDown if may_have_bare_down => {
                    self.down(comment, Tool::Bare);
                    return Ok(());
                }
                Hint::BareDown => true,
                Hint::Resembles(Resemblance::Heading) => self.has_sql || destroys,
                Hint::Resembles(Resemblance::Prose) => self.has_sql && destroys,
            };
            let reason = UNKNOWN;
            doubt = doubt.or(is_doubtful.then_some(Ambiguity { comment, reason }));
        }
        self.doubt = self.doubt.take().or(doubt);
        Ok(())
    }

    fn finish(mut self) -> Result<Sections, Ambiguity> {
        self.split(self.text.len()..self.text.len());
        let has_sql_after =
            |comment: &Range<usize>| lexer::lexemes(&self.text[comment.end..]).next().is_some();
        let only_down = self
            .leading_down
            .filter(|comment| !self.sections.has_up && has_sql_after(comment));
        let reason = ONLY_DOWN;
        let ambiguity = self
            .doubt
            .or(only_down.map(|comment| Ambiguity { comment, reason }));
        ambiguity.map_or(Ok(self.sections), Err)
    }
}
