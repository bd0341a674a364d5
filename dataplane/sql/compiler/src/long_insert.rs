//! Takes the rows out of a long `INSERT … VALUES`, so that they can be parsed one at a time.
//!
//! Dumps and bulk loads send megabytes in one such statement. Its whole tree would take a hundred times as much.

use crate::Dialect;

use crate::mysql::syntax::is_among;

/// A shorter statement is parsed as a whole.
const LONG_BYTES: usize = 16 << 10;

/// The rows that stay in the statement. With two, it is still an insertion of several rows.
const ROWS_KEPT: usize = 2;

/// A statement without its later rows, and the text of each of those with its parentheses.
pub(crate) struct LongInsert<'a> {
    pub text: String,
    pub rows: Vec<&'a str>,
}

impl LongInsert<'_> {
    /// `None` for any other statement, and for rows with parameters or subqueries.
    pub fn of(dialect: Dialect, text: &str) -> Option<LongInsert<'_>> {
        if text.len() < LONG_BYTES {
            return None;
        }
        let mut lexemes = dialect.lexemes(text);
        let mut end = 0;
        // The end of the text is an empty lexeme.
        let mut next = || {
            orion_heap::checkpoint(16);
            let at = lexemes.next().unwrap_or(Some(text.len()..text.len()))?;
            // MySQL runs the text of such a comment, which may begin in one row and end in another.
            let is_in_comment = text[std::mem::replace(&mut end, at.end)..at.start].contains("/*!");
            let lexeme = &text[at.clone()];
            (!is_in_comment && !is_among(lexeme, "SELECT WITH TABLE")).then_some((lexeme, at))
        };
        is_among(next()?.0, "INSERT REPLACE").then_some(())?;
        let mut depth = 0;
        loop {
            match next()?.0 {
                "" => return None,
                word if depth == 0 && is_among(word, "VALUES") => break,
                other => depth += nesting(other),
            }
        }
        let mut rows = Vec::new();
        loop {
            let (_, mut row) = next().filter(|(lexeme, _)| *lexeme == "(")?;
            depth = 1;
            while depth > 0 {
                let (lexeme, at) = next().filter(|(lexeme, _)| !lexeme.is_empty())?;
                depth += nesting(lexeme);
                row.end = at.end;
            }
            rows.push(row);
            match next()?.0 {
                "," => {}
                word if word.is_empty() || is_among(word, "; ON RETURNING AS") => break,
                _ => return None,
            }
        }
        let taken = rows.get(ROWS_KEPT - 1)?.end..rows.last()?.end;
        Some(LongInsert {
            text: [&text[..taken.start], &text[taken.end..]].concat(),
            rows: rows.drain(ROWS_KEPT..).map(|row| &text[row]).collect(),
        })
    }
}

fn nesting(lexeme: &str) -> i64 {
    i64::from(lexeme == "(") - i64::from(lexeme == ")")
}
