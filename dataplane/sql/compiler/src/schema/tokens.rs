//! The tokens of a definition that SQLite stores, and the notes that we keep in it.
//!
//! A note is a comment that starts with `pg`. It holds what SQLite's syntax cannot say: a column's type in
//! PostgreSQL, or the text from which an expression was translated. So it commits, moves and is dumped with
//! the definition.

use orion_lexer::Kind;

const NOTE: &str = "/*pg ";

pub(crate) fn note(text: &str) -> String {
    format!("{NOTE}{}*/", text.replace('\\', "\\\\").replace("*/", "*\\/"))
}

fn note_in(comment: &str) -> Option<String> {
    let mut letters = comment.strip_prefix(NOTE)?.strip_suffix("*/")?.chars();
    Some(
        std::iter::from_fn(|| {
            letters
                .next()
                .and_then(|it| if it == '\\' { letters.next() } else { Some(it) })
        })
        .collect(),
    )
}

/// A token, or parentheses with their content.
#[derive(Debug)]
pub(crate) struct Token<'a> {
    pub text: &'a str,
    /// The note before it.
    pub note: Option<String>,
    start: usize,
    sql: &'a str,
}

/// Splits the outermost level of `sql`.
pub(crate) fn tokens(sql: &str) -> Vec<Token<'_>> {
    let (mut tokens, mut note, mut depth, mut start, mut end) = (Vec::new(), None, 0_usize, 0, 0);
    while let Some(token) = orion_lexer::first(&sql.as_bytes()[end..]) {
        let text = &sql[end..][..token.length];
        if depth == 0 {
            start = end;
            note = note_in(text).or(note);
        }
        end += token.length;
        depth = (depth + usize::from(text == "(")).saturating_sub(usize::from(text == ")"));
        if depth == 0 && !token.is_blank() {
            let (text, note) = (&sql[start..end], note.take());
            tokens.push(Token {
                text,
                note,
                start,
                sql,
            });
        }
    }
    tokens
}

/// The text from the first token to the last.
pub(crate) fn span<'a>(tokens: &[Token<'a>]) -> &'a str {
    match tokens.first().zip(tokens.last()) {
        Some((first, last)) => &first.sql[first.start..last.start + last.text.len()],
        None => "",
    }
}

/// The names in `sql` at any depth, in lower case, and its other tokens as they are.
pub(crate) fn words(sql: &str) -> Vec<String> {
    let word = |(at, token): (std::ops::Range<usize>, orion_lexer::Token)| match token.kind {
        Kind::Word | Kind::Quoted => unquoted(&sql[at]).to_ascii_lowercase(),
        _ => sql[at].to_owned(),
    };
    orion_lexer::tokens(sql).map(word).collect()
}

fn unquoted(text: &str) -> String {
    match text
        .get(1..text.len().saturating_sub(1))
        .filter(|_| text.starts_with(['"', '`', '\'', '[']))
    {
        Some(inner) if text.starts_with('[') => inner.to_owned(),
        Some(inner) => inner.replace(&text[..1].repeat(2), &text[..1]),
        None => text.to_owned(),
    }
}

impl<'a> Token<'a> {
    pub fn is(&self, word: &str) -> bool {
        self.text.eq_ignore_ascii_case(word)
    }

    pub fn is_any(&self, words: &[&str]) -> bool {
        words.iter().any(|word| self.is(word))
    }

    pub fn name(&self) -> String {
        unquoted(self.text)
    }

    pub fn is_group(&self) -> bool {
        self.text.starts_with('(')
    }

    /// The tokens between its parentheses.
    pub fn inner(&self) -> Vec<Token<'a>> {
        tokens(
            self.text
                .get(1..self.text.len() - 1)
                .filter(|_| self.is_group())
                .unwrap_or_default(),
        )
    }

    /// The first name of each item between its parentheses.
    pub fn names(&self) -> Vec<String> {
        items(&self.inner()).map(|item| item[0].name()).collect()
    }
}

/// The items of a comma-separated list.
pub(crate) fn items<'t, 'a>(tokens: &'t [Token<'a>]) -> impl Iterator<Item = &'t [Token<'a>]> {
    tokens
        .split(|token| token.is(","))
        .filter(|item| !item.is_empty())
}

/// Whether `words` stand one after the other somewhere in `tokens`.
pub(crate) fn has_phrase(tokens: &[Token<'_>], words: &str) -> bool {
    let mut windows = tokens.windows(words.split(' ').count());
    windows.any(|window| {
        window
            .iter()
            .zip(words.split(' '))
            .all(|(token, word)| token.is(word))
    })
}
