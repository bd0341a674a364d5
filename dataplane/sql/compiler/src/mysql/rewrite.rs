//! Replaces the spellings that the `sqlparser` crate lacks with others of the same meaning.

use super::lexer::Lexer;
use super::syntax::is_among;
use orion_sql_types::{Error, state};
use sqlparser::tokenizer::{Span, Token, TokenWithSpan};

/// Words that the parser lacks, and what it gets in their place. An error that IGNORE would make a warning stays
/// an error.
#[rustfmt::skip]
const PHRASES: [(&str, &str); 13] = [
    ("LOCK IN SHARE MODE", "FOR SHARE"), ("FROM DUAL", ""), ("SELECT DISTINCTROW", "SELECT DISTINCT"),
    ("SELECT DISTINCT DISTINCT", "SELECT DISTINCT"), ("SELECT ALL ALL", "SELECT ALL"),
    ("UPDATE LOW_PRIORITY", "UPDATE"), ("UPDATE IGNORE", "UPDATE"),
    ("DELETE LOW_PRIORITY", "DELETE"), ("DELETE QUICK", "DELETE"), ("DELETE IGNORE", "DELETE"),
    ("REPLACE LOW_PRIORITY", "REPLACE"), ("REPLACE DELAYED", "REPLACE"),
    ("RESPECT NULLS", ""),
];

/// Valid SQL that the parser cannot read, by words that show it.
#[rustfmt::skip]
const LACKING: [(&str, &str); 14] = [
    ("WITH ROLLUP", "WITH ROLLUP"), ("SOUNDS LIKE", "SOUNDS LIKE"), ("INTO OUTFILE", "INTO OUTFILE"),
    ("INTO DUMPFILE", "INTO DUMPFILE"), ("{", "ODBC's syntax in braces"), ("JSON_TABLE (", "JSON_TABLE"),
    ("JSON_VALUE (", "JSON_VALUE"), ("WEIGHT_STRING (", "WEIGHT_STRING"), ("GET_FORMAT (", "GET_FORMAT"),
    ("AT TIME ZONE", "AT TIME ZONE"), (") FROM FIRST", "FROM FIRST"), ("PARTITION (", "a partition"),
    (":=", "an assignment within a query"), ("( ( SELECT", "a subquery that starts with a parenthesis"),
];

/// Says what a statement needs, if that explains its syntax error.
pub(crate) fn explained(error: Error, text: &str) -> Error {
    if error.state != state::SYNTAX_ERROR {
        return error;
    }
    let mut rest = Lexer::new(text.as_bytes()).map(|(_, at)| &text[at]);
    loop {
        let is_next = |words: &str| {
            let mut ahead = rest.clone();
            words
                .split(' ')
                .all(|word| ahead.next().is_some_and(|own| own.eq_ignore_ascii_case(word)))
        };
        orion_heap::checkpoint(16 * LACKING.len());
        if let Some((_, name)) = LACKING.iter().find(|(words, _)| is_next(words)) {
            return Error::unsupported(name);
        }
        if rest.next().is_none() {
            return error;
        }
    }
}

/// What the tokens at one depth of parentheses are.
#[derive(Clone, Copy, Default, PartialEq)]
enum Clause {
    /// No query has begun, so FROM is a word of a function.
    #[default]
    Outside,
    Query,
    /// The tables that a DELETE changes.
    Targets,
    From,
    /// Tables between which the parser takes no comma: those in parentheses, and those of an UPDATE.
    Joined,
    /// The same after a comma, which has become `CROSS JOIN (`.
    Crossed,
}

/// The state at one depth of parentheses.
#[derive(Default)]
struct Level {
    clause: Clause,
    /// The joins that have no condition so far. An inner join has the index of its first word.
    open_joins: Vec<Option<usize>>,
}

/// The tokens of a statement so far.
#[derive(Default)]
pub(super) struct Tokens {
    pub all: Vec<TokenWithSpan>,
    level: Level,
    outer: Vec<Level>,
}

fn keyword(token: &Token) -> &str {
    match token {
        Token::Word(word) if word.quote_style.is_none() => &word.value,
        Token::LParen => "(",
        Token::Comma => ",",
        _ => "-",
    }
}

impl Tokens {
    pub fn push(&mut self, next: TokenWithSpan) {
        let previous = self.all.last().map_or(&Token::EOF, |last| &last.token);
        let has_tables = matches!(self.level.clause, Clause::From | Clause::Joined | Clause::Crossed);
        let starts_table = has_tables && is_among(keyword(previous), "FROM JOIN UPDATE , (");
        let starts_statement = matches!(previous, Token::EOF | Token::RParen);
        let (word, span) = (keyword(&next.token), next.span);
        match (&next.token, self.level.clause) {
            (Token::LParen, _) => {
                let inner = if starts_table {
                    Clause::Joined
                } else {
                    Clause::Outside
                };
                self.outer.push(std::mem::replace(
                    &mut self.level,
                    Level {
                        clause: inner,
                        ..Level::default()
                    },
                ));
            }
            (Token::RParen, _) => {
                self.end_crossing(span);
                self.level = self.outer.pop().unwrap_or_default();
            }
            (Token::Comma, Clause::From) => self.level.open_joins.clear(),
            _ if has_tables
                && is_among(word, "JOIN STRAIGHT_JOIN")
                && !is_among(keyword(previous), "FOR") =>
            {
                return self.join(span);
            }
            _ if has_tables && is_among(word, "ON USING") => {
                if let Some(Some(index)) = self.level.open_joins.pop() {
                    self.all[index].token = Token::make_keyword("INNER");
                }
            }
            _ if is_among(word, "NULL") && is_among(keyword(previous), "REGEXP RLIKE") => {
                self.all.push(TokenWithSpan::new(Token::Plus, span))
            }
            (_, Clause::Outside)
                if is_among(word, "FROM") && is_among(keyword(previous), "BOTH LEADING TRAILING") =>
            {
                self.all.push(TokenWithSpan::new(
                    Token::SingleQuotedString(" ".to_owned()),
                    span,
                ));
            }
            (Token::Comma, Clause::Joined | Clause::Crossed) => {
                self.end_crossing(span);
                let words = [
                    Token::make_keyword("CROSS"),
                    Token::make_keyword("JOIN"),
                    Token::LParen,
                ];
                self.all
                    .extend(words.map(|token| TokenWithSpan::new(token, span)));
                self.level = Level {
                    clause: Clause::Crossed,
                    ..Level::default()
                };
                return;
            }
            // `t.*` means `t` here.
            (Token::Mul, Clause::Targets) if *previous == Token::Period => return drop(self.all.pop()),
            (_, Clause::Outside) if starts_statement && is_among(word, "UPDATE") => {
                self.level.clause = Clause::Joined
            }
            (_, Clause::Outside) if starts_statement && is_among(word, "DELETE") => {
                self.level.clause = Clause::Targets
            }
            (_, Clause::Targets) if is_among(keyword(previous), "DELETE") => {}
            (_, Clause::Query | Clause::Targets) if is_among(word, "FROM") => {
                self.level.clause = Clause::From
            }
            (_, Clause::Targets) if is_among(word, "USING JOIN WHERE") => self.level.clause = Clause::From,
            (_, Clause::Outside) if !is_among(word, "SELECT") => {}
            _ if is_among(keyword(previous), "FOR") => {}
            _ if is_among(
                word,
                "SELECT WITH VALUES SET WHERE GROUP HAVING WINDOW ORDER LIMIT DUPLICATE",
            ) =>
            {
                self.end_crossing(span);
                self.level.clause = Clause::Query;
            }
            _ => {}
        }
        self.all.push(next);
        self.replace_phrase();
    }

    /// An inner join is a CROSS JOIN until it gets a condition. The parser would otherwise nest the next join in it.
    fn join(&mut self, span: Span) {
        self.all
            .pop_if(|last| is_among(keyword(&last.token), "INNER CROSS"));
        let mut kind = self
            .all
            .iter()
            .rev()
            .map(|own| keyword(&own.token))
            .take_while(|word| is_among(word, "NATURAL LEFT RIGHT OUTER"))
            .peekable();
        let is_inner = kind.peek().is_none();
        if !kind.any(|word| is_among(word, "NATURAL")) {
            self.level.open_joins.push(is_inner.then_some(self.all.len()));
        }
        let words = is_inner.then_some("CROSS").into_iter().chain(["JOIN"]);
        self.all
            .extend(words.map(|word| TokenWithSpan::new(Token::make_keyword(word), span)));
    }

    fn end_crossing(&mut self, span: Span) {
        if self.level.clause == Clause::Crossed {
            self.all.push(TokenWithSpan::new(Token::RParen, span));
        }
    }

    fn replace_phrase(&mut self) {
        let ends_with = |words: &str| {
            let mut earlier = self.all.iter().rev();
            words.rsplit(' ').all(|word| {
                earlier
                    .next()
                    .is_some_and(|own| keyword(&own.token).eq_ignore_ascii_case(word))
            })
        };
        let is_word = self
            .all
            .last()
            .is_some_and(|last| matches!(last.token, Token::Word(_)));
        if is_word && let Some((words, replacement)) = PHRASES.iter().find(|(words, _)| ends_with(words)) {
            let start = self.all.len() - words.split(' ').count();
            let span = self.all[start].span;
            let token = |word| TokenWithSpan::new(Token::make_keyword(word), span);
            self.all
                .splice(start.., replacement.split_terminator(' ').map(token));
        }
    }
}
